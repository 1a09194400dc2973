//! Reads hand-written text files (plans, scenarios, schedules, store files and campaigns), and
//! replaces files atomically.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use rashomon_checker::history::read_text;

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

/// Replaces `path` atomically by a rename, without following links. Concurrent writers must pass
/// different values for `writer`, which becomes part of the temporary file's name.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn replace(path: &Path, writer: &str, contents: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension(format!("{writer}.tmp"));
    // A killed writer may have left the temporary file behind.
    let _ = fs::remove_file(&temporary);
    File::create_new(&temporary)?.write_all(contents)?;
    fs::rename(&temporary, path)
}
