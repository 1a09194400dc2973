//! The saved copies of a project's files.

use std::path::{Path, PathBuf};

/// Returns the path of a file's copy in the directory `saved`. Its name there is `copy_name`, but up
/// to 0.7.0 it was the file's `own_name`.
pub(crate) fn saved_copy(saved: &Path, copy_name: &Path, own_name: &Path) -> PathBuf {
    let (current, old) = (saved.join(copy_name), saved.join(own_name));
    if old.exists() && !current.exists() { old } else { current }
}
