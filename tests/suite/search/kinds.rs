//! Tests that one planted bug is one kind of violation, with one known-issue entry and a short
//! schedule.

use std::cell::Cell;
use std::fs;
use std::time::Duration;

use rashomon::internal::zoo;
use rashomon_simulator::Settings;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::search::campaign::simulate;
use rashomon_simulator::internal::search::shrink::{Budget, minimise};
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::{run_scenario, run_seed};
use rashomon_stores::internal::catalogue::Store;
use serde_json::Value;

use crate::support::TestDir;

/// Runs the command `line`, and returns its JSON output.
fn json(dir: &TestDir, line: &str) -> Value {
    let output = dir.rashomon(&Vec::from_iter(line.split(' ').chain(["--json"])));
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.full_output()))
}

fn findings(summary: &Value) -> &[Value] {
    summary["findings"].as_array().map_or(&[], Vec::as_slice)
}

fn violations(summary: &Value) -> u64 {
    summary["violations"].as_u64().expect("a summary counts its violations")
}

/// Returns the settings with which each planted bug can be found in runs of `seconds`.
fn planted_bugs(seconds: u64) -> Vec<Settings> {
    let all = Store::ALL.iter().flat_map(|store| store.mutants().map(|mutant| (*store, mutant)));
    let bugs = all.filter(|(_, mutant)| !mutant.is_control());
    bugs.map(|(store, bug)| zoo::settings(store, bug, Duration::from_secs(seconds))).collect()
}

fn planted_bug(name: &str, seconds: u64) -> Settings {
    let mut bugs = planted_bugs(seconds).into_iter();
    bugs.find(|settings| settings.bug.as_deref() == Some(name)).expect("the bug exists")
}

/// Returns the command of a campaign with `settings`, without its seeds and directory.
fn campaign(settings: &Settings) -> String {
    let Settings { profile, workload, nemesis, nodes, .. } = settings;
    let (bug, seconds) = (settings.bug.as_ref().unwrap(), settings.time_limit.as_secs());
    format!(
        "campaign --sim --store {} --bug {bug} --workload {workload} --nemesis {nemesis} \
         --nodes {nodes} --time-limit {seconds}s",
        profile.name
    )
}

/// The results of two campaigns of each bug, added up.
#[derive(Debug, Default)]
struct Score {
    bugs_found: usize,
    bugs_with_one_kind: usize,
    /// The violations of the second campaigns.
    later_violations: u64,
    /// Those that the entries of the first campaigns do not match.
    uncovered: u64,
}

/// Runs the campaigns `N-first` and `N-later` of the `N`th bug, with `seeds` seeds each. Writes the
/// entries of the first to `N.toml`, and asserts that they match all of its violations.
fn score(dir: &TestDir, bugs: &[Settings], seeds: u64) -> Score {
    let mut score = Score::default();
    for (number, command) in bugs.iter().map(campaign).enumerate() {
        let first = json(dir, &format!("{command} --seeds 1..{seeds} --out {number}-first"));
        let kinds = findings(&first);
        if kinds.is_empty() {
            continue;
        }
        score.bugs_found += 1;
        score.bugs_with_one_kind += usize::from(kinds.len() == 1);
        let entries = String::from_iter(kinds.iter().flat_map(|kind| kind["known_issue"].as_str()));
        assert_eq!(entries.matches("[[issue]]").count(), kinds.len(), "{entries}");
        dir.write(&format!("{number}.toml"), &entries);
        let unknown =
            |out| violations(&json(dir, &format!("merge {number}-{out} --known {number}.toml")));
        assert_eq!(unknown("first"), 0, "{command}\n{entries}");
        let later = format!("{command} --seeds {}..{} --out {number}-later", seeds + 1, 2 * seeds);
        score.later_violations += violations(&json(dir, &later));
        score.uncovered += unknown("later");
    }
    score
}

#[test]
#[ignore = "slow tier"]
fn two_bugs_of_one_store_are_two_kinds_and_each_entry_matches_only_its_own() {
    let dir = TestDir::new();
    let bugs = ["stale-read", "commit-goes-back"].map(|name| planted_bug(name, 3));
    let score = score(&dir, &bugs, 4);
    assert_eq!((score.bugs_with_one_kind, score.uncovered), (2, 0), "{score:?}");
    assert!(score.later_violations >= 4, "{score:?}");

    // The later runs of the second bug become those of the first.
    let read = |path: &str| fs::read_to_string(dir.path().join(path)).unwrap();
    let mut log = read("0-first/runs.jsonl");
    let own: Value = serde_json::from_str(log.lines().next().unwrap()).unwrap();
    for line in read("1-later/runs.jsonl").lines() {
        let mut record: Value = serde_json::from_str(line).unwrap();
        for key in ["store", "bug", "workload", "faults", "basis"] {
            record[key] = own[key].clone();
        }
        log += &format!("{record}\n");
    }
    let mut plan: Value = serde_json::from_str(&read("0-first/campaign.json")).unwrap();
    plan["last"] = 8.into();
    dir.write("0-first/campaign.json", plan.to_string());
    dir.write("0-first/runs.jsonl", log);
    let both = json(&dir, "merge 0-first");
    assert_eq!(findings(&both).len(), 2, "{both}");
    for (known, remaining) in [("0.toml", "commit monotonic"), ("1.toml", "read safety")] {
        let summary = json(&dir, &format!("merge 0-first --known {known}"));
        let causes = summary["kinds"].as_array().unwrap().iter().map(|kind| &kind["cause"]);
        assert_eq!(Vec::from_iter(causes), [remaining]);
    }
}

#[test]
#[ignore = "slow tier"]
fn most_planted_bugs_are_one_kind_whose_entry_covers_other_seeds() {
    let mut bugs = planted_bugs(10);
    bugs.retain(|settings| settings.schedule.is_none() && settings.choices.is_none());
    let bugs = Vec::from_iter(bugs.into_iter().step_by(6));
    let score = score(&TestDir::new(), &bugs, 20);
    assert!(2 * score.bugs_found > bugs.len(), "{score:?}");
    assert!(100 * score.bugs_with_one_kind >= 80 * score.bugs_found, "{score:?}");
    assert!(100 * score.uncovered <= 5 * score.later_violations, "{score:?}");
}

/// Asserts that the command of the only kind in `summary` shows its example.
fn assert_replays(dir: &TestDir, summary: &Value) {
    let [kind] = findings(summary) else { panic!("expected one kind: {summary}") };
    let command = kind["minimised"]["command"].as_str().expect("the kind is minimised");
    let replayed = json(dir, command.strip_prefix("rashomon ").unwrap()).to_string();
    let example = kind["minimised"]["why"].to_string();
    assert!(
        replayed.contains(r#""verdict":"violation""#) && replayed.contains(&example),
        "{replayed}"
    );
}

#[test]
#[ignore = "slow tier"]
fn a_minimised_run_is_stored_and_replays_wherever_its_shard_is_moved() {
    let dir = TestDir::new();
    let command = format!("{} --seeds 1..4", campaign(&planted_bug("count-forgotten", 4)));
    let whole = json(&dir, &format!("{command} --out whole"));
    assert_replays(&dir, &whole);
    let kind = &findings(&whole)[0];
    let needs = kind["minimised"]["needs"].as_array().unwrap();
    let is_crash = |fault: &Value| fault == "kill" || fault == "power-loss";
    assert!(!needs.is_empty() && needs.iter().all(is_crash), "{kind}");
    assert!(kind["title"].as_str().unwrap().contains("lost writes after "), "{kind}");

    let files = fs::read_dir(dir.path().join("whole/minimised")).unwrap();
    let mut files = files.map(|file| file.unwrap().path());
    let file = files.find(|file| file.extension().unwrap() == "json").unwrap();
    let mut stored: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    stored["operations"] = 987_654.into();
    fs::write(&file, stored.to_string()).unwrap();
    let resumed = json(&dir, &format!("{command} --out whole"));
    assert_eq!(findings(&resumed)[0]["minimised"]["operations"], 987_654, "it was minimised again");

    fs::write(&file, "{").unwrap();
    let merged = dir.rashomon(&["merge", "whole"]);
    assert!(
        merged.code() == Some(1) && merged.stderr.contains("is ignored"),
        "{}",
        merged.full_output()
    );
    assert_eq!(findings(&json(&dir, &format!("{command} --out whole"))), findings(&whole));

    for shard in [1, 2] {
        json(&dir, &format!("{command} --shard {shard}/2 --out shard"));
        fs::rename(dir.path().join("shard"), dir.path().join(format!("moved-{shard}"))).unwrap();
    }
    assert_replays(&dir, &json(&dir, "merge moved-1 moved-2"));
}

#[test]
fn a_shortened_scenario_has_the_violation_and_no_more_steps_whenever_it_is_stopped() {
    let mut shortened = 0;
    let walk =
        Settings { nemesis: "partition,kill".parse().unwrap(), ..planted_bug("stale-read", 3) };
    for settings in [planted_bug("sibling-dropped", 3), walk.with_walk()] {
        for seed in 1..=2 {
            let (run, evidence) = simulate(&settings, seed).unwrap();
            let plain = run_seed(&settings, seed, RecordOptions::NOTHING).unwrap();
            assert_eq!(run.recorded.events, plain.recorded.events);
            if evidence.identifying_signature().is_none() {
                continue;
            }
            let work = 2 * evidence.simulated_work().unwrap();
            for is_stopped in [true, false] {
                let budget =
                    Budget { tries: 5_000, work, is_thorough: false, stop: &|| is_stopped };
                let short = minimise(&Stores, &run.scenario, &evidence, budget).unwrap().run;
                assert!(
                    short.scenario.schedule.lines().len() <= run.scenario.schedule.lines().len()
                );
                let replayed =
                    run_scenario(&Stores, short.scenario, RecordOptions::NOTHING).unwrap();
                assert_eq!(replayed.judged.results.verdict, run.judged.results.verdict);
                let [before, after] = [&run, &replayed]
                    .map(|run| run.recorded.breach.as_ref().map(|breach| breach.invariant));
                assert_eq!(before, after);
                shortened += 1;
            }
        }
    }
    assert!(shortened >= 4, "{shortened}");
}

#[test]
fn a_stopped_shrinker_builds_no_candidate_for_each_operation() {
    let (run, evidence) = simulate(&planted_bug("sibling-dropped", 3), 1).unwrap();
    let polls = Cell::new(0);
    let stop = || {
        polls.set(polls.get() + 1);
        true
    };
    let work = 100 * evidence.simulated_work().unwrap();
    let budget = Budget { tries: 5_000, work, is_thorough: false, stop: &stop };
    let short = minimise(&Stores, &run.scenario, &evidence, budget).unwrap().run;
    let operations = short.scenario.operations.operations().len();
    assert!(polls.get() < operations, "{polls:?} polls for {operations} operations");
}
