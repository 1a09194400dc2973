//! Finds the reads of growing sets and lists that lack an element.

use std::collections::BTreeMap;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::Operation;
use rustc_hash::{FxHashMap, FxHashSet};

use super::accesses::{self, Access};
use super::kind::AnomalyKind::{BackwardRead, LostWrite, MissedOwnWrite, StaleRead};
use super::tally::Tally;
use super::{conflicts, unknown_form};

pub(super) fn find(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[StaleRead, MissedOwnWrite, BackwardRead, LostWrite]);
    let keys = accesses::by_key(history);
    for accesses in keys.values() {
        find_in_key(accesses, tally)?;
    }
    conflicts::find(history, &keys, tally);
    Ok(())
}

fn find_in_key<'a>(accesses: &[Access<'a>], tally: &mut Tally) -> Result<(), String> {
    let writes = Vec::from_iter(accesses.iter().filter(|access| access.is_acknowledged_write()));
    // For each process, the elements that it has read, each with the last read that returned it.
    let mut sessions: FxHashMap<u64, BTreeMap<&Value, Operation<'a>>> = FxHashMap::default();
    let last_reads = accesses::last_final_reads(accesses);
    let mut final_reads = Vec::new();
    for access in accesses {
        let (read, Some(result)) = (access.operation, &access.read) else { continue };
        let elements: FxHashSet<&Value> = match result {
            Value::Nil => FxHashSet::default(),
            Value::List(elements) => elements.iter().collect(),
            _ => return Err(unknown_form(read)),
        };
        let earlier = writes.iter().take_while(|write| write.operation.id() < read.id());
        let missed = earlier.filter(|write| lacks(&elements, write));
        let missed = Vec::from_iter(missed.map(|write| write.operation));
        if let Some(&write) = missed.iter().find(|write| write.ret() < read.call()) {
            tally.add_once(StaleRead, read, [write]);
        }
        if let Some(&write) = missed.iter().find(|write| write.process() == read.process()) {
            tally.add_once(MissedOwnWrite, read, [write]);
        }
        let seen = sessions.entry(read.process()).or_default();
        if let Some((_, earlier)) = seen.iter().find(|(element, _)| !elements.contains(**element)) {
            tally.add_once(BackwardRead, read, [*earlier]);
        }
        seen.extend(elements.iter().map(|element| (*element, read)));
        if last_reads.iter().any(|last| last.operation.id() == read.id()) {
            final_reads.push(FinalRead { operation: read, elements });
        }
    }
    let Some(last) = final_reads.last() else { return Ok(()) };
    for write in writes {
        let is_missed_by = |read: &FinalRead<'_, '_>| {
            write.operation.ret() < read.operation.call() && lacks(&read.elements, write)
        };
        if final_reads.iter().all(is_missed_by) {
            tally.add_once(LostWrite, write.operation, [last.operation]);
        }
    }
    Ok(())
}

struct FinalRead<'a, 'v> {
    operation: Operation<'a>,
    elements: FxHashSet<&'v Value>,
}

fn lacks(elements: &FxHashSet<&Value>, write: &Access<'_>) -> bool {
    write.written.iter().any(|element| !elements.contains(element))
}
