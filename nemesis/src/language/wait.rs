//! The steps with which a schedule's sequence waits: for a time, or for an event with a deadline.
//!
//! ```text
//! then wait 40ms
//! then wait for election within 3s
//! then wait for 5 writes within 1s
//! then wait for answer from victim within 2s
//! then wait for crash-point within 2s
//! then wait for admin within 10s
//! ```

use std::fmt;
use std::time::Duration;

use crate::language::nodes::NodeSet;
use crate::language::syntax::{Cursor, ParseError, display_short_time};

/// A step that delays the rest of the sequence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Wait {
    /// The event that ends the wait early.
    pub event: Option<Event>,
    /// The longest time to wait.
    pub time: Duration,
}

/// An event that a sequence can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Event {
    /// A leader has been elected since the last step that was not a wait.
    Election,
    /// This many writes were invoked during the wait, and have succeeded.
    Writes(u64),
    /// One of these nodes has answered an operation that was invoked during the wait. A node that
    /// was down or cut off does so once it has caught up.
    Answer(NodeSet),
    /// One of the crash points that the sequence armed last has fired.
    CrashPoint,
    /// The admin action that the sequence started last has succeeded or failed on all its nodes.
    Admin,
}

impl Wait {
    /// Creates a wait for `time`, which `event` ends early.
    pub fn new(event: Option<Event>, time: Duration) -> Self {
        Wait { event, time }
    }

    /// Parses the rest of a step after `wait`.
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if !cursor.consume_if("for") {
            let error = cursor.error(
                "a duration such as `40ms`, or an event as in `wait for election within 3s`",
            );
            return Ok(Wait::new(None, cursor.parse_time().map_err(|_| error)?));
        }
        let expect = |cursor: &mut Cursor<'_>, words: &[&str], expected: &str| {
            cursor.parse_token(expected, |word| words.contains(&word).then_some(()))
        };
        let event = if cursor.consume_if("election") {
            Event::Election
        } else if cursor.consume_if("crash-point") {
            Event::CrashPoint
        } else if cursor.consume_if("admin") {
            Event::Admin
        } else if cursor.consume_if("answer") {
            expect(cursor, &["from"], "`from` and nodes, as in `from n1`")?;
            Event::Answer(NodeSet::parse(cursor)?)
        } else {
            let count = cursor.parse_number(
                "`election`, `5 writes`, `answer from n1`, `crash-point` or `admin` (to wait for a \
                 time, write `wait 2s`)",
            )?;
            expect(cursor, &["writes", "write"], "`writes`")?;
            Event::Writes(count)
        };
        expect(cursor, &["within"], "`within` and the longest time to wait, as in `within 3s`")?;
        Ok(Wait::new(Some(event), cursor.parse_time()?))
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = display_short_time(self.time);
        match &self.event {
            None => write!(f, "wait {time}"),
            Some(event) => write!(f, "wait for {event} within {time}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Election => f.write_str("election"),
            Event::Writes(1) => f.write_str("1 write"),
            Event::Writes(count) => write!(f, "{count} writes"),
            Event::Answer(nodes) => write!(f, "answer from {nodes}"),
            Event::CrashPoint => f.write_str("crash-point"),
            Event::Admin => f.write_str("admin"),
        }
    }
}
