//! Guesses when transactions took effect, to narrow the search at levels that ignore real time.
//!
//! Real-time order keeps inference local and vector clocks small. A history that satisfies a level
//! without real time usually has a valid order close to the recorded one, with only the stale
//! readers moved earlier. The search therefore assumes such times first. An order found this way
//! satisfies the level; failing to find one proves nothing.

use super::facts::{Facts, NONE};
use super::history::NEVER;
use super::links::EventLayout;
use super::table::Table;

/// The earliest snapshot time and the latest commit time of a transaction, as event positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Interval {
    pub(super) call: u32,
    pub(super) ret: u32,
}

/// An acyclic graph over the events of a level.
#[derive(Clone, Copy)]
pub(super) struct Graph<'a> {
    pub(super) layout: EventLayout,
    pub(super) out: &'a Table<u32>,
    /// All nodes in topological order.
    pub(super) sorted: &'a [u32],
}

/// The guess is abandoned if more than one in this many transactions must be moved.
const MOVED_AT_MOST_ONE_IN: usize = 4;
/// A moved transaction without predecessors gets an interval of this many average durations.
const MOVED_DURATIONS: u32 = 4;

/// Returns the recorded interval of each transaction.
///
/// A history without timestamps is assumed to list transactions in completion order, each invoked
/// as soon as the previous one in its session completed.
pub(super) fn recorded(facts: &Facts<'_>) -> Vec<Interval> {
    let mut idle = vec![0; if facts.history.has_real_time { 0 } else { facts.history.len() }];
    let interval = |txn: u32| {
        let ret = facts.ret(txn);
        let idle = idle.get_mut(facts.session(txn) as usize);
        let call = idle.map_or(facts.call(txn), |idle| std::mem::replace(idle, ret + 1));
        Interval { call, ret }
    };
    (0..facts.nodes() as u32).map(interval).collect()
}

/// Returns, for each node, the earliest completion of a transaction that the node precedes or
/// belongs to.
pub(super) fn deadlines(graph: Graph<'_>, intervals: &[Interval]) -> Vec<u32> {
    let mut deadlines = vec![NEVER; graph.sorted.len()];
    for (txn, interval) in (0..).zip(intervals) {
        deadlines[graph.layout.end(txn) as usize] = interval.ret;
    }
    propagate(graph, &mut deadlines);
    deadlines
}

/// Lowers the deadline of each node to the earliest deadline of its successors.
fn propagate(graph: Graph<'_>, deadlines: &mut [u32]) {
    for &node in graph.sorted.iter().rev() {
        let next = graph.out.row(node).iter().map(|next| deadlines[*next as usize]);
        deadlines[node as usize] = next.fold(deadlines[node as usize], u32::min);
    }
}

/// Returns the recorded intervals, each starting `slack` average durations earlier. Read-only
/// transactions may be arbitrarily stale. Other transactions are moved earlier if they, or their
/// successors, read a version that was already overwritten at their invocation. Returns `None` if
/// too many must be moved.
pub(super) fn guess(facts: &Facts<'_>, graph: Graph<'_>, slack: u32) -> Option<Vec<Interval>> {
    let layout = graph.layout;
    let mut intervals = recorded(facts);
    let duration = average_duration(&intervals);
    for interval in &mut intervals {
        interval.call = interval.call.saturating_sub(slack.saturating_mul(duration));
    }
    let mut deadlines = deadlines(graph, &intervals);
    precede_overwriters(facts, layout, &intervals, &mut deadlines);
    propagate(graph, &mut deadlines);
    // For each node, the latest invocation among its predecessors.
    let mut earliest: Vec<Option<u32>> = vec![None; deadlines.len()];
    let mut moved = 0;
    for &node in graph.sorted {
        let mut call = earliest[node as usize];
        if let Some(txn) = layout.txn(node).filter(|txn| layout.begin(*txn) == node) {
            let (interval, deadline) = (&mut intervals[txn as usize], deadlines[node as usize]);
            if facts.writes.row(txn).is_empty() {
                interval.call = 0;
            } else if deadline < interval.call {
                let margin = (slack + MOVED_DURATIONS).saturating_mul(duration);
                interval.call = call.unwrap_or(deadline.saturating_sub(margin));
                moved += 1;
            }
            interval.ret = deadlines[layout.end(txn) as usize];
            call = call.max(Some(interval.call).filter(|call| *call > 0));
        }
        for next in graph.out.row(node) {
            earliest[*next as usize] = earliest[*next as usize].max(call);
        }
    }
    (moved <= intervals.len() / MOVED_AT_MOST_ONE_IN).then_some(intervals)
}

fn average_duration(intervals: &[Interval]) -> u32 {
    let ended = intervals.iter().filter(|interval| interval.ret != NEVER);
    let total: u64 = ended.clone().map(|it| u64::from(it.ret.saturating_sub(it.call))).sum();
    (total / ended.count().max(1) as u64).max(1) as u32
}

/// Lowers each reader's deadline to that of the writes invoked after the version it read was
/// committed.
fn precede_overwriters(
    facts: &Facts<'_>,
    layout: EventLayout,
    intervals: &[Interval],
    deadlines: &mut [u32],
) {
    let committed: Vec<u32> =
        (0..intervals.len() as u32).map(|txn| deadlines[layout.end(txn) as usize]).collect();
    // The writers of a key in invocation order, each with the earliest deadline among it and later
    // writers.
    let mut writers: Vec<(u32, u32)> = Vec::new();
    for key in 0..facts.keys() {
        let txns =
            facts.versions(key).skip(1).map(|version| facts.writer[version as usize] as usize);
        writers.clear();
        writers.extend(txns.map(|txn| (intervals[txn].call, committed[txn])));
        writers.sort_unstable();
        for later in (1..writers.len()).rev() {
            writers[later - 1].1 = writers[later - 1].1.min(writers[later].1);
        }
        for version in facts.versions(key) {
            let (writer, readers) = (facts.writer[version as usize], facts.readers.row(version));
            // The graph already puts the readers of the initial version before all writers.
            if writer == NONE || readers.is_empty() {
                continue;
            }
            let later = writers.partition_point(|(call, _)| *call <= committed[writer as usize]);
            let Some(&(_, overwritten)) = writers.get(later) else { continue };
            for reader in readers {
                let deadline = &mut deadlines[layout.begin(*reader) as usize];
                *deadline = overwritten.min(*deadline);
            }
        }
    }
}
