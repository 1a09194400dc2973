//! A history has one verdict, in whichever format and with whichever names it is written.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::{Spec, VerdictKind};
use serde_json::{Value as Json, json};

use crate::thorough::cases;

struct Operation {
    process: usize,
    is_write: bool,
    argument: Json,
    result: Json,
    call: usize,
    ret: usize,
}

/// Returns operations of which some overlap, and some read a value that is old, absent or odd.
fn generate(seed: u64) -> Vec<Operation> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let odd =
        [json!(null), json!(""), json!("nil"), json!("not-found"), json!("red wine"), json!(0)];
    let returns_old_values = rng.random_bool(0.3);
    let mut values = vec![Json::Null];
    let operation = |process: usize| {
        let is_write = process == 1 || process != 2 && rng.random();
        let observed = match rng.random_range(0..12) {
            0 => odd.choose(rng).unwrap().clone(),
            1 => values.choose(rng).unwrap().clone(),
            _ => values.last().unwrap().clone(),
        };
        let argument = match is_write {
            true if process > 1 && rng.random_bool(0.1) => json!(""),
            true => json!(format!("v{process}")),
            false => Json::Null,
        };
        values.extend(is_write.then(|| argument.clone()));
        let result = if is_write && !returns_old_values { argument.clone() } else { observed };
        let (call, ret) = (10 * process, 10 * process + [5, 5, 17].choose(rng).unwrap());
        Operation { process, is_write, argument, result, call, ret }
    };
    (0..6).map(operation).collect()
}

fn edn(value: &Json) -> String {
    if value.is_null() { "nil".to_owned() } else { value.to_string() }
}

/// Returns `operations` in each format, with a file name for it.
fn spellings(operations: &[Operation], [read, write]: [&str; 2]) -> Vec<(&'static str, String)> {
    let f = |operation: &Operation| if operation.is_write { write } else { read };
    let mut events: Vec<(usize, &str, &Json, &Operation)> = operations
        .iter()
        .flat_map(|it| [(it.call, "invoke", &it.argument, it), (it.ret, "ok", &it.result, it)])
        .collect();
    events.sort_by_key(|(time, ..)| *time);
    let of_events = |line: &dyn Fn(&str, &Json, &Operation) -> String| -> Vec<String> {
        events.iter().map(|(_, kind, value, it)| line(kind, value, it) + "\n").collect()
    };
    let of_operations = |line: &dyn Fn(&Operation) -> String| -> String {
        operations.iter().map(|it| line(it) + "\n").collect()
    };
    let objects = of_events(&|kind, value, it| {
        json!({"process": it.process, "type": kind, "f": f(it), "value": value}).to_string()
    });
    let maps = of_events(&|kind, value, it| {
        format!("{{:process {}, :type :{kind}, :f :{}, :value {}}}", it.process, f(it), edn(value))
    });
    let log = of_events(&|kind, value, it| {
        format!("{}\t:{kind}\t:{}\t{}", it.process, f(it), edn(value))
    });
    let whole = of_operations(&|it| {
        let Operation { process, argument, result, call, ret, .. } = it;
        json!({"process": process, "f": f(it), "value": argument, "output": result, "call": call, "return": ret}).to_string()
    });
    let cell = |value: &Json| format!("\"{}\"", value.to_string().replace('"', "\"\""));
    let table = of_operations(&|it| {
        let Operation { process, argument, result, call, ret, .. } = it;
        format!("{process},{},{},{},{call},{ret}", f(it), cell(argument), cell(result))
    });
    vec![
        ("events.jsonl", objects.concat()),
        ("array.json", format!("[{}]", objects.join(","))),
        ("history.edn", maps.concat()),
        ("history.txt", log.concat()),
        ("operations.jsonl", whole),
        ("operations.csv", format!("process,f,value,output,call,return\n{table}")),
    ]
}

#[test]
fn every_format_and_every_name_gives_one_verdict() {
    let mut seen = Vec::new();
    for seed in 0..cases(5_000).max(150) {
        let (operations, mut first) = (generate(seed), None);
        for names in [["read", "write"], ["get", "put"], ["r", "w"]] {
            for (file, text) in spellings(&operations, names) {
                let report = Spec::new().check_reader(text.as_bytes(), file).unwrap();
                let case = format!("{file}\n{text}{}", report.why());
                let (verdict, other) = first.get_or_insert((report.verdict(), case.clone()));
                assert_eq!(report.verdict(), *verdict, "seed {seed}: {case}\n{other}");
            }
        }
        seen.extend(first.map(|(verdict, _)| verdict));
    }
    for verdict in [VerdictKind::Valid, VerdictKind::Violation, VerdictKind::Unknown] {
        assert!(seen.contains(&verdict), "{verdict:?}");
    }
}

/// Returns whether some order of `rest` is legal from `state`, which is `None` before the first write.
fn has_order(state: Option<&Json>, rest: &[&Operation]) -> bool {
    let can_be_next = |index: usize| {
        let (next, others) = (rest[index], [&rest[..index], &rest[index + 1..]].concat());
        let is_legal = match state {
            _ if next.is_write => true,
            Some(value) => next.result == *value,
            None => next.result.is_null() || next.result == json!("v3"),
        };
        is_legal
            && others.iter().all(|other| next.call < other.ret)
            && has_order(if next.is_write { Some(&next.argument) } else { state }, &others)
    };
    rest.is_empty() || (0..rest.len()).any(can_be_next)
}

#[test]
fn with_a_named_initial_value_nil_is_accepted_exactly_before_the_first_write() {
    for seed in 0..cases(20_000).max(400) {
        let mut operations = generate(seed);
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        for operation in &mut operations {
            let early = [json!(null), json!("v3")].choose(rng).unwrap().clone();
            operation.result = match operation.is_write {
                true => operation.argument.clone(),
                false if rng.random_bool(0.3) || !operation.result.to_string().contains('v') => {
                    early
                }
                false => operation.result.clone(),
            };
            operation.ret += rng.random_range(0..4) * 10;
        }
        let (file, text) = spellings(&operations, ["read", "write"]).swap_remove(2);
        let spec = Spec::new().model(Some("register(v3)".parse().unwrap()));
        let report = spec.check_reader(text.as_bytes(), file).unwrap();
        let is_valid = has_order(None, &operations.iter().collect::<Vec<_>>());
        let expected = if is_valid { VerdictKind::Valid } else { VerdictKind::Violation };
        assert_eq!(report.verdict(), expected, "seed {seed}\n{text}{}", report.why());
    }
}
