//! Identifies a process by its id and start time. Ids are reused, and clean-up must not kill an
//! unrelated process.

use std::io;

use serde::{Deserialize, Serialize};

/// The id and start time of a process, which together are unique until the machine reboots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The process id.
    pub pid: u32,
    /// The start time in clock ticks since boot, or `None` if it is unavailable.
    pub began: Option<u64>,
}

impl Identity {
    /// Returns the identity of the current process.
    pub fn own() -> Self {
        Self::of(std::process::id())
    }

    /// Returns the identity of the process that currently has the id `pid`.
    pub fn of(pid: u32) -> Self {
        Identity { pid, began: system::stat(pid).map(|(began, _)| began) }
    }

    /// Returns `true` if the process is running. Returns `false` if its id has been reused, or if
    /// the platform cannot verify its identity.
    pub fn is_running(self) -> bool {
        self.state().is_some_and(|state| !matches!(state, 'Z' | 'X'))
    }

    /// Returns `true` if the process is stopped by a signal.
    pub(crate) fn is_stopped(self) -> bool {
        self.state() == Some('T')
    }

    fn state(self) -> Option<char> {
        let (began, state) = system::stat(self.pid)?;
        (self.began == Some(began)).then_some(state)
    }

    /// Kills the process with SIGKILL. Returns `false` if it was not running.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent.
    pub fn kill(self) -> io::Result<bool> {
        system::kill(self)
    }
}

/// Returns the kernel's boot id, which changes at every reboot.
pub(crate) fn boot_id() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(name.trim().to_owned())
}

/// Returns the name of this process's PID namespace. Process ids mean nothing in another.
pub(crate) fn pid_namespace() -> Option<std::path::PathBuf> {
    std::fs::read_link("/proc/self/ns/pid").ok()
}

#[cfg(target_os = "linux")]
mod system {
    use std::io;

    use procfs::process::Process;
    use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

    use super::Identity;

    /// Returns the start time and state of process `pid`.
    pub(crate) fn stat(pid: u32) -> Option<(u64, char)> {
        let stat = Process::new(i32::try_from(pid).ok()?).ok()?.stat().ok()?;
        Some((stat.starttime, stat.state))
    }

    pub(crate) fn kill(identity: Identity) -> io::Result<bool> {
        let number = i32::try_from(identity.pid).ok().and_then(Pid::from_raw);
        let Some(number) = number else { return Ok(false) };
        // Use a pidfd, because the id could be reused between the check and the signal.
        let handle = match pidfd_open(number, PidfdFlags::empty()) {
            Ok(handle) => handle,
            Err(rustix::io::Errno::SRCH) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        if !identity.is_running() {
            return Ok(false);
        }
        match pidfd_send_signal(&handle, Signal::KILL) {
            Err(rustix::io::Errno::SRCH) => Ok(false),
            sent => Ok(sent.map(|()| true)?),
        }
    }
}

/// Other platforms cannot detect a reused process id, so nothing is killed there.
#[cfg(not(target_os = "linux"))]
mod system {
    use std::io;

    use super::Identity;

    pub(crate) fn stat(_: u32) -> Option<(u64, char)> {
        None
    }

    pub(crate) fn kill(_: Identity) -> io::Result<bool> {
        Ok(false)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn an_exited_process_or_reused_id_is_not_killed() {
        let mut child = Command::new("sleep").arg("600").spawn().expect("spawn sleep");
        let identity = Identity::of(child.id());
        let other = Identity { began: identity.began.map(|began| began + 1), ..identity };
        let unknown = Identity { began: None, ..identity };
        for mismatch in [other, unknown] {
            assert!(
                !mismatch.is_running()
                    && !mismatch.kill().expect("killing a missing process is not an error")
            );
        }
        assert!(identity.is_running(), "killing a mismatched identity must not kill the process");
        assert!(identity.kill().expect("kill the child"));
        child.wait().expect("wait for the child");
        assert!(
            !identity.is_running()
                && !identity.kill().expect("killing a missing process is not an error")
        );
        assert!(Identity::own().is_running());
    }
}
