//! Adapts a user's [`SequentialModel`] to the engines by numbering its states and operations.
//!
//! The engines expect one successor state per operation, but a [`SequentialModel`] may have
//! several. A state here is therefore the *set* of possible states, as in the subset construction
//! for nondeterministic automata (Rabin & Scott, 1959). An order is legal if and only if that set
//! never becomes empty.
//!
//! Numbering also lets all models share one instance of the search code, which is compiled in this
//! crate at the optimisation level chosen for it.

use std::fmt::{Debug, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indexmap::IndexSet;
use parking_lot::{Mutex, MutexGuard};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::Specification;
use super::sequential::SequentialModel;
use crate::common::debug_text::WrittenStrings;
use crate::history::operation::History;
use crate::model::record::OperationRecord;

/// Id of the empty set of states.
const EMPTY_SET: u32 = u32::MAX;
/// Bit that marks the id of a set with several states. A set with one state, the common case, uses
/// the id of that state.
const MULTI_STATE_BIT: u32 = 1 << 31;

/// An operation with its result, if it is known.
pub(crate) type OpWithResult<M> = (<M as SequentialModel>::Op, Option<<M as SequentialModel>::Ret>);

/// Adapter that lets the linearizability search use a user's [`SequentialModel`] as a
/// [`Specification`].
#[derive(Debug)]
pub(crate) struct Machine<'a> {
    /// For each operation, whether it is a read. `None` if the model may be nondeterministic, in
    /// which case the search must not linearize a read as soon as it is legal.
    reads: Option<Vec<bool>>,
    states: Mutex<Box<dyn TypeErasedStateTable + 'a>>,
    /// Whether the model is an external program. Explanations then show operations as recorded in
    /// the history instead of by their `Debug` text.
    is_program: bool,
}

impl<'a> Machine<'a> {
    /// Creates an adapter whose operation ids are indices into `operations`.
    ///
    /// A read can be linearized as soon as it matches a single state. That is unsound for a set of
    /// possible states, because the read might narrow the set. `one_state` assumes that the model
    /// is deterministic. If that turns out to be false, `several` is set and the caller must
    /// discard the result.
    pub(crate) fn new<M: SequentialModel + 'a>(
        start: &M,
        operations: Vec<OpWithResult<M>>,
        one_state: bool,
        several: &Arc<AtomicBool>,
    ) -> Self {
        let reads: Vec<bool> = operations.iter().map(|(op, _)| M::is_read(op)).collect();
        let table = StateTable {
            effects: Vec::new(),
            written: None,
            text: String::new(),
            operations,
            reads: reads.clone(),
            states: IndexSet::from_iter([start.clone()]),
            sets: IndexSet::default(),
            one_state,
            several: Arc::clone(several),
        };
        let states = Mutex::new(Box::new(table) as Box<dyn TypeErasedStateTable>);
        Machine { reads: one_state.then_some(reads), states, is_program: false }
    }

    /// Marks the model as an external program.
    #[cfg(feature = "program")]
    pub(crate) fn for_program(self) -> Self {
        Machine { is_program: true, ..self }
    }

    fn lock_states(&self) -> MutexGuard<'_, Box<dyn TypeErasedStateTable + 'a>> {
        // Ignore poisoning: the model's own panic already reports the problem.
        self.states.lock()
    }
}

impl Specification for Machine<'_> {
    type Operation = u32;
    /// Id of a set of states.
    type State = u32;

    fn init(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, &operation: &u32) -> Option<u32> {
        self.lock_states().step(state, operation)
    }

    fn is_read(&self, &operation: &u32) -> bool {
        self.reads.as_ref().is_some_and(|reads| reads[operation as usize])
    }

    fn overwrites(&self, &operation: &u32) -> bool {
        self.lock_states().operation_effect(operation).overwrites
    }

    fn observes(&self, &observer: &u32, &mutator: &u32) -> bool {
        let mut states = self.lock_states();
        states.operation_effect(mutator).changes && states.operation_effect(observer).depends
    }

    fn is_past(&self, &state: &u32, &operation: &u32) -> bool {
        self.lock_states().is_past(state, operation)
    }

    fn values(&self, &operation: &u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>) {
        self.lock_states().values(operation, arguments, results);
    }

    fn size(&self, &state: &u32) -> usize {
        self.lock_states().size(state)
    }

    fn describe(&self, _history: &History, &state: &u32) -> String {
        self.lock_states().describe(&[state]).join(" or ")
    }

    fn alternatives(
        &self,
        _history: &History,
        states: &[u32],
        &operation: &u32,
    ) -> (Vec<String>, Vec<String>) {
        let table = self.lock_states();
        // A model program's operations include their results, so others cannot be tried.
        let legal = (!self.is_program).then(|| table.legal_results(states, operation));
        (table.describe(states), legal.unwrap_or_default())
    }

    fn has_slow_steps(&self) -> bool {
        self.is_program
    }

    fn tell(&self, &operation: &u32, record: &mut OperationRecord) {
        if self.is_program {
            return;
        }
        let (op, ret) = self.lock_states().format_operation(operation);
        (record.f, record.input, record.output) = (op, String::new(), ret.unwrap_or_default());
    }
}

/// Limits on the number of states and transitions when exploring a model's state space.
const MAX_EXPLORED_STATES: usize = 256;
const MAX_EXPLORED_TRANSITIONS: usize = 200_000;

/// Summary of an operation's behaviour in all reachable states. Explanations use it to decide which
/// operations can be dropped from a counterexample without creating a false violation.
#[derive(Clone, Copy, Debug)]
struct OperationEffect {
    /// Whether the operation changes some state.
    changes: bool,
    /// Whether the operation's result depends on the state, and so is illegal in some state.
    depends: bool,
    /// Whether the operation has the same successors in every state in which it is legal.
    overwrites: bool,
}

/// Type-erased interface to a model's states.
trait TypeErasedStateTable: Debug + Send {
    fn step(&mut self, set: u32, operation: u32) -> Option<u32>;
    fn operation_effect(&mut self, operation: u32) -> OperationEffect;
    fn is_past(&self, set: u32, operation: u32) -> bool;
    fn values(&mut self, operation: u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>);
    fn size(&self, set: u32) -> usize;
    /// Formats every state that belongs to one of the state sets `sets`.
    fn describe(&self, sets: &[u32]) -> Vec<String>;
    /// Returns the results that `operation` could legally have in any state of the state sets
    /// `sets`. Only results that occur in the history are tried.
    fn legal_results(&self, sets: &[u32], operation: u32) -> Vec<String>;
    /// Formats an operation and its result.
    fn format_operation(&self, operation: u32) -> (String, Option<String>);
}

/// Interning tables for a model's states, sets of states and operations.
struct StateTable<M: SequentialModel> {
    operations: Vec<OpWithResult<M>>,
    reads: Vec<bool>,
    /// Effect of each operation, computed on first use.
    effects: Vec<OperationEffect>,
    /// The strings in the operations' arguments, collected on first use.
    written: Option<WrittenStrings>,
    /// Scratch space for `Debug` text.
    text: String,
    states: IndexSet<M, FxBuildHasher>,
    /// Interned sets of two or more possible states, each as ascending state ids.
    sets: IndexSet<Box<[u32]>, FxBuildHasher>,
    one_state: bool,
    several: Arc<AtomicBool>,
}

impl<M: SequentialModel> Debug for StateTable<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateTable").field("operations", &self.operations).finish_non_exhaustive()
    }
}

impl<M: SequentialModel> StateTable<M> {
    /// Applies `operation` to `state` and returns the ids of the successor states.
    fn successors(&mut self, state: u32, operation: u32) -> impl Iterator<Item = u32> {
        let (op, ret) = &self.operations[operation as usize];
        let before = &self.states[state as usize];
        let after = before.step(op, ret.as_ref());
        assert!(
            !self.reads[operation as usize] || after.iter().all(|after| after == before),
            "the model says that {op:?} is a read, but it changes the state from {before:?} to \
             {after:?}"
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

    /// Interns a set of states and returns its id.
    fn intern_state_set(&mut self, mut states: Vec<u32>) -> u32 {
        states.sort_unstable();
        states.dedup();
        match states[..] {
            [] => EMPTY_SET,
            [state] => state,
            _ => MULTI_STATE_BIT | self.sets.insert_full(states.into()).0 as u32,
        }
    }

    /// Returns the ids of the states in `set`.
    fn states_in_set<'a>(&'a self, set: &'a u32) -> &'a [u32] {
        if set & MULTI_STATE_BIT == 0 {
            std::slice::from_ref(set)
        } else {
            &self.sets[(set ^ MULTI_STATE_BIT) as usize]
        }
    }

    /// Applies `operation` to every state in `set` and returns the id of the resulting set.
    fn apply_to_state_set(&mut self, set: u32, operation: u32) -> u32 {
        if set & MULTI_STATE_BIT == 0 {
            let mut after = self.successors(set, operation);
            match (after.next(), after.next()) {
                (None, _) => EMPTY_SET,
                (Some(state), None) => state,
                (Some(one), Some(other)) => {
                    let all = [one, other].into_iter().chain(after).collect();
                    self.intern_state_set(all)
                }
            }
        } else {
            let mut all = Vec::new();
            for state in self.states_in_set(&set).to_vec() {
                all.extend(self.successors(state, operation));
            }
            self.intern_state_set(all)
        }
    }

    /// Classifies each operation by applying it to all reachable states. If there are too many
    /// states, falls back to conservative assumptions.
    fn compute_effects(&mut self) -> Vec<OperationEffect> {
        let conservative = |(op, _): &OpWithResult<M>| {
            let overwrites = M::overwrites(op);
            OperationEffect { changes: !M::is_read(op), depends: !overwrites, overwrites }
        };
        let mut effects: Vec<OperationEffect> = Vec::with_capacity(self.operations.len());
        let mut after: Vec<Option<u32>> = vec![None; self.operations.len()];
        effects.resize(
            self.operations.len(),
            OperationEffect { changes: false, depends: false, overwrites: true },
        );
        let mut state = 0;
        while state < self.states.len() {
            for operation in 0..self.operations.len() {
                if self.states.len() > MAX_EXPLORED_STATES
                    || state * self.operations.len() > MAX_EXPLORED_TRANSITIONS
                {
                    return self.operations.iter().map(conservative).collect();
                }
                let next = self.apply_to_state_set(state as u32, operation as u32);
                let effect = &mut effects[operation];
                if next == EMPTY_SET {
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

    fn states_in_sets<'a>(&'a self, sets: &'a [u32]) -> impl Iterator<Item = &'a M> {
        let mut all: Vec<u32> =
            sets.iter().flat_map(|set| self.states_in_set(set)).copied().collect();
        all.sort_unstable();
        all.dedup();
        all.into_iter().map(|state| &self.states[state as usize])
    }
}

impl<M: SequentialModel> TypeErasedStateTable for StateTable<M> {
    fn step(&mut self, set: u32, operation: u32) -> Option<u32> {
        let mut next = self.apply_to_state_set(set, operation);
        if next != EMPTY_SET && next & MULTI_STATE_BIT != 0 {
            self.several.store(true, Ordering::Relaxed);
            next = if self.one_state { EMPTY_SET } else { next };
        }
        (next != EMPTY_SET).then_some(next)
    }

    fn operation_effect(&mut self, operation: u32) -> OperationEffect {
        if self.effects.is_empty() {
            self.effects = self.compute_effects();
        }
        self.effects[operation as usize]
    }

    fn is_past(&self, set: u32, operation: u32) -> bool {
        let (op, ret) = &self.operations[operation as usize];
        let mut states = self.states_in_set(&set).iter().map(|&state| &self.states[state as usize]);
        ret.as_ref().is_some_and(|ret| states.all(|state| state.is_past(op, ret)))
    }

    fn values(&mut self, operation: u32, arguments: &mut Vec<u64>, results: &mut Vec<u64>) {
        fn format<'t>(text: &'t mut String, item: &dyn Debug) -> &'t str {
            text.clear();
            // If `Debug` fails, the text written so far is good enough.
            let _ = write!(text, "{item:?}");
            text
        }
        let StateTable { operations, reads, written, text, .. } = self;
        let (op, ret) = &operations[operation as usize];
        if !reads[operation as usize] {
            WrittenStrings::default().values(format(text, op), arguments);
        }
        let Some(result) = ret.as_ref().map(|ret| format(text, ret)) else { return };
        if written.is_none() && result.contains('"') {
            let (written, text) = (written.insert(WrittenStrings::default()), &mut String::new());
            operations.iter().for_each(|(op, _)| written.add(format(text, op)));
        }
        written.as_ref().unwrap_or(&WrittenStrings::default()).values(result, results);
    }

    fn size(&self, set: u32) -> usize {
        // Estimate: the set's states, as if they were not shared, plus the search's bookkeeping.
        let states = self.states_in_set(&set).len();
        states * (size_of::<M>() + size_of::<u64>()) + 2 * size_of::<[u64; 4]>()
    }

    fn describe(&self, sets: &[u32]) -> Vec<String> {
        self.states_in_sets(sets).map(|state| format!("{state:?}")).collect()
    }

    fn legal_results(&self, sets: &[u32], operation: u32) -> Vec<String> {
        let op = &self.operations[operation as usize].0;
        let mut seen = FxHashMap::default();
        let mut legal = Vec::new();
        for ret in self.operations.iter().filter_map(|(_, ret)| ret.as_ref()) {
            let text = format!("{ret:?}");
            if seen.insert(text.clone(), ()).is_none()
                && self.states_in_sets(sets).any(|state| !state.step(op, Some(ret)).is_empty())
            {
                legal.push(text);
            }
        }
        legal
    }

    fn format_operation(&self, operation: u32) -> (String, Option<String>) {
        let (op, ret) = &self.operations[operation as usize];
        (format!("{op:?}"), ret.as_ref().map(|ret| format!("{ret:?}")))
    }
}
