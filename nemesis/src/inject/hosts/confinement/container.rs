//! Gives a confined node a container's file system: an image as its root, volumes, and private
//! copies of the user's files.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use super::mounted_copy;
use super::mounts::{self, error_context};
use super::process_settings::{ProcessSettings, has_user_ids};
use super::root_overlay::RUNTIME_DIRECTORIES;
use super::{Confinement, PRIVATE_SUBDIRECTORY, backing_directory_name, create_directory};

/// Maximum size of the files that one mount copies, in bytes. The copies are kept in memory.
const MAX_COPIED_BYTES: u64 = 1 << 30;
/// Maximum number of symbolic links in one path, as in Linux.
const MAX_LINKS: usize = 40;

/// The settings of a node that runs like a container. See [`Confinement::container`].
#[derive(Clone, Debug, Default)]
pub struct Container {
    /// The working directory inside the image. If it is set, the node sees neither a directory nor
    /// an environment variable of this machine.
    pub working_directory: Option<PathBuf>,
    /// The files of the image that root does not own, with their user and group.
    pub owners: Arc<[(PathBuf, u32, u32)]>,
    /// The user and group that own the node's new directories and copied files.
    pub owner: (u32, u32),
    /// The files and directories that are mounted into the node.
    pub mounts: Vec<Mount>,
    /// Selects the directories that the copy of a mounted directory leaves out.
    pub is_left_out: Option<fn(&Path) -> bool>,
    /// The environment, user and limits of its process.
    pub process: ProcessSettings,
    /// Whether the files that the node writes outside its mounts are stored in its data directory,
    /// where disk faults affect them.
    pub are_files_on_disk: bool,
    /// Whether the node can write only to its mounts.
    pub is_read_only: bool,
    /// The kernel's domain name, which plays no part in resolving names.
    pub domain_name: Option<String>,
}

/// A file or directory that is mounted into a node.
#[derive(Clone, Debug)]
pub struct Mount {
    /// The path at which the node sees it.
    pub target: PathBuf,
    /// The path below the sandbox's `/run` at which it is stored. It is created if it is missing at
    /// a start of the node.
    pub storage: PathBuf,
    /// What the mount holds when the node first starts.
    pub contents: MountContents,
    /// Whether the node may only read it.
    pub is_read_only: bool,
    /// Its permissions, owner and size.
    pub attributes: MountAttributes,
}

/// The properties of a [`Mount`] that replace those of its contents.
#[derive(Clone, Copy, Debug, Default)]
pub struct MountAttributes {
    /// The permission bits.
    pub mode: Option<u32>,
    /// The user ID and the group ID.
    pub owner: Option<(u32, u32)>,
    /// The capacity in bytes, for [`MountContents::Temporary`].
    pub size: Option<u64>,
    /// Whether no file can be executed, for [`MountContents::Temporary`].
    pub forbids_programs: bool,
}

impl MountAttributes {
    fn set_owner_and_mode(&self, path: &Path) -> io::Result<()> {
        self.owner.into_iter().try_for_each(|owner| set_owner(path, owner))?;
        let Some(mode) = self.mode else { return Ok(()) };
        fs::set_permissions(path, Permissions::from_mode(mode))
            .map_err(error_context("change the mode of", path))
    }
}

/// The initial contents of a [`Mount`].
#[derive(Clone, Debug)]
pub enum MountContents {
    /// A copy of the image's directory at the target, as in a Docker volume.
    FromImage,
    /// A copy of this machine's file or directory. A missing one gives an empty directory.
    CopyOf(PathBuf),
    /// A file with this text.
    Text(String),
    /// A directory that is empty at each start, and has no storage.
    Temporary,
}

/// Resolves `path` as a process whose root directory is `root` would, and returns the result as that
/// process would name it. Symbolic links cannot lead outside `root`.
pub fn resolve_in_root(root: &Path, path: &Path) -> PathBuf {
    resolve_links(path, &|resolved| fs::read_link(below(root, resolved)).ok())
}

/// Resolves `path` in a file system whose symbolic links `read_link` reads.
pub fn resolve_links(path: &Path, read_link: &dyn Fn(&Path) -> Option<PathBuf>) -> PathBuf {
    let (mut resolved, mut rest, mut links) = (PathBuf::from("/"), path.to_owned(), 0);
    loop {
        let mut components = rest.components();
        match components.next() {
            None => return resolved,
            Some(Component::ParentDir) => drop(resolved.pop()),
            Some(component) => resolved.push(component),
        }
        rest = components.as_path().to_owned();
        if let Some(link) = read_link(&resolved) {
            resolved.pop();
            links += 1;
            // A loop of links resolves to the directory that contains it.
            rest = if links > MAX_LINKS { PathBuf::new() } else { link.join(rest) };
        }
    }
}

pub(super) fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

pub(super) fn set_owner(path: &Path, (user, group): (u32, u32)) -> io::Result<()> {
    if !has_user_ids(user.max(group)) {
        return Ok(());
    }
    lchown(path, Some(user), Some(group)).map_err(error_context("change the owner of", path))
}

/// Copies the regular files, directories and symbolic links at `from`. `owner` gives the owner of
/// each copy, from the original's path. `is_left_out` selects the subdirectories to skip.
pub(super) fn copy_tree(
    from: &Path,
    to: &Path,
    owner: &dyn Fn(&Path) -> (u32, u32),
    is_left_out: Option<fn(&Path) -> bool>,
    copied_bytes: &mut u64,
) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from).map_err(error_context("read", from))?;
    *copied_bytes += metadata.len();
    if *copied_bytes > MAX_COPIED_BYTES {
        let error = io::Error::other("a mount may hold at most 1 GiB; mount an empty directory");
        return Err(error_context("copy", from)(error));
    }
    if metadata.is_dir() {
        create_directory(to)?;
        mounted_copy::record(from, to)?;
        for entry in fs::read_dir(from).map_err(error_context("read", from))? {
            let entry = entry?;
            let (path, is_directory) = (entry.path(), entry.file_type()?.is_dir());
            if !(is_directory && is_left_out.is_some_and(|is_left_out| is_left_out(&path))) {
                copy_tree(&path, &to.join(entry.file_name()), owner, is_left_out, copied_bytes)?;
            }
        }
        fs::set_permissions(to, metadata.permissions())?;
    } else if metadata.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if metadata.is_file() {
        fs::copy(from, to).map_err(error_context("copy", from))?;
        mounted_copy::record(from, to).map_err(error_context("read", to))?;
    } else {
        return Ok(());
    }
    set_owner(to, owner(from))
}

/// Creates `target` as a file or a directory, like `source`, if it is missing.
pub(super) fn create_mount_point(source: &Path, target: &Path) -> io::Result<()> {
    create_directory(if source.is_dir() { target } else { target.parent().unwrap_or(target) })?;
    if !target.exists() {
        File::create_new(target).map_err(error_context("create", target))?;
    }
    Ok(())
}

fn mount_at(source: &Path, target: &Path) -> io::Result<()> {
    create_mount_point(source, target).and_then(|()| mounts::bind_mount(source, target))
}

impl Confinement {
    /// Returns the path at which a mount for `target` is stored so that disk faults affect it.
    pub fn storage_in_data(data: &Path, target: &Path) -> PathBuf {
        data.join(PRIVATE_SUBDIRECTORY).join(backing_directory_name(target))
    }

    /// Applies the settings of a container. Call this after [`Self::root_file_system`], without
    /// which only the mounts apply.
    pub fn container(&mut self, mut container: Container) {
        for mount in &mut container.mounts {
            mount.target =
                resolve_in_root(self.root.as_deref().unwrap_or("/".as_ref()), &mount.target);
            if let (None, Some(parent), Some(name)) =
                (&self.root, mount.target.parent(), mount.target.file_name())
                && !mount.target.exists()
            {
                self.private.entry(parent.to_owned()).or_default().hidden.push(name.to_owned());
            }
        }
        // A directory must be mounted before the paths below it.
        container.mounts.sort_by(|one, other| one.target.cmp(&other.target));
        self.container = container;
    }

    /// Creates the storage of each mount that has none yet.
    ///
    /// # Errors
    /// Fails if the initial contents cannot be copied.
    pub fn create_storage(&self) -> io::Result<()> {
        self.create_project_storage()?;
        let Container { mounts, owners, owner, is_left_out, .. } = &self.container;
        for Mount { target, storage, contents, attributes, .. } in mounts {
            storage.parent().into_iter().try_for_each(create_directory)?;
            let in_image = self.root.as_ref().map(|root| (root, below(root, target)));
            // A setup service may have created the volume. Keep what it has written, and its owner.
            let is_untouched = fs::read_dir(storage).is_ok_and(|mut it| it.next().is_none())
                && storage.metadata().is_ok_and(|it| it.uid() == 0);
            let can_fill = matches!(contents, MountContents::FromImage)
                && in_image.as_ref().is_some_and(|it| it.1.is_dir());
            if storage.exists() && !(is_untouched && can_fill) {
                continue;
            }
            match (contents, in_image) {
                (MountContents::Temporary, _) => continue,
                (MountContents::Text(text), _) => {
                    fs::write(storage, text).map_err(error_context("create", storage))?;
                    fs::set_permissions(storage, Permissions::from_mode(0o644))?;
                }
                (MountContents::CopyOf(path), _) if path.exists() => {
                    copy_tree(&path.canonicalize()?, storage, &|_| *owner, *is_left_out, &mut 0)?;
                }
                (MountContents::FromImage, Some((root, path))) if path.is_dir() => {
                    let owners = owners.iter().filter(|it| it.0.starts_with(target));
                    let owners =
                        BTreeMap::from_iter(owners.map(|it| (below(root, &it.0), (it.1, it.2))));
                    let owner_of = |path: &Path| *owners.get(path).unwrap_or(owner);
                    copy_tree(&path, storage, &owner_of, None, &mut 0)?;
                }
                _ => create_directory(storage).and_then(|()| set_owner(storage, *owner))?,
            }
            attributes.set_owner_and_mode(storage)?;
        }
        Ok(())
    }

    /// Mounts the container's files and directories below `root`.
    pub(super) fn mount_container_files(&self, root: &Path) -> io::Result<()> {
        for mount in &self.container.mounts {
            // Resolve the path again, because an earlier mount may contain a symbolic link.
            let target = below(root, &resolve_in_root(root, &mount.target));
            if let MountContents::Temporary = mount.contents {
                let MountAttributes { size, forbids_programs, .. } = mount.attributes;
                create_directory(&target)?;
                mounts::mount_tmpfs(&target, size, forbids_programs)?;
                mount.attributes.set_owner_and_mode(&target)?;
            } else {
                mount_at(&mount.storage, &target)?;
            }
        }
        let mut read_only = self.container.mounts.iter().filter(|it| it.is_read_only);
        read_only.try_for_each(|it| {
            mounts::make_read_only(&below(root, &resolve_in_root(root, &it.target)))
        })
    }

    /// Replaces `/` with a writable overlay of `image`, plus the mounts that a container normally
    /// gets from its host.
    pub(super) fn switch_root_to_image(&self, image: &Path) -> io::Result<()> {
        let root = self.scratch.join("root");
        self.mount_root_overlay(image, &root)?;
        let inside = |path: &Path| below(&root, &resolve_in_root(&root, path));
        let shared = ["/dev", "/proc", "/sys"].map(Path::new).into_iter();
        let own = Some(&*self.working_directory)
            .filter(|it| it.parent().is_some() && self.container.working_directory.is_none());
        for directory in shared.chain(own) {
            create_directory(&inside(directory))?;
            mounts::bind_mount_over(&inside(directory), directory)?;
        }
        for (directory, _) in self.private.iter().filter(|(_, it)| it.is_data) {
            let storage = Self::storage_in_data(&self.data, directory);
            create_directory(&storage).and_then(|()| mount_at(&storage, &inside(directory)))?;
        }
        let hosts = Path::new("/etc/hosts");
        if hosts.is_file() {
            mount_at(hosts, &inside(hosts))?;
        }
        self.mount_container_files(&root)?;
        for directory in [&self.data, &self.scratch] {
            create_directory(directory).and_then(|()| mount_at(directory, &inside(directory)))?;
        }
        set_owner(&self.data, self.container.owner)?;
        self.container.working_directory.iter().try_for_each(|it| create_directory(&inside(it)))?;
        if self.container.is_read_only {
            let mounts = &self.container.mounts;
            let runtime = RUNTIME_DIRECTORIES.map(|path| resolve_in_root(&root, path.as_ref()));
            // These are separate mounts, but belong to the container's own files.
            for path in
                runtime.iter().filter(|path| mounts.iter().all(|mount| mount.target != **path))
            {
                mounts::make_read_only(&below(&root, path))?;
            }
            mounts::make_read_only(&root)?;
        }
        mounts::bind_mount_over(Path::new("/"), &root)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symbolic_links_never_lead_out_of_the_root() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("var")).unwrap();
        for (link, target) in [
            ("var/run", "/run"),
            ("var/up", "../../../etc"),
            ("var/near", "run/db"),
            ("loop", "loop"),
        ] {
            symlink(target, root.path().join(link)).unwrap();
        }
        for (path, expected) in [
            ("/var/run/db", "/run/db"),
            ("/var/up/passwd", "/etc/passwd"),
            ("/var/near/../x", "/run/x"),
            ("/../../var/./new", "/var/new"),
            ("/loop/x", "/"),
        ] {
            assert_eq!(resolve_in_root(root.path(), path.as_ref()), Path::new(expected), "{path}");
        }
    }
}
