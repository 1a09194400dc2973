//! Per-key version numbers, used to detect that a key was modified after an optimistic transaction
//! read it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Key;

/// Minimum number of recent key modifications that are remembered. A transaction whose reads are
/// older than all of them is aborted as a conflict.
const RETAINED_CHANGES: u64 = 1 << 16;

/// The sequence number of each key's last modification, for recently modified keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyVersions {
    /// Sequence number of the latest modification to any key.
    latest: u64,
    keys: BTreeMap<Key, u64>,
}

impl KeyVersions {
    /// Returns the sequence number of the latest modification.
    pub(super) fn latest(&self) -> u64 {
        self.latest
    }

    /// Records a modification of `key`.
    pub(super) fn record_change(&mut self, key: &Key) {
        self.latest += 1;
        self.keys.insert(key.clone(), self.latest);
        if self.keys.len() as u64 > 2 * RETAINED_CHANGES {
            let latest = self.latest;
            self.keys.retain(|_, change| *change + RETAINED_CHANGES >= latest);
        }
    }

    /// Returns `true` if `key` was modified after sequence number `since`, or if `since` is too old
    /// to tell.
    pub(super) fn has_changed(&self, key: &Key, since: u64) -> bool {
        since + RETAINED_CHANGES < self.latest
            || self.keys.get(key).is_some_and(|last| *last > since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pruning old versions never hides a conflict, because a transaction that is old enough to
    /// need a pruned version is always aborted.
    #[test]
    fn conflict_is_detected_after_old_versions_are_pruned() {
        let mut versions = KeyVersions::default();
        let (first, other) = (Key::from("first"), Key::from("other"));
        versions.record_change(&first);
        assert!(versions.has_changed(&first, 0) && !versions.has_changed(&first, 1));
        assert!(!versions.has_changed(&other, 0));
        for number in 0..3 * RETAINED_CHANGES {
            versions.record_change(&number.to_string().into());
            assert!(versions.has_changed(&first, 0));
        }
        assert!(versions.keys.len() as u64 <= 2 * RETAINED_CHANGES);
        assert!(!versions.has_changed(&first, versions.latest()));
    }
}
