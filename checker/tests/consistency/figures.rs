//! Checks the example histories in `checker/histories`. There is one for each way to violate a
//! guarantee, and for lookalikes that are no violation. Each has a timeline and the expected
//! verdicts.
//!
//! Each line is an operation, written as `process node f key value`. Operations are sequential,
//! unless a leading `|` makes one overlap the previous one. The line `end` marks the start of the
//! final reads.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_checker::consistency::{Clocks, Guarantee};
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::hierarchy::Anomaly;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::{Model, NilRead};

use crate::consistency::hierarchy::{MODELS, definitions};
use crate::scribe::{NODES, Op, history};

/// Key names that the examples may use.
const KEYS: [&str; 12] = [
    "x", "y", "z", "question", "answer", "data", "flag", "board", "password", "meeting", "library",
    "program",
];

fn value(text: &str) -> Value {
    match text {
        "nil" => Value::Nil,
        "true" => Value::Bool(true),
        list if list.starts_with('[') => {
            let items = list.trim_matches(['[', ']']).split(',').filter(|it| !it.is_empty());
            Value::list(items.map(value))
        }
        int => Value::Int(int.parse().expect("a number")),
    }
}

pub(crate) fn parse(text: &str) -> (Vec<Op>, Option<u64>) {
    let names = ["read", "write", "cas", "delete", "append", "add", "remove", "increment"];
    let (mut ops, mut end, mut time) = (Vec::<Op>::new(), None, 0);
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        time += 100;
        if line == "end" {
            end = Some(time);
            continue;
        }
        let words: Vec<&str> = line.trim_start_matches("| ").split(' ').collect();
        let [process, node, f, ref rest @ ..] = words[..] else { panic!("{line}") };
        // The default key is x.
        let key = KEYS.into_iter().find(|key| rest.first() == Some(key));
        let rest = if key.is_some() { &rest[1..] } else { rest };
        let [argument, outcome @ ..] = rest else { panic!("{line}") };
        let f = names.into_iter().find(|name| *name == f).expect("a known function");
        let node = NODES.into_iter().find(|name| *name == node).expect("a known node");
        let kind = match outcome {
            ["info"] => EventType::Info,
            ["fail"] | ["found", _] => EventType::Fail,
            _ => EventType::Ok,
        };
        let error = match outcome {
            ["found", found] => Some(format!("mismatch: the value was {found}")),
            _ => None,
        };
        let (input, output) = match f {
            "read" => (Value::Nil, value(argument)),
            _ => (value(argument), value(argument)),
        };
        // An overlapping operation is invoked before the previous one completes.
        let call =
            if line.starts_with('|') { ops.last().map_or(time, |op| op.call + 1) } else { time };
        let process = process.parse().expect("a process");
        ops.push(Op {
            process,
            node,
            f,
            key: key.unwrap_or("x"),
            input,
            output,
            kind,
            error,
            call,
            ret: time + 50,
        });
    }
    (ops, end)
}

/// An example history with its expected timeline and verdicts.
struct Example {
    file: PathBuf,
    name: String,
    draw_timeline: Vec<String>,
    text: String,
    violated: Vec<String>,
    unknown: Vec<String>,
}

/// Returns the examples of all files.
fn examples() -> Vec<Example> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let files = std::fs::read_dir(directory).expect("the directory of histories");
    let mut files: Vec<PathBuf> = files.map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    files.into_iter().flat_map(|file| read(&file)).collect()
}

fn read(file: &Path) -> Vec<Example> {
    let mut examples: Vec<Example> = Vec::new();
    for line in std::fs::read_to_string(file).expect("a text").lines() {
        if let Some(name) = line.strip_prefix("# ") {
            examples.push(Example {
                file: file.to_owned(),
                name: name.to_owned(),
                draw_timeline: Vec::new(),
                text: String::new(),
                violated: Vec::new(),
                unknown: Vec::new(),
            });
            continue;
        }
        // Text before the first example is the file's header.
        let Some(example) = examples.last_mut() else { continue };
        let names = |list: &str| list.split(',').map(|name| name.trim().to_owned()).collect();
        if let Some(list) = line.strip_prefix("violated: ") {
            example.violated = names(list);
        } else if let Some(list) = line.strip_prefix("unknown: ") {
            example.unknown = names(list);
        } else if line.starts_with("    ") {
            example.draw_timeline.push(line.trim_end().to_owned());
        } else if !line.starts_with('>') {
            example.text += &format!("{line}\n");
        }
    }
    examples
}

/// Returns the names of the violated and of the undecided guarantees. Linearizability is checked
/// only for registers.
fn verdicts(ops: &[Op], end: Option<u64>) -> (Vec<String>, Vec<String>) {
    let (mut violated, mut unknown) = (Vec::new(), Vec::new());
    let history = history(ops, end);
    let is_plain = |op: &Op| {
        matches!(op.f, "read" | "write" | "cas") && (op.f == "cas" || op.output.as_list().is_none())
    };
    if ops.iter().all(is_plain) {
        let model = Model::CasRegister { initial: Value::Nil, nil: NilRead::Absent };
        let verdict =
            linearizability::check(&history, &model, &rashomon_checker::Options::default());
        if let Verdict::Invalid(_) = verdict.expect("registers") {
            violated.push("linearizable".to_owned());
        }
    }
    for row in check(&history, &Guarantee::ALL, &Options::default()) {
        match row.result {
            GuaranteeResult::Violated(_) => violated.push(row.guarantee.to_string()),
            GuaranteeResult::Unknown { .. } => unknown.push(row.guarantee.to_string()),
            GuaranteeResult::Held { .. } => {}
        }
    }
    (violated, unknown)
}

/// Draws a timeline with one row per process. An indeterminate operation ends in `?` and a failed
/// one in `!`. Final reads follow the colons.
fn draw_timeline(ops: &[Op], end: Option<u64>) -> Vec<String> {
    let mut processes: Vec<u64> = ops.iter().map(|op| op.process).collect();
    processes.sort_unstable();
    processes.dedup();
    let mut rows: Vec<String> = processes.iter().map(|it| format!("    p{it} ")).collect();
    let mut start_column = 0;
    for (number, op) in ops.iter().enumerate() {
        let width = rows.iter().map(|row| row.chars().count()).max().unwrap_or(0);
        let is_final = end.is_some_and(|end| op.call > end);
        if is_final && number.checked_sub(1).is_none_or(|last| Some(ops[last].call) < end) {
            rows.iter_mut().for_each(|row| *row = format!("{row:width$} : "));
        }
        let width = rows.iter().map(|row| row.chars().count()).max().unwrap_or(0);
        let overlaps = number.checked_sub(1).is_some_and(|last| op.call < ops[last].ret);
        start_column = if overlaps { start_column + 1 } else { width };
        let place = processes.iter().position(|it| *it == op.process).expect("it is one of them");
        let value = if op.f == "read" { &op.output } else { &op.input };
        let label = match op.f {
            "delete" => format!("delete {}", op.key),
            f => format!("{f} {} {value}", op.key),
        };
        let last = match op.kind {
            EventType::Info => '?',
            EventType::Fail => '!',
            _ => '|',
        };
        let row = &mut rows[place];
        *row = format!("{row:start_column$}|-{label}-");
        let until = width.max(row.chars().count());
        *row += &"-".repeat(until + 1 - row.chars().count());
        row.push(last);
        row.push(' ');
    }
    rows.iter().map(|row| row.trim_end().to_owned()).collect()
}

#[test]
#[ignore = "gate"]
fn every_example_has_its_expected_timeline_and_verdicts() {
    let examples = examples();
    assert!(examples.len() >= 60, "{} figures", examples.len());
    for example in &examples {
        let (ops, end) = parse(&example.text);
        let name = format!("{}, {}", example.file.display(), example.name);
        assert_eq!(example.draw_timeline, draw_timeline(&ops, end), "{name}");
        let expected = (example.violated.clone(), example.unknown.clone());
        assert_eq!(verdicts(&ops, end), expected, "{name}");
        for (model, _) in MODELS {
            if !example.unknown.contains(&model.to_string()) {
                let holds = definitions::holds(&ops, model);
                assert_eq!(
                    example.violated.contains(&model.to_string()),
                    !holds,
                    "{name}: {model}"
                );
            }
        }
    }
}

/// Every guarantee is violated by some example, and every named anomaly has an example.
#[test]
fn every_guarantee_and_anomaly_has_an_example() {
    let (mut violated, mut anomalies) = (BTreeSet::new(), BTreeSet::new());
    for example in examples() {
        let (ops, end) = parse(&example.text);
        for row in check(&history(&ops, end), &Guarantee::ALL, &Options::default()) {
            if let GuaranteeResult::Violated(violation) = row.result {
                violated.insert(row.guarantee);
                if example.name.starts_with(violation.anomaly.map_or("-", Anomaly::as_str)) {
                    anomalies.extend(violation.anomaly);
                }
            }
        }
    }
    assert_eq!(violated.len(), Guarantee::ALL.len(), "{violated:?}");
    assert_eq!(anomalies.len(), 7, "{anomalies:?}");
}

fn sentence(text: &str, guarantee: Guarantee, options: &Options) -> String {
    let (ops, end) = parse(text);
    match check(&history(&ops, end), &[guarantee], options).remove(0).result {
        GuaranteeResult::Violated(violation) => violation.sentence,
        other => panic!("{other:?}"),
    }
}

#[test]
fn violation_messages_name_the_operations_and_their_lines() {
    let examples = examples();
    let of = |name: &str, guarantee| {
        let example = examples.iter().find(|example| example.name == name).expect(name);
        sentence(&example.text, guarantee, &Options::default())
    };
    assert_eq!(
        of("nodes that differ", Guarantee::Convergence),
        "key x: the final reads disagree: n1 returned 1 (line 7), but n2 returned 2 (line 9)"
    );
    assert_eq!(
        of("an older value wins", Guarantee::NoLostWrites),
        "key x: process 2 wrote 2 (line 4), but in the final reads n1, n2 returned 1, which is older"
    );
    assert_eq!(
        of("one's own write is hidden by an older one", Guarantee::ReadYourWrites),
        "key x: process 1 wrote 2 (line 4) and then read 1 (line 6), but 1 was written before \
         the write of 2 was invoked"
    );
    assert_eq!(
        of("two values take turns", Guarantee::MonotonicReads),
        "key x: process 3 read 1 (line 6) and then read 2 (line 8), but process 3 read 2 (line 8) and \
         then read 1 (line 10)"
    );
    assert_eq!(
        of("what was replaced stays", Guarantee::NoFalseConcurrency),
        "key x: process 8 read [1 2] (line 9) as siblings, but 2 supersedes 1: process 2 wrote \
         2 (line 6) after reading 1"
    );
    assert_eq!(
        of("WriteCOInitRead", Guarantee::Causal),
        "process 2 read nothing from x (line 8), but the initial value was overwritten by the \
         write of 1 to x, which happens before this read: process 1 wrote 1 to x (line 2) and \
         then wrote 1 to y (line 4); process 1 wrote 1 to y (line 4), which process 2 observed \
         (line 6); process 2 read 1 from y (line 6) and then read nothing from x (line 8)"
    );
    assert_eq!(
        of("coherence of reads", Guarantee::CausalConvergence),
        "these ordering constraints form a cycle: process 3 read 2 (line 8) after the write of \
         1, so 1 must be older than 2; process 4 read 1 (line 12) after the write of 2, so 2 \
         must be older than 1"
    );
}

#[test]
fn clock_skew_can_explain_a_lost_write() {
    let text = "1 n1 write 1\n 2 n2 write 2\n end\n 8 n1 read 1\n 9 n2 read 1";
    let (ops, end) = parse(text);
    let lost = |clocks| {
        let options = Options { clocks, ..Options::default() };
        let rows = check(&history(&ops, end), &[Guarantee::NoLostWrites], &options);
        matches!(rows[0].result, GuaranteeResult::Violated(_))
    };
    let within = |skew| Clocks::Within(Duration::from_nanos(skew));
    // The first write completes 50 ns before the second is invoked.
    assert!(lost(Clocks::PERFECT) && lost(within(49)));
    assert!(!lost(within(50)) && !lost(Clocks::Unknown));
}

#[test]
fn a_session_violation_names_each_process_involved() {
    let text = "1 n1 write 1\n 1 n1 write 2\n | 2 n2 write 3\n 1 n2 read 3\n 2 n1 read 1";
    let options = Options { clocks: Clocks::Unknown, ..Options::default() };
    let message = sentence(text, Guarantee::ReadYourWrites, &options);
    assert!(message.contains("process 1 wrote 1 (line 2) and then read 3"), "{message}");
    assert!(message.contains("process 2 wrote 3 (line 6) and then read 1"), "{message}");
}

#[test]
fn a_hybrid_clock_orders_the_operations_of_one_node() {
    let lost = |text| {
        let (ops, end) = parse(text);
        let options = Options { clocks: Clocks::Hybrid, ..Options::default() };
        let rows = check(&history(&ops, end), &[Guarantee::NoLostWrites], &options);
        matches!(rows[0].result, GuaranteeResult::Violated(_))
    };
    assert!(lost("1 n1 write 1\n 2 n1 write 2\n end\n 8 n1 read 1"));
    assert!(
        !lost("1 n1 write 1\n 2 n2 write 2\n end\n 8 n1 read 1"),
        "the writes went to different nodes"
    );
    assert!(
        lost("1 n1 write 1\n 3 n2 read 1\n 2 n2 write 2\n end\n 8 n1 read 1"),
        "n2 had seen the first write"
    );
    assert!(
        !lost("1 n1 write 1\n | 2 n1 write 2\n end\n 8 n1 read 1"),
        "the writes are concurrent"
    );
}

#[test]
fn a_repeated_value_is_undecided_only_if_no_guess_explains_it() {
    let finding = |text, guarantee| {
        let (ops, end) = parse(text);
        check(&history(&ops, end), &[guarantee], &Options::default()).remove(0).result
    };
    let explained = finding("1 n1 write 1\n 2 n2 write 1\n 1 n1 read 1", Guarantee::ReadYourWrites);
    assert_eq!(explained, GuaranteeResult::Held { tested: 1 });
    let text = "1 n1 write 1\n 1 n1 write 1\n 1 n1 write 2\n 1 n1 read 1";
    let unexplained = finding(text, Guarantee::Causal);
    let GuaranteeResult::Unknown { why } = &unexplained else { panic!("{unexplained:?}") };
    assert!(why.contains("written more than once") && why.contains("line 8"), "{why}");
}

#[test]
fn unsupported_data_types_are_undecided() {
    let op = |f, call| Op {
        process: 1,
        node: "n1",
        f,
        key: "x",
        input: Value::Nil,
        output: Value::Nil,
        kind: EventType::Ok,
        error: None,
        call,
        ret: call + 1,
    };
    let history = history(&[op("acquire", 1), op("release", 3)], None);
    let rows = check(&history, &[Guarantee::MonotonicReads], &Options::default());
    assert!(
        matches!(&rows[0].result, GuaranteeResult::Unknown { why } if why.contains("`acquire`"))
    );
}
