//! Captures a program's standard error: in a log file of limited size, and in memory for error
//! messages.

use std::fs::File;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use rustix::event::{PollFd, PollFlags, poll};

/// Size at which a log file stops growing, in bytes.
const MAX_LOG_BYTES: u64 = 64 << 20;
/// Number of most recent bytes that are kept in memory.
const TAIL_BYTES: usize = 16 << 10;
/// Maximum number of reads in a row. They empty a full pipe, but a program that keeps writing
/// cannot block the caller.
const MAX_READS: usize = 16;

/// The standard error of one program. Several programs may share a log file.
#[derive(Debug)]
pub struct StandardError(Arc<Capture>);

#[derive(Debug)]
struct Capture {
    pipe: PipeReader,
    log: Option<File>,
    tail: Mutex<Vec<u8>>,
}

impl StandardError {
    /// Starts a thread that captures everything written to the returned pipe, and appends it to the
    /// file `log`, if any. The thread ends when the pipe is closed.
    ///
    /// # Errors
    /// When the file, the pipe or the thread cannot be created.
    pub fn capture(log: Option<&Path>) -> io::Result<(Self, PipeWriter)> {
        let log = log.map(|path| File::options().append(true).create(true).open(path));
        let (pipe, writer) = io::pipe()?;
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let capture = Arc::new(Capture { pipe, log: log.transpose()?, tail: Mutex::default() });
        let shared = capture.clone();
        thread::Builder::new().stack_size(256 << 10).spawn(move || {
            while shared.read_available() {
                // After an error, such as an interruption, the loop polls again.
                let _ = poll(&mut [PollFd::new(&shared.pipe, PollFlags::IN)], None);
            }
        })?;
        Ok((StandardError(capture), writer))
    }

    /// Returns the end of what the program has written so far.
    pub fn tail(&self) -> String {
        self.0.read_available();
        String::from_utf8_lossy(&self.0.lock_tail()).into_owned()
    }
}

impl Drop for StandardError {
    /// Saves the last output, because this process may exit before the thread runs again.
    fn drop(&mut self) {
        self.0.read_available();
    }
}

impl Capture {
    fn lock_tail(&self) -> MutexGuard<'_, Vec<u8>> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Saves the output that is in the pipe. Returns `false` if the pipe is closed.
    fn read_available(&self) -> bool {
        let (mut tail, mut buffer) = (self.lock_tail(), [0; TAIL_BYTES]);
        for _ in 0..MAX_READS {
            let output = match (&self.pipe).read(&mut buffer) {
                Ok(0) => return false,
                Ok(count) => &buffer[..count],
                Err(error) => {
                    return matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted);
                }
            };
            tail.extend_from_slice(output);
            let excess = tail.len().saturating_sub(TAIL_BYTES);
            tail.drain(..excess);
            if let Some(log) = &self.log {
                // A full disk must not stop the program.
                let _ = append_within_limit(log, output);
            }
        }
        true
    }
}

/// Appends as much of `output` as [`MAX_LOG_BYTES`] allows. A full log ends with a notice.
fn append_within_limit(mut log: &File, output: &[u8]) -> io::Result<()> {
    static APPENDING: Mutex<()> = Mutex::new(());
    let _guard = APPENDING.lock().unwrap_or_else(PoisonError::into_inner);
    match MAX_LOG_BYTES.saturating_sub(log.metadata()?.len()) as usize {
        0 => Ok(()),
        room if output.len() < room => log.write_all(output),
        room => {
            log.write_all(&output[..room])?;
            writeln!(log, "\n[output after {} MiB is not saved]", MAX_LOG_BYTES >> 20)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_log_stops_growing_but_each_program_keeps_its_last_output() {
        let log = tempfile::NamedTempFile::new().unwrap();
        log.as_file().set_len(MAX_LOG_BYTES - 100_000).unwrap();
        for program in ["first", "second"] {
            let (errors, mut pipe) = StandardError::capture(Some(log.path())).unwrap();
            write!(pipe, "{}{program}", "x".repeat(300_000)).unwrap();
            let tail = errors.tail();
            assert_eq!((tail.len(), tail.trim_start_matches('x')), (TAIL_BYTES, program));
        }
        let saved = std::fs::read(log.path()).unwrap();
        let end = String::from_utf8_lossy(&saved[MAX_LOG_BYTES as usize - 2..]);
        assert_eq!(end, "xx\n[output after 64 MiB is not saved]\n");
    }
}
