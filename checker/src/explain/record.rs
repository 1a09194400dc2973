//! Operations as explanations show them: everything a reader needs, without the history.

use serde::{Deserialize, Serialize};

use crate::history::{OpId, Operation, Outcome, Place};
use crate::text::SHOWN_MAX;

/// An operation, told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationRecord {
    /// The operation.
    pub id: OpId,
    /// The client process.
    pub process: u64,
    /// Its name, where the recording has names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The function.
    pub f: String,
    /// The object, where the history has several.
    pub key: Option<String>,
    /// The argument.
    pub input: String,
    /// The result; `nil` if it is not known.
    pub output: String,
    /// Whether it happened.
    pub outcome: Outcome,
    /// Where the invocation stands.
    pub call: Place,
    /// Where the completion stands.
    pub ret: Option<Place>,
    /// When it was invoked, in nanoseconds from the start of the run.
    pub call_time: Option<u64>,
    /// When it completed, in nanoseconds from the start of the run.
    pub return_time: Option<u64>,
    /// The node that was asked.
    pub node: Option<String>,
}

impl OperationRecord {
    pub(super) fn new(operation: Operation<'_>) -> Self {
        OperationRecord {
            id: operation.id(),
            process: operation.process(),
            client: operation.client_name().map(str::to_owned),
            f: operation.f().to_owned(),
            key: operation.key().as_ref().map(crate::explain::key_name),
            input: operation.input().to_string(),
            output: operation.output().to_string(),
            outcome: operation.outcome(),
            call: operation.call_place(),
            ret: operation.return_place(),
            call_time: operation.call_time(),
            return_time: operation.return_time(),
            node: operation.node().map(str::to_owned),
        }
    }

    /// Who did it: `process 3`, or the name of a client.
    pub(super) fn who(&self) -> String {
        self.client
            .as_ref()
            .map_or_else(|| format!("process {}", self.process), crate::text::one_line)
    }
}

/// A long value with its middle left out.
pub(super) fn shortened(text: &str) -> String {
    let length = text.chars().count();
    if length <= SHOWN_MAX {
        return text.to_owned();
    }
    let end = SHOWN_MAX / 2;
    let head: String = text.chars().take(end).collect();
    let tail: String = text.chars().skip(length - end).collect();
    format!("{head}…{tail} ({length} characters)")
}
