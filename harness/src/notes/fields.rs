//! Reads and writes the fields in the value of an event.

use rashomon_checker::history::Value;

pub(crate) fn int_value(number: u64) -> Value {
    Value::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

pub(crate) fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Map(pairs) = value else { return None };
    pairs.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

pub(crate) fn is_set(value: &Value, name: &str) -> bool {
    field(value, name) == Some(&Value::Bool(true))
}

pub(crate) fn integer_field(value: &Value, name: &str) -> Option<u64> {
    field(value, name).and_then(Value::as_int).and_then(|int| u64::try_from(int).ok())
}

pub(crate) fn text_field(value: &Value, name: &str) -> String {
    field(value, name).and_then(Value::as_text).unwrap_or_default().to_owned()
}
