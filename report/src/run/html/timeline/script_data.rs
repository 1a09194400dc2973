//! The metadata that the page's script needs in addition to the operations.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::judge::cause::clocks::offsets;
use rashomon_harness::internal::judge::cause::nodes::{Condition, affected_nodes};
use rashomon_harness::results::Results;
use rashomon_nemesis::Node;
use serde::Serialize;

use super::axis_unit::AxisUnit;
use super::encode::to_timeline_units;
use super::executions::ExecutionBar;
use crate::document::escape::replace_unsafe_chars;
use crate::document::wording::faults::{fault_label, fault_name};
use crate::run::html::Page;
use crate::run::html::counterexample::displayed_operations::DisplayedOperation;
use crate::run::html::plots::fault_bands::pattern_index;

/// Metadata for the report's JavaScript, embedded as the `#report` JSON block. Times are in
/// the unit of the operations.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ScriptData {
    /// Whether times are in microseconds.
    timed: bool,
    /// If they are recorded numbers without a unit, the number from which they count. Otherwise they are
    /// positions in the order of events. It is text, because a number in JavaScript has only 53 bits.
    origin: Option<String>,
    /// The time of a violation that has no counterexample.
    moment: Option<i64>,
    /// Name of the history file.
    file: String,
    /// Client names by process, if the history records them.
    clients: BTreeMap<u64, String>,
    /// Amount by which a client's process number increases after an indeterminate operation.
    stride: u16,
    /// Lowest process number used for final reads.
    final_readers: u64,
    /// The marked operation of the counterexample, or else the first execution that showed a violation.
    culprit: Option<u32>,
    /// The operations of the counterexample, each with its caption.
    shown: BTreeMap<u32, &'static str>,
    /// Names of the nodes, in display order.
    nodes: Vec<String>,
    /// Clock offsets over time, for each node that had a clock fault.
    clocks: BTreeMap<String, Vec<(i64, i64)>>,
    faults: Vec<FaultData>,
    leaders: Vec<LeaderData>,
}

#[derive(Debug, Serialize)]
struct FaultData {
    id: u64,
    /// The kind in a schedule, such as `cut`, and on the page, such as `partition`.
    kind: String,
    name: String,
    pattern: usize,
    words: String,
    observed: String,
    took_effect: bool,
    from: i64,
    to: Option<i64>,
    /// The nodes that the fault affected, each with its resulting condition and a description.
    nodes: Vec<(String, Condition, String)>,
}

#[derive(Debug, Serialize)]
struct LeaderData {
    at: i64,
    node: String,
    term: u64,
}

impl ScriptData {
    pub(crate) fn new(
        page: &Page<'_>,
        shown: &[DisplayedOperation<'_>],
        operations: &[OperationLine],
        executions: &[ExecutionBar],
        clock: AxisUnit,
    ) -> Self {
        let name = |line: &OperationLine| {
            Some((line.process, replace_unsafe_chars(line.client.as_ref()?)))
        };
        let coverage = page.coverage;
        let nodes = timeline_nodes(page, operations);
        let fault = |fault: &FaultSpan| FaultData {
            id: fault.id,
            kind: replace_unsafe_chars(fault.kind.as_str()),
            name: replace_unsafe_chars(fault_name(fault)),
            pattern: pattern_index(&fault.kind),
            words: replace_unsafe_chars(&fault_label(fault)),
            observed: replace_unsafe_chars(&fault.observed),
            took_effect: fault.took_effect,
            from: to_timeline_units(clock, fault.from_ns),
            to: fault.to_ns.map(|to| to_timeline_units(clock, to)),
            nodes: affected_nodes(fault, &nodes)
                .into_iter()
                .map(|(node, condition, words)| {
                    (replace_unsafe_chars(node), condition, replace_unsafe_chars(&words))
                })
                .collect(),
        };
        let leader = |leader: &LeaderChange| LeaderData {
            at: to_timeline_units(clock, leader.time_ns),
            node: replace_unsafe_chars(&leader.node),
            term: leader.term,
        };
        let timed = clock.has_times();
        let end = operations.iter().filter_map(|line| line.to_ns).max().unwrap_or(0);
        let offsets = |node: &String| {
            let readings = offsets(&coverage.faults, node, end).into_iter();
            let readings = readings.map(|(at, off)| (to_timeline_units(clock, at), off / 1_000));
            (replace_unsafe_chars(node), readings.collect::<Vec<_>>())
        };
        let lanes = executions.iter().map(|execution| (execution.process(), execution.lane_name()));
        let first_failure = executions.iter().find(|execution| execution.is_culprit);
        let culprit = shown.iter().find(|shown| shown.culprit).map(|shown| shown.line.id.0);
        ScriptData {
            timed: clock == AxisUnit::Time,
            origin: match clock {
                AxisUnit::Number { origin, .. } => Some(origin.to_string()),
                AxisUnit::Time | AxisUnit::EventOrder => None,
            },
            moment: page.violation_time().filter(|_| timed).map(|at| to_timeline_units(clock, at)),
            file: page.run.map_or(page.name.clone(), Results::history_name),
            clients: operations.iter().filter_map(name).chain(lanes).collect(),
            stride: page.stride,
            final_readers: FINAL_READERS,
            culprit: culprit.or(first_failure.map(|execution| execution.id)),
            shown: shown.iter().map(|shown| (shown.line.id.0, shown.caption)).collect(),
            nodes: nodes.iter().filter(|_| timed).map(|node| replace_unsafe_chars(node)).collect(),
            // Faults have only timestamps, so they cannot be drawn if the axis shows event
            // positions.
            clocks: nodes
                .iter()
                .filter(|_| timed)
                .map(offsets)
                .filter(|(_, readings)| !readings.is_empty())
                .collect(),
            faults: coverage.actual_faults().filter(|_| timed).map(fault).collect(),
            leaders: coverage.leaders.iter().filter(|_| timed).map(leader).collect(),
        }
    }
}

/// Maximum number of nodes that get their own row on the timeline.
const MAX_NODES: usize = 15;

/// Returns the names of the run's configured nodes, and of any others that served an operation or
/// were leader. Returns an empty list if there are more than [`MAX_NODES`].
fn timeline_nodes(page: &Page<'_>, operations: &[OperationLine]) -> Vec<String> {
    let planned = page.run.into_iter().flat_map(|run| 1..=run.plan.nodes);
    let mut nodes: BTreeSet<String> = planned.map(|node| format!("n{node}")).collect();
    // If the nodes are not named n1, n2 and so on, use only the names that were observed.
    let recorded =
        page.run.map_or_else(|| page.coverage.node_names().all().to_vec(), Results::node_names);
    let leaders = page.coverage.leaders.iter().map(|leader| &leader.node);
    let mut observed = operations.iter().filter_map(|line| line.node.as_ref()).chain(leaders);
    if !recorded.is_empty()
        || observed.any(|node| !nodes.contains(node) && node.parse::<Node>().is_err())
        || page.run.is_some_and(|run| run.plan.store.contains(",names="))
    {
        nodes = recorded.into_iter().collect();
    }
    nodes.extend(page.coverage.leaders.iter().map(|leader| leader.node.clone()));
    for node in operations.iter().filter_map(|line| line.node.as_ref()) {
        if !nodes.contains(node) {
            nodes.insert(node.clone());
        }
    }
    let mut nodes: Vec<String> = nodes.into_iter().collect();
    // Sort by length first, so that n10 comes after n9.
    sort::by(&mut nodes, |node| (node.len(), node.clone()));
    if nodes.len() > MAX_NODES { Vec::new() } else { nodes }
}
