//! Tests that the guarantees do not depend on which values a history uses, including the initial one.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::consistency::staleness::staleness;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::model::built_in::Model;

use super::hierarchy::{MODELS, generator};
use super::random_history;
use crate::scribe::{NODES, Op, history};
use crate::thorough::cases;

/// Returns `ops` with `nil` and `other` exchanged. A delete is a write of `nil`.
fn exchange_nil(ops: &[Op], other: &Value) -> Vec<Op> {
    fn exchange(value: &Value, other: &Value) -> Value {
        match value.as_list() {
            Some(pair) => Value::list(pair.iter().map(|value| exchange(value, other))),
            None if value.is_nil() => other.clone(),
            None if value == other => Value::Nil,
            None => value.clone(),
        }
    }
    let exchanged = |op: &Op| {
        let input = if op.f == "read" { Value::Nil } else { exchange(&op.input, other) };
        let f = match op.f {
            "write" | "delete" if input.is_nil() => "delete",
            "delete" => "write",
            f => f,
        };
        Op { f, input, output: exchange(&op.output, other), ..op.clone() }
    };
    ops.iter().map(exchanged).collect()
}

fn violates(ops: &[Op], end: Option<u64>, guarantees: &[Guarantee], options: &Options) -> bool {
    let rows = check(&history(ops, end), guarantees, options);
    rows.iter().any(|row| matches!(row.result, GuaranteeResult::Violated(_)))
}

#[test]
fn the_name_of_the_initial_value_changes_no_consistency_model() {
    let models = MODELS.map(|(model, _)| model);
    for seed in 0..cases(10_000) {
        let ops = generator::generate(&mut ChaCha8Rng::seed_from_u64(seed), 8);
        // The generator never uses -1, often writes 1, and only reads 99.
        let initial = Value::Int([-1, 1, 99][seed as usize % 3]);
        let renamed = exchange_nil(&ops, &initial);
        // A read of nil may also be one of a named initial value.
        if renamed
            .iter()
            .any(|op| op.output.is_nil() || op.input.as_list().is_some_and(|it| it[0].is_nil()))
        {
            continue;
        }
        let expected = check(&history(&ops, None), &models, &Options::default());
        let options = Options { initial, ..Options::default() };
        for (row, expected) in
            check(&history(&renamed, None), &models, &options).iter().zip(expected)
        {
            assert_eq!(
                std::mem::discriminant(&row.result),
                std::mem::discriminant(&expected.result),
                "seed {seed}: {row:?}, but expected {expected:?}"
            );
        }
    }
}

#[test]
#[ignore = "gate"]
fn the_name_of_the_initial_value_changes_no_eventual_or_session_guarantee() {
    let groups: [&[Guarantee]; 7] = [
        &[Guarantee::Convergence],
        // A lost delete becomes a lost write.
        &[Guarantee::NoLostWrites, Guarantee::NoResurrection],
        &[Guarantee::NoValuesFromNowhere],
        &[Guarantee::ReadYourWrites],
        &[Guarantee::MonotonicReads],
        &[Guarantee::MonotonicWrites],
        &[Guarantee::WritesFollowReads],
    ];
    for seed in 0..cases(15_000) {
        let (ops, end) = random_history(&mut ChaCha8Rng::seed_from_u64(seed), false);
        let clocks = [Clocks::PERFECT, Clocks::Hybrid, Clocks::Unknown][seed as usize % 3];
        let absent = Options { clocks, ..Options::default() };
        let zero = Options { initial: Value::Int(0), ..absent.clone() };
        let renamed = exchange_nil(&ops, &zero.initial);
        for group in groups {
            let expected = violates(&ops, Some(end), group, &absent);
            assert_eq!(
                violates(&renamed, Some(end), group, &zero),
                expected,
                "seed {seed}: {group:?}"
            );
        }
        let expected = staleness(&history(&ops, None), &absent);
        assert_eq!(staleness(&history(&renamed, None), &zero), expected, "seed {seed}");
    }
}

#[test]
fn no_guarantee_holds_only_because_the_initial_value_was_not_named() {
    let mut violations = 0;
    for seed in 0..cases(15_000) {
        let (ops, end) = random_history(&mut ChaCha8Rng::seed_from_u64(seed), false);
        let recorded = history(&ops, Some(end));
        let clocks = [Clocks::PERFECT, Clocks::Hybrid, Clocks::Unknown][seed as usize % 3];
        let unnamed = Options { clocks, ..Options::default() };
        // The generator only reads 99.
        let named = Options { initial: Value::Int(99), ..unnamed.clone() };
        if ops.iter().all(|op| op.output != named.initial) {
            continue;
        }
        let guarantees = Guarantee::outside_hierarchy();
        let rows = check(&recorded, guarantees, &unnamed);
        for (row, expected) in rows.iter().zip(check(&recorded, guarantees, &named)) {
            if matches!(expected.result, GuaranteeResult::Violated(_)) {
                let holds = matches!(row.result, GuaranteeResult::Held { .. });
                assert!(!holds, "seed {seed}: {row:?}, but with its initial value: {expected:?}");
                violations += 1;
            }
        }
    }
    assert!(violations > 100, "{violations}");
}

#[test]
fn a_register_of_lists_has_the_results_of_a_register_of_numbers() {
    fn wrap(value: &Value) -> Value {
        match value.as_list() {
            Some(pair) => Value::list(pair.iter().map(wrap)),
            None if value.is_nil() => Value::Nil,
            None => Value::list([value.clone()]),
        }
    }
    for seed in 0..cases(5_000) {
        let (ops, end) = random_history(&mut ChaCha8Rng::seed_from_u64(seed), false);
        // A list that is neither initial nor written is a list of siblings.
        let is_written = ops.iter().any(|op| matches!(op.f, "write" | "cas"));
        let initial = if is_written { Value::Nil } else { Value::Int(99) };
        let results = |ops: &[Op], initial| {
            let options = Options { initial, ..Options::default() };
            let rows = check(&history(ops, Some(end)), &Guarantee::ALL, &options);
            rows.iter().map(|row| std::mem::discriminant(&row.result)).collect::<Vec<_>>()
        };
        let wrapped =
            |op: &Op| Op { input: wrap(&op.input), output: wrap(&op.output), ..op.clone() };
        let lists: Vec<Op> = ops.iter().map(wrapped).collect();
        assert_eq!(results(&lists, wrap(&initial)), results(&ops, initial), "seed {seed}");
    }
}

/// Returns successive operations of one process, on alternating nodes. Operation n starts at 10 n.
fn sequence(steps: &[(&'static str, Option<i64>)]) -> Vec<Op> {
    let op = |(number, &(f, value)): (usize, &(&'static str, Option<i64>))| {
        let output = value.map_or(Value::Nil, Value::Int);
        let input = if f == "read" { Value::Nil } else { output.clone() };
        let call = 10 * (number as u64 + 1);
        let node = NODES[number % 2];
        let kind = EventType::Ok;
        Op { process: 0, node, f, key: "x", input, output, kind, error: None, call, ret: call + 1 }
    };
    steps.iter().enumerate().map(op).collect()
}

#[test]
fn the_initial_value_differs_from_an_absent_key() {
    let options = Options { initial: Value::Int(0), ..Options::default() };
    for (guarantee, steps) in [
        (Guarantee::NoResurrection, [("delete", None), ("read", Some(0)), ("read", Some(0))]),
        (Guarantee::ReadYourWrites, [("delete", None), ("read", Some(0)), ("read", Some(0))]),
        (Guarantee::Convergence, [("delete", None), ("read", Some(0)), ("read", None)]),
        (Guarantee::NoLostWrites, [("write", Some(1)), ("read", None), ("read", None)]),
        (Guarantee::ReadYourWrites, [("write", Some(1)), ("read", None), ("read", None)]),
    ] {
        assert!(violates(&sequence(&steps), Some(15), &[guarantee], &options), "{guarantee}");
    }
}

#[test]
fn a_counter_without_additions_may_be_absent_or_zero() {
    let options = Options::of(&Model::Counter, Clocks::PERFECT);
    for second in [None, Some(0), Some(1)] {
        let mut ops = sequence(&[("add", Some(1)), ("read", None), ("read", second)]);
        ops[0].key = "other";
        for ops in [&ops[..], &ops[1..]] {
            assert_eq!(violates(ops, Some(15), &Guarantee::ALL, &options), second == Some(1));
        }
        ops[0] = Op { process: 1, key: "x", kind: EventType::Info, ..ops[0].clone() };
        assert_eq!(violates(&ops, Some(15), &Guarantee::ALL, &options), second == Some(1));
    }
}

#[test]
fn the_spelling_of_an_empty_value_does_not_change_the_data_type() {
    let empty_text = [Value::Nil, Value::text(""), Value::list([])];
    let zero = [Value::Nil, Value::Int(0)];
    for (model, f, input, spellings) in [
        (Model::KV, "write", Value::text(""), &empty_text[..]),
        (Model::KV, "write", Value::list([]), &empty_text),
        (Model::KV, "append", Value::text(""), &empty_text),
        (Model::Counter, "add", Value::Int(0), &zero),
        (Model::Counter, "increment", Value::Int(0), &zero),
    ] {
        let options = Options::of(&model, Clocks::PERFECT);
        let mut ops = sequence(&[(f, None), ("read", None), ("read", None)]);
        ops[0].input = input;
        for first in spellings {
            for second in spellings {
                ops[1].output = first.clone();
                ops[2].output = second.clone();
                assert!(!violates(&ops, Some(15), &Guarantee::ALL, &options), "{model}: {ops:?}");
            }
        }
    }
}

#[test]
fn a_healthy_key_does_not_hide_a_lost_append() {
    let options = Options::of(&Model::KV, Clocks::PERFECT);
    let [a, b, empty] = ["a", "b", ""].map(Value::text);
    let list = Value::list([a.clone()]);
    for (first, kind) in [(&a, EventType::Ok), (&empty, EventType::Ok), (&empty, EventType::Fail)] {
        for result in [&a, &list] {
            let writes = [("append", None), ("append", None), ("write", Some(1))];
            let reads = [("read", Some(1)), ("read", Some(1)), ("read", None), ("read", None)];
            let mut ops = sequence(&[&writes[..], &reads].concat());
            ops[0] = Op { input: first.clone(), kind, ..ops[0].clone() };
            ops[1].input = b.clone();
            ops[2..5].iter_mut().for_each(|op| op.key = "healthy");
            ops[5].output = result.clone();
            if *result == a {
                assert!(!violates(&ops, Some(35), &Guarantee::ALL, &options));
            }
            let guarantees = [Guarantee::Convergence, Guarantee::NoLostWrites];
            for row in check(&history(&ops, Some(35)), &guarantees, &options) {
                match row.result {
                    GuaranteeResult::Violated(_) if *result == list => {}
                    GuaranteeResult::Unknown { why } if *result == a => {
                        assert!(why.contains("not to a string"), "{why}");
                    }
                    other => panic!("{}: {other:?} for {ops:?}", row.guarantee),
                }
            }
        }
    }
}
