//! Derives updates that a working store must accept from those that it has accepted.

use std::collections::VecDeque;

use rashomon_checker::history::Value;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::mismatch;
use rustc_hash::FxHashMap;

use crate::operation::transaction::{Step, TRANSACTION};
use crate::operation::{Operation, Outcome};
use crate::workload::name::WorkloadName;
use crate::workload::{LOCKS, ONE_OBJECT};

/// Maximum number of keys that get a final write.
const MAX_KEYS: usize = 1_000;
/// The first value of such an update. No workload uses it, so a store that rejects duplicates accepts it.
const FRESH_VALUE: i64 = 2_000_000_011;
/// A value that fits into any store.
const SMALL_VALUE: i64 = 1;
/// The number of the first key that no workload uses.
const FRESH_KEY: i64 = 950_000_000;
/// The models whose operations see only the keys that they name.
const KEYED_MODELS: [&str; 7] =
    ["register", "cas-register", "grow-only-set", "counter", "kv", "rw-register", "list-append"];

/// The updates that each key has accepted during the workload. A queue has the key nil.
#[derive(Debug)]
pub(super) struct AcceptedUpdates {
    workload: WorkloadName,
    keys: FxHashMap<Value, KeyUpdates>,
    /// The latest accepted update that succeeds however often it is repeated, and on any key.
    template: Option<Operation>,
    /// The number of updates that have been derived from `template`.
    derived: i64,
}

#[derive(Debug, Default)]
struct KeyUpdates {
    /// The latest successful update of each kind.
    accepted: Vec<Operation>,
    /// Whether the key's latest update did not succeed.
    is_suspect: bool,
}

impl AcceptedUpdates {
    pub(super) fn new(workload: WorkloadName) -> Self {
        AcceptedUpdates { workload, keys: FxHashMap::default(), template: None, derived: 0 }
    }

    pub(super) fn record(&mut self, operation: &Operation, outcome: &Outcome) {
        if self.workload.is_read(operation) {
            return;
        }
        for (key, update) in repeatable_updates(self.workload, operation, FRESH_VALUE) {
            let updates = self.keys.entry(key).or_default();
            updates.is_suspect = rejection(outcome).is_some();
            if matches!(outcome, Outcome::Ok(_)) {
                // An account can run out of money.
                if self.workload.custom().is_none() && &*update.f != "transfer" {
                    self.template = Some(update.clone());
                }
                updates.accepted.retain(|earlier| earlier.f != update.f);
                updates.accepted.push(update);
            }
        }
    }

    /// Takes the keys to write, suspect ones first, each with the updates to try in turn.
    pub(super) fn take(&mut self) -> VecDeque<(Value, Vec<Operation>)> {
        // A custom update may rightly fail when it is repeated, so that alone proves nothing.
        let is_custom = self.workload.custom().is_some();
        let is_tested = |updates: &KeyUpdates| updates.is_suspect || !is_custom;
        let mut keys: Vec<_> = self
            .keys
            .drain()
            .filter(|(_, updates)| !updates.accepted.is_empty() && is_tested(updates))
            .collect();
        sort::by(&mut keys, |(key, updates)| (!updates.is_suspect, key.clone()));
        keys.into_iter().take(MAX_KEYS).map(|(key, updates)| (key, updates.accepted)).collect()
    }

    pub(super) fn has_template(&self) -> bool {
        self.template.is_some()
    }

    /// Returns whether no operation of the workload can see an update of another key.
    pub(super) fn can_hide_writes(&self) -> bool {
        let shares_state = |function: &&str| [ONE_OBJECT, LOCKS].contains(function);
        KEYED_MODELS.contains(&self.workload.model)
            && !self.workload.functions.iter().any(shares_state)
    }

    /// Returns an update of a new key, and one with a small value for a store that takes no other.
    ///
    /// # Panics
    /// Unless there [is a template](Self::has_template).
    pub(super) fn simplest_updates(&mut self) -> [Operation; 2] {
        [self.next_update(0), self.next_update(2)]
    }

    /// Returns an update with a new value, of a new key that nothing can have locked. After some `failures`,
    /// it tries a key of the workload, and then also a small value, in case the store has no others.
    ///
    /// # Panics
    /// Unless there [is a template](Self::has_template).
    pub(super) fn next_update(&mut self, failures: u32) -> Operation {
        self.derived += 1;
        let (reuses_key, value) = match failures % 3 {
            2 => (true, SMALL_VALUE),
            kind => (kind == 1, FRESH_VALUE + self.derived),
        };
        let template = self.template.as_ref().expect("the caller has checked for a template");
        let mut updates = repeatable_updates(self.workload, template, value);
        let (key, update) = updates.pop().expect("a template is repeatable");
        let number = FRESH_KEY + self.derived;
        let key = match key {
            _ if reuses_key => return update,
            Value::Nil => return update,
            Value::Int(_) => Value::Int(number),
            _ => Value::text(format!("x{number}")),
        };
        match update.steps().pop().filter(|_| &*update.f == TRANSACTION) {
            Some(step) => Operation::transaction([Step { key, ..step }]),
            None => Operation { key: Some(key), ..update },
        }
    }
}

/// Returns the keys that `operation` updates, each with an update of the same kind that a working
/// store accepts at any later time. It has this `value`, if it can have any.
fn repeatable_updates(
    workload: WorkloadName,
    operation: &Operation,
    value: i64,
) -> Vec<(Value, Operation)> {
    let key = operation.key.clone().unwrap_or_default();
    let fresh =
        |f: &str| Operation { f: f.into(), key: operation.key.clone(), value: value.into() };
    match &*operation.f {
        _ if workload.custom().is_some() => vec![(key, operation.clone())],
        "write" | "cas" => vec![(key, fresh("write"))],
        f @ ("append" | "add" | "send" | "put" | "enqueue") => vec![(key, fresh(f))],
        "increment" => vec![(key, operation.clone())],
        "transfer" => operation.keys().into_iter().map(|key| (key, operation.clone())).collect(),
        TRANSACTION => {
            let updates = operation.steps().into_iter().filter(|step| !step.is_read());
            let alone = |step: Step| Operation::transaction([Step { value: value.into(), ..step }]);
            updates.map(|step| (step.key.clone(), alone(step))).collect()
        }
        // A lease may have expired, and a queue may be empty.
        _ => Vec::new(),
    }
}

/// Returns the error of an update that the store did not serve. A mismatch is no such error.
pub(super) fn rejection(outcome: &Outcome) -> Option<&str> {
    match outcome {
        Outcome::Fail(why) if mismatch::is_error_code(why) => None,
        Outcome::Fail(why) | Outcome::Info(why) => Some(why),
        Outcome::Ok(_) | Outcome::Mismatch { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::name::WorkloadName;

    #[test]
    fn writes_can_hide_only_from_workloads_that_name_every_key_they_see() {
        let hides = |name: &str| AcceptedUpdates::new(name.parse().unwrap()).can_hide_writes();
        for name in ["register", "set", "counter", "append", "rw-register", "list-append"] {
            assert!(hides(name), "{name}");
        }
        for name in ["bank", "lock", "lease", "queue", "log", "kafka", "watch", "g-set"] {
            assert!(!hides(name), "{name}");
        }
    }

    #[test]
    fn a_key_is_written_first_if_its_last_update_was_not_served() {
        for (outcome, first) in [
            (Outcome::Ok(Value::Nil), "a"),
            (Outcome::Mismatch { found: None }, "a"),
            (Outcome::Fail("another value".into()), "a"),
            (Outcome::Fail("locked".into()), "b"),
            (Outcome::Info("timeout".into()), "b"),
        ] {
            let mut updates = AcceptedUpdates::new(WorkloadName::default());
            for write in ["write a 1", "write b 1"] {
                updates.record(&write.parse().unwrap(), &Outcome::Ok(Value::Nil));
            }
            updates.record(&"cas b 1 2".parse().unwrap(), &outcome);
            assert_eq!(updates.take()[0].0, Value::text(first), "{outcome:?}");
        }
    }
}
