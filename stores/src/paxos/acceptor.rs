//! The CASPaxos acceptor: a node's promises and accepted states, in memory and on disk.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: for each key, an acceptor stores the highest promised ballot
//! and the last accepted state with its ballot. Both are durable before the acceptor responds. The
//! promise and the state are separate records, so that a promise does not rewrite the state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::garbage_collection::ArchivedSession;
use super::membership::Configuration;
use super::message::{Age, Ballot, Body};
use super::mutants::Bug;
use crate::kv::Key;
use crate::kv::register::Register;
use crate::kv::value::Value;
use crate::replica::{NodeId, RecoverError, Slot, Write};

/// A record in durable storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    /// Exclusive upper bound on the ballot counters that this node has used.
    Reserved(u64),
    /// The node's garbage collection generation as a proposer; see [`Age`].
    Age(Age),
    /// Minimum garbage collection generation ([`Age`]) that each proposer's messages must carry.
    Ages(BTreeMap<NodeId, Age>),
    /// The ballot promised for a key.
    Promised(Ballot),
    /// The state accepted for a key, and its ballot.
    Accepted(Ballot, Arc<Register>),
    /// A client's last command on a garbage-collected key, kept to deduplicate retries.
    Grave(ArchivedSession),
    /// The node's current cluster configuration. The initial configuration is not stored.
    Configuration(Arc<Configuration>),
}

/// Storage key of the upper bound on the ballot counters that this node has used.
pub(crate) const RESERVED: Slot = Slot::Numbered(0, 0);
/// Storage key of the node's garbage collection generation ([`Age`]).
pub(super) const GC_GENERATION_SLOT: Slot = Slot::Numbered(1, 0);
const MIN_GC_GENERATIONS_SLOT: Slot = Slot::Numbered(2, 0);
/// Storage key of the cluster configuration.
pub(crate) const CONFIGURATION: Slot = Slot::Numbered(6, 0);

/// Returns the storage key of the ballot promised for `key`.
pub(crate) fn promise_slot(key: &Key) -> Slot {
    Slot::Named(3, key.clone())
}

/// Returns the storage key of the state accepted for `key`.
pub(crate) fn state_slot(key: &Key) -> Slot {
    Slot::Named(4, key.clone())
}

/// The promise and the accepted state of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    /// The highest promised ballot; lower ballots are rejected.
    pub promised: Ballot,
    /// The most recently accepted ballot.
    pub accepted: Ballot,
    /// The state that was accepted at that ballot.
    pub state: Arc<Register>,
}

impl Cell {
    /// Returns `true` if the accepted state is a tombstone, that is, has no value.
    pub(super) fn is_tombstone(&self) -> bool {
        self.accepted > Ballot::NONE && *self.state.value() == Value::Null
    }
}

/// The acceptor role of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acceptor {
    cells: FxHashMap<Key, Cell>,
    /// The keys of `cells`, sorted.
    keys: BTreeSet<Key>,
    /// Minimum garbage collection generation ([`Age`]) that each proposer's messages must carry.
    ages: BTreeMap<NodeId, Age>,
    bug: Option<Bug>,
}

/// A response, and the writes that must be durable before it is sent.
pub(super) type AcceptorResponse = (Body, Vec<Write<Record>>);

/// Returns the cell of `key`, which is first added to `cells` and `keys` if necessary.
fn cell_mut<'a>(
    cells: &'a mut FxHashMap<Key, Cell>,
    keys: &mut BTreeSet<Key>,
    key: &Key,
) -> &'a mut Cell {
    cells.entry(key.clone()).or_insert_with(|| {
        keys.insert(key.clone());
        Cell::default()
    })
}

impl Acceptor {
    /// Creates an empty acceptor.
    pub(super) fn new(bug: Option<Bug>) -> Self {
        Acceptor { bug, ..Acceptor::default() }
    }

    /// Returns the promise and accepted state of `key`, if any.
    pub(crate) fn cell(&self, key: &Key) -> Option<&Cell> {
        self.cells.get(key)
    }

    /// Iterates over all keys with a promise or an accepted state, in key order.
    pub(crate) fn cells(&self) -> impl DoubleEndedIterator<Item = (&Key, &Cell)> {
        self.keys.iter().map(|key| (key, &self.cells[key]))
    }

    /// Returns the highest ballot promised for `key`.
    pub(super) fn promised(&self, key: &Key) -> Ballot {
        self.cells.get(key).map_or(Ballot::NONE, |cell| cell.promised)
    }

    /// Returns up to `limit` keys that follow `after`, and whether more remain.
    pub(super) fn keys_after(&self, after: Option<&Key>, limit: usize) -> (Vec<Key>, bool) {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.keys.range::<Key, _>((from, Bound::Unbounded));
        let keys = rest.by_ref().take(limit).cloned().collect();
        (keys, rest.next().is_some())
    }

    /// Removes all promises and states when the node joins or rejoins. Returns the writes to
    /// persist.
    pub(super) fn clear(&mut self) -> Vec<Write<Record>> {
        let slots = |key: &Key| [promise_slot(key), state_slot(key)];
        let erased = self.keys.iter().flat_map(slots);
        let writes = erased.map(|slot| Write::Erase(slot.clone(), slot)).collect();
        self.cells.clear();
        self.keys.clear();
        writes
    }

    /// Loads a stored record during recovery.
    pub(super) fn load(&mut self, slot: Slot, record: Record) -> Result<(), RecoverError> {
        match (slot, record) {
            (MIN_GC_GENERATIONS_SLOT, Record::Ages(ages)) => self.ages = ages,
            (Slot::Named(3, key), Record::Promised(ballot)) => {
                planted!(self, PromiseForgotten => return Ok(()));
                cell_mut(&mut self.cells, &mut self.keys, &key).promised = ballot;
            }
            (Slot::Named(4, key), Record::Accepted(ballot, state)) => {
                let cell = cell_mut(&mut self.cells, &mut self.keys, &key);
                planted!(self, PromiseForgotten => cell.promised = ballot);
                let is_promised = ballot <= cell.promised;
                planted!(self, AcceptUnpromised => let is_promised = true);
                if !is_promised {
                    let why = format!("{key:?} was accepted at {ballot}, above its promise");
                    return Err(RecoverError(why));
                }
                (cell.accepted, cell.state) = (ballot, state);
            }
            (slot, record) => {
                return Err(RecoverError(format!("{record:?} does not belong in {slot:?}")));
            }
        }
        Ok(())
    }

    /// Returns `false` if a message from `proposer` was sent before a tombstone was
    /// garbage-collected, which its generation number `age` shows.
    pub(super) fn is_gc_generation_current(&self, proposer: NodeId, age: Age) -> bool {
        planted!(self, AgeUnchecked => return true);
        self.ages.get(&proposer).is_none_or(|min_age| age >= *min_age)
    }

    /// Handles a `Prepare` request (phase 1).
    pub(super) fn on_prepare(&mut self, key: &Key, ballot: Ballot) -> AcceptorResponse {
        let cell = cell_mut(&mut self.cells, &mut self.keys, key);
        // A prepare for an already accepted ballot is a delayed duplicate.
        if ballot < cell.promised || ballot == cell.accepted {
            return (Body::Conflict { ballot, promised: cell.promised }, Vec::new());
        }
        cell.promised = ballot;
        planted!(self, PromiseWithoutValue if cell.accepted.node != ballot.node
            => let cell = &mut Cell::default());
        let (accepted, state) = (cell.accepted, cell.state.clone());
        let write = Write::Put(promise_slot(key), Record::Promised(ballot));
        (Body::Promise { ballot, accepted, state }, vec![write])
    }

    /// Handles an `Accept` request (phase 2). A duplicate gets the same response.
    pub(super) fn on_accept(
        &mut self,
        key: &Key,
        ballot: Ballot,
        state: Arc<Register>,
        next: Option<Ballot>,
    ) -> AcceptorResponse {
        let cell = cell_mut(&mut self.cells, &mut self.keys, key);
        let is_preempted = ballot < cell.promised && ballot != cell.accepted;
        planted!(self, OldBallotAccepted => let is_preempted = false);
        if is_preempted {
            return (Body::Conflict { ballot, promised: cell.promised }, Vec::new());
        }
        if ballot == cell.accepted {
            return (Body::Accepted { ballot }, Vec::new());
        }
        let promised = next.unwrap_or(ballot).max(cell.promised);
        planted!(self, AcceptUnpromised if next.is_none() => let promised = cell.promised);
        let record = Record::Accepted(ballot, state.clone());
        *cell = Cell { promised, accepted: ballot, state };
        let writes = vec![
            Write::Put(promise_slot(key), Record::Promised(promised)),
            Write::Put(state_slot(key), record),
        ];
        (Body::Accepted { ballot }, writes)
    }

    /// Erases a tombstone, unless a later ballot has been promised or accepted for the key. In
    /// either case, messages from a proposer with a lower generation number than in `ages` are
    /// rejected from then on.
    pub(super) fn erase_tombstone(
        &mut self,
        key: &Key,
        tombstone: Ballot,
        ages: &BTreeMap<NodeId, Age>,
    ) -> AcceptorResponse {
        for (proposer, age) in ages {
            let min_age = self.ages.entry(*proposer).or_default();
            *min_age = (*min_age).max(*age);
        }
        let mut writes = vec![Write::Put(MIN_GC_GENERATIONS_SLOT, Record::Ages(self.ages.clone()))];
        let cell = self.cells.get(key);
        let untouched = |cell: &Cell| (cell.accepted, cell.promised) == (tombstone, tombstone);
        if !cell.is_none_or(untouched) {
            return (Body::InUse { tombstone }, writes);
        }
        if self.keys.remove(key) {
            self.cells.remove(key);
            for slot in [promise_slot(key), state_slot(key)] {
                writes.push(Write::Erase(slot.clone(), slot));
            }
        }
        (Body::Erased { tombstone }, writes)
    }
}
