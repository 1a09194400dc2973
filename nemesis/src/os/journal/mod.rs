//! The clean-up journal, which records every resource that would outlive a killed harness so that
//! [`heal`](crate::inject::heal::heal) can remove it.
//!
//! Destructors clean up after success, errors and panics, but nothing runs after SIGKILL. The
//! journal therefore works like a database's write-ahead log (Mohan et al., "ARIES", 1992). Each
//! resource gets an entry before it is created, and the entry is released when the resource is
//! gone. The file is removed once the journal is closed with all entries released, so a leftover
//! file means that clean-up may be needed. The format is:
//!
//! ```text
//! {"leases":1,"boot":"5a7c…","harness":{"pid":4711,"began":123456}}
//! {"took":1,"process":{"of":"n1","pid":4720,"began":123460}}
//! {"took":2,"mount":{"at":"/…/n1/disk","image":"/…/n1/disk.img"}}
//! {"gave_back":1}
//! ```
//!
//! `began` is the start time of a process in clock ticks since boot (proc_pid_stat(5)). Together
//! with `boot`, it identifies a process even though ids are reused. Each process also has the
//! journal's path in its environment as `RASHOMON_LEASES`, which its children inherit. This lets
//! `heal` find a server's children, and processes spawned just as the harness was killed. The harness
//! holds a lock on the file while it runs. Only the entry of a fault is synced, because processes,
//! mounts and hosts do not survive a machine crash anyway.

pub mod healing_command;
pub mod identity;
pub(crate) mod origin;

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use healing_command::HealingCommand;
use identity::Identity;
use origin::Origin;

/// The environment variable that marks every process started by a harness. Its value is the path of
/// the journal.
pub const MARK: &str = "RASHOMON_LEASES";

/// A resource that outlives the harness unless it is cleaned up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    /// A process, running or paused.
    Process {
        /// A display name, such as `n1`.
        of: String,
        /// The id and start time of the process.
        #[serde(flatten)]
        identity: Identity,
    },
    /// A file system image, mounted through a loop device.
    Mount {
        /// The absolute path of the mount point.
        at: PathBuf,
        /// The absolute path of the image file.
        image: PathBuf,
    },
    /// A virtual network: the nodes' network namespaces, with their bridge, `veth` pairs and
    /// firewall rules.
    Hosts {
        /// The name to pass to [`hosts::remove`](crate::inject::hosts::remove).
        name: String,
        /// The inode of the network namespace that holds the bridge. It distinguishes this network
        /// from a later one with the same name.
        switch: u64,
    },
    /// A fault in a cluster that was already running.
    Fault(HealingCommand),
}

/// A journal line after the header. It records that a resource is being created, or has been
/// cleaned up.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum JournalLine {
    Took {
        took: u64,
        #[serde(flatten)]
        holding: Resource,
    },
    GaveBack {
        gave_back: u64,
    },
}

/// The first line of a journal.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JournalHeader {
    /// The version of the format.
    #[serde(rename = "leases")]
    pub(crate) version: u32,
    /// The kernel's boot id, which changes at every reboot.
    pub(crate) boot: Option<String>,
    pub(crate) harness: Identity,
    pub(crate) pid_namespace: Option<PathBuf>,
    /// A journal without an origin has no faults.
    pub(crate) origin: Option<Origin>,
}

pub(crate) const JOURNAL_VERSION: u32 = 1;

/// Error returned when the clean-up journal cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write the clean-up journal {}: {source}", path.display())]
pub struct JournalError {
    path: PathBuf,
    source: io::Error,
}

/// The clean-up journal of one harness. All clones write to the same file.
#[derive(Clone, Debug)]
pub struct CleanupJournal(Option<Arc<SharedJournal>>);

#[derive(Debug)]
struct SharedJournal {
    path: PathBuf,
    file_state: Mutex<JournalFile>,
}

#[derive(Debug)]
struct JournalFile {
    file: File,
    last_number: u64,
    /// Numbers of the entries that have not been released.
    open: BTreeSet<u64>,
}

impl CleanupJournal {
    /// Creates a journal at `path`, which must not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be created or written.
    pub fn begin(path: &Path) -> Result<Self, JournalError> {
        let failed = |source| JournalError { path: path.to_owned(), source };
        // Make the path absolute, because `rashomon heal` may run in another directory.
        let path = &std::path::absolute(path).map_err(failed)?;
        let mut options = OpenOptions::new();
        let file = options.create_new(true).append(true).mode(0o644).open(path).map_err(failed)?;
        // On a file system without locks, the harness's identity must do.
        let _ = file.lock();
        let (boot, origin) = (identity::boot_id(), Some(Origin::of(&file).map_err(failed)?));
        let file_state = JournalFile { file, last_number: 0, open: BTreeSet::new() };
        let header = JournalHeader {
            version: JOURNAL_VERSION,
            boot,
            harness: Identity::own(),
            pid_namespace: identity::pid_namespace(),
            origin,
        };
        write_line(&file_state.file, &header).map_err(failed)?;
        Ok(CleanupJournal(Some(Arc::new(SharedJournal {
            path: path.clone(),
            file_state: Mutex::new(file_state),
        }))))
    }

    /// Returns a journal that records nothing. The caller is responsible for cleaning up.
    pub fn none() -> Self {
        CleanupJournal(None)
    }

    /// Records a resource that is about to be created. Drop the returned entry once the resource is
    /// gone.
    ///
    /// # Errors
    /// Fails if the journal cannot be written. The resource must not be created in that case.
    pub fn record(&self, holding: Resource) -> Result<JournalEntry, JournalError> {
        let Some(shared) = &self.0 else {
            return Ok(JournalEntry { number: 0, journal: self.clone() });
        };
        let mut file_state = shared.lock();
        let number = file_state.last_number + 1;
        let is_lasting = matches!(holding, Resource::Fault(_));
        let written = write_line(&file_state.file, &JournalLine::Took { took: number, holding });
        let written =
            written.and_then(|()| if is_lasting { file_state.file.sync_data() } else { Ok(()) });
        written.map_err(|source| JournalError { path: shared.path.clone(), source })?;
        file_state.last_number = number;
        file_state.open.insert(number);
        Ok(JournalEntry { number, journal: self.clone() })
    }

    /// Returns the name and value of the environment variable to set on every spawned process.
    pub fn mark(&self) -> Option<(&'static str, &Path)> {
        self.0.as_ref().map(|shared| (MARK, shared.path.as_path()))
    }
}

impl SharedJournal {
    fn lock(&self) -> MutexGuard<'_, JournalFile> {
        self.file_state.lock()
    }
}

impl Drop for SharedJournal {
    fn drop(&mut self) {
        if self.lock().open.is_empty() {
            // A leftover file is harmless, because all its entries are marked as released.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Appends a line in a single write, so that it is either complete or absent if the harness is killed.
pub(crate) fn write_line(mut file: &File, line: &impl Serialize) -> io::Result<()> {
    file.write_all((serde_json::to_string(line)? + "\n").as_bytes())
}

/// An entry in the clean-up journal. Dropping it records that the resource is gone.
#[derive(Debug)]
#[must_use = "dropping the entry records that its resource has been cleaned up"]
pub struct JournalEntry {
    number: u64,
    journal: CleanupJournal,
}

impl JournalEntry {
    /// Leaves the entry in the journal for `heal`. Call this if the resource could not be cleaned
    /// up.
    pub fn keep(mut self) {
        self.journal = CleanupJournal::none();
    }
}

impl Drop for JournalEntry {
    fn drop(&mut self) {
        let Some(shared) = &self.journal.0 else { return };
        let mut file_state = shared.lock();
        // If this write fails, `heal` will simply find that the resource is gone.
        let _ = write_line(&file_state.file, &JournalLine::GaveBack { gave_back: self.number });
        file_state.open.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(at: &str) -> Resource {
        Resource::Mount { at: at.into(), image: format!("{at}.img").into() }
    }

    #[test]
    fn journal_is_written_immediately_and_deleted_when_all_entries_are_released() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let path = directory.path().join("leases.jsonl");
        let journal = CleanupJournal::begin(&path).expect("write the journal");
        assert_eq!(journal.mark(), Some((MARK, path.as_path())));
        let text = || std::fs::read_to_string(&path).expect("read the file");
        let first = journal.record(mount("/a")).expect("write the journal");
        let kept = journal.record(mount("/b")).expect("write the journal");
        drop(first);
        let lines: Vec<String> = text().lines().skip(1).map(str::to_owned).collect();
        assert_eq!(
            lines,
            [
                r#"{"took":1,"mount":{"at":"/a","image":"/a.img"}}"#,
                r#"{"took":2,"mount":{"at":"/b","image":"/b.img"}}"#,
                r#"{"gave_back":1}"#,
            ]
        );
        assert!(
            CleanupJournal::begin(&path).is_err(),
            "an existing journal must not be overwritten"
        );
        kept.keep();
        drop(journal);
        assert!(path.exists(), "the file is kept while an entry is unreleased");

        let path = directory.path().join("other.jsonl");
        let journal = CleanupJournal::begin(&path).expect("write the journal");
        let entry = journal.record(mount("/a")).expect("write the journal");
        drop(journal);
        assert!(path.exists());
        drop(entry);
        assert!(!path.exists(), "the file is removed with the last entry");
    }

    #[test]
    fn lines_round_trip_through_json() {
        let identity = Identity { pid: 7, began: Some(9) };
        let holding = Resource::Process { of: "n1".into(), identity };
        let line = serde_json::to_string(&JournalLine::Took { took: 3, holding: holding.clone() });
        let line = line.expect("serialize the line");
        assert_eq!(line, r#"{"took":3,"process":{"of":"n1","pid":7,"began":9}}"#);
        let read: JournalLine = serde_json::from_str(&line).expect("parse the line");
        assert!(matches!(read, JournalLine::Took { took: 3, holding: read } if read == holding));
    }
}
