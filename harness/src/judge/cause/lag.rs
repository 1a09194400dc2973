//! Finds the replica that is behind in a divergence, and the first write that it lacks.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rustc_hash::FxHashMap;

use super::later_reads::{Write, read_result, writes};

/// The updates of one key, in the order of their invocations.
type Updates<'a> = Vec<(Operation<'a>, Write)>;

/// What one replica lacks after the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lag<'a> {
    pub(super) node: &'a str,
    /// The earliest acknowledged write that it lacks, and its last read of that key.
    pub(super) first_missed: Operation<'a>,
    pub(super) read: Operation<'a>,
    /// The number of keys on which it is behind another replica.
    pub(super) keys: usize,
}

impl<'a> Lag<'a> {
    /// Returns the lag of the replica that is behind on the most keys, if one is behind on more than
    /// any other.
    pub(super) fn largest(history: &'a History) -> Option<Self> {
        let mut updates: FxHashMap<Option<Value>, Updates<'a>> = FxHashMap::default();
        for operation in history.operations() {
            for write in writes(&operation) {
                updates.entry(write.key.clone()).or_default().push((operation, write));
            }
        }
        let mut lags: BTreeMap<&str, Lag<'a>> = BTreeMap::new();
        for (key, reads) in last_final_reads(history)? {
            let Some(updates) = updates.get(&key) else { continue };
            for (node, (read, result)) in &reads {
                let Some(missed) = first_missed(updates, result, &reads) else { continue };
                let lag = Lag { node, first_missed: missed, read: *read, keys: 0 };
                let known = lags.entry(node).or_insert(lag);
                known.keys += 1;
                if missed.call() < known.first_missed.call() {
                    (known.first_missed, known.read) = (missed, *read);
                }
            }
        }
        let largest = *lags.values().max_by_key(|lag| lag.keys)?;
        let has_rival =
            lags.values().any(|lag| lag.node != largest.node && lag.keys == largest.keys);
        (!has_rival).then_some(largest)
    }
}

/// Each node's last final read of one key, with its result.
type FinalReads<'a> = BTreeMap<&'a str, (Operation<'a>, Value)>;

fn last_final_reads(history: &History) -> Option<FxHashMap<Option<Value>, FinalReads<'_>>> {
    let marker = history.named_events().iter().rfind(|event| &*event.f == FINAL_READS)?;
    let mut reads: FxHashMap<Option<Value>, FinalReads<'_>> = FxHashMap::default();
    for read in history.operations().filter(|it| it.call_time() >= marker.time) {
        if let (Some(node), Some(result)) = (read.answered_by(), read_result(&read, &read.key())) {
            reads.entry(read.key()).or_default().insert(node, (read, result));
        }
    }
    Some(reads)
}

/// Returns the first acknowledged update that `result` lacks, if one of the `reads` has it or a later
/// one.
fn first_missed<'a>(
    updates: &Updates<'a>,
    result: &Value,
    reads: &FinalReads<'_>,
) -> Option<Operation<'a>> {
    let is_elsewhere = |write: &Write| reads.values().any(|(_, other)| write.is_in(other));
    let own = updates.iter().rposition(|(_, write)| !write.is_element && write.is_in(result));
    let later = &updates[own.map_or(0, |position| position + 1)..];
    let is_replaced = later.iter().any(|(_, write)| !write.is_element && is_elsewhere(write));
    let is_missed = |write: &Write| match write.is_element {
        true => !write.is_in(result) && is_elsewhere(write),
        false => is_replaced,
    };
    let mut acknowledged = later.iter().filter(|(update, _)| update.outcome() == Outcome::Ok);
    acknowledged.find(|(_, write)| is_missed(write)).map(|(update, _)| *update)
}
