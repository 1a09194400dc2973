//! Adds to a counterexample the transactions on which its dependencies rest.
//!
//! A cycle may rely on an order of writes that only a transaction outside it reveals. The listed
//! transactions are a proof if the level is still violated when all others are indeterminate, so that
//! their results and sessions are unknown. Until they are, a search by bisection adds one more.

use rustc_hash::FxHashSet;

use super::input::history::{History, NEVER, OpKind};
use super::versions::predicate_reads::Source;
use super::violation::{Inference, Violation, ViolationParticipants};
use crate::common::bisect::{Probe, first_failure};
use crate::history::operation::Outcome;

/// Limits for completing one counterexample: the number of checks, and their reads and writes in total.
const MAX_CHECKS: usize = 200;
const MAX_CHECKED_OPERATIONS: usize = 3_000_000;
/// Maximum number of transactions to add. More would bury the cycle.
const MAX_ADDED: usize = 8;

/// Adds the missing transactions to `violation`. `is_violated` checks its level, or returns `None` if
/// that is undecided.
pub(super) fn complete(
    violation: &mut Violation,
    history: &History,
    is_violated: &dyn Fn(&History) -> Option<bool>,
) {
    let mut checks_left = MAX_CHECKS.min(1 + MAX_CHECKED_OPERATIONS / history.operations().max(1));
    let mut proves = |txns: &[u32]| {
        checks_left = checks_left.checked_sub(1)?;
        is_violated(&history.with_results_of(txns))
    };
    let mut listed: Vec<u32> = violation.transactions.iter().map(|txn| txn.index as u32).collect();
    if proves(&listed) != Some(false) {
        return;
    }
    let keys_of = |txn: &u32| history.ops_of(*txn).iter().map(|op| op.key);
    let mut is_involved = vec![false; history.keys.len()];
    listed.iter().flat_map(keys_of).for_each(|key| is_involved[key as usize] = true);
    // Those that share a key and are close in time come first.
    let mut candidates: Vec<u32> =
        (0..history.len() as u32).filter(|txn| !listed.contains(txn)).collect();
    candidates.sort_by_cached_key(|txn| {
        let shares_key = keys_of(txn).any(|key| is_involved[key as usize]);
        (!shares_key, listed.iter().map(|other| other.abs_diff(*txn)).min())
    });
    // Together with all `candidates`, the listed transactions are always a proof.
    let mut is_complete = true;
    while is_complete && !candidates.is_empty() {
        let needed = first_failure(0..=candidates.len() as i64, Some(0), &mut |count| {
            let result = proves(&[&listed, &candidates[..count as usize]].concat());
            is_complete = result.is_some();
            result.map_or(Probe::Stop, Probe::fails_if)
        });
        candidates.truncate(needed as usize);
        listed.extend(candidates.pop());
        is_complete &= listed.len() <= violation.transactions.len() + MAX_ADDED;
    }
    if !is_complete {
        let claim = "these dependencies also rest on transactions that are not listed".to_owned();
        return violation.orders.push(Inference { claim, steps: Vec::new() });
    }
    let added = listed.split_off(violation.transactions.len());
    let names: Vec<String> = (1..=added.len()).map(|n| format!("T{}", listed.len() + n)).collect();
    let claim = format!("these dependencies also rest on the results of {}", names.join(", "));
    violation.orders.push(Inference { claim, steps: Vec::new() });
    let keys = added.iter().flat_map(keys_of).collect();
    violation.transactions.extend(ViolationParticipants::new(history, added, keys).participants());
}

impl History {
    /// Returns a copy in which every committed transaction that is not in `kept` is indeterminate.
    fn with_results_of(&self, kept: &[u32]) -> History {
        let mut is_kept = vec![false; self.len()];
        kept.iter().for_each(|txn| is_kept[*txn as usize] = true);
        let (mut history, mut longest_reads) = (self.clone(), vec![0; self.lists.len()]);
        // Indeterminate transactions do not order each other, so they can share a session.
        let sessions: FxHashSet<u32> =
            kept.iter().map(|txn| self.txns[*txn as usize].process).collect();
        let unknown_session =
            (0..u32::MAX).find(|session| !sessions.contains(session)).unwrap_or(0);
        for ((number, txn), is_kept) in (0..).zip(&mut history.txns).zip(&is_kept) {
            if !is_kept && txn.outcome == Outcome::Ok {
                (txn.outcome, txn.ret) = (Outcome::Info, NEVER);
                txn.process = unknown_session;
            }
            for op in &mut history.ops[txn.first as usize..][..self.ops_of(number).len()] {
                if !is_kept && !op.kind.is_write() {
                    op.kind = OpKind::ReadUnknown;
                } else if op.kind == OpKind::ReadList {
                    let longest = &mut longest_reads[op.key as usize];
                    *longest = (op.datum as usize).max(*longest);
                }
            }
        }
        for read in history.key_reads.iter_mut().filter(|read| !is_kept[read.txn as usize]) {
            read.source = Source::Initial;
        }
        for element in &mut history.repeated_elements {
            element.positions.retain(|position| *position < longest_reads[element.key as usize]);
        }
        for (list, length) in history.lists.iter_mut().zip(longest_reads) {
            list.elements.truncate(length);
        }
        history
    }
}
