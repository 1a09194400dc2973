//! Converts multi-key operations to transactions of the built-in stores, and their results back to
//! history values.
//!
//! | operation | transaction steps |
//! |---|---|
//! | `txn` | the steps in its value |
//! | `transfer` | decrement one account, increment another |
//! | `read` without a key | read all accounts |

use rashomon_checker::history::Value;
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::operation::transaction::{self, TRANSACTION};
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rashomon_harness::operation::Operation;
use rashomon_stores::internal::kv::transaction::Step;
use rashomon_stores::kv;

use crate::values::{history_value, store_value};

/// Returns the transaction steps of `operation`, or `None` if it is a single-key operation or has
/// an unsupported step.
pub(super) fn steps(operation: &Operation) -> Option<Vec<Step>> {
    match (&*operation.f, &operation.key) {
        (TRANSACTION, _) => operation.steps().iter().map(to_store_step).collect(),
        ("transfer", None) => {
            let part = |name| field(&operation.value, name);
            let by = part("amount")?.as_int()?;
            let change =
                |account: &Value, by| Step::Increment { key: account.name().as_str().into(), by };
            Some(vec![change(part("from")?, by.checked_neg()?), change(part("to")?, by)])
        }
        ("read", None) => Some(ACCOUNTS.map(|key| Step::Read { key: key.into() }).into()),
        _ => None,
    }
}

fn to_store_step(step: &transaction::Step) -> Option<Step> {
    let (key, value) = (step.key.name().as_str().into(), store_value(&step.value));
    match &*step.f {
        "r" => Some(Step::Read { key }),
        "w" => Some(Step::Write { key, value }),
        "append" => Some(Step::Append { key, value }),
        _ => None,
    }
}

/// Returns the history value of a successful `operation`. `reads` holds the results of its read
/// steps, in order.
pub fn result_value(operation: &Operation, reads: &[kv::Value]) -> Value {
    let mut reads = reads.iter().map(history_value);
    match (&*operation.f, &operation.key) {
        (TRANSACTION, _) => Value::list(operation.steps().into_iter().map(|mut step| {
            if step.is_read() {
                step.value = reads.next().unwrap_or_default();
            }
            Value::from(step)
        })),
        ("read", None) => {
            // An account that was never written has a balance of 0.
            let balance = |value: Value| if value.is_nil() { Value::Int(0) } else { value };
            Value::map(ACCOUNTS.iter().map(Value::text).zip(reads.map(balance)))
        }
        _ => operation.value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
    use rashomon_stores::internal::kv::transaction::Step;

    use super::*;

    fn int(value: i64) -> kv::Value {
        kv::Value::Int(value)
    }

    #[test]
    fn read_results_are_filled_into_their_steps() {
        let transaction: Operation =
            "txn r x, append x 7, r x, w y 2, r z".parse().expect("a valid operation");
        let steps = steps(&transaction).expect("all steps are supported");
        assert_eq!(steps.iter().filter(|step| step.is_read()).count(), 3);
        let read = [kv::Value::Null, kv::Value::list([int(7)]), int(3)];
        let expected = r#"[["r","x",null],["append","x",7],["r","x",[7]],["w","y",2],["r","z",3]]"#;
        let value = result_value(&transaction, &read);
        assert_eq!(serde_json::to_string(&value).expect("JSON"), expected);
    }

    #[test]
    fn a_transfer_keeps_the_total_and_a_read_shows_every_account() {
        let transfer: Operation = "transfer a0 a3 5".parse().expect("a valid operation");
        let change = |key: &str, by| Step::Increment { key: key.into(), by };
        assert_eq!(steps(&transfer), Some(vec![change("a0", -5), change("a3", 5)]));
        assert_eq!(result_value(&transfer, &[]), transfer.value);
        let read: Operation = "read".parse().expect("a valid operation");
        let mut balances = vec![kv::Value::Null; ACCOUNTS.len()];
        balances[3] = int(5);
        let Value::Map(pairs) = result_value(&read, &balances) else { panic!("expected a map") };
        let total = pairs.iter().filter_map(|(_, balance)| balance.as_int()).sum::<i64>();
        assert_eq!((pairs.len(), total), (ACCOUNTS.len(), 5));
    }

    #[test]
    fn single_key_operations_are_not_transactions() {
        for text in ["read x", "write x 5", "append x 7"] {
            assert_eq!(steps(&text.parse().expect(text)), None, "{text}");
        }
    }
}
