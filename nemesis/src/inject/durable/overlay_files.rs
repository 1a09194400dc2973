//! Finds the stored file behind a file that a container has opened in its overlay.
//!
//! The overlay gives its files other device numbers, and a copy of an image's file may keep the
//! original's inode number. The model tracks the stored files, which outlive the container's mounts.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Mode, OFlags};

use super::DurableCopy;
use super::tracked_files::{FileId, proc_fd_path};
use crate::inject::durable::durable_file::DurableFile;

fn open_path(path: &Path) -> Option<File> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty()).ok().map(File::from)
}

impl DurableCopy {
    /// Whether `file` is in the overlay of a container or project whose files are on the node's disk.
    pub(crate) fn is_in_overlay(&self, file: &File) -> bool {
        let is_overlay = |status: rustix::fs::StatFs| status.f_type == libc::OVERLAYFS_SUPER_MAGIC;
        // Outside a project, the machine's own files may be in an overlay.
        let is_inside = |path: std::path::PathBuf| path.starts_with(&self.container.mount_point);
        rustix::fs::fstatfs(file).is_ok_and(is_overlay)
            && self.container.changes.is_dir()
            && (!self.container.is_project()
                || fs::read_link(proc_fd_path(file)).is_ok_and(is_inside))
    }

    /// Returns the stored file behind the regular `file` of the overlay, and tracks it, so that its
    /// present contents are durable if it is new to the model. Returns `None` for a file that only
    /// the image has, and for one that has never had a name.
    pub(crate) fn track_stored_file(&mut self, file: &File) -> Option<File> {
        let path = || fs::read_link(proc_fd_path(file)).ok();
        let by_name = path().and_then(|before| {
            let stored = self.container.stored_path(&before);
            let is_file = stored.symlink_metadata().ok()?.is_file();
            // Another thread may be renaming the file.
            open_path(&stored).filter(|_| is_file && path() == Some(before))
        });
        let stored = by_name.or_else(|| {
            let device = self.container.changes.metadata().ok()?.dev();
            let id = FileId { device, inode: file.metadata().ok()?.ino() };
            open_path(&self.files.get(id)?.handle_path())
        })?;
        self.find_tracked_file(&proc_fd_path(&stored)).ok()??;
        Some(stored)
    }

    /// Makes the overlay, which is mounted at `root`, copy the image's regular `file`. Call this
    /// before the file is truncated, so that the image's contents are its durable state.
    pub(crate) fn copy_up(&self, root: &Path, file: &File) {
        let Ok(path) = fs::read_link(proc_fd_path(file)) else { return };
        if !self.container.stored_path(&path).exists() {
            let inside = root.join(path.strip_prefix("/").unwrap_or(&path));
            // If the file cannot be opened for writing, neither can the node truncate it.
            let _ = File::options().write(true).open(inside);
        }
    }

    /// Returns the inode number of the stored file that the container sees at `path`.
    pub(crate) fn stored_inode(&self, path: &Path) -> Option<u64> {
        self.container.stored_path(path).symlink_metadata().ok().map(|metadata| metadata.ino())
    }

    /// Records a successful sync of the overlay's `file`, for which no stored file was found.
    pub(crate) fn on_sync_in_overlay(&mut self, file: &File) {
        self.commit_journal();
        // A file with a name cannot be identified, so treat every file as synced.
        if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.nlink() > 0) {
            self.files.iter_mut().for_each(DurableFile::sync);
        }
    }
}
