//! Crash points: places in a program's execution (a disk call, a function entry, a log line or the
//! start of a command) at which a thread is suspended so that a fault can be injected.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::language::nodes::Node;
use crate::language::syntax::{Cursor, ParseError, count_with_noun, quote_token, unquote_token};

/// A place in a program's execution at which a thread can be suspended so that a fault can be
/// injected. In file patterns, `*` matches any text.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum CrashPoint {
    /// The start of a file system call: `calls fdatasync on wal/* in wal.Save`.
    Call {
        /// One of `CrashPoint::CALLS`, [`CrashPoint::FIRST_WRITE`], `sync` or [`CrashPoint::ANY_CALL`].
        call: String,
        /// A pattern for the file's path, relative to the node's data directory.
        files: String,
        /// If set, the call matches only while this function is on the stack.
        within: Option<String>,
    },
    /// The start of a function: `enters backend.defrag`.
    Function(String),
    /// The write of a log line that contains this text: `logs "sending snapshot"`.
    Log(String),
    /// The start of one of the user's commands inside the node: `runs parallel_driver_transfer`.
    /// The name is a template command's file name, or `command` for `-- COMMAND`.
    Command(String),
    /// A later disk call, on any file: `calls rename on db + 2 calls`. Build it with
    /// [`CrashPoint::after`].
    After {
        /// The anchor, at which counting begins. After a [`CrashPoint::Command`], only the calls of
        /// that execution count.
        point: Box<CrashPoint>,
        /// The position of the call among those that begin after the anchor, from 1.
        calls: u32,
    },
}

impl CrashPoint {
    /// The supported file system calls. Each name includes its variants: `write` also matches
    /// `pwrite64` and `writev`.
    const CALLS: [&'static str; 10] = [
        "create",
        "fallocate",
        "fdatasync",
        "fsync",
        "mkdir",
        "msync",
        "rename",
        "truncate",
        "unlink",
        "write",
    ];

    /// Name of the pseudo-call that matches the first write to a file that the node has just
    /// created or truncated. A crash before that write leaves an empty file.
    pub const FIRST_WRITE: &'static str = "first-write";

    /// Name of the pseudo-call that matches every disk call.
    pub const ANY_CALL: &'static str = "any";

    /// Name of the pseudo-call that matches `fsync`, `fdatasync` and `msync`.
    pub const ANY_SYNC: &'static str = "sync";

    /// Returns the point that is `calls` disk calls later than this one.
    #[must_use]
    pub fn after(self, calls: u32) -> CrashPoint {
        match self {
            point if calls == 0 => point,
            CrashPoint::After { point, calls: earlier } => {
                CrashPoint::After { point, calls: earlier.saturating_add(calls) }
            }
            point => CrashPoint::After { point: Box::new(point), calls },
        }
    }

    /// Returns the point without its `+ N calls`.
    pub fn anchor(&self) -> &CrashPoint {
        match self {
            CrashPoint::After { point, .. } => point.anchor(),
            point => point,
        }
    }

    /// Returns the number of disk calls from the [anchor](Self::anchor) to this point.
    pub fn offset(&self) -> u32 {
        match self {
            CrashPoint::After { point, calls } => point.offset().saturating_add(*calls),
            _ => 0,
        }
    }

    /// Returns whether a thread at this point is about to make a disk call, which can be made to
    /// fail.
    pub fn is_disk_call(&self) -> bool {
        matches!(self, CrashPoint::Call { .. } | CrashPoint::After { .. })
    }

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        const EXPECTED_OFFSET: &str = "a number of disk calls, as in `+ 2 calls`";
        let anchor = Self::parse_anchor(cursor)?;
        if !cursor.peek().starts_with('+') {
            return Ok(anchor);
        }
        cursor.parse_token(EXPECTED_OFFSET, |word| (word == "+").then_some(()))?;
        let calls = cursor.parse_number(EXPECTED_OFFSET)?;
        cursor.parse_token("`calls`, as in `+ 2 calls`", |word| {
            matches!(word, "calls" | "call").then_some(())
        })?;
        Ok(anchor.after(calls))
    }

    fn parse_anchor(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        let name = |cursor: &mut Cursor<'_>, what: &str| {
            let expected = format!("{what}, made of letters, digits and `{NAME_PUNCTUATION}`");
            cursor.parse_token(&expected, |word| is_valid_name(word).then(|| word.to_owned()))
        };
        if cursor.consume_if("enters") {
            return name(cursor, "a function name").map(CrashPoint::Function);
        }
        if cursor.consume_if("logs") {
            let expected = r#"text in double quotes, with `\"` for `"` and `\\` for `\`"#;
            let text = cursor
                .parse_token(expected, |word| unquote_token(word).filter(|it| !it.is_empty()));
            return text.map(CrashPoint::Log);
        }
        if cursor.consume_if("runs") {
            let expected = "the file name of a template's command, or `command`";
            let name = cursor.parse_token(expected, |word| match unquote_token(word) {
                Some(name) => (!name.is_empty()).then_some(name),
                None => is_valid_name(word).then(|| word.to_owned()),
            });
            return name.map(CrashPoint::Command);
        }
        cursor.parse_token("`calls`, `enters`, `logs` or `runs`", |word| {
            (word == "calls").then_some(())
        })?;
        let call = cursor.peek();
        let calls =
            [&Self::CALLS[..], &[Self::FIRST_WRITE, Self::ANY_CALL, Self::ANY_SYNC]].concat();
        if !calls.contains(&call) {
            return Err(cursor.unknown_name_error("disk call", &calls));
        }
        cursor.advance();
        cursor.parse_token("`on` and a file pattern, as in `on *`", |word| {
            (word == "on").then_some(())
        })?;
        let files = name(cursor, "a file pattern")?;
        let within =
            cursor.consume_if("in").then(|| name(cursor, "a function name")).transpose()?;
        Ok(CrashPoint::Call { call: call.to_owned(), files, within })
    }
}

/// Characters allowed in names and patterns, in addition to letters and digits.
const NAME_PUNCTUATION: &str = "_.*/$@:+-";

/// Returns `true` if `text` is a valid file pattern, function name or action name.
pub(crate) fn is_valid_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || NAME_PUNCTUATION.contains(c))
}

impl std::str::FromStr for CrashPoint {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let mut cursor = Cursor::new(text);
        let point = Self::parse(&mut cursor)?;
        cursor.expect_end("end of input").map(|()| point)
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CrashPoint::Call { call, files, within } => {
                write!(f, "calls {call} on {files}")?;
                within.iter().try_for_each(|function| write!(f, " in {function}"))
            }
            CrashPoint::Function(function) => write!(f, "enters {function}"),
            CrashPoint::Log(text) => write!(f, "logs {}", quote_token(text)),
            CrashPoint::Command(name) if is_valid_name(name) => write!(f, "runs {name}"),
            CrashPoint::Command(name) => write!(f, "runs {}", quote_token(name)),
            CrashPoint::After { .. } => {
                write!(f, "{} + {}", self.anchor(), count_with_noun(self.offset().into(), "call"))
            }
        }
    }
}

/// The error that a disk call can be made to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CallError {
    /// `EIO`.
    Io,
    /// `ENOSPC`.
    NoSpace,
}

impl CallError {
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        cursor.parse_token("`EIO` or `ENOSPC`", |word| {
            [CallError::Io, CallError::NoSpace].into_iter().find(|it| it.to_string() == word)
        })
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CallError::Io => "EIO",
            CallError::NoSpace => "ENOSPC",
        })
    }
}

/// A handle to a thread that is suspended at a crash point. Dropping the handle resumes the thread.
#[non_exhaustive]
pub struct Hit {
    /// The node that reached the crash point.
    pub node: Node,
    /// The functions on the thread's stack, innermost first, as far as they are known.
    pub stack: Vec<String>,
    release: Option<Box<dyn FnOnce(Option<CallError>) + Send + Sync>>,
}

impl Hit {
    /// Creates a handle to a suspended thread. `release` is the callback that resumes the thread.
    pub fn new(
        node: Node,
        stack: Vec<String>,
        release: impl FnOnce(Option<CallError>) + Send + Sync + 'static,
    ) -> Self {
        Hit { node, stack, release: Some(Box::new(release)) }
    }

    /// Releases the thread, skipping its system call and making that call return `error`.
    pub fn fail(mut self, error: CallError) {
        self.release.take().into_iter().for_each(|release| release(Some(error)));
    }
}

impl Drop for Hit {
    fn drop(&mut self) {
        self.release.take().into_iter().for_each(|release| release(None));
    }
}

impl fmt::Debug for Hit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hit").field("node", &self.node).finish_non_exhaustive()
    }
}

/// A crash point that was observed in traced nodes, and how often it was reached in each phase of a
/// run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SeenPoint {
    /// The crash point.
    pub point: CrashPoint,
    /// Number of times the point was reached before the cluster first became available.
    pub first_start: u64,
    /// Number of times the point was reached in the first two seconds after a node's restart.
    pub recovery: u64,
    /// Number of times the point was reached outside start-up and recovery. A function is counted
    /// only about once per node start.
    pub work: u64,
}

impl SeenPoint {
    /// Creates an entry for `point` with all counts at zero.
    pub fn new(point: CrashPoint) -> Self {
        SeenPoint { point, first_start: 0, recovery: 0, work: 0 }
    }
}
