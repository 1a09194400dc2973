//! Reads hand-written text files (plans, scenarios, schedules, store files and campaigns), and
//! replaces files atomically.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rashomon_checker::internal::history::read::decode::read_text;

/// Returns the text of a file, decoded as by [`read_text`].
///
/// # Errors
/// When the file cannot be read, is too large, or is neither UTF-8 nor UTF-16.
pub fn read(path: &Path) -> io::Result<String> {
    read_text(File::open(path)?)
}

/// Returns whether `name` ends with `.toml`, ignoring case.
pub fn is_toml(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, extension)| extension.eq_ignore_ascii_case("toml"))
}

/// Replaces `path` by a rename, so that it is never incomplete, and no link is followed. A device or a
/// pipe, such as `/dev/stdout`, is written instead, and so is a file that is mounted singly or is in a
/// read-only directory.
///
/// # Errors
/// Fails if the file cannot be written. An earlier one is then unchanged, unless it was written in
/// place.
pub fn replace(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let earlier = fs::symlink_metadata(path).ok();
    if is_stream(path) || earlier.as_ref().is_some_and(|file| !file.is_file() && !file.is_symlink())
    {
        return fs::write(path, contents);
    }
    let earlier = earlier.filter(fs::Metadata::is_file);
    let mode = earlier.as_ref().map_or(0o666, |file| file.permissions().mode());
    match replace_by_rename(path, contents.as_ref(), mode) {
        Err(error) if earlier.is_some() && is_fixed_in_place(&error) => fs::write(path, contents),
        result => result,
    }
}

/// Returns whether `error` means that a file can be neither removed nor replaced.
pub fn is_fixed_in_place(error: &io::Error) -> bool {
    use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | ResourceBusy)
}

fn replace_by_rename(path: &Path, contents: &[u8], mode: u32) -> io::Result<()> {
    // `tempfile` would make the path absolute, which may lead through another mount or a closed directory.
    let temporary = path.with_file_name(format!(".{:016x}.tmp", rand::random::<u64>()));
    let mut file = File::options().write(true).create_new(true).mode(mode).open(&temporary)?;
    let replaced = file.write_all(contents).and_then(|()| fs::rename(&temporary, path));
    if replaced.is_err() {
        _ = fs::remove_file(&temporary);
    }
    replaced
}

/// Returns whether `path` names one of this process's open files, such as its standard output.
pub fn is_stream(path: &Path) -> bool {
    ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"]
        .iter()
        .any(|stream| path.starts_with(stream))
}
