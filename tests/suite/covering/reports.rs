//! Checks that a history gets the same report however it reaches `rashomon check`.

use std::fs::{self, File};
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_harness::plan::WorkloadName;
use serde_json::{Value, json};

use super::array::Cell;
use super::commands::Run;
use super::store::{Programs, Store};

/// The fields of a guarantee or finding that must agree. The others contain line numbers, which
/// differ between formats.
const COMPARED_FIELDS: [&str; 5] = ["guarantee", "verdict", "kind", "name", "waived"];

/// Returns the differences between the run's `results` and the reports on its history.
pub(super) fn differences(
    (cell, store, programs): (&Cell, &Store<'_>, &Programs),
    run: &Run,
    results: &Value,
) -> Vec<String> {
    let rashomon = |arguments: &[&str]| {
        let mut command = store.command(&programs.rashomon);
        if arguments.contains(&"-") {
            command.stdin(File::open(store.dir.path().join("moved.jsonl")).unwrap());
        }
        store.dir.spawn(command.args(arguments)).finish()
    };
    let check = |arguments: &[&str]| {
        let output = rashomon(&[&["check", "--json"], arguments].concat());
        // `--follow` prints the report by itself.
        let all: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        let mut report = summary(all.pointer("/histories/0").unwrap_or(&all));
        report["exit"] = json!(output.code());
        if !matches!(output.code(), Some(0 | 1 | 3)) {
            report["error"] = json!(output.stderr.replace("moved.jsonl", "standard input"));
        }
        report
    };
    let mut differences = Vec::new();
    let mut compare = |(one_way, one): (&str, &Value), (other_way, other): (&str, &Value)| {
        if one != other {
            differences.push(format!("{one_way}: {one}\n  but {other_way}: {other}"));
        }
    };

    let in_run = check(&[run.directory.join("history.jsonl").to_str().unwrap()]);
    for field in ["verdict", "findings"] {
        compare(("the run", &summary(results)[field]), ("checked in its run", &in_run[field]));
    }

    store.dir.write("moved.jsonl", &run.history);
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(run.history.as_bytes()).unwrap();
    store.dir.write("compressed.jsonl.gz", compressed.finish().unwrap());
    let converted = format!("converted.{}", cell.get("format"));
    let _ = fs::remove_file(store.dir.path().join(&converted));
    let conversion = rashomon(&["convert", "moved.jsonl", &converted]);
    if conversion.code() != Some(0) {
        return vec![format!("the conversion failed: {}", conversion.full_output())];
    }

    // Outside its run, a history has no plan that names the model. Where the operations imply that
    // model, the option is left out, because it can select another reader.
    let plan = fs::read_to_string(run.directory.join("plan.toml")).unwrap();
    let plan: toml::Table = plan.parse().unwrap();
    let workload = plan["workload"].as_str().unwrap().parse::<WorkloadName>();
    let name = workload.as_ref().map_or("register", |it| it.model);
    let is_implied = cell.is("driver=command|template")
        || workload.is_ok_and(|it| it.functions.contains(&"txn"));
    let model: &[&str] = if is_implied { &[] } else { &["--model", name] };
    for way in ["moved.jsonl", "-", "compressed.jsonl.gz"] {
        compare(("in its run", &in_run), (way, &check(&[model, &[way]].concat())));
    }
    // In Jepsen's formats, a register read of nil means an unknown result. `convert` then names the
    // option that keeps the meaning.
    let absent = format!("{name}(nil=absent)");
    let advised =
        if conversion.stderr.contains("nil=absent") { &["--model", &absent] } else { model };
    compare(("in its run", &in_run), (&converted, &check(&[advised, &[&converted]].concat())));
    // Following stops at the first violation, and so may miss later findings.
    let followed = check(&[model, &["--follow", "-"]].concat());
    match in_run["verdict"] == "violation" {
        true => compare(("in its run", &in_run["exit"]), ("followed", &followed["exit"])),
        false => compare(("in its run", &in_run), ("followed", &followed)),
    }
    differences
}

/// Returns the verdict, the findings and the claimed guarantees of a report.
fn summary(report: &Value) -> Value {
    let rows = |name: &str| {
        let rows = report[name].as_array().into_iter().flatten().filter(|it| it["given"] != false);
        let text = |row: &Value| {
            let fields = COMPARED_FIELDS.iter().filter_map(|field| row.get(field));
            fields.map(|it| it.to_string().replace('"', "")).collect::<Vec<_>>().join(" ")
        };
        let mut rows: Vec<String> = rows.map(text).collect();
        rows.sort();
        rows
    };
    json!({"verdict": report["verdict"], "findings": rows("findings"), "guarantees": rows("guarantees")})
}
