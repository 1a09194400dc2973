//! A type-erased view of a specification, whose states and operations are integer IDs.
//!
//! Code for which speed is not a goal, such as an explanation, uses this view so that it is compiled
//! once instead of once per model.

use std::fmt::Debug;
use std::sync::Arc;

use indexmap::IndexSet;
use parking_lot::{Mutex, MutexGuard};
use rustc_hash::FxBuildHasher;

use super::{Call, Specification};
use crate::history::operation::History;

/// One object with interned states and operations: equal ones have equal IDs. The methods are those
/// of [`Specification`].
pub(crate) trait InternedObject<'a>: Debug + Send + Sync {
    fn init(&self) -> u32;
    fn step(&self, state: u32, operation: u32) -> Option<u32>;
    fn is_read(&self, operation: u32) -> bool;
    fn overwrites(&self, operation: u32) -> bool;
    fn observes(&self, observer: u32, mutator: u32) -> bool;
    fn has_slow_steps(&self) -> bool;
    fn lost(&self, state: u32) -> usize;
    fn size(&self, state: u32) -> usize;
    fn describe(&self, history: &History, state: u32) -> String;
    fn unneeded(&self, calls: &[Call<u32>]) -> Vec<bool>;
    /// Returns a version of the object specialised to `calls`, if that needs fewer states.
    fn focus(&self, calls: &[Call<u32>]) -> Option<Arc<dyn InternedObject<'a> + 'a>>;
}

/// An [`InternedObject`] that wraps the specification of one object. It keeps every state that it
/// has reached.
#[derive(Debug)]
pub(crate) struct InternedSpecification<'a, S: Specification> {
    plain: &'a S,
    focused: Option<S>,
    /// The distinct operations, indexed by their ID.
    operations: Vec<&'a S::Operation>,
    states: Mutex<IndexSet<S::State, FxBuildHasher>>,
}

impl<'a, S: Specification> InternedSpecification<'a, S> {
    /// Wraps `specification`. Also returns `calls`, with their operations replaced by IDs.
    pub(crate) fn new(
        specification: &'a S,
        calls: &'a [Call<S::Operation>],
    ) -> (Self, Vec<Call<u32>>) {
        let mut distinct: IndexSet<&S::Operation, FxBuildHasher> = IndexSet::default();
        let (mut operations, mut interned) = (Vec::new(), Vec::with_capacity(calls.len()));
        for call in calls {
            let (id, is_new) = distinct.insert_full(&call.operation);
            if is_new {
                operations.push(&call.operation);
            }
            interned.push(call.with_operation(id as u32));
        }
        let (plain, states) = (specification, Mutex::default());
        (InternedSpecification { plain, focused: None, operations, states }, interned)
    }

    /// Returns the state with the ID `id`.
    pub(crate) fn state(&self, id: u32) -> S::State {
        self.states()[id as usize].clone()
    }

    /// Returns the ID of `state`.
    pub(crate) fn intern_state(&self, state: S::State) -> u32 {
        self.states().insert_full(state).0 as u32
    }

    fn specification(&self) -> &S {
        self.focused.as_ref().unwrap_or(self.plain)
    }

    fn operation(&self, id: u32) -> &'a S::Operation {
        self.operations[id as usize]
    }

    fn states(&self) -> MutexGuard<'_, IndexSet<S::State, FxBuildHasher>> {
        // A panic in the model leaves the table intact.
        self.states.lock()
    }

    /// Returns `calls` with their operation IDs replaced by the operations.
    fn resolve_calls(&self, calls: &[Call<u32>]) -> Vec<Call<S::Operation>> {
        let mut resolved = Vec::with_capacity(calls.len());
        for call in calls {
            resolved.push(call.with_operation(self.operation(call.operation).clone()));
        }
        resolved
    }
}

impl<'a, S: Specification> InternedObject<'a> for InternedSpecification<'a, S> {
    fn init(&self) -> u32 {
        self.intern_state(self.specification().init())
    }

    fn step(&self, state: u32, operation: u32) -> Option<u32> {
        let mut states = self.states();
        let next = self.specification().step(&states[state as usize], self.operation(operation))?;
        Some(states.insert_full(next).0 as u32)
    }

    fn is_read(&self, operation: u32) -> bool {
        self.plain.is_read(self.operation(operation))
    }

    fn overwrites(&self, operation: u32) -> bool {
        self.plain.overwrites(self.operation(operation))
    }

    fn observes(&self, observer: u32, mutator: u32) -> bool {
        self.plain.observes(self.operation(observer), self.operation(mutator))
    }

    fn has_slow_steps(&self) -> bool {
        self.plain.has_slow_steps()
    }

    fn lost(&self, state: u32) -> usize {
        self.specification().lost(&self.states()[state as usize])
    }

    fn size(&self, state: u32) -> usize {
        self.specification().size(&self.states()[state as usize])
    }

    fn describe(&self, history: &History, state: u32) -> String {
        self.specification().describe(history, &self.states()[state as usize])
    }

    fn unneeded(&self, calls: &[Call<u32>]) -> Vec<bool> {
        self.plain.unneeded(&self.resolve_calls(calls))
    }

    fn focus(&self, calls: &[Call<u32>]) -> Option<Arc<dyn InternedObject<'a> + 'a>> {
        let focused = self.plain.focus(&self.resolve_calls(calls))?;
        Some(Arc::new(InternedSpecification {
            plain: self.plain,
            focused: Some(focused),
            operations: self.operations.clone(),
            states: Mutex::default(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::{History, OpId};

    /// A sum that may not exceed 3.
    #[derive(Debug)]
    struct SmallSum;

    impl Specification for SmallSum {
        type Operation = u8;
        type State = u8;

        fn init(&self) -> u8 {
            0
        }

        fn step(&self, sum: &u8, amount: &u8) -> Option<u8> {
            Some(sum + amount).filter(|sum| *sum <= 3)
        }

        fn describe(&self, _: &History, sum: &u8) -> String {
            sum.to_string()
        }
    }

    #[test]
    fn equal_operations_and_equal_states_share_an_id() {
        let calls = [2, 1, 2].map(|operation| Call { id: OpId(0), operation, call: 0, ret: 1 });
        let (object, interned) = InternedSpecification::new(&SmallSum, &calls);
        assert_eq!(Vec::from_iter(interned.iter().map(|call| call.operation)), [0, 1, 0]);
        let after = |first, second| object.step(object.step(object.init(), first)?, second);
        assert_eq!(after(0, 1), after(1, 0));
        assert_eq!(after(0, 1).map(|state| object.state(state)), Some(3));
        assert_eq!(after(0, 0), None);
    }
}
