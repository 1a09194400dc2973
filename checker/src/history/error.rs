//! Errors and warnings from reading a history.
//!
//! The user has to fix bad input, so every error names the file, the line and, where possible, the
//! column, and suggests a remedy. A warning reports a problem that the reader could recover from.

use std::fmt;
use std::io;

use super::event::Process;
use super::fields::fragment::Fragment;
use super::format::Format;
use crate::common::text::truncate_after;

/// A position in a file. Line and column are 1-based.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Line number.
    pub line: u32,
    /// Column in characters, if known.
    pub column: Option<u32>,
}

impl Position {
    /// Returns the position of the byte at `offset`.
    pub(super) fn of(bytes: &[u8], offset: usize) -> Self {
        let before = &bytes[..offset.min(bytes.len())];
        let line_start = memchr::memrchr(b'\n', before).map_or(0, |newline| newline + 1);
        // UTF-8 continuation bytes do not count as characters.
        let is_character = |byte: &&u8| **byte & 0xC0 != 0x80;
        let column = before[line_start..].iter().filter(is_character).count();
        Position {
            line: line_of(bytes, offset),
            column: Some(u32::try_from(column + 1).unwrap_or(u32::MAX)),
        }
    }
}

/// Returns the 1-based line number of the byte at `offset`.
pub(super) fn line_of(bytes: &[u8], offset: usize) -> u32 {
    count_newlines(&bytes[..offset.min(bytes.len())]).saturating_add(1)
}

/// Counts the newlines in `bytes`, saturating at `u32::MAX`.
pub(super) fn count_newlines(bytes: &[u8]) -> u32 {
    u32::try_from(memchr::memchr_iter(b'\n', bytes).count()).unwrap_or(u32::MAX)
}

/// Error from reading a history file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", FileLocation { file, position: *position })]
pub struct ReadError {
    /// The file's name, as it was given.
    pub file: String,
    /// Position of the problem, or `None` if it concerns the whole file.
    pub position: Option<Position>,
    /// The reason why reading failed. The error's message already includes it, so `source` does not
    /// return it.
    pub problem: Problem,
}

/// The reason why a file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The file could not be read at all.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The file is neither text nor in the binary format.
    #[error(
        "not a text file (a NUL byte, or bytes that are not UTF-8), and not a .rash file; a \
         history is JSON lines, EDN, a Jepsen or Porcupine log, or history.rash; save text as UTF-8"
    )]
    Binary,
    /// The file is an archive of the named kind.
    #[error("this is a {0} archive; unpack it, and check the directory or the history in it")]
    Archive(&'static str),
    /// The file contains no complete event.
    #[error("the file has no complete event; was anything recorded?")]
    Empty,
    /// The format could not be detected from the content or the file name.
    #[error(
        "not a history in any known format ({}); if it is one of these, specify the format",
        Format::names()
    )]
    UnknownFormat,
    /// The text has a syntax error.
    #[error("not {format}: {message}")]
    Syntax {
        /// The format the file is being read as.
        format: Format,
        /// Description of what was expected and what was found.
        message: String,
    },
    /// A record is syntactically valid but is not a valid event.
    #[error("not an event: {0}")]
    Event(String),
    /// A block of the binary format is corrupt.
    #[error(
        "block {block}, at byte {offset}, is damaged ({what}); the earlier blocks are intact and \
         can be recovered by truncating the file there"
    )]
    Damaged {
        /// Block number, starting at 1.
        block: u64,
        /// Byte offset of the block in the file.
        offset: u64,
        /// Description of the corruption.
        what: &'static str,
    },
    /// The file uses a newer version of the binary format.
    #[error("the file uses version {version} of the format, which only a newer rashomon can read")]
    Version {
        /// The file's format version.
        version: u32,
    },
    /// The caller declared all values to be Jepsen's `[key value]` pairs, but some operation has
    /// another form.
    #[error(
        "the values were declared to be [key value] pairs, but {0}; read the file without the \
         option for independent keys"
    )]
    Keys(String),
}

/// A read error and its position in the file, before the file name is attached.
pub(super) type LocatedProblem = (Option<Position>, Problem);

/// Displays a location as `file`, `file:line` or `file:line:column`.
struct FileLocation<'a> {
    file: &'a str,
    position: Option<Position>,
}

impl fmt::Display for FileLocation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.file)?;
        if let Some(Position { line, column }) = self.position {
            write!(f, ":{line}")?;
            if let Some(column) = column {
                write!(f, ":{column}")?;
            }
        }
        Ok(())
    }
}

/// Summary of the lines that were skipped because they are not events.
#[derive(Clone, Debug, Default)]
pub(crate) struct SkippedLines {
    lines: u32,
    first: u32,
    /// Excerpt of the first skipped line.
    pub(super) text: String,
    /// The skipped records that look like operations.
    pub(super) fragments: Vec<Fragment>,
}

/// Returns the beginning of the first line of `text`, short enough for a message.
pub(super) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 60;
    let line = text.trim_start().lines().next().unwrap_or_default().trim_end();
    truncate_after(line, MAX_CHARS)
}

impl SkippedLines {
    /// Records that line number `line` was skipped. `text` is the input from the start of that line
    /// on.
    pub(super) fn record_line(&mut self, line: u32, text: &str) {
        if self.lines == 0 {
            (self.first, self.text) = (line, excerpt(text));
        }
        self.lines = self.lines.saturating_add(1);
        self.fragments.extend(Fragment::skipped(line, text));
    }

    /// Merges the skipped lines of a later part of the file.
    pub(super) fn merge(&mut self, later: SkippedLines) {
        if self.lines == 0 {
            (self.first, self.text) = (later.first, later.text);
        }
        self.lines = self.lines.saturating_add(later.lines);
        self.fragments.extend(later.fragments);
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let SkippedLines { lines, first, .. } = *self;
        (lines > 0).then_some(Warning::Skipped { lines, first })
    }
}

/// A problem with a file that did not prevent reading it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The last event is truncated, as happens when a recorder is killed, and was ignored.
    CutOff {
        /// Line on which the event starts.
        line: u32,
    },
    /// The last block of a binary file is truncated, as happens when a recorder is killed, and was
    /// ignored.
    Torn {
        /// Byte offset of the block.
        offset: u64,
        /// Number of bytes of the block that are present.
        bytes: u64,
    },
    /// Lines that are not events were skipped.
    Skipped {
        /// Number of skipped lines.
        lines: u32,
        /// Line number of the first skipped line.
        first: u32,
    },
    /// No event has a `process` field.
    Anonymous,
    /// The file has operations, but all of them belong to processes with names instead of numbers,
    /// so none counts as a client operation.
    NoClients {
        /// Line number of the first operation event by a non-client process.
        line: u32,
        /// The non-client process that appears on `line`.
        process: Process,
    },
}

impl Warning {
    /// Returns the warning's message. A warning about skipped lines also quotes `first_skipped`,
    /// the text of the first skipped line.
    pub(crate) fn message_with_excerpt(&self, first_skipped: &str) -> String {
        match self {
            Warning::Skipped { .. } if !first_skipped.is_empty() => {
                format!("{self}: {first_skipped:?}")
            }
            _ => self.to_string(),
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::CutOff { line } => write!(
                f,
                "line {line} is cut off and was left out; the recorder was probably killed"
            ),
            Warning::Torn { offset, bytes } => write!(
                f,
                "the last block, {bytes} bytes from byte {offset} on, is cut off and was left out; \
                 the recorder was probably killed"
            ),
            Warning::Anonymous => f.write_str(
                "no event has a `process` field, so each operation is treated as a separate client",
            ),
            Warning::NoClients { line, process } => write!(
                f,
                "the history has no client events, because clients need numeric process IDs and \
                 no event has one; the process on line {line} is named {:?}",
                process.to_string()
            ),
            Warning::Skipped { lines: 1, first } => {
                write!(f, "line {first} is not an event and was skipped")
            }
            Warning::Skipped { lines, first } => write!(
                f,
                "{lines} lines are not events and were skipped; the first is line {first}"
            ),
        }
    }
}
