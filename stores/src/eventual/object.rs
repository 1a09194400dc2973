//! The state of a key at a replica, and its merge function.
//!
//! An object is the product of three join-semilattices (Shapiro et al., "Conflict-Free Replicated
//! Data Types", SSS 2011), so states can be merged in any order and any number of times:
//!
//! - a register with *dotted version vectors*: each version has a dot, which identifies the update
//!   that created it, and the object has one version vector of all updates that it includes. A
//!   version is thus overwritten if and only if the writer had seen it, and there is no false
//!   concurrency (Preguiça et al., "Dotted Version Vectors: Logical Clocks for Optimistic
//!   Replication", 2010; Almeida et al., "Scalable and Accurate Causality Tracking for Eventually
//!   Consistent Stores", DAIS 2014);
//! - a grow-only set;
//! - a PN-counter, the sum of each node's increments and decrements.
//!
//! Dots are numbered per node rather than per key, so a key that is rewritten after garbage
//! collection gets new dots.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::mutants::Bug;
use super::settings::Conflicts;
use crate::clock::dotted::{Dot, Dotted};
use crate::clock::hybrid::Stamp;
use crate::kv::Output;
use crate::kv::context::Context;
use crate::kv::value::Value;
use crate::replica::NodeId;

/// One version of a register; a null value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Version {
    /// Unique ID (dot) of the update that created this version.
    pub dot: Dot,
    /// Timestamp from the hybrid logical clock of the writing node.
    pub at: Stamp,
    /// The value written, or null for a deletion.
    pub value: Value,
}

impl Version {
    /// Returns the sort key for last-writer-wins: the timestamp, with ties broken by node.
    pub(super) fn last_writer_key(&self) -> (Stamp, NodeId) {
        (self.at, self.dot.node)
    }
}

/// One node's contribution to a PN-counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tally {
    /// Sum of the node's increments.
    pub added: u64,
    /// Sum of the node's decrements.
    pub taken: u64,
}

/// The settings that determine how two states of a key are merged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    /// The conflict resolution policy for concurrent writes.
    pub conflicts: Conflicts,
    /// The planted bug to enable, if any.
    pub bug: Option<Bug>,
}

/// The existing versions that a write overwrites, in a store that keeps concurrent values as
/// siblings.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Replaced<'a> {
    /// All versions that the client has seen.
    Seen(&'a Dotted),
    /// Only the version with this update ID (dot), if any.
    Only(Option<Dot>),
}

/// The state of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Object {
    /// Version vector: all updates that this state includes.
    pub seen: Dotted,
    /// The register's current versions, sorted by update ID. There are several (siblings) after
    /// concurrent writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<Version>,
    /// The elements of the grow-only set.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub elements: BTreeSet<Value>,
    /// Each node's contribution to the counter.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tallies: BTreeMap<NodeId, Tally>,
}

impl Object {
    /// Merges another state of the same key: the result is the least upper bound of both.
    pub(crate) fn merge(&mut self, other: &Object, rule: Rule) {
        match rule.conflicts {
            Conflicts::LastWriter => self.merge_last_writer_wins(other, rule),
            Conflicts::Siblings => self.merge_siblings(other, rule),
        }
        self.merge_sets(other, rule);
        self.merge_counters(other, rule);
        self.seen.merge(&other.seen);
    }

    fn merge_last_writer_wins(&mut self, other: &Object, rule: Rule) {
        let Some(theirs) = other.versions.first() else { return };
        let own = self.versions.first();
        let wins = own.is_none_or(|own| theirs.last_writer_key() > own.last_writer_key());
        planted!(rule, TiesByArrival => let wins = own.is_none_or(|own| theirs.at > own.at));
        if wins {
            self.versions = vec![theirs.clone()];
        }
    }

    /// Merges the concurrent versions of two states. A version is dropped if the other state has
    /// seen it but does not hold it, because it was overwritten there.
    fn merge_siblings(&mut self, other: &Object, rule: Rule) {
        let has =
            |object: &Object, dot: Dot| object.versions.iter().any(|existing| existing.dot == dot);
        let mut versions: Vec<Version> = Vec::new();
        for (one, another) in [(&*self, other), (other, &*self)] {
            let kept = one
                .versions
                .iter()
                .filter(|version| has(another, version.dot) || !another.seen.contains(version.dot));
            versions.extend(kept.cloned());
        }
        versions.sort_by_key(|version| version.dot);
        versions.dedup_by_key(|version| version.dot);
        self.versions = versions;
        planted!(rule, SiblingDropped
            => self.versions = self.latest().into_iter().cloned().collect());
    }

    fn merge_sets(&mut self, other: &Object, rule: Rule) {
        planted!(rule, LargerSetWins => {
            if (other.elements.len(), &other.elements) > (self.elements.len(), &self.elements) {
                self.elements.clone_from(&other.elements);
            }
            return;
        });
        self.elements.extend(other.elements.iter().cloned());
    }

    fn merge_counters(&mut self, other: &Object, rule: Rule) {
        planted!(rule, LargerSumWins => {
            if other.sum() > self.sum() {
                self.tallies.clone_from(&other.tallies);
            }
            return;
        });
        for (node, theirs) in &other.tallies {
            let own = self.tallies.entry(*node).or_default();
            own.added = own.added.max(theirs.added);
            own.taken = own.taken.max(theirs.taken);
        }
    }

    /// Applies a local write to the register, superseding the versions in `replaced`.
    pub(crate) fn write(&mut self, version: Version, replaced: Replaced<'_>, rule: Rule) {
        let dot = version.dot;
        self.remove_replaced(&version, replaced, rule);
        if rule.conflicts == Conflicts::Siblings || self.versions.is_empty() {
            self.versions.push(version);
            self.versions.sort_by_key(|version| version.dot);
        }
        self.seen.learn(dot);
        planted!(rule, VectorPruned => self.seen.keep_top_nodes(3));
    }

    /// Removes the versions that a write of `version` supersedes.
    fn remove_replaced(&mut self, version: &Version, replaced: Replaced<'_>, rule: Rule) {
        planted!(rule, NothingReplaced => return);
        match (rule.conflicts, replaced) {
            (Conflicts::Siblings, Replaced::Seen(seen)) => {
                planted!(rule, NodeReplaces => self.versions.clear());
                self.versions.retain(|existing| !seen.contains(existing.dot));
                // Merging the client's context also marks as overwritten the versions that the
                // client saw on other replicas.
                self.seen.merge(seen);
            }
            (Conflicts::Siblings, Replaced::Only(dot)) => {
                self.versions.retain(|existing| Some(existing.dot) != dot);
            }
            // Under last-writer-wins, the new version normally wins, because the node's clock is
            // ahead of every timestamp that the node or its client has seen.
            (Conflicts::LastWriter, replaced) => {
                self.versions
                    .retain(|existing| existing.last_writer_key() > version.last_writer_key());
                if let Replaced::Seen(seen) = replaced {
                    self.seen.merge(seen);
                }
            }
        }
    }

    /// Returns the version with the latest timestamp. A compare-and-set compares its expected value
    /// with this version.
    pub(crate) fn latest(&self) -> Option<&Version> {
        self.versions.iter().max_by_key(|version| version.last_writer_key())
    }

    /// Returns the output of a read: the set, the counter, or the register's value or siblings.
    pub(crate) fn value(&self) -> Output {
        if !self.elements.is_empty() {
            return Output::Value(Value::list(self.elements.iter().cloned()));
        }
        if !self.tallies.is_empty() {
            return Output::Value(Value::Int(self.sum()));
        }
        let mut values: Vec<Value> = Vec::new();
        for version in &self.versions {
            if version.value != Value::Null && !values.contains(&version.value) {
                values.push(version.value.clone());
            }
        }
        match values.len() {
            0 => Output::Value(Value::Null),
            1 => Output::Value(values.remove(0)),
            _ => Output::Siblings(values),
        }
    }

    /// Returns the counter's value, clamped to the range of `i64`.
    fn sum(&self) -> i64 {
        let total: i128 = self
            .tallies
            .values()
            .map(|tally| i128::from(tally.added) - i128::from(tally.taken))
            .sum();
        i64::try_from(total).unwrap_or(if total < 0 { i64::MIN } else { i64::MAX })
    }

    /// Returns the causal context for a client that reads this state.
    pub(crate) fn context(&self) -> Context {
        let latest = self.versions.iter().map(|version| version.at).max().unwrap_or_default();
        Context { seen: self.seen.clone(), latest }
    }

    /// Returns `true` if the key is a set or a counter.
    pub(crate) fn is_set_or_counter(&self) -> bool {
        !self.elements.is_empty() || !self.tallies.is_empty()
    }

    /// Returns `true` if the state holds nothing but tombstones.
    pub(crate) fn is_tombstone(&self) -> bool {
        !self.is_set_or_counter()
            && self.versions.iter().all(|version| version.value == Value::Null)
    }

    /// Returns a hash of `key` and its state, by which replicas compare states.
    pub(crate) fn digest(&self, key: &str) -> u64 {
        let mut hasher = FnvHasher::default();
        key.hash(&mut hasher);
        self.hash(&mut hasher);
        hasher.finish()
    }
}

/// FNV-1a with the SplitMix64 finaliser for better mixing. It is unseeded, so all processes of the
/// same build compute the same hashes.
#[derive(Debug)]
pub(super) struct FnvHasher(u64);

impl Default for FnvHasher {
    fn default() -> Self {
        FnvHasher(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for FnvHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    fn finish(&self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::clock::hybrid::Clock;

    const REPLICAS: usize = 3;

    /// A generated operation on the test's replicas, which are identified by index.
    #[derive(Clone, Copy, Debug)]
    enum ReplicaOp {
        /// A client writes at the first replica after reading from the second.
        Write(usize, usize, i64),
        Add(usize, i64),
        Count(usize, i64),
        /// The first replica merges the state of the second.
        Merge(usize, usize),
    }

    fn arb_replica_op() -> impl Strategy<Value = ReplicaOp> {
        let (at, from) = (0..REPLICAS, 0..REPLICAS);
        prop_oneof![
            (at.clone(), from.clone(), 0i64..3)
                .prop_map(|(at, from, v)| ReplicaOp::Write(at, from, v)),
            (at.clone(), 0i64..5).prop_map(|(at, element)| ReplicaOp::Add(at, element)),
            (at.clone(), -3i64..3).prop_map(|(at, by)| ReplicaOp::Count(at, by)),
            (at, from).prop_map(|(at, from)| ReplicaOp::Merge(at, from)),
        ]
    }

    fn replicas_after(steps: &[ReplicaOp], rule: Rule) -> Vec<Object> {
        let mut replicas = vec![Object::default(); REPLICAS];
        let mut clocks = [Clock::default(); REPLICAS];
        let mut counts = [0; REPLICAS];
        let dot = |at: usize, counts: &mut [u64; REPLICAS]| {
            counts[at] += 1;
            Dot { node: NodeId(at as u16 + 1), count: counts[at] }
        };
        for step in steps {
            match *step {
                ReplicaOp::Write(at, from, value) => {
                    let read = replicas[from].context();
                    clocks[at].receive(Duration::ZERO, read.latest);
                    let stamp = clocks[at].tick(Duration::ZERO);
                    let dot = dot(at, &mut counts);
                    // The value 0 stands for a deletion.
                    let value = if value == 0 { Value::Null } else { Value::Int(value) };
                    let version = Version { dot, at: stamp, value };
                    replicas[at].write(version, Replaced::Seen(&read.seen), rule);
                }
                ReplicaOp::Add(at, element) => {
                    let dot = dot(at, &mut counts);
                    replicas[at].elements.insert(Value::Int(element));
                    replicas[at].seen.learn(dot);
                }
                ReplicaOp::Count(at, by) => {
                    let dot = dot(at, &mut counts);
                    let tally = replicas[at].tallies.entry(dot.node).or_default();
                    tally.added += by.max(0) as u64;
                    tally.taken += (-by).max(0) as u64;
                    replicas[at].seen.learn(dot);
                }
                ReplicaOp::Merge(at, from) => {
                    let theirs = replicas[from].clone();
                    clocks[at].receive(Duration::ZERO, theirs.context().latest);
                    replicas[at].merge(&theirs, rule);
                }
            }
        }
        replicas
    }

    proptest! {
        /// Merging is commutative, associative and idempotent.
        #[test]
        fn merging_is_a_least_upper_bound(steps in vec(arb_replica_op(), 0..40), siblings in any::<bool>()) {
            let conflicts = if siblings { Conflicts::Siblings } else { Conflicts::LastWriter };
            let rule = Rule { conflicts, bug: None };
            let states = replicas_after(&steps, rule);
            let merged = |order: &[usize]| {
                let mut all = Object::default();
                order.iter().for_each(|number| all.merge(&states[*number], rule));
                all
            };
            let all = merged(&[0, 1, 2]);
            prop_assert_eq!(&all, &merged(&[2, 1, 0]));
            prop_assert_eq!(&all, &merged(&[1, 2, 1, 0, 0, 1]));
            let mut pair = states[1].clone();
            pair.merge(&states[2], rule);
            let mut nested = states[0].clone();
            nested.merge(&pair, rule);
            prop_assert_eq!(&all, &nested);
            for state in &states {
                let mut again = all.clone();
                again.merge(state, rule);
                prop_assert_eq!(&again, &all);
                prop_assert!(all.seen.covers(&state.seen));
            }
            prop_assert_eq!(all.digest("x"), nested.digest("x"));
            let json = serde_json::to_string(&all).expect("JSON");
            prop_assert_eq!(serde_json::from_str::<Object>(&json).expect("an object"), all);
        }
    }
}
