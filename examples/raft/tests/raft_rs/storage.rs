//! The log and the state machine. The log and the latest snapshot survive crashes, as far as they are synced.

use std::collections::BTreeMap;

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfState, Entry, EntryType, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, RawNode, ReadState, Ready, StateRole};
use raft::{Storage, StorageError};
use rashomon::prelude::{AppliedLog, Attempt, BufferedDisk, Operation, Value};
use tokio::sync::oneshot;

use crate::map::Map;

/// Frequent snapshots make a node that falls behind install one.
const SNAPSHOT_INTERVAL: u64 = 50;

/// Writes and applies what Raft has ready.
pub fn handle_ready(raft: &mut RawNode<Disk>, machine: &mut StateMachine, mut ready: Ready) {
    raft.store().save(&ready);
    machine.install(ready.snapshot());
    machine.reads.extend(ready.take_read_states());
    let committed = ready.take_committed_entries();
    raft.advance_append_async(ready);
    machine.apply(raft, committed);
    report_applied(raft, machine);
    machine.answer_reads();
    if machine.applied >= raft.store().first_index().unwrap() + SNAPSHOT_INTERVAL {
        raft.store().compact(machine);
    }
}

/// Tells Raft that the `Ready` with this `number` is on the disk.
pub fn handle_synced(raft: &mut RawNode<Disk>, machine: &StateMachine, number: u64) {
    raft.on_persist_ready(number);
    report_applied(raft, machine);
}

fn report_applied(raft: &mut RawNode<Disk>, machine: &StateMachine) {
    // A snapshot is applied before it is synced.
    if machine.applied <= raft.raft.raft_log.persisted {
        raft.advance_apply_to(machine.applied);
    }
}

/// Advances Raft's clock. A snapshot may have been lost, so one that is unanswered is sent again.
pub fn tick(raft: &mut RawNode<Disk>) {
    let peers: Vec<u64> = raft.raft.prs().iter().map(|(id, _)| *id).collect();
    for peer in peers {
        raft.report_snapshot(peer, raft::SnapshotStatus::Failure);
    }
    raft.tick();
}

#[derive(Clone, Default)]
pub struct Data {
    state: HardState,
    snapshot: Snapshot,
    /// The entries that follow the snapshot.
    entries: Vec<Entry>,
}

impl Data {
    fn first_index(&self) -> u64 {
        self.snapshot.get_metadata().index + 1
    }

    /// Returns the position in `entries` of the entry with this `index`.
    fn offset(&self, index: u64) -> raft::Result<usize> {
        let offset = index.checked_sub(self.first_index()).ok_or(StorageError::Compacted)?;
        Ok(offset as usize)
    }
}

pub struct Disk {
    data: BufferedDisk<Data>,
    founders: ConfState,
}

impl Disk {
    pub fn open(data: BufferedDisk<Data>, founders: impl Iterator<Item = u64>) -> Self {
        Disk { data, founders: ConfState::from((founders, [])) }
    }

    pub fn sync(&self) -> impl Future<Output = ()> + use<> {
        self.data.sync()
    }

    fn save(&self, ready: &Ready) {
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().clone());
        let (entries, state) = (ready.entries().clone(), ready.hs().cloned());
        self.data.write(move |data| {
            if let Some(snapshot) = snapshot {
                data.snapshot = snapshot;
                data.entries.clear();
            }
            if let Some(first) = entries.first() {
                data.entries.truncate(data.offset(first.index).unwrap());
            }
            data.entries.extend(entries);
            if let Some(state) = state {
                data.state = state;
            }
        });
    }

    /// Replaces the applied entries by a snapshot of `machine`, if there are any.
    pub fn compact(&self, machine: &StateMachine) {
        let Ok(last) = self.data.read(|data| data.offset(machine.applied)) else { return };
        let data = serde_json::to_vec(&machine.map.0).unwrap().into();
        let mut snapshot = Snapshot { data, ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = machine.applied;
        metadata.term = self.term(machine.applied).unwrap();
        metadata.set_conf_state(machine.members.clone());
        self.data.write(move |data| {
            data.entries.drain(..=last);
            data.snapshot = snapshot;
        });
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.data.read(|data| {
            let stored = data.snapshot.get_metadata().get_conf_state();
            let members = if data.snapshot.is_empty() { &self.founders } else { stored };
            RaftState::new(data.state.clone(), members.clone())
        }))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        self.data.read(|data| {
            let mut entries = data.entries[data.offset(low)?..data.offset(high)?].to_vec();
            raft::util::limit_size(&mut entries, max_size.into());
            Ok(entries)
        })
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.data.read(|data| match data.snapshot.get_metadata() {
            snapshot if snapshot.index == index => Ok(snapshot.term),
            _ => Ok(data.entries.get(data.offset(index)?).ok_or(StorageError::Unavailable)?.term),
        })
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.data.read(Data::first_index))
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.data.read(|data| data.first_index() + data.entries.len() as u64 - 1))
    }

    fn snapshot(&self, _index: u64, _to: u64) -> raft::Result<Snapshot> {
        Ok(self.data.read(|data| data.snapshot.clone()))
    }
}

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
    applied_log: AppliedLog,
}

impl StateMachine {
    pub fn recover(disk: &Disk, seed: u64, applied_log: AppliedLog) -> Self {
        let mut machine = StateMachine {
            map: Map::default(),
            members: disk.initial_state().unwrap().conf_state,
            applied: 0,
            last_id: seed,
            proposers: BTreeMap::new(),
            readers: BTreeMap::new(),
            reads: Vec::new(),
            applied_log,
        };
        disk.data.read(|data| machine.install(&data.snapshot));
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
            let text = String::from_utf8_lossy(&entry.data);
            self.applied_log.record(entry.index, (entry.term, text, &self.map));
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
