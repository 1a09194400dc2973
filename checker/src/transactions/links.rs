//! The dependency graph of a history at one level: the edges that its facts prove.
//!
//! A transaction has a snapshot event and a commit event; under serializability they are a single
//! event. Serializability, snapshot isolation and prefix consistency then differ only in which
//! events the dependencies connect (following Cerone, Bernardi and Gotsman, CONCUR 2015). Each
//! level holds exactly when its graph is acyclic.

use super::facts::{Facts, NONE};
use super::history::NEVER;
use super::table::Table;
use super::timing::{self, Interval};
use super::{Isolation, Level, Order};

/// Maps transactions to their events (graph nodes) at one level.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventLayout {
    pub(super) level: Level,
    /// Number of transactions. Their events are the first nodes of the graph.
    txns: u32,
    is_split: bool,
}

impl EventLayout {
    pub(super) fn new(level: Level, txns: usize) -> Self {
        let is_split =
            matches!(level.isolation, Isolation::PrefixConsistency | Isolation::SnapshotIsolation);
        EventLayout { level, txns: txns as u32, is_split }
    }

    /// Returns whether snapshot and commit are separate events.
    pub(super) fn is_split(self) -> bool {
        self.is_split
    }

    /// Returns whether a transaction's snapshot must include the writes that it overwrites.
    pub(super) fn sees_overwritten(self) -> bool {
        self.level.isolation != Isolation::PrefixConsistency
    }

    /// Returns the snapshot event of `txn`, at which it reads.
    #[inline]
    pub(super) fn begin(self, txn: u32) -> u32 {
        if self.is_split { 2 * txn } else { txn }
    }

    /// Returns the commit event of `txn`, at which it writes.
    #[inline]
    pub(super) fn end(self, txn: u32) -> u32 {
        if self.is_split { 2 * txn + 1 } else { txn }
    }

    /// Returns the number of transaction events. Nodes with higher numbers are auxiliary.
    pub(super) fn events(self) -> u32 {
        if self.is_split { 2 * self.txns } else { self.txns }
    }

    /// Returns the transaction that `node` belongs to, or `None` for an auxiliary node.
    pub(super) fn txn(self, node: u32) -> Option<u32> {
        (node < self.events()).then_some(if self.is_split { node / 2 } else { node })
    }

    /// Returns whether `node` is a commit event.
    pub(super) fn is_end(self, node: u32) -> bool {
        !self.is_split || node % 2 == 1
    }

    /// Returns the two events that a write-write dependency from `earlier` to `later` connects.
    pub(super) fn overwrite(self, earlier: u32, later: u32) -> (u32, u32) {
        let seen = self.sees_overwritten();
        (self.end(earlier), if seen { self.begin(later) } else { self.end(later) })
    }
}

/// The reason why one event precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EdgeReason {
    /// A transaction's snapshot precedes its commit.
    Within,
    /// Write-read dependency: the later transaction read this version, which the earlier one wrote.
    Read(u32),
    /// Write-write dependency: the later transaction overwrote the earlier one's version.
    Overwrite { old: u32, new: u32, proof: Proof },
    /// Read-write dependency: the earlier transaction read a version that the later one overwrote.
    AntiDependency { old: u32, new: u32 },
    /// Session order.
    Session,
    /// The earlier transaction completed before the later one was invoked.
    RealTime,
}

/// The evidence that one version precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// A read shows the order, or the two writers are already ordered.
    Seen,
    /// The older version was visible to this transaction, which read the newer one.
    Reader(u32),
    /// The opposite order leads to a contradiction.
    Contradiction,
}

/// The dependency graph over events. Reasons are stored only when an explanation is needed.
#[derive(Clone, Debug)]
pub(super) struct DependencyGraph {
    pub(super) layout: EventLayout,
    pub(super) nodes: u32,
    pub(super) edges: Vec<(u32, u32)>,
    /// Number of leading edges that follow directly from the facts. Each later edge was inferred
    /// from earlier ones.
    pub(super) certain: usize,
    pub(super) reasons: Option<Vec<EdgeReason>>,
    /// The keys whose version order is not fully known.
    pub(super) unordered_keys: Vec<u32>,
    /// A version that two transactions both read and overwrote, if any.
    pub(super) lost_update: Option<LostUpdate>,
}

/// Two transactions that read the same version and both wrote its key.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostUpdate {
    pub(super) version: u32,
    pub(super) txns: [u32; 2],
}

impl DependencyGraph {
    /// Builds the graph for `level`. If `explains`, also records the reason for each edge.
    pub(super) fn new(facts: &Facts<'_>, level: Level, explains: bool) -> Self {
        let layout = EventLayout::new(level, facts.nodes());
        let mut links = DependencyGraph {
            layout,
            nodes: layout.events(),
            edges: Vec::with_capacity(facts.reads.len() * 3 + facts.nodes() * 4),
            certain: 0,
            reasons: explains.then(Vec::new),
            unordered_keys: Vec::new(),
            lost_update: None,
        };
        if layout.is_split() {
            for txn in 0..facts.nodes() as u32 {
                links.push(layout.begin(txn), layout.end(txn), EdgeReason::Within);
            }
        }
        if level.isolation == Isolation::ReadUncommitted {
            links.add_write_dependencies(facts);
            links.add_order_edges(facts);
            links.certain = links.edges.len();
            return links;
        }
        for reader in 0..facts.nodes() as u32 {
            for version in facts.reads.row(reader) {
                let writer = facts.writer[*version as usize];
                if writer != NONE && writer != reader {
                    links.push(
                        layout.end(writer),
                        layout.begin(reader),
                        EdgeReason::Read(*version),
                    );
                }
            }
        }
        if level.isolation <= Isolation::Causal {
            links.add_write_dependencies(facts);
        } else {
            links.add_version_order(facts);
        }
        links.add_order_edges(facts);
        links.certain = links.edges.len();
        links
    }

    /// Returns the events, sorted by the invocation of their transactions.
    pub(super) fn by_call(&self, facts: &Facts<'_>) -> Vec<u32> {
        let mut events: Vec<u32> = (0..self.layout.events()).collect();
        events.sort_by_key(|event| self.layout.txn(*event).map(|txn| facts.call(txn)));
        events
    }

    pub(super) fn push(&mut self, from: u32, to: u32, why: EdgeReason) {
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
    pub(super) fn add_order_edges(&mut self, facts: &Facts<'_>) {
        if self.layout.level.order >= Order::Session {
            let mut last = vec![NONE; facts.history.txns.len()];
            for txn in 0..facts.nodes() as u32 {
                let last = &mut last[facts.session(txn) as usize];
                let before = *last;
                // An indeterminate transaction may take effect after the later ones of its session.
                if facts.ret(txn) != NEVER {
                    *last = txn;
                }
                let is_timed = self.layout.level.order == Order::RealTime;
                if before != NONE && !(is_timed && facts.ret(before) < facts.call(txn)) {
                    self.push(self.layout.end(before), self.layout.begin(txn), EdgeReason::Session);
                }
            }
        }
        if self.layout.level.order == Order::RealTime {
            self.real_time(&timing::recorded(facts));
        }
    }

    /// Orders each transaction before those whose interval starts after its own ends. To avoid an
    /// edge for each pair, this adds one auxiliary node per invocation that follows a completion.
    pub(super) fn real_time(&mut self, intervals: &[Interval]) {
        let calls = (0..).zip(intervals).map(|(txn, it)| (it.call, (txn, false)));
        let rets = (0..).zip(intervals).map(|(txn, it)| (it.ret, (txn, true)));
        // At equal times, invocations come first, so intervals that share an endpoint are
        // concurrent.
        let events = calls.chain(rets.filter(|(ret, _)| *ret != NEVER));
        let times = events.clone().map(|(time, _)| time + 1).max().unwrap_or(0);
        let events: Table<(u32, bool)> = Table::new(times as usize, events);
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
                    self.push(self.layout.end(txn), next, EdgeReason::RealTime);
                }
                moment = next;
            }
            if moment != NONE {
                self.push(moment, self.layout.begin(txn), EdgeReason::RealTime);
            }
        }
    }

    /// Adds the known write-write dependencies, without the anti-dependencies that they imply.
    fn add_write_dependencies(&mut self, facts: &Facts<'_>) {
        for key in 0..facts.keys() {
            let versions = facts.versions(key);
            let last = versions.start + facts.known[key as usize] - 1;
            for new in versions.start + 2..versions.end {
                let old = last.min(new - 1);
                if old > versions.start {
                    let (from, to) = (facts.writer[old as usize], facts.writer[new as usize]);
                    self.push(from, to, EdgeReason::Overwrite { old, new, proof: Proof::Seen });
                }
            }
        }
    }

    /// Adds the write-write dependencies and anti-dependencies that the known version order
    /// implies.
    fn add_version_order(&mut self, facts: &Facts<'_>) {
        let (next, has_predecessor) = self.successors(facts);
        for key in 0..facts.keys() {
            let versions = facts.versions(key);
            let mut last = versions.start;
            while next[last as usize] != NONE {
                last = next[last as usize];
            }
            for version in versions.clone() {
                if next[version as usize] != NONE {
                    self.add_successor(facts, version, next[version as usize]);
                }
            }
            let first_after = (versions.start + 1..versions.end)
                .find(|version| !has_predecessor[*version as usize]);
            let Some(first_after) = first_after else { continue };
            let rest =
                (first_after..versions.end).filter(|version| !has_predecessor[*version as usize]);
            if rest.clone().count() == 1 {
                self.add_successor(facts, last, first_after);
            } else {
                self.unordered_keys.push(key);
                self.add_unordered_successors(facts, last, rest);
            }
        }
    }

    /// Returns, for each version, its known direct successor and whether it has a known direct
    /// predecessor.
    fn successors(&mut self, facts: &Facts<'_>) -> (Vec<u32>, Vec<bool>) {
        let mut next = vec![NONE; facts.key.len()];
        let mut has_predecessor = vec![false; facts.key.len()];
        for key in 0..facts.keys() {
            let first = facts.first[key as usize];
            for version in first + 1..first + facts.known[key as usize] {
                next[version as usize - 1] = version;
                has_predecessor[version as usize] = true;
            }
        }
        if !self.layout.sees_overwritten() {
            return (next, has_predecessor);
        }
        // A transaction that reads a version and writes the key overwrites exactly that version.
        let mut own = vec![(NONE, NONE); facts.known.len()];
        for txn in 0..facts.nodes() as u32 {
            for version in facts.writes.row(txn) {
                own[facts.key[*version as usize] as usize] = (txn, *version);
            }
            for old in facts.reads.row(txn) {
                let (writer, new) = own[facts.key[*old as usize] as usize];
                let following = next[*old as usize];
                if writer != txn || following == new {
                    continue;
                }
                if following == NONE && !has_predecessor[new as usize] {
                    next[*old as usize] = new;
                    has_predecessor[new as usize] = true;
                } else if following != NONE && self.lost_update.is_none() {
                    let other = facts.writer[following as usize];
                    let reads_too = facts.reads.row(other).contains(old);
                    self.lost_update =
                        reads_too.then_some(LostUpdate { version: *old, txns: [other, txn] });
                }
            }
        }
        (next, has_predecessor)
    }

    /// Adds the edges for a version `new` that directly follows `old`.
    fn add_successor(&mut self, facts: &Facts<'_>, old: u32, new: u32) {
        let (earlier, later) = (facts.writer[old as usize], facts.writer[new as usize]);
        if earlier != NONE && earlier != later {
            let (from, to) = self.layout.overwrite(earlier, later);
            self.push(from, to, EdgeReason::Overwrite { old, new, proof: Proof::Seen });
        }
        for reader in facts.readers.row(old) {
            if *reader != later {
                let why = EdgeReason::AntiDependency { old, new };
                self.push(self.layout.begin(*reader), self.layout.end(later), why);
            }
        }
    }

    /// Adds the edges for the versions `rest`, which follow `old` in an unknown order. Two
    /// auxiliary nodes avoid an edge for each pair of reader and writer.
    fn add_unordered_successors(
        &mut self,
        facts: &Facts<'_>,
        old: u32,
        rest: impl Iterator<Item = u32> + Clone,
    ) {
        let earlier = facts.writer[old as usize];
        let readers = facts.readers.row(old);
        if earlier != NONE {
            let hub = self.add_auxiliary_node();
            self.push(
                self.layout.end(earlier),
                hub,
                EdgeReason::Overwrite { old, new: NONE, proof: Proof::Seen },
            );
            for new in rest.clone() {
                let (_, to) = self.layout.overwrite(earlier, facts.writer[new as usize]);
                self.push(hub, to, EdgeReason::Overwrite { old, new, proof: Proof::Seen });
            }
        }
        if !readers.is_empty() {
            let hub = self.add_auxiliary_node();
            let why = |new| EdgeReason::AntiDependency { old, new };
            for reader in readers {
                self.push(self.layout.begin(*reader), hub, why(NONE));
            }
            for new in rest {
                self.push(hub, self.layout.end(facts.writer[new as usize]), why(new));
            }
        }
    }
}
