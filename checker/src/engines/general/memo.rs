//! The linearizability search's memo table: search configurations that need not be explored again.
//!
//! A configuration is an index into the list of events, a state, and the set of pending operations
//! that have taken effect. Lowe (Concurrency & Computation 2017) stores the set of all linearized
//! operations. Here the event index implies all completed ones, so an entry's size depends on the
//! number of pending operations, not on the length of the history.
//!
//! The table also detects dominance. Take two configurations with the same event index, the same
//! state, and the same linearized updates, not counting indeterminate ones. A dominates B if A has
//! used a subset of B's indeterminate operations (which are optional) and has linearized a superset
//! of B's reads (which then impose no constraint). A can then repeat every step of B. Entries with
//! the same key form a linked list, and a new configuration is rejected if one of them dominates
//! it.

use rustc_hash::FxHashSet;

use super::independence::GroupSet;
use crate::model::budget::{BudgetMeter, Resource};

const NO_ENTRY: u32 = u32::MAX;
const INITIAL_SLOTS: usize = 64;

/// A point in the search: the current event, the model's state, and which pending operations have
/// taken effect. The bit sets have one bit per pending operation.
#[derive(Debug)]
pub(super) struct SearchConfiguration<'a> {
    /// Index of the current event.
    pub(super) at: u32,
    /// Interned ID of the model's state.
    pub(super) state: u32,
    /// Bit set of the pending updates that have taken effect, not counting indeterminate ones. One
    /// configuration can make another redundant only if these sets are equal.
    pub(super) applied_updates: &'a [u64],
    /// Bit set of the reads that are already linearized, and of the indeterminate operations that
    /// are still unused. Each set bit gives the search more options, so an otherwise equal
    /// configuration with more bits set makes this one redundant.
    pub(super) slack: &'a [u64],
}

/// The result of inserting a search configuration into the memo table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InsertOutcome {
    /// The configuration was stored in the entry with this index.
    New(u32),
    /// The search has already failed from an equal or more permissive configuration. Holds the
    /// groups of operations that caused that failure, for backjumping.
    Known(GroupSet),
}

/// The explored search configurations, in an open-addressing hash table whose fixed-size entries
/// are stored in one flat array.
#[derive(Debug)]
pub(super) struct MemoTable {
    words: usize,
    entries: Vec<u64>,
    slots: Vec<u32>,
    /// Number of occupied hash table slots. Each holds a linked list of the entries with one key.
    taken: usize,
}

impl MemoTable {
    /// Creates an empty table for configurations whose bit sets are `words` 64-bit words long.
    pub(super) fn new(words: usize) -> Self {
        MemoTable { words, entries: Vec::new(), slots: vec![NO_ENTRY; INITIAL_SLOTS], taken: 0 }
    }

    /// Returns the number of 64-bit words per entry: one for the event index and state, one for the
    /// conflict set and the link to the next entry, and the two bit sets.
    fn words_per_entry(&self) -> usize {
        2 + 2 * self.words
    }

    /// Stores `configuration`, unless the table already has an equal or more permissive one.
    pub(super) fn insert(
        &mut self,
        configuration: &SearchConfiguration<'_>,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<InsertOutcome, Resource> {
        let head = u64::from(configuration.at) << 32 | u64::from(configuration.state);
        let slot = self.find_slot(head, configuration.applied_updates);
        let first = self.slots[slot];
        let mut next = first;
        while next != NO_ENTRY {
            let base = next as usize * self.words_per_entry();
            let slack = base + 2 + self.words;
            let known = &mut self.entries[slack..slack + self.words];
            if is_superset(known, configuration.slack) {
                return Ok(InsertOutcome::Known((self.entries[base + 1] >> 32) as GroupSet));
            }
            if is_superset(configuration.slack, known) {
                known.copy_from_slice(configuration.slack);
                return Ok(InsertOutcome::New(next));
            }
            next = self.entries[base + 1] as u32;
        }
        let entry = self.push(head, first, configuration, meter)?;
        self.slots[slot] = entry;
        self.taken += usize::from(first == NO_ENTRY);
        if 2 * self.taken > self.slots.len() {
            self.grow_table(meter)?;
        }
        Ok(InsertOutcome::New(entry))
    }

    /// Makes lookups miss all existing entries, whose indices stay valid.
    pub(super) fn forget(&mut self) {
        (self.slots, self.taken) = (vec![NO_ENTRY; INITIAL_SLOTS], 0);
    }

    /// Records in `entry` that the groups of operations in `blame` caused the search to fail from
    /// that configuration.
    pub(super) fn add_to_conflict_set(&mut self, entry: u32, blame: GroupSet) {
        let base = entry as usize * self.words_per_entry();
        self.entries[base + 1] |= u64::from(blame) << 32;
    }

    /// Returns the distinct model states that the search reached at the event with index `at`, in
    /// insertion order.
    pub(super) fn states_at(&self, at: u32) -> Vec<u32> {
        let entries = self.entries.chunks_exact(self.words_per_entry());
        let here = entries.filter(|entry| (entry[0] >> 32) as u32 == at);
        let mut seen = FxHashSet::default();
        here.map(|entry| entry[0] as u32).filter(|&state| seen.insert(state)).collect()
    }

    fn push(
        &mut self,
        head: u64,
        chain: u32,
        configuration: &SearchConfiguration<'_>,
        meter: &mut BudgetMeter<'_>,
    ) -> Result<u32, Resource> {
        let words_per_entry = self.words_per_entry();
        if self.entries.len() + words_per_entry > self.entries.capacity() {
            let additional = self.entries.capacity().max(INITIAL_SLOTS * words_per_entry);
            meter.reserve(additional * size_of::<u64>())?;
            self.entries.reserve_exact(additional);
        }
        let number = (self.entries.len() / words_per_entry) as u32;
        self.entries.push(head);
        self.entries.push(u64::from(chain));
        self.entries.extend_from_slice(configuration.applied_updates);
        self.entries.extend_from_slice(configuration.slack);
        Ok(number)
    }

    /// Returns the hash table slot whose entries have the key `(head, applied_updates)`, or the
    /// empty slot where such an entry would go.
    fn find_slot(&self, head: u64, applied_updates: &[u64]) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = hash_key(head, applied_updates) as usize & mask;
        loop {
            let entry = self.slots[slot];
            if entry == NO_ENTRY {
                return slot;
            }
            let base = entry as usize * self.words_per_entry();
            // For one or two words, this loop is much faster than the `memcmp` behind `==`.
            let mut words = self.entries[base + 2..].iter().zip(applied_updates);
            if self.entries[base] == head && words.all(|(known, word)| known == word) {
                return slot;
            }
            slot = (slot + 1) & mask;
        }
    }

    fn grow_table(&mut self, meter: &mut BudgetMeter<'_>) -> Result<(), Resource> {
        meter.reserve(self.slots.len() * size_of::<u32>())?;
        let larger = vec![NO_ENTRY; 2 * self.slots.len()];
        for entry in std::mem::replace(&mut self.slots, larger) {
            if entry != NO_ENTRY {
                let base = entry as usize * self.words_per_entry();
                let applied_updates = base + 2;
                let slot = self.find_slot(
                    self.entries[base],
                    &self.entries[applied_updates..applied_updates + self.words],
                );
                self.slots[slot] = entry;
            }
        }
        Ok(())
    }
}

/// Returns `true` if the first bit set is a superset of the second.
fn is_superset(superset: &[u64], subset: &[u64]) -> bool {
    superset.iter().zip(subset).all(|(superset, subset)| subset & !superset == 0)
}

/// Multiply-and-fold hash, as in wyhash. Folding in the high half mixes the low bits.
fn hash_key(head: u64, applied_updates: &[u64]) -> u64 {
    const HASH_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;
    let mix = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word) * u128::from(HASH_MULTIPLIER);
        (product >> 64) as u64 ^ product as u64
    };
    applied_updates.iter().fold(mix(HASH_MULTIPLIER, head), |hash, &word| mix(hash, word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::budget::{Budget, Limit};

    #[test]
    fn equal_and_dominated_configurations_are_rejected() {
        let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 20);
        let mut meter = budget.meter();
        let mut memo = MemoTable::new(1);
        let mut insert = |at, state, applied_updates: u64, slack: u64| {
            let (applied_updates, slack) = (&[applied_updates], &[slack]);
            let configuration = SearchConfiguration { at, state, applied_updates, slack };
            let inserted = memo.insert(&configuration, &mut meter).expect("in budget");
            matches!(inserted, InsertOutcome::New(_))
        };
        assert!(insert(1, 0, 0b01, 0b100));
        assert!(!insert(1, 0, 0b01, 0b100), "a duplicate must be rejected");
        assert!(!insert(1, 0, 0b01, 0b000), "a dominated configuration must be rejected");
        assert!(insert(1, 0, 0b01, 0b1000), "an incomparable configuration must be stored");
        assert!(insert(1, 0, 0b01, 0b1100), "a dominating configuration must be stored");
        assert!(!insert(1, 0, 0b01, 0b1000), "the dominating configuration must cover this one");
        assert!(insert(1, 0, 0b11, 0), "the applied updates differ");
        assert!(insert(1, 1, 0b01, 0), "the state differs");
        assert!(insert(2, 0, 0b01, 0), "the event index differs");
    }

    #[test]
    fn resizing_keeps_all_entries() {
        let budget = Budget::new(Limit::Steps(u64::MAX), 1 << 24);
        let mut meter = budget.meter();
        let mut memo = MemoTable::new(2);
        let mut insert = |number: u32| {
            let applied_updates = &[u64::from(number % 7), u64::from(number / 7)];
            let configuration = SearchConfiguration {
                at: number % 5,
                state: number % 3,
                applied_updates,
                slack: &[0, 0],
            };
            let inserted = memo.insert(&configuration, &mut meter).expect("in budget");
            matches!(inserted, InsertOutcome::New(_))
        };
        assert!((0..20_000).all(&mut insert));
        assert!(!(0..20_000).any(&mut insert));
        assert_eq!(memo.states_at(4), [1, 0, 2]);
    }
}
