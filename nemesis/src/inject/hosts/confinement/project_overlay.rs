//! Gives a node a private copy of the user's project, at the project's own path.
//!
//! The copy is an overlay like a container's root. Its middle layer hides earlier runs, and its
//! changes are stored with the node's data.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::container::copy_tree;
use super::container_files::{ContainerFiles, create_whiteout};
use super::mounts::{self, error_context};
use super::{Confinement, create_directory, resolve_path};

/// The directory of which a node sees a private copy. See [`Confinement::private_project`].
#[derive(Clone, Debug)]
pub struct Project {
    /// The project's directory on this machine.
    pub directory: PathBuf,
    /// The paths that the copy lacks, relative to `directory`. None is below another.
    pub hidden: Vec<PathBuf>,
    /// Whether the rest of the machine is read-only, as for any other confined node.
    pub protects_machine: bool,
    /// Whether the commands' data directory is the copy, instead of an initially empty one.
    pub is_data_directory: bool,
}

/// The directories of an embedded database's commands, as they see them.
#[derive(Clone, Debug)]
pub struct CommandDirectories {
    /// The directory for the database's files.
    pub data: PathBuf,
    /// The directory for temporary files.
    pub temporary: PathBuf,
}

impl Confinement {
    /// Makes a private copy of `project` the node's working directory. Needs Linux 5.11.
    pub fn private_project(&mut self, project: Project) {
        let directory = resolve_path(&project.directory);
        self.private.remove(&directory);
        self.keep_visible(&directory);
        self.working_directory.clone_from(&directory);
        // Without root, a command can join only a UTS namespace that belongs to the sandbox.
        let host_name = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        self.host_name.get_or_insert_with(host_name);
        self.project = Some(Project { directory, ..project });
    }

    /// Returns the directories of the node's commands, if there is a project.
    pub fn directories_of_commands(&self) -> Option<CommandDirectories> {
        let project = self.project.as_ref()?;
        Some(if project.is_data_directory {
            CommandDirectories {
                data: project.directory.clone(),
                temporary: ContainerFiles::temporary_directory(&project.directory),
            }
        } else {
            CommandDirectories {
                data: ContainerFiles::template_directory(&self.data),
                temporary: ContainerFiles::temporary_directory(&self.data),
            }
        })
    }

    /// Creates the project's directories in the node's data, if there is a project.
    pub(super) fn create_project_storage(&self) -> io::Result<()> {
        let Some(project) = &self.project else { return Ok(()) };
        let files = ContainerFiles::of_project(&self.data);
        create_directory(&files.changes)?;
        if !project.is_data_directory {
            create_directory(&ContainerFiles::template_directory(&self.data))?;
            create_directory(&ContainerFiles::temporary_directory(&self.data))?;
        }
        if files.image.is_symlink() {
            return Ok(());
        }
        symlink(&project.directory, &files.image).map_err(error_context("create", &files.image))
    }

    /// Mounts the private copy over the project, if there is one. `machine` lists the mount points.
    pub(super) fn mount_project(&self, machine: &[PathBuf]) -> io::Result<()> {
        let Some(project) = &self.project else { return Ok(()) };
        let Project { directory, hidden, .. } = project;
        let prepared = self.scratch.join("prepared");
        if !prepared.exists() {
            create_directory(&prepared)?;
            if project.is_data_directory {
                create_directory(&ContainerFiles::temporary_directory(&prepared))?;
            }
            for path in hidden.iter().map(|path| prepared.join(path)) {
                path.parent().into_iter().try_for_each(create_directory)?;
                create_whiteout(&path).map_err(error_context("create", &path))?;
            }
        }
        let inner = machine.iter().find(|path| path.starts_with(directory) && *path != directory);
        let original = match inner {
            Some(inner) => self.copy_project(directory, inner)?,
            None => directory.clone(),
        };
        self.mount_changes(&prepared, &original, directory)?;
        // The times of access show whether the commands read their data.
        let disk = if machine.contains(&self.data) { &self.data } else { Path::new("/run") };
        mounts::record_access_times(disk).and_then(|()| mounts::record_access_times(directory))
    }

    /// Returns a copy of the project `directory`, because a layer of an overlay cannot include the
    /// mount point `inner`.
    fn copy_project(&self, directory: &Path, inner: &Path) -> io::Result<PathBuf> {
        let copy = self.scratch.join("project");
        if fs::symlink_metadata(&copy).is_ok() {
            return Ok(copy);
        }
        let is_left_out = self.container.is_left_out;
        copy_tree(directory, &copy, &|_| (0, 0), is_left_out, &mut 0).map_err(|error| {
            io::Error::other(format!(
                "the project {} must be copied, because it contains the mount point {}; run the \
                 commands from a directory without one ({error})",
                directory.display(),
                inner.display()
            ))
        })?;
        Ok(copy)
    }
}
