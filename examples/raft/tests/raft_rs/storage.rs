//! The log and the state machine. The log and the latest snapshot survive crashes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfState, Entry, EntryType, Message, Snapshot};
use raft::storage::MemStorage;
use raft::{GetEntriesContext, RaftState, RawNode, ReadState, Ready, StateRole, Storage};
use rashomon::prelude::{Attempt, Operation, Value};
use tokio::sync::oneshot;

use crate::map::Map;

/// Frequent snapshots make a node that falls behind install one.
const SNAPSHOT_INTERVAL: u64 = 50;

/// Stores and applies what Raft has ready. Returns the messages that may then be sent.
pub fn handle_ready(raft: &mut RawNode<Disk>, machine: &mut StateMachine) -> Vec<Message> {
    let mut ready = raft.ready();
    raft.store().save(&ready);
    machine.install(ready.snapshot());
    machine.apply(raft, ready.take_committed_entries());
    machine.reads.extend(ready.take_read_states());
    let messages = [ready.take_messages(), ready.take_persisted_messages()].concat();
    let mut rest = raft.advance(ready);
    raft.store().save_commit(rest.commit_index());
    machine.apply(raft, rest.take_committed_entries());
    raft.advance_apply();
    machine.answer_reads();
    if machine.applied >= raft.store().first_index().unwrap() + SNAPSHOT_INTERVAL {
        raft.store().compact(machine);
    }
    [messages, rest.take_messages()].concat()
}

/// Advances Raft's clock. A snapshot may have been lost, so one that is unanswered is sent again.
pub fn tick(raft: &mut RawNode<Disk>) {
    let peers: Vec<u64> = raft.raft.prs().iter().map(|(id, _)| *id).collect();
    for peer in peers {
        raft.report_snapshot(peer, raft::SnapshotStatus::Failure);
    }
    raft.tick();
}

#[derive(Default)]
pub struct Data {
    log: MemStorage,
    snapshot: Mutex<Snapshot>,
}

pub struct Disk(Arc<Data>);

impl Disk {
    pub fn open(data: Arc<Data>, voters: impl Iterator<Item = u64>) -> Self {
        if !data.log.initial_state().unwrap().initialized() {
            data.log.wl().set_conf_state(ConfState::from((voters, [])));
        }
        Disk(data)
    }

    fn save(&self, ready: &Ready) {
        let mut log = self.0.log.wl();
        if !ready.snapshot().is_empty() {
            log.apply_snapshot(ready.snapshot().clone()).unwrap();
            *self.0.snapshot.lock().unwrap() = ready.snapshot().clone();
        }
        log.append(ready.entries()).unwrap();
        if let Some(state) = ready.hs() {
            log.set_hardstate(state.clone());
        }
    }

    fn save_commit(&self, commit: Option<u64>) {
        if let Some(commit) = commit {
            self.0.log.wl().mut_hard_state().commit = commit;
        }
    }

    /// Replaces the applied entries by a snapshot of `machine`, if there are any.
    pub fn compact(&self, machine: &StateMachine) {
        let log = &self.0.log;
        if machine.applied < log.first_index().unwrap() {
            return;
        }
        let data = serde_json::to_vec(&machine.map.0).unwrap().into();
        let mut snapshot = Snapshot { data, ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = machine.applied;
        metadata.term = log.term(machine.applied).unwrap();
        metadata.set_conf_state(machine.members.clone());
        // `MemStorage::compact` would forget the term of the last entry that it removes.
        let end = log.last_index().unwrap() + 1;
        let later = log.entries(machine.applied + 1, end, None, GetEntriesContext::empty(false));
        let mut log = log.wl();
        let state = log.hard_state().clone();
        log.apply_snapshot(snapshot.clone()).unwrap();
        log.append(&later.unwrap()).unwrap();
        log.set_hardstate(state);
        *self.0.snapshot.lock().unwrap() = snapshot;
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> raft::Result<RaftState> {
        self.0.log.initial_state()
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        self.0.log.entries(low, high, max_size, context)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.0.log.term(index)
    }

    fn first_index(&self) -> raft::Result<u64> {
        self.0.log.first_index()
    }

    fn last_index(&self) -> raft::Result<u64> {
        self.0.log.last_index()
    }

    fn snapshot(&self, _index: u64, _to: u64) -> raft::Result<Snapshot> {
        Ok(self.0.snapshot.lock().unwrap().clone())
    }
}

#[derive(Default)]
pub struct StateMachine {
    map: Map,
    members: ConfState,
    pub applied: u64,
    /// Starts at a random number, so that no ID is reused by another node or after a crash.
    last_id: u64,
    /// The callers that wait for an entry, by its ID.
    proposers: BTreeMap<Vec<u8>, oneshot::Sender<Attempt>>,
    /// The reads that clients wait for, by their IDs.
    readers: BTreeMap<Vec<u8>, (Operation, oneshot::Sender<Attempt>)>,
    /// The reads that a quorum has confirmed.
    reads: Vec<ReadState>,
}

impl StateMachine {
    pub fn recover(disk: &Disk, seed: u64) -> Self {
        let members = disk.initial_state().unwrap().conf_state;
        let mut machine = StateMachine { members, last_id: seed, ..StateMachine::default() };
        machine.install(&disk.0.snapshot.lock().unwrap());
        machine
    }

    /// Passes `operation` to Raft. The receiver gets its outcome, if that becomes known.
    pub fn submit(
        &mut self,
        raft: &mut RawNode<Disk>,
        operation: &Operation,
    ) -> oneshot::Receiver<Attempt> {
        if !operation.is_read() {
            return self.propose(|id| raft.propose(id, operation.to_string().into_bytes()));
        }
        let (sender, receiver) = oneshot::channel();
        let id = self.next_id();
        raft.read_index(id.clone());
        self.readers.insert(id, (operation.clone(), sender));
        receiver
    }

    /// Calls `propose` with the ID for an entry. The receiver gets the entry's outcome, if it is applied.
    pub fn propose(
        &mut self,
        propose: impl FnOnce(Vec<u8>) -> raft::Result<()>,
    ) -> oneshot::Receiver<Attempt> {
        let (sender, receiver) = oneshot::channel();
        let id = self.next_id();
        if propose(id.clone()).is_ok() {
            self.proposers.insert(id, sender);
        }
        receiver
    }

    fn next_id(&mut self) -> Vec<u8> {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id.to_be_bytes().to_vec()
    }

    fn install(&mut self, snapshot: &Snapshot) {
        if !snapshot.is_empty() {
            self.map = Map(serde_json::from_slice(&snapshot.data).unwrap());
            self.members = snapshot.get_metadata().get_conf_state().clone();
            self.applied = snapshot.get_metadata().index;
        }
    }

    fn apply(&mut self, raft: &mut RawNode<Disk>, entries: Vec<Entry>) {
        for entry in entries {
            self.applied = entry.index;
            let mut outcome = Attempt::Done(Value::Nil);
            if entry.entry_type == EntryType::EntryConfChange {
                self.change_members(raft, &ConfChange::parse_from_bytes(&entry.data).unwrap());
            } else if !entry.data.is_empty() {
                outcome = self.map.apply(&str::from_utf8(&entry.data).unwrap().parse().unwrap());
            }
            if let Some(proposer) = self.proposers.remove(&*entry.context) {
                let _ = proposer.send(outcome);
            }
        }
    }

    fn change_members(&mut self, raft: &mut RawNode<Disk>, change: &ConfChange) {
        self.members = raft.apply_conf_change(change).unwrap();
        // A new member accepts only a snapshot that names it.
        raft.store().compact(self);
        // The library leaves it to its user to depose a leader that has been removed.
        if raft.raft.state == StateRole::Leader && !self.members.voters.contains(&raft.raft.id) {
            raft.raft.become_follower(raft.raft.term, raft::INVALID_ID);
        }
    }

    /// Answers the confirmed reads whose entries have been applied.
    fn answer_reads(&mut self) {
        for read in self.reads.extract_if(.., |read| read.index <= self.applied) {
            if let Some((operation, client)) = self.readers.remove(&read.request_ctx) {
                let _ = client.send(self.map.apply(&operation));
            }
        }
    }
}
