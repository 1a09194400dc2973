//! Gives a confined node its own view of a directory where nothing can be mounted.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The size up to which an entry of the directory is copied, in bytes.
const ENTRY_BYTES_MAX: u64 = 2 << 20;
/// The size of all copies together.
const TOTAL_BYTES_MAX: u64 = 16 << 20;
/// The size that each file or directory counts at least, so that their number is limited too.
const BLOCK_BYTES: u64 = 4_096;
/// The large directories that nodes only read, or do not use.
const READ_ONLY_DIRECTORIES: [&str; 5] = [".git", ".venv", "node_modules", "runs", "target"];
/// The number of entries that a message names.
const NAMED_ENTRIES_MAX: usize = 3;

/// Creates a view of `directory` below `root`, unless that exists, and returns its path. The view has a
/// copy of each small entry, and a symbolic link to each other. Its ancestors have links, for paths
/// with `..`.
pub(super) fn create(directory: &Path, root: &Path) -> io::Result<PathBuf> {
    let directory = directory.canonicalize()?;
    let view_of = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
    let view = view_of(&directory);
    if view.exists() {
        return Ok(view);
    }
    fs::create_dir_all(&view)?;
    let mut room = TOTAL_BYTES_MAX;
    for ancestor in directory.ancestors() {
        // A directory may be searchable without being readable.
        for path in
            entries(ancestor).into_iter().flatten().filter(|path| !directory.starts_with(path))
        {
            let may_copy = ancestor == directory && !root.starts_with(&path);
            let size = may_copy.then(|| size_within(&path, room.min(ENTRY_BYTES_MAX))).flatten();
            room -= size.unwrap_or(0);
            match size {
                Some(_) => copy(&path, &view_of(&path))?,
                None => symlink(&path, view_of(&path))?,
            }
        }
    }
    Ok(view)
}

/// Returns the view of `directory` below `root`, if that exists.
pub(super) fn find(directory: &Path, root: &Path) -> Option<PathBuf> {
    let view = root.join(directory.canonicalize().ok()?.strip_prefix("/").ok()?);
    view.is_dir().then_some(view)
}

/// Returns a possible cause of a failed start, if a view of `directory` cannot have all its entries.
pub(crate) fn describe_large_entries(directory: &Path) -> Option<String> {
    let mut names = Vec::new();
    for path in entries(directory).ok()? {
        let name = path.file_name()?.to_string_lossy().into_owned();
        if !READ_ONLY_DIRECTORIES.contains(&&*name) && size_within(&path, ENTRY_BYTES_MAX).is_none()
        {
            names.push(name);
        }
    }
    names.truncate(NAMED_ENTRIES_MAX);
    (!names.is_empty()).then(|| {
        format!(
            "without namespaces, a node has only a read-only link to what is over {} MiB in its \
             project: {}. If that is the cause, keep its data in `{{data}}` or `$TMPDIR`, build its \
             program first, or set `confine = false`",
            ENTRY_BYTES_MAX >> 20,
            names.join(", ")
        )
    })
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(directory)?.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

/// Returns the size of `path` with all that is below it, unless that exceeds `limit`.
fn size_within(path: &Path, limit: u64) -> Option<u64> {
    let metadata = path.symlink_metadata().ok()?;
    let mut size = metadata.len().max(BLOCK_BYTES);
    if metadata.is_dir() {
        for entry in entries(path).ok()? {
            size += size_within(&entry, limit.checked_sub(size)?)?;
        }
    }
    (size <= limit).then_some(size)
}

/// Copies directories and plain files, and links the rest. A program may look for files beside its real
/// path, and another file may be unreadable or have just been removed.
fn copy(source: &Path, target: &Path) -> io::Result<()> {
    let Ok(metadata) = source.symlink_metadata() else { return Ok(()) };
    if metadata.is_dir() {
        fs::create_dir(target)?;
        let mut sources = entries(source).into_iter().flatten();
        return sources.try_for_each(|entry| {
            copy(&entry, &target.join(entry.file_name().unwrap_or_default()))
        });
    }
    let is_plain = metadata.is_file() && metadata.permissions().mode() & 0o111 == 0;
    if is_plain && fs::copy(source, target).is_ok() {
        return fs::File::open(target)?.set_modified(metadata.modified()?);
    }
    symlink(source, target)
}
