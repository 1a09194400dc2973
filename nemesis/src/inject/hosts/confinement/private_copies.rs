//! Gives a node private copies of directories such as its project and its caches, at their own paths.
//!
//! Each copy is an overlay whose changes are in the node's scratch directory. So they survive the
//! node's restarts, and are gone in the next run.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use super::mounts::{self, error_context};
use super::{Confinement, backing_directory_name, create_directory, resolve_path};

impl Confinement {
    /// Lets the node change a private copy of `directory`. Without namespaces, before Linux 5.11, or if
    /// something is mounted below it, the directory stays read-only.
    pub fn private_copy(&mut self, directory: &Path) {
        self.copied.insert(resolve_path(directory));
    }

    /// Returns the directory that has the node's changes to `directory`, if it has made any.
    pub fn changes_to(&self, directory: &Path) -> Option<PathBuf> {
        let directory = resolve_path(directory);
        let below = |copied: &PathBuf| {
            Some(
                self.storage_of_copy(copied)
                    .join("changes")
                    .join(directory.strip_prefix(copied).ok()?),
            )
        };
        self.copied.iter().filter_map(below).find(|changes| changes.is_dir())
    }

    fn storage_of_copy(&self, directory: &Path) -> PathBuf {
        self.scratch.join("copies").join(backing_directory_name(directory))
    }

    /// Mounts the private copies, and returns the directories for which that was possible. `machine`
    /// lists the mount points.
    pub(super) fn mount_private_copies(&self, machine: &[PathBuf]) -> io::Result<Vec<&Path>> {
        let project = self.project.as_ref().map(|project| &project.directory);
        let mut mounted: Vec<&Path> = Vec::new();
        // The set is sorted, so a directory comes before those below it.
        for directory in self.copied.iter().filter(|directory| directory.is_dir()) {
            let mut covered = mounted.iter().copied().chain(project.map(PathBuf::as_path));
            let is_below = |path: &&PathBuf| path.starts_with(directory) && *path != directory;
            if covered.any(|above| directory.starts_with(above))
                || machine.iter().any(|path| is_below(&path))
            {
                continue;
            }
            // The overlay hides the node's own mounts below it, so they are mounted again.
            let own = self.writable.iter().chain(project).filter(is_below);
            let own =
                own.map(|path| Ok((path, File::open(path).map_err(error_context("open", path))?)));
            let own: Vec<(&PathBuf, File)> = own.collect::<io::Result<_>>()?;
            let storage = self.storage_of_copy(directory);
            let (changes, work) = (storage.join("changes"), storage.join("work"));
            create_directory(&changes).and_then(|()| create_directory(&work))?;
            if mounts::mount_overlay(&[directory], &changes, &work, directory).is_ok() {
                for (path, opened) in own {
                    let hidden = format!("/proc/thread-self/fd/{}", opened.as_raw_fd());
                    mounts::bind_mount(Path::new(&hidden), path)?;
                }
                mounted.push(directory);
            }
        }
        Ok(mounted)
    }
}
