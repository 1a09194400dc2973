//! What the name and the value of an operation say about it.

use rashomon_checker::history::Value;

use super::Operation;
use super::transaction::{TRANSACTION, steps};

/// The fields of a `transfer` value that hold account names.
pub(super) const ACCOUNT_FIELDS: [&str; 2] = ["from", "to"];

/// Returns whether an operation with function `f` is read-only. `value` is evaluated only for
/// transactions.
pub fn is_read(f: &str, value: impl FnOnce() -> Value) -> bool {
    match f {
        // `generate` (an ID), `echo` and `assign` (logs to a consumer) do not change stored data,
        // so they count as reads.
        "read" | "get" | "generate" | "echo" | "poll" | "assign" => true,
        "fetch" | "alive" | "watch" | "list" => true,
        TRANSACTION => steps(&value()).all(|step| step.is_read()),
        _ => false,
    }
}

/// Returns whether an operation observes the store's state. Unlike [`is_read`], this includes
/// operations that also modify it, such as `dequeue`.
pub fn observes_state(f: &str, value: impl FnOnce() -> Value) -> bool {
    match f {
        "dequeue" | "drain" => true,
        TRANSACTION => steps(&value()).any(|step| step.is_read()),
        _ => is_read(f, value),
    }
}

/// Returns the field `name` if `value` is a map that has it.
pub fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Map(pairs) = value else { return None };
    pairs.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// Creates an operation that transfers `amount` between two bank accounts.
pub fn transfer(from: &str, to: &str, amount: impl Into<Value>) -> Operation {
    let parts = [("from", from.into()), ("to", to.into()), ("amount", amount.into())];
    Operation::keyless("transfer", Value::map(parts.map(|(name, value)| (name.into(), value))))
}
