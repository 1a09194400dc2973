//! Snapshot tests of the terminal summary, against the files in `expected/`.
//!
//! To regenerate the files, run `UPDATE_EXPECTED=1 cargo test -p rashomon-report terminal` and
//! review the diff.

use std::fs;
use std::path::Path;

use rashomon_checker::History;
use rashomon_checker::history::Format;
use rashomon_checker::internal::history::read::read_bytes;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind, Findings};
use rashomon_checker::internal::verdict::guarantees;
use rashomon_checker::verdict::Guarantees;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::notes::observation::Observation;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::FaultPlan;

use super::*;
use crate::document::look::Detail;
use crate::run::html::timeline::operations::Operations;
use crate::run::terminal::run_summary::format_problems;

fn render(results: &Results, look: &Look) -> String {
    format_run(results, look).into_ansi()
}

/// A realistic history in which a deposed leader serves a stale read.
const STALE_READ_HISTORY: &str = include_str!("expected/stale.jsonl");

fn check_history(history: &str, store: &str, guarantees: &str) -> Results {
    let steps = "at 1.5s cut leader | rest; at 4s heal";
    let plan = Plan {
        version: "0.1.0".into(),
        store: store.into(),
        bug: None,
        guarantees: guarantees.parse::<Guarantees>().expect("guarantees"),
        expected: false,
        nodes: 3,
        workload: Default::default(),
        concurrency: 3,
        rate: 50.0,
        time_limit_s: 6.0,
        operation_timeout_ms: 1000,
        roam: false,
        client_links: false,
        trace_nodes: false,
        memory_limit_mib: None,
        recovery_timeout_ms: None,
        awaits_failovers: false,
        requires_majority: false,
        unstated_clocks: false,
        fault_targets: Vec::new(),
        without_namespaces: false,
        seed: 7,
        operations: None,
        faults: FaultPlan::Given(steps.parse().expect("a schedule")),
    };
    let events =
        read_bytes(history.as_bytes(), "h.jsonl", Some(Format::Jsonl)).expect("a history").events;
    let recovery = Recovery { took_ms: Some(412), ..Recovery::default() };
    let judged =
        judge_events(&plan, &events, recovery, &Scope::simulated(true)).expect("a verdict");
    let mut results = judged.results;
    results.run = "runs/20261217T093738Z-raft-register-7".into();
    results
}

/// Asserts that `text` equals the snapshot `name`. Rewrites the snapshot first if `UPDATE_EXPECTED`
/// is set.
fn assert_snapshot(name: &str, text: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/run/terminal/expected").join(name);
    if std::env::var_os("UPDATE_EXPECTED").is_some() {
        fs::write(&file, text).expect("the file can be written");
    }
    let expected = fs::read_to_string(&file).unwrap_or_default();
    assert_eq!(text, expected, "{name}: run with UPDATE_EXPECTED=1 to accept the change");
}

fn colourless_look(width: Option<usize>, detail: Detail) -> Look {
    Look { colour: false, width, detail }
}

#[test]
fn a_violation_fits_on_one_screen() {
    let results = check_history(STALE_READ_HISTORY, "raft", "linearizable");
    let text = render(&results, &colourless_look(Some(100), Detail::Normal));
    assert!(text.lines().count() <= 12, "{text}");
    assert_snapshot("violation.txt", &text);
    assert_snapshot(
        "violation-60.txt",
        &render(&results, &colourless_look(Some(60), Detail::Normal)),
    );
    assert_snapshot("violation-file.txt", &render(&results, &Look::default()));
    assert_snapshot(
        "violation-verbose.txt",
        &render(&results, &colourless_look(Some(100), Detail::Verbose)),
    );
    assert_snapshot(
        "violation-quiet.txt",
        &render(&results, &colourless_look(Some(100), Detail::Quiet)),
    );
    let colour = Look { colour: true, ..colourless_look(Some(100), Detail::Normal) };
    assert_snapshot("violation-colour.txt", &render(&results, &colour).replace('\u{1b}', "^"));
}

/// Returns the stale-read history, with its operations repeated concurrently by other clients on
/// seven more keys.
fn stale_reads_on_many_keys() -> String {
    let on_key = |line: &str, key: u64| {
        let (before, after) = line.split_once("\"process\":")?;
        let (process, rest) = after.split_once(',')?;
        let process = process.parse::<u64>().ok()? + 10 * key;
        let rest = rest.replace("\"x3\"", &format!("\"x{key}\""));
        Some(format!("{before}\"process\":{process},{rest}\n"))
    };
    let lines = STALE_READ_HISTORY.lines().flat_map(|line| {
        let others = (11..18).filter_map(move |key| on_key(line, key));
        [format!("{line}\n")].into_iter().chain(others)
    });
    lines.collect()
}

#[test]
fn violations_on_many_keys_fit_on_one_screen() {
    let results = check_history(&stale_reads_on_many_keys(), "raft", "linearizable, sequential");
    let text = render(&results, &colourless_look(Some(100), Detail::Normal));
    assert!(text.lines().count() <= 12, "{text}");
    assert_snapshot("violation-keys.txt", &text);
}

#[test]
fn documented_behaviour_is_shown_with_the_violation() {
    let mut results = check_history(STALE_READ_HISTORY, "etcd:reads=serializable", "linearizable");
    results.warnings =
        vec!["reads may be stale; others are not (https://example.org/reads)".into()];
    let text = render(&results, &colourless_look(Some(100), Detail::Normal));
    assert!(text.lines().count() <= 12, "{text}");
    assert_snapshot("violation-documented.txt", &text);
}

#[test]
fn a_valid_run_has_a_short_summary() {
    let upto =
        |lines: usize| STALE_READ_HISTORY.lines().take(lines).map(|line| line.to_owned() + "\n");
    let results = check_history(&upto(9).collect::<String>(), "raft", "linearizable");
    assert_snapshot("valid.txt", &render(&results, &colourless_look(Some(100), Detail::Normal)));
}

#[test]
fn store_with_weaker_guarantees_is_checked_against_its_own_claims() {
    let results =
        check_history(STALE_READ_HISTORY, "raft:reads=local", "sequential, monotonic-reads");
    assert_snapshot("weaker.txt", &render(&results, &colourless_look(Some(100), Detail::Normal)));
}

#[test]
fn anomaly_of_an_unclaimed_guarantee_is_only_mentioned_in_a_note() {
    let results =
        check_history(STALE_READ_HISTORY, "raft:reads=local", "sequential, monotonic-reads");
    let quiet = render(&results, &colourless_look(None, Detail::Quiet));
    assert!(
        quiet.starts_with("VALID") && quiet.ends_with("monotonic-reads on each key alone\n"),
        "{quiet}"
    );

    let normal = print(&results);
    let note = "note       the history is not linearizable, which the store does not claim";
    assert!(normal.starts_with(&format!("{quiet}{note} (see --verbose)\n")), "{normal}");
    assert!(!normal.contains("158"), "{normal}");
    let coloured = render(&results, &Look { colour: true, ..Look::default() });
    assert!(coloured.contains("\u{1b}[2mthe history is not linearizable"), "{coloured}");

    let verbose = render(&results, &colourless_look(None, Detail::Verbose));
    for part in ["not met (not claimed)", "allowed anomaly: ", "\nallowed    key x3: ", note] {
        assert!(verbose.contains(part), "{part} is missing from {verbose}");
    }
    assert!(!verbose.contains("violated"), "{verbose}");
}

#[test]
fn violation_summary_does_not_mention_unclaimed_guarantees() {
    let text = print(&check_history(STALE_READ_HISTORY, "raft", "linearizable"));
    assert!(!text.contains("does not claim"), "{text}");
}

#[test]
fn the_stack_of_a_crash_point_before_the_violation_is_shown() {
    let mut results = check_history(STALE_READ_HISTORY, "raft", "linearizable");
    for (from_ns, stack) in [(0, "wal.<sync> wal.Save"), (u64::MAX, "too.late")] {
        results.coverage.faults.push(FaultSpan {
            id: 9,
            kind: "crash-point".into(),
            asked: String::new(),
            done: "crash-point n2".into(),
            sentence: "n2 calls fsync on wal/*".into(),
            from_ns,
            to_ns: Some(from_ns),
            took_effect: true,
            took_effect_ns: None,
            observed: String::new(),
            observation: Some(Observation::Stack(stack.split(' ').map(String::from).collect())),
            unscheduled: false,
        });
    }
    let text = print(&results);
    assert!(text.contains("n2 calls fsync on wal/*\nstack      wal.<sync> < wal.Save\n"), "{text}");
    assert!(!text.contains("too.late"), "{text}");
    results.coverage.faults.pop();
    let history = History::from_events(&[]).expect("a history");
    let page = crate::run::html::render(&results, &Operations::of(&history, None));
    assert!(page.contains("<pre>wal.&lt;sync&gt;\nwal.Save</pre>"));
}

#[test]
fn a_violation_does_not_hide_that_another_guarantee_is_undecided() {
    let mut results = check_history(STALE_READ_HISTORY, "raft", "linearizable,monotonic-writes");
    for (status, is_named) in
        [(guarantees::Status::Held, false), (guarantees::Status::Unknown, true)]
    {
        let row = results.guarantees.iter_mut().find(|row| row.guarantee == "monotonic-writes");
        row.unwrap().verdict = status;
        let text = render(&results, &colourless_look(None, Detail::Normal));
        assert_eq!(text.contains("some guarantees are undecided"), is_named, "{text}");
    }
}

#[test]
fn a_further_problem_says_whether_it_is_waived() {
    for (is_waived, label) in [(false, "also "), (true, "waived ")] {
        let mut second = Finding::new(FindingKind::Crash, "n2 crashed");
        second.waived = is_waived;
        let findings =
            [Finding::new(FindingKind::Crash, "n1 crashed"), second].into_iter().collect();
        let text =
            format_problems(&findings, &[], &colourless_look(None, Detail::Normal)).into_ansi();
        assert!(text.starts_with(label) && text.contains("n2 crashed"), "{text}");
    }
}

#[test]
fn an_undecided_guarantee_hides_no_other_reason_for_an_unknown_verdict() {
    for name in [None, Some("discarded-outcomes"), Some("power-loss")] {
        let mut results = check_history(STALE_READ_HISTORY, "raft", "regular,monotonic-writes");
        for row in results.guarantees.iter_mut().filter(|row| row.given) {
            row.verdict = guarantees::Status::Unknown;
        }
        results.findings = Findings::default();
        // Problems with one name can have different causes.
        let messages = ["results were discarded", "a body is unreadable"];
        for message in messages {
            let mut problem = Finding::new(FindingKind::Undecided, message);
            problem.name = name.map(str::to_owned);
            results.add_finding(problem);
        }
        let text = render(&results, &colourless_look(None, Detail::Normal));
        let others: Vec<&str> = text.lines().filter(|line| line.starts_with("also ")).collect();
        assert!(text.starts_with("UNKNOWN "), "{text}");
        assert_eq!(others, messages.map(|message| format!("also       {message}")), "{text}");
    }
}

#[test]
fn a_problem_of_many_nodes_leaves_room_for_the_other_problems() {
    use FindingKind::{Crash, RunFailed, Undecided};
    let cases = [
        (Undecided, Some("power-loss"), false, Undecided),
        (Crash, None, false, RunFailed),
        (Crash, None, true, RunFailed),
    ];
    for (kind, name, is_waived, other_kind) in cases {
        let of_node = |node| {
            let mut problem = Finding::new(kind, format!("n{node} has a problem"));
            (problem.name, problem.waived) = (name.map(str::to_owned), is_waived);
            problem
        };
        let others = ["first", "second"].map(|name| {
            let mut problem = Finding::new(other_kind, format!("the {name} other problem"));
            problem.name = Some(name.to_owned());
            problem
        });
        let findings = (1..=9).map(of_node).chain(others).collect();
        let text =
            format_problems(&findings, &[], &colourless_look(None, Detail::Normal)).into_ansi();
        for expected in ["the second other problem", "n2 has a problem", "5 more problems"] {
            assert!(text.contains(expected), "{kind:?} lacks {expected}: {text}");
        }
    }
}
