//! The list of an object's events, and a cursor that tracks which operations are pending at one of
//! them.

use super::metadata::OperationMetadata;

const WORD_BITS: usize = u64::BITS as usize;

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
    pub(super) fn new(metadata: &OperationMetadata) -> Self {
        let mut points = Vec::with_capacity(2 * metadata.len());
        for op in (0..metadata.len() as u32).filter(|op| !metadata.skip[*op as usize]) {
            points.push((metadata.call(op), Event::Call(op)));
            if !metadata.is_indeterminate(op) {
                points.push((metadata.ret(op), Event::Return(op)));
            }
        }
        points.sort_unstable_by_key(|&(position, _)| position);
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
        Timeline { events, slots, words: (used as usize).div_ceil(WORD_BITS).max(1) }
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    /// Returns the index of the first event whose position in the whole history is at least
    /// `position`.
    pub(super) fn first_event_index_from(
        &self,
        position: u32,
        metadata: &OperationMetadata,
    ) -> usize {
        self.events.partition_point(|event| match *event {
            Event::Call(op) => metadata.call(op) < position,
            Event::Return(op) => metadata.ret(op) < position,
        })
    }

    /// Returns the number of 64-bit words in a bit set of pending operations.
    pub(super) fn bit_set_words(&self) -> usize {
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
pub(super) struct PendingOperations {
    at: usize,
    owner: Vec<u32>,
    /// Bit set of all pending operations.
    pub(super) pending: Vec<u64>,
    /// Bit set of the pending reads.
    pub(super) reads: Vec<u64>,
    /// Bit set of the indeterminate operations that have been invoked. They stay pending forever.
    pub(super) indeterminate: Vec<u64>,
}

impl PendingOperations {
    pub(super) fn new(timeline: &Timeline) -> Self {
        let words = timeline.bit_set_words();
        let (pending, reads, indeterminate) = (vec![0; words], vec![0; words], vec![0; words]);
        PendingOperations {
            at: 0,
            owner: vec![0; words * WORD_BITS],
            pending,
            reads,
            indeterminate,
        }
    }

    /// Returns the index of the next event. All earlier events have been applied.
    pub(super) fn event_index(&self) -> usize {
        self.at
    }

    /// Returns the pending operation that has the bit index `slot`.
    pub(super) fn operation_in_slot(&self, slot: usize) -> u32 {
        self.owner[slot]
    }

    /// Advances past the next event.
    pub(super) fn advance_one_event(&mut self, timeline: &Timeline, metadata: &OperationMetadata) {
        match timeline.event(self.at) {
            Event::Call(op) => self.mark_pending(timeline.slot(op), op, metadata),
            Event::Return(op) => self.clear_pending(timeline.slot(op)),
        }
        self.at += 1;
    }

    /// Moves back to the earlier event with index `at`.
    pub(super) fn rewind(&mut self, at: usize, timeline: &Timeline, metadata: &OperationMetadata) {
        while self.at > at {
            self.at -= 1;
            match timeline.event(self.at) {
                Event::Call(op) => self.clear_pending(timeline.slot(op)),
                Event::Return(op) => self.mark_pending(timeline.slot(op), op, metadata),
            }
        }
    }

    fn mark_pending(&mut self, slot: usize, op: u32, metadata: &OperationMetadata) {
        self.owner[slot] = op;
        set_bit(&mut self.pending, slot, true);
        set_bit(&mut self.reads, slot, metadata.is_read(op));
        set_bit(&mut self.indeterminate, slot, metadata.is_indeterminate(op));
    }

    fn clear_pending(&mut self, slot: usize) {
        set_bit(&mut self.pending, slot, false);
        set_bit(&mut self.reads, slot, false);
        set_bit(&mut self.indeterminate, slot, false);
    }
}

/// Returns `true` if `bit` is set.
pub(super) fn is_bit_set(bits: &[u64], bit: usize) -> bool {
    bits[bit / WORD_BITS] >> (bit % WORD_BITS) & 1 == 1
}

/// Sets or clears `bit`.
pub(super) fn set_bit(bits: &mut [u64], bit: usize, on: bool) {
    let word = &mut bits[bit / WORD_BITS];
    *word = *word & !(1 << (bit % WORD_BITS)) | u64::from(on) << (bit % WORD_BITS);
}

/// Returns the indices of the set bits in `word`, which is word number `index` of a bit set.
pub(super) fn set_bit_indices(mut word: u64, index: usize) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        (word != 0).then(|| {
            let bit = word.trailing_zeros() as usize;
            word &= word - 1;
            index * WORD_BITS + bit
        })
    })
}
