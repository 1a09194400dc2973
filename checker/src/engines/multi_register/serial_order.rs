//! Asks the checker of transactions for an order, if the reads reveal which writes they saw.
//!
//! Linearizability of this model is strict serializability. With many concurrent transactions, inferring
//! their dependencies is much faster than a search over the pending ones. The source of a value that
//! was written more than once is a guess, so the caller must replay the order.

use rustc_hash::FxHashMap;

use super::Transaction;
use crate::history::operation::{NEVER, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::budget::Budget;
use crate::model::objects::multi_register::MicroOperation::{Read, Write};
use crate::model::objects::multi_register::external_accesses;
use crate::transactions::check::check_within;
use crate::transactions::input::history::{self, OpKind};
use crate::transactions::input::history_builder::HistoryBuilder;
use crate::transactions::level::Level;
use crate::transactions::report::Options;

/// No order is sought if there is more than one guessed source per this many transactions.
const TRANSACTIONS_PER_GUESS: usize = 16;
/// Step limit of the checker of transactions: a base amount, plus an amount per transaction.
const STEPS: (u64, u64) = (1_000_000, 20_000);

/// An access to a register, in which each write has a value of its own.
#[derive(Clone, Copy, Debug)]
struct UniqueAccess {
    register: u32,
    kind: OpKind,
    /// The index of the transaction that wrote the value, or 0 for the starting value.
    writer: usize,
}

/// Returns the indices of `calls` in an order that is probably legal from `start`.
pub(super) fn suggest(
    start: &[ValueId],
    calls: &[Transaction],
    budget: &Budget,
) -> Option<Vec<u32>> {
    let accesses = with_unique_values(start, calls)?;
    let (history, indices) = as_transactions(calls, &accesses)?;
    let steps = STEPS.0 + STEPS.1 * calls.len() as u64;
    let options = Options { steps, memory: budget.memory(), ..Options::default() };
    let level = Level::STRICT_SERIALIZABLE;
    let report = check_within(&history, &options, &[level], budget).report;
    let witness = report.witnesses.into_iter().find(|witness| witness.level == level)?;
    Some(witness.order.into_iter().map(|number| indices[number as usize]).collect())
}

/// Returns the accesses of each transaction, assuming that a read saw the write of its value that was
/// invoked last before the read completed. Returns `None` if that is too often a guess.
fn with_unique_values(start: &[ValueId], calls: &[Transaction]) -> Option<Vec<Vec<UniqueAccess>>> {
    let mut writers: FxHashMap<(u32, ValueId), Vec<usize>> = FxHashMap::default();
    for (index, call) in calls.iter().enumerate() {
        for access in external_accesses(&call.operation) {
            if let Write(register, value) = access {
                writers.entry((register, value)).or_default().push(index);
            }
        }
    }
    let (mut all, mut guesses) = (Vec::with_capacity(calls.len()), 0);
    for (index, call) in calls.iter().enumerate() {
        let mut accesses = Vec::new();
        for access in external_accesses(&call.operation) {
            let (register, kind, writer) = match access {
                Write(register, _) => (register, OpKind::Write, index),
                Read(..) if call.ret == NEVER => continue,
                Read(register, value) => {
                    let writers = writers.get(&(register, value)).map_or(&[][..], Vec::as_slice);
                    let in_time = writers.partition_point(|&writer| calls[writer].call < call.ret);
                    let is_initial = start[register as usize] == value;
                    guesses += usize::from(in_time + usize::from(is_initial) > 1);
                    match writers[..in_time].iter().rfind(|&&writer| writer != index) {
                        Some(&writer) => (register, OpKind::Read, writer),
                        None if is_initial => (register, OpKind::ReadInitial, 0),
                        None => return None,
                    }
                }
            };
            accesses.push(UniqueAccess { register, kind, writer });
        }
        all.push(accesses);
    }
    (guesses <= calls.len().div_ceil(TRANSACTIONS_PER_GUESS)).then_some(all)
}

/// Returns `calls` as a history of transactions, and the index in `calls` of each of those.
fn as_transactions(
    calls: &[Transaction],
    accesses: &[Vec<UniqueAccess>],
) -> Option<(history::History, Vec<u32>)> {
    let mut events = Vec::with_capacity(2 * calls.len());
    for (index, call) in calls.iter().enumerate() {
        events.extend([(call.call, index), (call.ret, index)]);
    }
    events.sort_unstable();
    let (mut builder, mut indices) = (HistoryBuilder::default(), Vec::with_capacity(calls.len()));
    // Processes are reused, because the cost of the check grows with their number.
    let (mut processes, mut idle) = (vec![0; calls.len()], Vec::new());
    for (position, index) in events {
        for &UniqueAccess { register, kind, writer } in &accesses[index] {
            let key = builder.int_key_id(register.into());
            let datum = builder.history.data.datum(&Value::Int(writer as i64));
            builder.push_op(key, kind, datum);
        }
        if position == calls[index].call {
            processes[index] = idle.pop().unwrap_or(index as u64);
            builder.record_invocation(processes[index], None, 0);
        } else {
            let outcome = if position == NEVER { Outcome::Info } else { Outcome::Ok };
            builder.record_completion(processes[index], outcome, None, 0).ok()?;
            idle.push(processes[index]);
            indices.push(index as u32);
        }
    }
    Some((builder.finish(true).ok()?, indices))
}
