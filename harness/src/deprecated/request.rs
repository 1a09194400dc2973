//! Typed requests, and their conversion to and from [`Operation`].
#![deprecated(note = "use `rashomon_harness::operation::Operation`")]

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use rashomon_checker::history::Value;

use crate::operation::Operation;
use crate::workload::script::Script;

#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    pub key: String,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    Read,
    Write(i64),
    Cas { expected: i64, new: i64 },
    Delete,
    Get,
    Append(i64),
    Elements,
    Add(i64),
    Count,
    Increment(i64),
}

impl Action {
    /// Returns the operation's function name (`f`) as recorded in a history.
    pub fn f(&self) -> &'static str {
        match self {
            Action::Read | Action::Elements | Action::Count => "read",
            Action::Write(_) | Action::Delete => "write",
            Action::Cas { .. } => "cas",
            Action::Get => "get",
            Action::Append(_) => "append",
            Action::Add(_) => "add",
            Action::Increment(_) => "increment",
        }
    }

    /// Returns the operation's argument as recorded in a history.
    pub fn argument(&self) -> Value {
        match *self {
            Action::Write(n) | Action::Append(n) | Action::Add(n) | Action::Increment(n) => {
                n.into()
            }
            Action::Cas { expected, new } => Value::list([expected.into(), new.into()]),
            _ => Value::Nil,
        }
    }

    /// Returns the action that reads the same kind of object.
    pub fn reader(&self) -> Action {
        match self {
            Action::Read | Action::Write(_) | Action::Cas { .. } | Action::Delete => Action::Read,
            Action::Get | Action::Append(_) => Action::Get,
            Action::Elements | Action::Add(_) => Action::Elements,
            Action::Count | Action::Increment(_) => Action::Count,
        }
    }

    pub fn is_read(&self) -> bool {
        *self == self.reader()
    }

    /// Converts the result of a read: a missing set is empty, and a missing counter is zero.
    pub fn saw(&self, value: Value) -> Value {
        match (self, value) {
            (Action::Elements, Value::Nil) => Value::list([]),
            (Action::Count, Value::Nil) => Value::Int(0),
            (_, value) => value,
        }
    }
}

impl Request {
    /// Converts `operation` to a typed request, if it has such a form. Registers, sets and counters
    /// all use the function name `read`, so the parameter `read` gives the action to use for it.
    pub(super) fn of(operation: &Operation, read: &Action) -> Option<Self> {
        let action = match (&*operation.f, &operation.value) {
            ("read", _) => read.clone(),
            ("get", _) => Action::Get,
            ("write", Value::Nil) => Action::Delete,
            ("write", value) => Action::Write(value.as_int()?),
            ("append", value) => Action::Append(value.as_int()?),
            ("add", value) => Action::Add(value.as_int()?),
            ("increment", value) => Action::Increment(value.as_int()?),
            _ => {
                let (expected, new) = operation.expected_and_new()?;
                Action::Cas { expected: expected.as_int()?, new: new.as_int()? }
            }
        };
        Some(Request { key: operation.key.as_ref()?.name(), action })
    }
}

impl From<&Request> for Operation {
    fn from(Request { key, action }: &Request) -> Self {
        Operation::new(action.f(), key.as_str().into(), action.argument())
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            Action::Elements => write!(f, "elements {}", self.key),
            Action::Count => write!(f, "count {}", self.key),
            _ => Operation::from(self).fmt(f),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an operation on one key, such as `read x0` or `cas x0 1 2`")]
pub struct RequestError(String);

impl FromStr for Request {
    type Err = RequestError;

    fn from_str(text: &str) -> Result<Self, RequestError> {
        let read = match text.split_whitespace().next() {
            Some("elements") => Action::Elements,
            Some("count") => Action::Count,
            _ => Action::Read,
        };
        let request = text.parse().ok().and_then(|operation| Request::of(&operation, &read));
        request.ok_or_else(|| RequestError(text.trim().to_owned()))
    }
}

impl Script {
    /// Returns a read of every key in the script, sorted by key.
    #[deprecated(note = "use `WorkloadName::final_reads`")]
    pub fn reads(&self) -> Vec<Request> {
        let mut readers = BTreeMap::new();
        for planned in self.operations() {
            let Some(request) = Request::of(&planned.operation, &Action::Read) else { continue };
            // Reads of sets and counters look alike, so the key's type is taken from a write.
            let reader = readers.entry(request.key).or_insert(Action::Read);
            if *reader == Action::Read {
                *reader = request.action.reader();
            }
        }
        readers.into_iter().map(|(key, action)| Request { key, action }).collect()
    }
}
