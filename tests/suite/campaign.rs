//! `rashomon campaign` and `rashomon merge` as their users meet them.

use std::fs;
#[cfg(target_os = "linux")]
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Bench, Finished};

/// Two stores, of which one has a bug, in short simulated runs.
const CAMPAIGN: &[&str] = &[
    "campaign",
    "--sim",
    "--store=raft,paxos",
    "--bug=stale-read",
    "--seeds=1..8",
    "--time-limit=4s",
    "--rate=50",
];

fn campaign(bench: &Bench, more: &[&str]) -> Finished {
    bench.rashomon(&[CAMPAIGN, more].concat())
}

fn json(run: &Finished) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("no JSON\n{}", run.everything()))
}

/// Killed at any time it goes on, and says in the end what an undisturbed one says; so do shards together.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_killed_campaign_and_one_in_shards_say_what_one_process_says() {
    let bench = Bench::new();
    let whole = campaign(&bench, &["--out=whole", "--json", "--junit=whole.xml"]);
    assert_eq!(whole.code(), Some(1), "{}", whole.everything());
    let summary = json(&whole);
    assert_eq!((&summary["verdict"], &summary["planned"]), (&"violation".into(), &16.into()));
    let kinds = summary["kinds"].as_array().expect("a list");
    assert!(kinds.iter().all(|kind| kind["system"] == "raft with stale-read"), "{summary}");
    let first = &kinds[0]["first"];
    let page = format!("whole/{}/report.html", first["run"].as_str().expect("it is kept"));
    assert!(bench.path().join(page).is_file(), "{summary}");
    let again = first["command"].as_str().expect("a command").split(' ').skip(1);
    assert_eq!(bench.rashomon(&again.collect::<Vec<_>>()).code(), Some(1));
    let xml = fs::read_to_string(bench.path().join("whole.xml")).expect("it is written");
    assert!(xml.contains("tests=\"16\"") && xml.contains("name=\"paxos\" tests=\"8\""), "{xml}");

    let log = bench.path().join("killed/runs.jsonl");
    let running = bench.start(&[CAMPAIGN, &["--out=killed"]].concat());
    while fs::read_to_string(&log).map_or(0, |text| text.lines().count()) < 2 {
        thread::sleep(Duration::from_millis(5));
    }
    running.signal("KILL");
    running.finish();
    let left = fs::read_to_string(&log).expect("the log").lines().count();
    let resumed = campaign(&bench, &["--out=killed", "--json"]);
    assert_eq!(json(&resumed), summary, "{}", resumed.everything());
    let lines = fs::read_to_string(&log).expect("the log").lines().count();
    assert!(left < 16 && (16..=17).contains(&lines), "{left} of {lines} were there");

    for shard in ["1/3", "3/3"] {
        let run = campaign(&bench, &["--out=shards", "--shard", shard]);
        assert!(matches!(run.code(), Some(0 | 1)), "{}", run.everything());
    }
    let partial = bench.rashomon(&["merge", "shards"]);
    assert!(partial.stdout.contains("not complete: shard 2/3"), "{}", partial.everything());
    campaign(&bench, &["--out=other", "--shard=2/3"]);
    let merged = bench.rashomon(&["merge", "shards", "other", "--json"]);
    assert_eq!((json(&merged), merged.code()), (summary, Some(1)), "{}", merged.everything());
}

#[test]
fn a_campaign_stops_where_it_is_told_to_and_knows_an_earlier_one() {
    let bench = Bench::new();
    let until = campaign(&bench, &["--out=until", "--until-violation", "--jobs=1", "--json"]);
    let until = json(&until);
    assert_eq!(until["violations"], 1, "{until}");
    let text = "store = \"paxos\"\nsim = true\nseeds = \"1..3\"\ntime-limit = \"2s\"\nrate = 60\n";
    bench.write("rashomon.toml", text);
    let sound = bench.rashomon(&["campaign", "rashomon.toml", "--out=sound", "--against=until"]);
    assert_eq!(sound.code(), Some(0), "{}", sound.everything());
    assert!(sound.stdout.contains("not tested: raft with stale-read"), "{}", sound.everything());
    let nothing = bench.rashomon(&["campaign", "rashomon.toml", "--out=late", "--time-budget=0s"]);
    assert_eq!(nothing.code(), Some(3), "nothing was run\n{}", nothing.everything());
    let other = bench.rashomon(&["campaign", "rashomon.toml", "--out=sound", "--rate=61"]);
    assert_eq!(other.code(), Some(2), "{}", other.everything());
    assert!(other.stderr.contains("runs with other settings"), "{}", other.everything());
}

#[test]
fn a_live_run_is_kept_if_that_is_asked_for() {
    let bench = Bench::new();
    let live = ["campaign", "--bug=stale-read", "--seeds=1..1", "--time-limit=3s", "--out=live"];
    let run = bench.rashomon(&[&live[..], &["--json", "--keep-valid"]].concat());
    let summary = json(&run);
    assert_eq!((&summary["manner"], &summary["planned"]), (&"live".into(), &1.into()));
    let log = fs::read_to_string(bench.path().join("live/runs.jsonl")).expect("the log");
    let record: Value = serde_json::from_str(log.trim()).expect("a record");
    let kept = bench.path().join("live").join(record["run"].as_str().expect("it is kept"));
    assert!(kept.join("report.html").is_file(), "{record}");

    assert_eq!(bench.processes_after(Duration::from_secs(10)), Vec::<String>::new());
}

/// What cannot be started is tried again, and counted apart.
#[cfg(target_os = "linux")]
#[test]
fn a_cluster_that_cannot_be_started_is_no_verdict() {
    let bench = Bench::new();
    let requests = "[read]\nrequest = \"GET /{key}\"\n[write]\nrequest = \"PUT /{key}\"\nbody = \"{value}\"\n\
                    [cas]\nrequest = \"POST /{key}\"\nbody = \"[{old}, {new}]\"\n";
    bench.write("broken.toml", format!("start = \"false\"\n{requests}"));
    let broken = ["campaign", "--store=broken.toml", "--seeds=1..1", "--retries=1", "--out=broken"];
    let run = bench.rashomon(&broken);
    assert_eq!(run.code(), Some(4), "{}", run.everything());
    let Ok(log) = fs::read_to_string(bench.path().join("broken/runs.jsonl")) else {
        assert!(run.stderr.contains("rashomon doctor"), "{}", run.everything());
        rashomon_prerequisite::missing(run.stderr.trim());
        return;
    };
    let record: Value = serde_json::from_str(log.trim()).expect("a record");
    assert_eq!((&record["ending"], &record["tries"]), (&"infrastructure".into(), &2.into()));
}

#[test]
fn a_campaign_and_its_merged_shards_get_the_same_page() {
    let bench = Bench::new();
    let run = |more: &[&str]| {
        let short = ["campaign", "--sim", "--bug=stale-read", "--seeds=1..4", "--time-limit=4s"];
        bench.rashomon(&[&short[..], &["--store=raft", "--rate=50"], more].concat())
    };
    let page = |name: &str| fs::read_to_string(bench.path().join(name).join("index.html"));
    let whole = run(&["--out=whole", "--json"]);
    assert_eq!(whole.code(), Some(1), "{}", whole.everything());
    let expected = page("whole").expect("a campaign has a page");
    let first = json(&whole)["kinds"][0]["first"]["run"].as_str().expect("a run").to_owned();
    assert!(expected.contains(&format!("href=\"./{first}/report.html\"")), "{expected}");
    assert!(bench.path().join("whole").join(first).join("report.html").is_file());

    run(&["--out=shards", "--shard=1/2"]);
    run(&["--out=shards", "--shard=2/2"]);
    assert!(page("shards").is_err(), "a shard has only a part of the results");
    assert_eq!(bench.rashomon(&["merge", "shards"]).code(), Some(1));
    assert_eq!(page("shards").expect("merge writes the page"), expected);

    fs::write(bench.path().join("shards/index.html"), "my notes").expect("it is writable");
    let merged = bench.rashomon(&["merge", "shards"]);
    assert!(merged.stderr.contains("warning: cannot write"), "{}", merged.everything());
    assert_eq!((merged.code(), page("shards").expect("it exists")), (Some(1), "my notes".into()));
}
