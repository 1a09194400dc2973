//! Tests that large files, which are parsed in parallel chunks, give the same result as a
//! sequential read.

use std::fmt::Write;

use rashomon_checker::History;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::error::Warning;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::internal::history::read::{ReadOptions, load_reader, read_bytes};

/// Number of events. With 1,000 bytes of padding each, the file is larger than any reader parses in
/// one batch.
const EVENTS: u64 = 36_000;

/// Returns a history with one event per line and occasional blank lines and comments, and the line
/// number of each event.
fn history(comment: &str, event: impl Fn(u64, &str) -> String) -> (String, Vec<u32>) {
    let padding = "x".repeat(1000);
    let (mut text, mut lines, mut line) = (String::new(), Vec::new(), 1);
    for number in 0..EVENTS {
        if number % 1000 == 7 {
            writeln!(text, "\n{comment}").unwrap();
            line += 2;
        }
        lines.push(line);
        writeln!(text, "{}", event(number, &padding)).unwrap();
        line += 1;
    }
    assert!(text.len() > 33 << 20, "{}", text.len());
    (text, lines)
}

fn json(number: u64, padding: &str) -> String {
    format!(
        r#"{{"process":{number},"type":"invoke","f":"write","value":{number},"x":"{padding}"}}"#
    )
}

fn edn(number: u64, padding: &str) -> String {
    format!("{{:process {number} :type :invoke :f :write :value {number} :x \"{padding}\"}}")
}

fn assert_events_and_lines(events: &[Event], lines: &[u32]) {
    assert_eq!(events.len(), lines.len());
    for (number, (event, line)) in (0..).zip(events.iter().zip(lines)) {
        assert_eq!((event.index, event.line), (number, *line));
        assert_eq!(event.value, Value::Int(number as i64));
    }
}

#[test]
#[ignore = "slow tier"]
fn large_jsonl_files_are_read_correctly() {
    let (text, lines) = history("", json);
    let whole = read_bytes(text.as_bytes(), "h", None).unwrap();
    assert_eq!((whole.format, &whole.warnings[..]), (Format::Jsonl, &[][..]));
    assert_events_and_lines(&whole.events, &lines);

    let last = *lines.last().unwrap();
    let truncated = read_bytes(&text.as_bytes()[..text.len() - 9], "h", None).unwrap();
    assert_eq!(truncated.warnings, [Warning::CutOff { line: last }]);
    assert_events_and_lines(&truncated.events, &lines[..lines.len() - 1]);

    // The first of two errors is reported, even if the file is also truncated.
    let bad = |number: usize| format!("\"process\":{number},\"type\":\"invoke\"");
    let malformed = text.replace(&bad(34_500), "\"process\":?").replace(&bad(35_990), "!");
    let error = read_bytes(&malformed.as_bytes()[..malformed.len() - 9], "h", None).unwrap_err();
    let expected = format!("h:{}:12: not jsonl: expected a value, found '?'", lines[34_500]);
    assert_eq!(error.to_string(), expected);
}

#[test]
#[ignore = "slow tier"]
fn large_edn_files_are_read_correctly() {
    let (text, lines) = history("; a comment { [ \"", edn);
    for text in [text.clone(), format!("[{text}]"), format!("({}", text.clone() + ")\n")] {
        let whole = read_bytes(text.as_bytes(), "h", None).unwrap();
        assert_eq!((whole.format, &whole.warnings[..]), (Format::Edn, &[][..]));
        assert_events_and_lines(&whole.events, &lines);
    }
    let last = *lines.last().unwrap();
    let truncated = read_bytes(&text.as_bytes()[..text.len() - 9], "h", None).unwrap();
    assert_eq!(truncated.warnings, [Warning::CutOff { line: last }]);
    assert_events_and_lines(&truncated.events, &lines[..lines.len() - 1]);

    let malformed = text.replace(":process 34500 ", ":process 1x ").replace(":process 35990 ", "]");
    let error = read_bytes(malformed.as_bytes(), "h", None).unwrap_err();
    assert_eq!(error.position.map(|position| position.line), Some(lines[34_500]));
}

#[test]
#[ignore = "gate"]
fn nested_text_that_resembles_an_event_does_not_split_a_block() {
    // The reader splits large files at lines that look like events. Here such lines also occur
    // inside a string, a list and a discarded EDN form (`#_`).
    let inside = format!("\n{}", edn(0, "\\\"")).repeat(30_000);
    let quoted = inside.replace('\\', "").replace('"', "\\\"");
    let text = format!(
        "{{:process 1 :type :ok :f :f :value 1 :x \"{quoted}\"}}\n\
         {{:process 1 :type :ok :f :f :value 2 :x ({inside})}}\n\
         #_[{inside}]\n\
         {{:process 1 :type :ok :f :f :value 3}}\n"
    );
    let recording = read_bytes(text.as_bytes(), "h", None).unwrap();
    let values: Vec<_> = recording.events.iter().map(|event| event.value.as_int()).collect();
    assert_eq!(values, [Some(1), Some(2), Some(3)]);
    let lines: Vec<_> = recording.events.iter().map(|event| event.line).collect();
    assert_eq!(lines, [1, 30_002, 90_004]);
}

/// Formats the fields of each operation that depend on the positions of its events.
fn format_event_positions(history: &History) -> Vec<String> {
    let summaries = history.operations().map(|operation| {
        let format_event_positions = (operation.call_place(), operation.return_place());
        format!("{} {} {format_event_positions:?}", operation.process(), operation.input())
    });
    summaries.collect()
}

#[test]
#[ignore = "slow tier"]
fn large_files_load_into_the_expected_operations() {
    for (text, _) in [history("", json), history("; a comment { [ \"", edn)] {
        let events = read_bytes(text.as_bytes(), "h", None).unwrap().events;
        let loaded = load_reader(text.as_bytes(), "h", ReadOptions::default()).unwrap();
        assert_eq!(loaded.warnings, []);
        let expected = History::from_events(&events).unwrap();
        assert_eq!(format_event_positions(&loaded.history), format_event_positions(&expected));
    }
    // A syntax error takes precedence over an earlier error in pairing the events.
    let (text, lines) = history("", json);
    let twice = text.replace("\"process\":7,", "\"process\":6,");
    let error = load_reader(twice.as_bytes(), "h", ReadOptions::default()).unwrap_err();
    let place = format!("h: line {}: process 6 invokes", lines[7]);
    assert!(error.to_string().starts_with(&place), "{error}");
    let malformed = twice.replace("\"process\":35990,", "\"process\":?,");
    let error = load_reader(malformed.as_bytes(), "h", ReadOptions::default()).unwrap_err();
    let place = format!("h:{}:12: not jsonl", lines[35_990]);
    assert!(error.to_string().starts_with(&place), "{error}");
}
