//! Tests the results of a key-value store's updates, against a definition that shares no code with the
//! model `kv`. Its store tells a missing key from an empty string.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::verdict::Report;
use rashomon_checker::{Spec, VerdictKind};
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

const FORMS: [(&str, &[&str]); 6] = [
    ("put", &["old value"]),
    ("put", &["found flag"]),
    ("append", &["old value", "new value"]),
    ("append", &["found flag"]),
    ("delete", &["old value"]),
    ("delete", &["found flag"]),
];

/// Returns the model that states the meaning of results in `style`.
fn stating((_, meaning): (&str, &str)) -> String {
    format!("kv(results={})", meaning.split(' ').next().unwrap())
}

#[test]
#[ignore = "gate"]
fn results_are_decided_with_their_meaning_and_never_misjudged_without() {
    for (f, meanings) in FORMS.into_iter().chain([("put", &["created flag"][..])]) {
        let mut violations = 0;
        for seed in 0..cases(4_000).max(120) {
            let style = (f, meanings[seed as usize % meanings.len()]);
            let ops = generate(style, &["a", "b", "c"], 0.3, seed);
            let fits =
                |meaning: &&str| has_order(&None, &ops.iter().collect::<Vec<_>>(), (f, meaning));
            let [stated, unstated] = [&stating(style), "kv"].map(|model| check_as(model, &ops));
            let case = format!("{style:?}, seed {seed}: {} {}", stated.why(), unstated.why());
            // Only the results are wrong.
            assert_ne!(unstated.verdict(), VerdictKind::Violation, "{case}");
            let meaning =
                unstated.reading.iter().find_map(|line| line.split_once("checked as the "));
            // Every result may be empty or the argument by chance.
            let Some((_, meaning)) = meaning else { continue };
            assert_eq!(unstated.verdict() == VerdictKind::Valid, fits(&meaning), "{case}");
            assert_eq!(stated.verdict() == VerdictKind::Violation, !fits(&style.1), "{case}");
            violations += u32::from(!fits(&style.1));
        }
        assert!(violations > 5, "{f} {meanings:?}: {violations}");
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
fn acknowledgements_are_not_checked() {
    for f in ["put", "append", "delete"] {
        for result in ["length", "count", "revision", "argument", "OK", "stored"] {
            for seed in 0..cases(500) {
                let report = check_as("kv", &generate((f, result), &["a", "b", "c"], 0.0, seed));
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
fn versions_and_lengths_among_small_numbers_are_no_violation() {
    for f in ["put", "delete"] {
        for result in ["version", "revision", "length"] {
            for seed in 0..cases(2_000) {
                let report = check_as("kv", &numbers((f, result), 5, 1 + seed % 4, 30, seed));
                assert_ne!(report.verdict(), VerdictKind::Violation, "{f} {result} {seed}");
            }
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
        let verdicts = ["kv", "kv(results=old)"].map(|model| check_as(model, &ops).verdict());
        assert_eq!(verdicts, [VerdictKind::Unknown, VerdictKind::Violation], "{f} {values}");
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
        (r#"[["put",20,1],["put",10,2],["delete",null,3],["get",null,null]]"#, Valid),
        (r#"[["put",2,1],["put",1,2],["delete",null,3],["get",null,null]]"#, Unknown),
        (r#"[["put",1,null],["put",0,null],["delete",null,1],["delete",null,0]]"#, Valid),
        (r#"[["put",3,"OK"],["put",1,"OK"],["delete",null,1],["get",null,null]]"#, Valid),
        (r#"[["put",3,"done!"],["delete",null,"done!"],["delete",null,false]]"#, Valid),
        (r#"[["put",3,true],["get",null,3]]"#, Unknown),
        (r#"[["put",7,null],["delete",null,7],["delete",null,null]]"#, Valid),
        (r#"[["put",7,null],["delete",null,7],["delete",null,7]]"#, Unknown),
        (r#"[["put",7,null],["delete",null,7],["put",8,null],["put",9,77]]"#, Unknown),
        (r#"[["put",1,null],["put",2,1],["put",3,1],["get",null,2]]"#, Violation),
        (r#"[["put","a",-1],["put","b","a"],["get",null,"b"],["put","c","b"]]"#, Unknown),
        (r#"[["append","o","to"],["append","x","to"],["get",null,"ox"]]"#, Valid),
        (r#"[["put","a",null],["append","b","a"],["append","c","ab"]]"#, Valid),
        (r#"[["append",700,"700"],["append",800,"800"],["get",null,[700,800]]]"#, Valid),
        (r#"[["put",null,null],["delete",null,false],["get",null,null]]"#, Valid),
        (r#"[["append",1,[1]],["append",2,[1,2]]]"#, Valid),
        (r#"[["append",1,[1]],["append",2,[1,2]],["append",3,[1,2]]]"#, Unknown),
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
    assert!(report.why().contains("kv(results=old)"), "{}", report.why());
}

#[test]
fn unchecked_results_allow_every_update_to_be_retried() {
    let ops = sequence(
        r#"[["put","a",null],["delete",null,false],["put","b","b"],["put","c","b"],["get",null,"c"]]"#,
    );
    assert_eq!(check_as("kv", &ops).verdict(), VerdictKind::Unknown);
    assert_eq!(check_as("kv(results=unchecked)", &ops).verdict(), VerdictKind::Valid);
}

#[test]
fn the_counterexample_of_a_meaning_shows_the_results() {
    let ops = sequence(r#"[["put","a",null],["put","b","a"],["put","c",null],["get",null,"c"]]"#);
    let report = check_as("kv", &ops);
    assert!(
        report.why().contains(r#"put "c" and got the old value nil (line 3)"#),
        "{}",
        report.why()
    );
    let shown = report.counterexample.as_ref().unwrap().shown();
    assert_eq!(shown[shown.len() - 1].label, r#"put "c" -> nil"#);
}
