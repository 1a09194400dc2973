//! Node traces: each node's events, with vector clocks that order them across nodes.
//!
//! The rules are those of Fidge (1988) and Mattern (1989); see [`crate::clock::vector`]. Every
//! event increments the clock, a message carries the clock of its send event, and the receive event
//! merges that clock. The node's own component is thus the event's sequence number, and together
//! with the node ID it identifies the event, as in `n1:57`.
//!
//! **Restarts.** A node's component keeps increasing across incarnations, because events before a
//! crash happened before those after it. A restarted live node restores its last clock from the
//! trace, and writes each event before sending its messages and replies. No number is thus reused,
//! even if the process is killed. Traces are not fsynced, so they do not survive a power loss,
//! which `Tracer::resume` cannot detect.
//!
//! A trace is a JSON Lines file with one event per line. A crash may truncate the last line.

use std::fmt::{self, Debug, Write};

use serde::{Deserialize, Serialize};

use crate::clock::vector::Vector;
use crate::replica::{NodeId, RequestId, Ticket, Time};

/// Maximum length of an event's text in bytes. Longer text is truncated, and `...` is appended.
const TEXT_MAX: usize = 120;

/// One event at a node, stored as one line of the node's trace file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The node at which the event occurred.
    pub node: NodeId,
    /// The node's incarnation: the number of times that it has started.
    pub incarnation: u64,
    /// Local clock time in nanoseconds; not comparable across nodes.
    pub at_ns: u64,
    /// The node's vector clock, including this event.
    pub clock: Vector,
    /// The kind of the event.
    #[serde(flatten)]
    pub kind: Kind,
    /// Human-readable details.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

/// The kinds of events at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Kind {
    /// The node starts or restarts.
    Start,
    /// The node crashes. A live node that is killed does not write this event.
    Crash,
    /// The node sends a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// Sequence number among the messages to this receiver. It restarts when the sender does.
        number: u64,
    },
    /// The node receives a message, possibly a duplicate.
    Receive {
        /// The sender.
        from: NodeId,
        /// The sender's incarnation; 0 if unknown.
        sent_in: u64,
        /// The message's sequence number on the link; 0 if unknown.
        number: u64,
    },
    /// The protocol emitted a diagnostic event, such as winning an election.
    Note,
    /// A client's request arrives.
    Request {
        /// The id that the node assigned to the request.
        id: RequestId,
    },
    /// The node replies to a client.
    Reply {
        /// The id of the request that the reply belongs to.
        to: RequestId,
    },
    /// The node records its state for a distributed snapshot.
    Snapshot {
        /// Snapshot number.
        number: u64,
    },
    /// Disk writes have become durable.
    Persisted {
        /// Sequence number of the last durable batch of writes.
        ticket: Ticket,
    },
}

impl Event {
    /// Returns the event's sequence number on its node, starting at 1.
    pub fn number(&self) -> u64 {
        self.clock.get(self.node)
    }

    /// Returns `true` if this event happened before `other`, and so could have influenced it.
    pub fn happened_before(&self, other: &Event) -> bool {
        let own = self.number();
        other.clock.get(self.node) >= own && (self.node, own) != (other.node, other.number())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Start => write!(f, "starts (incarnation {})", self.incarnation)?,
            Kind::Crash => write!(f, "crashes")?,
            Kind::Send { to, number } => write!(f, "sends #{number} to {to}")?,
            Kind::Receive { from, number, .. } => write!(f, "receives #{number} from {from}")?,
            Kind::Note => write!(f, "notes")?,
            Kind::Request { id } => write!(f, "receives request #{}", id.0)?,
            Kind::Reply { to } => write!(f, "replies to request #{}", to.0)?,
            Kind::Snapshot { number } => write!(f, "records its part of snapshot {number}")?,
            Kind::Persisted { ticket } => {
                write!(f, "has synced all writes up to batch {}", ticket.0)?;
            }
        }
        if self.text.is_empty() { Ok(()) } else { write!(f, ": {}", self.text) }
    }
}

/// Records one node's events, each with a vector clock, as JSON lines.
#[derive(Clone, Debug)]
pub struct Tracer {
    node: NodeId,
    clock: Vector,
    lines: Vec<u8>,
}

impl Tracer {
    /// Creates a tracer for a new trace.
    pub fn new(node: NodeId) -> Self {
        Tracer { node, clock: Vector::new(), lines: Vec::new() }
    }

    /// Creates a tracer for a restarted node. Its vector clock continues from the last event in
    /// `trace`.
    pub(crate) fn resume(node: NodeId, trace: &[Event]) -> Self {
        let clock = trace.last().map(|last| last.clock.clone()).unwrap_or_default();
        Tracer { node, clock, lines: Vec::new() }
    }

    /// Returns the vector clock of the latest event.
    pub(super) fn clock(&self) -> &Vector {
        &self.clock
    }

    /// Merges the vector clock of a received message.
    pub(super) fn merge_clock(&mut self, clock: &Vector) {
        self.clock.merge(clock);
    }

    /// Increments the clock and appends an event.
    pub(super) fn log(&mut self, now: Time, incarnation: u64, kind: Kind, text: &impl Debug) {
        self.clock.tick(self.node);
        let event = Event {
            node: self.node,
            incarnation,
            at_ns: u64::try_from(now.as_nanos()).unwrap_or(u64::MAX),
            clock: self.clock.clone(),
            kind,
            text: truncated_debug(text),
        };
        serde_json::to_writer(&mut self.lines, &event).expect("an event serializes to JSON");
        self.lines.push(b'\n');
    }

    /// Removes and returns the lines buffered since the last call.
    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.lines)
    }
}

/// A writer that keeps only the first [`TEXT_MAX`] bytes.
#[derive(Default)]
struct TruncatingWriter(String);

impl Write for TruncatingWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let room = TEXT_MAX - self.0.len();
        if text.len() <= room {
            self.0.push_str(text);
            return Ok(());
        }
        let end = (0..=room).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
        self.0.push_str(&text[..end]);
        Err(fmt::Error)
    }
}

/// Formats `value` with `Debug` on one line, truncated to [`TEXT_MAX`] bytes.
fn truncated_debug(value: &impl Debug) -> String {
    let mut writer = TruncatingWriter::default();
    let is_complete = write!(writer, "{value:?}").is_ok();
    let mut text = writer.0.replace('\n', " ");
    if !is_complete {
        text.push_str("...");
    }
    text
}

/// A parsed trace file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParsedTrace {
    /// The events, in file order.
    pub events: Vec<Event>,
    /// Length of the complete lines in bytes; less than the file size if the last line is
    /// truncated.
    pub whole: usize,
}

/// Error for a trace line that is not a valid event.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is not an event of a node trace: {why}")]
pub struct ParseTraceError {
    /// Line number, starting at 1.
    pub line: usize,
    /// The JSON parse error.
    pub why: serde_json::Error,
}

/// Parses the contents of a trace file. A final line without a newline is ignored: the node crashed
/// while writing it, so the event had no effect outside the node.
///
/// # Errors
/// Fails if any other line is not a valid event.
pub fn read(bytes: &[u8]) -> Result<ParsedTrace, ParseTraceError> {
    let whole = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    let lines = bytes[..whole].split(|byte| *byte == b'\n').enumerate();
    let lines = lines.filter(|(_, line)| !line.is_empty());
    let event = |(index, line): (usize, &[u8])| {
        serde_json::from_slice(line).map_err(|why| ParseTraceError { line: index + 1, why })
    };
    Ok(ParsedTrace { events: lines.map(event).collect::<Result<_, _>>()?, whole })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_truncated_at_a_char_boundary_and_errors_name_the_line() {
        assert_eq!(truncated_debug(&format_args!("one\ntwo")), "one two");
        let long = truncated_debug(&"ä".repeat(1000));
        assert!(long.ends_with("ä...") && long.len() <= TEXT_MAX + 3, "{long}");
        let error = read(b"\n{}\n").expect_err("line 2 is invalid");
        assert!(error.to_string().starts_with("line 2 is not an event"), "{error}");
    }
}
