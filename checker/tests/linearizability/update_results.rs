//! Tests the results of a key-value store's updates, against a definition that shares no code with the
//! model `kv`. Its store tells a missing key from an empty string.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::verdict::Report;
use rashomon_checker::{Options, Spec, VerdictKind};
use serde_json::json;

use crate::scribe::{NODES, Op, history};
use crate::thorough::cases;

type Content = Option<String>;

/// Performs `op`, and returns its result. Only the update `style.0` has one, of the kind `style.1`.
fn perform(op: &Op, content: &mut Content, style: (&str, &str)) -> Value {
    let value = |content: &Content| Value::from(content.as_deref());
    let old = content.clone();
    match (op.f, op.input.as_list()) {
        ("get", _) => return value(content),
        ("put", _) => *content = Some(op.input.name()),
        ("append", _) => *content.get_or_insert_default() += &op.input.name(),
        ("cas", Some([expected, new])) => {
            if *expected == value(&old) {
                *content = Some(new.name());
            }
            return Value::Bool(*expected == value(&old));
        }
        _ => *content = None,
    }
    match style.1 {
        _ if op.f != style.0 => Value::Nil,
        "old value" => value(&old),
        "new value" => value(content),
        "found flag" => Value::Bool(old.is_some()),
        "created flag" => Value::Bool(old.is_none()),
        "length" => Value::Int(content.as_ref().map_or(0, String::len) as i64),
        "count" => Value::Int(old.is_some().into()),
        "revision" => Value::Int(op.process as i64 + 1),
        "argument" => op.input.clone(),
        word => Value::text(word),
    }
}

fn has_order(content: &Content, rest: &[&Op], style: (&str, &str)) -> bool {
    let required = || rest.iter().filter(|op| op.kind == EventType::Ok);
    let can_be_next = |index: usize| {
        let (op, mut next) = (rest[index], content.clone());
        required().all(|other| op.call < other.ret)
            && (perform(op, &mut next, style) == op.output || op.kind == EventType::Info)
            && has_order(&next, &[&rest[..index], &rest[index + 1..]].concat(), style)
    };
    required().next().is_none() || (0..rest.len()).any(can_be_next)
}

/// Returns operations on `values`. An update's result comes from an earlier content at `error_rate`.
fn generate(style: (&'static str, &str), values: &[&str], error_rate: f64, seed: u64) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let other = *["append", "cas", "put"].choose(rng).unwrap();
    let mut contents = vec![None];
    let operation = |process: u64| {
        let f = *["get", "get", "put", "delete", other, style.0, style.0].choose(rng).unwrap();
        let [new, expected] = [(); 2].map(|()| Value::text(values.choose(rng).unwrap()));
        let input = match f {
            "get" | "delete" => Value::Nil,
            "cas" => Value::list([Some(expected).filter(|_| rng.random()).into(), new]),
            _ => new,
        };
        let kind = if rng.random_bool(0.1) { EventType::Info } else { EventType::Ok };
        let call = 1_000 + 100 * process - rng.random_range(0..9) * 10;
        let ret = 1_005 + 100 * process + rng.random_range(0..9) * 10;
        let (node, output) = (NODES[0], Value::Nil);
        let mut op = Op { process, node, f, key: "k", input, output, kind, error: None, call, ret };
        let mut content = contents[contents.len() - 1].clone();
        op.output = perform(&op, &mut content, style);
        if f == style.0 && rng.random_bool(error_rate) {
            op.output = perform(&op, &mut contents.choose(rng).unwrap().clone(), style);
        }
        contents.push(content);
        op
    };
    (0..14).map(operation).collect()
}

fn check_as(model: &str, ops: &[Op]) -> Report {
    let record = |op: &Op| {
        let Op { process, f, key, input, output, call, ret, .. } = op;
        let kind = op.kind.as_str();
        json!({"process": process, "type": kind, "f": f, "key": key, "value": input, "output": output, "call": call, "return": ret}).to_string() + "\n"
    };
    let text: String = ops.iter().map(record).collect();
    Spec::new()
        .model(Some(model.parse().unwrap()))
        .check_reader(text.as_bytes(), "h.jsonl")
        .unwrap()
}

const FORMS: [(&str, &[&str]); 5] = [
    ("put", &["old value"]),
    ("put", &["found flag", "created flag"]),
    ("append", &["old value", "new value"]),
    ("delete", &["old value"]),
    ("delete", &["found flag"]),
];

#[test]
#[ignore = "gate"]
fn a_history_is_valid_exactly_if_one_meaning_fits_throughout() {
    for (f, meanings) in FORMS {
        let (mut caught, mut unchecked) = (0, 0);
        for seed in 0..cases(4_000).max(200) {
            let style = (f, meanings[seed as usize % meanings.len()]);
            let ops = generate(style, &["a", "b", "c"], 0.3, seed);
            let fits =
                |meaning: &&str| has_order(&None, &ops.iter().collect::<Vec<_>>(), (f, meaning));
            let report = check_as("kv", &ops);
            let case = format!("{style:?}, seed {seed}: {} {:?}", report.why(), report.reading);
            let verdict =
                linearizability::check(&history(&ops, None), &Model::Kv, &Options::default());
            if matches!(verdict, Ok(Verdict::Invalid(_))) {
                assert!(
                    !meanings.iter().any(fits) && report.verdict() != VerdictKind::Valid,
                    "{case}"
                );
                caught += 1;
                continue;
            }
            assert_ne!(report.verdict(), VerdictKind::Violation, "{case}");
            match report.reading.iter().find_map(|line| line.split_once("checked as the ")) {
                Some((_, meaning)) => assert!(fits(&meaning), "{case}"),
                // Every result may be empty, true or the argument by chance.
                None => unchecked += u32::from(!meanings.iter().any(fits)),
            }
        }
        assert!(caught > unchecked, "{f} {meanings:?}: {caught}, {unchecked}");
    }
}

#[test]
fn a_store_that_tells_a_missing_key_from_an_empty_one_is_not_accused() {
    for (f, meanings) in FORMS {
        for seed in 0..cases(4_000) {
            let style = (f, meanings[seed as usize % meanings.len()]);
            let report = check_as("kv", &generate(style, &["a", ""], 0.0, seed));
            assert_ne!(
                report.verdict(),
                VerdictKind::Violation,
                "{style:?} {seed}: {}",
                report.why()
            );
        }
    }
}

#[test]
fn other_results_are_not_checked() {
    for f in ["put", "append", "delete"] {
        for result in ["length", "count", "revision", "argument", "OK", "stored"] {
            for seed in 0..cases(500) {
                let mut ops = generate((f, result), &["1", "2", "3", "d"], 0.0, seed);
                // A store that counts revisions also returns them from its puts.
                for put in ops.iter_mut().filter(|op| op.f == "put" && result == "revision") {
                    put.output = Value::Int(put.process as i64 + 1);
                }
                let report = check_as("kv", &ops);
                let is_checked = report.reading.iter().any(|line| line.contains("checked as"));
                assert!(!is_checked && report.counterexample.is_none(), "{f} {result} {seed}");
            }
        }
    }
}

/// Returns `length` operations of a correct store of the numbers below `values`, of which `overlap`
/// run at once. The update `f` returns `result`, which is nil for a missing key.
fn numbers(
    (f, result): (&str, &str),
    values: i64,
    overlap: u64,
    length: u64,
    seed: u64,
) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let (mut content, mut version) = (None, 0);
    let operation = |process: u64| {
        let own = *["get", "put", "put", "delete"].choose(rng).unwrap();
        let new = Some(rng.random_range(0..values)).filter(|_| own == "put");
        let output = content.and_then(|old: i64| match result {
            _ if own == "get" => Some(old),
            _ if own != f => None,
            "version" => Some(version),
            "revision" => Some(process as i64),
            "length" => Some(old.to_string().len() as i64),
            _ => Some(old),
        });
        if own != "get" {
            version = new.map_or(0, |_| version + 1);
            content = new;
        }
        let (input, output) = (new.map(Value::Int).into(), output.map(Value::Int).into());
        let (node, kind, call) = (NODES[0], EventType::Ok, 10 * process);
        let ret = call + 10 * overlap - 5;
        Op { process, node, f: own, key: "k", input, output, kind, error: None, call, ret }
    };
    (1..=length).map(operation).collect()
}

#[test]
#[ignore = "gate"]
fn versions_and_lengths_are_not_taken_for_the_small_numbers_that_were_written() {
    for f in ["put", "delete"] {
        for result in ["version", "revision", "length"] {
            for seed in 0..cases(2_000).max(100) {
                let [values, overlap, length] =
                    [[3, 5, 20], [1, 3, 6], [8, 30, 200]].map(|choices| {
                        *choices.choose(&mut ChaCha8Rng::seed_from_u64(seed * choices[2])).unwrap()
                    });
                let ops = numbers((f, result), values as i64, overlap, length, seed);
                let report = check_as("kv", &ops);
                let case = format!("{f} {result} {seed}: {}", report.why());
                assert_ne!(report.verdict(), VerdictKind::Violation, "{case}");
                let is_clear = length == 200 && overlap == 1;
                assert!(report.verdict() == VerdictKind::Valid || !is_clear, "{case}");
                let verdict =
                    linearizability::check(&history(&ops, None), &Model::Kv, &Options::default());
                assert!(matches!(verdict, Ok(Verdict::Valid(_))), "{case}");
            }
        }
    }
}

/// Returns 300 operations of a correct store of text, whose function `f` returns `result`. Each
/// write chooses one of `values`, or else has its own.
fn tokens(f: &'static str, values: &[&str], result: fn(&Op, u64) -> Value, seed: u64) -> Vec<Op> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let mut content = None;
    let operation = |process: u64| {
        let own = *["get", f, f, f, "delete"].choose(rng).unwrap();
        let value = values.choose(rng).map_or(format!("v{process};"), |value| value.to_string());
        let input = if own == f { Value::text(value) } else { Value::Nil };
        let (node, kind, call, output) = (NODES[0], EventType::Ok, 10 * process, Value::Nil);
        let mut op = Op {
            process,
            node,
            f: own,
            key: "k",
            input,
            output,
            kind,
            error: None,
            call,
            ret: call + 5,
        };
        op.output = perform(&op, &mut content, ("", ""));
        if own == f {
            op.output = result(&op, rng.random());
        }
        op
    };
    (1..=300).map(operation).collect()
}

#[test]
fn tokens_that_consist_of_written_values_are_not_taken_for_values() {
    let digits = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "a", "b", "c", "d", "e", "f"];
    let hash: fn(&Op, u64) -> Value = |_, random| Value::text(format!("{random:x}"));
    let node: fn(&Op, u64) -> Value = |_, random| Value::text(format!("n{}", random % 3));
    let tag: fn(&Op, u64) -> Value = |op, _| Value::text(format!("v{};", op.process * 9 / 10));
    for seed in 0..3 {
        for (ops, verdict) in [
            (tokens("append", &digits, hash, seed), VerdictKind::Valid),
            (tokens("put", &["n0", "n1", "n2"], node, seed), VerdictKind::Valid),
            (tokens("put", &[], tag, seed), VerdictKind::Unknown),
        ] {
            let report = check_as("kv", &ops);
            assert_eq!(report.verdict(), verdict, "{seed}: {}", report.why());
        }
    }
}

#[test]
fn a_lost_update_is_not_blamed_on_the_replacement_of_the_initial_value() {
    let ops = sequence(
        r#"[["put","a",null],["delete",null,"a"],["put","b",null],["put","c",null],["put","d","c"]]"#,
    );
    let report = check_as("kv", &ops);
    assert!(
        report.why().contains("(line 3)") && !report.why().contains("(line 1)"),
        "{}",
        report.why()
    );
}

#[test]
fn one_wrong_old_value_among_many_small_numbers_is_a_violation() {
    for (f, values, seed) in ["put", "delete"].into_iter().flat_map(|f| [(f, 5, 1), (f, 100, 2)]) {
        let mut ops = numbers((f, "old value"), values, 1, 300, seed);
        assert_eq!(check_as("kv", &ops).verdict(), VerdictKind::Valid);
        let wrong = ops.iter_mut().rfind(|op| op.f == f && !op.output.is_nil()).unwrap();
        wrong.output = Value::Nil;
        assert_eq!(check_as("kv", &ops).verdict(), VerdictKind::Violation, "{f} {values}");
    }
}

/// Returns operations that follow each other, from a list of `[f, argument, result]`.
fn sequence(steps: &'static str) -> Vec<Op> {
    let steps: Vec<(&str, Value, Value)> = serde_json::from_str(steps).unwrap();
    let op = |(call, (f, input, output))| {
        let (node, kind) = (NODES[0], EventType::Ok);
        Op { process: 0, node, f, key: "k", input, output, kind, error: None, call, ret: call + 1 }
    };
    (1..).step_by(2).zip(steps).map(op).collect()
}

#[test]
fn short_histories_get_their_verdicts() {
    use VerdictKind::{Unknown, Valid, Violation};

    for (steps, expected) in [
        (
            r#"[["put",2,1],["put",1,2],["put",5,3],["delete",null,5],["delete",null,5],["get",null,null]]"#,
            Valid,
        ),
        (
            r#"[["put",1,null],["put",0,null],["delete",null,1],["delete",null,0],["get",null,null]]"#,
            Valid,
        ),
        (r#"[["put",3,"OK"],["put",1,"OK"],["delete",null,3],["get",null,null]]"#, Valid),
        (r#"[["append",2,1],["append",1,2],["get",null,[2,1]]]"#, Valid),
        (r#"[["append",2,null],["append",3,2],["append",1,3],["get",null,[2,3,1]]]"#, Valid),
        (r#"[["put",7,null],["delete",null,7],["delete",null,null]]"#, Valid),
        (r#"[["put",7,null],["delete",null,7],["delete",null,7]]"#, Violation),
        (r#"[["put",10,null],["put",20,10],["put",30,10]]"#, Violation),
        (r#"[["put",1,null],["put",2,1],["put",3,1]]"#, Unknown),
        (r#"[["put","a",null],["put","b","a"],["put","c","a"],["put","d","a"]]"#, Violation),
        (
            r#"[["put","a",null],["put","b","a"],["put","c","a"],["put","d","a"],["put","e","a"]]"#,
            Unknown,
        ),
        (r#"[["put","a",-1],["put","b","a"],["get",null,"b"],["put","c","b"]]"#, Unknown),
        (r#"[["put","a",null],["put","b","a"],["put","c","b"],["put","d","x1"]]"#, Violation),
        (
            r#"[["append","o","to"],["append","t","to"],["append","p","to"],["get",null,"otp"]]"#,
            Valid,
        ),
        (r#"[["put","a","a"],["put","b","a"],["get",null,"b"]]"#, Unknown),
        (r#"[["append",700,"700"],["append",800,"800"],["get",null,[700,800]]]"#, Valid),
        (r#"[["put",null,null],["delete",null,true],["delete",null,false]]"#, Valid),
        (r#"[["append",1,[1]],["append",2,[1,2]]]"#, Valid),
        (r#"[["append",1,[1]],["append",2,[1,2]],["append",3,[1,2]]]"#, Violation),
        (r#"[["cas",["","a"],false],["put","",null],["cas",[null,"a"],false]]"#, Valid),
        (r#"[["put","",null],["cas",["","a"],false]]"#, Violation),
        (r#"[["put","",null],["delete",null,null],["cas",[null,"a"],false]]"#, Violation),
    ] {
        let report = check_as("kv", &sequence(steps));
        assert_eq!(report.verdict(), expected, "{steps}: {}", report.why());
        assert!(expected != Unknown || report.why().contains("kv(results=unchecked)"), "{steps}");
    }
}

#[test]
fn appends_with_results_need_no_get_for_their_model_to_be_detected() {
    let ops = sequence(r#"[["append","a",""],["append","b","a"],["append","c","a"]]"#);
    let report = Spec::new().check(history(&ops, None)).unwrap();
    assert_eq!(report.verdict(), VerdictKind::Violation, "{}", report.why());
}

#[test]
fn either_option_allows_every_update_to_be_retried() {
    let ops = sequence(
        r#"[["put","a",null],["delete",null,false],["put","b","b"],["put","c","b"],["get",null,"c"]]"#,
    );
    assert_eq!(check_as("kv", &ops).verdict(), VerdictKind::Violation);
    for model in ["kv(deletes=retried)", "kv(results=unchecked)"] {
        assert_eq!(check_as(model, &ops).verdict(), VerdictKind::Valid, "{model}");
    }
}

#[test]
fn a_violation_shows_the_results_and_the_option_that_ignores_them() {
    let ops = sequence(r#"[["put","a",null],["put","b","a"],["put","c",null],["get",null,"c"]]"#);
    let report = check_as("kv", &ops);
    assert!(
        report.why().contains(r#"put "c" and got the old value nil (line 3)"#),
        "{}",
        report.why()
    );
    let shown = report.counterexample.as_ref().unwrap().shown();
    assert_eq!(shown[shown.len() - 1].label, r#"put "c" -> nil"#);
    let overruled = check_as(report.hint.unwrap().split('\'').nth(1).unwrap(), &ops);
    assert_eq!(overruled.verdict(), VerdictKind::Valid);
    assert!(overruled.warnings[0].contains("the result of `put`"), "{:?}", overruled.warnings);
}
