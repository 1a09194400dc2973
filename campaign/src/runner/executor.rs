//! Executes the runs of a campaign in parallel, and logs each one when it finishes.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rashomon_harness::internal::run::late_writes::ObservedDelays;
use rashomon_harness::internal::run::virtual_time::VirtualTime;
use rashomon_search::campaign::log::{Log, LogError};
use rashomon_search::campaign::omitted::Omitted;
use rashomon_search::campaign::plan::{Plan, Shard, Slot};
use rashomon_search::campaign::summary::lines_of_shard;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::hunt::is_hunt;
use rashomon_search::hunt::state::Entry;
use rashomon_search::pool;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::node_logs::Ordinary;
use rashomon_search::triage::record::{Cell, Ending, Record};

use super::Environment;
use super::jobs::{Job, JobKind, build_live_run_plan};
use super::limits::CampaignLimits;
use super::live::Purpose;
use super::records::record_with_error;
use super::virtual_time::Repeated;

/// Worker pool that executes the runs of a campaign.
pub struct CampaignExecutor<'a> {
    /// The parent directory of the run directories.
    pub(super) directory: &'a Path,
    pub(super) jobs: &'a [Job],
    pub(super) limits: CampaignLimits,
    pub(super) environment: Environment<'a>,
    pub(super) known: KnownIssues,
    /// The log lines that valid runs have had.
    pub(super) ordinary: Ordinary,
    /// Whether any run has found a violation that is not a known issue.
    has_violation: AtomicBool,
    /// The number of runs that could not be executed.
    errors: AtomicU32,
    pub(super) delays: ObservedDelays,
    /// Executes the runs, if the store has virtual time.
    pub(super) virtual_time: Option<Arc<dyn VirtualTime>>,
    /// Whether a run in virtual time has waited in real time, to see if its nodes use threads.
    pub(super) has_looked_for_threads: AtomicBool,
    /// What the repetitions of each violation in virtual time showed, by the name of its run.
    pub(super) repeated: Mutex<BTreeMap<String, Repeated>>,
}

/// The result of executing a shard.
pub struct ShardRuns {
    /// The earlier lines of the log and the new ones, with their known issues waived.
    pub lines: Vec<Line>,
    /// The totals of the runs that `lines` leaves out.
    pub omitted: Omitted,
    /// The result of writing the log. After an error no new run starts, but `lines` still has the
    /// runs that finished.
    pub written: Result<(), LogError>,
}

/// The log of a shard in progress, and the lines of the runs that have finished since it was opened.
struct Output<'a> {
    log: Option<&'a mut Log>,
    lines: Vec<Line>,
    omitted: Omitted,
    written: Result<(), LogError>,
}

impl<'a> CampaignExecutor<'a> {
    /// Creates an executor that runs `jobs`, and stores their runs in `directory`.
    pub fn new(
        directory: &'a Path,
        jobs: &'a [Job],
        limits: CampaignLimits,
        known: KnownIssues,
        environment: Environment<'a>,
    ) -> Self {
        CampaignExecutor {
            virtual_time: None,
            directory,
            jobs,
            limits,
            environment,
            known,
            ordinary: Ordinary::default(),
            has_violation: AtomicBool::new(false),
            errors: AtomicU32::new(0),
            delays: ObservedDelays::default(),
            has_looked_for_threads: AtomicBool::new(false),
            repeated: Mutex::default(),
        }
    }

    pub(super) fn into_repeated(self) -> BTreeMap<String, Repeated> {
        self.repeated.into_inner()
    }

    /// Executes the runs of `shard`, skipping those that already have a verdict in `earlier`, the
    /// lines of the `log` so far.
    pub fn run_shard(
        &self,
        plan: &Plan,
        shard: Shard,
        log: Option<&mut Log>,
        mut earlier: Vec<Line>,
    ) -> ShardRuns {
        let directories = [self.directory.to_owned()];
        earlier.iter_mut().for_each(|line| self.known.waive(line, &directories));
        let observer = self.environment.observer;
        let key = |slot: &Slot| (&plan.parts[slot.part].cell, slot.seed, slot.round);
        // The directory may also hold the records of other shards.
        let done: BTreeMap<(&Cell, u64, u32), &Record> = lines_of_shard(plan, shard, &earlier)
            .into_iter()
            .map(|line| &line.record)
            .filter(|record| record.ending.is_verdict())
            .map(|record| ((&record.cell, record.seed, record.round), record))
            .collect();
        done.values().for_each(|record| observer.run_skipped(record));
        // A hunt decides for itself when it has found enough.
        let is_violation = |record: &Record| record.ending == Ending::Violation && !is_hunt(plan);
        self.has_violation.store(done.values().copied().any(is_violation), Ordering::Relaxed);
        let slots = plan.slots(shard).filter(|slot| !done.contains_key(&key(slot)));
        let omitted = Omitted::default();
        let output = Mutex::new(Output { log, lines: Vec::new(), omitted, written: Ok(()) });
        let save = |mut line: Line, entry: Option<&Entry>| {
            let Output { log, lines, omitted, written } = &mut *output.lock();
            // A failed write may have left a partial line, so nothing more may be appended.
            if let Some(log) = log
                && written.is_ok()
            {
                *written = match entry {
                    Some(entry) => log.append_line(entry),
                    None => log.append_line(&line),
                };
            }
            self.known.waive(&mut line, &directories);
            observer.run_finished(&line.record);
            self.has_violation.fetch_or(is_violation(&line.record), Ordering::Relaxed);
            self.errors.fetch_add(u32::from(!line.record.ending.is_verdict()), Ordering::Relaxed);
            lines.extend(omitted.sift(line, self.limits.listed_runs_max));
        };
        let run =
            |slot| self.execute_run(slot, &|entry| save(entry.record.clone().into(), Some(entry)));
        let keep = |line: Option<Line>| {
            if let Some(line) = line {
                save(line, None);
            }
            if output.lock().written.is_err() || self.has_failed() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let should_stop = || self.should_stop();
        if plan.manner == Mode::Sim && !is_hunt(plan) {
            // The seeds after the one that ends the campaign are dropped, so that the result does not
            // depend on the number of threads.
            let _ = pool::ordered(self.limits.jobs, slots, should_stop, run, keep);
        } else {
            pool::unordered(self.limits.jobs, slots, should_stop, run, keep);
        }
        let Output { lines, omitted, written, .. } = output.into_inner();
        ShardRuns { lines: earlier.into_iter().chain(lines).collect(), omitted, written }
    }

    /// Returns whether the runs so far have the violation or the errors at which the campaign ends.
    fn has_failed(&self) -> bool {
        self.limits.until_violation && self.has_violation.load(Ordering::Relaxed)
            || self.limits.errors_max.is_some_and(|max| self.errors.load(Ordering::Relaxed) >= max)
    }

    /// Returns `true` if the caller has requested a stop.
    pub(super) fn is_stopped(&self) -> bool {
        *self.environment.stop.borrow()
    }

    /// Returns `true` if no new run should start.
    fn should_stop(&self) -> bool {
        let is_past_deadline =
            self.limits.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let is_finished_hunt =
            |job: &Job| matches!(&job.work, JobKind::Hunt(hunter) if hunter.is_finished());
        is_past_deadline
            || self.has_failed()
            || self.is_stopped()
            || self.jobs.iter().any(is_finished_hunt)
    }

    /// Executes one run and returns its record. Returns `None` if the run was interrupted without a
    /// result. Also returns `None` for a run of a hunt, whose record is passed to `log`
    /// instead.
    fn execute_run(&self, slot: Slot, log: &(dyn Fn(&Entry) + Sync)) -> Option<Line> {
        let Job { part, work } = &self.jobs[slot.part];
        if !self.environment.observer.prepare_run(&part.cell) {
            return None;
        }
        let started = Instant::now();
        // A panic in one run must not abort the others.
        let run = catch_unwind(AssertUnwindSafe(|| match work {
            JobKind::Sim(settings) => Some(settings.run(&part.cell, slot.seed)),
            JobKind::Custom(run) => Some(run(&part.cell, slot.seed)),
            JobKind::Compared(run) => run(slot.seed, &self.environment),
            JobKind::Live(store, request) => {
                match build_live_run_plan(&**store, request, slot.seed) {
                    Ok(plan) => self.run_with_evidence(&part.cell, &**store, &plan, Purpose::Seed),
                    Err(error) => Some(
                        record_with_error(
                            &part.cell,
                            slot.seed,
                            Ending::Bug,
                            &*error,
                            &part.command,
                        )
                        .into(),
                    ),
                }
            }
            JobKind::Repeated(job) => {
                self.run_with_evidence(&part.cell, &*job.store, &job.plan, Purpose::Repetition(job))
            }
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
}

/// Returns `time` in seconds, rounded to milliseconds.
fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::planning::request::Request;
    use rashomon_harness::results::Results;
    use rashomon_search::campaign::log::{Loaded, Log};
    use rashomon_search::campaign::plan::{Part, Plan, Shard};
    use rashomon_search::triage::evidence::Line;
    use rashomon_search::triage::known::KnownIssues;
    use rashomon_search::triage::record::{Cell, Ending, Record};
    use rashomon_systems::internal::registry;
    use tokio::sync::watch;

    use super::*;
    use crate::runner::Observer;
    use crate::runner::limits::CampaignLimits;

    /// The seeds of the runs that the executor reported.
    #[derive(Default)]
    struct Seeds {
        skipped: Mutex<Vec<u64>>,
        finished: Mutex<Vec<u64>>,
    }

    impl Observer for Seeds {
        fn run_skipped(&self, record: &Record) {
            self.skipped.lock().push(record.seed);
        }

        fn run_finished(&self, record: &Record) {
            self.finished.lock().push(record.seed);
        }

        fn live_run_checked(&self, _cell: &Cell, _results: &Results) {}

        fn save_failed(&self, _message: &str) {}
    }

    /// Resumes a campaign of seeds 1 to 3 in `directory`, in which seed 2 was valid and seed 3 had
    /// no verdict. Its job cannot be planned, so each run ends at once.
    fn resume(directory: &Path, is_stopped: bool, observer: &Seeds) -> ShardRuns {
        let cell = Cell {
            store: "raft".into(),
            bug: None,
            workload: "register".into(),
            faults: "none".into(),
        };
        let earlier = [(2, Ending::Valid), (3, Ending::Infrastructure)]
            .map(|(seed, ending)| Record::new(&cell, seed, ending, String::new(), String::new()));
        let part = Part { cell, command: "rashomon test".into() };
        let plan = Plan {
            schema: Plan::SCHEMA,
            manner: Mode::Live,
            parts: vec![part.clone()],
            first: 1,
            last: 3,
            repeat: 1,
            shards: 1,
        };
        let request = Request { bug: Some("no-such-bug".into()), ..Request::default() };
        let store = registry::find("raft").unwrap();
        let jobs = [Job { part, work: JobKind::Live(store, Box::new(request)) }];
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (_sender, stop) = watch::channel(is_stopped);
        let environment = Environment { runtime: &runtime, stop, observer, simulate_plan: None };
        let limits = CampaignLimits { jobs: 1, ..CampaignLimits::for_campaign(Mode::Live) };
        let executor =
            CampaignExecutor::new(directory, &jobs, limits, KnownIssues::default(), environment);
        let (mut log, _) = Log::open(directory, &plan, Shard::WHOLE).unwrap();
        executor.run_shard(&plan, Shard::WHOLE, Some(&mut log), earlier.map(Line::from).into())
    }

    #[test]
    fn only_runs_without_a_verdict_are_executed_and_logged() {
        let (directory, seeds) = (tempfile::tempdir().unwrap(), Seeds::default());
        let runs = resume(directory.path(), false, &seeds);
        runs.written.unwrap();
        assert_eq!(*seeds.skipped.lock(), [2]);
        assert_eq!(*seeds.finished.lock(), [1, 3]);
        let endings = Vec::from_iter(runs.lines.iter().map(|line| line.record.ending));
        assert_eq!(endings, [Ending::Valid, Ending::Infrastructure, Ending::Bug, Ending::Bug]);
        let logged = Loaded::lines(directory.path()).unwrap();
        assert_eq!(Vec::from_iter(logged.iter().map(|line| line.record.seed)), [1, 3]);
    }

    #[test]
    fn no_run_starts_after_a_stop() {
        let (directory, seeds) = (tempfile::tempdir().unwrap(), Seeds::default());
        assert_eq!(resume(directory.path(), true, &seeds).lines.len(), 2);
        assert!(seeds.finished.lock().is_empty());
    }
}
