//! The verdict and the findings that follow from a suite's habit and the store's bug.
//!
//! The evidence is what the suite printed and what the nodes logged, not what Rashomon observed.

use std::fs;

use serde_json::Value;

use crate::covering::array::Cell;
use crate::covering::commands::Run;
use crate::covering::rules::logged;

/// The cells in which the execution after recovery sees the bug, if no earlier one does.
const SEES_THE_BUG: &str = "habit=!swallows|wrong-address \
                            bug=stale-read|lost-write|duplicate|damaged-value";

/// The cells in which Rashomon owns the network, and so can tell that the suite missed the store.
const HAS_NO_CONTACT: &str = "habit=wrong-address access=tables|program";

/// A test that every suite has.
struct Test {
    name: &'static str,
    go_name: &'static str,
    /// The start of its message for a wrong answer.
    message: &'static str,
}

const TESTS: [Test; 2] = [
    Test { name: "test_set", go_name: "TestSet", message: "wrong set" },
    Test { name: "test_counter", go_name: "TestCounter", message: "wrong count" },
];

/// Returns the tests that saw a wrong answer in an execution that ran to its end.
fn failed_tests(run: &Run) -> Vec<&'static Test> {
    let log = fs::read_to_string(run.directory.join("commands.log")).unwrap_or_default();
    let has_failed = |test: &&Test| {
        let mut executions = log.split("\n--- #");
        executions.any(|text| text.contains(test.message) && !text.contains("and was killed"))
    };
    TESTS.iter().filter(has_failed).collect()
}

/// Describes a wrong answer that the suite saw in `run`.
pub(in crate::covering) fn complaint(run: &Run) -> Option<String> {
    failed_tests(run).first().map(|test| format!("{} reported a {}", test.name, test.message))
}

/// Returns what is wrong with exit code 0, which is all that a hunt keeps of its valid runs.
pub(in crate::covering) fn objection_to_success(cell: &Cell) -> Option<&'static str> {
    if cell.is(SEES_THE_BUG) {
        Some("exit code 0, although the suite's checks can see the bug")
    } else if cell.is(HAS_NO_CONTACT) {
        Some("exit code 0, although the suite never reached the store")
    } else {
        None
    }
}

/// Returns the differences between the `results` of `run` and the expected ones.
pub(in crate::covering) fn differences(cell: &Cell, run: &Run, results: &Value) -> Vec<String> {
    let verdict = results["verdict"].as_str().unwrap_or_default();
    let mut differences = Vec::new();
    if verdict == "valid" && logged(run, "serves a suite") == 0 {
        differences.push("VALID, although no node served the suite".to_owned());
    }
    if let Some(expected) = expected_verdict(cell).filter(|expected| *expected != verdict) {
        differences.push(format!("expected the verdict {expected}, but got {verdict}"));
    }
    if verdict == "violation" {
        differences.extend(misnamed_failures(cell, run, results));
    }
    differences
}

/// Returns the verdict of each of the cell's runs, if it is certain.
fn expected_verdict(cell: &Cell) -> Option<&'static str> {
    // External nodes keep running, so a later run meets the bug before its faults, as an error.
    let has_fresh_nodes = cell.is("command=test") || cell.is("access=tables|program command=!hunt");
    if cell.is(HAS_NO_CONTACT) {
        Some("unknown")
    } else {
        (cell.is(SEES_THE_BUG) && has_fresh_nodes).then_some("violation")
    }
}

/// Lists the failed tests that no finding identifies, and the findings that name the command line.
fn misnamed_failures(cell: &Cell, run: &Run, results: &Value) -> Vec<String> {
    let findings = results["findings"].as_array().into_iter().flatten();
    let names: Vec<&str> = findings.filter_map(|finding| finding["name"].as_str()).collect();
    // A script has no runner that lists its tests, so only its output identifies a failure.
    let prefix = if cell.is("runner=shell") { "failed command: " } else { "failed test: " };
    let mentions =
        |name: &str, test: &Test| name.contains(test.name) || name.contains(test.go_name);
    let identifies = |name: &str, test: &Test| {
        let is_about_one_test = TESTS.iter().filter(|other| mentions(name, other)).count() == 1;
        let has_message = name.contains(test.message);
        name.starts_with(prefix) && mentions(name, test) && has_message && is_about_one_test
    };
    let mut unidentified = failed_tests(run);
    unidentified.retain(|test| !names.iter().any(|name| identifies(name, test)));
    let missing = unidentified.iter().map(|test| format!("none of {names:?} is {}", test.name));
    let command_lines = names.iter().filter(|name| name.contains("HABIT="));
    missing.chain(command_lines.map(|name| format!("{name:?} has the command line"))).collect()
}
