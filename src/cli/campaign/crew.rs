//! Makes the runs of a campaign, several at a time, and writes each down when it ends.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{
    Cell, Ending, Log, LogError, Plan, Record, Shard, Signature, Slot, runs_of,
};
use rashomon_harness::comparison::plan::Manner;
use rashomon_harness::judge::{Judged, judge};
use rashomon_harness::plan::Plan as RunPlan;
use rashomon_harness::results::{Results, VerdictWord};
use rashomon_harness::run::Recovery;
use rashomon_harness::run::live::run as run_live;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::{save, terminal};
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Settings};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::cells::{Job, Work, live_plan};
use super::show::Board;
use super::{CampaignArguments, Failure};
use crate::cli::signals::Signals;
use crate::cli::test::lay_out;
use crate::exit::Exit;
use crate::monitor::Monitor;

/// How far a campaign goes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// How many runs are made at the same time.
    jobs: usize,
    /// When no run is begun any more.
    deadline: Option<Instant>,
    /// Whether a violation is the end.
    until_violation: bool,
    /// How often a run is tried whose infrastructure fails.
    tries: u32,
    /// Whether the directories of valid runs are kept.
    keep_valid: bool,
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
        }
    }
}

/// Those who make the runs.
pub(super) struct Crew<'a> {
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
    pub(super) fn new(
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
    pub(super) fn work(
        &self,
        plan: &Plan,
        shard: Shard,
        log: Log,
        known: Vec<Record>,
    ) -> (Vec<Record>, Result<(), LogError>) {
        let board = Board::begin(plan, shard, self.directory);
        let key = |slot: &Slot| (&plan.parts[slot.part].cell, slot.seed, slot.round);
        let done: BTreeMap<(&Cell, u64, u32), &Record> = runs_of(plan, &known)
            .into_iter()
            .filter(|record| record.ending.is_verdict())
            .map(|record| ((&record.cell, record.seed, record.round), record))
            .collect();
        // Other shards may have left theirs in the same directory.
        let own = plan.slots(shard).filter_map(|slot| done.get(&key(&slot)).copied());
        own.for_each(|record| board.known(record));
        let is_violated = known.iter().any(|record| record.ending == Ending::Violation);
        self.found.store(is_violated, Ordering::Relaxed);
        let queue = Mutex::new(plan.slots(shard).filter(|slot| !done.contains_key(&key(slot))));
        let made = Mutex::new((log, Vec::new(), Ok(())));
        thread::scope(|scope| {
            for _ in 0..self.bounds.jobs {
                scope.spawn(|| {
                    while let Some(slot) = self.next(&queue) {
                        let Some(record) = self.run(slot) else { continue };
                        board.finished(&record);
                        let mut made = made.lock().unwrap_or_else(PoisonError::into_inner);
                        let (log, records, written) = &mut *made;
                        // After half a line no other may follow.
                        if written.is_ok() {
                            *written = log.append(&record);
                        }
                        records.push(record);
                        if written.is_err() {
                            return;
                        }
                    }
                });
            }
        });
        board.end();
        drop(queue);
        let (_, made, written) = made.into_inner().unwrap_or_else(PoisonError::into_inner);
        (known.into_iter().chain(made).collect(), written)
    }

    /// The signal that ended it early, if one did.
    pub(super) fn signal(&self) -> Option<Exit> {
        self.signals.exit()
    }

    /// The next run, if another is to begin.
    fn next(&self, queue: &Mutex<impl Iterator<Item = Slot>>) -> Option<Slot> {
        let is_late = self.bounds.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let is_found = self.bounds.until_violation && self.found.load(Ordering::Relaxed);
        if is_late || is_found || *self.stop.borrow() {
            return None;
        }
        queue.lock().unwrap_or_else(PoisonError::into_inner).next()
    }

    /// Makes a run. `None` if it was stopped before it came to anything.
    fn run(&self, slot: Slot) -> Option<Record> {
        let Job { part, work } = &self.jobs[slot.part];
        let began = Instant::now();
        // One run that fails takes no other with it.
        let run = catch_unwind(AssertUnwindSafe(|| match work {
            Work::Sim(settings) => Some(simulate(&part.cell, settings, slot.seed)),
            Work::Live(_, arguments) => match live_plan(arguments, slot.seed) {
                Ok(plan) => self.live(&part.cell, &plan),
                Err(error) => {
                    Some(failed(&part.cell, slot.seed, Ending::Bug, &*error, &part.command))
                }
            },
        }));
        let record = run.unwrap_or_else(|_| {
            let why = "a panic, whose message is on standard error".into();
            Some(Record::new(&part.cell, slot.seed, Ending::Bug, why, part.command.clone()))
        })?;
        if record.ending == Ending::Violation {
            self.found.store(true, Ordering::Relaxed);
        }
        Some(Record { round: slot.round, seconds: seconds(began.elapsed()), ..record })
    }

    /// Makes a run with real processes, again and again as long as its infrastructure fails. A violation is
    /// never tried again.
    fn live(&self, cell: &Cell, plan: &RunPlan) -> Option<Record> {
        let mut tries = 1;
        loop {
            let directory = lay_out(plan, self.directory);
            let ended = match &directory {
                Ok(directory) => self.live_once(plan, directory),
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

    fn live_once(
        &self,
        plan: &RunPlan,
        directory: &RunDir,
    ) -> Result<Option<Results>, (Ending, Failure)> {
        let infrastructure = |error: Failure| (Ending::Infrastructure, error);
        let system =
            rashomon_systems::find(&plan.store).map_err(|error| infrastructure(error.into()))?;
        let monitor = Monitor::start(plan, directory, false, || ());
        let run = run_live(&*system, plan, directory, &(), Arc::default(), self.stop.clone());
        let judged = match self.runtime.block_on(run) {
            Ok(None) => return Ok(None),
            Ok(Some(recovery)) => {
                monitor.finish(recovery, None).map_err(|error| (Ending::Bug, error))?
            }
            Err(error) => violation_until_then(plan, directory, &error)
                .ok_or_else(|| infrastructure(error.into()))?,
        };
        let saved = save(&judged, directory);
        if judged.results.verdict != VerdictWord::Violation {
            saved.map_err(|error| infrastructure(error.into()))?;
        }
        Ok(Some(judged.results))
    }
}

/// What a run had shown before its infrastructure failed, if that is a violation: it must not be tried again as if
/// nothing had happened.
fn violation_until_then(plan: &RunPlan, directory: &RunDir, error: &dyn Error) -> Option<Judged> {
    let recovery = Recovery { took_ms: None, missing: None };
    let mut judged = judge(plan, directory, recovery, None).ok()?;
    judged.results.why += &format!("; after that the run failed: {error}");
    (judged.results.verdict == VerdictWord::Violation).then_some(judged)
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
    let mut why = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let said = error.to_string();
        if !why.contains(&said) {
            why += &format!(": {said}");
        }
        cause = error.source();
    }
    Record::new(cell, seed, ending, why, command.to_owned())
}

fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::super::cells::jobs;
    use super::*;
    use crate::cli::{Command, parse};

    #[test]
    fn a_violation_stands_though_the_run_fails_after_it() {
        let parent = tempfile::tempdir().expect("a directory");
        let error = std::io::Error::other("the network of n1 cannot be healed");
        // Whether the first run of such a store with a violation that clients saw, or without any, is tried again.
        let kept = |words: &[&str], verdict| {
            let words = [&["campaign", "--sim"], words].concat();
            let Ok(Command::Campaign(arguments)) = parse(words.into_iter().map(str::to_owned))
            else {
                panic!("it is a campaign");
            };
            let (jobs, _) = jobs(&arguments).expect("they can be run");
            let Work::Sim(settings) = &jobs[0].work else { panic!("it is simulated") };
            let run = |seed| run_seed(settings, seed, RecordOptions::NOTHING).expect("it runs");
            let is_it = |run: &rashomon_simulator::verdict::Seed| {
                let results = &run.judged.results;
                results.verdict == verdict
                    && results.broken().is_some() == (verdict == VerdictWord::Violation)
            };
            let mut run = (1..50).map(run).find(is_it).expect("there is one among so many");
            let directory = run.write(parent.path()).expect("it is writable");
            violation_until_then(&run.judged.results.plan, &directory, &error)
        };
        let judged = kept(&["--bug=stale-read"], VerdictWord::Violation).expect("it is kept");
        assert!(judged.results.why.ends_with("cannot be healed"), "{}", judged.results.why);
        assert!(kept(&["--time-limit=4s"], VerdictWord::Valid).is_none());
    }
}
