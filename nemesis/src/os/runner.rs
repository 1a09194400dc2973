//! Runs an external command to completion, with a timeout and a limit on its output.
//!
//! The functions differ in whether they block, and in what happens to the processes that the
//! command leaves in the background.

use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::process::{ExitStatus, Output, Stdio};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use crate::os::process_group::ProcessGroup;

/// Maximum number of bytes that are kept of each output stream. Older output is dropped.
const OUTPUT_MAX: usize = 64 << 20;
/// Maximum number of bytes of standard error that an error quotes.
const QUOTED_MAX: usize = 4 << 10;
/// The largest capacity that an unprivileged process can give a pipe on Linux.
const PIPE_CAPACITY: usize = 1 << 20;

/// The reason why a command did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The command cannot be started, or its output cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The command was killed after this timeout.
    #[error("the command did not end within {0:?}")]
    TimedOut(Duration),
    /// The command exited unsuccessfully.
    #[error("{status}: {stderr}")]
    Failed {
        /// The exit status.
        status: ExitStatus,
        /// The end of the standard error.
        stderr: String,
    },
}

/// What happens to the processes that a command starts. Unless they are unmanaged, the command gets
/// a new process group, which is killed on a timeout or if the future is dropped.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux needs every variant"))]
pub(crate) enum Background {
    /// They keep running if the command succeeds, and their output is discarded.
    KeptOnSuccess,
    /// They are killed when the command exits.
    Killed,
    /// The command is complete only when they have closed its output. They then keep running.
    Awaited,
    /// They stay in this process's group, as does the command, and end at Ctrl-C.
    Unmanaged,
}

impl Background {
    fn is_killed_after(self, status: ExitStatus) -> bool {
        match self {
            Background::KeptOnSuccess => !status.success(),
            Background::Killed => true,
            Background::Awaited | Background::Unmanaged => false,
        }
    }
}

/// How to run a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options<'a> {
    pub(crate) timeout: Duration,
    /// The standard input. Without it, the command reads `/dev/null`.
    pub(crate) input: Option<&'a str>,
    pub(crate) background: Background,
}

/// Runs `command` in a new process group until it exits, and returns its standard output. Ctrl-C
/// reaches neither the command nor a node that it starts.
///
/// If the command succeeds, its background processes keep running. Otherwise, or if the future is
/// dropped, the group is killed, so that it cannot inject a fault later.
///
/// # Errors
/// Fails if the command cannot be run, exits unsuccessfully, or takes longer than `timeout`.
pub async fn run(command: &mut Command, timeout: Duration) -> Result<Vec<u8>, CommandError> {
    let options = Options { timeout, input: None, background: Background::KeptOnSuccess };
    stdout_on_success(Running::start(command, options)?.wait().await?)
}

/// Like [`run`], but blocks the thread. It is meant for the preparation of a run, so the command
/// stays in this process's group and ends at Ctrl-C.
///
/// # Errors
/// Fails like [`run`].
pub fn run_blocking(command: &mut Command, timeout: Duration) -> Result<Vec<u8>, CommandError> {
    let options = Options { timeout, input: None, background: Background::Unmanaged };
    stdout_on_success(output_blocking(command, options)?)
}

/// Like [`run`], but blocks the thread.
pub(super) fn run_in_new_group_blocking(
    command: &mut Command,
    timeout: Duration,
) -> Result<Vec<u8>, CommandError> {
    let options = Options { timeout, input: None, background: Background::KeptOnSuccess };
    stdout_on_success(output_blocking(command, options)?)
}

/// Runs `command`, and blocks the thread until it is complete. An unsuccessful exit is not an error.
pub(super) fn output_blocking(
    command: &mut Command,
    options: Options<'_>,
) -> Result<Output, CommandError> {
    // The calling thread may belong to a runtime, and runtimes cannot be nested.
    let run = || -> Result<Output, CommandError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { Running::start(command, options)?.wait().await })
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("command".into()).spawn_scoped(scope, run)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

pub(crate) fn stdout_on_success(output: Output) -> Result<Vec<u8>, CommandError> {
    let Output { status, stdout, stderr } = output;
    if status.success() {
        return Ok(stdout);
    }
    let quoted = &stderr[stderr.len().saturating_sub(QUOTED_MAX)..];
    Err(CommandError::Failed { status, stderr: String::from_utf8_lossy(quoted).trim().to_owned() })
}

/// A command that has been started. Dropping it kills the command without waiting, because a process
/// that is blocked on a frozen disk does not exit.
pub(crate) struct Running<'a> {
    /// Declared before `child`, so that on drop the group is killed before its leader is reaped.
    pub(crate) group: Option<ProcessGroup>,
    pub(crate) child: Child,
    options: Options<'a>,
}

impl<'a> Running<'a> {
    pub(crate) fn start(command: &mut Command, options: Options<'a>) -> io::Result<Self> {
        let stdin = if options.input.is_some() { Stdio::piped() } else { Stdio::null() };
        command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
        if matches!(options.background, Background::Unmanaged) {
            let child = command.kill_on_drop(true).spawn()?;
            return Ok(Running { group: None, child, options });
        }
        let (child, group) = ProcessGroup::spawn(command)?;
        Ok(Running { group: Some(group), child, options })
    }

    /// Writes the command's input and reads its output until it is complete.
    pub(crate) async fn wait(&mut self) -> Result<Output, CommandError> {
        let Options { timeout, input, background } = self.options;
        let child = &mut self.child;
        let stdin = child.stdin.take();
        let mut stdout = Capture::of(child.stdout.take().expect("the output is piped"));
        let mut stderr = Capture::of(child.stderr.take().expect("the errors are piped"));
        let write_input = async move {
            if let Some((mut stdin, input)) = stdin.zip(input) {
                // A command that exits without reading all input reports its own error.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
            io::Result::Ok(())
        };
        let transfer =
            async { tokio::try_join!(write_input, stdout.read_to_end(), stderr.read_to_end()) };
        let completion = async {
            if matches!(background, Background::Awaited) {
                transfer.await?;
                return child.wait().await;
            }
            tokio::select! {
                status = child.wait() => status,
                Err(error) = transfer => Err(error),
            }
        };
        let in_time = tokio::time::timeout(timeout, completion).await;
        let status = in_time.map_err(|_| CommandError::TimedOut(timeout))??;
        let output = Output { status, stdout: stdout.finish()?, stderr: stderr.finish()? };
        if !background.is_killed_after(status)
            && let Some(group) = self.group.take()
        {
            group.release();
        }
        Ok(output)
    }
}

/// One output stream of a command, and the bytes read from it.
struct Capture<P> {
    pipe: P,
    bytes: Vec<u8>,
}

impl<P: AsyncRead + AsFd + Unpin + TryInto<Stdio, Error = io::Error>> Capture<P> {
    fn of(pipe: P) -> Self {
        Capture { pipe, bytes: Vec::new() }
    }

    /// Reads the pipe until every process has closed it.
    async fn read_to_end(&mut self) -> io::Result<()> {
        loop {
            if self.bytes.len() >= OUTPUT_MAX {
                self.bytes.drain(..OUTPUT_MAX / 2);
            }
            self.bytes.reserve(8 << 10);
            if self.pipe.read_buf(&mut self.bytes).await? == 0 {
                return Ok(());
            }
        }
    }

    /// Returns all output of a command that has exited, without waiting for the pipe to close.
    fn finish(mut self) -> io::Result<Vec<u8>> {
        let (end, mut chunk) = (self.bytes.len() + PIPE_CAPACITY, [0; 8 << 10]);
        while self.bytes.len() < end {
            // The pipe is non-blocking.
            match rustix::io::read(&self.pipe, &mut chunk).map_err(io::Error::from) {
                Ok(0) => return Ok(self.bytes),
                Ok(length) => self.bytes.extend(&chunk[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        // A background process still has the pipe, and closing it would kill that process at its
        // next write. It may be a node that outlives the run, so `cat` reads in our place.
        let mut reader = Command::new("cat");
        reader.stdin(self.pipe.try_into()?).stdout(Stdio::null()).stderr(Stdio::null());
        reader.process_group(0).spawn()?;
        Ok(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    async fn shell(script: &str, directory: &Path, limit: Duration) -> Result<String, String> {
        let mut command = Command::new("/bin/sh");
        let output = run(command.args(["-c", script]).current_dir(directory), limit).await;
        output.map(|bytes| String::from_utf8(bytes).unwrap()).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn a_background_process_neither_delays_the_command_nor_dies_of_its_output() {
        let background = "(for i in $(seq 6000); do [ -e go ] && break; sleep 0.01; done; \
                          head -c 300000 /dev/zero && echo late >&2 && : > alive) &";
        let directory = tempfile::tempdir().unwrap();
        let result = shell(&format!("{background} echo early"), directory.path(), LONG).await;
        assert_eq!(result.as_deref(), Ok("early\n"));
        let wait = ": > go; until [ -e alive ]; do sleep 0.01; done";
        assert_eq!(shell(wait, directory.path(), LONG).await.as_deref(), Ok(""));
        let failed = shell("sleep 600 & echo no >&2; exit 3", directory.path(), LONG).await;
        assert_eq!(failed.unwrap_err(), "exit status: 3: no");
    }

    #[tokio::test]
    async fn output_is_complete_up_to_the_limit_and_then_keeps_its_end() {
        for size in [0, 1, 65_537, 3 << 20, OUTPUT_MAX + (1 << 20)] {
            let script = format!("head -c {size} /dev/zero; echo end");
            let output = shell(&script, Path::new("."), LONG).await.unwrap();
            assert!(output.ends_with("end\n"));
            assert_eq!(output.len() == size + 4, size < OUTPUT_MAX, "{size}");
        }
    }

    #[tokio::test]
    async fn a_command_that_times_out_is_an_error() {
        let result = shell("sleep 600", Path::new("."), Duration::from_millis(20)).await;
        assert_eq!(result.unwrap_err(), "the command did not end within 20ms");
    }

    fn blocking_shell(script: &str, input: Option<&str>, background: Background) -> String {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        let output = output_blocking(&mut command, Options { timeout: LONG, input, background });
        String::from_utf8(output.unwrap().stdout).unwrap()
    }

    #[test]
    fn input_is_written_while_output_is_read() {
        let input = "x".repeat(2 * PIPE_CAPACITY);
        assert!(blocking_shell("cat", Some(&input), Background::Awaited) == input);
        assert_eq!(blocking_shell("echo unread", Some(&input), Background::Awaited), "unread\n");
        assert_eq!(blocking_shell("cat", None, Background::Unmanaged), "");
    }

    #[test]
    fn the_output_of_an_awaited_background_process_is_included() {
        let script = "echo early; (sleep 0.1; echo late) &";
        assert_eq!(blocking_shell(script, None, Background::Awaited), "early\nlate\n");
    }

    #[test]
    fn only_some_outcomes_kill_the_process_group() {
        for (background, after_success, after_failure) in [
            (Background::KeptOnSuccess, false, true),
            (Background::Killed, true, true),
            (Background::Awaited, false, false),
        ] {
            assert_eq!(background.is_killed_after(ExitStatus::from_raw(0)), after_success);
            assert_eq!(background.is_killed_after(ExitStatus::from_raw(1 << 8)), after_failure);
        }
    }
}
