//! Assigns numbers to the versions of each key, and detects writes that are interleaved.

use super::indexed_history::{NONE, NonCycleAnomaly};
use super::write_index::IndexedWrite;
use crate::transactions::anomaly::Anomaly;
use crate::transactions::input::history::History;

/// The per-version tables of an [`IndexedHistory`](super::indexed_history::IndexedHistory).
pub(super) struct VersionsBuilder<'a> {
    history: &'a History,
    pub(super) node: Vec<u32>,
    pub(super) first: Vec<u32>,
    pub(super) known: Vec<u32>,
    pub(super) key: Vec<u32>,
    pub(super) writer: Vec<u32>,
    /// The version that each write belongs to, indexed by the write's position among all writes.
    pub(super) of_write: Vec<u32>,
    /// For each transaction, the last key for which one of its versions was added.
    has_version: Vec<u32>,
}

impl<'a> VersionsBuilder<'a> {
    pub(super) fn new(history: &'a History, node: Vec<u32>) -> Self {
        VersionsBuilder {
            history,
            first: Vec::with_capacity(history.keys.len() + 1),
            known: Vec::with_capacity(history.keys.len()),
            key: Vec::new(),
            writer: Vec::new(),
            of_write: vec![NONE; history.written.len()],
            has_version: vec![NONE; node.len()],
            node,
        }
    }

    fn add_version(&mut self, key: u32, txn: u32) {
        self.key.push(key);
        self.writer.push(self.node.get(txn as usize).copied().unwrap_or(NONE));
        if let Some(last) = self.has_version.get_mut(txn as usize) {
            *last = key;
        }
    }

    /// Adds the versions of `key`: first the initial version, then the versions whose order is
    /// known, then the unordered ones.
    pub(super) fn add_versions_of_key(
        &mut self,
        key: u32,
        ordered_writes: &[u32],
        anomalies: &mut Vec<NonCycleAnomaly>,
    ) {
        let first = self.key.len() as u32;
        self.first.push(first);
        self.add_version(key, NONE);
        let writes = self.history.written.of_key(key);
        let start = self.history.written.first_index_of(key);
        let mut before: Option<&IndexedWrite> = None;
        for position in ordered_writes {
            let write = &writes[*position as usize];
            if self.node[write.txn as usize] == NONE {
                continue;
            }
            let continues = before.filter(|before| before.txn == write.txn);
            let is_interleaved = match (continues, before) {
                (Some(before), _) => write.ordinal() != before.ordinal() + 1,
                (None, Some(before)) => {
                    !before.is_final_write()
                        || write.ordinal() != 0
                        || self.has_version[write.txn as usize] == key
                }
                (None, None) => write.ordinal() != 0,
            };
            if is_interleaved {
                let other = before.map_or(NONE, |before| before.txn);
                let datum = write.datum;
                let kind = Anomaly::DirtyWrite;
                anomalies.push(NonCycleAnomaly {
                    kind,
                    txn: write.txn,
                    other,
                    key,
                    datum,
                    is_missing: false,
                });
            }
            if continues.is_none() {
                self.add_version(key, write.txn);
            }
            self.of_write[(start + position) as usize] = self.key.len() as u32 - 1;
            before = Some(write);
        }
        self.known.push(self.key.len() as u32 - first);
        for (position, write) in (start..).zip(writes) {
            let is_new = self.has_version[write.txn as usize] != key;
            if write.is_final_write() && is_new && self.node[write.txn as usize] != NONE {
                self.of_write[position as usize] = self.key.len() as u32;
                self.add_version(key, write.txn);
            }
        }
    }
}
