//! Confines a node so that it cannot modify the machine's files.
//!
//! The node gets a mount namespace in which every file system is read-only, and loses the
//! capabilities that could undo that. Safety rests on those two steps alone. The rest is for
//! compatibility: a *private* directory, which only this node sees, is mounted over each directory
//! that the node must write to. It can expose the original entries as read-only bind mounts.
//!
//! The user's own directories can be overlays instead. That suits no others: without root an overlay
//! cannot write to a directory owned by another user, and it would expose the files of a production
//! instance of the same database. Confinement protects against misconfiguration, not against a
//! malicious binary.

pub mod beside;
pub mod container;
pub mod container_files;
pub mod data_use;
pub mod mounted_copy;
pub(crate) mod mounts;
mod private_copies;
pub mod process_namespace;
pub mod process_settings;
pub mod project_overlay;
pub(crate) mod root_overlay;
mod tool_files;
pub mod user_switches;
pub(crate) mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileType};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Weak;

use rustix::process::Signal;
use rustix::thread::{
    CapabilitySet, LinkNameSpaceType, move_into_link_name_space,
    remove_capability_from_bounding_set,
};

use container::{Container, MountContents};
use mounts::error_context;
use project_overlay::Project;
use root_overlay::KeptOverlays;
use watcher::Watcher;

/// The entries of `/dev` that a node may see. All others are hidden, because a disk's device file
/// stays writable on a read-only mount.
const VISIBLE_DEVICES: [&str; 12] = [
    "fd", "full", "null", "ptmx", "pts", "random", "stderr", "stdin", "stdout", "tty", "urandom",
    "zero",
];

/// Capabilities that could bypass a read-only mount, through remounting, `/proc/PID/root`, file
/// handles or devices.
const DROPPED_CAPABILITIES: [CapabilitySet; 6] = [
    CapabilitySet::SYS_ADMIN,
    CapabilitySet::SYS_PTRACE,
    CapabilitySet::DAC_READ_SEARCH,
    CapabilitySet::MKNOD,
    CapabilitySet::SYS_RAWIO,
    CapabilitySet::SYS_MODULE,
];

/// Subdirectory of the node's data directory that backs its private writable directories. They are
/// stored there so that disk faults affect them too.
const PRIVATE_SUBDIRECTORY: &str = "private";

/// The locations that a confined node can write to. See [`Hosts::start`](super::Hosts::start).
///
/// A node can always write to its data directory, and create entries in `/run`, the temporary
/// directories and its working directory. Only the node sees those entries, and they survive its
/// restarts. `/dev/shm` is empty at each start.
#[derive(Clone, Debug)]
pub struct Confinement {
    data: PathBuf,
    scratch: PathBuf,
    working_directory: PathBuf,
    writable: Vec<PathBuf>,
    visible: Vec<PathBuf>,
    private: BTreeMap<PathBuf, PrivateDirectory>,
    /// The directories of which the node gets private copies.
    copied: BTreeSet<PathBuf>,
    /// The unpacked container image, if any, that is the node's root file system.
    root: Option<PathBuf>,
    host_name: Option<String>,
    stop_signal: Signal,
    container: Container,
    project: Option<Project>,
}

/// Settings of a private directory, which is mounted over one of the machine's directories.
#[derive(Clone, Debug, Default)]
struct PrivateDirectory {
    /// Whether the directory is stored with the node's data rather than in the scratch directory.
    is_data: bool,
    /// Whether the directory's original entries are hidden from the node, except for paths passed
    /// to [`Confinement::keep_visible`].
    is_empty: bool,
    /// Name prefixes of the entries to hide.
    hidden: Vec<OsString>,
}

impl Confinement {
    /// Confines a node to `data`. Its temporary files are stored in `scratch`. Both must be below
    /// the `/run` of a [`sandbox`](super::sandbox::sandbox), and the caller removes them.
    pub fn new(data: &Path, scratch: &Path, working_directory: &Path) -> Self {
        let working_directory = resolve_path(working_directory);
        let temporary = ["/tmp".into(), "/var/tmp".into(), std::env::temp_dir()];
        let directories = temporary.iter().chain([&working_directory]);
        Confinement {
            data: data.to_owned(),
            scratch: scratch.to_owned(),
            writable: Vec::new(),
            visible: vec![working_directory.clone()],
            private: directories
                .map(|path| (resolve_path(path), PrivateDirectory::default()))
                .collect(),
            copied: BTreeSet::new(),
            working_directory,
            root: None,
            host_name: None,
            stop_signal: Signal::TERM,
            container: Container::default(),
            project: None,
        }
    }

    /// Allows the node to write to the machine's `directory`.
    pub fn allow_writes(&mut self, directory: &Path) {
        self.writable.push(resolve_path(directory));
        self.keep_visible(directory);
    }

    /// Keeps `path` readable by the node even if an empty private directory is mounted over one of
    /// its ancestors.
    pub fn keep_visible(&mut self, path: &Path) {
        self.visible.push(resolve_path(path));
    }

    /// Returns whether a node that was confined like `earlier` finds its files in the same places.
    pub fn keeps_files_of(&self, earlier: &Confinement) -> bool {
        let places = |confinement: &Confinement| -> BTreeSet<(PathBuf, PathBuf)> {
            let mounts = confinement.container.mounts.iter().filter(|mount| !mount.is_read_only);
            mounts.map(|mount| (mount.target.clone(), mount.storage.clone())).collect()
        };
        places(self) == places(earlier)
            && self.container.are_files_on_disk == earlier.container.are_files_on_disk
    }

    /// Gives the node an empty private directory at `path`, which need not exist on the machine.
    pub fn private_directory(&mut self, path: &Path) {
        let private = self.private.entry(resolve_path(path)).or_default();
        (private.is_data, private.is_empty) = (true, true);
    }

    /// Allows the node to create the file `path`, and others in the same directory, without
    /// changing the machine's files. Existing files whose paths begin with `path`, such as numbered
    /// log segments, are hidden from the node.
    pub fn private_file(&mut self, path: &Path) {
        if let (Some(directory), Some(name)) = (path.parent(), path.file_name()) {
            let private = self.private.entry(resolve_path(directory)).or_default();
            private.is_data = true;
            private.hidden.push(name.to_owned());
        }
    }

    /// Makes `directory`, an unpacked container image, the node's root file system. The only
    /// machine directory that stays visible is the node's working directory. The node can write
    /// anywhere, and its changes survive its restarts. Needs Linux 5.11.
    pub fn root_file_system(&mut self, directory: &Path) {
        self.root = Some(resolve_path(directory));
        self.keep_visible(directory);
    }

    /// Sets the node's host name.
    pub fn host_name(&mut self, name: &str) {
        self.host_name = Some(name.to_owned());
    }

    /// Sets the signal that asks the node to shut down, instead of SIGTERM.
    pub fn stop_signal(&mut self, signal: Signal) {
        self.stop_signal = signal;
    }

    /// Returns the directory for the node's temporary files.
    pub(super) fn scratch_directory(&self) -> &Path {
        &self.scratch
    }

    /// Returns the directories of the machine to which the node may write.
    pub(super) fn writable_directories(&self) -> impl Iterator<Item = &PathBuf> {
        self.writable.iter().chain([&self.data, &self.scratch])
    }

    /// Returns the directory in which the node starts, as the node sees it.
    pub(super) fn current_directory(&self) -> &Path {
        self.container.working_directory.as_ref().unwrap_or(&self.working_directory)
    }

    /// Returns a path that the node can have only if something is mounted there, if there is one.
    pub(super) fn mounted_path(&self) -> Option<&Path> {
        let root = self.root.as_ref().map(|_| Path::new("/"));
        let mounts = self.container.mounts.iter().map(|mount| &mount.target);
        root.or(self.directories_in_data().chain(mounts).next().map(PathBuf::as_path))
    }

    /// Returns the private directories that are stored with the node's data.
    pub(super) fn directories_in_data(&self) -> impl Iterator<Item = &PathBuf> {
        let mounts = self.container.mounts.iter().filter(|it| it.storage.starts_with(&self.data));
        let private = self.private.iter().filter(|(_, private)| private.is_data);
        let project = self.project.iter().map(|project| &project.directory);
        private.map(|(path, _)| path).chain(mounts.map(|it| &it.target)).chain(project)
    }

    /// Returns the paths at which something is mounted over the container's own files, if these are
    /// stored with the node's data.
    pub(super) fn mounts_over_files_on_disk(&self) -> Option<Vec<PathBuf>> {
        let targets = self.container.mounts.iter().map(|mount| mount.target.clone());
        self.container.are_files_on_disk.then(|| targets.collect())
    }

    /// Returns where the overlay is mounted whose changes are stored with the node's data, if any.
    fn overlay_on_disk(&self) -> Option<&Path> {
        let root = self.container.are_files_on_disk.then_some(Path::new("/"));
        self.project.as_ref().map(|project| &*project.directory).or(root)
    }

    /// Returns the directories that are not meant to survive a power loss.
    pub(super) fn transient_directories(&self) -> impl Iterator<Item = PathBuf> {
        let mounts = self.container.mounts.iter();
        let temporary = mounts.filter(|it| matches!(it.contents, MountContents::Temporary));
        let run =
            self.container.working_directory.iter().flat_map(|_| root_overlay::RUNTIME_DIRECTORIES);
        temporary.map(|it| it.target.clone()).chain(run.chain(["/dev/shm"]).map(PathBuf::from))
    }

    /// Confines the calling thread, and so every process that it starts.
    fn confine_thread(&self) -> io::Result<()> {
        self.create_storage()?;
        mounts::unshare_mount_namespace()?;
        if self.container.working_directory.is_some() {
            // Docker's mask, which lets the container's other users enter the directories made here.
            rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        }
        let machine = mounts::mount_points()?;
        match &self.project {
            Some(project) if !project.protects_machine => self.mount_project(&machine)?,
            _ => self.protect_machine(&machine)?,
        }
        match &self.root {
            Some(image) => self.switch_root_to_image(image)?,
            None => self.mount_container_files(Path::new("/"))?,
        }
        if let Some(name) = &self.host_name {
            mounts::set_host_name(name)?;
            // The kernel's name for having no domain.
            mounts::set_domain_name(self.container.domain_name.as_deref().unwrap_or("(none)"))?;
        }
        // Change directory again, because the current one is now hidden under a mount.
        std::env::set_current_dir(self.current_directory())
            .map_err(error_context("enter", self.current_directory()))?;
        drop_capabilities()
    }

    /// Makes the mount points in `machine` read-only, and mounts the node's private directories.
    fn protect_machine(&self, machine: &[PathBuf]) -> io::Result<()> {
        for directory in &self.writable {
            mounts::bind_mount(directory, directory)?;
        }
        // Most of `/run` is private to the sandbox, and `/proc` must stay writable for the uid maps
        // of nested namespaces.
        let kept = super::sandbox::machine_directories_in_run();
        let is_exempt = |path: &Path| {
            let is_kept = kept.iter().any(|directory| path.starts_with(directory));
            path.starts_with("/run") && !is_kept || path.starts_with("/proc")
        };
        for mount_point in machine.iter().filter(|path| !is_exempt(path)) {
            mounts::make_read_only(mount_point)?;
        }
        self.mount_project(machine)?;
        let copies = self.mount_private_copies(machine)?;
        if self.root.is_none() {
            self.replace_run_directory(&kept)?;
        }
        let is_harmless = |name: &OsStr, _| VISIBLE_DEVICES.iter().any(|device| name == *device);
        self.mount_private_directory_over(Path::new("/dev"), &self.scratch, is_harmless)?;
        // Give `/dev/shm` its own tmpfs. MariaDB treats files on the same device as `/dev/shm` as
        // persistent memory, so the data directory must be on a different device.
        create_directory(Path::new("/dev/shm"))?;
        let is_container = self.container.working_directory.is_some();
        mounts::mount_tmpfs(Path::new("/dev/shm"), None, is_container)?;
        // The map is sorted, so a directory comes before those below it.
        for (directory, private) in &self.private {
            if !private.is_data && copies.iter().any(|copy| directory.starts_with(copy)) {
                continue;
            }
            if self.root.is_none() || !private.is_data && self.container.working_directory.is_none()
            {
                self.make_directory_private(directory, private)?;
            }
        }
        Ok(())
    }

    /// Replaces `/run` by a directory that has only this node's data and scratch directory, and the
    /// machine's directories that the sandbox has `kept`.
    fn replace_run_directory(&self, kept: &[PathBuf]) -> io::Result<()> {
        let run = self.scratch.join("run");
        for directory in [&self.scratch, &self.data].into_iter().chain(kept) {
            let relative = directory.strip_prefix("/run").map_err(|_| {
                io::Error::other(format!("{} is not below /run", directory.display()))
            })?;
            if let Ok(target) = std::fs::read_link(directory) {
                // The link exists already after a restart.
                let _ = std::os::unix::fs::symlink(target, run.join(relative));
                continue;
            }
            create_directory(directory)?;
            create_directory(&run.join(relative))?;
            // A kept directory may have disks or the private copy of a project below it.
            mounts::bind_mount_over(&run.join(relative), directory)?;
        }
        mounts::bind_mount_over(Path::new("/run"), &run)
    }

    fn make_directory_private(
        &self,
        directory: &Path,
        private: &PrivateDirectory,
    ) -> io::Result<()> {
        let is_writable = |path: &PathBuf| directory.starts_with(path);
        if self.writable.iter().chain([&self.data]).any(is_writable) {
            return Ok(());
        }
        let Some(existing) = directory.ancestors().find(|path| path.exists()) else {
            return Ok(());
        };
        if !existing.is_dir() {
            // An ancestor of the path is a regular file, not a directory. The node will report that
            // error itself.
            return Ok(());
        }
        if fs::create_dir_all(directory).is_err() {
            self.mount_private_directory_over(existing, &self.scratch, |_, _| true)?;
            create_directory(directory)?;
        }
        let leads_to_visible = |path: &Path| self.visible.iter().any(|it| it.starts_with(path));
        // If this directory contains a path that must stay visible, such as the node's binary, also
        // show its subdirectories, which may hold the binary's libraries.
        let shows_subdirectories = leads_to_visible(directory);
        let is_shown = |name: &OsStr, kind: FileType| {
            let has_prefix =
                |prefix: &OsString| name.as_encoded_bytes().starts_with(prefix.as_encoded_bytes());
            leads_to_visible(&directory.join(name))
                || !private.hidden.iter().any(has_prefix)
                    && (!private.is_empty || shows_subdirectories && !kind.is_file())
        };
        let storage = if private.is_data {
            self.data.join(PRIVATE_SUBDIRECTORY)
        } else {
            self.scratch.clone()
        };
        self.mount_private_directory_over(directory, &storage, is_shown)
    }

    /// Mounts a subdirectory of `storage` over `directory`, and bind-mounts into it the original
    /// entries that pass `is_shown`.
    fn mount_private_directory_over(
        &self,
        directory: &Path,
        storage: &Path,
        is_shown: impl Fn(&OsStr, FileType) -> bool,
    ) -> io::Result<()> {
        let cover = storage.join(backing_directory_name(directory));
        create_directory(&cover)?;
        // Add the paths that must stay visible explicitly, because the directory may have execute
        // permission but no read permission, and then cannot be listed.
        let known = self.visible.iter().filter_map(|path| path.strip_prefix(directory).ok());
        let known = known.filter_map(|path| path.iter().next()).map(OsStr::to_owned);
        let listed = fs::read_dir(directory).into_iter().flatten().flatten();
        let names: BTreeSet<OsString> =
            listed.map(|entry| entry.file_name()).chain(known).collect();
        for name in names {
            let source = directory.join(&name);
            let Ok(kind) = fs::symlink_metadata(&source).map(|it| it.file_type()) else { continue };
            // Hide sockets and pipes, because a read-only mount does not stop writes to them.
            if !kind.is_socket() && !kind.is_fifo() && is_shown(&name, kind) {
                mounts::expose_directory_entry(&source, kind, &cover.join(&name))?;
            }
        }
        mounts::bind_mount_over(directory, &cover)
    }
}

/// A node's network namespace, and the restrictions on where it can write files.
#[derive(Debug)]
pub(crate) struct ConfinedHost {
    /// The file of the network namespace.
    pub(super) network: PathBuf,
    pub(crate) confinement: Confinement,
    /// The overlays on the node's dedicated disk, if it has one.
    pub(super) overlays: Weak<KeptOverlays>,
}

impl ConfinedHost {
    /// Moves the calling thread into the host's network namespace and confines it permanently.
    /// For a container, the thread's next child must be its program, and the result must watch it.
    pub(crate) fn enter(&self) -> io::Result<Option<Watcher>> {
        let network = File::open(&self.network).map_err(error_context("open", &self.network))?;
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
        if self.has_image() {
            // As in Docker, any user may bind a low port. Some machines mount this file read-only.
            let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
        }
        self.confinement.confine_thread()?;
        if let Some(mount_point) = self.confinement.overlay_on_disk()
            && let Some(overlays) = self.overlays.upgrade()
        {
            overlays.keep(mount_point)?;
        }
        self.is_container().then(|| self.confinement.prepare_program()).transpose()
    }

    /// Whether the node runs its image's entry point.
    pub(crate) fn is_container(&self) -> bool {
        self.confinement.container.working_directory.is_some()
    }

    /// Whether the node's standard input is empty, as a container's is by default.
    pub(crate) fn has_empty_input(&self) -> bool {
        self.is_container() && !self.confinement.container.process.has_open_input
    }

    pub(crate) fn stop_grace_period(&self) -> Option<std::time::Duration> {
        self.confinement.container.process.stop_grace_period
    }

    pub(crate) fn stop_signal(&self) -> Signal {
        self.confinement.stop_signal
    }

    /// Whether the node's root file system is an image, which need not have a shell.
    pub(crate) fn has_image(&self) -> bool {
        self.confinement.root.is_some()
    }
}

fn drop_capabilities() -> io::Result<()> {
    Ok(DROPPED_CAPABILITIES.into_iter().try_for_each(remove_capability_from_bounding_set)?)
}

fn create_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path).map_err(error_context("create", path))
}

/// Returns the name of the subdirectory that backs the node's private version of `directory`. The
/// name is the same at every start of the node, and differs between directories.
fn backing_directory_name(directory: &Path) -> String {
    let mut hasher = DefaultHasher::new();
    directory.hash(&mut hasher);
    let name = directory.file_name().unwrap_or("root".as_ref()).to_string_lossy();
    format!("{name:.32}-{:08x}", hasher.finish() as u32)
}

/// Makes `path` absolute, and resolves symbolic links in the part of it that exists.
fn resolve_path(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let mut resolved = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
            continue;
        }
        resolved.push(component);
        if let Ok(canonical) = fs::canonicalize(&resolved) {
            resolved = canonical;
        }
    }
    resolved
}
