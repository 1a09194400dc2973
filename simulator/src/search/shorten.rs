//! Shortens the faults of a failing scenario, within the budget that a campaign can spare.
//!
//! This applies the [shrinker](super::shrink) in another order. The budget may pay for only a few
//! whole runs, so each scenario is cut off at its violation, which makes later runs cheap. Faults
//! go first, because a campaign shows them. Operations are removed only if the budget is ample.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_nemesis::internal::language::fault::Fault;
use rashomon_nemesis::internal::language::nodes::Pick;
use rashomon_nemesis::internal::language::schedule::step::Step;
use rashomon_nemesis::internal::language::syntax::TextDuration;
use rashomon_nemesis::{FaultKind, Node, Schedule};
use rashomon_search::triage::evidence::Evidence;

use super::edits::{
    map_times, operations, steps, truncated_at, with_operations, with_renamed_nodes,
    with_rounded_times, with_steps,
};
use super::shrink::{Limits, Shrinker, Symptom};
use crate::faults::random_faults::RandomFault;
use crate::run::checkpoints::Times;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::{Chance, Latency};
use crate::system::Stores;
use crate::verdict::CheckedRun;

/// Maximum number of runs, which bounds the time of very short ones.
const TRIES_MAX: usize = 5_000;
/// The percentages of the budget after which each phase ends. The rest confirms the result.
const LAST_FAULTS_PERCENT: u64 = 50;
const ALL_FAULTS_PERCENT: u64 = 88;
const ROUNDING_PERCENT: u64 = 94;
/// Operations are removed only if the faults took less than this percentage of the budget.
const OPERATIONS_PERCENT: u64 = 33;
/// Operations are removed only if the budget pays for this many whole runs.
const OPERATIONS_RUNS_MIN: u64 = 50;
/// The time for which clients continue after a violation, which may come later in a similar run.
const AFTERMATH: Duration = Duration::from_millis(300);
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

/// A scenario that has the violation of a longer one.
#[derive(Debug)]
pub struct Shortened {
    /// The scenario, which was run and showed the violation.
    pub scenario: Scenario,
    /// The steps of its run, followed by the faults of its environment.
    pub faults: Vec<String>,
    /// The kinds of these faults.
    pub kinds: BTreeSet<String>,
    /// Whether none of these faults could be removed.
    pub is_minimal: bool,
}

/// Shortens `scenario`, whose run had the `evidence`. No further candidate is tried once `work` has
/// been spent, or `stop` returns `true`. Returns `None` if the violation does not recur.
pub fn shorten(
    scenario: &Scenario,
    evidence: &Evidence,
    work: u64,
    stop: &dyn Fn() -> bool,
) -> Option<Shortened> {
    let latest = RefCell::new(Evidence::default());
    let is_cutting = Cell::new(true);
    let lines_max = scenario.schedule.lines().len();
    let keep = |run: &CheckedRun, times: &Times| {
        let own = Some(run.evidence(times, None)).filter(|own| own.repeats(evidence))?;
        if run.scenario.schedule.lines().len() > lines_max {
            return None;
        }
        // The final reads move the leadership, so the search must not let them stand in for the last
        // fault. The last pass accepts that, because a minimal run needs each of its faults.
        let needs_final_reads = steps(&run.scenario).is_empty()
            && !is_in_workload(&run.scenario, own.time_of_repeating(evidence));
        if is_cutting.get()
            && needs_final_reads
            && is_in_workload(scenario, evidence.time_of_violation())
        {
            return None;
        }
        let kept = if is_cutting.get() {
            cut_off(&with_timed_steps(run), own.time_of_repeating(evidence))
        } else {
            run.scenario.clone()
        };
        latest.replace(own);
        Some(kept)
    };
    let limits = Limits { tries: TRIES_MAX, work, stop };
    let mut shrinker = Shrinker::new(&Stores, scenario.clone(), &keep, limits);
    let start = cut_off(scenario, evidence.time_of_violation());
    if !(shrinker.try_prefixes(start.time_limit)
        || shrinker.run_candidate(start)
        || shrinker.run_candidate(scenario.clone()))
    {
        return None;
    }
    shrinker.limits.work = work / 100 * LAST_FAULTS_PERCENT;
    shrinker.keep_last_faults();
    shrinker.limits.work = work / 100 * ALL_FAULTS_PERCENT;
    shrinker.remove_faults();
    shrinker.limits.work = work / 100 * ROUNDING_PERCENT;
    shrinker.try_timings(shrinker.with_synchronised_clocks().as_slice(), TIMINGS[2]);
    if !steps(&shrinker.best).is_empty() {
        let rounded = [100_000, 1_000].map(|unit_us| with_rounded_times(&shrinker.best, unit_us));
        shrinker.try_timings(&rounded, TIMINGS[2]);
    }
    if evidence.simulated_work().is_some_and(|own_work| work / OPERATIONS_RUNS_MIN >= own_work) {
        shrinker.limits.work = work / 100 * OPERATIONS_PERCENT;
        shrinker.drop_clients();
        shrinker.remove_chunks(operations, with_operations);
    }
    // A scenario that was cut off has not been run in that form. If it passes, its witness remains.
    is_cutting.set(false);
    if !shrinker.run_candidate(shrinker.best.clone()) {
        shrinker.best = shrinker.witness.as_ref()?.scenario.clone();
    }
    shrinker.limits.work = work;
    while shrinker.try_timings(&without_each_fault(&shrinker.best), 1) {}
    let is_minimal = !shrinker.best.schedule.has_sequence()
        && (!shrinker.should_stop() || fault_count(&shrinker.best) == 0);
    let run = shrinker.witness?;
    let expect = Symptom::of(&run).map(|symptom| symptom.to_string());
    // A run reaches only a small part of a sequence.
    let steps = with_timed_steps(&run).schedule.lines();
    let kinds = latest.borrow().fault_kinds_with(&steps);
    let environment = environment_faults(&run.scenario.environment).into_iter();
    let offsets = run.has_clock_offsets().then(|| "the clocks start apart".to_owned());
    let environment = environment.map(|fault| fault.description).chain(offsets);
    let environment = environment.map(|description| format!("throughout: {description}"));
    Some(Shortened {
        faults: steps.into_iter().chain(environment).collect(),
        kinds,
        is_minimal,
        scenario: Scenario { expect, ..run.scenario },
    })
}

/// Returns the scenario of `run` with the steps of its sequence at the times at which they acted,
/// so that it can be cut off. That usually gives the same run.
fn with_timed_steps(run: &CheckedRun) -> Scenario {
    let mut scenario = run.scenario.clone();
    if scenario.schedule.has_sequence() {
        scenario.schedule = Schedule::new(0, run.recorded.struck.clone());
    }
    scenario
}

/// Returns whether the time `at_ns` is known, and before the final reads of `scenario`.
fn is_in_workload(scenario: &Scenario, at_ns: Option<u64>) -> bool {
    at_ns.is_some_and(|at_ns| Duration::from_nanos(at_ns) <= scenario.time_limit)
}

/// Returns `scenario` without the steps after its violation at `at_ns`.
fn cut_off(scenario: &Scenario, at_ns: Option<u64>) -> Scenario {
    let Some(at) = at_ns.map(Duration::from_nanos) else { return scenario.clone() };
    let end = Duration::from_millis(at.as_millis() as u64) + AFTERMATH;
    let early = steps(scenario).iter().filter(|step| step.at <= at).cloned().collect();
    truncated_at(&with_steps(scenario, early), end.min(scenario.time_limit))
}

impl Shrinker<'_> {
    /// Tries ever longer parts of the first `length` of the scenario. Their final reads can show
    /// damage that clients saw only much later.
    fn try_prefixes(&mut self, length: Duration) -> bool {
        [16, 8, 4, 2]
            .into_iter()
            .any(|parts| self.try_candidate_once(truncated_at(&self.best, length / parts)))
    }

    /// Removes faults until none can be removed, or shrinking is stopped.
    fn remove_faults(&mut self) {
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
    fn keep_last_faults(&mut self) {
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
fn fault_count(scenario: &Scenario) -> usize {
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

/// One fault of an environment.
struct EnvironmentFault {
    description: String,
    /// The environment without this fault.
    without: Environment,
}

fn environment_faults(environment: &Environment) -> Vec<EnvironmentFault> {
    const FAULT_FREE: Environment = Environment::FAULT_FREE;
    let mut faults = Vec::new();
    let mut add = |description: String, remove: &dyn Fn(&mut Environment)| {
        let mut without = *environment;
        remove(&mut without);
        if without != *environment {
            faults.push(EnvironmentFault { description, without });
        }
    };
    let Environment { latency, fsync, loss, duplication, holding, uneven, power_loss, .. } =
        *environment;
    for fault in RandomFault::ALL {
        let Some(interval) = environment.every.interval(fault) else { continue };
        let interval = TextDuration(Duration::from_nanos(interval));
        let description = format!("{} about every {interval} on each node", fault.name());
        add(description, &|calm| calm.every.set(fault, None));
    }
    add(format!("{loss} of messages are lost"), &|calm| calm.loss = Chance::NEVER);
    add(format!("{duplication} of messages are duplicated"), &|calm| {
        calm.duplication = Chance::NEVER;
    });
    add(format!("{holding} of messages are delayed"), &|calm| calm.holding = Chance::NEVER);
    add(format!("power is lost in {power_loss} of fsyncs"), &|calm| {
        calm.power_loss = Chance::NEVER;
    });
    add(format!("clocks drift by up to {} ppm", environment.drift_ppm), &|calm| calm.drift_ppm = 0);
    add(format!("links differ in latency by up to {uneven} times"), &|calm| {
        calm.uneven = FAULT_FREE.uneven;
    });
    let range = |time: Latency| {
        format!(
            "{:.1} to {:.1} ms",
            time.least as f64 / 1e6,
            (time.least + time.spread) as f64 / 1e6
        )
    };
    if latency.is_slow(FAULT_FREE.latency) {
        add(format!("messages take {}", range(latency)), &|calm| calm.latency = FAULT_FREE.latency);
    }
    if fsync.is_slow(FAULT_FREE.fsync) {
        add(format!("fsyncs take {}", range(fsync)), &|calm| calm.fsync = FAULT_FREE.fsync);
    }
    faults
}

/// Returns `scenario` without the faults of its environment.
fn calm(scenario: &Scenario) -> Scenario {
    let mut environment = scenario.environment;
    while let Some(fault) = environment_faults(&environment).pop() {
        environment = fault.without;
    }
    Scenario { environment, ..scenario.clone() }
}
