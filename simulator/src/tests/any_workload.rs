//! Tests of `--workload any`, where the seed picks all parameters.

use std::collections::BTreeSet;

use rashomon_checker::VerdictKind;
use rashomon_harness::plan::WorkloadName;

use super::*;
use crate::output::recorded::RecordOptions;
use crate::scenario::Scenario;
use crate::scenario::choices::Choices;
use crate::scenario::environment::kinds::supported_kinds;
use crate::scenario::settings::Settings;
use crate::scenario::value_encoding::Values;
use crate::system::Stores;
use crate::verdict::check::run_seed;

pub(super) fn any_settings(store: &str, bug: Option<&str>) -> Settings {
    let profile = profile(store, if store == "single" { 1 } else { 5 });
    let defaults = settings(WorkloadName::default(), "all", bug);
    Settings {
        choices: Choices::new(store, None, None, None),
        nemesis: supported_kinds(defaults.nemesis.clone(), &profile)
            .expect("the store supports some faults"),
        time_limit: Duration::from_secs(3),
        profile,
        ..defaults
    }
}

#[test]
fn unspecified_parameters_vary_and_round_trip_through_toml() {
    let count_distinct = |choices: Option<Choices>| {
        let settings =
            Settings { choices, time_limit: Duration::from_secs(1), ..any_settings("raft", None) };
        let mut seen: [BTreeSet<String>; 4] = Default::default();
        for seed in 1..80 {
            let scenario = Scenario::generate(seed, &settings);
            assert_eq!(toml::from_str(&scenario.to_toml()).as_ref(), Ok(&scenario));
            let chosen = [
                scenario.store,
                scenario.nodes.to_string(),
                scenario.workload.to_string(),
                format!("{:?}", scenario.values),
            ];
            seen.iter_mut().zip(chosen).for_each(|(seen, chosen)| _ = seen.insert(chosen));
        }
        seen.map(|seen| seen.len())
    };
    assert_eq!(count_distinct(Choices::new("raft", None, None, None)), [6, 5, 10, 4]);
    assert_eq!(
        count_distinct(Choices::new("raft:reads=read-index", Some(3), None, None)),
        [1, 1, 10, 4]
    );
}

#[test]
#[ignore = "gate"]
fn correct_stores_have_no_violations() {
    for store in ["raft", "paxos", "eventual", "single"] {
        for seed in 1..=if rashomon_prerequisite::IS_SLOW_TIER { 500 } else { 15 } {
            let run = run_seed(&any_settings(store, None), seed, RecordOptions::NOTHING)
                .expect("the run completes");
            let results = run.judged.results;
            assert!(
                results.verdict == VerdictKind::Valid || results.untested,
                "{}: {}",
                results.reproduce,
                results.why
            );
        }
    }
}

/// Regression test. Freshly restarted nodes may agree with each other while they still lack data
/// that they will serve shortly afterwards.
#[test]
#[ignore = "slow tier"]
fn killing_all_nodes_at_the_end_causes_no_false_violation() {
    for store in ["raft:reads=local", "raft:reads=lease", "paxos", "eventual"] {
        let settings = Settings {
            profile: profile(store, 2),
            nodes: 2,
            schedule: Some("at 1.9s kill everyone".parse().expect("a schedule")),
            time_limit: Duration::from_secs(2),
            ..settings(workload("set"), "none", None)
        };
        assert_eq!(explore_seeds(&settings, seeds(150), 2, true).violations, [0; 0], "{store}");
    }
}

#[test]
fn run_without_operations_is_reported_as_untested() {
    for store in ["raft", "paxos", "eventual", "single"] {
        let settings =
            Settings { time_limit: Duration::from_micros(1), ..any_settings(store, None) };
        for seed in 1..=40 {
            let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("the seed runs");
            let results = run.judged.results;
            // The bank workload still reads its accounts at the end.
            let is_read = !run.judged.history.is_empty() && results.verdict == VerdictKind::Valid;
            assert!(results.untested || is_read, "{}: {}", results.reproduce, results.why);
        }
    }
}

#[test]
fn shrinking_resets_the_parameters_that_a_bug_does_not_need() {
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
    let shrunk = crate::search::shrink::shrink(&Stores, scenario, 100)
        .expect("the run completes")
        .expect("a violation");
    let Scenario { store, values, sessionless, small_limits, .. } = shrunk.run.scenario;
    assert_eq!((&*store, values, sessionless, small_limits), ("raft", Values::Integers, 10, false));
}
