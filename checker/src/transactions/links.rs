//! What must happen before what, at one level: the edges that a history's facts prove.
//!
//! A transaction takes its snapshot and commits; serializability lets both be one event. Then
//! serializability, snapshot isolation and prefix consistency differ only in which events the
//! dependencies connect (after Cerone, Bernardi and Gotsman, CONCUR 2015), and each is satisfied
//! exactly when nothing precedes itself.

use super::facts::{Facts, NONE};
use super::history::NEVER;
use super::table::Table;
use super::timing::{self, Interval};
use super::{Isolation, Level, Order};

/// Which events of transactions there are, and which of them dependencies connect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    pub(super) level: Level,
    /// How many transactions there are; their events are the first nodes.
    txns: u32,
    is_split: bool,
}

impl Frame {
    pub(super) fn new(level: Level, txns: usize) -> Self {
        let is_split =
            matches!(level.isolation, Isolation::PrefixConsistency | Isolation::SnapshotIsolation);
        Frame { level, txns: txns as u32, is_split }
    }

    /// Whether snapshot and commit are two events.
    pub(super) fn is_split(self) -> bool {
        self.is_split
    }

    /// Whether a transaction that overwrites another must have seen it.
    pub(super) fn sees_overwritten(self) -> bool {
        self.level.isolation != Isolation::PrefixConsistency
    }

    /// The event at which a transaction reads.
    #[inline]
    pub(super) fn begin(self, txn: u32) -> u32 {
        if self.is_split { 2 * txn } else { txn }
    }

    /// The event at which it writes.
    #[inline]
    pub(super) fn end(self, txn: u32) -> u32 {
        if self.is_split { 2 * txn + 1 } else { txn }
    }

    /// How many events transactions have; nodes above are helpers.
    pub(super) fn events(self) -> u32 {
        if self.is_split { 2 * self.txns } else { self.txns }
    }

    /// The transaction of an event.
    pub(super) fn txn(self, node: u32) -> Option<u32> {
        (node < self.events()).then_some(if self.is_split { node / 2 } else { node })
    }

    /// Whether an event is a commit.
    pub(super) fn is_end(self, node: u32) -> bool {
        !self.is_split || node % 2 == 1
    }

    /// The two events that a write dependency connects.
    pub(super) fn overwrite(self, earlier: u32, later: u32) -> (u32, u32) {
        let seen = self.sees_overwritten();
        (self.end(earlier), if seen { self.begin(later) } else { self.end(later) })
    }
}

/// Why an event precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Why {
    /// A transaction's snapshot comes before its commit.
    Within,
    /// The later transaction read this version, which the earlier one wrote.
    Read(u32),
    /// The later transaction overwrote the earlier one's version, which is proved in this way.
    Overwrite { old: u32, new: u32, proof: Proof },
    /// The earlier transaction read a version that the later one overwrote.
    Miss { old: u32, new: u32 },
    /// One session.
    Session,
    /// The earlier transaction returned before the later one was called.
    RealTime,
}

/// Why one version came before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// Some read shows it.
    Seen,
    /// This transaction saw the older one, or could have, and yet read the newer.
    Reader(u32),
    /// The other order leads to a contradiction.
    Contradiction,
}

/// Edges between events, with reasons only where they are asked for.
#[derive(Clone, Debug)]
pub(super) struct Links {
    pub(super) frame: Frame,
    pub(super) nodes: u32,
    pub(super) edges: Vec<(u32, u32)>,
    /// How many of them the facts show; those after them were inferred, each from some before it.
    pub(super) certain: usize,
    pub(super) reasons: Option<Vec<Why>>,
    /// The keys whose versions are in no known order.
    pub(super) open: Vec<u32>,
    /// A version that two transactions read and overwrote.
    pub(super) lost_update: Option<LostUpdate>,
}

/// Two transactions that read one version and both wrote the key.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostUpdate {
    pub(super) version: u32,
    pub(super) txns: [u32; 2],
}

impl Links {
    /// The edges at one level.
    pub(super) fn new(facts: &Facts<'_>, level: Level, explains: bool) -> Self {
        let frame = Frame::new(level, facts.nodes());
        let mut links = Links {
            frame,
            nodes: frame.events(),
            edges: Vec::with_capacity(facts.reads.len() * 3 + facts.nodes() * 4),
            certain: 0,
            reasons: explains.then(Vec::new),
            open: Vec::new(),
            lost_update: None,
        };
        if frame.is_split() {
            for txn in 0..facts.nodes() as u32 {
                links.push(frame.begin(txn), frame.end(txn), Why::Within);
            }
        }
        if level.isolation == Isolation::ReadUncommitted {
            links.overwrites(facts);
            links.order(facts);
            links.certain = links.edges.len();
            return links;
        }
        for reader in 0..facts.nodes() as u32 {
            for version in facts.reads.row(reader) {
                let writer = facts.writer[*version as usize];
                if writer != NONE && writer != reader {
                    links.push(frame.end(writer), frame.begin(reader), Why::Read(*version));
                }
            }
        }
        if level.isolation <= Isolation::Causal {
            links.overwrites(facts);
        } else {
            links.versions(facts);
        }
        links.order(facts);
        links.certain = links.edges.len();
        links
    }

    /// Returns the events in the order in which their transactions were called.
    pub(super) fn by_call(&self, facts: &Facts<'_>) -> Vec<u32> {
        let mut events: Vec<u32> = (0..self.frame.events()).collect();
        events.sort_by_key(|event| self.frame.txn(*event).map(|txn| facts.call(txn)));
        events
    }

    pub(super) fn push(&mut self, from: u32, to: u32, why: Why) {
        self.edges.push((from, to));
        if let Some(reasons) = &mut self.reasons {
            reasons.push(why);
        }
    }

    fn helper(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Session and real-time order.
    pub(super) fn order(&mut self, facts: &Facts<'_>) {
        if self.frame.level.order >= Order::Session {
            let mut last = vec![NONE; facts.history.txns.len()];
            for txn in 0..facts.nodes() as u32 {
                let last = &mut last[facts.session(txn) as usize];
                let before = *last;
                // What was never answered may take effect after all that follows.
                if facts.ret(txn) != NEVER {
                    *last = txn;
                }
                let is_timed = self.frame.level.order == Order::RealTime;
                if before != NONE && !(is_timed && facts.ret(before) < facts.call(txn)) {
                    self.push(self.frame.end(before), self.frame.begin(txn), Why::Session);
                }
            }
        }
        if self.frame.level.order == Order::RealTime {
            self.real_time(&timing::recorded(facts));
        }
    }

    /// Puts each transaction before those whose interval begins after its own has ended. This costs one node for
    /// each moment at which something was called after others had returned, and no edge for each pair.
    pub(super) fn real_time(&mut self, intervals: &[Interval]) {
        let calls = (0..).zip(intervals).map(|(txn, it)| (it.call, (txn, false)));
        let rets = (0..).zip(intervals).map(|(txn, it)| (it.ret, (txn, true)));
        // At equal times calls come first, so that what touches is concurrent.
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
                let next = self.helper();
                if moment != NONE {
                    self.push(moment, next, Why::RealTime);
                }
                for txn in returned.drain(..) {
                    self.push(self.frame.end(txn), next, Why::RealTime);
                }
                moment = next;
            }
            if moment != NONE {
                self.push(moment, self.frame.begin(txn), Why::RealTime);
            }
        }
    }

    /// Which writes are known to follow others, without what follows for reads.
    fn overwrites(&mut self, facts: &Facts<'_>) {
        for key in 0..facts.keys() {
            let versions = facts.versions(key);
            let last = versions.start + facts.known[key as usize] - 1;
            for new in versions.start + 2..versions.end {
                let old = last.min(new - 1);
                if old > versions.start {
                    let (from, to) = (facts.writer[old as usize], facts.writer[new as usize]);
                    self.push(from, to, Why::Overwrite { old, new, proof: Proof::Seen });
                }
            }
        }
    }

    /// What is known of the order of versions.
    fn versions(&mut self, facts: &Facts<'_>) {
        let (next, has_before) = self.successors(facts);
        for key in 0..facts.keys() {
            let versions = facts.versions(key);
            let mut last = versions.start;
            while next[last as usize] != NONE {
                last = next[last as usize];
            }
            for version in versions.clone() {
                if next[version as usize] != NONE {
                    self.follow(facts, version, next[version as usize]);
                }
            }
            let first_after =
                (versions.start + 1..versions.end).find(|version| !has_before[*version as usize]);
            let Some(first_after) = first_after else { continue };
            let rest = (first_after..versions.end).filter(|version| !has_before[*version as usize]);
            if rest.clone().count() == 1 {
                self.follow(facts, last, first_after);
            } else {
                self.open.push(key);
                self.fan(facts, last, rest);
            }
        }
    }

    /// For each version the one that surely follows it directly.
    fn successors(&mut self, facts: &Facts<'_>) -> (Vec<u32>, Vec<bool>) {
        let mut next = vec![NONE; facts.key.len()];
        let mut has_before = vec![false; facts.key.len()];
        for key in 0..facts.keys() {
            let first = facts.first[key as usize];
            for version in first + 1..first + facts.known[key as usize] {
                next[version as usize - 1] = version;
                has_before[version as usize] = true;
            }
        }
        if !self.frame.sees_overwritten() {
            return (next, has_before);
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
                if following == NONE && !has_before[new as usize] {
                    next[*old as usize] = new;
                    has_before[new as usize] = true;
                } else if following != NONE && self.lost_update.is_none() {
                    let other = facts.writer[following as usize];
                    let reads_too = facts.reads.row(other).contains(old);
                    self.lost_update =
                        reads_too.then_some(LostUpdate { version: *old, txns: [other, txn] });
                }
            }
        }
        (next, has_before)
    }

    /// A version that directly follows another.
    fn follow(&mut self, facts: &Facts<'_>, old: u32, new: u32) {
        let (earlier, later) = (facts.writer[old as usize], facts.writer[new as usize]);
        if earlier != NONE && earlier != later {
            let (from, to) = self.frame.overwrite(earlier, later);
            self.push(from, to, Why::Overwrite { old, new, proof: Proof::Seen });
        }
        for reader in facts.readers.row(old) {
            if *reader != later {
                let why = Why::Miss { old, new };
                self.push(self.frame.begin(*reader), self.frame.end(later), why);
            }
        }
    }

    /// Versions that follow another in an unknown order: by two helpers, so that there need be no
    /// edge for each pair of a reader and a writer.
    fn fan(&mut self, facts: &Facts<'_>, old: u32, rest: impl Iterator<Item = u32> + Clone) {
        let earlier = facts.writer[old as usize];
        let readers = facts.readers.row(old);
        if earlier != NONE {
            let hub = self.helper();
            self.push(
                self.frame.end(earlier),
                hub,
                Why::Overwrite { old, new: NONE, proof: Proof::Seen },
            );
            for new in rest.clone() {
                let (_, to) = self.frame.overwrite(earlier, facts.writer[new as usize]);
                self.push(hub, to, Why::Overwrite { old, new, proof: Proof::Seen });
            }
        }
        if !readers.is_empty() {
            let hub = self.helper();
            let why = |new| Why::Miss { old, new };
            for reader in readers {
                self.push(self.frame.begin(*reader), hub, why(NONE));
            }
            for new in rest {
                self.push(hub, self.frame.end(facts.writer[new as usize]), why(new));
            }
        }
    }
}
