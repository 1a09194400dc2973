//! Disk faults for external processes. A data directory can lose power, hang, fill up or become
//! read-only, which needs root. `fsync` can be delayed, fail or do nothing, which needs permission
//! to trace the process.
//!
//! A [`Volume`](volume::Volume) is a separate ext4 file system in an image file, so nothing else on the machine is
//! affected. The faults follow Pillai et al., "All File Systems Are Not Created Equal" (OSDI 2014),
//! and Rebello et al., "Can Applications Recover from fsync Failures?" (ATC 2020).
//! [`FsyncInjector`](fsync_faults::FsyncInjector) uses `strace` to tamper with system calls.

pub mod fsync_faults;
pub mod volume;

use std::io;
use std::path::PathBuf;

use crate::os::journal::JournalError;
use crate::os::tool::{Tool, ToolError};

/// An error from injecting or healing a disk fault.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The operation needs root.
    #[error("{what} needs root")]
    Root {
        /// A description of the operation.
        what: &'static str,
    },
    /// A required tool is not installed.
    #[error("{program} is not installed: install the package {package}")]
    Missing {
        /// The name of the tool.
        program: String,
        /// The Debian package that provides the tool.
        package: &'static str,
    },
    /// An external command failed.
    #[error("`{command}` failed: {said}")]
    Tool {
        /// The command line.
        command: String,
        /// The command's error output, or its exit status if it printed nothing.
        said: String,
    },
    /// An I/O error on a file or file system.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the file or mount point.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A process cannot be traced.
    #[error("process {pid} cannot be traced: {why}")]
    Untraced {
        /// The process id.
        pid: u32,
        /// The reason why tracing failed.
        why: String,
    },
    /// The clean-up journal cannot be written.
    #[error(transparent)]
    JournalEntry(#[from] JournalError),
}

impl From<ToolError> for DiskError {
    fn from(error: ToolError) -> Self {
        match error {
            ToolError::Missing(Tool { name, package }) => {
                DiskError::Missing { program: name.into(), package }
            }
            ToolError::Failed { command, message } => DiskError::Tool { command, said: message },
        }
    }
}
