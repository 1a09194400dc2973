//! Kills a child process together with the processes that it has started.

use std::io;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

/// The process group that a child process leads. Dropping this kills the group.
///
/// The group's id can be reused once its leader is reaped and its other processes have exited. So a
/// group is killed at most once, and gets no signal afterwards.
#[derive(Debug)]
pub struct ProcessGroup {
    /// The group's id, until the group is killed or released.
    id: Option<Pid>,
}

impl ProcessGroup {
    /// Starts `command` in a new process group, which Ctrl-C does not reach. Dropping the child kills
    /// only that process. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub fn spawn(command: &mut Command) -> io::Result<(Child, ProcessGroup)> {
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        let leader = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok((child, ProcessGroup::led_by(leader)))
    }

    /// Returns the group of a child that was started with `process_group(0)`. `leader` is `None` if
    /// the child has been reaped, and the group then gets no signals.
    pub(crate) fn led_by(leader: Option<Pid>) -> Self {
        ProcessGroup { id: leader }
    }

    /// Sends `signal` to every process in the group. Returns `false` if no process got it.
    pub fn signal(&self, signal: Signal) -> bool {
        self.id.is_some_and(|id| kill_process_group(id, signal).is_ok())
    }

    /// Sends SIGKILL to every process in the group, without waiting.
    pub(crate) fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.id = None;
    }

    /// Lets the remaining processes of the group keep running.
    pub(super) fn release(mut self) {
        self.id = None;
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    fn sleeper() -> (Child, ProcessGroup) {
        ProcessGroup::spawn(Command::new("sleep").arg("600")).unwrap()
    }

    #[tokio::test]
    async fn dropping_a_group_kills_it() {
        let (mut child, group) = sleeper();
        drop(group);
        assert_eq!(child.wait().await.unwrap().signal(), Some(Signal::KILL.as_raw()));
    }

    #[tokio::test]
    async fn a_released_group_keeps_running() {
        let (mut child, group) = sleeper();
        let same_group = ProcessGroup::led_by(group.id);
        group.release();
        assert!(same_group.signal(Signal::TERM));
        same_group.release();
        assert_eq!(child.wait().await.unwrap().signal(), Some(Signal::TERM.as_raw()));
    }

    #[tokio::test]
    async fn a_killed_group_gets_no_more_signals() {
        let (_child, mut group) = sleeper();
        assert!(group.signal(Signal::CONT));
        group.kill();
        assert!(!group.signal(Signal::CONT));
    }
}
