//! The regular files that the power-loss model tracks, by device and inode.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::durable_file::DurableFile;
use super::memory_budget::MemoryBudget;
use crate::inject::hosts::confinement::container_files::keep_access_time;
use crate::os::shortage::raise_open_file_limit;

/// Identifies a file or directory by device and inode. The model keeps the file open, so that the
/// inode is not reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct FileId {
    pub(super) device: u64,
    pub(super) inode: u64,
}

impl FileId {
    pub(super) fn of(metadata: &Metadata) -> FileId {
        FileId { device: metadata.dev(), inode: metadata.ino() }
    }
}

#[derive(Debug, Default)]
pub(super) struct TrackedFiles {
    open: HashMap<FileId, DurableFile>,
    /// Files that could not be opened, with the error.
    failed: HashMap<FileId, String>,
    /// Number of tracked files that remained after the last `forget_deleted_files`.
    count_after_pruning: usize,
    pub(super) budget: MemoryBudget,
    /// The upper directory of a container's overlay.
    overlay: PathBuf,
}

impl TrackedFiles {
    pub(super) fn new(overlay: &Path) -> Self {
        TrackedFiles { overlay: overlay.to_owned(), ..TrackedFiles::default() }
    }

    /// Starts to track the file at `path`, unless it is already tracked. The durable copy of a new
    /// file is empty, except in the overlay, where it has the file's present contents.
    ///
    /// # Errors
    /// Fails if the file has left `path`. Other errors are stored, and returned by `audit`.
    pub(super) fn track(&mut self, path: &Path, metadata: &Metadata) -> io::Result<FileId> {
        let id = FileId::of(metadata);
        if let Entry::Vacant(slot) = self.open.entry(id) {
            match open(path, id) {
                Ok(file) => {
                    let stored = std::fs::read_link(proc_fd_path(&file));
                    let contents = slot.insert(DurableFile::new(file, self.budget.clone()));
                    if stored.is_ok_and(|stored| stored.starts_with(&self.overlay)) {
                        contents.reload();
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(error),
                Err(error) => _ = self.failed.insert(id, format!("cannot be opened: {error}")),
            }
        }
        Ok(id)
    }

    pub(super) fn get(&self, id: FileId) -> Option<&DurableFile> {
        self.open.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: FileId) -> Option<&mut DurableFile> {
        self.open.get_mut(&id)
    }

    pub(super) fn with_inode(&mut self, inode: u64) -> impl Iterator<Item = &mut DurableFile> {
        self.open.iter_mut().filter(move |(id, _)| id.inode == inode).map(|(_, file)| file)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut DurableFile> {
        self.open.values_mut()
    }

    /// Returns the reason why a power loss cannot be simulated for a file (it is unreadable,
    /// too large, or changed unobserved), or `None` if it can. See [`DurableFile::audit`].
    pub(super) fn audit(&self, id: FileId, unsynced_bytes: &mut usize) -> Option<String> {
        match (self.failed.get(&id), self.open.get(&id)) {
            (Some(error), _) => Some(error.clone()),
            (None, Some(contents)) => contents.audit(unsynced_bytes),
            (None, None) => Some("cannot be opened".to_owned()),
        }
    }

    pub(super) fn clear_open_errors(&mut self) {
        self.failed.clear();
    }

    /// Returns `true` if enough files were added to make `forget_deleted_files` worth its cost.
    pub(super) fn needs_pruning(&self) -> bool {
        self.open.len() > self.count_after_pruning * 2 + 64
    }

    /// Closes and stops tracking deleted files, except those whose ids are in `named`.
    pub(super) fn forget_deleted_files(&mut self, named: &HashSet<FileId>) {
        self.open.retain(|id, contents| named.contains(id) || !contents.is_deleted());
        self.count_after_pruning = self.open.len();
    }
}

/// Opens `path` for reading. Fails with `NotFound` if it no longer refers to `id`.
pub(super) fn open(path: &Path, id: FileId) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    // Keep half of the descriptors free.
    raise_open_file_limit(2 * u64::from(file.as_raw_fd().unsigned_abs()));
    keep_access_time(&file);
    if FileId::of(&file.metadata()?) == id { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
}

/// Returns a path that reopens `file`, even if it has been renamed or deleted.
pub(super) fn proc_fd_path(file: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

/// Gives `to` the owner and mode of `from`.
pub(super) fn copy_attributes(from: &File, to: &File) -> io::Result<()> {
    let (wanted, actual) = (from.metadata()?, to.metadata()?);
    if (wanted.uid(), wanted.gid()) != (actual.uid(), actual.gid()) {
        fchown(to, Some(wanted.uid()), Some(wanted.gid()))?;
    }
    to.set_permissions(wanted.permissions())
}
