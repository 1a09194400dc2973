//! Engine for priority queues.
//!
//! Items are processed from the highest priority down. An item can be taken at any instant at which
//! no higher-priority item is present. It must be present from the completion of its put to the
//! first such instant, and blocks lower-priority takes for that time. If an item has no such
//! instant, there is no valid order. A take that found the queue empty counts as having the lowest
//! priority.
//!
//! The set of blocked instants only grows, so a union-find structure finds the next free one.
//! Processing items one at a time by priority is due to Lee & Mathur, "Efficient
//! decrease-and-conquer linearizability monitoring", OOPSLA 2025.

use super::items::{Items, NONE};
use crate::history::NEVER;
use crate::model::Priority;

/// Passes the operations on `items` to `emit` in a valid order. Returns `false` if there is none.
pub(crate) fn order(priority: Priority, items: &Items<i64>, mut emit: impl FnMut(u32)) -> bool {
    let mut by_priority: Vec<u32> = (0..items.list.len() as u32).collect();
    let value = |index: u32| items.list[index as usize].value;
    by_priority.sort_unstable_by(|&one, &other| priority.compare(value(one), value(other)));
    let Some(plan) = Plan::new(items, &by_priority) else { return false };
    let mut empties = items.empties.iter().zip(&plan.empty_at).peekable();
    for instant in 0..items.places {
        let mut next = plan.taken_at[instant as usize];
        while next != NONE {
            let item = &items.list[next as usize];
            if item.put_ret > instant {
                emit(item.put);
            }
            emit(item.take);
            next = plan.next_taken[next as usize];
        }
        while let Some((empty, _)) = empties.next_if(|&(_, &at)| at == instant) {
            emit(empty.index);
        }
        if let Some(&item) = plan.put_at.get(instant as usize + 1)
            && item != NONE
        {
            emit(items.list[item as usize].put);
        }
    }
    true
}

/// The instant assigned to each operation. Instant `i` lies just after timeline position `i`.
struct Plan {
    /// Linked lists of the items taken at each instant, highest priority first: the heads, and each
    /// item's successor.
    taken_at: Vec<u32>,
    next_taken: Vec<u32>,
    /// For each position, the item that is put just before it. Omits items that are put and taken
    /// at the same instant.
    put_at: Vec<u32>,
    /// The instant of each take that found the queue empty.
    empty_at: Vec<u32>,
}

impl Plan {
    /// Assigns each take its earliest instant, highest priority first. Returns `None` if a take has
    /// none.
    fn new(items: &Items<i64>, by_priority: &[u32]) -> Option<Self> {
        let places = items.places as usize;
        let mut free = Instants::new(items.places);
        let mut taken = vec![NEVER; items.list.len()];
        let mut put_at = vec![NONE; places];
        for &index in by_priority {
            let item = &items.list[index as usize];
            let instant = free.next(item.take_call);
            if instant >= item.take_ret && item.take_ret != NEVER {
                return None;
            }
            taken[index as usize] = instant;
            if item.put_ret <= instant {
                free.occupy(item.put_ret, instant);
                put_at[item.put_ret as usize] = index;
            }
        }
        let mut empty_at = Vec::with_capacity(items.empties.len());
        for empty in &items.empties {
            let instant = free.next(empty.call);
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
        Some(Plan { taken_at, next_taken, put_at, empty_at })
    }
}

/// Union-find over instants, for finding the next unoccupied one (Tarjan, "Efficiency of a good but
/// not linear set union algorithm", J. ACM 1975).
struct Instants {
    /// For each instant, itself if it is free, or else a later instant that may be. The last entry
    /// is a sentinel.
    next: Vec<u32>,
}

impl Instants {
    fn new(places: u32) -> Self {
        Instants { next: (0..=places).collect() }
    }

    /// Returns the first free instant at or after `instant`, or [`NEVER`] if there is none.
    fn next(&mut self, instant: u32) -> u32 {
        let end = self.next.len() as u32 - 1;
        if instant >= end {
            return NEVER;
        }
        match self.find(instant) {
            free if free == end => NEVER,
            free => free,
        }
    }

    fn find(&mut self, mut instant: u32) -> u32 {
        while self.next[instant as usize] != instant {
            let next = self.next[instant as usize];
            self.next[instant as usize] = self.next[next as usize];
            instant = next;
        }
        instant
    }

    /// Marks the instants in `from..until` as occupied.
    fn occupy(&mut self, from: u32, until: u32) {
        let end = self.next.len() as u32 - 1;
        let mut instant = self.find(from);
        while instant < until.min(end) {
            self.next[instant as usize] = instant + 1;
            instant = self.find(instant);
        }
    }
}
