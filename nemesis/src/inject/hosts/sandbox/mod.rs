//! The sandbox: user, network, mount, IPC and PID namespaces around a whole run.
//!
//! Inside it, an unprivileged user can create namespaces, bridges and firewall rules, and cannot
//! see those of the machine. When the sandbox's first process exits, all its other processes, links
//! and rules disappear, so no clean-up is needed and parallel runs are isolated. Rootless
//! containers work the same way (`user_namespaces(7)`).

pub mod host_names;
mod kept_directories;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::HostsError;
use crate::os::tool::{IP, UNSHARE};
use kept_directories::kept_directories;

/// The script that runs as PID 1 in the sandbox.
///
/// `/run` gets a tmpfs because `ip netns` needs a writable `/run/netns`. The mount is shared
/// because `ip netns exec` gives each process its own mount namespace, and unmounts must propagate
/// to all of them. The arguments before `--` are the links and directories of the old `/run` that stay.
/// The tmpfs is prepared in another place, because `mount` itself may be in one of them.
///
/// The shell stays PID 1 and runs the binary as its child. Orphans are reparented to PID 1 and
/// remain zombies until it reaps them, which a shell does and the binary would not.
///
/// The fallback route keeps the subnets of finished runs routable. Without it, connections to them
/// fail immediately. A client library that retries without yielding, such as ZooKeeper's, would
/// then block the async runtime for all later runs.
const INIT_SCRIPT: &str = r#"new=/proc/sys; mount -n -t tmpfs tmpfs $new || exit; while [ "$1" != -- ]; do if [ -L "/run/$1" ]; then cp -P "/run/$1" $new; else mkdir -p "$new/$1" && mount -n --rbind "/run/$1" "$new/$1"; fi || exit; shift; done; shift; mount -n --move $new /run && mount -n --make-shared /run && mkdir -p /run/netns && "$0" link set lo up && "$0" route add 10.77.0.0/16 dev lo table default && "$@"; exit $?"#;

/// Returns a command that runs `program` in a new sandbox, where [`Hosts`](super::Hosts) can be
/// opened without root. When `program` exits, all other processes in the sandbox are killed.
/// Killing the command kills `program` too.
///
/// The outside network is unreachable. The file system is shared, except for `/run`, which has only
/// the directories of the programs and files that this process's environment and arguments name.
/// `program` runs as root inside the sandbox, but the files that it creates belong to the caller.
///
/// # Errors
/// Fails if a required tool is not installed.
pub fn sandbox(program: &Path) -> Result<Command, HostsError> {
    unshare_command(&["--user", "--map-root-user"], program)
}

/// Like [`sandbox`], but also maps the caller's subordinate user and group IDs, if the machine has
/// them (`subuid(5)`). Processes in the sandbox can then change their user and the owners of files.
///
/// # Errors
/// Fails if a required tool is not installed.
pub fn sandbox_with_user_ids(program: &Path) -> Result<Command, HostsError> {
    let options = ["--user", "--map-root-user", "--map-auto"];
    let unshare = UNSHARE.find()?;
    let works = |options: &[&str]| {
        let probe = Command::new(&unshare).args(options).arg("true").output();
        probe.is_ok_and(|output| output.status.success())
    };
    // If the namespace is refused, the child that `--map-auto` has forked never exits.
    let has_ids = works(&options[..2]) && works(&options);
    unshare_command(&options[..2 + usize::from(has_ids)], program)
}

/// Like [`sandbox`], but without a user namespace, so that root keeps its real privileges. Use this
/// for faults that need root, without leaving anything behind on the machine.
///
/// # Errors
/// Fails if a required tool is not installed.
pub fn privileged_sandbox(program: &Path) -> Result<Command, HostsError> {
    unshare_command(&[], program)
}

/// Returns `true` if this process runs in a sandbox.
pub(super) fn is_inside_sandbox() -> bool {
    std::fs::read_to_string("/proc/1/cmdline").is_ok_and(|cmdline| cmdline.contains(INIT_SCRIPT))
}

/// Returns the machine's links and directories under `/run` that are visible in this process's sandbox.
pub(super) fn machine_directories_in_run() -> Vec<PathBuf> {
    let cmdline = std::fs::read("/proc/1/cmdline").unwrap_or_default();
    let words = cmdline.split(|byte| *byte == 0).map(OsStr::from_bytes);
    let kept =
        words.skip_while(|word| *word != INIT_SCRIPT).skip(2).take_while(|word| *word != "--");
    kept.map(|relative| Path::new("/run").join(relative)).collect()
}

fn unshare_command(user_options: &[&str], program: &Path) -> Result<Command, HostsError> {
    let mut command = Command::new(UNSHARE.find()?);
    command
        .args(user_options)
        .args(["--net", "--mount", "--ipc", "--pid", "--fork"])
        .args(["--mount-proc", "--propagation", "private", "--kill-child"])
        .args([OsStr::new("sh"), OsStr::new("-c"), OsStr::new(INIT_SCRIPT)])
        .arg(IP.find()?)
        .args(kept_directories(program))
        .arg("--")
        .arg(program);
    Ok(command)
}
