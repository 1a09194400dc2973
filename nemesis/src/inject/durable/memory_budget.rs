//! Limits the memory that the durable copy of one node's files may use.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the bytes of file contents that are held in memory. Clones share the count.
#[derive(Clone, Debug)]
pub(super) struct MemoryBudget {
    used: Arc<AtomicUsize>,
    limit: usize,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        MemoryBudget::new(512 << 20)
    }
}

impl MemoryBudget {
    pub(super) fn new(limit: usize) -> Self {
        MemoryBudget { used: Arc::default(), limit }
    }

    /// Fails with [`io::ErrorKind::OutOfMemory`] if `bytes` more would exceed the limit.
    pub(super) fn check(&self, bytes: usize) -> io::Result<()> {
        if self.used.load(Ordering::Relaxed) + bytes <= self.limit {
            return Ok(());
        }
        let message = format!("the node's files exceed the limit of {} MiB", self.limit >> 20);
        Err(io::Error::new(io::ErrorKind::OutOfMemory, message))
    }

    /// Records that a file's share of the memory changed from `old` to `new` bytes.
    pub(super) fn update(&self, old: usize, new: usize) {
        self.used.fetch_add(new, Ordering::Relaxed);
        self.used.fetch_sub(old, Ordering::Relaxed);
    }
}
