//! A campaign's directory has one verdict and keeps its reports, however its runs are laid out.

use std::fs;

use crate::support::{CommandOutput, TestDir};

const CAMPAIGN: &str = "campaign --sim --time-limit 3s --rate 40";

fn rashomon(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&Vec::from_iter(line.split(' ')))
}

fn page_verdict(dir: &TestDir, page: &str) -> String {
    let html = fs::read_to_string(dir.path().join(page)).unwrap();
    let title = html.split("<title>").nth(1).unwrap();
    title.chars().take_while(char::is_ascii_uppercase).collect()
}

#[test]
fn a_violation_that_a_later_command_left_out_counts_for_every_reader() {
    let dir = TestDir::new();
    let buggy =
        rashomon(&dir, &format!("{CAMPAIGN} --bug tail-forgotten --seeds 1..12 --out runs/c"));
    assert_eq!(buggy.code(), Some(1), "{}", buggy.full_output());
    let correct = rashomon(&dir, &format!("{CAMPAIGN} --seeds 1..2 --out runs/c"));
    assert_eq!(correct.code(), Some(0), "{}", correct.full_output());
    assert!(correct.stderr.contains("the directory's verdict is VIOLATION"), "{}", correct.stderr);
    assert_eq!(page_verdict(&dir, "runs/c/index.html"), "VIOLATION");
    for command in ["merge runs/c", "report runs/c", "merge runs/c --junit junit.xml"] {
        let run = rashomon(&dir, command);
        assert_eq!(run.code(), Some(1), "{command}: {}", run.full_output());
        assert_eq!(page_verdict(&dir, "runs/c/index.html"), "VIOLATION", "{command}");
    }
    assert!(fs::read_to_string(dir.path().join("junit.xml")).unwrap().contains("<failure"));
    let listed = rashomon(&dir, "runs").stdout;
    let row = listed.lines().find(|line| line.ends_with("in runs/c"));
    assert!(row.is_some_and(|row| row.starts_with("VIOLATION")), "{listed}");
}

/// The harness of these tests checks that every printed path exists, and that links resolve.
#[test]
#[ignore = "slow tier"]
fn shards_in_separate_directories_keep_their_reports() {
    let dir = TestDir::new();
    for shard in 1..=3 {
        let options = format!("--seeds 1..12 --shard {shard}/3 --out results/{shard}");
        rashomon(&dir, &format!("{CAMPAIGN} --bug tail-forgotten {options}"));
    }
    for command in ["merge results/3 results/1 results/2", "merge results", "report results"] {
        let run = rashomon(&dir, command);
        assert_eq!(run.code(), Some(1), "{command}: {}", run.full_output());
        assert!(run.stdout.contains("/report.html"), "{command}: {}", run.stdout);
        let page = fs::read_to_string(dir.path().join("results/index.html"));
        match command.ends_with(" results") {
            true => assert!(page.unwrap().contains("/report.html\""), "{command}"),
            false => assert!(page.is_err(), "nothing is written outside the named directories"),
        }
    }
    for parent in ["results", "."] {
        let listed = rashomon(&dir, &format!("runs --out {parent}")).stdout;
        let rows = Vec::from_iter(listed.lines().filter(|line| line.contains("campaign: ")));
        let [row] = rows[..] else { panic!("{listed}") };
        assert!(row.starts_with("VIOLATION") && row.contains(" in 12 runs"), "{row}");
    }
}

#[test]
fn junit_fails_whenever_the_verdict_is_not_valid() {
    let dir = TestDir::new();
    for (shard, code) in [(1, 3), (2, 0)] {
        rashomon(&dir, &format!("{CAMPAIGN} --seeds 1..4 --shard {shard}/2 --out c"));
        let run = rashomon(&dir, "merge c --junit junit.xml");
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        let xml = fs::read_to_string(dir.path().join("junit.xml")).unwrap();
        assert_eq!(xml.contains("<error"), code != 0, "{xml}");
    }
}
