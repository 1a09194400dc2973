//! Watches a container from a thread, until its program exits.
//!
//! A seccomp filter reports two rare kinds of system call to the thread (`seccomp_unotify(2)`):
//! [crash signals](CrashSignal) that a process 1 sends to itself, and [changes of user](UserSwitches)
//! that cannot take effect. Unlike ptrace, this costs the other calls nothing.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use libc::{c_long, sock_filter};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::Confinement;
use super::process_namespace::Init;
use super::process_settings::{USER_SYSCALLS, User, skip_syscalls};
use super::user_switches::{USER_SWITCH_LOOP, UserSwitches};
use crate::inject::processes::crash_signal::{CrashSignal, FATAL_SIGNALS};
use crate::os::seccomp::bpf::{self, ALLOW, REPORT, SKIP, if_argument_is, if_call};
use crate::os::seccomp::{self, Answer, install, install_with_listener, seccomp_listener_error};

/// The system calls that send a signal, each with the index of the argument that is the signal.
const SIGNAL_SYSCALLS: [(c_long, usize); 3] =
    [(libc::SYS_kill, 1), (libc::SYS_tkill, 1), (libc::SYS_tgkill, 2)];

/// Returns the filter that reports fatal signals to process 1. If `fixed_user` is given, it also
/// skips the [`USER_SYSCALLS`], and reports those that name another user.
fn seccomp_filter(fixed_user: Option<u32>) -> Vec<sock_filter> {
    let mut filter = bpf::start(ALLOW);
    for (number, signal_index) in SIGNAL_SYSCALLS {
        let report = |signal: i32| if_argument_is(signal_index, signal.cast_unsigned(), &[REPORT]);
        let mut body = FATAL_SIGNALS.map(report).concat();
        // `tkill` names only a thread, and the others first name the process.
        if number != libc::SYS_tkill {
            body = if_argument_is(0, 1, &body);
        }
        filter.extend(if_call(number, &body));
    }
    if let Some(user) = fixed_user {
        let mut body = [user, u32::MAX].map(|kept| if_argument_is(0, kept, &[SKIP])).concat();
        body.push(REPORT);
        filter.extend(USER_SYSCALLS.iter().flat_map(|number| if_call(*number, &body)));
    }
    filter.push(ALLOW);
    filter
}

/// The resources of a container that live as long as its program.
#[derive(Debug)]
pub(crate) struct Watcher {
    /// The descriptor on which the filter reports calls, if the kernel has granted one.
    listener: Option<OwnedFd>,
    _init: Option<Init>,
}

impl Confinement {
    /// Prepares the calling thread so that its next child is the container's program.
    pub(super) fn prepare_program(&self) -> io::Result<Watcher> {
        // The probe needs a thread, so it must precede the namespace.
        let can_listen = seccomp_listener_error().is_none();
        let init = self.create_process_namespace()?;
        let fixed_user = match self.container.process.user {
            _ if !self.container.process.ignores_id_changes => None,
            User::Root => Some(0),
            User::Mapped(user, _) | User::Real(user, ..) => Some(user),
        };
        let listen = || install_with_listener(&seccomp_filter(fixed_user));
        let listener = can_listen.then(listen).transpose()?;
        if !can_listen && fixed_user.is_some() {
            install(&skip_syscalls(&USER_SYSCALLS), 0)?;
        }
        Ok(Watcher { listener, _init: init })
    }
}

impl Watcher {
    /// Starts the thread that watches `program`, a child that has not been reaped, whose output goes
    /// to `log`. The calling thread must be outside the container.
    pub(crate) fn start(self, program: u32, log: &Path) -> io::Result<CrashSignal> {
        let pid = Pid::from_raw(program.cast_signed()).ok_or(io::ErrorKind::NotFound)?;
        let crash = CrashSignal::default();
        let mut watched = WatchedProgram {
            pid,
            handle: pidfd_open(pid, PidfdFlags::empty())?,
            log: log.to_owned(),
            crash: crash.clone(),
            switches: UserSwitches::default(),
        };
        std::thread::Builder::new().name("watcher".into()).spawn(move || {
            while seccomp::wait_for_call(self.listener.as_ref(), Some(&watched.handle)) {
                self.listener.iter().for_each(|listener| watched.answer_call(listener));
            }
            // The init must live as long as the program.
            drop(self);
        })?;
        Ok(crash)
    }
}

struct WatchedProgram {
    pid: Pid,
    /// The program's pidfd.
    handle: OwnedFd,
    log: PathBuf,
    crash: CrashSignal,
    switches: UserSwitches,
}

impl WatchedProgram {
    /// Receives one call from `listener`, and lets its thread continue.
    fn answer_call(&mut self, listener: &OwnedFd) {
        let Some(call) = seccomp::receive(listener) else { return };
        let (thread, number) = (call.pid.cast_signed(), c_long::from(call.data.nr));
        let mut answer = Answer::Return(0);
        if let Some((_, index)) = SIGNAL_SYSCALLS.iter().find(|(known, _)| *known == number) {
            self.crash.enforce(self.pid.as_raw_pid(), thread, call.data.args[*index] as i32);
            answer = Answer::Continue;
        } else if self.switches.completes_loop(thread) {
            self.end_loop(call.data.args[0] as u32);
        }
        seccomp::reply(listener, &call, Ok(&answer));
    }

    /// Kills a program that keeps trying to become `user`, and explains that in its log.
    fn end_loop(&self, user: u32) {
        let line = format!(
            "\n{USER_SWITCH_LOOP}, because it cannot switch to user {user} in a sandbox without \
             that ID; set `user` to \"{user}\" or to that user's name\n"
        );
        let log = File::options().append(true).open(&self.log);
        // Without the line, the program's exit would count as a crash.
        if log.and_then(|mut log| log.write_all(line.as_bytes())).is_ok() {
            let _ = pidfd_send_signal(&self.handle, Signal::KILL);
        }
    }
}
