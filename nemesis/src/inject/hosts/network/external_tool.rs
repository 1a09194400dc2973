//! Builds the commands of the networking tools, such as `ip` and `tc`.

use std::ffi::OsStr;

use tokio::process::Command;

use crate::inject::hosts::HostsError;
use crate::os::tool::{self, IP, Tool, ToolError};

impl From<ToolError> for HostsError {
    fn from(error: ToolError) -> Self {
        match error {
            ToolError::Missing(Tool { name, package }) => {
                HostsError::Missing { program: name, package }
            }
            ToolError::Failed { command, message } => HostsError::Failed { command, said: message },
        }
    }
}

/// A command that is ready to run, with its standard input.
#[derive(Debug)]
pub(in crate::inject::hosts) struct ToolCommand {
    command: Command,
    input: String,
}

impl ToolCommand {
    /// Creates a command that runs `tool`.
    pub(in crate::inject::hosts) fn new<S: AsRef<OsStr>>(
        tool: Tool,
        args: impl IntoIterator<Item = S>,
    ) -> Result<Self, HostsError> {
        let mut command = tool.command()?;
        command.args(args);
        Ok(ToolCommand { command, input: String::new() })
    }

    /// Creates a command that runs `tool` inside a network namespace.
    pub(in crate::inject::hosts) fn in_namespace<S: AsRef<OsStr>>(
        namespace: &str,
        tool: Tool,
        args: impl IntoIterator<Item = S>,
    ) -> Result<Self, HostsError> {
        let program = tool.find()?;
        let mut call = ToolCommand::new(IP, ["netns", "exec", namespace])?;
        call.command.arg(program).args(args);
        Ok(call)
    }

    /// Sets the standard input.
    pub(in crate::inject::hosts) fn with_input(mut self, input: impl Into<String>) -> Self {
        self.input = input.into();
        self
    }

    /// Runs the command and returns its standard output.
    pub(in crate::inject::hosts) fn run(mut self) -> Result<String, HostsError> {
        Ok(tool::run(&mut self.command, &self.input)?)
    }

    /// Runs the command without blocking the runtime.
    pub(in crate::inject::hosts) async fn run_async(self) -> Result<String, HostsError> {
        let program = self.command.as_std().get_program().to_string_lossy().into_owned();
        let result = tokio::task::spawn_blocking(|| self.run()).await;
        result.unwrap_or_else(|error| Err(HostsError::failed(&program, error.to_string())))
    }
}
