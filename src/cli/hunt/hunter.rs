//! Runs a hunt (an automatic search for bugs) on the campaign executor. Each job executes the run
//! for one seed, then measures the rates of new findings and minimises them.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Ending};
use rashomon_harness::figures::many;
use rashomon_harness::hunt::{Choices, Entry, Hunt, Reproduction, Space, Trial};
use rashomon_harness::plan::{Capabilities, Plan};
use rashomon_harness::system::{System, Unsuitable};
use rashomon_report::campaign::short;
use rashomon_report::hunt::{elapsed, reproduction_rate};

use super::cpu_load::CpuIdleMeter;
use super::format_summary;
use super::minimiser::Minimiser;
use super::trial_runner::TrialRunner;
use crate::cli::campaign::executor::{CampaignExecutor, CampaignLimits};
use crate::cli::system::SelectedStore;

/// Maximum fraction of the hunt's total job time spent on minimising violations. Violations whose
/// symptom is already known may use only half of this fraction.
const TOTAL_MINIMISING_FRACTION: f64 = 0.4;
/// Maximum fraction of the hunt's total job time spent on minimising one violation.
const PER_FINDING_MINIMISING_FRACTION: f64 = 0.2;
/// Time limit for minimising one violation, as a multiple of the duration of the run that found the
/// violation.
const MAX_RUNS_PER_MINIMISATION: f64 = 24.0;
/// Number of runs for which there must be time before minimising starts.
const MIN_RUNS_PER_MINIMISATION: f64 = 4.0;
/// Lower bound, in seconds, on the run duration from which the time limit for minimising is
/// computed.
const MIN_RUN_SECONDS: f64 = 12.0;
/// Fraction of the hunt's total job time available for minimising violations that were found before
/// the hunt was resumed.
const RESUMED_MINIMISING_FRACTION: f64 = 0.8;
/// Fraction of the hunt's total job time spent on measuring rates as soon as findings appear. Other
/// findings wait until minimising may start.
const EARLY_MEASURING_FRACTION: f64 = 0.15;
/// Number of runs for which a first measurement has time, even if they take longer than
/// [`MEASURING_SECONDS`].
const MIN_RUNS_PER_MEASUREMENT: f64 = 3.5;
const MEASURING_SECONDS: f64 = 60.0;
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

/// Work on a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Measure,
    Minimise,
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
        let usual =
            (total / f64::max(runs, 1.0)).min(self.budget.as_secs_f64() * OVERTIME_FRACTION);
        self.time_left().as_secs_f64() <= usual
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

    fn work_on_findings(&self, runner: &TrialRunner<'_>) {
        while let Some((task, entry, allowance)) = self.claim_next_task() {
            let started = Instant::now();
            if let Some(reproduction) = self.reproduce(runner, task, &entry, allowance) {
                let line = self.state().attach(&entry, reproduction);
                (runner.log)(&line);
            }
            let mut scheduler = self.scheduler();
            match task {
                Task::Measure => scheduler.measuring -= 1,
                Task::Minimise => {
                    scheduler.minimising =
                        (scheduler.minimising + started.elapsed()).saturating_sub(allowance);
                }
            }
        }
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

    /// Returns the next work on a finding, and the time allowed for it. Every finding gets a rate
    /// before any is minimised, because a finding without a rate is hard to act on.
    fn next_task<'a>(
        &self,
        hunt: &'a Hunt,
        scheduler: &SchedulerState,
    ) -> Option<(Task, &'a Entry, Duration)> {
        let pending = hunt.unminimised();
        let is_free = |task, Entry { record, .. }: &Entry| {
            !scheduler.claimed.contains(&(task, record.seed, record.round))
        };
        let limit = self.budget.saturating_add(self.budget.mul_f64(OVERTIME_FRACTION));
        let overtime = limit.saturating_sub(self.started.elapsed());
        let is_unmeasured =
            |it: &&Entry| it.note.reproduction.is_none() && is_free(Task::Measure, it);
        let unmeasured = pending.iter().map(|(entry, _)| *entry).find(is_unmeasured);
        if let Some(entry) =
            unmeasured.filter(|_| !self.limits.until_violation && !overtime.is_zero())
        {
            let seconds = MEASURING_SECONDS.max(MIN_RUNS_PER_MEASUREMENT * entry.record.seconds);
            let allowance = Duration::from_secs_f64(seconds).min(overtime);
            let is_late = self.time_left() <= self.budget.mul_f64(TOTAL_MINIMISING_FRACTION);
            let is_cheap = scheduler.measuring_time + allowance
                <= self.working_time.mul_f64(EARLY_MEASURING_FRACTION);
            let is_resumed = entry.note.ended_after <= self.age;
            return (is_late || is_cheap || is_resumed).then_some((
                Task::Measure,
                entry,
                allowance,
            ));
        }
        let has_minimised = scheduler.claimed.iter().any(|(task, ..)| *task == Task::Minimise);
        if scheduler.measuring > 0 && has_minimised {
            return None;
        }
        let allowance = |entry: &Entry, is_new: bool| {
            if self.limits.until_violation {
                // With `--until-violation`, spend all remaining time on the first violation. Ignore
                // later ones, which are probably the same bug found by other jobs.
                let is_done = has_minimised || pending.len() < hunt.findings();
                return if is_done { Duration::ZERO } else { self.time_left() };
            }
            let (total_share, finding_share) = match is_new {
                _ if entry.note.ended_after <= self.age => {
                    (RESUMED_MINIMISING_FRACTION, RESUMED_MINIMISING_FRACTION)
                }
                true => (TOTAL_MINIMISING_FRACTION, PER_FINDING_MINIMISING_FRACTION),
                false => (TOTAL_MINIMISING_FRACTION / 2.0, PER_FINDING_MINIMISING_FRACTION),
            };
            let left = self.working_time.mul_f64(total_share).saturating_sub(scheduler.minimising);
            // Searching for bugs has priority over minimising them. Start minimising only near the
            // end of the hunt, once the remaining job time is within the budget for minimising.
            if total_share < RESUMED_MINIMISING_FRACTION
                && self.time_left().saturating_mul(self.base_jobs as u32) > left
            {
                return Duration::ZERO;
            }
            let enough = Duration::from_secs_f64(
                MAX_RUNS_PER_MINIMISATION * entry.record.seconds.max(MIN_RUN_SECONDS),
            );
            let left =
                if finding_share < RESUMED_MINIMISING_FRACTION { left.min(enough) } else { left };
            left.min(self.working_time.mul_f64(finding_share)).min(self.time_left())
        };
        pending.iter().find_map(|(entry, is_new)| {
            let allowance = allowance(entry, *is_new);
            let is_ready = self.limits.until_violation || entry.note.reproduction.is_some();
            let has_time = allowance.as_secs_f64()
                > MIN_RUNS_PER_MINIMISATION * entry.record.seconds
                || self.limits.until_violation && !allowance.is_zero();
            (is_ready && has_time && is_free(Task::Minimise, entry)).then_some((
                Task::Minimise,
                *entry,
                allowance,
            ))
        })
    }

    /// Takes the next task, so that no other job takes it, and reserves time for it.
    fn claim_next_task(&self) -> Option<(Task, Entry, Duration)> {
        let (hunt, mut scheduler) = (self.state(), self.scheduler());
        let (task, entry, allowance) = self.next_task(&hunt, &scheduler)?;
        scheduler.claimed.insert((task, entry.record.seed, entry.record.round));
        match task {
            Task::Measure => {
                scheduler.measuring += 1;
                scheduler.measuring_time = scheduler.measuring_time.saturating_add(allowance);
            }
            Task::Minimise => scheduler.minimising = scheduler.minimising.saturating_add(allowance),
        }
        Some((task, entry.clone(), allowance))
    }

    /// Does `task` for the finding in `entry`. Returns `None` if nothing was learned.
    fn reproduce(
        &self,
        runner: &TrialRunner<'_>,
        task: Task,
        entry: &Entry,
        allowance: Duration,
    ) -> Option<Reproduction> {
        let title = || Some(short(&self.state().identity_of(entry)?.title(None)));
        let own_store = self.stores[0].0.name();
        let mut minimiser = Minimiser::new(runner, entry, &own_store, allowance);
        let mut found = match task {
            Task::Measure => minimiser.measure(),
            Task::Minimise => {
                status!(
                    "minimising for at most {}: {}",
                    elapsed(allowance.as_secs_f64()),
                    title()?
                );
                minimiser.minimise()
            }
        };
        // A command that is known to work is better than a shorter one that is not.
        let earlier = entry.note.reproduction.as_ref();
        if let Some(earlier) =
            earlier.filter(|it| it.minimised.reproduced > 0 || found.minimised.runs == 0)
            && found.minimised.reproduced == 0
        {
            let needs = found.minimised.needs.take().or_else(|| earlier.minimised.needs.clone());
            found = earlier.clone();
            found.minimised.needs = needs;
            found.minimised.forget_unproven_needs();
        }
        let minimised = &found.minimised;
        let rate = reproduction_rate(minimised.reproduced, minimised.runs);
        status!("{}; {rate}: {}", many(minimised.timeline.lines().len(), "step"), title()?);
        (minimised.runs > 0).then_some(found)
    }
}
