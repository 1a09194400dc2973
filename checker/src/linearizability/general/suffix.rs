//! Proves a violation from the operations since a recent overwrite, without searching the history before it.
//!
//! To prove that no order passes a return, the search must try every order of everything before it, and one hard
//! spot anywhere makes that impossible. But in every legal order, what follows an overwriting operation, the
//! *anchor*, is legal from the state that the anchor leaves. So the search may begin in a wildcard state, in which
//! every operation is legal and which only the anchor ends. Operations that returned before the anchor was invoked
//! can only take effect in that state, and are left out. If even this has no legal order, the history has none.

use super::metadata::Metadata;
use super::search;
use super::steps::{InternedModel, START};
use crate::linearizability::{Budget, Outcome};

/// The anchors to try, counted back from the operation in question. A later anchor is cheaper, but the wildcard state
/// lets more orders pass.
const ANCHORS: [usize; 5] = [1, 2, 4, 8, 16];

/// The class of the anchor, which differs from that of equal operations.
const ANCHOR: u32 = u32::MAX - 1;

/// Returns `true` if it finds that no order passes the return of `stuck`.
pub(super) fn refutes(
    metadata: &Metadata,
    model: &mut dyn InternedModel,
    stuck: u32,
    budget: &Budget,
) -> bool {
    let earlier = (0..stuck).rev().filter(|&op| metadata.ret(op) < metadata.call(stuck));
    let mut count = 0;
    for anchor in earlier {
        let class = metadata.class(anchor);
        if !model.overwrites(class) || model.step(START, class).is_none() {
            continue;
        }
        count += 1;
        if ANCHORS.contains(&count) {
            let suffix = metadata.between(anchor, ANCHOR, metadata.ret(stuck));
            match search::decide(&suffix, &mut Wildcard { model, anchor: class }, None, budget) {
                Outcome::Violation { .. } => return true,
                Outcome::Linearizable(_) if ANCHORS.last() != Some(&count) => {}
                Outcome::Linearizable(_) | Outcome::Exhausted { .. } => return false,
            }
        }
    }
    false
}

/// A model that starts in the wildcard state. The state IDs of the wrapped model are shifted up by
/// one.
#[derive(Debug)]
struct Wildcard<'a> {
    model: &'a mut dyn InternedModel,
    /// The class of the anchor in `model`.
    anchor: u32,
}

impl InternedModel for Wildcard<'_> {
    fn reset(&mut self) {
        self.model.reset();
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        let next = match (state, class) {
            (_, ANCHOR) => self.model.step(START, self.anchor),
            (START, _) => return Some(START),
            _ => self.model.step(state - 1, class),
        };
        next.map(|next| next + 1)
    }

    fn is_past(&self, state: u32, class: u32) -> bool {
        state != START && class != ANCHOR && self.model.is_past(state - 1, class)
    }

    fn lost(&self, state: u32) -> usize {
        state.checked_sub(1).map_or(0, |state| self.model.lost(state))
    }

    fn size(&self, state: u32) -> usize {
        state.checked_sub(1).map_or(0, |state| self.model.size(state))
    }
}
