//! Counterexamples as self-contained data, which can be shown without the history.
//!
//! A lock's counterexample omits the indeterminate releases that earlier acquires used up. If the
//! explanation says what a store *could* have returned, other results may be valid too. Once one
//! key has a violation, keys that need a long search are left undecided.

use std::fmt::Write;

use serde::{Deserialize, Serialize};

use crate::common::text::abbreviate_message;
use crate::explain::Explanation;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::built_in::Model;
use crate::model::objects::kv::results::meaning_of;

/// A linearizability violation: its explanation, and the operations that show it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counterexample {
    /// The checker's explanation of the violation.
    pub explanation: Explanation,
    /// The operations of the minimal counterexample, in invocation order.
    pub minimal: Vec<OperationLine>,
    /// Operations in the proof that are not in the minimal counterexample, such as a failed or a
    /// later write.
    pub beside: Vec<OperationLine>,
}

impl Counterexample {
    /// Builds the counterexample for an explanation of `history`.
    pub fn of(history: &History, explanation: &Explanation) -> Self {
        let line = |id: &OpId| OperationLine::of(history, *id);
        let minimal = explanation.minimal.iter().map(line).collect();
        let proof = explanation.proof.iter().map(|evidence| evidence.operation);
        let beside = proof.filter(|id| !explanation.minimal.contains(id));
        let beside = beside.map(|id| OperationLine::of(history, id)).collect();
        Counterexample { explanation: explanation.clone(), minimal, beside }
    }

    /// Returns all operations to display, in invocation order.
    pub fn shown(&self) -> Vec<&OperationLine> {
        let mut lines: Vec<&OperationLine> = self.minimal.iter().chain(&self.beside).collect();
        crate::common::sort::by_key(&mut lines, |line| line.call);
        lines
    }

    /// Returns `true` if `line` is the operation that cannot be linearized.
    pub fn is_stuck(&self, line: &OperationLine) -> bool {
        line.id == self.explanation.operation
    }
}

/// An operation in displayable form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationLine {
    /// The operation's ID in the history.
    pub id: OpId,
    /// The client process.
    pub process: u64,
    /// The client's name, if the history has client names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The key, if the history has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The function name, such as `read`.
    pub f: String,
    /// The function with its argument and result, such as `write 5`, `read -> 3` or `cas 1 -> 2`. A very
    /// long one is shortened.
    pub label: String,
    /// The node that responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Whether the operation is ok, failed or indeterminate.
    pub outcome: Outcome,
    /// The reason why the operation failed or is indeterminate, if it was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Invocation time in nanoseconds from the start of the run, if it was recorded.
    pub from_ns: Option<u64>,
    /// The completion time, or `None` if it is unknown.
    pub to_ns: Option<u64>,
    /// Position of the invocation among all events of the history. This orders operations whose
    /// times are missing or equal.
    pub call: u32,
    /// Position of the completion among all events of the history, or `None` if the operation is
    /// indeterminate.
    pub ret: Option<u32>,
    /// Line number of the invocation in the history file, or 0 if there is no file.
    pub line: u32,
    /// Line number of the completion in the history file, or 0 if there is none. Messages identify
    /// the operation by this line.
    #[serde(default)]
    pub end_line: u32,
}

impl OperationLine {
    /// Builds the displayable form of operation `id`.
    pub fn of(history: &History, id: OpId) -> Self {
        let operation = history.operation(id);
        let outcome = operation.outcome();
        let known = outcome != Outcome::Info;
        let is_map = matches!(history.values().atom(operation.input_id()), Some(Value::Map(_)));
        let has_checked_result = meaning_of(history, operation).is_some();
        let own_label = match operation.f() {
            "txn" | "range" if is_map => Model::etcd_label(operation),
            "txn" => Some(transaction_label(history, operation)).filter(|it| !it.is_empty()),
            "delete" if has_checked_result => Some(format!("delete -> {}", operation.output())),
            f if has_checked_result => {
                Some(format!("{f} {} -> {}", operation.input(), operation.output()))
            }
            _ => None,
        };
        let label = own_label.unwrap_or_else(|| {
            label(operation.f(), &operation.input(), &operation.output(), outcome)
        });
        OperationLine {
            id,
            process: operation.process(),
            client: operation.client_name().map(str::to_owned),
            key: operation.key().as_ref().map(crate::history::key_name),
            f: operation.f().to_owned(),
            label: abbreviate_message(label),
            node: operation.answered_by().map(str::to_owned),
            outcome,
            error: operation.error().map(|error| abbreviate_message(error.name())),
            from_ns: operation.call_time(),
            to_ns: operation.return_time().filter(|_| known),
            call: operation.call(),
            ret: known.then_some(operation.ret()),
            line: operation.call_place().line,
            end_line: operation.return_place().map_or(0, |place| place.line),
        }
    }

    /// Returns the line number that messages use for this operation: that of its completion, or
    /// else of its invocation.
    pub fn display_line(&self) -> u32 {
        if self.end_line > 0 { self.end_line } else { self.line }
    }
}

/// Formats the steps of a transaction, as in `r x = 3, w y 5`. The HTML report labels every
/// operation, so this avoids building a [`Value`] for each list.
fn transaction_label(history: &History, operation: Operation<'_>) -> String {
    let (values, succeeded) = (history.values(), operation.outcome() == Outcome::Ok);
    let steps = if succeeded { operation.output_id() } else { operation.input_id() };
    let steps = values.items(steps).unwrap_or_default();
    let mut label = String::with_capacity(16 * steps.len());
    for step in steps {
        let Some(&[f, key, value]) = values.items(*step) else {
            label += if label.is_empty() { "" } else { ", " };
            push_value(&mut label, history, *step);
            continue;
        };
        let Some(f) = values.text(f) else { continue };
        label.extend([if label.is_empty() { "" } else { ", " }, f, " "]);
        match values.items(key) {
            Some(_) => push_value(&mut label, history, key),
            None => label += &crate::history::key_name(&values.get(key)),
        }
        let is_result = f == "r" && succeeded;
        if is_result || value != ValueId::NIL {
            label += if is_result { " = " } else { " " };
            push_value(&mut label, history, value);
        }
    }
    label
}

/// Appends `value` to `text`, in the `Display` format of [`Value`].
fn push_value(text: &mut String, history: &History, value: ValueId) {
    if let Some(items) = history.values().items(value) {
        text.push('[');
        for (position, item) in items.iter().enumerate() {
            if position > 0 {
                text.push(' ');
            }
            push_value(text, history, *item);
        }
        return text.push(']');
    }
    // Writing to a string cannot fail.
    let _ = match history.values().get(value) {
        Value::Int(int) => write!(text, "{int}"),
        other => write!(text, "{other}"),
    };
}

/// Returns a short label with an operation's function, argument and result.
fn label(f: &str, input: &Value, output: &Value, outcome: Outcome) -> String {
    let succeeded = outcome == Outcome::Ok;
    match (f, input.as_list()) {
        ("cas", Some([expected, new])) if succeeded && *output == Value::Bool(false) => {
            format!("cas {expected} -> {new}: false")
        }
        ("cas", Some([expected, new])) => format!("cas {expected} -> {new}"),
        ("read" | "get" | "alive", _) if succeeded => format!("{f} -> {output}"),
        ("delete" | "list", _) if succeeded && input.is_nil() && !output.is_nil() => {
            format!("{f} -> {output}")
        }
        ("dequeue" | "pop" | "poll", _) if succeeded && input.is_nil() && output.is_nil() => {
            format!("{f} -> nil")
        }
        _ if succeeded && !output.is_nil() && output != input => format!("{f} {input} -> {output}"),
        _ if input.is_nil() => f.to_owned(),
        _ => format!("{f} {input}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::operation::{History, OpId, Outcome};
    use crate::history::read::read_bytes;

    #[test]
    fn labels_show_arguments_and_results() {
        let of = |f, input: Value, output: Value, outcome| label(f, &input, &output, outcome);
        let cas = Value::list([Value::Int(1), Value::Int(2)]);
        assert_eq!(of("write", 5.into(), 5.into(), Outcome::Ok), "write 5");
        assert_eq!(of("read", Value::Nil, 3.into(), Outcome::Ok), "read -> 3");
        assert_eq!(of("read", Value::Nil, Value::Nil, Outcome::Ok), "read -> nil");
        assert_eq!(of("read", Value::Nil, Value::Nil, Outcome::Fail), "read");
        assert_eq!(of("cas", cas.clone(), Value::Bool(false), Outcome::Ok), "cas 1 -> 2: false");
        assert_eq!(of("delete", Value::Nil, Value::Bool(false), Outcome::Ok), "delete -> false");
        assert_eq!(of("cas", cas.clone(), cas, Outcome::Info), "cas 1 -> 2");
        assert_eq!(of("append", 4.into(), Value::Nil, Outcome::Info), "append 4");
        assert_eq!(of("acquire", Value::Nil, Value::Nil, Outcome::Ok), "acquire");
    }

    #[test]
    fn labels_of_transactions_list_their_steps() {
        let log = "0 :invoke :txn [[:r :x nil] [:w 7 5] [:r :y nil] [:r :z nil]]\n\
                   1 :invoke :txn [[:r :x nil] [:append :y \"a\"]]\n\
                   0 :ok :txn [[:r :x 3] [:w 7 5] [:r :y [1 \"a\"]] [:r :z nil]]\n";
        let recording = read_bytes(log.as_bytes(), "history", None).unwrap();
        let history = History::from_events(&recording.events).unwrap();
        let labels = [0, 1].map(|id| OperationLine::of(&history, OpId(id)).label);
        assert_eq!(labels, ["r x = 3, w 7 5, r y = [1 \"a\"], r z = nil", "r x, append y \"a\""]);
    }
}
