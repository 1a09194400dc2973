//! Linearizability check for priority queues.
//!
//! Items are processed from the highest priority down. An item can be dequeued at any instant at
//! which no higher-priority item is present. The item is present from the completion of its enqueue
//! to the first such instant, and blocks lower-priority dequeues for that time. If an item has no
//! such instant, there is no valid order. A dequeue that found the queue empty counts as having the
//! lowest priority.
//!
//! The set of blocked instants only grows, so a union-find structure finds the next free one.
//! Processing items one at a time by priority is due to Lee & Mathur, "Efficient
//! decrease-and-conquer linearizability monitoring", OOPSLA 2025.

use super::NONE;
use crate::history::operation::NEVER;
use crate::model::objects::container_items::Items;
use crate::model::objects::priority_queue::Priority;

/// Finds a linearization of a priority queue's history, and calls `emit` with each operation's
/// index in that order. Returns `false` if there is none.
pub(crate) fn order(priority: Priority, items: &Items<i64>, mut emit: impl FnMut(u32)) -> bool {
    let mut by_priority: Vec<u32> = (0..items.list.len() as u32).collect();
    let value = |index: u32| items.list[index as usize].value;
    let put_ret = |index: u32| items.list[index as usize].put_ret;
    // Equal items can be dequeued in any order, so take them in the order of their arrival.
    by_priority.sort_unstable_by(|&one, &other| {
        priority.compare(value(one), value(other)).then_with(|| put_ret(one).cmp(&put_ret(other)))
    });
    let Some(points) = LinearizationPoints::new(items, &by_priority) else { return false };
    let mut empties = items.empties.iter().zip(&points.empty_at).peekable();
    for instant in 0..items.places {
        let mut next = points.taken_at[instant as usize];
        while next != NONE {
            let item = &items.list[next as usize];
            if item.put_ret > instant {
                emit(item.put);
            }
            emit(item.take);
            next = points.next_taken[next as usize];
        }
        while let Some((empty, _)) = empties.next_if(|&(_, &at)| at == instant) {
            emit(empty.index);
        }
        if let Some(&item) = points.put_at.get(instant as usize + 1)
            && item != NONE
        {
            emit(items.list[item as usize].put);
        }
    }
    true
}

/// The instant at which each priority queue operation takes effect. Instant `i` lies just after the
/// event with index `i`.
struct LinearizationPoints {
    /// The items dequeued at each instant, as linked lists with the highest priority first.
    /// `taken_at` holds the head of each list, and `next_taken` each item's successor.
    taken_at: Vec<u32>,
    next_taken: Vec<u32>,
    /// For each event, the item whose enqueue is linearized just before that event, or `NONE`.
    /// Items that are dequeued immediately after their enqueue are not listed.
    put_at: Vec<u32>,
    /// The linearization point of each dequeue that found the queue empty.
    empty_at: Vec<u32>,
}

impl LinearizationPoints {
    /// Assigns each dequeue its earliest possible linearization point, highest priority first.
    /// Returns `None` if a dequeue has no possible point.
    fn new(items: &Items<i64>, by_priority: &[u32]) -> Option<Self> {
        let places = items.places as usize;
        let mut free = UnblockedInstants::new(items.places);
        let mut taken = vec![NEVER; items.list.len()];
        let mut put_at = vec![NONE; places];
        for &index in by_priority {
            let item = &items.list[index as usize];
            let instant = free.next_unblocked(item.take_call);
            if instant >= item.take_ret && item.take_ret != NEVER {
                return None;
            }
            taken[index as usize] = instant;
            if item.put_ret <= instant {
                free.mark_occupied(item.put_ret, instant);
                put_at[item.put_ret as usize] = index;
            }
        }
        let mut empty_at = Vec::with_capacity(items.empties.len());
        for empty in &items.empties {
            let instant = free.next_unblocked(empty.call);
            if instant >= empty.ret {
                return None;
            }
            empty_at.push(instant);
        }
        let (mut taken_at, mut next_taken) = (vec![NONE; places], vec![NONE; items.list.len()]);
        for &index in by_priority.iter().rev() {
            if let Some(first) = taken_at.get_mut(taken[index as usize] as usize) {
                next_taken[index as usize] = std::mem::replace(first, index);
            }
        }
        Some(LinearizationPoints { taken_at, next_taken, put_at, empty_at })
    }
}

/// Union-find structure that finds the next instant at which no higher-priority item is in the
/// queue (Tarjan, "Efficiency of a good but not linear set union algorithm", J. ACM 1975).
struct UnblockedInstants {
    /// Union-find parent of each instant. An instant at which no higher-priority item is in the
    /// queue is its own parent. Any other points to a later instant. The last entry is a sentinel.
    next: Vec<u32>,
}

impl UnblockedInstants {
    fn new(places: u32) -> Self {
        UnblockedInstants { next: (0..=places).collect() }
    }

    /// Returns the first instant at or after `instant` at which no higher-priority item is in the
    /// queue, or [`NEVER`] if there is none.
    fn next_unblocked(&mut self, instant: u32) -> u32 {
        let end = self.next.len() as u32 - 1;
        if instant >= end {
            return NEVER;
        }
        match self.find_root(instant) {
            free if free == end => NEVER,
            free => free,
        }
    }

    fn find_root(&mut self, mut instant: u32) -> u32 {
        while self.next[instant as usize] != instant {
            let next = self.next[instant as usize];
            self.next[instant as usize] = self.next[next as usize];
            instant = next;
        }
        instant
    }

    /// Marks the instants in `from..until` as occupied by an item, so that no lower-priority item
    /// can be dequeued then.
    fn mark_occupied(&mut self, from: u32, until: u32) {
        let end = self.next.len() as u32 - 1;
        let mut instant = self.find_root(from);
        while instant < until.min(end) {
            self.next[instant as usize] = instant + 1;
            instant = self.find_root(instant);
        }
    }
}
