//! Checks histories recorded by other projects, and compares the verdicts with those of their own
//! tools.
//!
//! `support/recorded.rs` says where to get them. A small corpus in the same formats is always checked.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rashomon_checker::internal::engines::witness::certify;
use rashomon_checker::internal::history::operation::Place;
use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::{History, Options};

struct IndexRow {
    file: PathBuf,
    format: String,
    model: String,
    expected: String,
    operations: usize,
    first_bad: Option<u32>,
}

fn rows(directory: &Path) -> Vec<IndexRow> {
    let index = crate::recorded::index(directory);
    let row = |line: &str| {
        let column: Vec<&str> = line.split('\t').collect();
        IndexRow {
            file: directory.join(column[0]),
            format: column[1].to_owned(),
            model: column[2].split(" (").next().expect("a model").to_owned(),
            expected: column[3].to_owned(),
            operations: column[4].parse().expect("a number of operations"),
            first_bad: column.get(5).and_then(|column| column.trim().parse().ok()),
        }
    };
    index.lines().skip(1).filter(|line| !line.trim().is_empty()).map(row).collect()
}

/// Checks one file, and returns a one-line summary of the result.
fn check_row(row: &IndexRow) -> String {
    let name = row.file.file_name().and_then(|name| name.to_str()).expect("a file name");
    let recording = read_file(&row.file).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(recording.format.as_str(), row.format, "{name}");
    let history =
        History::from_events(&recording.events).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(history.len(), row.operations, "{name}");
    let model: Model = row.model.parse().unwrap_or_else(|error| panic!("{name}: {error}"));
    let options = Options::within(Duration::from_secs(120));
    let start = Instant::now();
    let verdict =
        check(&history, &model, &options).unwrap_or_else(|error| panic!("{name}: {error}"));
    let elapsed = start.elapsed();
    let summary = match &verdict {
        Verdict::Valid(witness) => {
            assert_eq!(row.expected, "valid", "{name}");
            certify(&history, &model, witness).unwrap_or_else(|error| panic!("{name}: {error}"));
            "valid".to_owned()
        }
        Verdict::Invalid(explanation) => {
            assert_eq!(row.expected, "invalid", "{name}: {}", explanation.sentence());
            if let Some(first_bad) = row.first_bad {
                let Place { event, .. } = explanation.place;
                assert_eq!(event, first_bad, "{name}: {}", explanation.sentence());
            }
            let size = explanation.minimal.len();
            format!("{} in {size}: {}", explanation.cause, explanation.sentence())
        }
        Verdict::Unknown(bound) => panic!("{name}: expected {}, but {bound}", row.expected),
    };
    format!("{name}\t{elapsed:?}\t{summary}")
}

fn check_corpus(directory: &Path) {
    let rows = rows(directory);
    assert!(!rows.is_empty(), "the index has no rows");
    for row in &rows {
        println!("{}", check_row(row));
    }
}

#[test]
fn recorded_histories_have_their_expected_verdicts() {
    if let Some(directory) = rashomon_prerequisite::recorded_data("RASHOMON_HISTORIES") {
        check_corpus(&directory);
    }
}

#[test]
fn a_stale_read_is_found_in_the_format_of_each_recorded_corpus() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut index = String::from("file\tformat\tmodel\texpected\toperations\tfirst bad\n");
    for (format, model, [write, read], template) in [
        ("edn", "cas-register", ["write", "read"], "{:process 0, :type :TYPE, :f :F, :value V}"),
        (
            "porcupine-kv",
            "kv",
            ["put", "get"],
            r#"{:process 0, :type :TYPE, :f :F, :key "k", :value "V"}"#,
        ),
        (
            "porcupine-etcd",
            "cas-register",
            ["write", "read"],
            "INFO  jepsen.util - 0\t:TYPE\t:F\tV",
        ),
    ] {
        let event = |kind, f, value| {
            template.replace("TYPE", kind).replace(":F", &format!(":{f}")).replace('V', value)
                + "\n"
        };
        let written = |value| event("invoke", write, value) + &event("ok", write, value);
        for (expected, value) in [("valid", "2"), ("invalid", "1")] {
            let text = written("1")
                + &written("2")
                + &event("invoke", read, "nil")
                + &event("ok", read, value);
            let file = format!("{format}-{expected}");
            fs::write(directory.path().join(&file), text).expect("a file");
            index += &format!("{file}\t{format}\t{model}\t{expected}\t3\t5\n");
        }
    }
    fs::write(directory.path().join("index.tsv"), index).expect("a file");
    check_corpus(directory.path());
}
