//! Reads histories recorded by other projects, from the directory that `RASHOMON_HISTORIES` names.

use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::read_file;

/// A row of the index: the file, its format, and the number of client operations.
struct IndexRow {
    file: String,
    format: String,
    operations: usize,
}

fn rows(index: &str) -> Vec<IndexRow> {
    let line = |line: &str| {
        let columns: Vec<&str> = line.split('\t').collect();
        IndexRow {
            file: columns[0].to_owned(),
            format: columns[1].to_owned(),
            operations: columns[4].parse().expect("a number of operations"),
        }
    };
    index.lines().skip(1).map(line).collect()
}

#[test]
fn recorded_histories_match_their_index() {
    let Some(directory) = rashomon_prerequisite::recorded_data("RASHOMON_HISTORIES") else {
        return;
    };
    let index = crate::recorded::index(&directory);
    let rows = rows(&index);
    assert!(!rows.is_empty(), "the index lists no history");
    for IndexRow { file, format, operations } in rows {
        let recording = read_file(&directory.join(&file)).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(recording.format.as_str(), format, "{file}");
        assert_eq!(recording.warnings, [], "{file}");
        let is_invocation = |event: &&Event| {
            event.kind == EventType::Invoke && matches!(event.process, Process::Client(_))
        };
        let invoked = recording.events.iter().filter(is_invocation);
        assert_eq!(invoked.clone().count(), operations, "{file}");
        let keyed = invoked.filter(|event| event.key.is_some()).count();
        let expected = if format == "porcupine-kv" { operations } else { 0 };
        assert_eq!(keyed, expected, "{file}: no other history has keys");
        let has_error_for_a_value = recording
            .events
            .iter()
            .any(|event| event.value.as_text() == Some("timed-out") && event.kind != EventType::Ok);
        assert!(!has_error_for_a_value, "{file}");
    }
}
