//! What stands in for the sandbox where namespaces are forbidden: a directory for the nodes' files,
//! and a guard that removes it and kills all processes of the run when the harness is gone.
//!
//! The processes are tagged. A tag is the sandbox's
//! number followed by six digits, which name the network and the node.

#![allow(unsafe_code)]

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::fs::StatVfsMountFlags;
use rustix::process::{Pid, Resource, Rlimit, WaitOptions, getpid, getrlimit, setrlimit};

use super::addresses::Subnet;
use crate::language::nodes::Node;
use crate::os::process_set::ProcessSet;
use crate::os::seccomp::seccomp_listener_error;
use crate::os::tool::DIRECTORY_VARIABLE;

const TAGS_PER_SANDBOX: u64 = 1_000_000;
/// The free space from which `/dev/shm` holds the nodes' files. Docker's has only 64 MiB.
const MIN_SHARED_MEMORY_BYTES: u64 = 2 << 30;

/// Waits for the end of its input, and cleans up. It is a shell, and has its arguments in variables,
/// so that killing the harness by name spares it. Zombies keep their tags, so it stops when the list
/// of processes stays the same.
const GUARD_SCRIPT: &str = r#"trap '' HUP INT TERM; read -r _
while last=$found; found=$(grep -lsE "^Max file locks +[0-9]+ +$NUMBER[0-9]{6} " /proc/[0-9]*/limits); [ "$found" != "$last" ]; do
    for file in $found; do file=${file#/proc/}; kill -KILL "${file%/limits}"; done
done
rm -rf "$DIRECTORY" || { sleep 1; chmod -R u+rwx "$DIRECTORY"; rm -rf "$DIRECTORY"; }"#;

/// Returns `false` if this process runs in a [`sandbox_without_namespaces`].
pub fn has_namespaces() -> bool {
    !crate::os::tool::lacks_namespaces()
}

/// Returns the directory for the nodes' files, which disappears with the sandbox.
pub fn files_directory() -> PathBuf {
    std::env::var_os(DIRECTORY_VARIABLE).map_or_else(|| "/run/rashomon".into(), PathBuf::from)
}

/// Ends a sandbox without namespaces when it is dropped, or when this process dies.
#[derive(Debug)]
pub struct SandboxGuard(Child);

impl Drop for SandboxGuard {
    fn drop(&mut self) {
        // This closes the guard's input.
        let _ = self.0.wait();
    }
}

/// Like `sandbox`, but needs no privilege and none of its tools. The
/// [`Hosts`](crate::inject::hosts::Hosts) of `program` are loopback addresses.
///
/// # Errors
/// Fails if the kernel cannot report system calls, or if there is no temporary directory.
pub fn sandbox_without_namespaces(program: &Path) -> io::Result<(Command, SandboxGuard)> {
    check_kernel()?;
    let number: u64 = rand::random_range(1_000_000_000..10_000_000_000);
    let directory = temporary_directory().canonicalize()?.join(format!("rashomon-{number}"));
    DirBuilder::new().mode(0o700).create(&directory).map_err(|error| {
        io::Error::other(format!("cannot create {}: {error}", directory.display()))
    })?;
    let mut guard = Command::new("/bin/sh");
    guard
        .args(["-c", GUARD_SCRIPT])
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    guard.env("NUMBER", number.to_string()).env("DIRECTORY", &directory).process_group(0);
    guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let guard = SandboxGuard(guard.spawn()?);
    let mut command = Command::new(program);
    command.env(DIRECTORY_VARIABLE, directory);
    // The highest tag, because a process can only lower a limit.
    tag(&mut command, (number + 1) * TAGS_PER_SANDBOX - 1);
    Ok((command, guard))
}

fn check_kernel() -> io::Result<()> {
    let system = rustix::system::uname();
    let release = system.release().to_string_lossy();
    let version = release.split('.').map_while(|part| part.parse::<u32>().ok());
    if version.lt([5, 14]) {
        return Err(io::Error::other(format!("Linux {release} is older than 5.14")));
    }
    match seccomp_listener_error() {
        Some(error) if error.raw_os_error() == Some(libc::EBUSY) => Err(io::Error::other(
            "another program has the only seccomp listener. On WSL2, that is its mirrored networking: \
             set `networkingMode=nat` in .wslconfig, and run `wsl --shutdown`",
        )),
        Some(error) => Err(io::Error::other(format!("no seccomp listener is available: {error}"))),
        None => Ok(()),
    }
}

/// Returns a directory in memory if there is a large one, because databases preallocate their logs.
fn temporary_directory() -> PathBuf {
    let is_suitable = rustix::fs::statvfs("/dev/shm").is_ok_and(|memory| {
        let forbidden = StatVfsMountFlags::NOEXEC | StatVfsMountFlags::RDONLY;
        memory.f_bavail * memory.f_frsize >= MIN_SHARED_MEMORY_BYTES
            && !memory.f_flag.intersects(forbidden)
    });
    if is_suitable { "/dev/shm".into() } else { std::env::temp_dir() }
}

/// Returns the tag of the processes of `node`.
pub(super) fn tag_of(subnet: Subnet, node: Node) -> u64 {
    let own = getrlimit(Resource::Locks).maximum.unwrap_or(u64::MAX / 2);
    own - own % TAGS_PER_SANDBOX + 1_000 * u64::from(subnet.0) + u64::from(node.0)
}

/// Returns the harness and the client programs and commands that it has started.
pub(super) fn processes_outside_nodes() -> ProcessSet {
    ProcessSet::Tagged(getrlimit(Resource::Locks).maximum.unwrap_or(0))
}

/// Gives `tag` to the process of `command` and its descendants.
pub(super) fn tag(command: &mut Command, tag: u64) {
    let limit = Rlimit { current: Some(tag), maximum: Some(tag) };
    // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
    unsafe { command.pre_exec(move || Ok(setrlimit(Resource::Locks, limit)?)) };
}

/// Makes this process the parent of its orphaned descendants. Ubuntu lets it read the memory only of
/// descendants, and process 1 of a container may never reap them.
pub(super) fn adopt_orphans() -> io::Result<()> {
    Ok(rustix::process::set_child_subreaper(Some(getpid()))?)
}

/// Reaps the adopted processes that have exited. The children that this process has started, and
/// waits for elsewhere, are in its session, and either in its process group or in their own.
pub(super) fn reap_orphans() {
    let Ok(own) = procfs::process::Process::myself().and_then(|own| own.stat()) else { return };
    let names =
        fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.file_name());
    for pid in names.filter_map(|name| name.to_str()?.parse().ok()) {
        let Ok(other) = procfs::process::Process::new(pid).and_then(|process| process.stat())
        else {
            continue;
        };
        let is_adopted = other.session != own.session || ![pid, own.pgrp].contains(&other.pgrp);
        if let Some(pid) =
            Pid::from_raw(pid).filter(|_| other.state == 'Z' && other.ppid == own.pid && is_adopted)
        {
            let _ = rustix::process::waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }
}
