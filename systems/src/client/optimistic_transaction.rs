//! Implements multi-step operations with optimistic concurrency control, for databases that have
//! only reads and conditional writes.
//!
//! The client reads the keys, applies the steps locally, and writes the result if no key has
//! changed (Kung and Robinson, "On Optimistic Methods for Concurrency Control", TODS 1981). A
//! transaction that conflicts fails.

use std::collections::BTreeMap;

use rashomon_checker::history::Value;
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::operation::transaction::{Step, TRANSACTION};
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rashomon_harness::operation::Operation;

/// A map from key names to values.
pub(crate) type KeyValues = BTreeMap<String, Value>;

/// The steps of one optimistic transaction.
#[derive(Debug)]
pub(crate) struct OptimisticTransaction<'a> {
    operation: &'a Operation,
    steps: Vec<Step>,
}

impl<'a> OptimisticTransaction<'a> {
    /// Splits `operation` into steps. Returns `None` for a plain register operation.
    pub(crate) fn of(operation: &'a Operation) -> Option<Self> {
        let step = |f: &str, value: Value| {
            Some(vec![Step { f: f.into(), key: operation.key.clone()?, value }])
        };
        let steps = match &*operation.f {
            "read" if operation.key.is_none() => {
                Some(ACCOUNTS.map(|account| Step::read(account.into())).into())
            }
            "get" => step("r", Value::Nil),
            "append" | "add" => step("append", operation.value.clone()),
            "increment" => step("increment", operation.value.clone()),
            TRANSACTION => Some(operation.steps()),
            "transfer" => transfer_steps(&operation.value),
            _ => None,
        };
        Some(OptimisticTransaction { operation, steps: steps? })
    }

    /// Returns the distinct keys that the transaction accesses, sorted.
    pub(crate) fn keys(&self) -> Vec<String> {
        let mut keys: Vec<String> = self.steps.iter().map(|step| step.key.name()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Applies the steps to `state`. Returns the modified keys and the operation's result.
    pub(crate) fn perform(mut self, state: &mut KeyValues) -> (Vec<String>, Value) {
        let mut changed = Vec::new();
        for step in &mut self.steps {
            let name = step.key.name();
            let value = state.entry(name.clone()).or_default();
            if step.is_read() {
                step.value = value.clone();
                continue;
            }
            *value = apply_step(value, step);
            if !changed.contains(&name) {
                changed.push(name);
            }
        }
        (changed, self.into_result())
    }

    fn into_result(self) -> Value {
        match &*self.operation.f {
            TRANSACTION => Value::list(self.steps.into_iter().map(Value::from)),
            "get" => self.steps.into_iter().next().map(|step| step.value).unwrap_or_default(),
            "read" => Value::map(self.steps.into_iter().map(|step| {
                // An account that was never written has a balance of 0.
                let balance = if step.value.is_nil() { Value::Int(0) } else { step.value };
                (step.key, balance)
            })),
            _ => self.operation.value.clone(),
        }
    }
}

fn transfer_steps(value: &Value) -> Option<Vec<Step>> {
    let amount = field(value, "amount")?.as_int()?;
    let change = |account: &str, by: i64| {
        Some(Step { f: "increment".into(), key: field(value, account)?.clone(), value: by.into() })
    };
    Some(vec![change("from", -amount)?, change("to", amount)?])
}

/// Returns the result of applying the write `step` to `value`.
fn apply_step(value: &Value, step: &Step) -> Value {
    match (&*step.f, value) {
        ("append", Value::List(items)) => {
            Value::list(items.iter().cloned().chain([step.value.clone()]))
        }
        ("append", _) => Value::list([step.value.clone()]),
        ("increment", _) => {
            let sum = value.as_int().unwrap_or(0) + step.value.as_int().unwrap_or(0);
            Value::Int(sum)
        }
        _ => step.value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Performs `operations` in order, and returns the last result as JSON.
    fn last_result(operations: &[&str]) -> String {
        let (mut state, mut result) = (KeyValues::new(), Value::Nil);
        for text in operations {
            let operation: Operation = text.parse().expect(text);
            result = OptimisticTransaction::of(&operation).expect(text).perform(&mut state).1;
        }
        serde_json::to_string(&result).expect("a value has a JSON form")
    }

    #[test]
    fn steps_see_earlier_writes() {
        let result = last_result(&["append x 1", "txn r x, append x 2, r x, w y 3, r y"]);
        assert_eq!(
            result,
            r#"[["r","x",[1]],["append","x",2],["r","x",[1,2]],["w","y",3],["r","y",3]]"#
        );
        assert_eq!(last_result(&["append x 1", "get x"]), "[1]");
        assert_eq!(last_result(&["get x"]), "null");
    }

    #[test]
    fn transfers_preserve_the_total() {
        let result = last_result(&["transfer a0 a1 5", "transfer a1 a2 2", "read"]);
        assert_eq!(result, r#"{"a0":-5,"a1":3,"a2":2,"a3":0,"a4":0}"#);
    }

    #[test]
    fn only_keys_that_were_changed_are_written() {
        let operation: Operation = "txn r x, w y 1, w y 2".parse().expect("a transaction");
        let txn = OptimisticTransaction::of(&operation).expect("a multi-step operation");
        assert_eq!(txn.keys(), ["x", "y"]);
        assert_eq!(txn.perform(&mut KeyValues::new()).0, ["y"]);
        assert!(OptimisticTransaction::of(&"read x".parse().expect("a read")).is_none());
    }
}
