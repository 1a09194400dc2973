//! Commands of a store's file: written as in a shell, and run in the file's directory.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tokio::process::Command;

use super::template::{Lists, Names, OfNode, Template};
use crate::api::{Place, Places};
use crate::process_group::ProcessGroup;

/// The shell that reads commands.
pub(super) const SHELL: &str = "/bin/sh";

/// A program that keeps running, ready for any node.
#[derive(Clone, Debug)]
pub(super) struct Shell {
    pub(super) command: Template<OfNode>,
    pub(super) lists: Lists,
    /// Where it is run.
    pub(super) directory: Arc<Path>,
}

impl Shell {
    /// Returns the command for a node. The shell becomes the program, so that signals reach it.
    pub(super) fn command(&self, place: Place, places: &Places) -> Command {
        let names = Names { place, places, lists: &self.lists };
        let value = |name: &str| if name == "data" { String::new() } else { names.get(name) };
        let mut command = Command::new(SHELL);
        command.arg("-c").arg(format!("cd \"$0\" && exec {}", self.command.fill(value)));
        command.arg(&*self.directory);
        command
    }
}

/// Runs `script` to its end, and returns its standard output. It gets `pid` as the variable `NODE_PID`.
///
/// # Errors
/// When it fails, with its standard error, or does not end within `limit`.
pub(super) async fn run(
    script: &str,
    directory: &Path,
    pid: Option<u32>,
    limit: Duration,
) -> Result<String, String> {
    let mut command = Command::new(SHELL);
    command.args(["-c", script]).current_dir(directory).process_group(0);
    command.envs(pid.map(|pid| ("NODE_PID", pid.to_string())));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().map_err(|error| error.to_string())?;
    let group = ProcessGroup::of(&child);
    let output = tokio::time::timeout(limit, child.wait_with_output()).await;
    let output = output.map_err(|_| format!("it did not end within {limit:?}"))?;
    let output = output.map_err(|error| error.to_string())?;
    // It may have started something in the background on purpose.
    group.release();
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => {
            Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))
        }
    }
}
