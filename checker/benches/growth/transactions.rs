//! Workloads of transactions on registers or lists.

use std::collections::HashMap;

use crate::script::{HistoryBuilder, Op, list, nullable};

/// The anomaly to plant in a strictly serializable store.
#[derive(Clone, Copy)]
pub(crate) enum Anomaly {
    /// Fixed transactions on fresh keys, each from a different client. `r x 1 2` reads the list
    /// `[1, 2]` from `x`.
    Transactions(&'static [&'static str]),
    /// A read of an overwritten value, by the client that overwrote it or by a new process.
    StaleRead { in_session: bool },
}

/// Generates transactions of 1 to 4 operations on a sliding window of 5 keys, which advances by one
/// key every 50 transactions. Half of the operations are blind writes.
pub(crate) fn transaction_workload(script: &mut HistoryBuilder, is_list: bool, anomaly: Anomaly) {
    let mut store = Store { is_list, values: HashMap::new() };
    let first = [script.fresh_value(), script.fresh_value()];
    first.into_iter().for_each(|value| {
        script.record_isolated(0, store.execute_transaction(&[(0, Some(value))]));
    });
    while let Some(is_violation) = script.next_step() {
        let base = script.step as u64 / 50;
        match anomaly {
            _ if !is_violation => {
                let steps: Vec<_> = (0..=script.random_below(4))
                    .map(|_| {
                        let key = base + script.random_below(5) as u64;
                        (key, (script.random_below(2) == 0).then(|| script.fresh_value()))
                    })
                    .collect();
                script.record_by_any_client(store.execute_transaction(&steps));
            }
            Anomaly::Transactions(transactions) => {
                let suffix = script.fresh_value();
                for (client, build_transaction) in transactions.iter().enumerate() {
                    script.record_isolated(
                        client,
                        store.parse_transaction(suffix, build_transaction),
                    );
                }
            }
            Anomaly::StaleRead { in_session } => {
                let (old, new) = (script.fresh_value(), script.fresh_value());
                script.record_isolated(0, store.execute_transaction(&[(base, Some(old))]));
                let recent = (base, store.values[&base].clone());
                script.record_isolated(0, store.execute_transaction(&[(base, Some(new))]));
                let (key, seen) = script.stale_value((0, vec![first[0]]), recent);
                let (input, output) = store.read_step_json(&key.to_string(), &seen);
                let op = Op::new("txn", list([input]), list([output]));
                if in_session {
                    script.record_isolated(0, op);
                } else {
                    script.record_by_new_process(op);
                }
            }
        }
    }
}

struct Store {
    is_list: bool,
    /// All values that were written to each key.
    values: HashMap<u64, Vec<u64>>,
}

impl Store {
    /// Executes a transaction. Each step is a key with the value to write, or `None` for a read.
    fn execute_transaction(&mut self, steps: &[(u64, Option<u64>)]) -> Op {
        let step = |&(key, value): &(u64, Option<u64>)| {
            self.values.entry(key).or_default().extend(value);
            match value {
                Some(value) => self.write_step_json(&key.to_string(), value),
                None => self.read_step_json(&key.to_string(), &self.values[&key]),
            }
        };
        build_transaction(steps.iter().map(step))
    }

    /// Parses a transaction such as `r x, w y 1`, appending `suffix` to each key.
    fn parse_transaction(&self, suffix: u64, text: &str) -> Op {
        build_transaction(text.split(", ").map(|step| {
            let words: Vec<&str> = step.split(' ').collect();
            let key = format!("\"{}{suffix}\"", words[1]);
            let values: Vec<u64> =
                words[2..].iter().map(|it| it.parse().expect("values are integers")).collect();
            if words[0] == "w" {
                self.write_step_json(&key, values[0])
            } else {
                self.read_step_json(&key, &values)
            }
        }))
    }

    fn write_step_json(&self, key: &str, value: u64) -> (String, String) {
        let step = format!(r#"["{}",{key},{value}]"#, if self.is_list { "append" } else { "w" });
        (step.clone(), step)
    }

    fn read_step_json(&self, key: &str, values: &[u64]) -> (String, String) {
        let seen = if self.is_list { list(values) } else { nullable(values.last()) };
        (format!(r#"["r",{key},null]"#), format!(r#"["r",{key},{seen}]"#))
    }
}

/// Builds a transaction from the `(invocation, completion)` JSON of its steps.
fn build_transaction(steps: impl Iterator<Item = (String, String)>) -> Op {
    let (input, output): (Vec<_>, Vec<_>) = steps.unzip();
    Op::new("txn", list(input), list(output))
}
