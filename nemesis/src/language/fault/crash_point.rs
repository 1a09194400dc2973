//! Crash points: places in a program's execution (a disk call, a function entry or a log line) at
//! which a thread is suspended so that a fault can be injected.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::language::nodes::Node;
use crate::language::syntax::{Cursor, ParseError, quote_token, unquote_token};

/// A place in a program's execution at which a thread can be suspended so that a fault can be
/// injected. In file patterns, `*` matches any text.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[doc(hidden)]
pub enum CrashPoint {
    /// The start of a file system call: `calls fdatasync on wal/* in wal.Save`.
    Call {
        /// One of [`CrashPoint::CALLS`], or [`CrashPoint::FIRST_WRITE`].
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
}

impl CrashPoint {
    /// The supported file system calls. Each name includes its variants: `write` also matches
    /// `pwrite64` and `writev`.
    pub const CALLS: [&'static str; 10] = [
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

    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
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
        cursor
            .parse_token("`calls`, `enters` or `logs`", |word| (word == "calls").then_some(()))?;
        let call = cursor.peek();
        let calls = [&Self::CALLS[..], &[Self::FIRST_WRITE]].concat();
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
        }
    }
}

/// The error that a disk call can be made to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[doc(hidden)]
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
#[doc(hidden)]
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
#[doc(hidden)]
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
