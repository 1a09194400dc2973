//! Tests of the rules for verdicts: all commands agree on the same evidence, a valid verdict needs
//! evidence, nothing masks a violation, and every run ends in bounded time.

mod agreement;
mod long_runs;
mod merging;
mod mock;
mod plans;
mod refusals;
mod routes;
mod stored_results;
mod termination;
mod unfinished;

use std::fs;
use std::path::{Path, PathBuf};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::mutant::Mutant;
use serde_json::Value;

/// Whether tests run their cheap form, as they do in the fast tier.
const IS_QUICK: bool = !rashomon_prerequisite::IS_SLOW_TIER;

/// Returns every planted bug, in an order that mixes the stores, so that a quick test can stop
/// early.
fn shuffled_mutants() -> Vec<(Store, &'static Mutant)> {
    let mut all: Vec<_> =
        Store::ALL.iter().flat_map(|store| store.mutants().map(|it| (*store, it))).collect();
    all.shuffle(&mut ChaCha8Rng::seed_from_u64(1));
    all
}

/// Splits a command line that has no quoting.
fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the one run below `directory`, at any depth, besides any contention run.
fn only_run(directory: &Path) -> PathBuf {
    fn runs(directory: &Path) -> Vec<PathBuf> {
        if directory.join("history.jsonl").is_file() {
            return vec![directory.to_owned()];
        }
        let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
        let directories = entries.filter(|entry| entry.file_type().unwrap().is_dir());
        directories.flat_map(|entry| runs(&entry.path())).collect()
    }
    let mut runs = runs(directory);
    runs.retain(|run| !run.to_string_lossy().ends_with("-contention"));
    let [run] = runs.try_into().expect("exactly one run");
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
