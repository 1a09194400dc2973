//! Proves a violation in a long history from a short part of it, an *excerpt*.
//!
//! An operation cannot have observed an update if an overwrite lies between them in real time. So
//! for each of its operations that depends on the state, an excerpt contains an earlier overwrite
//! that does not (an *anchor*), and every update that the operation may have observed since then.
//! Removing all other operations from a valid order leaves a valid order of the excerpt. If the
//! excerpt is not linearizable, neither is the history.

use std::collections::BTreeSet;

use crate::history::operation::NEVER;
use crate::model::problem::Outcome;
use crate::model::{Call, Specification};

/// An excerpt that leaves out recent operations is used only if it has at most this many. A longer
/// counterexample should start from a later state, which only a complete stretch determines.
const MAX_SPARSE_OPERATIONS: usize = 10;
/// Numbers of operations before the suspect one that successive excerpts contain at least.
const RECENT_OPERATIONS: [usize; 4] = [16, 64, 256, 1024];
/// Limits for adding observed updates to an excerpt, which may observe others in turn: the number of
/// passes over the history, and the number of observers in one pass.
const MAX_PASSES: usize = 32;
const MAX_OBSERVERS: usize = 4096;

/// The operations that were invoked before one of them, the *suspect*, completed.
#[derive(Debug)]
pub(crate) struct Prefix<'a, S: Specification> {
    specification: &'a S,
    calls: &'a [Call<S::Operation>],
    suspect: usize,
}

/// An operation of an excerpt that depends on the state.
struct Observer<'a, O> {
    call: &'a Call<O>,
    /// The invocation of its anchor, or 0. It cannot have observed updates that completed earlier.
    since: u32,
}

/// A function that checks some operations for linearizability.
type Check<'a, S> =
    dyn Fn(&[Call<<S as Specification>::Operation>]) -> Outcome<<S as Specification>::State> + 'a;

impl<'a, S: Specification> Prefix<'a, S> {
    /// Returns the prefix of `calls`, in invocation order, that ends when `suspect` completes.
    pub(crate) fn new(
        specification: &'a S,
        calls: &'a [Call<S::Operation>],
        suspect: &Call<S::Operation>,
    ) -> Self {
        let invoked_before = |position| calls.partition_point(|call| call.call < position);
        let calls = &calls[..invoked_before(suspect.ret)];
        Prefix { specification, calls, suspect: invoked_before(suspect.call) }
    }

    /// Returns whether `call` replaces any state with the same one.
    pub(crate) fn is_anchor(specification: &S, call: &Call<S::Operation>) -> bool {
        specification.is_unconditional(&call.operation) && specification.overwrites(&call.operation)
    }

    /// Returns the index of the latest anchor for the suspect and the `count` operations before it.
    pub(crate) fn anchor_of_recent(&self, count: usize) -> Option<usize> {
        self.anchor_of(self.suspect.saturating_sub(count))
    }

    /// Returns an excerpt that `check` proves not to be linearizable, if it finds one. The excerpt
    /// includes the suspect, and the operations with the indices `wanted`.
    pub(crate) fn violating_excerpt(
        &self,
        wanted: &[usize],
        check: &Check<'_, S>,
    ) -> Option<Vec<Call<S::Operation>>> {
        self.anchor_of(self.suspect)?;
        let wanted = || wanted.iter().copied().chain([self.suspect]);
        let sparse = self.excerpt(wanted().collect())?;
        if sparse.len() <= MAX_SPARSE_OPERATIONS
            && matches!(check(&sparse), Outcome::Violation { .. })
        {
            return Some(sparse);
        }
        for count in RECENT_OPERATIONS {
            let recent = self.anchor_of_recent(count)?..self.calls.len();
            let recent = recent.filter(|&index| !self.is_pending_read(index));
            let excerpt = self.excerpt(wanted().chain(recent).collect())?;
            match check(&excerpt) {
                Outcome::Violation { .. } => return Some(excerpt),
                Outcome::Linearizable(_) => {}
                Outcome::Exhausted { .. } => break,
            }
        }
        None
    }

    fn anchor_of(&self, index: usize) -> Option<usize> {
        let invoked = self.calls[index].call;
        let earlier = &self.calls[..index];
        earlier
            .iter()
            .rposition(|call| call.ret < invoked && Self::is_anchor(self.specification, call))
    }

    fn is_pending(&self, index: usize) -> bool {
        self.calls[index].ret > self.calls[self.suspect].ret
    }

    fn is_pending_read(&self, index: usize) -> bool {
        self.is_pending(index) && self.specification.is_read(&self.calls[index].operation)
    }

    /// Extends the operations `kept` to an excerpt, in which pending operations are indeterminate.
    /// Returns `None` if that exceeds the limits.
    pub(super) fn excerpt(&self, mut kept: BTreeSet<usize>) -> Option<Vec<Call<S::Operation>>> {
        let mut added: Vec<usize> = kept.iter().copied().collect();
        for _ in 0..MAX_PASSES {
            let observers = self.add_anchors(&added, &mut kept);
            if observers.len() > MAX_OBSERVERS {
                return None;
            }
            let Some(earliest) = observers.first() else {
                let cut = |index: usize| Call {
                    ret: if self.is_pending(index) { NEVER } else { self.calls[index].ret },
                    ..self.calls[index].clone()
                };
                return Some(kept.into_iter().map(cut).collect());
            };
            added.clear();
            for (index, call) in self.calls.iter().enumerate() {
                if call.ret > earliest.since
                    && self.is_observed(call, &observers)
                    && kept.insert(index)
                {
                    added.push(index);
                }
            }
        }
        None
    }

    /// Adds the anchors of the operations `added` to `kept`. Returns those of the operations that
    /// need one. Both lists are in invocation order.
    fn add_anchors(
        &self,
        added: &[usize],
        kept: &mut BTreeSet<usize>,
    ) -> Vec<Observer<'a, S::Operation>> {
        let mut observers = Vec::new();
        let mut anchor = self.anchor_of(self.calls.len() - 1);
        for &index in added.iter().rev() {
            let call = &self.calls[index];
            if self.specification.is_unconditional(&call.operation) {
                continue;
            }
            if anchor.is_some_and(|anchor| self.calls[anchor].ret > call.call) {
                anchor = self.anchor_of(index);
            }
            kept.extend(anchor);
            let since = anchor.map_or(0, |anchor| self.calls[anchor].call);
            observers.push(Observer { call, since });
        }
        observers.reverse();
        observers
    }

    fn is_observed(
        &self,
        update: &Call<S::Operation>,
        observers: &[Observer<'_, S::Operation>],
    ) -> bool {
        observers.iter().take_while(|observer| observer.since < update.ret).any(|observer| {
            update.call < observer.call.ret
                && self.specification.observes(&observer.call.operation, &update.operation)
        })
    }
}
