//! Mounts an image as a writable root directory.
//!
//! The overlay has three layers: the image, what is prepared before the first start, and the node's
//! changes. The middle layer has the restored owners and the mount points, so that the top one
//! holds only what the node has done.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::container::{below, copy_tree, create_mount_point, resolve_in_root, set_owner};
use super::container_files::ContainerFiles;
use super::mounts::{self, error_context};
use super::{Confinement, backing_directory_name, create_directory};
use crate::inject::disk::volume::with_free_space;

/// Size in bytes above which a file of an image that everyone can read keeps root as its owner.
/// Changing the owner would copy the file into memory.
const MAX_CHOWNED_BYTES: u64 = 1 << 20;
/// The directories for a container's sockets, locks and process ids.
pub(super) const RUNTIME_DIRECTORIES: [&str; 2] = ["/run", "/var/run"];

/// The overlays that a container has had since its dedicated disk last lost power.
///
/// Unmounting an overlay syncs the whole disk, which would hide unsynced writes from a later power
/// loss. An open directory keeps each one mounted, but unused, after its processes have ended.
#[derive(Debug, Default)]
pub(in crate::inject::hosts) struct KeptOverlays(Mutex<Vec<File>>);

impl KeptOverlays {
    /// Keeps the overlay that the calling thread sees at `mount_point`.
    pub(super) fn keep(&self, mount_point: &Path) -> io::Result<()> {
        let root = File::open(mount_point).map_err(error_context("open", mount_point))?;
        self.0.lock().push(root);
        Ok(())
    }

    /// Lets each overlay be unmounted once no process uses it.
    pub(in crate::inject::hosts) fn release(&self) {
        self.0.lock().clear();
    }
}

fn owner_of(path: &Path) -> (u32, u32) {
    fs::symlink_metadata(path).map_or((0, 0), |metadata| (metadata.uid(), metadata.gid()))
}

impl Confinement {
    /// Mounts a writable overlay of `image` at `root`.
    pub(super) fn mount_root_overlay(&self, image: &Path, root: &Path) -> io::Result<()> {
        // The layer has copies of the image's files, so the new version of an upgrade needs its own.
        let mut hasher = DefaultHasher::new();
        image.hash(&mut hasher);
        let prepared = self.scratch.join(format!("prepared-{:016x}", hasher.finish()));
        if !prepared.exists() {
            self.prepare_layer(image, &prepared, root)?;
        }
        self.mount_changes(&prepared, image, root)?;
        self.runtime_directories(image).iter().try_for_each(|directory| {
            mounts::bind_mount(&self.runtime_storage(directory), &below(root, directory))
        })
    }

    /// Mounts the node's changes over the layers `prepared` and `image`, at `target`.
    pub(super) fn mount_changes(
        &self,
        prepared: &Path,
        image: &Path,
        target: &Path,
    ) -> io::Result<()> {
        let (mut changes, mut work) = (self.scratch.join("changes"), self.scratch.join("work"));
        if self.overlay_on_disk().is_some() {
            let files = ContainerFiles::of(&self.data);
            create_directory(&files.directory)?;
            if !files.image.is_symlink() {
                symlink(image, &files.image).map_err(error_context("create", &files.image))?;
            }
            // The work directory must be on the file system of the changes. Otherwise it stays out
            // of the data, where a simulated power loss would have to track it.
            if self.data.metadata()?.dev() != self.scratch.metadata()?.dev() {
                work = files.directory.join("work");
            }
            changes = files.changes;
        }
        if !changes.exists() {
            create_directory(&changes).and_then(|()| set_owner(&changes, owner_of(prepared)))?;
        }
        // An overlay that cannot create its own directory on a full disk stays read-only for ever.
        with_free_space(&self.data, &|| {
            create_directory(&work)?;
            mounts::mount_overlay(&[prepared, image], &changes, &work, target)
        })
    }

    /// Creates the middle layer in `prepared`, with a temporary mount at `root`.
    fn prepare_layer(&self, image: &Path, prepared: &Path, root: &Path) -> io::Result<()> {
        let work = self.scratch.join("work");
        [root, prepared, &work].into_iter().try_for_each(create_directory)?;
        mounts::mount_overlay(&[image], prepared, &work, root)?;
        self.restore_owners(root)?;
        for directory in self.runtime_directories(image) {
            let original = below(root, &directory);
            create_directory(&original)?;
            copy_tree(&original, &self.runtime_storage(&directory), &owner_of, None, &mut 0)?;
        }
        let hosts = Path::new("/etc/hosts");
        let mounts = self.container.mounts.iter().map(|mount| (&*mount.storage, &*mount.target));
        for (source, target) in mounts.chain([(hosts, hosts)]) {
            if source.is_file() {
                // Another mount may supply the directory. If not, mounting reports the error.
                let _ = create_mount_point(source, &below(root, &resolve_in_root(root, target)));
            }
        }
        mounts::unmount(root)
    }

    /// Gives the files below `root` the owners that they have in the image.
    fn restore_owners(&self, root: &Path) -> io::Result<()> {
        for (path, user, group) in &*self.container.owners {
            let path = below(root, path);
            let needs_owner = |metadata: fs::Metadata| {
                metadata.len() <= MAX_CHOWNED_BYTES || metadata.mode() & 0o004 == 0
            };
            if fs::symlink_metadata(&path).is_ok_and(needs_owner) {
                set_owner(&path, (*user, *group))?;
            }
        }
        Ok(())
    }

    /// Returns the directories of `image` that must be mounted separately to keep them off the
    /// node's disk.
    fn runtime_directories(&self, image: &Path) -> BTreeSet<PathBuf> {
        let resolved = RUNTIME_DIRECTORIES.map(|path| resolve_in_root(image, path.as_ref()));
        let is_used = |path: &PathBuf| path == Path::new("/run") || below(image, path).is_dir();
        resolved
            .into_iter()
            .filter(|path| self.container.are_files_on_disk && is_used(path))
            .collect()
    }

    fn runtime_storage(&self, directory: &Path) -> PathBuf {
        self.scratch.join(backing_directory_name(directory))
    }
}
