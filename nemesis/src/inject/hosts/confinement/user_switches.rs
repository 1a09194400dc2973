//! Detects an entry point that restarts itself for ever, because its change of user has no effect.
//!
//! A script that finds itself running as root typically runs itself again as another user. In a
//! sandbox with one user, it then finds itself running as root again. The sign of this loop is a long
//! chain of programs in which each changes its user and then starts the next, with or without a
//! fork. A script that runs many commands as another user forms no chain.

use std::collections::HashMap;
use std::iter::successors;
use std::os::unix::fs::FileExt;

use procfs::process::Process;

/// The start of the line that is added to the log of a container when it is killed for this loop.
pub const USER_SWITCH_LOOP: &str = "rashomon: the entry point restarts itself for ever";

/// Length of a chain that counts as a loop. It is short, because each round may be slow.
const MAX_CHAIN_LENGTH: usize = 8;
/// Maximum number of processes that are remembered.
const MAX_PROCESSES: usize = 10_000;

/// The latest change of user of each process in one container.
#[derive(Debug, Default)]
pub(super) struct UserSwitches(HashMap<ProcessKey, Switch>);

/// Identifies a process even if its id is reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ProcessKey {
    pid: i32,
    start_time: u64,
}

#[derive(Clone, Copy, Debug)]
struct Switch {
    /// The random bytes that the kernel gives to each program that it executes.
    execution: [u8; 16],
    chain_length: usize,
}

impl UserSwitches {
    /// Records that `thread` is trying to change its user. Returns whether it is in a loop.
    pub(super) fn completes_loop(&mut self, thread: i32) -> bool {
        self.record(thread).is_some_and(|switch| switch.chain_length == MAX_CHAIN_LENGTH)
    }

    /// Returns `None` if the thread is gone.
    fn record(&mut self, thread: i32) -> Option<Switch> {
        let process = Process::new(Process::new(thread).ok()?.status().ok()?.tgid).ok()?;
        let mut execution = [0; 16];
        let address = *process.auxv().ok()?.get(&libc::AT_RANDOM)?;
        process.mem().ok()?.read_exact_at(&mut execution, address).ok()?;
        let lineage =
            successors(process.stat().ok(), |child| Process::new(child.ppid).ok()?.stat().ok());
        let lineage = lineage.map(|stat| ProcessKey { pid: stat.pid, start_time: stat.starttime });
        let mut lineage = lineage.peekable();
        let own_key = *lineage.peek()?;
        let switch = match lineage.find_map(|key| self.0.get(&key)) {
            Some(previous) if previous.execution == execution => *previous,
            Some(previous) => Switch { execution, chain_length: previous.chain_length + 1 },
            None => Switch { execution, chain_length: 1 },
        };
        if self.0.len() >= MAX_PROCESSES {
            self.0.clear();
        }
        self.0.insert(own_key, switch);
        Some(switch)
    }
}
