//! The event queue: what happens next is what has the least time and, of equal times, what was
//! scheduled first. That order is total, so a run never depends on how a heap breaks ties.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

/// What is due within so many nanoseconds is due soon.
const SOON: u64 = 64_000_000;
/// More keys than these are kept in order faster by a heap.
const SOON_MAX: usize = 64;

/// More positions than a schedule has steps.
const RESERVED: u64 = 1 << Key::PLACE_BITS;

/// Events that are still to happen. They stay where they were put while their small
/// keys are moved around.
#[derive(Clone, Debug)]
pub(super) struct Queue<E> {
    /// Some of the keys that are due soon, the next one last. Most events are messages, and few of those are under
    /// way at a time: they need not find their place among all timers and faults of the run.
    soon: Vec<Key>,
    /// All other keys.
    heap: BinaryHeap<Reverse<Key>>,
    /// The time of the event that was due last.
    now: u64,
    events: Vec<Option<E>>,
    free: Vec<u32>,
    scheduled: u64,
    /// Positions in the order of scheduling that can be taken later.
    reserved: Range<u64>,
}

/// Where an event is kept. Events are large, so they are moved as seldom as possible.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place(u32);

/// When an event happens and where it is: time in nanoseconds, position in the order of scheduling,
/// place. One number, because comparing those is most of the queue's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key(u128);

impl Key {
    const PLACE_BITS: u32 = 28;
    const NEVER: Key = Key(u128::MAX);

    /// There is room for the places of 2^28 events, and for the numbers of 2^36.
    fn new(time: u64, scheduled: u64, place: u32) -> Self {
        let low = scheduled << Key::PLACE_BITS | u64::from(place);
        Key(u128::from(time) << 64 | u128::from(low))
    }

    fn time(self) -> u64 {
        (self.0 >> 64) as u64
    }

    fn position(self) -> u64 {
        self.0 as u64 >> Key::PLACE_BITS
    }

    fn place(self) -> usize {
        self.0 as usize & ((1 << Key::PLACE_BITS) - 1)
    }
}

impl<E> Queue<E> {
    /// An empty queue.
    pub(super) fn new() -> Self {
        Queue {
            soon: Vec::new(),
            now: 0,
            heap: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            scheduled: 0,
            reserved: 0..0,
        }
    }

    /// How many events are still to happen.
    pub(super) fn len(&self) -> usize {
        self.soon.len() + self.heap.len()
    }

    /// Lets an event happen at a time, after everything else that does so far.
    #[inline(always)]
    pub(super) fn push(&mut self, time: u64, event: E) {
        let place = self.schedule(time);
        self.events[place].get_or_insert(event);
    }

    /// Leaves a gap in the order of scheduling.
    pub(super) fn reserve(&mut self) {
        self.reserved = self.scheduled..self.scheduled + RESERVED;
        self.scheduled = self.reserved.end;
    }

    /// Lets an event happen at a time, as if it had been scheduled at this position of the gap.
    pub(super) fn push_reserved(&mut self, time: u64, position: u64, event: E) {
        let place = self.free.pop().unwrap_or_else(|| self.grow());
        self.events[place as usize] = Some(event);
        self.heap.push(Reverse(Key::new(time, self.reserved.start + position, place)));
    }

    /// Removes the events of the gap.
    pub(super) fn clear_reserved(&mut self) {
        for Reverse(key) in std::mem::take(&mut self.heap) {
            match self.reserved.contains(&key.position()) {
                true => drop(self.take(Place(key.place() as u32))),
                false => self.heap.push(Reverse(key)),
            }
        }
    }

    /// Finds an empty place for an event at this time.
    fn schedule(&mut self, time: u64) -> usize {
        let place = self.free.pop().unwrap_or_else(|| self.grow());
        let key = Key::new(time, self.scheduled, place);
        self.scheduled += 1;
        let mut at = self.soon.len();
        if time.wrapping_sub(self.now) >= SOON || at >= SOON_MAX {
            self.heap.push(Reverse(key));
            return key.place();
        }
        self.soon.push(key);
        let soon = &mut self.soon[..=at];
        while at > 0 && soon[at - 1] < key {
            soon[at] = soon[at - 1];
            at -= 1;
        }
        soon[at] = key;
        key.place()
    }

    #[cold]
    fn grow(&mut self) -> u32 {
        self.events.push(None);
        assert!(self.events.len() >> Key::PLACE_BITS == 0, "no more events can wait");
        self.events.len() as u32 - 1
    }

    /// The place of the next event, if it happens before a time. It stays there until it is taken.
    #[inline(always)]
    pub(super) fn pop_before(&mut self, end: u64) -> Option<Place> {
        let soon = self.soon.last().copied().unwrap_or(Key::NEVER);
        let later = self.heap.peek().map_or(Key::NEVER, |key| key.0);
        let next = soon.min(later);
        if next.time() >= end {
            return None;
        }
        if soon < later {
            self.soon.pop();
        } else {
            self.heap.pop();
        }
        self.now = next.time();
        Some(Place(next.place() as u32))
    }

    /// The event at a place.
    #[inline(always)]
    pub(super) fn get(&self, place: Place) -> &E {
        self.events[place.0 as usize].as_ref().expect("an event is taken once")
    }

    /// Takes it out.
    #[inline(always)]
    pub(super) fn take(&mut self, place: Place) -> E {
        self.free.push(place.0);
        self.events[place.0 as usize].take().expect("an event is taken once")
    }

    /// The time of the event that was due last.
    pub(super) fn now(&self) -> u64 {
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
    fn time_comes_first_and_then_the_order_of_scheduling() {
        for seed in 0..40 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let (mut queue, mut sorted) = (Queue::new(), BTreeSet::new());
            let pushes = rng.random_range(0.3..0.8);
            for number in 0..1_000 {
                // Few times, so that many are equal: some soon, and some not.
                let time = queue.now() + rng.random_range(0..6) * SOON / 4;
                if rng.random_bool(pushes) {
                    queue.push(time, number);
                    sorted.insert((time, number));
                } else {
                    let is_due = sorted.first().is_some_and(|(at, _)| *at < time);
                    let taken =
                        queue.pop_before(time).map(|place| (queue.now(), queue.take(place)));
                    assert_eq!(taken, is_due.then(|| sorted.pop_first()).flatten(), "seed {seed}");
                }
                assert_eq!(queue.len(), sorted.len());
            }
        }
    }
}
