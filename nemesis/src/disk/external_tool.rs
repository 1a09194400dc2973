//! Runs external tools such as `mount` and `mkfs.ext4`.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::DiskError;

/// Returns the Debian package that provides `program`.
pub(super) fn debian_package(program: &str) -> &'static str {
    match program {
        "mkfs.ext4" => "e2fsprogs",
        "strace" => "strace",
        "mount" | "umount" | "losetup" => "mount",
        _ => "util-linux",
    }
}

/// Runs `command` and returns its standard output. The command gets its own process group, so that
/// Ctrl-C in the terminal cannot interrupt it while it heals a fault.
pub(super) fn run_tool(command: &mut Command) -> Result<String, DiskError> {
    let output = command.process_group(0).stdin(Stdio::null()).output();
    let output = output.map_err(|error| spawn_error(command, &error))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    let message = if stderr.is_empty() { output.status.to_string() } else { stderr };
    Err(DiskError::Tool { command: command_line(command), said: message })
}

/// Converts a failure to spawn `command` into a [`DiskError`].
pub(super) fn spawn_error(command: &Command, error: &io::Error) -> DiskError {
    let program = command.get_program().to_string_lossy().into_owned();
    match error.kind() {
        io::ErrorKind::NotFound => {
            DiskError::Missing { package: debian_package(&program), program }
        }
        _ => DiskError::Tool { command: command_line(command), said: error.to_string() },
    }
}

fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}
