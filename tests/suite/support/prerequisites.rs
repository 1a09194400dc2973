//! Finds what tests need from this machine, and reports what is missing.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use super::CommandOutput;

/// The path of the real Python interpreter. `python3` on the `PATH` may be a wrapper, such as
/// pyenv's, that takes many times longer to start.
static PYTHON: LazyLock<Option<String>> = LazyLock::new(|| {
    let script = "import sys; print(sys.executable)";
    let output = Command::new("python3").args(["-c", script]).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
});

/// Returns the path of the real Python interpreter, or reports that there is none.
pub(crate) fn python() -> Option<String> {
    if PYTHON.is_none() {
        rashomon_prerequisite::missing("python3 is not installed");
    }
    PYTHON.clone()
}

/// Returns a `PATH` on which `python3` is the real interpreter.
pub(crate) fn search_path() -> OsString {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let mut directories: Vec<PathBuf> = env::split_paths(&inherited).collect();
    if let Some(directory) = PYTHON.as_deref().and_then(|python| Path::new(python).parent())
        && !directories.iter().any(|listed| listed == directory)
    {
        directories.insert(0, directory.to_owned());
    }
    env::join_paths(directories).expect("no directory name contains a colon")
}

/// Returns `true`, and reports the skip, if `run` failed because this machine cannot create network
/// namespaces.
pub(crate) fn lacks_network_namespaces(run: &CommandOutput) -> bool {
    let missing = ["not installed", "no sandbox", "not permitted", "unshare"];
    let lacks = run.code() == Some(4) && missing.iter().any(|word| run.stderr.contains(word));
    if lacks {
        rashomon_prerequisite::missing(run.stderr.trim());
    }
    lacks
}
