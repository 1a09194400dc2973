//! The dynamically typed values in histories: arguments, results, keys and errors.
//!
//! One type covers JSON, EDN and the binary format. Equality is structural, so the same history
//! yields equal values in every format.

pub(crate) mod intern;
pub(crate) mod number;
pub(crate) mod value_serde;

use std::fmt;
use std::sync::Arc;

/// A value in a history: an operation's argument or result, a key or an error.
///
/// `Nil` is the absence of a value (`null`, `nil`). The model defines what that means, such as a
/// missing key or an unknown read result.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub enum Value {
    /// No value: JSON `null`, EDN `nil`.
    #[default]
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer; numbers that do not fit are kept as [`Value::Number`].
    Int(i64),
    /// A number that is not an `i64` (a fraction, a huge integer), as text. A history holds one
    /// canonical spelling of each number, so that `1.50` equals `1.5` and `5.0` is `Int(5)`.
    Number(Arc<str>),
    /// Text. EDN keywords and symbols are text without the leading colon.
    Text(Arc<str>),
    /// A JSON array, or an EDN vector, list or set. The items of a set are sorted.
    List(Arc<[Value]>),
    /// A JSON object or EDN map. Its pairs are sorted by key, so that equal maps compare equal.
    /// Build it with [`Value::map`].
    Map(Arc<[(Value, Value)]>),
}

impl Value {
    /// Creates a text value.
    pub fn text(text: impl AsRef<str>) -> Self {
        Value::Text(Arc::from(text.as_ref()))
    }

    /// Creates a list value.
    pub fn list(items: impl IntoIterator<Item = Value>) -> Self {
        Value::List(items.into_iter().collect())
    }

    /// Creates a map from `pairs`, which may be in any order.
    pub fn map(pairs: impl IntoIterator<Item = (Value, Value)>) -> Self {
        Value::sorted_map(pairs.into_iter().collect())
    }

    /// The part of [`Value::map`] that is compiled once instead of once per type of iterator.
    fn sorted_map(mut pairs: Vec<(Value, Value)>) -> Self {
        pairs.sort_by(|(left, _), (right, _)| left.cmp(right));
        Value::Map(pairs.into())
    }

    /// Formats the value for use as a name, such as a key. Unlike `Display`, it does not quote
    /// text.
    pub fn name(&self) -> String {
        self.as_text().map_or_else(|| self.to_string(), str::to_owned)
    }

    /// Returns the heap memory that the value owns, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        match self {
            Value::Nil | Value::Bool(_) | Value::Int(_) => 0,
            Value::Number(text) | Value::Text(text) => text.len(),
            Value::List(items) => {
                size_of_val(&**items) + items.iter().map(Value::heap_bytes).sum::<usize>()
            }
            Value::Map(pairs) => {
                let owned = pairs.iter().map(|(key, value)| key.heap_bytes() + value.heap_bytes());
                size_of_val(&**pairs) + owned.sum::<usize>()
            }
        }
    }

    /// Returns whether this is [`Value::Nil`].
    pub fn is_nil(&self) -> bool {
        matches!(self, Value::Nil)
    }

    /// Returns the integer if this is a [`Value::Int`].
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Value::Int(int) => Some(*int),
            _ => None,
        }
    }

    /// Returns the text if this is a [`Value::Text`].
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the nesting depth of lists and maps.
    pub(super) fn depth(&self) -> usize {
        let nested_depth = |values: &mut dyn Iterator<Item = &Value>| {
            1 + values.map(Value::depth).max().unwrap_or(0)
        };
        match self {
            Value::List(items) => nested_depth(&mut items.iter()),
            Value::Map(pairs) => {
                nested_depth(&mut pairs.iter().flat_map(|(key, value)| [key, value]))
            }
            _ => 0,
        }
    }

    /// Returns the items if this is a [`Value::List`].
    pub fn as_list(&self) -> Option<&[Value]> {
        match self {
            Value::List(items) => Some(items),
            _ => None,
        }
    }
}

impl From<i64> for Value {
    fn from(int: i64) -> Self {
        Value::Int(int)
    }
}

/// Converts `None` to [`Value::Nil`].
impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Nil, Into::into)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::text(text)
    }
}

/// Formats the value compactly for messages and timelines: `nil`, `3`, `"x"`, `[0 3]`, `{a 1}`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("nil"),
            Value::Bool(flag) => write!(f, "{flag}"),
            Value::Int(int) => write!(f, "{int}"),
            Value::Number(spelling) => f.write_str(spelling),
            Value::Text(text) => write!(f, "{text:?}"),
            Value::List(items) => {
                f.write_str("[")?;
                for (position, item) in items.iter().enumerate() {
                    let gap = if position == 0 { "" } else { " " };
                    write!(f, "{gap}{item}")?;
                }
                f.write_str("]")
            }
            Value::Map(pairs) => {
                f.write_str("{")?;
                for (position, (key, value)) in pairs.iter().enumerate() {
                    let gap = if position == 0 { "" } else { ", " };
                    write!(f, "{gap}{key} {value}")?;
                }
                f.write_str("}")
            }
        }
    }
}
