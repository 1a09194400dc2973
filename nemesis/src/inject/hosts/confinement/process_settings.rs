//! Sets the environment, user and limits of a container's process between fork and exec, because an
//! image need not have a shell or any other tool that could do so.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use libc::sock_filter;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Gid, Resource, Rlimit, Uid, getrlimit, setrlimit};
use rustix::thread::{UnshareFlags, move_into_link_name_space};

use super::{Confinement, drop_capabilities, mounts};
use crate::os::seccomp::{self, bpf};
use crate::os::thread::on_thread;

/// The names of resource limits, as Docker's `ulimits` has them.
const LIMITS: [(&str, Resource); 16] = [
    ("as", Resource::As),
    ("core", Resource::Core),
    ("cpu", Resource::Cpu),
    ("data", Resource::Data),
    ("fsize", Resource::Fsize),
    ("locks", Resource::Locks),
    ("memlock", Resource::Memlock),
    ("msgqueue", Resource::Msgqueue),
    ("nice", Resource::Nice),
    ("nofile", Resource::Nofile),
    ("nproc", Resource::Nproc),
    ("rss", Resource::Rss),
    ("rtprio", Resource::Rtprio),
    ("rttime", Resource::Rttime),
    ("sigpending", Resource::Sigpending),
    ("stack", Resource::Stack),
];

/// The system calls that change the user of a process.
pub(super) const USER_SYSCALLS: [libc::c_long; 3] =
    [libc::SYS_setuid, libc::SYS_setreuid, libc::SYS_setresuid];
/// The system calls that change the owner of a file or the groups of a process.
const OWNER_AND_GROUP_SYSCALLS: &[libc::c_long] = &[
    crate::os::architecture::SYS_CHOWN,
    crate::os::architecture::SYS_LCHOWN,
    libc::SYS_fchown,
    libc::SYS_fchownat,
    libc::SYS_setgroups,
    libc::SYS_setgid,
    libc::SYS_setregid,
    libc::SYS_setresgid,
];

/// The environment, user and limits of a node's process.
#[derive(Clone, Debug, Default)]
pub struct ProcessSettings {
    /// The environment variables, by name.
    pub variables: Vec<(String, String)>,
    /// The identity with which the process runs.
    pub user: User,
    /// Whether changing a file's owner or the process's user succeeds without effect, for a sandbox
    /// that has only one user.
    pub ignores_id_changes: bool,
    /// Resource limits by name, each with its soft and hard value. A value above the hard limit of
    /// this process is lowered to that.
    pub limits: Vec<(String, u64, u64)>,
    /// Whether a minimal init is the container's process 1, instead of its program.
    pub has_init: bool,
    /// Whether a read from the container's standard input blocks, instead of finding its end.
    pub has_open_input: bool,
    /// The time after which a stop fault kills the process, if that is not the default.
    pub stop_grace_period: Option<std::time::Duration>,
}

impl ProcessSettings {
    /// Returns the names of the limits whose soft value cannot be granted.
    pub fn lowered_limits(&self) -> impl Iterator<Item = &str> {
        let maximum = |name: &str| getrlimit(LIMITS.iter().find(|it| it.0 == name)?.1).maximum;
        self.limits
            .iter()
            .filter(move |it| maximum(&it.0).is_some_and(|maximum| it.1 > maximum))
            .map(|it| &*it.0)
    }
}

/// The identity of a node's process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum User {
    /// The root user of the node's namespace.
    #[default]
    Root,
    /// A user, its group and its supplementary groups. Requires [`has_user_ids`].
    Real(u32, u32, Vec<u32>),
    /// Root under the ID of this user and group, in a user namespace of its own. It has no
    /// privileges, but owns all of root's files.
    Mapped(u32, u32),
}

/// Whether this process's user namespace has the users and groups from 0 to `id`, and more than one.
pub fn has_user_ids(id: u32) -> bool {
    ["/proc/self/uid_map", "/proc/self/gid_map"].into_iter().all(|map| {
        let ranges = fs::read_to_string(map).unwrap_or_default();
        let counts =
            ranges.lines().filter_map(|it| it.split_whitespace().nth(2)?.parse::<u64>().ok());
        counts.sum::<u64>() > id.max(1).into()
    })
}

fn write_file(path: &CStr, text: &str) -> io::Result<()> {
    let file = rustix::fs::open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    Ok(rustix::io::write(file, text.as_bytes()).map(drop)?)
}

/// Returns the seccomp filter that makes each of `syscalls` return 0 without effect.
pub(super) fn skip_syscalls(syscalls: &[libc::c_long]) -> Vec<sock_filter> {
    let mut filter = bpf::start(bpf::ALLOW);
    filter.extend(syscalls.iter().flat_map(|number| bpf::if_call(*number, &[bpf::SKIP])));
    filter.push(bpf::ALLOW);
    filter
}

/// Keeps `command` from inheriting ignored signals, as it would under `nohup` or in a background job.
/// A shell script could not trap such a stop signal.
fn reset_signals_before_exec(command: &mut Command) {
    let reset = || {
        for number in 1..32 {
            // SAFETY: the default action runs no code of this process.
            unsafe { libc::signal(number, libc::SIG_DFL) };
        }
        Ok(())
    };
    // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
    unsafe { command.pre_exec(reset) };
}

impl Confinement {
    /// Makes `command` run as the node's first process.
    pub(crate) fn configure_first(&self, command: &mut Command) {
        self.mount_proc_before_exec(command);
        if self.container.working_directory.is_some() {
            reset_signals_before_exec(command);
        }
        // A container's watcher answers these calls.
        let is_watched = self.container.working_directory.is_some();
        self.configure(command, if is_watched { &[] } else { &USER_SYSCALLS });
    }

    /// Makes `command` run with the environment, user and limits of the node's container. If that
    /// ignores changes of IDs, `user_syscalls` are skipped along with those for owners and groups.
    fn configure(&self, command: &mut Command, user_syscalls: &[libc::c_long]) {
        let ProcessSettings { variables, user, ignores_id_changes, limits, .. } =
            &self.container.process;
        if self.container.working_directory.is_some() {
            command.env_clear();
        }
        command.envs(variables.iter().cloned());
        if *user == User::Root && limits.is_empty() && !ignores_id_changes {
            return;
        }
        let limit = |(name, soft, hard): &(String, u64, u64)| {
            let resource = LIMITS.iter().find(|it| it.0 == name)?.1;
            let maximum = (*hard).min(getrlimit(resource).maximum.unwrap_or(u64::MAX));
            Some((resource, Rlimit { current: Some(maximum.min(*soft)), maximum: Some(maximum) }))
        };
        let limits = Vec::from_iter(limits.iter().filter_map(limit));
        let (maps, groups) = match user {
            User::Mapped(user, group) => {
                (Some([user, group].map(|it| format!("{it} 0 1"))), Vec::new())
            }
            User::Real(.., groups) => {
                (None, Vec::from_iter(groups.iter().copied().map(Gid::from_raw)))
            }
            User::Root => (None, Vec::new()),
        };
        let user = user.clone();
        let apply = move || {
            limits.iter().try_for_each(|(resource, limit)| setrlimit(*resource, *limit))?;
            if let User::Real(user, group, _) = user {
                rustix::thread::set_thread_groups(&groups)?;
                rustix::thread::set_thread_gid(Gid::from_raw(group))?;
                rustix::thread::set_thread_uid(Uid::from_raw(user))?;
            }
            if let Some([users, groups]) = &maps {
                #[expect(deprecated, reason = "`unshare` is unsound only with the FILES flag")]
                rustix::thread::unshare(UnshareFlags::NEWUSER)?;
                write_file(c"/proc/self/setgroups", "deny")?;
                write_file(c"/proc/self/uid_map", users)?;
                write_file(c"/proc/self/gid_map", groups)?;
            }
            Ok(())
        };
        // SAFETY: the closure runs between fork and exec, where it neither allocates nor takes a lock.
        unsafe { command.pre_exec(apply) };
        if *ignores_id_changes {
            let skipped = [OWNER_AND_GROUP_SYSCALLS, user_syscalls].concat();
            seccomp::install_before_exec(command, skip_syscalls(&skipped));
        }
    }

    /// Calls `spawn` with `command`, so that it starts in the container of the running process `pid`,
    /// as with `docker exec`. The container cannot finish exiting until the new process is reaped.
    ///
    /// # Errors
    /// Fails if the process has exited, or `spawn` fails.
    pub(crate) fn spawn_beside<T: Send>(
        &self,
        pid: u32,
        mut command: Command,
        spawn: impl FnOnce(Command) -> io::Result<T> + Send,
    ) -> io::Result<T> {
        self.configure(&mut command, &USER_SYSCALLS);
        let open = |name: &str| File::open(format!("/proc/{pid}/{name}"));
        let root = open("root")?;
        let mut namespaces = vec![open("ns/net")?, open("ns/uts")?, open("ns/mnt")?];
        if self.has_process_namespace() {
            namespaces.push(open("ns/pid")?);
        }
        on_thread(|| {
            mounts::unshare_working_directory()?;
            namespaces.iter().try_for_each(|it| move_into_link_name_space(it.as_fd(), None))?;
            rustix::process::fchdir(root).and_then(|()| rustix::process::chroot("."))?;
            std::env::set_current_dir(self.current_directory())?;
            drop_capabilities()?;
            spawn(command)
        })
    }
}
