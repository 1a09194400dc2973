//! A file of transactions may go through the fast reader, and a stream never does. Both must give
//! the same report, or the same error, for the same bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::Spec;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::write::Writer;
use rashomon_checker::internal::transactions::input::read::scan_file;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::internal::verdict::spec::Extra;
use rashomon_checker::verdict::{CheckError, Report};
use serde_json::json;

use crate::thorough::cases;

/// A step of a transaction: its key, and the value that it writes, if any.
type Step = (i64, Option<i64>);

/// A store of lists or registers that sometimes returns stale values.
struct Store {
    appends: bool,
    has_text_values: bool,
    stale: f64,
    written: BTreeMap<i64, Vec<i64>>,
}

impl Store {
    /// Returns the value of an event for `steps`. Applies them if `rng` is given.
    fn value(&mut self, steps: &[Step], mut rng: Option<&mut ChaCha8Rng>) -> Value {
        let datum = |number: &i64| match self.has_text_values {
            true => Value::text(format!("v{number}")),
            false => Value::Int(*number),
        };
        let mut step = |&(key, write): &Step| {
            let written = self.written.entry(key).or_default();
            let (f, value) = match (write, &mut rng) {
                (Some(value), rng) => {
                    written.extend(rng.is_some().then_some(value));
                    (if self.appends { "append" } else { "w" }, datum(&value))
                }
                (None, None) => ("r", Value::Nil),
                (None, Some(rng)) => {
                    let missed = usize::from(rng.random_bool(self.stale));
                    let mut seen =
                        written[..written.len().saturating_sub(missed)].iter().map(datum);
                    match self.appends {
                        true => ("r", Value::list(seen)),
                        false => ("r", seen.next_back().unwrap_or_default()),
                    }
                }
            };
            Value::list([Value::text(f), Value::Int(key), value])
        };
        Value::list(steps.iter().map(&mut step).collect::<Vec<_>>())
    }
}

fn event(process: Process, kind: EventType, f: &str, value: Value) -> Event {
    let (index, time, key, node, error, line) = (0, None, None, None, None, 0);
    Event { index, time, process, kind, f: f.into(), key, value, node, error, line }
}

/// Returns a fault, a finding of any kind, or another event that is not a client's.
fn named_event(rng: &mut ChaCha8Rng) -> Event {
    let named = |name: &str| Process::Named(name.into());
    let kinds: Vec<FindingKind> = FindingKind::all().collect();
    let mut finding = Finding::new(*kinds.choose(rng).unwrap(), "n1 exited\nwith \"status\" 1");
    finding.waived = rng.random_bool(0.2);
    let like_a_transaction = Value::list([Value::list(["w", "n1", "n2"].map(Value::text))]);
    match rng.random_range(0..12) {
        0..3 => event(named("monitor"), EventType::Info, "finding", finding.to_value()),
        3 => event(named("monitor"), EventType::Info, "over-budget", Value::text("too slow")),
        4..7 => event(named("monitor"), EventType::Info, "final-reads", Value::Nil),
        7 => event(named("alice"), EventType::Invoke, "txn", Value::Nil),
        8 => event(named("nemesis"), EventType::Ok, "txn", like_a_transaction),
        _ => event(named("nemesis"), EventType::Info, "kill", Value::text("kill n1")),
    }
}

fn random_events(rng: &mut ChaCha8Rng) -> Vec<Event> {
    let (appends, has_text_values) = (rng.random(), rng.random_bool(0.2));
    let stale = *[0.0, 0.0, 0.2].choose(rng).unwrap();
    let mut store = Store { appends, has_text_values, stale, written: BTreeMap::new() };
    let failing = *[0.0, 0.2, 0.2, 1.0].choose(rng).unwrap();
    let (mut clients, mut events) = ([0, 1, 2].map(|process| (process, None)), Vec::new());
    for number in 0..rng.random_range(2..70_i64) {
        if rng.random_bool(0.03) {
            events.push(named_event(rng));
        }
        let (process, pending) = &mut clients[rng.random_range(0..3)];
        let client = Process::Client(*process);
        let Some(steps) = pending.take() else {
            let length = rng.random_range(1..4);
            let step =
                |at| (rng.random_range(0..4), rng.random::<bool>().then_some(4 * number + at));
            let steps: &Vec<Step> = pending.insert((0..length).map(step).collect());
            events.push(event(client, EventType::Invoke, "txn", store.value(steps, None)));
            continue;
        };
        let node = rng.random::<bool>().then(|| format!("n{}", number % 3).into());
        if !rng.random_bool(failing) {
            let value = store.value(&steps, Some(rng));
            events.push(Event { node, ..event(client, EventType::Ok, "txn", value) });
            continue;
        }
        let kind = *[EventType::Fail, EventType::Info].choose(rng).unwrap();
        *process += if kind == EventType::Info { 3 } else { 0 };
        let value = if rng.random() { store.value(&steps, None) } else { Value::Nil };
        let errors = [Value::Nil, Value::text("conflict"), Value::list([Value::Int(40_001)])];
        let error = errors.choose(rng).cloned();
        events.push(Event { node, error, ..event(client, kind, "txn", value) });
    }
    let events_per_tick = *[None, Some(1), Some(1), Some(20)].choose(rng).unwrap();
    for (index, event) in (0..).zip(&mut events) {
        (event.index, event.time) = (index, events_per_tick.map(|events| 100 + index / events));
    }
    events
}

/// Changes one event, usually so that the history is no longer well paired.
fn damage_events(events: &mut Vec<Event>, rng: &mut ChaCha8Rng) {
    let (at, other) = (rng.random_range(0..events.len()), rng.random_range(0..events.len()));
    match rng.random_range(0..9) {
        0 => drop(events.remove(at)),
        1 => events.insert(other, events[at].clone()),
        2 => events.swap(at, other),
        3 => events[at].process = events[other].process.clone(),
        4 => events[at].time = [None, Some(0), Some(1_000)][other % 3],
        5 => events[at].key = Some(Value::Int(1)),
        6 => events[at].f = "read".into(),
        7 => events[at].value = events[other].value.clone(),
        _ => events.retain(|event| event.kind != EventType::Invoke),
    }
}

/// Changes the syntax at one place.
fn damage_text(text: &mut Vec<u8>, rng: &mut ChaCha8Rng) {
    let pieces = [
        "",
        ",",
        " ",
        "\n",
        "\r",
        "\t",
        "0",
        "-",
        "[",
        "]",
        "(",
        ")",
        "{",
        "}",
        ":",
        ";",
        "\"",
        "#",
        "null",
        "nil",
        "\"time\":1,",
        ":time 1 ",
        "\"extra\":[1,{}],",
        ":extra #{1} ",
        "\"ts\":1,",
    ];
    let boundaries = (0..text.len()).filter(|at| b",[]{}: \n".contains(&text[*at]));
    let Some(&at) = boundaries.collect::<Vec<_>>().choose(rng) else { return };
    match rng.random_range(0..8) {
        0 => text.truncate(at),
        1 => {
            let without_f = String::from_utf8_lossy(text).replace("\"f\":\"txn\",", "");
            *text = without_f.replace(":f :txn", "").into_bytes();
        }
        _ => {
            let start = at + rng.random_range(0..2);
            let end = text.len().min(start + rng.random_range(0..2));
            text.splice(start..end, pieces.choose(rng).unwrap().bytes());
        }
    }
}

fn encode(events: &[Event], format: Format, rng: &mut ChaCha8Rng) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), format).unwrap();
    events.iter().for_each(|event| writer.write_event(event).unwrap());
    let text = writer.finish().unwrap();
    if format == Format::Edn && rng.random() { [b"[", &text[..], b"]"].concat() } else { text }
}

fn random_spec(rng: &mut ChaCha8Rng) -> Spec {
    let spec = Spec::new().certify(rng.random());
    match rng.random_range(0..8) {
        0 => spec.model("long-fork".parse::<ModelChoice>().unwrap()),
        1 => spec.model("list-append".parse::<ModelChoice>().unwrap()),
        2 => spec.levels(["snapshot-isolation".parse().unwrap()]),
        3 => spec.guarantees(Some("no-lost-writes, read-committed".parse().unwrap())),
        4 => spec.extra(Extra::Everything),
        _ => spec,
    }
}

/// Returns the report without its measurements, or the error's message.
fn comparable(checked: Result<Report, CheckError>) -> serde_json::Value {
    let mut json =
        checked.map_or_else(|error| json!({ "error": error.to_string() }), |it| json!(it));
    json.as_object_mut().unwrap().retain(|field, _| field != "milliseconds" && field != "memory");
    json
}

#[test]
#[ignore = "gate"]
fn both_readers_give_the_same_report_or_error() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history");
    let (mut formats, mut kinds, mut errors) = (BTreeSet::new(), BTreeSet::new(), 0);
    for seed in 0..cases(50_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut events = random_events(rng);
        if rng.random_bool(0.25) {
            damage_events(&mut events, rng);
        }
        let format = *Format::WRITABLE.choose(rng).unwrap();
        let mut text = encode(&events, format, rng);
        if rng.random_bool(0.4) {
            damage_text(&mut text, rng);
        }
        fs::write(&path, &text).unwrap();
        let spec = random_spec(rng);
        let file = comparable(spec.check_file(&path));
        let stream = comparable(spec.check_reader(&text[..], path.to_str().unwrap()));
        assert_eq!(file, stream, "seed {seed}:\n{}", String::from_utf8_lossy(&text));
        errors += u64::from(file.get("error").is_some());
        if scan_file(&path).is_some() {
            formats.insert(format.as_str());
            let findings = file["findings"].as_array().into_iter().flatten();
            kinds.extend(findings.map(|finding| finding["kind"].to_string()));
        }
    }
    // The fast reader itself must handle these cases, because falling back would hide a slowdown.
    assert_eq!(Vec::from_iter(formats), ["edn", "json", "jsonl"]);
    assert_eq!(kinds.len(), FindingKind::all().count(), "{kinds:?}");
    assert!(errors > cases(50_000) / 10, "only {errors} histories were malformed");
}

fn txn(process: u8, kind: &str, step: &str) -> String {
    format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[{step}]}}\n")
}

#[test]
fn a_recorded_crash_decides_the_verdict() {
    let append = txn(0, "invoke", r#"["append",1,1]"#);
    let rest = txn(0, "ok", r#"["append",1,1]"#)
        + &txn(1, "invoke", r#"["r",1,null]"#)
        + &txn(1, "ok", r#"["r",1,[1]]"#);
    let crash = r#"{"process":"monitor","type":"info","f":"finding","value":{"kind":"crash","message":"n1 exited"}}"#;
    let file = tempfile::NamedTempFile::new().unwrap();
    let check = |text: String| {
        fs::write(&file, text).unwrap();
        comparable(Spec::new().check_file(&file))
    };
    assert_eq!(check(format!("{append}{rest}"))["verdict"], "valid");
    let crashed = check(format!("{append}{rest}{crash}"));
    assert_eq!([&crashed["verdict"], &crashed["why"]], ["violation", "n1 exited"]);
}

#[test]
fn an_abandoned_transaction_may_commit_at_any_later_time_or_never() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lists = ["[1]", "[1,2]", "[2,1]"];
    for level in ["strict-serializable", "session-serializable"] {
        let spec = Spec::new().levels([level.parse().unwrap()]);
        for (first, second) in lists.into_iter().flat_map(|first| lists.map(|it| (first, it))) {
            let mut text = txn(0, "invoke", r#"["append",1,1]"#)
                + &txn(0, "ok", r#"["append",1,1]"#)
                + &txn(0, "invoke", r#"["append",1,2]"#);
            for list in [first, second] {
                text += &txn(0, "invoke", r#"["r",1,null]"#);
                text += &txn(0, "ok", &format!(r#"["r",1,{list}]"#));
            }
            fs::write(&file, &text).unwrap();
            let is_valid = matches!((first, second), ("[1]", "[1]") | ("[1]" | "[1,2]", "[1,2]"));
            let verdict = if is_valid { "valid" } else { "violation" };
            for report in [spec.check_file(&file), spec.check_reader(text.as_bytes(), "-")] {
                assert_eq!(comparable(report)["verdict"], verdict, "{level}:\n{text}");
            }
        }
    }
}

#[test]
fn the_compact_text_format_is_read_from_files_and_streams() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let spec = Spec::new().levels(["session-serializable".parse().unwrap()]);
    for (read, verdict) in [(1, "valid"), (0, "violation")] {
        let text = format!("w(1,1,1,1)\nr(1,{read},1,2)\n");
        fs::write(&file, &text).unwrap();
        let report = comparable(spec.check_file(&file));
        assert_eq!(report["verdict"], verdict);
        let name = file.path().to_str().unwrap();
        assert_eq!(report, comparable(spec.check_reader(text.as_bytes(), name)));
    }
}
