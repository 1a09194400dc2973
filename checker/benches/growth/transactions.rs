//! Workloads of transactions on registers or lists.

use std::collections::HashMap;

use crate::script::{Op, Script, list, nullable};

/// The anomaly to plant in a strictly serializable store.
#[derive(Clone, Copy)]
pub(crate) enum Anomaly {
    /// These transactions, on fresh keys and each by a client of its own. `r x 1 2` reads a list.
    Transactions(&'static [&'static str]),
    /// A read of an overwritten value, by the client that overwrote it or by a new process.
    StaleRead { in_session: bool },
}

/// Transactions of 1 to 4 operations on 5 keys, one of which is replaced after every 50 transactions. Half
/// of the operations are blind writes.
pub(crate) fn store(script: &mut Script, is_list: bool, anomaly: Anomaly) {
    let mut store = Store { is_list, values: HashMap::new() };
    let first = [script.fresh(), script.fresh()];
    first.into_iter().for_each(|value| script.alone(0, store.run(&[(0, Some(value))])));
    while let Some(is_bad) = script.advance() {
        let base = script.step as u64 / 50;
        match anomaly {
            _ if !is_bad => {
                let steps: Vec<_> = (0..=script.below(4))
                    .map(|_| {
                        let key = base + script.below(5) as u64;
                        (key, (script.below(2) == 0).then(|| script.fresh()))
                    })
                    .collect();
                script.any(store.run(&steps));
            }
            Anomaly::Transactions(transactions) => {
                let prefix = script.fresh();
                for (client, transaction) in transactions.iter().enumerate() {
                    script.alone(client, store.literal(prefix, transaction));
                }
            }
            Anomaly::StaleRead { in_session } => {
                let (old, new) = (script.fresh(), script.fresh());
                script.alone(0, store.run(&[(base, Some(old))]));
                let recent = (base, store.values[&base].clone());
                script.alone(0, store.run(&[(base, Some(new))]));
                let (key, seen) = script.stale((0, vec![first[0]]), recent);
                let (input, output) = store.read(&key.to_string(), &seen);
                let op = Op::new("txn", list([input]), list([output]));
                if in_session { script.alone(0, op) } else { script.stranger(op) }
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
    /// Executes a transaction whose steps are a key, and the value if it is written.
    fn run(&mut self, steps: &[(u64, Option<u64>)]) -> Op {
        let step = |&(key, value): &(u64, Option<u64>)| {
            self.values.entry(key).or_default().extend(value);
            match value {
                Some(value) => self.write(&key.to_string(), value),
                None => self.read(&key.to_string(), &self.values[&key]),
            }
        };
        transaction(steps.iter().map(step))
    }

    /// Parses a transaction such as `r x, w y 1`. Its keys get `prefix`.
    fn literal(&self, prefix: u64, text: &str) -> Op {
        transaction(text.split(", ").map(|step| {
            let words: Vec<&str> = step.split(' ').collect();
            let key = format!("\"{}{prefix}\"", words[1]);
            let values: Vec<u64> =
                words[2..].iter().map(|it| it.parse().expect("a value")).collect();
            if words[0] == "w" { self.write(&key, values[0]) } else { self.read(&key, &values) }
        }))
    }

    fn write(&self, key: &str, value: u64) -> (String, String) {
        let step = format!(r#"["{}",{key},{value}]"#, if self.is_list { "append" } else { "w" });
        (step.clone(), step)
    }

    fn read(&self, key: &str, values: &[u64]) -> (String, String) {
        let seen = if self.is_list { list(values) } else { nullable(values.last()) };
        (format!(r#"["r",{key},null]"#), format!(r#"["r",{key},{seen}]"#))
    }
}

/// Joins steps, each as invoked and as completed.
fn transaction(steps: impl Iterator<Item = (String, String)>) -> Op {
    let (input, output): (Vec<_>, Vec<_>) = steps.unzip();
    Op::new("txn", list(input), list(output))
}
