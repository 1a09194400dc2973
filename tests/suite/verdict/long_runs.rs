//! Tests that checking a history key by key, without keeping it in memory, gives the same results
//! as checking it whole.

use std::time::Duration;

use rashomon::internal::zoo;
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::guarantees::Row;
use rashomon_checker::internal::verdict::stream::by_key::ByKey;
use rashomon_checker::internal::verdict::stream::growing::{Growing, StreamResult};
use rashomon_checker::internal::verdict::stream::tail::Tail;
use rashomon_harness::internal::judge::check::Scope;
use rashomon_harness::internal::judge::long_runs::Digest;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::system::StoresWithoutInvariants;
use rashomon_simulator::internal::verdict::check::run_system_seed;
use rashomon_simulator::{Settings, Simulated};
use rashomon_stores::internal::catalogue::Store;

use super::{IS_QUICK, shuffled_mutants};

/// Runs every planted bug whose workload can be checked key by key, which gives both valid runs and
/// many kinds of violation.
#[test]
#[ignore = "slow tier"]
fn streaming_and_whole_history_checks_give_the_same_results() {
    let temporary = tempfile::tempdir().expect("a directory");
    let (directory, mut verdicts) = (RunDir::open(temporary.path()), Vec::new());
    let has_every_case = |verdicts: &[(bool, VerdictKind)]| {
        let has_both = |it| verdicts.contains(&(true, it)) && verdicts.contains(&(false, it));
        has_both(VerdictKind::Valid) && has_both(VerdictKind::Violation)
    };
    for (seed, (store, mutant)) in (1..).zip(shuffled_mutants()) {
        if IS_QUICK && has_every_case(&verdicts) {
            break;
        }
        let settings = zoo::settings(store, mutant, Duration::from_secs(2));
        let mut run =
            run_system_seed(&StoresWithoutInvariants, &settings, seed, RecordOptions::NOTHING)
                .expect("the simulation runs");
        // Skip runs that ended early because a simulated node panicked. They leave operations
        // pending, which never happens in a live run.
        if run.recorded.breach.is_some() {
            continue;
        }
        run.write_into(&directory).expect("files can be created");
        let (whole, history) = (run.judged.results, directory.history());
        let Some(model) = whole.plan.online_model() else { continue };
        let (guarantees, limits) = (whole.plan.guarantees.clone(), Scope::live().limits);
        let tail = Tail::open(&history).expect("the file exists");
        let mut growing =
            Growing::new(tail, model, guarantees, limits).expect("files can be created");
        let mut digest = Digest::new(20);
        while let Some(events) = growing.poll().expect("the history is readable") {
            events.iter().for_each(|event| digest.add(event));
        }
        let found = growing.finish().expect("the history can be reread");
        let mut judged =
            digest.judge(&whole.plan, whole.recovery.clone(), found).expect("a valid history");
        // The simulator waives these findings in scenarios with only a few operations.
        let waived = whole.findings.clone().into_iter().filter(|finding| finding.waived);
        waived.for_each(|finding| judged.results.waive(finding.kind));
        rashomon_report::save(&judged, &directory).expect("the report can be saved");
        assert_same(&judged.results, &whole);
        verdicts.push((whole.plan.guarantees.linearizable, whole.verdict));
    }
    assert!(has_every_case(&verdicts), "{verdicts:?}");
}

/// Events arrive one at a time at first, so short prefixes of a key are checked too, including
/// those with only reads.
#[test]
fn correct_stores_give_no_false_violation_for_any_batching_of_events() {
    for (number, store) in
        ["raft", "eventual", "eventual:sessions,siblings"].into_iter().enumerate()
    {
        let workloads = (1..).zip(["register", "delete", "append", "set", "counter"]);
        // The quick form tests each workload on one of the stores.
        let (first, step) = if IS_QUICK { (number, 3) } else { (0, 1) };
        for (seed, workload) in workloads.skip(first).step_by(step) {
            let mutant = Store::default().mutants().next().expect("a planted bug");
            let settings = Settings {
                profile: StoresWithoutInvariants.profile(store, 3).expect("a known store"),
                nodes: 3,
                bug: None,
                workload: workload.parse().expect("a known workload"),
                nemesis: "partition,kill".parse().expect("valid fault kinds"),
                ..zoo::settings(Store::default(), mutant, Duration::from_secs(2))
            };
            let run =
                run_system_seed(&StoresWithoutInvariants, &settings, seed, RecordOptions::NOTHING)
                    .expect("the simulation runs");
            let whole = run.judged.results;
            let model = whole.plan.online_model().expect("a model with independent keys");
            let (guarantees, limits) = (whole.plan.guarantees.clone(), Scope::live().limits);
            let mut keys = ByKey::new(model, guarantees, limits, &std::env::temp_dir())
                .expect("files can be created");
            let (first, rest) = run.recorded.events.split_at(40);
            for events in first.chunks(1).chain(rest.chunks(50)) {
                keys.add(events).expect("a valid history");
                assert!(!keys.has_violation(), "{}", whole.reproduce);
            }
            let found = keys.finish().expect("a valid history");
            assert!(
                matches!(&found, StreamResult::Rows(rows) if *rows == claimed_rows(&whole)),
                "{}: {found:?}",
                whole.reproduce
            );
        }
    }
}

fn claimed_rows(results: &Results) -> Vec<Row> {
    results.guarantees.iter().filter(|row| row.given).cloned().collect()
}

fn assert_same(online: &Results, whole: &Results) {
    let summary = |it: &Results| serde_json::json!([it.verdict, it.totals(), it.coverage]);
    assert_eq!(summary(online), summary(whole), "{}", whole.reproduce);
    let key = |it: &Results| Some(it.first_violated()?.why.as_ref()?.split_once(':')?.0.to_owned());
    match whole.first_violated() {
        // If several keys have a violation, any of them may be reported.
        Some(_) if key(online) != key(whole) => assert!(online.first_violated().is_some()),
        Some(_) => assert_eq!(online.why, whole.why),
        None => assert_eq!(claimed_rows(online), claimed_rows(whole), "{}", whole.reproduce),
    }
    for (one, other) in online.functions.iter().zip(&whole.functions) {
        let [approximate, exact] = [one, other].map(|it| it.latency.unwrap_or_default().p50_ns);
        assert!(approximate.abs_diff(exact) <= exact / 1_000, "{one:?} {other:?}");
    }
}
