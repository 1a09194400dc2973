//! Tests the consistency guarantees against their definitions, against simulated correct and buggy
//! stores, and on example histories.

mod assumptions;
mod atomicity;
pub(crate) mod brute;
mod collections;
mod eventual;
mod figures;
pub(crate) mod hierarchy;
mod indeterminate_cas;
mod orders;
pub(crate) mod scribe;
mod set_removals;
mod staleness;
mod stores;
mod values;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;

use crate::thorough::cases;
use brute::Facts;
use scribe::{NODES, Op, history};

/// Number of random histories of each kind.
const CASES: u64 = cases(40_000);

/// Returns a small random history of one key, and the time at which its final reads start.
fn random_history(rng: &mut ChaCha8Rng, siblings: bool) -> (Vec<Op>, u64) {
    let mut ops: Vec<Op> = Vec::new();
    let mut time = 0;
    let mut idle_from = vec![0; rng.random_range(1..4)];
    let mut process: Vec<u64> = (0..idle_from.len() as u64).collect();
    let mut values: Vec<Value> = Vec::new();
    let deletes = rng.random_bool(0.3);
    for number in 0..rng.random_range(2..7) {
        let client = rng.random_range(0..idle_from.len());
        time = time.max(idle_from[client]) + rng.random_range(1..30) * 10;
        let fresh = Value::Int(number + 1);
        let random_value = |rng: &mut ChaCha8Rng, values: &[Value]| match values.len() {
            0 => Value::Nil,
            len => values[rng.random_range(0..len)].clone(),
        };
        let (f, input) = match rng.random_range(0..10) {
            0 if deletes => ("delete", Value::Nil),
            1 => ("cas", Value::list([random_value(rng, &values), fresh.clone()])),
            0..5 => ("write", fresh.clone()),
            _ => ("read", Value::Nil),
        };
        if f == "write" || f == "cas" {
            values.push(fresh);
        }
        let kind = match rng.random_range(0..10) {
            0 if f != "read" => EventType::Info,
            2..5 if f == "cas" => EventType::Info,
            1 => EventType::Fail,
            _ => EventType::Ok,
        };
        let ret = time + rng.random_range(1..60) * 10;
        let invoker = process[client];
        if kind == EventType::Info {
            process[client] += 100;
        }
        idle_from[client] = ret;
        let call = time + number as u64 % 10;
        let output = if f == "read" { Value::Nil } else { input.clone() };
        let node = NODES[rng.random_range(0..2)];
        ops.push(Op {
            process: invoker,
            node,
            f,
            key: "x",
            input,
            output,
            kind,
            error: None,
            call,
            ret: ret + 5,
        });
    }
    let end = idle_from.iter().max().unwrap_or(&0).max(&time) + 1_000;
    for (number, node) in NODES[..rng.random_range(0..3)].iter().enumerate() {
        let (process, call) = (1_000 + number as u64, end + 10 + number as u64 * 10);
        let (input, output, kind) = (Value::Nil, Value::Nil, EventType::Ok);
        let (f, key) = ("read", "x");
        ops.push(Op {
            process,
            node,
            f,
            key,
            input,
            output,
            kind,
            error: None,
            call,
            ret: call + 5,
        });
    }
    unique_times(&mut ops);
    for read in ops.iter_mut().filter(|op| op.f == "read" && op.kind == EventType::Ok) {
        let mut random_value = || match rng.random_range(0..12) {
            0 => Value::Nil,
            1 => Value::Int(99),
            _ if values.is_empty() => Value::Nil,
            _ => values[rng.random_range(0..values.len())].clone(),
        };
        read.output = match siblings {
            false => random_value(),
            true => {
                let mut items: Vec<Value> =
                    (0..3).map(|_| random_value()).filter(|it| !it.is_nil()).collect();
                items.sort();
                items.dedup();
                // Return at most two siblings, so that some can be missing.
                items.truncate(2);
                Value::list(items)
            }
        };
    }
    (ops, end * 100)
}

/// Makes all times unique, preserving their order.
fn unique_times(ops: &mut [Op]) {
    for (number, op) in ops.iter_mut().enumerate() {
        op.call = op.call * 100 + number as u64 * 2;
        op.ret = op.ret * 100 + number as u64 * 2 + 1;
    }
}

#[derive(Default)]
struct Tally(BTreeMap<&'static str, [u64; 2]>);

impl Tally {
    /// Asserts that `finding` agrees with the definition's result, `holds`.
    fn compare(
        &mut self,
        guarantee: Guarantee,
        finding: &GuaranteeResult,
        holds: bool,
        context: &str,
    ) {
        let name = guarantee.as_str();
        match finding {
            GuaranteeResult::Violated(violation) => {
                assert!(
                    !holds,
                    "{context}: {name} holds, but the checker reported: {}",
                    violation.sentence
                );
                assert!(!violation.proof.is_empty(), "{context}: {name} without proof");
                self.0.entry(name).or_default()[1] += 1;
            }
            GuaranteeResult::Held { .. } => {
                assert!(holds, "{context}: the checker missed a violation of {name}");
                self.0.entry(name).or_default()[0] += 1;
            }
            GuaranteeResult::Unknown { .. } => {}
        }
    }

    fn assert_both_verdicts(&self, guarantees: &[Guarantee]) {
        for guarantee in guarantees {
            let counts = self.0.get(guarantee.as_str()).copied().unwrap_or_default();
            let min_count = CASES / 400;
            assert!(
                counts.iter().all(|count| *count > min_count),
                "{guarantee} is one-sided: {counts:?}"
            );
        }
    }
}

#[test]
fn registers_match_the_definitions() {
    let mut tally = Tally::default();
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (ops, end) = random_history(&mut rng, false);
        let skewed = Clocks::Within(Duration::from_nanos(20_000));
        let clocks = [Clocks::PERFECT, skewed, Clocks::Hybrid, Clocks::Unknown][seed as usize % 4];
        let options = Options { clocks, ..Options::default() };
        let facts = Facts::of(&ops, end, clocks);
        let rows = check(&history(&ops, Some(end)), Guarantee::outside_hierarchy(), &options);
        let context = format!("seed {seed}, {clocks:?}");
        for row in rows.iter().filter(|row| row.guarantee != Guarantee::NoFalseConcurrency) {
            if let Some(holds) = facts.register_has(row.guarantee) {
                tally.compare(row.guarantee, &row.result, holds, &context);
            }
        }
    }
    tally.assert_both_verdicts(
        &Guarantee::outside_hierarchy()[..Guarantee::outside_hierarchy().len() - 1],
    );
}

#[test]
fn siblings_match_the_definitions() {
    let mut tally = Tally::default();
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(CASES + seed);
        let (ops, end) = random_history(&mut rng, true);
        if !ops.iter().any(|op| op.f == "read" && op.output.as_list().is_some()) {
            continue;
        }
        let facts = Facts::of(&ops, end, Clocks::Unknown);
        let rows =
            check(&history(&ops, Some(end)), Guarantee::outside_hierarchy(), &Options::default());
        let context = format!("seed {seed}");
        for row in &rows {
            let holds = match row.guarantee {
                Guarantee::Convergence => facts.converged(),
                Guarantee::NoLostWrites => facts.no_value_lost(),
                Guarantee::NoResurrection => facts.no_resurrection(),
                Guarantee::NoValuesFromNowhere => facts.nothing_from_nowhere(),
                Guarantee::ReadYourWrites => facts.siblings_read_your_writes(),
                Guarantee::MonotonicReads => facts.siblings_monotonic_reads(),
                Guarantee::NoFalseConcurrency => facts.no_false_concurrency(),
                _ => continue,
            };
            tally.compare(row.guarantee, &row.result, holds, &context);
        }
    }
    let checked = Guarantee::outside_hierarchy().iter().copied().filter(|guarantee| {
        !matches!(guarantee, Guarantee::MonotonicWrites | Guarantee::WritesFollowReads)
    });
    tally.assert_both_verdicts(&checked.collect::<Vec<_>>());
}

/// Compares every consistency model on random histories. `cargo run --release --example fuzz_consistency` runs
/// more cases.
#[test]
#[ignore = "gate"]
fn consistency_models_match_the_definitions() {
    const HISTORIES: u64 = cases(100_000);
    let tally = hierarchy::compare_all(0..HISTORIES, 8);
    for (model, counts) in &tally {
        assert!(
            counts[..2].iter().all(|count| *count > HISTORIES * 8 / 100),
            "{model}: {counts:?}"
        );
    }
}

/// Checks a valid history of 100,000 operations by 20 processes on one key.
#[test]
#[ignore = "gate"]
fn a_long_valid_history_is_decided() {
    let mut ops = Vec::new();
    let mut value = Value::Nil;
    for number in 0..100_000u64 {
        let (call, ret) = (number * 10, number * 10 + 5);
        let f = if number % 2 == 0 { "write" } else { "read" };
        if number % 2 == 0 {
            value = Value::Int(number as i64);
        }
        let input = if f == "write" { value.clone() } else { Value::Nil };
        let (process, node, output) = (number / 2 % 20, NODES[number as usize % 3], value.clone());
        ops.push(Op {
            process,
            node,
            f,
            key: "x",
            input,
            output,
            kind: EventType::Ok,
            error: None,
            call,
            ret,
        });
    }
    let rows = check(&history(&ops, None), &Guarantee::ALL, &Options::default());
    for row in rows {
        let is_final = matches!(
            row.guarantee,
            Guarantee::Convergence | Guarantee::NoLostWrites | Guarantee::NoResurrection
        );
        match row.result {
            GuaranteeResult::Held { .. } => assert!(!is_final, "{}", row.guarantee),
            GuaranteeResult::Unknown { .. } => assert!(is_final, "{}", row.guarantee),
            GuaranteeResult::Violated(violation) => {
                panic!("{}: {}", row.guarantee, violation.sentence)
            }
        }
    }
}

#[test]
fn guarantee_names_round_trip() {
    for guarantee in Guarantee::ALL {
        assert_eq!(guarantee.as_str().parse(), Ok(guarantee));
    }
    let error = "convergance".parse::<Guarantee>().unwrap_err().to_string();
    assert!(error.contains("convergence, no-lost-writes"), "{error}");
}
