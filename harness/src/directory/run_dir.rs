//! A run's directory, `runs/<time>-<name>/`, and the `latest` link next to it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rashomon_checker::internal::history::loading::rotated::Rotated;

use crate::directory::store_name::split_store_name;

/// Name of the subdirectory of a run that holds node traces.
pub const TRACES: &str = "trace";

/// The subdirectory that holds the unpacked inputs of runs.
pub(crate) const WORKSPACES_DIR: &str = ".unpacked";

/// Maximum length of a store's part in the name of a directory.
const MAX_STORE_NAME_CHARS: usize = 60;

/// Formats a time as `2026-12-18T11:13:43.250Z`, the form that most logs use.
pub fn utc(time: SystemTime) -> String {
    // The format cannot represent years after 9999.
    let latest = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(253_402_300_799);
    humantime::format_rfc3339_millis(time.clamp(SystemTime::UNIX_EPOCH, latest)).to_string()
}

/// The directory of one run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

impl RunDir {
    /// Creates a new directory under `parent` and points `parent/latest` at it. Runs that start
    /// within the same second get a numeric suffix.
    ///
    /// # Errors
    /// Fails if the directory cannot be created. Failure to create the link is ignored, because
    /// some file systems do not support links.
    pub fn create(parent: &Path, name: &str, now: SystemTime) -> io::Result<Self> {
        create_output_directory(parent)?;
        // This format sorts chronologically and is valid on every file system.
        let stamp = humantime::format_rfc3339_seconds(now).to_string().replace(['-', ':'], "");
        let name = Self::file_name(name);
        for attempt in 1_u32.. {
            let suffix = if attempt == 1 { String::new() } else { format!("-{attempt}") };
            let directory = format!("{stamp}-{name}{suffix}");
            match fs::create_dir(parent.join(&directory)) {
                Ok(()) => {
                    update_latest_link(parent, &directory);
                    return Ok(RunDir { path: parent.join(directory) });
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        unreachable!("4 billion runs in one second")
    }
}

#[doc(hidden)]
impl RunDir {
    /// Returns the part of a directory's name that stands for `store`: the name that its file gives it,
    /// or else its own. It has no settings, whose values may be private.
    pub fn name_of_store(store: &str) -> String {
        let own = store.split(':').next().and_then(|path| path.rsplit('/').next());
        let name = split_store_name(store).map(|(_, name)| name).or(own).unwrap_or_default();
        Self::file_name(name).chars().take(MAX_STORE_NAME_CHARS).collect()
    }

    /// Returns a name for the directories of each of `stores`. Whatever is appended to them, they differ.
    pub fn distinct_names<'a>(stores: impl Iterator<Item = &'a str>) -> Vec<String> {
        let names: Vec<String> = stores.map(Self::name_of_store).collect();
        // Some file systems ignore case.
        let starts =
            |start: &String, name: &String| name.to_lowercase().starts_with(&start.to_lowercase());
        if names.iter().all(|start| names.iter().filter(|name| starts(start, name)).count() == 1) {
            return names;
        }
        (1..).zip(&names).map(|(number, name)| format!("{number}-{name}")).collect()
    }

    /// Points the link `latest` next to this directory at it again, if [`Self::create`] made both.
    pub fn mark_as_latest(&self) {
        let Ok(directory) = self.path.canonicalize().map(RunDir::open) else { return };
        let (parent, name) = (directory.path.parent(), directory.name());
        if let Some(parent) = parent.filter(|parent| parent.join("latest").is_symlink())
            && is_run_name(&name)
        {
            update_latest_link(parent, &name);
        }
    }

    /// Deletes this directory, and the link `latest` if it points here. Tools that search a project,
    /// such as `node --test`, fail on a dangling link.
    ///
    /// # Errors
    /// Fails if the directory cannot be deleted, or its journal still lists something to clean up.
    pub fn remove(&self) -> io::Result<()> {
        if self.leases().exists() {
            return Err(io::Error::other("it has not been cleaned up; run `rashomon heal` first"));
        }
        let latest = self.path.with_file_name("latest");
        if latest.read_link().is_ok_and(|target| target == Path::new(&self.name())) {
            let _ = fs::remove_file(latest);
        }
        fs::remove_dir_all(&self.path)
    }

    /// Sanitises `name` for use in a directory name. Store names contain colons, which Windows and
    /// some upload services reject.
    pub fn file_name(name: &str) -> String {
        name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "-")
    }

    /// Opens the directory of an earlier run.
    pub fn open(path: impl Into<PathBuf>) -> Self {
        RunDir { path: path.into() }
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the last path component, which names the run.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Returns the path of the plan file.
    pub fn plan(&self) -> PathBuf {
        self.path.join("plan.toml")
    }

    /// Returns the path of the history: the compressed file if it exists, or else the plain one.
    pub fn history(&self) -> PathBuf {
        let compressed = self.new_history(true);
        if compressed.is_file() { compressed } else { self.new_history(false) }
    }

    /// Returns the path for a new history, compressed or plain.
    pub fn new_history(&self, is_compressed: bool) -> PathBuf {
        self.path.join(if is_compressed { Rotated::FIRST } else { "history.jsonl" })
    }

    /// Returns the path of the JSON results.
    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    /// Returns the path of the optional file with the cluster's warnings and measurements
    /// ([`Remarks`](crate::results::remarks::Remarks)).
    pub(crate) fn remarks(&self) -> PathBuf {
        self.path.join("remarks.json")
    }

    /// Returns the directory of the [message log](crate::run_files::messages), which only some systems write.
    pub fn messages(&self) -> PathBuf {
        self.path.join("messages")
    }

    /// Returns the path of the system's documented anomalies ([`Caveat`](crate::judge::caveat::Caveat)).
    pub fn caveats(&self) -> PathBuf {
        self.path.join("caveats.json")
    }

    /// Returns the path of the file that lists the crash points that nodes reached
    /// ([`SeenPoint`](rashomon_nemesis::internal::language::fault::crash_point::SeenPoint)).
    pub fn crash_points(&self) -> PathBuf {
        self.path.join("crash-points.json")
    }

    /// Returns the path of the HTML report.
    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// Returns the path of the cleanup journal, which lists the machine resources that the run
    /// holds (`rashomon_nemesis::CleanupJournal`).
    pub fn leases(&self) -> PathBuf {
        self.path.join("leases.jsonl")
    }

    /// Returns the path of the statements or requests that the clients sent.
    pub fn requests(&self) -> PathBuf {
        self.path.join("requests.jsonl")
    }

    /// Returns the path of a node's trace.
    pub fn trace(&self, name: &str) -> PathBuf {
        self.path.join(TRACES).join(format!("{name}.jsonl"))
    }

    /// Returns the directory that holds a node's configuration, data and log.
    pub fn node(&self, name: &str) -> PathBuf {
        self.path.join("nodes").join(name)
    }
}

/// Returns the runs under `parent` that may need cleaning up, sorted by name.
pub fn runs_needing_cleanup(parent: &Path) -> Vec<RunDir> {
    // Also search one level deeper, because a comparison's directory contains runs.
    let candidates = subdirectories(parent)
        .into_iter()
        .flat_map(|run| [vec![run.clone()], subdirectories(&run)]);
    let runs = candidates.flatten().map(RunDir::open);
    runs.filter(|directory| directory.leases().exists()).collect()
}

/// Returns whether `path` is the directory of a run, a campaign or a hunt, or holds unpacked inputs.
/// Such a directory is never an input, and is not copied into a container.
pub fn is_output_directory(path: &Path) -> bool {
    let name = RunDir::open(path).name();
    let has = |file: &str| path.join(file).is_file();
    let is_log = |entry: fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        name.starts_with("runs") && name.ends_with(".jsonl")
    };
    let is_run = is_run_name(&name) && (has("plan.toml") || has("scenario.toml"));
    let has_log = || fs::read_dir(path).into_iter().flatten().flatten().any(is_log);
    is_run || name == WORKSPACES_DIR || has("campaign.json") && has_log()
}

/// Returns the sorted subdirectories of `parent`, excluding links such as `latest`.
fn subdirectories(parent: &Path) -> Vec<PathBuf> {
    let is_directory = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    let entries = fs::read_dir(parent).into_iter().flatten().filter_map(Result::ok);
    let mut paths: Vec<PathBuf> = entries.filter(is_directory).map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Returns whether `name` is that of a directory which [`RunDir::create`] made.
fn is_run_name(name: &str) -> bool {
    let is_stamp = |stamp: &str| stamp.bytes().all(|byte| byte.is_ascii_digit() || byte == b'T');
    !name.contains('/') && name.split_once("Z-").is_some_and(|(stamp, _)| is_stamp(stamp))
}

/// Creates the directory `path` for results, with a `.gitignore` that hides all of it from Git. An
/// existing directory is left as it is, because it may hold the user's own files.
///
/// # Errors
/// Fails if the directory cannot be created.
pub fn create_output_directory(path: &Path) -> io::Result<()> {
    match path.parent() {
        // Later commands write there by default.
        Some(parent) if parent.ends_with("runs") => create_output_directory(parent)?,
        parent => parent.into_iter().try_for_each(fs::create_dir_all)?,
    }
    match fs::create_dir(path) {
        Ok(()) => fs::write(path.join(".gitignore"), "# Created by Rashomon.\n*\n"),
        Err(_) => fs::create_dir_all(path),
    }
}

/// Points the symlink `latest` at `directory`, using a rename so that the link always exists. Does
/// nothing if `latest` is a regular file, or a link to something other than a run.
fn update_latest_link(parent: &Path, directory: &str) {
    #[cfg(unix)]
    {
        let is_run = |target: PathBuf| target.to_str().is_some_and(is_run_name);
        let latest = parent.join("latest");
        if latest.symlink_metadata().is_ok() && !latest.read_link().is_ok_and(is_run) {
            return;
        }
        let temporary = parent.join(format!(".latest-{}", std::process::id()));
        let _ = fs::remove_file(&temporary);
        if std::os::unix::fs::symlink(directory, &temporary).is_ok()
            && fs::rename(&temporary, latest).is_err()
        {
            let _ = fs::remove_file(&temporary);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_in_the_same_second_get_distinct_directories() {
        let parent = tempfile::tempdir().unwrap();
        let first = RunDir::create(parent.path(), "raft", SystemTime::UNIX_EPOCH).unwrap();
        let second = RunDir::create(parent.path(), "raft", SystemTime::UNIX_EPOCH).unwrap();
        assert!(first.path().ends_with("19700101T000000Z-raft"));
        assert_ne!(first.path(), second.path());
        let latest = || fs::canonicalize(parent.path().join("latest")).unwrap();
        assert_eq!(latest(), fs::canonicalize(second.path()).unwrap());
        let options = "eventual:r=2,w=2";
        let third = RunDir::create(parent.path(), options, SystemTime::UNIX_EPOCH).unwrap();
        assert!(third.path().ends_with("19700101T000000Z-eventual-r-2-w-2"));
        assert_eq!(latest(), fs::canonicalize(third.path()).unwrap());
        fs::create_dir(parent.path().join("mine")).unwrap();
        for resumed in [first.path(), &parent.path().join("mine")] {
            RunDir::open(resumed).mark_as_latest();
            assert_eq!(latest(), fs::canonicalize(first.path()).unwrap());
        }
    }
}
