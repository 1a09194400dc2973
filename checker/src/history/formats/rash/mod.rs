//! `history.rash`: a compact binary history format, about a tenth of the size of JSON lines.
//!
//! A file is a header followed by blocks. Each block has its own checksum and dictionaries, so
//! blocks can be decoded in parallel and appended at any time, and damage to one block leaves
//! the earlier ones readable. Columns are encoded as in column stores (Abadi, Madden & Ferreira,
//! "Integrating compression and execution in column-oriented database systems", SIGMOD 2006): with
//! dictionaries, as deltas from the previous row, and as a single value if all rows are equal.
//!
//! Fixed-width integers are little-endian; a *number* is a base-128 varint (LEB128) of at most 64
//! bits; a *text* is its length in bytes as a number, and UTF-8.
//!
//! ```text
//! file     := header block*
//! header   := 89 52 41 53 48 0D 0A 1A, version: u32 = 1, CRC-32 of these twelve bytes
//! block    := payload length: u32, events: u32, CRC-32 of the payload,
//!             CRC-32 of these twelve bytes and of the block's number: u64, from 0;
//!             payload
//! payload  := names values columns A5
//! names    := count, texts                                   functions, nodes, named processes
//! values   := count, values
//! value    := a number n, by n mod 8, with m = n div 8
//!             0: the integer whose zigzag is m        3: a number's spelling: m bytes
//!             1: nil, false, true for m = 0, 1, 2;    4: a list of m values
//!                an integer of 64 bits for m = 3      5: a map of m pairs of values
//!             2: a text of m bytes
//! columns  := what index untimed time process key value node error
//! what     := a number for each event: 8 × name + 4 if the process has a name
//!             + 0, 1, 2, 3 for invoke, ok, fail, info
//! others   := 0 and one number shared by all events, or 1 and a number for each event
//! ```
//!
//! `index` and `time` are the zigzag of the difference from the event before (from -1 and 0 at the
//! beginning of a block); `untimed` is 1 where there is no time, and `time` leaves such events out;
//! `process` is a client number or a name index; `node` is 0 or a name index plus one. In `key`,
//! `value` and `error` an even number is twice the zigzag of an integer, and an odd number is
//! 2 × i + 1 for nil (i = 0) or the i-th of the values, counting from 1.
//!
//! A killed recorder leaves a *torn* last block: one that is too short, or that the file system
//! padded with zeros. A block never ends in zero, so this can be distinguished from corruption.
//! A torn block is skipped with a warning. Corruption is an error that names the block.

mod block;
mod frame;
mod value;
mod varint;
pub mod writer;

use std::io::Read;

use crate::common::threads;
use crate::history::error::{LocatedProblem, Problem, Warning};
use crate::history::loading::blocks;
use crate::history::rows::batch::EventBatch;
use frame::{BlockReader, VerifiedBlock};

/// Magic number of the binary format. Like PNG's, it is not valid text, and it contains CR and LF
/// so that a transfer that converts line endings is detected.
pub(crate) const MAGIC: [u8; 8] = *b"\x89RASH\r\n\x1a";
/// Current format version.
const VERSION: u32 = 1;
/// Marker byte that ends each block.
const END_MARKER: u8 = 0xA5;
/// Number of blocks read ahead per thread: enough to keep it busy while using little memory.
const BLOCKS_PER_THREAD: usize = 2;

/// Reads `stream` to its end and passes its batches of events to `take` in order. Returns a warning
/// if the last block was only partially written.
pub(crate) fn read_stream(
    stream: impl Read + Send,
    take: impl FnMut(EventBatch) + Send,
) -> Result<Option<Warning>, LocatedProblem> {
    let unlocated = |problem: Problem| (None, problem);
    let mut frames = BlockReader::new(stream).map_err(unlocated)?;
    let read_ahead = BLOCKS_PER_THREAD * threads::count();
    let next = |_| {
        let mut group = Vec::with_capacity(read_ahead);
        while group.len() < read_ahead
            && let Some(frame) = frames.next().map_err(unlocated)?
        {
            group.push(frame);
        }
        Ok((!group.is_empty()).then_some(group))
    };
    let parse = |group: &Vec<VerifiedBlock>| {
        blocks::parse_in_parallel(group, VerifiedBlock::decode).map_err(unlocated)
    };
    blocks::parse_chunks(next, parse, take)?;
    Ok(frames.torn_block_warning())
}
