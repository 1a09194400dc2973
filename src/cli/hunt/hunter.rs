//! Runs a hunt (an automatic search for bugs) on the campaign executor. Each job executes the run
//! for one seed, then minimises the fault schedules of new violations.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Ending, Record};
use rashomon_harness::figures::many;
use rashomon_harness::hunt::{Choices, Entry, Hunt, Outcome, Space, Trial};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{System, Unsuitable};
use rashomon_report::campaign::short;

use super::cpu_load::{CpuIdleMeter, overload};
use super::format_summary;
use super::minimiser::{ScheduleMinimiser, reproduce_command};
use crate::cli::campaign::executor::{CampaignExecutor, CampaignLimits, seconds};
use crate::cli::system::SelectedStore;

/// Maximum fraction of the hunt's total job time spent on minimising violations. Violations whose
/// symptom is already known may use only half of this fraction.
const TOTAL_MINIMISING_FRACTION: f64 = 0.4;
/// Maximum fraction of the hunt's total job time spent on minimising one violation.
const PER_FINDING_MINIMISING_FRACTION: f64 = 0.14;
/// Time limit for minimising one violation, as a multiple of the duration of the run that found the
/// violation.
const MAX_RUNS_PER_MINIMISATION: f64 = 14.0;
/// Lower bound, in seconds, on the run duration from which the time limit for minimising is
/// computed.
const MIN_RUN_SECONDS: f64 = 12.0;
/// Fraction of the hunt's total job time available for minimising violations that were found before
/// the hunt was resumed.
const RESUMED_MINIMISING_FRACTION: f64 = 0.8;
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
    started: Instant,
    /// Time that the hunt had already run before it was resumed, in seconds.
    age: f64,
    hunt: Mutex<Hunt>,
    scheduler: Mutex<SchedulerState>,
}

/// The hunt's job scheduling state, which is not saved when the process exits.
#[derive(Debug)]
struct SchedulerState {
    /// Seeds of the runs whose violation a job has started to minimise.
    claimed: BTreeSet<u64>,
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
            minimising: Duration::ZERO,
            waiting: BTreeSet::new(),
            active: 0,
            idle: CpuIdleMeter::start_measuring(),
            runs: 0,
            verdicts: 0,
            last_progress: Instant::now(),
        };
        Hunter {
            stores,
            choices: space.choices(),
            space,
            limits,
            base_jobs,
            working_time: budget.saturating_mul(base_jobs as u32),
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

    /// Returns `true` if the first runs all failed without a verdict, so the store cannot be
    /// tested.
    pub(in crate::cli) fn is_store_untestable(&self) -> bool {
        let scheduler = self.scheduler();
        scheduler.verdicts == 0 && scheduler.runs >= MAX_FAILED_RUNS
    }

    /// Returns `true` if a violation is waiting to be minimised, there is time for it, and none has
    /// been minimised yet. A hunt with `--until-violation` continues while this holds.
    pub(in crate::cli) fn awaits_first_minimisation(&self) -> bool {
        let (hunt, scheduler) = (self.state(), self.scheduler());
        hunt.entries().all(|entry| entry.note.reproduction.is_none())
            && self.next_finding(&hunt, &scheduler).is_some()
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
        // A resumed hunt may have violations that are still to be minimised.
        self.minimise_findings(executor, log);
        if executor.should_stop() || self.limits.until_violation && self.state().findings() > 0 {
            return;
        }
        let Some(entry) = self.run_seed(executor, cell, seed) else { return };
        log(&entry);
        self.record_run(entry);
        self.minimise_findings(executor, log);
    }

    fn minimise_findings(&self, executor: &CampaignExecutor<'_>, log: &dyn Fn(&Entry)) {
        while let Some((entry, allowance)) = self.claim_next_finding() {
            let started = Instant::now();
            if let Some(entry) = self.minimise_finding(executor, entry, allowance) {
                log(&entry);
                self.state().add(entry);
            }
            let mut scheduler = self.scheduler();
            scheduler.minimising =
                (scheduler.minimising + started.elapsed()).saturating_sub(allowance);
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

    /// Executes the run for `seed`. Returns `None` if it was interrupted.
    fn run_seed(&self, executor: &CampaignExecutor<'_>, cell: &Cell, seed: u64) -> Option<Entry> {
        let started = Instant::now();
        let trial = self.state().trial(&self.space, seed);
        let (mut outcome, mut seen) = (Outcome::default(), Vec::new());
        let mut record = match self.plan_of_trial(&trial, cell) {
            Ok((system, plan)) => {
                let mut record =
                    executor.run_live(cell, system, &plan, &mut |directory, results, record| {
                        outcome = Outcome::of(&trial.timeline, directory, results, record);
                        outcome.excuse_damage(&trial.timeline, system, record);
                        if let Some(load) = overload() {
                            outcome.excuse_overload(load, record);
                        }
                        // Only runs traced for crash points have this file.
                        let file = fs::read(directory.crash_points()).unwrap_or_default();
                        seen = serde_json::from_slice(&file).unwrap_or_default();
                    })?;
                let is_checked = matches!(record.ending, Ending::Valid | Ending::Violation);
                let shown = if is_checked {
                    outcome.trimmed(&trial.timeline)
                } else {
                    trial.timeline.clone()
                };
                record.command = reproduce_command(&shown, &plan, executor);
                record
            }
            Err(error) => Record::new(cell, seed, Ending::Bug, error.0, String::new()),
        };
        record.seconds = seconds(started.elapsed());
        let mut entry = self.state().entry(record, (trial, outcome), seen, &self.choices);
        entry.note.ended_after = self.age + seconds(self.started.elapsed());
        Some(entry)
    }

    /// Adds a finished run to the hunt's state, and prints progress.
    fn record_run(&self, entry: Entry) {
        let (record, setup) = (entry.record.clone(), entry.note.trial.setup.clone());
        let mut hunt = self.state();
        let is_first = hunt.entries().all(|known| known.record.ending != record.ending);
        let known = hunt.findings();
        hunt.add(entry);
        let findings = hunt.findings();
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

    /// Returns the next violation that there is time to minimise, and the time allowed for it.
    fn next_finding<'a>(
        &self,
        hunt: &'a Hunt,
        scheduler: &SchedulerState,
    ) -> Option<(&'a Entry, Duration)> {
        let allowance = |entry: &Entry, is_new: bool| {
            if self.limits.until_violation {
                // With `--until-violation`, spend all remaining time on the first violation. Ignore
                // later ones, which are probably the same bug found by other jobs.
                return if scheduler.claimed.is_empty() {
                    self.time_left()
                } else {
                    Duration::ZERO
                };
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
        let pending = hunt.unminimised().into_iter();
        pending.map(|(entry, is_new)| (entry, allowance(entry, is_new))).find(
            |(entry, allowance)| {
                !scheduler.claimed.contains(&entry.record.seed)
                    && allowance.as_secs_f64() > 2.0 * entry.record.seconds
            },
        )
    }

    /// Takes the next violation to minimise, so that no other job takes it, and reserves time for
    /// it.
    fn claim_next_finding(&self) -> Option<(Entry, Duration)> {
        let (hunt, mut scheduler) = (self.state(), self.scheduler());
        let (entry, allowance) = self.next_finding(&hunt, &scheduler)?;
        scheduler.claimed.insert(entry.record.seed);
        scheduler.minimising += allowance;
        Some((entry.clone(), allowance))
    }

    /// Minimises the fault schedule of the violation in `entry`, and returns the entry with the
    /// minimised schedule. Returns `None` if interrupted.
    fn minimise_finding(
        &self,
        executor: &CampaignExecutor<'_>,
        entry: Entry,
        allowance: Duration,
    ) -> Option<Entry> {
        let (record, trial) = (&entry.record, &entry.note.trial);
        let signature = record.kind.as_ref()?;
        let (system, plan) = self.plan_of_trial(trial, &record.cell).ok()?;
        status!(
            "minimising the fault schedule of {signature}, for at most {}",
            format_summary::format_time(allowance)
        );
        let replay =
            ScheduleMinimiser::new(executor, &record.cell, (system, &plan), signature, allowance);
        let reproduction = replay.minimise(&trial.timeline, &entry.note.outcome);
        let minimised = &reproduction.minimised;
        let schedule = match minimised.timeline.lines().len() {
            0 => "an empty fault schedule".to_owned(),
            steps => format!("a fault schedule of {}", many(steps, "step")),
        };
        status!(
            "minimised {signature} to {schedule}; {}",
            format_summary::format_reproduction_rate(minimised.reproduced, minimised.runs)
        );
        (!executor.is_stopped() || minimised.runs > 0)
            .then(|| entry.with_reproduction(reproduction))
    }
}
