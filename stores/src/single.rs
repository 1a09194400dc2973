//! An unreplicated store that executes one command at a time: the baseline for comparisons.
//!
//! Every command is written to a log before the client gets a response (write-ahead logging: Mohan
//! et al., "ARIES", TODS 1992, without undo, because commands are atomic). A snapshot periodically
//! replaces the log, so startup reads at most one snapshot and a bounded number of commands.
//!
//! A command is executed before it is durable, so that later commands need not wait for it. A crash
//! may still undo it, so every response, even to a read, waits until all previously executed
//! commands are durable.

use serde::{Deserialize, Serialize};

use crate::kv::transaction::Transaction;
use crate::kv::{Command, Output, Store};
use crate::replica::effects::Effects;
use crate::replica::{
    Admin, Input, NodeId, RecoverError, Refusal, Replica, Request, Setup, Slot, Status, Time, Write,
};

/// The settings of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Number of commands after which a snapshot replaces the log.
    pub snapshot_every: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options { snapshot_every: 10_000 }
    }
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A snapshot of the state machine.
    Snapshot {
        /// Index of the last command that the snapshot covers.
        last: u64,
        /// The state after that command.
        state: Store,
    },
    /// A command in the write-ahead log.
    Command(Command),
    /// A transaction in the write-ahead log.
    Transaction(Transaction),
}

const SNAPSHOT: Slot = Slot::Numbered(0, 0);

/// Returns the storage key of the log record with index `number`.
fn log_slot(number: u64) -> Slot {
    Slot::Numbered(1, number)
}

/// The protocol logic of the single-node store.
#[derive(Clone, Debug)]
pub struct Single {
    id: NodeId,
    options: Options,
    store: Store,
    /// Index of the last executed command.
    last: u64,
    /// Index of the last command that the snapshot covers.
    snapshot_index: u64,
    writes: u64,
    reads: u64,
}

/// Uninhabited message type: the node has no peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {}

/// Uninhabited timer type: the node sets no timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {}

/// A diagnostic event at the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A snapshot replaced the log.
    Compacted {
        /// Index of the last command that the snapshot covers.
        last: u64,
    },
}

impl std::fmt::Display for Note {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Note::Compacted { last } = self;
        write!(f, "compacts its log up to command {last}")
    }
}

impl Replica for Single {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Note = Note;
    type Options = Options;

    fn recover(
        setup: Setup,
        options: Options,
        disk: Vec<(Slot, Record)>,
        _now: Time,
        _out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        if setup.members != [setup.id] {
            return Err(RecoverError("the single-node store cannot have other members".into()));
        }
        let (store, last, snapshot_index) = recover_from_records(disk)?;
        Ok(Single { id: setup.id, options, store, last, snapshot_index, writes: 0, reads: 0 })
    }

    fn step(&mut self, _now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        match input {
            Input::Request { id, request: Request::Read(key) } => {
                self.reads += 1;
                out.reply(id, Ok(Output::Value(self.store.get(&key))));
            }
            Input::Request { id, request: Request::Write(command) } => {
                let output = self.store.apply(&command);
                self.append_to_log(Record::Command(command), out);
                out.reply(id, Ok(output));
            }
            Input::Request { id, request: Request::Transaction(transaction) } => {
                let output = self.store.transact(&transaction);
                self.append_to_log(Record::Transaction(transaction), out);
                out.reply(id, Ok(output));
            }
            Input::Request { id, request: Request::Admin(admin) } => {
                out.reply_at_once(id, Err(admin_unsupported_error(&admin)));
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply_at_once(id, Err(Refusal::no_contexts()));
            }
            Input::Message { message, .. } => match message {},
            Input::Timer(timer) => match timer {},
            Input::Stored(_) => {}
        }
    }

    fn status(&self) -> Status {
        Status {
            voters: vec![self.id],
            snapshot_index: self.snapshot_index,
            last_index: self.last,
            commit_index: self.last,
            applied_index: self.last,
            writes_proposed: self.writes,
            reads_served: self.reads,
            ..Status::of_peer(self.id)
        }
    }
}

impl Single {
    /// Appends the command that was just executed to the log, and compacts the log when a snapshot
    /// is due.
    fn append_to_log(&mut self, executed: Record, out: &mut Effects<Self>) {
        self.last += 1;
        self.writes += 1;
        out.persist(vec![Write::Put(log_slot(self.last), executed)]);
        if self.last - self.snapshot_index >= self.options.snapshot_every {
            self.compact_log(out);
        }
    }

    fn compact_log(&mut self, out: &mut Effects<Self>) {
        let snapshot = Record::Snapshot { last: self.last, state: self.store.clone() };
        let erase = Write::Erase(log_slot(self.snapshot_index + 1), log_slot(self.last));
        out.persist(vec![Write::Put(SNAPSHOT, snapshot), erase]);
        self.snapshot_index = self.last;
        out.note(Note::Compacted { last: self.last });
    }
}

fn admin_unsupported_error(admin: &Admin) -> Refusal {
    let why = match admin {
        Admin::Transfer { .. } => "this store has no leadership to transfer",
        Admin::AddServer { .. } | Admin::RemoveServer { .. } => {
            "this store always has exactly one node"
        }
    };
    Refusal::Inapplicable { why: why.into() }
}

/// Restores the state from the snapshot and log on disk. Returns the state, the index of the last
/// command, and the last index that the snapshot covers.
fn recover_from_records(disk: Vec<(Slot, Record)>) -> Result<(Store, u64, u64), RecoverError> {
    let (mut store, mut last, mut snapshot_index) = (Store::default(), 0, 0);
    for (stored_slot, record) in disk {
        match record {
            Record::Snapshot { last: number, state } if stored_slot == SNAPSHOT => {
                (store, last, snapshot_index) = (state, number, number);
            }
            Record::Command(command) if stored_slot == log_slot(last + 1) => {
                store.apply(&command);
                last += 1;
            }
            Record::Transaction(transaction) if stored_slot == log_slot(last + 1) => {
                store.transact(&transaction);
                last += 1;
            }
            _ => {
                return Err(RecoverError(format!(
                    "unexpected record at {stored_slot:?} after command {last}"
                )));
            }
        }
    }
    Ok((store, last, snapshot_index))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::kv::Op;
    use crate::kv::session::Session;
    use crate::kv::value::Value;
    use crate::replica::{Effect, RequestId, Ticket};

    fn setup() -> Setup {
        Setup { id: NodeId(1), members: vec![NodeId(1)], seed: 1 }
    }

    fn start_node(disk: &BTreeMap<Slot, Record>, snapshot_every: u64) -> (Single, Effects<Single>) {
        let mut out = Effects::default();
        let records = disk.iter().map(|(slot, record)| (slot.clone(), record.clone())).collect();
        let options = Options { snapshot_every };
        let core = Single::recover(setup(), options, records, Time::ZERO, &mut out);
        (core.expect("a valid disk"), out)
    }

    fn apply_write_batch(disk: &mut BTreeMap<Slot, Record>, batch: Vec<Write<Record>>) {
        for change in batch {
            match change {
                Write::Put(slot, record) => drop(disk.insert(slot, record)),
                Write::Erase(from, to) => disk.retain(|slot, _| *slot < from || *slot > to),
            }
        }
    }

    fn arb_command() -> impl Strategy<Value = Command> {
        let key = (0..3u8).prop_map(|key| key.to_string().into());
        let op = (key, 0..4u8, 0..3i64).prop_map(|(key, kind, number)| {
            let value = Value::Int(number);
            match kind {
                0 => Op::Put { key, value },
                1 => Op::Cas { key, expected: Value::Int(1), new: value },
                2 => Op::Append { key, value },
                _ => Op::Delete { key },
            }
        });
        let session = proptest::option::of((0..2u8, 1..5u64).prop_map(|(client, sequence)| {
            Session { client: client.to_string().into(), sequence }
        }));
        (session, op).prop_map(|(session, op)| Command { session, op })
    }

    proptest! {
        /// All acknowledged commands are recovered in order, wherever the crash happens and however
        /// many unsynced writes survive it.
        #[test]
        fn acknowledged_commands_survive_a_crash(
            commands in proptest::collection::vec(arb_command(), 1..60),
            snapshot_every in 1..9u64,
            crash_after in 0..60usize,
            kept in 0..60usize,
        ) {
            let (mut core, mut out) = start_node(&BTreeMap::new(), snapshot_every);
            let mut oracle = vec![Store::default()];
            let (mut batches, mut replies) = (Vec::new(), Vec::new());
            for (number, command) in commands.iter().take(crash_after).enumerate() {
                let mut next = oracle[number].clone();
                let expected = next.apply(command);
                oracle.push(next);
                let request = Request::Write(command.clone());
                let id = RequestId(number as u64);
                core.step(Time::ZERO, Input::Request { id, request }, &mut out);
                for effect in out.drain() {
                    match effect {
                        Effect::Persist { writes, .. } => batches.push((number + 1, writes)),
                        Effect::Reply { after, reply, .. } => {
                            prop_assert_eq!(&reply, &Ok(expected.clone()));
                            replies.push((after, number + 1));
                        }
                        _ => {}
                    }
                }
            }
            let kept = kept.min(batches.len());
            let mut disk = BTreeMap::new();
            for (_, batch) in batches.iter().take(kept) {
                apply_write_batch(&mut disk, batch.clone());
            }
            let (recovered, _) = start_node(&disk, snapshot_every);
            let executed = batches[..kept].last().map_or(0, |(number, _)| *number);
            prop_assert_eq!(&recovered.store, &oracle[executed]);
            // Every command whose reply could have been sent before the crash must have been
            // recovered.
            for (after, number) in replies {
                prop_assert!(after > Ticket(kept as u64) || number <= executed);
            }
            let log = disk.keys().filter(|stored_slot| **stored_slot != SNAPSHOT).count() as u64;
            prop_assert!(log <= snapshot_every, "{} commands remain in the log", log);
        }
    }

    /// A value that a client has read must survive a crash, so the reply waits for earlier writes.
    #[test]
    fn a_read_waits_for_the_writes_before_it() {
        let (mut core, mut out) = start_node(&BTreeMap::new(), 10);
        let op = Op::Put { key: "x".into(), value: Value::Int(5) };
        let requests = [Request::Write(Command { session: None, op }), Request::Read("x".into())];
        for (number, request) in (1..).zip(requests) {
            core.step(Time::ZERO, Input::Request { id: RequestId(number), request }, &mut out);
        }
        let read = out.drain().find_map(|effect| match effect {
            Effect::Reply { after, to: RequestId(2), reply } => Some((after, reply)),
            _ => None,
        });
        assert_eq!(read, Some((Ticket(1), Ok(Output::Value(Value::Int(5))))));
    }

    #[test]
    fn recovery_rejects_log_gaps_and_multiple_members() {
        let command = Command { session: None, op: Op::Delete { key: "x".into() } };
        let disk = [2].map(|number| (log_slot(number), Record::Command(command.clone())));
        assert!(recover_from_records(disk.into()).is_err());
        let setup = Setup { members: vec![NodeId(1), NodeId(2)], ..setup() };
        let mut out = Effects::default();
        let core = Single::recover(setup, Options::default(), Vec::new(), Time::ZERO, &mut out);
        assert!(core.is_err());
    }
}
