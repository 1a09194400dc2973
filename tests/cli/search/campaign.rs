//! End-to-end tests of `rashomon campaign` and `rashomon merge`.

use std::fs;
use std::thread;
use std::time::Duration;

use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_report::internal::summary::campaign::summary_text;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::Shard;
use serde_json::Value;

use crate::support::{CommandOutput, TestDir};

/// A campaign of short simulated runs on two stores, one of which has a planted bug.
const CAMPAIGN: &[&str] = &[
    "campaign",
    "--sim",
    "--store=raft,paxos",
    "--bug=stale-read",
    "--seeds=1..8",
    "--time-limit=4s",
    "--rate=50",
];

fn campaign(dir: &TestDir, more: &[&str]) -> CommandOutput {
    dir.rashomon(&[CAMPAIGN, more].concat())
}

fn json(run: &CommandOutput) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("no JSON\n{}", run.full_output()))
}

/// Removes the commands of the minimised runs, which name the campaign's directory.
fn without_directories(mut summary: Value) -> Value {
    for kind in summary["findings"].as_array_mut().expect("a list") {
        kind["minimised"]["command"].take();
    }
    summary
}

/// A campaign that is killed and resumed ends with the same summary as an uninterrupted one. So do
/// merged shards.
#[test]
#[ignore = "slow tier"]
fn resumed_and_sharded_campaigns_match_an_uninterrupted_one() {
    let dir = TestDir::new();
    let whole = campaign(&dir, &["--out=whole", "--json", "--junit=whole.xml"]);
    assert_eq!(whole.code(), Some(1), "{}", whole.full_output());
    let summary = json(&whole);
    assert_eq!((&summary["verdict"], &summary["planned"]), (&"violation".into(), &16.into()));
    let kinds = summary["kinds"].as_array().expect("a list");
    assert!(kinds.iter().all(|kind| kind["system"] == "raft with stale-read"), "{summary}");
    let first = &kinds[0]["first"];
    let page = format!("whole/{}/report.html", first["run"].as_str().expect("a run directory"));
    assert!(dir.path().join(page).is_file(), "{summary}");
    let again = first["command"].as_str().expect("a command").split(' ').skip(1);
    assert_eq!(dir.rashomon(&again.collect::<Vec<_>>()).code(), Some(1));
    let xml = fs::read_to_string(dir.path().join("whole.xml")).expect("the file exists");
    assert!(xml.contains("tests=\"16\"") && xml.contains("name=\"paxos\" tests=\"8\""), "{xml}");

    let log = dir.path().join("killed/runs.jsonl");
    let running = dir.start(&[CAMPAIGN, &["--out=killed"]].concat());
    while fs::read_to_string(&log).map_or(0, |text| text.lines().count()) < 2 {
        thread::sleep(Duration::from_millis(5));
    }
    running.signal("KILL");
    running.finish();
    let before_kill = fs::read_to_string(&log).expect("the log").lines().count();
    let resumed = campaign(&dir, &["--out=killed", "--json"]);
    let summary = without_directories(summary);
    assert_eq!(without_directories(json(&resumed)), summary, "{}", resumed.full_output());
    let lines = fs::read_to_string(&log).expect("the log").lines().count();
    assert!(
        before_kill < 16 && (16..=17).contains(&lines),
        "{before_kill} of {lines} records predate the kill"
    );

    for shard in ["1/3", "3/3"] {
        let run = campaign(&dir, &["--out=shards", "--shard", shard]);
        assert!(matches!(run.code(), Some(0 | 1)), "{}", run.full_output());
    }
    let partial = dir.rashomon(&["merge", "shards"]);
    assert!(partial.stdout.contains("incomplete: shard 2/3"), "{}", partial.full_output());
    campaign(&dir, &["--out=other", "--shard=2/3"]);
    let merged = dir.rashomon(&["merge", "shards", "other", "--json"]);
    let mut merged_summary = without_directories(json(&merged));
    // With several directories, the path of a run starts with that of its shard.
    for kind in merged_summary["kinds"].as_array_mut().expect("a list") {
        let run = kind["first"]["run"].as_str().expect("a run directory").to_owned();
        assert!(dir.path().join(&run).join("report.html").is_file(), "{run}");
        kind["first"]["run"] = run.split_once('/').expect(&run).1.into();
    }
    assert_eq!((merged_summary, merged.code()), (summary, Some(1)), "{}", merged.full_output());
}

#[test]
fn a_passing_campaign_adds_up_what_its_runs_have_tested() {
    let dir = TestDir::new();
    let options = ["--sim", "--store=raft", "--seeds=1..3", "--time-limit=5s", "--rate=30"];
    let faults = "--schedule=at 1s kill leader for 3s";
    let run = dir.rashomon(&[&["campaign", "--out=out", faults], &options[..]].concat());
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let records = fs::read_to_string(dir.path().join("out/runs.jsonl")).unwrap();
    let records = records.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let operations: u64 = records.filter_map(|record| record["operations"].as_u64()).sum();
    for output in [run.stdout, dir.rashomon(&["report", "out"]).stdout] {
        let tested = format!(" {operations} operations, checked for: linearizable\n");
        assert!(output.contains(&tested), "{tested}{output}");
        assert!(output.contains(" 3 took effect; 3 new leaders\n"), "{output}");
        assert!(!output.contains('✗'), "{output}");
    }
}

#[test]
fn a_campaign_honours_stop_conditions_and_detects_earlier_campaigns() {
    let dir = TestDir::new();
    let until = campaign(&dir, &["--out=until", "--until-violation", "--jobs=1", "--json"]);
    let until = json(&until);
    assert_eq!(until["violations"], 1, "{until}");
    let text = "store = \"paxos\"\nsim = true\nseeds = \"1..3\"\ntime-limit = \"2s\"\nrate = 60\n";
    dir.write("rashomon.toml", text);
    let correct = dir.rashomon(&["campaign", "rashomon.toml", "--out=sound", "--against=until"]);
    assert_eq!(correct.code(), Some(0), "{}", correct.full_output());
    assert!(
        correct.stdout.contains("not tested: raft with stale-read"),
        "{}",
        correct.full_output()
    );
    let no_budget = dir.rashomon(&["campaign", "rashomon.toml", "--out=late", "--time-budget=0s"]);
    assert_eq!(
        no_budget.code(),
        Some(3),
        "a zero budget must run nothing\n{}",
        no_budget.full_output()
    );
    let other = dir.rashomon(&["campaign", "rashomon.toml", "--out=sound", "--rate=61"]);
    assert_eq!(other.code(), Some(0), "{}", other.full_output());
    let note = "3 earlier runs not reused, because the options changed";
    assert!(other.stderr.contains(note), "{}", other.full_output());
}

#[test]
#[ignore = "gate"]
fn keep_valid_keeps_the_directory_of_a_live_run() {
    let dir = TestDir::new();
    let live = ["campaign", "--bug=stale-read", "--seeds=1..1", "--time-limit=3s", "--out=live"];
    let run = dir.rashomon(&[&live[..], &["--json", "--keep-valid"]].concat());
    let summary = json(&run);
    assert_eq!((&summary["manner"], &summary["planned"]), (&"live".into(), &1.into()));
    let log = fs::read_to_string(dir.path().join("live/runs.jsonl")).expect("the log");
    let record: Value = serde_json::from_str(log.trim()).expect("a record");
    let run_directory =
        dir.path().join("live").join(record["run"].as_str().expect("a run directory"));
    assert!(run_directory.join("report.html").is_file(), "{record}");

    assert_eq!(dir.processes_after(Duration::from_secs(10)), Vec::<String>::new());
}

/// A run whose cluster fails to start is retried, then recorded as an infrastructure error.
#[cfg(target_os = "linux")]
#[test]
fn a_cluster_that_fails_to_start_is_an_infrastructure_error() {
    let Some(dir) = TestDir::with(&[crate::support::Need::Sandbox]) else { return };
    let requests = "[read]\nrequest = \"GET /{key}\"\n[write]\nrequest = \"PUT /{key}\"\nbody = \"{value}\"\n\
                    [cas]\nrequest = \"POST /{key}\"\nbody = \"[{old}, {new}]\"\n";
    dir.write("broken.toml", format!("start = \"false\"\n{requests}"));
    let broken = ["campaign", "--store=broken.toml", "--seeds=1..1", "--retries=1", "--out=broken"];
    let run = dir.rashomon(&broken);
    assert_eq!(run.code(), Some(4), "{}", run.full_output());
    let log = fs::read_to_string(dir.path().join("broken/runs.jsonl")).expect("a log");
    let record: Value = serde_json::from_str(log.trim()).expect("a record");
    assert_eq!((&record["ending"], &record["tries"]), (&"infrastructure".into(), &2.into()));
}

/// Otherwise two kinds could have the same heading, which names no entry of `known-issues.toml`.
#[test]
#[ignore = "gate"]
fn a_kind_keeps_its_title_if_its_minimised_run_has_another_symptom() {
    let dir = TestDir::new();
    let short = ["campaign", "--sim", "--bug=stale-read", "--seeds=1..4", "--time-limit=4s"];
    let run = dir.rashomon(&[&short[..], &["--store=raft", "--rate=50", "--out=out"]].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let directories = [dir.path().join("out")];
    let loaded = Loaded::read(&directories[0]).unwrap();
    let (stored, summary) = Stored::read(loaded, &directories, Default::default()).unwrap();
    let mut summary = stored.triage(summary, Shard::WHOLE);

    let short = summary.identified[0].minimised_run.as_mut().expect("the example is minimised");
    let mut other = short.violation.clone();
    other.cause = "lost-write".into();
    let ending = format!(", minimised to {other}, in ");
    short.other_symptom = Some(other);
    let text = summary_text(&summary, "out");
    assert!(text.contains(&format!(": {}{ending}", summary.identified[0].title)), "{text}");
}

#[test]
#[ignore = "gate"]
fn a_campaign_and_its_merged_shards_get_the_same_page() {
    let dir = TestDir::new();
    let run = |more: &[&str]| {
        let short = ["campaign", "--sim", "--bug=stale-read", "--seeds=1..4", "--time-limit=4s"];
        dir.rashomon(&[&short[..], &["--store=raft", "--rate=50"], more].concat())
    };
    let page = |name: &str| fs::read_to_string(dir.path().join(name).join("index.html"));
    let whole = run(&["--out=whole", "--json"]);
    assert_eq!(whole.code(), Some(1), "{}", whole.full_output());
    let expected = page("whole").expect("a campaign has a page");
    let first = json(&whole)["kinds"][0]["first"]["run"].as_str().expect("a run").to_owned();
    assert!(expected.contains(&format!("href=\"./{first}-minimised/report.html\"")), "{expected}");
    assert!(dir.path().join("whole").join(&first).join("report.html").is_file());

    run(&["--out=shards", "--shard=1/2"]);
    run(&["--out=shards", "--shard=2/2"]);
    assert!(page("shards").is_err(), "a shard must not write a page of partial results");
    let entries = fs::read_dir(dir.path().join("shards")).expect("the directory exists").flatten();
    let reports = entries.filter(|entry| entry.path().join("report.html").is_file()).count();
    assert_eq!(reports, 4, "each shard reports its own example, whole and minimised");
    assert_eq!(dir.rashomon(&["merge", "shards"]).code(), Some(1));
    let expected = expected.replace("whole/minimised/", "shards/minimised/");
    assert_eq!(page("shards").expect("merge writes the page"), expected);

    // Without a result for the example, the other shard's run becomes the example.
    dir.write(&format!("shards/minimised/{first}.json"), "");
    let seed =
        json(&dir.rashomon(&["merge", "shards", "--json"]))["findings"][0]["minimised"]["seed"]
            .clone();
    let merged = dir.rashomon(&["merge", "shards"]);
    let line = format!("-{seed}-minimised/report.html\n");
    assert!(merged.stdout.contains(&line), "{}", merged.full_output());
    fs::remove_dir_all(dir.path().join("shards/minimised")).expect("the directory exists");

    dir.write("shards/seeds-extra.json", "[]");
    for directories in [&["shards"][..], &["shards", "missing"]] {
        let merged = dir.rashomon(&[&["merge"], directories].concat());
        let has_warning = merged.stderr.contains("warning: ");
        assert_eq!((merged.code(), has_warning), (Some(1), true), "{}", merged.full_output());
    }

    fs::write(dir.path().join("shards/index.html"), "my notes").expect("the file is writable");
    let merged = dir.rashomon(&["merge", "shards"]);
    assert!(merged.stderr.contains("warning: cannot write"), "{}", merged.full_output());
    assert_eq!(
        (merged.code(), page("shards").expect("the page exists")),
        (Some(1), "my notes".into())
    );
}

#[test]
fn a_summary_is_short_and_its_entries_are_in_a_file_that_stays_the_users() {
    let dir = TestDir::new();
    let words =
        "campaign --sim --bug=follower-read --nemesis=kill --seeds=1..2 --time-limit=2s --out=c";
    let run = dir.rashomon(&Vec::from_iter(words.split(' ')));
    let (all, last) =
        (run.full_output(), "VIOLATION  0 runs valid, 0 untested, 2 failed; see c/index.html");
    assert_eq!(run.stdout.lines().last(), Some(last), "{all}");
    assert!(run.stdout.lines().count() <= 21 && !all.contains("[[issue]]"), "{all}");
    assert_eq!(
        [all.matches("index.html").count(), all.matches("c/known-issues.toml").count()],
        [1, 1]
    );

    let file = dir.path().join("c/known-issues.toml");
    let generated = fs::read_to_string(&file).expect("the file exists");
    let (_, entries) = generated.split_once('\n').expect("a header");
    assert!(dir.rashomon(&["merge", "c", "--verbose"]).stdout.contains(entries));
    let waived = dir.rashomon(&["merge", "c", "--quiet", "--known=c/known-issues.toml"]);
    let last = "VALID      0 runs valid, 0 untested, 0 failed, 2 with only known issues; see c/index.html\n";
    assert_eq!((waived.code(), &*waived.stdout), (Some(0), last));
    assert_eq!(fs::read_to_string(&file).expect("a file in use is kept"), generated);

    dir.write("c/known-issues.toml", generated.clone() + "# mine\n");
    let merged = dir.rashomon(&["merge", "c"]);
    assert!(merged.stdout.contains("--verbose prints the entries"), "{}", merged.full_output());
    assert_eq!(fs::read_to_string(&file).expect("the file exists"), generated + "# mine\n");
}

#[test]
fn a_campaign_states_the_fault_that_a_bug_needs() {
    let dir = TestDir::new();
    let words = "campaign --sim --bug=amnesia --nemesis=kill --nemesis=pause --seeds=1..8 --nodes=3 \
                 --time-limit=2s --nemesis-interval=300ms --rate=20 --json";
    let run = dir.rashomon(&Vec::from_iter(words.split(' ')));
    let found = json(&run)["findings"][0]["associations"][0].take();
    assert_eq!(found["names"], serde_json::json!(["kill"]), "{}", run.full_output());
    assert!(
        run.stderr.contains("failed in  8 of 8 runs with a kill, 0 of 7 without"),
        "{}",
        run.stderr
    );
}
