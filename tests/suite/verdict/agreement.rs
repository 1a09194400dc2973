//! The same evidence gives the same verdict in the library, `test`, `compare`, `campaign`, `check`,
//! `check --follow`, and `check --shard` with `merge`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::thread;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon::internal::zoo;
use rashomon_checker::history::Share;
use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_checker::verdict::Report;
use rashomon_checker::{Spec, VerdictKind};
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::plan::file::Claims;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::verdict::check::run_seed;
use rashomon_simulator::internal::verdict::write::write_history;
use serde_json::{Value, json};

use super::mock::{Behaviour, Faults, Mock};
use super::{IS_QUICK, kinds, only_run, results, shuffled_mutants, words};
use crate::support::TestDir;

/// Checks a run's history through the library: as a whole, as a stream, and in shards if it can be
/// split by key.
fn library_reports(history: &Path, shares: u32) -> Vec<Report> {
    let spec = Claims::beside(history).unwrap().expect("a plan").apply(Spec::new());
    let mut stream = spec.follow_file(history).unwrap();
    while stream.poll().unwrap().is_some() {}
    let share = |index| spec.clone().share(Share { index, count: shares }).check_file(history);
    let merged = (0..shares).map(share).collect::<Result<Vec<_>, _>>().ok().map(|mut parts| {
        let mut merged = parts.pop().unwrap();
        // Shards exchange their reports as JSON.
        parts
            .iter()
            .for_each(|part| _ = merged.merge(serde_json::from_value(json!(part)).unwrap()));
        merged
    });
    [spec.check_file(history).unwrap(), stream.finish().unwrap()]
        .into_iter()
        .chain(merged)
        .collect()
}

/// Asserts that every way of checking a run's history gives `verdict`, decided by a finding of
/// `kind`.
fn assert_checks_agree(dir: &TestDir, run: &Path, (verdict, kind): (&str, &str), shards: u32) {
    let history = run.join("history.jsonl");
    let (path, out) = (history.display(), run.join("shards"));
    let json = |output: &str| serde_json::from_str::<Value>(output).expect(output);
    let mut reports: Vec<Value> =
        library_reports(&history, shards).iter().map(|it| json!(it)).collect();
    assert_eq!(reports.len(), 3);
    for index in 1..=shards {
        dir.rashomon(&words(&format!(
            "check {path} --shard {index}/{shards} --out {}",
            out.display()
        )));
    }
    // A piped history has no plan, so its events alone must determine the verdict.
    let piped = File::open(&history).unwrap();
    for finished in [
        dir.rashomon(&words(&format!("check --json {path}"))),
        dir.rashomon(&words(&format!("merge --json {}", out.display()))),
        dir.start_with(&words("check --json --follow -"), piped).finish(),
    ] {
        let code = ["valid", "violation", "", "unknown"].iter().position(|it| *it == verdict);
        assert_eq!(finished.code(), code.map(|it| it as i32), "{}", finished.full_output());
        let output = json(&finished.stdout);
        reports.push(output.get("histories").map_or(output.clone(), |all| all[0].clone()));
    }
    for report in reports {
        let decisive = kinds(&report).first().copied().unwrap_or_default();
        assert_eq!(
            (report["verdict"].as_str(), decisive),
            (Some(verdict), kind),
            "{path}: {report}"
        );
    }
}

/// Returns the expected exit code, verdict and deciding finding of a live run.
fn expected(behaviour: Behaviour, faults: Faults) -> (i32, &'static str, &'static str) {
    match (behaviour, faults) {
        (Behaviour::Forgets, _) => (1, "violation", "guarantee"),
        (_, Faults::FailedRestart) => (4, "unknown", "run-failed"),
        (Behaviour::BreaksOnReads, _) => (1, "violation", "not-recovered"),
        (Behaviour::RejectsWrites | Behaviour::BreaksOnWrites, _) => (3, "unknown", "no-writes"),
        (Behaviour::RejectsCas, _) => (3, "unknown", "always-failed"),
        (Behaviour::Correct, Faults::Ineffective) => (3, "unknown", "no-effective-fault"),
        (Behaviour::Correct, Faults::None) => (0, "valid", ""),
    }
}

fn assert_commands_agree(behaviour: Behaviour, faults: Faults, rng: &mut ChaCha8Rng) {
    let (code, verdict, kind) = expected(behaviour, faults);
    let (seed, clients) = (rng.random_range(1..1_000), rng.random_range(3..8));
    let rate = if IS_QUICK { 50 } else { 200 };
    let common = format!(
        "--nemesis {} --concurrency {clients} --rate {rate} --time-limit 3s --recovery-timeout 2s",
        faults.nemesis()
    );
    let shards = rng.random_range(1..4);
    let commands = [
        ("test", format!("test --store store.toml --seed {seed}")),
        ("compare", format!("compare store.toml --seed {seed}")),
        (
            "campaign",
            format!("campaign --store store.toml --seeds {seed}..{seed} --retries 0 --keep-valid"),
        ),
    ];
    let assert_agrees = |(out, command): &(&str, String)| {
        let (dir, mock) = (TestDir::new(), Mock::start(behaviour));
        Mock::describe(&[&mock], &dir, faults);
        let finished = dir.rashomon(&words(&format!("{command} {common} --out {out}")));
        let case =
            format!("{behaviour:?}, {faults:?}: {command} {common}\n{}", finished.full_output());
        assert_eq!(finished.code(), Some(code), "{case}");
        let run = only_run(&dir.path().join(out));
        let results = results(&run);
        assert_eq!(results["verdict"], verdict, "{case}");
        assert_eq!(kinds(&results).first().copied().unwrap_or_default(), kind, "{case}");
        assert!(run.join("report.html").is_file(), "{case}");
        // In the fast tier, other tests load the machine, so timeouts may be the most common error.
        if !IS_QUICK && matches!(kind, "no-writes" | "always-failed") {
            let status = match behaviour {
                Behaviour::BreaksOnWrites => "500",
                Behaviour::RejectsCas => "mismatch",
                _ => "409",
            };
            let (_, error) =
                results["why"].as_str().unwrap().split_once("most common error").expect(&case);
            assert!(error.contains(status), "{case}");
        }
        assert_checks_agree(&dir, &run, (verdict, kind), shards);
    };
    thread::scope(|scope| {
        for command in &commands {
            scope.spawn(|| assert_agrees(command));
        }
    });
}

#[test]
fn commands_agree_on_valid_runs_and_violations() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    if IS_QUICK {
        return assert_commands_agree(Behaviour::Forgets, Faults::None, rng);
    }
    assert_commands_agree(Behaviour::Correct, Faults::None, rng);
    for behaviour in [Behaviour::Forgets, Behaviour::BreaksOnReads] {
        let faults = *[Faults::None, Faults::Ineffective].choose(rng).unwrap();
        assert_commands_agree(behaviour, faults, rng);
    }
}

#[test]
fn commands_agree_on_runs_that_tested_nothing() {
    let rng = &mut ChaCha8Rng::seed_from_u64(2);
    if IS_QUICK {
        return assert_commands_agree(Behaviour::RejectsWrites, Faults::None, rng);
    }
    assert_commands_agree(Behaviour::Correct, Faults::Ineffective, rng);
    for behaviour in [Behaviour::RejectsWrites, Behaviour::BreaksOnWrites, Behaviour::RejectsCas] {
        let faults = *[Faults::None, Faults::Ineffective].choose(rng).unwrap();
        assert_commands_agree(behaviour, faults, rng);
    }
}

#[test]
fn commands_agree_on_runs_that_fail_midway() {
    let rng = &mut ChaCha8Rng::seed_from_u64(3);
    assert_commands_agree(Behaviour::Correct, Faults::FailedRestart, rng);
    if !IS_QUICK {
        assert_commands_agree(Behaviour::Forgets, Faults::FailedRestart, rng);
    }
}

/// Simulated runs cover every workload and guarantee, invariant violations, and stores that never
/// recover.
#[test]
fn checking_the_history_of_a_simulated_run_gives_the_same_verdict() {
    let temporary = tempfile::tempdir().unwrap();
    let (directory, mut seen) = (RunDir::open(temporary.path()), BTreeSet::new());
    let rng = &mut ChaCha8Rng::seed_from_u64(4);
    let needed = [None, Some(FindingKind::Guarantee), Some(FindingKind::Invariant)].into();
    for (store, mutant) in shuffled_mutants() {
        if IS_QUICK && seen.is_superset(&needed) {
            break;
        }
        let settings = zoo::settings(store, mutant, Duration::from_secs(1));
        let mut run =
            run_seed(&settings, rng.random_range(1..1_000), RecordOptions::NOTHING).unwrap();
        run.write_into(&directory).unwrap();
        let results = &run.judged.results;
        for report in library_reports(&directory.history(), rng.random_range(2..5)) {
            assert_eq!(
                report.verdict(),
                results.verdict,
                "{}: {}",
                results.reproduce,
                report.why()
            );
        }
        seen.insert(results.findings.decisive().map(|finding| finding.kind));
    }
    assert!(seen.is_superset(&needed), "{seen:?}");
}

/// Replicas of a correct eventual store diverge temporarily, so a prefix of its history must not
/// give a violation.
#[test]
fn a_run_interrupted_at_any_point_gives_no_false_violation() {
    let dir = TestDir::new();
    let rng = &mut ChaCha8Rng::seed_from_u64(5);
    for workload in ["register", "set", "counter", "delete"] {
        let command =
            format!("sim --store eventual --workload {workload} --nemesis partition --seed 1");
        let run = dir.rashomon(&words(&format!("{command} --time-limit 2s --rate 60 --out runs")));
        assert_eq!(run.code(), Some(0), "{}", run.full_output());
        let history = dir.latest_run().join("history.jsonl");
        let events = read_file(&history).unwrap().events;
        for _ in 0..if IS_QUICK { 2 } else { 10 } {
            // Start the final reads while the replicas still differ.
            let mut prefix = events[..rng.random_range(20..events.len())].to_vec();
            let marker = rng.random_range(10..prefix.len());
            prefix.retain(|event| &*event.f != "final-reads");
            prefix.insert(marker, fault_log::final_reads().event(0, prefix[marker].time.unwrap()));
            let kind = *[FindingKind::RunFailed, FindingKind::Interrupted].choose(rng).unwrap();
            let end = prefix.last().unwrap().time.unwrap();
            prefix.push(fault_log::finding(&Finding::new(kind, "cut short")).event(0, end));
            (0..).zip(&mut prefix).for_each(|(index, event)| event.index = index);
            let mut text = Vec::new();
            write_history(&prefix, &mut text).unwrap();
            fs::write(&history, text).unwrap();
            for report in library_reports(&history, 2) {
                assert_eq!((report.verdict(), report.why()), (VerdictKind::Unknown, "cut short"));
            }
        }
    }
}

#[test]
fn a_missing_shard_is_a_finding() {
    let dir = TestDir::new();
    dir.rashomon(&words(
        "sim --workload register --nemesis none --seed 1 --time-limit 2s --out runs",
    ));
    dir.rashomon(&words("check runs/latest/history.jsonl --shard 1/2 --out shards"));
    let merged = dir.rashomon(&words("merge --json shards"));
    assert_eq!(merged.code(), Some(3), "{}", merged.full_output());
    let output: Value = serde_json::from_str(&merged.stdout).unwrap();
    assert_eq!(kinds(&output["histories"][0]), ["missing-shards"]);
}

#[test]
fn a_comparison_waives_only_faults_that_a_store_does_not_support() {
    let dir = TestDir::new();
    for (out, mode) in [("live", "--live"), ("sim", "--sim")].into_iter().skip(IS_QUICK.into()) {
        let command =
            format!("compare single {mode} --nemesis partition --time-limit 2s --out {out}");
        let finished = dir.rashomon(&words(&command));
        assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
        let run = only_run(&dir.path().join(out));
        let findings = &results(&run)["findings"];
        assert_eq!(
            (&findings[0]["kind"], &findings[0]["waived"]),
            (&json!("no-effective-fault"), &json!(true))
        );
        for command in
            [format!("check {}/history.jsonl", run.display()), format!("again {}", run.display())]
        {
            let finished = dir.rashomon(&words(&command));
            assert_eq!(finished.code(), Some(0), "{}", finished.full_output());
        }
    }
}
