//! The event queue. Events are ordered by time, and ties by the order of scheduling. This order is
//! total, so a run never depends on how a heap breaks ties.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

/// Events that are due within this many nanoseconds go into a short sorted list instead of the
/// heap.
const NEAR_WINDOW: u64 = 64_000_000;
/// Maximum length of the sorted list of events that are due soon. A heap is faster for more events.
const NEAR_CAPACITY: usize = 64;

/// Number of tie-breaking sequence numbers reserved for the steps of a fault schedule. No schedule
/// has more steps than this.
const RESERVED_SEQUENCE_NUMBERS: u64 = 1 << SortKey::SLOT_BITS;

/// A priority queue of future events. Events are stored in a slab and never move; only their small
/// sort keys are reordered.
#[derive(Clone, Debug)]
pub(crate) struct EventQueue<E> {
    /// Sort keys of the events that are due soon, with the earliest last. Most events are messages,
    /// and few are in flight at once. This short list avoids sorting them among all the timers and
    /// faults in the heap.
    near: Vec<SortKey>,
    /// Sort keys of the events that are not in `near`.
    heap: BinaryHeap<Reverse<SortKey>>,
    /// Time of the most recently popped event.
    now: u64,
    events: Vec<Option<E>>,
    free_slots: Vec<u32>,
    sequence: u64,
    /// The tie-breaking sequence numbers reserved for the steps of a fault schedule; see
    /// [`Self::push_reserved`].
    reserved: Range<u64>,
}

/// Index of an event in the queue's slab. Events are large, so they are moved as rarely as
/// possible.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlotIndex(u32);

/// An event's sort key: its time in nanoseconds, its sequence number and its slab index. They are
/// packed into one integer, because comparing keys is most of the queue's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey(u128);

impl SortKey {
    const SLOT_BITS: u32 = 28;
    const NEVER: SortKey = SortKey(u128::MAX);

    /// Packs a key. There is room for 2^28 slots and 2^36 sequence numbers.
    fn new(time: u64, sequence: u64, slot: u32) -> Self {
        let low = sequence << SortKey::SLOT_BITS | u64::from(slot);
        SortKey(u128::from(time) << 64 | u128::from(low))
    }

    fn time(self) -> u64 {
        (self.0 >> 64) as u64
    }

    fn sequence(self) -> u64 {
        self.0 as u64 >> SortKey::SLOT_BITS
    }

    fn slot(self) -> usize {
        self.0 as usize & ((1 << SortKey::SLOT_BITS) - 1)
    }
}

impl<E> EventQueue<E> {
    /// Creates an empty queue.
    pub(crate) fn new() -> Self {
        EventQueue {
            near: Vec::new(),
            now: 0,
            heap: BinaryHeap::new(),
            events: Vec::new(),
            free_slots: Vec::new(),
            sequence: 0,
            reserved: 0..0,
        }
    }

    /// Returns the number of queued events.
    pub(crate) fn len(&self) -> usize {
        self.near.len() + self.heap.len()
    }

    /// Schedules `event` at `time`, after all events already scheduled for that time.
    #[inline(always)]
    pub(crate) fn push(&mut self, time: u64, event: E) {
        let slot = self.insert_key(time);
        self.events[slot].get_or_insert(event);
    }

    /// Reserves a range of tie-breaking sequence numbers. An event added later with
    /// [`Self::push_reserved`] is ordered among simultaneous events as if it had been added now.
    pub(crate) fn reserve(&mut self) {
        self.reserved = self.sequence..self.sequence + RESERVED_SEQUENCE_NUMBERS;
        self.sequence = self.reserved.end;
    }

    /// Schedules `event` at `time`, with the reserved sequence number at offset `position`.
    pub(crate) fn push_reserved(&mut self, time: u64, position: u64, event: E) {
        let slot = self.free_slots.pop().unwrap_or_else(|| self.add_slot());
        self.events[slot as usize] = Some(event);
        self.heap.push(Reverse(SortKey::new(time, self.reserved.start + position, slot)));
    }

    /// Removes all events that were added with [`Self::push_reserved`].
    pub(crate) fn clear_reserved(&mut self) {
        for Reverse(key) in std::mem::take(&mut self.heap) {
            match self.reserved.contains(&key.sequence()) {
                true => drop(self.take(SlotIndex(key.slot() as u32))),
                false => self.heap.push(Reverse(key)),
            }
        }
    }

    /// Inserts a sort key for an event at `time`, and returns the index of the empty slab entry for
    /// the event.
    fn insert_key(&mut self, time: u64) -> usize {
        let slot = self.free_slots.pop().unwrap_or_else(|| self.add_slot());
        let key = SortKey::new(time, self.sequence, slot);
        self.sequence += 1;
        let mut at = self.near.len();
        if time.wrapping_sub(self.now) >= NEAR_WINDOW || at >= NEAR_CAPACITY {
            self.heap.push(Reverse(key));
            return key.slot();
        }
        self.near.push(key);
        let near = &mut self.near[..=at];
        while at > 0 && near[at - 1] < key {
            near[at] = near[at - 1];
            at -= 1;
        }
        near[at] = key;
        key.slot()
    }

    #[cold]
    fn add_slot(&mut self) -> u32 {
        self.events.push(None);
        assert!(self.events.len() >> SortKey::SLOT_BITS == 0, "the event queue is full");
        self.events.len() as u32 - 1
    }

    /// Pops the next event if it is due before `end`, and returns its slab index. The event stays
    /// in the slab until [`Self::take`] is called.
    #[inline(always)]
    pub(crate) fn pop_before(&mut self, end: u64) -> Option<SlotIndex> {
        let near = self.near.last().copied().unwrap_or(SortKey::NEVER);
        let later = self.heap.peek().map_or(SortKey::NEVER, |key| key.0);
        let next = near.min(later);
        if next.time() >= end {
            return None;
        }
        if near < later {
            self.near.pop();
        } else {
            self.heap.pop();
        }
        self.now = next.time();
        Some(SlotIndex(next.slot() as u32))
    }

    /// Returns the event in `slot`.
    #[inline(always)]
    pub(crate) fn get(&self, slot: SlotIndex) -> &E {
        self.events[slot.0 as usize].as_ref().expect("the slot holds an event")
    }

    /// Removes the event from `slot` and returns it.
    #[inline(always)]
    pub(crate) fn take(&mut self, slot: SlotIndex) -> E {
        self.free_slots.push(slot.0);
        self.events[slot.0 as usize].take().expect("the slot holds an event")
    }

    /// Returns the time of the most recently popped event.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn events_are_ordered_by_time_then_by_insertion() {
        for seed in 0..40 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let (mut queue, mut sorted) = (EventQueue::new(), BTreeSet::new());
            let push_probability = rng.random_range(0.3..0.8);
            for number in 0..1_000 {
                // Use few distinct times, so that ties are common in both the list and the heap.
                let time = queue.now() + rng.random_range(0..6) * NEAR_WINDOW / 4;
                if rng.random_bool(push_probability) {
                    queue.push(time, number);
                    sorted.insert((time, number));
                } else {
                    let is_due = sorted.first().is_some_and(|(at, _)| *at < time);
                    let taken = queue.pop_before(time).map(|slot| (queue.now(), queue.take(slot)));
                    assert_eq!(taken, is_due.then(|| sorted.pop_first()).flatten(), "seed {seed}");
                }
                assert_eq!(queue.len(), sorted.len());
            }
        }
    }
}
