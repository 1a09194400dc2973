//! Garbage collection of tombstones, without resurrecting deleted keys.
//!
//! Rystsov, *CASPaxos* (2018), §3.1. A deleted key is stored as a state without a value, a
//! *tombstone*. Simply erasing it is unsafe: an acceptor that missed the tombstone, an in-flight
//! proposal or a proposer's cache could resurrect the old value. The node that last wrote a
//! tombstone collects it, once the key has been idle for a while:
//!
//! 1. The collector re-proposes the tombstone and waits until **all** acceptors have accepted it,
//!    so that none has an older state.
//! 2. The collector asks **all** proposers to *retire* the key: to drop its cached state and
//!    proposals, to use higher ballots from then on, and to increment their *age*. Messages still
//!    in flight carry the earlier age.
//! 3. The collector asks all acceptors to ignore messages with those earlier ages and to erase the
//!    tombstone. An acceptor that has since promised or accepted another ballot rejects the
//!    request, because the key is in use. The collector's own acceptor goes last, so that the
//!    collection restarts if the collector crashes.
//!
//! The paper does not cover the client sessions stored in a tombstone. If they were erased with it,
//! a retried command would execute again and resurrect a value. In step 2, every node therefore
//! copies them to its *session archive*, which holds each client's last command on a collected key.
//! Proposers consult the archive before executing a command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Paxos;
use super::acceptor::{GC_GENERATION_SLOT, Record};
use super::events::Note;
use super::membership::REGISTER;
use super::message::{Age, Ballot, Body};
use super::mutants::Bug;
use super::proposer::random_duration;
use crate::kv::register::Register;
use crate::kv::session::{Lookup, SESSIONS_MAX, Session};
use crate::kv::{Key, Output};
use crate::replica::effects::Effects;
use crate::replica::{NodeId, RecoverError, Slot, Time, Write};

/// A client's last command on a garbage-collected key, kept to deduplicate retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchivedSession {
    /// The command's sequence number.
    pub sequence: u64,
    /// The command's output.
    pub output: Output,
    /// Position in the order of insertion, used to evict the oldest session first.
    pub dug: u64,
}

/// The client sessions of garbage-collected keys, at most [`SESSIONS_MAX`].
#[derive(Clone, Debug, Default)]
pub(super) struct SessionArchive {
    clients: BTreeMap<Arc<str>, ArchivedSession>,
    by_serial: BTreeMap<u64, Arc<str>>,
    last_serial: u64,
}

impl SessionArchive {
    /// Adds a client's session to the archive in memory, without persisting it.
    pub(super) fn load(&mut self, client: Arc<str>, archived: ArchivedSession) {
        self.last_serial = self.last_serial.max(archived.dug);
        self.by_serial.insert(archived.dug, client.clone());
        self.clients.insert(client, archived);
    }

    /// Looks up whether the command identified by `session` was already executed.
    pub(super) fn look_up(&self, session: &Session) -> Lookup {
        let last =
            self.clients.get(&session.client).map(|archived| (archived.sequence, &archived.output));
        Lookup::after(last, session.sequence)
    }

    /// Copies the client sessions from a tombstone into the archive, so that retries are still
    /// deduplicated after the tombstone is erased. Returns the writes to persist.
    fn archive_sessions(&mut self, register: &Register) -> Vec<Write<Record>> {
        let mut writes = Vec::new();
        for (Session { client, sequence }, output) in register.sessions().iter() {
            writes.extend(self.insert(client, sequence, output.clone()));
        }
        writes
    }

    /// Archives a client's command, unless the same or a later one is archived. Returns the writes
    /// to persist.
    pub(super) fn insert(
        &mut self,
        client: Arc<str>,
        sequence: u64,
        output: Output,
    ) -> Vec<Write<Record>> {
        let known = self.clients.get(&client);
        if known.is_some_and(|archived| archived.sequence >= sequence) {
            return Vec::new();
        }
        if let Some(before) = known {
            self.by_serial.remove(&before.dug);
        }
        let archived = ArchivedSession { sequence, output, dug: self.last_serial + 1 };
        let mut writes = vec![Write::Put(archive_slot(&client), Record::Grave(archived.clone()))];
        self.load(client, archived);
        if self.clients.len() > SESSIONS_MAX
            && let Some((_, oldest)) = self.by_serial.pop_first()
        {
            self.clients.remove(&oldest);
            writes.push(Write::Erase(archive_slot(&oldest), archive_slot(&oldest)));
        }
        writes
    }

    /// Returns all archived sessions, oldest first.
    pub(super) fn all_sessions(&self) -> Vec<(Arc<str>, ArchivedSession)> {
        let archived =
            |client: &Arc<str>| Some((client.clone(), self.clients.get(client)?.clone()));
        self.by_serial.values().filter_map(archived).collect()
    }
}

fn archive_slot(client: &Arc<str>) -> Slot {
    Slot::Named(5, client.clone())
}

/// The stage of a tombstone's garbage collection.
#[derive(Clone, Debug)]
pub(super) enum TombstoneGcStage {
    /// Garbage collection of the tombstone is scheduled to start at the given time.
    Due(Time),
    /// Proposing the tombstone to all acceptors.
    Replicating,
    /// Asking all proposers to drop their cached state of the key. `ages` holds the new generation
    /// number of each proposer that has responded.
    Retiring { tombstone: Ballot, ages: BTreeMap<NodeId, Age> },
    /// Asking all acceptors to erase the tombstone; `erased` holds those that have acknowledged.
    Erasing { tombstone: Ballot, ages: BTreeMap<NodeId, Age>, erased: BTreeSet<NodeId> },
}

impl TombstoneGcStage {
    /// Returns `true` if garbage collection of the tombstone has started, rather than being only
    /// scheduled.
    pub(super) fn is_running(&self) -> bool {
        !matches!(self, TombstoneGcStage::Due(_))
    }
}

/// Maximum number of times that the delay before garbage-collecting a tombstone doubles after
/// consecutive failures.
const BACKOFF_DOUBLINGS_MAX: u32 = 5;

impl Paxos {
    /// Loads a stored record during recovery: an archived client session, the node's garbage
    /// collection generation, or acceptor state.
    pub(super) fn load(&mut self, slot: Slot, record: Record) -> Result<(), RecoverError> {
        match (slot, record) {
            (Slot::Named(5, client), Record::Grave(archived)) => {
                self.archive.load(client, archived);
                Ok(())
            }
            (GC_GENERATION_SLOT, Record::Age(age)) => {
                self.age = age;
                Ok(())
            }
            (slot, record) => self.acceptor.load(slot, record),
        }
    }

    /// Schedules garbage collection of `key` if it holds a tombstone that this node proposed.
    pub(super) fn schedule_tombstone_gc(&mut self, key: &Key) {
        let Some(cell) = self.acceptor.cell(key) else { return };
        if !cell.is_tombstone() || cell.accepted.node != self.id || **key == *REGISTER {
            return;
        }
        let key_state = self.key_states.entry(key.clone()).or_default();
        if key_state.collection.is_none() {
            let delay = self.options.collect_after
                * (1 << key_state.collection_failures.min(BACKOFF_DOUBLINGS_MAX));
            let due = self.now + delay + random_duration(delay / 4, &mut self.rng);
            key_state.collection = Some(TombstoneGcStage::Due(due));
        }
    }

    /// Starts garbage-collecting the tombstone of `key`, provided that this node proposed it, the
    /// key is idle, and no membership change is in progress.
    pub(super) fn start_tombstone_gc(&mut self, key: &Key, out: &mut Effects<Self>) {
        let stable = self.configuration.next.is_none() && self.is_member();
        let owns_tombstone = self
            .acceptor
            .cell(key)
            .is_some_and(|cell| cell.is_tombstone() && cell.accepted.node == self.id);
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        key_state.collection = None;
        if owns_tombstone && stable && key_state.is_idle() {
            key_state.collection = Some(TombstoneGcStage::Replicating);
            key_state.collection_deadline = self.now + self.options.patience;
            key_state.cache = None;
            self.start_prepare_phase(key, out);
        }
    }

    /// Asks all proposers to drop their cached state of `key`. Called once all acceptors have
    /// accepted the key's tombstone.
    pub(super) fn request_cache_drops(
        &mut self,
        key: &Key,
        tombstone: Ballot,
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        key_state.collection =
            Some(TombstoneGcStage::Retiring { tombstone, ages: BTreeMap::new() });
        self.send_tombstone_gc_requests(key, out);
    }

    /// Returns the number of nodes that must acknowledge each stage of garbage-collecting a
    /// tombstone: all members.
    pub(super) fn gc_quorum_size(&self) -> usize {
        let members = &self.configuration.members;
        planted!(self.options, CollectedEarly => return members.accept);
        members.nodes.len()
    }

    /// Sends the request for the current stage of garbage collection to the nodes that have not
    /// responded.
    pub(super) fn send_tombstone_gc_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        let gc_quorum_size = self.gc_quorum_size();
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let (body, done): (Body, BTreeSet<NodeId>) = match &key_state.collection {
            Some(TombstoneGcStage::Retiring { tombstone, ages }) => {
                (Body::Retire { tombstone: *tombstone }, ages.keys().copied().collect())
            }
            Some(TombstoneGcStage::Erasing { tombstone, ages, erased }) => {
                let body = Body::Erase { tombstone: *tombstone, ages: ages.clone() };
                (body, erased.clone())
            }
            _ => return,
        };
        key_state.resend = Some(self.now + self.options.resend);
        let members = self.configuration.members.nodes.keys();
        let others: Vec<NodeId> = members.copied().filter(|node| *node != self.id).collect();
        let is_last = done.len() + 1 >= gc_quorum_size;
        for node in others.iter().filter(|node| !done.contains(node)) {
            self.send(*node, key, body.clone(), out);
        }
        // This node erases its own copy of the tombstone last, so that it can restart the garbage
        // collection after a crash.
        if !done.contains(&self.id) && (is_last || matches!(body, Body::Retire { .. })) {
            self.send(self.id, key, body, out);
        }
    }

    /// Prepares this proposer for the erasure of a tombstone. Drops the key's cached state and
    /// pending proposal, increments the node's generation number (`Age`), and saves the tombstone's
    /// client sessions.
    pub(super) fn on_drop_cache_request(
        &mut self,
        from: NodeId,
        key: &Key,
        tombstone: Ballot,
        out: &mut Effects<Self>,
    ) {
        let cell = self.acceptor.cell(key).filter(|cell| cell.accepted == tombstone);
        planted!(self.options, CollectedEarly => let cell = self.acceptor.cell(key));
        let Some(state) = cell.map(|cell| cell.state.clone()) else {
            return self.send_response(from, key, Body::InUse { tombstone }, out);
        };
        let key_state = self.key_states.get_mut(key);
        planted!(self.options, CacheOutlivesTombstone => let key_state = None);
        if let Some(key_state) = key_state {
            key_state.cache = None;
            if key_state.round.is_some() {
                self.abandon_proposal(key, out);
            }
        }
        self.counter = self.counter.max(tombstone.counter);
        self.age += 1;
        let mut writes = vec![Write::Put(GC_GENERATION_SLOT, Record::Age(self.age))];
        let reservation = self.reserve_ballot_counters();
        let reserves = reservation.is_some();
        writes.extend(reservation);
        planted!(self.options, SessionsBuried => let state = Arc::default());
        writes.extend(self.archive.archive_sessions(&state));
        let ticket = out.persist(writes);
        if reserves {
            self.reservation = ticket;
        }
        self.send_response(from, key, Body::Retired { tombstone, age: self.age }, out);
    }

    /// Records that a proposer has dropped its cached state of the key. Once all have, asks the
    /// acceptors to erase the tombstone.
    pub(super) fn on_drop_cache_response(
        &mut self,
        from: NodeId,
        key: &Key,
        response: (Ballot, Age),
        out: &mut Effects<Self>,
    ) {
        let gc_quorum_size = self.gc_quorum_size();
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(TombstoneGcStage::Retiring { tombstone, ages }) = &mut key_state.collection else {
            return;
        };
        if response.0 != *tombstone {
            return;
        }
        ages.insert(from, response.1);
        if ages.len() == gc_quorum_size {
            let (tombstone, ages) = (*tombstone, std::mem::take(ages));
            let (retired, erased) = (ages.keys().copied().collect(), BTreeSet::new());
            key_state.collection = Some(TombstoneGcStage::Erasing { tombstone, ages, erased });
            out.note(Note::Collecting { key: key.clone(), tombstone, retired });
            self.send_tombstone_gc_requests(key, out);
        }
    }

    /// Records that an acceptor has erased the tombstone. Garbage collection is complete once all
    /// have.
    pub(super) fn on_tombstone_erased(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        let gc_quorum_size = self.gc_quorum_size();
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(TombstoneGcStage::Erasing { tombstone, erased, .. }) = &mut key_state.collection
        else {
            return;
        };
        if ballot != *tombstone || !erased.insert(from) {
            return;
        }
        if erased.len() == gc_quorum_size {
            key_state.collection = None;
            key_state.collection_failures = 0;
            out.note(Note::Collected { key: key.clone(), tombstone: ballot });
        } else if erased.len() == gc_quorum_size - 1 {
            self.send_tombstone_gc_requests(key, out);
        }
    }

    /// Aborts garbage collection of a tombstone, because another node has reported that the key was
    /// used again.
    pub(super) fn on_key_still_in_use(
        &mut self,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get(key) else { return };
        match &key_state.collection {
            Some(
                TombstoneGcStage::Retiring { tombstone, .. }
                | TombstoneGcStage::Erasing { tombstone, .. },
            ) if *tombstone == ballot => self.abort_tombstone_gc(key, out),
            _ => {}
        }
    }

    /// Aborts garbage collection of `key`, and schedules another attempt if the key still holds a
    /// tombstone.
    pub(super) fn abort_tombstone_gc(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        if key_state.collection.take().is_some_and(|collection| collection.is_running()) {
            key_state.collection_failures += 1;
            out.note(Note::NotCollected { key: key.clone() });
        }
        self.schedule_tombstone_gc(key);
    }
}
