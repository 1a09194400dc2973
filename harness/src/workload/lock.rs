//! Locks: clients add to a set under its lock. They take the lock, read the set, write it back, and release it.
//!
//! If two clients act as holders at a time, an element is lost. That is Jepsen's test of locks (Kingsbury, "Jepsen:
//! etcd 3.4.3", 2020): it judges what a lock is used for, also where locks expire.

use super::{LOCKS, Workload, set};

/// The `lock` workload.
pub(super) const WORKLOAD: Workload = Workload {
    name: "lock",
    summary: "additions to sets that are read and written back under a lock",
    functions: &["read", "add", LOCKS],
    ..set::WORKLOAD
};
