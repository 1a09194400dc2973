//! A history that is checked key by key, without being kept, has the results of the whole.

use std::time::Duration;

use rashomon::zoo;
use rashomon_checker::verdict::stream::{ByKey, Found, Growing, Tail};
use rashomon_harness::guarantees::Row;
use rashomon_harness::judge::{Digest, Scope};
use rashomon_harness::results::{Results, VerdictWord};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::system::Unwatched;
use rashomon_simulator::verdict::run_seed_of;
use rashomon_simulator::{RecordOptions, Settings, Simulated};
use rashomon_stores::catalogue::Store;

/// Runs of every planted bug that shows in single keys: some are valid, and the others wrong in many ways.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn a_history_that_is_not_kept_has_the_results_of_the_whole() {
    let folder = tempfile::tempdir().expect("a directory");
    let (directory, mut verdicts) = (RunDir::open(folder.path()), Vec::new());
    let mutants = Store::ALL.iter().flat_map(|store| store.mutants().map(|it| (*store, it)));
    for (seed, (store, mutant)) in (1..).zip(mutants) {
        let settings = zoo::settings(store, mutant, Duration::from_secs(2));
        let mut run =
            run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING).expect("it runs");
        // A core that panics leaves operations open, which no live run does.
        if run.recorded.breach.is_some() {
            continue;
        }
        run.write_into(&directory).expect("there is room");
        let (whole, history) = (run.judged.results, directory.history());
        let Some(model) = whole.plan.online_model() else { continue };
        let (guarantees, limits) = (whole.plan.guarantees.clone(), Scope::live().limits);
        let tail = Tail::open(&history).expect("it is there");
        let mut growing = Growing::new(tail, model, guarantees, limits).expect("there is room");
        let mut digest = Digest::new(20);
        while let Some(events) = growing.more().expect("it can be read") {
            events.iter().for_each(|event| digest.add(event));
        }
        let found = growing.finish().expect("it can be read again");
        let mut judged =
            digest.judge(&whole.plan, whole.recovery.clone(), found).expect("it is one");
        // The simulator waives these in scenarios of a few operations.
        let waived = whole.findings().into_iter().filter(|finding| finding.waived);
        waived.for_each(|finding| judged.results.waive(finding.kind));
        rashomon_report::save(&judged, &directory).expect("it can be shown");
        assert_same(&judged.results, &whole);
        verdicts.push((whole.plan.guarantees.linearizable, whole.verdict));
    }
    for verdict in [VerdictWord::Valid, VerdictWord::Violation] {
        assert!(verdicts.contains(&(true, verdict)) && verdicts.contains(&(false, verdict)));
    }
}

/// Every beginning of a key is judged here, also one with nothing but reads.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn keys_of_sound_stores_raise_no_alarm_however_their_events_arrive() {
    for store in ["raft", "eventual", "eventual:sessions,siblings"] {
        for (seed, workload) in (1..).zip(["register", "delete", "append", "set", "counter"]) {
            let mutant = Store::default().mutants().next().expect("there are some");
            let settings = Settings {
                profile: Unwatched.profile(store, 3).expect("there is such a store"),
                nodes: 3,
                bug: None,
                workload: workload.parse().expect("there is such a workload"),
                nemesis: "partition,kill".parse().expect("they are faults"),
                ..zoo::settings(Store::default(), mutant, Duration::from_secs(2))
            };
            let run =
                run_seed_of(&Unwatched, &settings, seed, RecordOptions::NOTHING).expect("it runs");
            let whole = run.judged.results;
            let model = whole.plan.online_model().expect("it has keys");
            let (guarantees, limits) = (whole.plan.guarantees.clone(), Scope::live().limits);
            let mut keys = ByKey::new(model, guarantees, limits, &std::env::temp_dir())
                .expect("there is room");
            let (first, rest) = run.recorded.events.split_at(40);
            for events in first.chunks(1).chain(rest.chunks(50)) {
                keys.add(events).expect("they are a history");
                assert!(!keys.is_broken(), "{}", whole.reproduce);
            }
            let found = keys.finish().expect("they are a history");
            assert!(
                matches!(&found, Found::Rows(rows) if *rows == given(&whole)),
                "{}: {found:?}",
                whole.reproduce
            );
        }
    }
}

fn given(results: &Results) -> Vec<Row> {
    results.guarantees.iter().filter(|row| row.given).cloned().collect()
}

fn assert_same(online: &Results, whole: &Results) {
    let told = |it: &Results| serde_json::json!([it.verdict, it.totals(), it.coverage]);
    assert_eq!(told(online), told(whole), "{}", whole.reproduce);
    let key = |it: &Results| Some(it.broken()?.why.as_ref()?.split_once(':')?.0.to_owned());
    match whole.broken() {
        // Of several broken keys either may be told.
        Some(_) if key(online) != key(whole) => assert!(online.broken().is_some()),
        Some(_) => assert_eq!(online.why, whole.why),
        None => assert_eq!(given(online), given(whole), "{}", whole.reproduce),
    }
    for (one, other) in online.functions.iter().zip(&whole.functions) {
        let [near, exact] = [one, other].map(|it| it.latency.unwrap_or_default().p50_ns);
        assert!(near.abs_diff(exact) <= exact / 1_000, "{one:?} {other:?}");
    }
}
