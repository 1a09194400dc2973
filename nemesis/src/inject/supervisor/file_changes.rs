//! Records a node's file system calls in its [`DurableCopy`], the model of what survives a power
//! loss.
//!
//! A sync is recorded when it starts, because it covers only earlier changes. It is left out if it
//! is going to fail: if its arguments are invalid, or if a fault makes it fail. A write is recorded
//! when it returns, because a sync in another thread could otherwise mark its pages clean before
//! the data is written.

use std::fs::{self, File};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::ptrace::Tid;
use super::syscalls::{FileEffect, FileSyscall, read_word};
use crate::inject::durable::DurableCopy;
use crate::os::mappings::shared_mappings;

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
    /// The file's size may change, and its contents from `offset` on may become zeros.
    Resize { offset: u64, is_synchronous: bool },
    /// Any of the file's contents may change.
    Rewrite,
}

/// Records the start of `call` in the power-loss model, if the call's file is on `device`. Returns
/// the change to record when the call returns.
pub(super) fn on_syscall_entry(
    copy: &mut DurableCopy,
    device: u64,
    thread: Tid,
    call: &FileSyscall,
) -> Option<InFlightFileChange> {
    let [first, second, third, ..] = call.arguments;
    let open_flags =
        || call.descriptor.and_then(|it| position_and_flags(thread, it)).map(|it| it.1);
    match call.effect {
        FileEffect::None => return None,
        FileEffect::Open(flags) if call.arguments[flags] as i32 & libc::O_TRUNC == 0 => {
            return None;
        }
        // The call fails with `EBADF`.
        FileEffect::Sync | FileEffect::SyncAll
            if open_flags().is_some_and(|flags| flags & libc::O_PATH != 0) =>
        {
            return None;
        }
        FileEffect::SyncMappings => {
            // A gap between mappings gives `ENOMEM`, but the call still syncs them.
            if first % procfs::page_size() == 0
                && third as i32 & !libc::MS_INVALIDATE == libc::MS_SYNC
            {
                let ranges = mapped_ranges(copy, thread, call);
                copy.on_msync(ranges);
            }
            return None;
        }
        FileEffect::SyncAll => {
            copy.on_sync_all();
            return None;
        }
        FileEffect::Protect => {
            // Memory allocators make this call often, so read the mappings only if necessary.
            if copy.has_read_only_mappings() {
                let ranges = mapped_ranges(copy, thread, call).unwrap_or_default();
                ranges.into_iter().for_each(|(inode, _)| copy.on_mapping_made_writable(inode));
            }
            return None;
        }
        _ => {}
    }
    let seen = open_file(thread, call)?;
    let Some(file) = file_on_disk(copy, device, thread, call, &seen) else {
        if call.effect == FileEffect::Sync && copy.is_in_overlay(&seen) {
            copy.on_sync_in_overlay(&seen);
        }
        return None;
    };
    let status = file.metadata().ok()?;
    let size = status.len();
    let resize = |offset: u64| FileChange::Resize {
        offset: offset.min(size),
        is_synchronous: open_flags().is_some_and(|flags| flags & libc::O_DSYNC != 0),
    };
    let change = match call.effect {
        FileEffect::Sync => {
            copy.on_sync(&proc_fd_path(&file));
            return None;
        }
        _ if !status.is_file() => return None,
        FileEffect::Map => {
            if third as i32 & libc::PROT_WRITE != 0 {
                copy.on_mmap(&proc_fd_path(&file));
            } else if open_flags()? & libc::O_ACCMODE == libc::O_RDWR {
                copy.on_read_only_mmap(&proc_fd_path(&file));
            }
            return None;
        }
        FileEffect::Write
        | FileEffect::WriteAt
        | FileEffect::WriteWithFlags
        | FileEffect::Copy
        | FileEffect::CopyTo => decode_write(thread, call, size)?,
        FileEffect::Truncate => resize(second),
        FileEffect::Allocate => match second as i32 {
            0 | libc::FALLOC_FL_KEEP_SIZE => resize(size),
            libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE => FileChange::Rewrite,
            _ => resize(third),
        },
        _ => resize(0),
    };
    Some(InFlightFileChange { file, change })
}

/// Records that a fault has made the sync `call` fail.
pub(super) fn on_failed_sync(copy: &mut DurableCopy, device: u64, thread: Tid, call: &FileSyscall) {
    let seen = open_file(thread, call);
    if let Some(file) = seen.and_then(|seen| file_on_disk(copy, device, thread, call, &seen)) {
        copy.on_failed_sync(&proc_fd_path(&file));
    }
}

/// Opens the file of `call` as the node sees it.
fn open_file(thread: Tid, call: &FileSyscall) -> Option<File> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    rustix::fs::open(call.proc_path(thread), flags, Mode::empty()).ok().map(File::from)
}

/// Returns the file on `device` that `call` acts on: `seen` itself, or the one that a container's
/// overlay stores for it.
fn file_on_disk(
    copy: &mut DurableCopy,
    device: u64,
    thread: Tid,
    call: &FileSyscall,
    seen: &File,
) -> Option<File> {
    let status = seen.metadata().ok()?;
    if status.dev() == device {
        return seen.try_clone().ok();
    }
    if !status.is_file() || !copy.is_in_overlay(seen) {
        return None;
    }
    // A call with a path truncates the file. One with a descriptor follows the copy's creation.
    if call.descriptor.is_none() {
        copy.copy_up(Path::new(&format!("/proc/{thread}/root")), seen);
    }
    copy.track_stored_file(seen)
}

/// Determines where a call writes to a file of `size` bytes, and whether it also syncs the data.
fn decode_write(thread: Tid, call: &FileSyscall, size: u64) -> Option<FileChange> {
    let [_, _, _, fourth, _, sixth] = call.arguments;
    let (position, flags) = position_and_flags(thread, call.descriptor?)?;
    let extra = if call.effect == FileEffect::WriteWithFlags { sixth as i32 } else { 0 };
    let appends = flags & libc::O_APPEND != 0 && extra & libc::RWF_NOAPPEND == 0
        || extra & libc::RWF_APPEND != 0;
    let offset = match call.effect {
        FileEffect::WriteAt | FileEffect::WriteWithFlags if fourth != u64::MAX => Some(fourth),
        FileEffect::CopyTo if fourth != 0 => Some(read_word(thread, fourth)?),
        _ => None,
    };
    Some(FileChange::Write {
        start: if appends { size } else { offset.unwrap_or(position) },
        descriptor: call.descriptor.filter(|_| !appends && offset.is_none()),
        appends,
        // `O_SYNC` includes the bit of `O_DSYNC`.
        is_synchronous: flags & libc::O_DSYNC != 0
            || extra & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0,
    })
}

/// Returns the inodes and ranges of the files that are mapped at the address and length in the
/// first two arguments of `call`. Asking the kernel accounts for `mremap`, `munmap` and `fork`.
fn mapped_ranges(
    copy: &DurableCopy,
    thread: Tid,
    call: &FileSyscall,
) -> Option<Vec<(u64, Range<u64>)>> {
    let [address, length, ..] = call.arguments;
    let addresses = address..address.saturating_add(length);
    let mappings = shared_mappings(thread)?;
    let mut ranges = Vec::new();
    for mapping in mappings {
        let Some(range) = mapping.file_range(&addresses) else { continue };
        // An overlay may report the inode of the image's file instead of its copy's.
        let stored = copy.stored_inode(&mapping.path).filter(|inode| *inode != mapping.inode);
        ranges
            .extend(stored.into_iter().chain([mapping.inode]).map(|inode| (inode, range.clone())));
    }
    Some(ranges)
}

impl InFlightFileChange {
    /// Returns a path that opens the changed file.
    pub(super) fn path(&self) -> PathBuf {
        proc_fd_path(&self.file)
    }

    /// Records the completed call in the power-loss model. `result` is its return value or error
    /// number.
    pub(super) fn on_return(self, copy: &mut DurableCopy, thread: Tid, result: Result<u64, i32>) {
        if let Ok(count) = result {
            self.change.record(copy, &proc_fd_path(&self.file), thread, count);
        }
    }

    /// Records that the thread was killed during the call, so the file may be partly written.
    pub(super) fn on_thread_killed(self, copy: &mut DurableCopy) {
        copy.on_unknown_change(&proc_fd_path(&self.file));
    }
}

impl FileChange {
    /// Records a successful call on the file at `path`, which returned `count`.
    fn record(self, copy: &mut DurableCopy, path: &Path, thread: Tid, count: u64) {
        match self {
            FileChange::Rewrite => copy.on_unknown_change(path),
            FileChange::Resize { offset, is_synchronous } => {
                copy.on_resize(path, offset);
                if is_synchronous {
                    copy.on_sync(path);
                }
            }
            FileChange::Write { start, descriptor, appends, is_synchronous } => {
                // Concurrent writes by other threads may have moved this write's offset.
                let end = match descriptor {
                    Some(descriptor) => position_and_flags(thread, descriptor).map(|it| it.0),
                    None if appends => fs::metadata(path).ok().map(|status| status.len()),
                    None => None,
                };
                let end = end.unwrap_or(start + count);
                let range = start.min(end.saturating_sub(count))..end.max(start + count);
                copy.on_write(path, range.clone());
                if is_synchronous {
                    copy.on_synchronous_write(path, range);
                }
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_does_not_cover_a_write_that_is_made_before_it_returns() {
        let thread = std::process::id() as Tid;
        for effect in [FileEffect::Sync, FileEffect::SyncAll] {
            let mut outcomes = std::collections::BTreeSet::new();
            for seed in 0..16 {
                let root = tempfile::tempdir().unwrap();
                let path = root.path().join("log");
                let file = File::create(&path).unwrap();
                let mut copy = DurableCopy::new(root.path()).unwrap();
                fs::write(&path, "early").unwrap();
                copy.on_write(&path, 0..5);
                let (descriptor, device) = (Some(file.as_raw_fd()), file.metadata().unwrap().dev());
                let call = FileSyscall { name: None, effect, arguments: [0; 6], path, descriptor };
                let pending = on_syscall_entry(&mut copy, device, thread, &call);
                fs::write(&call.path, "early late").unwrap();
                copy.on_write(&call.path, 5..10);
                pending.into_iter().for_each(|it| it.on_return(&mut copy, thread, Ok(0)));
                assert_eq!(copy.lose_power(seed).unwrap().unmodelled, [""; 0]);
                outcomes.insert(fs::read_to_string(&call.path).unwrap());
            }
            assert_eq!(outcomes.first().unwrap(), "early", "{effect:?}");
        }
    }
}
