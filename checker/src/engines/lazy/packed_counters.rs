//! Bit-packed counters. Each counts how many of a group of identical indeterminate operations have
//! taken effect in a search configuration.
//!
//! Each counter has a guard bit above it, which is never set. This allows comparing all counters in
//! a word with one subtraction (Lamport, "Multiple byte processing with full-word instructions",
//! CACM 1975). A counter lives from the first invocation in its group to the last completion that
//! could observe the group's value. Its bits are then reused for another counter of the same width.

use std::collections::BTreeMap;

use super::WORD_BITS;

/// The location of a bit-packed counter within an array of 64-bit words.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PackedCounter {
    word: u32,
    shift: u8,
    width: u8,
}

impl PackedCounter {
    fn mask(self) -> u64 {
        ((1 << self.width) - 1) << self.shift
    }

    /// Sets all bits of the counter.
    pub(super) fn set_all_bits(self, words: &mut [u64]) {
        words[self.word as usize] |= self.mask();
    }

    /// Returns the counter's value.
    pub(super) fn get(self, words: &[u64]) -> u32 {
        ((words[self.word as usize] & self.mask()) >> self.shift) as u32
    }

    /// Adds one to the counter.
    pub(super) fn increment(self, words: &mut [u64]) {
        words[self.word as usize] += 1 << self.shift;
    }

    /// Resets the counter to zero.
    pub(super) fn clear(self, words: &mut [u64]) {
        words[self.word as usize] &= !self.mask();
    }
}

/// Allocator that packs counters into 64-bit words.
#[derive(Debug, Default)]
pub(super) struct CounterAllocator {
    free: BTreeMap<u8, Vec<PackedCounter>>,
    /// For each word, a mask of the guard bits that separate its counters.
    guard_bits: Vec<u64>,
    /// Number of bits allocated in the last word.
    taken: usize,
}

impl CounterAllocator {
    /// Allocates a counter that can count up to `max`.
    pub(super) fn allocate(&mut self, max: u32) -> PackedCounter {
        let width = (u32::BITS - max.leading_zeros()) as u8;
        if let Some(counter) = self.free.get_mut(&width).and_then(Vec::pop) {
            return counter;
        }
        if self.guard_bits.is_empty() || self.taken + usize::from(width) + 1 > WORD_BITS {
            self.guard_bits.push(0);
            self.taken = 0;
        }
        let word = self.guard_bits.len() - 1;
        let counter = PackedCounter { word: word as u32, shift: self.taken as u8, width };
        self.taken += usize::from(width) + 1;
        self.guard_bits[word] |= 1 << (self.taken - 1);
        counter
    }

    /// Makes a counter's location available for reuse. The counter must be zero.
    pub(super) fn release(&mut self, counter: PackedCounter) {
        self.free.entry(counter.width).or_default().push(counter);
    }

    /// Returns, for each word, a mask of the guard bits that separate its counters.
    pub(super) fn into_guard_bits(self) -> Vec<u64> {
        self.guard_bits
    }
}

/// Returns `true` if no counter in `fewer` exceeds the corresponding counter in `more`.
/// `guard_bits` holds the masks of the guard bits between counters.
pub(super) fn all_counters_at_most(fewer: &[u64], more: &[u64], guard_bits: &[u64]) -> bool {
    let mut words = fewer.iter().zip(more).zip(guard_bits);
    words.all(|((fewer, more), guard_bits)| {
        ((more | guard_bits) - fewer) & guard_bits == *guard_bits
    })
}

/// Returns a mask that covers every non-zero counter packed in `word`. `guard_bits` is the mask of
/// the guard bits between counters.
pub(super) fn nonzero_counters_mask(word: u64, guard_bits: u64) -> u64 {
    // Set the guard bit above each counter, and subtract 1 from every counter. A counter that is 0
    // borrows from its guard bit, which clears that bit.
    let mut left = (word | guard_bits).wrapping_sub(guard_bits << 1 | 1) & guard_bits;
    let mut bits = 0;
    while left != 0 {
        let top = left & left.wrapping_neg();
        let below = guard_bits & (top - 1);
        let start = if below == 0 { 0 } else { u64::BITS - below.leading_zeros() };
        bits |= (top - 1) >> start << start;
        left ^= top;
    }
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_comparison_agrees_with_comparing_each_counter() {
        let mut layout = CounterAllocator::default();
        let maximum = [1, 3, 1_000, u32::MAX, 7, 1];
        let counters = maximum.map(|maximum| layout.allocate(maximum));
        let guard_bits = layout.into_guard_bits();
        let words = |counts: [u32; 6]| {
            let mut words = vec![0; guard_bits.len()];
            for (counter, count) in counters.iter().zip(counts) {
                (0..count).for_each(|_| counter.increment(&mut words));
            }
            counters.iter().zip(counts).for_each(|(counter, count)| {
                assert_eq!(counter.get(&words), count);
            });
            words
        };
        let all = [
            [0, 0, 0, 0, 0, 0],
            [1, 3, 1_000, 5, 7, 1],
            [1, 2, 999, 6, 7, 0],
            [0, 3, 0, 0, 0, 1],
            [1, 0, 1_000, 5, 0, 0],
        ];
        for fewer in all {
            for more in all {
                let mut marked = vec![0; guard_bits.len()];
                for (counter, &count) in counters.iter().zip(&more) {
                    if count > 0 {
                        counter.set_all_bits(&mut marked);
                    }
                }
                let nonzero_counters_mask =
                    |(&word, &guard_bits): (&u64, &u64)| nonzero_counters_mask(word, guard_bits);
                let found: Vec<u64> =
                    words(more).iter().zip(&guard_bits).map(nonzero_counters_mask).collect();
                assert_eq!(found, marked);
                let expected = fewer.iter().zip(&more).all(|(fewer, more)| fewer <= more);
                assert_eq!(
                    all_counters_at_most(&words(fewer), &words(more), &guard_bits),
                    expected
                );
            }
        }
    }

    #[test]
    fn released_counters_are_reused() {
        let mut layout = CounterAllocator::default();
        let first = layout.allocate(1);
        assert_ne!(layout.allocate(1), first);
        layout.release(first);
        assert_ne!(layout.allocate(2), first, "a wider counter must not reuse the location");
        assert_eq!(layout.allocate(1), first);
    }
}
