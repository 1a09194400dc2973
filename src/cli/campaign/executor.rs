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
    Cell, Ending, Log, LogError, Plan, Record, Shard, Signature, Slot, lines_of_shard,
};
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::hunt::scheduler::EarlyEnd;
use rashomon_harness::hunt::{Entry, is_hunt};
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan as RunPlan;
use rashomon_harness::results::{Results, VerdictKind};
use rashomon_harness::run::live::with_causes;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::System;
use rashomon_harness::triage::{Evidence, KnownIssues, Line, Ordinary};
use rashomon_report::{save, terminal};
use rashomon_simulator::verdict::run_seed;
use rashomon_simulator::{RecordOptions, Settings, pool};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::jobs::{Job, JobKind, build_live_run_plan};
use super::progress::Progress;
use super::{CampaignArguments, Failure};
use crate::cli::shared::live_run::print_new_warnings;
use crate::cli::shared::signals::Signals;
use crate::exit::Exit;

/// Interval at which a run is checked for a reason to stop it.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(200);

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
            recovery_timeout: arguments.recovery.timeout,
        }
    }

    /// Returns the limits for `rashomon hunt`, which decides for itself when to stop.
    pub(in crate::cli) fn for_hunt(jobs: usize, recovery_timeout: Option<Duration>) -> Self {
        CampaignLimits {
            jobs,
            deadline: None,
            until_violation: false,
            tries: 2,
            keep_valid: false,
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
    known: KnownIssues,
    pub(in crate::cli) ordinary: Ordinary,
    /// Whether any run has found a violation that is not a known issue.
    has_violation: AtomicBool,
}

impl<'a> CampaignExecutor<'a> {
    pub(in crate::cli) fn new(
        directory: &'a Path,
        jobs: &'a [Job],
        limits: CampaignLimits,
        known: KnownIssues,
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
            known,
            ordinary: Ordinary::default(),
            has_violation: AtomicBool::new(false),
        })
    }

    /// Executes the runs of `shard`, skipping those that already have a verdict in `earlier`, the
    /// lines of the log so far. Returns all lines with their known issues waived, and the result of
    /// writing the log. After a write error no new run starts, but the lines of finished runs are
    /// still returned.
    pub(in crate::cli) fn run_shard(
        &self,
        plan: &Plan,
        shard: Shard,
        log: Log,
        mut earlier: Vec<Line>,
    ) -> (Vec<Line>, Result<(), LogError>) {
        let directories = [self.directory.to_owned()];
        earlier.iter_mut().for_each(|line| self.known.waive(line, &directories));
        // `rashomon hunt` prints its own progress, so it needs no progress display here.
        let progress = (!is_hunt(plan)).then(|| Progress::begin(plan, shard, self.directory));
        let key = |slot: &Slot| (&plan.parts[slot.part].cell, slot.seed, slot.round);
        // The directory may also hold the records of other shards.
        let done: BTreeMap<(&Cell, u64, u32), &Record> = lines_of_shard(plan, shard, &earlier)
            .into_iter()
            .map(|line| &line.record)
            .filter(|record| record.ending.is_verdict())
            .map(|record| ((&record.cell, record.seed, record.round), record))
            .collect();
        progress.iter().for_each(|progress| {
            done.values().for_each(|record| progress.count_run_from_before_resume(record));
        });
        // A hunt decides for itself when it has found enough.
        let is_violation = |line: &Line| line.record.ending == Ending::Violation && !is_hunt(plan);
        self.has_violation.store(earlier.iter().any(is_violation), Ordering::Relaxed);
        let slots = plan.slots(shard).filter(|slot| !done.contains_key(&key(slot)));
        let output = Mutex::new((log, Vec::new(), Ok(())));
        let lock_output = || output.lock().unwrap_or_else(PoisonError::into_inner);
        let save = |mut line: Line, entry: Option<&Entry>| {
            let (log, lines, written) = &mut *lock_output();
            // A failed write may have left a partial line, so nothing more may be appended.
            if written.is_ok() {
                *written = match entry {
                    Some(entry) => log.append_line(entry),
                    None => log.append_line(&line),
                };
            }
            self.known.waive(&mut line, &directories);
            progress.iter().for_each(|progress| progress.count_finished_run(&line.record));
            self.has_violation.fetch_or(is_violation(&line), Ordering::Relaxed);
            lines.push(line);
        };
        let run =
            |slot| self.execute_run(slot, &|entry| save(entry.record.clone().into(), Some(entry)));
        let keep = |line: Option<Line>| {
            line.into_iter().for_each(|line| save(line, None));
            if lock_output().2.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        pool::unordered(self.limits.jobs, slots, || self.should_stop(), run, keep);
        progress.iter().for_each(Progress::end);
        let (_, lines, written) = output.into_inner().unwrap_or_else(PoisonError::into_inner);
        (earlier.into_iter().chain(lines).collect(), written)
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
    fn should_stop(&self) -> bool {
        let is_past_deadline =
            self.limits.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let is_finished_hunt =
            |job: &Job| matches!(&job.work, JobKind::Hunt(it) if it.is_finished());
        is_past_deadline
            || self.limits.until_violation && self.has_violation.load(Ordering::Relaxed)
            || self.is_stopped()
            || self.jobs.iter().any(is_finished_hunt)
    }

    /// Executes one run and returns its record. Returns `None` if the run was interrupted without a
    /// result. Also returns `None` for a run of `rashomon hunt`, whose record is passed to `log`
    /// instead.
    fn execute_run(&self, slot: Slot, log: &dyn Fn(&Entry)) -> Option<Line> {
        let Job { part, work } = &self.jobs[slot.part];
        let started = Instant::now();
        // A panic in one run must not abort the others.
        let run = catch_unwind(AssertUnwindSafe(|| match work {
            JobKind::Sim(settings) => Some(simulate_seed(&part.cell, settings, slot.seed)),
            JobKind::Live(store, request) => match build_live_run_plan(store, request, slot.seed) {
                Ok(plan) => self.run_with_evidence(&part.cell, &*store.0, &plan),
                Err(error) => Some(
                    record_with_error(&part.cell, slot.seed, Ending::Bug, &*error, &part.command)
                        .into(),
                ),
            },
            JobKind::Hunt(hunter) => {
                hunter.run_and_minimise(self, &part.cell, slot.seed, log);
                None
            }
        }));
        let mut line = run.unwrap_or_else(|_| {
            let why = "the run panicked; see standard error for the message".into();
            Some(Record::new(&part.cell, slot.seed, Ending::Bug, why, part.command.clone()).into())
        })?;
        (line.record.round, line.record.seconds) = (slot.round, seconds(started.elapsed()));
        Some(line)
    }

    /// Executes a campaign's run on real processes.
    fn run_with_evidence(&self, cell: &Cell, system: &dyn System, plan: &RunPlan) -> Option<Line> {
        let mut evidence = None;
        let mut review = |run: &RunDir, results: &Results, record: &mut Record| {
            evidence.insert(Evidence::of_run(results, run)).add_logs(run, record, &self.ordinary);
            self.limits.keep_valid
        };
        let record = self.run_live(cell, (system, plan), EarlyEnd::default(), &mut review)?;
        Some(Line { record, evidence })
    }

    /// Executes a run on real processes, and retries it after infrastructure failures. A violation
    /// is never retried. `review` can inspect the run's files and modify the record, and returns
    /// whether to keep the files even if the run is valid.
    pub(in crate::cli) fn run_live(
        &self,
        cell: &Cell,
        (system, plan): (&dyn System, &RunPlan),
        early_end: EarlyEnd<'_>,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        let mut tries = 1;
        loop {
            let directory = RunDir::create_for(plan, self.directory);
            let ended = match &directory {
                Ok(directory) => self.run_live_once(system, plan, early_end, directory),
                Err(error) => Err((Ending::Infrastructure, error.to_string().into())),
            };
            let name = || directory.as_ref().map_or(String::new(), RunDir::name);
            let remove = || directory.as_ref().map(|it| fs::remove_dir_all(it.path()));
            match ended {
                Ok(None) => {
                    let _ = (!self.is_stopped()).then(remove);
                    return None;
                }
                // Discard an interrupted run, unless it found a violation. Resuming the campaign
                // repeats it.
                Ok(Some(judged))
                    if *self.stop.borrow() && judged.results.verdict != VerdictKind::Violation =>
                {
                    let _ = remove();
                    return None;
                }
                Ok(Some(judged)) => {
                    let results = &judged.results;
                    print_new_warnings(results, cell.is_hunt());
                    let mut record = Record { tries, ..record_with_verdict(cell, results) };
                    let keeps = directory.iter().any(|it| review(it, results, &mut record));
                    if record.ending == Ending::Valid && !keeps {
                        let _ = remove();
                    } else {
                        record.run = Some(name());
                        if let (VerdictKind::Valid, Ok(directory)) = (results.verdict, &directory)
                            && let Err(error) = save(&judged, directory)
                        {
                            print_stderr!("warning: {}", with_causes(&error));
                        }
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
    /// returned even if the run, or saving its report, failed afterwards. A valid run's report is
    /// not saved, because most such runs are deleted.
    fn run_live_once(
        &self,
        system: &dyn System,
        plan: &RunPlan,
        early_end: EarlyEnd<'_>,
        directory: &RunDir,
    ) -> Result<Option<Judged>, (Ending, Failure)> {
        let (sender, stop) = watch::channel(false);
        let stop_when_done = async {
            while !self.is_stopped() && !early_end.is_done.is_some_and(|it| it(directory)) {
                tokio::time::sleep(STOP_POLL_INTERVAL).await;
            }
            sender.send_replace(true);
            std::future::pending().await
        };
        let runner =
            Runner::new(system, plan).stop_on(stop).until_violation(early_end.at_violation);
        let run = runner.recovery_timeout(self.limits.recovery_timeout).run(directory);
        let run = async {
            tokio::select! {
                finished = run => finished,
                never = stop_when_done => never,
            }
        };
        let Finished { judged, failure, .. } = match self.runtime.block_on(run) {
            Ok(finished) => finished,
            Err(RunnerError::Stopped) => return Ok(None),
            Err(error) if error.is_bug(plan) => return Err((Ending::Bug, error.into())),
            Err(error) => return Err((Ending::Infrastructure, error.into())),
        };
        if failure.is_none() && judged.results.verdict == VerdictKind::Valid {
            return Ok(Some(judged));
        }
        let saved = save(&judged, directory).map_err(Failure::from);
        match failure.map(Failure::from).or(saved.err()) {
            Some(error) if judged.results.verdict != VerdictKind::Violation => {
                Err((Ending::Infrastructure, error))
            }
            _ => Ok(Some(judged)),
        }
    }
}

fn simulate_seed(cell: &Cell, settings: &Settings, seed: u64) -> Line {
    let run = match run_seed(settings, seed, RecordOptions::NOTHING) {
        Ok(run) => run,
        Err(error) => {
            return record_with_error(cell, seed, Ending::Bug, &error, &settings.command(seed))
                .into();
        }
    };
    let Judged { results, history } = &run.judged;
    let mut record = record_with_verdict(cell, results);
    let mut evidence = record.kind.is_some().then(|| Evidence::of(results, Some(history)));
    // One bug can cause many client-visible anomalies, so group runs by their first invariant
    // violation, which is closer to the cause.
    if let Some(invariant_violation) = &run.recorded.breach {
        let signature = record.kind.insert(Signature::invariant(invariant_violation.invariant));
        evidence.iter_mut().for_each(|it| it.add_invariant(signature, &record.why));
    }
    Line { record, evidence }
}

/// Builds the record of a run that has a verdict.
pub(in crate::cli) fn record_with_verdict(cell: &Cell, results: &Results) -> Record {
    let record = Record::of(cell, results);
    // A run that crashed may also have an anomaly that the store allows, which proves nothing.
    let has_proof = record.ending == Ending::Violation && results.first_violated().is_some();
    let proof = if has_proof { terminal::counterexample(results) } else { String::new() };
    Record { proof, ..record }
}

/// Builds the record of a run that failed with `error`, including the error's causes.
pub(in crate::cli) fn record_with_error(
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
