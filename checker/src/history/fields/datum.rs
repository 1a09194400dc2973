//! The value of one field of a record.

use std::borrow::Cow;

use crate::history::value::Value;

/// A field's value, which is borrowed if it is text.
#[derive(Clone, Debug)]
pub(crate) enum Datum<'r> {
    Int(i64),
    Text(&'r str),
    /// Any other value, except nil.
    Other(Value),
}

impl Datum<'_> {
    pub(crate) fn to_value(&self) -> Value {
        match self {
            Datum::Int(int) => Value::Int(*int),
            Datum::Text(text) => Value::text(text),
            Datum::Other(value) => value.clone(),
        }
    }

    /// Formats the value as [`Value::name`] does.
    pub(crate) fn name(&self) -> Cow<'_, str> {
        match self {
            Datum::Int(int) => Cow::Owned(int.to_string()),
            Datum::Text(text) => Cow::Borrowed(text),
            Datum::Other(value) => Cow::Owned(value.name()),
        }
    }
}
