//! Finds and runs the external tools that set up networks and disks, such as `ip` and `mount`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Command;

use crate::os::runner::{self, Background, CommandError, Options};

/// Timeout for a tool. It is long, so that only a hang reaches it, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An external tool and the package that provides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tool {
    /// The name of its file.
    pub name: &'static str,
    /// The package name in Debian, Ubuntu and most other distributions.
    pub package: &'static str,
}

pub(crate) const FSFREEZE: Tool = Tool { name: "fsfreeze", package: "util-linux" };
pub(crate) const IP: Tool = Tool { name: "ip", package: "iproute2" };
pub(crate) const LOSETUP: Tool = Tool { name: "losetup", package: "mount" };
pub(crate) const MKFS_EXT4: Tool = Tool { name: "mkfs.ext4", package: "e2fsprogs" };
pub(crate) const MOUNT: Tool = Tool { name: "mount", package: "mount" };
pub(crate) const NSENTER: Tool = Tool { name: "nsenter", package: "util-linux" };
pub(crate) const SS: Tool = Tool { name: "ss", package: "iproute2" };
pub(crate) const STRACE: Tool = Tool { name: "strace", package: "strace" };
pub(crate) const TC: Tool = Tool { name: "tc", package: "iproute2" };
pub(crate) const UMOUNT: Tool = Tool { name: "umount", package: "mount" };
pub(crate) const UNSHARE: Tool = Tool { name: "unshare", package: "util-linux" };

/// The reason why a tool did not succeed.
#[derive(Debug)]
pub(crate) enum ToolError {
    Missing(Tool),
    Failed { command: String, message: String },
}

impl ToolError {
    pub(crate) fn failed(command: &std::process::Command, message: String) -> Self {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let command = words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");
        ToolError::Failed { command, message }
    }
}

/// Whether this process is root on the machine, not only in a user namespace.
fn is_real_root() -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_initial_namespace = map.split_whitespace().eq(["0", "0", "4294967295"]);
    is_initial_namespace && rustix::process::geteuid().is_root()
}

/// The variable that names the directory of a sandbox without namespaces to the processes in it.
pub(crate) const DIRECTORY_VARIABLE: &str = "RASHOMON_NODE_FILES";

/// Returns whether this process is in a sandbox that lacks namespaces.
pub fn lacks_namespaces() -> bool {
    std::env::var_os(DIRECTORY_VARIABLE).is_some()
}

/// Returns whether nodes can get disks of their own. Otherwise power loss is simulated.
pub fn can_mount_volumes() -> bool {
    let has_loop_devices =
        ["/dev/loop-control", "/dev/loop0"].iter().any(|device| Path::new(device).exists());
    is_real_root()
        && !lacks_namespaces()
        && has_loop_devices
        && Tool::missing(&[MKFS_EXT4, LOSETUP]).is_empty()
}

/// Returns whether iproute2 is installed without `tc` or `ss`, which only the faults `limit` and
/// `half-open` need. Fedora and Alpine package them separately.
pub fn lacks_link_tools() -> bool {
    !lacks_namespaces() && IP.find().is_ok() && !Tool::missing(&[TC, SS]).is_empty()
}

impl Tool {
    /// The tools without which no node can start in a sandbox.
    pub const SANDBOX: [Tool; 4] = [UNSHARE, NSENTER, MOUNT, IP];

    /// Returns those of `tools` that are not installed.
    pub fn missing(tools: &[Tool]) -> Vec<Tool> {
        tools.iter().copied().filter(|tool| tool.find().is_err()).collect()
    }

    /// Returns a message with one command that installs all `missing` tools, if there are any.
    pub fn installation_advice(missing: &[Tool]) -> Option<String> {
        let names: BTreeSet<String> =
            missing.iter().map(|tool| format!("`{}`", tool.name)).collect();
        let packages: BTreeSet<&str> =
            missing.iter().flat_map(|tool| tool.package.split(' ')).collect();
        let verb = match names.len() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        let names = names.into_iter().collect::<Vec<_>>().join(", ");
        let packages = packages.into_iter().collect::<Vec<_>>().join(" ");
        Some(format!(
            "{names} {verb} not installed; on Debian and Ubuntu: apt-get install {packages}"
        ))
    }

    /// Returns the tool's path. Also searches the standard system directories, because `/usr/sbin`
    /// and `/sbin` are not in an ordinary Debian user's `PATH`.
    pub(crate) fn find(self) -> Result<PathBuf, ToolError> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let directories = std::env::split_paths(&path)
            .chain(["/usr/sbin", "/sbin", "/usr/bin", "/bin"].map(PathBuf::from));
        directories
            .map(|directory| directory.join(self.name))
            .find(|program| program.is_file())
            .ok_or(ToolError::Missing(self))
    }

    /// Returns a command that runs the tool in its own process group, so that Ctrl-C cannot
    /// interrupt it while it heals a fault.
    pub(crate) fn command(self) -> Result<Command, ToolError> {
        let mut command = Command::new(self.find()?);
        command.env("LC_ALL", "C").process_group(0);
        Ok(command)
    }
}

/// Runs a command from [`Tool::command`] with the standard input `input`, and returns its standard
/// output. Kills its process group after [`TIMEOUT`].
pub(crate) fn run(command: &mut Command, input: &str) -> Result<String, ToolError> {
    run_within(command, input, TIMEOUT)
        .map_err(|message| ToolError::failed(command.as_std(), message))
}

fn run_within(command: &mut Command, input: &str, timeout: Duration) -> Result<String, String> {
    let options = Options { timeout, input: Some(input), background: Background::Awaited };
    let output = runner::output_blocking(command, options).map_err(|error| match error {
        CommandError::TimedOut(_) => format!("it did not end within {timeout:?}"),
        error => error.to_string(),
    })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(if stderr.is_empty() { output.status.to_string() } else { stderr })
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Tool { name: "sh", package: "dash" }.command().unwrap();
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_tool_returns_its_output_or_the_reason_for_its_failure() {
        for (script, expected) in [
            ("cat", Ok("input")),
            ("echo out; echo reason >&2; exit 1", Err("reason")),
            ("exit 3", Err("exit status: 3")),
        ] {
            let result = run_within(&mut shell(script), "input", TIMEOUT);
            assert_eq!(result.as_deref().map_err(String::as_str), expected, "{script}");
        }
    }

    #[test]
    fn a_tool_that_hangs_is_killed_with_its_children() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let mut command = shell(r#"sleep 600 > "$0" & wait"#);
        command.arg(&pipe);
        // Without `O_NONBLOCK`, opening would wait for the child.
        let flags = rustix::fs::OFlags::RDONLY | rustix::fs::OFlags::NONBLOCK;
        let reader =
            rustix::fs::open(&pipe, flags | rustix::fs::OFlags::CLOEXEC, 0.into()).unwrap();
        let result = run_within(&mut command, "", Duration::from_millis(300));
        assert_eq!(result, Err("it did not end within 300ms".into()));
        // The read fails with `WouldBlock` for as long as `sleep` holds the pipe open.
        let mut reader = std::fs::File::from(reader);
        let mut polls = (0..3_000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
        assert!(polls.any(|_| reader.read(&mut [0]).is_ok()));
    }
}
