//! Runs the shell commands of a store file, in the file's directory.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tokio::process::Command;

use super::template::{ListFormat, NodePlaceholders, NodeScope, Template};
use crate::api::{Endpoint, Endpoints};
use crate::process_group::ProcessGroup;

/// The shell that interprets commands.
pub(super) const SHELL: &str = "/bin/sh";

/// A command template for a long-running process, which can be instantiated for any node.
#[derive(Clone, Debug)]
pub(super) struct NodeCommandTemplate {
    pub(super) command: Template<NodeScope>,
    pub(super) list_format: ListFormat,
    /// The working directory.
    pub(super) directory: Arc<Path>,
}

impl NodeCommandTemplate {
    /// Builds the command for a node. The shell uses `exec`, so that signals reach the process
    /// itself.
    pub(super) fn command(&self, endpoint: Endpoint, endpoints: &Endpoints) -> Command {
        let names = NodePlaceholders { endpoint, endpoints, list_format: &self.list_format };
        let value = |name: &str| if name == "data" { String::new() } else { names.get(name) };
        let mut command = Command::new(SHELL);
        command.arg("-c").arg(format!("cd \"$0\" && exec {}", self.command.fill(value)));
        command.arg(&*self.directory);
        command
    }
}

/// Runs `script` to completion, and returns its standard output. `pid` is passed in the environment
/// variable `NODE_PID`.
///
/// # Errors
/// When the script does not finish within `limit`, or fails. The message then includes its standard
/// error.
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
    let output = output.map_err(|_| format!("the command did not end within {limit:?}"))?;
    let output = output.map_err(|error| error.to_string())?;
    // Do not kill the process group: the script may have started a background process on purpose.
    group.release();
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => {
            Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))
        }
    }
}
