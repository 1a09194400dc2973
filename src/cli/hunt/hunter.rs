//! Runs a hunt on the campaign executor. Each job executes the run for one seed, then minimises new
//! findings.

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

use super::load::{IdleMeter, downgrade_if_overloaded};
use super::replay::{Replay, command};
use super::text;
use crate::cli::campaign::executor::{Executor, Limits, seconds};
use crate::cli::system::SelectedStore;

/// Maximum fraction of the total working time spent on minimising. Findings with an already known
/// symptom may use only half of it.
const MINIMISING_SHARE: f64 = 0.4;
/// Maximum fraction of the total working time spent on minimising one finding.
const FINDING_SHARE: f64 = 0.14;
/// The time limit for minimising one finding, as a multiple of the duration of its run.
const RUNS_MAX: f64 = 14.0;
/// The minimum run duration used for that limit, in seconds.
const RUN_TIME_MIN: f64 = 12.0;
/// Fraction of the working time available for findings that were not yet minimised when the hunt
/// was resumed.
const RESUMED_SHARE: f64 = 0.8;
/// Number of failed runs after which the hunt gives up, if no run has had a verdict.
const FAILURES_MAX: usize = 4;
/// Interval at which a waiting job checks for spare capacity.
const ADMISSION_POLL: Duration = Duration::from_millis(50);
/// Minimum interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Schedules and executes the runs of a hunt.
#[derive(Debug)]
pub(in crate::cli) struct Hunter {
    stores: Vec<SelectedStore>,
    space: Space,
    choices: Choices,
    limits: Limits,
    /// Number of jobs that run regardless of load. Additional jobs start only while a CPU is idle.
    base_jobs: usize,
    /// The time budget multiplied by `base_jobs`.
    working_time: Duration,
    started: Instant,
    /// Time that the hunt had already run before it was resumed, in seconds.
    age: f64,
    hunt: Mutex<Hunt>,
    session: Mutex<Session>,
}

/// Scheduling state that is not saved when the process exits.
#[derive(Debug)]
struct Session {
    /// Seeds of the findings that a job has started to minimise.
    claimed: BTreeSet<u64>,
    /// Time spent on or reserved for minimising.
    minimising: Duration,
    /// Seeds of the jobs that are waiting for spare capacity.
    waiting: BTreeSet<u64>,
    /// Number of running jobs.
    active: usize,
    /// CPU idle meter, restarted whenever a job starts.
    idle: IdleMeter,
    runs: usize,
    verdicts: usize,
    last_progress: Instant,
}

/// Guard that decrements the number of running jobs when dropped.
struct ActiveGuard<'a>(&'a Hunter);

impl Drop for ActiveGuard<'_> {
    fn drop(&mut self) {
        self.0.session().active -= 1;
    }
}

impl Hunter {
    pub(super) fn new(
        stores: Vec<SelectedStore>,
        space: Space,
        hunt: Hunt,
        budget: Duration,
        limits: Limits,
        base_jobs: usize,
    ) -> Self {
        let session = Session {
            claimed: BTreeSet::new(),
            minimising: Duration::ZERO,
            waiting: BTreeSet::new(),
            active: 0,
            idle: IdleMeter::start(),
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
            session: Mutex::new(session),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, Hunt> {
        self.hunt.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if the first runs all failed without a verdict, so the store cannot be
    /// tested.
    pub(in crate::cli) fn is_untestable(&self) -> bool {
        let session = self.session();
        session.verdicts == 0 && session.runs >= FAILURES_MAX
    }

    /// Returns `true` if no finding has been minimised yet and there is time to minimise one. A
    /// hunt with `--until-violation` continues while this holds.
    pub(in crate::cli) fn must_minimise(&self) -> bool {
        let (hunt, session) = (self.state(), self.session());
        hunt.entries().all(|entry| entry.note.reproduction.is_none())
            && self.next_finding(&hunt, &session).is_some()
    }

    /// Executes the run for `seed`, then minimises findings. `log` appends an entry to the campaign
    /// log.
    pub(in crate::cli) fn work(
        &self,
        executor: &Executor<'_>,
        cell: &Cell,
        seed: u64,
        log: &dyn Fn(&Entry),
    ) {
        while !self.admit(seed) {
            if executor.should_stop() {
                self.session().waiting.remove(&seed);
                return;
            }
            thread::sleep(ADMISSION_POLL);
        }
        let _active = ActiveGuard(self);
        // A resumed hunt may have findings that are still to be minimised.
        self.minimise_findings(executor, log);
        if executor.should_stop() || self.limits.until_violation && self.state().findings() > 0 {
            return;
        }
        let Some(entry) = self.run(executor, cell, seed) else { return };
        log(&entry);
        self.add(entry);
        self.minimise_findings(executor, log);
    }

    fn minimise_findings(&self, executor: &Executor<'_>, log: &dyn Fn(&Entry)) {
        while let Some((entry, allowance)) = self.claim() {
            let started = Instant::now();
            if let Some(entry) = self.minimise(executor, entry, allowance) {
                log(&entry);
                self.state().add(entry);
            }
            let mut session = self.session();
            session.minimising = (session.minimising + started.elapsed()).saturating_sub(allowance);
        }
    }

    /// Marks the job for `seed` as running if there is spare capacity. Lower seeds go first,
    /// because the first runs matter most.
    fn admit(&self, seed: u64) -> bool {
        let mut session = self.session();
        session.waiting.insert(seed);
        if session.waiting.first() != Some(&seed) {
            return false;
        }
        let has_capacity = session.active < self.base_jobs || session.idle.has_capacity();
        if has_capacity {
            session.waiting.remove(&seed);
            (session.active, session.idle) = (session.active + 1, IdleMeter::start());
        }
        has_capacity
    }

    fn plan(&self, trial: &Trial, cell: &Cell) -> Result<(&dyn System, Plan), Unsuitable> {
        let name = &trial.setup.store;
        let store = self.stores.iter().find(|store| store.0.name() == *name);
        let store = store.ok_or_else(|| Unsuitable(format!("{name} is not part of this hunt")))?;
        Ok((&*store.0, trial.plan(&*store.0, cell.bug.as_deref())?))
    }

    /// Executes the run for `seed`. Returns `None` if it was interrupted.
    fn run(&self, executor: &Executor<'_>, cell: &Cell, seed: u64) -> Option<Entry> {
        let started = Instant::now();
        let trial = self.state().trial(&self.space, seed);
        let (mut outcome, mut seen) = (Outcome::default(), Vec::new());
        let mut record = match self.plan(&trial, cell) {
            Ok((system, plan)) => {
                let mut record =
                    executor.run_live(cell, system, &plan, &mut |directory, results, record| {
                        outcome = Outcome::of(&trial.timeline, directory, results, record);
                        outcome.excuse_damage(&trial.timeline, system, record);
                        downgrade_if_overloaded(record);
                        // Only supervised runs have this file.
                        let file = fs::read(directory.crash_points()).unwrap_or_default();
                        seen = serde_json::from_slice(&file).unwrap_or_default();
                    })?;
                let is_checked = matches!(record.ending, Ending::Valid | Ending::Violation);
                let shown = if is_checked {
                    outcome.trimmed(&trial.timeline)
                } else {
                    trial.timeline.clone()
                };
                record.command = command(&shown, &plan, executor);
                record
            }
            Err(error) => Record::new(cell, seed, Ending::Bug, error.0, String::new()),
        };
        record.seconds = seconds(started.elapsed());
        let mut entry = self.state().entry(record, (trial, outcome), seen, &self.choices);
        entry.note.ended_after = self.age + seconds(self.started.elapsed());
        Some(entry)
    }

    /// Adds a run to the hunt, and reports progress.
    fn add(&self, entry: Entry) {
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
        let mut session = self.session();
        session.runs += 1;
        session.verdicts += usize::from(record.ending.is_verdict());
        if session.last_progress.elapsed() >= PROGRESS_INTERVAL {
            session.last_progress = Instant::now();
            let runs = hunt.entries().count();
            status!("{}", text::progress(self.time_left(), runs, findings, &hunt.coverage()));
        }
    }

    fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.limits.deadline.map_or(Duration::MAX, left)
    }

    /// Returns the next finding that there is time to minimise, and its time allowance.
    fn next_finding<'a>(&self, hunt: &'a Hunt, session: &Session) -> Option<(&'a Entry, Duration)> {
        let allowance = |entry: &Entry, is_new: bool| {
            if self.limits.until_violation {
                // Use all remaining time, but for one finding only: other jobs may have found the
                // same bug.
                return if session.claimed.is_empty() { self.time_left() } else { Duration::ZERO };
            }
            let (total_share, finding_share) = match is_new {
                _ if entry.note.ended_after <= self.age => (RESUMED_SHARE, RESUMED_SHARE),
                true => (MINIMISING_SHARE, FINDING_SHARE),
                false => (MINIMISING_SHARE / 2.0, FINDING_SHARE),
            };
            let left = self.working_time.mul_f64(total_share).saturating_sub(session.minimising);
            // Searching has priority, so minimising starts only when the remaining time fits its
            // share.
            if total_share < RESUMED_SHARE
                && self.time_left().saturating_mul(self.base_jobs as u32) > left
            {
                return Duration::ZERO;
            }
            let enough = Duration::from_secs_f64(RUNS_MAX * entry.record.seconds.max(RUN_TIME_MIN));
            let left = if finding_share < RESUMED_SHARE { left.min(enough) } else { left };
            left.min(self.working_time.mul_f64(finding_share)).min(self.time_left())
        };
        let pending = hunt.unminimised().into_iter();
        pending.map(|(entry, is_new)| (entry, allowance(entry, is_new))).find(
            |(entry, allowance)| {
                !session.claimed.contains(&entry.record.seed)
                    && allowance.as_secs_f64() > 2.0 * entry.record.seconds
            },
        )
    }

    /// Claims a finding to minimise, and reserves time for it.
    fn claim(&self) -> Option<(Entry, Duration)> {
        let (hunt, mut session) = (self.state(), self.session());
        let (entry, allowance) = self.next_finding(&hunt, &session)?;
        session.claimed.insert(entry.record.seed);
        session.minimising += allowance;
        Some((entry.clone(), allowance))
    }

    /// Minimises the finding in `entry`, and returns the entry with its reproduction. Returns
    /// `None` if interrupted.
    fn minimise(
        &self,
        executor: &Executor<'_>,
        entry: Entry,
        allowance: Duration,
    ) -> Option<Entry> {
        let (record, trial) = (&entry.record, &entry.note.trial);
        let signature = record.kind.as_ref()?;
        let (system, plan) = self.plan(trial, &record.cell).ok()?;
        status!("minimising {signature}, for at most {}", text::format_time(allowance));
        let replay = Replay::new(executor, &record.cell, (system, &plan), signature, allowance);
        let reproduction = replay.minimise(&trial.timeline, &entry.note.outcome);
        let minimised = &reproduction.minimised;
        let steps = many(minimised.timeline.lines().len(), "step");
        status!(
            "minimised {signature} to {steps}: {}",
            text::rate(minimised.reproduced, minimised.runs)
        );
        (!executor.is_stopped() || minimised.runs > 0)
            .then(|| entry.with_reproduction(reproduction))
    }
}
