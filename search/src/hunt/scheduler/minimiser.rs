//! Reruns a finding on fresh clusters, within a time limit, to minimise it and measure its rate.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::schedule::step::Step;

use super::clock::Clock;
use super::executor::{EarlyEnd, Executor};
use super::trial_runner::TrialRunner;
use crate::hunt::minimise::{Attempts, Phase, Simplification, measure, minimise};
use crate::hunt::outcome::Outcome;
use crate::hunt::search_space::Choices;
use crate::hunt::state::{Entry, Hunt, Reproduction};
use crate::hunt::timeline::Timeline;
use crate::hunt::timeline::step::millis;
use crate::hunt::trial::{Setup, Trial};
use crate::triage::identity::Identity;
use crate::triage::node_logs::LogWatch;
use crate::triage::record;
use crate::triage::record::{Ending, Record};

/// Fraction of the time limit spent on trying simpler runs. The rest is spent on measuring how often
/// the result reproduces the violation.
const SEARCH_TIME_FRACTION: f64 = 0.65;
/// Fast runs leave only the time of this many runs for measuring.
const RESERVED_FAST_RUNS: u32 = 8;
/// Number of measuring runs that go on to their verdict, even if the finding's log line appears.
const COMPLETE_RUNS: usize = 3;

/// The complete measuring runs of one schedule.
struct Measured {
    timeline: Timeline,
    seconds: Vec<f64>,
    /// The command of the first run that reproduced the finding.
    command: Option<String>,
    /// The directory of the first run that reproduced the finding.
    run: Option<String>,
}

/// The state of minimising one finding.
pub(super) struct Minimiser<'a, 'r> {
    runner: &'a TrialRunner<'r>,
    /// The logged run that showed the finding.
    example: &'a Entry,
    /// The first symptom of `example`, if that run went on after it. It may then have had worse ones, which
    /// a rerun cannot show, because that stops at its first.
    first_symptom: Option<Signature>,
    /// The store with the user's settings.
    own_store: &'a str,
    /// The simplest setup that has reproduced the finding.
    setup: Setup,
    /// The times by which runs should end: those that try a simpler schedule, and all others.
    deadlines: [Duration; 2],
    /// Duration of the latest run, in seconds.
    seconds: f64,
    /// Whether a rerun has used some of the time.
    has_run: bool,
    /// Whether there was time for every simpler set of faults.
    has_minimal_faults: bool,
    /// The time allowed for all runs.
    allowance: Duration,
    measured: Vec<Measured>,
    /// One run directory for each other kind of violation that the reruns showed.
    others: Vec<(Signature, String)>,
    /// The runs that were made before their turn, each with its schedule.
    ahead: Vec<(Timeline, Entry)>,
}

impl<'a, 'r> Minimiser<'a, 'r> {
    /// Prepares to rerun `example`. No run starts once `allowance` has elapsed.
    pub(super) fn new(
        runner: &'a TrialRunner<'r>,
        example: &'a Entry,
        own_store: &'a str,
        allowance: Duration,
    ) -> Self {
        let year = Duration::from_secs(365 * 24 * 3_600);
        let (now, allowance) = (runner.clock.now(), allowance.min(year));
        Minimiser {
            runner,
            example,
            first_symptom: None,
            own_store,
            setup: example.note.trial.setup.clone(),
            deadlines: [now + allowance.mul_f64(SEARCH_TIME_FRACTION), now + allowance],
            seconds: example.record.seconds,
            has_run: false,
            has_minimal_faults: false,
            allowance,
            measured: Vec::new(),
            others: Vec::new(),
            ahead: Vec::new(),
        }
    }

    /// Measures the finding's rate. A run without faults, and the cycles of a drill, are tried first if
    /// that leaves time for one run or more.
    pub(super) fn measure(&mut self) -> Reproduction {
        let note = &self.example.note;
        let run = Duration::from_secs_f64(self.example.record.seconds);
        self.deadlines[0] = self.deadlines[0].min(self.deadlines[1].saturating_sub(run));
        let minimised = measure(&note.trial.timeline, &note.outcome, self);
        let mut reproduction = self.describe(Reproduction::new(minimised, String::new()));
        reproduction.is_provisional = true;
        reproduction
    }

    pub(super) fn minimise(&mut self) -> Reproduction {
        let (trial, outcome) = self.example.starting_point();
        self.setup = trial.setup;
        // Single runs say nothing about a violation that has never recurred. More runs may show its rate.
        if self.example.has_never_recurred() && trial.timeline.repeated_cycle().is_some() {
            self.deadlines[0] = Duration::ZERO;
        }
        let minimised = minimise(&trial.timeline, &outcome, self);
        let mut reproduction = self.describe(Reproduction::new(minimised, String::new()));
        reproduction.is_provisional = !self.has_minimal_faults;
        reproduction
    }

    /// Completes `reproduction` with its command and runs.
    fn describe(&self, mut reproduction: Reproduction) -> Reproduction {
        let timeline = &reproduction.minimised.timeline;
        reproduction.command = match (self.runner.plan)(&self.trial(&self.setup, timeline)) {
            Ok((_, plan)) if !self.runner.clock.is_simulated() => {
                self.runner.command(timeline, &plan)
            }
            _ => self.example.record.command.clone(),
        };
        if let Some(Measured { seconds, command, run, .. }) =
            self.measured.iter().find(|it| it.timeline == *timeline)
        {
            reproduction.seconds = seconds.iter().sum::<f64>() / seconds.len().max(1) as f64;
            reproduction.run.clone_from(run);
            // The command of a simulated run names its directory.
            if let Some(command) = command.as_ref().filter(|_| self.runner.clock.is_simulated()) {
                reproduction.command.clone_from(command);
            }
        }
        reproduction.setup =
            Some(self.setup.clone()).filter(|it| *it != self.example.note.trial.setup);
        reproduction
    }

    fn trial(&self, setup: &Setup, timeline: &Timeline) -> Trial {
        let mut trial = self.example.note.trial.clone();
        (trial.setup, trial.timeline) = (setup.clone(), timeline.clone());
        trial
    }

    /// Returns the trial unless it is invalid. Dropping a step can invalidate a later one, such as killing
    /// the node that the dropped step added.
    fn valid_trial(&self, setup: &Setup, timeline: &Timeline) -> Option<Trial> {
        let trial = self.trial(setup, timeline);
        let (system, plan) = (self.runner.plan)(&trial).ok()?;
        plan.validate(&*system).is_ok().then_some(trial)
    }

    /// Runs `timelines` at once, for [`rerun`](Self::rerun) to find their results.
    fn run_ahead(&mut self, timelines: &[Timeline]) {
        let with_trial = |timeline| Some((timeline, self.valid_trial(&self.setup, timeline)?));
        let (timelines, trials): (Vec<&Timeline>, _) =
            timelines.iter().filter_map(with_trial).unzip();
        let entries = self.runner.run_ahead(trials, self.example.record.seed);
        let finished = timelines.into_iter().zip(entries);
        self.ahead
            .extend(finished.filter_map(|(timeline, entry)| Some((timeline.clone(), entry?))));
    }

    /// Returns the run of `timeline` that was made ahead, if there is one, and counts its time.
    fn take_run_ahead(&mut self, timeline: &Timeline) -> Option<Entry> {
        let index = self.ahead.iter().position(|(other, _)| other == timeline)?;
        let (_, entry) = self.ahead.remove(index);
        self.runner.clock.advance(entry.record.seconds);
        Some(entry)
    }

    /// Keeps `setup` if `timeline` reproduces the finding with it in each of `runs` runs.
    fn try_setup(&mut self, setup: Setup, timeline: &Timeline, runs: u32) -> Option<bool> {
        for _ in 0..runs {
            if setup == self.setup || !self.rerun(&setup, timeline, Phase::Search)? {
                return Some(false);
            }
        }
        self.setup = setup;
        Some(true)
    }

    /// Tries removing ever smaller chunks of the settings that were chosen at random.
    fn try_removing_settings(&mut self, timeline: &Timeline) -> Option<()> {
        let mut size = self.setup.varied_settings().len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut start = 0;
            while start < self.setup.varied_settings().len() {
                let mut settings = self.setup.varied_settings().to_vec();
                settings.drain(start..settings.len().min(start + size));
                if settings.is_empty()
                    || !self.try_setup(self.setup.with_varied_settings(settings), timeline, 1)?
                {
                    start += size;
                }
            }
        }
        Some(())
    }

    /// Runs `timeline` with `setup`, and returns whether it showed the finding.
    fn rerun(&mut self, setup: &Setup, timeline: &Timeline, phase: Phase) -> Option<bool> {
        let (runner, example) = (self.runner, self.example);
        let is_measuring = phase == Phase::Measure;
        // A run must be expected to end in time, unless the finding would be left without a rate.
        let is_first = is_measuring && self.measured.is_empty();
        let expected = Duration::from_secs_f64(if is_first { 0.0 } else { self.seconds });
        let end = runner.clock.now() + expected;
        let is_late =
            end >= self.deadlines[usize::from(is_measuring)] && !(is_first && self.has_run);
        if is_late || runner.executor.is_stopped() {
            return None;
        }
        let Some(trial) = self.valid_trial(setup, timeline) else { return Some(false) };
        let index = self.measured.iter().position(|it| it.timeline == *timeline);
        let measured = index.filter(|_| is_measuring).map(|index| &self.measured[index]);
        let needs_directory = is_measuring && measured.is_none_or(|it| it.run.is_none());
        let is_complete =
            needs_directory || measured.is_some_and(|it| it.seconds.len() < COMPLETE_RUNS);
        let identity = runner.state().identity_of(example).filter(Identity::shows_in_logs);
        let watch = identity.as_ref().filter(|_| !is_complete).map(LogWatch::new).map(RefCell::new);
        let is_seen = Cell::new(false);
        let is_done = |run: &RunDir| {
            is_seen.set(watch.as_ref().is_some_and(|it| it.borrow_mut().has_seen(run)));
            is_seen.get()
        };
        let is_done: Option<&dyn Fn(&RunDir) -> bool> = (!is_complete).then_some(&is_done);
        let early_end = EarlyEnd { is_done, ..EarlyEnd::default() };
        let entry = self.take_run_ahead(timeline);
        let Some(mut entry) = entry.or_else(|| runner.run(trial, example.record.seed, early_end))
        else {
            return is_seen.get().then_some(true);
        };
        (self.seconds, self.has_run) = (entry.record.seconds, true);
        if self.has_fast_runs() {
            let reserve = Duration::from_secs_f64(self.seconds) * RESERVED_FAST_RUNS;
            let most = self.allowance.mul_f64(1.0 - SEARCH_TIME_FRACTION);
            self.deadlines[0] = self.deadlines[1].saturating_sub(reserve.min(most));
        }
        // A run that was stopped for its log line usually has no verdict.
        let mut is_reproduced = is_seen.get();
        if !entry.is_informative() || is_reproduced && entry.record.untested {
            runner.delete_directory(&mut entry.record);
        } else {
            entry = runner.add_rerun(entry, |hunt: &Hunt, entry: &Entry| {
                let has_symptom = |kind| is_seen.get() || Some(kind) == self.first_symptom.as_ref();
                is_reproduced = hunt.reproduces(entry, example)
                    || entry.record.kind.as_ref().is_some_and(has_symptom);
                let is_valid = entry.record.ending == Ending::Valid;
                is_valid || is_reproduced && needs_directory || hunt.is_witness(entry)
            });
        }
        let record = entry.record;
        if is_complete {
            let index = index.unwrap_or(self.measured.len());
            if index == self.measured.len() {
                let timeline = timeline.clone();
                self.measured.push(Measured {
                    timeline,
                    seconds: Vec::new(),
                    command: None,
                    run: None,
                });
            }
            let measured = &mut self.measured[index];
            measured.seconds.push(record.seconds);
            if is_reproduced && measured.run.is_none() && record.run.is_some() {
                (measured.run, measured.command) = (record.run.clone(), Some(record.command));
            }
        }
        self.others.extend(record.kind.zip(record.run).filter(|_| !is_reproduced));
        Some(is_reproduced)
    }
}

impl Attempts for Minimiser<'_, '_> {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        self.rerun(&self.setup.clone(), timeline, phase)
    }

    /// Fast runs use all threads. Their results count in order, and only up to the first failure, so
    /// the search is the same with any number of threads.
    fn first_failing(&mut self, timelines: &[Timeline]) -> Option<Option<usize>> {
        let threads = if self.has_fast_runs() { self.runner.executor.threads().max(1) } else { 1 };
        for (number, batch) in timelines.chunks(threads).enumerate() {
            if batch.len() > 1 && self.runner.clock.now() < self.deadlines[0] {
                self.run_ahead(batch);
            }
            let results = batch.iter().map(|timeline| self.attempt(timeline, Phase::Search));
            let last = results.enumerate().find(|(_, result)| *result != Some(false));
            for (_, mut entry) in self.ahead.drain(..) {
                self.runner.delete_directory(&mut entry.record);
            }
            if let Some((index, result)) = last {
                return result.map(|_| Some(number * threads + index));
            }
        }
        Some(None)
    }

    fn simplify(&mut self, change: Simplification, timeline: &Timeline, runs: u32) -> Option<bool> {
        let mut simpler = self.setup.clone();
        match change {
            Simplification::LowerLoad => simpler = simpler.with_lower_load().unwrap_or(simpler),
            // Without a hunt, the clients are the user's choice.
            Simplification::DefaultClients if !self.runner.has_excuses => {}
            Simplification::DefaultClients => {
                // The options of commands are not chosen at random, and are no built-in workload's.
                if simpler.workload.parse::<WorkloadName>().is_ok() {
                    simpler.workload = simpler.workload_name().into();
                }
                // A hunt only shortens timeouts, so a long one is the user's choice.
                simpler.operation_timeout_ms.take_if(|it| *it < Plan::OPERATION_TIMEOUT_MS);
            }
            Simplification::DefaultSettings => {
                (simpler.store, simpler.varied) = (self.own_store.into(), None);
            }
        }
        let is_kept = self.try_setup(simpler, timeline, runs)?;
        if change == Simplification::DefaultSettings && !is_kept {
            self.try_removing_settings(timeline)?;
        }
        Some(is_kept)
    }

    fn has_fast_runs(&self) -> bool {
        self.runner.clock.counts_work()
    }

    /// A search that is continued with another allowance must not repeat its earlier runs.
    fn seed_offset(&self) -> u64 {
        millis(self.allowance)
    }

    fn on_faults_minimised(&mut self) {
        self.has_minimal_faults = true;
    }
}

/// Minimises the schedule of the violation in `results`, which `system` had in the directory `run`.
/// No run starts after `budget`, which counts work if the system has virtual time.
pub fn shrink(
    executor: &dyn Executor,
    (system, plan): (&Arc<dyn System>, &Plan),
    (run, results): (&RunDir, &Results),
    budget: Duration,
) -> Reproduction {
    let (cell, mut trial) = (record::Cell::of(plan), Trial::of(plan));
    if trial.timeline.schedule.names.is_empty() {
        trial.timeline.schedule.names = system.properties().node_names;
    }
    let spared = system.properties().spared_nodes;
    if !spared.is_empty() && plan.faults.explicit_schedule().is_none() {
        let exposed = Node::first(plan.nodes).filter(|node| !spared.contains(node)).collect();
        trial
            .timeline
            .schedule
            .steps
            .iter_mut()
            .filter_map(Step::fault_mut)
            .for_each(|fault| fault.renumber(&exposed));
    }
    if plan.faults.has_default_timing() {
        trial.timeline.follow(&results.coverage);
    }
    let (own, choices, hunt) =
        (trial.setup.clone(), Choices::default(), parking_lot::Mutex::<Hunt>::default());
    let clock = if system.properties().has_virtual_time { Clock::of_work() } else { Clock::real() };
    let runner = TrialRunner {
        executor,
        cell: &cell,
        hunt: &hunt,
        choices: &choices,
        plan: Box::new(|Trial { setup, timeline, .. }| {
            // A trial's rate is rounded.
            let rate = if setup.rate == own.rate { plan.rate } else { setup.rate.into() };
            Ok((
                system.clone(),
                Plan { rate, concurrency: setup.concurrency, ..timeline.apply_with_seed(plan)? },
            ))
        }),
        log: &|_| {},
        has_excuses: false,
        age: 0.0,
        clock: &clock,
        end: Duration::MAX,
    };
    let record = Record::of(&cell, results);
    let mut outcome = Outcome::without_excuses(&trial.timeline, run, results);
    outcome.add_logs(run, &record, executor.ordinary());
    let example = runner.state().entry(record, (trial, outcome), Vec::new(), &choices);
    runner.add(example.clone());
    let mut minimiser = Minimiser::new(&runner, &example, &own.store, budget);
    // The signature of a crash does not tell it from other crashes.
    let is_anomaly = results.findings.iter().all(|finding| finding.kind == FindingKind::Guarantee);
    if is_anomaly && results.stopped_by.is_none() {
        minimiser.first_symptom.clone_from(&example.record.kind);
    }
    let mut reproduction = minimiser.minimise();
    reproduction.others = minimiser.others;
    reproduction
}
