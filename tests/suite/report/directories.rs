//! Tests of `rashomon report` on the directories that the other commands write.

use std::fs;
use std::path::Path;

use crate::support::{CommandOutput, TestDir};

const SMALL: &str = "--nodes 3 --rate 20 --time-limit 3s";

fn run(dir: &TestDir, line: &str, code: i32) -> CommandOutput {
    let output = dir.rashomon(&Vec::from_iter(line.split_whitespace()));
    assert_eq!(output.code(), Some(code), "{line}\n{}", output.full_output());
    output
}

/// Runs `rashomon report`, and returns the page whose `path` it must print.
fn report(dir: &TestDir, arguments: &str, code: i32, path: &str) -> String {
    let output = run(dir, &format!("report {arguments}"), code);
    let last_line = output.stdout.lines().last().unwrap_or_default();
    assert!(last_line.ends_with(&format!(" {path}")), "{}", output.full_output());
    fs::read_to_string(dir.path().join(path)).expect("the page exists")
}

#[test]
fn the_page_of_whatever_ran_last_is_rebuilt() {
    let dir = TestDir::new();
    let violating = "eventual --expect eventual=linearizable --workload set --runs 2";
    for (command, code, page) in [
        (format!("compare --sim --seed 1 {SMALL}"), 0, "comparison.html"),
        (format!("compare {violating} --sim --seed 1 {SMALL}"), 1, "comparison.html"),
        (format!("campaign --sim --seeds 1..2 --nemesis partition {SMALL}"), 0, "index.html"),
        ("hunt --sim --seed 7 --time-budget 3s".to_owned(), 0, "index.html"),
        (format!("sim --seeds 1..2 --nemesis partition {SMALL} --out runs"), 0, "index.html"),
        (format!("sim --seed 1 --nemesis partition {SMALL} --out runs"), 0, "history.html"),
    ] {
        run(&dir, &command, code);
        let page = format!("runs/latest/{page}");
        let original = fs::read_to_string(dir.path().join(&page));
        let _ = fs::remove_file(dir.path().join(&page));
        let rebuilt = report(&dir, "runs/latest", code, &page);
        // Only a history in a file has line numbers, which a comparison's examples show.
        let without_examples =
            |page: &str| page.split("<section id=\"anomaly-").next().map(str::to_owned);
        if let Ok(original) = original {
            assert!(without_examples(&rebuilt) == without_examples(&original), "{command}");
        }
        report(&dir, "runs --output copy.html", code, "copy.html");
        if !page.ends_with("history.html") {
            let refused = run(&dir, "report runs/latest --certify", 2);
            assert!(refused.stderr.contains("--certify applies only"), "{}", refused.stderr);
        }
    }
}

#[test]
fn an_incomplete_campaign_gets_the_page_that_merge_writes() {
    let dir = TestDir::new();
    let campaign = format!("campaign --sim --seeds 1..2 --nemesis partition {SMALL}");
    run(&dir, &format!("{campaign} --shard 1/2"), 0);
    let first = dir.latest_run();
    let page = report(&dir, "runs/latest", 3, "runs/latest/index.html");
    run(&dir, "merge runs/latest", 3);
    assert!(page == fs::read_to_string(first.join("index.html")).unwrap());

    // Resuming makes a campaign the latest again.
    run(&dir, &format!("sim --seed 1 --nemesis partition {SMALL} --out runs"), 0);
    run(&dir, &format!("{campaign} --shard 2/2 --out {}", first.display()), 0);
    assert_eq!(dir.latest_run(), first);
    report(&dir, "runs/latest", 0, "runs/latest/index.html");

    // A directory in the page's place stops even root from writing it.
    fs::remove_file(first.join("index.html")).unwrap();
    fs::create_dir(first.join("index.html")).unwrap();
    report(&dir, "runs/latest", 0, &format!("{}.html", first.file_name().unwrap().display()));
    run(&dir, "report runs/latest --output missing/page.html", 4);
    dir.write("notes.html", "mine");
    run(&dir, "report runs/latest --output notes.html", 2);
    assert_eq!(fs::read_to_string(dir.path().join("notes.html")).unwrap(), "mine");
}

#[test]
fn the_comparisons_of_every_release_are_rebuilt() {
    let dir = TestDir::new();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compat/stored");
    let releases = fs::read_dir(stored).unwrap().map(|release| release.unwrap().path());
    let mut comparisons = Vec::from_iter(releases.map(|release| release.join("compare-sim")));
    comparisons.retain(|comparison| comparison.is_dir());
    assert!(comparisons.len() >= 2, "{comparisons:?}");
    for comparison in comparisons {
        let output = dir.rashomon(&["report", comparison.to_str().unwrap(), "-o", "page.html"]);
        assert_eq!(output.code(), Some(0), "{}", output.full_output());
        assert!(output.stdout.contains("\neventual "), "{}", output.full_output());
    }
}

#[test]
fn a_directory_with_missing_or_damaged_results_is_explained() {
    let dir = TestDir::new();
    let error = |words: &str| {
        let output = run(&dir, "report runs/latest", 2);
        assert!(output.stderr.contains(words), "{words}: {}", output.full_output());
    };
    run(&dir, &format!("compare eventual --workload set --sim --seed 1 {SMALL}"), 0);
    let (data, page) = (dir.latest_run().join("comparison.json"), "runs/latest/comparison.html");
    let json = fs::read_to_string(&data).unwrap();
    fs::write(&data, json.replace("\"time_limit_s\": 3.0", "\"time_limit_s\": -3.0")).unwrap();
    error("comparison.json: no `rashomon compare` command has this plan");
    fs::remove_file(&data).unwrap();
    error("such as runs/latest/eventual");

    // A live run cannot be repeated, so its comparison keeps its page.
    fs::write(&data, json.replace("\"manner\": \"sim\"", "\"manner\": \"live\"")).unwrap();
    fs::remove_dir_all(dir.latest_run().join("eventual")).unwrap();
    let original = fs::read_to_string(dir.path().join(page)).unwrap();
    assert!(report(&dir, "runs/latest", 0, page) == original);
    fs::remove_file(dir.path().join(page)).unwrap();
    error("a run of eventual with seed 1 is missing; repeat it with `rashomon compare");
}
