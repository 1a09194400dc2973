//! A model of what a disk would hold after a power loss. It needs no privileges.
//!
//! A [`DurableCopy`] keeps the durable state of a directory in memory. The caller reports the
//! writes and syncs of a node. Directory operations need no report: they are found by listing the
//! directories that changed. [`DurableCopy::lose_power`] then rewrites the real directory.
//!
//! The model follows ext4 with `data=ordered`, and loses less where it cannot be exact:
//!
//! - A sync makes the data of one file durable. It also commits the journal, which makes all
//!   earlier creations, renames, links, removals, truncations and preallocations durable.
//! - The syncs are `fsync`, `fdatasync`, `sync`, `syncfs`, `msync` with `MS_SYNC`, and a write or
//!   copy with `O_SYNC`, `O_DSYNC` or their `RWF_` forms. Each covers only the writes made before
//!   it began.
//! - If a file replaces another under the same name, or is truncated to nothing and rewritten, its
//!   data is durable with the same commit, as with ext4's `auto_da_alloc`.
//! - If a sync fails with an I/O error, later syncs skip its pages until they are written again, as
//!   on Linux. This ends when the process that saw the error exits.
//! - The seed chooses one [`SurvivingChanges`] for the whole directory.
//! - An overwritten sector of 512 bytes is either old or new. Appended data survives as a prefix,
//!   so it never has gaps or garbage.
//!
//! Before anything is lost, an audit compares every file with the copy. If a file differs where no
//! write was reported, could not be read, or exceeds the memory limit, it is listed as unmodelled
//! and nothing is lost.
//!
//! A file in a container's overlay is durable as it is first seen, because the overlay copies an
//! image's file without a call that can be observed. A container's caches, process ids and locks
//! lose no data.
//!
//! Changes of modes, owners and times are never lost. Sockets, pipes and the targets of symbolic
//! links are left alone.

mod directory_tree;
mod durable_file;
mod first_start;
mod memory_budget;
mod overlay_files;
#[cfg(test)]
mod tests;
mod tracked_files;

use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;
use std::{fs, io};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::inject::hosts::confinement::container_files::{ContainerFiles, FileRole};
use directory_tree::{DirectoryTree, Entry, TreeListing};
use durable_file::DurableFile;
use tracked_files::{FileId, TrackedFiles};

/// The effect of a simulated power loss. Paths are relative to the node's data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PowerLossEffect {
    /// One line for each file that lost data and each directory entry that was reverted.
    pub dropped: Vec<String>,
    /// One line for each file that was unreadable, too large, or changed without an observed write.
    /// If there is such a file, no data was dropped at all.
    pub unmodelled: Vec<String>,
    /// Whether a file lost data that had been unsynced since before the workload.
    pub has_dropped_early_data: bool,
}

/// The kinds of unsynced change that survive a simulated power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SurvivingChanges {
    /// No unsynced change survives: neither directory operations nor file data.
    Nothing,
    /// Unsynced directory operations survive, but unsynced file data is lost.
    DirectoryChanges,
    /// Unsynced directory operations survive, and so does a random part of the unsynced file data.
    Torn,
}

/// The durable state of a directory.
///
/// A `file` argument is any path that opens the file, such as `/proc/TID/fd/N`. The file may be
/// outside the root, and be moved into it later.
#[derive(Debug)]
pub(crate) struct DurableCopy {
    files: TrackedFiles,
    tree: DirectoryTree,
    container: ContainerFiles,
    /// Files that were truncated or preallocated since the last modelled journal commit.
    resized: HashSet<FileId>,
    /// Whether the directory tree kept changing, or could not be read, during the last modelled
    /// journal commit. If so, that listing is unreliable, and a power loss must not revert to it.
    is_listing_unreliable: bool,
    has_read_only_mappings: bool,
}

impl DurableCopy {
    /// Creates a copy that treats everything under `root` as durable. `root` may be empty or
    /// missing.
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        let container = ContainerFiles::of(root);
        let mut copy = DurableCopy {
            files: TrackedFiles::new(&container.changes),
            container,
            tree: DirectoryTree::new(root),
            resized: HashSet::new(),
            is_listing_unreliable: false,
            has_read_only_mappings: false,
        };
        copy.is_listing_unreliable = !copy.tree.scan(&mut copy.files)?.consistent;
        copy.files.iter_mut().for_each(DurableFile::sync);
        Ok(copy)
    }

    /// Records a completed write to `range` of `file`.
    pub(crate) fn on_write(&mut self, file: &Path, range: Range<u64>) {
        if let Ok(Some((_, contents))) = self.find_tracked_file(file) {
            contents.on_write(range);
        }
    }

    /// Records that the size of `file` may have changed, and that its bytes from `offset` on may
    /// have become zeros.
    pub(crate) fn on_resize(&mut self, file: &Path, offset: u64) {
        if let Ok(Some((id, contents))) = self.find_tracked_file(file) {
            contents.on_resize(offset);
            self.resized.insert(id);
        }
    }

    /// Records that any part of `file` may have changed, as when the node is killed during a write.
    pub(crate) fn on_unknown_change(&mut self, file: &Path) {
        self.on_resize(file, 0);
        if let Ok(Some((_, contents))) = self.find_tracked_file(file) {
            contents.on_unknown_change();
        }
    }

    /// Records a shared writable memory mapping of `file`, which is assumed to last until the node
    /// is killed.
    pub(crate) fn on_mmap(&mut self, file: &Path) {
        if let Ok(Some((_, contents))) = self.find_tracked_file(file) {
            contents.on_mapped();
        }
    }

    /// Records a shared read-only mapping of `file`, which `mprotect` can make writable.
    pub(crate) fn on_read_only_mmap(&mut self, file: &Path) {
        self.has_read_only_mappings |= matches!(self.find_tracked_file(file), Ok(Some(_)));
    }

    pub(crate) fn has_read_only_mappings(&self) -> bool {
        self.has_read_only_mappings
    }

    /// Records that a shared mapping of the file with this `inode` has become writable.
    pub(crate) fn on_mapping_made_writable(&mut self, inode: u64) {
        self.files.with_inode(inode).for_each(DurableFile::on_mapped);
    }

    /// Records an `fsync` or `fdatasync` of `file` that failed with an I/O error.
    pub(crate) fn on_failed_sync(&mut self, file: &Path) {
        if let Ok(Some((_, contents))) = self.find_tracked_file(file) {
            contents.on_failed_sync();
        }
    }

    /// Records the exit of a process whose sync had failed. Exiting is the accepted response to
    /// that error, so the model lets later syncs write the data.
    pub(crate) fn on_exit_after_failed_sync(&mut self) {
        self.files.iter_mut().for_each(DurableFile::retry_abandoned_pages);
    }

    /// Records a successful `fsync` or `fdatasync` on a file or directory.
    pub(crate) fn on_sync(&mut self, file: &Path) {
        self.sync_with(file, DurableFile::sync);
    }

    /// Records a completed write with `O_SYNC` or `O_DSYNC`.
    pub(crate) fn on_synchronous_write(&mut self, file: &Path, range: Range<u64>) {
        self.sync_with(file, |contents| contents.sync_range(range));
    }

    /// Records a successful `msync` of `ranges` of the files with the given inodes. If the ranges
    /// are unknown, all mapped files become durable.
    pub(crate) fn on_msync(&mut self, ranges: Option<Vec<(u64, Range<u64>)>>) {
        self.commit_journal();
        let Some(ranges) = ranges else {
            return self.files.iter_mut().filter(|it| it.is_mapped()).for_each(DurableFile::sync);
        };
        for (inode, range) in ranges {
            self.files.with_inode(inode).for_each(|contents| contents.sync_range(range.clone()));
        }
    }

    /// Records a `sync` or `syncfs` call. Rereads all files, so unobserved changes become durable
    /// too.
    pub(crate) fn on_sync_all(&mut self) {
        self.files.clear_open_errors();
        self.commit_journal();
        self.files.iter_mut().for_each(DurableFile::reload);
    }

    /// Records that the node's processes were killed, which ends their memory mappings. Nothing
    /// becomes durable.
    pub(crate) fn on_killed(&mut self) {
        self.files.iter_mut().for_each(DurableFile::on_unmapped);
        self.on_exit_after_failed_sync();
    }

    /// Rewrites the directory as a power loss could have left it. All of the node's processes must
    /// be gone. Afterwards everything is durable.
    pub(crate) fn lose_power(&mut self, seed: u64) -> io::Result<PowerLossEffect> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let outcomes = [
            SurvivingChanges::Nothing,
            SurvivingChanges::Nothing,
            SurvivingChanges::DirectoryChanges,
            SurvivingChanges::Torn,
            SurvivingChanges::Torn,
        ];
        let outcome = outcomes[rng.random_range(0..outcomes.len())];
        let mut effect = self.simulate_power_loss(outcome, &mut rng)?;
        // Each line starts with a path, which a template knows without its data directory.
        let prefix = format!("{}/", ContainerFiles::template_directory(Path::new("")).display());
        for line in effect.dropped.iter_mut().chain(&mut effect.unmodelled) {
            *line = line.strip_prefix(&prefix).unwrap_or(line).to_owned();
        }
        Ok(effect)
    }

    fn simulate_power_loss(
        &mut self,
        outcome: SurvivingChanges,
        rng: &mut ChaCha8Rng,
    ) -> io::Result<PowerLossEffect> {
        self.on_killed();
        let durable = self.tree.listing();
        let scan = self.tree.scan(&mut self.files)?;
        let current = self.tree.listing();

        self.keep_disposable_files(&current);
        let mut unmodelled = self.audit(&current, &durable);
        if !scan.consistent {
            unmodelled
                .push("the data directory kept changing after the node was killed".to_owned());
        }
        if !unmodelled.is_empty() {
            self.on_sync_all();
            self.forget_deleted_entries();
            return Ok(PowerLossEffect { unmodelled, ..PowerLossEffect::default() });
        }

        let target = if outcome == SurvivingChanges::Nothing && !self.is_listing_unreliable {
            &durable
        } else {
            self.commit_files(&scan.replacements);
            &current
        };
        let mut dropped = Vec::new();
        let mut seen = HashSet::new();
        let mut has_dropped_early_data = false;
        for (path, entry) in target {
            if let Entry::File(id) = entry
                && current.get(path) == Some(entry)
                && seen.insert(*id)
                && let Some(contents) = self.files.get_mut(*id)
                && let Some(lost) = contents
                    .drop_unsynced_data(outcome == SurvivingChanges::Torn, rng)
                    .map_err(error_with_path(path))?
            {
                dropped.push(format!("{}: {}", path.display(), lost.description));
                has_dropped_early_data |= lost.is_early;
            }
        }
        dropped.extend(self.tree.revert(&current, target, &self.files)?);
        dropped.sort();

        // Update the durable copy from the files that were just recreated, and from tracked files
        // outside the data directory.
        self.commit_journal();
        self.forget_deleted_entries();
        self.files.iter_mut().for_each(DurableFile::sync);
        Ok(PowerLossEffect { dropped, unmodelled, has_dropped_early_data })
    }

    /// Makes the data of a container's disposable files durable. No program syncs them, and one
    /// that cannot start with half of a cache has no bug in its store.
    fn keep_disposable_files(&mut self, current: &TreeListing) {
        for (path, entry) in current {
            if let Entry::File(id) = entry
                && self.container.role_of(&self.tree.path.join(path)) == Some(FileRole::Disposable)
                && let Some(contents) = self.files.get_mut(*id)
            {
                contents.reload();
            }
        }
    }

    /// Returns a line for each file in either listing that is unreadable, too large, or changed
    /// without an observed write.
    fn audit(&self, current: &TreeListing, durable: &TreeListing) -> Vec<String> {
        let (mut seen, mut unsynced_bytes) = (HashSet::new(), 0);
        let problems = current.iter().chain(durable).filter_map(|(path, entry)| match entry {
            Entry::File(id) if seen.insert(*id) => {
                Some(format!("{}: {}", path.display(), self.files.audit(*id, &mut unsynced_bytes)?))
            }
            _ => None,
        });
        problems.collect()
    }

    /// Returns the durable copy of a regular file. Callers that record a change may ignore an
    /// error, because `audit` detects the missed change before a power loss.
    fn find_tracked_file(&mut self, file: &Path) -> io::Result<Option<(FileId, &mut DurableFile)>> {
        let metadata = fs::metadata(file)?;
        if !metadata.is_file() {
            return Ok(None);
        }
        if self.files.needs_pruning() {
            self.forget_deleted_entries();
        }
        let id = self.files.track(file, &metadata)?;
        Ok(self.files.get_mut(id).map(|contents| (id, contents)))
    }

    fn sync_with(&mut self, file: &Path, sync: impl FnOnce(&mut DurableFile)) {
        self.commit_journal();
        match self.find_tracked_file(file) {
            Ok(Some((_, contents))) => sync(contents),
            Ok(None) => {}
            // The synced file cannot be identified because its descriptor is closed, so treat every
            // file as synced.
            Err(_) => self.files.iter_mut().for_each(DurableFile::sync),
        }
    }

    /// Models a journal commit: directory entries and explicitly set sizes become durable.
    fn commit_journal(&mut self) {
        let scan = self.tree.scan(&mut self.files);
        self.is_listing_unreliable = !scan.as_ref().is_ok_and(|scan| scan.consistent);
        let scan = scan.unwrap_or_default();
        self.commit_files(&scan.replacements);
        if scan.changed {
            self.forget_deleted_entries();
        }
    }

    fn commit_files(&mut self, replacements: &[FileId]) {
        for id in self.resized.drain() {
            if let Some(contents) = self.files.get_mut(id) {
                contents.make_size_durable();
            }
        }
        for id in replacements {
            if let Some(contents) = self.files.get_mut(*id) {
                contents.sync();
            }
        }
    }

    /// Stops tracking deleted files and directories that a power loss cannot bring back.
    fn forget_deleted_entries(&mut self) {
        let named = self.tree.forget_removed_directories();
        self.files.forget_deleted_files(&named);
    }
}

/// Returns a function that adds `path` to an error.
fn error_with_path(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
