//! Tests of the rules for verdicts: all commands agree on the same evidence, a valid verdict needs
//! evidence, nothing masks a violation, and every run ends in bounded time.

mod agreement;
mod long_runs;
mod mock;
mod plans;
mod termination;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Splits a command line that has no quoting.
fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the one run below `directory`, at any depth.
fn only_run(directory: &Path) -> PathBuf {
    fn runs(directory: &Path) -> Vec<PathBuf> {
        if directory.join("history.jsonl").is_file() {
            return vec![directory.to_owned()];
        }
        let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
        let directories = entries.filter(|entry| entry.file_type().unwrap().is_dir());
        directories.flat_map(|entry| runs(&entry.path())).collect()
    }
    let [run] = runs(directory).try_into().expect("exactly one run");
    run
}

fn results(run: &Path) -> Value {
    serde_json::from_slice(&fs::read(run.join("results.json")).expect("results")).unwrap()
}

/// Returns the kinds of the findings in results or in a report.
fn kinds(results: &Value) -> Vec<&str> {
    let findings = results["findings"].as_array().expect("a list of findings");
    findings.iter().map(|finding| finding["kind"].as_str().unwrap()).collect()
}
