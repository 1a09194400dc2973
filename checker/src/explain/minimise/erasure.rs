//! Shrinks a history whose model can erase single observations from an operation.
//!
//! A transaction reads and writes, so removing it with everything that observed it removes most of the
//! later history, and the operations that the violation needs depend on most of the earlier one. With
//! [`Specification::erase`], any operation can be removed alone: the others forget what they may have
//! seen of it. That keeps a linearizable history linearizable, so a subset that is not proves the
//! violation. The same operations with all their observations are then a violation too.

use rustc_hash::FxHashMap;

use super::subject::{Subject, TypedSubject};
use super::{
    CounterexampleShrinker, MAX_DELTA_DEBUGGING_OPS, MinimisedHistory, ShrinkBudgets, outline,
};
use crate::history::{NEVER, OpId};
use crate::model::{Accesses, Call, Specification};

/// Numbers of most recent operations that are tried as the first subset.
const RECENT_OPS_TO_TRY: [usize; 5] = [16, 64, 256, 1024, MAX_DELTA_DEBUGGING_OPS];

/// Like [`minimise`](super::minimise). Returns `None` if the model cannot erase, or if neither
/// `seed` nor the most recent operations prove the violation.
pub(super) fn minimise<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    stuck: OpId,
    seed: &[OpId],
    budgets: &ShrinkBudgets,
) -> Option<MinimisedHistory<S::Operation>> {
    specification.erase(&[], &[])?;
    let is_violation = |calls: &Vec<Call<S::Operation>>| {
        TypedSubject::new(specification, calls, budgets).is_violation(&vec![false; calls.len()])
    };
    let subset_with = |recent: usize| {
        let is_removed = |(index, call): (usize, &Call<S::Operation>)| {
            index + recent < calls.len() && call.id != stuck && !seed.contains(&call.id)
        };
        let mut removed = Vec::from_iter(calls.iter().enumerate().map(is_removed));
        restore_last_writers(specification, calls, &mut removed);
        specification.erase(calls, &removed)
    };
    let only_seed = (!seed.is_empty()).then_some(0);
    let sizes = only_seed.into_iter().chain(RECENT_OPS_TO_TRY);
    let affordable = sizes.take_while(|_| !budgets.shrinking.is_exhausted());
    let first = affordable.filter_map(subset_with).find(is_violation)?;

    let subject = Box::new(TypedSubject::new(specification, &first, budgets).with_erasure());
    let outline = outline(specification, &first);
    let mut shrinker = CounterexampleShrinker::new(subject, &outline, stuck, budgets);
    let is_minimal = shrinker.remove_chunks() && !shrinker.subject.has_untested_removal();
    let calls = specification.erase(&first, &shrinker.removed)?;
    Some(MinimisedHistory { calls, truncated_at: 0, before: Vec::new(), is_minimal })
}

/// For each value that a retained operation reads, also retains the last operation that can have
/// written it, however long ago that was.
fn restore_last_writers<S: Specification>(
    specification: &S,
    calls: &[Call<S::Operation>],
    removed: &mut [bool],
) {
    let (state, mut accesses) = (specification.init(), Accesses::default());
    // The first completion of a retained operation that reads each value.
    let mut deadlines: FxHashMap<u64, u32> = FxHashMap::default();
    for (call, _) in calls.iter().zip(&*removed).filter(|(_, is_removed)| !**is_removed) {
        specification.accesses(&state, &call.operation, &mut accesses);
        for &value in &accesses.reads {
            let deadline = deadlines.entry(value).or_insert(NEVER);
            *deadline = call.ret.min(*deadline);
        }
    }
    for (call, is_removed) in calls.iter().zip(removed).rev() {
        if deadlines.is_empty() {
            break;
        }
        specification.accesses(&state, &call.operation, &mut accesses);
        for value in &accesses.writes {
            if deadlines.get(value).is_some_and(|&deadline| call.call < deadline) {
                deadlines.remove(value);
                *is_removed = false;
            }
        }
    }
}
