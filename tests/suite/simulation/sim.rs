//! End-to-end tests of `rashomon sim`.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::TestDir;

const SHORT: [&str; 5] = ["sim", "--time-limit", "8s", "--rate", "60"];

fn sim(dir: &TestDir, more: &[&str]) -> crate::support::CommandOutput {
    dir.rashomon(&[&SHORT, more].concat())
}

#[test]
fn many_seeds_of_a_correct_store_are_valid() {
    let run = sim(&TestDir::new(), &["--seeds", "1..10", "--workload", "append"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let last = "VALID      8 runs valid, 2 untested, 0 failed";
    assert_eq!(run.stdout.lines().last(), Some(last), "{}", run.full_output());
}

#[test]
fn a_violation_is_shown_replayed_and_saved() {
    let dir = TestDir::new();
    let bug = ["--bug", "stale-read", "--nemesis", "partition", "--workload", "register"];
    let many = sim(&dir, &[&bug[..], &["--seeds", "1..40"]].concat());
    assert_eq!(many.code(), Some(1), "{}", many.full_output());
    assert!(many.stdout.contains("cannot be linearized"), "{}", many.full_output());
    let other_jobs = sim(&dir, &[&bug[..], &["--seeds", "1..40", "--jobs", "3"]].concat());
    assert_eq!(many.stdout, other_jobs.stdout);

    let line = many.stdout.lines().rev().find_map(|line| line.strip_prefix("again      rashomon "));
    let mut replay: Vec<&str> = line.expect("a command to replay it").split(' ').collect();
    replay.extend(["--out", "runs"]);
    let histories = [(); 2].map(|()| {
        let again = dir.rashomon(&replay);
        assert_eq!(again.code(), Some(1), "{}", again.full_output());
        assert!(again.stdout.contains("cannot be linearized"), "{}", again.full_output());
        fs::read(dir.latest_run().join("history.jsonl")).expect("the history exists")
    });
    assert_eq!(histories[0], histories[1]);
    for name in ["plan.toml", "results.json", "report.html"] {
        assert!(dir.latest_run().join(name).is_file(), "{name}");
    }
    let read = |name| fs::read_to_string(dir.latest_run().join(name)).expect("the file exists");
    let results: Value = serde_json::from_str(&read("results.json")).expect("valid JSON");
    let messages = results["messages"].as_array().expect("messages between the nodes involved");
    assert!((1..=30).contains(&messages.len()), "{messages:?}");
    let last = results["finding"]["minimal"]
        .as_array()
        .and_then(|it| it.last())
        .expect("a last operation");
    let is_before = |it: &Value| it["time_ns"].as_u64() <= last["to_ns"].as_u64();
    assert!(messages.iter().all(is_before), "{messages:?}");
    assert!(read("report.html").contains("<svg class=\"messages\""));
    let check = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    assert_eq!(
        check.code(),
        Some(1),
        "the saved history must give the same verdict\n{}",
        check.full_output()
    );
}

#[test]
fn a_schedule_applies_to_every_seed_and_appears_in_the_replay_command() {
    let dir = TestDir::new();
    let cuts = ["--bug", "stale-read", "--schedule", "at 2s cut leader | rest; at 6s heal"];
    let run = sim(&dir, &[&cuts[..], &["--seeds", "1..20"]].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let schedule_option = "--schedule 'at 2s cut leader | rest; at 6s heal'";
    assert!(run.stdout.contains(schedule_option), "{}", run.full_output());
    for (steps, wrong) in [
        ("at 2s explode", "unknown fault \"explode\""),
        ("at 9s heal", "after the time limit"),
        ("at 2s kill n9", "n9"),
        ("at 2s when it rains kill n1", "`leader changes`"),
    ] {
        let run = sim(&dir, &["--seed", "1", "--schedule", steps]);
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(wrong), "{}", run.full_output());
    }
}

#[test]
fn a_trace_is_the_same_every_time() {
    let dir = TestDir::new();
    let [once, again] = [(); 2].map(|()| sim(&dir, &["--seed", "3", "--trace"]));
    assert_eq!(once.code(), Some(0), "{}", once.stderr);
    assert_eq!(once.stdout, again.stdout);
    for words in ["n1 starts", "stands for election", "leads term", "Append", ": ok ", "VALID"] {
        assert!(once.stdout.contains(words), "{words} is missing");
    }
}

#[test]
fn a_saved_scenario_can_be_run_again() {
    let dir = TestDir::new();
    let seed = sim(&dir, &["--seed", "3", "--bug", "stale-read", "--out", "runs"]);
    let history = || fs::read(dir.latest_run().join("history.jsonl")).expect("the file exists");
    let (code, first) = (seed.code(), history());
    let file = dir.latest_run().join("scenario.toml").display().to_string();
    let again = dir.rashomon(&["sim", "--scenario", &file, "--out", "runs"]);
    assert_eq!((again.code(), history()), (code, first), "{}", again.full_output());
    let text = fs::read_to_string(&file).expect("the file is UTF-8");
    for (right, wrong, word) in [
        ("nodes = 5", "nodes = 500", "`nodes` must be from 1 to 63"),
        ("client 0", "client zero", "operation 1"),
        ("store = ", "shop = ", "unknown field `shop`"),
    ] {
        assert!(text.contains(right), "{text}");
        let broken = dir.write("broken.toml", text.replacen(right, wrong, 1)).display().to_string();
        let run = dir.rashomon(&["sim", "--scenario", &broken]);
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(word), "{}", run.full_output());
    }
}

#[test]
#[ignore = "slow tier"]
fn a_violation_is_shrunk_to_a_file_that_replays_it() {
    let dir = TestDir::new();
    let short = ["--time-limit", "4s", "--rate", "40", "--bug", "stale-read"];
    let run = dir.rashomon(&[&["shrink"][..], &short, &["--out", "least.toml"]].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    for words in ["operations", "nothing more can be removed", "VIOLATION", "read safety"] {
        assert!(run.stdout.contains(words), "{}", run.full_output());
    }
    let line = run.stdout.lines().find_map(|line| line.strip_prefix("replay      rashomon "));
    let replay: Vec<&str> = line.expect("a command to replay it").split(' ').collect();
    let again = dir.rashomon(&[&replay[..], &["--trace"]].concat());
    assert_eq!(again.code(), Some(1), "{}", again.full_output());
    assert!(again.stdout.contains("n1 starts"), "{}", again.full_output());
    let json =
        dir.rashomon(&["shrink", "--scenario", "least.toml", "--json", "--out", "same.toml"]);
    let json: serde_json::Value = serde_json::from_str(&json.stdout).expect("one JSON object");
    assert_eq!(json["from"]["operations"], json["to"]["operations"], "{json}");
    let correct = dir.rashomon(&[&["shrink"][..], &short[..4], &["--seed", "1"]].concat());
    assert_eq!(correct.code(), Some(0), "{}", correct.full_output());
}

#[test]
fn an_interrupted_search_prints_partial_results() {
    let run = TestDir::new().start(&["sim", "--seeds", "1..1000000"]);
    while !has_sigint_handler(run.id()) {
        thread::sleep(Duration::from_millis(20));
    }
    run.signal("INT");
    let run = run.finish();
    let verdict = run.stdout.lines().find(|line| line.starts_with("UNKNOWN"));
    assert!(verdict.is_some() && run.stdout.contains("not executed"), "{}", run.full_output());
    assert_eq!(run.code(), Some(130), "{}", run.full_output());
    assert!(
        run.stdout.contains(" untested, 0 failed") && run.stderr.contains("stopping"),
        "{}",
        run.full_output()
    );
}

#[test]
fn an_interrupted_zoo_prints_partial_results() {
    // The second bug takes over a thousand seeds, and the control never ends.
    let script = r#"exec "$0" zoo --bug stale-read,vote-forgotten,terms-in-tens --time-limit 10m \
        --control-seeds 1000000000 2>progress"#;
    let dir = TestDir::new();
    let run = dir.spawn(Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_rashomon")]));
    let progress = || fs::read_to_string(dir.path().join("progress")).unwrap_or_default();
    let deadline = Instant::now() + Duration::from_secs(120);
    while !progress().contains("stale-read: caught") && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(20));
    }
    run.signal("INT");
    let run = run.finish();
    let output = format!("{}\n{}", run.full_output(), progress());
    assert!(progress().contains("stale-read: caught"), "{output}");
    assert_eq!(run.code(), Some(130), "{output}");
    assert!(run.stdout.contains("stale-read"), "{output}");
    assert!(!run.stdout.contains("ESCAPED"), "{output}");
    assert!(!run.stdout.contains("terms-in-tens"), "{output}");
}

/// Returns `true` once `process` has a SIGINT handler. Without `/proc`, waits two seconds and
/// assumes so.
fn has_sigint_handler(process: u32) -> bool {
    const SIGINT_BIT: u64 = 1 << (2 - 1);
    let Ok(status) = fs::read_to_string(format!("/proc/{process}/status")) else {
        thread::sleep(Duration::from_secs(2));
        return true;
    };
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    mask.is_some_and(|mask| {
        u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & SIGINT_BIT != 0)
    })
}

#[test]
fn results_are_json_and_mistakes_are_explained() {
    let dir = TestDir::new();
    let run = sim(&dir, &["--seeds", "1..4", "--json"]);
    let json: serde_json::Value = serde_json::from_str(&run.stdout).expect("one JSON object");
    assert_eq!((&json["schema"], &json["verdict"]), (&2.into(), &"valid".into()));
    assert_eq!(json["coverage"]["seeds"], 4);
    for (mistake, word) in [
        (["--nemesis", "floods"], "floods"),
        (["--bug", "no-such-bug"], "rashomon list bugs"),
        (["--seeds", "9..1"], "1..1000"),
        (["--time-limit", "0s"], "between 1s and 1h"),
    ] {
        let run = dir.rashomon(&[&["sim"][..], &mistake].concat());
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(word), "{}", run.full_output());
    }
}

/// Seeds are checked against the guarantees that the store claims, and a violation names the
/// guarantee.
#[test]
fn only_claimed_guarantees_cause_violations() {
    let dir = TestDir::new();
    let store = ["--store", "eventual", "--nemesis", "all"];
    let run = sim(&dir, &[&store[..], &["--seeds", "1..12"]].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("11 runs valid, 1 untested, 0 failed"), "{}", run.full_output());
    assert!(run.stdout.contains("not met         linearizable in "), "{}", run.full_output());
    let one = sim(&dir, &[&store[..], &["--seed", "1", "--verbose"]].concat());
    assert!(
        one.stdout.contains("is not linearizable, which the store does not claim"),
        "{}",
        one.full_output()
    );
    assert!(one.stdout.contains("convergence            held"), "{}", one.full_output());

    let bug = [&store[..], &["--bug", "ties-by-arrival"]].concat();
    let many = sim(&dir, &[&bug[..], &["--seeds", "1..40"]].concat());
    assert_eq!(many.code(), Some(1), "{}", many.full_output());
    for part in
        ["convergence is violated", "the final reads disagree: n", "again      rashomon sim"]
    {
        assert!(many.stdout.contains(part), "{part}\n{}", many.full_output());
    }
}

/// Merged shards give the same results as one process that runs all seeds.
#[test]
#[ignore = "slow tier"]
fn merged_shards_match_an_unsharded_search() {
    let dir = TestDir::new();
    let seeds = ["--bug=stale-read", "--nemesis=partition", "--seeds=1..20", "--keep-going"];
    let json = |run: crate::support::CommandOutput| -> serde_json::Value {
        serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{}", run.full_output()))
    };
    let whole = json(sim(&dir, &[&seeds[..], &["--json"]].concat()));
    for shard in ["3/3", "1/3"] {
        sim(&dir, &[&seeds[..], &["--out=parts", "--shard", shard]].concat());
    }
    let partial = dir.rashomon(&["merge", "parts"]);
    assert!(partial.stdout.contains("incomplete: shard 2/3"), "{}", partial.full_output());
    sim(&dir, &[&seeds[..], &["--out=parts", "--shard=2/3"]].concat());
    let mut merged = json(dir.rashomon(&["merge", "parts", "--json"]));
    for part in ["verdict", "coverage", "untested", "warnings"] {
        assert_eq!(merged[part], whole[part], "{part}");
    }
    // The merged shards are a campaign, which counts its violations instead of listing their seeds.
    assert_eq!(merged["violations"], whole["violations"].as_array().unwrap().len());
    let undecided = whole["unknown"].as_array().unwrap().len() as u64;
    assert_eq!(merged["unknown"], undecided + whole["untested"].as_u64().unwrap());
    // Only the shards have saved their example. Its command replays it.
    merged["kinds"][0]["first"].as_object_mut().unwrap().remove("run").expect("a saved run");
    for part in ["cause", "violations", "first"] {
        let [merged, whole] = [&merged, &whole].map(|summary| &summary["kinds"][0][part]);
        assert!(merged == whole && !whole.is_null(), "{part}: {merged}, {whole}");
    }
}

/// These bugs need something other than registers, integer values, client sessions and the store's
/// default settings. `rashomon sim` must find them without extra options.
#[test]
#[ignore = "slow tier"]
fn bugs_that_need_unusual_settings_are_found_by_default_and_replayed() {
    let dir = TestDir::new();
    for (store, bug) in [
        ("raft", "cut-in-character"),
        ("raft", "sessionless-twice"),
        ("raft", "newest-session-dropped"),
        ("eventual", "older-repaired"),
    ] {
        let many = sim(&dir, &["--store", store, "--bug", bug, "--jobs", "1", "--json"]);
        assert_eq!(many.code(), Some(1), "{bug}: {}", many.full_output());
        let first = &serde_json::from_str::<Value>(&many.stdout).expect("valid JSON")["first"];
        let replay = first["reproduce"].as_str().expect("a command").split(' ').skip(1);
        let again = dir.rashomon(&replay.chain(["--json"]).collect::<Vec<_>>());
        let again: Value = serde_json::from_str(&again.stdout).expect("valid JSON");
        assert_eq!((&again["why"], &again["plan"]), (&first["why"], &first["plan"]));
    }
}
