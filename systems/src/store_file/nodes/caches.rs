//! Finds the directories outside `{data}` that a node's tools write to, so that it gets its own.

use std::io;
use std::path::{Path, PathBuf};

use super::private_view;

/// The variables that move the caches of common tools out of the home directory.
const CACHE_VARIABLES: [&str; 9] = [
    "CARGO_HOME",
    "CARGO_TARGET_DIR",
    "GOCACHE",
    "GOMODCACHE",
    "GOPATH",
    "GRADLE_USER_HOME",
    "NPM_CONFIG_CACHE",
    "npm_config_cache",
    "XDG_CACHE_HOME",
];
/// The places of those caches in the home directory, which count if that cannot be copied as a whole.
const HOME_CACHES: [&str; 8] =
    [".cache", ".cargo", ".config", ".gradle", ".local", ".m2", ".npm", "go"];

/// Returns the directories of which a node gets private copies, if there are namespaces: its `project`,
/// the repository around that, the home directory and the caches.
pub(super) fn copied_directories(project: &Path) -> Vec<PathBuf> {
    let repository = project.ancestors().find(|directory| directory.join(".git").exists());
    let mut directories: Vec<PathBuf> =
        [project].into_iter().chain(repository).map(Path::to_owned).collect();
    if let Some(home) = std::env::home_dir() {
        directories.extend(HOME_CACHES.map(|cache| home.join(cache)));
        directories.push(home);
    }
    let moved = CACHE_VARIABLES.into_iter().filter_map(std::env::var_os).map(PathBuf::from);
    directories.extend(moved.filter(|directory| directory.is_absolute()));
    directories
}

/// Returns the variables that lead a node's tools to caches in its `scratch` directory, where nothing
/// can be mounted.
pub(super) fn variables(scratch: &Path) -> io::Result<[(&'static str, PathBuf); 3]> {
    let own = scratch.join("caches");
    let usual = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    // A tool may need what it has downloaded before, as a node has no network.
    let general = match usual.or_else(|| Some(std::env::home_dir()?.join(".cache"))) {
        Some(usual) if usual.is_dir() => private_view::create(&usual, &own.join("view"))?,
        _ => own.join("general"),
    };
    Ok([
        ("XDG_CACHE_HOME", general),
        ("GOCACHE", own.join("go")),
        ("npm_config_cache", own.join("npm")),
    ])
}
