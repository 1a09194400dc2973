//! Records a node's file system calls in its [`DurableCopy`], the model of what survives a power
//! loss.
//!
//! A sync is recorded when it starts, because it covers only earlier writes. A write is recorded
//! when it returns, because a sync in another thread could otherwise mark its pages clean before
//! the data is written.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::ptrace::Tid;
use super::syscalls::{FileEffect, FileSyscall};
use crate::durable::DurableCopy;

/// A call that changes a file, and has not returned yet.
#[derive(Debug)]
pub(super) struct InFlightFileChange {
    /// An open handle, which keeps the file reachable if the writing thread is killed.
    file: File,
    change: FileChange,
}

#[derive(Debug)]
enum FileChange {
    /// A write that begins at the offset `start`. If `descriptor` is given, the write ends at that
    /// descriptor's file position after the call.
    Write { start: u64, descriptor: Option<i32>, appends: bool, is_synchronous: bool },
    /// The file's size, and any of its contents from this offset on, may change.
    From(u64),
}

/// Records the start of `call` in the power-loss model, if the call's file is on `device`. Returns
/// the change to record when the call returns.
pub(super) fn on_syscall_entry(
    copy: &mut DurableCopy,
    device: u64,
    thread: Tid,
    call: &FileSyscall,
) -> Option<InFlightFileChange> {
    let [_, second, third, offset, _, write_flags] = call.arguments;
    match call.effect {
        FileEffect::None => return None,
        FileEffect::Open(flags) if call.arguments[flags] as i32 & libc::O_TRUNC == 0 => {
            return None;
        }
        FileEffect::SyncMappings if third as i32 & libc::MS_SYNC != 0 => copy.on_msync(),
        FileEffect::SyncAll => copy.on_sync_all(),
        _ => {}
    }
    if call.path.as_os_str().is_empty() {
        return None;
    }
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(call.proc_path(thread), flags, Mode::empty()).ok()?);
    let status = file.metadata().ok().filter(|status| status.dev() == device)?;
    let size = status.len();
    let change = match call.effect {
        FileEffect::Sync => {
            copy.on_sync(&proc_fd_path(&file));
            return None;
        }
        _ if !status.is_file() => return None,
        FileEffect::Map => {
            copy.on_mmap(&proc_fd_path(&file));
            return None;
        }
        FileEffect::Write | FileEffect::WriteAt | FileEffect::WriteWithFlags => {
            let (position, flags) = position_and_flags(thread, call.descriptor?)?;
            let extra =
                if call.effect == FileEffect::WriteWithFlags { write_flags as i32 } else { 0 };
            let appends = flags & libc::O_APPEND != 0 || extra & libc::RWF_APPEND != 0;
            let has_offset = call.effect != FileEffect::Write && offset != u64::MAX;
            FileChange::Write {
                start: if appends {
                    size
                } else if has_offset {
                    offset
                } else {
                    position
                },
                descriptor: call.descriptor.filter(|_| !appends && !has_offset),
                appends,
                is_synchronous: flags & libc::O_DSYNC != 0
                    || extra & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0,
            }
        }
        FileEffect::Truncate => FileChange::From(size.min(second)),
        // `fallocate` with mode 0 only extends the file.
        FileEffect::Allocate => FileChange::From(if second == 0 { size } else { size.min(third) }),
        _ => FileChange::From(0),
    };
    Some(InFlightFileChange { file, change })
}

impl InFlightFileChange {
    /// Records the completed call in the power-loss model. `result` is its return value, or `None`
    /// if it failed.
    pub(super) fn on_return(self, copy: &mut DurableCopy, thread: Tid, result: Option<u64>) {
        let path = proc_fd_path(&self.file);
        match (self.change, result) {
            (_, None) => {}
            (FileChange::From(offset), _) => copy.on_change_from_offset(&path, offset),
            (FileChange::Write { start, descriptor, appends, is_synchronous }, Some(count)) => {
                // Concurrent writes by other threads may have moved this write's offset.
                let end = match descriptor {
                    Some(descriptor) => position_and_flags(thread, descriptor).map(|it| it.0),
                    None if appends => fs::metadata(&path).ok().map(|status| status.len()),
                    None => None,
                };
                let end = end.unwrap_or(start + count);
                let range = start.min(end.saturating_sub(count))..end.max(start + count);
                copy.on_write(&path, range.clone());
                if is_synchronous {
                    copy.on_synchronous_write(&path, range);
                }
            }
        }
    }

    /// Records that the thread was killed during the call, so the file may be partly written.
    pub(super) fn on_thread_killed(self, copy: &mut DurableCopy) {
        copy.on_interrupted_write(&proc_fd_path(&self.file));
    }
}

fn proc_fd_path(file: &File) -> PathBuf {
    Path::new("/proc/self/fd").join(file.as_raw_fd().to_string())
}

fn position_and_flags(thread: Tid, descriptor: i32) -> Option<(u64, i32)> {
    let info = fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).ok()?;
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Some((field("pos:")?.parse().ok()?, i32::from_str_radix(field("flags:")?, 8).ok()?))
}
