//! Prunings with which the depth-first search finds an order sooner, but cannot prove a violation or
//! locate the first one.

use super::super::independence::ALL_GROUPS;
use super::super::metadata::OperationMetadata;
use super::super::starvation::ValueUses;
use super::super::timeline::{PendingOperations, is_bit_set, set_bit_indices};
use super::super::transition_cache::InternedModel;
use super::{DepthFirstSearch, FrameStage};
use crate::engines::rationing::Rationing;
use crate::model::Accesses;
use crate::model::budget::Budget;

/// The patience of [`Rationing`], in events. It is the fastest for counters (`benches/check.py`).
const RATIONING_PATIENCE: usize = 64;

/// The state of the prunings.
pub(super) struct Shortcuts {
    rationing: Option<Rationing>,
    uses: Option<ValueUses>,
    /// The reader whose starvation ended a branch at the furthest event, and that event's index.
    pub(super) starved: Option<(usize, u32)>,
    scratch: Accesses,
}

impl<'a> DepthFirstSearch<'a> {
    /// Creates a search that rations indeterminate operations and detects dead ends early. Returns
    /// `None` if neither applies to this history.
    pub(in super::super) fn with_shortcuts(
        metadata: &'a OperationMetadata,
        states: &'a mut dyn InternedModel,
        budget: &'a Budget,
    ) -> Option<Self> {
        let uses = ValueUses::new(metadata, states);
        let is_optional = |op: u32| metadata.is_indeterminate(op) && !metadata.skip[op as usize];
        if uses.is_none() && !states.has_dead_ends() && !(0..metadata.len() as u32).any(is_optional)
        {
            return None;
        }
        let search = DepthFirstSearch::new(metadata, states, None, budget);
        // Where reads show which writes they need, it is enough to try indeterminate ones last.
        let rationing =
            uses.is_none().then(|| Rationing::new(search.timeline.len(), RATIONING_PATIENCE));
        let shortcuts = Shortcuts { rationing, uses, starved: None, scratch: Accesses::default() };
        Some(DepthFirstSearch { shortcuts: Some(shortcuts), ..search })
    }

    /// If the search has backtracked too far without indeterminate operations, allows them near its
    /// furthest point, and returns `true` to retry the top frame.
    pub(super) fn extend_ration_if_stalled(&mut self) -> bool {
        let Some(Shortcuts { rationing: Some(rationing), .. }) = &mut self.shortcuts else {
            return false;
        };
        let is_last = self.frames.len() == 1;
        let Some(frame) = self.frames.last_mut() else { return false };
        let at = (!is_last).then_some(frame.at as usize);
        let is_extended = rationing.extend_if_stalled(at, self.meter.used());
        if is_extended {
            self.memo.forget();
            frame.stage = FrameStage::Returning;
        }
        is_extended
    }

    /// Returns `true` if the search uses shortcuts, and `op`, which has just taken effect in the state
    /// `before`, overwrote a value that some operation still needs.
    pub(super) fn starves_a_read(&mut self, op: u32, before: u32) -> bool {
        let Some(Shortcuts { uses: Some(uses), starved, scratch, .. }) = &mut self.shortcuts else {
            return false;
        };
        let Some(frame) = self.frames.last_mut() else { return false };
        self.steps.accesses(before, op, scratch);
        let (now, at) = (self.metadata.ret(frame.returning), frame.at as usize);
        let is_applied = |op| is_bit_set(&self.mask, self.timeline.slot(op));
        let mut values = scratch.overwrites.iter();
        let reader = values.find_map(|&it| uses.starved_reader(self.metadata, it, now, is_applied));
        let Some(reader) = reader else { return false };
        let key = |(at, reader): (usize, u32)| (at, self.metadata.ret(reader));
        if starved.map(key) < Some(key((at, reader))) {
            *starved = Some((at, reader));
        }
        frame.blame = ALL_GROUPS;
        true
    }

    /// Returns `true` if the search uses shortcuts, and a pending operation that must still take
    /// effect has become impossible.
    pub(super) fn has_pending_dead_end(&self) -> bool {
        let PendingOperations { pending, indeterminate, .. } = &self.window;
        let required = |word: usize| pending[word] & !indeterminate[word] & !self.mask[word];
        let mut slots = (0..self.mask.len()).flat_map(|word| set_bit_indices(required(word), word));
        self.shortcuts.is_some()
            && slots.any(|slot| self.is_dead_end(self.window.operation_in_slot(slot)))
    }

    /// Returns the number of indeterminate operations that have taken effect.
    fn indeterminates_used(&self) -> u32 {
        let words = self.mask.iter().zip(&self.window.indeterminate);
        words.map(|(applied, indeterminate)| (applied & indeterminate).count_ones()).sum()
    }

    /// Records that the search has reached a new furthest event.
    pub(super) fn record_progress_for_rationing(&mut self) {
        let (used, steps) = (self.indeterminates_used(), self.meter.used());
        if let Some(Shortcuts { rationing: Some(rationing), .. }) = &mut self.shortcuts {
            rationing.reach(self.furthest_at as usize, used, steps);
        }
    }

    /// Returns `true` if no further indeterminate operation may take effect before the event `at`.
    pub(super) fn is_ration_used_up(&self, at: u32) -> bool {
        let rationing = self.shortcuts.as_ref().and_then(|it| it.rationing.as_ref());
        rationing.is_some_and(|it| !it.allows(at as usize, self.indeterminates_used()))
    }
}
