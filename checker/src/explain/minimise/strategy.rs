//! Chooses how a violation is shortened.
//!
//! A model that knows which parts of its results are independent can narrow
//! a violation itself. Otherwise the [shrinker](super) removes whole operations. It needs quadratic
//! time, so in a long history it starts from an [excerpt](Prefix::violating_excerpt).

use super::{MAX_READABLE_LEN, MinimisedHistory, ShrinkBudgets, minimise};
use crate::engines::decide;
use crate::engines::windows::excerpt::Prefix;
use crate::explain::LONG_HISTORY;
use crate::history::operation::OpId;
use crate::model::budget::{Budget, Limit};
use crate::model::cause::{Cause, ProvenCause};
use crate::model::problem::{Problem, Shortage};
use crate::model::{Call, Specification};

/// The shrinker keeps every result as it was recorded, so its counterexample is preferred unless it is
/// more than this many times as long as the narrowed one.
const MAX_LENGTH_RATIO: usize = 2;

/// A history whose last completion is a violation, and the limits for shortening it.
#[derive(Debug)]
pub(in crate::explain) struct Violation<'a, S: Specification> {
    pub(in crate::explain) specification: &'a S,
    pub(in crate::explain) stuck: &'a Call<S::Operation>,
    pub(in crate::explain) cause: Option<&'a ProvenCause>,
    pub(in crate::explain) limit: Limit,
    pub(in crate::explain) memory: usize,
}

impl<S: Specification> Violation<'_, S> {
    /// Returns a proof by counting, if `calls` is hard to read and the proof counts
    /// indeterminate updates. With those, the shrinker keeps most of the history.
    pub(in crate::explain) fn count(&self, calls: &[Call<S::Operation>]) -> Option<Shortage> {
        if self.cause.is_some() || calls.len() <= MAX_READABLE_LEN {
            return None;
        }
        let shortage = (S::ALGORITHMS.count)(self.specification, calls)?;
        (shortage.end == self.stuck.ret && shortage.indeterminate > 0).then_some(shortage)
    }

    /// Returns the model's own counterexample for `calls`, unless they are already easy to read.
    pub(in crate::explain) fn narrow(
        &self,
        calls: &[Call<S::Operation>],
    ) -> Option<MinimisedHistory<S::Operation>> {
        if calls.len() <= MAX_READABLE_LEN {
            return None;
        }
        let budget = Budget::new(self.limit.quarters(2), self.memory);
        let calls = (S::ALGORITHMS.narrow)(self.specification, calls, &self.proof(), &budget)?;
        let is_minimal = calls.len() <= MAX_READABLE_LEN && !budget.is_exhausted();
        Some(MinimisedHistory { calls, truncated_at: 0, before: Vec::new(), is_minimal })
    }

    /// Returns the best counterexample for `calls`. `narrowed` is the result of [`Self::narrow`].
    pub(in crate::explain) fn counterexample(
        &self,
        calls: &[Call<S::Operation>],
        narrowed: Option<MinimisedHistory<S::Operation>>,
    ) -> MinimisedHistory<S::Operation> {
        let Some(narrowed) = narrowed else { return self.shrink(calls) };
        if narrowed.is_minimal || calls.len() > LONG_HISTORY {
            return narrowed;
        }
        let shrunk = self.shrink(calls);
        let is_too_long = shrunk.calls.len() > MAX_LENGTH_RATIO * narrowed.calls.len();
        if is_too_long { narrowed } else { shrunk }
    }

    fn proof(&self) -> Vec<OpId> {
        let proof = self.cause.iter().flat_map(|cause| &cause.proof);
        proof.map(|evidence| evidence.operation).collect()
    }

    fn shrink(&self, calls: &[Call<S::Operation>]) -> MinimisedHistory<S::Operation> {
        let budgets = &ShrinkBudgets::new(self.limit.quarters(3), self.memory, calls.len());
        let excerpt = self.excerpt(calls);
        let calls = excerpt.as_deref().unwrap_or(calls);
        let focused = self.specification.focus(calls);
        let specification = focused.as_ref().unwrap_or(self.specification);
        let is_unwritten = self.cause.is_some_and(|proven| proven.cause == Cause::ValueFromNowhere);
        let impossible = || specification.first_impossible_call(&specification.init(), calls);
        if is_unwritten && impossible().is_some_and(|index| calls[index].id == self.stuck.id) {
            let calls = vec![self.stuck.clone()];
            return MinimisedHistory {
                calls,
                truncated_at: 0,
                before: Vec::new(),
                is_minimal: true,
            };
        }
        minimise(specification, calls, self.stuck.id, &self.proof(), budgets)
    }

    /// Returns a short part of `calls` that is still a violation, if `calls` is long and has such a
    /// part. It includes the operations that prove the cause.
    fn excerpt(&self, calls: &[Call<S::Operation>]) -> Option<Vec<Call<S::Operation>>> {
        if calls.len() <= LONG_HISTORY {
            return None;
        }
        let &Violation { specification, stuck, .. } = self;
        let (proof, budget) = (self.proof(), &Budget::new(self.limit.quarters(1), self.memory));
        let in_proof = (0..calls.len()).filter(|&index| proof.contains(&calls[index].id));
        // A counterexample is easier to read with a write of the observed value, however old it is.
        let writer = calls.iter().rposition(|call| {
            call.id != stuck.id && specification.observes(&stuck.operation, &call.operation)
        });
        let wanted = Vec::from_iter(in_proof.chain(writer));
        Prefix::new(specification, calls, stuck).violating_excerpt(&wanted, &|calls| {
            let focused = specification.focus(calls);
            let specification = focused.as_ref().unwrap_or(specification);
            decide(&Problem { specification, start: &specification.init(), calls }, budget)
        })
    }
}
