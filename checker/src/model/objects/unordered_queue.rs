//! A queue without order, as in Knossos: `dequeue` may return any item that was enqueued and is still there.
//!
//! A `dequeue` that is `ok` with `nil` found the queue empty. Only then does it matter what indeterminate
//! dequeues have removed, so they can all take effect just before it, and in any order.

use std::collections::VecDeque;

use super::container::Discipline;
use super::container_items::{Items, Ordered};
use super::queue::Fifo;
use crate::history::operation::History;
use crate::history::value::intern::ValueId;

/// The [`Discipline`] of a queue without order. Its items are kept sorted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AnyOrder;

impl Discipline for AnyOrder {
    type Item = ValueId;
    const MODEL: &'static str = "unordered-queue";
    const NAMES: [&'static str; 2] = Fifo::NAMES;
    const EXPECTED: &'static str = Fifo::EXPECTED;
    /// The items that stay longest are the first to keep the queue from being empty.
    const TAKES_IN_ORDER: bool = true;
    const TAKES_ANY: bool = true;

    fn item(history: &History, value: ValueId) -> Option<ValueId> {
        Fifo::item(history, value)
    }

    fn describe(history: &History, item: ValueId) -> String {
        Fifo::describe(history, item)
    }

    fn put(&self, items: &mut VecDeque<ValueId>, item: ValueId) {
        items.insert(items.partition_point(|other| *other < item), item);
    }

    fn rank(&self) -> Option<fn(ValueId) -> i64> {
        Some(|item| i64::from(item.0))
    }

    fn order(&self, items: &Items<ValueId>, emit: impl FnMut(u32)) -> bool {
        self.find_order(items, emit)
    }
}
