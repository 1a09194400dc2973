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
//! - If a file replaces another under the same name, or is truncated to nothing and rewritten, its
//!   data is durable with the same commit, as with ext4's `auto_da_alloc`.
//! - The seed chooses one [`Outcome`] for the whole directory.
//! - An overwritten sector of 512 bytes is either old or new. Appended data survives as a prefix,
//!   so it never has gaps or garbage.
//!
//! Before anything is lost, an audit compares every file with the copy. If a file differs where no
//! write was reported, or could not be read, it is listed as unmodelled and nothing is lost.
//!
//! Changes of modes, owners and times are never lost. Sockets, pipes and the targets of symbolic
//! links are left alone.

mod contents;
mod files;
mod names;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;
use std::{fs, io};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use contents::Contents;
use files::{Files, Id};
use names::{Entry, Listing, Names};

/// The effect of a power loss. Paths are relative to the root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loss {
    /// One line for each file that lost data and each directory entry that was reverted.
    pub dropped: Vec<String>,
    /// One line for each file that failed the audit. If there is any, nothing was dropped.
    pub unmodelled: Vec<String>,
}

/// The unsynced changes that survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// Neither directory operations nor data.
    Nothing,
    /// Directory operations, but no data.
    Names,
    /// Directory operations, and a random part of the data.
    Torn,
}

/// The durable state of a directory.
///
/// A `file` argument is any path that opens the file, such as `/proc/TID/fd/N`. The file may be
/// outside the root, and be moved into it later.
#[derive(Debug)]
pub(crate) struct DurableCopy {
    files: Files,
    names: Names,
    /// Files whose size was set since the last commit.
    resized: HashSet<Id>,
    /// Whether the last commit failed to get a consistent listing. If so, directory entries must
    /// not be reverted to it.
    names_uncertain: bool,
}

impl DurableCopy {
    /// Creates a copy that treats everything under `root` as durable. `root` may be empty or
    /// missing.
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        let mut copy = DurableCopy {
            files: Files::default(),
            names: Names::new(root),
            resized: HashSet::new(),
            names_uncertain: false,
        };
        copy.names_uncertain = !copy.names.scan(&mut copy.files)?.consistent;
        copy.files.iter_mut().for_each(Contents::sync);
        Ok(copy)
    }

    /// Reports a write that has returned.
    pub(crate) fn wrote(&mut self, file: &Path, range: Range<u64>) {
        if let Ok(Some((_, contents))) = self.find(file) {
            contents.wrote(range);
        }
    }

    /// Reports that the size, and anything from `offset` on, may have changed.
    pub(crate) fn changed_from(&mut self, file: &Path, offset: u64) {
        if let Ok(Some((id, contents))) = self.find(file) {
            contents.changed_from(offset);
            self.resized.insert(id);
        }
    }

    /// Reports a write that was in flight when the node was killed.
    pub(crate) fn writing(&mut self, file: &Path) {
        self.changed_from(file, 0);
    }

    /// Reports a shared writable mapping, which is assumed to last until the node is killed.
    pub(crate) fn mapped(&mut self, file: &Path) {
        if let Ok(Some((_, contents))) = self.find(file) {
            contents.map();
        }
    }

    /// Reports the start of `fsync` or `fdatasync` on a file or directory.
    pub(crate) fn synced(&mut self, file: &Path) {
        self.sync_with(file, Contents::sync);
    }

    /// Reports a write with `O_SYNC` or `O_DSYNC` that has returned.
    pub(crate) fn synced_range(&mut self, file: &Path, range: Range<u64>) {
        self.sync_with(file, |contents| contents.sync_range(range));
    }

    /// Reports `msync`. All mapped files become durable.
    pub(crate) fn synced_mappings(&mut self) {
        self.commit();
        self.files.iter_mut().filter(|contents| contents.is_mapped()).for_each(Contents::sync);
    }

    /// Reports `sync` or `syncfs`. Reads all files, so unreported changes become durable too.
    pub(crate) fn synced_all(&mut self) {
        self.files.forget_failures();
        self.commit();
        self.files.iter_mut().for_each(Contents::reload);
    }

    /// Reports that the node's processes were killed. Nothing becomes durable.
    pub(crate) fn killed(&mut self) {
        self.files.iter_mut().for_each(Contents::unmap);
    }

    /// Rewrites the directory as a power loss could have left it. All of the node's processes must
    /// be gone. Afterwards everything is durable.
    pub(crate) fn lose_power(&mut self, seed: u64) -> io::Result<Loss> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let outcomes =
            [Outcome::Nothing, Outcome::Nothing, Outcome::Names, Outcome::Torn, Outcome::Torn];
        let outcome = outcomes[rng.random_range(0..outcomes.len())];
        self.lose(outcome, &mut rng)
    }

    fn lose(&mut self, outcome: Outcome, rng: &mut ChaCha8Rng) -> io::Result<Loss> {
        self.killed();
        let durable = self.names.listing();
        let scan = self.names.scan(&mut self.files)?;
        let current = self.names.listing();

        let mut unmodelled = self.audit(&current, &durable);
        if !scan.consistent {
            unmodelled.push("the directory still changes after the node was killed".to_owned());
        }
        if !unmodelled.is_empty() {
            self.synced_all();
            self.forget_unused();
            return Ok(Loss { dropped: Vec::new(), unmodelled });
        }

        let target = if outcome == Outcome::Nothing && !self.names_uncertain {
            &durable
        } else {
            self.commit_files(&scan.replacements);
            &current
        };
        let mut dropped = Vec::new();
        let mut seen = HashSet::new();
        for (path, entry) in target {
            if let Entry::File(id) = entry
                && current.get(path) == Some(entry)
                && seen.insert(*id)
                && let Some(contents) = self.files.get_mut(*id)
                && let Some(lost) =
                    contents.lose(outcome == Outcome::Torn, rng).map_err(at(path))?
            {
                dropped.push(format!("{}: {lost}", path.display()));
            }
        }
        dropped.extend(self.names.revert(&current, target, &self.files)?);
        dropped.sort();

        // Load the files that were recreated, and those outside the root.
        self.commit();
        self.forget_unused();
        self.files.iter_mut().for_each(Contents::sync);
        Ok(Loss { dropped, unmodelled })
    }

    /// Returns a line for each file in either listing that the model cannot account for.
    fn audit(&self, current: &Listing, durable: &Listing) -> Vec<String> {
        let mut seen = HashSet::new();
        let problems = current.iter().chain(durable).filter_map(|(path, entry)| match entry {
            Entry::File(id) if seen.insert(*id) => {
                Some(format!("{}: {}", path.display(), self.files.audit(*id)?))
            }
            _ => None,
        });
        problems.collect()
    }

    /// Returns the state of a regular file. Callers that report a change may ignore an error,
    /// because the audit finds the change.
    fn find(&mut self, file: &Path) -> io::Result<Option<(Id, &mut Contents)>> {
        let metadata = fs::metadata(file)?;
        if !metadata.is_file() {
            return Ok(None);
        }
        if self.files.needs_pruning() {
            self.forget_unused();
        }
        let id = self.files.track(file, &metadata)?;
        Ok(self.files.get_mut(id).map(|contents| (id, contents)))
    }

    fn sync_with(&mut self, file: &Path, sync: impl FnOnce(&mut Contents)) {
        self.commit();
        match self.find(file) {
            Ok(Some((_, contents))) => sync(contents),
            Ok(None) => {}
            // The descriptor is gone, so any file may have been the one that was synced.
            Err(_) => self.files.iter_mut().for_each(Contents::sync),
        }
    }

    /// Models a journal commit: directory entries and explicitly set sizes become durable.
    fn commit(&mut self) {
        let scan = self.names.scan(&mut self.files);
        self.names_uncertain = !scan.as_ref().is_ok_and(|scan| scan.consistent);
        let scan = scan.unwrap_or_default();
        self.commit_files(&scan.replacements);
        if scan.changed {
            self.forget_unused();
        }
    }

    fn commit_files(&mut self, replacements: &[Id]) {
        for id in self.resized.drain() {
            if let Some(contents) = self.files.get_mut(id) {
                contents.commit_size();
            }
        }
        for id in replacements {
            if let Some(contents) = self.files.get_mut(*id) {
                contents.sync();
            }
        }
    }

    /// Releases the files and directories that are deleted and have no durable name.
    fn forget_unused(&mut self) {
        let named = self.names.forget_unreachable();
        self.files.forget_deleted(&named);
    }
}

/// Returns a function that adds `path` to an error.
fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
