//! Measures what a history actually tested. A valid order means little if no result could have been
//! a violation: a history without reads is always linearizable.

use rustc_hash::FxHashMap;

use super::typed::{TypedHistory, index, is_indeterminate};
use crate::history::operation::{OpId, Outcome};
use crate::model::sequential::SequentialModel;

/// Maximum number of past states kept per object. A result counts as a real test only if it would
/// have been illegal in one of these states.
const MAX_PAST_STATES: usize = 32;

/// Statistics on how thoroughly a history tested the object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tested {
    /// Number of operations that succeeded.
    pub answered: usize,
    /// Number of indeterminate operations.
    pub unknown: usize,
    /// Number of successful operations that overlapped another operation that changed the object.
    /// If it is zero, concurrency was not tested.
    pub concurrent: usize,
}

/// Replays a history in a given order using only the model, independently of the search.
pub(super) struct ModelReplay<'a, M: SequentialModel> {
    start: &'a M,
    history: &'a TypedHistory<M::Op, M::Ret>,
    objects: FxHashMap<Option<String>, ObjectState<M>>,
}

struct ObjectState<M> {
    /// The currently possible states.
    states: Vec<M>,
    /// A sample of the states that the object has been in.
    seen: Vec<M>,
    answered: Vec<OpId>,
    changes: Vec<OpId>,
}

impl<'a, M: SequentialModel> ModelReplay<'a, M> {
    pub(super) fn new(start: &'a M, history: &'a TypedHistory<M::Op, M::Ret>) -> Self {
        ModelReplay { start, history, objects: FxHashMap::default() }
    }

    /// Applies the next operation. If it is illegal, the error lists the current states.
    pub(super) fn step(&mut self, id: OpId) -> Result<(), String> {
        let (op, ret) = &self.history.operations[index(id)];
        let object = self.objects.entry(M::key(op)).or_insert_with(|| ObjectState {
            states: vec![self.start.clone()],
            seen: vec![self.start.clone()],
            answered: Vec::new(),
            changes: Vec::new(),
        });
        let mut after: Vec<M> = Vec::new();
        for state in object.states.iter().flat_map(|state| state.step(op, ret.as_ref())) {
            if !after.contains(&state) {
                after.push(state);
            }
        }
        if after.is_empty() {
            let states: Vec<String> =
                object.states.iter().map(|state| format!("{state:?}")).collect();
            return Err(states.join(" or "));
        }
        if ret.is_some() {
            object.answered.push(id);
        }
        if after != object.states {
            object.changes.push(id);
            if object.seen.len() < MAX_PAST_STATES {
                object.seen.extend(
                    after
                        .iter()
                        .filter(|state| !object.seen.contains(state))
                        .cloned()
                        .collect::<Vec<_>>(),
                );
            }
            object.states = after;
        }
        Ok(())
    }

    /// Returns the statistics, and whether the history tested anything: some result would have been
    /// illegal in another state that the object was in.
    pub(super) fn test_statistics(&self) -> (Tested, bool) {
        let outcomes = self.history.history.operations().map(|operation| operation.outcome());
        let unknown = outcomes.filter(|outcome| *outcome == Outcome::Info).count();
        let (mut tested, mut is_tested) = (Tested { unknown, ..Tested::default() }, false);
        for object in self.objects.values() {
            tested.answered += object.answered.len();
            tested.concurrent += self.count_concurrent(object);
            is_tested |= object.answered.iter().any(|&id| {
                let (op, ret) = &self.history.operations[index(id)];
                object.seen.iter().any(|state| state.step(op, ret.as_ref()).is_empty())
            });
        }
        (tested, is_tested)
    }

    /// Counts the successful operations that overlap another operation that changed the object.
    fn count_concurrent(&self, object: &ObjectState<M>) -> usize {
        let interval = |id: &OpId| {
            let operation = self.history.history.operation(*id);
            (operation.call(), operation.ret(), *id)
        };
        let mut changes: Vec<(u32, u32, OpId)> = object.changes.iter().map(interval).collect();
        changes.sort_unstable();
        // For each prefix of `changes`, keep the two latest completions. An operation must overlap
        // a change other than itself, and the latest one may be its own.
        let mut last: Vec<[(u32, Option<OpId>); 2]> = vec![[(0, None); 2]];
        for &(_, ret, id) in &changes {
            let [first, second] = last[last.len() - 1];
            let new = (ret, Some(id));
            last.push(match () {
                () if ret > first.0 || is_indeterminate(ret) => [new, first],
                () if ret > second.0 => [first, new],
                () => [first, second],
            });
        }
        let overlapped = |id: &&OpId| {
            let (call, ret, id) = interval(id);
            let invoked = changes.partition_point(|&(invoked, ..)| invoked < ret);
            last[invoked]
                .iter()
                .any(|&(end, other)| other.is_some_and(|other| other != id) && end > call)
        };
        object.answered.iter().filter(overlapped).count()
    }
}
