//! The acceptor: the promises and accepted states of a node, in memory and on disk.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: an acceptor has for each key the highest ballot that it has
//! promised, and the last state that it has accepted, with its ballot. Both are durable before it
//! answers. Promise and state are separate records, so that a promise does not write the state
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::collect::Grave;
use super::membership::Configuration;
use super::message::{Age, Ballot, Body};
use super::mutants::Bug;
use crate::kv::{Key, Register};
use crate::replica::{NodeId, RecoverError, Slot, Write};

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The node has not used any counter from this one on in a ballot of its own.
    Reserved(u64),
    /// The node's own age.
    Age(Age),
    /// The least age of each proposer whose messages are taken.
    Ages(BTreeMap<NodeId, Age>),
    /// The ballot promised for a key.
    Promised(Ballot),
    /// The state accepted for a key, and its ballot.
    Accepted(Ballot, Arc<Register>),
    /// The last command of a client on a collected key.
    Grave(Grave),
    /// The node's configuration, unless it is the first one.
    Configuration(Arc<Configuration>),
}

/// The slot of the reserved counters.
pub const RESERVED: Slot = Slot::Numbered(0, 0);
/// The slot of the node's age.
pub(super) const AGE: Slot = Slot::Numbered(1, 0);
const AGES: Slot = Slot::Numbered(2, 0);
/// The slot of the configuration.
pub const CONFIGURATION: Slot = Slot::Numbered(6, 0);

/// The slot of the promise for a key.
pub fn promise_slot(key: &Key) -> Slot {
    Slot::Named(3, key.clone())
}

/// The slot of the state of a key.
pub fn state_slot(key: &Key) -> Slot {
    Slot::Named(4, key.clone())
}

/// The promise and the accepted state of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    /// The highest ballot promised: no lower one is accepted any more.
    pub promised: Ballot,
    /// The ballot that was accepted last.
    pub accepted: Ballot,
    /// The state that was accepted at that ballot.
    pub state: Arc<Register>,
}

impl Cell {
    /// Whether it holds a state without a value.
    pub(super) fn is_tombstone(&self) -> bool {
        self.accepted > Ballot::NONE && *self.state.value() == crate::kv::Value::Null
    }
}

/// The acceptor of a node.
#[derive(Clone, Debug, Default)]
pub struct Acceptor {
    cells: FxHashMap<Key, Cell>,
    /// Their keys, in order.
    keys: BTreeSet<Key>,
    /// The least age of each proposer whose messages are taken.
    ages: BTreeMap<NodeId, Age>,
    bug: Option<Bug>,
}

/// An answer, and the writes that must be durable before it leaves.
pub(super) type Answer = (Body, Vec<Write<Record>>);

impl Acceptor {
    /// An empty acceptor.
    pub(super) fn new(bug: Option<Bug>) -> Self {
        Acceptor { bug, ..Acceptor::default() }
    }

    /// The promise and the state of a key, if there are any.
    pub fn cell(&self, key: &Key) -> Option<&Cell> {
        self.cells.get(key)
    }

    /// All keys with a promise or a state, in order.
    pub fn cells(&self) -> impl DoubleEndedIterator<Item = (&Key, &Cell)> {
        self.keys.iter().map(|key| (key, &self.cells[key]))
    }

    /// The cell of a key, which is made if there is none.
    fn cell_mut(&mut self, key: &Key) -> &mut Cell {
        self.cells.entry(key.clone()).or_insert_with(|| {
            self.keys.insert(key.clone());
            Cell::default()
        })
    }

    /// The highest ballot promised for a key.
    pub(super) fn promised(&self, key: &Key) -> Ballot {
        self.cells.get(key).map_or(Ballot::NONE, |cell| cell.promised)
    }

    /// A page of the keys after one, and whether there are more.
    pub(super) fn keys_after(&self, after: Option<&Key>, most: usize) -> (Vec<Key>, bool) {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.keys.range::<Key, _>((from, Bound::Unbounded));
        let keys = rest.by_ref().take(most).cloned().collect();
        (keys, rest.next().is_some())
    }

    /// Removes everything, for a node that joins anew.
    pub(super) fn forget(&mut self) -> Vec<Write<Record>> {
        let slots = |key: &Key| [promise_slot(key), state_slot(key)];
        let erased = self.keys.iter().flat_map(slots);
        let writes = erased.map(|slot| Write::Erase(slot.clone(), slot)).collect();
        self.cells.clear();
        self.keys.clear();
        writes
    }

    /// Loads a record from the disk.
    pub(super) fn recall(&mut self, slot: Slot, record: Record) -> Result<(), RecoverError> {
        let forgets = self.bug == Some(Bug::PromiseForgotten);
        match (slot, record) {
            (AGES, Record::Ages(ages)) => self.ages = ages,
            (Slot::Named(3, _), Record::Promised(_)) if forgets => {}
            (Slot::Named(3, key), Record::Promised(ballot)) => {
                self.cell_mut(&key).promised = ballot;
            }
            (Slot::Named(4, key), Record::Accepted(ballot, state)) => {
                let (bug, cell) = (self.bug, self.cell_mut(&key));
                if forgets {
                    cell.promised = ballot;
                }
                if ballot > cell.promised && bug != Some(Bug::AcceptUnpromised) {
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

    /// Whether messages of a proposer with this age are taken.
    pub(super) fn listens_to(&self, proposer: NodeId, age: Age) -> bool {
        self.ages.get(&proposer).is_none_or(|least| age >= *least)
            || self.bug == Some(Bug::AgeUnchecked)
    }

    /// Answers a prepare.
    pub(super) fn prepare(&mut self, key: &Key, ballot: Ballot) -> Answer {
        let (bug, cell) = (self.bug, self.cell_mut(key));
        // A prepare for a ballot that is accepted already is a late copy.
        if ballot < cell.promised || ballot == cell.accepted {
            return (Body::Conflict { ballot, promised: cell.promised }, Vec::new());
        }
        cell.promised = ballot;
        let (accepted, state) = match bug {
            Some(Bug::PromiseWithoutValue) if cell.accepted.node != ballot.node => {
                Default::default()
            }
            _ => (cell.accepted, cell.state.clone()),
        };
        let write = Write::Put(promise_slot(key), Record::Promised(ballot));
        (Body::Promise { ballot, accepted, state }, vec![write])
    }

    /// Answers an accept; a repeated one gets the same answer.
    pub(super) fn accept(
        &mut self,
        key: &Key,
        ballot: Ballot,
        state: Arc<Register>,
        next: Option<Ballot>,
    ) -> Answer {
        let (bug, cell) = (self.bug, self.cell_mut(key));
        let unchecked = bug == Some(Bug::OldBallotAccepted);
        if ballot < cell.promised && ballot != cell.accepted && !unchecked {
            return (Body::Conflict { ballot, promised: cell.promised }, Vec::new());
        }
        if ballot == cell.accepted {
            return (Body::Accepted { ballot }, Vec::new());
        }
        let least = if bug == Some(Bug::AcceptUnpromised) { cell.promised } else { ballot };
        let promised = next.unwrap_or(least).max(cell.promised);
        let record = Record::Accepted(ballot, state.clone());
        *cell = Cell { promised, accepted: ballot, state };
        let writes = vec![
            Write::Put(promise_slot(key), Record::Promised(promised)),
            Write::Put(state_slot(key), record),
        ];
        (Body::Accepted { ballot }, writes)
    }

    /// Erases a tombstone, unless there was a promise or an acceptance since, which must be kept.
    /// From now on messages of proposers below these ages are ignored.
    pub(super) fn erase(
        &mut self,
        key: &Key,
        tombstone: Ballot,
        ages: &BTreeMap<NodeId, Age>,
    ) -> Answer {
        for (proposer, age) in ages {
            let least = self.ages.entry(*proposer).or_default();
            *least = (*least).max(*age);
        }
        let mut writes = vec![Write::Put(AGES, Record::Ages(self.ages.clone()))];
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
