//! Finds and runs the external networking tools, such as `ip` and `nft`.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::HostsError;

/// An external tool and the package that provides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tool {
    pub(super) name: &'static str,
    /// The package name in Debian, Ubuntu and most other distributions.
    pub(super) package: &'static str,
}

pub(super) const IP: Tool = Tool { name: "ip", package: "iproute2" };
pub(super) const TC: Tool = Tool { name: "tc", package: "iproute2" };
pub(super) const SS: Tool = Tool { name: "ss", package: "iproute2" };
pub(super) const NFT: Tool = Tool { name: "nft", package: "nftables" };
pub(super) const IPTABLES: Tool = Tool { name: "iptables", package: "iptables" };
pub(super) const UNSHARE: Tool = Tool { name: "unshare", package: "util-linux" };

impl Tool {
    /// Returns the tool's path. Also searches the standard system directories, because `/usr/sbin`
    /// and `/sbin` are not in an ordinary Debian user's `PATH`.
    pub(super) fn find(self) -> Result<PathBuf, HostsError> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let directories = std::env::split_paths(&path)
            .chain(["/usr/sbin", "/sbin", "/usr/bin", "/bin"].map(PathBuf::from));
        directories
            .map(|directory| directory.join(self.name))
            .find(|program| program.is_file())
            .ok_or(HostsError::Missing { program: self.name, package: self.package })
    }
}

/// A command that is ready to run, with its standard input.
#[derive(Debug)]
pub(super) struct ToolCommand {
    command: Command,
    input: String,
}

impl ToolCommand {
    /// Creates a command that runs `tool`.
    pub(super) fn new<S: AsRef<OsStr>>(
        tool: Tool,
        args: impl IntoIterator<Item = S>,
    ) -> Result<Self, HostsError> {
        let mut command = Command::new(tool.find()?);
        // Use a separate process group, so that Ctrl-C cannot interrupt a command that heals a
        // fault.
        command.args(args).env("LC_ALL", "C").process_group(0);
        Ok(ToolCommand { command, input: String::new() })
    }

    /// Creates a command that runs `tool` inside a network namespace.
    pub(super) fn in_namespace<S: AsRef<OsStr>>(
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
    pub(super) fn with_input(mut self, input: impl Into<String>) -> Self {
        self.input = input.into();
        self
    }

    /// Runs the command and returns its standard output. The input must fit in a pipe buffer.
    pub(super) fn run(mut self) -> Result<String, HostsError> {
        let command_line = self.command_line();
        let failed = |error: io::Error| HostsError::failed(&command_line, error.to_string());
        let piped =
            self.command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().map_err(failed)?;
        if let Some(mut stdin) = child.stdin.take() {
            // If the tool exits without reading all input, it reports its own error.
            let _ = stdin.write_all(self.input.as_bytes());
        }
        let output = child.wait_with_output().map_err(failed)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(HostsError::failed(
            &command_line,
            if stderr.is_empty() { output.status.to_string() } else { stderr },
        ))
    }

    /// Runs the command without blocking the runtime.
    pub(super) async fn run_async(self) -> Result<String, HostsError> {
        let command_line = self.command_line();
        let result = tokio::task::spawn_blocking(|| self.run()).await;
        result.unwrap_or_else(|error| Err(HostsError::failed(&command_line, error.to_string())))
    }

    /// Returns the command line, for error messages.
    fn command_line(&self) -> String {
        let words = std::iter::once(self.command.get_program()).chain(self.command.get_args());
        words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ")
    }
}
