//! The register search's memo table. For each event it stores visited search configurations, none
//! of which dominates another (an antichain).
//!
//! Of two configurations with the same register value at the same event, A dominates B if
//!
//! - every pending operation that may return in B may also return in A (reads whose value has been
//!   seen, writes that have taken effect or could have been overwritten unobserved, and
//!   compare-and-sets that have taken effect),
//! - every pending write that has taken effect in A has also taken effect in B, and
//! - A has used no more indeterminate operations of any kind than B.
//!
//! A can then repeat every move of B. A compare-and-set may return if and only if it has taken
//! effect, so the first two conditions force A and B to agree on those. That is necessary, because
//! an applied compare-and-set is neither better nor worse than an unapplied one.
//!
//! When a configuration turns out to be a dead end, the search knows which of its constraints
//! caused the failure (conflict-directed learning, as in constraint solvers: Dechter, "Enhancement
//! schemes for constraint processing", Artificial Intelligence 1990). The configuration is then
//! stored without the other constraints, so that it dominates more configurations.

use super::packed_counters::all_counters_at_most;
use crate::model::budget::{BudgetMeter, Resource};

const NONE: u32 = u32::MAX;

/// The sizes of the parts of a search configuration, in 64-bit words.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConfigurationSize {
    /// Number of words in each bit set of pending operations.
    pub(super) slots: usize,
    /// Number of words for the counters of indeterminate operations that have taken effect.
    pub(super) spent: usize,
}

impl ConfigurationSize {
    /// Returns the size of a search configuration in 64-bit words: two bit sets of pending
    /// operations, plus the counters of indeterminate operations.
    pub(super) fn total_words(self) -> usize {
        2 * self.slots + self.spent
    }
}

/// Index of a search configuration in the memo table.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoEntryId(u32);

/// The result of inserting a search configuration into the memo table.
#[derive(Clone, Copy, Debug)]
pub(super) enum InsertOutcome {
    /// The configuration was stored in this entry.
    New(MemoEntryId),
    /// This existing entry holds an equal or more permissive configuration, so the new one need not
    /// be explored.
    Covered(MemoEntryId),
}

/// The search configurations visited so far, in one linked list per event.
#[derive(Debug)]
pub(super) struct DominanceMemo {
    /// Number of entries that all lookups have compared so far. Each comparison counts as one step
    /// of work towards the limit at which the search pauses.
    pub(super) compared: u64,
    widths: ConfigurationSize,
    guard_bits: Vec<u64>,
    /// For each event, the index of the first entry in its linked list.
    first: Vec<u32>,
    /// The entries, concatenated. An entry's first word packs the register's value and the index of
    /// the next entry. The search configuration follows.
    entries: Vec<u64>,
}

impl DominanceMemo {
    pub(super) fn new(events: usize, widths: ConfigurationSize, guard_bits: &[u64]) -> Self {
        DominanceMemo {
            compared: 0,
            widths,
            guard_bits: guard_bits.to_vec(),
            first: vec![NONE; events],
            entries: Vec::new(),
        }
    }

    /// Stores a search configuration for the event `at`, unless the table already has an equal or
    /// more permissive one.
    pub(super) fn insert(
        &mut self,
        at: usize,
        value: u32,
        configuration: &[u64],
        meter: &mut BudgetMeter<'_>,
    ) -> Result<InsertOutcome, Resource> {
        let stride = 1 + self.widths.total_words();
        let mut next = self.first[at];
        while next != NONE {
            meter.step()?;
            self.compared += 1;
            let base = next as usize * stride;
            let head = self.entries[base];
            if head as u32 == value {
                let known = &self.entries[base + 1..base + stride];
                if self.dominates(known, configuration) {
                    return Ok(InsertOutcome::Covered(MemoEntryId(next)));
                }
                if self.dominates(configuration, known) {
                    self.entries[base + 1..base + stride].copy_from_slice(configuration);
                    return Ok(InsertOutcome::New(MemoEntryId(next)));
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
        Ok(InsertOutcome::New(MemoEntryId(entry)))
    }

    /// Makes lookups miss all existing entries, whose IDs stay valid.
    pub(super) fn forget(&mut self) {
        self.first.fill(NONE);
    }

    /// Returns the configuration stored in `entry`.
    pub(super) fn get(&self, entry: MemoEntryId) -> &[u64] {
        let stride = 1 + self.widths.total_words();
        let base = entry.0 as usize * stride;
        &self.entries[base + 1..base + stride]
    }

    /// After the search has failed from `configuration`, reduces its memo entry to the constraints
    /// that caused the failure (`blame`). Any configuration with those constraints fails too, so
    /// the entry then prunes more of the search.
    pub(super) fn generalise_failed_entry(
        &mut self,
        entry: MemoEntryId,
        configuration: &[u64],
        blame: &[u64],
    ) {
        // A more permissive configuration may have overwritten the entry since. `blame` says
        // nothing about that configuration, so leave it alone.
        if self.get(entry) != configuration {
            return;
        }
        let slots = self.widths.slots;
        let stride = 1 + self.widths.total_words();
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
            && all_counters_at_most(&better[2 * slots..], &worse[2 * slots..], &self.guard_bits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::budget::{Budget, Limit};

    #[test]
    fn dominated_configurations_are_rejected() {
        let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 20);
        let mut meter = budget.meter();
        let widths = ConfigurationSize { slots: 1, spent: 1 };
        // The mask describes two counters of two bits, each with a guard bit above it.
        let mut known = DominanceMemo::new(2, widths, &[0b100_100]);
        let mut insert = |at, value, free: u64, used: u64, spent: u64| {
            let configuration = [free, used, spent];
            let inserted = known.insert(at, value, &configuration, &mut meter);
            matches!(inserted.expect("in budget"), InsertOutcome::New(_))
        };
        assert!(insert(0, 0, 0b011, 0b001, 0b001_000));
        assert!(!insert(0, 0, 0b011, 0b001, 0b001_000), "a duplicate must be rejected");
        assert!(!insert(0, 0, 0b001, 0b001, 0b001_000), "fewer operations may return");
        assert!(!insert(0, 0, 0b011, 0b011, 0b001_000), "more updates have taken effect");
        assert!(!insert(0, 0, 0b011, 0b001, 0b010_000), "more indeterminate operations are used");
        assert!(insert(0, 0, 0b111, 0b001, 0b010_000), "an incomparable one must be stored");
        assert!(insert(0, 0, 0b111, 0b000, 0b000_000), "a dominating one must be stored");
        assert!(!insert(0, 0, 0b111, 0b000, 0b000_001), "the dominating one must cover this");
        assert!(insert(0, 1, 0, 0, 0), "the register's value differs");
        assert!(insert(1, 0, 0, 0, 0), "the event differs");
    }
}
