//! Shared model for queues, stacks and priority queues.
//!
//! These containers differ only in where a new item is inserted, which determines the removal
//! order. They share their operations, their engine, and the rules for shrinking counterexamples.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::hash::Hash;

use rustc_hash::FxHashSet;

use super::container_items::{Items, RemovalOrder};
use crate::history::operation::{History, NEVER, Operation, Outcome};
use crate::history::value::intern::ValueId;
use crate::model::problem::{Algorithms, Specialised};
use crate::model::{
    Call, ModelError, Part, Specification, malformed_argument_error, malformed_result_error,
    split_by_key, unknown_function_error,
};
use ContainerOperation::{Put, Take, TakeNothing, TakeUnknown};

/// The removal order of a container, such as FIFO or LIFO.
pub(crate) trait Discipline: Clone + Debug + Send + Sync + Sized + 'static {
    /// Type of the stored items.
    type Item: Copy + Eq + Hash + Debug + Send + Sync;
    /// The name of the model.
    const MODEL: &'static str;
    /// Names of the insert and remove operations.
    const NAMES: [&'static str; 2];
    /// Description of a valid item, for error messages.
    const EXPECTED: &'static str;

    /// Converts `value` to an item. Returns `None` if it is not a valid item; `nil` never is.
    fn item(history: &History, value: ValueId) -> Option<Self::Item>;

    /// Formats `item` for messages.
    fn describe(history: &History, item: Self::Item) -> String;

    /// Inserts `item` so that the front of `items` is always the next to be removed.
    fn put(&self, items: &mut VecDeque<Self::Item>, item: Self::Item);

    /// Whether a removal may return any item, and not only the front.
    const TAKES_ANY: bool = false;

    /// Returns the function by which [`put`](Self::put) sorts the items, if it does.
    fn rank(&self) -> Option<fn(Self::Item) -> i64> {
        match self.removal_order()? {
            RemovalOrder::Smallest(rank) => Some(rank),
            RemovalOrder::Oldest | RemovalOrder::Newest => None,
        }
    }

    /// Whether the search may assume which item an indeterminate removal takes: the first item that
    /// no other operation removes, as soon as one exists. Set this only if the assumption never
    /// makes a linearizable history fail the check.
    const TAKES_IN_ORDER: bool;

    /// Finds a linearization for a history in which every item is inserted at most once, and passes
    /// its operations to `emit` in order. Returns `false` if there is none.
    fn order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool;

    /// Describes the removal order to the search that matches removals with insertions. Without
    /// it, histories with repeated items are left to the general engine.
    fn removal_order(&self) -> Option<RemovalOrder<Self::Item>> {
        None
    }
}

/// Sequential specification of a queue, stack or priority queue, whose removal order is `D`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Container<D>(pub(crate) D);

/// An operation on a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ContainerOperation<T> {
    /// Inserted this item.
    Put(T),
    /// Removed this item, which must have been next.
    Take(T),
    /// Found the container empty.
    TakeNothing,
    /// An indeterminate removal, which may have removed the next item.
    TakeUnknown,
}

pub(crate) fn decode_parts<D: Discipline>(
    history: &History,
    discipline: &D,
) -> Result<Vec<Part<Container<D>>>, ModelError> {
    let functions: Vec<Option<ContainerFunction>> =
        history.functions().map(|name| ContainerFunction::of::<D>(name)).collect();
    split_by_key(history, &Container(discipline.clone()), |operation| {
        let function = functions[operation.function_id()]
            .ok_or_else(|| unknown_function_error(operation, D::MODEL))?;
        decode_operation::<D>(history, function, operation).map(Some)
    })
}

/// The container operation that a function name denotes.
#[derive(Clone, Copy, Debug)]
enum ContainerFunction {
    Put,
    Take,
}

impl ContainerFunction {
    fn of<D: Discipline>(name: &str) -> Option<Self> {
        let [put, take] = D::NAMES;
        match name {
            name if name == put => Some(ContainerFunction::Put),
            name if name == take => Some(ContainerFunction::Take),
            _ => None,
        }
    }
}

fn decode_operation<D: Discipline>(
    history: &History,
    function: ContainerFunction,
    operation: Operation<'_>,
) -> Result<ContainerOperation<D::Item>, ModelError> {
    match (function, operation.outcome(), operation.output_id()) {
        (ContainerFunction::Put, _, _) => {
            let item = D::item(history, operation.input_id());
            item.map(Put).ok_or_else(|| malformed_argument_error(operation, D::EXPECTED))
        }
        (ContainerFunction::Take, Outcome::Info | Outcome::Fail, _) => Ok(TakeUnknown),
        (ContainerFunction::Take, Outcome::Ok, ValueId::NIL) => Ok(TakeNothing),
        (ContainerFunction::Take, Outcome::Ok, value) => {
            let item = D::item(history, value);
            item.map(Take).ok_or_else(|| malformed_result_error(operation, D::EXPECTED))
        }
    }
}

impl<D: Discipline> Container<D> {
    pub(crate) fn discipline(&self) -> &D {
        &self.0
    }

    /// Returns the items that a removal may return.
    fn candidates(items: &VecDeque<D::Item>) -> impl Iterator<Item = D::Item> {
        items.iter().copied().take(if D::TAKES_ANY { items.len() } else { 1 })
    }

    /// Applies `operation` to `items` if it is legal, and returns whether it is.
    fn apply(
        &self,
        items: &mut VecDeque<D::Item>,
        operation: &ContainerOperation<D::Item>,
    ) -> bool {
        match operation {
            Put(item) => self.0.put(items, *item),
            Take(item) => {
                let position = Self::candidates(items).position(|other| other == *item);
                return position.and_then(|position| items.remove(position)).is_some();
            }
            TakeNothing => return items.is_empty(),
            TakeUnknown => {
                items.pop_front();
            }
        }
        true
    }
}

impl<D: Discipline> Specification for Container<D> {
    type Operation = ContainerOperation<D::Item>;
    /// The stored items in removal order.
    type State = VecDeque<D::Item>;

    const ALGORITHMS: Algorithms<Self> = Self::SPECIALISED;

    fn init(&self) -> Self::State {
        VecDeque::new()
    }

    fn step(&self, items: &Self::State, operation: &Self::Operation) -> Option<Self::State> {
        let mut items = items.clone();
        self.apply(&mut items, operation).then_some(items)
    }

    fn replayer(&self, start: &Self::State) -> impl FnMut(&Self::Operation) -> bool {
        // Inserting into the middle of a priority queue takes linear time. So its items wait in a
        // tree, and the one that is due moves to `items` before each removal.
        let (mut items, mut waiting) = (start.clone(), BTreeMap::new());
        let mut insertions = 0_u32;
        move |operation| {
            let Some(rank) = self.0.rank() else {
                return self.apply(&mut items, operation);
            };
            if let Put(item) = *operation {
                insertions += 1;
                waiting.insert((rank(item), insertions), item);
                return true;
            }
            let from = match *operation {
                Take(item) if D::TAKES_ANY => rank(item),
                _ => i64::MIN,
            };
            let next = waiting.range((from, 0)..).next().map(|(place, _)| *place);
            if let Some(item) = next.and_then(|place| waiting.remove(&place)) {
                self.0.put(&mut items, item);
            }
            self.apply(&mut items, operation)
        }
    }

    fn is_read(&self, operation: &Self::Operation) -> bool {
        matches!(operation, TakeNothing)
    }

    /// Dropping an insertion from a history affects only the removal of that item. Dropping an
    /// indeterminate removal can affect every later removal.
    fn observes(&self, observer: &Self::Operation, mutator: &Self::Operation) -> bool {
        match (mutator, observer) {
            (Put(item), Take(taken)) => item == taken,
            (TakeUnknown, Take(_) | TakeNothing) => true,
            _ => false,
        }
    }

    /// When a counterexample is shrunk, an item's insertion and removal must be dropped together,
    /// or the item would wrongly stay in the container.
    fn inseparable(&self, one: &Self::Operation, other: &Self::Operation) -> bool {
        matches!((one, other), (Put(put), Take(taken)) | (Take(taken), Put(put)) if put == taken)
    }

    /// An indeterminate insertion can be dropped if no operation removed its item.
    fn unneeded(&self, calls: &[Call<Self::Operation>]) -> Vec<bool> {
        let taken = |call: &Call<Self::Operation>| match call.operation {
            Take(item) => Some(item),
            _ => None,
        };
        let taken: FxHashSet<D::Item> = calls.iter().filter_map(taken).collect();
        let unneeded = |call: &Call<Self::Operation>| match &call.operation {
            Put(item) => call.ret == NEVER && !taken.contains(item),
            _ => false,
        };
        calls.iter().map(unneeded).collect()
    }

    fn alternatives(
        &self,
        history: &History,
        states: &[Self::State],
        operation: &Self::Operation,
    ) -> (Vec<String>, Vec<String>) {
        let next = |items: &Self::State| -> Vec<String> {
            let next = Self::candidates(items);
            let nothing = items.is_empty().then(|| "nil".to_owned());
            next.map(|item| D::describe(history, item)).chain(nothing).collect()
        };
        let is_removal = matches!(operation, Take(_) | TakeNothing);
        let legal = BTreeSet::from_iter(states.iter().filter(|_| is_removal).flat_map(next));
        (states.iter().map(|it| self.describe(history, it)).collect(), Vec::from_iter(legal))
    }

    fn size(&self, items: &Self::State) -> usize {
        size_of_val(items) + items.capacity() * size_of::<D::Item>()
    }

    fn describe(&self, history: &History, items: &Self::State) -> String {
        let items: Vec<String> = items.iter().map(|&item| D::describe(history, item)).collect();
        match items.is_empty() {
            true => "empty".to_owned(),
            false => format!("[{}]", items.join(" ")),
        }
    }
}
