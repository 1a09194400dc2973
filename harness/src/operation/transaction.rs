//! The steps of a transaction.

use std::fmt;
use std::sync::Arc;

use rashomon_checker::history::Value;

/// The function name of transactions.
pub const TRANSACTION: &str = "txn";

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    /// The step's function: `r` (read), `w` (write) or `append`.
    pub f: Arc<str>,
    /// The key that the step reads or writes.
    pub key: Value,
    /// The value written, or the value read (nil until the read has returned).
    pub value: Value,
}

impl Step {
    /// Creates a read of `key`.
    pub fn read(key: Value) -> Self {
        Step { f: "r".into(), key, value: Value::Nil }
    }

    /// Creates a write that replaces the value of `key`.
    pub fn write(key: Value, value: impl Into<Value>) -> Self {
        Step { f: "w".into(), key, value: value.into() }
    }

    /// Creates an append to the list at `key`.
    pub fn append(key: Value, value: impl Into<Value>) -> Self {
        Step { f: "append".into(), key, value: value.into() }
    }

    /// Returns whether the step is a read.
    pub fn is_read(&self) -> bool {
        &*self.f == "r"
    }

    pub(super) fn of(value: &Value) -> Option<Self> {
        let [f, key, value] = value.as_list()? else { return None };
        Some(Step { f: f.as_text()?.into(), key: key.clone(), value: value.clone() })
    }
}

impl From<Step> for Value {
    fn from(step: Step) -> Value {
        Value::list([Value::Text(step.f), step.key, step.value])
    }
}

/// Parses the steps from a transaction's value.
pub fn steps(value: &Value) -> impl Iterator<Item = Step> {
    value.as_list().unwrap_or_default().iter().filter_map(Step::of)
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.f, self.key.name())?;
        if self.value.is_nil() { Ok(()) } else { write!(f, " {}", self.value) }
    }
}
