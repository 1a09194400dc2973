//! Chooses the directories under `/run` that stay visible in the sandbox.
//!
//! The sandbox hides `/run`, where the machine's services have their sockets. But NixOS reaches its
//! programs through `/run`, and desktops mount disks there.

use std::collections::BTreeSet;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

const RUN: &str = "/run";

/// Returns the directories that `program` may need, if it gets this process's environment and
/// arguments. They are relative to `/run`, and a parent comes before its children.
pub(super) fn kept_directories(program: &Path) -> BTreeSet<PathBuf> {
    let variables = ["PATH", "HOME", "TMPDIR"].into_iter().filter_map(env::var_os);
    let mut needed: Vec<PathBuf> =
        variables.flat_map(|value| env::split_paths(&value).collect::<Vec<_>>()).collect();
    needed.extend(env::current_dir());
    needed.extend(program.parent().map(Path::to_owned));
    // An argument may have settings, as in `--store etcd:program=PATH`.
    let arguments = env::args_os().filter_map(|argument| argument.into_string().ok());
    let mut possible: Vec<PathBuf> = Vec::new();
    arguments.for_each(|argument| possible.extend(argument.split(['=', ',', ':']).map(Into::into)));
    let entries = fs::read_dir(RUN).into_iter().flatten().flatten().map(|entry| entry.path());
    possible.extend(entries.filter(|path| path.is_symlink()));
    let mut kept = BTreeSet::new();
    for (paths, is_needed) in [(needed, true), (possible, false)] {
        let directories = paths.iter().filter_map(|path| path.ancestors().find(|it| it.is_dir()));
        for directory in directories {
            let spellings = [Some(directory.to_owned()), directory.canonicalize().ok()];
            kept.extend(spellings.iter().flatten().filter_map(|path| widest(path, is_needed)));
        }
    }
    kept
}

/// Returns the widest directory around `directory` that shows no further sockets, because a project
/// may refer to its neighbours. One that `is_needed` is kept even if it has sockets itself.
fn widest(directory: &Path, is_needed: bool) -> Option<PathBuf> {
    let has_sockets = |relative: &Path| {
        let mut entries =
            fs::read_dir(Path::new(RUN).join(relative)).into_iter().flatten().flatten();
        entries.any(|entry| entry.file_type().is_ok_and(|kind| kind.is_socket()))
    };
    let relative = directory.strip_prefix(RUN).ok()?;
    let is_safe = |path: &&Path| is_needed && *path == relative || !has_sockets(path);
    let ancestors = relative.ancestors().filter(|path| !path.as_os_str().is_empty());
    ancestors.take_while(is_safe).last().map(Path::to_owned)
}
