//! Reads the log of a node as it grows, with bounded memory.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Instant;

use rashomon_checker::verdict::{Finding, FindingKind};

/// Maximum number of bytes that are read from a log at once. Older output is skipped.
const READ_LIMIT: u64 = 4 << 20;
/// Number of bytes at the end of a log that are searched for the reason for an exit.
const TAIL_BYTES: u64 = 32 << 10;
/// Maximum number of log lines that are quoted in a report, and maximum number of characters per
/// line.
const QUOTED_LINES: usize = 10;
const QUOTED_WIDTH: usize = 300;

/// The initial size limit of a node's log, in bytes, and the amount by which the limit grows each
/// second.
const SIZE_MAX: u64 = 1 << 30;
const SIZE_PER_SECOND: u64 = 1 << 20;

/// A limit on the size of a node's log, which ends the test run before the log fills the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SizeLimit {
    since: Instant,
}

impl Default for SizeLimit {
    fn default() -> Self {
        SizeLimit { since: Instant::now() }
    }
}

impl SizeLimit {
    /// Returns a finding that fails the test run if the log of `node` is too large.
    pub(crate) fn check(self, node: impl std::fmt::Display, log: &Path) -> Option<Finding> {
        let limit = SIZE_MAX + SIZE_PER_SECOND * self.since.elapsed().as_secs();
        (length_of(log) > limit).then(|| {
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
pub(super) struct Cursor {
    /// The offset of the first byte that was not returned yet.
    offset: u64,
    /// The length of the log file at the previous read.
    length: u64,
}

impl Cursor {
    /// Returns the lines written since the last call, and the number of bytes skipped before them.
    /// An unterminated line is returned once the log has stopped growing.
    pub(super) fn read_new(&mut self, log: &Path) -> (Vec<u8>, u64) {
        let length = length_of(log);
        if length < self.length {
            // The node has truncated its log.
            self.offset = 0;
        }
        let start = self.offset.max(length.saturating_sub(READ_LIMIT));
        let (mut text, skipped) = (read(log, start, length), start - self.offset);
        if length != self.length {
            text.truncate(text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        }
        (self.offset, self.length) = (start + text.len() as u64, length);
        (text, skipped)
    }

    /// Moves to the end of the log without reading it.
    pub(super) fn skip(&mut self, log: &Path) {
        self.length = length_of(log);
        self.offset = self.length;
    }
}

pub(super) fn length_of(log: &Path) -> u64 {
    std::fs::metadata(log).map_or(0, |metadata| metadata.len())
}

/// Returns the end of a log, but nothing before the offset `since`.
pub(crate) fn tail(log: &Path, since: u64) -> Vec<u8> {
    let length = length_of(log);
    let since = if since > length { 0 } else { since };
    read(log, since.max(length.saturating_sub(TAIL_BYTES)), length)
}

/// Returns the last [`READ_LIMIT`] bytes of a log.
#[cfg(target_os = "linux")]
pub(super) fn read_end(log: &Path) -> Vec<u8> {
    let length = length_of(log);
    read(log, length.saturating_sub(READ_LIMIT), length)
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

pub(super) fn lines(text: &[u8]) -> impl DoubleEndedIterator<Item = String> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    let shorten = |line| String::from_utf8_lossy(line).chars().take(QUOTED_WIDTH).collect();
    lines.filter(|line| !line.is_empty()).map(shorten)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn lines_are_returned_once_and_whole_and_a_flood_is_skipped() {
        let (mut log, mut cursor) = (tempfile::NamedTempFile::new().unwrap(), Cursor::default());
        let mut after = |text: &[u8]| {
            log.write_all(text).unwrap();
            cursor.read_new(log.path())
        };
        assert_eq!(after(b"one\npan"), (b"one\n".to_vec(), 0));
        assert_eq!(after(b"ic\nlast"), (b"panic\n".to_vec(), 0));
        assert_eq!(after(b""), (b"last".to_vec(), 0));
        assert_eq!(after(b""), (Vec::new(), 0));
        let (text, skipped) = after(&b"x\n".repeat(READ_LIMIT as usize));
        assert_eq!((text.len() as u64, skipped), (READ_LIMIT, READ_LIMIT));
    }
}
