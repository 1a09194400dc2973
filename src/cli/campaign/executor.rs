//! Executes the runs of a campaign in parallel, and logs each one when it finishes.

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
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::hunt::{Entry, is_hunt};
use rashomon_harness::plan::Plan as RunPlan;
use rashomon_harness::results::{Results, VerdictKind};
use rashomon_harness::run::live::with_causes;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::System;
use rashomon_report::{save, terminal};
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Settings, pool};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::jobs::{Job, JobKind, build_live_run_plan};
use super::progress::Progress;
use super::{CampaignArguments, Failure};
use crate::cli::live_run::print_new_warnings;
use crate::cli::signals::Signals;
use crate::exit::Exit;

/// Concurrency, stop conditions and retry policy of a campaign.
#[derive(Clone, Copy, Debug)]
pub(in crate::cli) struct CampaignLimits {
    /// Number of concurrent runs.
    pub(in crate::cli) jobs: usize,
    /// Time after which no new run starts.
    pub(in crate::cli) deadline: Option<Instant>,
    /// Whether the campaign stops at the first violation.
    pub(in crate::cli) until_violation: bool,
    /// Maximum number of attempts for a run that hits an infrastructure failure.
    pub(in crate::cli) tries: u32,
    /// Whether to keep the directories of valid runs.
    pub(in crate::cli) keep_valid: bool,
    /// Whether a run on real processes is stopped as soon as it has a violation.
    pub(in crate::cli) ends_runs_early: bool,
    pub(in crate::cli) recovery_timeout: Option<Duration>,
}

impl CampaignLimits {
    pub(super) fn of(arguments: &CampaignArguments) -> Self {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        // The nodes and clients of a live run use more than one CPU.
        let default_jobs = match arguments.mode() {
            Mode::Sim => cpus,
            Mode::Live => (cpus / 2).max(1),
        };
        CampaignLimits {
            jobs: arguments.jobs.map_or(default_jobs, |jobs| jobs.get().into()),
            deadline: arguments.time_budget.map(|budget| Instant::now() + budget),
            until_violation: arguments.until_violation,
            tries: arguments.retries.map_or(3, |retries| u32::from(retries) + 1),
            keep_valid: arguments.keep_valid,
            ends_runs_early: false,
            recovery_timeout: arguments.recovery.timeout,
        }
    }

    /// Returns the limits for `rashomon hunt`. Each run stops at its first violation, so that the
    /// fault that caused the violation is among the last ones injected.
    pub(in crate::cli) fn for_hunt(
        jobs: usize,
        budget: Duration,
        recovery_timeout: Option<Duration>,
    ) -> Self {
        CampaignLimits {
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

/// Worker pool that executes the runs of a campaign.
pub(in crate::cli) struct CampaignExecutor<'a> {
    directory: &'a Path,
    jobs: &'a [Job],
    limits: CampaignLimits,
    runtime: Runtime,
    signals: Signals,
    stop: watch::Receiver<bool>,
    /// Whether any run has found a violation.
    has_violation: AtomicBool,
}

impl<'a> CampaignExecutor<'a> {
    pub(in crate::cli) fn new(
        directory: &'a Path,
        jobs: &'a [Job],
        limits: CampaignLimits,
    ) -> Result<Self, Failure> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let (signals, stop) = runtime.block_on(async { Signals::listen() });
        Ok(CampaignExecutor {
            directory,
            jobs,
            limits,
            runtime,
            signals,
            stop,
            has_violation: AtomicBool::new(false),
        })
    }

    /// Executes the runs of `shard`, skipping those that already have a verdict in `known`, the
    /// records of an earlier session. Returns all records, and the result of writing the log. After
    /// a write error no new run starts, but the records of finished runs are still returned.
    pub(in crate::cli) fn run_shard(
        &self,
        plan: &Plan,
        shard: Shard,
        log: Log,
        known: Vec<Record>,
    ) -> (Vec<Record>, Result<(), LogError>) {
        // `rashomon hunt` prints its own progress, so it needs no progress display here.
        let progress = (!is_hunt(plan)).then(|| Progress::begin(plan, shard, self.directory));
        let key = |slot: &Slot| (&plan.parts[slot.part].cell, slot.seed, slot.round);
        // The directory may also hold the records of other shards.
        let done: BTreeMap<(&Cell, u64, u32), &Record> = runs_of_shard(plan, shard, &known)
            .into_iter()
            .filter(|record| record.ending.is_verdict())
            .map(|record| ((&record.cell, record.seed, record.round), record))
            .collect();
        progress.iter().for_each(|progress| {
            done.values().for_each(|record| progress.count_run_from_before_resume(record));
        });
        let is_violated = known.iter().any(|record| record.ending == Ending::Violation);
        self.has_violation.store(is_violated, Ordering::Relaxed);
        let slots = plan.slots(shard).filter(|slot| !done.contains_key(&key(slot)));
        let output = Mutex::new((log, Vec::new(), Ok(())));
        let lock_output = || output.lock().unwrap_or_else(PoisonError::into_inner);
        let save = |record: &Record, entry: Option<&Entry>| {
            let (log, records, written) = &mut *lock_output();
            progress.iter().for_each(|progress| progress.count_finished_run(record));
            self.has_violation.fetch_or(record.ending == Ending::Violation, Ordering::Relaxed);
            // A failed write may have left a partial line, so nothing more may be appended.
            if written.is_ok() {
                *written = match entry {
                    Some(entry) => log.append_line(entry),
                    None => log.append(record),
                };
            }
            records.push(record.clone());
        };
        let run = |slot| self.execute_run(slot, &|entry| save(&entry.record, Some(entry)));
        let keep = |record: Option<Record>| {
            record.iter().for_each(|record| save(record, None));
            if lock_output().2.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        pool::unordered(self.limits.jobs, slots, || self.should_stop(), run, keep);
        progress.iter().for_each(Progress::end);
        let (_, records, written) = output.into_inner().unwrap_or_else(PoisonError::into_inner);
        (known.into_iter().chain(records).collect(), written)
    }

    /// Returns the exit code of the signal that stopped the campaign, if any.
    pub(in crate::cli) fn signal_exit_code(&self) -> Option<Exit> {
        self.signals.exit()
    }

    /// Returns `true` if a signal has requested a stop.
    pub(in crate::cli) fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Returns the parent directory of the run directories.
    pub(in crate::cli) fn directory(&self) -> &Path {
        self.directory
    }

    pub(in crate::cli) fn recovery_timeout(&self) -> Option<Duration> {
        self.limits.recovery_timeout
    }

    /// Returns `true` if no new run should start.
    pub(in crate::cli) fn should_stop(&self) -> bool {
        let is_past_deadline =
            self.limits.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let awaits_first_minimisation =
            |job: &Job| matches!(&job.work, JobKind::Hunt(it) if it.awaits_first_minimisation());
        let stops_at_violation = self.limits.until_violation
            && self.has_violation.load(Ordering::Relaxed)
            && !self.jobs.iter().any(awaits_first_minimisation);
        let is_store_untestable =
            |job: &Job| matches!(&job.work, JobKind::Hunt(it) if it.is_store_untestable());
        is_past_deadline
            || stops_at_violation
            || self.is_stopped()
            || self.jobs.iter().any(is_store_untestable)
    }

    /// Executes one run and returns its record. Returns `None` if the run was interrupted without a
    /// result. Also returns `None` for a run of `rashomon hunt`, whose record is passed to `log`
    /// instead.
    fn execute_run(&self, slot: Slot, log: &dyn Fn(&Entry)) -> Option<Record> {
        let Job { part, work } = &self.jobs[slot.part];
        let started = Instant::now();
        // A panic in one run must not abort the others.
        let run = catch_unwind(AssertUnwindSafe(|| match work {
            JobKind::Sim(settings) => Some(simulate_seed(&part.cell, settings, slot.seed)),
            JobKind::Live(store, request) => match build_live_run_plan(store, request, slot.seed) {
                Ok(plan) => self.run_live(&part.cell, &*store.0, &plan, &mut |_, _, _| {}),
                Err(error) => Some(record_with_error(
                    &part.cell,
                    slot.seed,
                    Ending::Bug,
                    &*error,
                    &part.command,
                )),
            },
            JobKind::Hunt(hunter) => {
                hunter.run_and_minimise(self, &part.cell, slot.seed, log);
                None
            }
        }));
        let record = run.unwrap_or_else(|_| {
            let why = "the run panicked; see standard error for the message".into();
            Some(Record::new(&part.cell, slot.seed, Ending::Bug, why, part.command.clone()))
        })?;
        Some(Record { round: slot.round, seconds: seconds(started.elapsed()), ..record })
    }

    /// Executes a run on real processes, and retries it after infrastructure failures. A violation
    /// is never retried. `review` can inspect the run's files before they are removed, and may
    /// modify the record.
    pub(in crate::cli) fn run_live(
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
                Ok(directory) => self.run_live_once(system, plan, directory),
                Err(error) => Err((Ending::Infrastructure, error.to_string().into())),
            };
            let name = || directory.as_ref().map_or(String::new(), RunDir::name);
            let remove = || directory.as_ref().map(|it| fs::remove_dir_all(it.path()));
            match ended {
                Ok(None) => return None,
                // Discard an interrupted run, unless it found a violation. Resuming the campaign
                // repeats it.
                Ok(Some(results))
                    if *self.stop.borrow() && results.verdict != VerdictKind::Violation =>
                {
                    let _ = remove();
                    return None;
                }
                Ok(Some(results)) => {
                    print_new_warnings(&results);
                    let mut record = Record { tries, ..record_with_verdict(cell, &results) };
                    directory.iter().for_each(|it| review(it, &results, &mut record));
                    if record.ending == Ending::Valid && !self.limits.keep_valid {
                        let _ = remove();
                    } else {
                        record.run = Some(name());
                    }
                    return Some(record);
                }
                Err((Ending::Infrastructure, _))
                    if tries < self.limits.tries && !*self.stop.borrow() =>
                {
                    let _ = remove();
                    tries += 1;
                }
                Err((ending, error)) => {
                    let record =
                        record_with_error(cell, plan.seed, ending, &*error, &plan.command());
                    return Some(Record { tries, run: Some(name()), ..record });
                }
            }
        }
    }

    /// Makes one attempt at a run on real processes, and returns its results. A violation is
    /// returned even if the run, or saving its report, failed afterwards.
    fn run_live_once(
        &self,
        system: &dyn System,
        plan: &RunPlan,
        directory: &RunDir,
    ) -> Result<Option<Results>, (Ending, Failure)> {
        let runner = Runner::new(system, plan).stop_on(self.stop.clone());
        let runner = runner.until_violation(self.limits.ends_runs_early);
        let run = runner.recovery_timeout(self.limits.recovery_timeout).run(directory);
        let Finished { judged, failure, .. } = match self.runtime.block_on(run) {
            Ok(finished) => finished,
            Err(RunnerError::Stopped) => return Ok(None),
            Err(error) if error.is_bug(plan) => return Err((Ending::Bug, error.into())),
            Err(error) => return Err((Ending::Infrastructure, error.into())),
        };
        let saved = save(&judged, directory).map_err(Failure::from);
        match failure.map(Failure::from).or(saved.err()) {
            Some(error) if judged.results.verdict != VerdictKind::Violation => {
                Err((Ending::Infrastructure, error))
            }
            _ => Ok(Some(judged.results)),
        }
    }
}

fn simulate_seed(cell: &Cell, settings: &Settings, seed: u64) -> Record {
    match run_seed(settings, seed, RecordOptions::NOTHING) {
        Ok(run) => {
            let mut record = record_with_verdict(cell, &run.judged.results);
            // One bug can cause many client-visible anomalies, so group runs by their first
            // invariant violation, which is closer to the cause.
            if let Some(invariant_violation) = &run.recorded.breach {
                record.kind = Some(Signature::invariant(invariant_violation.invariant));
            }
            record
        }
        Err(error) => record_with_error(cell, seed, Ending::Bug, &error, &settings.command(seed)),
    }
}

/// Builds the record of a run that has a verdict.
fn record_with_verdict(cell: &Cell, results: &Results) -> Record {
    let record = Record::of(cell, results);
    let is_violation = record.ending == Ending::Violation;
    let proof = if is_violation { terminal::counterexample(results) } else { String::new() };
    Record { proof, ..record }
}

/// Builds the record of a run that failed with `error`, including the error's causes.
fn record_with_error(
    cell: &Cell,
    seed: u64,
    ending: Ending,
    error: &dyn Error,
    command: &str,
) -> Record {
    Record::new(cell, seed, ending, with_causes(error), command.to_owned())
}

pub(in crate::cli) fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e3).round() / 1e3
}
