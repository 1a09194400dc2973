//! Copies a pipe into a temporary file, so that it can be checked like a file: without waiting for
//! a full buffer, and again from its start.

use std::io::{self, Read};
use std::path::Path;
use std::thread::{self, JoinHandle};

use tempfile::TempPath;

/// The temporary copy of a pipe. The file is deleted on drop.
#[derive(Debug)]
pub(super) struct Spool {
    path: TempPath,
    /// The copying thread, or `None` once the input has ended.
    copying: Option<JoinHandle<io::Result<u64>>>,
}

impl Spool {
    pub(super) fn start(mut reader: impl Read + Send + 'static) -> io::Result<Self> {
        let (mut file, path) =
            tempfile::Builder::new().prefix("rashomon-").tempfile()?.into_parts();
        let copying = thread::Builder::new().spawn(move || io::copy(&mut reader, &mut file))?;
        Ok(Spool { path, copying: Some(copying) })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the input has ended, and all of it is in the file.
    pub(super) fn is_complete(&mut self) -> io::Result<bool> {
        if let Some(copying) = self.copying.take_if(|copying| copying.is_finished()) {
            copying.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        Ok(self.copying.is_none())
    }
}
