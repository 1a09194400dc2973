//! Priority queue model with `insert` and `poll`. By default the smallest item is removed first, as
//! in Java and Python. With `priority-queue(max)`, the greatest is, as in Rust and C++.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"insert","value":7}
//! {"process":0,"type":"ok","f":"insert","value":7}
//! {"process":1,"type":"invoke","f":"poll","value":null}
//! {"process":1,"type":"ok","f":"poll","value":7}
//! ```
//!
//! Each item is an integer and is its own priority. A `poll` that is `ok` with `nil` found
//! the queue empty.

use std::cmp::Ordering;
use std::collections::VecDeque;

use super::container_items::{Items, Ordered, RemovalOrder};
use crate::history::operation::History;
use crate::history::value::intern::ValueId;
use crate::model::objects::container::Discipline;

/// The removal order of a priority queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Priority {
    /// The smallest integer is removed first.
    #[default]
    Min,
    /// The greatest integer is removed first.
    Max,
}

impl Priority {
    /// Compares two items. `Less` means that `one` is removed before `other`.
    pub(crate) fn compare(self, one: i64, other: i64) -> Ordering {
        match self {
            Priority::Min => one.cmp(&other),
            Priority::Max => other.cmp(&one),
        }
    }
}

impl Discipline for Priority {
    type Item = i64;
    const MODEL: &'static str = "priority-queue";
    const NAMES: [&'static str; 2] = ["insert", "poll"];
    const EXPECTED: &'static str = "an integer, which is used as the priority";
    const TAKES_IN_ORDER: bool = false;

    fn item(history: &History, value: ValueId) -> Option<i64> {
        history.values().get(value).as_int()
    }

    fn describe(_history: &History, item: i64) -> String {
        item.to_string()
    }

    fn put(&self, items: &mut VecDeque<i64>, item: i64) {
        let index = items.partition_point(|&other| self.compare(other, item) != Ordering::Greater);
        items.insert(index, item);
    }

    fn removal_order(&self) -> Option<RemovalOrder<i64>> {
        Some(RemovalOrder::Smallest(match self {
            Priority::Min => |item| item,
            Priority::Max => |item| !item,
        }))
    }

    fn order(&self, items: &Items<i64>, emit: impl FnMut(u32)) -> bool {
        self.find_order(items, emit)
    }
}
