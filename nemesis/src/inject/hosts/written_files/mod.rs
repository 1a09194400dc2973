//! Observes where a node writes, to tell whether a power loss can affect its files.
//!
//! A power loss *covers* the node's data directory, and what is stored in it: private directories,
//! volumes and a container's own files.
//! Changes there are found by listing the directory. Writes elsewhere are reported by the
//! supervisor if the power loss is simulated, and otherwise by a `MountWatch`.

mod mount_watch;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use walkdir::WalkDir;

use super::Hosts;
use super::confinement::Confinement;
use super::confinement::container_files::{ContainerFiles, FileRole, open_unnoticed};
use crate::inject::disk::volume::FILLER_FILE;
use crate::inject::processes::process::Launch;
use crate::language::nodes::Node;
use crate::os::mappings::{SharedMapping, shared_mappings};
use mount_watch::MountWatch;

/// Maximum number of uncovered files that are remembered.
const MAX_UNCOVERED_FILES: usize = 1_000;
/// Size in bytes up to which a file is compared by its contents instead of its time of change.
const MAX_HASHED_BYTES: u64 = 16 << 10;
/// Size in bytes up to which a file with the name of a pid or lock file is taken to be one.
const MAX_MARKER_BYTES: u64 = 64;

/// The files that one node has written since the workload began.
#[derive(Debug)]
pub struct WrittenFiles {
    node: Node,
    data: PathBuf,
    /// The covered directories, as the node sees them.
    covered: Vec<PathBuf>,
    /// If a container's own files are covered too, the mounts that hide some of them.
    container_mounts: Option<Vec<PathBuf>>,
    /// Directories that are not reported: that of the node's log, which belongs to the run, and
    /// those of a confined node that hold no durable data.
    ignored: Vec<PathBuf>,
    /// The changes in the data directory. `None` until the workload begins.
    changes: Option<DirectoryChanges>,
    has_written_covered_file: bool,
    uncovered: BTreeSet<PathBuf>,
    watch: Option<MountWatch>,
}

impl WrittenFiles {
    /// Creates the observer of the node that `launch` starts.
    pub fn new(node: Node, launch: &Launch, confinement: Option<&Confinement>) -> Self {
        let private = confinement.into_iter().flat_map(Confinement::directories_in_data);
        let log_directory = launch.log.parent().and_then(|it| it.canonicalize().ok());
        WrittenFiles {
            node,
            data: launch.data.clone(),
            covered: private.chain([&launch.data]).cloned().collect(),
            container_mounts: confinement.and_then(Confinement::mounts_over_files_on_disk),
            ignored: log_directory
                .into_iter()
                .chain(confinement.into_iter().flat_map(Confinement::transient_directories))
                .collect(),
            changes: None,
            has_written_covered_file: false,
            uncovered: BTreeSet::new(),
            watch: None,
        }
    }

    /// Starts observing. Files that the node has written so far do not count.
    pub fn begin_work(&mut self, hosts: &Hosts) {
        self.ignored.extend(hosts.exchanges.get(&self.node).map(|it| it.path().to_owned()));
        self.changes = Some(DirectoryChanges::since_now(&self.data));
        self.watch = hosts.disks.contains_key(&self.node).then(MountWatch::new).flatten();
        self.update(hosts);
    }

    /// Records that the node is being started after the workload began.
    pub fn on_start(&mut self) {
        self.changes.iter_mut().for_each(|changes| changes.starts += 1);
    }

    /// Collects the node's writes. Call this regularly, because paths can be resolved only while
    /// the node is running, and because a small file may have to be seen changing several times.
    pub fn update(&mut self, hosts: &Hosts) {
        self.has_written_covered_file = self.has_written_covered_file
            || self.changes.as_mut().is_some_and(|changes| changes.finds_data(&self.data));
        let processes = self.processes(hosts);
        let mut paths = BTreeSet::new();
        if let Some(watch) = &mut self.watch {
            watch.watch(&processes, &self.covered);
            paths = watch.take_written_paths();
        } else if let Some(supervisor) = hosts.supervisors.get(&self.node) {
            paths = supervisor.take_written_paths();
        }
        self.add_uncovered(paths, &processes);
    }

    /// Brings all observations up to date. Call this just before the node is shut down.
    pub fn update_all(&mut self, hosts: &Hosts) {
        self.update(hosts);
        let processes = self.processes(hosts);
        // A write through a mapping makes no system call, and may not change the file's times.
        let mappings = processes.iter().filter_map(|process| shared_mappings(*process)).flatten();
        let (covered, others): (Vec<SharedMapping>, _) =
            mappings.filter(|it| it.is_writable).partition(|it| self.is_covered(&it.path));
        self.add_uncovered(others.into_iter().map(|it| it.path).collect(), &processes);
        let container = ContainerFiles::of(&self.data);
        let holds_data = |path: &Path| match self.is_in_covered_directory(path) {
            true if container.is_of_project_tool(path) => false,
            // A file that is worth mapping is not tiny.
            true => may_hold_data(path, u64::MAX),
            false => {
                container.role_of(&container.stored_path(path)).is_some_and(FileRole::is_state)
            }
        };
        let has_mapped_data = covered.iter().any(|mapping| holds_data(&mapping.path));
        self.has_written_covered_file |= has_mapped_data;
    }

    /// Returns `true` if the node has written a file that a power loss covers.
    pub fn has_written_covered_file(&self) -> bool {
        self.has_written_covered_file
    }

    /// Returns the files that the node has written, and that a power loss does not cover.
    pub fn uncovered(&self) -> &BTreeSet<PathBuf> {
        &self.uncovered
    }

    fn processes(&self, hosts: &Hosts) -> BTreeSet<i32> {
        hosts.processes(self.node).map(|host| host.processes()).unwrap_or_default()
    }

    fn is_covered(&self, path: &Path) -> bool {
        let is_outside =
            |mounts: &Vec<PathBuf>| !mounts.iter().any(|mount| path.starts_with(mount));
        self.is_in_covered_directory(path) || self.container_mounts.as_ref().is_some_and(is_outside)
    }

    fn is_in_covered_directory(&self, path: &Path) -> bool {
        self.covered.iter().any(|directory| path.starts_with(directory))
    }

    fn add_uncovered(&mut self, paths: BTreeSet<PathBuf>, processes: &BTreeSet<i32>) {
        let container = ContainerFiles::of(&self.data);
        for path in paths {
            if self.uncovered.len() >= MAX_UNCOVERED_FILES
                || container.is_of_project_tool(&path)
                || self.uncovered.contains(&path)
                || self.is_covered(&path)
                || self.ignored.iter().any(|it| path.starts_with(it))
            {
                continue;
            }
            let found = processes.iter().take(2).find_map(|process| resolve_file(*process, &path));
            let found = found.filter(|(it, size)| !self.is_covered(it) && may_hold_data(it, *size));
            self.uncovered.extend(found.map(|(path, _)| path));
        }
    }
}

/// Tells a store's data from the stamps that it writes when it starts. Each start may create one
/// small file, and give each small file new contents once.
#[derive(Debug)]
struct DirectoryChanges {
    /// The versions that each file was seen to have, including its first.
    versions: BTreeMap<PathBuf, BTreeSet<u64>>,
    created_files: usize,
    starts: usize,
}

impl DirectoryChanges {
    fn since_now(root: &Path) -> Self {
        let versions = list_files(root).map(|it| (it.0.clone(), [version(&it)].into())).collect();
        DirectoryChanges { versions, created_files: 0, starts: 0 }
    }

    /// Lists the files again. Returns `true` if the starts cannot explain the changes.
    fn finds_data(&mut self, root: &Path) -> bool {
        list_files(root).any(|file| {
            let versions = self.versions.entry(file.0.clone()).or_default();
            self.created_files += usize::from(versions.is_empty());
            // A file is empty for a moment while it is rewritten.
            let is_new =
                (versions.is_empty() || file.1.len() > 0) && versions.insert(version(&file));
            is_new && file.1.len() > MAX_HASHED_BYTES
                || self.created_files.max(versions.len() - 1) > self.starts
        })
    }
}

/// Returns the path without symbolic links of the regular file that `process` sees at `path`, and
/// its size. Returns `None` if there is none, as for a temporary file that was deleted.
fn resolve_file(process: i32, path: &Path) -> Option<(PathBuf, u64)> {
    // If the file was replaced, its successor has the same name.
    let path = path.to_str().map_or(path, |it| Path::new(it.trim_end_matches(" (deleted)")));
    let path = Path::new(&format!("/proc/{process}/root")).join(path.strip_prefix("/").ok()?);
    let path = linked_temporary_file(&path).unwrap_or(path);
    let file = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let link = format!("/proc/self/fd/{}", file.as_raw_fd());
    let size = fs::metadata(&link).ok().filter(Metadata::is_file)?.len();
    Some((fs::read_link(link).ok()?, size))
}

/// Returns the name that a file created with `O_TMPFILE` has been given, if `path` is such a file.
/// The kernel keeps reporting it as `#INODE`.
fn linked_temporary_file(path: &Path) -> Option<PathBuf> {
    let inode: u64 = path.file_name()?.to_str()?.strip_prefix('#')?.parse().ok()?;
    let mut entries = fs::read_dir(path.parent()?).ok()?.flatten();
    entries.find(|entry| entry.ino() == inode).map(|entry| entry.path())
}

/// Returns `false` for files that hold none of a store's data: process ids, locks, the caches of
/// Java and Python, and the file that fills a full disk.
pub(super) fn may_hold_data(path: &Path, size: u64) -> bool {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_marker = |word| matches!(word, "pid" | "pidfile" | "lock" | "lockfile");
    let directory = path.parent().map(name).unwrap_or_default();
    (size > MAX_MARKER_BYTES || !name(path).split(['.', '-', '_']).any(is_marker))
        && name(path) != "lock.mdb"
        && name(path) != FILLER_FILE
        && !directory.starts_with("hsperfdata_")
        && directory != "__pycache__"
}

/// Lists the regular files below `root` that [may hold data](may_hold_data), except the logs
/// and caches of a container or an embedded database.
pub(super) fn list_files(root: &Path) -> impl Iterator<Item = (PathBuf, Metadata)> {
    list_files_where(root, |_| true)
}

/// Like [`list_files`], but saves the time of classifying the files that fail `is_wanted`.
pub(super) fn list_files_where(
    root: &Path,
    is_wanted: impl Fn(&Metadata) -> bool,
) -> impl Iterator<Item = (PathBuf, Metadata)> {
    let container = ContainerFiles::of(root);
    let mut entries = WalkDir::new(root).follow_root_links(false).into_iter();
    std::iter::from_fn(move || {
        loop {
            // A node may remove its files meanwhile.
            let Ok(entry) = entries.next()? else { continue };
            let path = entry.path();
            if entry.file_type().is_dir() && container.is_of_project_tool(path) {
                entries.skip_current_dir();
            } else if let Ok(metadata) = fs::symlink_metadata(path)
                && metadata.is_file()
                && is_wanted(&metadata)
                && may_hold_data(path, metadata.len())
                && container.role_of(path).is_none_or(FileRole::is_state)
            {
                return Some((entry.into_path(), metadata));
            }
        }
    })
}

/// Returns a number that changes when the file does. A small file keeps its version if it is
/// rewritten with the same contents, as configuration files are at each start.
fn version((path, metadata): &(PathBuf, Metadata)) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut contents = Vec::new();
    let read = || open_unnoticed(path)?.read_to_end(&mut contents);
    match (metadata.len() <= MAX_HASHED_BYTES).then(read) {
        Some(Ok(_)) => contents.hash(&mut hasher),
        _ => (metadata.len(), metadata.ctime(), metadata.ctime_nsec()).hash(&mut hasher),
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_ids_locks_and_caches_are_not_data() {
        for path in ["pid", "a/redis.pid", "LOCK", "lock.mdb", ".lock", "hsperfdata_root/7"] {
            assert!(!may_hold_data(Path::new(path), 6), "{path}");
        }
        for path in ["log", "000003.log", "blocks/block-1", "rapid.db", "pid/wal", "clock"] {
            assert!(may_hold_data(Path::new(path), 6), "{path}");
        }
        for path in ["lock.db", "lock-table.wal", "pid_map.log"] {
            assert!(may_hold_data(Path::new(path), MAX_MARKER_BYTES + 1), "{path}");
        }
        assert!(!may_hold_data(Path::new("lock.mdb"), 8_192));
    }

    #[test]
    fn a_change_is_data_unless_a_start_explains_it() {
        // The files `a` and `b` exist at first, and contain 0.
        for (events, expected) in [
            ("a=0", false),
            ("a=1", true),
            ("c=", true),
            ("start a=1 b=1", false),
            ("start a= a=1 start a=0 a=2", false),
            ("start c= c=1 start d=1", false),
            ("a=1 start", true),
            ("start a=1 a=2", true),
            ("start c=1 d=1", true),
            ("start a=large", true),
        ] {
            let root = tempfile::tempdir().unwrap();
            let write = |name, contents: &str| fs::write(root.path().join(name), contents).unwrap();
            ["a", "b"].into_iter().for_each(|name| write(name, "0"));
            let (mut changes, mut has_data) = (DirectoryChanges::since_now(root.path()), false);
            for event in events.split(' ') {
                match event.split_once('=') {
                    None => changes.starts += 1,
                    Some((name, "large")) => {
                        write(name, &"1".repeat(MAX_HASHED_BYTES as usize + 1));
                    }
                    Some((name, contents)) => write(name, contents),
                }
                has_data |= changes.finds_data(root.path());
            }
            assert_eq!(has_data, expected, "{events}");
        }
    }
}
