//! Compresses a history while it is written, so that a long run does not fill the disk.
//!
//! The file is a sequence of independently compressed chunks (gzip members), as produced by `cat
//! a.gz b.gz`, so any gzip reader can read it. Each chunk holds about a second of events and is
//! written in one call, so a killed test loses little more than the last second. Large histories
//! continue in further files: see [`Rotated`].

use std::fs::File;
use std::io::{self, Write};
use std::mem;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_checker::internal::history::loading::rotated::Rotated;

/// Buffered data is compressed and written once it has this many bytes, or is older than
/// [`CHUNK_MAX_AGE`].
const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_MAX_AGE: Duration = Duration::from_secs(1);
/// File size at which the history rotates to a new file: about five million operations.
pub(super) const PART_BYTES: usize = 256 << 20;
/// Number of chunks that can wait for compression and the disk before clients block.
const QUEUE_LENGTH: usize = 8;

/// A writer that compresses on a background thread, so that clients do not wait for it.
#[derive(Debug)]
pub(super) struct CompressedWriter {
    chunk: Vec<u8>,
    began: Instant,
    /// Queue to the compression thread; `None` once the writer is closed.
    chunks: Option<SyncSender<Vec<u8>>>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl CompressedWriter {
    /// Creates a writer for `file`, whose path is `first`. It rotates to a new file after every
    /// `part` bytes of compressed output.
    pub(super) fn new(file: File, first: &Path, part: usize) -> Self {
        let first = first.to_owned();
        let (chunks, queue) = sync_channel(QUEUE_LENGTH);
        let thread = thread::spawn(move || compress_and_write_chunks(file, &first, part, &queue));
        let thread = Some(thread);
        CompressedWriter { chunk: Vec::new(), began: Instant::now(), chunks: Some(chunks), thread }
    }

    /// Buffers `bytes` for writing. A write error may be reported only by a later call.
    ///
    /// # Errors
    /// Fails if an earlier write failed.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.chunk.is_empty() {
            self.began = Instant::now();
        }
        self.chunk.extend_from_slice(bytes);
        if self.chunk.len() >= CHUNK_BYTES || self.began.elapsed() >= CHUNK_MAX_AGE {
            self.send_chunk()
        } else {
            Ok(())
        }
    }

    /// Writes all buffered data, syncs it to disk, and closes the writer.
    ///
    /// # Errors
    /// Returns the first write error.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        let sent = self.send_chunk();
        self.chunks = None;
        match self.thread.take() {
            Some(thread) => thread.join().expect("the compression thread does not panic"),
            None => sent,
        }
    }

    fn send_chunk(&mut self) -> io::Result<()> {
        let chunk = mem::take(&mut self.chunk);
        if chunk.is_empty() {
            return Ok(());
        }
        match self.chunks.as_ref().map(|chunks| chunks.send(chunk)) {
            Some(Ok(())) => Ok(()),
            // The thread has exited because a write failed.
            Some(Err(_)) => self.finish(),
            None => Err(io::Error::other("the history file is already closed")),
        }
    }
}

fn compress_and_write_chunks(
    mut file: File,
    first: &Path,
    part: usize,
    chunks: &Receiver<Vec<u8>>,
) -> io::Result<()> {
    let (mut number, mut written) = (0, 0);
    for chunk in chunks {
        if written >= part {
            file.sync_data()?;
            (number, written) = (number + 1, 0);
            file = File::create(Rotated::part(first, number))?;
        }
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        compressed.write_all(&chunk)?;
        let compressed = compressed.finish()?;
        file.write_all(&compressed)?;
        written += compressed.len();
    }
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::MultiGzDecoder;
    use rashomon_checker::internal::history::loading::rotated::Rotated;

    use super::*;

    #[test]
    fn data_round_trips_across_rotated_files() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("history.jsonl.gz");
        let mut compressed = CompressedWriter::new(File::create(&path).expect("a file"), &path, 1);
        let (mut growing, mut bytes) = (Rotated::open(&path).expect("the file exists"), Vec::new());
        let line = |number: u32| format!("{{\"index\":{number}}}\n");
        let lines: String = (0..200_000).map(line).collect();
        for chunk in lines.as_bytes().chunks(1_000) {
            compressed.write(chunk).expect("the write succeeds");
            growing.read_to_end(&mut bytes).expect("the growing file is readable");
        }
        compressed.finish().expect("the write succeeds");
        compressed.finish().expect("finishing twice succeeds");
        assert!(
            compressed.write(b"more").and_then(|()| compressed.send_chunk()).is_err(),
            "the writer is closed"
        );
        let mut decompressed = String::new();
        growing.read_to_end(&mut bytes).expect("the file is readable");
        MultiGzDecoder::new(&*bytes).read_to_string(&mut decompressed).expect("valid gzip");
        assert!(decompressed == lines);
        assert!(bytes.len() < lines.len() / 2);
        let parts = Rotated::parts(&path).expect("all parts exist");
        assert!(parts.len() > 2, "{parts:?}");
        assert!(Rotated::open(&parts[1]).is_err(), "a later part cannot be opened as a history");
        std::fs::remove_file(&parts[1]).expect("the file exists");
        let error = Rotated::open(&path).expect_err("a part is missing");
        assert!(error.to_string().contains("history.jsonl.gz.001 is missing"), "{error}");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_is_reported() {
        let full = File::options().write(true).open("/dev/full").expect("the file exists");
        let mut compressed = CompressedWriter::new(full, Path::new("/dev/full"), PART_BYTES);
        let written = (0..100).try_for_each(|_| compressed.write(&[b'x'; CHUNK_BYTES]));
        let error = written.and_then(|()| compressed.finish()).expect_err("the disk is full");
        assert!(error.to_string().contains("No space left"), "{error}");
    }
}
