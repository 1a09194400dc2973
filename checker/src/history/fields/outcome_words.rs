//! The field names, words and codes with which programs record an operation's outcome.
//!
//! Only Jepsen's `fail`, and a word or code that says that the request was not performed, mean that
//! it had no effect. One that is missing here has no meaning, and never counts as a success.

use super::vocabulary::is_named;
use crate::history::event::EventType;
use crate::history::value::Value;

/// What a field says about the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// An error message, which is empty after a success.
    Error,
    /// A word or a code.
    Status,
    /// Either a word for the outcome, or a returned value.
    StatusOrValue,
    /// The returned value, in whose place an update may have a word such as `timeout`.
    Output,
    /// A flag that is true if the outcome is unknown.
    Unknown,
    /// A flag that is true after a success.
    Ok,
    /// A flag that is false if a read found no value.
    Found,
}

impl Signal {
    /// Returns the usual meaning of the field `name`.
    pub(crate) fn of_field(name: &str) -> Option<Self> {
        const NAMES: [(Signal, &str); 6] = [
            (
                Signal::Error,
                "err error errmsg errormsg errormessage errno errcode errorcode exception",
            ),
            (
                Signal::Status,
                "status outcome code statuscode httpstatus httpcode grpcstatus grpccode",
            ),
            (Signal::StatusOrValue, "result state"),
            (
                Signal::Unknown,
                "unknown isunknown timeout istimeout timedout indeterminate isindeterminate \
                 ambiguous uncertain",
            ),
            (Signal::Ok, "ok isok success issuccess succeeded successful acked acknowledged"),
            (Signal::Found, "found isfound exists exist existed present"),
        ];
        NAMES.into_iter().find(|(_, names)| is_named(name, names)).map(|(signal, _)| signal)
    }

    /// Returns whether `text`, in this field of an `ok` event, says that it was no plain success.
    pub(crate) fn contradicts_success(self, text: &str) -> bool {
        let is_unsuccessful = || {
            let status = Status::of_text(text);
            status >= Some(Status::Absent)
        };
        match self {
            Signal::Error | Signal::Output => false,
            Signal::Unknown => parse_flag(text) == Some(true),
            Signal::Found => parse_flag(text) == Some(false),
            Signal::Ok => parse_flag(text) == Some(false) || is_unsuccessful(),
            Signal::Status | Signal::StatusOrValue => text == "false" || is_unsuccessful(),
        }
    }
}

/// What a record's fields say about its outcome. If they disagree, the later variant applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Status {
    /// The content of a [`Signal::StatusOrValue`] field that is no known word.
    WordOrValue,
    Success,
    /// The code 0, which is gRPC's success, but also an unset HTTP status or `false`.
    Zero,
    /// There is an error message that is not understood.
    Error,
    /// The key does not exist.
    Absent,
    /// A word such as `failed`, which many programs also use for a timeout.
    Unsuccessful,
    /// A word such as `aborted`, which is a definite failure only for a transaction.
    Aborted,
    /// The operation definitely had no effect.
    Failed,
    /// A status that is not understood.
    Unclear,
    Indeterminate,
}

impl Status {
    /// Returns the meaning of an HTTP or gRPC status code.
    pub(crate) fn of_code(code: i64) -> Option<Self> {
        match code {
            0 => Some(Status::Zero),
            200 | 201 | 204 => Some(Status::Success),
            404 => Some(Status::Absent),
            401 | 403 | 405 | 412 => Some(Status::Failed),
            409 => Some(Status::Aborted),
            400 | 422 | 429 => Some(Status::Unsuccessful),
            // The first three are gRPC's `DEADLINE_EXCEEDED`, `INTERNAL` and `UNAVAILABLE`.
            4 | 13 | 14 | 202 | 408 | 499..=599 => Some(Status::Indeterminate),
            _ => None,
        }
    }

    /// Returns the meaning of a word, or of a code such as `200 OK`.
    pub(crate) fn of_text(text: &str) -> Option<Self> {
        match text.split(' ').next()?.parse() {
            Ok(code) => Status::of_code(code),
            Err(_) => Status::of_word(text),
        }
    }

    /// Returns the meaning of a word such as `OK`, `timed out` or `ErrTimeout`.
    pub(crate) fn of_word(text: &str) -> Option<Self> {
        let mut buffer = [0; MAX_WORD_BYTES];
        let word = normalised(text, &mut buffer)?;
        let meaning = |word: &str| match word {
            "ok" | "success" | "succeeded" | "successful" | "done" | "complete" | "completed"
            | "commit" | "committed" | "ack" | "acked" | "acknowledged" | "applied" | "found"
            | "created" | "nocontent" => Some(Status::Success),
            "notfound" | "keynotfound" | "nokey" | "nosuchkey" => Some(Status::Absent),
            "failed" | "failure" => Some(Status::Unsuccessful),
            "abort" | "aborted" | "conflict" => Some(Status::Aborted),
            "fail" | "rejected" | "refused" | "rollback" | "rolledback" | "mismatch"
            | "preconditionfailed" | "failedprecondition" => Some(Status::Failed),
            "info" | "unknown" | "indeterminate" | "timeout" | "timedout" | "deadlineexceeded"
            | "error" | "err" | "exception" | "unavailable" | "internal" | "cancelled"
            | "canceled" | "pending" | "crashed" | "ambiguous" | "uncertain" | "noresponse" => {
                Some(Status::Indeterminate)
            }
            _ => None,
        };
        let after_prefix = |prefix: &str| meaning(word.strip_prefix(prefix)?);
        ["", "status", "error", "err"].into_iter().find_map(after_prefix)
    }

    /// Returns the event type that this status states.
    pub(crate) fn event_type(self) -> Option<EventType> {
        match self {
            Status::Success => Some(EventType::Ok),
            Status::Failed => Some(EventType::Fail),
            Status::Indeterminate => Some(EventType::Info),
            _ => None,
        }
    }
}

/// Length of the longest text that may be a known word.
const MAX_WORD_BYTES: usize = 28;

/// Returns `text` in lower case and without separators, if it fits in `buffer`.
fn normalised<'b>(text: &str, buffer: &'b mut [u8; MAX_WORD_BYTES]) -> Option<&'b str> {
    let mut length = 0;
    for byte in text.bytes().filter(|byte| !matches!(byte, b' ' | b'_' | b'-')) {
        *buffer.get_mut(length)? = byte.to_ascii_lowercase();
        length += 1;
    }
    str::from_utf8(&buffer[..length]).ok()
}

/// Parses a flag that is written as text.
pub(crate) fn parse_flag(text: &str) -> Option<bool> {
    match normalised(text, &mut [0; MAX_WORD_BYTES]).filter(|_| !text.starts_with('-'))? {
        "true" | "t" | "yes" | "y" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "0" | "" => Some(false),
        _ => None,
    }
}

/// Parses a word that marks an invocation, or a completion without its outcome. The latter is `ok`
/// unless another field says otherwise.
pub(crate) fn parse_phase(text: &str) -> Option<EventType> {
    match normalised(text, &mut [0; MAX_WORD_BYTES])? {
        "invoke" | "call" | "start" | "begin" | "request" => Some(EventType::Invoke),
        "return" | "end" | "finish" | "response" | "done" | "complete" | "completed" => {
            Some(EventType::Ok)
        }
        _ => None,
    }
}

/// Returns whether the message `error` speaks of a timeout.
pub(crate) fn mentions_timeout(error: &Value) -> bool {
    let message = error.name().to_lowercase();
    ["timeout", "timed", "deadline"].iter().any(|word| message.contains(word))
}
