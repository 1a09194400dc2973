//! Narrows a violation down to the few transactions that cause it.
//!
//! A transaction reads and writes, so removing it with everything that observed it removes most of the
//! later history, and the transactions that the violation needs depend on most of the earlier one. With
//! [`erase`], any transaction can be removed alone: the others forget what they may have seen of it. That
//! keeps a linearizable history linearizable, so a subset that is not proves the violation.

use rustc_hash::FxHashMap;

use super::Transaction;
use super::sources::erase;
use crate::engines::elements::narrowing::{Selection, select_groups};
use crate::engines::{brute, decide};
use crate::history::operation::{NEVER, OpId};
use crate::model::Specification;
use crate::model::budget::Budget;
use crate::model::objects::multi_register::MicroOperation::{self, Read, Write};
use crate::model::objects::multi_register::{MultiRegister, external_accesses};
use crate::model::problem::{Outcome, Problem};

/// Numbers of most recent transactions that are tried, with those of the proof, as the first subset.
const RECENT_TRANSACTIONS: [usize; 6] = [0, 16, 64, 256, 1024, 4096];
/// Step limit for checking one subset: a fixed amount, and an amount per transaction. Without the reads
/// that fix the order of the writes, the search is exponential.
const CHECK_STEPS: (u64, u64) = (50_000, 500);

/// See `Algorithms::narrow`. Returns `None` if neither `proof` nor the most recent transactions
/// prove the violation.
pub(in crate::engines) fn narrow(
    specification: &MultiRegister,
    calls: &[Transaction],
    proof: &[OpId],
    budget: &Budget,
) -> Option<Vec<Transaction>> {
    let stuck = calls.iter().filter(|call| call.ret != NEVER).max_by_key(|call| call.ret)?.id;
    let is_violation = |subset: &[Transaction]| is_proved_violation(specification, subset, budget);
    let first_subset = |recent: usize| {
        let is_removed = |(index, call): (usize, &Transaction)| {
            index + recent < calls.len() && call.id != stuck && !proof.contains(&call.id)
        };
        let mut removed = Vec::from_iter(calls.iter().enumerate().map(is_removed));
        restore_last_writers(calls, &mut removed);
        erase(calls, &removed)
    };
    let select = |subset: &[Transaction]| {
        let selected = |selection: &Selection| {
            let is_removed = |(index, call): (usize, &Transaction)| {
                call.id != stuck && !selection.contains((subset.len() - index) as u32)
            };
            erase(subset, &Vec::from_iter(subset.iter().enumerate().map(is_removed)))
        };
        let groups = subset.len() as u32 + 1;
        selected(&select_groups(groups, &mut |selection| is_violation(&selected(selection))))
    };
    let affordable = RECENT_TRANSACTIONS.into_iter().take_while(|_| !budget.is_exhausted());
    let subset = affordable.map(first_subset).find(|subset| is_violation(subset))?;
    // The first selection also keeps a transaction if the check of a large subset gave up without it.
    Some(select(&select(&subset)))
}

fn is_proved_violation(
    specification: &MultiRegister,
    calls: &[Transaction],
    budget: &Budget,
) -> bool {
    if let Some(is_linearizable) = brute::linearizable(specification, calls) {
        return !is_linearizable;
    }
    if budget.is_exhausted() {
        return false;
    }
    let capped = budget.capped(CHECK_STEPS.0 + CHECK_STEPS.1 * calls.len() as u64);
    let outcome = decide(&Problem { specification, start: &specification.init(), calls }, &capped);
    budget.spend(capped.steps_used() as usize);
    matches!(outcome, Outcome::Violation { .. })
}

/// For each value that a retained transaction reads, also retains the last transaction that can have
/// written it, however long ago that was.
fn restore_last_writers(calls: &[Transaction], removed: &mut [bool]) {
    // For each write, the first completion of a retained transaction that reads its value.
    let mut deadlines: FxHashMap<MicroOperation, u32> = FxHashMap::default();
    for (call, _) in calls.iter().zip(&*removed).filter(|(_, is_removed)| !**is_removed) {
        for access in external_accesses(&call.operation) {
            if let Read(register, value) = access {
                let deadline = deadlines.entry(Write(register, value)).or_insert(NEVER);
                *deadline = call.ret.min(*deadline);
            }
        }
    }
    for (call, is_removed) in calls.iter().zip(removed).rev() {
        if deadlines.is_empty() {
            break;
        }
        for access in external_accesses(&call.operation) {
            if deadlines.get(&access).is_some_and(|&deadline| call.call < deadline) {
                deadlines.remove(&access);
                *is_removed = false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Part;
    use crate::model::built_in::Model;
    use crate::model::objects::multi_register::{MultiRegister, decode_parts};
    use crate::support::{Workload, history};
    use crate::thorough::cases;

    /// Asserts that `calls` stay linearizable if any subset is erased. Returns the number of subsets
    /// whose plain removal would be a false violation.
    fn check_erasures(specification: &MultiRegister, calls: &[Transaction]) -> usize {
        let mut count = 0;
        for subset in 0..1 << calls.len() {
            let removed = Vec::from_iter((0..calls.len()).map(|bit| subset >> bit & 1 == 1));
            let verdict = brute::linearizable(specification, &erase(calls, &removed));
            assert_eq!(verdict, Some(true), "{calls:#?} without {removed:?}");
            let kept = calls.iter().zip(&removed).filter(|(_, is_removed)| !**is_removed);
            let kept = Vec::from_iter(kept.map(|(call, _)| call.clone()));
            count += usize::from(brute::linearizable(specification, &kept) == Some(false));
        }
        count
    }

    #[test]
    fn erasure_preserves_linearizability() {
        let (workload, mut count) = (Workload::MultiRegister, 0);
        for seed in 0..cases(4_000) {
            let (history, mut rng) = history(workload, seed, brute::LIMIT);
            let Ok(Model::MultiRegister { initial, nil }) = workload.model(&mut rng).parse() else {
                panic!("seed {seed} has another model");
            };
            let parts = decode_parts(&history, &initial, nil).expect("decodes");
            for Part { specification, calls, .. } in &parts {
                if brute::linearizable(specification, calls) == Some(true) {
                    count += check_erasures(specification, calls);
                }
            }
        }
        assert!(count > 50, "only {count} removals needed an erased read");
    }
}
