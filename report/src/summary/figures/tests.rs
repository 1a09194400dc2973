//! Tests of the page with the figures of synthetic runs.

use std::path::Path;

use rashomon_harness::internal::operation::statistics::Latency;
use rashomon_search::campaign::plan::{Part, Plan, Shard, Slot};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Cell, Ending, Record};
use serde_json::{Value, json};

use super::Runs;
use crate::summary::campaign::view::view;
use crate::summary::stage::Stage;

const PAGE_BYTES_MAX: usize = 5_000_000;

fn command(store: &str, seed: u64) -> String {
    format!("rashomon sim --store {store} --workload register --seed {seed} --bug stale-read")
}

fn plan(stores: &[&str], seeds: u64) -> Plan {
    let part = |store: &&str| Part {
        cell: Cell {
            store: (*store).to_owned(),
            bug: None,
            workload: "register".into(),
            faults: "all".into(),
        },
        command: command(store, 0),
    };
    let parts = stores.iter().map(part).collect();
    Plan {
        schema: Plan::SCHEMA,
        manner: Mode::Sim,
        parts,
        first: 1,
        last: seeds,
        repeat: 1,
        shards: 1,
    }
}

/// Returns a valid run for each slot of `plan`, with `measures` unless they are null.
fn valid_runs(plan: &Plan, measures: &Value) -> Vec<Line> {
    let evidence = json!({ "measures": measures });
    let evidence = (!measures.is_null()).then(|| serde_json::from_value(evidence).unwrap());
    let line = |slot: Slot| {
        let cell = &plan.parts[slot.part].cell;
        let command = command(&cell.store, slot.seed);
        let record = Record::new(cell, slot.seed, Ending::Valid, "linearizable".into(), command);
        Line { record, evidence: evidence.clone() }
    };
    plan.slots(Shard::WHOLE).map(line).collect()
}

fn typical_measures() -> Value {
    json!({
        "available_permille": 980,
        "latency": {"p50_ns": 2_000_000, "p99_ns": 30_000_000, "max_ns": 90_000_000},
        "faults": {"kill": [3, 2], "partition": [2, 0]},
        "supported": "partition,kill,clock",
    })
}

/// Renders the page of `lines`. Its summary covers only the first few, which is quicker.
fn page_in(directory: &Path, plan: &Plan, lines: &[Line], stage: Stage) -> String {
    let records = Vec::from_iter(lines.iter().take(20).map(|line| line.record.clone()));
    let summary = Summary::of(plan, Shard::WHOLE, &records);
    let runs = Runs::new(plan, &Vec::from_iter(lines), directory);
    view(&summary, None).page_with_runs(&runs, stage)
}

fn page(plan: &Plan, lines: &[Line]) -> String {
    page_in(tempfile::tempdir().unwrap().path(), plan, lines, Stage::Finished)
}

/// Returns the contents of `page`, without its style sheet and scripts.
fn contents(page: &str) -> &str {
    &page[page.find("<header>").unwrap()..page.find("</main>").unwrap()]
}

fn grid(page: &str) -> Value {
    let (_, data) = page.split_once("id=\"summary\">").unwrap();
    serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
}

fn details<'a>(grid: &'a Value, place: &str) -> &'a Value {
    grid["runs"].as_array().unwrap().iter().find(|run| run["at"] == place).expect(place)
}

#[test]
fn faults_are_summed_by_store_and_those_never_tested_are_named() {
    let plan = plan(&["raft", "paxos"], 3);
    let mut lines = valid_runs(&plan, &typical_measures());
    let last = lines.last_mut().unwrap();
    assert_eq!(last.record.cell.store, "paxos");
    (last.record.ending, last.record.untested) = (Ending::Unknown, true);
    last.evidence.as_mut().unwrap().measures_mut().add_fault("clock-jump", true);
    let page = page(&plan, &lines);
    let (_, faults) = page.split_once("id=\"faults\"").unwrap();
    let (raft, paxos) = faults.split_once("<h3>paxos</h3>").unwrap();
    assert!(raft.contains(">kill</a></b> <span>6 of 9</span>"), "{raft}");
    assert!(raft.contains("partition (never took effect); clock (not injected)."), "{raft}");
    assert!(paxos.contains("; clock-jump (took effect only in runs without a verdict)."));
    assert!(page.contains("<a href=\"#faults\"><b>13</b></a>"));
    assert_eq!(grid(&page)["rows"][1]["signs"], "vvo");
}

#[test]
fn runs_of_an_earlier_release_are_not_shown_as_zeros_or_as_untested() {
    let plan = plan(&["raft"], 4);
    let mut lines = valid_runs(&plan, &Value::Null);
    let old = page(&plan, &lines);
    assert_eq!(old.matches("For 4 of 4 runs, the log does not have").count(), 2, "{old}");
    for absent in ["No fault was injected", "class=\"strip\"", "Never tested"] {
        assert!(!contents(&old).contains(absent), "{absent}");
    }
    lines[0] = valid_runs(&plan, &typical_measures()).remove(0);
    let resumed = page(&plan, &lines);
    assert!(resumed.contains("For 3 of 4 runs") && resumed.contains("<span>2 of 3</span>"));
    assert!(!resumed.contains("Never tested") && !resumed.contains("Every kind of fault"));
}

#[test]
fn only_a_finished_page_says_valid() {
    let (plan, directory) = (plan(&["raft"], 9), tempfile::tempdir().unwrap());
    let mut lines = valid_runs(&plan, &typical_measures());
    lines.truncate(4);
    let render = |lines: &[Line], stage| page_in(directory.path(), &plan, lines, stage);
    assert!(render(&lines, Stage::Finished).contains("</svg>VALID</h1>"));
    for (stage, heading) in [(Stage::Running, "IN PROGRESS"), (Stage::Interrupted, "INTERRUPTED")] {
        for finished in [0, 4] {
            let page = render(&lines[..finished], stage);
            assert!(page.contains(&format!("</svg>{heading}</h1>")) && !page.contains("VALID"));
            assert!(page.contains(&format!("{finished} of 9 runs")));
            assert_eq!(contents(&page).contains("class=\"written\""), stage == Stage::Running);
        }
    }
    lines[1].record.ending = Ending::Violation;
    let page = render(&lines, Stage::Running);
    assert!(page.contains("</svg>VIOLATION</h1>") && page.contains("In progress"));
    assert_eq!(grid(&page)["rows"][0]["signs"], "vxvv.....");
}

#[test]
fn a_run_has_a_link_only_if_its_report_exists_and_else_a_command() {
    let (plan, directory) = (plan(&["raft", "paxos"], 2), tempfile::tempdir().unwrap());
    let mut lines = valid_runs(&plan, &typical_measures());
    for name in ["kept#1", "empty"] {
        std::fs::create_dir(directory.path().join(name)).unwrap();
    }
    std::fs::write(directory.path().join("kept#1/report.html"), "").unwrap();
    for (line, run) in lines.iter_mut().zip(["kept#1", "empty", "../kept#1"]) {
        line.record.run = Some(run.into());
    }
    lines[3].record.command = "rashomon other".into();
    let grid = grid(&page_in(directory.path(), &plan, &lines, Stage::Finished));
    assert_eq!(details(&grid, "0.0")["report"], "./kept%231/report.html");
    let shared = &grid["rows"][0]["command"];
    let parts = ["before", "after"].map(|part| shared[part].as_str().unwrap());
    assert_eq!(parts.join("2"), command("raft", 2));
    assert!(details(&grid, "0.1")["report"].is_null() && grid["rows"][1]["command"].is_null());
    assert_eq!(details(&grid, "1.0")["command"], command("paxos", 1));
    assert_eq!(details(&grid, "1.1")["command"], "rashomon other");
}

#[test]
fn text_from_runs_stays_text() {
    let hostile = "</script><img src=x>\"";
    let plan = plan(&[hostile], 2);
    let mut measures = typical_measures();
    (measures["faults"][hostile], measures["warnings"]) =
        (json!([1, 0]), json!([{ "text": hostile }]));
    let mut lines = valid_runs(&plan, &measures);
    (lines[0].record.why, lines[0].record.command) = (hostile.into(), hostile.into());
    let page = page(&plan, &lines);
    assert!(!page.contains("<img") && page.matches("</script>").count() == 2, "{page}");
    assert_eq!(details(&grid(&page), "0.0")["why"], hostile);
}

/// Checks the page of `stores` stores with `seeds` seeds each. Their values are scattered, and their
/// texts are long. The last run but one is the slowest.
fn assert_bounded(stores: usize, seeds: u64, has_own_commands: bool) {
    let names = Vec::from_iter((0..stores).map(|number| format!("store{number}")));
    let plan = plan(&Vec::from_iter(names.iter().map(String::as_str)), seeds);
    let mut lines = valid_runs(&plan, &json!({}));
    let slowest = lines.len() - 2;
    for (index, Line { record, evidence }) in lines.iter_mut().enumerate() {
        let scattered = (index as u64 * 7_919) % 1_000;
        let p50_ns = if index == slowest { 900_000_000_000 } else { 1_000 + scattered.pow(3) };
        let measures = evidence.as_mut().unwrap().measures_mut();
        measures.available_permille = Some(scattered as u16);
        measures.latency = Latency::of(vec![p50_ns]);
        if index % 2 == 1 {
            (record.ending, record.why) = (Ending::Violation, "a long story ".repeat(20));
        }
        if has_own_commands {
            record.command += &" --step".repeat(200);
        }
    }
    let page = page(&plan, &lines);
    assert!(page.len() < PAGE_BYTES_MAX, "{} bytes", page.len());
    let (grid, place) = (grid(&page), format!("{}.{}", slowest % stores, slowest / stores));
    assert!(page.contains(&format!("at worst <a href=\"#run={place}\">")), "{place}");
    assert_eq!(details(&grid, &place)["latency"][0], 900_000_000);
    assert_eq!(details(&grid, &place)["command"].is_string(), has_own_commands);
    let signs = grid["rows"].as_array().unwrap().iter().map(|row| row["signs"].as_str().unwrap());
    assert_eq!(signs.map(|signs| signs.matches('x').count()).sum::<usize>(), lines.len() / 2);
}

#[test]
fn the_page_of_ten_thousand_runs_is_small_and_keeps_its_failures_and_outliers() {
    assert_bounded(20, 500, false);
    assert_bounded(1, 10_000, true);
}

#[test]
#[ignore = "slow tier"]
fn the_page_of_a_million_runs_is_as_small() {
    assert_bounded(2, 500_000, false);
}

#[test]
fn a_distant_seed_does_not_enlarge_the_grid() {
    let mut plan = plan(&["raft"], 2);
    let mut lines = valid_runs(&plan, &typical_measures());
    (plan.last, lines[1].record.seed) = (1 << 40, 1 << 40);
    let runs = Runs::new(&plan, &Vec::from_iter(&lines), Path::new("missing"));
    let summary = Summary::of(&self::plan(&["raft"], 2), Shard::WHOLE, &[]);
    let page = view(&summary, None).page_with_runs(&runs, Stage::Finished);
    assert!(page.len() < PAGE_BYTES_MAX && page.contains("The grid has no room for the last"));
}
