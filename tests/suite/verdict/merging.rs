//! `merge` follows the same rules for the shards of every command.

use super::words;
use crate::support::TestDir;

const SHORT_RUN: &str = "--nemesis none --rate 40 --time-limit 1s";

#[test]
fn shards_of_every_command_merge_by_the_same_rules() {
    let dir = TestDir::new();
    let run = |command: &str| dir.rashomon(&words(command));
    run(&format!("sim --workload register {SHORT_RUN} --seed 1 --out runs"));
    // Each command, and an option that makes it a different one.
    for (name, command, change) in [
        ("seeds", format!("sim --workload register {SHORT_RUN} --seeds 1..2"), "--nodes 3"),
        (
            "campaign",
            format!("campaign --sim --store raft --workload register {SHORT_RUN} --seeds 1..2"),
            "--nodes 3",
        ),
        ("keys", "check runs/latest/history.jsonl".to_owned(), "--guarantees regular"),
    ] {
        for (options, out) in [
            ("--shard 1/2".to_owned(), "/1"),
            ("--shard 2/2".to_owned(), "/2"),
            (format!("--shard 1/2 {change}"), "-other"),
        ] {
            let finished = run(&format!("{command} {options} --out {name}{out}"));
            assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
        }
        for (directories, code, message) in [
            ("@", 0, "VALID"),
            ("@/2 @/1 @/1", 0, "VALID"),
            ("@/1", 3, "incomplete: shard 2/2"),
            ("@/2 @/2", 3, "incomplete: shard 1/2"),
            ("@/2 @-other", 2, "come from different commands"),
            ("@ @-other", 2, "come from different commands"),
        ] {
            let merged = run(&format!("merge {}", directories.replace('@', name)));
            let case = format!("{name}: {directories}\n{}", merged.full_output());
            assert_eq!(merged.code(), Some(code), "{case}");
            assert!(merged.full_output().contains(message), "{case}");
        }
    }
    dir.unpack("2a8316a/sim-shards");
    for directories in ["campaign keys", "seeds 2a8316a/sim-shards"] {
        let mixed = run(&format!("merge {directories}"));
        assert_eq!(mixed.code(), Some(2), "{}", mixed.full_output());
        assert!(mixed.stderr.contains("from different commands"), "{}", mixed.full_output());
    }
}

#[test]
fn a_hunt_has_no_runs_that_were_planned_but_not_executed() {
    let dir = TestDir::new();
    let release = TestDir::new();
    let stored = release.unpack("d8b315d/hunt");
    for file in ["campaign.json", "runs.jsonl", "summary.json"] {
        std::fs::copy(stored.join(file), dir.path().join(file)).unwrap();
    }
    for command in ["merge .", "merge . --markdown", "merge . --against ."] {
        let merged = dir.rashomon(&words(command));
        assert_eq!(merged.code(), Some(1), "{}", merged.full_output());
        assert!(!merged.full_output().contains("planned"), "{}", merged.full_output());
    }
}
