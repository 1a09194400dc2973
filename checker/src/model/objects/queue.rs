//! A queue: `enqueue`, `dequeue`; first in, first out.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"enqueue","value":7}
//! {"process":0,"type":"ok","f":"enqueue","value":7}
//! {"process":1,"type":"invoke","f":"dequeue","value":null}
//! {"process":1,"type":"ok","f":"dequeue","value":7}
//! ```
//!
//! A `dequeue` that is `ok` with `nil` found the queue empty. These are Jepsen's names.

use std::collections::VecDeque;

use super::container_items::{Items, Ordered, RemovalOrder};
use crate::history::operation::History;
use crate::history::value::intern::ValueId;
use crate::model::objects::container::Discipline;

/// First-in, first-out [`Discipline`] of a queue.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fifo;

impl Discipline for Fifo {
    type Item = ValueId;
    const MODEL: &'static str = "queue";
    const NAMES: [&'static str; 2] = ["enqueue", "dequeue"];
    const EXPECTED: &'static str = "a value to enqueue, not nil";
    /// The oldest item blocks all later ones, so an indeterminate dequeue can always be assumed to
    /// have removed that item.
    const TAKES_IN_ORDER: bool = true;

    fn item(_history: &History, value: ValueId) -> Option<ValueId> {
        (value != ValueId::NIL).then_some(value)
    }

    fn describe(history: &History, item: ValueId) -> String {
        history.values().get(item).to_string()
    }

    fn put(&self, items: &mut VecDeque<ValueId>, item: ValueId) {
        items.push_back(item);
    }

    fn removal_order(&self) -> Option<RemovalOrder<ValueId>> {
        Some(RemovalOrder::Oldest)
    }

    fn order(&self, items: &Items<ValueId>, emit: impl FnMut(u32)) -> bool {
        self.find_order(items, emit)
    }
}
