//! No guarantee is violated while one that implies it holds, in histories with retries, late timeouts,
//! deletes and equal times.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::Spec;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::internal::consistency::objects::FINAL_READS;
use rashomon_checker::internal::verdict::guarantees::Status;
use rashomon_checker::verdict::{Level, Report};
use serde_json::{Value, json};

use crate::thorough::cases;

const KEYS: [&str; 2] = ["x", "y"];
const END: u64 = 100;

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Registers,
    RegisterTransactions,
    ListTransactions,
}

#[derive(Clone, Debug)]
struct Operation {
    process: u64,
    f: &'static str,
    key: usize,
    /// The argument, or the result of a read.
    value: Value,
    outcome: &'static str,
    times: [u64; 2],
}

impl Operation {
    /// Returns the state after the operation, if it is legal in `state`.
    fn step(&self, state: &Value) -> Option<Value> {
        match self.f {
            "read" => (self.value == *state).then(|| state.clone()),
            "cas" => (self.value[0] == *state).then(|| self.value[1].clone()),
            "append" => {
                Some(state.as_array().into_iter().flatten().chain([&self.value]).cloned().collect())
            }
            _ => Some(self.value.clone()),
        }
    }
}

/// Runs three clients and the final reads on a store that sometimes uses an old state.
fn generate(form: Form, seed: u64) -> Vec<Operation> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let mut operations = Vec::<Operation>::new();
    for client in 0..3 {
        let (mut process, mut now, mut retried) = (client, 1, None);
        for _ in 0..rng.random_range(1..=3) {
            let value = match rng.random_range(0..10) {
                0 if form != Form::ListTransactions => Value::Null,
                0 | 1 => json!(1),
                _ => json!(operations.len() + 2),
            };
            let f = match (rng.random_range(0..5), form) {
                (0 | 1, _) => "read",
                (2, Form::Registers) => "cas",
                (_, Form::ListTransactions) => "append",
                _ => "write",
            };
            let (f, key, value) = retried.take().unwrap_or((f, rng.random_range(0..2), value));
            let outcome =
                *["ok", "ok", "ok", "ok", "ok", "ok", "info", "fail"].choose(rng).unwrap();
            let call = now + u64::from(rng.random_bool(0.2));
            now = call + [0, 1, 1, 1, 2].choose(rng).unwrap();
            retried = (outcome != "ok").then(|| (f, key, value.clone()));
            operations.push(Operation { process, f, key, value, outcome, times: [call, now] });
            process += if outcome == "info" { 3 } else { 0 };
        }
    }
    for key in 0..2 {
        let (process, times) = (END + key as u64, [END + 1, END + 2]);
        operations.push(Operation {
            process,
            f: "read",
            key,
            value: Value::Null,
            outcome: "ok",
            times,
        });
    }
    let mut by_effect: Vec<&mut Operation> = operations.iter_mut().collect();
    by_effect.sort_by_cached_key(|it| {
        let delay = if it.outcome == "info" { 8 } else { 0 };
        (rng.random_range(it.times[0]..=it.times[1] + delay), rng.random::<u8>())
    });
    let mut states = [vec![Value::Null], vec![Value::Null]];
    for operation in by_effect {
        let states = &mut states[operation.key];
        let state =
            if rng.random_bool(0.15) { states.choose(rng) } else { states.last() }.unwrap().clone();
        match operation.f {
            "read" => operation.value = state.clone(),
            "cas" => operation.value = json!([state, operation.value]),
            _ => {}
        }
        if operation.f != "read" && operation.outcome != "fail" {
            states.extend(operation.step(&state));
        }
    }
    operations
}

fn to_text(form: Form, operations: &[Operation]) -> String {
    let mut events =
        vec![json!({"process": "nemesis", "type": "info", "f": FINAL_READS, "time": END})];
    for it in operations {
        for (kind, time) in ["invoke", it.outcome].into_iter().zip(it.times) {
            let value = if it.f == "read" && kind != "ok" { &Value::Null } else { &it.value };
            let mut event = match (form, if it.f == "append" { it.f } else { &it.f[..1] }) {
                (Form::Registers, _) => json!({"f": it.f, "key": KEYS[it.key], "value": value}),
                (_, f) => json!({"f": "txn", "value": [[f, KEYS[it.key], value]]}),
            };
            (event["process"], event["type"], event["time"]) =
                (json!(it.process), json!(kind), json!(time));
            events.push(event);
        }
    }
    events.sort_by_key(|event| event["time"].as_u64());
    events.iter().map(|event| event.to_string() + "\n").collect()
}

fn check(guarantees: &str, text: &str) -> Report {
    let spec = Spec::new().guarantees(Some(guarantees.parse().unwrap()));
    let spec = spec.model((guarantees == "all").then(|| "cas-register(nil)".parse().unwrap()));
    let spec = spec.clocks(Clocks::PERFECT);
    spec.check_reader(text.as_bytes(), "case").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn status(report: &Report, name: &str) -> Status {
    report.guarantees.iter().find(|row| row.guarantee == name).expect(name).verdict
}

/// Returns whether `left` has an order that respects each client, real time and the model.
fn is_linearizable(left: &[&Operation], states: &[Value; 2]) -> bool {
    let may_be_next = |&next: &usize| {
        left.iter().enumerate().filter(|(_, it)| it.outcome == "ok").all(|(n, other)| {
            other.times[1] >= left[next].times[0]
                && (other.process != left[next].process || n >= next)
        })
    };
    left.iter().all(|it| it.outcome != "ok")
        || (0..left.len()).filter(may_be_next).any(|next| {
            let (mut rest, mut states) = (left.to_vec(), states.clone());
            let operation = rest.remove(next);
            let after =
                operation.step(&states[operation.key]).filter(|_| operation.outcome != "fail");
            after.map(|after| states[operation.key] = after).is_some()
                && is_linearizable(&rest, &states)
        })
}

#[test]
#[ignore = "gate"]
fn no_guarantee_of_registers_is_violated_while_a_stronger_one_holds() {
    let (mut violations, mut across_keys) = (BTreeMap::new(), 0);
    for seed in 0..cases(100_000) {
        let operations = generate(Form::Registers, seed);
        let text = to_text(Form::Registers, &operations);
        let report = check("all", &text);
        let has_order = |keys: &[usize]| {
            let own = operations.iter().filter(|it| keys.contains(&it.key));
            is_linearizable(&own.collect::<Vec<_>>(), &Default::default())
        };
        let expected = if has_order(&[0, 1]) { Status::Held } else { Status::Violated };
        assert_eq!(status(&report, "linearizable"), expected, "{:?}\n{text}", report.warnings);
        assert_eq!(report.is_verified("linearizable"), expected == Status::Held, "{text}");
        across_keys +=
            usize::from(expected == Status::Violated && has_order(&[0]) && has_order(&[1]));
        let having = |wanted| {
            Guarantee::ALL
                .into_iter()
                .filter(|it| status(&report, it.as_str()) == wanted)
                .collect::<Vec<_>>()
        };
        for weak in having(Status::Violated) {
            *violations.entry(weak).or_insert(0) += 1;
            assert_eq!(expected, Status::Violated, "linearizable, but not {weak}\n{text}");
            let strong = having(Status::Held).into_iter().find(|strong| strong.implies(weak));
            assert_eq!(strong, None, "{weak} is violated\n{text}");
        }
    }
    assert!(Guarantee::hierarchy().iter().all(|it| violations.contains_key(it)), "{violations:?}");
    assert!(across_keys > 0);
}

#[test]
#[ignore = "gate"]
fn no_guarantee_of_transactions_is_violated_while_a_stronger_one_holds() {
    let mut losses = 0;
    // Each case is checked at every level.
    let count = if rashomon_prerequisite::IS_SLOW_TIER { 20_000 } else { 250 };
    for seed in 0..count {
        let form = [Form::RegisterTransactions, Form::ListTransactions][seed as usize % 2];
        let operations = generate(form, seed);
        let text = to_text(form, &operations);
        // Each level is checked by itself, so that it is not inferred from a stronger one.
        let alone =
            |level: Level| Spec::new().levels([level]).check_reader(text.as_bytes(), "case");
        let results: Vec<_> = Level::all()
            .map(|level| (level, alone(level).expect(&text).guarantees[0].verdict))
            .collect();
        for (weak, _) in results.iter().filter(|(_, status)| *status == Status::Violated) {
            let strong = results
                .iter()
                .find(|(level, status)| *status == Status::Held && level.implies(*weak));
            assert_eq!(strong, None, "{weak} is violated\n{text}");
        }
        let (earlier, finals) = operations.split_at(operations.len() - 2);
        let is_lost = |write: &Operation| {
            let last = &finals[write.key].value;
            let mut updates = earlier.iter().filter(|it| it.key == write.key && it.f != "read");
            if form == Form::ListTransactions {
                let found = last.as_array().into_iter().flatten().filter(|it| **it == write.value);
                return found.count()
                    < updates.filter(|it| it.outcome == "ok" && it.value == write.value).count();
            }
            !updates.any(|it| {
                it.value == *last
                    && (it.outcome == "info" || it.outcome == "ok" && it.times[1] >= write.times[0])
            })
        };
        let has_loss =
            earlier.iter().filter(|it| it.f != "read" && it.outcome == "ok").any(is_lost);
        let durability = status(&check("read-committed,no-lost-writes", &text), "no-lost-writes");
        assert_eq!(durability, if has_loss { Status::Violated } else { Status::Held }, "{text}");
        assert!(
            !(has_loss && results.contains(&(Level::STRICT_SERIALIZABLE, Status::Held))),
            "{text}"
        );
        losses += usize::from(has_loss);
    }
    assert!(losses > 20, "{losses}");
}
