//! The files that each release wrote, which `tests/data/compat/stored/` has as archives.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::TestDir;

/// The commit of each release, oldest first.
pub(crate) const RELEASES: [&str; 8] =
    ["92e839f", "41b64f6", "d8b315d", "eff7e0c", "7ba2a00", "2f61e7c", "2538cb6", "2a8316a"];

impl TestDir {
    /// Unpacks the files of the release with which `path` begins, and returns the full `path`.
    pub(crate) fn unpack(&self, path: &str) -> PathBuf {
        let release = path.split('/').next().unwrap_or_default();
        if !self.path().join(release).exists() {
            let archives = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compat/stored");
            let mut tar = Command::new("tar");
            tar.arg("-xzof")
                .arg(archives.join(format!("{release}.tar.gz")))
                .current_dir(self.path());
            assert!(tar.status().expect("tar is installed").success(), "cannot unpack {release}");
        }
        self.path().join(path)
    }
}
