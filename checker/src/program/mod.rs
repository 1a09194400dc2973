//! Runs external programs, such as a user's model or workload, and exchanges JSON lines with them.
//!
//! If a program exits, hangs or prints invalid output, the resulting [`ProgramError`] includes the
//! end of its standard error.

pub(crate) mod model;
pub mod standard_error;

use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::model::program_error::ProgramError;
use standard_error::{Log, StandardError};

/// Timeout for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the first response, which may include compiling the program.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time to wait for a program to exit after it has closed its standard output.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum length of an output line, in bytes.
const MAX_LINE_BYTES: usize = 64 << 20;
/// Maximum number of standard error lines, and of characters per line, shown in an error.
const MAX_STDERR_LINES_SHOWN: usize = 12;
const MAX_CHARACTERS_SHOWN: usize = 300;

impl ProgramError {
    /// Appends `request`, the request that the program was handling when it failed, to the error
    /// message.
    #[must_use]
    pub(crate) fn while_answering(self, request: &str) -> Self {
        ProgramError(format!("{}\nthe request was: {}", self.0, truncate_for_message(request)))
    }
}

/// A running program. Dropping it kills its process group.
#[derive(Debug)]
pub struct Program {
    /// Description of the program for error messages.
    title: String,
    child: Child,
    input: ChildStdin,
    output: ChildStdout,
    errors: StandardError,
    unsent: Vec<u8>,
    received: Vec<u8>,
    /// Offset of the next line in `received`.
    start: usize,
    timeout: Duration,
}

impl Program {
    /// Runs `command` with the shell in `directory`. Error messages refer to it as "the `role`
    /// program". Its standard error goes to `log`, if any.
    ///
    /// # Errors
    /// When the shell cannot be started.
    pub fn start(
        role: &str,
        command: &str,
        directory: &Path,
        log: Option<Log>,
    ) -> Result<Self, ProgramError> {
        let title = format!("the {role} program `{command}`");
        let start = || -> io::Result<Self> {
            let (errors, error_pipe) = StandardError::capture(log)?;
            let mut shell = Command::new("/bin/sh");
            // Use a separate process group, so that Ctrl-C does not kill the program while it is
            // still needed to check the history.
            shell.args(["-c", command]).current_dir(directory).process_group(0);
            shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(error_pipe);
            let mut child = shell.spawn()?;
            let pipes = child.stdin.take().zip(child.stdout.take());
            let (input, output) = pipes.ok_or(ErrorKind::BrokenPipe)?;
            let (title, unsent, received) = (title.clone(), Vec::new(), Vec::new());
            let (start, timeout) = (0, START_TIMEOUT);
            let program =
                Program { title, child, input, output, errors, unsent, received, start, timeout };
            rustix::io::ioctl_fionbio(&program.input, true)?;
            Ok(program)
        };
        start().map_err(|error| ProgramError(format!("cannot start {title}: {error}")))
    }

    /// Queues a line. It is sent by the next [`receive`](Self::receive), so that many lines cost one round trip.
    pub fn send(&mut self, line: &str) {
        self.unsent.extend_from_slice(line.as_bytes());
        self.unsent.push(b'\n');
    }

    /// Sends the queued lines, and returns the next line that the program prints.
    ///
    /// # Errors
    /// When the program exits, or prints no line in time.
    pub fn receive(&mut self) -> Result<String, ProgramError> {
        let (mut deadline, mut searched) = (None, 0);
        loop {
            let waiting = &self.received[self.start..];
            if let Some(end) = memchr::memchr(b'\n', &waiting[searched..]) {
                let line = String::from_utf8_lossy(&waiting[..searched + end]).into_owned();
                self.start += searched + end + 1;
                self.timeout = RESPONSE_TIMEOUT;
                return Ok(line);
            }
            searched = waiting.len();
            if searched > MAX_LINE_BYTES {
                return Err(
                    self.error(&format!("printed a line over {} MiB", MAX_LINE_BYTES >> 20))
                );
            }
            self.received.drain(..std::mem::take(&mut self.start));
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + self.timeout);
            match self.exchange_data(deadline) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::TimedOut => {
                    let seconds = self.timeout.as_secs();
                    return Err(self.error(&format!(
                        "did not respond within {seconds} s; it must print one line for each request, and flush it"
                    )));
                }
                Err(_) => return Err(self.exit_error()),
            }
        }
    }

    /// Checks that no unread output is buffered.
    ///
    /// # Errors
    /// If the program printed extra output, which would be mistaken for the next response.
    pub fn expect_no_output(&mut self) -> Result<(), ProgramError> {
        if self.start == self.received.len() {
            return Ok(());
        }
        let extra = truncate_for_message(&String::from_utf8_lossy(&self.received[self.start..]));
        Err(self.error(&format!(
            "printed {extra:?}, which is not a response to any request; other output belongs on standard error"
        )))
    }

    /// Returns the error for a response `line` that does not have the `expected` form.
    pub fn invalid_response(&self, line: &str, expected: &str) -> ProgramError {
        self.error(&format!("answered {:?}; expected {expected}", truncate_for_message(line)))
    }

    /// Returns an error with the program's name, the description `what`, and the end of its
    /// standard error.
    pub(crate) fn error(&self, what: &str) -> ProgramError {
        let tail = self.errors.tail();
        let lines: Vec<&str> = tail.lines().filter(|line| !line.trim().is_empty()).collect();
        let mut message = format!("{} {what}", self.title);
        if !lines.is_empty() {
            message += "\nits standard error ends with:";
        }
        for line in &lines[lines.len().saturating_sub(MAX_STDERR_LINES_SHOWN)..] {
            message +=
                &format!("\n  {}", crate::common::text::one_line(truncate_for_message(line)));
        }
        ProgramError(message)
    }

    /// Writes as much queued input as the pipe accepts, waits until a pipe is ready, and reads any
    /// output.
    fn exchange_data(&mut self, deadline: Instant) -> io::Result<()> {
        if !self.unsent.is_empty() {
            match self.input.write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // Keep reading after a broken pipe, because the program's last output may explain
                // why it exited.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => self.unsent.clear(),
                Err(error) => return Err(error),
            }
        }
        let mut pipes =
            [PollFd::new(&self.output, PollFlags::IN), PollFd::new(&self.input, PollFlags::OUT)];
        let left = Timespec::try_from(deadline.saturating_duration_since(Instant::now()));
        let count = if self.unsent.is_empty() { 1 } else { 2 };
        if poll(&mut pipes[..count], left.ok().as_ref())? == 0 {
            return Err(ErrorKind::TimedOut.into());
        }
        if !pipes[0].revents().is_empty() {
            let mut buffer = [0; 8 << 10];
            match self.output.read(&mut buffer)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                count => self.received.extend_from_slice(&buffer[..count]),
            }
        }
        Ok(())
    }

    fn exit_error(&mut self) -> ProgramError {
        let began = Instant::now();
        while began.elapsed() < EXIT_TIMEOUT {
            if let Ok(Some(status)) = self.child.try_wait() {
                return self.error(&format!("ended with {status}"));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        self.error("closed its standard output")
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // An error only means that the process group has already exited.
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

fn truncate_for_message(text: &str) -> String {
    text.trim_end().chars().take(MAX_CHARACTERS_SHOWN).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(command: &str) -> Program {
        Program::start("model", command, Path::new("."), None).unwrap()
    }

    #[test]
    fn sending_more_than_the_pipe_capacity_does_not_deadlock() {
        let (mut program, line) = (start("cat"), "x".repeat(1_000));
        (0..1_000).for_each(|_| program.send(&line));
        assert!((0..1_000).all(|_| program.receive().unwrap() == line));
        assert_eq!(program.expect_no_output(), Ok(()));
    }

    #[test]
    fn every_failure_names_the_program_and_shows_its_standard_error() {
        for (command, expected) in [
            (
                "echo oops >&2; exit 3",
                "ended with exit status: 3\nits standard error ends with:\n  oops",
            ),
            ("no-such-program", "no-such-program: "),
            ("exec sleep 60 >&-", "closed its standard output"),
            ("cat /dev/zero", "printed a line over 64 MiB"),
        ] {
            let mut program = start(command);
            program.send("{}");
            let error = program.receive().unwrap_err().to_string();
            assert!(error.starts_with(&format!("the model program `{command}` ")), "{error}");
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_hanging_program_times_out() {
        let mut program = start("sleep 60");
        program.timeout = Duration::from_millis(50);
        program.send(&"x".repeat(1 << 20));
        assert!(program.receive().unwrap_err().to_string().contains("did not respond within"));
    }
}
