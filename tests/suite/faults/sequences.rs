//! Schedules with a sequence, in every command that takes a schedule.

use std::fs;

use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

const FAILOVER: &str = "then wait for 5 writes within 3s; then kill leader; \
    then wait for election within 3s; then kill leader for 200ms; then restart stalest";

#[track_caller]
fn run(dir: &TestDir, command: &str, code: i32) -> CommandOutput {
    let words = shlex::split(command).expect("balanced quotes");
    let output = dir.rashomon(words.strip_prefix(&["rashomon".to_owned()]).unwrap_or(&words));
    assert_eq!(output.code(), Some(code), "{command}: {}", output.full_output());
    output
}

#[track_caller]
fn json(dir: &TestDir, command: &str, code: i32) -> Value {
    serde_json::from_str(&run(dir, &format!("{command} --json"), code).stdout).expect("valid JSON")
}

#[test]
fn a_simulated_step_follows_its_election_at_once() {
    let dir = TestDir::new();
    for seed in 1..=4 {
        let sim = format!("sim --workload register --rate 20 --time-limit 8s --seed {seed}");
        let results = json(&dir, &format!("{sim} --nemesis none --schedule '{FAILOVER}'"), 0);
        let coverage = &results["coverage"];
        let (faults, leaders) = (&coverage["faults"], coverage["leaders"].as_array().unwrap());
        let is_later = |it: &&Value| it["time_ns"].as_u64() > faults[0]["from_ns"].as_u64();
        let elected = leaders.iter().find(is_later).expect("a second leader");
        assert_eq!(faults[1]["from_ns"], elected["time_ns"], "{coverage}");
        assert_eq!(faults[1]["done"], format!("kill {}", elected["node"].as_str().unwrap()));
        let again = json(&dir, results["reproduce"].as_str().expect("a command"), 0);
        assert_eq!(&again["coverage"], coverage);
    }
}

#[test]
fn a_simulated_cycle_repeats_with_random_waits_and_awaits_its_membership_change() {
    let dir = TestDir::new();
    let cycle = "then wait 200ms±150ms; then transfer to follower; \
        then wait for membership within 60s; then pause follower; then resume; then repeat 4 times";
    let sim = "sim --workload register --rate 20 --time-limit 4s --seed 1 --nemesis none";
    let results = json(&dir, &format!("{sim} --schedule '{cycle}'"), 0);
    let faults = results["coverage"]["faults"].as_array().unwrap();
    let time = |index: usize, field: &str| faults[index][field].as_u64().expect(field);
    assert_eq!(faults.len(), 8, "{faults:?}");
    for transfer in [0, 2, 4, 6] {
        assert!(time(transfer, "from_ns") < time(transfer, "to_ns"), "{faults:?}");
        assert_eq!(time(transfer + 1, "from_ns"), time(transfer, "to_ns"), "{faults:?}");
    }
    let waits = [2, 4, 6].map(|transfer| time(transfer, "from_ns") - time(transfer - 1, "to_ns"));
    assert!(waits.iter().all(|wait| (50_000_000..=350_000_000).contains(wait)), "{waits:?}");
    assert!(waits[0] != waits[1] && waits[1] != waits[2], "{waits:?}");
    let command = results["reproduce"].as_str().expect("a command");
    assert!(command.contains(cycle), "{command}");
    assert_eq!(json(&dir, command, 0)["coverage"], results["coverage"]);
}

#[test]
#[ignore = "slow tier"]
fn an_unfinished_sequence_is_a_warning_and_not_a_fault() {
    let dir = TestDir::new();
    let test = "test --store single --rate 50 --time-limit 1s";
    let healed = run(&dir, &format!("{test} --schedule 'then wait 1h; then heal'"), 0);
    let warning = "1 step of the sequence left, starting with `then heal`";
    assert!(healed.stdout.contains(warning), "{}", healed.full_output());
    let report = fs::read_to_string(dir.latest_run().join("report.html")).expect("a report");
    assert!(report.contains("No faults were injected") && report.contains("of the sequence left"));
    let results = json(&dir, "again runs/latest", 0);
    assert_eq!(results["coverage"]["overlapping"], 0, "{results}");
    assert!(results["reproduce"].as_str().unwrap().contains("then wait 3600s; then heal"));

    let untested = run(&dir, &format!("{test} --schedule 'then wait 1h; then kill n1'"), 3);
    assert!(untested.stdout.contains("use a longer --time-limit"), "{}", untested.full_output());

    let sim = "sim --seeds 1..3 --rate 20 --time-limit 3s --nemesis none";
    let summary = run(&dir, &format!("{sim} --schedule 'then wait 1h; then heal'"), 0).stdout;
    assert!(
        summary.contains("faults          none") && summary.contains("unfinished in "),
        "{summary}"
    );
}

#[test]
fn a_comparison_runs_the_sequence_on_the_stores_that_support_its_faults() {
    let dir = TestDir::new();
    let compare = "compare raft single --sim --rate 20 --time-limit 4s --seed 1 --runs 1";
    let schedule = "then wait 100ms; then cut leader | rest for 1s";
    run(&dir, &format!("{compare} --schedule '{schedule}'"), 0);
    let verdict = |store: &str| {
        let results = fs::read(dir.latest_run().join(store).join("results.json")).expect(store);
        let results: Value = serde_json::from_slice(&results).expect("valid JSON");
        (results["verdict"].clone(), results["coverage"]["faults"][0]["from_ns"].as_u64())
    };
    assert_eq!(verdict("raft"), ("valid".into(), Some(1_100_000_000)));
    assert_eq!(verdict("single"), ("valid".into(), None));
}

#[test]
fn a_bad_step_is_refused_with_its_file_and_line() {
    let dir = TestDir::new();
    dir.write("steps.txt", "then kill leader\r\n\r\nthen wait for election\r\n");
    for command in ["test", "sim", "shrink", "campaign", "compare raft paxos"] {
        let error = run(&dir, &format!("{command} --schedule steps.txt"), 2).stderr;
        assert!(error.contains("steps.txt: line 3") && error.contains("`within"), "{error}");
    }
    for (arguments, expected) in [
        ("sim --schedule 'then admin compact on victim'", "the simulator has no"),
        ("sim --schedule 'track first-start; then heal'", "only for real processes"),
        ("test --schedule 'then wait for answer from n9 within 1s'", "n9"),
        ("test --store single --schedule 'then retire victim'", "`then retire victim`"),
    ] {
        let error = run(&dir, arguments, 2).stderr;
        assert!(error.contains(expected), "{error}");
    }
}
