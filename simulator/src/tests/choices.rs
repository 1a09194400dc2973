//! Seeds that draw everything.

use std::collections::BTreeSet;

use super::*;
use crate::{Choices, Values};

pub(super) fn open(store: &str, bug: Option<&str>) -> Settings {
    let profile = profile(store, if store == "single" { 1 } else { 5 });
    let usual = settings(WorkloadName::default(), "all", bug);
    Settings {
        choices: Choices::new(store, None, None, None),
        nemesis: crate::environment::suiting(usual.nemesis.clone(), &profile)
            .expect("some suit it"),
        time_limit: Duration::from_secs(3),
        profile,
        ..usual
    }
}

#[test]
fn what_is_not_given_is_drawn_and_can_be_written_down() {
    let different = |choices: Option<Choices>| {
        let settings =
            Settings { choices, time_limit: Duration::from_secs(1), ..open("raft", None) };
        let mut seen: [BTreeSet<String>; 4] = Default::default();
        for seed in 1..80 {
            let it = Scenario::generate(seed, &settings);
            assert_eq!(toml::from_str(&it.to_toml()).as_ref(), Ok(&it));
            let drawn = [
                it.store,
                it.nodes.to_string(),
                it.workload.to_string(),
                format!("{:?}", it.values),
            ];
            seen.iter_mut().zip(drawn).for_each(|(seen, drawn)| _ = seen.insert(drawn));
        }
        seen.map(|seen| seen.len())
    };
    assert_eq!(different(Choices::new("raft", None, None, None)), [6, 5, 10, 4]);
    assert_eq!(
        different(Choices::new("raft:reads=read-index", Some(3), None, None)),
        [1, 1, 10, 4]
    );
}

#[test]
fn sound_stores_are_never_blamed() {
    for store in ["raft", "paxos", "eventual", "single"] {
        for seed in 1..=if cfg!(debug_assertions) { 15 } else { 500 } {
            let run = run_seed(&open(store, None), seed, RecordOptions::NOTHING).expect("it runs");
            let results = run.judged.results;
            assert!(
                results.verdict == VerdictWord::Valid || results.untested,
                "{}: {}",
                results.reproduce,
                results.why
            );
        }
    }
}

/// Nodes that have just started may all be alike, and yet have less than they will serve soon.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn no_store_is_blamed_when_all_its_nodes_are_down_at_the_end() {
    for store in ["raft:reads=local", "raft:reads=lease", "paxos", "eventual"] {
        let settings = Settings {
            profile: profile(store, 2),
            nodes: 2,
            schedule: Some("at 1.9s kill everyone".parse().expect("a schedule")),
            time_limit: Duration::from_secs(2),
            ..settings(workload("set"), "none", None)
        };
        assert_eq!(explored(&settings, seeds(150), 2, true).violations, [0; 0], "{store}");
    }
}

#[test]
fn a_run_without_operations_has_tested_nothing() {
    for store in ["raft", "paxos", "eventual", "single"] {
        let settings = Settings { time_limit: Duration::from_micros(1), ..open(store, None) };
        for seed in 1..=40 {
            let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("it is judged");
            let results = run.judged.results;
            // Accounts of a bank are read in the end all the same.
            let is_read = !run.judged.history.is_empty() && results.verdict == VerdictWord::Valid;
            assert!(results.untested || is_read, "{}: {}", results.reproduce, results.why);
        }
    }
}

#[test]
fn shrinking_keeps_only_the_choices_that_a_bug_needs() {
    let bug = Some("sessionless-twice");
    let settings = Settings {
        time_limit: Duration::from_secs(1),
        ..settings(workload("append"), "none", bug)
    };
    let scenario = Scenario {
        store: "raft:reads=lease".into(),
        values: Values::Large,
        sessionless: 10,
        small_limits: true,
        ..Scenario::generate(1, &settings)
    };
    let shrunk =
        crate::shrink::shrink(&Stores, scenario, 100).expect("it runs").expect("it is wrong");
    let Scenario { store, values, sessionless, small_limits, .. } = shrunk.run.scenario;
    assert_eq!((&*store, values, sessionless, small_limits), ("raft", Values::Integers, 10, false));
}
