//! Parallel parsing of a large file in blocks, with the same result as a sequential read.
//!
//! Blocks start at event boundaries, and the earliest error is the one reported, so the result does
//! not depend on the number of threads. A stream is read in chunks of many blocks. While one chunk
//! is parsed, the events of the previous chunk are merged and the next chunk is read.

use std::io::{self, Read};
use std::ops::Range;

use crate::common::threads;
use crate::history::error::{count_newlines, line_of};
use crate::history::parsing::syntax::{ParseError, decode_utf8};
use crate::history::rows::batch::EventBatch;

/// Target block size: small enough to spread over threads, large enough to amortise scheduling.
const BLOCK_BYTES: usize = 1 << 18;
/// Maximum number of blocks that are read from a stream at a time.
const MAX_CHUNK_BLOCKS: usize = 16;

/// A byte range of a file that holds whole events, and is parsed by one thread.
#[derive(Clone, Debug)]
pub(crate) struct FileBlock {
    /// Byte range in the file.
    pub(crate) range: Range<usize>,
    /// Line number at which the block starts.
    pub(crate) line: u32,
    /// Number of newlines in the block.
    pub(crate) newlines: u32,
    /// Whether this is the last block of the file.
    pub(crate) is_last: bool,
}

impl FileBlock {
    /// Returns one block that covers `file` from `start` to the end.
    pub(crate) fn rest_of_file(file: &[u8], start: usize) -> Self {
        FileBlock {
            range: start..file.len(),
            line: line_of(file, start),
            newlines: count_newlines(&file[start..]),
            is_last: true,
        }
    }

    /// Returns the block's bytes as UTF-8 text.
    pub(crate) fn text<'a>(&self, file: &'a [u8]) -> Result<&'a str, ParseError> {
        decode_utf8(&file[self.range.clone()], self.is_last)
            .map_err(|error| error.offset_by(self.range.start))
    }
}

/// Splits `file`, from `start` on, into blocks of about 256 KiB. Each block after the first starts
/// on a line for which `begins_event` is true.
pub(crate) fn split_into_blocks(
    file: &[u8],
    start: usize,
    begins_event: impl Fn(&[u8]) -> bool,
) -> Vec<FileBlock> {
    let mut blocks = Vec::new();
    let mut line = line_of(file, start);
    let mut from = start;
    while from < file.len() {
        let mut to = (from + BLOCK_BYTES).min(file.len());
        while let Some(newline) = memchr::memchr(b'\n', &file[to..]) {
            to += newline + 1;
            if begins_event(&file[to..]) {
                break;
            }
        }
        if !begins_event(&file[to..]) {
            to = file.len();
        }
        let newlines = count_newlines(&file[from..to]);
        blocks.push(FileBlock { range: from..to, line, newlines, is_last: to == file.len() });
        line = line.saturating_add(newlines);
        from = to;
    }
    blocks
}

/// Parses all blocks in parallel and returns their batches in block order.
pub(crate) fn parse_in_parallel<B: Sync, E: Send>(
    blocks: &[B],
    read: impl Fn(&B) -> Result<EventBatch, E> + Send + Sync,
) -> Result<Vec<EventBatch>, E> {
    // If several blocks fail, the first one's error is returned.
    threads::map(blocks, read).into_iter().collect()
}

/// A chunk of a stream that ends at a line boundary.
#[derive(Debug)]
pub(crate) struct StreamChunk {
    pub(crate) bytes: Vec<u8>,
    /// Line number at which the chunk starts.
    pub(crate) line: u32,
    /// The blocks into which the chunk is split for parallel parsing. Their line numbers count from
    /// 1 at the start of the chunk.
    pub(crate) blocks: Vec<FileBlock>,
}

/// Splits a stream into chunks that keep all threads busy, but fit in the CPU cache.
#[derive(Debug)]
pub(crate) struct ChunkReader<R> {
    reader: R,
    /// Incomplete line left over from the previous chunk.
    rest: Vec<u8>,
    /// Line number at the start of `rest`.
    line: u32,
    has_ended: bool,
}

impl<R: Read> ChunkReader<R> {
    pub(crate) fn new(reader: R) -> Self {
        ChunkReader { reader, rest: Vec::new(), line: 1, has_ended: false }
    }

    /// Returns the next chunk of the stream, reusing the buffer of `used`. Only the last chunk may
    /// end without a newline.
    pub(crate) fn next(&mut self, used: Option<StreamChunk>) -> io::Result<Option<StreamChunk>> {
        let mut bytes = used.map_or_else(Vec::new, |chunk| chunk.bytes);
        bytes.clear();
        let block_count =
            if self.line == 1 { 1 } else { MAX_CHUNK_BLOCKS.min(4 * threads::count()) };
        let size = block_count * BLOCK_BYTES;
        bytes.reserve(self.rest.len() + size);
        bytes.append(&mut self.rest);
        while !self.has_ended {
            let searched = bytes.len();
            let read = (&mut self.reader).take(size as u64).read_to_end(&mut bytes)?;
            self.has_ended = read < size;
            let newline = memchr::memrchr(b'\n', &bytes[searched..]);
            if let (Some(newline), false) = (newline, self.has_ended) {
                self.rest = bytes.split_off(searched + newline + 1);
                break;
            }
        }
        if bytes.is_empty() {
            return Ok(None);
        }
        let blocks = split_into_blocks(&bytes, 0, |_| true);
        let line = self.line;
        let newlines = blocks.iter().map(|block| block.newlines);
        self.line = newlines.fold(line, u32::saturating_add);
        Ok(Some(StreamChunk { bytes, line, blocks }))
    }
}

/// Parses the chunks of a stream in sequence, each on several threads, and passes the resulting
/// batches to `take` in order.
///
/// `next` returns the next chunk. Its argument is an already parsed chunk, whose buffer it may
/// reuse.
pub(crate) fn parse_chunks<P: Send + Sync, E: Send>(
    mut next: impl FnMut(Option<P>) -> Result<Option<P>, E> + Send,
    parse: impl Fn(&P) -> Result<Vec<EventBatch>, E> + Sync,
    mut take: impl FnMut(EventBatch) + Send,
) -> Result<(), E> {
    let mut ready: Vec<EventBatch> = Vec::new();
    let (mut chunk, mut used) = (next(None)?, None);
    while let Some(current) = chunk {
        // A short file has one chunk, and is read sooner without starting any thread.
        let is_first = used.is_none();
        let mut advance = || {
            ready.drain(..).for_each(&mut take);
            next(used.take())
        };
        let (parsed, following) = if is_first {
            (parse(&current), advance())
        } else {
            threads::join(|| parse(&current), advance)
        };
        ready = parsed?;
        chunk = following?;
        used = Some(current);
    }
    ready.into_iter().for_each(take);
    Ok(())
}
