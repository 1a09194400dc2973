//! Stored values: the subset of JSON that every encoding represents exactly.
//!
//! Numbers are 64-bit integers only. Floating-point numbers would have to survive every conversion
//! between text and binary bit for bit. Tests compare written and read values for equality, so a
//! rounding error would look like a bug in the store.

use std::fmt;
use std::sync::Arc;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A stored value, which clients see as plain JSON. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Value {
    /// The value of a key that was never written or was deleted.
    #[default]
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// Text.
    Text(Arc<str>),
    /// A sequence of values.
    List(Arc<Vec<Value>>),
}

impl Value {
    /// Creates a text value.
    pub fn text(text: &str) -> Self {
        Value::Text(Arc::from(text))
    }

    /// Creates a list value.
    pub fn list(items: impl IntoIterator<Item = Value>) -> Self {
        Value::List(Arc::new(items.into_iter().collect()))
    }

    /// Returns the type name for error messages, such as `text` or `an integer`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Int(_) => "an integer",
            Value::Text(_) => "text",
            Value::List(_) => "a list",
        }
    }

    /// Returns the nesting depth of lists, which is 0 for a scalar.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Value::List(items) => 1 + items.iter().map(Value::depth).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Returns the approximate size in bytes: 8 plus the size of the text or the elements.
    pub fn size(&self) -> usize {
        const OVERHEAD: usize = 8;
        match self {
            Value::Null | Value::Bool(_) | Value::Int(_) => OVERHEAD,
            Value::Text(text) => OVERHEAD + text.len(),
            Value::List(items) => OVERHEAD + items.iter().map(Value::size).sum::<usize>(),
        }
    }
}

impl From<i64> for Value {
    fn from(int: i64) -> Self {
        Value::Int(int)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::text(text)
    }
}

impl fmt::Display for Value {
    /// Formats the value as JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_string(self).map_err(|_| fmt::Error)?;
        f.write_str(&json)
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(boolean) => serializer.serialize_bool(*boolean),
            Value::Int(int) => serializer.serialize_i64(*int),
            Value::Text(text) => serializer.serialize_str(text),
            Value::List(items) => items.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("null, a boolean, a 64-bit integer, text, or a list of these")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, boolean: bool) -> Result<Value, E> {
        Ok(Value::Bool(boolean))
    }

    fn visit_i64<E: Error>(self, int: i64) -> Result<Value, E> {
        Ok(Value::Int(int))
    }

    fn visit_u64<E: Error>(self, int: u64) -> Result<Value, E> {
        i64::try_from(int)
            .map(Value::Int)
            .map_err(|_| E::custom(format!("the integer {int} does not fit into 64 bits")))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Ok(Value::text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Value::list(list))
    }
}

/// Maximum size in bytes that a value can reach through appends; see [`Value::size`].
pub const APPENDED_MAX: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_survives_a_round_trip() {
        for json in ["null", "true", "-9223372036854775808", "\"a\\nb\"", "[1,[\"x\",null],[]]"] {
            let value: Value = serde_json::from_str(json).expect(json);
            assert_eq!(value.to_string(), json);
        }
    }

    #[test]
    fn floats_oversized_integers_and_objects_are_rejected() {
        for json in ["1.5", "1e3", "9223372036854775808", "18446744073709551616", "{\"a\":1}"] {
            let result = serde_json::from_str::<Value>(json);
            assert!(result.is_err(), "{json} was parsed as {result:?}");
        }
    }
}
