//! Block framing: reads blocks from a stream and distinguishes complete, torn and corrupt ones.

use std::io::{self, Read};

use super::varint::DecodeError;
use super::{END_MARKER, MAGIC, VERSION, block};
use crate::history::error::{Problem, Warning};
use crate::history::format::Format;
use crate::history::rows::batch::EventBatch;

/// Length of the file header and of each block header, in bytes.
pub(super) const HEADER_LEN: usize = 16;

/// Returns the file header.
pub(super) fn file_header() -> [u8; HEADER_LEN] {
    let mut header = [0; HEADER_LEN];
    header[..8].copy_from_slice(&MAGIC);
    header[8..12].copy_from_slice(&VERSION.to_le_bytes());
    let checksum = crc32fast::hash(&header[..12]);
    header[12..].copy_from_slice(&checksum.to_le_bytes());
    header
}

/// Returns the header for block `number`, or `None` if the payload length exceeds `u32::MAX`.
pub(super) fn block_header(number: u64, payload: &[u8], events: u32) -> Option<[u8; HEADER_LEN]> {
    let mut header = [0; HEADER_LEN];
    header[..4].copy_from_slice(&u32::try_from(payload.len()).ok()?.to_le_bytes());
    header[4..8].copy_from_slice(&events.to_le_bytes());
    header[8..12].copy_from_slice(&crc32fast::hash(payload).to_le_bytes());
    let checksum = header_checksum(&header, number);
    header[12..].copy_from_slice(&checksum.to_le_bytes());
    Some(header)
}

/// Computes a header's checksum. It covers the block number, so missing or reordered blocks are
/// detected.
fn header_checksum(header: &[u8; HEADER_LEN], number: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&header[..12]);
    hasher.update(&number.to_le_bytes());
    hasher.finalize()
}

fn u32_at(header: &[u8; HEADER_LEN], at: usize) -> u32 {
    u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
}

/// A block whose checksums have been verified.
#[derive(Debug)]
pub(super) struct VerifiedBlock {
    payload: Vec<u8>,
    events: u32,
    number: u64,
    offset: u64,
}

impl VerifiedBlock {
    /// Decodes the block's events.
    pub(super) fn decode(&self) -> Result<EventBatch, Problem> {
        let damaged = |DecodeError(what)| damaged_block_error(self.number, self.offset, what);
        block::decode_block(&self.payload, self.events).map_err(damaged)
    }
}

fn damaged_block_error(number: u64, offset: u64, what: &'static str) -> Problem {
    Problem::Damaged { block: number + 1, offset, what }
}

/// Reads the blocks of a stream in sequence.
#[derive(Debug)]
pub(super) struct BlockReader<R> {
    reader: R,
    /// Number of complete blocks read so far.
    number: u64,
    /// Byte offset of the end of the last complete block.
    offset: u64,
    /// Length of the partially written (torn) block at the end of the stream, once one is found.
    torn: Option<u64>,
}

impl<R: Read> BlockReader<R> {
    /// Reads and validates the file header.
    pub(super) fn new(mut reader: R) -> Result<Self, Problem> {
        let mut header = [0; HEADER_LEN];
        let length = read_up_to(&mut reader, &mut header)?;
        if !header.starts_with(&MAGIC) {
            let message = "the file does not start with the format's magic number".to_owned();
            return Err(Problem::Syntax { format: Format::Rash, message });
        }
        if length < HEADER_LEN {
            return Err(Problem::Empty);
        }
        if crc32fast::hash(&header[..12]) != u32_at(&header, 12) {
            return Err(Problem::Syntax {
                format: Format::Rash,
                message: "the first 16 bytes are damaged".to_owned(),
            });
        }
        match u32_at(&header, 8) {
            VERSION => Ok(BlockReader { reader, number: 0, offset: HEADER_LEN as u64, torn: None }),
            version => Err(Problem::Version { version }),
        }
    }

    /// Returns the next block, or `None` at the end of the stream or at a partially written block.
    pub(super) fn next(&mut self) -> Result<Option<VerifiedBlock>, Problem> {
        if self.torn.is_some() {
            return Ok(None);
        }
        let mut header = [0; HEADER_LEN];
        match read_up_to(&mut self.reader, &mut header)? {
            0 => return Ok(None),
            HEADER_LEN => {}
            length => return Ok(self.record_torn_block(length as u64)),
        }
        if header_checksum(&header, self.number) != u32_at(&header, 12) {
            // A bad header that is followed only by zeros, or by the end of the file, is a torn
            // write and not corruption.
            return match count_trailing_zeros(&mut self.reader)? {
                Some(zeros) => Ok(self.record_torn_block(HEADER_LEN as u64 + zeros)),
                None => Err(damaged_block_error(
                    self.number,
                    self.offset,
                    "the block header's checksum is wrong",
                )),
            };
        }
        let length = u32_at(&header, 0);
        let mut payload = Vec::new();
        (&mut self.reader).take(u64::from(length)).read_to_end(&mut payload)?;
        let total_len = (HEADER_LEN + payload.len()) as u64;
        if payload.len() < length as usize {
            return Ok(self.record_torn_block(total_len));
        }
        if crc32fast::hash(&payload) != u32_at(&header, 8) {
            if payload.last() == Some(&0)
                && let Some(zeros) = count_trailing_zeros(&mut self.reader)?
            {
                return Ok(self.record_torn_block(total_len + zeros));
            }
            return Err(damaged_block_error(self.number, self.offset, "its checksum is wrong"));
        }
        let (number, offset) = (self.number, self.offset);
        self.number += 1;
        self.offset += total_len;
        Ok(Some(VerifiedBlock { payload, events: u32_at(&header, 4), number, offset }))
    }

    fn record_torn_block(&mut self, bytes: u64) -> Option<VerifiedBlock> {
        self.torn = Some(bytes);
        None
    }

    /// Returns a warning if the stream ended in a partially written block.
    pub(super) fn torn_block_warning(&self) -> Option<Warning> {
        self.torn.map(|bytes| Warning::Torn { offset: self.offset, bytes })
    }

    /// Returns the number of complete blocks and the offset at which the last one ends.
    pub(super) fn position(&self) -> (u64, u64) {
        (self.number, self.offset)
    }
}

/// Reads until `buffer` is full or the stream ends, and returns the number of bytes read.
fn read_up_to(reader: &mut impl Read, mut buffer: &mut [u8]) -> io::Result<usize> {
    let wanted = buffer.len();
    while !buffer.is_empty() {
        match reader.read(buffer) {
            Ok(0) => break,
            Ok(length) => buffer = &mut buffer[length..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(wanted - buffer.len())
}

/// Returns the number of remaining bytes if all of them are zero, and otherwise `None`.
fn count_trailing_zeros(reader: &mut impl Read) -> io::Result<Option<u64>> {
    let mut buffer = [0; 4096];
    let mut count = 0;
    loop {
        match read_up_to(reader, &mut buffer)? {
            0 => return Ok(Some(count)),
            length if buffer[..length].iter().all(|byte| *byte == 0) => count += length as u64,
            _ => return Ok(None),
        }
    }
}

// The end marker must be non-zero to distinguish a complete block from a zero-filled one.
const _: () = assert!(END_MARKER != 0);
