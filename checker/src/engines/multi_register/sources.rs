//! Finds the writes that a read can have seen, judging by real time alone.
//!
//! In a linearization, a read returns the last write to its register, or the starting value if there is
//! none. That write was invoked before the read completed. It is also not *hidden*: no write to the
//! register was invoked after it completed, and completed before the read was invoked. Two things follow.
//!
//! - A read is impossible if the starting value and all writes of its value are ruled out.
//! - Deleting transactions from a linearization keeps a read legal if all deleted writes of its value
//!   are ruled out, because the write that it saw is then still the last one before it.

use super::Transaction;
use crate::history::operation::NEVER;
use crate::history::value::intern::ValueId;
use crate::model::objects::multi_register::MicroOperation::{self, Read, Write};
use crate::model::objects::multi_register::external_accesses;

/// One write that a transaction leaves behind.
#[derive(Clone, Copy, Debug)]
struct IndexedWrite {
    /// The register, the value, and the position of the invocation.
    key: (u32, u32, u32),
    /// The last completion of this and all earlier writes of the value.
    last_completion: u32,
}

/// The writes of some transactions, by register and value.
#[derive(Debug)]
struct WritesByValue(Vec<IndexedWrite>);

impl WritesByValue {
    fn new(calls: &mut dyn Iterator<Item = &Transaction>) -> Self {
        let mut writes = Vec::new();
        for call in calls {
            for access in external_accesses(&call.operation) {
                if let Write(register, value) = access {
                    let key = (register, value.0, call.call);
                    writes.push(IndexedWrite { key, last_completion: call.ret });
                }
            }
        }
        writes.sort_unstable_by_key(|write| write.key);
        for index in 1..writes.len() {
            let IndexedWrite { key: (register, value, _), last_completion } = writes[index - 1];
            let write = &mut writes[index];
            if (write.key.0, write.key.1) == (register, value) {
                write.last_completion = write.last_completion.max(last_completion);
            }
        }
        WritesByValue(writes)
    }

    /// Returns the last completion among the writes of `value` that were invoked before `position`.
    fn last_completion(&self, register: u32, value: ValueId, position: u32) -> Option<u32> {
        let end = self.0.partition_point(|write| write.key < (register, value.0, position));
        let write = self.0[..end].last()?;
        ((write.key.0, write.key.1) == (register, value.0)).then_some(write.last_completion)
    }
}

/// One completed write, which hides those that completed before it was invoked.
#[derive(Clone, Copy, Debug)]
struct Overwrite {
    /// The register, and the position of the completion.
    key: (u32, u32),
    /// The last invocation of this and all earlier writes to the register.
    last_invocation: u32,
}

/// The completed writes of some transactions, by register.
#[derive(Debug)]
struct Overwrites(Vec<Overwrite>);

impl Overwrites {
    fn new(calls: &mut dyn Iterator<Item = &Transaction>) -> Self {
        let mut writes = Vec::new();
        for call in calls.filter(|call| call.ret != NEVER) {
            for access in &call.operation {
                if let Write(register, _) = *access {
                    let key = (register, call.ret);
                    writes.push(Overwrite { key, last_invocation: call.call });
                }
            }
        }
        writes.sort_unstable_by_key(|write| write.key);
        for index in 1..writes.len() {
            let Overwrite { key: (register, _), last_invocation } = writes[index - 1];
            let write = &mut writes[index];
            if write.key.0 == register {
                write.last_invocation = write.last_invocation.max(last_invocation);
            }
        }
        Overwrites(writes)
    }

    /// Returns the last invocation among the writes to `register` that completed before `position`.
    fn last_invocation(&self, register: u32, position: u32) -> Option<u32> {
        let end = self.0.partition_point(|write| write.key < (register, position));
        let write = self.0[..end].last()?;
        (write.key.0 == register).then_some(write.last_invocation)
    }
}

/// Returns the index of the earliest-completing transaction that read a value which real time rules out.
pub(super) fn first_stale_read(start: &[ValueId], calls: &[Transaction]) -> Option<usize> {
    let writes = WritesByValue::new(&mut calls.iter());
    let overwrites = Overwrites::new(&mut calls.iter());
    let is_impossible = |reader: &Transaction, access: MicroOperation| {
        let Read(register, value) = access else { return false };
        let written_until = writes.last_completion(register, value, reader.ret);
        match overwrites.last_invocation(register, reader.call) {
            Some(overwritten_from) => written_until.is_none_or(|end| end < overwritten_from),
            None => written_until.is_none() && start[register as usize] != value,
        }
    };
    let completed = calls.iter().enumerate().filter(|(_, call)| call.ret != NEVER);
    let stale = completed.filter(|(_, call)| {
        external_accesses(&call.operation).any(|access| is_impossible(call, access))
    });
    stale.min_by_key(|(_, call)| call.ret).map(|(index, _)| index)
}

/// Returns the `calls` that are not `removed`, without the reads that may have seen a removed write. For
/// readability, a read of a written value also goes if no write of that value is left.
pub(super) fn erase(calls: &[Transaction], removed: &[bool]) -> Vec<Transaction> {
    let those = |are_removed: bool| {
        let flagged = calls.iter().zip(removed);
        flagged.filter(move |(_, is_removed)| **is_removed == are_removed).map(|(call, _)| call)
    };
    let removed_writes = WritesByValue::new(&mut those(true));
    let kept_writes = WritesByValue::new(&mut those(false));
    let overwrites = Overwrites::new(&mut those(false));
    let stays = |reader: &Transaction, access: &MicroOperation| {
        let Read(register, value) = *access else { return true };
        let Some(end) = removed_writes.last_completion(register, value, reader.ret) else {
            return true;
        };
        let are_hidden = overwrites.last_invocation(register, reader.call) > Some(end);
        are_hidden && kept_writes.last_completion(register, value, reader.ret).is_some()
    };
    let erase = |call: &Transaction| {
        let steps = call.operation.iter().filter(|access| stays(call, access));
        call.with_operation(steps.copied().collect())
    };
    those(false).map(erase).collect()
}
