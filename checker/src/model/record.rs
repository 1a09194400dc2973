//! Self-contained records of operations, so that an explanation can be displayed without the
//! history.

use serde::{Deserialize, Serialize};

use crate::common::text::{SHOWN_MAX, abbreviate};
use crate::history::operation::{OpId, Operation, Outcome, Place};
use crate::history::value::Value;

/// The number of characters of a value that a record keeps. Messages compare long collections.
const MAX_RECORDED_CHARS: usize = 100_000;

/// An operation in displayable form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationRecord {
    /// ID of the operation.
    pub id: OpId,
    /// The client process.
    pub process: u64,
    /// The client's name, if the history has client names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The function name, such as `read`.
    pub f: String,
    /// The key, if the history has several objects.
    pub key: Option<String>,
    /// The operation's argument, as text.
    pub input: String,
    /// The operation's result as text, or `nil` if it is not known.
    pub output: String,
    /// What the result of an update was checked as, such as `the old value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_meaning: Option<String>,
    /// Whether the operation is ok, failed or indeterminate.
    pub outcome: Outcome,
    /// Location of the invocation in the history.
    pub call: Place,
    /// Location of the completion in the history, if there is one.
    pub ret: Option<Place>,
    /// Invocation time, in nanoseconds from the start of the run.
    pub call_time: Option<u64>,
    /// Completion time, in nanoseconds from the start of the run.
    pub return_time: Option<u64>,
    /// The node that received the request.
    pub node: Option<String>,
}

impl OperationRecord {
    pub(crate) fn new(operation: Operation<'_>) -> Self {
        OperationRecord {
            id: operation.id(),
            process: operation.process(),
            client: operation.client_name().map(str::to_owned),
            f: operation.f().to_owned(),
            key: operation.key().as_ref().map(crate::history::key_name),
            input: recorded(&operation.input()),
            output: recorded(&operation.output()),
            result_meaning: None,
            outcome: operation.outcome(),
            call: operation.call_place(),
            ret: operation.return_place(),
            call_time: operation.call_time(),
            return_time: operation.return_time(),
            node: operation.node().map(str::to_owned),
        }
    }

    /// Returns the client's name, or a label such as `process 3` if it has none.
    pub(crate) fn client_label(&self) -> String {
        self.client
            .as_ref()
            .map_or_else(|| format!("process {}", self.process), crate::common::text::one_line)
    }
}

fn recorded(value: &Value) -> String {
    abbreviate(&value.to_string(), MAX_RECORDED_CHARS).into_owned()
}

/// Abbreviates a long value by omitting its middle.
pub(crate) fn abbreviate_value(text: &str) -> String {
    abbreviate(text, SHOWN_MAX).into_owned()
}
