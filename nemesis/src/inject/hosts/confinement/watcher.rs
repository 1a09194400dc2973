//! Watches a container from a thread, until its program exits.
//!
//! A seccomp filter reports two rare kinds of system call to the thread (`seccomp_unotify(2)`):
//! [crash signals](CrashSignal) that a process 1 sends to itself, and [changes of user](UserSwitches)
//! that cannot take effect. Unlike ptrace, this costs the other calls nothing.

#![allow(unsafe_code)]

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use libc::{c_long, seccomp_notif, seccomp_notif_resp, sock_filter, sock_fprog};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::process_namespace::Init;
use super::process_settings::{USER_SYSCALLS, skip_syscalls};
use super::user_switches::{USER_SWITCH_LOOP, UserSwitches};
use super::{Confinement, User};
use crate::os::crash_signal::{CrashSignal, FATAL_SIGNALS};

/// The system calls that send a signal, each with the index of the argument that is the signal.
const SIGNAL_SYSCALLS: [(c_long, usize); 3] =
    [(libc::SYS_kill, 1), (libc::SYS_tkill, 1), (libc::SYS_tgkill, 2)];

fn instruction(code: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { code: code as u16, jt, jf, k }
}

fn load(offset: usize) -> sock_filter {
    instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0)
}

fn load_argument(index: usize) -> sock_filter {
    load(16 + 8 * index)
}

fn result(action: u32) -> sock_filter {
    instruction(libc::BPF_RET, action, 0, 0)
}

/// Returns instructions that run `body` only if the loaded word is `value`.
fn if_equal(value: u32, body: &[sock_filter]) -> Vec<sock_filter> {
    [&[instruction(libc::BPF_JMP | libc::BPF_JEQ, value, 0, body.len() as u8)], body].concat()
}

/// Returns the filter that reports fatal signals to process 1. If `fixed_user` is given, it also
/// skips the [`USER_SYSCALLS`], and reports those that name another user.
fn seccomp_filter(fixed_user: Option<u32>) -> Vec<sock_filter> {
    const ARCHITECTURE_IS_64_BIT: u32 = 1 << 31;
    let (allow, report) = (result(libc::SECCOMP_RET_ALLOW), result(libc::SECCOMP_RET_USER_NOTIF));
    let is_64_bit = instruction(libc::BPF_JMP | libc::BPF_JSET, ARCHITECTURE_IS_64_BIT, 1, 0);
    let mut filter = vec![load(4), is_64_bit, allow, load(0)];
    for (number, signal_index) in SIGNAL_SYSCALLS {
        let mut body = vec![load_argument(signal_index)];
        body.extend(FATAL_SIGNALS.iter().flat_map(|signal| if_equal(*signal as u32, &[report])));
        // `tkill` names only a thread, and the others first name the process.
        if number != libc::SYS_tkill {
            body = [vec![load_argument(0)], if_equal(1, &body)].concat();
        }
        body.push(allow);
        filter.extend(if_equal(number as u32, &body));
    }
    if let Some(user) = fixed_user {
        let skip = [result(libc::SECCOMP_RET_ERRNO)];
        let keeps_user = [if_equal(user, &skip), if_equal(u32::MAX, &skip)].concat();
        let body = [vec![load_argument(0)], keeps_user, vec![report]].concat();
        filter.extend(USER_SYSCALLS.iter().flat_map(|number| if_equal(*number as u32, &body)));
    }
    filter.push(allow);
    filter
}

/// Applies `filter` to the calling thread and its future children. Returns the kernel's result.
fn install(filter: &[sock_filter], flags: libc::c_ulong) -> io::Result<c_long> {
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let mode = libc::SECCOMP_SET_MODE_FILTER;
    // SAFETY: the kernel only reads `program` and the instructions.
    match unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) } {
        -1 => Err(io::Error::last_os_error()),
        result => Ok(result),
    }
}

/// Like [`install`], but returns the descriptor on which `filter` reports calls.
fn install_with_listener(filter: &[sock_filter]) -> io::Result<OwnedFd> {
    let number = install(filter, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER)?;
    // SAFETY: the descriptor is new, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(number as i32) })
}

/// Returns the reason why the system calls of containers cannot be watched here, if there is one. For
/// example, a process can have only one listener, which an outer container may have taken.
pub fn seccomp_listener_error() -> Option<&'static io::Error> {
    static ERROR: LazyLock<Option<io::Error>> = LazyLock::new(|| {
        // A filter cannot be removed, so it gets a thread of its own.
        let probe = || install_with_listener(&[result(libc::SECCOMP_RET_ALLOW)]);
        let probed = std::thread::spawn(probe).join();
        probed.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).err()
    });
    ERROR.as_ref()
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
            while let Some(listener) = self.wait_for_call(&watched.handle) {
                watched.answer_call(listener);
            }
        })?;
        Ok(crash)
    }

    /// Returns the listener once it has a call, or `None` once the process `program` has exited.
    fn wait_for_call(&self, program: &OwnedFd) -> Option<&OwnedFd> {
        // `poll` ignores a negative descriptor.
        let listener = self.listener.as_ref().map_or(-1, AsRawFd::as_raw_fd);
        let mut events = [program.as_raw_fd(), listener].map(|fd| libc::pollfd {
            fd,
            events: libc::POLLIN,
            revents: 0,
        });
        // SAFETY: the kernel reads and writes the two entries of `events`.
        while unsafe { libc::poll(events.as_mut_ptr(), 2, -1) } < 1 {}
        let [exit, call] = events.map(|event| event.revents);
        self.listener.as_ref().filter(|_| exit == 0 && call & libc::POLLIN != 0)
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
        let listener = listener.as_raw_fd();
        // SAFETY: the structure consists of integers, and the kernel requires them to be zero.
        let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the kernel writes one `seccomp_notif`.
        if unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) } != 0 {
            // A signal has interrupted the call.
            return;
        }
        let (thread, number) = (call.pid.cast_signed(), c_long::from(call.data.nr));
        // Without flags, the call is skipped and returns `val`.
        let mut answer = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags: 0 };
        if let Some((_, index)) = SIGNAL_SYSCALLS.iter().find(|(known, _)| *known == number) {
            self.crash.enforce(self.pid.as_raw_pid(), thread, call.data.args[*index] as i32);
            answer.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
        } else if self.switches.completes_loop(thread) {
            self.end_loop(call.data.args[0] as u32);
        }
        // SAFETY: the kernel reads one `seccomp_notif_resp`. An error means that the call is gone.
        unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut answer) };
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
