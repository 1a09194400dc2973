//! The x86-64 system calls that change files: the seccomp filter that traps them, and the decoding
//! of their arguments.

use std::fs::{self, File};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use libc::sock_filter;

use super::sys::{Registers, Tid};

/// The arguments, by index, that identify a system call's file.
#[derive(Clone, Copy, Debug)]
enum Target {
    Descriptor(usize),
    Path(usize),
    /// A directory's descriptor, followed by a path.
    At(usize),
    None,
}

/// The effect of a system call on a file's contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Writes at the file's position.
    Write,
    /// Writes at the offset in the fourth argument.
    WriteAt,
    /// Like `WriteAt`, with flags in the sixth argument. The offset -1 means the file's position.
    WriteWithFlags,
    /// Copies from another file to an unknown range.
    Copy,
    /// Sets the size to the second argument.
    Truncate,
    Allocate,
    /// Opens with the flags in this argument.
    Open(usize),
    /// Opens and truncates.
    Create,
    Map,
    Sync,
    SyncMappings,
    SyncAll,
    /// Changes only directory entries.
    None,
}

/// A traced system call: its number, its name in a crash point if it is one, its file and its
/// effect.
struct Syscall(u32, Option<&'static str>, Target, Effect);

const SYSCALLS: [Syscall; 29] = {
    use Target::{At, Descriptor, Path};
    [
        Syscall(1, Some("write"), Descriptor(0), Effect::Write),
        Syscall(18, Some("write"), Descriptor(0), Effect::WriteAt), // pwrite64
        Syscall(20, Some("write"), Descriptor(0), Effect::Write),   // writev
        Syscall(296, Some("write"), Descriptor(0), Effect::WriteAt), // pwritev
        Syscall(328, Some("write"), Descriptor(0), Effect::WriteWithFlags), // pwritev2
        Syscall(40, Some("write"), Descriptor(0), Effect::Copy),    // sendfile
        Syscall(275, Some("write"), Descriptor(2), Effect::Copy),   // splice
        Syscall(326, Some("write"), Descriptor(2), Effect::Copy),   // copy_file_range
        Syscall(74, Some("fsync"), Descriptor(0), Effect::Sync),
        Syscall(75, Some("fdatasync"), Descriptor(0), Effect::Sync),
        Syscall(26, Some("msync"), Target::None, Effect::SyncMappings),
        Syscall(162, None, Target::None, Effect::SyncAll), // sync
        Syscall(306, None, Target::None, Effect::SyncAll), // syncfs
        Syscall(76, Some("truncate"), Path(0), Effect::Truncate),
        Syscall(77, Some("truncate"), Descriptor(0), Effect::Truncate), // ftruncate
        Syscall(285, Some("fallocate"), Descriptor(0), Effect::Allocate),
        Syscall(2, Some("create"), Path(0), Effect::Open(1)), // open
        Syscall(257, Some("create"), At(0), Effect::Open(2)), // openat
        Syscall(85, Some("create"), Path(0), Effect::Create), // creat
        Syscall(9, None, Descriptor(4), Effect::Map),         // mmap
        Syscall(82, Some("rename"), Path(1), Effect::None),
        Syscall(264, Some("rename"), At(2), Effect::None), // renameat
        Syscall(316, Some("rename"), At(2), Effect::None), // renameat2
        Syscall(87, Some("unlink"), Path(0), Effect::None),
        Syscall(84, Some("unlink"), Path(0), Effect::None), // rmdir
        Syscall(263, Some("unlink"), At(0), Effect::None),  // unlinkat
        Syscall(83, Some("mkdir"), Path(0), Effect::None),
        Syscall(258, Some("mkdir"), At(0), Effect::None), // mkdirat
        Syscall(86, Some("create"), Path(1), Effect::None), // link
    ]
};

/// `io_setup` and `io_uring_setup`. Their writes would bypass the supervisor, so they fail as on a
/// kernel without them, and programs fall back to ordinary calls.
const ASYNCHRONOUS: [u32; 2] = [206, 425];

/// Returns the seccomp filter that stops a thread at [`SYSCALLS`].
pub(super) fn filter() -> Vec<sock_filter> {
    const X86_64: u32 = 0xc000_003e;
    let instruction = |code: u32, k: u32, jt, jf| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    let skip_unless = |test: u32, k, count| instruction(libc::BPF_JMP | test, k, 0, count);
    let result = |action| instruction(libc::BPF_RET, action, 0, 0);
    let allow = result(libc::SECCOMP_RET_ALLOW);
    let mut filter = vec![load(4), instruction(libc::BPF_JMP | libc::BPF_JEQ, X86_64, 1, 0), allow];
    filter.push(load(0));
    for Syscall(number, _, _, effect) in &SYSCALLS {
        // The call is trapped only if each listed argument has one of the given bits set.
        let conditions = match *effect {
            Effect::Open(flags) => vec![(flags, libc::O_CREAT | libc::O_TRUNC)],
            Effect::Map => vec![(2, libc::PROT_WRITE), (3, libc::MAP_SHARED)],
            _ => Vec::new(),
        };
        let mut body = vec![result(libc::SECCOMP_RET_TRACE), allow];
        for (argument, bits) in conditions {
            let test = skip_unless(libc::BPF_JSET, bits.cast_unsigned(), body.len() as u8 - 1);
            body.splice(..0, [load(16 + 8 * argument as u32), test]);
        }
        filter.push(skip_unless(libc::BPF_JEQ, *number, body.len() as u8));
        filter.extend(body);
    }
    for number in ASYNCHRONOUS {
        filter.push(skip_unless(libc::BPF_JEQ, number, 1));
        filter.push(result(libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned()));
    }
    filter.push(allow);
    filter
}

/// A system call that a thread is about to make.
#[derive(Clone, Debug)]
pub(super) struct Call {
    /// The name by which crash points refer to the call.
    pub(super) name: Option<&'static str>,
    pub(super) effect: Effect,
    pub(super) arguments: [u64; 6],
    /// The file's path as the node sees it. Empty if the call has no file.
    pub(super) path: PathBuf,
    /// The file descriptor argument, if the call has one.
    pub(super) descriptor: Option<i32>,
}

impl Call {
    /// Decodes the call of a stopped thread. Returns `None` for a socket, a pipe or a device.
    pub(super) fn of(thread: Tid, registers: &Registers) -> Option<Self> {
        let Syscall(_, name, target, effect) =
            SYSCALLS.iter().find(|kind| u64::from(kind.0) == registers.call())?;
        let arguments = registers.arguments();
        let link = |descriptor: i32| match descriptor {
            libc::AT_FDCWD => fs::read_link(format!("/proc/{thread}/cwd")).ok(),
            _ => fs::read_link(format!("/proc/{thread}/fd/{descriptor}")).ok(),
        };
        let resolve_at = |directory: i32, address: u64| {
            let path = read_path(thread, address)?;
            if path.is_absolute() { Some(path) } else { Some(link(directory)?.join(path)) }
        };
        let (path, descriptor) = match *target {
            Target::Descriptor(at) => (link(arguments[at] as i32)?, Some(arguments[at] as i32)),
            Target::Path(at) => (resolve_at(libc::AT_FDCWD, arguments[at])?, None),
            Target::At(at) => (resolve_at(arguments[at] as i32, arguments[at + 1])?, None),
            Target::None => (PathBuf::new(), None),
        };
        let is_special = ["/dev", "/proc", "/sys"].iter().any(|root| path.starts_with(root));
        let is_file = path.is_absolute() && !is_special || matches!(target, Target::None);
        is_file.then_some(Call { name: *name, effect: *effect, arguments, path, descriptor })
    }

    /// Returns `true` if the call is about to create or truncate its file.
    pub(super) fn makes_empty_file(&self) -> bool {
        match self.effect {
            Effect::Open(flags) => {
                self.arguments[flags] as i32 & libc::O_TRUNC != 0 || !self.path.exists()
            }
            effect => effect == Effect::Create,
        }
    }

    /// Returns a path by which the supervisor can open the file.
    pub(super) fn link(&self, thread: Tid) -> PathBuf {
        match self.descriptor {
            Some(descriptor) => format!("/proc/{thread}/fd/{descriptor}").into(),
            None => Path::new(&format!("/proc/{thread}/root"))
                .join(self.path.strip_prefix("/").unwrap_or(&self.path)),
        }
    }

    /// Returns the start of the text that a `write` or `writev` writes.
    pub(super) fn text(&self, thread: Tid, registers: &Registers) -> Vec<u8> {
        const LIMIT: u64 = 16 << 10;
        let [_, address, count, ..] = self.arguments;
        if registers.call() == 1 {
            return read_memory(thread, address, count.min(LIMIT));
        }
        let vectors = read_memory(thread, address, 16 * count.min(16));
        let (words, _) = vectors.as_chunks::<8>();
        let part = |pair: &[[u8; 8]]| {
            read_memory(thread, u64::from_le_bytes(pair[0]), u64::from_le_bytes(pair[1]).min(LIMIT))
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

fn read_path(thread: Tid, address: u64) -> Option<PathBuf> {
    let mut bytes = read_memory(thread, address, libc::PATH_MAX as u64);
    bytes.truncate(bytes.iter().position(|byte| *byte == 0)?);
    // This drops `.` components.
    Some(PathBuf::from(std::ffi::OsString::from_vec(bytes)).components().collect())
}
