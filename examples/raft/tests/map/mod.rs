//! The registers that both examples replicate.

use std::collections::BTreeMap;

use rashomon::prelude::{Attempt, Operation, Value};

#[derive(Clone, Debug, Default, Hash)]
pub struct Map(pub BTreeMap<String, i64>);

impl Map {
    pub fn apply(&mut self, operation: &Operation) -> Attempt {
        let key = operation.key_name();
        let stored = self.0.get(&key).map_or(Value::Nil, |value| Value::Int(*value));
        let new = match operation.expected_and_new() {
            _ if operation.is_read() => return Attempt::Done(stored),
            Some((expected, _)) if *expected != stored => {
                return Attempt::Mismatch { found: Some(stored) };
            }
            Some((_, new)) => new,
            None => &operation.value,
        };
        self.0.insert(key, new.as_int().expect("the workload writes numbers"));
        Attempt::Done(operation.value.clone())
    }
}
