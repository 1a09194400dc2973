//! Recordings of other projects, judged as their own checkers judge them.
//!
//! They are not part of this project. `RASHOMON_RECORDINGS` names the folder, whose `index.tsv` has a row
//! for each file: file, source, licence, format, model, expected verdict, who says so. Each is checked by
//! the model that its source names, and without one: then the same verdict must come out, or none.
//! Where a source and we differ, `docs/checker.md` says why.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::Bench;

/// What is judged by no model of this name.
const WITHOUT_MODEL: [&str; 1] = ["comments"];

/// A value is read that nobody wrote: Elle lets that pass, and we call it a violation at every level.
const THIN_AIR: [&str; 2] = ["elle-cli/elle_rw-register.edn", "elle-cli/elle_rw-register.json"];

/// Histories in which nothing was read: their checkers call that valid, and we call it unknown.
const NOTHING_READ: [&str; 1] = ["elle-cli/jepsen_counter.edn"];

struct Row {
    file: PathBuf,
    model: String,
    /// The isolation level, of transactions whose source names one.
    level: Option<String>,
    expected: &'static str,
}

fn rows(folder: &Path) -> Vec<Row> {
    let index = std::fs::read_to_string(folder.join("index.tsv")).expect("index.tsv");
    let row = |line: &str| {
        let columns: Vec<&str> = line.split('\t').collect();
        // `cas-register(0)`, `counter (bounds)`, `bank, ten accounts`.
        let model = columns[4].split([',', ' ']).next().expect("a model");
        let name = Path::new(columns[0]);
        // `invalid (snapshot isolation)`, perhaps with another level behind it.
        let (word, level) = columns[5].split_once(" (").unwrap_or((columns[5], ""));
        let level = level.split([')', ':']).next().filter(|level| !level.is_empty());
        let level = level.map(|level| level.replace(' ', "-"));
        let expected = match word {
            _ if NOTHING_READ.iter().any(|file| name.ends_with(file)) => "unknown",
            _ if THIN_AIR.iter().any(|file| name.ends_with(file)) => "violation",
            "valid" => "valid",
            "invalid" => "violation",
            _ => return None,
        };
        let (file, model) = (folder.join(name), model.to_owned());
        (!WITHOUT_MODEL.contains(&&*model)).then_some(Row { file, model, level, expected })
    };
    index.lines().skip(1).filter(|line| !line.trim().is_empty()).filter_map(row).collect()
}

/// The verdict on a file, and why.
fn verdict(file: &Path, options: &[&str]) -> (String, String) {
    let file = file.to_str().expect("a plain name");
    let check = Bench::new().rashomon(&[&["check", "--json", file][..], options].concat());
    let document: Value =
        serde_json::from_str(&check.stdout).unwrap_or_else(|_| panic!("{}", check.everything()));
    let word = |name: &str| document["histories"][0][name].as_str().unwrap_or_default().to_owned();
    (word("verdict"), word("why"))
}

#[test]
fn recordings_are_judged_as_by_their_own_checkers() {
    let Some(folder) = rashomon_prerequisite::recorded_data("RASHOMON_RECORDINGS") else { return };
    let rows = rows(&folder);
    assert!(!rows.is_empty(), "the index has no rows");
    let mut wrong = Vec::new();
    for Row { file, model, level, expected } in &rows {
        let level: Vec<&str> = level.iter().flat_map(|level| ["--consistency", level]).collect();
        let (told, why) = verdict(file, &[&["--model", model][..], &level].concat());
        let (guessed, because) = verdict(file, &level);
        println!("{}\t{model}\t{told}\t{guessed}\t{why}", file.display());
        if told != *expected {
            wrong.push(format!("{} as {model}: {told}, not {expected}: {why}", file.display()));
        }
        if guessed != told && guessed != "error" {
            wrong.push(format!(
                "{} without a model: {guessed}, not {told}: {because}",
                file.display()
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
