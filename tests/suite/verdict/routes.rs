//! A recorded history gets the same report by every route: as a file in its run, moved out of its
//! run, on standard input, compressed, converted and followed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::path::Path;
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::verdict::subject::Subject;
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::plan::file::Claims;
use rashomon_harness::plan::WorkloadName;
use rashomon_simulator::internal::verdict::write::write_history;
use rayon::prelude::*;
use serde_json::{Value, json};

use super::{results, words};
use crate::support::{Need, TestDir};

/// Runs `check --json` with `arguments`, and returns the report on each history.
fn check(dir: &TestDir, arguments: &[&str], stdin: &Path) -> Vec<Value> {
    let arguments = [&["check", "--json"], arguments].concat();
    let finished = dir.start_with(&arguments, File::open(stdin).unwrap()).finish();
    let case = format!("{arguments:?}\n{}", finished.full_output());
    assert!(matches!(finished.code(), Some(0 | 1 | 3)), "{case}");
    let output: Value = serde_json::from_str(&finished.stdout).expect(&case);
    output["histories"].as_array().cloned().unwrap_or_else(|| vec![output])
}

/// Returns `report` without its measurements, its file's name and format, and the fields `also`.
fn without(report: &Value, also: &[&str]) -> Value {
    let mut report = report.clone();
    for field in ["file", "format", "milliseconds", "memory"].iter().chain(also) {
        report.as_object_mut().unwrap().remove(*field);
    }
    report
}

/// Returns the verdict of a report, its findings without their messages, and the result of each
/// guarantee.
fn conclusions(report: &Value) -> Value {
    let pairs = |list: &str, [one, other]: [&str; 2]| -> Vec<Value> {
        let items = report[list].as_array().into_iter().flatten();
        items.map(|item| json!([item[one], item[other]])).collect()
    };
    let findings = pairs("findings", ["kind", "name"]);
    json!([report["verdict"], findings, pairs("guarantees", ["guarantee", "verdict"])])
}

/// Checks the history of the latest run by every route, and returns its verdict.
fn assert_routes_agree(dir: &TestDir, case: &str) -> String {
    let history = &dir.latest_run().join("history.jsonl");
    let in_run = &check(dir, &[history.to_str().unwrap()], history)[0];
    let text = fs::read(history).unwrap();
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&text).unwrap();
    dir.write("h.jsonl", text);
    dir.write("h.jsonl.gz", gzip.finish().unwrap());
    for converted in ["h.json", "h.edn", "h.rash"] {
        let _ = fs::remove_file(dir.path().join(converted));
        let finished = dir.rashomon(&["convert", "h.jsonl", converted]);
        assert_eq!(finished.code(), Some(0), "{case}: {}", finished.full_output());
    }

    // Outside its run, a history needs the model and the guarantees that its plan names. Jepsen's
    // formats must also be told that a read of nil is a result.
    let claims = Claims::beside(history).unwrap().expect("a plan");
    let guarantees = claims.guarantees.unwrap().to_string();
    let model = match claims.workload.model {
        name @ ("register" | "cas-register") => format!("{name}(nil=absent)"),
        name => name.to_owned(),
    };
    let as_planned = |arguments: &str| {
        let mut planned = vec!["--model", &model];
        // Naming the default would ask a collection for a guarantee that it cannot be checked for.
        if guarantees != "linearizable" || !matches!(model.parse(), Ok(Subject::Collection(_))) {
            planned.extend(["--guarantees", &guarantees]);
        }
        check(dir, &[words(arguments), planned].concat(), history)
    };
    let [moved, others @ .., binary] = &as_planned("h.jsonl - h.jsonl.gz h.json h.edn h.rash")[..]
    else {
        panic!("{case}: too few reports")
    };
    // The likely causes of a violation also depend on the store's name, which is only in the plan.
    assert_eq!(without(moved, &["cause"]), without(in_run, &["cause"]), "{case}");
    assert_eq!(others.len(), 4);
    for report in others {
        assert_eq!(without(report, &[]), without(moved, &[]), "{case}: {}", report["file"]);
    }
    // The binary format has no lines, so its messages count events instead.
    assert_eq!(conclusions(binary), conclusions(moved), "{case}: binary");
    // Following stops at the first violation, and reports on the key that has it.
    let followed = &as_planned("--follow -")[0];
    match moved["verdict"] == "violation" {
        true => assert_eq!(followed["verdict"], "violation", "{case}: followed"),
        false => assert_eq!(conclusions(followed), conclusions(moved), "{case}: followed"),
    }

    let [file, piped] = &check(dir, &["h.jsonl", "-"], history)[..] else { panic!("{case}") };
    assert_eq!(without(file, &[]), without(piped, &[]), "{case}: without options");
    if guarantees == "linearizable" {
        assert_eq!(file["verdict"], in_run["verdict"], "{case}: without options: {file}");
    }
    in_run["verdict"].as_str().unwrap().to_owned()
}

/// Checks the latest run by every route: as it was recorded, with a crash, and with every third
/// success recorded as a failure.
fn assert_routes_agree_on_variants(dir: &TestDir, case: &str) {
    let verdict = assert_routes_agree(dir, case);
    assert_eq!(verdict, results(&dir.latest_run())["verdict"], "{case}");
    let history = dir.latest_run().join("history.jsonl");
    let mut events = read_file(&history).unwrap().events;
    let rewrite = |events: &[Event]| write_history(events, &mut File::create(&history).unwrap());

    let last = events.last().unwrap();
    let crash = fault_log::finding(&Finding::new(FindingKind::Crash, "n1 exited"));
    rewrite(&[&events[..], &[crash.event(last.index + 1, last.time.unwrap())]].concat()).unwrap();
    assert_eq!(assert_routes_agree(dir, &format!("{case}, with a crash")), "violation");

    let is_success = |event: &&mut Event| {
        event.kind == EventType::Ok && matches!(event.process, Process::Client(_))
    };
    events.iter_mut().filter(is_success).step_by(3).for_each(|event| event.kind = EventType::Fail);
    rewrite(&events).unwrap();
    assert_routes_agree(dir, &format!("{case}, with false failures"));
}

/// Simulates `workload`, and returns the exit code.
fn simulate(dir: &TestDir, workload: WorkloadName, options: &str) -> Option<i32> {
    let command =
        format!("sim --workload {workload} --rate 40 --time-limit 2s --out runs {options}");
    dir.rashomon(&words(&command)).code()
}

#[test]
#[ignore = "slow tier"]
fn every_route_gives_the_same_report_for_every_workload() {
    let simulate_and_check = |workload: &WorkloadName| {
        let dir = TestDir::new();
        let code = simulate(&dir, *workload, "--nemesis kill --seed 1");
        if code == Some(0) {
            assert_routes_agree_on_variants(&dir, &workload.to_string());
        }
        code
    };
    let workloads: Vec<WorkloadName> = WorkloadName::all().collect();
    let codes: Vec<Option<i32>> = workloads.par_iter().map(simulate_and_check).collect();

    let (mut checked_models, mut live) = (BTreeSet::new(), Vec::new());
    for (workload, code) in workloads.into_iter().zip(codes) {
        match code {
            Some(0) => {}
            // No simulated store supports this workload. One live run for each model is enough.
            Some(2) if checked_models.contains(workload.model) => {}
            Some(2) => live.push(workload),
            code => panic!("{workload}: exit code {code:?}"),
        }
        checked_models.insert(workload.model);
    }
    let Some(dir) = TestDir::with(&[Need::Python]) else { return };
    thread::scope(|scope| {
        for workload in live {
            let dir = dir.sibling();
            scope.spawn(move || {
                let node = TcpListener::bind("127.0.0.1:0").unwrap();
                let address = node.local_addr().unwrap();
                dir.write("client.py", include_str!("../nodes/collections.py"));
                dir.write(
                    "store.toml",
                    format!(
                        "nodes = ['{address}']\ndisposable = true\nclient = 'python3 client.py'"
                    ),
                );
                let options = "--time-limit 1s --rate 100 --concurrency 1 --seed 1 --out runs";
                let command = format!("test --store store.toml --workload {workload} {options}");
                let finished = dir.rashomon(&words(&command));
                assert!(dir.latest_run().is_dir(), "{}", finished.full_output());
                assert_routes_agree_on_variants(&dir, &workload.to_string());
            });
        }
    });
}

#[test]
fn every_route_gives_the_same_report_for_weak_guarantees_and_planted_bugs() {
    let (mut weak, mut violating) = (0, 0);
    // Every third workload still includes an object, a collection and transactions.
    for workload in WorkloadName::all().step_by(if super::IS_QUICK { 3 } else { 1 }) {
        let dir = TestDir::new();
        if simulate(&dir, workload, "--store eventual --nemesis partition --seed 1") == Some(0) {
            assert_eq!(assert_routes_agree(&dir, &format!("eventual, {workload}")), "valid");
            weak += 1;
        }
        let options = "--bug follower-read --nemesis partition --seeds 1..20";
        if simulate(&dir, workload, options) == Some(1) {
            assert_eq!(assert_routes_agree(&dir, &format!("{options}, {workload}")), "violation");
            violating += 1;
        }
    }
    assert!(weak >= 2 && violating >= 2, "{weak} weak and {violating} violating runs");
}

#[test]
fn a_violating_history_of_transactions_stays_one_outside_its_run() {
    let dir = TestDir::new();
    let command = "sim --workload list-append --bug second-vote --seeds 1..20 --out runs";
    assert_eq!(dir.rashomon(&words(command)).code(), Some(1));
    assert_eq!(assert_routes_agree(&dir, command), "violation");
}

#[test]
fn guarantees_of_single_objects_are_refused_for_transactions() {
    let dir = TestDir::new();
    assert_eq!(simulate(&dir, "list-append".parse().unwrap(), "--nemesis none --seed 1"), Some(0));
    let refused = dir.rashomon(&words("check runs/latest/history.jsonl --guarantees regular"));
    assert_eq!(refused.code(), Some(2), "{}", refused.full_output());
    assert!(refused.stderr.contains("or an isolation level"), "{}", refused.full_output());
}
