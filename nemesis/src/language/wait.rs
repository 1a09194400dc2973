//! The steps with which a schedule's sequence waits: for a time, or for an event with a deadline.
//!
//! ```text
//! then wait 40ms
//! then wait 500ms±400ms
//! then wait for election within 3s
//! then wait for 5 writes within 1s
//! then wait for answer from victim within 2s
//! then wait for crash-point within 2s
//! then wait for admin within 10s
//! then wait for membership within 5s
//! then wait for rare-log-line from leader within 50ms
//! ```

use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::language::nodes::NodeSet;
use crate::language::syntax::{Cursor, ParseError, display_short_time, parse_jittered_duration};

/// A step that delays the rest of the sequence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Wait {
    /// The event that ends the wait early.
    pub event: Option<Event>,
    /// The longest time to wait, on average.
    pub time: Duration,
    /// The most by which a random amount shortens or lengthens `time`.
    pub jitter: Duration,
}

/// An event that a sequence can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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
    /// The last `add`, `remove`, `retire` or `transfer` of the sequence has succeeded or been given
    /// up.
    Membership,
    /// No majority has to serve: it has accepted a write, has missed its deadline, or was never obliged to.
    Majority,
    /// One of these nodes of a Rust library has logged a line. The rarer a line, the likelier it counts.
    RareLogLine(NodeSet),
}

impl Wait {
    /// Creates a wait for `time`, which `event` ends early.
    pub fn new(event: Option<Event>, time: Duration) -> Self {
        Wait { event, time, jitter: Duration::ZERO }
    }

    /// Returns the wait with a random time that differs from `time` by at most `jitter`, which is
    /// limited to `time`.
    #[must_use]
    pub fn with_jitter(self, jitter: Duration) -> Wait {
        Wait { jitter: jitter.min(self.time), ..self }
    }

    /// Returns the nodes whose answer or log line ends the wait, if it waits for one.
    pub(crate) fn nodes(&self) -> Option<&NodeSet> {
        match &self.event {
            Some(Event::Answer(nodes) | Event::RareLogLine(nodes)) => Some(nodes),
            _ => None,
        }
    }

    /// Returns the longest time to wait. Uses `rng` only if the wait has jitter.
    pub fn choose_time(&self, rng: &mut ChaCha8Rng) -> Duration {
        let jitter = self.jitter.min(self.time);
        if jitter.is_zero() {
            return self.time;
        }
        let range = u64::try_from(2 * jitter.as_nanos()).unwrap_or(u64::MAX);
        let extra = Duration::from_nanos(rng.random_range(0..=range));
        self.time.saturating_sub(jitter).saturating_add(extra)
    }

    /// Parses the rest of a step after `wait`.
    pub(crate) fn parse(cursor: &mut Cursor<'_>) -> Result<Self, ParseError> {
        if !cursor.consume_if("for") {
            if cursor.peek().contains('±') {
                return Wait::parse_time(cursor, None);
            }
            let error = cursor.error(
                "a duration such as `40ms`, or an event as in `wait for election within 3s`",
            );
            return Wait::parse_time(cursor, None).map_err(|_| error);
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
        } else if cursor.consume_if("membership") {
            Event::Membership
        } else if cursor.consume_if("majority") {
            Event::Majority
        } else if cursor.consume_if("answer") {
            expect(cursor, &["from"], "`from` and nodes, as in `from n1`")?;
            Event::Answer(NodeSet::parse(cursor)?)
        } else if cursor.consume_if("rare-log-line") {
            expect(cursor, &["from"], "`from` and nodes, as in `from everyone`")?;
            Event::RareLogLine(NodeSet::parse(cursor)?)
        } else {
            let count = cursor.parse_number(
                "`election`, `5 writes`, `answer from n1`, `majority`, `crash-point`, `admin`, `membership` \
                 or `rare-log-line from n1` (to wait for a time, write `wait 2s`)",
            )?;
            expect(cursor, &["writes", "write"], "`writes`")?;
            Event::Writes(count)
        };
        expect(cursor, &["within"], "`within` and the longest time to wait, as in `within 3s`")?;
        Wait::parse_time(cursor, Some(event))
    }

    /// Parses the time of a wait for `event`, with its jitter.
    fn parse_time(cursor: &mut Cursor<'_>, event: Option<Event>) -> Result<Self, ParseError> {
        const EXPECTED: &str =
            "a duration such as `500ms±400ms`, with jitter no larger than the duration";
        if !cursor.peek().contains('±') {
            return Ok(Wait::new(event, cursor.parse_time()?));
        }
        let (time, jitter) = cursor.parse_token(EXPECTED, |word| {
            parse_jittered_duration(word).filter(|(time, jitter)| jitter <= time)
        })?;
        Ok(Wait::new(event, time).with_jitter(jitter))
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = match self.jitter.min(self.time) {
            Duration::ZERO => display_short_time(self.time),
            jitter => [self.time, jitter].map(display_short_time).join("±"),
        };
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
            Event::Membership => f.write_str("membership"),
            Event::Majority => f.write_str("majority"),
            Event::RareLogLine(nodes) => write!(f, "rare-log-line from {nodes}"),
        }
    }
}
