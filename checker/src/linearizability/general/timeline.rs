//! The list of an object's events, and a cursor that tracks which operations are pending at one of
//! them.

use super::metadata::Metadata;

const WORD: usize = u64::BITS as usize;

/// An event in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The invocation of an operation.
    Call(u32),
    /// The completion of an operation.
    Return(u32),
}

/// Invocations and completions in history order. Each operation is also assigned a *slot*: its bit
/// index in the search's bit sets while it is pending. Slots are reused, except those of
/// indeterminate operations.
#[derive(Debug)]
pub(super) struct Timeline {
    events: Vec<Event>,
    slots: Vec<u32>,
    words: usize,
}

impl Timeline {
    pub(super) fn new(metadata: &Metadata) -> Self {
        let mut points = Vec::with_capacity(2 * metadata.len());
        for op in (0..metadata.len() as u32).filter(|op| !metadata.skip[*op as usize]) {
            points.push((metadata.call(op), Event::Call(op)));
            if !metadata.is_crashed(op) {
                points.push((metadata.ret(op), Event::Return(op)));
            }
        }
        points.sort_unstable_by_key(|&(rank, _)| rank);
        let events: Vec<Event> = points.into_iter().map(|(_, event)| event).collect();
        let (mut free, mut used) = (Vec::new(), 0);
        let mut slots = vec![0; metadata.len()];
        for &event in &events {
            match event {
                Event::Call(op) => {
                    slots[op as usize] = free.pop().unwrap_or_else(|| {
                        used += 1;
                        used - 1
                    });
                }
                Event::Return(op) => free.push(slots[op as usize]),
            }
        }
        Timeline { events, slots, words: (used as usize).div_ceil(WORD).max(1) }
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    /// Returns the index of the first event whose position in the whole history is at least `rank`.
    pub(super) fn position_of(&self, rank: u32, metadata: &Metadata) -> usize {
        self.events.partition_point(|event| match *event {
            Event::Call(op) => metadata.call(op) < rank,
            Event::Return(op) => metadata.ret(op) < rank,
        })
    }

    /// Returns the number of 64-bit words in a bit set of pending operations.
    pub(super) fn words(&self) -> usize {
        self.words
    }

    pub(super) fn slot(&self, op: u32) -> usize {
        self.slots[op as usize] as usize
    }

    pub(super) fn event(&self, at: usize) -> Event {
        self.events[at]
    }
}

/// A cursor into the list of events that tracks which operations are pending there. It can move in
/// both directions, so backtracking needs no copies.
#[derive(Debug)]
pub(super) struct Window {
    at: usize,
    owner: Vec<u32>,
    /// Bit set of all pending operations.
    pub(super) pending: Vec<u64>,
    /// Bit set of the pending reads.
    pub(super) reads: Vec<u64>,
    /// Bit set of the indeterminate operations that have been invoked. They stay pending forever.
    pub(super) crashed: Vec<u64>,
}

impl Window {
    pub(super) fn new(timeline: &Timeline) -> Self {
        let words = timeline.words();
        let (pending, reads, crashed) = (vec![0; words], vec![0; words], vec![0; words]);
        Window { at: 0, owner: vec![0; words * WORD], pending, reads, crashed }
    }

    /// Returns the index of the next event. All earlier events have been applied.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Returns the pending operation that has the bit index `slot`.
    pub(super) fn owner(&self, slot: usize) -> u32 {
        self.owner[slot]
    }

    /// Advances past the next event.
    pub(super) fn forward(&mut self, timeline: &Timeline, metadata: &Metadata) {
        match timeline.event(self.at) {
            Event::Call(op) => self.enter(timeline.slot(op), op, metadata),
            Event::Return(op) => self.leave(timeline.slot(op)),
        }
        self.at += 1;
    }

    /// Moves back to the earlier event with index `at`.
    pub(super) fn rewind(&mut self, at: usize, timeline: &Timeline, metadata: &Metadata) {
        while self.at > at {
            self.at -= 1;
            match timeline.event(self.at) {
                Event::Call(op) => self.leave(timeline.slot(op)),
                Event::Return(op) => self.enter(timeline.slot(op), op, metadata),
            }
        }
    }

    fn enter(&mut self, slot: usize, op: u32, metadata: &Metadata) {
        self.owner[slot] = op;
        set(&mut self.pending, slot, true);
        set(&mut self.reads, slot, metadata.is_read(op));
        set(&mut self.crashed, slot, metadata.is_crashed(op));
    }

    fn leave(&mut self, slot: usize) {
        set(&mut self.pending, slot, false);
        set(&mut self.reads, slot, false);
        set(&mut self.crashed, slot, false);
    }
}

/// Returns `true` if `bit` is set.
pub(super) fn has(bits: &[u64], bit: usize) -> bool {
    bits[bit / WORD] >> (bit % WORD) & 1 == 1
}

/// Sets or clears `bit`.
pub(super) fn set(bits: &mut [u64], bit: usize, on: bool) {
    let word = &mut bits[bit / WORD];
    *word = *word & !(1 << (bit % WORD)) | u64::from(on) << (bit % WORD);
}

/// Returns the indices of the set bits in `word`, which is word number `index` of a bit set.
pub(super) fn ones(mut word: u64, index: usize) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        (word != 0).then(|| {
            let bit = word.trailing_zeros() as usize;
            word &= word - 1;
            index * WORD + bit
        })
    })
}
