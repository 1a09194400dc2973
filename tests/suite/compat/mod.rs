//! The files that each of the [`RELEASES`] stored still open, and simulated seeds keep their histories.
//!
//! The samples and expectations in `tests/data/compat` come from those releases.

mod digests;
mod examples;
mod random_settings;
mod stored;
mod versions;

use std::ffi::OsString;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use crate::support::releases::RELEASES;
use crate::support::{CommandOutput, Need, TestDir};

/// Returns the path of `name` in the directory of pinned data.
fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compat").join(name)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| !path.is_symlink());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Returns the releases whose stored files `command` uses.
fn releases_in(command: &str) -> Vec<&'static str> {
    RELEASES.into_iter().filter(|release| command.contains(release)).collect()
}

/// Returns the path of the binary under test.
fn current_binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_rashomon"))
}

/// Returns what `command` needs from the machine.
fn needs_of(command: &str) -> &'static [Need] {
    let needs_python = [
        "/commands",
        "/own-",
        "/power-loss",
        "/store.toml",
        "/stale.toml",
        "echo.py",
        "/maelstrom-echo",
        "/without-namespaces",
    ];
    let has_nodes = !command.starts_with("rashomon check")
        && needs_python.iter().any(|name| command.contains(name));
    if has_nodes || command.contains("rashomon doctor") {
        &[Need::Sandbox, Need::Python]
    } else if command.contains("python3") {
        &[Need::Python]
    } else {
        &[]
    }
}

/// A temporary copy of the releases' stored files, in which shell commands can call `rashomon`.
struct Workspace {
    dir: TestDir,
    search_path: OsString,
}

impl Workspace {
    /// Copies the files of every release.
    fn new() -> Self {
        Self::with(current_binary(), &RELEASES, TestDir::new())
    }

    /// Copies the files of the releases that `command` names.
    fn for_command(binary: &Path, command: &str) -> Self {
        let dir = TestDir::with(needs_of(command)).expect("the test has checked its needs");
        Self::with(binary, &releases_in(command), dir)
    }

    fn with(binary: &Path, releases: &[&str], dir: TestDir) -> Self {
        for release in releases {
            dir.unpack(release);
        }
        let bin = dir.path().join("bin");
        fs::create_dir(&bin).expect("the directory is writable");
        symlink(binary, bin.join("rashomon")).expect("the directory is writable");
        let inherited = dir.search_path();
        let search_path = env::join_paths([bin].into_iter().chain(env::split_paths(&inherited)));
        Workspace { dir, search_path: search_path.expect("no directory name contains a colon") }
    }

    fn shell(&self, script: &str) -> CommandOutput {
        let mut command = Command::new("sh");
        command.args(["-c", script]).env("PATH", &self.search_path).stdin(Stdio::null());
        self.dir.spawn(&mut command).finish()
    }
}

/// Fails with all `failures` at once, so that one run shows everything that a change broke.
#[track_caller]
fn assert_no_failures(failures: &[String]) {
    assert!(failures.is_empty(), "{} failures:\n\n{}", failures.len(), failures.join("\n\n"));
}
