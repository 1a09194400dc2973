//! Tests that explanations state only what the history shows, and that it records enough for them.

mod audit;
mod backends;
#[cfg(target_os = "linux")]
mod store_files;

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon::internal::zoo;
use rashomon_checker::internal::history::event::Event;
use rashomon_checker::{History, VerdictKind};
use rashomon_harness::internal::events::fault_log;
use rashomon_harness::internal::events::fault_log::{FaultSpan, Impact, Injected};
use rashomon_harness::internal::judge::cause::Case;
use rashomon_harness::internal::judge::coverage::coverage;
use rashomon_harness::internal::results::cause::{Cause, Statement};
use rashomon_nemesis::Node;
use rashomon_simulator::internal::faults::random_faults::RandomFault;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::verdict::check::run_seed;
use rashomon_simulator::verdict::CheckedRun;
use rashomon_stores::internal::catalogue::Store;

use crate::support::TestDir;
use audit::Audit;

/// Audits the explanation of `run`, and of the same run with less recorded about it. Returns the
/// forms of sentence that occurred, or the first claim without evidence.
fn audit_variants(run: &CheckedRun) -> Result<BTreeSet<&'static str>, String> {
    let results = &run.judged.results;
    let anonymous = |event: &Event| Event { node: None, ..event.clone() };
    let anonymous: Vec<Event> = run.recorded.events.iter().map(anonymous).collect();
    let anonymous = History::from_events(&anonymous).expect("a history");
    let mut forms = BTreeSet::new();
    for variant in ["complete", "no terms", "no leaders", "no nodes"] {
        let history = if variant == "no nodes" { &anonymous } else { &run.judged.history };
        let mut coverage = coverage(history);
        match variant {
            "no leaders" => coverage.leaders.clear(),
            "no terms" => {
                coverage.leaders.dedup_by(|next, last| next.node == last.node);
                coverage.leaders.iter_mut().for_each(|leader| leader.term = 0);
            }
            _ => {}
        }
        for system in [&*results.plan.store, "store.toml"] {
            let (counterexample, guarantees) =
                (results.counterexample.as_ref(), &*results.guarantees);
            let case = Case { history, coverage: &coverage, counterexample, guarantees, system };
            let Some(cause) = Cause::of(&case) else { continue };
            let describe =
                |error| format!("{variant}, {system}: {error}\n  {}", cause.explanation());
            forms.extend(Audit::new(&case).check(&cause).map_err(describe)?);
            assert_wrong_times_are_rejected(&case, &cause);
        }
    }
    Ok(forms)
}

/// Tests the audit itself, by adding 900 s or more to the last time in each sentence.
fn assert_wrong_times_are_rejected(case: &Case<'_>, cause: &Cause) {
    for statement in cause.because.iter().filter(|it| !it.text.starts_with("A fault")) {
        let Some((before, after)) = statement.text.rsplit_once(" s.") else { continue };
        let (before, time) = before.rsplit_once(' ').expect("a time");
        let text = format!("{before} 90{time} s.{after}");
        let forged =
            Cause { because: vec![Statement { text, nodes: Vec::new() }], ..Cause::default() };
        assert!(Audit::new(case).check(&forged).is_err(), "{forged:?}");
    }
}

/// Audits every violation in the first `seeds` seeds of the planted bugs that `is_chosen` selects.
fn audit_planted_bugs(seeds: u64, is_chosen: impl Fn(&str) -> bool) -> BTreeSet<&'static str> {
    let (mut forms, mut errors) = (BTreeSet::new(), Vec::new());
    let bugs = Store::ALL.iter().flat_map(|store| store.mutants().map(|bug| (*store, bug)));
    for (store, bug) in bugs.filter(|(_, it)| !it.is_control() && is_chosen(it.name)) {
        let settings = zoo::settings(store, bug, Duration::from_secs(5));
        for seed in 1..=seeds {
            let run = run_seed(&settings, seed, RecordOptions::NOTHING).expect("a simulated run");
            if run.judged.results.verdict == VerdictKind::Violation {
                match audit_variants(&run) {
                    Ok(found) => forms.extend(found),
                    Err(error) => errors.push(format!("{}, seed {seed}, {error}", bug.name)),
                }
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    forms
}

fn assert_covers(forms: &BTreeSet<&str>, words: &[&str]) {
    for word in words {
        assert!(forms.iter().any(|form| form.contains(word)), "`{word}` is not in {forms:#?}");
    }
}

#[test]
fn explanations_of_common_bugs_match_the_history() {
    let bugs = [
        "stale-read",
        "follower-read",
        "ack-before-commit",
        "amnesia",
        "no-tombstones",
        "wall-clock",
    ];
    let forms = audit_planted_bugs(3, |name| bugs.contains(&name));
    assert_covers(
        &forms,
        &[
            "former leader",
            "not seen to be the leader",
            "acknowledged `",
            "is lost",
            "still existed",
        ],
    );
}

#[test]
#[ignore = "slow tier"]
fn explanations_of_all_planted_bugs_match_the_history() {
    let forms = audit_planted_bugs(4, |_| true);
    assert_covers(
        &forms,
        &["last known", "restarted at", "down until", "no fault affected", "No fault", "A fault"],
    );
}

#[test]
fn a_consumer_that_goes_backwards_has_lost_nothing() {
    let operations = [
        ("send", "1", "[0,1]"),
        ("send", "2", "[1,2]"),
        ("fetch", "null", "[[0,1],[1,2]]"),
        ("fetch", "null", "[[0,1]]"),
        ("fetch", "null", "[]"),
    ];
    let events = (0..).zip(operations).flat_map(|(index, (f, input, output))| {
        [(0, "invoke", input), (1, "ok", output)].map(|(offset, kind, value)| {
            let time = 2 * index + offset;
            format!(
                r#"{{"process":0,"type":"{kind}","f":"{f}","key":"x","value":{value},"time":{time},"node":"n1"}}"#
            )
        })
    });
    let dir = TestDir::new();
    dir.write("h.jsonl", events.collect::<Vec<_>>().join("\n") + "\n");
    let run = dir.rashomon(&["check", "--model", "log", "h.jsonl"]);
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    assert!(run.stdout.contains("and then offset 0"), "{}", run.full_output());
    assert!(!run.stdout.contains("is lost") && !run.stdout.contains("look for"), "{}", run.stdout);
}

#[test]
fn random_faults_are_not_mistaken_for_scheduled_ones() {
    for fault in RandomFault::ALL.into_iter().filter(|fault| *fault != RandomFault::Pause) {
        let event = fault_log::random_fault(1, fault.name(), Node(2), "").event(0, 0);
        let spans: Vec<FaultSpan> = fault_log::faults(&[event]);
        let Injected::Unscheduled { impact, nodes } = spans[0].injected() else {
            panic!("{fault:?}")
        };
        assert!(impact != Impact::Down && nodes == ["n2"], "{fault:?}: {impact:?} {nodes:?}");
        assert_eq!(spans[0].requested_fault(), None, "{fault:?}");
    }
}
