//! Builds the dependency graph of a history for one isolation level, from the dependencies that the
//! history proves directly.
//!
//! Each transaction has a snapshot event and a commit event; under serializability they are a
//! single event. Serializability, snapshot isolation and prefix consistency then differ only in
//! which events the dependencies connect (following Cerone, Bernardi and Gotsman, CONCUR 2015).
//! Each level holds exactly when its graph is acyclic.

use super::jagged_array::JaggedArray;
use crate::transactions::input::history::NEVER;
use crate::transactions::level::{Isolation, Level, Order};
use crate::transactions::order::time_estimates::{self, TimeInterval};
use crate::transactions::versions::indexed_history::{IndexedHistory, NONE};

/// Maps each transaction to the graph nodes of its snapshot and commit events. Whether these are
/// one node or two depends on the isolation level.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventLayout {
    pub(crate) level: Level,
    /// Number of transactions. The graph's lowest node numbers are the snapshot and commit events
    /// of these transactions; higher numbers are auxiliary nodes.
    txns: u32,
    has_separate_snapshot: bool,
}

impl EventLayout {
    pub(crate) fn new(level: Level, txns: usize) -> Self {
        let has_separate_snapshot =
            matches!(level.isolation, Isolation::PrefixConsistency | Isolation::SnapshotIsolation);
        EventLayout { level, txns: txns as u32, has_separate_snapshot }
    }

    /// Returns whether each transaction has separate graph nodes for its snapshot and its commit.
    pub(crate) fn has_separate_snapshot(self) -> bool {
        self.has_separate_snapshot
    }

    /// Returns whether a transaction's snapshot must include the writes that it overwrites.
    pub(crate) fn snapshot_sees_overwritten_writes(self) -> bool {
        self.level.isolation != Isolation::PrefixConsistency
    }

    /// Returns the graph node of the moment at which `txn` takes its snapshot and reads.
    #[inline]
    pub(crate) fn snapshot_event(self, txn: u32) -> u32 {
        if self.has_separate_snapshot { 2 * txn } else { txn }
    }

    /// Returns the graph node of the moment at which `txn` commits its writes.
    #[inline]
    pub(crate) fn commit_event(self, txn: u32) -> u32 {
        if self.has_separate_snapshot { 2 * txn + 1 } else { txn }
    }

    /// Returns the number of graph nodes that are snapshot or commit events. Nodes with higher
    /// numbers are auxiliary, and belong to no transaction.
    pub(crate) fn event_count(self) -> u32 {
        if self.has_separate_snapshot { 2 * self.txns } else { self.txns }
    }

    /// Returns the transaction that `node` belongs to, or `None` for an auxiliary node.
    pub(crate) fn txn_of(self, node: u32) -> Option<u32> {
        (node < self.event_count()).then_some(if self.has_separate_snapshot {
            node / 2
        } else {
            node
        })
    }

    /// Returns whether `node` is a commit event.
    pub(crate) fn is_commit_event(self, node: u32) -> bool {
        !self.has_separate_snapshot || node % 2 == 1
    }

    /// Returns the source and target node of the edge for a write-write dependency from transaction
    /// `earlier` to transaction `later`.
    pub(crate) fn write_write_edge(self, earlier: u32, later: u32) -> (u32, u32) {
        let seen = self.snapshot_sees_overwritten_writes();
        (
            self.commit_event(earlier),
            if seen { self.snapshot_event(later) } else { self.commit_event(later) },
        )
    }
}

/// The kind of dependency that an edge of the graph represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EdgeReason {
    /// A transaction's snapshot precedes its commit.
    SnapshotBeforeCommit,
    /// Write-read dependency: the later transaction read this version, which the earlier one wrote.
    Read(u32),
    /// Write-write dependency: the later transaction overwrote the earlier one's version.
    Overwrite { old: u32, new: u32, proof: VersionOrderEvidence },
    /// Read-write dependency: the earlier transaction read a version that the later one overwrote.
    AntiDependency { old: u32, new: u32 },
    /// Session order.
    Session,
    /// The earlier transaction completed before the later one was invoked.
    RealTime,
}

/// The evidence that one version precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionOrderEvidence {
    /// A read shows the order of the versions, or other dependencies already order their writers.
    Observed,
    /// The transaction with this index read the newer version, although the older one was also
    /// visible to it.
    Reader(u32),
    /// The opposite order leads to a contradiction.
    Contradiction,
}

/// The dependency graph, whose nodes are the snapshot and commit events of transactions. The reason
/// for each edge is stored only when a violation must be explained.
#[derive(Clone, Debug)]
pub(crate) struct DependencyGraph {
    pub(crate) layout: EventLayout,
    pub(crate) nodes: u32,
    pub(crate) edges: Vec<(u32, u32)>,
    /// Number of edges, at the start of `edges`, that the history proves directly. Each later edge
    /// was inferred from earlier ones.
    pub(crate) certain: usize,
    pub(crate) reasons: Option<Vec<EdgeReason>>,
    /// The keys whose version order is not fully known.
    pub(crate) unordered_keys: Vec<u32>,
    /// A version that two transactions both read and overwrote, if any.
    pub(crate) lost_update: Option<LostUpdate>,
}

/// Two transactions that read the same version and both wrote its key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LostUpdate {
    pub(crate) version: u32,
    pub(crate) txns: [u32; 2],
}

impl DependencyGraph {
    pub(crate) fn without_edges(layout: EventLayout) -> Self {
        DependencyGraph {
            layout,
            nodes: layout.event_count(),
            edges: Vec::new(),
            certain: 0,
            reasons: None,
            unordered_keys: Vec::new(),
            lost_update: None,
        }
    }

    /// Builds the graph for `level`. If `explains`, also records the reason for each edge.
    pub(crate) fn new(indexed: &IndexedHistory<'_>, level: Level, explains: bool) -> Self {
        let layout = EventLayout::new(level, indexed.txn_count());
        let mut dependencies = DependencyGraph {
            edges: Vec::with_capacity(indexed.reads.len() * 3 + indexed.txn_count() * 4),
            reasons: explains.then(Vec::new),
            ..DependencyGraph::without_edges(layout)
        };
        if layout.has_separate_snapshot() {
            for txn in 0..indexed.txn_count() as u32 {
                dependencies.push(
                    layout.snapshot_event(txn),
                    layout.commit_event(txn),
                    EdgeReason::SnapshotBeforeCommit,
                );
            }
        }
        if level.isolation == Isolation::ReadUncommitted {
            dependencies.add_write_dependencies(indexed);
            dependencies.add_session_and_real_time_edges(indexed);
            dependencies.certain = dependencies.edges.len();
            return dependencies;
        }
        let reads = (0..indexed.txn_count() as u32)
            .flat_map(|reader| indexed.reads.row(reader).iter().map(move |read| (reader, *read)));
        reads.chain(indexed.loose_reads.iter().copied()).for_each(|(reader, version)| {
            let writer = indexed.writer[version as usize];
            if writer != NONE && writer != reader {
                dependencies.push(
                    layout.commit_event(writer),
                    layout.snapshot_event(reader),
                    EdgeReason::Read(version),
                );
            }
        });
        if level.isolation <= Isolation::Causal {
            dependencies.add_write_dependencies(indexed);
        } else {
            dependencies.add_version_order_edges(indexed);
        }
        dependencies.add_session_and_real_time_edges(indexed);
        dependencies.certain = dependencies.edges.len();
        dependencies
    }

    /// Returns the snapshot and commit events of all transactions, in invocation order.
    pub(crate) fn events_in_invocation_order(&self, indexed: &IndexedHistory<'_>) -> Vec<u32> {
        let mut events: Vec<u32> = (0..self.layout.event_count()).collect();
        events.sort_by_key(|event| self.layout.txn_of(*event).map(|txn| indexed.invoked_at(txn)));
        events
    }

    pub(crate) fn push(&mut self, from: u32, to: u32, why: EdgeReason) {
        self.edges.push((from, to));
        if let Some(reasons) = &mut self.reasons {
            reasons.push(why);
        }
    }

    fn add_auxiliary_node(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds the session-order and real-time edges that the level requires.
    pub(crate) fn add_session_and_real_time_edges(&mut self, indexed: &IndexedHistory<'_>) {
        if self.layout.level.order >= Order::Session {
            let mut last = vec![NONE; indexed.history.txns.len()];
            for txn in 0..indexed.txn_count() as u32 {
                let last = &mut last[indexed.session(txn) as usize];
                let before = *last;
                // An indeterminate transaction may take effect after the later ones of its session.
                if indexed.completed_at(txn) != NEVER {
                    *last = txn;
                }
                let is_timed = self.layout.level.order == Order::RealTime;
                if before != NONE
                    && !(is_timed && indexed.completed_at(before) < indexed.invoked_at(txn))
                {
                    self.push(
                        self.layout.commit_event(before),
                        self.layout.snapshot_event(txn),
                        EdgeReason::Session,
                    );
                }
            }
        }
        if self.layout.level.order == Order::RealTime {
            self.add_real_time_edges(&time_estimates::recorded_intervals(indexed));
        }
    }

    /// Adds real-time edges: each transaction precedes all transactions that start after it ends.
    /// To avoid an edge for each such pair, the edges pass through auxiliary nodes, one for each
    /// invocation that directly follows a completion.
    pub(crate) fn add_real_time_edges(&mut self, intervals: &[TimeInterval]) {
        let calls = (0..).zip(intervals).map(|(txn, it)| (it.call, (txn, false)));
        let rets = (0..).zip(intervals).map(|(txn, it)| (it.ret, (txn, true)));
        // At equal times, invocations come first, so intervals that share an endpoint are
        // concurrent.
        let events = calls.chain(rets.filter(|(ret, _)| *ret != NEVER));
        let times = events.clone().map(|(time, _)| time + 1).max().unwrap_or(0);
        let events: JaggedArray<(u32, bool)> = JaggedArray::new(times as usize, events);
        let mut returned = Vec::new();
        let mut moment = NONE;
        for &(txn, is_return) in (0..times).flat_map(|time| events.row(time)) {
            if is_return {
                returned.push(txn);
                continue;
            }
            if !returned.is_empty() {
                let next = self.add_auxiliary_node();
                if moment != NONE {
                    self.push(moment, next, EdgeReason::RealTime);
                }
                for txn in returned.drain(..) {
                    self.push(self.layout.commit_event(txn), next, EdgeReason::RealTime);
                }
                moment = next;
            }
            if moment != NONE {
                self.push(moment, self.layout.snapshot_event(txn), EdgeReason::RealTime);
            }
        }
    }

    /// Adds the known write-write dependencies, but no read-write anti-dependencies.
    fn add_write_dependencies(&mut self, indexed: &IndexedHistory<'_>) {
        for key in 0..indexed.key_count() {
            let versions = indexed.versions_of(key);
            let last = versions.start + indexed.known[key as usize] - 1;
            for new in versions.start + 2..versions.end {
                let old = last.min(new - 1);
                if old > versions.start {
                    let (from, to) = (indexed.writer[old as usize], indexed.writer[new as usize]);
                    self.push(
                        from,
                        to,
                        EdgeReason::Overwrite { old, new, proof: VersionOrderEvidence::Observed },
                    );
                }
            }
        }
    }

    /// Adds the write-write dependencies and anti-dependencies that the known version order
    /// implies.
    fn add_version_order_edges(&mut self, indexed: &IndexedHistory<'_>) {
        let (next, has_predecessor) = self.direct_successors(indexed);
        for key in 0..indexed.key_count() {
            let versions = indexed.versions_of(key);
            let mut last = versions.start;
            while next[last as usize] != NONE {
                last = next[last as usize];
            }
            for version in versions.clone() {
                if next[version as usize] != NONE {
                    self.add_overwrite_edges(indexed, version, next[version as usize]);
                }
            }
            let first_after = (versions.start + 1..versions.end)
                .find(|version| !has_predecessor[*version as usize]);
            let Some(first_after) = first_after else { continue };
            let rest =
                (first_after..versions.end).filter(|version| !has_predecessor[*version as usize]);
            if rest.clone().count() == 1 {
                self.add_overwrite_edges(indexed, last, first_after);
            } else {
                self.unordered_keys.push(key);
                self.add_unordered_overwrite_edges(indexed, last, rest);
            }
        }
    }

    /// Returns, for each version, its known direct successor and whether it has a known direct
    /// predecessor.
    fn direct_successors(&mut self, indexed: &IndexedHistory<'_>) -> (Vec<u32>, Vec<bool>) {
        let mut next = vec![NONE; indexed.key.len()];
        let mut has_predecessor = vec![false; indexed.key.len()];
        for key in 0..indexed.key_count() {
            let first = indexed.first[key as usize];
            for version in first + 1..first + indexed.known[key as usize] {
                next[version as usize - 1] = version;
                has_predecessor[version as usize] = true;
            }
        }
        if !self.layout.snapshot_sees_overwritten_writes() {
            return (next, has_predecessor);
        }
        // If a transaction reads a version and then writes the same key, its write directly follows
        // that version.
        let mut own = vec![(NONE, NONE); indexed.known.len()];
        for txn in 0..indexed.txn_count() as u32 {
            for version in indexed.writes.row(txn) {
                own[indexed.key[*version as usize] as usize] = (txn, *version);
            }
            for old in indexed.reads.row(txn) {
                let (writer, new) = own[indexed.key[*old as usize] as usize];
                let following = next[*old as usize];
                if writer != txn || following == new {
                    continue;
                }
                if following == NONE && !has_predecessor[new as usize] {
                    next[*old as usize] = new;
                    has_predecessor[new as usize] = true;
                } else if following != NONE && self.lost_update.is_none() {
                    let other = indexed.writer[following as usize];
                    let reads_too = indexed.reads.row(other).contains(old);
                    self.lost_update =
                        reads_too.then_some(LostUpdate { version: *old, txns: [other, txn] });
                }
            }
        }
        (next, has_predecessor)
    }

    /// Adds the write-write and read-write edges implied by version `new` directly overwriting
    /// version `old`.
    fn add_overwrite_edges(&mut self, indexed: &IndexedHistory<'_>, old: u32, new: u32) {
        let (earlier, later) = (indexed.writer[old as usize], indexed.writer[new as usize]);
        if earlier != NONE && earlier != later {
            let (from, to) = self.layout.write_write_edge(earlier, later);
            self.push(
                from,
                to,
                EdgeReason::Overwrite { old, new, proof: VersionOrderEvidence::Observed },
            );
        }
        for reader in indexed.readers.row(old) {
            if *reader != later {
                let why = EdgeReason::AntiDependency { old, new };
                self.push(
                    self.layout.snapshot_event(*reader),
                    self.layout.commit_event(later),
                    why,
                );
            }
        }
    }

    /// Adds the write-write and read-write edges for the versions `rest`, which all follow version
    /// `old` in an unknown order. The edges pass through two auxiliary nodes, to avoid an edge for
    /// each pair of reader and writer.
    fn add_unordered_overwrite_edges(
        &mut self,
        indexed: &IndexedHistory<'_>,
        old: u32,
        rest: impl Iterator<Item = u32> + Clone,
    ) {
        let earlier = indexed.writer[old as usize];
        let readers = indexed.readers.row(old);
        if earlier != NONE {
            let hub = self.add_auxiliary_node();
            self.push(
                self.layout.commit_event(earlier),
                hub,
                EdgeReason::Overwrite { old, new: NONE, proof: VersionOrderEvidence::Observed },
            );
            for new in rest.clone() {
                let (_, to) = self.layout.write_write_edge(earlier, indexed.writer[new as usize]);
                self.push(
                    hub,
                    to,
                    EdgeReason::Overwrite { old, new, proof: VersionOrderEvidence::Observed },
                );
            }
        }
        if !readers.is_empty() {
            let hub = self.add_auxiliary_node();
            let why = |new| EdgeReason::AntiDependency { old, new };
            for reader in readers {
                self.push(self.layout.snapshot_event(*reader), hub, why(NONE));
            }
            for new in rest {
                self.push(hub, self.layout.commit_event(indexed.writer[new as usize]), why(new));
            }
        }
    }
}
