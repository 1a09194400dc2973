//! A hunt as work for the crew of a campaign: makes the run of a seed, then minimises new findings.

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

use super::load::{IdleMeter, doubt_if_overloaded};
use super::replay::{Replay, command};
use super::text;
use crate::cli::campaign::crew::{Bounds, Crew, seconds};
use crate::cli::system::Chosen;

/// The share of all working time that minimising may take. Findings with a known symptom get only half of it.
const MINIMISING_SHARE: f64 = 0.4;
/// The share that one finding may take.
const FINDING_SHARE: f64 = 0.14;
/// The time limit for minimising one finding, as a multiple of the duration of its run.
const RUNS_MAX: f64 = 14.0;
/// The minimum run duration used for that limit, in seconds.
const RUN_TIME_MIN: f64 = 12.0;
/// The share for findings that an earlier command left unminimised.
const RESUMED_SHARE: f64 = 0.8;
/// The hunt gives up when this many runs have failed and none has had a verdict.
const FAILURES_MAX: usize = 4;
/// How often a waiting job looks for room.
const ADMISSION_POLL: Duration = Duration::from_millis(50);
/// The least time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Makes the runs of a hunt.
#[derive(Debug)]
pub(in crate::cli) struct Hunter {
    stores: Vec<Chosen>,
    space: Space,
    choices: Choices,
    bounds: Bounds,
    /// The number of jobs that work whatever the load. Further ones need an idle processor.
    steady: usize,
    /// The time budget, times the number of steady jobs.
    working_time: Duration,
    began: Instant,
    /// How long the hunt had worked before it was resumed, in seconds.
    age: f64,
    hunt: Mutex<Hunt>,
    session: Mutex<Session>,
}

/// What does not outlast the process.
#[derive(Debug)]
struct Session {
    /// The seeds of the findings that a job has begun to minimise.
    claimed: BTreeSet<u64>,
    /// The time that minimising has taken or reserved.
    minimising: Duration,
    /// The seeds of the jobs that wait for room.
    waiting: BTreeSet<u64>,
    /// The number of jobs at work.
    active: usize,
    /// Restarted whenever a job begins.
    idle: IdleMeter,
    runs: usize,
    verdicts: usize,
    last_progress: Instant,
}

/// A job at work.
struct Active<'a>(&'a Hunter);

impl Drop for Active<'_> {
    fn drop(&mut self) {
        self.0.session().active -= 1;
    }
}

impl Hunter {
    pub(super) fn new(
        stores: Vec<Chosen>,
        space: Space,
        hunt: Hunt,
        budget: Duration,
        bounds: Bounds,
        steady: usize,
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
            bounds,
            steady,
            working_time: budget.saturating_mul(steady as u32),
            began: Instant::now(),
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

    /// Whether the store cannot be tested at all.
    pub(in crate::cli) fn is_hopeless(&self) -> bool {
        let session = self.session();
        session.verdicts == 0 && session.runs >= FAILURES_MAX
    }

    /// Whether a hunt that stops at its first finding has one to minimise, and the time for it.
    pub(in crate::cli) fn must_minimise(&self) -> bool {
        let (hunt, session) = (self.state(), self.session());
        hunt.entries().all(|entry| entry.note.reproduction.is_none())
            && self.next_finding(&hunt, &session).is_some()
    }

    /// Makes the run of `seed`, then minimises findings. `log` writes an entry to the campaign's log.
    pub(in crate::cli) fn work(
        &self,
        crew: &Crew<'_>,
        cell: &Cell,
        seed: u64,
        log: &dyn Fn(&Entry),
    ) {
        while !self.admit(seed) {
            if crew.is_over() {
                self.session().waiting.remove(&seed);
                return;
            }
            thread::sleep(ADMISSION_POLL);
        }
        let _active = Active(self);
        // A resumed hunt may have findings that are still to be minimised.
        self.minimise_findings(crew, log);
        if crew.is_over() || self.bounds.until_violation && self.state().findings() > 0 {
            return;
        }
        let Some(entry) = self.run(crew, cell, seed) else { return };
        log(&entry);
        self.add(entry);
        self.minimise_findings(crew, log);
    }

    fn minimise_findings(&self, crew: &Crew<'_>, log: &dyn Fn(&Entry)) {
        while let Some((entry, allowance)) = self.claim() {
            let began = Instant::now();
            if let Some(entry) = self.minimise(crew, entry, allowance) {
                log(&entry);
                self.state().add(entry);
            }
            let mut session = self.session();
            session.minimising = (session.minimising + began.elapsed()).saturating_sub(allowance);
        }
    }

    /// Counts the job of `seed` as active, if there is room for it. Lower seeds go first, because the first runs matter most.
    fn admit(&self, seed: u64) -> bool {
        let mut session = self.session();
        session.waiting.insert(seed);
        if session.waiting.first() != Some(&seed) {
            return false;
        }
        let has_room = session.active < self.steady || session.idle.has_room();
        if has_room {
            session.waiting.remove(&seed);
            (session.active, session.idle) = (session.active + 1, IdleMeter::start());
        }
        has_room
    }

    fn plan(&self, trial: &Trial, cell: &Cell) -> Result<(&dyn System, Plan), Unsuitable> {
        let name = &trial.setup.store;
        let store = self.stores.iter().find(|store| store.0.name() == *name);
        let store = store.ok_or_else(|| Unsuitable(format!("{name} is not part of this hunt")))?;
        Ok((&*store.0, trial.plan(&*store.0, cell.bug.as_deref())?))
    }

    /// Returns `None` if the run was interrupted.
    fn run(&self, crew: &Crew<'_>, cell: &Cell, seed: u64) -> Option<Entry> {
        let began = Instant::now();
        let trial = self.state().trial(&self.space, seed);
        let (mut outcome, mut seen) = (Outcome::default(), Vec::new());
        let mut record = match self.plan(&trial, cell) {
            Ok((system, plan)) => {
                let mut record =
                    crew.live(cell, system, &plan, &mut |directory, results, record| {
                        outcome = Outcome::of(&trial.timeline, directory, results, record);
                        outcome.excuse_damage(&trial.timeline, system, record);
                        doubt_if_overloaded(record);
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
                record.command = command(&shown, &plan, crew);
                record
            }
            Err(error) => Record::new(cell, seed, Ending::Bug, error.0, String::new()),
        };
        record.seconds = seconds(began.elapsed());
        let mut entry = self.state().entry(record, (trial, outcome), seen, &self.choices);
        entry.note.ended_after = self.age + seconds(self.began.elapsed());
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
            talk!("{word:10} {} on {nodes}: {}", setup.workload, short(&record.why));
        }
        let mut session = self.session();
        session.runs += 1;
        session.verdicts += usize::from(record.ending.is_verdict());
        if session.last_progress.elapsed() >= PROGRESS_INTERVAL {
            session.last_progress = Instant::now();
            let runs = hunt.entries().count();
            talk!("{}", text::progress(self.time_left(), runs, findings, &hunt.coverage()));
        }
    }

    fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.bounds.deadline.map_or(Duration::MAX, left)
    }

    /// Returns a finding for which there is time, and how much.
    fn next_finding<'a>(&self, hunt: &'a Hunt, session: &Session) -> Option<(&'a Entry, Duration)> {
        let allowance = |entry: &Entry, is_new: bool| {
            if self.bounds.until_violation {
                // Nothing else is left to do, but other jobs may have found the same bug.
                return if session.claimed.is_empty() { self.time_left() } else { Duration::ZERO };
            }
            let (all, one) = match is_new {
                _ if entry.note.ended_after <= self.age => (RESUMED_SHARE, RESUMED_SHARE),
                true => (MINIMISING_SHARE, FINDING_SHARE),
                false => (MINIMISING_SHARE / 2.0, FINDING_SHARE),
            };
            let left = self.working_time.mul_f64(all).saturating_sub(session.minimising);
            // The search comes first, so minimising waits until the time that is left is its own.
            if all < RESUMED_SHARE && self.time_left().saturating_mul(self.steady as u32) > left {
                return Duration::ZERO;
            }
            let enough = Duration::from_secs_f64(RUNS_MAX * entry.record.seconds.max(RUN_TIME_MIN));
            let left = if one < RESUMED_SHARE { left.min(enough) } else { left };
            left.min(self.working_time.mul_f64(one)).min(self.time_left())
        };
        let open = hunt.unminimised().into_iter();
        open.map(|(entry, is_new)| (entry, allowance(entry, is_new))).find(|(entry, allowance)| {
            !session.claimed.contains(&entry.record.seed)
                && allowance.as_secs_f64() > 2.0 * entry.record.seconds
        })
    }

    /// Takes a finding to minimise, and reserves time for it.
    fn claim(&self) -> Option<(Entry, Duration)> {
        let (hunt, mut session) = (self.state(), self.session());
        let (entry, allowance) = self.next_finding(&hunt, &session)?;
        session.claimed.insert(entry.record.seed);
        session.minimising += allowance;
        Some((entry.clone(), allowance))
    }

    /// Returns the entry with its reproduction, or `None` if that was interrupted.
    fn minimise(&self, crew: &Crew<'_>, entry: Entry, allowance: Duration) -> Option<Entry> {
        let (record, trial) = (&entry.record, &entry.note.trial);
        let signature = record.kind.as_ref()?;
        let (system, plan) = self.plan(trial, &record.cell).ok()?;
        talk!("minimising {signature}, for at most {}", text::time(allowance));
        let replay = Replay::new(crew, &record.cell, (system, &plan), signature, allowance);
        let reproduction = replay.minimise(&trial.timeline, &entry.note.outcome);
        let minimised = &reproduction.minimised;
        let steps = many(minimised.timeline.lines().len(), "step");
        talk!(
            "minimised {signature} to {steps}: {}",
            text::rate(minimised.reproduced, minimised.runs)
        );
        (!crew.is_stopped() || minimised.runs > 0).then(|| entry.with_reproduction(reproduction))
    }
}
