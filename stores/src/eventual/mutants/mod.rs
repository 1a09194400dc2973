//! Planted bugs of the eventual store, and harmless changes that serve as negative controls.
//!
//! The store does not claim linearizability, so a non-linearizable history does not indicate a bug.
//! Its guarantees are listed in `docs/stores.md`:
//!
//! - replicas converge;
//! - an acknowledged write is overwritten only by a write that saw it, or under last-writer-wins by
//!   a later write;
//! - a session never reads an older version than one that it has seen;
//! - with overlapping quorums, reads return the latest writes;
//! - deleted keys stay deleted.

mod causality;
mod harmless_changes;
mod repair;
mod replies;

use std::str::FromStr;
use std::sync::Arc;

use super::Eventual;
use super::object::{Object, Replaced, Version};
use super::settings::{Conflicts, Settings};
use crate::kv::Key;
use crate::kv::value::Value;
use crate::mutant::Mutant;
use crate::replica::effects::Effects;
use crate::unknown_name::UnknownName;

/// A planted bug in the eventual store, or a harmless change that serves as a negative control. Its
/// entry in [`table`] has the same name in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Writes are timestamped with the local wall clock only.
    WallClock,
    /// Timestamps are coarse, and ties are broken by arrival order.
    TiesByArrival,
    /// Merging two states keeps only one of their concurrent values (siblings).
    SiblingDropped,
    /// A write overwrites all versions on the coordinator, not just those that the client has seen.
    NodeReplaces,
    /// A write never overwrites earlier versions, so all of them accumulate as siblings.
    NothingReplaced,
    /// A restarted node numbers its updates from 1 again, and so reuses version numbers.
    CountForgotten,
    /// A merge keeps the larger of two sets instead of their union.
    LargerSetWins,
    /// A merge keeps the larger of two counters instead of combining them.
    LargerSumWins,
    /// A deletion leaves no tombstone.
    NoTombstones,
    /// Tombstones are removed after a fixed time, even if other nodes have not seen them.
    HastyGrave,
    /// A deleted key is garbage-collected although it has been rewritten.
    CollectedAnyway,
    /// A node loses its hybrid logical clock in a crash.
    ClockForgotten,
    /// Version vectors are truncated to the entries of three nodes.
    VectorPruned,
    /// Read repair writes back the older of two versions.
    OlderRepaired,
    /// Anti-entropy never compares some leaves of the Merkle tree.
    LeafSkipped,
    /// Hinted handoff gives the value a new timestamp.
    HintRestamped,
    /// A write is acknowledged before it is durable.
    AckBeforeDisk,
    /// A write counts a replica towards its quorum once the message is sent, without waiting for
    /// the acknowledgement.
    SentIsStored,
    /// A read waits for a quorum but returns only the local state.
    OwnCopyRead,
    /// Reads ignore the client's causal context.
    TokenIgnored,
    /// Harmless change: every message is sent twice.
    SaidTwice,
    /// Harmless change: anti-entropy runs at a tenth of the usual rate.
    SeldomExchange,
    /// Harmless change: every read sends its result to all replicas as a read repair.
    RepairsAll,
}

/// A planted bug, the store settings needed to expose it, and its description.
type BugEntry = (Bug, Settings, Mutant);

const LAST_WRITER_WINS: Settings = Settings::DEFAULT;
const WITH_SIBLINGS: Settings = Settings { conflicts: Conflicts::Siblings, ..LAST_WRITER_WINS };
const WITH_SESSIONS: Settings = Settings { sessions: true, ..LAST_WRITER_WINS };
/// Read and write quorums that overlap in a three-node cluster.
const OVERLAPPING_QUORUMS: Settings = Settings { reads: 2, writes: 2, ..WITH_SIBLINGS };

const TABLES_BY_AREA: &[&[BugEntry]] = &[
    causality::CATALOGUE_ENTRIES,
    repair::CATALOGUE_ENTRIES,
    replies::CATALOGUE_ENTRIES,
    harmless_changes::CATALOGUE_ENTRIES,
];

fn entries() -> impl Iterator<Item = &'static BugEntry> {
    TABLES_BY_AREA.iter().copied().flatten()
}

/// Returns the descriptions of all planted bugs, grouped by protocol area, followed by those of the
/// harmless changes.
pub fn table() -> impl Iterator<Item = &'static Mutant> {
    entries().map(|(_, _, mutant)| mutant)
}

/// Returns the store settings needed to expose the planted bug `name`, or the default settings if
/// there is no such bug.
pub(crate) fn settings_for(name: &str) -> Settings {
    let entry = entries().find(|(_, _, mutant)| mutant.name == name);
    entry.map_or(Settings::DEFAULT, |(_, settings, _)| *settings)
}

impl FromStr for Bug {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        entries().find(|(_, _, mutant)| mutant.name == name).map(|(bug, _, _)| *bug).ok_or_else(
            || UnknownName::new("eventual store bug", name, entries().map(|(_, _, bug)| bug.name)),
        )
    }
}

impl Eventual {
    /// Implements the planted bug [`Bug::OlderRepaired`]: compares the local and the peer's latest
    /// version of `key`, and remembers the older value for read repair to write back.
    pub(super) fn remember_older_value(&mut self, key: &Key, theirs: &Object) {
        let own = self.object(key);
        if let (Some(own), Some(theirs)) = (own.latest(), theirs.latest())
            && own.dot != theirs.dot
        {
            let older = if own.last_writer_key() < theirs.last_writer_key() { own } else { theirs };
            self.older_values.insert(key.clone(), older.value.clone());
        }
    }

    /// Implements the planted bug [`Bug::OlderRepaired`]: writes the value saved by
    /// `remember_older_value`, if any, as a new version. Returns the key's resulting state.
    pub(super) fn write_back_older_value(
        &mut self,
        key: &Key,
        object: Arc<Object>,
        out: &mut Effects<Self>,
    ) -> Arc<Object> {
        let Some(value) = self.older_values.remove(key) else { return object };
        self.overwrite(key, value, out)
    }

    /// Implements the planted bug [`Bug::HintRestamped`]: rewrites the key's latest value with a new
    /// timestamp.
    pub(super) fn rewrite_with_new_timestamp(&mut self, key: &Key, out: &mut Effects<Self>) {
        if let Some(latest) = self.get(key).and_then(Object::latest) {
            self.overwrite(key, latest.value.clone(), out);
        }
    }

    fn overwrite(&mut self, key: &Key, value: Value, out: &mut Effects<Self>) -> Arc<Object> {
        let write = |object: &mut Object, dot, at, rule| {
            let seen = object.seen.clone();
            object.write(Version { dot, at, value }, Replaced::Seen(&seen), rule);
        };
        self.apply_local_update(key, write, out).object
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bug_names_are_unique_and_descriptions_complete() {
        let all = entries().map(|(bug, _, mutant)| (*bug, *mutant));
        crate::mutant::checks::assert_catalogue_is_valid(all, (10, 2));
        for (_, settings, mutant) in entries() {
            assert!(settings.check(usize::from(mutant.hunt.nodes)).is_ok(), "{}", mutant.name);
        }
    }
}
