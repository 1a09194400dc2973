//! The sandbox: a user, network, mount, IPC and process namespace around everything.
//!
//! Inside, an ordinary user can make namespaces, bridges and rules, and sees none of the machine's
//! own. The sandbox ends with its first process, and all other processes, links and rules in it end
//! with it. So nothing has to be cleaned up, and parallel runs are separate. Containers without
//! root are made the same way (`user_namespaces(7)`).

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use super::HostsError;
use super::tool::{IP, UNSHARE};

/// What the first process does. `ip netns` keeps its names in a directory that only root can write to. It gives every
/// process mounts of its own; what is unmounted below a shared one is gone from all of them.
///
/// The program is a child of the shell, which goes on as the first process. Whose parent is killed becomes a child of
/// the first process, and stays a zombie until that one asks for it. A shell does; the program would not.
///
/// The route applies to the networks of runs that have ended. Without it a connection to them fails at once, and a client
/// library that then retries without yielding, as ZooKeeper's does, blocks the runtime for all later runs.
const FURNISH: &str = r#"mount -t tmpfs tmpfs /run && mount --make-shared /run && mkdir /run/netns && "$0" link set lo up && "$0" route add 10.77.0.0/16 dev lo table default && "$@"; exit $?"#;

/// A command that runs a program in a new sandbox. [`Hosts`](super::Hosts) can
/// be opened there without root. When the program ends, all other processes in the sandbox are
/// killed. When the command is killed, the program is, too.
///
/// The network outside cannot be seen. Files are the same, except for an empty `/run`. The program
/// runs as root, but its files belong to the caller.
///
/// # Errors
/// When a program that this needs is not installed.
pub fn sandbox(program: &Path) -> Result<Command, HostsError> {
    enter(&["--user", "--map-root-user"], program)
}

/// A sandbox for root, who stays root of the whole machine: to try what only root can do, without
/// leaving anything on the machine.
///
/// # Errors
/// When a program that this needs is not installed.
pub fn sandbox_of_root(program: &Path) -> Result<Command, HostsError> {
    enter(&[], program)
}

/// Whether this process runs in a sandbox.
pub(super) fn is_inside() -> bool {
    std::fs::read_to_string("/proc/1/cmdline").is_ok_and(|words| words.contains(FURNISH))
}

fn enter(user: &[&str], program: &Path) -> Result<Command, HostsError> {
    let mut command = Command::new(UNSHARE.find()?);
    command
        .args(user)
        .args(["--net", "--mount", "--ipc", "--pid", "--fork"])
        .args(["--mount-proc", "--propagation", "private", "--kill-child"])
        .args([OsStr::new("sh"), OsStr::new("-c"), OsStr::new(FURNISH)])
        .arg(IP.find()?)
        .arg(program);
    Ok(command)
}
