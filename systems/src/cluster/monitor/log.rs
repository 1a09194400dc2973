//! Reads the log of a node as it grows, with bounded memory.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Instant;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::run_files::redaction::{redact, reveal_words};

/// Maximum number of bytes that are read from a log at once.
const READ_LIMIT: u64 = 4 << 20;
/// Number of bytes at the end of a log that are searched for the line of an expected exit, and on
/// each side of a line for its context.
const TAIL_BYTES: u64 = 32 << 10;
/// Maximum number of log lines that are quoted in a report, and maximum number of characters per
/// line.
const QUOTED_LINES: usize = 10;
const MAX_QUOTED_CHARS: usize = 300;

/// The initial size limit of a node's log, in bytes, and the amount by which the limit grows each
/// second.
const INITIAL_SIZE_LIMIT: u64 = 1 << 30;
const SIZE_LIMIT_GROWTH_PER_SECOND: u64 = 1 << 20;

/// A limit on the size of a node's log, which ends the test run before the log fills the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogSizeLimit {
    since: Instant,
}

impl Default for LogSizeLimit {
    fn default() -> Self {
        LogSizeLimit { since: Instant::now() }
    }
}

impl LogSizeLimit {
    /// Returns a finding that fails the test run if the log of `node` is too large.
    pub(crate) fn check(self, node: impl std::fmt::Display, log: &Path) -> Option<Finding> {
        let limit =
            INITIAL_SIZE_LIMIT + SIZE_LIMIT_GROWTH_PER_SECOND * self.since.elapsed().as_secs();
        (file_length(log) > limit).then(|| {
            let message = format!(
                "{node} wrote more than {} MiB to {}; lower its log level",
                limit >> 20,
                log.display()
            );
            Finding::new(FindingKind::RunFailed, message)
        })
    }
}

/// A read position in a node's log file.
#[derive(Debug, Default)]
pub(crate) struct LogCursor {
    /// The offset of the first byte that was not returned yet.
    offset: u64,
    /// The length of the log file at the previous read.
    length: u64,
}

impl LogCursor {
    /// Returns the lines written since the last call, in pieces of at most [`READ_LIMIT`] bytes, each
    /// with its offset. An unterminated line is returned once the log has stopped growing.
    pub(crate) fn read_new(&mut self, log: &Path) -> impl Iterator<Item = (u64, Vec<u8>)> {
        let length = file_length(log);
        if length < self.length {
            // The node has truncated its log.
            self.offset = 0;
        }
        let is_growing = std::mem::replace(&mut self.length, length) != length;
        std::iter::from_fn(move || {
            let start = self.offset;
            let end = length.min(start + READ_LIMIT);
            let mut text = read(log, start, end);
            match text.iter().rposition(|byte| *byte == b'\n') {
                Some(newline) if is_growing || end < length => text.truncate(newline + 1),
                None if is_growing && end == length => text.clear(),
                _ => {}
            }
            self.offset += text.len() as u64;
            (!text.is_empty()).then_some((start, text))
        })
    }

    /// Moves to the end of the log without reading it.
    pub(super) fn skip_to_end(&mut self, log: &Path) {
        self.length = file_length(log);
        self.offset = self.length;
    }
}

pub(super) fn file_length(log: &Path) -> u64 {
    std::fs::metadata(log).map_or(0, |metadata| metadata.len())
}

/// Returns the last [`TAIL_BYTES`] of a log.
pub(crate) fn tail(log: &Path) -> Vec<u8> {
    let length = file_length(log);
    reveal_words(read(log, length.saturating_sub(TAIL_BYTES), length))
}

/// Returns the last [`TAIL_BYTES`] of `text`.
pub(super) fn tail_of(text: &[u8]) -> &[u8] {
    &text[text.len().saturating_sub(TAIL_BYTES as usize)..]
}

/// Returns the last [`READ_LIMIT`] bytes of a log, but nothing before the offset `since`. The limit
/// is large because a Go program prints the stack of every goroutine after a fatal error.
pub(crate) fn read_end(log: &Path, since: u64) -> Vec<u8> {
    let length = file_length(log);
    let since = if since > length { 0 } else { since };
    reveal_words(read(log, since.max(length.saturating_sub(READ_LIMIT)), length))
}

/// Returns the text around `offset` in a log, and the position of `offset` in that text. The text
/// starts no earlier than `since`, unless `offset` does.
pub(super) fn around(log: &Path, offset: u64, since: u64) -> (Vec<u8>, usize) {
    let start = offset.saturating_sub(TAIL_BYTES).max(since).min(offset);
    let before = reveal_words(read(log, start, offset));
    let position = before.len();
    ([before, reveal_words(read(log, offset, offset + TAIL_BYTES))].concat(), position)
}

/// Returns the offset in `text` of the line that has as many lines before it as there are in `lines`.
pub(super) fn start_of_same_line(text: &[u8], lines: &[u8]) -> usize {
    let count = lines.iter().filter(|byte| **byte == b'\n').count();
    text.split_inclusive(|byte| *byte == b'\n').take(count).map(<[u8]>::len).sum()
}

/// Returns the first line of `text` without its hexadecimal digits, which hold times and IDs.
pub(super) fn line_without_digits(text: &[u8]) -> Vec<u8> {
    let line = text.iter().copied().take_while(|byte| *byte != b'\n');
    line.filter(|byte| !byte.is_ascii_hexdigit()).collect()
}

/// Returns the bytes of a log file from `start` to `end`, or nothing if the file cannot be read.
fn read(log: &Path, start: u64, end: u64) -> Vec<u8> {
    let mut text = Vec::new();
    if start < end
        && let Ok(mut file) = File::open(log)
        && file.seek(SeekFrom::Start(start)).is_ok()
    {
        let _ = file.take(end - start).read_to_end(&mut text);
    }
    text
}

/// Returns the first lines of `text`, shortened for quoting in a report.
pub(super) fn first_lines(text: &[u8]) -> Vec<String> {
    lines(text).take(QUOTED_LINES).collect()
}

/// Returns the last lines of `text`, shortened for quoting in a report.
pub(super) fn last_lines(text: &[u8]) -> Vec<String> {
    let mut last: Vec<String> = lines(text).rev().take(QUOTED_LINES).collect();
    last.reverse();
    last
}

pub(crate) fn lines(text: &[u8]) -> impl DoubleEndedIterator<Item = String> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    lines
        .filter(|line| !line.is_empty())
        .map(|line| shorten(&String::from_utf8_lossy(line), MAX_QUOTED_CHARS))
}

/// Returns at most the first `limit` characters of `line`. It does not end inside a secret, whose start
/// would no longer be recognised.
pub(super) fn shorten(line: &str, limit: usize) -> String {
    let mut start: String = line.chars().take(limit).collect();
    if start.len() < line.len() {
        let redacted = redact(line);
        while !redacted.starts_with(&redact(&start)) {
            start.pop();
        }
    }
    start
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use rashomon_harness::internal::run_files::redaction;

    use super::*;

    #[test]
    fn a_shortened_line_has_all_of_a_secret_or_none() {
        redaction::register("PHRASE", "correct-horse-battery").unwrap();
        let line = "login correct-horse-battery failed";
        assert_eq!(shorten(line, 20), "login ");
        assert_eq!(shorten(line, 29), "login correct-horse-battery f");
    }

    #[test]
    fn the_cursor_returns_each_complete_line_once() {
        let (mut log, mut cursor) = (tempfile::NamedTempFile::new().unwrap(), LogCursor::default());
        let mut after = |text: &[u8]| -> Vec<Vec<u8>> {
            log.write_all(text).unwrap();
            cursor.read_new(log.path()).map(|(_, piece)| piece).collect()
        };
        assert_eq!(after(b"one\npan"), [b"one\n"]);
        assert_eq!(after(b"ic\nlast"), [b"panic\n"]);
        assert_eq!(after(b""), [b"last"]);
        assert_eq!(after(b""), [b""; 0]);
        let lines = b"xy\n".repeat(READ_LIMIT as usize / 2);
        let pieces = after(&lines);
        assert!(pieces.len() == 2 && pieces[0].ends_with(b"\n") && pieces.concat() == lines);
        let long_line = [vec![b'x'; READ_LIMIT as usize], b"y\n".to_vec()];
        assert!(after(&long_line.concat()) == long_line);
    }
}
