//! A model of one's own as the engines see it: states and operations are numbers.
//!
//! The engines know specifications with one state after each operation, and a [`SequentialModel`] may
//! have several. So a state here is the *set* of all states in which the object can be, as when a
//! nondeterministic automaton is made deterministic (Rabin & Scott, 1959): an order is legal if and only
//! if that set is never empty.
//!
//! Numbers also let all models share one compiled search: it is compiled in this crate, with the
//! optimisation that its user chose for it.

use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{SequentialModel, Specification};
use crate::explain::OperationRecord;
use crate::history::History;
use crate::recorder::debug_text;

/// No set of states.
const NONE: u32 = u32::MAX;
/// A set of several states has a number with this bit. Mostly there is one, whose own number stands for it.
const SEVERAL: u32 = 1 << 31;

/// An operation with its result, if it is known.
pub(crate) type OpWithResult<M> = (<M as SequentialModel>::Op, Option<<M as SequentialModel>::Ret>);

/// A model of one's own as a specification.
#[derive(Debug)]
pub(crate) struct Machine<'a> {
    /// Which operations leave every state as it is, if the search may answer such ones at once.
    reads: Option<Vec<bool>>,
    states: Mutex<Box<dyn States + 'a>>,
    /// Whether explanations show operations as the history has them, and not as the model's types print them.
    shows_recorded_operations: bool,
}

impl<'a> Machine<'a> {
    /// The machine for these operations, numbered in their order.
    ///
    /// A read may be answered as soon as it agrees with the state, but not with a set of states, which
    /// it can make smaller. With `one_state`, the model is taken for one that never has several;
    /// `several` tells if it has, and then nothing that was found counts.
    pub(crate) fn new<M: SequentialModel + 'a>(
        start: &M,
        operations: Vec<OpWithResult<M>>,
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> Self {
        let reads: Vec<bool> = operations.iter().map(|(op, _)| M::is_read(op)).collect();
        let table = Table {
            effects: Vec::new(),
            operations,
            reads: reads.clone(),
            states: IndexSet::from_iter([start.clone()]),
            sets: IndexSet::default(),
            one_state,
            several: Arc::clone(several),
        };
        let states = Mutex::new(Box::new(table) as Box<dyn States>);
        Machine { reads: one_state.then_some(reads), states, shows_recorded_operations: false }
    }

    /// Makes explanations show operations as the history has them.
    #[cfg(feature = "program")]
    pub(crate) fn with_recorded_operations(self) -> Self {
        Machine { shows_recorded_operations: true, ..self }
    }

    fn states(&self) -> MutexGuard<'_, Box<dyn States + 'a>> {
        // A model that panics is told of by that panic.
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Specification for Machine<'_> {
    type Operation = u32;
    /// The number of a set of states.
    type State = u32;

    fn init(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, &operation: &u32) -> Option<u32> {
        self.states().step(state, operation)
    }

    fn is_read(&self, &operation: &u32) -> bool {
        self.reads.as_ref().is_some_and(|reads| reads[operation as usize])
    }

    fn overwrites(&self, &operation: &u32) -> bool {
        self.states().effect(operation).overwrites
    }

    fn observes(&self, &observer: &u32, &mutator: &u32) -> bool {
        let mut states = self.states();
        states.effect(mutator).changes && states.effect(observer).depends
    }

    fn is_past(&self, &state: &u32, &operation: &u32) -> bool {
        self.states().is_past(state, operation)
    }

    fn values(&self, &operation: &u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>) {
        // Operations that are shown as recorded have no meaningful `Debug` text.
        if !self.shows_recorded_operations {
            self.states().values(operation, arguments, results);
        }
    }

    fn size(&self, &state: &u32) -> usize {
        self.states().size(state)
    }

    fn describe(&self, _history: &History, &state: &u32) -> String {
        self.states().describe(&[state]).join(" or ")
    }

    fn alternatives(
        &self,
        _history: &History,
        states: &[u32],
        &operation: &u32,
    ) -> (Vec<String>, Vec<String>) {
        let table = self.states();
        (table.describe(states), table.legal(states, operation))
    }

    fn tell(&self, &operation: &u32, record: &mut OperationRecord) {
        if self.shows_recorded_operations {
            return;
        }
        let (op, ret) = self.states().tell(operation);
        (record.f, record.input, record.output) = (op, String::new(), ret.unwrap_or_default());
    }
}

/// How many states a model may have to be explored, and how many steps that may take.
const MAX_EXPLORED: usize = 256;
const MAX_STEPS: usize = 200_000;

/// What an operation does in all states that any order of any operations leads to. Explanations rest on
/// it: what can be left out of a violation without making one.
#[derive(Clone, Copy, Debug)]
struct Effect {
    /// Whether it changes a state.
    changes: bool,
    /// Whether its result is impossible in a state.
    depends: bool,
    /// Whether it leads to the same states from all in which it is possible.
    overwrites: bool,
}

/// The states of a model, whatever its types are.
trait States: Debug + Send {
    fn step(&mut self, set: u32, operation: u32) -> Option<u32>;
    fn effect(&mut self, operation: u32) -> Effect;
    fn is_past(&self, set: u32, operation: u32) -> bool;
    fn values(&self, operation: u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>);
    fn size(&self, set: u32) -> usize;
    /// All states of these sets, in words.
    fn describe(&self, sets: &[u32]) -> Vec<String>;
    /// The results, of those that any operation had, which this operation can have in these sets.
    fn legal(&self, sets: &[u32], operation: u32) -> Vec<String>;
    /// An operation and its result.
    fn tell(&self, operation: u32) -> (String, Option<String>);
}

/// States, sets of them and operations, by number.
struct Table<M: SequentialModel> {
    operations: Vec<OpWithResult<M>>,
    reads: Vec<bool>,
    /// By operation; empty until somebody asks.
    effects: Vec<Effect>,
    states: IndexSet<M, FxBuildHasher>,
    /// Sets of several states, their numbers ascending.
    sets: IndexSet<Box<[u32]>, FxBuildHasher>,
    one_state: bool,
    several: Arc<AtomicBool>,
}

impl<M: SequentialModel> Debug for Table<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Table").field("operations", &self.operations).finish_non_exhaustive()
    }
}

impl<M: SequentialModel> Table<M> {
    /// The states after an operation in one state, by number.
    fn successors(&mut self, state: u32, operation: u32) -> impl Iterator<Item = u32> {
        let (op, ret) = &self.operations[operation as usize];
        let before = &self.states[state as usize];
        let after = before.step(op, ret.as_ref());
        assert!(
            !self.reads[operation as usize] || after.iter().all(|after| after == before),
            "the model says that {op:?} is a read, but it leads from {before:?} to {after:?}"
        );
        if M::overwrites(op) {
            let (start, expected) = (&self.states[0], self.states[0].step(op, ret.as_ref()));
            assert!(
                after.iter().all(|it| expected.contains(it))
                    && expected.iter().all(|it| after.contains(it)),
                "the model says that {op:?} overwrites the state, but it leads from {start:?} to \
                 {expected:?}, and from {before:?} to {after:?}"
            );
        }
        after.into_iter().map(|state| self.states.insert_full(state).0 as u32)
    }

    /// The number of a set of states.
    fn set(&mut self, mut states: Vec<u32>) -> u32 {
        states.sort_unstable();
        states.dedup();
        match states[..] {
            [] => NONE,
            [state] => state,
            _ => SEVERAL | self.sets.insert_full(states.into()).0 as u32,
        }
    }

    /// The states of a set.
    fn members<'a>(&'a self, set: &'a u32) -> &'a [u32] {
        if set & SEVERAL == 0 {
            std::slice::from_ref(set)
        } else {
            &self.sets[(set ^ SEVERAL) as usize]
        }
    }

    /// The set after an operation in all states of a set.
    fn after(&mut self, set: u32, operation: u32) -> u32 {
        if set & SEVERAL == 0 {
            let mut after = self.successors(set, operation);
            match (after.next(), after.next()) {
                (None, _) => NONE,
                (Some(state), None) => state,
                (Some(one), Some(other)) => {
                    let all = [one, other].into_iter().chain(after).collect();
                    self.set(all)
                }
            }
        } else {
            let mut all = Vec::new();
            for state in self.members(&set).to_vec() {
                all.extend(self.successors(state, operation));
            }
            self.set(all)
        }
    }

    /// Finds the effects of all operations by exploring all states; where these are too many, the most is
    /// assumed.
    fn explore(&mut self) -> Vec<Effect> {
        let unknown = |(op, _): &OpWithResult<M>| {
            let overwrites = M::overwrites(op);
            Effect { changes: !M::is_read(op), depends: !overwrites, overwrites }
        };
        let mut effects: Vec<Effect> = Vec::with_capacity(self.operations.len());
        let mut after: Vec<Option<u32>> = vec![None; self.operations.len()];
        effects.resize(
            self.operations.len(),
            Effect { changes: false, depends: false, overwrites: true },
        );
        let mut state = 0;
        while state < self.states.len() {
            if self.states.len() > MAX_EXPLORED || state * self.operations.len() > MAX_STEPS {
                return self.operations.iter().map(unknown).collect();
            }
            for operation in 0..self.operations.len() {
                let next = self.after(state as u32, operation as u32);
                let effect = &mut effects[operation];
                if next == NONE {
                    effect.depends = true;
                    continue;
                }
                effect.changes |= next != state as u32;
                effect.overwrites &= *after[operation].get_or_insert(next) == next;
            }
            state += 1;
        }
        effects
    }

    fn all<'a>(&'a self, sets: &'a [u32]) -> impl Iterator<Item = &'a M> {
        let mut all: Vec<u32> = sets.iter().flat_map(|set| self.members(set)).copied().collect();
        all.sort_unstable();
        all.dedup();
        all.into_iter().map(|state| &self.states[state as usize])
    }
}

impl<M: SequentialModel> States for Table<M> {
    fn step(&mut self, set: u32, operation: u32) -> Option<u32> {
        let mut next = self.after(set, operation);
        if next != NONE && next & SEVERAL != 0 {
            self.several.store(true, Ordering::Relaxed);
            next = if self.one_state { NONE } else { next };
        }
        (next != NONE).then_some(next)
    }

    fn effect(&mut self, operation: u32) -> Effect {
        if self.effects.is_empty() {
            self.effects = self.explore();
        }
        self.effects[operation as usize]
    }

    fn is_past(&self, set: u32, operation: u32) -> bool {
        let (op, ret) = &self.operations[operation as usize];
        let mut states = self.members(&set).iter().map(|&state| &self.states[state as usize]);
        ret.as_ref().is_some_and(|ret| states.all(|state| state.is_past(op, ret)))
    }

    fn values(&self, operation: u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>) {
        let (op, ret) = &self.operations[operation as usize];
        if !self.reads[operation as usize] {
            debug_text::values(op, arguments);
        }
        if let Some(ret) = ret {
            debug_text::values(ret, results);
        }
    }

    fn size(&self, set: u32) -> usize {
        // A set, its states if they are its own, and what is known of the way to it.
        let states = self.members(&set).len();
        states * (size_of::<M>() + size_of::<u64>()) + 2 * size_of::<[u64; 4]>()
    }

    fn describe(&self, sets: &[u32]) -> Vec<String> {
        self.all(sets).map(|state| format!("{state:?}")).collect()
    }

    fn legal(&self, sets: &[u32], operation: u32) -> Vec<String> {
        let op = &self.operations[operation as usize].0;
        let mut told = FxHashMap::default();
        let mut legal = Vec::new();
        for ret in self.operations.iter().filter_map(|(_, ret)| ret.as_ref()) {
            let words = format!("{ret:?}");
            if told.insert(words.clone(), ()).is_none()
                && self.all(sets).any(|state| !state.step(op, Some(ret)).is_empty())
            {
                legal.push(words);
            }
        }
        legal
    }

    fn tell(&self, operation: u32) -> (String, Option<String>) {
        let (op, ret) = &self.operations[operation as usize];
        (format!("{op:?}"), ret.as_ref().map(|ret| format!("{ret:?}")))
    }
}
