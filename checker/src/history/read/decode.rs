//! First stage of reading a history: decompresses the file, converts it to UTF-8, and enforces size
//! limits.

use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

use crate::history::error::{count_newlines, line_of};
use crate::history::formats::detect::HEAD_BYTES;
use crate::history::formats::rash;
use crate::history::loading::compression::decompress;

/// Maximum length of a line, in bytes.
pub(crate) const MAX_LINE: usize = 256 << 20;
/// Maximum line length, in bytes, for a file that starts with a list, which may hold all events on
/// one line.
const MAX_LIST_LINE_BYTES: usize = 1 << 30;
/// Maximum length of consecutive white space, in bytes.
const MAX_WHITE_SPACE_BYTES: usize = 16 << 20;
/// Maximum size of a history file that must be held in memory as a whole, in bytes.
const MAX_IN_MEMORY_BYTES: u64 = 4 << 30;
/// Maximum size of a file that [`read_text`] accepts, in bytes.
const MAX_TEXT_BYTES: u64 = 256 << 20;
/// Number of bytes read at a time. The size limits are much larger, so it is enough to check them
/// between reads.
const READ_CHUNK_BYTES: usize = 256 << 10;

/// Flags that indicate a truncated file.
#[derive(Debug, Default)]
pub(crate) struct TruncationFlags {
    is_truncated: AtomicBool,
    ends_in_zeros: AtomicBool,
}

impl TruncationFlags {
    /// Returns a warning for each sign of truncation that was found. Call this after the stream has
    /// been read.
    pub(crate) fn warnings(self) -> Vec<String> {
        let truncated = self.is_truncated.into_inner().then_some(
            "the gzip file is truncated: its last member is incomplete, so events may be missing \
             at the end",
        );
        let zeros = self.ends_in_zeros.into_inner().then_some(
            "the file ends in zero bytes, as after a power failure, so events may be missing at \
             the end",
        );
        truncated.into_iter().chain(zeros).map(str::to_owned).collect()
    }
}

/// Decompresses `stream` and, unless it is in the binary format, converts it to UTF-8.
pub(crate) fn decode_stream<'a>(
    stream: impl Read + Send + 'a,
    damage: &'a TruncationFlags,
) -> io::Result<Box<dyn Read + Send + 'a>> {
    let mut stream = decompress(stream, &damage.is_truncated)?;
    let mut head = Vec::new();
    stream.by_ref().take(16).read_to_end(&mut head)?;
    if head.starts_with(&rash::MAGIC) {
        return Ok(Box::new(io::Cursor::new(head).chain(stream)));
    }
    let mut text = to_utf8(io::Cursor::new(head).chain(stream));
    let mut start = Vec::new();
    text.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut start)?;
    let is_list = matches!(start.trim_ascii_start(), [b'[' | b'(', ..]);
    let max_line = if is_list { MAX_LIST_LINE_BYTES } else { MAX_LINE };
    let text = io::Cursor::new(start).chain(text);
    let text = LengthLimitedReader { stream: text, max_line, line: 1, length: 0, blank: 0 };
    Ok(Box::new(TrailingZeroStripper {
        stream: text,
        zeros: 0,
        buffered: io::Cursor::default(),
        damage,
    }))
}

/// Reads a text file in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
///
/// When `stream` cannot be read, has another encoding, or exceeds 256 MiB.
pub fn read_text(stream: impl Read) -> io::Result<String> {
    let bytes = read_at_most(to_utf8(stream), MAX_TEXT_BYTES, "check that it is the right file")?;
    String::from_utf8(bytes).map_err(|error| {
        let line = line_of(error.as_bytes(), error.utf8_error().valid_up_to());
        let message = format!("line {line} is neither UTF-8 nor UTF-16; save it as UTF-8");
        io::Error::new(io::ErrorKind::InvalidData, message)
    })
}

/// Reads a whole history into memory, for formats that cannot be parsed incrementally.
pub(crate) fn read_into_memory(stream: impl Read) -> io::Result<Vec<u8>> {
    read_at_most(stream, MAX_IN_MEMORY_BYTES, "write it as JSON lines with times in nanoseconds")
}

/// Reads `stream` to its end.
///
/// # Errors
///
/// When it cannot be read, or exceeds `limit` bytes. The message then ends with `remedy`.
pub fn read_at_most(stream: impl Read, limit: u64, remedy: &str) -> io::Result<Vec<u8>> {
    let (mut stream, mut bytes) = (stream.take(limit), Vec::new());
    stream.read_to_end(&mut bytes)?;
    if stream.limit() == 0 && stream.into_inner().read(&mut [0])? > 0 {
        let message = format!("the file exceeds the limit of {} MiB; {remedy}", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(bytes)
}

/// Removes a byte order mark, and converts UTF-16 that has one to UTF-8. Other bytes pass unchanged,
/// so that a parser can report where they are invalid.
fn to_utf8<R: Read>(stream: R) -> DecodeReaderBytes<R, Vec<u8>> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(stream)
}

/// Converts `bytes` to text as [`read_text`] does, but replaces invalid bytes by U+FFFD.
pub fn to_text_lossy(bytes: &[u8]) -> String {
    let mut text = Vec::with_capacity(bytes.len());
    to_utf8(bytes).read_to_end(&mut text).expect("reading from memory cannot fail");
    String::from_utf8_lossy(&text).into_owned()
}

/// Reader that fails as soon as a line, or a stretch of white space, exceeds its length limit.
struct LengthLimitedReader<R> {
    stream: R,
    max_line: usize,
    line: u32,
    /// Length of the current line so far, in bytes.
    length: usize,
    /// Number of consecutive white-space bytes at the end of the input so far.
    blank: usize,
}

impl<R: Read> Read for LengthLimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max_read = buffer.len().min(READ_CHUNK_BYTES);
        let read = self.stream.read(&mut buffer[..max_read])?;
        let bytes = &buffer[..read];
        self.line = self.line.saturating_add(count_newlines(bytes));
        self.length = memchr::memrchr(b'\n', bytes).map_or(self.length + read, |at| read - at - 1);
        let blank = read - bytes.trim_ascii_end().len();
        self.blank = if blank == read { self.blank + read } else { blank };
        let message = if self.blank > MAX_WHITE_SPACE_BYTES {
            format!(
                "the white space before line {} exceeds the limit of {} MiB; remove the empty lines",
                self.line,
                MAX_WHITE_SPACE_BYTES >> 20
            )
        } else if self.length > self.max_line {
            format!(
                "line {} exceeds the limit of {} MiB for a line; write one event per line",
                self.line,
                self.max_line >> 20
            )
        } else {
            return Ok(read);
        };
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    }
}

/// Drops the zero bytes at the end of a stream. Zeros followed by other bytes are kept.
struct TrailingZeroStripper<'a, R> {
    stream: R,
    /// Number of zero bytes that were read but not yet returned.
    zeros: usize,
    /// Bytes still to be returned: zeros that turned out not to be trailing padding, and the data
    /// after them.
    buffered: io::Cursor<Vec<u8>>,
    damage: &'a TruncationFlags,
}

impl<R: Read> Read for TrailingZeroStripper<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let buffered = self.buffered.read(buffer)?;
            if buffered > 0 || buffer.is_empty() {
                return Ok(buffered);
            }
            let read = self.stream.read(buffer)?;
            if read == 0 {
                self.damage.ends_in_zeros.store(self.zeros > 0, Ordering::Relaxed);
                return Ok(0);
            }
            let Some(last) = buffer[..read].iter().rposition(|byte| *byte != 0) else {
                self.zeros += read;
                continue;
            };
            let zeros = std::mem::replace(&mut self.zeros, read - last - 1);
            if zeros == 0 {
                return Ok(last + 1);
            }
            let mut buffered = vec![0; zeros];
            buffered.extend(&buffer[..=last]);
            self.buffered = io::Cursor::new(buffered);
        }
    }
}
