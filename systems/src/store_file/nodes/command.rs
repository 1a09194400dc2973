//! Runs the shell commands of a store file, in the file's directory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::run_files::{redaction, transcript};
use rashomon_nemesis::internal::os::{proxy_variables, runner};
use tokio::process::Command;

use super::server_command::exec_server;
use crate::store_file::format::template::{ListFormat, NodePlaceholders, NodeScope, Template};

/// The shell that interprets commands.
pub(crate) const SHELL: &str = "/bin/sh";

/// A command template for a long-running process, which can be instantiated for any node.
#[derive(Clone, Debug)]
pub(crate) struct NodeCommandTemplate {
    pub(crate) command: Template<NodeScope>,
    pub(crate) list_format: ListFormat,
    /// The working directory.
    pub(crate) directory: Arc<Path>,
    pub(crate) hosts_file: Option<PathBuf>,
}

/// Returns the words before a program that make it see `hosts_file`, if given, as `/etc/hosts`.
pub(crate) fn hosts_wrapper(hosts_file: Option<&Path>) -> Vec<OsString> {
    let Some(hosts_file) = hosts_file else { return Vec::new() };
    let script = r#"mount --bind "$0" /etc/hosts && exec "$@""#;
    let words = ["unshare", "--mount", "--propagation=slave", SHELL, "-c", script];
    words.into_iter().map(OsString::from).chain([hosts_file.into()]).collect()
}

/// Returns the command that starts a shell. If `hosts_file` is given, the shell sees it as
/// `/etc/hosts`.
fn shell(hosts_file: Option<&Path>) -> Command {
    let words = [hosts_wrapper(hosts_file), vec![SHELL.into()]].concat();
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    proxy_variables::bypass(command.as_std_mut());
    command
}

impl NodeCommandTemplate {
    /// Builds the command for a node. The shell uses `exec`, so that signals reach the process
    /// itself.
    pub(crate) fn command(&self, endpoint: Endpoint, endpoints: &Endpoints) -> Command {
        let names = NodePlaceholders { endpoint, endpoints, list_format: &self.list_format };
        let script = self.command.fill(|name| names.get(name));
        // A client needs no `exec`, because its whole process group is killed.
        let script = exec_server(&script).unwrap_or(script);
        let mut command = shell(self.hosts_file.as_deref());
        command.arg("-c").arg(format!("cd \"$0\" && {script}")).arg(&*self.directory);
        command
    }
}

/// Runs `script` to completion, and returns its standard output. `pid` is passed in the environment
/// variable `NODE_PID`.
///
/// # Errors
/// When the script does not finish within `limit`, or fails. The message then includes its standard
/// error.
pub(crate) async fn run(
    script: &str,
    (directory, hosts_file): (&Path, Option<&Path>),
    pid: Option<u32>,
    limit: Duration,
) -> Result<Vec<u8>, String> {
    transcript::note(format_args!("$ {script}"));
    let mut command = shell(hosts_file);
    command.args(["-c", script]).current_dir(directory);
    command.envs(pid.map(|pid| ("NODE_PID", pid.to_string())));
    runner::run(&mut command, limit).await.map_err(|error| redaction::redact(&error.to_string()))
}
