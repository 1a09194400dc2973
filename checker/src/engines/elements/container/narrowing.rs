//! Narrows a violation of a container down to the items that cause it.
//!
//! Leaving out all puts and takes of one value keeps a history linearizable, and so does leaving out
//! a take that found nothing. The operations of a repeated value form several such groups if, at
//! some point, completed takes have removed all of its items.
//!
//! Takes with unknown results are interchangeable, and each removes at most one item. So only the
//! earliest are kept, one for each item that no completed take removes.

use rustc_hash::FxHashMap;

use super::{ContainerCheck, NONE};
use crate::engines::elements::narrowing::{Selection, select_groups};
use crate::engines::elements::search::first_violation::{Answer, Effort};
use crate::engines::elements::timeline::timeline;
use crate::history::operation::NEVER;
use crate::model::Call;
use crate::model::budget::Budget;
use crate::model::objects::container::{ContainerOperation, Discipline};
use ContainerOperation::{Put, Take, TakeNothing, TakeUnknown};

/// Limit on the search steps for all tests together: a fixed amount, and an amount per operation.
const BASE_STEPS: u64 = 100_000;
const STEPS_PER_OP: u64 = 10;

/// Returns a subset of `calls` that is still a violation. Their last completion must be the violation.
pub(crate) fn narrow<D: Discipline>(
    discipline: &D,
    calls: &[Call<ContainerOperation<D::Item>>],
    budget: &Budget,
) -> Vec<Call<ContainerOperation<D::Item>>> {
    let budget = &budget.capped(BASE_STEPS + STEPS_PER_OP * calls.len() as u64);
    let (groups, surpluses) = group_operations(calls);
    let selected = |selection: &Selection| {
        let kept = surpluses.iter().zip(0..).filter(|&(_, group)| selection.contains(group));
        let mut surplus: i64 = kept.map(|(&surplus, _)| surplus.max(0)).sum();
        let mut is_kept = |group: u32| {
            surplus -= i64::from(group == NONE);
            if group == NONE { surplus >= 0 } else { selection.contains(group) }
        };
        let kept = calls.iter().zip(&groups).filter(|&(_, &group)| is_kept(group));
        Vec::from_iter(kept.map(|(call, _)| *call))
    };
    let mut is_violation = |selection: &Selection| {
        if budget.is_exhausted() {
            return false;
        }
        let calls = selected(selection);
        let check = ContainerCheck::new(discipline, &calls);
        check.first_miscount() != NEVER
            || matches!(check.with_search(NEVER, Effort::Brief, budget), Ok(Answer::Refuted { .. }))
    };
    selected(&select_groups(surpluses.len() as u32, &mut is_violation))
}

/// Returns the group of each operation, or `NONE` for a take with an unknown result, and for each
/// group the number of puts minus that of completed takes. Recently completed groups come first.
fn group_operations<T: Copy + Eq + std::hash::Hash>(
    calls: &[Call<ContainerOperation<T>>],
) -> (Vec<u32>, Vec<i64>) {
    let timeline = timeline(calls);
    let (mut groups, mut surpluses) = (vec![NONE; calls.len()], Vec::new());
    let mut current = FxHashMap::default();
    let completions_last = timeline.iter().map(|event| (event.call() as usize, event.is_return()));
    let unfinished = (0..calls.len()).filter(|&index| calls[index].ret == NEVER);
    for (index, is_return) in completions_last.chain(unfinished.map(|index| (index, true))) {
        let (value, change) = match (calls[index].operation, is_return) {
            (Put(value), false) => (Some(value), 1),
            (Take(value), true) => (Some(value), -i64::from(calls[index].ret != NEVER)),
            (TakeNothing, true) => (None, 0),
            (Put(_) | Take(_) | TakeNothing | TakeUnknown, _) => continue,
        };
        // A take that has no item left stays with the last ones, to show that it is a duplicate.
        let continues = |&group: &usize| change <= 0 || surpluses[group] != 0;
        let group = value.and_then(|value| current.get(&value).copied()).filter(continues);
        let group = group.unwrap_or(surpluses.len());
        surpluses.resize(surpluses.len().max(group + 1), 0);
        surpluses[group] += change;
        current.extend(value.map(|value| (value, group)));
        groups[index] = group as u32;
    }
    let (mut numbers, mut ordered) = (vec![NONE; surpluses.len()], Vec::new());
    let completions = timeline.iter().rev().filter(|event| event.is_return());
    for event in completions.chain(&timeline) {
        let group = groups[event.call() as usize] as usize;
        if numbers.get(group) == Some(&NONE) {
            numbers[group] = ordered.len() as u32;
            ordered.push(surpluses[group]);
        }
    }
    let renumber = |group: u32| numbers.get(group as usize).copied().unwrap_or(NONE);
    (groups.into_iter().map(renumber).collect(), ordered)
}
