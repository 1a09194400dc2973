//! Runs a hunt (an automatic search for bugs) on the campaign executor. Each job executes the run
//! for one seed, then measures the rates of new findings and minimises them.

mod finding_tasks;

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Ending};
use rashomon_harness::figures::many;
use rashomon_harness::hunt::{Choices, Entry, Hunt, Space, Trial};
use rashomon_harness::plan::{Capabilities, Plan};
use rashomon_harness::system::{System, Unsuitable};
use rashomon_report::campaign::short;

use super::cpu_load::CpuIdleMeter;
use super::format_summary;
use super::trial_runner::TrialRunner;
use crate::cli::campaign::executor::{CampaignExecutor, CampaignLimits};
use crate::cli::system::SelectedStore;
use finding_tasks::Task;

/// Fraction of the time budget by which measuring the rate of a late finding may exceed it.
const OVERTIME_FRACTION: f64 = 0.1;
/// Number of failed runs after which the hunt gives up, if no run has had a verdict.
const MAX_FAILED_RUNS: usize = 4;
/// Interval at which a job that is waiting to start checks for an idle CPU.
const CAPACITY_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Minimum interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Schedules and executes the runs of a hunt.
#[derive(Debug)]
pub(in crate::cli) struct Hunter {
    stores: Vec<SelectedStore>,
    space: Space,
    choices: Choices,
    limits: CampaignLimits,
    /// Number of jobs that run regardless of load. Additional jobs start only while a CPU is idle.
    base_jobs: usize,
    /// Total job time available: the time budget multiplied by `base_jobs`.
    working_time: Duration,
    budget: Duration,
    started: Instant,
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
    /// Time reserved for measuring rates.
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
    last_progress: Instant,
    /// The dropped parts of the search space for which a note has been printed.
    noted: BTreeSet<String>,
}

/// Guard that decrements the number of running jobs when dropped.
struct RunningJobGuard<'a>(&'a Hunter);

impl Drop for RunningJobGuard<'_> {
    fn drop(&mut self) {
        self.0.scheduler().active -= 1;
    }
}

impl Hunter {
    pub(super) fn new(
        stores: Vec<SelectedStore>,
        space: Space,
        hunt: Hunt,
        budget: Duration,
        limits: CampaignLimits,
        base_jobs: usize,
    ) -> Self {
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
            last_progress: Instant::now(),
            noted: BTreeSet::new(),
        };
        Hunter {
            stores,
            choices: space.choices(),
            space,
            limits,
            base_jobs,
            working_time: budget.saturating_mul(base_jobs as u32),
            budget,
            started: Instant::now(),
            age: hunt.age(),
            hunt: Mutex::new(hunt),
            scheduler: Mutex::new(scheduler),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, Hunt> {
        self.hunt.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn scheduler(&self) -> MutexGuard<'_, SchedulerState> {
        self.scheduler.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if no further job should start.
    pub(in crate::cli) fn is_finished(&self) -> bool {
        let (hunt, scheduler) = (self.state(), self.scheduler());
        let is_untestable = scheduler.verdicts == 0 && scheduler.runs >= MAX_FAILED_RUNS;
        is_untestable || self.is_search_over(&hunt) && self.next_task(&hunt, &scheduler).is_none()
    }

    /// Returns `true` if the hunt has found enough, or if another run would probably end after the
    /// deadline, with no time to measure the rate of what it finds.
    fn is_search_over(&self, hunt: &Hunt) -> bool {
        let (runs, total) = hunt
            .entries()
            .fold((0.0, 0.0), |(runs, total), it| (runs + 1.0, total + it.record.seconds));
        let overtime = self.budget.as_secs_f64() * OVERTIME_FRACTION;
        let slow_run = 1.5 * total / f64::max(runs, 1.0);
        self.time_left().as_secs_f64() <= (slow_run - overtime).clamp(0.0, overtime)
            || self.limits.until_violation && hunt.findings() > 0
    }

    /// Executes the run for `seed`, then minimises the fault schedules of pending violations if
    /// time allows. `log` appends an entry to the campaign log.
    pub(in crate::cli) fn run_and_minimise(
        &self,
        executor: &CampaignExecutor<'_>,
        cell: &Cell,
        seed: u64,
        log: &dyn Fn(&Entry),
    ) {
        while !self.try_start_job(seed) {
            if executor.should_stop() {
                self.scheduler().waiting.remove(&seed);
                return;
            }
            thread::sleep(CAPACITY_POLL_INTERVAL);
        }
        let _active = RunningJobGuard(self);
        let runner = TrialRunner {
            executor,
            cell,
            hunt: &self.hunt,
            choices: &self.choices,
            plan: Box::new(|trial| self.plan_of_trial(trial, cell)),
            log,
            has_excuses: true,
            age: (self.age, self.started),
        };
        // A resumed hunt may have findings that are still to be minimised.
        self.work_on_findings(&runner);
        if executor.should_stop() || self.is_search_over(&self.state()) {
            return;
        }
        let Some((entry, rerun)) = self.run_supported_workload(&runner, seed) else { return };
        self.record_run(&runner, entry);
        if let Some(rerun) = rerun {
            runner.add_rerun(rerun, |_, _| true);
        }
        self.work_on_findings(&runner);
    }

    /// Marks the job for `seed` as running, and returns `true`, if there is spare CPU capacity.
    /// Waiting jobs start in order of their seeds.
    fn try_start_job(&self, seed: u64) -> bool {
        let mut scheduler = self.scheduler();
        scheduler.waiting.insert(seed);
        if scheduler.waiting.first() != Some(&seed) {
            return false;
        }
        let has_idle_cpu = scheduler.active < self.base_jobs || scheduler.idle.has_idle_cpu();
        if has_idle_cpu {
            scheduler.waiting.remove(&seed);
            (scheduler.active, scheduler.idle) =
                (scheduler.active + 1, CpuIdleMeter::start_measuring());
        }
        has_idle_cpu
    }

    fn plan_of_trial(&self, trial: &Trial, cell: &Cell) -> Result<(&dyn System, Plan), Unsuitable> {
        let name = &trial.setup.store;
        let store = self.stores.iter().find(|store| store.0.name() == *name);
        let store =
            store.ok_or_else(|| Unsuitable(format!("this hunt does not test the store {name}")))?;
        Ok((&*store.0, trial.plan(&*store.0, cell.bug.as_deref())?))
    }

    /// Returns the part of the search space in which runs can work, and the seeds of the failed
    /// runs that narrowed it. Prints a note for each part that is newly dropped.
    fn narrowed_space(&self) -> (Space, BTreeSet<u64>) {
        let capabilities = self.stores.iter().flat_map(|store| Capabilities::of(&*store.0, None));
        let narrowed = self.space.narrowed(&Vec::from_iter(capabilities), &self.state());
        for (part, why) in &narrowed.dropped {
            if self.scheduler().noted.insert(part.clone()) {
                status!("note: not testing {part}: {}", short(why));
            }
        }
        (narrowed.space, narrowed.failed_seeds)
    }

    /// Executes the run for `seed`, as [`TrialRunner::run_and_check_excuses`] does. If its smoke
    /// test finds that the store lacks the workload, discards the run and chooses another.
    fn run_supported_workload(
        &self,
        runner: &TrialRunner<'_>,
        seed: u64,
    ) -> Option<(Entry, Option<Entry>)> {
        let (mut space, failed_seeds) = self.narrowed_space();
        if failed_seeds.contains(&seed) {
            return None;
        }
        loop {
            let trial = self.state().trial(&space, seed);
            let (mut entry, rerun) = runner.run_and_check_excuses(trial, seed)?;
            space = self.narrowed_space().0;
            if entry.record.ending != Ending::Infrastructure
                || space.has_workload(&entry.note.trial.setup.workload)
            {
                return Some((entry, rerun));
            }
            runner.delete_directory(&mut entry);
            // Even a hunt that has no time left must test something.
            let has_runs = self.state().entries().next().is_some();
            if runner.executor.is_stopped() || has_runs && runner.executor.should_stop() {
                return None;
            }
        }
    }

    /// Logs a finished run, and prints progress.
    fn record_run(&self, runner: &TrialRunner<'_>, entry: Entry) {
        (runner.log)(&entry);
        let (seed, setup) = (entry.record.seed, entry.note.trial.setup.clone());
        let mut hunt = self.state();
        let known = hunt.findings();
        hunt.add(entry);
        let findings = hunt.findings();
        let Some(Entry { record, .. }) = hunt.entries().find(|it| it.record.seed == seed) else {
            return;
        };
        let is_first = hunt.entries().filter(|it| it.record.ending == record.ending).count() == 1;
        if findings > known || is_first && record.ending != Ending::Valid {
            let (word, nodes) = (record.ending.as_str(), many(setup.nodes.into(), "node"));
            status!("{word:10} {} on {nodes}: {}", setup.workload, short(&record.why));
        }
        let mut scheduler = self.scheduler();
        scheduler.runs += 1;
        scheduler.verdicts += usize::from(record.ending.is_verdict());
        if scheduler.last_progress.elapsed() >= PROGRESS_INTERVAL {
            scheduler.last_progress = Instant::now();
            let runs = hunt.entries().count();
            status!(
                "{}",
                format_summary::format_progress(self.time_left(), runs, findings, &hunt.coverage())
            );
        }
    }

    fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.limits.deadline.map_or(Duration::MAX, left)
    }
}
