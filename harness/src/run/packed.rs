//! A history that is packed while it is written: that of a long run would fill the disk.
//!
//! The file is a row of gzip members, as `cat a.gz b.gz` makes one, so that every program that reads gzip reads it.
//! Each holds about a second of events and is written at once: a killed test loses no more than the last.
//! When the file is large, the history goes on in another one: see [`Rotated`].

use std::fs::File;
use std::io::{self, Write};
use std::mem;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_checker::history::Rotated;

/// A member is written when it has so many bytes, or when its first event is so old.
const MEMBER: usize = 1 << 20;
const AGE: Duration = Duration::from_secs(1);
/// A file with so many bytes takes no more members: some five million operations.
pub(super) const PART: usize = 256 << 20;
/// So many may wait for the disk, then the clients do.
const WAITING: usize = 8;

/// Packs what is written to it. Another thread does the work, so that no client waits for it.
#[derive(Debug)]
pub(super) struct Packed {
    member: Vec<u8>,
    began: Instant,
    /// Where members go; `None` once nothing more can be written.
    members: Option<SyncSender<Vec<u8>>>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl Packed {
    /// Begins with the file at `first`, and goes on in another one after every `part` bytes.
    pub(super) fn new(file: File, first: &Path, part: usize) -> Self {
        let first = first.to_owned();
        let (members, waiting) = sync_channel(WAITING);
        let thread = thread::spawn(move || write_members(file, &first, part, &waiting));
        let thread = Some(thread);
        Packed { member: Vec::new(), began: Instant::now(), members: Some(members), thread }
    }

    /// Takes some bytes. What goes wrong with them may be told later.
    ///
    /// # Errors
    /// A write that failed.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.member.is_empty() {
            self.began = Instant::now();
        }
        self.member.extend_from_slice(bytes);
        if self.member.len() >= MEMBER || self.began.elapsed() >= AGE {
            self.send()
        } else {
            Ok(())
        }
    }

    /// Writes all there is, and waits until it is on the disk. Nothing can be written after that.
    ///
    /// # Errors
    /// The first write that failed.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        let sent = self.send();
        self.members = None;
        match self.thread.take() {
            Some(thread) => thread.join().expect("packing does not panic"),
            None => sent,
        }
    }

    fn send(&mut self) -> io::Result<()> {
        let member = mem::take(&mut self.member);
        if member.is_empty() {
            return Ok(());
        }
        match self.members.as_ref().map(|members| members.send(member)) {
            Some(Ok(())) => Ok(()),
            // The thread has ended, because a write failed.
            Some(Err(_)) => self.finish(),
            None => Err(io::Error::other("the history is closed")),
        }
    }
}

fn write_members(
    mut file: File,
    first: &Path,
    part: usize,
    members: &Receiver<Vec<u8>>,
) -> io::Result<()> {
    let (mut number, mut written) = (0, 0);
    for member in members {
        if written >= part {
            file.sync_data()?;
            (number, written) = (number + 1, 0);
            file = File::create(Rotated::part(first, number))?;
        }
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(&member)?;
        let packed = packed.finish()?;
        file.write_all(&packed)?;
        written += packed.len();
    }
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::MultiGzDecoder;

    use super::*;

    #[test]
    fn all_that_is_written_comes_back_from_several_files() {
        let directory = tempfile::tempdir().expect("a directory for a while");
        let path = directory.path().join("history.jsonl.gz");
        let mut packed = Packed::new(File::create(&path).expect("a file"), &path, 1);
        let (mut growing, mut bytes) = (Rotated::open(&path).expect("it is there"), Vec::new());
        let line = |number: u32| format!("{{\"index\":{number}}}\n");
        let lines: String = (0..200_000).map(line).collect();
        for some in lines.as_bytes().chunks(1_000) {
            packed.write(some).expect("there is room");
            growing.read_to_end(&mut bytes).expect("it can be read meanwhile");
        }
        packed.finish().expect("there is room");
        packed.finish().expect("nothing is left to do");
        assert!(packed.write(b"more").and_then(|()| packed.send()).is_err(), "it is closed");
        let mut unpacked = String::new();
        growing.read_to_end(&mut bytes).expect("it can be read");
        MultiGzDecoder::new(&*bytes).read_to_string(&mut unpacked).expect("sound");
        assert!(unpacked == lines);
        assert!(bytes.len() < lines.len() / 2);
        let parts = Rotated::parts(&path).expect("all are there");
        assert!(parts.len() > 2, "{parts:?}");
        assert!(Rotated::open(&parts[1]).is_err(), "a part is no history");
        std::fs::remove_file(&parts[1]).expect("it is there");
        let error = Rotated::open(&path).expect_err("it has a gap");
        assert!(error.to_string().contains("history.jsonl.gz.001 is missing"), "{error}");
    }

    #[test]
    fn a_full_disk_is_told() {
        let full = File::options().write(true).open("/dev/full").expect("it is there");
        let mut packed = Packed::new(full, Path::new("/dev/full"), PART);
        let written = (0..100).try_for_each(|_| packed.write(&[b'x'; MEMBER]));
        let told = written.and_then(|()| packed.finish()).expect_err("there is no room");
        assert!(told.to_string().contains("No space left"), "{told}");
    }
}
