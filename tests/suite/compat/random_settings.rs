//! Simulations keep their meaning if they were stored when a seed overrode what the user had asked for.
//! The files are in `tests/data/compat/random-settings`.

use std::fs;

use super::{data, read};
use crate::support::{CommandOutput, TestDir};

/// Runs the command `line` beside copies of these `files`.
fn run_with(files: &[&str], line: &str) -> (TestDir, CommandOutput) {
    let dir = TestDir::new();
    for file in files {
        fs::create_dir_all(dir.path().join(file).parent().unwrap()).unwrap();
        dir.write(file, read(&data(&format!("random-settings/{file}"))));
    }
    let run = dir.rashomon(&shlex::split(line).unwrap());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    (dir, run)
}

#[test]
fn a_scenario_whose_election_was_ignored_keeps_its_history_and_gets_a_warning() {
    let (dir, run) = run_with(&["election.toml"], "sim --scenario election.toml --out runs");
    let history = read(&dir.latest_run().join("history.jsonl"));
    assert_eq!(history, read(&data("random-settings/election.jsonl")));
    assert!(run.stderr.contains("the seed overrides `election`"), "{}", run.stderr);
}

#[test]
fn a_comparison_is_simulated_again_with_its_random_settings() {
    let (_dir, run) = run_with(&["comparison/comparison.json"], "report comparison -v");
    let stored = read(&data("random-settings/comparison/comparison.json"));
    let stored: serde_json::Value = serde_json::from_str(&stored).unwrap();
    let cost = &stored["standings"][0]["cost"];
    assert_ne!(cost["majority"]["left_out"], 0, "with the defaults, every request is sent");
    assert!(run.stdout.contains("requests were never sent"), "{}", run.stdout);
    let counts = format!("({} of {})", cost["after"]["answered"], cost["after"]["due"]);
    assert!(run.stdout.contains(&counts), "{counts}\n{}", run.stdout);
    assert!(run.stderr.contains("random quorums"), "{}", run.stderr);
}

#[test]
fn a_campaign_resumes_with_the_faults_that_were_added_to_its_schedule() {
    let line = "campaign --sim --schedule 'at 1s cut leader | rest for 1s' --seeds 1..2 \
                --time-limit 3s --rate 30 --out campaign";
    let (dir, run) = run_with(&["campaign/campaign.json", "campaign/runs.jsonl"], line);
    assert!(run.stderr.contains("continuing with --nemesis all"), "{}", run.stderr);
    let records = read(&dir.path().join("campaign/runs.jsonl"));
    assert!(records.contains("--seed 2") && !records.contains("--nemesis none"), "{records}");
    let spelled_out = dir.rashomon(&shlex::split(&format!("{line} --nemesis all")).unwrap());
    assert_eq!(spelled_out.code(), Some(0), "{}", spelled_out.full_output());
    assert_eq!(read(&dir.path().join("campaign/runs.jsonl")), records);
}
