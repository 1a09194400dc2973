//! The search's memo table: for each event, a set of configurations of which none dominates
//! another.
//!
//! Of two configurations with the same value at the same event, one dominates the other if
//!
//! - every pending operation that may return in the other may also return in it (satisfied reads,
//!   writes that have taken effect or could be absorbed, and compare-and-sets that have taken
//!   effect),
//! - no pending write has taken effect in it that has not in the other, and
//! - it has used no more crashed operations of any kind.
//!
//! It can then repeat every move of the other. A compare-and-set may return if and only if it has
//! taken effect, so the first two conditions force those to be equal. That is necessary, because an
//! applied compare-and-set is neither better nor worse than an unapplied one.
//!
//! When a configuration turns out to be a dead end, the search knows which of its constraints
//! caused the failure (conflict-directed learning, as in constraint solvers: Dechter, "Enhancement
//! schemes for constraint processing", Artificial Intelligence 1990). The configuration is then
//! stored without the other constraints, so that it dominates more configurations.

use super::spent::is_within;
use crate::linearizability::budget::{Meter, Resource};

const NONE: u32 = u32::MAX;

/// The sizes of a configuration's bit sets and counters, in words.
#[derive(Clone, Copy, Debug)]
pub(super) struct Widths {
    /// Number of words in each bit set.
    pub(super) slots: usize,
    /// Number of words for the counters.
    pub(super) spent: usize,
}

impl Widths {
    /// Returns the number of words in a configuration: the *free* set, the *used* set and the
    /// counters.
    pub(super) fn total(self) -> usize {
        2 * self.slots + self.spent
    }
}

/// Index of a stored configuration.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry(u32);

/// The result of inserting a configuration.
#[derive(Clone, Copy, Debug)]
pub(super) enum Inserted {
    /// The configuration was stored in this entry.
    New(Entry),
    /// This existing entry dominates the configuration.
    Covered(Entry),
}

/// The visited configurations, in one linked list per event.
#[derive(Debug)]
pub(super) struct Antichains {
    /// Number of entries examined so far, which counts as search effort.
    pub(super) compared: u64,
    widths: Widths,
    spare: Vec<u64>,
    /// Head of each event's list.
    first: Vec<u32>,
    /// The entries, concatenated. Each is one word with the value and the next entry, followed by
    /// the configuration.
    entries: Vec<u64>,
}

impl Antichains {
    pub(super) fn new(events: usize, widths: Widths, spare: &[u64]) -> Self {
        Antichains {
            compared: 0,
            widths,
            spare: spare.to_vec(),
            first: vec![NONE; events],
            entries: Vec::new(),
        }
    }

    /// Stores a configuration, unless an entry for the event `at` dominates it.
    pub(super) fn insert(
        &mut self,
        at: usize,
        value: u32,
        configuration: &[u64],
        meter: &mut Meter<'_>,
    ) -> Result<Inserted, Resource> {
        let stride = 1 + self.widths.total();
        let mut next = self.first[at];
        while next != NONE {
            meter.step()?;
            self.compared += 1;
            let base = next as usize * stride;
            let head = self.entries[base];
            if head as u32 == value {
                let known = &self.entries[base + 1..base + stride];
                if self.dominates(known, configuration) {
                    return Ok(Inserted::Covered(Entry(next)));
                }
                if self.dominates(configuration, known) {
                    self.entries[base + 1..base + stride].copy_from_slice(configuration);
                    return Ok(Inserted::New(Entry(next)));
                }
            }
            next = (head >> 32) as u32;
        }
        if self.entries.len() + stride > self.entries.capacity() {
            let more = self.entries.capacity().max(64 * stride);
            meter.reserve(more * size_of::<u64>())?;
            self.entries.reserve_exact(more);
        }
        let entry = (self.entries.len() / stride) as u32;
        self.entries.push(u64::from(self.first[at]) << 32 | u64::from(value));
        self.entries.extend_from_slice(configuration);
        self.first[at] = entry;
        Ok(Inserted::New(Entry(entry)))
    }

    /// Returns the configuration stored in `entry`.
    pub(super) fn get(&self, entry: Entry) -> &[u64] {
        let stride = 1 + self.widths.total();
        let base = entry.0 as usize * stride;
        &self.entries[base + 1..base + stride]
    }

    /// Generalises the entry of a dead end by dropping all constraints except those in `blame`. Any
    /// configuration that shares those constraints is a dead end too.
    pub(super) fn learn(&mut self, entry: Entry, configuration: &[u64], blame: &[u64]) {
        // A dominating configuration may have replaced the entry.
        if self.get(entry) != configuration {
            return;
        }
        let slots = self.widths.slots;
        let stride = 1 + self.widths.total();
        let base = entry.0 as usize * stride;
        let known = &mut self.entries[base + 1..base + stride];
        for (word, (known, blame)) in known.iter_mut().zip(blame).enumerate() {
            *known = if word < slots { *known | !blame } else { *known & blame };
        }
    }

    fn dominates(&self, better: &[u64], worse: &[u64]) -> bool {
        let slots = self.widths.slots;
        let includes = |more: &[u64], fewer: &[u64]| {
            more.iter().zip(fewer).all(|(more, fewer)| fewer & !more == 0)
        };
        includes(&better[..slots], &worse[..slots])
            && includes(&worse[slots..2 * slots], &better[slots..2 * slots])
            && is_within(&better[2 * slots..], &worse[2 * slots..], &self.spare)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::budget::{Budget, Limit};

    #[test]
    fn dominated_configurations_are_rejected() {
        let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 20);
        let mut meter = budget.meter();
        let widths = Widths { slots: 1, spent: 1 };
        // Two counters of two bits.
        let mut known = Antichains::new(2, widths, &[0b100_100]);
        let mut insert = |at, value, free: u64, used: u64, spent: u64| {
            let configuration = [free, used, spent];
            let inserted = known.insert(at, value, &configuration, &mut meter);
            matches!(inserted.expect("in budget"), Inserted::New(_))
        };
        assert!(insert(0, 0, 0b011, 0b001, 0b001_000));
        assert!(!insert(0, 0, 0b011, 0b001, 0b001_000), "the same");
        assert!(!insert(0, 0, 0b001, 0b001, 0b001_000), "fewer operations are free");
        assert!(!insert(0, 0, 0b011, 0b011, 0b001_000), "more mutators are used");
        assert!(!insert(0, 0, 0b011, 0b001, 0b010_000), "more crashed operations are used");
        assert!(insert(0, 0, 0b111, 0b001, 0b010_000), "neither");
        assert!(insert(0, 0, 0b111, 0b000, 0b000_000), "better");
        assert!(!insert(0, 0, 0b111, 0b000, 0b000_001), "worse than the better");
        assert!(insert(0, 1, 0, 0, 0), "another value");
        assert!(insert(1, 0, 0, 0, 0), "another event");
    }
}
