//! A run's directory: `runs/<time>-<name>/`, and the `latest` link beside it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rashomon_checker::history::Rotated;

use crate::plan::Plan;

/// Where the nodes of a run leave their traces, below its directory.
pub const TRACES: &str = "trace";

/// Returns a time as `2026-12-18T11:13:43.250Z`, the form that most logs use.
pub fn utc(time: SystemTime) -> String {
    // Later years than 9999 cannot be written like this.
    let latest = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(253_402_300_799);
    humantime::format_rfc3339_millis(time.clamp(SystemTime::UNIX_EPOCH, latest)).to_string()
}

/// The directory of one run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

impl RunDir {
    /// Creates a fresh directory below `parent` and points `parent/latest` at it. Runs that begin
    /// within the same second get a number behind their name.
    ///
    /// # Errors
    /// When the directory cannot be created; a link that cannot be made is no error, because some
    /// file systems have none.
    pub fn create(parent: &Path, name: &str, now: SystemTime) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        // Sorts by name as by time, and is legal on every file system.
        let stamp = humantime::format_rfc3339_seconds(now).to_string().replace(['-', ':'], "");
        let name = Self::file_name(name);
        for attempt in 1_u32.. {
            let suffix = if attempt == 1 { String::new() } else { format!("-{attempt}") };
            let directory = format!("{stamp}-{name}{suffix}");
            match fs::create_dir(parent.join(&directory)) {
                Ok(()) => {
                    point_latest(parent, &directory);
                    return Ok(RunDir { path: parent.join(directory) });
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        unreachable!("4 billion runs in one second")
    }

    /// Creates a fresh directory below `parent` for a run of `plan`.
    ///
    /// # Errors
    /// As [`Self::create`].
    pub fn create_for(plan: &Plan, parent: &Path) -> io::Result<Self> {
        // A store may be a path, and its settings may contain whole commands.
        let path = plan.store.split(':').next().unwrap_or_default();
        let store = &plan.store[path.rfind('/').map_or(0, |slash| slash + 1)..];
        let store = store.rsplit_once(Plan::NAME_SETTING).map_or(store, |(_, name)| name);
        let store: String = store.chars().take(60).collect();
        let name = format!("{store}-{}-{}", plan.workload.name, plan.seed);
        RunDir::create(parent, &name, SystemTime::now())
    }

    /// A name as it may stand in that of a directory anywhere: the settings of a store stand behind a colon,
    /// which Windows and some uploads refuse.
    pub fn file_name(name: &str) -> String {
        name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "-")
    }

    /// Opens the directory of an earlier run.
    pub fn open(path: impl Into<PathBuf>) -> Self {
        RunDir { path: path.into() }
    }

    /// The directory itself.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its last part, which names the run.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// The resolved plan.
    pub fn plan(&self) -> PathBuf {
        self.path.join("plan.toml")
    }

    /// Every event, as recorded.
    pub fn history(&self) -> PathBuf {
        let packed = self.new_history(true);
        if packed.is_file() { packed } else { self.new_history(false) }
    }

    /// Where events are to be recorded, packed or not.
    pub fn new_history(&self, is_packed: bool) -> PathBuf {
        self.path.join(if is_packed { Rotated::FIRST } else { "history.jsonl" })
    }

    /// The outcome, machine-readable.
    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    /// What the cluster left to say ([`Remarks`](crate::results::Remarks)), if anything.
    pub fn remarks(&self) -> PathBuf {
        self.path.join("remarks.json")
    }

    /// The directory of the [message record](super::messages), if the system keeps one.
    pub fn messages(&self) -> PathBuf {
        self.path.join("messages")
    }

    /// The anomalies that the system's documentation describes ([`Caveat`](crate::judge::Caveat)), if any.
    pub fn caveats(&self) -> PathBuf {
        self.path.join("caveats.json")
    }

    /// The crash points that the nodes reached ([`SeenPoint`](rashomon_nemesis::SeenPoint)), if they were supervised.
    pub fn crash_points(&self) -> PathBuf {
        self.path.join("crash-points.json")
    }

    /// The page for people.
    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// What the run has of the machine, while it has it (`rashomon_nemesis::CleanupJournal`).
    pub fn leases(&self) -> PathBuf {
        self.path.join("leases.jsonl")
    }

    /// The trace of one node, if the nodes leave any.
    pub fn trace(&self, name: &str) -> PathBuf {
        self.path.join(TRACES).join(format!("{name}.jsonl"))
    }

    /// The directory of one node: its configuration, data and log.
    pub fn node(&self, name: &str) -> PathBuf {
        self.path.join("nodes").join(name)
    }
}

/// The runs below `parent` that may have left something, in the order of their names.
pub fn left_below(parent: &Path) -> Vec<RunDir> {
    // A comparison is a directory of runs.
    let both =
        directories(parent).into_iter().flat_map(|run| [vec![run.clone()], directories(&run)]);
    let runs = both.flatten().map(RunDir::open);
    runs.filter(|directory| directory.leases().exists()).collect()
}

/// Those in a directory, sorted; without links such as `latest`.
fn directories(parent: &Path) -> Vec<PathBuf> {
    let is_directory = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    let entries = fs::read_dir(parent).into_iter().flatten().filter_map(Result::ok);
    let mut paths: Vec<PathBuf> = entries.filter(is_directory).map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// `latest` is replaced by a rename, so that it never points nowhere. A file of that name, or a link to anything
/// but a run, is left alone.
fn point_latest(parent: &Path, directory: &str) {
    #[cfg(unix)]
    {
        let is_run = |target: PathBuf| {
            let stamp = target
                .to_str()
                .filter(|name| !name.contains('/'))
                .and_then(|name| name.split_once("Z-"));
            stamp
                .is_some_and(|(stamp, _)| stamp.bytes().all(|it| it.is_ascii_digit() || it == b'T'))
        };
        let latest = parent.join("latest");
        if latest.symlink_metadata().is_ok() && !latest.read_link().is_ok_and(is_run) {
            return;
        }
        let fresh = parent.join(format!(".latest-{}", std::process::id()));
        let _ = fs::remove_file(&fresh);
        if std::os::unix::fs::symlink(directory, &fresh).is_ok()
            && fs::rename(&fresh, latest).is_err()
        {
            let _ = fs::remove_file(&fresh);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_one_second_have_directories_of_their_own() {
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
    }
}
