//! Tells the writes of set-up tools from those of the store, before the workload.
//!
//! A node's processes include more than the store: its start script writes configuration files, and
//! runs tools such as `initdb`. No store can be blamed if those are not synced, so these rules err
//! towards making data durable:
//!
//! - When one of the node's own processes executes a program, or exits after writing, everything
//!   written so far was preparation. This does not apply to the user's commands, which are the
//!   store if it is embedded.
//! - A file that a shell, a redirection or a standard tool writes is not the store's.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use super::SupervisorState;
use super::ptrace::Tid;
use super::syscalls::FileSyscall;
use super::tracer::process_of;

/// The programs with which scripts write files.
const STANDARD_TOOLS: &str = "ash awk bash busybox cat coreutils cp curl dash dd fallocate gawk git \
                              gzip install ksh mawk mv rsync sed sh tar tee truncate unzip wget xz \
                              zsh zstd";

/// The state that is kept while a node is being set up.
#[derive(Debug, Default)]
pub(super) struct SetupWrites {
    /// The running processes that have changed a file.
    writers: HashSet<Tid>,
}

impl SupervisorState {
    /// Records that `thread` is about to change `file` with `call`.
    pub(super) fn record_setup_write(&mut self, thread: Tid, call: &FileSyscall, file: &Path) {
        let (Some(setup), Some(copy)) = (&mut self.setup, &mut self.copy) else { return };
        setup.writers.extend(process_of(thread));
        let is_redirected =
            matches!(call.descriptor, Some(libc::STDOUT_FILENO | libc::STDERR_FILENO));
        if is_redirected || runs_standard_tool(thread) {
            copy.on_setup_write(file);
        }
    }

    /// Records that one of the node's own processes has executed a program.
    pub(super) fn record_setup_exec(&mut self) {
        if let (Some(_), Some(copy)) = (&self.setup, &mut self.copy) {
            copy.sync_observed_changes();
        }
    }

    /// Records that `thread`, of one of the node's own processes, has exited without being killed.
    pub(super) fn record_setup_exit(&mut self, thread: Tid) {
        if let (Some(setup), Some(copy)) = (&mut self.setup, &mut self.copy)
            && setup.writers.remove(&thread)
        {
            copy.sync_observed_changes();
        }
    }
}

fn runs_standard_tool(thread: Tid) -> bool {
    let program = fs::read_link(format!("/proc/{thread}/exe")).unwrap_or_default();
    let name = program.file_name().unwrap_or_default();
    STANDARD_TOOLS.split(' ').any(|tool| name == tool)
}
