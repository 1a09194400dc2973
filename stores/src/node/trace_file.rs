//! The file in which a live node logs its events with their vector clocks. Each event is written
//! before the messages and replies that it causes are sent; see [`crate::observe::trace`].

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::observe::trace::{ParseTraceError, Tracer, read};
use crate::replica::NodeId;

/// An error in reading or writing a node's event trace file. It stops the node, because the trace
/// must not miss events.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// The file cannot be read or written.
    #[error("cannot write the trace to {}", .0.display())]
    Write(PathBuf, #[source] io::Error),
    /// The file exists, but does not contain a node's event trace.
    #[error("{} is not a node trace; choose another path, or delete the file", .0.display())]
    NoTrace(PathBuf, #[source] ParseTraceError),
}

/// An open trace file.
#[derive(Debug)]
pub(super) struct TraceFile {
    path: PathBuf,
    file: File,
}

impl TraceFile {
    /// Creates the trace file, or reopens it for appending after a restart. Removes a final line
    /// that a crash left incomplete.
    pub(super) fn open(path: &Path, node: NodeId) -> Result<(Self, Tracer), TraceError> {
        let write_error = |error| TraceError::Write(path.to_owned(), error);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(write_error)?;
        }
        let file = OpenOptions::new().create(true).append(true).open(path).map_err(write_error)?;
        let earlier = fs::read(path).map_err(write_error)?;
        let earlier =
            read(&earlier).map_err(|error| TraceError::NoTrace(path.to_owned(), error))?;
        file.set_len(earlier.whole as u64).map_err(write_error)?;
        let tracer = Tracer::resume(node, &earlier.events);
        Ok((TraceFile { path: path.to_owned(), file }, tracer))
    }

    /// Appends `lines` to the file.
    pub(super) fn write(&mut self, lines: &[u8]) -> Result<(), TraceError> {
        let written = self.file.write_all(lines);
        written.map_err(|error| TraceError::Write(self.path.clone(), error))
    }
}
