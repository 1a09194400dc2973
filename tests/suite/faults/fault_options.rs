//! Options of faults and workloads: `--nemesis-interval`, backward clock jumps and Zipfian keys.

use std::fs;

use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

fn run(dir: &TestDir, command: &str) -> CommandOutput {
    let words = shlex::split(command).expect("balanced quotes");
    dir.rashomon(words.strip_prefix(&["rashomon".to_owned()]).unwrap_or(&words))
}

#[track_caller]
fn json(dir: &TestDir, command: &str, code: i32) -> Value {
    let output = run(dir, &format!("{command} --json"));
    assert_eq!(output.code(), Some(code), "{command}: {}", output.full_output());
    serde_json::from_str(&output.stdout).expect("valid JSON")
}

/// Returns the text of each fault that a run requested.
fn faults(results: &Value) -> Vec<&str> {
    let faults = results["coverage"]["faults"].as_array().expect("a list of faults");
    faults.iter().map(|fault| fault["asked"].as_str().expect("text")).collect()
}

fn reproduce(results: &Value) -> &str {
    results["reproduce"].as_str().expect("a command")
}

#[test]
#[ignore = "slow tier"]
fn a_live_run_keeps_its_interval_when_repeated() {
    let dir = TestDir::new();
    let command = "test --store eventual --nodes 3 --rate 50 --time-limit 2s --seed 1";
    let first = json(&dir, &format!("{command} --nemesis-interval 100ms"), 0);
    assert!(reproduce(&first).contains("--nemesis partition --nemesis-interval 100ms"), "{first}");
    // Without an interval, a run this short has one fault. A busy machine may skip the last ones.
    assert!((2..=6).contains(&faults(&first).len()), "{first}");
    let again = json(&dir, "again runs/latest", 0);
    assert_eq!((&again["plan"], reproduce(&again)), (&first["plan"], reproduce(&first)));
}

#[test]
fn simulated_runs_follow_the_interval_and_their_seed() {
    let dir = TestDir::new();
    let sim = "sim --workload register --rate 20 --time-limit 10s --nemesis partition,kill";
    let results = |options: &str| json(&dir, &format!("{sim} {options}"), 0);
    let (often, seldom) =
        (results("--seed 1 --nemesis-interval 200ms"), results("--seed 1 --nemesis-interval 2s"));
    assert_eq!((faults(&often).len(), faults(&seldom).len()), (16, 2));
    assert_ne!(faults(&often), faults(&results("--seed 2 --nemesis-interval 200ms")));
    assert!(reproduce(&often).contains("--nemesis-interval 200ms"), "{often}");
    assert_eq!(json(&dir, reproduce(&often), 0)["coverage"], often["coverage"]);
}

#[test]
#[ignore = "slow tier"]
fn no_correct_store_is_accused_with_an_interval_and_zipfian_keys() {
    let dir = TestDir::new();
    for store in ["raft", "raft:reads=lease", "paxos", "single", "eventual", "eventual:sessions"] {
        for nemesis in ["all", "swarm"] {
            let command = format!(
                "sim --store {store} --workload register:key-dist=zipf --nemesis {nemesis} \
                 --nemesis-interval 300ms --seeds 1..3 --rate 20 --time-limit 10s"
            );
            json(&dir, &command, 0);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn comparisons_and_campaigns_take_an_interval() {
    let dir = TestDir::new();
    let compare = "compare raft eventual --sim --rate 20 --time-limit 10s --seed 1 --runs 2";
    let comparison = json(&dir, &format!("{compare} --nemesis-interval 500ms"), 0);
    let plan = fs::read_to_string(dir.latest_run().join("raft/plan.toml")).expect("a plan");
    assert_eq!(plan.matches(" heal").count(), 7, "{plan}");
    assert!(comparison["digest"].is_string(), "{comparison}");
    assert_eq!(json(&dir, reproduce(&comparison), 0)["digest"], comparison["digest"]);

    let file = "sim = true\nnemesis = ['kill', 'none']\nnemesis-interval = '0.5s'\nrate = 20\n\
                time-limit = '3s'\nseeds = '1..2'";
    dir.write("campaign.toml", file);
    for (out, option, expected) in [
        ("file", "", "--nemesis kill --nemesis-interval 500ms"),
        ("flag", "--nemesis-interval 200ms", "--nemesis kill --nemesis-interval 200ms"),
        ("schedule", "--schedule 'at 1s kill n1 for 1s'", "--schedule"),
    ] {
        json(&dir, &format!("campaign campaign.toml --out {out} {option}"), 0);
        let plan = fs::read_to_string(dir.path().join(out).join("campaign.json")).expect("a plan");
        assert!(plan.contains(expected), "{plan}");
    }
}

#[test]
fn every_command_refuses_an_unsuitable_interval() {
    let dir = TestDir::new();
    for command in ["test", "sim", "compare raft paxos", "campaign", "campaign --sim"] {
        for (options, words) in [
            ("--nemesis-interval 0s", "from 50ms"),
            ("--nemesis-interval 1s --schedule 'at 1s kill n1'", "cannot be used with"),
            ("--nemesis-interval 1m --nemesis kill,pause", "time for only 1 of the 2 kinds"),
            (
                "--schedule 'seed 1; random faults kill interval 1s until 9s nodes 3'",
                "--nemesis kill",
            ),
        ] {
            let output = run(&dir, &format!("{command} {options}"));
            let is_refused = output.code() == Some(2) && output.stderr.contains(words);
            assert!(is_refused, "{command} {options}: {}", output.full_output());
        }
    }
    assert!(!dir.path().join("runs").exists());
}

/// Jumps on one node and on all, before and after a restart.
const BACKWARD_JUMPS: &str = "at 0.5s clock-jump n1 by -1h; at 0.7s kill n1 for 0.1s; \
                              at 1s clock-jump everyone by -3s; at 1.5s clock-jump n2 by -1000h";

#[test]
fn backward_jumps_do_not_affect_the_monotonic_clocks_of_simulated_stores() {
    let dir = TestDir::new();
    for store in ["raft", "raft:reads=lease", "paxos", "eventual", "eventual:sessions"] {
        let functions = |schedule: &str| {
            let command = format!(
                "sim --store {store} --workload register --nemesis none --rate 50 --time-limit 3s \
                 --seed 1 --schedule '{schedule}'"
            );
            json(&dir, &command, 0)["functions"].take()
        };
        let no_jumps =
            BACKWARD_JUMPS.replace("-1h", "0s").replace("-3s", "0s").replace("-1000h", "0s");
        assert_eq!(functions(BACKWARD_JUMPS), functions(&no_jumps), "{store}");
    }
}

/// The planted bug takes its timestamps from the wall clock, so later writes lose to earlier ones.
#[test]
#[ignore = "slow tier"]
fn a_backward_jump_exposes_wall_clock_timestamps() {
    let dir = TestDir::new();
    let options = "--store eventual:sessions --bug wall-clock --workload register --nodes 1 \
                   --concurrency 1 --rate 100 --time-limit 2s --seed 1";
    for command in ["sim --nemesis none", "test"] {
        for restart in ["", "; at 1s kill n1; at 1s restart"] {
            let schedule = format!("at 1s clock-jump n1 by -1h{restart}");
            let results = json(&dir, &format!("{command} {options} --schedule '{schedule}'"), 1);
            let sentence = &results["coverage"]["faults"][0]["sentence"];
            assert_eq!(sentence, "clock of n1 jumps back by 3600s");
        }
    }
    // A forward jump is harmless.
    json(&dir, &format!("sim --nemesis none {options} --schedule 'at 1s clock-jump n1 by 1h'"), 0);
}
