//! Tests the checker's entry point on random register histories. Streaming a history must give the
//! same verdict as checking the whole file, wherever the input pauses. Explanations and hints must
//! be true.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::Write;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{CheckError, Report};
use rashomon_checker::{History, Options, Spec, VerdictKind};
use serde_json::{Value, json};

/// The key of an operation, its value to write, and its result once it has taken effect.
type PendingOperation = (usize, Option<i64>, Option<i64>);

/// Generates the events of three clients on `keys` registers. Some reads are wrong, and time
/// advances by at most `tick` per event.
fn events(rng: &mut ChaCha8Rng, keys: usize, tick: u64) -> Vec<Value> {
    let (mut events, mut values, mut time) = (Vec::new(), vec![0; keys], 0);
    let mut pending: [Option<PendingOperation>; 3] = [None; 3];
    let (wrong, mut written) = ([0.0, 0.3][rng.random_range(0..2)], 0);
    for _ in 0..24 {
        let process = rng.random_range(0..3);
        let (kind, key, write, value) = match pending[process] {
            None => {
                let write = rng.random_bool(0.5).then(|| {
                    written += 1;
                    written
                });
                let key = rng.random_range(0..keys);
                pending[process] = Some((key, write, None));
                ("invoke", key, write, write)
            }
            Some((key, write, None)) => {
                values[key] = write.unwrap_or(values[key]);
                let is_wrong = write.is_none() && rng.random_bool(wrong);
                let result = if is_wrong { rng.random_range(0..=written) } else { values[key] };
                pending[process] = Some((key, write, Some(result)));
                continue;
            }
            Some((key, write, result)) => {
                pending[process] = None;
                ("ok", key, write, result.filter(|value| *value != 0))
            }
        };
        time += rng.random_range(tick / 2..=tick);
        let f = if write.is_some() { "write" } else { "read" };
        events.push(json!({"time": time, "process": process, "type": kind, "f": f, "key": key, "value": value}));
    }
    events
}

fn text(events: &[Value]) -> String {
    events.iter().map(|event| format!("{event}\n")).collect()
}

fn spec(model: &str) -> Spec {
    Spec::new().model(model.parse::<ModelChoice>().unwrap())
}

fn check(spec: &Spec, text: &str) -> Report {
    spec.check_reader(text.as_bytes(), "history").unwrap()
}

#[test]
#[ignore = "slow tier"]
fn a_stream_has_the_verdict_of_the_whole_file_wherever_it_pauses() {
    let directory = tempfile::tempdir().unwrap();
    let (path, spec) = (directory.path().join("history.jsonl"), spec("register"));
    let (rng, mut seen) = (&mut ChaCha8Rng::seed_from_u64(1), BTreeSet::new());
    for case in 0..120 {
        let mut events = events(rng, 2, [1, 1, 100, 5_000][case % 4]);
        match case % 4 {
            // Lines of different processes are a few nanoseconds out of order.
            2 => {
                for place in 1..events.len() {
                    if events[place - 1]["process"] != events[place]["process"]
                        && rng.random_bool(0.3)
                    {
                        events.swap(place - 1, place);
                    }
                }
            }
            // Values are `[key value]` pairs.
            1 => events.iter_mut().for_each(|event| {
                event["value"] =
                    json!([event.as_object_mut().unwrap().remove("key"), event["value"]]);
            }),
            _ => {}
        }
        let whole = check(&spec, &text(&events)).verdict();
        seen.insert(whole.as_str());
        for split in 0..=events.len() {
            fs::write(&path, text(&events[..split])).unwrap();
            let mut stream = spec.follow_file(&path).unwrap();
            while stream.poll().unwrap().is_some() {}
            let mut file = OpenOptions::new().append(true).open(&path).unwrap();
            file.write_all(text(&events[split..]).as_bytes()).unwrap();
            while stream.poll().unwrap().is_some() {}
            let case = format!("after {split} lines of\n{}", text(&events));
            assert!(stream.violation().is_none() || whole == VerdictKind::Violation, "{case}");
            assert_eq!(stream.finish().unwrap().verdict(), whole, "{case}");
        }
    }
    assert!(seen.contains("VALID") && seen.contains("VIOLATION"), "{seen:?}");
}

#[test]
fn a_stream_reads_untidy_lines_as_the_whole_file_does() {
    let directory = tempfile::tempdir().unwrap();
    let (path, spec) = (directory.path().join("history.jsonl"), spec("register"));
    let clean = text(&events(&mut ChaCha8Rng::seed_from_u64(6), 2, 10));
    let outcome = |checked: Result<Report, CheckError>| {
        checked.map(|it| (it.verdict(), it.warnings)).map_err(|error| error.to_string())
    };
    for untidy in [
        clean.replace("\"value\"", "\"val\""),
        format!("{clean}PASS\n"),
        format!("starting\n{clean}"),
    ] {
        fs::write(&path, &untidy).unwrap();
        let whole = outcome(spec.check_file(&path));
        assert!(!whole.as_ref().is_ok_and(|(_, warnings)| warnings.is_empty()), "{untidy}");
        let followed = spec.follow_file(&path).and_then(|mut stream| {
            while stream.poll()?.is_some() {}
            stream.finish()
        });
        assert_eq!(outcome(followed), whole, "{untidy}");
    }
}

fn is_linearizable(events: &[Value], model: &str) -> bool {
    let recording = read_bytes(text(events).as_bytes(), "history.jsonl", None).unwrap();
    let history = History::from_events(&recording.events).unwrap();
    let model = model.parse::<Model>().unwrap();
    matches!(linearizability::check(&history, &model, &Options::default()), Ok(Verdict::Valid(_)))
}

#[test]
#[ignore = "gate"]
fn a_read_could_have_returned_exactly_the_legal_values() {
    let (rng, mut checked) = (&mut ChaCha8Rng::seed_from_u64(2), 0);
    for _ in 0..1_500 {
        let mut events = events(rng, 1, 10);
        let Some(found) = check(&spec("register"), &text(&events)).counterexample else { continue };
        // The explanation lists the values that the failing read could legally have returned, given
        // the history up to its completion. Drop the later events.
        events.truncate(found.explanation.place.line as usize);
        let is_legal = |value: &Value| {
            let mut changed = events.clone();
            changed.last_mut().unwrap()["value"] = value.clone();
            is_linearizable(&changed, "register")
        };
        let candidates = (1..=24).map(Value::from).chain([Value::Null]);
        let legal: BTreeSet<String> = candidates
            .filter(is_legal)
            .map(|value| value.to_string().replace("null", "nil"))
            .collect();
        assert_eq!(BTreeSet::from_iter(found.explanation.legal), legal, "{}", text(&events));
        checked += 1;
    }
    assert!(checked > 100, "{checked}");
}

#[test]
#[ignore = "gate"]
fn the_initial_value_is_suggested_whenever_it_explains_the_history() {
    let (rng, mut checked) = (&mut ChaCha8Rng::seed_from_u64(3), 0);
    for _ in 0..600 {
        let mut events = events(rng, 1, 10);
        // Give the register an initial value that is also written later.
        for event in events.iter_mut().filter(|it| it["type"] == "ok" && it["value"].is_null()) {
            event["value"] = json!(2);
        }
        let report = check(&spec("register"), &text(&events));
        if report.verdict() == VerdictKind::Violation && is_linearizable(&events, "register(2)") {
            assert!(
                report.hint.is_some_and(|it| it.contains("'register(2)'")),
                "{}",
                text(&events)
            );
            checked += 1;
        }
    }
    assert!(checked > 20, "{checked}");
}

#[test]
fn one_file_for_each_client_has_the_verdict_of_the_whole() {
    let (directory, rng) = (tempfile::tempdir().unwrap(), &mut ChaCha8Rng::seed_from_u64(5));
    for case in 0..100 {
        let events = events(rng, 2, 10);
        let file = |process: u64| {
            let mut own: Vec<Value> =
                events.iter().filter(|it| it["process"] == process).cloned().collect();
            // In every other case, all clients use process ID 0.
            own.iter_mut().for_each(|event| event["process"] = json!(process * (case % 2)));
            let path = directory.path().join(format!("{process}.jsonl"));
            fs::write(&path, text(&own)).unwrap();
            (!own.is_empty()).then_some(path)
        };
        let merged =
            spec("register").check_merged(&(0..3).filter_map(file).collect::<Vec<_>>()).unwrap();
        let whole = check(&spec("register"), &text(&events));
        assert_eq!((merged.verdict(), merged.operations), (whole.verdict(), whole.operations));
    }
}

#[test]
fn keys_that_differ_only_in_type_are_pointed_out() {
    let event = |kind: &str, f: &str, key: Value| json!({"process": 0, "type": kind, "f": f, "key": key, "value": 1});
    let events = [
        event("invoke", "write", json!(1)),
        event("ok", "write", json!(1)),
        event("invoke", "read", json!("1")),
        event("ok", "read", json!("1")),
    ];
    let hint = check(&spec("register"), &text(&events)).hint.unwrap();
    assert!(hint.starts_with(r#""1" and 1 are different keys"#), "{hint}");
}

#[test]
fn files_whose_times_have_different_units_are_not_merged() {
    let directory = tempfile::tempdir().unwrap();
    let paths = [("write", [json!(0.5), json!(1.5)]), ("read", [json!(4), json!(5)])].map(|(f, times)| {
        let events: Vec<Value> = ["invoke", "ok"].iter().zip(times).map(|(kind, time)| json!({"time": time, "process": 0, "type": kind, "f": f, "value": 1})).collect();
        let path = directory.path().join(format!("{f}.jsonl"));
        fs::write(&path, text(&events)).unwrap();
        path
    });
    let error = spec("register").check_merged(&paths).unwrap_err().to_string();
    assert!(error.contains("different unit"), "{error}");
}

/// Builds a history in which one process performs each `(f, argument, completion fields)` in turn.
fn sequence(operations: &[(&str, Value, Value)]) -> String {
    let events = operations.iter().flat_map(|(f, value, fields)| {
        let mut end = json!({"process": 0, "type": "ok", "f": f, "key": "a"});
        end.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        [json!({"process": 0, "type": "invoke", "f": f, "key": "a", "value": value}), end]
    });
    text(&events.collect::<Vec<_>>())
}

#[test]
fn only_an_error_about_the_queue_shows_that_it_is_empty() {
    for (error, verdict) in [
        ("Queue is empty", VerdictKind::Violation),
        ("empty reply from server", VerdictKind::Unknown),
        ("pool exhausted", VerdictKind::Unknown),
    ] {
        let history = sequence(&[
            ("enqueue", json!(1), json!({"value": 1})),
            ("dequeue", Value::Null, json!({"type": "fail", "error": error})),
        ]);
        assert_eq!(check(&spec("total-queue"), &history).verdict(), verdict, "{error}");
    }
}

#[test]
fn other_spellings_do_not_hide_a_violation() {
    let put = |value: u8, revision: u8| ("put", json!(value), json!({"value": [revision, value]}));
    let watch =
        ("watch", json!({"Start_Revision": 2}), json!({"value": [{"Events": [[3, "a", 6]]}]}));
    let send = |message: &str| ("send", json!(message), json!({"value": {"offset": "0"}}));
    let poll = ("poll", Value::Null, json!({"value": [["0", "m"], ["1", "n"]]}));
    let table = "key,process,type,f,value\n#b,0,invoke,write,1\n#b,0,ok,write,1\n#b,0,invoke,read,\n#b,0,ok,read,2\n";
    for (model, history) in [
        ("watch", sequence(&[put(5, 2), put(6, 3), watch])),
        ("log", sequence(&[send("m"), send("n"), poll])),
        ("register", table.to_owned()),
    ] {
        assert_eq!(check(&spec(model), &history).verdict(), VerdictKind::Violation, "{history}");
    }
}

#[test]
fn results_in_a_field_of_their_own_are_not_read_as_nil() {
    let history = sequence(&[
        ("write", json!(1), json!({"value": 1})),
        ("read", Value::Null, json!({"result": 1})),
    ]);
    let error =
        spec("register").check_reader(history.as_bytes(), "history").unwrap_err().to_string();
    assert!(error.contains("--map 'value=result|value'"), "{error}");
    let mapped = spec("register").map(Some("value=result|value".parse().unwrap()));
    assert_eq!(check(&mapped, &history).verdict(), VerdictKind::Valid);
}

#[test]
fn only_a_coarse_clock_gives_a_warning() {
    let event = |time: u64, process: u64, kind: &str, f: &str| json!({"time": time, "process": process, "type": kind, "f": f, "value": 1});
    for (tick, warns) in [(0, true), (1, false)] {
        let kinds =
            [(0, "invoke", "write"), (0, "ok", "write"), (1, "invoke", "read"), (1, "ok", "read")];
        let events: Vec<Value> =
            (0..).zip(kinds).map(|(n, (p, kind, f))| event(n * tick, p, kind, f)).collect();
        let report = check(&spec("register"), &text(&events));
        assert_eq!(report.warnings.iter().any(|it| it.contains("time=none")), warns);
    }
}
