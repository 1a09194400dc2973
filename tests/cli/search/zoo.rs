//! End-to-end tests of `rashomon zoo` and `rashomon list`.

use crate::support::TestDir;

#[test]
fn the_zoo_catches_mutants_and_passes_controls() {
    let dir = TestDir::new();
    let arguments = ["zoo", "--bug", "follower-read,answered-twice", "--control-seeds", "2"];
    let zoo = |more: &[&str]| dir.rashomon(&[&arguments[..], more].concat());
    let run = zoo(&["--jobs", "2"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    for words in ["stale-read", "caught", "clean", "1 of 1 mutants caught", "1 of 1 controls"] {
        assert!(run.stdout.contains(words), "{words} is missing\n{}", run.full_output());
    }
    assert!(run.stderr.contains("follower-read: caught after "), "{}", run.stderr);
    let json = zoo(&["--json"]);
    let json: serde_json::Value = serde_json::from_str(&json.stdout).expect("one JSON object");
    assert_eq!((&json["schema"], &json["good"]), (&1.into(), &true.into()));
    assert_eq!(json["reports"][0]["fate"], "caught");
    let unknown_bug = dir.rashomon(&["zoo", "--bug", "unicorn"]);
    assert_eq!(unknown_bug.code(), Some(2), "{}", unknown_bug.full_output());
    assert!(unknown_bug.stderr.contains("rashomon list bugs"), "{}", unknown_bug.stderr);
}

#[test]
fn a_mutant_that_is_not_found_in_time_has_escaped() {
    let dir = TestDir::new();
    let run = dir.rashomon(&["zoo", "--bug", "follower-read", "--time-limit", "0s"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("ESCAPED"), "{}", run.full_output());
}

#[test]
fn list_prints_each_category_as_text_and_json() {
    let dir = TestDir::new();
    for (category, word) in [
        ("bugs", "vote-forgotten"),
        ("stores", "raft"),
        ("stores", "paxos"),
        ("stores", "single"),
        ("models", "cas-register"),
        ("workloads", "append"),
        ("faults", "partition"),
        ("guarantees", "read-your-writes"),
    ] {
        let run = dir.rashomon(&["list", category]);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        assert!(
            run.stdout.lines().any(|line| line.split("  ").next() == Some(word)),
            "{}",
            run.full_output()
        );
        let json = dir.rashomon(&["list", category, "--json"]);
        let json: serde_json::Value = serde_json::from_str(&json.stdout).expect("a JSON array");
        assert!(json.as_array().is_some_and(|all| !all.is_empty()));
    }
}

#[test]
fn list_bugs_has_one_line_for_each_and_details_on_request() {
    let dir = TestDir::new();
    let all: Vec<serde_json::Value> =
        serde_json::from_str(&dir.rashomon(&["list", "bugs", "--json"]).stdout).unwrap();
    assert_eq!(dir.rashomon(&["list", "bugs"]).stdout.lines().count(), all.len());
    let details = dir.rashomon(&["list", "bugs", "-v"]).stdout;
    assert_eq!(details.matches("\n  shows ").count(), all.len());
}
