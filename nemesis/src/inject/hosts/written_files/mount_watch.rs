//! Reports the files that an untraced node writes to, using fanotify. Needs real root.
//!
//! Each node has its own mount namespace. Only the mounts of that namespace are watched, so writes
//! by other processes are not seen.

#![allow(unsafe_code)]

use std::collections::BTreeSet;
use std::ffi::CString;
use std::fs::{self, File};
use std::io::Read;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use libc::fanotify_event_metadata as Event;

use crate::inject::hosts::confinement::mounts::parse_mounts;

/// Maximum number of events that are read in one call. The kernel queues at most 16,384.
const MAX_EVENTS: usize = 4_096;

#[derive(Debug)]
pub(super) struct MountWatch {
    events: File,
    /// The node's process through which mounts were last added.
    process: Option<i32>,
}

impl MountWatch {
    /// Returns `None` if this process may not use fanotify, or the kernel lacks it.
    pub(super) fn new() -> Option<Self> {
        let flags = libc::FAN_CLASS_NOTIF | libc::FAN_CLOEXEC | libc::FAN_NONBLOCK;
        let open_flags = (libc::O_RDONLY | libc::O_CLOEXEC | libc::O_NONBLOCK).cast_unsigned();
        // SAFETY: the call takes no pointers.
        let descriptor = unsafe { libc::fanotify_init(flags, open_flags) };
        // SAFETY: the descriptor is new, so nothing else owns it.
        let events = (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor) })?;
        Some(MountWatch { events, process: None })
    }

    /// Watches the mounts of the node's `processes`, except those below one of `ignored`. Must be
    /// called again after a restart, which gives the node new mounts.
    pub(super) fn watch(&mut self, processes: &BTreeSet<i32>, ignored: &[PathBuf]) {
        if self.process.is_some_and(|process| processes.contains(&process)) {
            return;
        }
        // A starting node enters its network namespace before it gets its own mounts.
        let own = fs::read_link("/proc/thread-self/ns/mnt").ok();
        let has_own_mounts = |process: &i32| {
            fs::read_link(format!("/proc/{process}/ns/mnt")).is_ok_and(|it| Some(it) != own)
        };
        self.process = processes.iter().copied().find(has_own_mounts);
        let Some(process) = self.process else { return };
        let table = fs::read(format!("/proc/{process}/mounts")).unwrap_or_default();
        let is_watched = |mount: &PathBuf| {
            let special = ["/proc", "/sys", "/dev", "/run/netns"].map(Path::new).into_iter();
            let mut ignored = special.chain(ignored.iter().map(PathBuf::as_path));
            mount == Path::new("/dev/shm") || !ignored.any(|it| mount.starts_with(it))
        };
        for mount in parse_mounts(&table).into_iter().filter(is_watched) {
            let mut path = format!("/proc/{process}/root").into_bytes();
            path.extend(mount.into_os_string().into_vec());
            let Ok(path) = CString::new(path) else { continue };
            let (events, flags) =
                (self.events.as_raw_fd(), libc::FAN_MARK_ADD | libc::FAN_MARK_MOUNT);
            // A mount that cannot be watched is skipped.
            // SAFETY: `path` is a C string that outlives the call.
            unsafe {
                libc::fanotify_mark(events, flags, libc::FAN_MODIFY, libc::AT_FDCWD, path.as_ptr())
            };
        }
    }

    /// Returns the files that were written since the last call, by the paths that the node sees.
    pub(super) fn take_written_paths(&mut self) -> BTreeSet<PathBuf> {
        let mut paths = BTreeSet::new();
        // Read one event at a time, because each opens a descriptor.
        let mut bytes = [0; size_of::<Event>()];
        for _ in 0..MAX_EVENTS {
            if !self.events.read(&mut bytes).is_ok_and(|count| count == bytes.len()) {
                break;
            }
            // SAFETY: the kernel has written one whole event, which consists of integers.
            let event = unsafe { bytes.as_ptr().cast::<Event>().read_unaligned() };
            if event.fd >= 0 {
                // SAFETY: the kernel opened this descriptor for the reader of the event.
                let file = unsafe { OwnedFd::from_raw_fd(event.fd) };
                paths.extend(fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())));
            }
        }
        paths
    }
}
