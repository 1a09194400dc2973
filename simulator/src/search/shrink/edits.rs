//! The changes to a scenario that shrinking tries.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_harness::internal::workload::script::Script;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::fault::{Fault, Partition};
use rashomon_nemesis::internal::language::nodes::{NodeSet, Pick};
use rashomon_nemesis::internal::language::schedule::step::Step;

use crate::scenario::Scenario;

pub(super) fn operations(scenario: &Scenario) -> &[Planned] {
    scenario.operations.operations()
}

pub(super) fn with_operations(scenario: &Scenario, operations: Vec<Planned>) -> Scenario {
    let pool = scenario.operations.pool();
    let operations = pool.into_iter().fold(Script::new(operations), Script::with_pool);
    Scenario { operations, ..scenario.clone() }
}

pub(super) fn steps(scenario: &Scenario) -> &[Step] {
    scenario.schedule.steps()
}

/// Returns the scenario with only the fault `steps`, which must be a subsequence of its schedule.
pub(super) fn with_steps(scenario: &Scenario, steps: Vec<Step>) -> Scenario {
    let mut steps = steps.into_iter().peekable();
    with_edited_steps(scenario, |step| steps.next_if_eq(step))
}

fn with_edited_steps(scenario: &Scenario, edit: impl FnMut(&Step) -> Option<Step>) -> Scenario {
    Scenario { schedule: scenario.schedule.filter_map(edit), ..scenario.clone() }
}

/// Returns the clients that have operations, in ascending order.
pub(super) fn active_clients(scenario: &Scenario) -> Vec<u16> {
    let mut clients: Vec<u16> = operations(scenario).iter().map(|op| op.client).collect();
    clients.sort_unstable();
    clients.dedup();
    clients
}

/// Returns the scenario without the steps and operations after `end`.
pub(super) fn truncated_at(scenario: &Scenario, end: Duration) -> Scenario {
    let early = steps(scenario).iter().filter(|step| step.at <= end).cloned().collect();
    let operations = operations(scenario).iter().filter(|op| op.at <= end).cloned().collect();
    let scenario = Scenario { time_limit: end, ..with_steps(scenario, early) };
    with_operations(&scenario, operations)
}

/// Returns the scenario with all times rounded down to a multiple of `unit_us` microseconds. The
/// time limit is rounded up.
pub(super) fn with_rounded_times(scenario: &Scenario, unit_us: u64) -> Scenario {
    let unit = Duration::from_micros(unit_us);
    let down = |time: Duration| unit * (time.as_micros() / u128::from(unit_us)) as u32;
    let end = down(scenario.time_limit + unit - Duration::from_nanos(1));
    Scenario { time_limit: end, ..map_times(scenario, down) }
}

/// Returns the scenario with `map` applied to every time.
pub(super) fn map_times(scenario: &Scenario, map: impl Fn(Duration) -> Duration) -> Scenario {
    let step = |step: &Step| Some(Step { at: map(step.at), ..step.clone() });
    let operation = |op: &Planned| Planned { at: map(op.at), ..op.clone() };
    let operations = operations(scenario).iter().map(operation).collect();
    let scenario = with_operations(&with_edited_steps(scenario, step), operations);
    Scenario { time_limit: map(scenario.time_limit), ..scenario }
}

/// Returns the scenario without node `removed`, renumbering the higher nodes.
pub(super) fn without_node(scenario: &Scenario, removed: Node) -> Scenario {
    let renumber = |node: Node| (node != removed).then(|| Node(node.0 - u16::from(node > removed)));
    Scenario { nodes: scenario.nodes - 1, ..with_renamed_nodes(scenario, &renumber) }
}

/// Gives a node its new name, or returns `None` to remove it.
type Rename<'a> = &'a dyn Fn(Node) -> Option<Node>;

/// Returns the scenario with `rename` applied to the nodes that its steps name.
pub(super) fn with_renamed_nodes(scenario: &Scenario, rename: Rename<'_>) -> Scenario {
    with_edited_steps(scenario, |step| {
        let mut step = step.clone();
        if let Some(fault) = step.fault_mut() {
            *fault = renamed_fault(fault, rename)?;
        }
        Some(step)
    })
}

/// Renames the targets of `fault`. Returns `None` if no target remains.
fn renamed_fault(fault: &Fault, rename: Rename<'_>) -> Option<Fault> {
    let links = |partition: &Partition| match partition {
        Partition::Splits(splits) => {
            let mut remaining = splits.clone();
            for split in &mut remaining {
                split.from = renamed_set(&split.from, rename);
                split.to = renamed_set(&split.to, rename);
            }
            remaining.retain(|split| !split.from.0.is_empty() && !split.to.0.is_empty());
            (!remaining.is_empty()).then_some(Partition::Splits(remaining))
        }
        Partition::Ring | Partition::Bridge => Some(partition.clone()),
    };
    let nodes = |set: &NodeSet| Some(renamed_set(set, rename)).filter(|set| !set.0.is_empty());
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
            let remaining: BTreeSet<Node> = new.iter().copied().filter_map(rename).collect();
            (!remaining.is_empty()).then_some(Fault::Add(Some(remaining)))
        }
        Fault::File(file_fault, set) => nodes(set).map(|set| Fault::File(*file_fault, set)),
        Fault::Node(node_fault, set) => nodes(set).map(|set| Fault::Node(*node_fault, set)),
        Fault::Heal | Fault::Restart(None) | Fault::Add(None) | Fault::Cure(..) => {
            Some(fault.clone())
        }
    }
}

fn renamed_set(set: &NodeSet, rename: Rename<'_>) -> NodeSet {
    let renamed = |pick: &Pick| match *pick {
        Pick::Node(node) => rename(node).map(Pick::Node),
        other => Some(other),
    };
    NodeSet(set.0.iter().filter_map(renamed).collect())
}
