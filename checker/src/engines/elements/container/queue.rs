//! Linearizability check for FIFO queues.
//!
//! Items are dequeued in the order in which they were enqueued, so one order of items serves for
//! both. That order exists unless one item was enqueued strictly before another but dequeued
//! strictly after it. The engine finds the order by scanning the enqueue events and the dequeue
//! events in lockstep (Lee & Mathur, "Efficient decrease-and-conquer linearizability monitoring",
//! OOPSLA 2025). Each scan stops at the completion of an item that is not yet in the order. An item
//! is appended once both scans have passed its invocation.
//!
//! A dequeue that found the queue empty needs an instant at which no item was definitely present.
//! Items enqueued before that instant are also dequeued before it, and the rest come later. Such
//! instants therefore split the items into consecutive *sections*.

use super::NONE;
use crate::model::objects::container_items::{Item, Items};

/// Finds a linearization of a queue's history, and calls `emit` with each operation's index in that
/// order. Returns `false` if there is none.
pub(crate) fn order<T>(items: &Items<T>, mut emit: impl FnMut(u32)) -> bool {
    let Some(cuts) = empty_queue_instants(items) else { return false };
    let Some(order) = order_of_items(items, &section_numbers(items, &cuts)) else { return false };
    let mut order = &order[..];
    for (instant, empty) in cuts {
        let here = order.partition_point(|&index| items.list[index as usize].put_ret <= instant);
        let (section, rest) = order.split_at(here);
        interleave_enqueues_and_dequeues(items, section, &mut emit);
        emit(empty);
        order = rest;
    }
    interleave_enqueues_and_dequeues(items, order, &mut emit);
    true
}

/// For each dequeue that found the queue empty, returns the earliest instant at which the queue
/// could have been empty, and the operation's index. Instant `i` lies just after event `i`. Returns
/// `None` if the queue was never empty during one of these dequeues.
pub(super) fn empty_queue_instants<T>(items: &Items<T>) -> Option<Vec<(u32, u32)>> {
    let mut cuts = Vec::with_capacity(items.empties.len());
    if items.empties.is_empty() {
        return Some(cuts);
    }
    let by_put_ret = items.sorted_by_event(|item| item.put_ret);
    let mut arrivals = by_put_ret.iter().map(|&index| &items.list[index as usize]).peekable();
    // Look for a time at which the queue may be empty. `instant` is the current guess. The items
    // enqueued by then keep the queue non-empty up to time `until`.
    let (mut until, mut instant) = (0, 0);
    for empty in &items.empties {
        instant = empty.call.max(instant);
        while let Some(item) = arrivals.next_if(|item| item.put_ret <= instant) {
            until = item.take_call.max(until);
            instant = until.max(instant);
        }
        if instant >= empty.ret {
            return None;
        }
        cuts.push((instant, empty.index));
    }
    Some(cuts)
}

/// Returns, for each item, the number of dequeues that found the queue empty before the item was
/// enqueued.
fn section_numbers<T>(items: &Items<T>, cuts: &[(u32, u32)]) -> Vec<u32> {
    let section = |item: &Item<T>| cuts.partition_point(|&(instant, _)| instant < item.put_ret);
    items.list.iter().map(|item| section(item) as u32).collect()
}

/// A cursor over the invocations and completions of either all enqueues or all dequeues. Items are
/// grouped by the periods between dequeues that found the queue empty, and each group is scanned in
/// time order.
struct EventCursor<'a, T> {
    items: &'a Items<T>,
    sections: &'a [u32],
    begin: fn(&Item<T>) -> u32,
    end: fn(&Item<T>) -> u32,
    begins: Vec<u32>,
    ends: Vec<u32>,
    next_begin: usize,
    next_end: usize,
}

impl<'a, T> EventCursor<'a, T> {
    fn new(
        items: &'a Items<T>,
        sections: &'a [u32],
        begin: fn(&Item<T>) -> u32,
        end: fn(&Item<T>) -> u32,
    ) -> Self {
        let by = |place: fn(&Item<T>) -> u32| {
            let mut order = items.sorted_by_event(place);
            if !items.empties.is_empty() {
                // The sort must be stable, so that items with the same section number stay in time
                // order.
                order.sort_by_key(|&index| sections[index as usize]);
            }
            order
        };
        let (begins, ends) = (by(begin), by(end));
        EventCursor { items, sections, begin, end, begins, ends, next_begin: 0, next_end: 0 }
    }

    fn sort_key(&self, index: u32, place: fn(&Item<T>) -> u32) -> (u32, u32) {
        (self.sections[index as usize], place(&self.items.list[index as usize]))
    }

    /// Moves the cursor forward until it meets the completion of an item that is not in `order`
    /// yet. `seen` counts how many of the two cursors (enqueue and dequeue) have passed each item's
    /// invocation. When both have, the item is appended to `order`. Returns `false` if the cursor
    /// did not move.
    fn advance_and_order_items(&mut self, seen: &mut [u8], order: &mut Vec<u32>) -> bool {
        let before = self.next_begin;
        let is_done = |index: &u32| seen[*index as usize] == 2;
        self.next_end +=
            self.ends[self.next_end..].iter().take_while(|index| is_done(index)).count();
        let stop = self.ends.get(self.next_end).map(|&index| self.sort_key(index, self.end));
        while let Some(&index) = self.begins.get(self.next_begin)
            // `<=` allows for equal times, which occur only if both are `NEVER`, as for the dequeue
            // of an item that stays in the queue.
            && stop.is_some_and(|stop| self.sort_key(index, self.begin) <= stop)
        {
            seen[index as usize] += 1;
            if seen[index as usize] == 2 {
                order.push(index);
            }
            self.next_begin += 1;
        }
        self.next_begin > before
    }
}

/// Returns an order of the items that is valid both for their enqueues and for their dequeues, if
/// there is one.
fn order_of_items<T>(items: &Items<T>, sections: &[u32]) -> Option<Vec<u32>> {
    let mut puts = EventCursor::new(items, sections, |item| item.put_call, |item| item.put_ret);
    let mut takes = EventCursor::new(items, sections, |item| item.take_call, |item| item.take_ret);
    let mut seen = vec![0; items.list.len()];
    let mut order = Vec::with_capacity(items.list.len());
    while puts.advance_and_order_items(&mut seen, &mut order)
        | takes.advance_and_order_items(&mut seen, &mut order)
    {}
    (order.len() == items.list.len()).then_some(order)
}

/// Merges the enqueues and dequeues of the items in `order` into one sequence, each as early as
/// possible, and passes their indices to `emit`.
fn interleave_enqueues_and_dequeues<T>(
    items: &Items<T>,
    order: &[u32],
    emit: &mut impl FnMut(u32),
) {
    let item = |index: &u32| &items.list[*index as usize];
    let mut puts = order.iter().map(item).enumerate().peekable();
    let (mut put_at, mut taken_at) = (0, 0);
    for (number, next) in order.iter().map(item).enumerate() {
        taken_at = next.take_call.max(taken_at);
        while let Some((_, next_put)) = puts
            .next_if(|(put, next_put)| *put <= number || next_put.put_call.max(put_at) <= taken_at)
        {
            put_at = next_put.put_call.max(put_at);
            emit(next_put.put);
        }
        if next.take == NONE {
            // All enqueues have been emitted, and the remaining items are never dequeued.
            return;
        }
        emit(next.take);
    }
}
