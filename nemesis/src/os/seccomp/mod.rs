//! Installs seccomp filters, and answers the system calls that they report to a listener in the
//! kernel's place (`seccomp_unotify(2)`).

#![allow(unsafe_code)]

pub(crate) mod bpf;
pub(crate) mod caller;

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::{LazyLock, mpsc};

use libc::{c_long, seccomp_notif, seccomp_notif_resp, sock_filter, sock_fprog};
use rustix::io::Errno;

use super::thread::on_thread;

/// Applies `filter` to the calling thread and its future children. Returns the kernel's result.
pub(crate) fn install(filter: &[sock_filter], flags: libc::c_ulong) -> io::Result<c_long> {
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let mode = libc::SECCOMP_SET_MODE_FILTER;
    // SAFETY: the kernel only reads `program` and the instructions.
    match unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) } {
        -1 => Err(io::Error::last_os_error()),
        result => Ok(result),
    }
}

/// Makes `command` install `filter` just before it executes its program.
pub(crate) fn install_before_exec(command: &mut Command, filter: Vec<sock_filter>) {
    let apply = move || {
        rustix::thread::set_no_new_privs(true)?;
        install(&filter, 0).map(drop)
    };
    // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
    unsafe { command.pre_exec(apply) };
}

/// Like [`install`], but returns the descriptor on which `filter` reports calls.
pub(crate) fn install_with_listener(filter: &[sock_filter]) -> io::Result<OwnedFd> {
    // With this flag of Linux 5.19, no signal handler restarts a call that is being answered.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    let number = install(filter, flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
        .or_else(|_| install(filter, flags))?;
    // SAFETY: the descriptor is new, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(number as i32) })
}

/// Calls `run` on a thread whose calls, and those of its children, pass through `filter`. Another
/// thread passes each reported call to `answer`, with the listener on which it must reply.
pub(crate) fn run_with_listener<T: Send>(
    filter: &[sock_filter],
    mut answer: impl FnMut(&OwnedFd, &seccomp_notif) + Send + 'static,
    run: impl FnOnce() -> T + Send,
) -> io::Result<T> {
    let (sender, receiver) = mpsc::channel::<OwnedFd>();
    // Start this thread first, so that it does not inherit the filter.
    std::thread::Builder::new().name("sockets".into()).spawn(move || {
        block_signals();
        let Ok(listener) = receiver.recv() else { return };
        while wait_for_call(Some(&listener), None) {
            if let Some(call) = receive(&listener) {
                answer(&listener, &call);
            }
        }
    })?;
    on_thread(move || {
        rustix::thread::set_no_new_privs(true)?;
        sender.send(install_with_listener(filter)?).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(run())
    })
}

/// Returns the reason why the system calls of nodes cannot be watched here, if there is one. For
/// example, a process can have only one listener, which an outer container may have taken.
pub fn seccomp_listener_error() -> Option<&'static io::Error> {
    static ERROR: LazyLock<Option<io::Error>> = LazyLock::new(|| {
        // A filter cannot be removed, so it gets a thread of its own.
        let probe = || {
            rustix::thread::set_no_new_privs(true)?;
            install_with_listener(&[bpf::ALLOW])
        };
        let probed = std::thread::spawn(probe).join();
        probed.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).err()
    });
    ERROR.as_ref()
}

/// The answer to a reported system call.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The kernel makes the call.
    Continue,
    /// The call is skipped, and returns this.
    Return(i64),
    /// The call is skipped, and returns a descriptor of the caller for `file`. Needs Linux 5.14.
    Descriptor { file: OwnedFd, closes_on_exec: bool },
}

/// Keeps signals away from the calling thread. If one interrupted an [`Answer::Descriptor`], the call
/// could return without its descriptor.
pub(crate) fn block_signals() {
    let mut signals = std::mem::MaybeUninit::uninit();
    // SAFETY: the first call initialises the set, and the second only reads it.
    unsafe {
        libc::sigfillset(signals.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_BLOCK, signals.as_ptr(), std::ptr::null_mut());
    }
}

/// Returns the next call that `listener` reports, unless a signal has interrupted it.
pub(crate) fn receive(listener: &OwnedFd) -> Option<seccomp_notif> {
    // SAFETY: the structure consists of integers, and the kernel requires them to be zero.
    let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one `seccomp_notif`.
    let code =
        unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) };
    (code == 0).then_some(call)
}

/// A reported call that has not been answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Notification<'a> {
    pub(crate) listener: &'a OwnedFd,
    pub(crate) id: u64,
}

impl Notification<'_> {
    /// Returns whether the caller still waits for the answer. If not, its ID may have been reused, and
    /// an error about it may be due to its end.
    pub(crate) fn is_valid(self) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the kernel reads one `u64`.
        unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &raw const self.id) == 0 }
    }

    /// Makes the caller's `descriptor` refer to `file`.
    pub(crate) fn replace_descriptor(
        self,
        descriptor: i32,
        file: &OwnedFd,
        closes_on_exec: bool,
    ) -> Result<(), Errno> {
        let flags = libc::SECCOMP_ADDFD_FLAG_SETFD as u32;
        self.add_descriptor(file, flags, descriptor, closes_on_exec).map(drop)
    }

    /// Gives `file` to the caller, as `descriptor` if `flags` ask for that. Returns its number there.
    fn add_descriptor(
        self,
        file: &OwnedFd,
        flags: u32,
        descriptor: i32,
        closes_on_exec: bool,
    ) -> Result<i32, Errno> {
        let mut request = libc::seccomp_notif_addfd {
            id: self.id,
            flags,
            srcfd: file.as_raw_fd().cast_unsigned(),
            newfd: descriptor.cast_unsigned(),
            newfd_flags: if closes_on_exec { libc::O_CLOEXEC.cast_unsigned() } else { 0 },
        };
        let listener = self.listener.as_raw_fd();
        // SAFETY: the kernel reads one `seccomp_notif_addfd`.
        match unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_ADDFD, &raw mut request) } {
            -1 => Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)),
            number => Ok(number),
        }
    }
}

/// Lets the thread that made `call` continue. Returns the number of the descriptor that it got, if
/// any.
pub(crate) fn reply(
    listener: &OwnedFd,
    call: &seccomp_notif,
    answer: Result<&Answer, Errno>,
) -> Option<i32> {
    let notification = Notification { listener, id: call.id };
    let listener = listener.as_raw_fd();
    let mut response = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags: 0 };
    match answer {
        Ok(Answer::Continue) => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        Ok(Answer::Return(value)) => response.val = *value,
        Ok(Answer::Descriptor { file, closes_on_exec }) => {
            let flags = libc::SECCOMP_ADDFD_FLAG_SEND as u32;
            match notification.add_descriptor(file, flags, 0, *closes_on_exec) {
                Ok(number) => return Some(number),
                Err(error) => response.error = -error.raw_os_error(),
            }
        }
        Err(error) => response.error = -error.raw_os_error(),
    }
    // SAFETY: the kernel reads one `seccomp_notif_resp`. An error means that the call is gone.
    unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
    None
}

/// Waits until `listener` has a call. Returns `false` if its filter has no users left, or once
/// `program`, a pidfd, has exited.
pub(crate) fn wait_for_call(listener: Option<&OwnedFd>, program: Option<&OwnedFd>) -> bool {
    // `poll` ignores a negative descriptor.
    let mut events = [program, listener].map(|file| libc::pollfd {
        fd: file.map_or(-1, AsRawFd::as_raw_fd),
        events: libc::POLLIN,
        revents: 0,
    });
    // SAFETY: the kernel reads and writes the two entries of `events`.
    while unsafe { libc::poll(events.as_mut_ptr(), 2, -1) } < 1 {}
    let [exit, call] = events.map(|event| event.revents);
    // `POLLERR` means only that a signal has interrupted the kernel's check.
    exit == 0 && call & (libc::POLLHUP | libc::POLLNVAL) == 0
}
