//! Checks histories recorded by other projects, and compares the verdicts with those of their own
//! checkers.
//!
//! The histories are not part of this repository. `RASHOMON_RECORDINGS` names their directory,
//! whose `index.tsv` has a row for each file: file, source, licence, format, model, expected
//! verdict, and the origin of that verdict. Each file is checked with the model that its source
//! names, and again with model detection, which must give the same verdict or an error.
//! `docs/alternatives.md` explains the deliberate differences.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::TestDir;

/// Models in the index that Rashomon does not implement.
const UNSUPPORTED_MODELS: [&str; 1] = ["comments"];

/// Histories that read a value that was never written. Elle accepts this; Rashomon reports a
/// violation at every isolation level.
const THIN_AIR_READS: [&str; 2] =
    ["elle-cli/elle_rw-register.edn", "elle-cli/elle_rw-register.json"];

/// Histories without any read. Their checkers report them as valid; Rashomon reports UNKNOWN.
const WITHOUT_READS: [&str; 1] = ["elle-cli/jepsen_counter.edn"];

struct Row {
    file: PathBuf,
    model: String,
    /// The isolation level, if the source names one.
    level: Option<String>,
    expected: &'static str,
}

fn rows(directory: &Path) -> Vec<Row> {
    let index = std::fs::read_to_string(directory.join("index.tsv")).expect("index.tsv");
    let row = |line: &str| {
        let columns: Vec<&str> = line.split('\t').collect();
        // Examples of this column: `cas-register(0)`, `counter (bounds)`, `bank, ten accounts`.
        let model = columns[4].split([',', ' ']).next().expect("a model");
        let name = Path::new(columns[0]);
        // This column looks like `invalid (snapshot isolation)`, possibly followed by another
        // level.
        let (word, level) = columns[5].split_once(" (").unwrap_or((columns[5], ""));
        let level = level.split([')', ':']).next().filter(|level| !level.is_empty());
        let level = level.map(|level| level.replace(' ', "-"));
        let expected = match word {
            _ if WITHOUT_READS.iter().any(|file| name.ends_with(file)) => "unknown",
            _ if THIN_AIR_READS.iter().any(|file| name.ends_with(file)) => "violation",
            "valid" => "valid",
            "invalid" => "violation",
            _ => return None,
        };
        let (file, model) = (directory.join(name), model.to_owned());
        (!UNSUPPORTED_MODELS.contains(&&*model)).then_some(Row { file, model, level, expected })
    };
    index.lines().skip(1).filter(|line| !line.trim().is_empty()).filter_map(row).collect()
}

/// Returns the verdict for `file` and its explanation.
fn verdict(file: &Path, options: &[&str]) -> (String, String) {
    let file = file.to_str().expect("a UTF-8 path");
    let check = TestDir::new().rashomon(&[&["check", "--json", file][..], options].concat());
    let document: Value =
        serde_json::from_str(&check.stdout).unwrap_or_else(|_| panic!("{}", check.full_output()));
    let word = |name: &str| document["histories"][0][name].as_str().unwrap_or_default().to_owned();
    (word("verdict"), word("why"))
}

#[test]
fn recorded_histories_get_the_verdicts_of_their_own_checkers() {
    let Some(directory) = rashomon_prerequisite::recorded_data("RASHOMON_RECORDINGS") else {
        return;
    };
    let rows = rows(&directory);
    assert!(!rows.is_empty(), "the index has no rows");
    let mut mismatches = Vec::new();
    for Row { file, model, level, expected } in &rows {
        let level: Vec<&str> = level.iter().flat_map(|level| ["--consistency", level]).collect();
        let (actual, why) = verdict(file, &[&["--model", model][..], &level].concat());
        let (detected, detected_why) = verdict(file, &level);
        println!("{}\t{model}\t{actual}\t{detected}\t{why}", file.display());
        if actual != *expected {
            mismatches
                .push(format!("{} as {model}: {actual}, not {expected}: {why}", file.display()));
        }
        if detected != actual && detected != "error" {
            mismatches.push(format!(
                "{} without a model: {detected}, not {actual}: {detected_why}",
                file.display()
            ));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
