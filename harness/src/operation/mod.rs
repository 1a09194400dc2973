//! Client operations, represented as data.
//!
//! An operation has the same three parts in the workload, the client and the history: a function, a
//! key and a value. Adding a kind of operation therefore needs no new type. The text form, used in
//! scenarios, is the function followed by the key and the arguments:
//!
//! ```text
//! read x0      write x0 5      cas x0 5 6      append x1 7      increment x3 -1      delete x0
//! txn r x0, append x1 7, w x2 5              transfer a0 a1 3        read        enqueue 5        dequeue
//! send x0 5    assign x0 x1    poll          commit      fetch x0
//! grant x0 2000    renew x0 2000    revoke x0    alive x0    put x0 5    watch 17
//! ```
//!
//! A transaction is one operation whose value is a list of steps, as in Jepsen's histories:
//! `[["r", "x0", null], ["append", "x1", 7]]`. Its result is the same list with what the reads saw.

pub(crate) mod entry;
pub(crate) mod error_code;
pub(crate) mod functions;
pub(crate) mod statistics;
pub(crate) mod transaction;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use rashomon_checker::history::Value;
use rashomon_nemesis::Node;

use self::functions::{ACCOUNT_FIELDS, field, is_read, transfer};
use self::transaction::{Step, TRANSACTION, steps};

/// One operation that a client is to perform.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The function's name in the history: `read`, `write`, `cas`, …
    pub f: Arc<str>,
    /// The key, if the operation is on a single key.
    pub key: Option<Value>,
    /// The argument; nil for a read, `[expected new]` for a compare-and-set.
    pub value: Value,
}

impl Operation {
    /// Creates an operation on `key`.
    pub fn new(f: &str, key: Value, value: impl Into<Value>) -> Self {
        Operation { f: f.into(), key: Some(key), value: value.into() }
    }

    /// Returns whether the operation is read-only. An indeterminate read constrains nothing, so it
    /// can be recorded as failed.
    pub fn is_read(&self) -> bool {
        is_read(&self.f, || self.value.clone())
    }

    /// Returns the key as text, or an empty string if there is no key.
    pub fn key_name(&self) -> String {
        self.key.as_ref().map_or_else(String::new, Value::name)
    }

    /// Returns the expected and the new value of a compare-and-set.
    pub fn expected_and_new(&self) -> Option<(&Value, &Value)> {
        match self.value.as_list() {
            Some([expected, new]) if &*self.f == "cas" => Some((expected, new)),
            _ => None,
        }
    }
}

#[doc(hidden)]
impl Operation {
    /// Creates a read of `key` with the function `f`.
    pub fn read(f: &str, key: Value) -> Self {
        Operation::new(f, key, Value::Nil)
    }

    /// Creates an operation that has no key, or whose keys are part of `value`.
    pub fn keyless(f: &str, value: Value) -> Self {
        Operation { f: f.into(), key: None, value }
    }

    /// Creates a transaction that performs `steps` atomically.
    pub fn transaction(steps: impl IntoIterator<Item = Step>) -> Self {
        Operation::keyless(TRANSACTION, Value::list(steps.into_iter().map(Value::from)))
    }

    /// Returns the steps of a transaction, or nothing for other operations.
    pub fn steps(&self) -> Vec<Step> {
        if &*self.f == TRANSACTION { steps(&self.value).collect() } else { Vec::new() }
    }

    /// Returns whether `result` repeats the steps of this transaction, with only the values of
    /// reads filled in.
    pub fn is_repeated_by(&self, result: &Value) -> bool {
        let (requested, returned) = (self.steps(), result.as_list().unwrap_or_default());
        let is_same_step = |(requested, returned): (&Step, &Value)| {
            Step::of(returned).is_some_and(|returned| {
                (&requested.f, &requested.key) == (&returned.f, &returned.key)
                    && (requested.is_read() || requested.value == returned.value)
            })
        };
        returned.len() == requested.len() && requested.iter().zip(returned).all(is_same_step)
    }

    /// Returns the keys that the operation names.
    pub fn keys(&self) -> Vec<Value> {
        match (&self.key, &self.value) {
            (Some(key), _) => vec![key.clone()],
            (None, Value::Map(pairs)) => {
                let accounts =
                    pairs.iter().filter(|(role, _)| ACCOUNT_FIELDS.contains(&&*role.name()));
                accounts.map(|(_, account)| account.clone()).collect()
            }
            (None, _) => self.steps().into_iter().map(|step| step.key).collect(),
        }
    }
}

/// The outcome of an operation, as known to its client.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The operation succeeded. Holds the result of a read, or the argument of any other operation.
    Ok(Value),
    /// A compare-and-set found another value than it expected. It is checked like a read.
    Mismatch {
        /// That value, if the client knows it.
        found: Option<Value>,
    },
    /// The operation definitely did not take effect.
    Fail(String),
    /// The operation is indeterminate: it may have taken effect, or may still do so.
    Info(String),
}

/// An operation's outcome and the node that handled it.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// The outcome as known to the client.
    pub outcome: Outcome,
    /// The last node that the request was sent to.
    pub node: Node,
}

/// An error parsing an operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid operation {0:?}; write `read KEY`, `write KEY INT`, `cas KEY INT INT`, `get KEY`, \
     `append KEY INT`, `add KEY INT`, `increment KEY INT`, `delete KEY`, `transfer KEY KEY INT`, \
     `enqueue INT`, `dequeue`, `drain`, or `txn` followed by a comma-separated list of \
     `r KEY`, `w KEY INT` and `append KEY INT`"
)]
pub struct OperationError(String);

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if &*self.f == TRANSACTION {
            let steps: Vec<String> = self.steps().iter().map(Step::to_string).collect();
            return write!(f, "{TRANSACTION} {}", steps.join(", "));
        }
        let name = if &*self.f == "write" && self.value.is_nil() { "delete" } else { &*self.f };
        f.write_str(name)?;
        self.key.iter().try_for_each(|key| write!(f, " {}", key.name()))?;
        match &self.value {
            Value::Nil => Ok(()),
            Value::List(items) => items.iter().try_for_each(|item| write!(f, " {}", item.name())),
            Value::Map(_) => {
                let part =
                    |part: &str| field(&self.value, part).map_or_else(String::new, Value::name);
                write!(f, " {} {} {}", part("from"), part("to"), part("amount"))
            }
            value => write!(f, " {value}"),
        }
    }
}

impl FromStr for Operation {
    type Err = OperationError;

    fn from_str(text: &str) -> Result<Self, OperationError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let operation = match words.as_slice() {
            [TRANSACTION, steps @ ..] => {
                let steps = steps.join(" ");
                steps
                    .split(',')
                    .map(parse_step)
                    .collect::<Option<Vec<_>>>()
                    .map(Operation::transaction)
            }
            words => parse_single_operation(words),
        };
        operation.ok_or_else(|| OperationError(text.trim().to_owned()))
    }
}

fn parse_int(text: &str) -> Option<Value> {
    text.parse().ok().map(Value::Int)
}

fn parse_step(text: &str) -> Option<Step> {
    match *text.split_whitespace().collect::<Vec<&str>>() {
        ["r", key] => Some(Step::read(key.into())),
        ["w", key, value] => Some(Step::write(key.into(), parse_int(value)?)),
        ["append", key, value] => Some(Step::append(key.into(), parse_int(value)?)),
        _ => None,
    }
}

fn parse_single_operation(words: &[&str]) -> Option<Operation> {
    let (f, key, value) = match *words {
        // Older scenarios use `elements` to read a set and `count` to read a counter.
        ["read" | "elements" | "count", key] => ("read", key, Value::Nil),
        [f @ ("get" | "fetch" | "alive" | "revoke" | "put"), key] => (f, key, Value::Nil),
        ["delete", key] => ("write", key, Value::Nil),
        [
            f @ ("write" | "append" | "add" | "increment" | "send" | "put" | "grant" | "renew"),
            key,
            value,
        ] => (f, key, parse_int(value)?),
        ["cas", key, expected, new] => {
            ("cas", key, Value::list([parse_int(expected)?, parse_int(new)?]))
        }
        [f @ ("read" | "generate" | "poll" | "commit" | "dequeue" | "drain" | "watch")] => {
            return Some(Operation::keyless(f, Value::Nil));
        }
        [f @ ("echo" | "add" | "increment" | "enqueue" | "watch"), value] => {
            return Some(Operation::keyless(f, parse_int(value)?));
        }
        ["assign", first, ref others @ ..] => {
            let keys = [first].into_iter().chain(others.iter().copied()).map(Value::text);
            return Some(Operation::keyless("assign", Value::list(keys)));
        }
        ["transfer", from, to, amount] => return Some(transfer(from, to, parse_int(amount)?)),
        _ => return None,
    };
    Some(Operation::new(f, Value::text(key), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_round_trips() {
        for text in [
            "read x0",
            "write x0 5",
            "cas x0 5 6",
            "get x1",
            "append x1 7",
            "add x2 8",
            "increment x3 -1",
            "delete x0",
            "txn r x0, append x1 7, w x2 5",
            "txn r x0",
            "transfer a0 a1 3",
            "read",
            "generate",
            "echo 5",
            "add 5",
            "increment -5",
            "send x0 5",
            "assign x0 x1",
            "poll",
            "commit",
            "enqueue 5",
            "dequeue",
            "drain",
        ] {
            let operation: Operation = text.parse().expect(text);
            assert_eq!(operation.to_string(), text);
        }
        let read: Operation = "elements x2".parse().expect("an older name");
        assert_eq!(read, "read x2".parse().expect("the current name"));
    }

    #[test]
    fn invalid_operations_are_rejected() {
        for text in [
            "",
            "txn",
            "txn r x0, w x0",
            "transfer a0 3",
            "read x0 5",
            "write x0",
            "write x0 five",
            "cas x0 1",
            "drop x0",
        ] {
            let error = text.parse::<Operation>().unwrap_err().to_string();
            assert!(error.contains("write KEY INT"), "{error}");
        }
    }

    #[test]
    fn reports_keys_and_read_only_status() {
        for (text, keys, is_read) in [
            ("read x0", &["x0"] as &[&str], true),
            ("write x0 5", &["x0"], false),
            ("txn r x0, r x1", &["x0", "x1"], true),
            ("txn r x0, append x1 7", &["x0", "x1"], false),
            ("transfer a0 a1 3", &["a0", "a1"], false),
            ("read", &[], true),
        ] {
            let operation: Operation = text.parse().expect(text);
            let named: Vec<String> = operation.keys().iter().map(Value::name).collect();
            assert_eq!(
                (named.as_slice(), operation.is_read()),
                (&keys.iter().map(ToString::to_string).collect::<Vec<_>>()[..], is_read),
                "{text}"
            );
        }
    }
}
