//! Runs a command in the container of a node.

use std::io::{self, ErrorKind};
use std::time::Duration;

use super::Confinement;
use crate::os::runner::{Background, CommandError, Options, Running, stdout_on_success};

/// Like [`run`](crate::os::runner::run), but in the container of the process `pid`. Ends the command's background processes.
///
/// # Errors
/// Fails like [`run`](crate::os::runner::run), or if the process `pid` has exited.
pub async fn run_beside(
    pid: u32,
    confinement: &Confinement,
    command: std::process::Command,
    timeout: Duration,
) -> Result<Vec<u8>, CommandError> {
    let options = Options { timeout, input: None, background: Background::Killed };
    let start =
        move |confined: std::process::Command| Running::start(&mut confined.into(), options);
    let confinement = confinement.clone();
    let (mut sender, receiver) = tokio::sync::oneshot::channel();
    // The container cannot finish exiting until the command is reaped. That must not depend on the
    // caller, which may be waiting for the container, so the command gets a thread of its own.
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let output = runtime.map_err(CommandError::from).and_then(|runtime| {
            runtime.block_on(async {
                let mut running = confinement.spawn_beside(pid, command, start)?;
                let output = tokio::select! {
                    output = running.wait() => output,
                    () = sender.closed() => Err(io::Error::from(ErrorKind::Interrupted).into()),
                };
                running.group = None;
                // An error means that the command has been reaped.
                let _ = running.child.kill().await;
                output
            })
        });
        let _ = sender.send(output);
    };
    std::thread::Builder::new().name("command".into()).spawn(run)?;
    let mut output = receiver.await.map_err(io::Error::other)??;
    if !output.status.success() {
        // A health check may report its failure on either stream.
        output.stderr.splice(..0, output.stdout.drain(..));
    }
    stdout_on_success(output)
}
