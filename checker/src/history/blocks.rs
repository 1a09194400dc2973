//! Parallel parsing of a large file in blocks, with the same result as a sequential read.
//!
//! Blocks start at event boundaries, and the earliest error is the one reported, so the result does
//! not depend on the number of threads. A stream is read in pieces of many blocks. While one piece
//! is parsed, the batches of the previous piece are merged and the next piece is read.

use std::io::{self, Read};
use std::ops::Range;

use super::batch::Batch;
use super::error::{count_newlines, line_of};
use super::syntax::{ParseError, text};
use crate::threads;

/// Target block size: small enough to spread over threads, large enough to amortise scheduling.
const BLOCK_BYTES: usize = 1 << 18;
/// Target piece size: large enough to keep all threads busy, small enough for the CPU cache.
const PIECE_BYTES: usize = 16 * BLOCK_BYTES;

/// A part of a file that holds whole events.
#[derive(Clone, Debug)]
pub(super) struct Block {
    /// Byte range in the file.
    pub(super) range: Range<usize>,
    /// Number of the first line.
    pub(super) line: u32,
    /// Number of newlines in the block.
    pub(super) newlines: u32,
    /// Whether this is the last block of the file.
    pub(super) is_last: bool,
}

impl Block {
    /// Returns one block that covers `file` from `start` to the end.
    pub(super) fn rest(file: &[u8], start: usize) -> Self {
        Block {
            range: start..file.len(),
            line: line_of(file, start),
            newlines: count_newlines(&file[start..]),
            is_last: true,
        }
    }

    /// Returns the block's bytes as UTF-8 text.
    pub(super) fn text<'a>(&self, file: &'a [u8]) -> Result<&'a str, ParseError> {
        text(&file[self.range.clone()], self.is_last)
            .map_err(|error| error.shifted(self.range.start))
    }
}

/// Splits `file`, from `start` on, into blocks of about 256 KiB. Each block after the first starts
/// on a line for which `begins_event` is true.
pub(super) fn split(file: &[u8], start: usize, begins_event: impl Fn(&[u8]) -> bool) -> Vec<Block> {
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
        blocks.push(Block { range: from..to, line, newlines, is_last: to == file.len() });
        line = line.saturating_add(newlines);
        from = to;
    }
    blocks
}

/// Parses all blocks in parallel and returns their batches in block order.
pub(super) fn read_all<B: Sync, E: Send>(
    blocks: &[B],
    read: impl Fn(&B) -> Result<Batch, E> + Send + Sync,
) -> Result<Vec<Batch>, E> {
    // If several blocks fail, the first one's error is returned.
    threads::map(blocks, read).into_iter().collect()
}

/// A part of a stream that ends at a line boundary.
#[derive(Debug)]
pub(super) struct Piece {
    pub(super) bytes: Vec<u8>,
    /// Number of the first line.
    pub(super) line: u32,
    /// The piece's blocks. Their line numbers are relative to the piece and start at 1.
    pub(super) blocks: Vec<Block>,
}

/// Splits a stream into pieces of about 4 MiB.
#[derive(Debug)]
pub(super) struct Pieces<R> {
    reader: R,
    /// Incomplete line left over from the previous piece.
    rest: Vec<u8>,
    /// Line number at the start of `rest`.
    line: u32,
    has_ended: bool,
}

impl<R: Read> Pieces<R> {
    pub(super) fn new(reader: R) -> Self {
        Pieces { reader, rest: Vec::new(), line: 1, has_ended: false }
    }

    /// Returns the next piece, reusing the buffer of `used`. Only the last piece may end without a
    /// newline.
    pub(super) fn next(&mut self, used: Option<Piece>) -> io::Result<Option<Piece>> {
        let mut bytes = used.map_or_else(Vec::new, |piece| piece.bytes);
        bytes.clear();
        bytes.reserve(self.rest.len() + PIECE_BYTES);
        bytes.append(&mut self.rest);
        while !self.has_ended {
            let searched = bytes.len();
            let read = (&mut self.reader).take(PIECE_BYTES as u64).read_to_end(&mut bytes)?;
            self.has_ended = read < PIECE_BYTES;
            let newline = memchr::memrchr(b'\n', &bytes[searched..]);
            if let (Some(newline), false) = (newline, self.has_ended) {
                self.rest = bytes.split_off(searched + newline + 1);
                break;
            }
        }
        if bytes.is_empty() {
            return Ok(None);
        }
        let blocks = split(&bytes, 0, |_| true);
        let line = self.line;
        let newlines = blocks.iter().map(|block| block.newlines);
        self.line = newlines.fold(line, u32::saturating_add);
        Ok(Some(Piece { bytes, line, blocks }))
    }
}

/// Parses pieces in sequence, each one in parallel, and passes their batches to `take` in order.
///
/// `next` returns the next piece. It receives an already parsed piece, whose buffer it may reuse.
pub(super) fn read_pieces<P: Send + Sync, E: Send>(
    mut next: impl FnMut(Option<P>) -> Result<Option<P>, E> + Send,
    parse: impl Fn(&P) -> Result<Vec<Batch>, E> + Sync,
    mut take: impl FnMut(Batch) + Send,
) -> Result<(), E> {
    let mut ready: Vec<Batch> = Vec::new();
    let (mut piece, mut used) = (next(None)?, None);
    while let Some(current) = piece {
        let advance = || {
            ready.drain(..).for_each(&mut take);
            next(used.take())
        };
        let (parsed, following) = threads::join(|| parse(&current), advance);
        ready = parsed?;
        piece = following?;
        used = Some(current);
    }
    ready.into_iter().for_each(take);
    Ok(())
}
