//! Makes the runs of a campaign, several at a time, and writes each down when it ends.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{
    Cell, Ending, Log, LogError, Plan, Record, Shard, Signature, Slot, runs_of_shard,
};
use rashomon_harness::comparison::plan::Manner;
use rashomon_harness::hunt::{Entry, is_hunt};
use rashomon_harness::plan::Plan as RunPlan;
use rashomon_harness::results::{Results, VerdictWord};
use rashomon_harness::run::live::with_causes;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::System;
use rashomon_report::{save, terminal};
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Settings, pool};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::cells::{Job, Work, live_plan};
use super::show::Board;
use super::{CampaignArguments, Failure};
use crate::cli::signals::Signals;
use crate::exit::Exit;

/// How far a campaign goes.
#[derive(Clone, Copy, Debug)]
pub(in crate::cli) struct Bounds {
    /// How many runs are made at the same time.
    pub(in crate::cli) jobs: usize,
    /// When no run is begun any more.
    pub(in crate::cli) deadline: Option<Instant>,
    /// Whether a violation is the end.
    pub(in crate::cli) until_violation: bool,
    /// How often a run is tried whose infrastructure fails.
    pub(in crate::cli) tries: u32,
    /// Whether the directories of valid runs are kept.
    pub(in crate::cli) keep_valid: bool,
    /// Whether a live run ends at its first violation.
    pub(in crate::cli) ends_runs_early: bool,
    pub(in crate::cli) recovery_timeout: Option<Duration>,
}

impl Bounds {
    pub(super) fn of(arguments: &CampaignArguments) -> Self {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        // The nodes and clients of a live run keep more than one processor busy.
        let usual = match arguments.manner() {
            Manner::Sim => processors,
            Manner::Live => (processors / 2).max(1),
        };
        Bounds {
            jobs: arguments.jobs.map_or(usual, |jobs| jobs.get().into()),
            deadline: arguments.time_budget.map(|budget| Instant::now() + budget),
            until_violation: arguments.until_violation,
            tries: arguments.retries.map_or(3, |retries| u32::from(retries) + 1),
            keep_valid: arguments.keep_valid,
            ends_runs_early: false,
            recovery_timeout: arguments.recovery.timeout,
        }
    }

    /// Returns the bounds of a hunt. Its runs end at their first violation, so that the last fault is near the cause.
    pub(in crate::cli) fn of_hunt(
        jobs: usize,
        budget: Duration,
        recovery_timeout: Option<Duration>,
    ) -> Self {
        Bounds {
            jobs,
            deadline: Instant::now().checked_add(budget),
            until_violation: false,
            tries: 2,
            keep_valid: false,
            ends_runs_early: true,
            recovery_timeout,
        }
    }
}

/// Those who make the runs.
pub(in crate::cli) struct Crew<'a> {
    directory: &'a Path,
    jobs: &'a [Job],
    bounds: Bounds,
    runtime: Runtime,
    signals: Signals,
    stop: watch::Receiver<bool>,
    /// Whether there was a violation.
    found: AtomicBool,
}

impl<'a> Crew<'a> {
    pub(in crate::cli) fn new(
        directory: &'a Path,
        jobs: &'a [Job],
        bounds: Bounds,
    ) -> Result<Self, Failure> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let (signals, stop) = runtime.block_on(async { Signals::listen() });
        Ok(Crew { directory, jobs, bounds, runtime, signals, stop, found: AtomicBool::new(false) })
    }

    /// Makes all runs of a shard that are not known yet. Gives all records, also those that could not be written
    /// down: nothing more is begun then, but what was seen was seen.
    pub(in crate::cli) fn work(
        &self,
        plan: &Plan,
        shard: Shard,
        log: Log,
        known: Vec<Record>,
    ) -> (Vec<Record>, Result<(), LogError>) {
        // A hunt reports its own progress.
        let board = (!is_hunt(plan)).then(|| Board::begin(plan, shard, self.directory));
        let key = |slot: &Slot| (&plan.parts[slot.part].cell, slot.seed, slot.round);
        // Other shards may have left their records in the same directory.
        let done: BTreeMap<(&Cell, u64, u32), &Record> = runs_of_shard(plan, shard, &known)
            .into_iter()
            .filter(|record| record.ending.is_verdict())
            .map(|record| ((&record.cell, record.seed, record.round), record))
            .collect();
        board.iter().for_each(|board| done.values().for_each(|record| board.known(record)));
        let is_violated = known.iter().any(|record| record.ending == Ending::Violation);
        self.found.store(is_violated, Ordering::Relaxed);
        let slots = plan.slots(shard).filter(|slot| !done.contains_key(&key(slot)));
        let output = Mutex::new((log, Vec::new(), Ok(())));
        let output_now = || output.lock().unwrap_or_else(PoisonError::into_inner);
        let save = |record: &Record, entry: Option<&Entry>| {
            let (log, made, written) = &mut *output_now();
            board.iter().for_each(|board| board.finished(record));
            self.found.fetch_or(record.ending == Ending::Violation, Ordering::Relaxed);
            // After half a line no other may follow.
            if written.is_ok() {
                *written = match entry {
                    Some(entry) => log.append_line(entry),
                    None => log.append(record),
                };
            }
            made.push(record.clone());
        };
        let run = |slot| self.run(slot, &|entry| save(&entry.record, Some(entry)));
        let keep = |record: Option<Record>| {
            record.iter().for_each(|record| save(record, None));
            if output_now().2.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        pool::unordered(self.bounds.jobs, slots, || self.is_over(), run, keep);
        board.iter().for_each(Board::end);
        let (_, made, written) = output.into_inner().unwrap_or_else(PoisonError::into_inner);
        (known.into_iter().chain(made).collect(), written)
    }

    /// The signal that ended it early, if one did.
    pub(in crate::cli) fn signal(&self) -> Option<Exit> {
        self.signals.exit()
    }

    /// Whether a signal has asked to stop.
    pub(in crate::cli) fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Returns the directory that holds those of the runs.
    pub(in crate::cli) fn directory(&self) -> &Path {
        self.directory
    }

    pub(in crate::cli) fn recovery_timeout(&self) -> Option<Duration> {
        self.bounds.recovery_timeout
    }

    /// Whether no more runs are to begin.
    pub(in crate::cli) fn is_over(&self) -> bool {
        let is_late = self.bounds.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let must_minimise = |job: &Job| matches!(&job.work, Work::Hunt(it) if it.must_minimise());
        let is_found = self.bounds.until_violation
            && self.found.load(Ordering::Relaxed)
            && !self.jobs.iter().any(must_minimise);
        let is_hopeless = |job: &Job| matches!(&job.work, Work::Hunt(it) if it.is_hopeless());
        is_late || is_found || self.is_stopped() || self.jobs.iter().any(is_hopeless)
    }

    /// Makes a run. `None` if it was stopped before it came to anything, or is a hunt's, which goes to `log`.
    fn run(&self, slot: Slot, log: &dyn Fn(&Entry)) -> Option<Record> {
        let Job { part, work } = &self.jobs[slot.part];
        let began = Instant::now();
        // One run that fails takes no other with it.
        let run = catch_unwind(AssertUnwindSafe(|| match work {
            Work::Sim(settings) => Some(simulate(&part.cell, settings, slot.seed)),
            Work::Live(store, request) => match live_plan(store, request, slot.seed) {
                Ok(plan) => self.live(&part.cell, &*store.0, &plan, &mut |_, _, _| {}),
                Err(error) => {
                    Some(failed(&part.cell, slot.seed, Ending::Bug, &*error, &part.command))
                }
            },
            Work::Hunt(hunter) => {
                hunter.work(self, &part.cell, slot.seed, log);
                None
            }
        }));
        let record = run.unwrap_or_else(|_| {
            let why = "a panic, whose message is on standard error".into();
            Some(Record::new(&part.cell, slot.seed, Ending::Bug, why, part.command.clone()))
        })?;
        Some(Record { round: slot.round, seconds: seconds(began.elapsed()), ..record })
    }

    /// Makes a run with real processes, again and again as long as its infrastructure fails. A violation is
    /// never tried again. `review` sees the run's files before they are removed, and may change its record.
    pub(in crate::cli) fn live(
        &self,
        cell: &Cell,
        system: &dyn System,
        plan: &RunPlan,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record),
    ) -> Option<Record> {
        let mut tries = 1;
        loop {
            let directory = RunDir::create_for(plan, self.directory);
            let ended = match &directory {
                Ok(directory) => self.live_once(system, plan, directory),
                Err(error) => Err((Ending::Infrastructure, error.to_string().into())),
            };
            let name = || directory.as_ref().map_or(String::new(), RunDir::name);
            let remove = || directory.as_ref().map(|it| fs::remove_dir_all(it.path()));
            match ended {
                Ok(None) => return None,
                // What was stopped early is made again, unless it has shown something.
                Ok(Some(results))
                    if *self.stop.borrow() && results.verdict != VerdictWord::Violation =>
                {
                    let _ = remove();
                    return None;
                }
                Ok(Some(results)) => {
                    let mut record = Record { tries, ..told(cell, &results) };
                    directory.iter().for_each(|it| review(it, &results, &mut record));
                    if record.ending == Ending::Valid && !self.bounds.keep_valid {
                        let _ = remove();
                    } else {
                        record.run = Some(name());
                    }
                    return Some(record);
                }
                Err((Ending::Infrastructure, _))
                    if tries < self.bounds.tries && !*self.stop.borrow() =>
                {
                    let _ = remove();
                    tries += 1;
                }
                Err((ending, error)) => {
                    let record = failed(cell, plan.seed, ending, &*error, &plan.command());
                    return Some(Record { tries, run: Some(name()), ..record });
                }
            }
        }
    }

    /// Returns the results of one attempt. A violation counts even if the run or its report failed afterwards.
    fn live_once(
        &self,
        system: &dyn System,
        plan: &RunPlan,
        directory: &RunDir,
    ) -> Result<Option<Results>, (Ending, Failure)> {
        let runner = Runner::new(system, plan).stop_on(self.stop.clone());
        let runner = runner.until_violation(self.bounds.ends_runs_early);
        let run = runner.recovery_timeout(self.bounds.recovery_timeout).run(directory);
        let Finished { judged, failure, .. } = match self.runtime.block_on(run) {
            Ok(finished) => finished,
            Err(RunnerError::Stopped) => return Ok(None),
            Err(error) if error.is_bug(plan) => return Err((Ending::Bug, error.into())),
            Err(error) => return Err((Ending::Infrastructure, error.into())),
        };
        let saved = save(&judged, directory).map_err(Failure::from);
        match failure.map(Failure::from).or(saved.err()) {
            Some(error) if judged.results.verdict != VerdictWord::Violation => {
                Err((Ending::Infrastructure, error))
            }
            _ => Ok(Some(judged.results)),
        }
    }
}

fn simulate(cell: &Cell, settings: &Settings, seed: u64) -> Record {
    match run_seed(settings, seed, RecordOptions::NOTHING) {
        Ok(run) => {
            let mut record = told(cell, &run.judged.results);
            // One bug shows clients many faces; what broke first inside is closer to it.
            if let Some(breach) = &run.recorded.breach {
                record.kind = Some(Signature::invariant(breach.invariant));
            }
            record
        }
        Err(error) => failed(cell, seed, Ending::Bug, &error, &settings.command(seed)),
    }
}

/// The record of a run that was judged.
fn told(cell: &Cell, results: &Results) -> Record {
    let record = Record::of(cell, results);
    let is_violation = record.ending == Ending::Violation;
    let proof = if is_violation { terminal::shown(results) } else { String::new() };
    Record { proof, ..record }
}

/// The record of a run that failed, with all causes.
fn failed(cell: &Cell, seed: u64, ending: Ending, error: &dyn Error, command: &str) -> Record {
    Record::new(cell, seed, ending, with_causes(error), command.to_owned())
}

pub(in crate::cli) fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e3).round() / 1e3
}
