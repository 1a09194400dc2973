//! Invariants of the eventual store, which must hold in every reachable state, whether or not
//! clients notice.
//!
//! - A dot (an update's ID) always identifies the same key, timestamp and value on every replica,
//!   and a state's version vector covers all of its versions (Almeida et al. 2014). Reported as
//!   `dots name changes`.
//! - A state is durable before a node acknowledges it to a peer, because the write quorum counts
//!   the replicas that have stored the write (Dynamo, §4.5). Reported as `told from the disk`.
//! - Only keys without a value are garbage-collected. Reported as `only tombstones go`.

use std::collections::BTreeMap;

use crate::clock::dotted::{Dot, Dotted};
use crate::clock::hybrid::Stamp;
use crate::eventual::events::Note;
use crate::eventual::message::{Body, Message};
use crate::eventual::object::Object;
use crate::eventual::settings::{Conflicts, Settings};
use crate::eventual::{Eventual, Record, slot};
use crate::kv::Key;
use crate::kv::value::Value;
use crate::replica::NodeId;
use crate::witness::promise::Promise;
use crate::witness::promise::Records;
use crate::witness::{InvariantChecker, InvariantViolation};

/// The invariant checker for the eventual store.
#[derive(Clone, Debug)]
pub(crate) struct EventualInvariants {
    settings: Settings,
    /// The key, timestamp and value of each update, by dot. An update is recorded when it is first
    /// seen on a replica other than the one that created it.
    changes: BTreeMap<Dot, (Key, Stamp, Value)>,
    /// Version vector of the tombstones that each node has garbage-collected, by key.
    collected: BTreeMap<(NodeId, Key), Dotted>,
    /// The digests of each node's Merkle leaves at its last check.
    checked_leaves: BTreeMap<NodeId, Vec<u64>>,
    coverage: CoverageCounters,
}

/// Counts of rare situations that occurred, which show how much of the protocol a run exercised.
#[derive(Clone, Debug, Default)]
struct CoverageCounters {
    siblings: u64,
    too_old: u64,
    timed_out: u64,
    repaired: u64,
    handed_off: u64,
    differences: u64,
    collected: u64,
    acknowledged: u64,
}

impl EventualInvariants {
    /// Creates a checker for a store with these settings.
    pub(crate) fn new(settings: Settings) -> Self {
        EventualInvariants {
            settings,
            changes: BTreeMap::new(),
            collected: BTreeMap::new(),
            checked_leaves: BTreeMap::new(),
            coverage: CoverageCounters::default(),
        }
    }

    /// Checks the keys of a node under the leaves that have changed since its last check, or under
    /// all leaves if `whole` is set.
    fn check_node(
        &mut self,
        node: NodeId,
        core: &Eventual,
        whole: bool,
    ) -> Result<(), InvariantViolation> {
        let digests = core.leaf_digests();
        let checked = self.checked_leaves.remove(&node).filter(|_| !whole).unwrap_or_default();
        let changed = (0..digests.len()).filter(|leaf| checked.get(*leaf) != digests.get(*leaf));
        self.check_objects(node, changed.flat_map(|leaf| core.objects_in_leaf(leaf)))?;
        self.checked_leaves.insert(node, digests.to_vec());
        Ok(())
    }

    fn check_objects<'a>(
        &mut self,
        node: NodeId,
        objects: impl Iterator<Item = (&'a Key, &'a Object)>,
    ) -> Result<(), InvariantViolation> {
        let violation = |what: String| Err(InvariantViolation::new("dots name changes", what));
        for (key, object) in objects {
            let versions = &object.versions;
            if self.settings.conflicts == Conflicts::LastWriter && versions.len() > 1 {
                return violation(format!(
                    "{node} keeps {} versions of {key} under last-writer-wins",
                    versions.len()
                ));
            }
            for version in versions {
                let dot = version.dot;
                if !object.seen.contains(dot) {
                    return violation(format!(
                        "{node} has update {} of {} in {key}, but its version vector does not cover that",
                        dot.count, dot.node
                    ));
                }
                // Skip the node that created the update: it may lose the update in a crash and then
                // reuse the dot.
                if dot.node == node {
                    continue;
                }
                let found = (key, &version.at, &version.value);
                match self.changes.get(&dot) {
                    Some((key, at, value)) if found == (key, at, value) => {}
                    Some((first_key, first_at, _)) => {
                        let what = format!(
                            "{node} has a write of {key} at {} as update {} of {}, but that ID was already \
                             used for a different write, of {first_key} at {first_at}",
                            version.at, dot.count, dot.node
                        );
                        return violation(what);
                    }
                    None => {
                        let (key, version) = (key.clone(), version.clone());
                        self.changes.insert(dot, (key, version.at, version.value));
                    }
                }
            }
        }
        Ok(())
    }
}

impl InvariantChecker<Eventual> for EventualInvariants {
    fn noted(&mut self, node: NodeId, note: &Note, _: &Eventual) -> Result<(), InvariantViolation> {
        let counters = &mut self.coverage;
        match note {
            Note::Siblings { .. } => counters.siblings += 1,
            Note::TooOld { .. } => counters.too_old += 1,
            Note::GivenUp { .. } => counters.timed_out += 1,
            Note::Repaired { .. } => counters.repaired += 1,
            Note::HandedOff { keys, .. } => counters.handed_off += *keys as u64,
            Note::Differs { keys, .. } => counters.differences += *keys as u64,
            Note::Collected { key, had_value: true, .. } => {
                return Err(InvariantViolation::new(
                    "only tombstones go",
                    format!("{node} garbage-collects {key}, which has a value"),
                ));
            }
            Note::Collected { key, seen: changes, .. } => {
                counters.collected += 1;
                self.collected.entry((node, key.clone())).or_default().merge(changes);
            }
            Note::Nonsense { from, why } => {
                return Err(InvariantViolation::new(
                    "sense",
                    format!("{node} received an invalid message from {from}: {why}"),
                ));
            }
        }
        Ok(())
    }

    fn stepped(&mut self, _: NodeId, _: &Eventual) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn is_promise(message: &Message) -> bool {
        matches!(message.body, Body::Stored { .. })
    }

    fn promised(
        &mut self,
        promise: &Promise<Message>,
        _: &Eventual,
        disk: &Records<Eventual>,
    ) -> Result<(), InvariantViolation> {
        let Body::Stored { key, seen } = &promise.message.body else { return Ok(()) };
        self.coverage.acknowledged += 1;
        let from = promise.from;
        let on_disk = match disk.get(&slot(key)) {
            Some(Record::Object(object)) => object.seen.covers(seen),
            _ => seen.is_empty(),
        };
        // The state may be missing from the disk legitimately: while the acknowledgement was
        // waiting to be sent, the key may have been garbage-collected, and even recreated with
        // fewer updates by a delayed message.
        let is_collected = || {
            let collected = self.collected.get(&(from, key.clone()));
            collected.is_some_and(|collected| collected.covers(seen))
        };
        if on_disk || is_collected() {
            return Ok(());
        }
        let what = format!("{from} acknowledges updates {seen} of {key} before they are durable");
        Err(InvariantViolation::new("told from the disk", what))
    }

    fn crashed(&mut self, _: NodeId) {}

    fn glanced(
        &mut self,
        cores: &[(NodeId, &Eventual)],
        whole: bool,
    ) -> Result<(), InvariantViolation> {
        cores.iter().try_for_each(|(node, core)| self.check_node(*node, core, whole))
    }

    fn sightings(&self) -> Vec<(&'static str, u64)> {
        let counters = &self.coverage;
        vec![
            ("concurrent values kept", counters.siblings),
            ("messages too old to be taken", counters.too_old),
            ("requests given up", counters.timed_out),
            ("reads that repaired", counters.repaired),
            ("keys handed off", counters.handed_off),
            ("differences found", counters.differences),
            ("deleted keys collected", counters.collected),
            ("states confirmed", counters.acknowledged),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clock::dotted::Dotted;
    use crate::eventual::Options;
    use crate::eventual::object::Version;
    use crate::replica::effects::Effects;
    use crate::replica::{Replica, Setup};

    const KEY: &str = "x";

    /// Returns a disk that holds node 3's first update, a write of `value`. The stored version
    /// vector includes the update only if `seen` is set.
    fn disk(value: i64, seen: bool) -> Records<Eventual> {
        let dot = Dot { node: NodeId(3), count: 1 };
        let version = Version { dot, at: Stamp::default(), value: value.into() };
        let mut object = Object { versions: vec![version], ..Object::default() };
        if seen {
            object.seen.add(dot);
        }
        [(slot(&KEY.into()), Record::Object(object.into()))].into_iter().collect()
    }

    fn recover_node(id: u16, disk: Records<Eventual>) -> Eventual {
        let setup = Setup { id: NodeId(id), members: (1..4).map(NodeId).collect(), seed: 1 };
        let (disk, mut out) = (disk.into_iter().collect(), Effects::default());
        Eventual::recover(setup, Options::default(), disk, Duration::ZERO, &mut out)
            .expect("recovery succeeds")
    }

    fn allows_state(checker: &mut EventualInvariants, id: u16, value: i64, seen: bool) -> bool {
        let core = recover_node(id, disk(value, seen));
        checker.glanced(&[(NodeId(id), &core)], false).is_ok()
    }

    #[test]
    fn detects_a_reused_dot_or_one_missing_from_the_version_vector() {
        let mut checker = EventualInvariants::new(Settings::DEFAULT);
        assert!(
            allows_state(&mut checker, 3, 7, true),
            "the node that created an update may still lose it"
        );
        assert!(allows_state(&mut checker, 1, 5, true));
        assert!(allows_state(&mut checker, 2, 5, true));
        assert!(allows_state(&mut checker, 1, 5, true));
        assert!(!allows_state(&mut checker, 2, 6, true), "the dot already identifies the value 5");
        assert!(!allows_state(&mut checker, 2, 5, false));
    }

    /// Returns a version vector with the first `changes` updates of node 3.
    fn first_updates(changes: u64) -> Dotted {
        let mut seen = Dotted::default();
        (1..=changes).for_each(|count| seen.add(Dot { node: NodeId(3), count }));
        seen
    }

    /// Returns `true` if the checker reports no violation when node 1, whose disk holds `disk`,
    /// acknowledges the first `changes` updates of node 3.
    fn allows_ack(
        checker: &mut EventualInvariants,
        changes: u64,
        disk: &Records<Eventual>,
    ) -> bool {
        let body = Body::Stored { key: KEY.into(), seen: first_updates(changes) };
        let message = Message { at: Stamp::default(), body };
        let promise = Promise { from: NodeId(1), to: NodeId(2), message };
        checker.promised(&promise, &recover_node(1, self::disk(5, true)), disk).is_ok()
    }

    #[test]
    fn detects_an_acknowledgement_of_a_state_that_is_not_durable() {
        let mut checker = EventualInvariants::new(Settings::DEFAULT);
        assert!(allows_ack(&mut checker, 1, &disk(5, true)));
        assert!(!allows_ack(&mut checker, 1, &disk(5, false)), "the stored state is older");
        assert!(
            !allows_ack(&mut checker, 1, &Records::<Eventual>::default()),
            "the state is only in memory"
        );
        assert!(!allows_ack(&mut checker, 2, &disk(5, true)));
    }

    /// Regression test from simulation: while an acknowledgement of a tombstone waits to be sent,
    /// the key is garbage-collected and then received again from a node that still has it.
    #[test]
    fn acknowledged_state_need_not_be_on_disk_after_garbage_collection() {
        let mut checker = EventualInvariants::new(Settings::DEFAULT);
        let collected =
            Note::Collected { key: KEY.into(), seen: first_updates(2), had_value: false };
        let core = recover_node(1, disk(5, true));
        assert_eq!(checker.noted(NodeId(1), &collected, &core), Ok(()));
        for disk in [Records::<Eventual>::default(), disk(5, false)] {
            assert!(allows_ack(&mut checker, 2, &disk));
            assert!(
                !allows_ack(&mut checker, 3, &disk),
                "update 3 is newer than the garbage-collected tombstone"
            );
        }
        assert_eq!(checker.noted(NodeId(2), &collected, &core), Ok(()));
        assert!(
            !allows_ack(&mut checker, 3, &disk(5, true)),
            "garbage collection on another node does not count"
        );
    }
}
