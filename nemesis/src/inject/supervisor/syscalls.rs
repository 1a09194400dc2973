//! The system calls that change files: the seccomp filter that traps them, and the decoding
//! of their arguments.

use std::fs::{self, File};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use libc::{c_long, sock_filter};

use super::own_signals::CRASH_SIGNALS;
use super::ptrace::{Registers, Tid};
use crate::os::architecture;
use crate::os::seccomp::bpf::{self, ALLOW, TRACE, if_argument_has, if_argument_is, if_call};

/// How a system call identifies its file, with the index of the relevant argument.
#[derive(Clone, Copy, Debug)]
enum FileArgument {
    Descriptor(usize),
    Path(usize),
    /// A directory descriptor at this index, and a path relative to it in the next argument, as in
    /// `openat`.
    At(usize),
    None,
}

/// The effect of a system call on a file's contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileEffect {
    /// Writes at the file's position.
    Write,
    /// Writes at the offset in the fourth argument.
    WriteAt,
    /// Like `WriteAt`, with flags in the sixth argument. The offset -1 means the file's position.
    WriteWithFlags,
    /// Copies data from another file, as `sendfile` does, to the file's position.
    Copy,
    /// Like `Copy`, but to the offset that the fourth argument points to, unless that is null.
    CopyTo,
    /// Sets the file's size to the call's second argument.
    Truncate,
    Allocate,
    /// Opens the file. The field is the index of the argument that holds the open flags.
    Open(usize),
    /// Opens and truncates.
    Create,
    Map,
    /// Changes the protection of mapped memory, which may make a file writable.
    Protect,
    Sync,
    SyncMappings,
    SyncAll,
    /// Changes only directory entries.
    None,
}

/// A traced system call: its number, the name by which crash points refer to it (if any), how it
/// identifies its file, and its effect on that file.
struct TracedSyscall(c_long, Option<&'static str>, FileArgument, FileEffect);

/// The only directory below `/dev` that holds ordinary files.
pub(super) const SHARED_MEMORY: &str = "/dev/shm";

/// The number of `openat2`, whose flags are in memory, where the seccomp filter cannot read them.
const OPENAT2: c_long = libc::SYS_openat2;

const SYSCALLS: [TracedSyscall; 33] = {
    use FileArgument::{At, Descriptor, Path};
    [
        TracedSyscall(libc::SYS_write, Some("write"), Descriptor(0), FileEffect::Write),
        TracedSyscall(libc::SYS_pwrite64, Some("write"), Descriptor(0), FileEffect::WriteAt),
        TracedSyscall(libc::SYS_writev, Some("write"), Descriptor(0), FileEffect::Write),
        TracedSyscall(libc::SYS_pwritev, Some("write"), Descriptor(0), FileEffect::WriteAt),
        TracedSyscall(libc::SYS_pwritev2, Some("write"), Descriptor(0), FileEffect::WriteWithFlags),
        TracedSyscall(architecture::SYS_SENDFILE, Some("write"), Descriptor(0), FileEffect::Copy),
        TracedSyscall(libc::SYS_splice, Some("write"), Descriptor(2), FileEffect::CopyTo),
        TracedSyscall(libc::SYS_copy_file_range, Some("write"), Descriptor(2), FileEffect::CopyTo),
        TracedSyscall(libc::SYS_fsync, Some("fsync"), Descriptor(0), FileEffect::Sync),
        TracedSyscall(libc::SYS_fdatasync, Some("fdatasync"), Descriptor(0), FileEffect::Sync),
        TracedSyscall(libc::SYS_msync, Some("msync"), FileArgument::None, FileEffect::SyncMappings),
        TracedSyscall(libc::SYS_sync, None, FileArgument::None, FileEffect::SyncAll),
        TracedSyscall(libc::SYS_syncfs, None, Descriptor(0), FileEffect::SyncAll),
        TracedSyscall(libc::SYS_truncate, Some("truncate"), Path(0), FileEffect::Truncate),
        TracedSyscall(libc::SYS_ftruncate, Some("truncate"), Descriptor(0), FileEffect::Truncate),
        TracedSyscall(libc::SYS_fallocate, Some("fallocate"), Descriptor(0), FileEffect::Allocate),
        TracedSyscall(architecture::SYS_OPEN, Some("create"), Path(0), FileEffect::Open(1)),
        TracedSyscall(libc::SYS_openat, Some("create"), At(0), FileEffect::Open(2)),
        TracedSyscall(OPENAT2, Some("create"), At(0), FileEffect::Open(2)),
        TracedSyscall(architecture::SYS_CREAT, Some("create"), Path(0), FileEffect::Create),
        TracedSyscall(libc::SYS_mmap, None, Descriptor(4), FileEffect::Map),
        TracedSyscall(libc::SYS_mprotect, None, FileArgument::None, FileEffect::Protect),
        TracedSyscall(libc::SYS_pkey_mprotect, None, FileArgument::None, FileEffect::Protect),
        TracedSyscall(architecture::SYS_RENAME, Some("rename"), Path(1), FileEffect::None),
        TracedSyscall(architecture::SYS_RENAMEAT, Some("rename"), At(2), FileEffect::None),
        TracedSyscall(libc::SYS_renameat2, Some("rename"), At(2), FileEffect::None),
        TracedSyscall(architecture::SYS_UNLINK, Some("unlink"), Path(0), FileEffect::None),
        TracedSyscall(architecture::SYS_RMDIR, Some("unlink"), Path(0), FileEffect::None),
        TracedSyscall(libc::SYS_unlinkat, Some("unlink"), At(0), FileEffect::None),
        TracedSyscall(architecture::SYS_MKDIR, Some("mkdir"), Path(0), FileEffect::None),
        TracedSyscall(libc::SYS_mkdirat, Some("mkdir"), At(0), FileEffect::None),
        TracedSyscall(architecture::SYS_LINK, Some("create"), Path(1), FileEffect::None),
        TracedSyscall(libc::SYS_linkat, None, At(2), FileEffect::None),
    ]
};

/// The system calls that set up asynchronous I/O. Asynchronous writes would bypass the tracer, so
/// it makes these calls fail with `ENOSYS` unless they are allowed. Most programs then fall back to
/// ordinary calls.
const ASYNC_IO_SYSCALLS: [(c_long, &str); 2] =
    [(libc::SYS_io_setup, "io_setup"), (libc::SYS_io_uring_setup, "io_uring_setup")];

/// Returns the name of the call that a stopped thread is about to make, if it must be refused.
pub(super) fn async_io_call(registers: &Registers) -> Option<&'static str> {
    let is_made = |call: &(c_long, _)| call.0 == registers.syscall_number();
    ASYNC_IO_SYSCALLS.into_iter().find(is_made).map(|(_, name)| name)
}

/// Returns the seccomp filter that stops a thread at [`SYSCALLS`] and [`ASYNC_IO_SYSCALLS`], and
/// when it sends one of the [`CRASH_SIGNALS`].
pub(super) fn seccomp_filter() -> Vec<sock_filter> {
    let mut filter = bpf::start(ALLOW);
    for TracedSyscall(number, _, _, effect) in &SYSCALLS {
        let body = match *effect {
            FileEffect::Open(flags) if *number != OPENAT2 => {
                if_argument_has(flags, libc::O_CREAT | libc::O_TRUNC, &[TRACE])
            }
            FileEffect::Map => if_argument_has(3, libc::MAP_SHARED, &[TRACE]),
            FileEffect::Protect => if_argument_has(2, libc::PROT_WRITE, &[TRACE]),
            _ => vec![TRACE],
        };
        filter.extend(if_call(*number, &body));
    }
    filter.extend(ASYNC_IO_SYSCALLS.iter().flat_map(|(number, _)| if_call(*number, &[TRACE])));
    let crashes = CRASH_SIGNALS.map(|signal| if_argument_is(1, signal.cast_unsigned(), &[TRACE]));
    filter.extend(if_call(libc::SYS_kill, &crashes.concat()));
    filter.push(ALLOW);
    filter
}

/// A system call that a thread is about to make.
#[derive(Clone, Debug)]
pub(super) struct FileSyscall {
    /// The name by which crash points refer to the call.
    pub(super) name: Option<&'static str>,
    pub(super) effect: FileEffect,
    pub(super) arguments: [u64; 6],
    /// The file's path as the node sees it. Empty if the call has no file.
    pub(super) path: PathBuf,
    /// The file descriptor argument, if the call has one.
    pub(super) descriptor: Option<i32>,
}

impl FileSyscall {
    /// Decodes the system call that a stopped thread is about to make. Returns `None` if it acts on
    /// a socket, a pipe or a device. The node's `output`, which may be a pipe, counts as its `log`.
    pub(super) fn of(
        thread: Tid,
        registers: &Registers,
        (output, log): (&Path, &Path),
    ) -> Option<Self> {
        let TracedSyscall(_, name, target, effect) =
            SYSCALLS.iter().find(|kind| kind.0 == registers.syscall_number())?;
        let mut arguments = registers.arguments();
        if registers.syscall_number() == OPENAT2 {
            let changes_file = |flags: &u64| *flags as i32 & (libc::O_CREAT | libc::O_TRUNC) != 0;
            arguments[2] = read_word(thread, arguments[2]).filter(changes_file)?;
        }
        let link = |descriptor: i32| match descriptor {
            libc::AT_FDCWD => fs::read_link(format!("/proc/{thread}/cwd")).ok(),
            _ => fs::read_link(format!("/proc/{thread}/fd/{descriptor}")).ok(),
        };
        let resolve_at = |directory: i32, address: u64| {
            let path = read_path(thread, address)?;
            if path.is_absolute() { Some(path) } else { Some(link(directory)?.join(path)) }
        };
        let (path, descriptor) = match *target {
            FileArgument::Descriptor(at) => {
                let path = link(arguments[at] as i32)?;
                (if path == output { log.to_owned() } else { path }, Some(arguments[at] as i32))
            }
            FileArgument::Path(at) => (resolve_at(libc::AT_FDCWD, arguments[at])?, None),
            FileArgument::At(at) => (resolve_at(arguments[at] as i32, arguments[at + 1])?, None),
            FileArgument::None => (PathBuf::new(), None),
        };
        let is_special = ["/dev", "/proc", "/sys"].iter().any(|root| path.starts_with(root))
            && !path.starts_with(SHARED_MEMORY);
        let is_file = path.is_absolute() && !is_special || matches!(target, FileArgument::None);
        is_file.then_some(FileSyscall { name: *name, effect: *effect, arguments, path, descriptor })
    }

    /// Returns `true` if the call is about to create or truncate its file.
    pub(super) fn makes_empty_file(&self, thread: Tid) -> bool {
        match self.effect {
            FileEffect::Open(flags) => {
                self.arguments[flags] as i32 & libc::O_TRUNC != 0
                    || !self.proc_path(thread).exists()
            }
            effect => effect == FileEffect::Create,
        }
    }

    /// Returns `true` if the call writes to the file at its path, or gives a file that path.
    pub(super) fn writes_to_path(&self) -> bool {
        match self.effect {
            FileEffect::Open(flags) => self.arguments[flags] as i32 & libc::O_TRUNC != 0,
            FileEffect::Map => self.arguments[2] as i32 & libc::PROT_WRITE != 0,
            FileEffect::None => !matches!(self.name, Some("unlink" | "mkdir")),
            FileEffect::Sync | FileEffect::SyncMappings | FileEffect::SyncAll => false,
            effect => effect != FileEffect::Protect,
        }
    }

    /// Returns a path by which the supervisor can open the file.
    pub(super) fn proc_path(&self, thread: Tid) -> PathBuf {
        match self.descriptor {
            Some(descriptor) => format!("/proc/{thread}/fd/{descriptor}").into(),
            None => Path::new(&format!("/proc/{thread}/root"))
                .join(self.path.strip_prefix("/").unwrap_or(&self.path)),
        }
    }

    /// Returns the first bytes of the data passed to a `write` or `writev` call.
    pub(super) fn written_bytes(&self, thread: Tid, registers: &Registers) -> Vec<u8> {
        const MAX_BYTES: u64 = 16 << 10;
        let [_, address, count, ..] = self.arguments;
        if registers.syscall_number() == libc::SYS_write {
            return read_memory(thread, address, count.min(MAX_BYTES));
        }
        let vectors = read_memory(thread, address, 16 * count.min(16));
        let (words, _) = vectors.as_chunks::<8>();
        let part = |pair: &[[u8; 8]]| {
            read_memory(
                thread,
                u64::from_le_bytes(pair[0]),
                u64::from_le_bytes(pair[1]).min(MAX_BYTES),
            )
        };
        words.chunks_exact(2).flat_map(part).collect()
    }
}

/// Reads up to `length` bytes of a thread's memory.
fn read_memory(thread: Tid, address: u64, length: u64) -> Vec<u8> {
    let mut bytes = vec![0; length as usize];
    let memory = File::open(format!("/proc/{thread}/mem"));
    let read = memory.and_then(|memory| memory.read_at(&mut bytes, address));
    bytes.truncate(read.unwrap_or(0));
    bytes
}

/// Reads the 64-bit integer at `address` in a thread's memory.
pub(super) fn read_word(thread: Tid, address: u64) -> Option<u64> {
    Some(u64::from_le_bytes(read_memory(thread, address, 8).try_into().ok()?))
}

fn read_path(thread: Tid, address: u64) -> Option<PathBuf> {
    let mut bytes = read_memory(thread, address, libc::PATH_MAX as u64);
    bytes.truncate(bytes.iter().position(|byte| *byte == 0)?);
    // Collecting the components drops any `.` from the path.
    Some(PathBuf::from(std::ffi::OsString::from_vec(bytes)).components().collect())
}
