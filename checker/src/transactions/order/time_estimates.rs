//! Estimates when transactions took effect, to speed up the search at isolation levels that ignore
//! real time.
//!
//! Real-time order keeps repairs local. A history that satisfies a level
//! without real time usually has a valid order close to the recorded one, with only the stale
//! readers moved earlier. The search therefore first assumes such estimated times. An order found
//! this way satisfies the level; failing to find one proves nothing.

use crate::transactions::graph::dependency_graph::EventLayout;
use crate::transactions::graph::jagged_array::JaggedArray;
use crate::transactions::input::history::NEVER;
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// The earliest time at which a transaction may take its snapshot, and the latest time at which it
/// may commit. Times are positions in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeInterval {
    pub(crate) call: u32,
    pub(crate) ret: u32,
}

/// An acyclic dependency graph over snapshot and commit events, with a topological order.
#[derive(Clone, Copy)]
pub(crate) struct SortedGraph<'a> {
    pub(crate) layout: EventLayout,
    pub(crate) out: &'a JaggedArray<u32>,
    /// All nodes in topological order.
    pub(crate) sorted: &'a [u32],
}

/// Time estimation gives up if too many transactions read stale data and so need an earlier time
/// than recorded: more than one in every `MIN_TXNS_PER_MOVED_TXN`.
const MIN_TXNS_PER_MOVED_TXN: usize = 4;
/// A transaction that read stale data must have taken its snapshot by some deadline. If it has no
/// predecessors, its estimated interval starts this many average transaction durations (plus the
/// caller's slack) before that deadline.
const MOVED_INTERVAL_DURATIONS: u32 = 4;
/// The duration that is assumed for the transactions of a history without times or sessions.
const UNKNOWN_DURATION: u32 = 256;

/// Returns the recorded invocation and completion of each transaction.
///
/// A history without timestamps is assumed to list transactions in completion order, each invoked
/// as soon as the previous one in its session completed. The first of a session is assumed to have
/// run as long as the longest of the others.
pub(crate) fn recorded_intervals(indexed: &IndexedHistory<'_>) -> Vec<TimeInterval> {
    let history = indexed.history;
    let nodes = 0..indexed.txn_count() as u32;
    if history.has_real_time {
        let interval =
            |txn| TimeInterval { call: indexed.invoked_at(txn), ret: indexed.completed_at(txn) };
        return nodes.map(interval).collect();
    }
    let mut previous = vec![None; history.len()];
    let durations = Vec::from_iter((0u32..).zip(&history.txns).map(|(position, txn)| {
        let previous = previous[txn.process as usize].replace(position)?;
        Some(position - previous - 1)
    }));
    let longest = durations.iter().flatten().copied().max().unwrap_or(UNKNOWN_DURATION);
    let interval = |txn: u32| {
        let position = indexed.txns[txn as usize];
        let call = position.saturating_sub(durations[position as usize].unwrap_or(longest));
        TimeInterval {
            call,
            ret: if indexed.completed_at(txn) == NEVER { NEVER } else { position },
        }
    };
    nodes.map(interval).collect()
}

/// Returns the length of the longest of the `intervals` that end.
pub(crate) fn longest_duration(intervals: &[TimeInterval]) -> u32 {
    let ended = intervals.iter().filter(|interval| interval.ret != NEVER);
    ended.map(|interval| interval.ret.saturating_sub(interval.call)).max().unwrap_or(0)
}

/// Returns, for each graph node, twice the time at which it most likely happened: the sum of its
/// deadline and the latest invocation that precedes it. An interval counts as at most `longest`.
pub(crate) fn likely_times(
    graph: SortedGraph<'_>,
    intervals: &[TimeInterval],
    deadlines: &[u32],
    longest: u32,
) -> Vec<u64> {
    let mut earliest = vec![0; deadlines.len()];
    for (txn, TimeInterval { call, ret }) in (0..).zip(intervals.iter().copied()) {
        let call = if ret == NEVER { call } else { call.max(ret.saturating_sub(longest)) };
        earliest[graph.layout.snapshot_event(txn) as usize] = call;
    }
    for &node in graph.sorted {
        for next in graph.out.row(node) {
            earliest[*next as usize] = earliest[*next as usize].max(earliest[node as usize]);
        }
    }
    let ends = earliest.into_iter().zip(deadlines);
    ends.map(|(earliest, deadline)| u64::from(earliest) + u64::from(*deadline)).collect()
}

/// Returns, for each graph node, the time by which it must have happened: the earliest completion
/// of its own transaction or of any transaction that depends on it.
pub(crate) fn event_deadlines(graph: SortedGraph<'_>, intervals: &[TimeInterval]) -> Vec<u32> {
    let mut deadlines = vec![NEVER; graph.sorted.len()];
    for (txn, interval) in (0..).zip(intervals) {
        deadlines[graph.layout.commit_event(txn) as usize] = interval.ret;
    }
    propagate_deadlines(graph, &mut deadlines);
    deadlines
}

/// Lowers the deadline of each node to the earliest deadline of its successors.
fn propagate_deadlines(graph: SortedGraph<'_>, deadlines: &mut [u32]) {
    for &node in graph.sorted.iter().rev() {
        let next = graph.out.row(node).iter().map(|next| deadlines[*next as usize]);
        deadlines[node as usize] = next.fold(deadlines[node as usize], u32::min);
    }
}

/// Estimates the interval in which each transaction took effect.
///
/// Each recorded interval is extended to start `slack` average durations earlier. Read-only
/// transactions may be arbitrarily stale. Any other transaction is moved earlier if it, or a
/// transaction that depends on it, read a version that was already overwritten at its invocation.
/// Returns `None` if too many transactions must be moved.
pub(crate) fn estimate_intervals(
    indexed: &IndexedHistory<'_>,
    graph: SortedGraph<'_>,
    slack: u32,
) -> Option<Vec<TimeInterval>> {
    let layout = graph.layout;
    let mut intervals = recorded_intervals(indexed);
    let duration = average_duration(&intervals);
    for interval in &mut intervals {
        interval.call = interval.call.saturating_sub(slack.saturating_mul(duration));
    }
    let mut deadlines = event_deadlines(graph, &intervals);
    bound_snapshots_by_overwrites(indexed, layout, &intervals, &mut deadlines);
    propagate_deadlines(graph, &mut deadlines);
    // For each node, the latest invocation among its predecessors.
    let mut earliest: Vec<Option<u32>> = vec![None; deadlines.len()];
    let mut moved = 0;
    for &node in graph.sorted {
        let mut call = earliest[node as usize];
        if let Some(txn) = layout.txn_of(node).filter(|txn| layout.snapshot_event(*txn) == node) {
            let (interval, deadline) = (&mut intervals[txn as usize], deadlines[node as usize]);
            if indexed.writes.row(txn).is_empty() {
                interval.call = 0;
            } else if deadline < interval.call {
                let margin = (slack + MOVED_INTERVAL_DURATIONS).saturating_mul(duration);
                interval.call = call.unwrap_or(deadline.saturating_sub(margin));
                moved += 1;
            }
            interval.ret = deadlines[layout.commit_event(txn) as usize];
            call = call.max(Some(interval.call).filter(|call| *call > 0));
        }
        for next in graph.out.row(node) {
            earliest[*next as usize] = earliest[*next as usize].max(call);
        }
    }
    (moved <= intervals.len() / MIN_TXNS_PER_MOVED_TXN).then_some(intervals)
}

fn average_duration(intervals: &[TimeInterval]) -> u32 {
    let ended = intervals.iter().filter(|interval| interval.ret != NEVER);
    let total: u64 = ended.clone().map(|it| u64::from(it.ret.saturating_sub(it.call))).sum();
    (total / ended.count().max(1) as u64).max(1) as u32
}

/// Moves the latest possible time of each reader's snapshot earlier, because the snapshot must
/// precede every write that overwrote the version read. A write certainly overwrote a version if it
/// was invoked after that version committed.
fn bound_snapshots_by_overwrites(
    indexed: &IndexedHistory<'_>,
    layout: EventLayout,
    intervals: &[TimeInterval],
    deadlines: &mut [u32],
) {
    let committed: Vec<u32> = (0..intervals.len() as u32)
        .map(|txn| deadlines[layout.commit_event(txn) as usize])
        .collect();
    // For each writer of the key, in invocation order: its invocation time, and the earliest commit
    // deadline of this writer and all later ones.
    let mut writers: Vec<(u32, u32)> = Vec::new();
    for key in 0..indexed.key_count() {
        let txns = indexed
            .versions_of(key)
            .skip(1)
            .map(|version| indexed.writer[version as usize] as usize);
        writers.clear();
        writers.extend(txns.map(|txn| (intervals[txn].call, committed[txn])));
        writers.sort_unstable();
        for later in (1..writers.len()).rev() {
            writers[later - 1].1 = writers[later - 1].1.min(writers[later].1);
        }
        for version in indexed.versions_of(key) {
            let (writer, readers) =
                (indexed.writer[version as usize], indexed.readers.row(version));
            // The graph already puts the readers of the initial version before all writers.
            if writer == NONE || readers.is_empty() {
                continue;
            }
            let later = writers.partition_point(|(call, _)| *call <= committed[writer as usize]);
            let Some(&(_, overwritten)) = writers.get(later) else { continue };
            for reader in readers {
                let deadline = &mut deadlines[layout.snapshot_event(*reader) as usize];
                *deadline = overwritten.min(*deadline);
            }
        }
    }
}
