//! Lock workload: clients add to a set by acquiring its lock, reading the set, writing it back and
//! releasing the lock.
//!
//! If two clients act as the holder at the same time, an element is lost. This is Jepsen's lock
//! test (Kingsbury, "Jepsen: etcd 3.4.3", 2020). It checks the data that the lock protects, so it
//! also works for locks that expire.

use super::set;
use crate::workload::{LOCKS, Workload};

/// The `lock` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "lock",
    summary: "read-modify-write updates of sets, protected by a lock",
    functions: &["read", "add", LOCKS],
    ..set::WORKLOAD
};
