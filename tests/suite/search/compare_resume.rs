//! A comparison is a campaign: it can be resumed, extended, sharded and merged.

use std::fs;

use serde_json::Value;

use crate::support::{CommandOutput, Need, TestDir};

const SMALL: &str = "--sim --nodes 3 --time-limit 2s --rate 20 --workload register:keys=9";

#[track_caller]
fn run(dir: &TestDir, line: &str, code: i32) -> CommandOutput {
    let output = dir.rashomon(&Vec::from_iter(line.split_whitespace()));
    assert_eq!(output.code(), Some(code), "{line}\n{}", output.full_output());
    output
}

/// Returns the JSON that `line` prints, without the directories of the runs.
#[track_caller]
fn figures(dir: &TestDir, line: &str) -> Value {
    let mut data: Value =
        serde_json::from_str(&run(dir, &format!("{line} --json"), 0).stdout).unwrap();
    for store in data["standings"].as_array_mut().unwrap() {
        for run in store["runs"].as_array_mut().unwrap() {
            run.as_object_mut().unwrap().remove("directory");
        }
    }
    data
}

/// Returns the store and the seed of each line in the log of the latest comparison.
fn logged(dir: &TestDir) -> Vec<String> {
    let log = fs::read_to_string(dir.latest_run().join("runs.jsonl")).unwrap();
    let records = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    records
        .map(|record| format!("{} {}", record["store"].as_str().unwrap(), record["seed"]))
        .collect()
}

#[test]
fn a_comparison_has_the_same_figures_however_its_runs_were_split() {
    let dir = TestDir::new();
    let all = format!("compare single eventual {SMALL} --seeds 1..2");
    let whole = figures(&dir, &all);

    run(&dir, &format!("compare single {SMALL} --seed 1"), 0);
    let short = run(&dir, "compare eventual --runs 2 --out runs/latest", 3).full_output();
    assert!(short.contains("single has 1 of 2 runs") && short.contains("compare --out"), "{short}");
    assert_eq!(figures(&dir, "compare --out runs/latest"), whole);
    assert_eq!(logged(&dir), ["single 1", "eventual 1", "eventual 2", "single 2"]);

    for (first, second, merged) in [("one", "one", "one"), ("two/a", "two/b", "two")] {
        run(&dir, &format!("{all} --shard 1/2 --out {first}"), 0);
        run(&dir, &format!("merge {merged}"), 3);
        run(&dir, &format!("{all} --shard 2/2 --out {second}"), 0);
        assert_eq!(figures(&dir, &format!("merge {merged}")), whole);
        run(&dir, &format!("report {merged}"), 0);
        let listed = run(&dir, &format!("runs --out {merged}"), 0).stdout;
        assert!(listed.contains("VALID      comparison of single and eventual"), "{listed}");
    }
    run(&dir, "merge two --junit all.xml", 0);
    let junit = fs::read_to_string(dir.path().join("all.xml")).unwrap();
    assert_eq!(junit.matches("<testcase").count(), 4, "{junit}");
    assert!(!junit.contains("time=\"0.000\""), "{junit}");
}

#[test]
fn a_killed_comparison_is_not_valid_and_resumes_where_its_log_ends() {
    let dir = TestDir::new();
    let whole = figures(&dir, &format!("compare single eventual {SMALL} --seed 1"));
    let path = dir.latest_run().join("runs.jsonl");
    let log = fs::read_to_string(&path).unwrap();
    let first_line = log.find('\n').unwrap() + 1;
    for end in [0, first_line, first_line + 20] {
        fs::write(&path, &log[..end]).unwrap();
        let report = dir.rashomon(&["report", "runs/latest"]);
        assert_eq!(report.code(), Some(3), "{}", report.full_output());
        assert_eq!(figures(&dir, "compare --out runs/latest"), whole);
        assert_eq!(logged(&dir), ["single 1", "eventual 1"]);
    }
}

#[test]
fn a_continued_comparison_keeps_its_settings_and_its_violations() {
    let dir = TestDir::new();
    run(
        &dir,
        &format!("compare eventual --expect linearizable {SMALL} --seed 5 --roam --runs 2"),
        1,
    );
    for other in ["--rate 21", "--nodes 5", "--workload set", "--operation-timeout 2s", "--live"] {
        let refused = run(&dir, &format!("compare single --out runs/latest {other}"), 2);
        assert!(
            refused.stderr.contains("already has runs with other settings"),
            "{}",
            refused.stderr
        );
    }
    let refused = run(&dir, "compare --out runs/latest --seeds 1..9", 2);
    assert!(refused.stderr.contains("count up from 5"), "{}", refused.stderr);
    for command in ["campaign --sim --seed 1", "hunt --sim --time-budget 1s", "sim --seeds 1..1"] {
        run(&dir, &format!("{command} --out runs/latest"), 2);
    }
    for more in ["single", "--runs 1", "eventual --seed 6"] {
        run(&dir, &format!("compare {more} --out runs/latest"), 1);
    }
    assert_eq!(logged(&dir), ["eventual 5", "eventual 6", "single 5", "single 6"]);

    run(&dir, "compare --out runs/latest --clocks unknown", 1);

    // Only the runs without a violation are repeated.
    fs::remove_dir_all(dir.latest_run().join("measurements")).unwrap();
    let damaged = run(&dir, "compare single --out runs/latest", 1);
    assert!(damaged.stderr.contains("measurements of eventual with seed 5"), "{}", damaged.stderr);
    assert!(dir.latest_run().join("measurements/single-6.json.gz").is_file());
    run(&dir, "merge runs/latest", 1);
}

#[test]
fn a_shard_that_has_changed_since_the_merge_is_never_ignored() {
    let dir = TestDir::new();
    let shard = |index: u32| {
        format!("compare single eventual {SMALL} --shard {index}/2 --out all/c/{index}")
    };
    run(&dir, &shard(1), 0);
    run(&dir, &shard(2), 0);
    run(&dir, "merge all/c", 0);
    run(&dir, "compare --out all/c/2 --expect eventual=linearizable", 1);
    for command in
        ["merge all/c", "report all/c", "compare --out all/c", "compare --out all/latest"]
    {
        run(&dir, command, 2);
    }
    let listed = run(&dir, "runs --out all", 0).stdout;
    assert!(listed.contains("UNKNOWN    the shards of this comparison"), "{listed}");
}

#[test]
fn a_comparison_without_a_log_is_not_replaced() {
    let dir = TestDir::new();
    run(&dir, &format!("compare single {SMALL}"), 0);
    dir.remove_comparison_log();
    for shard in ["", "--shard 1/2"] {
        run(&dir, &format!("compare single {SMALL} --out runs/latest {shard}"), 2);
    }
    run(&dir, "report runs/latest", 0);
}

/// Keeps its data in files, and needs 1.5 s for every fourth request.
const LATE_PROGRAM: &str = r#"
import json, os, sys, time
open("starts", "a").write("x")
for number, line in enumerate(sys.stdin, 1):
    request = json.loads(line)
    path, answer = "data/" + request["key"], {"type": "ok", "value": request.get("value")}
    if request["f"] == "add":
        open(path, "a").write(f"{request['value']}\n")
    else:
        answer["value"] = [int(line) for line in open(path)] if os.path.exists(path) else []
    if request["f"] == "add" and number % 4 == 0:
        open("late", "a").write("x")
        time.sleep(1.5)
    print(json.dumps({**answer, "in_reply_to": request["msg_id"]}), flush=True)
"#;

#[test]
#[ignore = "slow tier"]
fn a_client_program_that_responds_late_is_used_again() {
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    let node = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, python) = (node.local_addr().unwrap(), dir.python());
    fs::create_dir(dir.path().join("data")).unwrap();
    dir.write("client.py", LATE_PROGRAM);
    let client = format!("client = '{python} -S client.py'");
    dir.write("store.toml", format!("nodes = ['{address}']\ndisposable = true\n{client}"));
    let starts_and_timeouts = |time_limit: &str| {
        let load = "--workload set --nemesis none --concurrency 1 --rate 10";
        run(&dir, &format!("test --store store.toml {load} --time-limit {time_limit}"), 0);
        ["starts", "late"].map(|name| {
            let path = dir.path().join(name);
            let count = fs::read(&path).unwrap_or_default().len();
            fs::write(path, "").unwrap();
            count
        })
    };
    let ([few_starts, few], [starts, many]) =
        (starts_and_timeouts("3s"), starts_and_timeouts("20s"));
    assert!(many >= few + 5, "{few} and {many} timeouts");
    assert!(starts <= few_starts + (many - few) / 2, "{starts} starts for {many} timeouts");
}
