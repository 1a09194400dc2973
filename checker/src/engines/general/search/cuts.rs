//! Finds the configurations that an object can be in at several points of its history, in one search.
//!
//! A counterexample may leave out everything before such a point (a *cut*) if one state stands for
//! all of these configurations. The search is exhaustive up to the last cut, so it passes through
//! every configuration at each earlier one too.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::super::metadata::OperationMetadata;
use super::super::timeline::{is_bit_set, set_bit_indices};
use super::super::transition_cache::InternedModel;
use super::{DepthFirstSearch, NONE};
use crate::model::budget::{Budget, Resource};

/// A cut is given up if more pending operations than this may have taken effect before it. The
/// caller may have to try all their orders.
const MAX_EFFECTIVE_OPS: usize = 6;

/// Estimated memory use of one recorded configuration, in bytes.
const CONFIGURATION_BYTES: usize = 160;

/// A state that an object can be in at some point of its history, together with the pending
/// operations that have already taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reachable<State> {
    /// The object's state.
    pub(crate) state: State,
    /// Indices of the pending operations that have already taken effect and complete later, in one
    /// order in which they can have done so.
    pub(crate) effective: Vec<u32>,
    /// Index in [`Cuts::links`] of the last operation of an order that leads to this state.
    last_link: u32,
}

/// One operation of an order. Orders share the links of their common beginning.
#[derive(Clone, Copy, Debug)]
struct Link {
    op: u32,
    previous: u32,
}

/// The configurations at several points of a history.
#[derive(Debug)]
pub(crate) struct Cuts<State> {
    /// The configurations before each history position, latest position first. A position is left out
    /// if no single state can stand for them: two states are possible without any pending operation,
    /// or more than [`MAX_EFFECTIVE_OPS`] may have taken effect.
    pub(crate) configurations: Vec<(u32, Vec<Reachable<State>>)>,
    links: Vec<Link>,
}

impl<State> Default for Cuts<State> {
    fn default() -> Self {
        Cuts { configurations: Vec::new(), links: Vec::new() }
    }
}

impl<State> Cuts<State> {
    /// Returns the indices of the operations in one linearization that leads to `target`.
    pub(crate) fn order_to(&self, target: &Reachable<State>) -> Vec<u32> {
        let link = |index: u32| self.links.get(index as usize);
        let links = std::iter::successors(link(target.last_link), |last| link(last.previous));
        let mut order = Vec::from_iter(links.map(|link| link.op));
        order.reverse();
        order
    }

    /// Converts the states with `convert`.
    pub(in super::super) fn map_states<Other>(
        self,
        convert: impl Fn(State) -> Other,
    ) -> Cuts<Other> {
        let mut configurations = Vec::with_capacity(self.configurations.len());
        for (position, all) in self.configurations {
            let mut converted = Vec::with_capacity(all.len());
            for Reachable { state, effective, last_link } in all {
                converted.push(Reachable { state: convert(state), effective, last_link });
            }
            configurations.push((position, converted));
        }
        Cuts { configurations, links: self.links }
    }
}

/// The configurations that a search has passed through so far.
#[derive(Debug, Default)]
pub(super) struct CutRecorder {
    /// The cuts that have not been given up, by the index of the event that follows them.
    cuts: BTreeMap<usize, Cut>,
    links: Vec<Link>,
    /// The links of a beginning of the search's current order.
    current: Vec<u32>,
}

#[derive(Debug, Default)]
struct Cut {
    /// Whether a configuration without effective pending operations has been found.
    has_settled_state: bool,
    /// The configurations, by their state and their sorted effective operations.
    found: IndexMap<(u32, Vec<u32>), Reachable<u32>, FxBuildHasher>,
}

impl CutRecorder {
    /// Records that the search has undone all but the first `length` operations of its order.
    pub(super) fn backtrack(&mut self, length: usize) {
        self.current.truncate(length);
    }

    /// Stores `order`, the search's current order, and returns the index of its last link.
    fn store(&mut self, order: &[u32]) -> u32 {
        let mut previous = self.current.last().copied().unwrap_or(NONE);
        for &op in &order[self.current.len()..] {
            self.links.push(Link { op, previous });
            previous = self.links.len() as u32 - 1;
            self.current.push(previous);
        }
        previous
    }

    /// Returns the index of the event after the last cut.
    fn end(&self) -> usize {
        self.cuts.last_key_value().map_or(0, |(&event, _)| event)
    }
}

/// Returns the configurations just before the history positions `positions`, which are descending.
pub(in super::super) fn configurations_before(
    metadata: &OperationMetadata,
    states: &mut dyn InternedModel,
    positions: &[u32],
    budget: &Budget,
) -> Result<Cuts<u32>, Resource> {
    let mut search = DepthFirstSearch::new(metadata, states, None, budget);
    let event_after = |&position: &u32| search.timeline.first_event_index_from(position, metadata);
    let events = Vec::from_iter(positions.iter().map(event_after));
    let cuts = events.iter().map(|&event| (event, Cut::default())).collect();
    let recorder = CutRecorder { cuts, ..CutRecorder::default() };
    search.end = recorder.end();
    search.recorder = Some(recorder);
    search.run_to_the_end(budget)?;
    let CutRecorder { mut cuts, links, .. } = search.recorder.unwrap_or_default();
    let mut configurations = Vec::new();
    for (&position, event) in positions.iter().zip(&events) {
        if let Some(cut) = cuts.remove(event).filter(|cut| !cut.found.is_empty()) {
            configurations.push((position, cut.found.into_values().collect()));
        }
    }
    Ok(Cuts { configurations, links })
}

impl DepthFirstSearch<'_> {
    /// Records the current configuration if the search has just arrived at a cut.
    pub(super) fn record_configuration_at_cut(&mut self) -> Result<(), Resource> {
        let event = self.window.event_index();
        let Some(recorder) = &mut self.recorder else { return Ok(()) };
        let Some(cut) = recorder.cuts.get_mut(&event) else { return Ok(()) };
        let mut pending = Vec::new();
        for (word, &mask) in self.mask.iter().enumerate() {
            pending.extend(set_bit_indices(mask, word).filter_map(|slot| {
                let completes = !is_bit_set(&self.window.indeterminate, slot);
                completes.then(|| self.window.operation_in_slot(slot))
            }));
        }
        pending.sort_unstable();
        let key = (self.state, pending);
        if cut.found.contains_key(&key) {
            return Ok(());
        }
        let pending = &key.1;
        if pending.len() > MAX_EFFECTIVE_OPS || pending.is_empty() && cut.has_settled_state {
            recorder.cuts.remove(&event);
            self.end = recorder.end();
            return Ok(());
        }
        cut.has_settled_state |= pending.is_empty();
        let latest_first = self.order.iter().rev().filter(|op| pending.contains(op));
        let mut effective = Vec::from_iter(latest_first.take(pending.len()).copied());
        effective.reverse();
        let new_links = self.order.len() - recorder.current.len();
        self.meter.reserve(CONFIGURATION_BYTES + new_links * size_of::<Link>())?;
        let last_link = recorder.store(&self.order);
        let found = Reachable { state: self.state, effective, last_link };
        recorder.cuts.entry(event).or_default().found.insert(key, found);
        Ok(())
    }
}
