//! Signals all processes on a node's host. A database may run many processes in
//! separate sessions, so neither its first process nor its process group covers the whole node.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use rustix::process::{Pid, Signal, kill_process};

/// Maximum number of scans for processes that were forked while the others were being stopped.
const MAX_PROCESS_SCANS: usize = 100;

/// The processes of one host.
#[derive(Clone, Debug)]
pub(crate) enum ProcessSet {
    /// Those in a network namespace.
    Namespace {
        /// Keeps the namespace alive, so that no other one gets its inode.
        _file: Arc<File>,
        id: (u64, u64),
    },
    /// Those whose limit of file locks is this number. Linux does not enforce that limit, and unlike
    /// a group, a session or a variable, a process passes it on to all its descendants.
    #[cfg(target_os = "linux")]
    Tagged(u64),
}

fn device_and_inode(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

impl ProcessSet {
    /// Opens the namespace that is mounted at `path`. The caller's own namespace is an error.
    pub(crate) fn in_namespace(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let id = device_and_inode(&file.metadata()?);
        let namespace = ProcessSet::Namespace { id, _file: Arc::new(file) };
        if namespace.contains_process("self") {
            return Err(io::Error::other("cannot manage the namespace of the current process"));
        }
        Ok(namespace)
    }

    pub(crate) fn contains_process(&self, process: &str) -> bool {
        match self {
            ProcessSet::Namespace { id, .. } => fs::metadata(format!("/proc/{process}/ns/net"))
                .is_ok_and(|file| device_and_inode(&file) == *id),
            #[cfg(target_os = "linux")]
            ProcessSet::Tagged(tag) => {
                let limits =
                    fs::read_to_string(format!("/proc/{process}/limits")).unwrap_or_default();
                let values = limits.lines().find_map(|line| line.strip_prefix("Max file locks"));
                let hard_limit = values.and_then(|values| values.split_whitespace().nth(1));
                // A zombie keeps its limits.
                hard_limit.and_then(|limit| limit.parse().ok()) == Some(*tag)
                    && !process.parse().is_ok_and(has_released_files)
            }
        }
    }

    /// Returns the ids of the processes that have not exited.
    pub(crate) fn processes(&self) -> BTreeSet<i32> {
        let pid = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            name.parse().ok().filter(|_| self.contains_process(&name))
        };
        fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(pid).collect()
    }

    /// Sends SIGSTOP to every process, including those forked in the meantime, and returns their
    /// ids. Does not wait.
    pub(crate) fn stop(&self) -> BTreeSet<i32> {
        let mut stopped = BTreeSet::new();
        for _ in 0..MAX_PROCESS_SCANS {
            let new = &self.processes() - &stopped;
            if new.is_empty() {
                break;
            }
            signal_all(&new, Signal::STOP);
            stopped.extend(new);
        }
        stopped
    }

    /// Sends SIGCONT to every process.
    pub(crate) fn resume(&self) {
        signal_all(&self.processes(), Signal::CONT);
    }

    /// Kills every process, without waiting. All are stopped first, so that none
    /// reacts to the death of another. Returns their ids.
    pub(crate) fn kill(&self) -> BTreeSet<i32> {
        let stopped = self.stop();
        signal_all(&stopped, Signal::KILL);
        stopped
    }

    /// Returns `true` if any process is neither stopped nor blocked in the kernel.
    pub(crate) fn is_running(&self) -> bool {
        self.processes().iter().any(|pid| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'S']))
        })
    }
}

/// Returns whether the process `pid` has closed its files and ports. A process leaves its namespace
/// before that, and its main thread may be a zombie while the others are still exiting.
pub(crate) fn has_released_files(pid: i32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let is_dead = stat.rsplit_once(") ").is_none_or(|(_, state)| state.starts_with(['Z', 'X']));
    is_dead && fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().count() <= 1
}

fn signal_all(processes: &BTreeSet<i32>, signal: Signal) {
    for pid in processes.iter().copied().filter_map(Pid::from_raw) {
        // The process may have exited.
        let _ = kill_process(pid, signal);
    }
}
