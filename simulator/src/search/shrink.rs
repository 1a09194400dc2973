//! Shrinks a failing scenario to a small one with the same kind of violation.
//!
//! Applies delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
//! Input", IEEE TSE 2002) to each part of the scenario until nothing more can be removed. The
//! passes that remove the most come first, and cosmetic ones last. Every candidate is run, and is
//! kept only if it fails in the same way. Shrinking is deterministic.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_checker::explain::Cause;
use rashomon_nemesis::{Fault, Node, NodeSet, Partition, Pick, Step};
use serde::Serialize;

use super::checkpoints::Checkpoints;
use crate::faults::random_faults::RandomFault;
use crate::scenario::environment::{Chance, Environment};
use crate::system::Simulated;
use crate::verdict::{CheckedRun, SeedError, check_recorded, run_scenario};
use crate::{RecordOptions, Scenario, Values};
use rashomon_harness::guarantees::LINEARIZABLE;
use rashomon_harness::script::{Planned, Script};

/// The kind of violation that a run shows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Symptom {
    /// The history is not linearizable, with this cause.
    Anomaly(Cause),
    /// The history violates this guarantee, which the store claims.
    Broken(Cow<'static, str>),
    /// The store did not recover after healing.
    Stuck,
    /// This invariant was violated, without any effect visible to clients.
    Breach(&'static str),
}

impl fmt::Display for Symptom {
    /// Writes a short name, such as `stale-read`, `stuck` or `election safety`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Symptom::Anomaly(cause) => cause.fmt(f),
            Symptom::Broken(guarantee) => f.write_str(guarantee),
            Symptom::Stuck => f.write_str("stuck"),
            Symptom::Breach(invariant) => f.write_str(invariant),
        }
    }
}

impl Symptom {
    /// Returns the kind of violation in `run`, or `None` if it has no violation.
    pub fn of(run: &CheckedRun) -> Option<Self> {
        let results = &run.judged.results;
        if let Some(row) = results.first_violated() {
            return Some(match &results.finding {
                Some(finding) if row.guarantee == LINEARIZABLE => {
                    Symptom::Anomaly(finding.explanation.cause)
                }
                _ => Symptom::Broken(row.guarantee.clone()),
            });
        }
        if results.recovery.missing.is_some() {
            return Some(Symptom::Stuck);
        }
        run.recorded.breach.as_ref().map(|violated| Symptom::Breach(violated.invariant))
    }
}

/// The size of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Size {
    /// Number of schedule steps that inject a fault or change the cluster.
    pub faults: usize,
    /// Number of nodes.
    pub nodes: u16,
    /// Number of clients with at least one operation.
    pub clients: usize,
    /// Number of operations.
    pub operations: usize,
    /// Duration of the workload, in milliseconds.
    pub time_limit_ms: u64,
}

impl Size {
    /// Measures `scenario`.
    pub fn of(scenario: &Scenario) -> Self {
        let steps = scenario.schedule.steps();
        Size {
            faults: steps.iter().filter(|step| step.fault.is_injection()).count(),
            nodes: scenario.nodes,
            clients: active_clients(scenario).len(),
            operations: scenario.operations.operations().len(),
            time_limit_ms: scenario.time_limit.as_millis() as u64,
        }
    }
}

/// The result of shrinking.
#[derive(Debug)]
pub struct Shrunk {
    /// The run of the smallest scenario found.
    pub run: CheckedRun,
    /// The violation that the smallest scenario still shows.
    pub symptom: Symptom,
    /// Size of the original scenario, counting only the operations and faults that were executed
    /// (see [`Scenario::resolved`]).
    pub from: Size,
    /// Number of scenarios that were run.
    pub tries: usize,
    /// Whether shrinking ended because nothing more could be removed, rather than at the limit or
    /// on request.
    pub is_minimal: bool,
}

/// Shrinks `scenario`, using at most `tries_max` runs. Returns `None` if it shows no violation.
///
/// # Errors
/// If the original scenario cannot be run or checked.
pub fn shrink(
    system: &dyn Simulated,
    scenario: Scenario,
    tries_max: usize,
) -> Result<Option<Shrunk>, SeedError> {
    shrink_until(system, scenario, tries_max, &AtomicBool::new(false))
}

/// Like [`shrink`], but returns the smallest scenario found so far once `stop` is set.
///
/// # Errors
/// If the original scenario cannot be run or checked.
#[doc(hidden)]
pub fn shrink_until(
    system: &dyn Simulated,
    scenario: Scenario,
    tries_max: usize,
    stop: &AtomicBool,
) -> Result<Option<Shrunk>, SeedError> {
    let run = run_scenario(system, scenario, RecordOptions::NOTHING)?;
    let Some(symptom) = Symptom::of(&run) else { return Ok(None) };
    let checkpoints = Checkpoints::new(run.scenario.clone());
    let mut shrinker = Shrinker {
        system,
        symptom,
        best: run,
        checkpoints,
        tries: 1,
        tries_max,
        stop,
        retry_large: false,
    };
    shrinker.drop_unexecuted_parts();
    let from = Size::of(&shrinker.best.scenario);
    let is_minimal = shrinker.shrink_to_fixpoint();
    let Shrinker { mut best, symptom, tries, .. } = shrinker;
    best.scenario.expect = Some(symptom.to_string());
    Ok(Some(Shrunk { run: best, symptom, from, tries, is_minimal }))
}

/// A candidate scenario with at most this many operations is retried with other seeds if it does
/// not fail. Larger ones are retried only after shrinking has stalled.
const SMALL_SCENARIO_OPERATIONS: usize = 30;
/// Number of other seeds with which a candidate scenario is rerun if it shows no violation.
const EXTRA_SEEDS: usize = 7;

struct Shrinker<'a> {
    system: &'a dyn Simulated,
    symptom: Symptom,
    best: CheckedRun,
    checkpoints: Checkpoints,
    tries: usize,
    tries_max: usize,
    stop: &'a AtomicBool,
    /// Whether a large candidate scenario that shows no violation is rerun with other seeds, as
    /// small ones always are.
    retry_large: bool,
}

impl Shrinker<'_> {
    fn should_stop(&self) -> bool {
        self.tries >= self.tries_max || self.stop.load(Ordering::Relaxed)
    }

    /// Repeats all shrinking passes until none makes the scenario smaller. Returns `false` if
    /// shrinking is stopped before that.
    fn shrink_to_fixpoint(&mut self) -> bool {
        loop {
            let before = self.best.scenario.clone();
            self.reduce_time_limit();
            self.shift_times_earlier();
            self.simplify_environment();
            self.reset_parameters();
            self.remove_chunks(steps, with_steps);
            self.drop_clients();
            self.remove_chunks(operations, with_operations);
            self.drop_nodes();
            self.merge_clients();
            self.round_times();
            if self.should_stop() {
                return false;
            }
            if self.best.scenario == before {
                if self.retry_large || operations(&before).len() <= SMALL_SCENARIO_OPERATIONS {
                    return true;
                }
                // The remaining operations and faults may matter only for this seed's timing, so
                // try other seeds.
                self.retry_large = true;
            }
        }
    }

    /// Runs `candidate`, and keeps it if it shows the same kind of violation. A candidate may pass
    /// by chance, so a small one is retried with other seeds.
    fn try_candidate(&mut self, mut candidate: Scenario) -> bool {
        let retry = self.retry_large || operations(&candidate).len() <= SMALL_SCENARIO_OPERATIONS;
        for _ in 0..if retry { 1 + EXTRA_SEEDS } else { 1 } {
            if self.try_candidate_once(candidate.clone()) {
                return true;
            }
            candidate.seed = candidate.seed.wrapping_add(1);
        }
        false
    }

    fn try_candidate_once(&mut self, candidate: Scenario) -> bool {
        if candidate == self.best.scenario || self.should_stop() || candidate.check().is_err() {
            return false;
        }
        self.tries += 1;
        let recorded = self.system.resume(&candidate, &mut self.checkpoints);
        // Discard a candidate that cannot be simulated or checked.
        let Ok(run) = check_recorded(self.system, candidate, recorded) else {
            return false;
        };
        if Symptom::of(&run).as_ref() != Some(&self.symptom) {
            return false;
        }
        self.best = run;
        self.drop_unexecuted_parts();
        true
    }

    /// Simplifies the smallest failing scenario to the operations and faults that were actually
    /// executed. This produces the same run.
    fn drop_unexecuted_parts(&mut self) {
        self.best.scenario = self.best.scenario.resolved(&self.best.recorded);
        self.checkpoints.base = self.best.scenario.clone();
    }

    /// Reduces the time limit as far as possible.
    fn reduce_time_limit(&mut self) {
        let mut reduction = self.best.scenario.time_limit / 2;
        while reduction >= Duration::from_millis(50) {
            let end = self.best.scenario.time_limit.saturating_sub(reduction);
            if !self.try_candidate(truncated_at(&self.best.scenario, end)) {
                reduction /= 2;
            }
        }
    }

    /// Shifts all steps and operations earlier, to shorten the idle time at the start.
    fn shift_times_earlier(&mut self) {
        let scenario = &self.best.scenario;
        let first_step = steps(scenario).first().map(|step| step.at);
        let first_operation = operations(scenario).first().map(|planned| planned.at);
        let mut earlier = first_step.into_iter().chain(first_operation).min().unwrap_or_default();
        while earlier >= Duration::from_millis(50) {
            if !self
                .try_candidate(map_times(&self.best.scenario, |time| time.saturating_sub(earlier)))
            {
                earlier /= 2;
            } else {
                return;
            }
        }
    }

    /// Tries to remove the environment's faults: first all at once, then one by one.
    fn simplify_environment(&mut self) {
        const FAULT_FREE: Environment = Environment::FAULT_FREE;
        let changes: [fn(&mut Environment); 10] = [
            |environment| *environment = FAULT_FREE,
            |environment| environment.loss = Chance::NEVER,
            |environment| environment.duplication = Chance::NEVER,
            |environment| environment.holding = Chance::NEVER,
            |environment| environment.held_max = FAULT_FREE.held_max,
            |environment| environment.uneven = FAULT_FREE.uneven,
            |environment| environment.power_loss = Chance::NEVER,
            |environment| environment.drift_ppm = 0,
            |environment| environment.fsync = FAULT_FREE.fsync,
            |environment| environment.latency = FAULT_FREE.latency,
        ];
        for change in changes {
            let mut candidate = self.best.scenario.clone();
            change(&mut candidate.climate);
            self.try_candidate(candidate);
        }
        for fault in RandomFault::ALL {
            let mut candidate = self.best.scenario.clone();
            candidate.climate.every.set(fault, None);
            self.try_candidate(candidate);
        }
    }

    /// Tries to reset the value encoding, sessions, limits and store settings to their defaults.
    fn reset_parameters(&mut self) {
        let changes: [fn(&mut Scenario); 4] = [
            |scenario| scenario.values = Values::Integers,
            |scenario| scenario.sessionless = 0,
            |scenario| scenario.small_limits = false,
            |scenario| scenario.store.truncate(scenario.store.find(':').unwrap_or(usize::MAX)),
        ];
        for change in changes {
            let mut candidate = self.best.scenario.clone();
            change(&mut candidate);
            // If the scenario names its guarantees, keep the store's settings, because those
            // guarantees may hold only with them.
            let is_comparable =
                candidate.guarantees.is_none() || candidate.store == self.best.scenario.store;
            if is_comparable && candidate != self.best.scenario {
                self.try_candidate(candidate);
            }
        }
    }

    /// Tries to remove chunks of `items`, starting with halves and ending with single items.
    fn remove_chunks<T: Clone>(
        &mut self,
        items: fn(&Scenario) -> &[T],
        with: fn(&Scenario, Vec<T>) -> Scenario,
    ) {
        let mut length = items(&self.best.scenario).len().div_ceil(2);
        while length > 0 {
            let mut from = 0;
            while from < items(&self.best.scenario).len() {
                let all = items(&self.best.scenario);
                let to = all.len().min(from + length);
                let rest = [&all[..from], &all[to..]].concat();
                if !self.try_candidate(with(&self.best.scenario, rest)) {
                    from = to;
                }
            }
            length /= 2;
        }
    }

    /// Tries to remove all operations of each client in turn.
    fn drop_clients(&mut self) {
        for client in active_clients(&self.best.scenario) {
            let others = operations(&self.best.scenario).iter();
            let others = others.filter(|planned| planned.client != client).cloned().collect();
            self.try_candidate(with_operations(&self.best.scenario, others));
        }
    }

    /// Tries to remove each node in turn, starting with the last.
    fn drop_nodes(&mut self) {
        let mut node = self.best.scenario.nodes;
        while node > 0 && self.best.scenario.nodes > 1 {
            self.try_candidate(without_node(&self.best.scenario, Node(node)));
            node -= 1;
        }
    }

    /// Tries to move each client's operations to another client, or else to give it a lower number.
    fn merge_clients(&mut self) {
        let all = active_clients(&self.best.scenario);
        for (index, client) in all.iter().enumerate().rev() {
            let merged = all[..index].iter().any(|other| self.rename_client(*client, *other));
            if !merged {
                let free = (0..*client).find(|number| !all.contains(number));
                if let Some(free) = free {
                    self.rename_client(*client, free);
                }
            }
        }
    }

    fn rename_client(&mut self, client: u16, name: u16) -> bool {
        let rename = |planned: &Planned| match planned.client == client {
            true => Planned { client: name, ..planned.clone() },
            false => planned.clone(),
        };
        let renamed = operations(&self.best.scenario).iter().map(rename).collect();
        self.try_candidate(with_operations(&self.best.scenario, renamed))
    }

    /// Tries to round all times, for readability.
    fn round_times(&mut self) {
        for unit in [100_000, 10_000, 1_000] {
            if self.try_candidate(with_rounded_times(&self.best.scenario, unit)) {
                return;
            }
        }
    }
}

fn operations(scenario: &Scenario) -> &[Planned] {
    scenario.operations.operations()
}

fn with_operations(scenario: &Scenario, operations: Vec<Planned>) -> Scenario {
    let pool = scenario.operations.pool();
    let operations = pool.into_iter().fold(Script::new(operations), Script::with_pool);
    Scenario { operations, ..scenario.clone() }
}

fn steps(scenario: &Scenario) -> &[Step] {
    scenario.schedule.steps()
}

/// Returns the scenario with only the fault `steps`, which must be a subsequence of its schedule.
fn with_steps(scenario: &Scenario, steps: Vec<Step>) -> Scenario {
    let mut steps = steps.into_iter().peekable();
    with_edited_steps(scenario, |step| steps.next_if_eq(step))
}

fn with_edited_steps(scenario: &Scenario, edit: impl FnMut(&Step) -> Option<Step>) -> Scenario {
    Scenario { schedule: scenario.schedule.filter_map(edit), ..scenario.clone() }
}

/// Returns the clients that have operations, in ascending order.
fn active_clients(scenario: &Scenario) -> Vec<u16> {
    let mut clients: Vec<u16> = operations(scenario).iter().map(|op| op.client).collect();
    clients.sort_unstable();
    clients.dedup();
    clients
}

/// Returns the scenario without the steps and operations after `end`.
fn truncated_at(scenario: &Scenario, end: Duration) -> Scenario {
    let early = steps(scenario).iter().filter(|step| step.at <= end).cloned().collect();
    let operations = operations(scenario).iter().filter(|op| op.at <= end).cloned().collect();
    let scenario = Scenario { time_limit: end, ..with_steps(scenario, early) };
    with_operations(&scenario, operations)
}

/// Returns the scenario with all times rounded down to a multiple of `unit_us` microseconds. The
/// time limit is rounded up.
fn with_rounded_times(scenario: &Scenario, unit_us: u64) -> Scenario {
    let unit = Duration::from_micros(unit_us);
    let down = |time: Duration| unit * (time.as_micros() / u128::from(unit_us)) as u32;
    let end = down(scenario.time_limit + unit - Duration::from_nanos(1));
    Scenario { time_limit: end, ..map_times(scenario, down) }
}

/// Returns the scenario with `map` applied to every time.
fn map_times(scenario: &Scenario, map: impl Fn(Duration) -> Duration) -> Scenario {
    let step = |step: &Step| Some(Step { at: map(step.at), ..step.clone() });
    let operation = |op: &Planned| Planned { at: map(op.at), ..op.clone() };
    let operations = operations(scenario).iter().map(operation).collect();
    let scenario = with_operations(&with_edited_steps(scenario, step), operations);
    Scenario { time_limit: map(scenario.time_limit), ..scenario }
}

/// Returns the scenario without node `removed`, renumbering the higher nodes.
fn without_node(scenario: &Scenario, removed: Node) -> Scenario {
    let step = |step: &Step| {
        let fault = fault_without_node(&step.fault, removed)?;
        Some(Step { fault, ..step.clone() })
    };
    Scenario { nodes: scenario.nodes - 1, ..with_edited_steps(scenario, step) }
}

/// Removes a node from the targets of `fault`. Returns `None` if no target remains.
fn fault_without_node(fault: &Fault, removed: Node) -> Option<Fault> {
    let links = |partition: &Partition| match partition {
        Partition::Splits(splits) => {
            let mut remaining = splits.clone();
            for split in &mut remaining {
                split.from = set_without_node(&split.from, removed);
                split.to = set_without_node(&split.to, removed);
            }
            remaining.retain(|split| !split.from.0.is_empty() && !split.to.0.is_empty());
            (!remaining.is_empty()).then_some(Partition::Splits(remaining))
        }
        Partition::Ring | Partition::Bridge => Some(partition.clone()),
    };
    let nodes =
        |set: &NodeSet| Some(set_without_node(set, removed)).filter(|set| !set.0.is_empty());
    match fault {
        Fault::Link(link_fault, partition) => {
            links(partition).map(|it| Fault::Link(*link_fault, it))
        }
        Fault::Shutdown(shutdown, set) => nodes(set).map(|set| Fault::Shutdown(*shutdown, set)),
        Fault::Restart(Some(set)) => nodes(set).map(|set| Fault::Restart(Some(set))),
        Fault::Remove(set) => nodes(set).map(Fault::Remove),
        Fault::Retire(set) => nodes(set).map(Fault::Retire),
        Fault::Transfer(set) => nodes(set).map(Fault::Transfer),
        Fault::Add(Some(new)) => {
            let renumber = |node: &Node| Node(node.0 - u16::from(*node > removed));
            let remaining: BTreeSet<Node> =
                new.iter().filter(|node| **node != removed).map(renumber).collect();
            (!remaining.is_empty()).then_some(Fault::Add(Some(remaining)))
        }
        Fault::File(file_fault, set) => nodes(set).map(|set| Fault::File(*file_fault, set)),
        Fault::Node(node_fault, set) => nodes(set).map(|set| Fault::Node(*node_fault, set)),
        Fault::Heal | Fault::Restart(None) | Fault::Add(None) | Fault::Cure(_) => {
            Some(fault.clone())
        }
    }
}

fn set_without_node(set: &NodeSet, removed: Node) -> NodeSet {
    let renumber = |pick: &Pick| match *pick {
        Pick::Node(node) if node == removed => None,
        Pick::Node(node) if node > removed => Some(Pick::Node(Node(node.0 - 1))),
        other => Some(other),
    };
    NodeSet(set.0.iter().filter_map(renumber).collect())
}
