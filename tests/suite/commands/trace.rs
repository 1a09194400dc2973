//! End-to-end tests of node traces, from simulated nodes and from real processes that are killed.

use std::fs;

use crate::support::TestDir;

#[test]
fn the_nodes_of_a_simulated_run_leave_traces_that_can_be_ordered() {
    let dir = TestDir::new();
    let sim = |path: &str| {
        let run = dir.rashomon(&[
            "sim",
            "--seed",
            "3",
            "--nodes",
            "3",
            "--time-limit",
            "2s",
            "--trace-nodes",
            path,
        ]);
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
    };
    sim("first");
    sim("again");
    sim("all.jsonl");
    for node in ["n1", "n2", "n3"] {
        let read = |from: &str| fs::read(dir.path().join(format!("{from}/{node}.jsonl")));
        let (first, again) = (read("first").expect("a trace"), read("again").expect("a trace"));
        assert!(
            !first.is_empty() && first == again,
            "{node}: the trace is empty or not reproducible"
        );
    }
    let summary = dir.rashomon(&["trace", "first", "--shiviz", "shiviz.log"]);
    assert_eq!(summary.code(), Some(0), "{}", summary.full_output());
    assert!(summary.stdout.contains("are right"), "{}", summary.full_output());
    assert_eq!(dir.rashomon(&["trace", "all.jsonl"]).stdout, summary.stdout);
    let shiviz = fs::read_to_string(dir.path().join("shiviz.log")).expect("the file exists");
    assert!(shiviz.starts_with("(?<event>.*)\\n(?<host>\\S*) (?<clock>{.*})\n\n"));

    let merged = dir.rashomon(&["trace", "first", "--merge"]).stdout;
    assert!(merged.starts_with("n1:1 "), "{merged}");
    let order = |one: &str, other: &str| {
        let ordered = dir.rashomon(&["trace", "first", "--order", one, other]);
        assert_eq!(ordered.code(), Some(0), "{}", ordered.full_output());
        ordered.stdout.lines().last().unwrap_or_default().to_owned()
    };
    assert_eq!(order("n1:1", "n1:2"), "the first happened before the second");
    assert_eq!(order("n1:2", "n1:1"), "the second happened before the first");
    assert!(order("n1:1", "n2:1").starts_with("they are concurrent"));
    let unknown_event = dir.rashomon(&["trace", "first", "--order", "n1:1", "n9:1"]);
    assert_eq!(unknown_event.code(), Some(2), "{}", unknown_event.full_output());
}

#[test]
fn wrong_vector_clocks_are_a_violation_and_invalid_traces_are_errors() {
    let dir = TestDir::new();
    let line = |node: u16, clock: &str, rest: &str| {
        format!(r#"{{"node":{node},"incarnation":1,"at_ns":0,"clock":"{clock}",{rest}}}"#) + "\n"
    };
    let sent = line(1, "n1:1", r#""kind":"send","to":2,"number":1"#);
    let right = line(2, "n1:1,n2:1", r#""kind":"receive","from":1,"sent_in":1,"number":1"#);
    dir.write("right.jsonl", sent.clone() + &right + r#"{"node":2,"#);
    let run = dir.rashomon(&["trace", "right.jsonl"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stderr.contains("which is truncated"), "{}", run.full_output());
    dir.write("wrong.jsonl", sent + &right.replace("n1:1,", ""));
    let run = dir.rashomon(&["trace", "wrong.jsonl"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stderr.contains("n2:1 is n2:1, but should be n1:1,n2:1"), "{}", run.full_output());
    dir.write("none.jsonl", "{}\n");
    let run = dir.rashomon(&["trace", "none.jsonl"]);
    assert_eq!(run.code(), Some(2), "{}", run.full_output());
    assert!(run.stderr.contains("line 1"), "{}", run.full_output());
    assert_eq!(dir.rashomon(&["trace", "."]).code(), Some(2));
    assert_eq!(dir.rashomon(&["trace", "missing"]).code(), Some(2));
    dir.write("history.jsonl", "");
    let run = dir.rashomon(&["trace", "."]);
    assert_eq!(run.code(), Some(2), "{}", run.full_output());
    assert!(run.stderr.contains("the run . has no traces"), "{}", run.full_output());
}

/// A killed process still leaves a trace, and continues that trace after a restart.
#[test]
#[ignore = "slow tier"]
fn killed_live_nodes_leave_consistent_traces() {
    let dir = TestDir::new();
    let run = dir.rashomon(&[
        "test",
        "--nodes",
        "3",
        "--time-limit",
        "6s",
        "--rate",
        "50",
        "--seed",
        "1",
        "--nemesis",
        "kill",
        "--trace-nodes",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let traced = dir.rashomon(&["trace", "runs/latest"]);
    assert_eq!(traced.code(), Some(0), "{}", traced.full_output());
    let starts = |line: &str| line.split_whitespace().nth(2)?.parse::<u32>().ok();
    let max_starts =
        traced.stdout.lines().filter(|line| line.starts_with('n')).filter_map(starts).max();
    assert!(max_starts > Some(1), "no node was restarted\n{}", traced.full_output());
    assert!(dir.latest_run().join("trace/n3.jsonl").is_file());
}
