//! The files that are secret by their role, such as Compose secrets and environment files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use parking_lot::RwLock;

use super::secret::MIN_BYTES;

/// Size in bytes up to which a copy of a secret file is recognised by its contents.
const MAX_COMPARED_BYTES: u64 = 1 << 20;

static FILES: RwLock<SecretFiles> =
    RwLock::new(SecretFiles { paths: BTreeSet::new(), contents: BTreeSet::new() });

struct SecretFiles {
    /// Canonical paths of files and directories.
    paths: BTreeSet<PathBuf>,
    contents: BTreeSet<Vec<u8>>,
}

/// Keeps the file or directory at `path`, and identical files, out of all runs.
pub fn register_file(path: &Path) {
    let mut files = FILES.write();
    files.paths.extend(path.canonicalize());
    files.contents.extend(comparable_contents(path));
}

/// Whether `path` is a registered file, is in a registered directory, or is a copy of such a file.
pub(crate) fn is_secret_file(path: &Path) -> bool {
    let files = FILES.read();
    let is_registered = |path: PathBuf| path.ancestors().any(|above| files.paths.contains(above));
    !files.paths.is_empty()
        && (path.canonicalize().is_ok_and(is_registered)
            || comparable_contents(path).is_some_and(|bytes| files.contents.contains(&bytes)))
}

fn comparable_contents(path: &Path) -> Option<Vec<u8>> {
    let size = fs::metadata(path).ok().filter(fs::Metadata::is_file)?.len();
    (MIN_BYTES as u64..=MAX_COMPARED_BYTES).contains(&size).then(|| fs::read(path).ok())?
}
