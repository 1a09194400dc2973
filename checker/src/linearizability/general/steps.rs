//! Interned states, and each step of the model at most once (after Knossos's `memo`): the search moves between
//! numbers.

use std::fmt::Debug;

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::facts::Facts;
use crate::linearizability::Problem;
use crate::linearizability::budget::{Meter, Resource};
use crate::model::Specification;

const IMPOSSIBLE: u32 = u32::MAX;

/// Room for the states and steps of a short search, which would otherwise spend much of its time growing tables.
const FIRST_CAPACITY: usize = 28;

/// The number of the state to start from.
pub(super) const START: u32 = 0;

/// A specification whose states and operations are numbers.
pub(super) trait Numbered: Debug {
    /// Forgets all states but the first.
    fn reset(&mut self);
    /// The state after an operation of this class, if it is possible.
    fn step(&mut self, state: u32, class: u32) -> Option<u32>;
    /// [`Specification::is_past`].
    fn is_past(&self, state: u32, class: u32) -> bool;
    /// [`Specification::lost`].
    fn lost(&self, state: u32) -> usize;
    /// [`Specification::size`].
    fn size(&self, state: u32) -> usize;
    /// [`Specification::overwrites`].
    fn overwrites(&self, _class: u32) -> bool {
        false
    }
    /// [`Specification::values`].
    fn values(&self, _class: u32, _arguments: &mut Vec<u64>, _results: &mut Vec<u64>) {}
}

/// The states of a specification that were met, by number.
#[derive(Debug)]
pub(super) struct States<'a, S: Specification> {
    specification: &'a S,
    /// One operation of each class.
    operations: &'a [&'a S::Operation],
    states: IndexSet<S::State, FxBuildHasher>,
}

impl<'a, S: Specification> States<'a, S> {
    pub(super) fn new(problem: &Problem<'a, S>, operations: &'a [&'a S::Operation]) -> Self {
        let mut states = IndexSet::with_capacity_and_hasher(FIRST_CAPACITY, FxBuildHasher);
        states.insert(problem.start.clone());
        States { specification: problem.specification, operations, states }
    }

    /// The state with this number.
    pub(super) fn get(&self, number: u32) -> S::State {
        self.states[number as usize].clone()
    }
}

impl<S: Specification> Numbered for States<'_, S> {
    fn reset(&mut self) {
        self.states.truncate(1);
        self.states.shrink_to(FIRST_CAPACITY);
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        let operation = self.operations[class as usize];
        let next = self.specification.step(&self.states[state as usize], operation)?;
        Some(self.states.insert_full(next).0 as u32)
    }

    fn is_past(&self, state: u32, class: u32) -> bool {
        self.specification.is_past(&self.states[state as usize], self.operations[class as usize])
    }

    fn lost(&self, state: u32) -> usize {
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
}

/// The steps that were taken.
#[derive(Debug)]
pub(super) struct Steps<'a> {
    facts: &'a Facts,
    states: &'a mut dyn Numbered,
    /// How many states there are.
    count: u32,
    known: FxHashMap<(u32, u32), u32>,
}

impl<'a> Steps<'a> {
    /// Resets `states`, and begins without any steps.
    pub(super) fn new(facts: &'a Facts, states: &'a mut dyn Numbered) -> Self {
        states.reset();
        let known = FxHashMap::with_capacity_and_hasher(FIRST_CAPACITY, FxBuildHasher);
        Steps { facts, states, count: START + 1, known }
    }

    /// The state after an operation, if it is possible.
    pub(super) fn step(
        &mut self,
        state: u32,
        op: u32,
        meter: &mut Meter<'_>,
    ) -> Result<Option<u32>, Resource> {
        let class = self.facts.class(op);
        let next = match self.known.get(&(state, class)) {
            Some(&next) => next,
            None => {
                let next = self.states.step(state, class).unwrap_or(IMPOSSIBLE);
                if next != IMPOSSIBLE && next >= self.count {
                    // The state, its hash and its index.
                    meter.draw(self.states.size(next) + 2 * size_of::<usize>())?;
                    self.count = next + 1;
                }
                // A hash table entry of 12 bytes with its control byte, at its average load.
                meter.draw(24)?;
                self.known.insert((state, class), next);
                next
            }
        };
        Ok((next != IMPOSSIBLE).then_some(next))
    }

    /// Whether the operation is impossible from this state on.
    pub(super) fn is_past(&self, state: u32, op: u32) -> bool {
        self.states.is_past(state, self.facts.class(op))
    }

    /// How much of a state is lost.
    pub(super) fn lost(&self, state: u32) -> usize {
        self.states.lost(state)
    }
}
