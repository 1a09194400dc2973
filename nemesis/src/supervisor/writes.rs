//! Reports a node's system calls to its [`DurableCopy`].
//!
//! A sync is reported when it starts, because it covers only earlier writes. A write is reported
//! when it returns, because a sync in another thread could otherwise mark its pages clean before
//! the data is written.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::calls::{Call, Effect};
use super::sys::Tid;
use crate::durable::DurableCopy;

/// A call that changes a file, and has not returned yet.
#[derive(Debug)]
pub(super) struct Pending {
    /// Keeps the file reachable if the thread is killed.
    file: File,
    change: Change,
}

#[derive(Debug)]
enum Change {
    /// A write that begins at `start`. If `descriptor` is given, its position afterwards is the
    /// end.
    Write { start: u64, descriptor: Option<i32>, appends: bool, is_synchronous: bool },
    /// Anything from this offset on may change.
    From(u64),
}

/// Reports the start of `call`, if its file is on `device`. Returns the change to report when the
/// call returns.
pub(super) fn begin(
    copy: &mut DurableCopy,
    device: u64,
    thread: Tid,
    call: &Call,
) -> Option<Pending> {
    let [_, second, third, offset, _, write_flags] = call.arguments;
    match call.effect {
        Effect::None => return None,
        Effect::Open(flags) if call.arguments[flags] as i32 & libc::O_TRUNC == 0 => return None,
        Effect::SyncMappings if third as i32 & libc::MS_SYNC != 0 => copy.synced_mappings(),
        Effect::SyncAll => copy.synced_all(),
        _ => {}
    }
    if call.path.as_os_str().is_empty() {
        return None;
    }
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(call.link(thread), flags, Mode::empty()).ok()?);
    let status = file.metadata().ok().filter(|status| status.dev() == device)?;
    let size = status.len();
    let change = match call.effect {
        Effect::Sync => {
            copy.synced(&link(&file));
            return None;
        }
        _ if !status.is_file() => return None,
        Effect::Map => {
            copy.mapped(&link(&file));
            return None;
        }
        Effect::Write | Effect::WriteAt | Effect::WriteWithFlags => {
            let (position, flags) = position_and_flags(thread, call.descriptor?)?;
            let extra = if call.effect == Effect::WriteWithFlags { write_flags as i32 } else { 0 };
            let appends = flags & libc::O_APPEND != 0 || extra & libc::RWF_APPEND != 0;
            let has_offset = call.effect != Effect::Write && offset != u64::MAX;
            Change::Write {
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
        Effect::Truncate => Change::From(size.min(second)),
        // Without a mode, it only extends the file.
        Effect::Allocate => Change::From(if second == 0 { size } else { size.min(third) }),
        _ => Change::From(0),
    };
    Some(Pending { file, change })
}

impl Pending {
    /// Reports that the call has returned `result`, or has failed.
    pub(super) fn end(self, copy: &mut DurableCopy, thread: Tid, result: Option<u64>) {
        let path = link(&self.file);
        match (self.change, result) {
            (_, None) => {}
            (Change::From(offset), _) => copy.changed_from(&path, offset),
            (Change::Write { start, descriptor, appends, is_synchronous }, Some(count)) => {
                // Concurrent writes by other threads may have moved this write's offset.
                let end = match descriptor {
                    Some(descriptor) => position_and_flags(thread, descriptor).map(|it| it.0),
                    None if appends => fs::metadata(&path).ok().map(|status| status.len()),
                    None => None,
                };
                let end = end.unwrap_or(start + count);
                let range = start.min(end.saturating_sub(count))..end.max(start + count);
                copy.wrote(&path, range.clone());
                if is_synchronous {
                    copy.synced_range(&path, range);
                }
            }
        }
    }

    /// Reports that the thread was killed during the call.
    pub(super) fn abandon(self, copy: &mut DurableCopy) {
        copy.writing(&link(&self.file));
    }
}

fn link(file: &File) -> PathBuf {
    Path::new("/proc/self/fd").join(file.as_raw_fd().to_string())
}

fn position_and_flags(thread: Tid, descriptor: i32) -> Option<(u64, i32)> {
    let info = fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).ok()?;
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Some((field("pos:")?.parse().ok()?, i32::from_str_radix(field("flags:")?, 8).ok()?))
}
