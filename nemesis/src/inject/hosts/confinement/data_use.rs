//! Observes whether the commands of an embedded database use its data, and whether they return to
//! that data after a restart.
//!
//! It looks only at the files and their times, so the commands are not traced. The node's mounts record
//! every access, and the harness reads the files without changing their times.

use std::fs::{self, File, Metadata};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use rustix::fs::{Mode, OFlags};

use super::container_files::{ContainerFiles, FileRole, open_unnoticed};
use crate::inject::hosts::written_files::{list_files, list_files_where};

/// Maximum number of files from before a restart that are held open.
const MAX_HELD_FILES: usize = 128;
/// Number of bytes at the end of a file that tell an append from a rewrite.
const TAIL_BYTES: u64 = 512;
/// Time for which a count stays current. It covers the gap between two executions, and is too short
/// for a whole one.
const COUNT_LIFETIME: Duration = Duration::from_millis(2);

/// The use of one node's data directory.
#[derive(Debug)]
pub struct DataUse {
    data: PathBuf,
    /// Number of times that a new use was found.
    count: u64,
    counted_at: Option<Instant>,
    latest_use: SystemTime,
    /// The file of the latest use, which is likely to be used again.
    latest_file: Option<PathBuf>,
    is_running: bool,
    has_restarted: bool,
    has_reopened: bool,
    /// The files that existed at the latest restart.
    old_files: Vec<OldFile>,
}

/// A file as it was when its node restarted.
#[derive(Debug)]
struct OldFile {
    path: PathBuf,
    metadata: Metadata,
    /// The last bytes, if an append counts as a use. A log is appended to without ever being read,
    /// and a report is rewritten.
    tail: Option<Vec<u8>>,
    /// Keeps the file's times visible after a store has read and then replaced it.
    handle: Option<File>,
}

impl OldFile {
    fn was_used(&self) -> bool {
        let metadata = match &self.handle {
            Some(handle) => handle.metadata(),
            None => fs::symlink_metadata(&self.path),
        };
        let (before, Ok(now)) = (&self.metadata, metadata) else { return false };
        // A new file may get the inode number of a deleted one.
        let is_same = now.ino() == before.ino() && now.created().ok() == before.created().ok();
        let was_read = now.accessed().ok() != before.accessed().ok();
        let has_grown = self.tail.is_some() && now.len() > before.len();
        let was_appended_to = || has_grown && tail(&self.path, before.len()) == self.tail;
        is_same && (was_read || was_appended_to())
    }
}

/// Returns the bytes of the file at `path` that precede the offset `end`, if there are any.
fn tail(path: &Path, end: u64) -> Option<Vec<u8>> {
    let length = end.min(TAIL_BYTES);
    let mut bytes = vec![0; length as usize];
    open_unnoticed(path).ok()?.read_exact_at(&mut bytes, end - length).ok()?;
    (length > 0).then_some(bytes)
}

/// Returns the time of a file's last access or change, unless a program has set it to the future.
fn last_use(metadata: &Metadata) -> SystemTime {
    let times = [metadata.accessed(), metadata.modified()].into_iter().flatten();
    let now = SystemTime::now();
    times.filter(|time| *time <= now).max().unwrap_or(SystemTime::UNIX_EPOCH)
}

impl DataUse {
    /// Starts to observe the directory `data`, if its node has a private copy of a project.
    pub fn of_project(data: &Path) -> Option<Self> {
        ContainerFiles::of(data).is_project().then(|| DataUse {
            data: data.to_owned(),
            count: 0,
            counted_at: None,
            latest_file: None,
            latest_use: SystemTime::UNIX_EPOCH,
            is_running: true,
            has_restarted: false,
            has_reopened: false,
            old_files: Vec::new(),
        })
    }

    /// Returns a number that grows whenever the node writes data, or reads what it has written.
    pub fn count(&mut self) -> u64 {
        let is_current = self.counted_at.is_some_and(|time| time.elapsed() < COUNT_LIFETIME);
        if !self.is_running || is_current {
            return self.count;
        }
        if let Some((path, metadata)) = self.find_new_use() {
            (self.latest_file, self.latest_use) = (Some(path), last_use(&metadata));
            self.count += 1;
        }
        self.counted_at = Some(Instant::now());
        self.count
    }

    /// Returns a file that was used after the latest known use. Lists the directory only if necessary.
    fn find_new_use(&self) -> Option<(PathBuf, Metadata)> {
        let is_new = |metadata: &Metadata| last_use(metadata) > self.latest_use;
        if let Some(path) = &self.latest_file
            && let Ok(metadata) = fs::symlink_metadata(path)
            && is_new(&metadata)
        {
            return Some((path.clone(), metadata));
        }
        list_files_where(&self.data, is_new).max_by_key(|(_, metadata)| last_use(metadata))
    }

    /// Stops observing, because faults may now change the files, and unmount their disk.
    pub fn before_shutdown(&mut self) {
        self.check_old_files();
        self.old_files.clear();
        self.is_running = false;
    }

    /// Records the files with which the node has restarted. Call this before any command starts.
    pub fn on_restart(&mut self) {
        self.before_shutdown();
        (self.is_running, self.has_restarted) = (true, true);
        let mut files = Vec::from_iter(list_files(&self.data));
        let uses = files.iter().map(|(_, metadata)| last_use(metadata));
        self.latest_use = uses.fold(self.latest_use, SystemTime::max);
        if self.has_reopened {
            return;
        }
        files.sort_by_key(|(_, metadata)| std::cmp::Reverse(metadata.modified().ok()));
        let container = ContainerFiles::of(&self.data);
        for (index, (path, metadata)) in files.into_iter().enumerate() {
            let hold = || rustix::fs::open(&path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
            let handle = (index < MAX_HELD_FILES).then(hold).and_then(Result::ok).map(File::from);
            let is_data = container.role_of(&path) == Some(FileRole::Data);
            let tail = is_data.then(|| tail(&path, metadata.len())).flatten();
            self.old_files.push(OldFile { path, metadata, tail, handle });
        }
    }

    /// Whether the node has restarted, but has never used data from before a restart.
    pub fn has_skipped_recovery(&mut self) -> bool {
        self.check_old_files();
        self.has_restarted && !self.has_reopened
    }

    fn check_old_files(&mut self) {
        self.has_reopened |= self.old_files.iter().any(OldFile::was_used);
    }
}
