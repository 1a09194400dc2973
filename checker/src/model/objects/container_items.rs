//! What a [`Discipline`] exchanges with the engines for containers.

use crate::model::objects::container::Discipline;

/// The item that a container returns next.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RemovalOrder<T> {
    /// The item that was inserted first.
    Oldest,
    /// The item that was inserted last.
    Newest,
    /// The item for which this function returns the smallest number.
    Smallest(fn(T) -> i64),
}

/// An item of a queue or stack, with the operations that inserted (`put`) and removed (`take`) it.
/// Times are indices into the list of events, and `NEVER` is later than all of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item<T> {
    pub(crate) value: T,
    /// Times at which the item's insertion was invoked and completed.
    pub(crate) put_call: u32,
    pub(crate) put_ret: u32,
    /// Times at which the item's removal was invoked and completed.
    pub(crate) take_call: u32,
    pub(crate) take_ret: u32,
    /// Indices of the operations that inserted and removed the item. `take` is `NONE` if the item
    /// is never removed.
    pub(crate) put: u32,
    pub(crate) take: u32,
}

/// A dequeue or pop that found the container empty: its invocation time, completion time and
/// operation index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EmptyRemoval {
    pub(crate) call: u32,
    pub(crate) ret: u32,
    pub(crate) index: u32,
}

/// The history of a queue or stack, grouped by item, with indeterminate operations resolved.
#[derive(Debug)]
pub(crate) struct Items<T> {
    /// The items, in the order in which their insertions were invoked.
    pub(crate) list: Vec<Item<T>>,
    /// Dequeues or pops that found the container empty, in invocation order.
    pub(crate) empties: Vec<EmptyRemoval>,
    /// Number of events (invocations and completions) in the history.
    pub(crate) places: u32,
}

/// A discipline for which `engines/specialised.rs` has an algorithm.
pub(crate) trait Ordered: Discipline {
    /// See [`Discipline::order`].
    fn find_order(&self, items: &Items<Self::Item>, emit: impl FnMut(u32)) -> bool;
}
