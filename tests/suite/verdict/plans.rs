//! Tests that the plan next to a history determines how it is checked, and is never ignored.

use std::fs;

use rashomon_checker::{Spec, VerdictKind};
use rashomon_harness::internal::plan::file::Claims;

use super::mock::{Behaviour, Faults, Mock};
use super::words;
use crate::support::TestDir;

/// Runs the eventual store with a seed that is valid but not linearizable. Returns the directory
/// and the text of the plan.
fn eventual_run() -> (TestDir, String) {
    let dir = TestDir::new();
    let sim =
        "sim --store eventual --workload register --nemesis partition --seed 1 --time-limit 3s";
    assert_eq!(dir.rashomon(&words(&format!("{sim} --out runs"))).code(), Some(0));
    let strict = dir.rashomon(&words("check runs/latest/history.jsonl --guarantees linearizable"));
    assert_eq!(strict.code(), Some(1), "{}", strict.full_output());
    let plan = fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    (dir, plan)
}

const COMMANDS: [&str; 3] = [
    "check runs/latest/history.jsonl",
    "check runs/latest",
    "report runs/latest/history.jsonl -o page.html",
];

#[test]
fn an_unreadable_plan_is_an_error_with_its_line() {
    let (dir, plan) = eventual_run();
    for (right, wrong) in
        [("convergence", "convergance"), ("\"register\"", "\"regster\""), ("store = ", "store ")]
    {
        let line = plan.lines().position(|line| line.contains(right)).unwrap() + 1;
        dir.write("runs/latest/plan.toml", plan.replacen(right, wrong, 1));
        for command in COMMANDS.into_iter().chain([
            "check --follow runs/latest/history.jsonl",
            "check runs/latest/history.jsonl --shard 1/1 --out shards",
        ]) {
            let run = dir.rashomon(&words(command));
            assert_eq!(run.code(), Some(2), "{command}: {}", run.full_output());
            let is_named =
                run.stderr.contains("plan.toml") && run.stderr.contains(&format!("line {line},"));
            assert!(is_named, "{command}: {}", run.full_output());
        }
    }
}

#[test]
fn a_plan_with_keys_of_a_newer_release_still_applies() {
    let (dir, plan) = eventual_run();
    dir.write("runs/latest/plan.toml", format!("comment = \"nightly\"\n{plan}"));
    for command in COMMANDS {
        let run = dir.rashomon(&words(command));
        assert_eq!(run.code(), Some(0), "{command}: {}", run.full_output());
    }
}

#[test]
fn again_names_unknown_keys_and_rejects_impossible_numbers() {
    let dir = TestDir::new();
    dir.rashomon(&words("test --store single --nemesis none --time-limit 1s --rate 100 --seed 1"));
    let plan = fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    dir.write("plan.toml", format!("comment = \"nightly\"\n{plan}"));
    let run = dir.rashomon(&words("again plan.toml"));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stderr.contains("the unknown key `comment` is ignored"), "{}", run.full_output());
    for (right, wrong) in [
        ("rate = 100.0", "rate = 0.0"),
        ("time_limit_s = 1.0", "time_limit_s = -1.0"),
        ("concurrency = 10", "concurrency = 0"),
    ] {
        assert!(plan.contains(right), "{plan}");
        dir.write("plan.toml", plan.replace(right, wrong));
        let run = dir.rashomon(&words("again plan.toml"));
        assert_eq!(run.code(), Some(2), "{wrong}: {}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn again_uses_the_store_file_of_the_run_from_any_directory() {
    let (dir, broken) = (TestDir::new(), Mock::start(Behaviour::Forgets));
    Mock::describe(&[&broken], &dir, Faults::None);
    let run = dir.rashomon(&words("test --store store.toml --nemesis none --time-limit 2s"));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    // Point `store.toml` in both directories at a correct store. `again` can then find the
    // violation only by using the copy saved with the original run.
    let (other, correct) = (TestDir::new(), Mock::start(Behaviour::Correct));
    Mock::describe(&[&correct], &dir, Faults::None);
    Mock::describe(&[&correct], &other, Faults::None);
    for repeated in [dir.latest_run(), "runs/latest".into()] {
        let again = other.rashomon(&["again".as_ref(), repeated.as_os_str()]);
        assert_eq!(again.code(), Some(1), "{}", again.full_output());
        assert!(
            again.stderr.contains("has changed; the copy saved with the original run is used"),
            "{}",
            again.full_output()
        );
    }
}

#[test]
fn unsupported_crash_points_and_admin_actions_are_rejected() {
    let dir = TestDir::new();
    for (command, schedule, expected) in [
        ("sim", "when n1 enters f kill n1", "the simulator has no crash points"),
        ("compare --sim raft paxos", "at 1s admin compact on n1", "the simulator has no"),
        ("test", "list crash-points", "crash points need each node to run on a separate host"),
        ("test", "at 1s admin defrag on n1", "has no admin action `defrag`"),
    ] {
        let run = dir.rashomon(&[&words(command)[..], &["--schedule", schedule]].concat());
        assert_eq!(run.code(), Some(2), "{command}: {}", run.full_output());
        assert!(run.stderr.contains(expected), "{command}: {}", run.full_output());
    }
}

#[test]
fn a_single_node_has_no_convergence_to_check() {
    let dir = TestDir::new();
    let options =
        "--nodes 1 --nemesis none --time-limit 1s --rate 50 --expect convergence,no-lost-writes";
    let run = dir.rashomon(&words(&format!("test --store eventual:r=1,w=1 {options}")));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let plan = fs::read_to_string(dir.latest_run().join("plan.toml")).unwrap();
    assert!(plan.contains("no-lost-writes") && !plan.contains("convergence"), "{plan}");
}

#[test]
fn the_history_of_a_valid_run_is_unknown_wherever_it_is_cut() {
    let dir = TestDir::new();
    let test = "test --store eventual --nodes 3 --nemesis none --time-limit 1s --rate 40 --seed 1";
    let run = dir.rashomon(&words(test));
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let path = dir.latest_run().join("history.jsonl");
    let spec = Claims::beside(&path).unwrap().expect("a plan").apply(Spec::new());
    let history = fs::read_to_string(&path).unwrap();
    let lines: Vec<&str> = history.split_inclusive('\n').collect();
    for length in 1..=lines.len() {
        fs::write(&path, lines[..length].concat()).unwrap();
        let expected =
            if length == lines.len() { VerdictKind::Valid } else { VerdictKind::Unknown };
        let whole = spec.check_file(&path).unwrap();
        let mut stream = spec.follow_file(&path).unwrap();
        while stream.poll().unwrap().is_some() {}
        let streamed = stream.finish().unwrap();
        assert_eq!([whole.verdict(), streamed.verdict()], [expected; 2], "{length} lines");
    }
}
