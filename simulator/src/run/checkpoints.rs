//! Checkpoints of partly finished runs. A scenario that starts like an earlier one can resume from
//! a checkpoint instead of simulating that part again.
//!
//! Shrinking tries thousands of scenarios that differ from the smallest failing one in a few
//! operations or faults, working from early changes to late ones. Each run therefore saves a
//! checkpoint at the time where it diverges from that scenario, and the next run resumes there.
//! Checkpoints do not change what a run records.

use std::any::Any;
use std::collections::VecDeque;
use std::time::Duration;

use rashomon_checker::internal::common::sort::by_key;
use rashomon_harness::internal::operation::entry::nanoseconds;
use rashomon_harness::internal::workload::script::Script;
use rashomon_nemesis::Schedule;
use rashomon_search::triage::simulation::Breach;

use crate::faults::churn;
use crate::scenario::Scenario;

/// Maximum number of checkpoints. A scenario is tried with several seeds, and each needs its own.
const MAX_CHECKPOINTS: usize = 16;
/// Minimum number of events between checkpoints. Simulating fewer is faster than cloning a run.
pub(crate) const MIN_CHECKPOINT_EVENTS: u64 = 400;

/// Saved states of partly finished simulated runs of one system, from which similar runs can
/// resume.
#[derive(Debug)]
pub struct Checkpoints {
    /// The scenario that later ones are compared with. They are expected to be identical to it up
    /// to some point in time.
    pub base: Scenario,
    /// Number of events that runs skipped by resuming from a checkpoint.
    pub skipped: u64,
    /// The times of the latest run.
    pub(crate) times: Times,
    /// Whether runs save checkpoints.
    is_saving: bool,
    saved: VecDeque<Checkpoint>,
}

/// The state of a run after all events before time `at`.
#[derive(Debug)]
struct Checkpoint {
    scenario: Scenario,
    at: u64,
    run: Box<dyn Any>,
}

/// The times that the output of a run lacks.
#[derive(Debug, Default)]
pub(crate) struct Times {
    /// The first violation of each invariant.
    pub(crate) breaches: Vec<Breach>,
}

impl Checkpoints {
    /// Creates an empty set of checkpoints for scenarios that share a prefix with `base`.
    pub(crate) fn new(base: Scenario) -> Self {
        let (times, saved) = (Times::default(), VecDeque::new());
        Checkpoints { base, skipped: 0, times, is_saving: true, saved }
    }

    /// Creates a set that stays empty, for a single run whose [`Self::times`] are needed.
    pub(crate) fn for_single_run(scenario: Scenario) -> Self {
        Checkpoints { is_saving: false, ..Checkpoints::new(scenario) }
    }

    /// Returns the latest saved run from which `scenario` can resume.
    pub(crate) fn latest_usable<Run: Any>(&self, scenario: &Scenario) -> Option<&Run> {
        self.latest_usable_checkpoint(scenario)?.run.downcast_ref()
    }

    /// The part of [`Self::latest_usable`] that is compiled once instead of once per type of run.
    fn latest_usable_checkpoint(&self, scenario: &Scenario) -> Option<&Checkpoint> {
        let mut candidates: Vec<_> =
            self.saved.iter().filter(|saved| saved.scenario.seed == scenario.seed).collect();
        by_key(&mut candidates, |saved| saved.at);
        candidates.into_iter().rfind(|saved| saved.at <= divergence_time(&saved.scenario, scenario))
    }

    /// Returns the time at which `scenario` diverges from [`Self::base`], if that is after `now`.
    /// The run should save a checkpoint then.
    pub(crate) fn next_checkpoint_time(&self, scenario: &Scenario, now: u64) -> Option<u64> {
        self.is_saving.then(|| divergence_time(&self.base, scenario)).filter(|at| *at > now)
    }

    /// Saves `run` as a checkpoint, evicting the oldest one if necessary.
    pub(crate) fn save(&mut self, scenario: &Scenario, at: u64, run: impl Any) {
        self.saved.truncate(MAX_CHECKPOINTS - 1);
        self.saved.push_front(Checkpoint { scenario: scenario.clone(), at, run: Box::new(run) });
    }
}

/// Returns a time before which the two scenarios run identically, given the same seed.
fn divergence_time(one: &Scenario, other: &Scenario) -> u64 {
    if initial_conditions(one) != initial_conditions(other) {
        return 0;
    }
    // Stay just before the earlier time limit. A run can resume only while its workload is running,
    // and converting a scenario to a plan may round the limit.
    let end = one.time_limit.min(other.time_limit).saturating_sub(Duration::from_micros(1));
    let steps = [one, other].map(|it| it.schedule.steps());
    let first_difference = common_prefix_len(steps);
    let mut until = steps
        .iter()
        .filter_map(|steps| steps.get(first_difference))
        .map(|step| step.at)
        .fold(end, Duration::min);
    let operations = [one, other].map(|it| it.operations.operations());
    let shared = common_prefix_len(operations);
    if operations.iter().any(|all| all.len() > shared) {
        // The timer for an operation is set when the previous operation is due, so the runs already
        // differ from the last shared operation on.
        until = until.min(operations[0][..shared].last().map_or(Duration::ZERO, |last| last.at));
    }
    nanoseconds(until)
}

/// Returns the parts of a scenario that affect a run from its start, except for the seed.
fn initial_conditions(scenario: &Scenario) -> impl PartialEq + use<> {
    let rest = Scenario {
        seed: 0,
        time_limit: Duration::ZERO,
        schedule: Schedule::new(scenario.schedule.seed(), Vec::new()),
        operations: Script::default(),
        ..scenario.clone()
    };
    let clients = (scenario.operations.clients(), scenario.operations.pool());
    (rest, clients, churn::changes_members(&scenario.schedule))
}

/// Returns the length of the common prefix of two slices.
fn common_prefix_len<T: PartialEq>([one, other]: [&[T]; 2]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}
