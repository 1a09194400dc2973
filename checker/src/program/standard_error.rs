//! Captures a program's standard error: in a log file of limited size, and in memory for error
//! messages.

use std::fs::File;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::{fmt, thread};

use parking_lot::{Mutex, MutexGuard};
use rustix::event::{PollFd, PollFlags, poll};

/// Size at which a log file stops growing, in bytes.
const MAX_LOG_BYTES: u64 = 64 << 20;
/// Number of most recent bytes that are kept in memory.
const TAIL_BYTES: usize = 16 << 10;
/// Maximum number of reads in a row. They empty a full pipe, but a program that keeps writing
/// cannot block the caller.
const MAX_READS: usize = 16;

/// The writer that receives a program's standard error.
pub type Log = Box<dyn Write + Send>;

/// A log file that stops growing at 64 MiB. Several programs may share it.
#[derive(Debug)]
pub struct LimitedLog(File);

/// The standard error of one program.
pub struct StandardError(Arc<Capture>);

struct Capture {
    pipe: PipeReader,
    output: Mutex<Output>,
}

struct Output {
    log: Option<Log>,
    tail: Vec<u8>,
}

impl StandardError {
    /// Starts a thread that captures everything written to the returned pipe, and passes it on to
    /// `log`, if any. The thread ends when the pipe is closed.
    ///
    /// # Errors
    /// When the pipe or the thread cannot be created.
    pub fn capture(log: Option<Log>) -> io::Result<(Self, PipeWriter)> {
        let (pipe, writer) = io::pipe()?;
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let capture =
            Arc::new(Capture { pipe, output: Mutex::new(Output { log, tail: Vec::new() }) });
        let shared = capture.clone();
        thread::Builder::new().stack_size(256 << 10).spawn(move || {
            while shared.read_available() {
                // After an error, such as an interruption, the loop polls again.
                let _ = poll(&mut [PollFd::new(&shared.pipe, PollFlags::IN)], None);
            }
        })?;
        Ok((StandardError(capture), writer))
    }

    /// Passes on to the log what the program has written so far.
    pub fn catch_up(&self) {
        self.0.read_available();
    }

    /// Returns the end of what the program has written so far.
    pub fn tail(&self) -> String {
        self.catch_up();
        String::from_utf8_lossy(&self.0.lock_output().tail).into_owned()
    }
}

impl fmt::Debug for StandardError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StandardError").finish_non_exhaustive()
    }
}

impl Drop for StandardError {
    /// Saves the last output, because this process may exit before the thread runs again.
    fn drop(&mut self) {
        self.0.read_available();
    }
}

impl Capture {
    fn lock_output(&self) -> MutexGuard<'_, Output> {
        self.output.lock()
    }

    /// Saves the output that is in the pipe. Returns `false` if the pipe is closed.
    fn read_available(&self) -> bool {
        let Output { log, tail } = &mut *self.lock_output();
        let mut buffer = [0; TAIL_BYTES];
        for _ in 0..MAX_READS {
            let output = match (&self.pipe).read(&mut buffer) {
                Ok(0) => {
                    // The log may hold back its last bytes until it is dropped.
                    *log = None;
                    return false;
                }
                Ok(count) => &buffer[..count],
                Err(error) => {
                    return matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted);
                }
            };
            tail.extend_from_slice(output);
            let excess = tail.len().saturating_sub(TAIL_BYTES);
            tail.drain(..excess);
            if let Some(log) = log {
                // A full disk must not stop the program.
                let _ = log.write_all(output);
            }
        }
        true
    }
}

impl LimitedLog {
    /// Opens or creates the file at `path`.
    ///
    /// # Errors
    /// When that fails.
    pub fn open(path: &Path) -> io::Result<Self> {
        File::options().append(true).create(true).open(path).map(LimitedLog)
    }
}

impl Write for LimitedLog {
    /// Appends as much of `output` as the limit allows. A full log ends with a notice.
    fn write(&mut self, output: &[u8]) -> io::Result<usize> {
        static APPENDING: Mutex<()> = Mutex::new(());
        let _guard = APPENDING.lock();
        match MAX_LOG_BYTES.saturating_sub(self.0.metadata()?.len()) as usize {
            0 => {}
            room if output.len() < room => self.0.write_all(output)?,
            room => {
                self.0.write_all(&output[..room])?;
                writeln!(self.0, "\n[output after {} MiB is not saved]", MAX_LOG_BYTES >> 20)?;
            }
        }
        Ok(output.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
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
            let limited = Box::new(LimitedLog::open(log.path()).unwrap());
            let (errors, mut pipe) = StandardError::capture(Some(limited)).unwrap();
            write!(pipe, "{}{program}", "x".repeat(300_000)).unwrap();
            let tail = errors.tail();
            assert_eq!((tail.len(), tail.trim_start_matches('x')), (TAIL_BYTES, program));
        }
        let saved = std::fs::read(log.path()).unwrap();
        let end = String::from_utf8_lossy(&saved[MAX_LOG_BYTES as usize - 2..]);
        assert_eq!(end, "xx\n[output after 64 MiB is not saved]\n");
    }
}
