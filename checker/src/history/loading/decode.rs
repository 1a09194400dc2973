//! First stage of reading a history: decompresses the file, converts it to UTF-8, and enforces size
//! limits.

use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use super::compression::decompress;
use crate::history::error::{count_newlines, line_of};
use crate::history::formats::detect::HEAD_BYTES;
use crate::history::formats::rash;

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
    let (text, is_list) = transcode_to_utf8(io::Cursor::new(head).chain(stream))?;
    let max_line = if is_list { MAX_LIST_LINE_BYTES } else { MAX_LINE };
    let text = LengthLimitedReader { stream: text, max_line, line: 1, length: 0, blank: 0 };
    Ok(Box::new(TrailingZeroStripper {
        stream: text,
        zeros: 0,
        buffered: io::Cursor::default(),
        damage,
    }))
}

/// Reads a text file in any encoding that a history may have: UTF-8 or UTF-16, with or without a
/// byte order mark. The mark is removed, and CR-only line endings are converted to LF.
///
/// # Errors
///
/// When `stream` cannot be read, has another encoding, or exceeds 256 MiB.
pub fn read_text(stream: impl Read + Send) -> io::Result<String> {
    let bytes = read_at_most(
        transcode_to_utf8(stream)?.0,
        MAX_TEXT_BYTES,
        "check that it is the right file",
    )?;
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

fn read_at_most(stream: impl Read, limit: u64, remedy: &str) -> io::Result<Vec<u8>> {
    let (mut stream, mut bytes) = (stream.take(limit), Vec::new());
    stream.read_to_end(&mut bytes)?;
    if stream.limit() == 0 && stream.into_inner().read(&mut [0])? > 0 {
        let message = format!("the file exceeds the limit of {} MiB; {remedy}", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(bytes)
}

/// Converts text to UTF-8 with LF or CRLF line endings. Also returns whether the text starts with
/// `[` or `(`.
fn transcode_to_utf8<'a>(
    mut stream: impl Read + Send + 'a,
) -> io::Result<(Box<dyn Read + Send + 'a>, bool)> {
    let mut head = Vec::new();
    stream.by_ref().take(4).read_to_end(&mut head)?;
    let (mark, unit): (usize, Option<CodeUnitDecoder>) = match head[..] {
        [0xEF, 0xBB, 0xBF, ..] => (3, None),
        [0xFF, 0xFE, ..] => (2, Some(u16::from_le_bytes)),
        [0xFE, 0xFF, ..] => (2, Some(u16::from_be_bytes)),
        [b'\t'..=b'~', 0, b'\t'..=b'~', 0, ..] => (0, Some(u16::from_le_bytes)),
        [0, b'\t'..=b'~', 0, b'\t'..=b'~', ..] => (0, Some(u16::from_be_bytes)),
        _ => (0, None),
    };
    head.drain(..mark);
    let mut text: Box<dyn Read + Send> = Box::new(io::Cursor::new(head).chain(stream));
    if let Some(unit) = unit {
        let ready = io::Cursor::default();
        text = Box::new(Utf16Reader { stream: text, unit, pending: Vec::new(), ready });
    }
    let mut head = Vec::new();
    text.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head)?;
    let is_list = matches!(head.trim_ascii_start(), [b'[' | b'(', ..]);
    // Ignore the last line ending when detecting CR-only files: it may be half of a CRLF, or an LF
    // that an editor added.
    let lines = head.trim_ascii_end();
    let ends_in_cr = !lines.contains(&b'\n') && lines.contains(&b'\r');
    let text = io::Cursor::new(head).chain(text);
    Ok((if ends_in_cr { Box::new(CrToLf(text)) } else { Box::new(text) }, is_list))
}

/// Replaces each CR by LF.
struct CrToLf<R>(R);

impl<R: Read> Read for CrToLf<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(buffer)?;
        buffer[..read].iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        Ok(read)
    }
}

type CodeUnitDecoder = fn([u8; 2]) -> u16;

/// Converts UTF-16 to UTF-8. Half a character at the very end is dropped.
struct Utf16Reader<R> {
    stream: R,
    unit: CodeUnitDecoder,
    /// Input bytes of an incomplete character.
    pending: Vec<u8>,
    ready: io::Cursor<Vec<u8>>,
}

impl<R: Read> Read for Utf16Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.ready.read(buffer)?;
            if read > 0
                || buffer.is_empty()
                || self
                    .stream
                    .by_ref()
                    .take(READ_CHUNK_BYTES as u64)
                    .read_to_end(&mut self.pending)?
                    == 0
            {
                return Ok(read);
            }
            let pairs = self.pending.as_chunks().0.iter();
            let mut units: Vec<u16> = pairs.copied().map(self.unit).collect();
            units.pop_if(|last| (0xD800..0xDC00).contains(last));
            self.pending.drain(..2 * units.len());
            // Invalid UTF-16 becomes invalid UTF-8, so that the parser reports its position.
            let mut text = Vec::with_capacity(units.len());
            for character in char::decode_utf16(units) {
                match character {
                    Ok(valid) => text.extend(valid.encode_utf8(&mut [0; 4]).bytes()),
                    Err(_) => text.push(0xFF),
                }
            }
            self.ready = io::Cursor::new(text);
        }
    }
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
