//! Tests of the anomalies of every workload.

mod oracle;

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checker::History;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::staleness::staleness_of;
use rashomon_checker::internal::history::operation::Outcome;
use rashomon_checker::internal::history::read::read_timed_events;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::workload::name::WorkloadName;
use rashomon_harness::internal::workload::{ALL, MAELSTROM_ONLY};

use super::kind::AnomalyKind::*;
use super::*;
use crate::comparison::test_store;

/// Returns every workload except `echo`, which stores nothing.
fn workloads() -> impl Iterator<Item = WorkloadName> {
    let all = ALL.iter().chain(MAELSTROM_ONLY).map(WorkloadName::of);
    all.filter(|workload| workload.name != "echo")
}

fn random_history(workload: WorkloadName, length: u32, is_faulty: bool, seed: u64) -> History {
    History::from_events(&test_store::events(workload, length, is_faulty, seed)).unwrap()
}

/// Returns the count of each kind that occurs.
fn counts(tally: &Tally) -> BTreeMap<AnomalyKind, u64> {
    let occurring = tally.counted.iter().filter(|(_, found)| found.count > 0);
    occurring.map(|(kind, found)| (*kind, found.count)).collect()
}

#[test]
#[ignore = "gate"]
fn the_counts_of_every_workload_agree_with_brute_force() {
    assert!(assert_agreement_with_brute_force(5).len() >= 12);
}

#[test]
fn a_linearizable_store_has_no_anomaly_in_any_workload() {
    assert_no_anomalies_if_linearizable(4);
}

#[test]
#[ignore = "slow tier"]
fn the_counts_are_right_in_many_histories() {
    let kinds = assert_agreement_with_brute_force(80);
    assert_eq!(kinds.len(), DuplicateId as usize + 1, "some kind never occurred: {kinds:?}");
    assert_no_anomalies_if_linearizable(80);
}

/// Returns the kinds that occurred.
fn assert_agreement_with_brute_force(seeds: u64) -> BTreeSet<AnomalyKind> {
    let mut kinds = BTreeSet::new();
    for workload in workloads() {
        let mut own_kinds = BTreeSet::new();
        for seed in 0..seeds {
            let history = random_history(workload, 36, true, seed);
            let tally = find_anomalies(workload.model, &history, true).expect(workload.name);
            let found = counts(&tally);
            assert_eq!(found, oracle::count(workload.model, &history), "{workload}, seed {seed}");
            if workload.model == "cas-register" {
                let stale =
                    staleness_of(&history, &Options::default(), &|read| !is_final(*read)).stale;
                assert_eq!(
                    tally.counted[&StaleRead].count,
                    stale.len() as u64,
                    "{workload}, seed {seed}"
                );
            }
            assert!(found.keys().all(|kind| !tally.counted[kind].example.is_empty()));
            own_kinds.extend(found.into_keys());
        }
        assert!(!own_kinds.is_empty(), "{workload} shows no anomaly of a faulty store");
        kinds.extend(own_kinds);
    }
    kinds
}

fn assert_no_anomalies_if_linearizable(seeds: u64) {
    for workload in workloads() {
        for seed in 0..seeds {
            let history = random_history(workload, 120, false, seed);
            assert!(history.operations().any(|operation| operation.outcome() == Outcome::Info));
            let tally = find_anomalies(workload.model, &history, true).expect(workload.name);
            assert!(!tally.counted.is_empty(), "{workload}, seed {seed}");
            assert_eq!(counts(&tally), BTreeMap::new(), "{workload}, seed {seed}");
        }
    }
}

/// Returns a history of operations of the form `PROCESS FUNCTION VALUE`, which run in turn. The
/// process `final` makes the final reads, and a `?` before the function means indeterminate.
fn history_of(operations: &str) -> History {
    let mut text = String::new();
    for operation in operations.split("; ") {
        let [process, f, value] = Vec::from_iter(operation.split(' '))[..] else { panic!() };
        let process = process.parse().unwrap_or(FINAL_READERS);
        let (end, f) = f.strip_prefix('?').map_or(("ok", f), |f| ("info", f));
        let argument = if ["read", "dequeue", "drain"].contains(&f) { "null" } else { value };
        for (kind, value) in [("invoke", argument), (end, value)] {
            text += &format!(
                r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"x","value":{value}}}"#
            );
            text += "\n";
        }
    }
    History::from_events(&read_timed_events(text.as_bytes(), "").unwrap().0).unwrap()
}

#[test]
fn each_anomaly_is_found_and_nothing_else() {
    let register = "cas-register";
    for (model, operations, expected) in [
        (register, "0 read null; 0 write 1; 1 cas [1,2]; 0 read 2; 0 read 2", &[][..]),
        (register, "0 write 1; 0 write 2; 1 read 1", &[(StaleRead, 1)]),
        (register, "0 ?write 1; 1 write 2; 2 read 2; 2 read 1", &[]),
        (register, "0 write 1; 1 cas [1,2]; 2 cas [1,3]", &[(LostUpdate, 1)]),
        (register, "0 write 1; 1 cas [1,2]; 0 write 1; 2 cas [1,3]", &[]),
        (register, "0 write 1; 0 read null", &[(StaleRead, 1), (MissedOwnWrite, 1)]),
        (register, "0 write 1; 1 ?write 2; 2 read 2; 2 read 1; 2 read 1", &[(BackwardRead, 2)]),
        (register, "0 write 1; 0 write 2; final read 1", &[(LostWrite, 1)]),
        (register, "0 write 1; 0 write 2; final read 2; final read 1", &[(LostWrite, 1)]),
        (register, "0 write 1; 0 write 2; final read 1; final read 2", &[]),
        // Repeated values.
        (register, "0 write 1; 0 write 2; 0 write 1; 1 read 1; 0 write 2", &[]),
        (register, "0 write 1; 0 write 2; 1 read 1; 0 write 1", &[(StaleRead, 1)]),
        (register, "0 ?write 1; 1 write 1; 1 write 2; 2 read 1", &[]),
        // An empty list as a register's value.
        (register, "0 write [1]; 0 write []; 0 read []; 0 cas [[],[2]]; 0 read [2]", &[]),
        (register, "0 write [1]; 0 cas [[1],[]]; 0 read []; final read []", &[]),
        (register, "0 write []; 0 write [1]; 1 read []", &[(StaleRead, 1)]),
        // Siblings.
        (register, "0 write 1; 1 write 2; 2 read [1,2]", &[]),
        (register, "0 write 1; 1 write 2; 1 write 3; 2 read [1,2]", &[(StaleRead, 1)]),
        ("set", "0 add 1; 0 add 2; 1 read [2]; final read [1,2]", &[(StaleRead, 1)]),
        ("counter", "0 add 5; 1 ?add 2; 2 read 7; 2 read 5; 2 read 2", &[(StaleRead, 1)]),
        ("counter", "0 add 5; 0 read 10", &[(WrongTotal, 1)]),
        ("total-queue", "0 enqueue 1; 0 enqueue 2; final drain [2]", &[(LostMessage, 1)]),
    ] {
        let tally = find_anomalies(model, &history_of(operations), true).unwrap();
        assert_eq!(Vec::from_iter(counts(&tally)), expected, "{operations}");
    }
}

#[test]
fn what_cannot_be_counted_has_a_reason_and_no_count() {
    let queue = "0 enqueue 1; 1 ?dequeue null; final drain []";
    for (model, operations, has_recovered, kind, words) in [
        ("set", "0 add 1; 0 read [1]", true, LostWrite, "final reads"),
        ("set", "0 add 1; final read []", false, LostWrite, "final reads"),
        ("set", "0 add 1; final read [1]", true, StaleRead, "no read succeeded"),
        ("set", "0 ?add 1; 1 read []; final read []", true, StaleRead, "no write succeeded"),
        ("set", "0 ?add 1; 1 read []; final read []", true, LostWrite, "no write succeeded"),
        ("set", "0 read []; 0 add 1; 1 read [1]", true, MissedOwnWrite, "that it had written"),
        ("set", "0 add 1; 0 read [1]; 1 read [1]", true, BackwardRead, "twice"),
        ("cas-register", "0 write 1; 1 ?cas [1,2]; 0 read 1", true, LostUpdate, "fewer than two"),
        ("cas-register", "0 write 1; 1 cas [1,2]; 0 read 2", true, LostUpdate, "fewer than two"),
        ("total-queue", queue, true, LostMessage, "indeterminate"),
    ] {
        let tally = find_anomalies(model, &history_of(operations), has_recovered).unwrap();
        assert!(tally.uncounted[&kind].contains(words), "{operations}: {tally:?}");
        assert!(!tally.counted.contains_key(&kind), "{operations}: {tally:?}");
    }
    for (model, operations, words) in [
        ("program", "0 read 1", "the model program"),
        ("set", "0 add 1; 0 remove 1; 0 read []", "the operation remove"),
        ("kv", r#"0 append "a"; 0 read "a""#, "unknown form"),
    ] {
        let why = find_anomalies(model, &history_of(operations), true).unwrap_err();
        assert!(why.contains(words), "{operations}: {why}");
    }
}
