//! Converts values between their form in a store and in a history.

use rashomon_checker::history::Value;
use rashomon_stores::kv;

/// Converts a history value to a store value.
pub(crate) fn store_value(value: &Value) -> kv::Value {
    match value {
        Value::Nil => kv::Value::Null,
        Value::Bool(flag) => kv::Value::Bool(*flag),
        Value::Int(int) => kv::Value::Int(*int),
        Value::Text(text) => kv::Value::Text(text.clone()),
        Value::List(items) => kv::Value::list(items.iter().map(store_value)),
        Value::Number(_) | Value::Map(_) => kv::Value::Text(value.to_string().into()),
    }
}

/// Converts a store value to a history value.
pub fn history_value(value: &kv::Value) -> Value {
    match value {
        kv::Value::Null => Value::Nil,
        kv::Value::Bool(flag) => Value::Bool(*flag),
        kv::Value::Int(int) => Value::Int(*int),
        kv::Value::Text(text) => Value::Text(text.clone()),
        kv::Value::List(items) => Value::list(items.iter().map(history_value)),
    }
}
