//! Every output of a campaign gives the same verdict and kinds, and one run explains each kind.

use std::fs;

use rashomon_harness::internal::notes::note::{Note, NoteKind};
use rashomon_harness::results::Results;
use rashomon_search::triage::evidence::Evidence;
use serde_json::{Value, json};

use crate::support::{CommandOutput, TestDir};

fn rashomon(dir: &TestDir, line: &str) -> CommandOutput {
    dir.rashomon(&shlex::split(line).unwrap())
}

fn json(dir: &TestDir, line: &str) -> Value {
    let run = rashomon(dir, &format!("{line} --json"));
    serde_json::from_str(&run.stdout).expect(&run.stderr)
}

fn read(dir: &TestDir, path: &str) -> String {
    fs::read_to_string(dir.path().join(path)).expect(path)
}

/// Exports `runs` to `site`, and returns the rows of its index.
fn index_rows(dir: &TestDir, site: &str) -> Vec<Value> {
    let served = rashomon(dir, &format!("serve --site {site}"));
    assert_eq!(served.code(), Some(0), "{}", served.full_output());
    let page = read(dir, &format!("{site}/index.html"));
    let data = page.split_once("id=\"home\">").unwrap().1.split_once("</script>").unwrap().0;
    serde_json::from_str::<Value>(data).unwrap()["campaigns"].as_array().unwrap().clone()
}

#[test]
#[ignore = "slow tier"]
fn all_outputs_of_a_campaign_agree() {
    let failing = "--bug follower-read --workload register,append";
    for (options, code, word, headline, failures) in [
        ("--nemesis none", 0, "VALID", "2 runs without a violation", 0),
        (failing, 1, "VIOLATION", "4 violations of 1 kind in 4 runs", 4),
        (&format!("{failing} --known known.toml"), 0, "VALID", "apart from 1 known issue", 0),
        ("--schedule 'at 0s kill n1, n2, n3'", 3, "UNKNOWN", "no verdict in 2 runs", 0),
    ] {
        let dir = TestDir::new();
        dir.write("known.toml", "[[issue]]\nname = 'all'\nsymptom = 'any'\nstore = 'raft'");
        let campaign =
            format!("campaign --sim --time-limit 2s --seeds 1..2 --out runs/c {options}");
        let run = rashomon(&dir, &format!("{campaign} --junit junit.xml"));
        let (page, summary) = (read(&dir, "runs/c/index.html"), json(&dir, &campaign));
        let markdown = rashomon(&dir, &format!("{campaign} --markdown"));
        let report = rashomon(&dir, "report runs/c");
        assert_eq!(
            [&run, &markdown, &report].map(CommandOutput::code),
            [Some(code); 3],
            "{}",
            run.full_output()
        );
        let verdict_line = run.stdout.lines().last().unwrap();
        let counts = verdict_line.trim_start_matches(word).trim().split(';').next().unwrap();
        assert!(markdown.stdout.contains(&format!("**{word}**: {counts}")), "{}", markdown.stdout);
        let [row] = &index_rows(&dir, "site")[..] else { panic!("expected one row") };
        assert_eq!(read(&dir, "site/c/summary.html"), page);
        assert!(page.contains(&format!("<title>{word} ")));
        for text in [&run.stdout, &markdown.stdout, &report.stdout, &page] {
            let mut kinds = summary["findings"].as_array().into_iter().flatten();
            assert!(kinds.all(|kind| text.contains(kind["title"].as_str().unwrap())), "{text}");
        }
        for text in [run.stdout, report.stdout, page, rashomon(&dir, "runs").stdout] {
            assert!(text.contains(word) && text.contains(headline), "{text}");
        }
        assert!(row["sentence"].to_string().contains(headline), "{row}");
        for data in [row, &summary] {
            assert_eq!(data["verdict"], word.to_lowercase());
            assert_eq!(data["kinds"].as_array().unwrap().len(), failures.min(1));
        }
        assert_eq!(summary["violations"], failures);
        assert_eq!(read(&dir, "junit.xml").matches("<failure").count(), failures);
        let checked = rashomon(&dir, "check runs/c").full_output();
        assert!(checked.contains("`rashomon report runs/c`") && !checked.contains("runs.jsonl"));
    }
}

#[test]
#[ignore = "slow tier"]
fn the_index_has_a_row_and_a_page_for_each_command() {
    let dir = TestDir::new();
    let hunt = json(&dir, "hunt --sim --bug stale-read --seed 1 --time-budget 5m");
    assert_eq!(hunt["findings"].as_array().unwrap().len(), 1, "one bug is one finding");
    rashomon(&dir, "compare --sim --seed 1 --time-limit 5s --rate 20");
    fs::remove_file(dir.latest_run().join("comparison.html")).unwrap();
    for options in ["--bug follower-read --seed 1", "--seed 1000000000000"] {
        rashomon(&dir, &format!("campaign --sim --time-limit 2s --out runs/c {options}"));
    }
    for site in ["site", "runs"] {
        let rows = index_rows(&dir, site);
        assert_eq!(rows.len(), 3);
        for row in rows {
            let name = row["run"].as_str().unwrap();
            let has_data = dir.path().join(format!("{site}/{name}/comparison.json")).is_file();
            assert_eq!(has_data, name.contains("compare"));
            let word = if name.contains("compare") { "VALID" } else { "VIOLATION" };
            assert_eq!(row["verdict"], word.to_lowercase());
            assert!(read(&dir, &format!("{site}/{name}/summary.html")).contains(word), "{name}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn the_printed_command_gives_the_printed_example_and_needs_each_step() {
    for (bug, cause) in
        [("stale-read", "stale-read"), ("amnesia", "stale-read"), ("ack-before-commit", "no-order")]
    {
        let dir = TestDir::new();
        let campaign = format!("campaign --sim --bug {bug} --seeds 4..6 --time-limit 4s --out c");
        let (text, summary) = (rashomon(&dir, &campaign).stdout, json(&dir, &campaign));
        let field =
            |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).expect(&text).trim();
        let (title, short) =
            (&summary["findings"][0]["title"], &summary["findings"][0]["minimised"]);
        let symptom = format!("{} (not linearizable)", cause.replace('-', " "));
        assert!(title.as_str().unwrap().starts_with(&symptom), "{text}");
        let command = short["command"].as_str().unwrap();
        assert!(text.contains(command), "{text}");
        let replayed = json(&dir, command.trim_start_matches("rashomon "));
        let example = field("example ").split_once(", minimised: ").unwrap().1.to_owned();
        let saved = read(&dir, &field("report ").replace("report.html", "results.json"));
        assert_eq!(
            replayed["finding"]["explanation"],
            serde_json::from_str::<Value>(&saved).unwrap()["finding"]["explanation"]
        );
        assert!(
            replayed["why"].as_str().unwrap().starts_with(example.trim_end_matches(" …")),
            "{text}"
        );
        let steps = short["steps"].as_array().unwrap();
        assert!(steps.len() <= 5 && short["is_minimal"] == true, "{text}");
        assert_eq!(steps.is_empty(), title.to_string().contains("without faults"), "{text}");
        let scenario = read(&dir, command.rsplit(' ').next().unwrap());
        for step in steps.iter().filter_map(Value::as_str).filter(|step| step.starts_with("at ")) {
            dir.write("without.toml", scenario.replacen(&format!("{step}\n"), "", 1));
            let without = json(&dir, "sim --scenario without.toml");
            assert_ne!(without["finding"]["explanation"]["cause"], cause, "{step}");
        }
    }
}

#[test]
fn the_notes_of_a_run_reach_the_summary() {
    let dir = TestDir::new();
    rashomon(&dir, "campaign --sim --time-limit 2s --seed 1 --out c");
    let run = rashomon(&dir, "test --sim --time-limit 2s --seed 1 --json");
    let mut results = Results::from_json(run.stdout.as_bytes()).unwrap();
    results.notes.push(Note::new(NoteKind::UntestedDurability, "durability was not checked"));
    results.notes.push(Note::new(NoteKind::Scope, "compare-and-set is not tested"));
    let mut line: Value = serde_json::from_str(&read(&dir, "c/runs.jsonl")).unwrap();
    line["evidence"] = serde_json::to_value(Evidence::of(&results, None)).unwrap();
    dir.write("c/runs.jsonl", format!("{line}\n"));
    let summary = rashomon(&dir, "merge c").stdout;
    assert!(summary.contains("1 run, seed 1: durability was not checked"), "{summary}");
    assert!(!summary.contains("compare-and-set"), "{summary}");
}

const STALE_READS: &str =
    "--bug stale-read --workload register --nemesis partition --time-limit 4s --rate 30";

#[test]
fn sim_and_campaign_name_a_violation_alike() {
    let dir = TestDir::new();
    let title = |command: &str| {
        let run = rashomon(&dir, &format!("{command} {STALE_READS} --seeds 1..3 --markdown"));
        assert_eq!(run.code(), Some(1), "{}", run.full_output());
        let title = run.stdout.lines().find(|line| line.starts_with("### "));
        // Only a campaign minimises, and so can name the faults that the violation needs.
        let (title, _) = title.and_then(|title| title.split_once(')')).expect(&run.stdout);
        title.to_owned()
    };
    assert_eq!(title("sim --keep-going"), title("campaign --sim"));
}

#[test]
fn sim_has_known_issues_and_junit_and_resumes() {
    let dir = TestDir::new();
    dir.write("known.toml", "[[issue]]\nname = 'all'\nsymptom = 'any'\nstore = 'raft'");
    let sim = format!("sim {STALE_READS} --known known.toml --junit junit.xml");
    let first = rashomon(&dir, &format!("{sim} --seeds 1..3 --out runs"));
    assert_eq!(first.code(), Some(0), "{}", first.full_output());
    assert!(first.stdout.contains("apart from 1 known issue"), "{}", first.full_output());
    assert_eq!(read(&dir, "junit.xml").matches("<testcase ").count(), 3);

    let log = read(&dir, "runs/latest/runs.jsonl");
    let resumed = rashomon(&dir, &format!("{sim} --seeds 1..4 --out runs/latest"));
    assert_eq!(resumed.code(), Some(0), "{}", resumed.full_output());
    let longer = read(&dir, "runs/latest/runs.jsonl");
    assert_eq!(longer.strip_prefix(&log).map(|added| added.lines().count()), Some(1), "{longer}");
}

#[test]
fn only_its_own_violation_stops_a_range_of_seeds() {
    let dir = TestDir::new();
    let sim = |options: &str| json(&dir, &format!("sim {STALE_READS} {options}"));
    // Seeds 2, 3 and 5 have a violation, and 1 and 4 have none.
    assert_eq!(sim("--seeds 2..5 --shard 1/2 --out o")["violations"], json!([2]));
    let other = sim("--seeds 2..5 --shard 2/2 --out o");
    assert_eq!((&other["violations"], other["version"].is_string()), (&json!([3]), true));

    sim("--seeds 1..4 --keep-going --out runs");
    let entries = fs::read_dir(dir.path().join("runs")).unwrap().map(|entry| entry.unwrap().path());
    let range =
        entries.filter(|path| !path.is_symlink()).find(|path| path.join("runs.jsonl").exists());
    fs::rename(range.unwrap(), dir.path().join("moved")).unwrap();
    let resumed = sim("--seeds 4..40 --out moved");
    assert!(read(&dir, "moved/runs.jsonl").contains(r#""seed":5"#));
    assert_eq!(resumed["violations"], json!([5]));
}

#[test]
fn runs_that_stopped_at_a_violation_are_incomplete_once_it_is_waived() {
    let dir = TestDir::new();
    dir.write("known.toml", "[[issue]]\nname = 'all'\nsymptom = 'any'\nstore = 'raft'");
    for (command, out) in
        [("sim --shard 1/1", "shard"), ("campaign --sim --until-violation", "campaign")]
    {
        rashomon(&dir, &format!("{command} {STALE_READS} --seeds 1..40 --out {out}"));
        for (known, code) in [("", 1), ("--known known.toml", 3)] {
            let merged = rashomon(&dir, &format!("merge {out} {known}"));
            assert_eq!(merged.code(), Some(code), "{}", merged.full_output());
            assert_eq!(merged.stdout.contains("incomplete"), code == 3, "{}", merged.stdout);
        }
    }
}
