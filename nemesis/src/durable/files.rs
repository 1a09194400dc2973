//! The regular files that the power-loss model tracks, by device and inode.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::contents::Contents;

/// Identifies a file or directory. An open descriptor keeps the inode from being reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Id {
    device: u64,
    pub(super) inode: u64,
}

impl Id {
    pub(super) fn of(metadata: &Metadata) -> Id {
        Id { device: metadata.dev(), inode: metadata.ino() }
    }
}

#[derive(Debug, Default)]
pub(super) struct Files {
    open: HashMap<Id, Contents>,
    /// Files that could not be opened, with the error.
    failed: HashMap<Id, String>,
    /// Number of files that remained after the last `forget_deleted`.
    kept: usize,
}

impl Files {
    /// Starts to track the file at `path`, unless it is known. A new file is durably empty.
    ///
    /// # Errors
    /// If the file is no longer at `path`. Other errors are kept for the audit.
    pub(super) fn track(&mut self, path: &Path, metadata: &Metadata) -> io::Result<Id> {
        let id = Id::of(metadata);
        if let Entry::Vacant(slot) = self.open.entry(id) {
            match open(path, id) {
                Ok(file) => _ = slot.insert(Contents::new(file)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(error),
                Err(error) => _ = self.failed.insert(id, format!("cannot be opened: {error}")),
            }
        }
        Ok(id)
    }

    pub(super) fn get(&self, id: Id) -> Option<&Contents> {
        self.open.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: Id) -> Option<&mut Contents> {
        self.open.get_mut(&id)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Contents> {
        self.open.values_mut()
    }

    /// Returns the reason why the model cannot account for a file, or `None` if it can.
    pub(super) fn audit(&self, id: Id) -> Option<String> {
        match (self.failed.get(&id), self.open.get(&id)) {
            (Some(error), _) => Some(error.clone()),
            (None, Some(contents)) => contents.audit(),
            (None, None) => Some("cannot be opened".to_owned()),
        }
    }

    pub(super) fn forget_failures(&mut self) {
        self.failed.clear();
    }

    /// Returns `true` if enough files were added to make `forget_deleted` worth its cost.
    pub(super) fn needs_pruning(&self) -> bool {
        self.open.len() > self.kept * 2 + 64
    }

    /// Closes the deleted files, except those in `named`.
    pub(super) fn forget_deleted(&mut self, named: &HashSet<Id>) {
        self.open.retain(|id, contents| named.contains(id) || !contents.is_deleted());
        self.kept = self.open.len();
    }
}

/// Opens `path` for reading. Fails with `NotFound` if it no longer refers to `id`.
pub(super) fn open(path: &Path, id: Id) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    raise_descriptor_limit(&file);
    if Id::of(&file.metadata()?) == id { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
}

/// Doubles the soft limit on open files once half of it is used. It is not raised to the hard limit
/// at once, because nodes inherit it and some size their tables by it.
fn raise_descriptor_limit(newest: &File) {
    let Rlimit { current: Some(current), maximum } = getrlimit(Resource::Nofile) else { return };
    if u64::from(newest.as_raw_fd().unsigned_abs()) >= current / 2 {
        let current = Some(current.saturating_mul(2).min(maximum.unwrap_or(u64::MAX)));
        // If this fails, a later `open` reports the shortage.
        let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
    }
}

/// Returns a path that reopens `file`, even if it has been renamed or deleted.
pub(super) fn path_of(file: &File) -> PathBuf {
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
