//! Counterexamples as self-contained data, which can be shown without the history.

use serde::{Deserialize, Serialize};

use crate::explain::Explanation;
use crate::history::{History, OpId, Outcome, Value};

/// A linearizability violation: its explanation, and the operations that show it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Counterexample {
    /// What the checker says.
    pub explanation: Explanation,
    /// The operations of the explanation's minimal history, by invocation.
    pub minimal: Vec<OperationLine>,
    /// The operations of its proof that are no part of the minimal history: what has failed, or
    /// came later, proves something without being needed.
    pub beside: Vec<OperationLine>,
}

impl Counterexample {
    /// The counterexample for an explanation of this history.
    pub fn of(history: &History, explanation: &Explanation) -> Self {
        let line = |id: &OpId| OperationLine::of(history, *id);
        let minimal = explanation.minimal.iter().map(line).collect();
        let proof = explanation.proof.iter().map(|evidence| evidence.operation);
        let beside = proof.filter(|id| !explanation.minimal.contains(id));
        let beside = beside.map(|id| OperationLine::of(history, id)).collect();
        Counterexample { explanation: explanation.clone(), minimal, beside }
    }

    /// All operations to show, by invocation.
    pub fn shown(&self) -> Vec<&OperationLine> {
        let mut lines: Vec<&OperationLine> = self.minimal.iter().chain(&self.beside).collect();
        lines.sort_by_key(|line| line.call);
        lines
    }

    /// Whether this is the operation that no order can place.
    pub fn is_stuck(&self, line: &OperationLine) -> bool {
        line.id == self.explanation.operation
    }
}

/// One operation, ready to be shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OperationLine {
    /// Its number in the history.
    pub id: OpId,
    /// The client process.
    pub process: u64,
    /// Its name, where the recording has names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The key it was on, where the history has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The function.
    pub f: String,
    /// What it did and saw: `write 5`, `read -> 3`, `cas 1 -> 2`.
    pub label: String,
    /// The node that answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Whether it happened.
    pub outcome: Outcome,
    /// When it was invoked, in nanoseconds since the run began, where recorded.
    pub from_ns: Option<u64>,
    /// The completion time, or `None` if it is unknown.
    pub to_ns: Option<u64>,
    /// Rank of its invocation among all events: orders where times are missing or equal.
    pub call: u32,
    /// The rank of the completion, or `None` if it is unknown.
    pub ret: Option<u32>,
    /// The line of its invocation in the history file; 0 if it came from none.
    pub line: u32,
    /// The line of its completion, by which sentences name it; 0 if there is none.
    #[serde(default)]
    pub end_line: u32,
}

impl OperationLine {
    /// The operation of this id.
    pub fn of(history: &History, id: OpId) -> Self {
        let operation = history.operation(id);
        let outcome = operation.outcome();
        let known = outcome != Outcome::Info;
        let label = label(operation.f(), &operation.input(), &operation.output(), outcome);
        OperationLine {
            id,
            process: operation.process(),
            client: operation.client_name().map(str::to_owned),
            key: operation.key().as_ref().map(crate::explain::key_name),
            f: operation.f().to_owned(),
            label,
            node: operation.answered_by().map(str::to_owned),
            outcome,
            from_ns: operation.call_time(),
            to_ns: operation.return_time().filter(|_| known),
            call: operation.call(),
            ret: known.then_some(operation.ret()),
            line: operation.call_place().line,
            end_line: operation.return_place().map_or(0, |place| place.line),
        }
    }

    /// The line by which sentences name it: that of its completion, if there is one.
    pub fn told_line(&self) -> u32 {
        if self.end_line > 0 { self.end_line } else { self.line }
    }
}

/// What an operation did and saw, in a few characters.
fn label(f: &str, input: &Value, output: &Value, outcome: Outcome) -> String {
    let answered = outcome == Outcome::Ok;
    if f == "txn" {
        let describe = |step: &Value| {
            let [f, key, value] = step.as_list()? else { return None };
            Some(match (f.as_text()?, crate::explain::key_name(key)) {
                ("r", key) if answered => format!("r {key} = {value}"),
                (f, key) if value.is_nil() => format!("{f} {key}"),
                (f, key) => format!("{f} {key} {value}"),
            })
        };
        let steps = if answered { output } else { input }.as_list().unwrap_or_default();
        return steps.iter().filter_map(describe).collect::<Vec<_>>().join(", ");
    }
    match (f, input.as_list()) {
        ("cas", Some([expected, new])) => format!("cas {expected} -> {new}"),
        ("read" | "get" | "alive", _) if answered => format!("{f} -> {output}"),
        _ if answered && !output.is_nil() && output != input => format!("{f} {input} -> {output}"),
        _ if input.is_nil() => f.to_owned(),
        _ => format!("{f} {input}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_say_what_was_done_and_seen() {
        let of = |f, input: Value, output: Value, outcome| label(f, &input, &output, outcome);
        let cas = Value::list([Value::Int(1), Value::Int(2)]);
        assert_eq!(of("write", 5.into(), 5.into(), Outcome::Ok), "write 5");
        assert_eq!(of("read", Value::Nil, 3.into(), Outcome::Ok), "read -> 3");
        assert_eq!(of("read", Value::Nil, Value::Nil, Outcome::Ok), "read -> nil");
        assert_eq!(of("read", Value::Nil, Value::Nil, Outcome::Fail), "read");
        assert_eq!(of("cas", cas.clone(), cas, Outcome::Info), "cas 1 -> 2");
        assert_eq!(of("append", 4.into(), Value::Nil, Outcome::Info), "append 4");
        assert_eq!(of("acquire", Value::Nil, Value::Nil, Outcome::Ok), "acquire");
        let transaction = |read| {
            let steps = [["r".into(), "x".into(), read], ["w".into(), "y".into(), 5.into()]];
            Value::list(steps.map(Value::list))
        };
        let (asked, answered) = (transaction(Value::Nil), transaction(3.into()));
        assert_eq!(of("txn", asked.clone(), answered, Outcome::Ok), "r x = 3, w y 5");
        assert_eq!(of("txn", asked.clone(), asked, Outcome::Info), "r x, w y 5");
    }
}
