//! A container's files as its processes will see them: the image, with the mounts on top. Symbolic
//! links are followed inside the container, never on this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rashomon_nemesis::internal::inject::hosts::confinement::container::{
    Mount, MountContents, resolve_links,
};

/// The files of a container that need not be running.
pub(super) struct ContainerView<'a> {
    image: Option<&'a Path>,
    /// The mounts by their resolved targets.
    mounts: BTreeMap<PathBuf, Layer<'a>>,
}

struct Layer<'a> {
    mount: &'a Mount,
    /// The file or directory of this machine that has the mount's contents, if there is one.
    source: Option<PathBuf>,
}

/// Where a path of a container leads.
pub(super) struct Place<'a> {
    /// The path without links, as the container names it.
    pub(super) resolved: PathBuf,
    /// The innermost mount that contains it.
    pub(super) mount: Option<&'a Mount>,
    /// Its path on this machine, which may not exist.
    pub(super) source: Option<PathBuf>,
}

/// Joins the paths without a trailing slash, which only a directory may have.
fn below(root: &Path, path: &Path) -> PathBuf {
    root.iter().chain(path.strip_prefix("/").unwrap_or(path)).collect()
}

impl<'a> ContainerView<'a> {
    /// Returns the view of the unpacked `image` with `mounts`. A mount whose storage does not exist
    /// yet has its initial contents.
    pub(super) fn new(image: Option<&'a Path>, mounts: &'a [Mount]) -> Self {
        let mut view = ContainerView { image, mounts: BTreeMap::new() };
        let in_image = |mount: &'a Mount| (view.resolve(&mount.target), mount);
        // A directory is mounted before the paths below it, and may have links that lead to them.
        for (target, mount) in BTreeMap::from_iter(mounts.iter().map(in_image)) {
            let is_empty =
                || fs::read_dir(&mount.storage).is_ok_and(|mut all| all.next().is_none());
            let source = match &mount.contents {
                MountContents::FromImage if !mount.storage.exists() || is_empty() => {
                    image.map(|root| below(root, &target))
                }
                _ if mount.storage.exists() => Some(mount.storage.clone()),
                MountContents::CopyOf(original) => original.canonicalize().ok(),
                _ => None,
            };
            view.mounts.insert(view.resolve(&target), Layer { mount, source });
        }
        view
    }

    /// Follows the links in `path`, and returns where it leads.
    pub(super) fn locate(&self, path: &Path) -> Place<'a> {
        self.place_of(&self.resolve(path))
    }

    fn resolve(&self, path: &Path) -> PathBuf {
        resolve_links(path, &|resolved| fs::read_link(self.place_of(resolved).source?).ok())
    }

    fn place_of(&self, resolved: &Path) -> Place<'a> {
        let innermost = resolved.ancestors().find_map(|target| {
            Some((self.mounts.get(target)?, resolved.strip_prefix(target).ok()?))
        });
        let source = match innermost {
            Some((layer, rest)) => layer.source.as_ref().map(|source| below(source, rest)),
            None => self.image.map(|root| below(root, resolved)),
        };
        Place {
            resolved: resolved.to_owned(),
            mount: innermost.map(|(layer, _)| layer.mount),
            source,
        }
    }

    /// Returns the names in `directory`, including those that mounts add. A path that is not a
    /// directory has none.
    pub(super) fn names_in(&self, directory: &Place<'_>) -> io::Result<BTreeSet<OsString>> {
        let later = self.mounts.range(directory.resolved.clone()..);
        let inside = later.map_while(|(target, _)| target.strip_prefix(&directory.resolved).ok());
        let mut names =
            BTreeSet::from_iter(inside.filter_map(|rest| Some(rest.iter().next()?.to_owned())));
        if let Some(source) = directory.source.as_ref().filter(|source| source.is_dir()) {
            for entry in fs::read_dir(source)? {
                names.insert(entry?.file_name());
            }
        }
        Ok(names)
    }
}
