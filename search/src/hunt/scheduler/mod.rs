//! Decides what the jobs of a hunt do, and when the hunt ends. Each job executes the run for one
//! seed, then measures the rates of new findings and minimises them.

mod clock;
mod cpu_load;
pub mod executor;
mod bug_tasks;
pub mod minimiser;
pub mod stores;
#[cfg(test)]
mod tests;
mod trial_runner;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{System, Unsuitable};

use super::search_space::{Choices, Space};
use super::state::{Entry, Hunt};
use super::trial::Trial;
use crate::triage::record::{Cell, Ending};
use bug_tasks::Task;
use clock::Clock;
use cpu_load::CpuIdleMeter;
use executor::{Executor, Progress};
use stores::Stores;
use trial_runner::TrialRunner;

/// Time after the budget at which runs in progress are stopped. Stopping takes a few seconds more.
const GRACE: Duration = Duration::from_secs(7);
/// Longest time that is added to the budget in place of discarded runs.
const MAX_EXTENSION: Duration = Duration::from_secs(120);
/// Largest fraction of the time budget that is kept for measuring the rates of late findings.
const RESERVED_FRACTION: f64 = 0.1;
/// The length below which a run is not shortened to fit the budget, in milliseconds.
const SHORTEST_RUN: u64 = 3_000;
/// Number of failed runs after which the hunt gives up, if no run has had a verdict.
const MAX_FAILED_RUNS: usize = 4;
/// The same number if all these runs were traced. A store that rejects tracing may work without it.
const MAX_FAILED_TRACED_RUNS: usize = 16;
/// Interval at which a job that is waiting to start checks for an idle CPU.
const CAPACITY_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Minimum interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// The limits of a hunt.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The time for which the hunt runs. If it is simulated, this is cluster time.
    pub budget: Duration,
    /// Whether the hunt ends once its first violation has been minimised.
    pub until_violation: bool,
    /// Number of jobs that run regardless of load. Additional jobs start while there is capacity.
    pub base_jobs: usize,
    /// Whether the runs are simulated.
    pub is_simulated: bool,
}

/// Schedules the runs of a hunt.
#[derive(Debug)]
pub struct Hunter {
    stores: Stores,
    space: Space,
    choices: Choices,
    limits: Limits,
    clock: Clock,
    /// The time that is added to the budget in place of discarded runs, in milliseconds.
    extension_ms: AtomicU64,
    /// Time that the hunt had already run before it was resumed, in seconds.
    age: f64,
    hunt: Mutex<Hunt>,
    scheduler: Mutex<SchedulerState>,
}

/// The hunt's job scheduling state, which is not saved when the process exits.
#[derive(Debug)]
struct SchedulerState {
    /// The tasks that jobs have started, each with the seed and round of its run.
    claimed: BTreeSet<(Task, u64, u32)>,
    /// Number of jobs that are measuring a rate.
    measuring: usize,
    /// Time spent on, or reserved for, measuring rates.
    measuring_time: Duration,
    /// Time spent on, or reserved for, minimising violations.
    minimising: Duration,
    /// Seeds of the jobs that are waiting for an idle CPU.
    waiting: BTreeSet<u64>,
    /// Number of running jobs.
    active: usize,
    /// CPU idle meter, restarted whenever a job starts.
    idle: CpuIdleMeter,
    runs: usize,
    verdicts: usize,
    /// Whether a run that was not traced has ended without a verdict.
    has_untraced_failure: bool,
    /// Whether the hunt has ended. This never becomes false again.
    is_finished: bool,
    last_progress: Instant,
    /// The dropped parts of the search space for which a note has been printed.
    noted: BTreeSet<String>,
    /// The capabilities of the systems whose runs have failed, with what their smoke tests found.
    capabilities: Vec<Capabilities>,
}

impl SchedulerState {
    /// Returns `true` if no run has had a verdict, and the number of failed runs has reached its limit.
    fn is_untestable(&self) -> bool {
        let limit =
            if self.has_untraced_failure { MAX_FAILED_RUNS } else { MAX_FAILED_TRACED_RUNS };
        self.verdicts == 0 && self.runs >= limit
    }
}

/// Returns whether the nodes may be traced in a run of `plan`.
fn is_traced(plan: &Plan) -> bool {
    plan.faults.needs_supervisor() || plan.faults.has_power_loss()
}

/// Guard that decrements the number of running jobs when dropped.
struct RunningJobGuard<'a>(&'a Hunter);

impl Drop for RunningJobGuard<'_> {
    fn drop(&mut self) {
        self.0.scheduler().active -= 1;
    }
}

impl Hunter {
    /// Prepares to continue `hunt` in `space`. The time budget starts now.
    pub fn new(stores: Stores, space: Space, hunt: Hunt, limits: Limits) -> Self {
        let scheduler = SchedulerState {
            claimed: BTreeSet::new(),
            measuring: 0,
            measuring_time: Duration::ZERO,
            minimising: Duration::ZERO,
            waiting: BTreeSet::new(),
            active: 0,
            idle: CpuIdleMeter::start_measuring(),
            runs: 0,
            verdicts: 0,
            has_untraced_failure: false,
            is_finished: false,
            last_progress: Instant::now(),
            noted: BTreeSet::new(),
            capabilities: Vec::new(),
        };
        Hunter {
            stores,
            choices: space.choices(),
            space,
            limits,
            clock: if limits.is_simulated { Clock::simulated() } else { Clock::real() },
            extension_ms: AtomicU64::new(0),
            age: hunt.age(),
            hunt: Mutex::new(hunt),
            scheduler: Mutex::new(scheduler),
        }
    }

    /// Returns the runs so far.
    pub fn state(&self) -> MutexGuard<'_, Hunt> {
        self.hunt.lock()
    }

    fn scheduler(&self) -> MutexGuard<'_, SchedulerState> {
        self.scheduler.lock()
    }

    /// Returns `true` if no further job will ever start. A running job can bring more work, such as
    /// a finding or a first verdict, so the others wait for it.
    pub fn is_finished(&self) -> bool {
        let (hunt, mut scheduler) = (self.state(), self.scheduler());
        if scheduler.active == 0 && !self.has_work(&hunt, &scheduler) {
            scheduler.is_finished = true;
        }
        scheduler.is_finished
    }

    /// Returns `true` if a job that starts now has something to do.
    fn has_work(&self, hunt: &Hunt, scheduler: &SchedulerState) -> bool {
        !scheduler.is_finished
            && !scheduler.is_untestable()
            && (!self.is_search_over(hunt) || self.next_task(hunt, scheduler).is_some())
    }

    /// Returns `true` if the hunt has found enough, or if there would be no time to measure the rate
    /// of what another run finds.
    fn is_search_over(&self, hunt: &Hunt) -> bool {
        let most = self.limits.budget.as_secs_f64() * RESERVED_FRACTION;
        let reserve = hunt.tally().mean_seconds() - GRACE.as_secs_f64();
        self.time_left().as_secs_f64() <= reserve.clamp(0.0, most)
            || self.limits.until_violation && hunt.bug_count() > 0
    }

    /// Executes the run for `seed`, then minimises the fault schedules of pending violations if
    /// time allows. `log` appends an entry to the campaign log.
    pub fn run_and_minimise(
        &self,
        executor: &dyn Executor,
        cell: &Cell,
        seed: u64,
        log: &(dyn Fn(&Entry) + Sync),
    ) {
        while !self.try_start_job(seed) {
            if executor.is_stopped() || self.is_finished() {
                self.scheduler().waiting.remove(&seed);
                return;
            }
            thread::sleep(CAPACITY_POLL_INTERVAL);
        }
        let _active = RunningJobGuard(self);
        let mut runner = TrialRunner {
            executor,
            cell,
            hunt: &self.hunt,
            choices: &self.choices,
            plan: Box::new(|trial| self.plan_of_trial(trial, cell)),
            log,
            has_excuses: true,
            age: self.age,
            clock: &self.clock,
            end: self.end(),
        };
        // A resumed hunt may have findings that are still to be minimised.
        self.work_on_bugs(&runner);
        if executor.is_stopped() || self.is_search_over(&self.state()) {
            return;
        }
        let Some((entry, rerun)) = self.run_supported_workload(&mut runner, seed) else { return };
        self.record_run(&runner, entry);
        if let Some(rerun) = rerun {
            runner.add_rerun(rerun, |_, _| true);
        }
        self.work_on_bugs(&runner);
    }

    /// Marks the job for `seed` as running, and returns `true`, if there is work and spare CPU
    /// capacity. Waiting jobs start in order of their seeds.
    fn try_start_job(&self, seed: u64) -> bool {
        let (hunt, mut scheduler) = (self.state(), self.scheduler());
        let run_time = Duration::from_secs_f64(hunt.tally().mean_seconds());
        scheduler.waiting.insert(seed);
        if scheduler.waiting.first() != Some(&seed) || !self.has_work(&hunt, &scheduler) {
            return false;
        }
        drop(hunt);
        // A run lasts a fixed time, so one that must share its CPU does less for the same cost of starting.
        let has_capacity =
            scheduler.active < self.limits.base_jobs || scheduler.idle.has_idle_cpu(run_time);
        if has_capacity {
            scheduler.waiting.remove(&seed);
            (scheduler.active, scheduler.idle) =
                (scheduler.active + 1, CpuIdleMeter::start_measuring());
        }
        has_capacity
    }

    fn plan_of_trial(
        &self,
        trial: &Trial,
        cell: &Cell,
    ) -> Result<(Arc<dyn System>, Plan), Unsuitable> {
        let system = self.stores.system(&trial.setup)?;
        let plan = trial.plan(&*system, cell.bug.as_deref())?;
        // The trial may come from a log, which must not be able to name another command.
        if plan.workload.spelled_out_commands().is_some()
            && !self.space.workloads.contains(&plan.workload)
        {
            return Err(Unsuitable(format!(
                "this hunt does not run the workload {}",
                plan.workload
            )));
        }
        Ok((system, plan))
    }

    /// Returns the part of the search space in which runs can work, and the seeds of the failed
    /// runs that narrowed it. Prints a note for each part that is newly dropped.
    fn narrowed_space(&self, executor: &dyn Executor) -> (Space, BTreeSet<u64>) {
        let mut capabilities = self.scheduler().capabilities.clone();
        capabilities.extend(Capabilities::of(self.stores.own(), None));
        let narrowed = self.space.narrowed(&capabilities, &self.state());
        for (part, why) in &narrowed.dropped {
            if self.scheduler().noted.insert(part.clone()) {
                executor.report(Progress::Dropped(part, why));
            }
        }
        (narrowed.space, narrowed.failed_seeds)
    }

    /// Executes the run for `seed`, as [`TrialRunner::run_and_check_excuses`] does. If its smoke
    /// test finds that the store lacks the workload, discards the run and chooses another. The
    /// discarded runs extend the budget, by up to [`MAX_EXTENSION`].
    fn run_supported_workload(
        &self,
        runner: &mut TrialRunner<'_>,
        seed: u64,
    ) -> Option<(Entry, Option<Entry>)> {
        let (mut space, failed_seeds) = self.narrowed_space(runner.executor);
        if failed_seeds.contains(&seed) {
            return None;
        }
        loop {
            let mut trial = self.state().start_trial(&space, seed);
            // Shorten the run so that it ends within the grace period, or it has no verdict.
            let overhead = Duration::from_millis(self.state().tally().overhead().unwrap_or(0));
            let left = self.time_left().saturating_sub(overhead.saturating_sub(GRACE));
            let left = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            let length = trial.timeline.length.min(left.max(SHORTEST_RUN) / 100 * 100);
            trial.timeline = trial.timeline.with_length(length);
            let learn = |system: &dyn System| {
                self.scheduler().capabilities.extend(Capabilities::of(system, None));
            };
            let (mut entry, rerun) = runner.run_and_check_excuses(trial, seed, &learn)?;
            space = self.narrowed_space(runner.executor).0;
            if entry.record.ending != Ending::Infrastructure
                || space.has_workload(&entry.note.trial.setup.workload)
            {
                if entry.has_failed() && !runner.has_operations(&entry.record) {
                    self.space.excuse_size(&mut entry, &self.state());
                }
                return Some((entry, rerun));
            }
            runner.delete_directory(&mut entry.record);
            // The other jobs have lost no time.
            let jobs = self.scheduler().active.max(1);
            self.extend_budget(Duration::from_secs_f64(entry.record.seconds / jobs as f64));
            runner.end = self.end();
            // Even a hunt that has no time left must test something.
            let has_runs = self.state().entries().next().is_some();
            if runner.executor.is_stopped() || has_runs && self.time_left().is_zero() {
                return None;
            }
        }
    }

    /// Logs a finished run, and prints progress.
    fn record_run(&self, runner: &TrialRunner<'_>, entry: Entry) {
        (runner.log)(&entry);
        let is_untraced_failure = !entry.record.ending.is_verdict()
            && !(runner.plan)(&entry.note.trial).is_ok_and(|(_, plan)| is_traced(&plan));
        let has_worked = entry.has_worked();
        let (mut hunt, seed) = (self.state(), entry.record.seed);
        let known = hunt.bug_count();
        hunt.add(entry);
        let bugs = hunt.bug_count();
        let Some(Entry { record, note }) = hunt.entry_of(seed) else { return };
        let is_first =
            || hunt.entries().filter(|it| it.record.ending == record.ending).count() == 1;
        if bugs > known || record.ending != Ending::Valid && is_first() {
            runner.executor.report(Progress::Run(record, &note.trial.setup));
        }
        let mut scheduler = self.scheduler();
        scheduler.runs += usize::from(!note.outcome.has_doubtful_size);
        scheduler.has_untraced_failure |= is_untraced_failure;
        scheduler.verdicts += usize::from(has_worked);
        if scheduler.last_progress.elapsed() >= PROGRESS_INTERVAL {
            scheduler.last_progress = Instant::now();
            let runs = hunt.entries().count();
            runner.executor.report(Progress::Status(
                self.time_left(),
                [runs, bugs],
                &hunt.coverage(),
            ));
        }
    }

    fn extend_budget(&self, time: Duration) {
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.extension_ms.fetch_add(millis, Ordering::Relaxed);
    }

    /// Returns the time budget with its extensions.
    fn budget(&self) -> Duration {
        let extension = Duration::from_millis(self.extension_ms.load(Ordering::Relaxed));
        self.limits.budget.saturating_add(extension.min(MAX_EXTENSION))
    }

    /// Returns the time at which runs in progress are stopped.
    fn end(&self) -> Duration {
        self.budget().saturating_add(GRACE)
    }

    fn time_left(&self) -> Duration {
        self.budget().saturating_sub(self.clock.now())
    }
}
