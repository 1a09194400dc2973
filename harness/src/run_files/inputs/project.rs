//! Identifies the version of a project, of which a run saves only a few files.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_checker::internal::common::sort;
use serde::{Deserialize, Serialize};

use super::checksum::{sha256, short_checksum};
use crate::directory::run_dir::is_output_directory;
use crate::text::text_file;

/// Maximum number of files and directories that are listed. Those nearest the top come first.
const MAX_ENTRIES: usize = 10_000;
/// Maximum size of a source file, in bytes.
const MAX_SOURCE_BYTES: u64 = 1 << 20;

/// The extensions of scripts and other source code.
const SOURCE_EXTENSIONS: [&str; 35] = [
    "awk", "bash", "c", "cc", "cjs", "clj", "cpp", "cs", "erl", "ex", "exs", "go", "h", "hpp",
    "hs", "java", "js", "jsx", "kt", "lua", "mjs", "ml", "mts", "php", "pl", "proto", "py", "rb",
    "rs", "scala", "sh", "tcl", "ts", "tsx", "zig",
];
/// The extensions of the settings and lists of packages that count as source.
const SETTINGS_EXTENSIONS: [&str; 13] = [
    "cfg",
    "cnf",
    "conf",
    "hcl",
    "ini",
    "json",
    "lock",
    "mod",
    "properties",
    "sql",
    "toml",
    "yaml",
    "yml",
];
/// The keys that mark a TOML file as a store file, a campaign, a plan or a list of known issues. A
/// server's configuration may have tables of these names.
const OWN_KEYS: [&str; 8] =
    ["client", "commands", "compose", "image", "issue", "roles", "start", "store"];
/// The directories of installed packages and of build results.
const GENERATED_DIRECTORIES: [&str; 5] =
    ["__pycache__", "node_modules", "site-packages", "target", "venv"];
/// The endings of environment files that only show which variables there are.
const EXAMPLE_ENDINGS: [&str; 3] = ["example", "sample", "template"];

/// The Git commit that a project has checked out.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Commit {
    pub(super) id: String,
    /// The top directory of the working tree.
    pub(super) repository: PathBuf,
}

impl Commit {
    /// Returns `None` if `project` is in no repository, or Git is not installed.
    pub(super) fn of(project: &Path) -> Option<Self> {
        let mut git = Command::new("git");
        git.args(["rev-parse", "--show-toplevel", "HEAD"]).current_dir(project);
        let output = git.output().ok().filter(|output| output.status.success())?;
        let (repository, id) =
            std::str::from_utf8(&output.stdout).ok()?.trim_end().rsplit_once('\n')?;
        let repository = Some(PathBuf::from(repository)).filter(|top| project.starts_with(top))?;
        Some(Commit { id: id.to_owned(), repository })
    }
}

/// The files of a project that its programs may read without a command naming them.
#[derive(Debug, Default)]
pub(super) struct ProjectFiles {
    directory: PathBuf,
    pub(super) sources: Vec<PathBuf>,
    /// The files such as `.env`, which set variables.
    pub(super) environment_files: Vec<PathBuf>,
    /// Whether the project has more entries than were listed.
    pub(super) is_cut_short: bool,
}

impl ProjectFiles {
    pub(super) fn of(directory: &Path) -> Self {
        let mut files = ProjectFiles { directory: directory.to_owned(), ..ProjectFiles::default() };
        // Tools look for this file in the directories above too.
        let above = directory.ancestors().skip(1).map(|parent| parent.join(".env"));
        files.environment_files.extend(above.filter(|file| file.is_file()));
        let (mut pending, mut room) = (VecDeque::from([directory.to_owned()]), MAX_ENTRIES);
        while let Some(parent) = pending.pop_front() {
            let mut entries: Vec<_> =
                fs::read_dir(parent).into_iter().flatten().flatten().take(room).collect();
            sort::by(&mut entries, fs::DirEntry::file_name);
            room -= entries.len();
            for entry in entries {
                let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    let is_generated =
                        name.starts_with('.') || GENERATED_DIRECTORIES.contains(&&*name);
                    pending.extend((!is_generated && !is_output_directory(&path)).then_some(path));
                } else if is_environment_file(&name) {
                    files.environment_files.push(path);
                } else if !name.starts_with('.') && is_source(&path) {
                    files.sources.push(path);
                }
            }
        }
        ProjectFiles { is_cut_short: room == 0, ..files }
    }

    /// Returns one checksum for the names and contents of all source files, if there are any.
    pub(super) fn checksum(&self) -> Option<String> {
        let mut listing = Vec::new();
        for path in &self.sources {
            listing.extend(path.strip_prefix(&self.directory).ok()?.as_os_str().as_bytes());
            listing.extend(sha256(path).unwrap_or_default().as_bytes());
        }
        (!listing.is_empty()).then(|| short_checksum(&listing))
    }
}

/// Returns whether `path` has the extension of a script or of other source code.
pub(crate) fn has_source_extension(path: &Path) -> bool {
    has_extension(path, &SOURCE_EXTENSIONS)
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .and_then(OsStr::to_str)
        .is_some_and(|extension| extensions.contains(&extension))
}

fn is_source(path: &Path) -> bool {
    (has_source_extension(path) || has_extension(path, &SETTINGS_EXTENSIONS))
        && fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() <= MAX_SOURCE_BYTES)
        && !is_for_rashomon(path)
}

/// Returns whether `path` is a file that Rashomon reads or has written. Users edit and save those between
/// the runs of one store. A file to which this command's output goes is still empty.
fn is_for_rashomon(path: &Path) -> bool {
    let text = || text_file::read(path).unwrap_or_default();
    if has_extension(path, &["toml"]) {
        let table = text().parse::<toml::Table>().unwrap_or_default();
        let has_own_key = |key: &&str| table.get(*key).is_some_and(|value| !value.is_table());
        let has_request = table.get("read").is_some_and(|read| read.get("request").is_some());
        return table.is_empty() || OWN_KEYS.iter().any(has_own_key) || has_request;
    }
    has_extension(path, &["json"]) && {
        let text = text();
        text.is_empty() || text.contains("\"verdict\"")
    }
}

fn is_environment_file(name: &str) -> bool {
    (name.starts_with(".env") || name.ends_with(".env"))
        && !EXAMPLE_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_servers_configuration_is_source_and_our_own_files_are_not() {
        let project = tempfile::tempdir().unwrap();
        let path = project.path().join("file.toml");
        for (text, is_counted) in [
            ("[store]\nsync = false", true),
            ("[client]\nport = 1\n[read]\nmode = 'local'", true),
            ("store = 'store.toml'", false),
            ("nodes = ['a:1']\nread.request = 'GET /{key}'", false),
            ("[[issue]]\nname = 'a'", false),
        ] {
            fs::write(&path, text).unwrap();
            assert_eq!(is_source(&path), is_counted, "{text}");
        }
    }
}
