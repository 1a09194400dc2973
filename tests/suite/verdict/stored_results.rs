//! Results of every release give findings that imply their verdict.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::results::Results;
use serde_json::{Value, json};

use crate::support::TestDir;
use crate::support::releases::RELEASES;

fn results_files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files =
        paths.flat_map(|path| if path.is_dir() { results_files(&path) } else { vec![path] });
    files.filter(|path| path.ends_with("results.json")).collect()
}

fn parse(json: &Value) -> Results {
    Results::from_json(json.to_string().as_bytes()).unwrap()
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

#[test]
fn stored_results_have_findings_that_imply_their_verdict() {
    let mut kinds = BTreeSet::new();
    let dir = TestDir::new();
    for path in RELEASES.into_iter().flat_map(|release| results_files(&dir.unpack(release))) {
        let (json, name) = (read(&path), path.display());
        let results = parse(&json);
        // Reports derive the remark about an expected anomaly from the guarantees.
        let why = json["why"].as_str().unwrap().split("; not linearizable, as expected").next();
        assert_eq!(json!([results.verdict, results.why]), json!([json["verdict"], why]));
        assert_eq!(results.findings.verdict(), results.verdict, "{name}");
        assert_eq!(parse(&json!(results)).findings, results.findings, "{name}");
        if json.get("findings").is_none() {
            kinds.extend(results.findings.decisive().map(|finding| finding.kind));
        }
    }
    use FindingKind::{Guarantee, Invariant, NotRecovered};
    assert_eq!(kinds, [Guarantee, NotRecovered, Invariant].into());
}

#[test]
fn an_unknown_verdict_without_a_list_of_findings_gets_one() {
    for (untested, kind) in [(true, FindingKind::NotExercised), (false, FindingKind::Undecided)] {
        let mut json = read(&TestDir::new().unpack("41b64f6/sim-raft/results.json"));
        (json["verdict"], json["untested"]) = (json!("unknown"), json!(untested));
        json["why"] = json!("a reason");
        assert_eq!(parse(&json).findings.decisive(), Some(&Finding::new(kind, "a reason")));
    }
}

#[test]
fn json_lists_findings_as_findings_and_never_as_guarantees() {
    let valid = parse(&read(&TestDir::new().unpack("d8b315d/test-raft/results.json")));
    for kind in FindingKind::all() {
        let finding = Finding::new(kind, "what\ndetail").named("a:b");
        let mut results = valid.clone();
        results.add_finding(finding.clone());
        let json = json!(results);
        assert_eq!(json["guarantees"], json!(valid)["guarantees"], "{kind}");
        assert_eq!(json["findings"], json!([finding]));
        assert!(parse(&json).guarantees.iter().eq(&valid.guarantees), "{kind}");
    }
}
