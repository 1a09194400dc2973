//! A simulated disk that loses unsynced writes in a crash. See the storage contract of
//! [`rashomon_stores::replica`].
//!
//! The contract makes a batch atomic, because live nodes use a transactional store that discards a
//! torn batch. A crash or a failed fsync therefore leaves all synced batches and an arbitrary
//! prefix of the unsynced ones.

use std::collections::VecDeque;

use rand::RngExt;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_stores::replica::{Slot, Ticket, Write};
use rustc_hash::FxHashMap;

/// One node's disk.
#[derive(Clone, Debug)]
pub(crate) struct Disk<Record> {
    synced: FxHashMap<Slot, Record>,
    /// A backup of the synced records, if one was saved.
    backup: Option<FxHashMap<Slot, Record>>,
    /// Batches that are written but not synced, each with its write sequence number, oldest first.
    unsynced: VecDeque<(Ticket, Vec<Write<Record>>)>,
    /// Whether an fsync is in progress.
    syncing: bool,
}

impl<Record: Clone> Disk<Record> {
    /// Creates an empty disk.
    pub(crate) fn new() -> Self {
        Disk {
            synced: FxHashMap::default(),
            backup: None,
            unsynced: VecDeque::new(),
            syncing: false,
        }
    }

    /// Writes a batch without syncing it.
    pub(crate) fn write(&mut self, ticket: Ticket, batch: Vec<Write<Record>>) {
        self.unsynced.push_back((ticket, batch));
    }

    /// Starts an fsync of all written batches, and returns the sequence number of the last one.
    /// Returns `None` if there is nothing to sync or an fsync is in progress.
    pub(crate) fn begin_sync(&mut self) -> Option<Ticket> {
        if self.syncing {
            return None;
        }
        let last = self.unsynced.back()?.0;
        self.syncing = true;
        Some(last)
    }

    /// Completes the fsync, making all batches up to the sequence number `last` durable.
    pub(crate) fn end_sync(&mut self, last: Ticket) {
        while self.unsynced.front().is_some_and(|(ticket, _)| *ticket <= last) {
            self.persist_oldest();
        }
        self.syncing = false;
    }

    /// Makes all written batches durable immediately.
    pub(crate) fn flush(&mut self) {
        while !self.unsynced.is_empty() {
            self.persist_oldest();
        }
        self.syncing = false;
    }

    /// Simulates a power loss. Only a random prefix of the unsynced batches survives. Returns the
    /// number of lost batches.
    pub(crate) fn crash(&mut self, rng: &mut ChaCha8Rng) -> usize {
        let kept = rng.random_range(0..=self.unsynced.len());
        for _ in 0..kept {
            self.persist_oldest();
        }
        let lost = self.unsynced.len();
        self.unsynced.clear();
        self.syncing = false;
        lost
    }

    /// Saves a backup of the synced records.
    pub(crate) fn save_backup(&mut self) {
        self.backup = Some(self.synced.clone());
    }

    /// Replaces the synced records with the backup. Returns `false` if there is no backup.
    pub(crate) fn restore_backup(&mut self) -> bool {
        self.backup.as_ref().map(|backup| self.synced = backup.clone()).is_some()
    }

    /// Returns the synced records sorted by storage key, as a restarting node reads them.
    pub(crate) fn read(&self) -> Vec<(Slot, Record)> {
        self.sorted_slots().map(|slot| (slot.clone(), self.synced[slot].clone())).collect()
    }

    /// Returns the storage keys of the synced records, in order.
    fn sorted_slots(&self) -> impl Iterator<Item = &Slot> {
        let mut sorted_slots: Vec<&Slot> = self.synced.keys().collect();
        sorted_slots.sort_unstable();
        sorted_slots.into_iter()
    }

    /// Returns the storage key of a uniformly random synced record, or `None` if the disk is empty.
    pub(crate) fn random_slot(&self, rng: &mut ChaCha8Rng) -> Option<&Slot> {
        self.sorted_slots().choose(rng)
    }

    /// Returns the synced records, which are certain to survive a crash.
    pub(crate) fn synced(&self) -> &FxHashMap<Slot, Record> {
        &self.synced
    }

    fn persist_oldest(&mut self) {
        let Some((_, batch)) = self.unsynced.pop_front() else { return };
        for write in batch {
            match write {
                Write::Put(slot, record) => {
                    self.synced.insert(slot, record);
                }
                Write::Erase(from, to) if from == to => drop(self.synced.remove(&from)),
                Write::Erase(from, to) => self.synced.retain(|slot, _| *slot < from || *slot > to),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    fn put(at: u64) -> Vec<Write<u64>> {
        vec![Write::Put(Slot::Numbered(0, at), at)]
    }

    fn records(disk: &Disk<u64>) -> Vec<u64> {
        disk.read().into_iter().map(|(_, record)| record).collect()
    }

    #[test]
    fn crash_keeps_synced_batches_and_any_prefix_of_the_rest() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut seen = BTreeSet::new();
        for _ in 0..100 {
            let mut disk = Disk::new();
            disk.write(Ticket(1), put(1));
            assert_eq!(disk.begin_sync(), Some(Ticket(1)));
            disk.write(Ticket(2), put(2));
            assert_eq!(disk.begin_sync(), None, "only one fsync runs at a time");
            disk.end_sync(Ticket(1));
            disk.write(Ticket(3), put(3));
            let lost = disk.crash(&mut rng);
            let kept = records(&disk);
            assert_eq!(kept.len() + lost, 3);
            seen.insert(kept);
            assert_eq!(disk.begin_sync(), None, "nothing is left to sync");
        }
        assert_eq!(seen, [vec![1], vec![1, 2], vec![1, 2, 3]].into());
    }

    #[test]
    fn erase_range_is_inclusive() {
        let mut disk = Disk::new();
        disk.write(Ticket(1), (1..=5).flat_map(put).collect());
        let erase = Write::Erase(Slot::Numbered(0, 2), Slot::Numbered(0, 4));
        disk.write(Ticket(2), vec![erase]);
        disk.end_sync(Ticket(2));
        assert_eq!(records(&disk), [1, 5]);
    }
}
