//! Register workload: reads, unique writes, and compare-and-sets that expect a recently seen value.
//!
//! Every write and compare-and-set uses a unique value, so each read identifies the operation it
//! observed. This makes a history cheap to check (Gibbons and Korach, "Testing Shared Memories",
//! SIAM J. Comput. 1997).

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rustc_hash::FxHashMap;

use crate::operation::{Operation, Outcome};
use crate::workload::keys::Keys;
use crate::workload::{Generator, Reads, Workload, nil};

/// The `register` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "register",
    summary: "reads, writes and compare-and-sets of registers",
    model: "cas-register",
    functions: &["read", "write", "cas"],
    reads: Reads::Each("read"),
    initial: nil,
    generator: || Box::new(RegisterGenerator::new(Keys::new(4, 150).with_key_limit(TOTAL_KEYS))),
};

/// Total number of keys. A long run reuses them, which bounds the size of the store, the checker's
/// state and the final reads, and rereads values long after they were written.
const TOTAL_KEYS: u32 = 1_000;

/// Generates operations on keys `x0`, `x1`, … with values `1`, `2`, …
#[derive(Debug)]
pub(crate) struct RegisterGenerator {
    keys: Keys,
    next_value: i64,
    /// The last known value of each key, used as the expected value of a compare-and-set.
    seen: FxHashMap<Value, i64>,
}

impl RegisterGenerator {
    pub(crate) fn new(keys: Keys) -> Self {
        RegisterGenerator { keys, next_value: 1, seen: FxHashMap::default() }
    }

    fn fresh_value(&mut self) -> i64 {
        let value = self.next_value;
        self.next_value += 1;
        value
    }
}

impl Generator for RegisterGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        let key = self.keys.pick(rng);
        let seen = self.seen.get(&key).copied();
        match (rng.random_range(0..100), seen) {
            (0..50, _) => Operation::read("read", key),
            (80.., Some(expected)) => {
                let new = self.fresh_value();
                Operation::new("cas", key, Value::list([expected.into(), new.into()]))
            }
            _ => Operation::new("write", key, self.fresh_value()),
        }
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        let (Outcome::Ok(result), Some(key)) = (outcome, &operation.key) else { return };
        let current = match operation.expected_and_new() {
            Some((_, new)) => new,
            None if operation.is_read() => result,
            None => &operation.value,
        };
        if let Some(current) = current.as_int() {
            self.seen.insert(key.clone(), current);
        }
    }

    fn keys_mut(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    fn operations(count: usize) -> Vec<Operation> {
        let mut register = (WORKLOAD.generator)();
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let next = |_| {
            let operation = register.next(&mut rng);
            register.observe(&operation, &Outcome::Ok(Value::Nil));
            operation
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn written_values_are_unique_and_operations_mixed() {
        let mut values = BTreeSet::new();
        let (mut reads, mut cas) = (0, 0);
        for operation in operations(2_000) {
            match operation.expected_and_new() {
                Some((_, new)) => {
                    cas += 1;
                    assert!(values.insert(new.clone()));
                }
                None if operation.is_read() => reads += 1,
                None => assert!(values.insert(operation.value)),
            }
        }
        assert!((800..1_200).contains(&reads), "{reads} reads");
        assert!((250..550).contains(&cas), "{cas} cas");
    }

    #[test]
    fn a_key_is_retired_after_its_operation_limit() {
        let mut uses: BTreeMap<String, u32> = BTreeMap::new();
        for operation in operations(3_000) {
            *uses.entry(operation.key_name()).or_default() += 1;
        }
        assert!(uses.len() >= 15, "{uses:?}");
        assert!(uses.values().all(|&uses| uses <= 150), "{uses:?}");
    }

    #[test]
    fn a_long_run_reuses_its_keys() {
        let keys: BTreeSet<_> = operations(160_000).into_iter().map(|it| it.key).collect();
        assert_eq!(keys.len(), TOTAL_KEYS as usize);
    }

    #[test]
    fn the_same_seed_generates_the_same_operations() {
        assert_eq!(operations(500), operations(500));
    }
}
