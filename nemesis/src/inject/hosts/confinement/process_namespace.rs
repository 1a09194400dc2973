//! Gives a container its own PID namespace and `/proc`, and an init process if it asks for one.
//!
//! The container's program is always a child of this process, so faults and the supervisor reach it
//! directly. An init is therefore its sibling, not its parent.
//!
//! The exit of a process 1 is complete only when all other processes of its namespace are reaped.
//! A caller that starts a process in the namespace must reap it without waiting for the container.

#![allow(unsafe_code)]

use std::io::{PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::LazyLock;
use std::{io, mem, ptr};

use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};
use rustix::process::{Pid, Signal, Uid, WaitOptions, kill_process, waitpid};
use rustix::thread::UnshareFlags;

use super::process_settings::User;
use super::{Confinement, mounts};

/// The id that the container's program has beside an init.
const PROGRAM_PID: i32 = 2;

/// Returns the reason why containers cannot have PID namespaces here, if there is one. For example,
/// the kernel refuses a new `/proc` if an outer container hides parts of the existing one.
pub fn process_namespace_error() -> Option<&'static io::Error> {
    static ERROR: LazyLock<Option<io::Error>> = LazyLock::new(|| {
        let probed = std::thread::spawn(probe).join();
        probed.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).err()
    });
    ERROR.as_ref()
}

/// Mounts a `/proc` in new namespaces. Changes the namespaces of the calling thread.
fn probe() -> io::Result<()> {
    mounts::unshare_mount_namespace()?;
    unshare()?;
    // SAFETY: the child makes only one system call.
    let child = unsafe { fork(|| mount_proc().map_or_else(Errno::raw_os_error, |()| 0)) }?;
    match reap(child)? {
        Some(0) => Ok(()),
        code => Err(io::Error::from_raw_os_error(code.unwrap_or(libc::EPERM))),
    }
}

/// Makes the next child of the calling thread process 1 of a new namespace.
fn unshare() -> io::Result<()> {
    #[expect(deprecated, reason = "`unshare` is unsound only with the FILES flag, not used here")]
    Ok(rustix::thread::unshare(UnshareFlags::NEWPID)?)
}

fn mount_proc() -> Result<(), Errno> {
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    mount(c"proc", c"/proc", c"proc", flags, None)
}

/// Starts a process that calls `run`, and exits with its result.
///
/// # Safety
/// `run` must neither allocate nor take a lock.
unsafe fn fork(run: impl FnOnce() -> i32) -> io::Result<Pid> {
    // SAFETY: the caller guarantees that the child does only what is allowed after a fork.
    match unsafe { libc::fork() } {
        // SAFETY: the call takes no pointers, and runs no exit handlers.
        0 => unsafe { libc::_exit(run()) },
        child => Pid::from_raw(child.max(0)).ok_or_else(io::Error::last_os_error),
    }
}

/// Waits for `child`, and returns its exit code unless a signal has ended it.
fn reap(child: Pid) -> io::Result<Option<i32>> {
    let exit = rustix::io::retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()))?;
    Ok(exit.and_then(|(_, status)| status.exit_status()))
}

/// The process 1 of a container with `init: true`, which reaps orphans and forwards signals to the
/// program. Dropping this ends the container.
#[derive(Debug)]
pub(super) struct Init(Pid);

impl Drop for Init {
    fn drop(&mut self) {
        let Init(pid) = *self;
        let _ = kill_process(pid, Signal::KILL);
        // The wait lasts until the program is reaped, which may be up to the caller. The thread that
        // has created the namespace cannot start threads, and drops this only if there is no program.
        if std::thread::Builder::new().name("reaper".into()).spawn(move || reap(pid)).is_err() {
            let _ = reap(pid);
        }
    }
}

/// The body of an [`Init`], which runs as `user` if that is given. It executes no program, because
/// an image need not have a suitable one. Writes a byte to `ready` when the program may start.
fn run_init(user: Option<Uid>, mut ready: &PipeWriter) -> i32 {
    // SAFETY: the only pointers are to a local signal set and to a C string. The process uses none
    // of its descriptors again.
    unsafe {
        let mut signals: libc::sigset_t = mem::zeroed();
        libc::sigfillset(&raw mut signals);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const signals, ptr::null_mut());
        // Leave the harness's process group, which gets Ctrl-C.
        libc::setsid();
        libc::prctl(libc::PR_SET_NAME, c"init".as_ptr());
        let _ = user.map(rustix::thread::set_thread_uid);
        // Keep the container from reading the copy of the harness's memory and environment.
        libc::prctl(libc::PR_SET_DUMPABLE, 0_usize);
        let _ = ready.write_all(&[0]);
        libc::syscall(libc::SYS_close_range, 0_u32, u32::MAX, 0_u32);
        loop {
            match libc::sigwaitinfo(&raw const signals, ptr::null_mut()) {
                libc::SIGCHLD => while libc::waitpid(-1, ptr::null_mut(), libc::WNOHANG) > 0 {},
                // Faults resume each process themselves, and a late SIGCONT would end the next pause.
                -1 | libc::SIGCONT => {}
                signal => _ = libc::kill(PROGRAM_PID, signal),
            }
        }
    }
}

impl Confinement {
    /// Whether the node gets a PID namespace.
    pub(super) fn has_process_namespace(&self) -> bool {
        self.container.working_directory.is_some() && process_namespace_error().is_none()
    }

    /// Makes `command` mount the `/proc` of its PID namespace, which only a process inside can do.
    pub(super) fn mount_proc_before_exec(&self, command: &mut Command) {
        if self.has_process_namespace() {
            // SAFETY: the closure runs between fork and exec, and makes only one system call.
            unsafe { command.pre_exec(|| Ok(mount_proc()?)) };
        }
    }

    /// Creates the PID namespace for the next child of the calling thread, which cannot start
    /// threads afterwards. Returns the container's init, if it has one.
    pub(super) fn create_process_namespace(&self) -> io::Result<Option<Init>> {
        if !self.has_process_namespace() {
            return Ok(None);
        }
        unshare().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot create a PID namespace: {error}"))
        })?;
        if !self.container.process.has_init {
            return Ok(None);
        }
        let user = match self.container.process.user {
            User::Real(user, ..) => Some(Uid::from_raw(user)),
            User::Root | User::Mapped(..) => None,
        };
        let (mut reader, writer) = io::pipe()?;
        // SAFETY: `run_init` makes only system calls.
        let init = Init(unsafe { fork(move || run_init(user, &writer)) }?);
        // An init that is not ready would lose signals, and expose the harness's memory.
        reader.read_exact(&mut [0])?;
        Ok(Some(init))
    }
}
