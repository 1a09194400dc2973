//! Checks state machine safety: all servers apply the same command at each index, in order, and
//! every snapshot equals the result of replaying the commands that it covers.

use std::collections::BTreeMap;

use rashomon_stores::internal::raft::Raft;
use rashomon_stores::internal::raft::log::{Entry, Index, Payload};
use rashomon_stores::internal::raft::snapshot::Snapshot;
use rashomon_stores::kv::{Op, Store, Value};
use rashomon_stores::replica::{NodeId, Replica};

/// Checks that all servers apply the same entry at each log index.
#[derive(Debug, Default)]
pub(super) struct ApplyChecker {
    /// The payload of each entry that some server has applied. `None` for no-op and membership
    /// entries.
    entries: Vec<Option<Payload>>,
    /// Log indexes of the entries that hold commands.
    commands: Vec<Index>,
    /// Last applied index of each server.
    servers: Vec<Index>,
    /// The state that results from replaying a prefix of the entries, and that prefix's length. It
    /// is cached because snapshot indexes mostly increase, so the next replay can usually continue
    /// from here.
    replayed: (usize, Store),
}

impl ApplyChecker {
    /// Creates the checker for a cluster of `servers` servers.
    pub(super) fn new(servers: usize) -> Self {
        ApplyChecker { servers: vec![0; servers], ..ApplyChecker::default() }
    }

    /// Resets the applied index of a server that crashed.
    pub(super) fn reset_server(&mut self, server: usize) {
        self.servers[server] = 0;
    }

    /// Returns the number of commands that at least one server has applied.
    pub(super) fn command_count(&self) -> u64 {
        self.commands.len() as u64
    }

    /// Checks and records the entries that a server applied in its latest step.
    pub(super) fn check_new_entries(&mut self, id: NodeId, core: &Raft) -> Result<(), String> {
        let server = usize::from(id.0) - 1;
        let previous = self.servers[server];
        let current = core.status().applied_index;
        if current < previous {
            return Err(format!(
                "the applied index of {id} went back from {previous} to {current}"
            ));
        }
        if core.log().base().index > previous
            && let Some(snapshot) = core.snapshot()
        {
            self.check_snapshot(id, snapshot)?;
        }
        for index in previous + 1..=current {
            // Entries covered by a snapshot were checked when other servers applied them.
            if let Some(entry) = core.log().get(index) {
                self.check_entry(id, entry)?;
            }
        }
        self.servers[server] = current;
        Ok(())
    }

    /// Checks that `entry` matches the entry that other servers applied at its index.
    fn check_entry(&mut self, id: NodeId, entry: &Entry) -> Result<(), String> {
        let index = entry.index;
        let command = match &entry.payload {
            Payload::Noop | Payload::Members(_) => None,
            Payload::Command(_) | Payload::Transaction(_) => Some(entry.payload.clone()),
        };
        match self.entries.get(index as usize - 1) {
            Some(agreed) if *agreed == command => Ok(()),
            Some(agreed) => Err(format!(
                "{id} applies {command:?} as entry {index}, but another server applied {agreed:?}"
            )),
            None if (self.entries.len() as Index) < index - 1 => {
                Err(format!("{id} applies entry {index}, but no server applied the previous one"))
            }
            None => {
                if command.is_some() {
                    self.commands.push(index);
                }
                self.entries.push(command);
                Ok(())
            }
        }
    }

    /// Checks that `snapshot` equals the state after applying every command that it covers.
    fn check_snapshot(&mut self, id: NodeId, snapshot: &Snapshot) -> Result<(), String> {
        let index = snapshot.last.index as usize;
        if index > self.entries.len() {
            return Err(format!("{id} has a snapshot up to {index}, which no server has applied"));
        }
        let (replayed_count, state) = &mut self.replayed;
        if *replayed_count > index {
            (*replayed_count, *state) = (0, Store::default());
        }
        for command in self.entries[*replayed_count..index].iter().flatten() {
            command.execute(state);
        }
        *replayed_count = index;
        if *state == snapshot.state {
            return Ok(());
        }
        Err(format!("the snapshot of {id} differs from the replayed state at index {index}"))
    }

    /// Returns the number of servers that have applied the `index`th command, and the value that
    /// the command writes.
    pub(super) fn applied_command(&self, index: u64) -> (usize, Option<Value>) {
        let log_index = index.checked_sub(1).and_then(|before| self.commands.get(before as usize));
        let Some(log_index) = log_index else { return (0, None) };
        let servers = self.servers.iter().filter(|applied| *applied >= log_index).count();
        let value = match &self.entries[*log_index as usize - 1] {
            Some(Payload::Command(command)) => match &command.op {
                Op::Put { value, .. } => Some(value.clone()),
                _ => None,
            },
            _ => None,
        };
        (servers, value)
    }

    /// Returns the number of commands at log indexes up to and including `entry`.
    pub(super) fn commands_up_to(&self, entry: Index) -> u64 {
        self.commands.partition_point(|at| *at <= entry) as u64
    }

    /// Checks that servers with the same applied index have the same state.
    pub(super) fn check_equal_states(cores: &[(NodeId, &Raft)]) -> Result<(), String> {
        let mut states = BTreeMap::new();
        for (id, core) in cores {
            let (other, store) =
                *states.entry(core.status().applied_index).or_insert((id, core.store()));
            if store != core.store() {
                return Err(format!("{other} and {id} differ in state at the same applied index"));
            }
        }
        Ok(())
    }
}
