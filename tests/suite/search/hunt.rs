//! End-to-end tests of `rashomon hunt` on the built-in Raft store.

use std::fs;

use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

fn json(run: &CommandOutput) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("no JSON\n{}", run.full_output()))
}

#[test]
#[ignore = "slow tier"]
fn a_hunt_finds_a_planted_bug_and_its_log_can_be_resumed_and_merged() {
    let dir = TestDir::new();
    // Almost every run with faults in this part of the search space shows the bug.
    let search = "--bug=follower-read --seed=2 --nodes=3 --workload=register --nemesis=partition";
    let hunt = |budget: &str| {
        let words = format!("hunt {search} --until-violation --jobs 2 --out hunt --junit hunt.xml");
        dir.rashomon(&Vec::from_iter(words.split(' ').chain(["--json", "--time-budget", budget])))
    };
    // Short budgets limit the time spent minimising. Each hunt resumes the previous one.
    let run = (0..9).map(|_| hunt("15s")).find(|run| run.code() == Some(1));
    let run = run.unwrap_or_else(|| hunt("60s"));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let summary = json(&run);
    let finding = &summary["findings"][0];
    assert!(finding["command"].as_str().unwrap().contains("--bug follower-read"), "{finding}");
    let report = format!("hunt/{}/report.html", finding["run"].as_str().unwrap());
    assert!(dir.path().join(&report).is_file() && run.stderr.contains(&report), "{finding}");
    assert!(fs::read_to_string(dir.path().join("hunt.xml")).unwrap().contains("<failure"));

    // With no time budget, a resumed hunt does not minimise any further.
    for again in [hunt("1ms"), dir.rashomon(&["merge", "hunt", "--json"])] {
        assert_eq!((again.code(), json(&again)), (Some(1), summary.clone()));
    }
    for (old, new) in [
        ("follower-read", "amnesia"),
        ("seed=2", "seed=1"),
        ("nodes=3", "nodes=5"),
        ("register", "set"),
        ("partition", "kill"),
        ("partition", "partition --sim"),
    ] {
        let other = search.replace(old, new);
        let other = dir
            .rashomon(&Vec::from_iter(["hunt", "--out=hunt"].into_iter().chain(other.split(' '))));
        assert!(
            other.code() == Some(2)
                && other.stderr.contains("holds the results of a different command"),
            "{}",
            other.full_output()
        );
    }
}

#[test]
fn a_simulated_hunt_minimises_a_bug_and_prints_a_command_that_shows_it() {
    let dir = TestDir::new();
    let hunt = |out: &str| {
        let words =
            "hunt --sim --bug amnesia --seed 1 --nemesis kill --until-violation --json --out";
        let run = dir.rashomon(&Vec::from_iter(words.split(' ').chain([out])));
        assert_eq!(run.code(), Some(1), "{}", run.full_output());
        json(&run)["findings"][0].take()
    };
    let (finding, again) = (hunt("one"), hunt("other"));
    assert_eq!((&finding["why"], &finding["schedule"]), (&again["why"], &again["schedule"]));
    assert!(finding["title"].as_str().unwrap().contains("after kill"), "{finding}");
    let command = shlex::split(finding["command"].as_str().unwrap()).unwrap();
    let run = dir.rashomon(&Vec::from_iter(command[1..].iter().map(String::as_str)));
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_simulated_hunt_of_a_correct_store_finds_nothing_and_prints_its_seed() {
    let dir = TestDir::new();
    for store in ["raft", "raft:reads=lease", "paxos", "single", "eventual"] {
        let words = format!("hunt --sim --store {store} --seed 7 --time-budget 12s --json");
        let run = dir.rashomon(&Vec::from_iter(words.split(' ')));
        assert!(
            run.code() == Some(0) && run.stderr.contains("with seed 7"),
            "{}",
            run.full_output()
        );
        let faults = json(&run)["coverage"]["effective_faults"].take();
        assert!(faults.as_object().unwrap().len() > 1, "{store}: {faults}");
    }
}

#[test]
fn a_hunt_draws_its_seed_and_keeps_it_when_it_is_resumed() {
    let dir = TestDir::new();
    let seed = |out: &str| {
        let run = dir.rashomon(&["hunt", "--sim", "--time-budget=1ms", "--out", out]);
        let (_, rest) = run.stderr.split_once("with seed ").expect(&run.stderr);
        rest.split(';').next().unwrap().to_owned()
    };
    let [first, again, second, third] = ["one", "one", "two", "three"].map(seed);
    assert!(first == again && (first != second || first != third), "{first}, {again}");
}

#[test]
#[ignore = "slow tier"]
fn quiet_summaries_are_only_their_last_line() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    for (command, verdict) in [
        ("hunt --sim --seed 7 --time-budget 3s --out hunt", "VALID "),
        ("merge hunt", "VALID "),
        ("campaign --sim --store raft --workload register --seeds 1..2 --out campaign", "VALID "),
        ("merge campaign", "VALID "),
        ("zoo --bug stale-read", "1 of 1 mutants caught"),
    ] {
        let run = dir.rashomon(&Vec::from_iter(command.split(' ').chain(["--quiet"])));
        let is_verdict = run.stdout.starts_with(verdict) && run.stdout.lines().count() == 1;
        assert!(is_verdict && run.stderr.is_empty(), "{command}: {}", run.full_output());
        let names_page = run.stdout.ends_with("/index.html\n");
        assert_eq!(names_page, verdict == "VALID ", "{command}: {}", run.full_output());
    }
    let store = "start = 'sh -c \"echo bad option >&2; exit 1\" {address}'\n\
                 read.request = 'GET /{key}'\nwrite.request = 'PUT /{key}/{value}'";
    fs::write(dir.path().join("store.toml"), store).unwrap();
    let run = dir.rashomon(&["hunt", "--store=store.toml", "--nodes=1", "--jobs=1", "--quiet"]);
    assert!(run.code() == Some(4) && run.stdout.contains("bad option"), "{}", run.full_output());
}

#[test]
fn wrong_options_are_usage_errors() {
    let dir = TestDir::new();
    for (words, error) in [
        ("hunt --bug no-such-bug", "no-such-bug"),
        ("hunt --binary ./etcd", "--binary takes"),
        ("test --binary ./etcd", "--binary takes"),
        ("hunt --store postgres --nodes 2", "2"),
        ("hunt --workload no-such-workload", "no-such-workload"),
        ("hunt --store eventual --workload append", "append"),
        ("hunt --store single --nemesis partition", "cannot inject that; it can inject"),
        ("hunt --nemesis power-loss", "did you mean disk?"),
        ("hunt --store etcd --sim", "etcd cannot be simulated"),
        ("shrink nowhere", "results.json"),
    ] {
        let run = dir.rashomon(&Vec::from_iter(words.split(' ')));
        assert!(run.code() == Some(2) && run.stderr.contains(error), "{}", run.full_output());
    }
}

#[test]
fn a_campaign_takes_a_schedule() {
    let dir = TestDir::new();
    let schedule = "--schedule=at 1s kill n2 for 1s";
    let run = dir.rashomon(&[
        "campaign",
        "--sim",
        "--seeds=1..2",
        "--time-limit=4s",
        schedule,
        "--out=it",
    ]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let log = fs::read_to_string(dir.path().join("it/runs.jsonl")).unwrap();
    assert_eq!(log.matches("at 1s kill n2 for 1s").count(), 2, "{log}");
}
