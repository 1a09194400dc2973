//! Interns states and caches the model's transitions, like Knossos's `memo`, so that the search
//! works only with integer IDs.

use std::cell::OnceCell;
use std::fmt::Debug;

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::metadata::OperationMetadata;
use crate::model::budget::{BudgetMeter, Resource};
use crate::model::problem::Problem;
use crate::model::{Accesses, Call, IsPast, Specification};

const IMPOSSIBLE_TRANSITION: u32 = u32::MAX;

/// Initial capacity of the state and transition tables. Without it, a short search spends much of
/// its time resizing them.
const INITIAL_CAPACITY: usize = 28;

/// ID of the starting state.
pub(super) const START_STATE: u32 = 0;

/// A specification whose states and operations are integer IDs.
pub(super) trait InternedModel: Debug {
    /// Forgets all states except the starting state.
    fn reset(&mut self);
    /// Returns the state after the operation with ID `class`, or `None` if the operation is
    /// impossible in `state`.
    fn step(&mut self, state: u32, class: u32) -> Option<u32>;
    /// Returns `true` if the operation is impossible in `state` and in every state reachable from
    /// it. See [`Specification::is_past`].
    fn is_dead_end(&self, state: u32, class: u32) -> bool;
    /// Returns `true` if the history is known to have such states. See
    /// [`Specification::is_past_among`].
    fn has_dead_ends(&self) -> bool {
        false
    }
    /// Returns how much of `state` no operation can observe. See [`Specification::lost`].
    fn unobservable_amount(&self, state: u32) -> usize;
    /// Returns the memory use of `state` in bytes. See [`Specification::size`].
    fn size(&self, state: u32) -> usize;
    /// Returns `true` if the operation replaces the whole state. See [`Specification::overwrites`].
    fn overwrites(&self, _class: u32) -> bool {
        false
    }
    /// Appends hashes of the values in the operation's argument and result. See
    /// [`Specification::values`].
    fn values(&self, _class: u32, _arguments: &mut Vec<u64>, _results: &mut Vec<u64>) {}
    /// See [`Specification::accesses`].
    fn accesses(&self, _state: u32, _class: u32, _accesses: &mut Accesses) {}
}

/// A specification with a table of the states seen so far, indexed by ID.
#[derive(Debug)]
pub(super) struct InternedStates<'a, S: Specification> {
    specification: &'a S,
    calls: &'a [Call<S::Operation>],
    is_past: OnceCell<Option<IsPast<S>>>,
    /// The distinct operations, indexed by their ID.
    operations: &'a [&'a S::Operation],
    states: IndexSet<S::State, FxBuildHasher>,
}

impl<'a, S: Specification> InternedStates<'a, S> {
    pub(super) fn new(problem: &Problem<'a, S>, operations: &'a [&'a S::Operation]) -> Self {
        let Problem { specification, start, calls } = *problem;
        let (states, is_past) = (IndexSet::from_iter([start.clone()]), OnceCell::new());
        InternedStates { specification, calls, is_past, operations, states }
    }

    fn special_is_past(&self) -> Option<IsPast<S>> {
        *self.is_past.get_or_init(|| S::is_past_among(self.calls))
    }

    /// Returns the state with the ID `number`.
    pub(super) fn get(&self, number: u32) -> S::State {
        self.states[number as usize].clone()
    }
}

impl<S: Specification> InternedModel for InternedStates<'_, S> {
    fn reset(&mut self) {
        self.states.truncate(1);
        self.states.shrink_to(INITIAL_CAPACITY);
        self.states.reserve(INITIAL_CAPACITY - 1);
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        let operation = self.operations[class as usize];
        let next = self.specification.step(&self.states[state as usize], operation)?;
        Some(self.states.insert_full(next).0 as u32)
    }

    fn is_dead_end(&self, state: u32, class: u32) -> bool {
        let is_past = self.special_is_past().unwrap_or(S::is_past);
        is_past(self.specification, &self.states[state as usize], self.operations[class as usize])
    }

    fn has_dead_ends(&self) -> bool {
        self.special_is_past().is_some()
    }

    fn unobservable_amount(&self, state: u32) -> usize {
        self.specification.lost(&self.states[state as usize])
    }

    fn size(&self, state: u32) -> usize {
        self.specification.size(&self.states[state as usize])
    }

    fn overwrites(&self, class: u32) -> bool {
        self.specification.overwrites(self.operations[class as usize])
    }

    fn values(&self, class: u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>) {
        self.specification.values(self.operations[class as usize], arguments, results);
    }

    fn accesses(&self, state: u32, class: u32, accesses: &mut Accesses) {
        let (state, operation) = (&self.states[state as usize], self.operations[class as usize]);
        self.specification.accesses(state, operation, accesses);
    }
}

/// A cache of state transitions.
#[derive(Debug)]
pub(super) struct TransitionCache<'a> {
    metadata: &'a OperationMetadata,
    states: &'a mut dyn InternedModel,
    /// Number of interned states.
    count: u32,
    cache: FxHashMap<(u32, u32), u32>,
}

impl<'a> TransitionCache<'a> {
    /// Resets `states`, and creates an empty cache.
    pub(super) fn new(metadata: &'a OperationMetadata, states: &'a mut dyn InternedModel) -> Self {
        states.reset();
        let cache = FxHashMap::with_capacity_and_hasher(INITIAL_CAPACITY, FxBuildHasher);
        TransitionCache { metadata, states, count: START_STATE + 1, cache }
    }

    /// Frees the interned states, which otherwise outlive the cache.
    pub(super) fn free_states(self) {
        self.states.reset();
    }

    /// Returns the state after `op`, or `None` if `op` is impossible in `state`.
    pub(super) fn step(
        &mut self,
        state: u32,
        op: u32,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<Option<u32>, Resource> {
        let class = self.metadata.class(op);
        let next = match self.cache.get(&(state, class)) {
            Some(&next) => next,
            None => {
                let next = self.states.step(state, class).unwrap_or(IMPOSSIBLE_TRANSITION);
                if next != IMPOSSIBLE_TRANSITION && next >= self.count {
                    // Reserve memory for the new state, its hash and its index.
                    meter.reserve(self.states.size(next) + 2 * size_of::<usize>())?;
                    self.count = next + 1;
                }
                // Reserve memory for one cache entry: 12 bytes and a control byte, scaled by the
                // hash table's average load factor.
                meter.reserve(24)?;
                self.cache.insert((state, class), next);
                next
            }
        };
        Ok((next != IMPOSSIBLE_TRANSITION).then_some(next))
    }

    /// Returns `true` if `op` is impossible in `state` and in every state reachable from it.
    pub(super) fn is_dead_end(&self, state: u32, op: u32) -> bool {
        self.states.is_dead_end(state, self.metadata.class(op))
    }

    /// Replaces `accesses` with those of `op` in `state`.
    pub(super) fn accesses(&self, state: u32, op: u32, accesses: &mut Accesses) {
        self.states.accesses(state, self.metadata.class(op), accesses);
    }

    /// Returns how much of the data in `state` is never observed by any operation. The search
    /// prefers states with less such data.
    pub(super) fn unobservable_amount(&self, state: u32) -> usize {
        self.states.unobservable_amount(state)
    }
}
