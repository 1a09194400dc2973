//! Tests of `rashomon report` on the directories that the other commands write.

use std::fs;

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
fn the_output_directory_of_any_command_is_reported_and_leaves_the_latest_run_alone() {
    let dir = TestDir::new();
    let simulate = format!("--nemesis partition {SMALL}");
    run(&dir, &format!("sim --seed 1 {simulate} --out runs"), 0);
    let latest = dir.latest_run();
    for (command, out, page) in [
        (format!("sim --seed 2 {simulate}"), "a", "latest/history.html"),
        (format!("sim --seeds 1..1 --shard 1/1 {simulate}"), "b", "index.html"),
        (
            format!("compare eventual --workload set --sim --seed 1 {SMALL}"),
            "c",
            "latest/comparison.html",
        ),
        (format!("campaign --sim --seeds 1..1 {simulate}"), "runs/mine", "index.html"),
        ("hunt --sim --seed 7 --time-budget 3s".to_owned(), "d", "index.html"),
    ] {
        run(&dir, &format!("{command} --out {out}"), 0);
        report(&dir, out, 0, &format!("{out}/{page}"));
        assert_eq!(dir.latest_run(), latest, "{command}");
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
#[ignore = "gate"]
fn a_rebuilt_page_waives_what_the_last_one_waived() {
    let dir = TestDir::new();
    dir.write("cut.txt", "at 1s cut leader | rest for 2s");
    let campaign = "campaign --sim --bug stale-read --time-limit 4s --rate 50 --seeds 1..1 \
                    --schedule cut.txt --out c";
    run(&dir, campaign, 1);
    fs::copy(dir.path().join("c/known-issues.toml"), dir.path().join("known.toml")).unwrap();
    for (command, code) in [
        ("merge c --known known.toml".to_owned(), 0),
        ("merge c".to_owned(), 1),
        (format!("{campaign} --known known.toml"), 0),
    ] {
        run(&dir, &command, code);
        let original = fs::read_to_string(dir.path().join("c/index.html")).unwrap();
        assert!(report(&dir, "c", code, "c/index.html") == original, "{command}");
    }

    // Earlier releases kept no copy of the known issues.
    fs::remove_file(dir.path().join("c/applied-known-issues.toml")).unwrap();
    let warned = run(&dir, "report c", 1);
    assert!(warned.stderr.contains("rashomon merge c --known FILE"), "{}", warned.full_output());

    // Waiving one of a run's violations removes its proof, which then must not explain the others.
    fs::remove_dir_all(dir.path().join("c/minimised")).unwrap();
    let is_drawn = || report(&dir, "c", 1, "c/index.html").contains("class=\"picture\"");
    assert!(is_drawn());
    let log = fs::read_to_string(dir.path().join("c/runs.jsonl")).unwrap();
    let mut record: serde_json::Value = serde_json::from_str(&log).unwrap();
    record["proof"] = "".into();
    dir.write("c/runs.jsonl", format!("{record}\n"));
    assert!(!is_drawn());
}

#[test]
fn shards_of_seeds_are_merged_apart_from_other_ranges_and_link_to_their_run() {
    let dir = TestDir::new();
    dir.write("cut.txt", "at 1s cut leader | rest for 2s");
    run(&dir, &format!("sim --seeds 1..1 --nemesis none {SMALL} --out o"), 0);
    let violating = "--bug stale-read --workload register --time-limit 4s --schedule cut.txt";
    run(&dir, &format!("sim {violating} --nemesis none --seeds 2..2 --shard 1/1 --out o"), 1);
    run(&dir, "merge o", 1);
    let page = report(&dir, "o", 1, "o/index.html");
    let (_, link) = page.split_once("href=\"./").expect("the page links to the run");
    let (link, _) = link.split_once(['"', '#']).unwrap();
    assert!(dir.path().join("o").join(link).is_file(), "{link}");
}

#[test]
fn the_comparisons_of_every_release_are_rebuilt() {
    let dir = TestDir::new();
    let releases =
        crate::support::releases::RELEASES.map(|release| dir.unpack(release)).into_iter();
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
    let plan = dir.latest_run().join("comparison-plan.json");
    let json = fs::read_to_string(&plan).unwrap();
    fs::write(&plan, json.replace("\"directory\": \"", "\"directory\": \"../")).unwrap();
    error("no `rashomon compare` command has this plan");
    dir.remove_comparison_log();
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
