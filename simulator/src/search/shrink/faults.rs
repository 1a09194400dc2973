//! The passes that remove faults. A fault may matter only because it changes the timing, so they try
//! each candidate with many timings.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::{FaultKind, Node};

use super::edits::{
    map_times, operations, steps, truncated_at, with_operations, with_renamed_nodes,
    with_rounded_times, with_steps,
};
use super::environment::{calm, environment_faults};
use super::shrinker::Shrinker;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::Latency;
use crate::scenario::tuning::SYNCHRONISED;

/// The time for which clients work before the first of the steps that are moved to the start.
const WARM_UP: Duration = Duration::from_millis(300);
/// A schedule with more steps than this is long.
const SHORT_STEPS_MAX: usize = 12;
/// Numbers of timings with which a run must pass without a fault before that fault is kept. Each
/// applies once the one before removes nothing more, and the last only if several faults remain.
const TIMINGS: [u32; 4] = [2, 10, 30, 90];
/// A latency of 10 to 50 ms.
const SLOW: Latency = Latency { least: 10_000_000, spread: 40_000_000 };
/// The numbers of last faults that are tried without the earlier ones.
const LAST_FAULTS: [usize; 6] = [1, 2, 3, 5, 8, 13];

impl Shrinker<'_> {
    /// Tries ever longer parts of the first `length` of the scenario. Their final reads can show
    /// damage that clients saw only much later.
    pub(super) fn try_prefixes(&mut self, length: Duration) -> bool {
        [16, 8, 4, 2]
            .into_iter()
            .any(|parts| self.try_candidate_once(truncated_at(&self.best, length / parts)))
    }

    /// Removes faults until none can be removed, or shrinking is stopped.
    pub(super) fn remove_faults(&mut self) {
        let mut effort = 0;
        while effort < TIMINGS.len().min(fault_count(&self.best) + 2) && !self.should_stop() {
            let before = self.best.clone();
            // A step shows on the timeline, so it explains more than a fault of the environment.
            if self.best != calm(&self.best) {
                self.try_timings(&[calm(&self.best)], TIMINGS[1]);
            }
            if effort == 0 {
                self.try_candidate_once(with_steps(&calm(&self.best), Vec::new()));
                self.try_candidate_once(with_steps(&self.best, Vec::new()));
                self.remove_kinds_of_steps();
                self.remove_chunks(steps, with_steps);
            }
            if effort > 0 && fault_count(&self.best) > 3 {
                self.try_timings(&slowed(&self.best), TIMINGS[2]);
            }
            while self.try_timings(&without_each_fault(&self.best), TIMINGS[effort]) {}
            effort = if self.best == before { effort + 1 } else { 0 };
        }
    }

    /// Removes single faults without changing the timing, until each that remains is needed.
    pub(super) fn remove_single_faults(&mut self) {
        while self.try_timings(&without_each_fault(&self.best), 1) {}
    }

    /// Tries to remove the clocks' offsets, if they count as a fault.
    pub(super) fn synchronise_clocks(&mut self) {
        // Only the names of built-in stores take suffixes.
        if self.system.is_selectable()
            && self.witness.as_ref().is_some_and(|run| run.has_clock_offsets())
        {
            let store = self.best.store.clone() + SYNCHRONISED;
            self.try_timings(&[Scenario { store, ..self.best.clone() }], TIMINGS[2]);
        }
    }

    /// Tries to round the times of a scenario with steps, for readability.
    pub(super) fn round_times_of_steps(&mut self) {
        if !steps(&self.best).is_empty() {
            let rounded = [100_000, 1_000].map(|unit_us| with_rounded_times(&self.best, unit_us));
            self.try_timings(&rounded, TIMINGS[2]);
        }
    }

    /// Tries each of `candidates` with this number of `timings`, and returns whether one was kept. A
    /// fault may matter only because it changes the timing.
    fn try_timings(&mut self, candidates: &[Scenario], timings: u32) -> bool {
        // Another seed has other settings. The last faults must not give way to extreme ones.
        let may_reseed = fault_count(&self.best) > 2;
        let retimed = |scenario: &Scenario, attempt: u32| match may_reseed
            && attempt.is_multiple_of(2)
        {
            true => {
                Scenario { seed: scenario.seed.wrapping_add(attempt.into()), ..scenario.clone() }
            }
            false => map_times(scenario, |time| time + Duration::from_millis(attempt.into())),
        };
        (0..timings).any(|attempt| {
            candidates.iter().any(|scenario| {
                !self.should_stop() && self.try_candidate_once(retimed(scenario, attempt))
            })
        })
    }

    /// Tries the last few faults alone, soon after the start. They are the likeliest cause, and
    /// such a run is so cheap that it can be retried until its timing is right.
    pub(super) fn keep_last_faults(&mut self) {
        loop {
            let all = steps(&self.best);
            let injections =
                Vec::from_iter((0..all.len()).filter(|index| all[*index].is_injection()));
            let first_steps = LAST_FAULTS
                .iter()
                .filter_map(|count| Some(injections[injections.len().checked_sub(*count)?]));
            let mut candidates =
                Vec::from_iter(first_steps.filter_map(|first| self.starting_with(first)));
            // Only a much shorter run is worth retrying.
            candidates.retain(|moved| {
                moved.time_limit * 2 <= self.best.time_limit || steps(moved).len() * 2 <= all.len()
            });
            let mut plain =
                Vec::from_iter(candidates.iter().flat_map(|moved| [calm(moved), moved.clone()]));
            plain.dedup();
            let slow = Vec::from_iter(candidates.iter().flat_map(slowed).chain(candidates.clone()));
            let is_long = all.len() > SHORT_STEPS_MAX;
            if !(self.try_timings(&plain, TIMINGS[1])
                || is_long && self.try_timings(&slow, TIMINGS[3]))
            {
                return;
            }
        }
    }

    /// Returns the best scenario from its step `first` on, which is moved to soon after the first
    /// election.
    fn starting_with(&self, first: usize) -> Option<Scenario> {
        let late_steps = &steps(&self.best)[first..];
        let leaders = &self.witness.as_ref()?.judged.results.coverage.leaders;
        let elected = Duration::from_nanos(leaders.first().map_or(0, |leader| leader.time_ns));
        let shift = late_steps[0].at.saturating_sub(elected + WARM_UP);
        let late_operations = operations(&self.best).iter().filter(|planned| planned.at >= shift);
        let late = with_steps(&self.best, late_steps.to_vec());
        let late = with_operations(&late, late_operations.cloned().collect());
        let moved = with_rounded_times(&map_times(&late, |time| time.saturating_sub(shift)), 1_000);
        // The members of that time become the first nodes, and its leader becomes the first leader.
        let mut nodes = members_after(self.best.nodes, &steps(&self.best)[..first]);
        let mut earlier = leaders
            .iter()
            .filter(|leader| Duration::from_nanos(leader.time_ns) <= late_steps[0].at);
        let pair = [leaders.first(), earlier.next_back()];
        if let [Some(one), Some(other)] = pair.map(|leader| leader?.node.parse::<Node>().ok())
            && let Some(position) = nodes.iter().position(|node| *node == other)
            && usize::from(one.0) <= nodes.len()
        {
            nodes.swap(usize::from(one.0) - 1, position);
        }
        let moved = Scenario { nodes: nodes.len() as u16, ..moved };
        nodes.extend(late_steps.iter().flat_map(added_by));
        let rename = |old: Node| Some(Node(1 + nodes.iter().position(|node| *node == old)? as u16));
        Some(with_renamed_nodes(&moved, &rename))
    }

    /// Tries to remove all steps that inject one kind of fault, for each kind in turn.
    fn remove_kinds_of_steps(&mut self) {
        let kind_of = |step: &Step| step.fault().and_then(FaultKind::of);
        let kinds: BTreeSet<FaultKind> = steps(&self.best).iter().filter_map(kind_of).collect();
        for kind in kinds.iter().filter(|_| kinds.len() > 1) {
            let others = steps(&self.best).iter().filter(|step| kind_of(step) != Some(*kind));
            self.try_candidate_once(with_steps(&self.best, others.cloned().collect()));
        }
    }
}

/// Returns `scenario` without each fault of its environment, and without each of its steps.
fn without_each_fault(scenario: &Scenario) -> Vec<Scenario> {
    let calmer = environment_faults(&scenario.environment).into_iter();
    let calmer = calmer.map(|fault| Scenario { environment: fault.without, ..scenario.clone() });
    let all = steps(scenario);
    let without = |index| with_steps(scenario, [&all[..index], &all[index + 1..]].concat());
    calmer.chain((0..all.len()).map(without)).collect()
}

/// Returns `scenario` with a slow disk, and with a slow network, instead of several faults of its
/// environment. Those often serve only to widen a race.
fn slowed(scenario: &Scenario) -> Vec<Scenario> {
    if environment_faults(&scenario.environment).len() < 2 {
        return Vec::new();
    }
    let quiet = calm(scenario).environment;
    let slow = [Environment { fsync: SLOW, ..quiet }, Environment { latency: SLOW, ..quiet }];
    slow.map(|environment| Scenario { environment, ..scenario.clone() }).into()
}

/// Returns the number of steps, and of faults in the environment.
pub(super) fn fault_count(scenario: &Scenario) -> usize {
    steps(scenario).len() + environment_faults(&scenario.environment).len()
}

/// Returns the members of a cluster that starts with `nodes` and then gets `steps`.
fn members_after(nodes: u16, steps: &[Step]) -> Vec<Node> {
    let mut members = BTreeSet::from_iter(Node::first(nodes));
    for step in steps {
        members.extend(added_by(step));
        if let Some(Fault::Remove(set) | Fault::Retire(set)) = step.fault() {
            members.retain(|node| !set.0.contains(&Pick::Node(*node)));
        }
    }
    Vec::from_iter(members)
}

fn added_by(step: &Step) -> BTreeSet<Node> {
    if let Some(Fault::Add(Some(nodes))) = step.fault() { nodes.clone() } else { BTreeSet::new() }
}
