//! Signals all processes in a node's network namespace. A database may run many processes in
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

/// A network namespace.
#[derive(Clone, Debug)]
pub(crate) struct Namespace {
    /// Keeps the namespace alive, so that no other one gets its inode.
    _file: Arc<File>,
    id: (u64, u64),
}

fn device_and_inode(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

impl Namespace {
    /// Opens the namespace that is mounted at `path`. The caller's own namespace is an error.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let namespace =
            Namespace { id: device_and_inode(&file.metadata()?), _file: Arc::new(file) };
        if namespace.contains_process("self") {
            return Err(io::Error::other("cannot manage the namespace of the current process"));
        }
        Ok(namespace)
    }

    pub(crate) fn contains_process(&self, process: &str) -> bool {
        fs::metadata(format!("/proc/{process}/ns/net"))
            .is_ok_and(|file| device_and_inode(&file) == self.id)
    }

    /// Returns the ids of the namespace's processes that have not exited.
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

    /// Kills every process in the namespace, without waiting. All are stopped first, so that none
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

/// Whether this process is root on the machine, not only in a user namespace.
pub fn is_real_root() -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_initial_namespace = map.split_whitespace().eq(["0", "0", "4294967295"]);
    is_initial_namespace && rustix::process::geteuid().is_root()
}
