//! A database file that can lose its unsynced writes.
//!
//! A file system buffers writes in memory until they are synced, so they survive a killed process
//! but not a power loss. To simulate power loss, this file records the old contents of every range
//! overwritten since the last fsync. On a power loss or failed fsync, it undoes all of those writes
//! or a random subset, because a disk may persist writes in any order. The file is unusable
//! afterwards, so no reply can depend on a lost write. The idea comes from ALICE (Pillai et al.,
//! "All File Systems Are Not Created Equal", OSDI 2014) and, for failed fsyncs, from Rebello et
//! al., "Can Applications Recover from fsync Failures?" (ATC 2020).
//!
//! The file's length is not restored, because file systems keep it consistent themselves.

use std::fs;
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};

use super::faults::DiskFaults;

/// Number of fsyncs in one two-phase commit.
const SYNCS_PER_COMMIT: u32 = 2;

static SKIPS_FLUSH: AtomicBool = AtomicBool::new(false);

/// Declares that the data of this process's nodes need not survive a real power loss, because it is
/// deleted after the run. On macOS they then do not sync, which there flushes the whole drive and
/// takes up to 30 ms. Written data still survives a kill, and a power loss is simulated anyway.
pub fn declare_data_temporary() {
    SKIPS_FLUSH.store(cfg!(target_os = "macos"), Ordering::Relaxed);
}

/// A file that can lose its unsynced writes.
#[derive(Debug)]
pub(super) struct VolatileFile {
    file: FileBackend,
    unsynced: Mutex<UnsyncedWrites>,
    /// The injected disk faults.
    disk: Arc<DiskFaults>,
}

/// The unsynced writes.
#[derive(Debug, Default)]
struct UnsyncedWrites {
    /// Offset and old contents of each range overwritten since the last fsync, oldest first.
    undo_log: Vec<(u64, Vec<u8>)>,
    /// Whether a power loss or failed fsync has made the file unusable.
    is_failed: bool,
}

/// Statistics on the writes lost in a power loss or failed fsync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LostWrites {
    /// The number of unsynced writes.
    pub(super) unsynced: usize,
    /// The number of unsynced writes that were lost.
    pub(super) lost: usize,
}

impl VolatileFile {
    /// Opens the file at `path`, creating it if necessary.
    pub(super) fn open(path: &Path, disk: Arc<DiskFaults>) -> Result<Arc<Self>, DatabaseError> {
        let mut options = fs::OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(path);
        let file = FileBackend::new(file.map_err(redb::StorageError::from)?)?;
        Ok(Arc::new(VolatileFile { file, unsynced: Mutex::default(), disk }))
    }

    /// Simulates a power loss: drops some or all unsynced writes, as chosen by `seed`, and makes
    /// the file unusable.
    ///
    /// # Errors
    /// Fails if the file is already unusable or the old contents cannot be restored.
    pub(super) fn lose_power(&self, seed: u64) -> io::Result<LostWrites> {
        let mut unsynced = self.lock()?;
        self.drop_unsynced(&mut unsynced, seed)
    }

    fn drop_unsynced(&self, unsynced: &mut UnsyncedWrites, seed: u64) -> io::Result<LostWrites> {
        unsynced.is_failed = true;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // In a third of the cases, no unsynced write survives.
        let keep_probability =
            if rng.random_range(0..3) == 0 { 0.0 } else { rng.random_range(0.0..1.0) };
        let undo_log = std::mem::take(&mut unsynced.undo_log);
        let mut loss = LostWrites { unsynced: undo_log.len(), lost: undo_log.len() };
        // Undo the writes newest first, so that overlapping ranges are restored correctly.
        let mut kept = Vec::new();
        for (offset, old) in undo_log.into_iter().rev() {
            if rng.random_bool(keep_probability) {
                let mut new = vec![0; old.len()];
                self.file.read(offset, &mut new)?;
                kept.push((offset, new));
            }
            self.file.write(offset, &old)?;
        }
        loss.lost -= kept.len();
        for (offset, new) in kept.into_iter().rev() {
            self.file.write(offset, &new)?;
        }
        Ok(loss)
    }

    /// Locks the undo log, or fails if the file is unusable.
    fn lock(&self) -> io::Result<MutexGuard<'_, UnsyncedWrites>> {
        let unsynced = self.unsynced.lock().map_err(|_| disk_error())?;
        if unsynced.is_failed { Err(disk_error()) } else { Ok(unsynced) }
    }
}

/// Returns the I/O error of a failed disk.
fn disk_error() -> io::Error {
    io::Error::from_raw_os_error(EIO)
}

/// The errno for an I/O error, which is the same on all Unix systems.
const EIO: i32 = 5;

/// Adapter that lets redb use a shared [`VolatileFile`] as its storage backend.
#[derive(Debug)]
pub(super) struct VolatileBackend(pub(super) Arc<VolatileFile>);

impl StorageBackend for VolatileBackend {
    fn len(&self) -> io::Result<u64> {
        self.0.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut unsynced = self.0.lock()?;
        // Drop the undo records beyond the new length. They are not needed, because redb only
        // truncates unused space.
        unsynced.undo_log.retain(|(offset, old)| offset + old.len() as u64 <= len);
        self.0.file.set_len(len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut unsynced = self.0.lock()?;
        let mut old = vec![0; data.len()];
        self.0.file.read(offset, &mut old)?;
        unsynced.undo_log.push((offset, old));
        self.0.file.write(offset, data)
    }

    fn sync_data(&self) -> io::Result<()> {
        // Sleep before taking the lock, so that a power loss can happen during a slow fsync.
        self.0.disk.sleep_for_stall(SYNCS_PER_COMMIT);
        let mut unsynced = self.0.lock()?;
        if let Some(seed) = self.0.disk.take_sync_failure() {
            self.0.drop_unsynced(&mut unsynced, seed)?;
            return Err(disk_error());
        }
        if !SKIPS_FLUSH.load(Ordering::Relaxed) {
            self.0.file.sync_data()?;
        }
        unsynced.undo_log.clear();
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        self.0.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.0.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn file(directory: &tempfile::TempDir) -> (Arc<VolatileFile>, Arc<DiskFaults>) {
        let disk = Arc::<DiskFaults>::default();
        let file = VolatileFile::open(&directory.path().join("file"), disk.clone());
        (file.expect("the file opens"), disk)
    }

    fn contents(directory: &tempfile::TempDir) -> Vec<u8> {
        std::fs::read(directory.path().join("file")).expect("the file exists")
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// After a power loss, the file contains the synced writes plus a subsequence of the
        /// unsynced ones.
        #[test]
        fn power_loss_keeps_synced_writes_and_a_subset_of_the_rest(
            synced in vec((0u64..200, vec(any::<u8>(), 1..40)), 0..6),
            pending in vec((0u64..200, vec(any::<u8>(), 1..40)), 0..6),
            seed: u64,
        ) {
            let directory = tempfile::tempdir().expect("a directory");
            let (file, _) = file(&directory);
            let backend = VolatileBackend(file.clone());
            backend.set_len(256).expect("set_len");
            let mut expected = vec![0; 256];
            let put = |expected: &mut [u8], (at, data): &(u64, Vec<u8>)| {
                expected[*at as usize..][..data.len()].copy_from_slice(data);
            };
            for write in &synced {
                backend.write(write.0, &write.1).expect("write");
                put(&mut expected, write);
            }
            backend.sync_data().expect("fsync");
            for (at, data) in &pending {
                backend.write(*at, data).expect("write");
            }
            let loss = file.lose_power(seed).expect("the file is still usable");
            prop_assert_eq!(loss.unsynced, pending.len());
            let possible = (0..1_u32 << pending.len()).any(|kept| {
                let mut content = expected.clone();
                let kept_writes = pending.iter().enumerate().filter(|(at, _)| kept >> at & 1 == 1);
                kept_writes.for_each(|(_, write)| put(&mut content, write));
                kept.count_ones() as usize == pending.len() - loss.lost && content == contents(&directory)
            });
            prop_assert!(possible, "{:?}", loss);
            prop_assert!(backend.write(0, b"x").is_err() && backend.sync_data().is_err());
            prop_assert!(file.lose_power(seed).is_err(), "the file is already unusable");
        }
    }

    #[test]
    fn failed_fsync_can_lose_unsynced_writes() {
        let directory = tempfile::tempdir().expect("a directory");
        let (file, disk) = file(&directory);
        let backend = VolatileBackend(file);
        backend.set_len(8).expect("set_len");
        backend.write(0, b"synced!!").expect("write");
        backend.sync_data().expect("fsync");
        disk.set_sync_failure(Some(1));
        disk.set_sync_failure(None);
        backend.sync_data().expect("the failure was cancelled");
        // Some seeds lose the write and others keep it.
        let mut seen = BTreeSet::new();
        for seed in 0..20 {
            let (file, disk) = self::file(&directory);
            let backend = VolatileBackend(file);
            backend.write(0, b"synced!!").expect("write");
            backend.sync_data().expect("fsync");
            backend.write(2, b"new").expect("write");
            disk.set_sync_failure(Some(seed));
            assert_eq!(backend.sync_data().expect_err("the fsync fails").raw_os_error(), Some(EIO));
            assert!(backend.sync_data().is_err(), "the file stays unusable");
            seen.insert(contents(&directory));
        }
        assert_eq!(seen, [b"synced!!".to_vec(), b"synewd!!".to_vec()].into());
    }
}
