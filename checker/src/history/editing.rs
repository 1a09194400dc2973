//! Changes to the operations of a history, with which a check tries another reading of it.

use rustc_hash::{FxHashMap, FxHashSet};

use super::event_columns::EventTimestamps;
use super::operation::{History, NEVER, OpId, Operation, Outcome};
use super::value::Value;
use super::value::intern::ValueId;
use crate::common::sort;

impl History {
    /// Replaces the argument of operation `id` with its result.
    pub(crate) fn use_result_as_argument(&mut self, id: OpId) {
        let partial = self.info_values.get(&id.0).copied();
        self.columns.input[id.0 as usize] = partial.unwrap_or(self.columns.output[id.0 as usize]);
    }

    /// Marks the successful operation `id` as failed.
    pub(crate) fn mark_failed(&mut self, id: OpId) {
        self.columns.outcome[id.0 as usize] = Outcome::Fail;
    }

    /// Makes `nil` the result of an operation.
    pub(crate) fn forget_result(&mut self, id: OpId) {
        self.columns.output[id.0 as usize] = ValueId::NIL;
    }

    /// Discards the result of operation `id`, which becomes indeterminate.
    pub(crate) fn mark_indeterminate(&mut self, id: OpId) {
        let row = id.0 as usize;
        let completion = std::mem::replace(&mut self.columns.ret[row], NEVER);
        if completion != NEVER {
            self.info_events.insert(id.0, self.ranks.event_at(completion));
        }
        (self.columns.outcome[row], self.columns.output[row]) = (Outcome::Info, ValueId::NIL);
    }

    /// Replaces the argument and the result of operation `id`.
    pub(crate) fn set_values(&mut self, id: OpId, argument: &Value, result: &Value) {
        self.columns.input[id.0 as usize] = self.values.intern(argument);
        self.columns.output[id.0 as usize] = self.values.intern(result);
    }

    pub(crate) fn set_key(&mut self, id: OpId, key: &Value) {
        self.columns.key[id.0 as usize] = self.values.intern(key);
    }

    /// Multiplies all times by `factor`. Returns `None` if one of them overflows.
    pub(crate) fn with_scaled_times(&self, factor: u64) -> Option<History> {
        let mut times = EventTimestamps::default();
        for event in 0..self.times.len() {
            times.push(match self.times.get(event) {
                Some(time) => Some(time.checked_mul(factor)?),
                None => None,
            });
        }
        Some(History { times, ..self.clone() })
    }

    /// Returns the history in which each client that continued after an indeterminate operation has
    /// one process for all its other operations. Returns `None` if no client continued.
    ///
    /// The reader gives such a client a new process, which orders the indeterminate operation after
    /// the earlier ones, but drops their order before the later ones. This is the reverse, so each
    /// form has only constraints that are true.
    pub(crate) fn with_rejoined_clients(&self) -> Option<History> {
        if self.first_processes.iter().all(|(process, first)| process == first) {
            return None;
        }
        let mut operations: Vec<Operation<'_>> = self.operations().collect();
        sort::by_key(&mut operations, |operation| operation.call());
        let mut previous: FxHashMap<u64, Operation<'_>> = FxHashMap::default();
        let (mut continued, mut concurrent) = (FxHashSet::default(), FxHashSet::default());
        for operation in operations {
            let client = operation.client_number();
            match previous.insert(client, operation) {
                Some(earlier) if earlier.outcome() == Outcome::Info => continued.insert(client),
                // Several threads share the client's ID.
                Some(earlier) if earlier.process() != operation.process() => {
                    concurrent.insert(client)
                }
                _ => false,
            };
        }
        continued.retain(|client| !concurrent.contains(client));
        if continued.is_empty() {
            return None;
        }
        let mut joined = self.clone();
        let mut next_process = self.processes.iter().max()?.checked_add(1)?;
        let mut sessions: FxHashMap<u64, u32> = FxHashMap::default();
        for operation in self.operations().filter(|it| it.outcome() != Outcome::Info) {
            let client = operation.client_number();
            if !continued.contains(&client) {
                continue;
            }
            let session = sessions.entry(client).or_insert_with(|| {
                joined.processes.push(next_process);
                joined.clients.insert(next_process, self.client(client).into());
                joined.first_processes.insert(next_process, client);
                next_process = next_process.wrapping_add(1);
                joined.processes.len() as u32 - 1
            });
            joined.columns.process[operation.id().0 as usize] = *session;
        }
        Some(joined)
    }
}
