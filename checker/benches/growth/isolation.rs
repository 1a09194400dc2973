//! Workloads of transactions on lists or registers, for the isolation levels.

use crate::script::{HistoryBuilder, Op, list, nullable};

/// The number of keys that one predicate can match.
const KEYS_PER_GROUP: usize = 10;
/// The number of predicates that the values of one group of keys can match.
const PREDICATES_PER_GROUP: usize = 3;

/// The anomaly to plant in a strictly serializable store.
#[derive(Clone, Copy)]
pub(crate) enum Anomaly {
    /// Fixed transactions on fresh keys, each from a different client. `r x 1 2` reads the list
    /// `[1, 2]` from `x`, and `p 1` is a predicate read that finds no key with the value 1.
    Transactions(&'static [&'static str]),
    /// A read of an overwritten value, by the client that overwrote it or by a new process. The
    /// history is still serializable.
    StaleRead { in_session: bool },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Data {
    Lists,
    Registers,
    /// Registers, with predicate reads and deletions.
    Predicates,
}

/// Like [`workload_on`], for lists or registers.
pub(crate) fn transaction_workload(script: &mut HistoryBuilder, is_list: bool, anomaly: Anomaly) {
    workload_on(script, if is_list { Data::Lists } else { Data::Registers }, anomaly);
}

/// Generates transactions of 1 to 4 steps, half of which are blind writes.
///
/// Lists use a window of 5 keys, which advances by one key every 50 transactions so that they stay
/// short. So do registers, unless the number of keys is set. Predicates use 10 fixed keys.
pub(crate) fn workload_on(script: &mut HistoryBuilder, data: Data, anomaly: Anomaly) {
    let keys = script.keys.unwrap_or(if data == Data::Predicates { KEYS_PER_GROUP } else { 5 });
    let advances = data == Data::Lists || (data == Data::Registers && script.keys.is_none());
    let mut store = Store { data, keys, versions: vec![Vec::new(); keys + script.steps / 50] };
    let first = store.write_isolated(script, 0);
    store.write_isolated(script, 0);
    while let Some(is_violation) = script.next_step() {
        let base = if advances { script.step / 50 } else { 0 };
        match anomaly {
            _ if !is_violation => {
                let length = 1 + script.random_below(4);
                let steps: Vec<_> = (0..length).map(|_| store.random_step(script, base)).collect();
                if !script.attempt_by_any_client(store.execute(&steps)) {
                    store.roll_back(&steps);
                }
            }
            Anomaly::Transactions(transactions) => {
                let suffix = script.fresh_value();
                for (client, text) in transactions.iter().enumerate() {
                    script.record_isolated(client, store.parse_transaction(suffix, text));
                }
            }
            Anomaly::StaleRead { in_session } => {
                let recent = store.write_isolated(script, base);
                store.write_isolated(script, base);
                let (key, seen) = script.stale_value((0, &first), (base, &recent));
                let op = build_transaction([StepJson::read(&key.to_string(), seen)]);
                if in_session {
                    script.record_isolated(0, op);
                } else {
                    script.record_by_new_process(op);
                }
            }
        }
    }
}

#[derive(Clone, Copy)]
enum Step {
    Read { key: usize },
    Write { key: usize, value: u64 },
    Delete { key: usize },
    PredicateRead { remainder: usize },
}

struct Store {
    data: Data,
    keys: usize,
    /// All values that were written to each key. A deletion is `None`.
    versions: Vec<Vec<Option<u64>>>,
}

impl Store {
    fn random_step(&self, script: &mut HistoryBuilder, base: usize) -> Step {
        let key = base + script.random_below(self.keys);
        let is_write = script.random_below(2) == 0;
        let has_predicates = self.data == Data::Predicates;
        if is_write && has_predicates && script.random_below(5) == 0 {
            Step::Delete { key }
        } else if is_write {
            Step::Write { key, value: self.fresh_value(script, key) }
        } else if has_predicates && script.random_below(5) < 2 {
            Step::PredicateRead { remainder: random_remainder(script, key) }
        } else {
            Step::Read { key }
        }
    }

    /// Returns the divisor of all predicates. Each group of keys has its own remainders, so that
    /// the result of a predicate read is short however many keys there are.
    fn divisor(&self) -> u64 {
        (self.keys.div_ceil(KEYS_PER_GROUP) * PREDICATES_PER_GROUP) as u64
    }

    fn fresh_value(&self, script: &mut HistoryBuilder, key: usize) -> u64 {
        if self.data == Data::Predicates {
            script.fresh_value() * self.divisor() + random_remainder(script, key) as u64
        } else {
            script.fresh_value()
        }
    }

    /// Records client 0 writing to `key`. Returns the JSON that a read of the key then returns.
    fn write_isolated(&mut self, script: &mut HistoryBuilder, key: usize) -> String {
        let value = self.fresh_value(script, key);
        script.record_isolated(0, self.execute(&[Step::Write { key, value }]));
        self.content(key)
    }

    fn current(&self, key: usize) -> Option<u64> {
        *self.versions[key].last()?
    }

    fn content(&self, key: usize) -> String {
        if self.data == Data::Lists {
            list(self.versions[key].iter().flatten())
        } else {
            nullable(self.current(key))
        }
    }

    fn execute(&mut self, steps: &[Step]) -> Op {
        build_transaction(steps.iter().map(|step| match *step {
            Step::Read { key } => StepJson::read(&key.to_string(), &self.content(key)),
            Step::Write { key, value } => {
                self.versions[key].push(Some(value));
                StepJson::update(format!(r#"["{}",{key},{value}]"#, self.write_name()))
            }
            Step::Delete { key } => {
                self.versions[key].push(None);
                StepJson::update(format!(r#"["delete",{key}]"#))
            }
            Step::PredicateRead { remainder } => self.read_predicate(remainder),
        }))
    }

    fn roll_back(&mut self, steps: &[Step]) {
        for step in steps {
            if let Step::Write { key, .. } | Step::Delete { key } = *step {
                self.versions[key].pop();
            }
        }
    }

    fn read_predicate(&self, remainder: usize) -> StepJson {
        let divisor = self.divisor();
        let first = remainder / PREDICATES_PER_GROUP * KEYS_PER_GROUP;
        let mut found = Vec::new();
        for key in first..self.keys.min(first + KEYS_PER_GROUP) {
            let matching = self.current(key).filter(|value| value % divisor == remainder as u64);
            found.extend(matching.map(|value| format!(r#""{key}":{value}"#)));
        }
        StepJson::predicate_read(&format!(r#"["mod",{divisor},{remainder}]"#), &found.join(","))
    }

    fn write_name(&self) -> &'static str {
        if self.data == Data::Lists { "append" } else { "w" }
    }

    /// Parses a transaction such as `r x, w y 1`, appending `suffix` to each key. With predicates,
    /// each value becomes text with that suffix, which no other predicate matches.
    fn parse_transaction(&self, suffix: u64, text: &str) -> Op {
        let key_of = |name: &str| format!("\"{name}{suffix}\"");
        let value_of = |digits: &str| match self.data {
            Data::Predicates => format!("\"{digits}-{suffix}\""),
            Data::Lists | Data::Registers => digits.to_owned(),
        };
        build_transaction(text.split(", ").map(|step| {
            match step.split(' ').collect::<Vec<_>>()[..] {
                ["w", key, value] => {
                    let (name, key, value) = (self.write_name(), key_of(key), value_of(value));
                    StepJson::update(format!(r#"["{name}",{key},{value}]"#))
                }
                ["r", key, ref values @ ..] => {
                    let mut values = values.iter().map(|value| value_of(value));
                    let is_list = self.data == Data::Lists;
                    let seen = if is_list { list(values) } else { nullable(values.next_back()) };
                    StepJson::read(&key_of(key), &seen)
                }
                ["p", value] => {
                    StepJson::predicate_read(&format!(r#"["=",{}]"#, value_of(value)), "")
                }
                _ => panic!("malformed step `{step}`"),
            }
        }))
    }
}

/// Returns the remainder of a predicate that the values of `key` can match.
fn random_remainder(script: &mut HistoryBuilder, key: usize) -> usize {
    key / KEYS_PER_GROUP * PREDICATES_PER_GROUP + script.random_below(PREDICATES_PER_GROUP)
}

/// A step as it appears in the invocation and in the completion of its transaction.
struct StepJson {
    input: String,
    output: String,
}

impl StepJson {
    fn update(json: String) -> Self {
        StepJson { input: json.clone(), output: json }
    }

    fn read(key: &str, seen: &str) -> Self {
        StepJson { input: format!(r#"["r",{key},null]"#), output: format!(r#"["r",{key},{seen}]"#) }
    }

    fn predicate_read(predicate: &str, entries: &str) -> Self {
        StepJson {
            input: format!(r#"["rp",{predicate},null]"#),
            output: format!(r#"["rp",{predicate},{{{entries}}}]"#),
        }
    }
}

fn build_transaction(steps: impl IntoIterator<Item = StepJson>) -> Op {
    let (mut inputs, mut outputs) = (Vec::new(), Vec::new());
    for StepJson { input, output } in steps {
        inputs.push(input);
        outputs.push(output);
    }
    Op::new("txn", list(inputs), list(outputs))
}
