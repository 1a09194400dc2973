//! Chooses the directories and links under `/run` that stay visible in the sandbox.
//!
//! The sandbox hides `/run`, where the machine's services have their sockets. But NixOS reaches its
//! programs through `/run`, and desktops mount disks there.

use std::collections::BTreeSet;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

const RUN: &str = "/run";
/// The entries of `/run` that the sandbox creates itself.
const OWN_ENTRIES: [&str; 3] = ["hosts", "netns", "rashomon"];
/// The number of levels, and of entries in each directory, that are searched for sockets.
const SEARCH_DEPTH: usize = 3;
const SEARCH_WIDTH: usize = 64;

/// Returns the links in `/run`, and the directories that `program` may need if it gets this process's
/// environment and arguments. They are relative to `/run`, and a parent comes before its children.
pub(super) fn kept_directories(program: &Path) -> BTreeSet<PathBuf> {
    let variables = ["PATH", "HOME", "TMPDIR"].into_iter().filter_map(env::var_os);
    let mut needed: Vec<PathBuf> =
        variables.flat_map(|value| env::split_paths(&value).collect::<Vec<_>>()).collect();
    needed.extend(env::current_dir());
    needed.extend(program.parent().map(Path::to_owned));
    let mut named: Vec<PathBuf> = Vec::new();
    for argument in env::args_os().filter_map(|argument| argument.into_string().ok()) {
        // An argument may have settings, as in `--store etcd:program=PATH`.
        named.extend(argument.split(['=', ',', ':']).map(PathBuf::from));
    }
    let links = entries(Path::new(RUN)).filter(|entry| entry.path().is_symlink());
    let mut kept: BTreeSet<PathBuf> = links.map(|entry| entry.file_name().into()).collect();
    for (paths, is_needed) in [(needed, true), (named, false)] {
        // A path that leads through a link needs the link's directory, and the link's target.
        let targets: Vec<PathBuf> = paths.iter().flat_map(|path| path.canonicalize()).collect();
        let is_real = |path: &&Path| {
            path.is_dir() && path.canonicalize().is_ok_and(|resolved| resolved == *path)
        };
        let directories =
            paths.iter().chain(&targets).filter_map(|path| path.ancestors().find(is_real));
        kept.extend(directories.filter_map(|directory| widest(directory, is_needed)));
    }
    kept.retain(|path| !OWN_ENTRIES.iter().any(|own| path.starts_with(own)));
    kept
}

/// Returns the widest directory around `directory` that shows no sockets, because a project may refer
/// to its neighbours. One that `is_needed` is kept even if it has sockets itself.
fn widest(directory: &Path, is_needed: bool) -> Option<PathBuf> {
    let relative = directory.strip_prefix(RUN).ok()?;
    let mut ancestors = relative.ancestors().filter(|path| !path.as_os_str().is_empty());
    let is_safe = |path: &&Path| !has_sockets(&Path::new(RUN).join(path), SEARCH_DEPTH);
    let safe = ancestors.clone().take_while(is_safe).last();
    safe.or(ancestors.next().filter(|_| is_needed)).map(Path::to_owned)
}

fn has_sockets(directory: &Path, depth: usize) -> bool {
    entries(directory).take(SEARCH_WIDTH).any(|entry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => depth > 1 && has_sockets(&entry.path(), depth - 1),
        kind => kind.is_ok_and(|kind| kind.is_socket()),
    })
}

fn entries(directory: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}
