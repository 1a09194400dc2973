//! Tracks the directory tree by scanning it, and reverts it to an earlier listing.

use std::collections::{BTreeMap, HashMap, HashSet, hash_map};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::error_with_path;
use super::tracked_files::{FileId, TrackedFiles, copy_attributes, open, proc_fd_path};
use crate::inject::hosts::confinement::container_files::{
    copy_opacity, create_whiteout, is_whiteout,
};

/// Maximum number of times to rescan a directory tree that keeps changing.
const MAX_PASSES: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    File(FileId),
    Directory(FileId),
    Symlink(PathBuf),
    /// An overlay's record that a file of the image was removed.
    Whiteout,
    /// A socket, pipe or device.
    Special,
}

/// All directory entries, by path relative to the data directory. A directory sorts before its
/// contents.
pub(super) type TreeListing = BTreeMap<PathBuf, Entry>;

#[derive(Debug, Default)]
pub(super) struct ScanResult {
    pub(super) changed: bool,
    /// Whether the last pass over the tree found no change. If so, the listing cannot contain a
    /// half-finished concurrent rename.
    pub(super) consistent: bool,
    /// Files that replaced another file under the same name.
    pub(super) replacements: Vec<FileId>,
}

#[derive(Debug)]
struct TrackedDirectory {
    handle: File,
    entries: BTreeMap<OsString, Entry>,
    subdirectories: Vec<FileId>,
    /// The directory's ctime when `entries` was read. `None` if the ctime was too recent to detect
    /// changes, because another change could get the same timestamp.
    listed: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct DirectoryTree {
    pub(super) path: PathBuf,
    root: Option<FileId>,
    directories: HashMap<FileId, TrackedDirectory>,
}

impl DirectoryTree {
    pub(super) fn new(root: &Path) -> DirectoryTree {
        DirectoryTree { path: root.to_owned(), root: None, directories: HashMap::new() }
    }

    /// Brings the tree up to date, and adds new files to `files`. An unchanged directory costs one
    /// `fstat`.
    pub(super) fn scan(&mut self, files: &mut TrackedFiles) -> io::Result<ScanResult> {
        let mut scan = ScanResult::default();
        for _ in 0..MAX_PASSES {
            match self.scan_once(files, &mut scan.replacements) {
                Ok(false) => return Ok(ScanResult { consistent: true, ..scan }),
                Ok(true) => {}
                // An entry disappeared during the pass.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error_with_path(&self.path)(error)),
            }
            scan.changed = true;
        }
        Ok(scan)
    }

    /// Visits every directory once. Returns whether any had changed.
    fn scan_once(
        &mut self,
        files: &mut TrackedFiles,
        replacements: &mut Vec<FileId>,
    ) -> io::Result<bool> {
        let root = match fs::metadata(&self.path) {
            Ok(metadata) => Some(self.track_directory(&self.path.clone(), &metadata)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let mut changed = std::mem::replace(&mut self.root, root) != root;
        let (mut pending, mut seen) = (Vec::from_iter(root), HashSet::new());
        while let Some(id) = pending.pop() {
            if seen.insert(id) {
                changed |= self.refresh_directory(id, files, replacements)?;
                pending.extend(&self.directories[&id].subdirectories);
            }
        }
        Ok(changed)
    }

    fn track_directory(&mut self, path: &Path, metadata: &Metadata) -> io::Result<FileId> {
        let id = FileId::of(metadata);
        if let hash_map::Entry::Vacant(slot) = self.directories.entry(id) {
            let (handle, entries) = (open(path, id)?, BTreeMap::new());
            slot.insert(TrackedDirectory {
                handle,
                entries,
                subdirectories: Vec::new(),
                listed: None,
            });
        }
        Ok(id)
    }

    /// Lists a directory again if it may have changed. Returns whether its entries changed.
    fn refresh_directory(
        &mut self,
        id: FileId,
        files: &mut TrackedFiles,
        replacements: &mut Vec<FileId>,
    ) -> io::Result<bool> {
        let directory = &self.directories[&id];
        let listed = ctime_if_old_enough(&directory.handle)?;
        if listed.is_some() && listed == directory.listed {
            return Ok(false);
        }
        let (mut entries, mut subdirectories) = (BTreeMap::new(), Vec::new());
        for found in fs::read_dir(proc_fd_path(&directory.handle))? {
            let found = found?;
            let name = found.file_name();
            let old = self.directories[&id].entries.get(&name).cloned();
            let entry = match old {
                Some(Entry::File(old)) if old.inode == found.ino() && files.get(old).is_some() => {
                    Entry::File(old)
                }
                _ => self.classify_entry(&found.path(), files)?,
            };
            match (&old, &entry) {
                (Some(Entry::File(old)), Entry::File(new)) if old != new => replacements.push(*new),
                (_, Entry::Directory(child)) => subdirectories.push(*child),
                _ => {}
            }
            entries.insert(name, entry);
        }
        let Some(directory) = self.directories.get_mut(&id) else { return Ok(true) };
        let changed = entries != directory.entries;
        (directory.entries, directory.subdirectories) = (entries, subdirectories);
        directory.listed = listed;
        Ok(changed)
    }

    fn classify_entry(&mut self, path: &Path, files: &mut TrackedFiles) -> io::Result<Entry> {
        let metadata = fs::symlink_metadata(path)?;
        Ok(if metadata.is_file() {
            Entry::File(files.track(path, &metadata)?)
        } else if metadata.is_dir() {
            Entry::Directory(self.track_directory(path, &metadata)?)
        } else if metadata.is_symlink() {
            Entry::Symlink(fs::read_link(path)?)
        } else if is_whiteout(&metadata) {
            Entry::Whiteout
        } else {
            Entry::Special
        })
    }

    pub(super) fn listing(&self) -> TreeListing {
        let (mut listing, mut seen) = (TreeListing::new(), HashSet::new());
        let mut pending = Vec::from_iter(self.root.map(|root| (PathBuf::new(), root)));
        while let Some((path, id)) = pending.pop() {
            if !seen.insert(id) {
                continue;
            }
            for (name, entry) in &self.directories[&id].entries {
                if let Entry::Directory(child) = entry {
                    pending.push((path.join(name), *child));
                }
                listing.insert(path.join(name), entry.clone());
            }
        }
        listing
    }

    /// Closes the directories that have left the tree. Returns the ids of all files and directories
    /// still in it.
    pub(super) fn forget_removed_directories(&mut self) -> HashSet<FileId> {
        let (mut pending, mut reachable) = (Vec::from_iter(self.root), HashSet::new());
        while let Some(id) = pending.pop() {
            if !reachable.insert(id) {
                continue;
            }
            for entry in self.directories[&id].entries.values() {
                match entry {
                    Entry::File(file) => _ = reachable.insert(*file),
                    Entry::Directory(child) => pending.push(*child),
                    Entry::Symlink(_) | Entry::Whiteout | Entry::Special => {}
                }
            }
        }
        self.directories.retain(|id, _| reachable.contains(id));
        reachable
    }

    /// Changes the real tree from `current` to `target`. Restored files get their durable contents.
    /// Returns a line for each entry that changed.
    pub(super) fn revert(
        &self,
        current: &TreeListing,
        target: &TreeListing,
        files: &TrackedFiles,
    ) -> io::Result<Vec<String>> {
        let is_unchanged = |path: &PathBuf| match (current.get(path), target.get(path)) {
            (Some(Entry::Directory(_)), Some(Entry::Directory(_))) => true,
            (now, then) => now == then,
        };
        let mut lines = Vec::new();
        for (path, entry) in current.iter().rev().filter(|(path, _)| !is_unchanged(path)) {
            let real = self.path.join(path);
            match entry {
                Entry::Special if !target.contains_key(path) => continue,
                Entry::Directory(_) => fs::remove_dir_all(&real),
                _ => fs::remove_file(&real),
            }
            .map_err(error_with_path(&real))?;
            if !target.contains_key(path) {
                let is_removal = *entry == Entry::Whiteout;
                let change = if is_removal { "removal undone" } else { "directory entry lost" };
                lines.push(format!("{}: unsynced {change}", path.display()));
            }
        }

        // One existing path for each file, so that a file's other names can be restored as hard
        // links to it.
        let mut linked = HashMap::new();
        for (path, entry) in target.iter().filter(|(path, _)| is_unchanged(path)) {
            if let Entry::File(id) = entry {
                linked.insert(*id, self.path.join(path));
            }
        }
        let mut created = Vec::new();
        if self.root.is_none() && !target.is_empty() {
            fs::create_dir_all(&self.path).map_err(error_with_path(&self.path))?;
        }
        for (path, entry) in target.iter().filter(|(path, _)| !is_unchanged(path)) {
            let real = self.path.join(path);
            match entry {
                Entry::Special => continue,
                Entry::Symlink(to) => symlink(to, &real),
                Entry::Whiteout => create_whiteout(&real),
                Entry::Directory(id) => {
                    created.push((id, real.clone()));
                    fs::create_dir(&real)
                }
                Entry::File(id) => match (linked.insert(*id, real.clone()), files.get(*id)) {
                    (Some(other), _) => fs::hard_link(other, &real),
                    (None, Some(contents)) => contents.create_at(&real),
                    (None, None) => Err(io::Error::other("no durable copy")),
                },
            }
            .map_err(error_with_path(&real))?;
            let change = if current.contains_key(path) { "replacement" } else { "removal" };
            lines.push(format!("{}: unsynced {change} undone", path.display()));
        }
        for (path, entry) in target.iter().filter(|(path, entry)| current.get(*path) != Some(entry))
        {
            if let Entry::Directory(id) = entry {
                let real = self.path.join(path);
                copy_opacity(&proc_fd_path(&self.directories[id].handle), &real)
                    .map_err(error_with_path(&real))?;
            }
        }
        // Set permissions last, because they may forbid adding entries.
        for (id, real) in created.iter().rev() {
            copy_attributes(&self.directories[id].handle, &File::open(real)?)
                .map_err(error_with_path(real))?;
        }
        Ok(lines)
    }
}

/// Returns the ctime of a directory, or `None` if it is so recent that another change could get the
/// same ctime. File times advance by timer ticks, or by whole seconds on some file systems.
fn ctime_if_old_enough(directory: &File) -> io::Result<Option<Duration>> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let metadata = directory.metadata()?;
    let changed = Duration::new(metadata.ctime().unsigned_abs(), metadata.ctime_nsec() as u32);
    let margin = Duration::from_millis(if changed.subsec_nanos() == 0 { 2_000 } else { 100 });
    Ok((changed + margin < now).then_some(changed))
}
