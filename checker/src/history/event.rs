//! Events, the lines of a history, with Jepsen's semantics.
//!
//! A client operation is an *invoke* followed by at most one completion on the same process. *ok*
//! means that it took effect, *fail* that it definitely did not, and *info* that it may take effect
//! at any time after its invocation, or never. A process is never reused after an *info*. Events of
//! named processes, such as the nemesis, describe what was done to the cluster and are not
//! operations.
//!
//! A live `kill`, `stop` or `power-loss` is recorded when it begins. Its `took-effect` event follows when
//! its last node has exited.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::value::Value;

/// The process that an event belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Process {
    /// A client process: at most one operation at a time.
    Client(u64),
    /// A process that is not a client, such as `nemesis`.
    Named(Arc<str>),
}

impl Process {
    /// Returns the process that injects faults.
    pub fn nemesis() -> Self {
        Process::Named(Arc::from("nemesis"))
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Process::Client(number) => write!(f, "{number}"),
            Process::Named(name) => f.write_str(name),
        }
    }
}

/// The type of an event: an invocation or one of three kinds of completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum EventType {
    /// The client is about to send the request.
    Invoke,
    /// The operation succeeded.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is indeterminate: the operation may take effect at any later time, or never.
    Info,
}

impl EventType {
    /// Returns the name used in every format: `invoke`, `ok`, `fail` or `info`.
    pub fn as_str(self) -> &'static str {
        match self {
            EventType::Invoke => "invoke",
            EventType::Ok => "ok",
            EventType::Fail => "fail",
            EventType::Info => "info",
        }
    }

    /// Parses a lower-case type name.
    pub(crate) fn from_word(word: &str) -> Option<Self> {
        let all = [EventType::Invoke, EventType::Ok, EventType::Fail, EventType::Info];
        all.into_iter().find(|kind| kind.as_str() == word)
    }

    /// Parses a type name, ignoring case.
    pub(super) fn from_any_case(word: &str) -> Option<Self> {
        Self::from_word(word).or_else(|| Self::from_word(&word.to_ascii_lowercase()))
    }
}

/// One event of a history. Serialises to one line of the JSON Lines format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// Position in the recording. Rashomon numbers events consecutively from 0.
    pub index: u64,
    /// Nanoseconds since the start of the run, on one monotonic clock. `None` if the format has no
    /// times, in which case line order is event order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
    /// The process that the event belongs to.
    pub process: Process,
    /// Invocation or completion.
    #[serde(rename = "type")]
    pub kind: EventType,
    /// The function: `read`, `write`, `cas`, `append`, `partition`, …
    pub f: Arc<str>,
    /// Key of the object that the operation acts on, if the history has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    pub key: Option<Value>,
    /// The argument in an invocation, or the result in a completion. A read is invoked with `nil`,
    /// and a compare-and-set with `[expected new]`.
    #[cfg_attr(feature = "schema", schemars(with = "serde_json::Value"))]
    pub value: Value,
    /// The node that the request was sent to, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<Arc<str>>,
    /// Reason for a failed or indeterminate outcome. As with `key`, a nil value is equivalent to no
    /// value.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    pub error: Option<Value>,
    /// 1-based line number in the source file, or 0 if the event was not read from a file.
    #[serde(skip)]
    pub line: u32,
}
