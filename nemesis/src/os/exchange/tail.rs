//! Follows a file that other processes append to, overwrite, truncate or replace.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

/// Maximum number of bytes that one call reads.
const MAX_READ_BYTES: u64 = 1 << 20;
/// Number of bytes before the read position that are compared to detect a truncation.
const COMPARED_BYTES: usize = 256;
/// Number of bytes at the start of the file that are compared to detect that a second writer, which
/// does not append, has overwritten them.
const HEAD_BYTES: usize = 256 << 10;

/// Opens a file that a process under test controls, and may have replaced by a link or a pipe.
pub(super) fn open_regular_file(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("not a regular file")) }
}

/// The read position in a growing file.
#[derive(Debug)]
pub struct Tail {
    path: PathBuf,
    offset: u64,
    /// The last bytes before `offset`.
    last_bytes: Vec<u8>,
    /// The first bytes that were read.
    head: Vec<u8>,
    backlog: u64,
}

impl Tail {
    /// Starts at the beginning of `path`.
    pub fn new(path: PathBuf) -> Self {
        Tail { path, offset: 0, last_bytes: Vec::new(), head: Vec::new(), backlog: 0 }
    }

    /// Returns the number of bytes that the last [`Self::read`] left unread.
    pub fn backlog(&self) -> u64 {
        self.backlog
    }

    /// Returns the next bytes, and whether they are the start of a file that was overwritten,
    /// truncated or replaced. A missing file is empty.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read(&mut self) -> io::Result<(Vec<u8>, bool)> {
        self.backlog = 0;
        let file = match open_regular_file(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok((Vec::new(), false));
            }
            file => file?,
        };
        let size = file.metadata()?.len();
        let read_from = |start: u64| {
            let mut bytes = vec![0; size.saturating_sub(start).min(MAX_READ_BYTES) as usize];
            let count = file.read_at(&mut bytes, start)?;
            bytes.truncate(count);
            io::Result::Ok(bytes)
        };
        let mut bytes = read_from(self.offset - self.last_bytes.len() as u64)?;
        let mut head = vec![0; self.head.len()];
        let has_same_head = file.read_exact_at(&mut head, 0).is_ok() && head == self.head;
        let is_new_file = !(has_same_head && bytes.starts_with(&self.last_bytes));
        if is_new_file {
            self.head.clear();
            (self.offset, self.last_bytes, bytes) = (0, Vec::new(), read_from(0)?);
        }
        let new = bytes.split_off(self.last_bytes.len());
        self.offset += new.len() as u64;
        self.head.extend(new.iter().take(HEAD_BYTES - self.head.len()));
        self.last_bytes.extend(&new[new.len().saturating_sub(COMPARED_BYTES)..]);
        self.last_bytes.drain(..self.last_bytes.len().saturating_sub(COMPARED_BYTES));
        self.backlog = size.saturating_sub(self.offset);
        #[cfg(target_os = "linux")]
        if !new.is_empty() && self.offset > MAX_READ_BYTES {
            self.free_read_part();
        }
        Ok((new, is_new_file))
    }

    /// Frees the storage of the bytes that were read, because the file may be in memory.
    #[cfg(target_os = "linux")]
    fn free_read_part(&self) {
        use rustix::fs::FallocateFlags;
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        // The start is spared, as that is where a process writes after it has truncated the file.
        let (start, end) = (MAX_READ_BYTES / 2, self.offset - COMPARED_BYTES as u64);
        // A file system without holes keeps the bytes.
        let _ = rustix::fs::open(&self.path, flags, Mode::empty())
            .and_then(|file| rustix::fs::fallocate(file, punch, start, end - start));
    }
}

/// Signals writes to files, so that they are read before the next process truncates them. Without
/// inotify, it never signals, and the caller's polling finds the writes.
#[derive(Debug)]
pub struct ChangeNotifier {
    #[cfg(target_os = "linux")]
    inotify: std::sync::OnceLock<Option<tokio::net::unix::pipe::Receiver>>,
}

#[cfg(target_os = "linux")]
impl ChangeNotifier {
    /// Creates a notifier that watches no file.
    pub fn open() -> Self {
        ChangeNotifier { inotify: std::sync::OnceLock::new() }
    }

    /// Watches `path` until it is deleted. Must be called within a tokio runtime that has I/O.
    pub fn watch(&self, path: &Path) {
        use rustix::fs::inotify::{CreateFlags, WatchFlags, add_watch, init};
        let inotify = self.inotify.get_or_init(|| {
            let descriptor = init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).ok()?;
            // The descriptor is read like a pipe.
            tokio::net::unix::pipe::Receiver::from_owned_fd_unchecked(descriptor).ok()
        });
        let _ = inotify.as_ref().map(|inotify| add_watch(inotify, path, WatchFlags::MODIFY));
    }

    /// Waits until a watched file has changed since the last call.
    pub async fn changed(&self) {
        if let Some(Some(inotify)) = self.inotify.get()
            && inotify.readable().await.is_ok()
        {
            while inotify.try_read(&mut [0; 4096]).is_ok_and(|count| count == 4096) {}
            return;
        }
        std::future::pending::<()>().await;
    }
}

#[cfg(not(target_os = "linux"))]
impl ChangeNotifier {
    /// Creates a notifier that never signals.
    fn open() -> Self {
        ChangeNotifier {}
    }

    /// Does nothing.
    fn watch(&self, _path: &Path) {}

    /// Never returns.
    async fn changed(&self) {
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use super::*;

    #[test]
    fn every_byte_is_read_once_whatever_the_writer_does_between_reads() {
        type Change = fn(&Path, &[u8]);
        let append: Change = |path, bytes| {
            File::options().create(true).append(true).open(path).unwrap().write_all(bytes).unwrap();
        };
        let truncate: Change = |path, bytes| fs::write(path, bytes).unwrap();
        let replace: Change = |path, bytes| {
            fs::write(path.with_extension("new"), bytes).unwrap();
            fs::rename(path.with_extension("new"), path).unwrap();
        };
        let sizes = [1, COMPARED_BYTES, 1_000, 2 * MAX_READ_BYTES as usize + 1];
        for (change, starts_again) in [(append, false), (truncate, true), (replace, true)] {
            for (first, second) in sizes.into_iter().flat_map(|it| sizes.map(|other| (it, other))) {
                let directory = tempfile::tempdir().unwrap();
                let path = directory.path().join("file");
                let mut tail = Tail::new(path.clone());
                assert_eq!(tail.read().unwrap(), (Vec::new(), false));
                let writes = [(append, b'a', first, false), (change, b'b', second, starts_again)];
                for (write, byte, size, is_new) in writes {
                    write(&path, &vec![byte; size]);
                    let (mut bytes, is_new_file) = tail.read().unwrap();
                    while tail.backlog() > 0 {
                        bytes.extend(tail.read().unwrap().0);
                    }
                    assert!(bytes == vec![byte; size], "{first} then {second} bytes");
                    assert_eq!(is_new_file, is_new);
                }
            }
        }
    }

    #[test]
    fn bytes_that_overwrite_earlier_ones_are_read() {
        for offset in [0, 500, 999] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let mut tail = Tail::new(file.path().to_owned());
            file.as_file().write_all_at(&[b'a'; 1_000], 0).unwrap();
            tail.read().unwrap();
            file.as_file().write_all_at(b"b", offset).unwrap();
            assert_eq!(tail.read().unwrap(), (fs::read(file.path()).unwrap(), true));
        }
    }

    #[test]
    fn a_link_or_directory_is_not_read() {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join("link");
        fs::write(directory.path().join("file"), "text").unwrap();
        std::os::unix::fs::symlink("file", &link).unwrap();
        assert!(Tail::new(link).read().is_err());
        assert!(Tail::new(directory.path().to_owned()).read().is_err());
    }
}
