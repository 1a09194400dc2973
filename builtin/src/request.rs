//! Converts operations to requests of the built-in stores, for both HTTP and simulated clients.

use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_stores::internal::kv::session::Session;
use rashomon_stores::internal::kv::transaction::Transaction;
use rashomon_stores::kv::{self, Command, Op};
use rashomon_stores::replica::Request;

use super::transactions;
use crate::values::store_value;

/// Returns the request for `operation`, or `None` if the built-in stores do not support it.
pub fn request(operation: &Operation, session: Option<Session>) -> Option<Request> {
    if let Some(steps) = transactions::steps(operation) {
        return Some(Request::Transaction(Transaction { session, steps, view: None }));
    }
    let key = key(operation);
    let value = || store_value(&operation.value);
    let op = match (&*operation.f, operation.expected_and_new()) {
        ("read" | "get", _) => return Some(Request::Read(key)),
        ("write", _) if operation.value.is_nil() => Op::Delete { key },
        ("write", _) => Op::Put { key, value: value() },
        ("cas", Some((expected, new))) => {
            Op::Cas { key, expected: store_value(expected), new: store_value(new) }
        }
        ("append", _) => Op::Append { key, value: value() },
        ("add", _) => Op::Add { key, element: value() },
        ("increment", _) => Op::Increment { key, by: operation.value.as_int()? },
        _ => return None,
    };
    Some(Request::Write(Command { session, op }))
}

/// Returns the store key that `operation` accesses.
pub fn key(operation: &Operation) -> kv::Key {
    match &operation.key {
        Some(Value::Text(name)) => name.clone(),
        _ => operation.key_name().into(),
    }
}
