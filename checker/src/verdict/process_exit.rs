//! How a node's process ended.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::history::value::Value;

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ProcessExit {
    /// The process exited by itself, with this code.
    Status(i32),
    /// This signal ended the process.
    Signal(i32),
}

impl ProcessExit {
    fn name_and_number(self) -> (&'static str, i32) {
        match self {
            ProcessExit::Status(code) => ("status", code),
            ProcessExit::Signal(number) => ("signal", number),
        }
    }

    /// Returns the exit as a history records it, such as `{"signal": 11}`.
    pub(super) fn to_value(self) -> Value {
        let (name, number) = self.name_and_number();
        Value::map([(Value::text(name), Value::Int(number.into()))])
    }

    /// Reads the result of [`Self::to_value`].
    pub(super) fn of_value(value: &Value) -> Option<Self> {
        let Value::Map(fields) = value else { return None };
        let (name, number) = fields.first()?;
        let number = i32::try_from(number.as_int()?).ok()?;
        match name.as_text()? {
            "status" => Some(ProcessExit::Status(number)),
            "signal" => Some(ProcessExit::Signal(number)),
            _ => None,
        }
    }
}

/// Formats the exit as a symptom names it: `status 2` or `signal 11`.
impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, number) = self.name_and_number();
        write!(f, "{name} {number}")
    }
}
