//! Runs an external command to completion, with a timeout and a limit on its output.
//!
//! A command is complete when its process exits. If it succeeds, its background processes keep
//! running, and their output is discarded.

use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};

use crate::programs::process_group::ProcessGroup;

/// Maximum number of bytes that are kept of each output stream. Older output is dropped.
const OUTPUT_MAX: usize = 64 << 20;
/// Maximum number of bytes of standard error that an error quotes.
const QUOTED_MAX: usize = 4 << 10;
/// The largest capacity that an unprivileged process can give a pipe on Linux.
const PIPE_CAPACITY: usize = 1 << 20;

/// The reason why a command did not succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ToolError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the command did not end within {0:?}")]
    TimedOut(Duration),
    #[error("{status}: {stderr}")]
    Failed { status: ExitStatus, stderr: String },
}

/// Runs `command` in a new process group, and returns its standard output. The group is killed if
/// the command fails or takes longer than `limit`, or if the future is dropped, so that it cannot
/// inject a fault later. Ctrl-C reaches neither the command nor a node that it starts.
pub(crate) async fn run(command: &mut Command, limit: Duration) -> Result<Vec<u8>, ToolError> {
    let child = spawn(command.process_group(0))?;
    let group = ProcessGroup::of(&child);
    let result = wait(child, limit).await;
    if result.is_ok() {
        group.release();
    }
    result
}

/// Like [`run`], but in the container of a node's process. Ends the command's background processes.
#[cfg(target_os = "linux")]
pub(crate) async fn run_beside(
    (pid, confinement): (u32, &rashomon_nemesis::hosts::Confinement),
    command: std::process::Command,
    limit: Duration,
) -> Result<Vec<u8>, ToolError> {
    let child =
        confinement.spawn_beside(pid, command, |it| spawn(Command::from(it).process_group(0)))?;
    let _group = ProcessGroup::of(&child);
    wait(child, limit).await
}

/// Like [`run`], but blocks the thread. It is meant for the preparation of a run, so the command
/// stays in this process's group and ends at Ctrl-C.
#[cfg(target_os = "linux")]
pub(crate) fn run_blocking(command: &mut Command, limit: Duration) -> Result<Vec<u8>, ToolError> {
    // The calling thread may belong to a runtime, and runtimes cannot be nested.
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { wait(spawn(command)?, limit).await })
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn spawn(command: &mut Command) -> io::Result<Child> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.kill_on_drop(true).spawn()
}

async fn wait(mut child: Child, limit: Duration) -> Result<Vec<u8>, ToolError> {
    let pipes = child.stdout.take().zip(child.stderr.take());
    let (stdout, stderr) = pipes.expect("both streams are piped");
    let (mut stdout, mut stderr) = (Capture::of(stdout), Capture::of(stderr));
    let exit = async {
        tokio::select! {
            status = child.wait() => status,
            error = stdout.read_until_error() => Err(error),
            error = stderr.read_until_error() => Err(error),
        }
    };
    let status =
        tokio::time::timeout(limit, exit).await.map_err(|_| ToolError::TimedOut(limit))??;
    let (stdout, stderr) = (stdout.finish()?, stderr.finish()?);
    if status.success() {
        return Ok(stdout);
    }
    let quoted = &stderr[stderr.len().saturating_sub(QUOTED_MAX)..];
    Err(ToolError::Failed { status, stderr: String::from_utf8_lossy(quoted).trim().to_owned() })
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

    /// Reads the pipe. Completes only if a read fails.
    async fn read_until_error(&mut self) -> io::Error {
        loop {
            if self.bytes.len() >= OUTPUT_MAX {
                self.bytes.drain(..OUTPUT_MAX / 2);
            }
            self.bytes.reserve(8 << 10);
            match self.pipe.read_buf(&mut self.bytes).await {
                Ok(0) => std::future::pending().await,
                Ok(_) => {}
                Err(error) => return error,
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
    use std::path::Path;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    async fn shell(script: &str, directory: &Path, limit: Duration) -> Result<String, String> {
        let mut command = Command::new("/bin/sh");
        let output = run(command.args(["-c", script]).current_dir(directory), limit).await;
        output.map(|it| String::from_utf8(it).unwrap()).map_err(|error| error.to_string())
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
}
