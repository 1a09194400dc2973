//! Tests that what a terminal shows of a violation is its proof. The operations are read back from the
//! text and compared with the history, and the checker's brute-force oracles confirm them.

#![allow(dead_code, reason = "the checker's own tests use the rest of its generators and oracles")]

#[path = "../../../checker/tests/consistency/hierarchy/definitions.rs"]
mod definitions;
#[path = "../../../checker/tests/consistency/hierarchy/generator.rs"]
mod generator;
#[path = "../../../checker/tests/consistency/eventual/models.rs"]
mod models;
#[path = "../../../checker/tests/consistency/eventual/oracle.rs"]
mod oracle;
mod screen;
#[path = "../../../checker/tests/consistency/scribe.rs"]
mod scribe;
#[path = "../../../checker/tests/support/structures.rs"]
mod structures;
#[path = "../../../checker/tests/support/mod.rs"]
mod support;

use std::sync::LazyLock;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::event::EventType;
use rashomon_checker::internal::history::operation::{NEVER, OpId, Operation, Outcome};
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::{Call, Part, Specification, Visitor};
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_checker::internal::verdict::guarantees::first_violated;
use rashomon_checker::verdict::Report;
use rashomon_checker::{History, Spec, VerdictKind};
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_nemesis::FaultPlan;
use rashomon_report::internal::document::look::Look;
use rashomon_report::internal::run::terminal::proof::{evidence_within, short_counterexample};
use rashomon_report::internal::run::terminal::run_summary::format_run;

/// Number of violations of each model and guarantee. The slow tier has over 10,000 in all.
const VIOLATIONS: usize = if rashomon_prerequisite::IS_SLOW_TIER { 400 } else { 20 };

/// Calls `check` with successive seeds, until it has returned true for enough violations.
fn for_violations(name: &str, check: impl Fn(u64, &str) -> bool) {
    let found =
        (0..2_000 * VIOLATIONS as u64).filter(|seed| check(*seed, &format!("{name}, seed {seed}")));
    assert_eq!(found.take(VIOLATIONS).count(), VIOLATIONS, "{name}");
}

static EMPTY_RUN: LazyLock<Results> = LazyLock::new(|| {
    let plan = Plan {
        version: "0.1.0".into(),
        store: "raft".into(),
        bug: None,
        guarantees: "linearizable".parse().unwrap(),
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
        faults: FaultPlan::Given("at 1s heal".parse().unwrap()),
    };
    let recovery = Recovery { took_ms: Some(1), ..Recovery::default() };
    judge_events(&plan, &[], recovery, &Scope::simulated(true)).unwrap().results
});

/// Returns the proof of the violation in `report`, if it has one, after asserting that `check` and the
/// summary of a run both show it.
fn shown_proof<'a>(
    report: &'a Report,
    history: &History,
    case: &str,
) -> Option<Vec<&'a OperationLine>> {
    let row = first_violated(&report.guarantees)?;
    let counterexample = report.counterexample.as_ref();
    let proof = counterexample
        .map_or_else(|| row.operations.iter().collect(), |counterexample| counterexample.shown());
    let mut run = EMPTY_RUN.clone();
    run.verdict = VerdictKind::Violation;
    run.guarantees.clone_from(&report.guarantees);
    run.counterexample = counterexample.cloned();
    run.notes.push(Note::setup("long", "a long warning takes lines ".repeat(12)));
    // Only `--verbose` shows all of a longer proof.
    for width in [None, Some(80)].into_iter().filter(|_| proof.len() <= 20) {
        let of_check = counterexample.map_or_else(
            || evidence_within(row, width),
            |counterexample| short_counterexample(counterexample, width),
        );
        for text in [of_check, format_run(&run, &Look { width, ..Look::default() }).into_ansi()] {
            screen::assert_shows(&text, &proof, history, case);
            let start =
                counterexample.and_then(|counterexample| counterexample.explanation.start.as_ref());
            assert_eq!(text.contains("starting state: "), start.is_some(), "{case}\n{text}");
        }
    }
    screen::assert_names(report.why(), &proof, history, case);
    Some(proof)
}

/// Tries every order of the shown operations that follow the starting state.
struct HasOrder<'a> {
    before: &'a [OpId],
    shown: &'a [OpId],
}

fn has_order<S: Specification>(model: &S, state: &S::State, rest: &[&Call<S::Operation>]) -> bool {
    let can_be_next = |index: usize| {
        rest.iter().all(|other| rest[index].call < other.ret)
            && model.step(state, &rest[index].operation).is_some_and(|next| {
                has_order(model, &next, &[&rest[..index], &rest[index + 1..]].concat())
            })
    };
    rest.iter().all(|call| call.ret == NEVER) || (0..rest.len()).any(can_be_next)
}

impl Visitor for HasOrder<'_> {
    type Output = bool;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> bool {
        parts.iter().all(|Part { specification, calls, .. }| {
            let find = |id: &OpId| calls.iter().find(|call| call.id == *id);
            let step = |state, call: &Call<_>| specification.step(&state, &call.operation).unwrap();
            let start = self.before.iter().filter_map(find).fold(specification.init(), step);
            let shown: Vec<_> =
                self.shown.iter().filter(|id| !self.before.contains(id)).filter_map(find).collect();
            has_order(specification, &start, &shown)
        })
    }
}

/// Checks the proof that `history` is not linearizable, and returns its explanation, if it has one.
fn check_linearizability(history: &History, model: &str, case: &str) -> Option<Explanation> {
    let report = Spec::new().check_as(&model.parse().unwrap(), history).unwrap();
    let proof = shown_proof(&report, history, case)?;
    let explanation = &report.counterexample.as_ref().unwrap().explanation;
    let before = explanation.start.as_ref().map_or(&[][..], |start| &start.operations);
    let shown: Vec<OpId> = proof.iter().map(|line| line.id).collect();
    let model: Model = model.parse().unwrap();
    assert!(!model.decode(history, HasOrder { before, shown: &shown }).unwrap(), "{case}");
    // The steps order `minimal`. A write that failed or came too late has no place among them.
    let end = history.operation(explanation.operation).ret();
    for line in proof.iter().filter(|line| line.outcome != Outcome::Fail && line.call < end) {
        assert!(
            explanation.minimal.contains(&line.id) || before.contains(&line.id),
            "{case}: {explanation:#?}"
        );
    }
    Some(explanation.clone())
}

#[test]
fn the_terminal_proves_a_violation_of_each_model() {
    for workload in support::WORKLOADS {
        for_violations(&format!("{workload:?}"), |seed, case| {
            let (history, mut rng) = support::history(workload, seed, 12);
            check_linearizability(&history, workload.model(&mut rng), case).is_some()
        });
    }
    for structure in structures::STRUCTURES {
        for_violations(&format!("{structure:?}"), |seed, case| {
            let (history, model) = structures::structure(structure, seed, 12);
            check_linearizability(&history, model, case).is_some()
        });
    }
}

/// Returns a longer history of a register that now and then serves an old value. It writes only
/// `values` different ones, and its first `timeouts` operations are indeterminate writes.
fn stale_register(seed: u64, values: i64, timeouts: u32) -> History {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let mut states = vec![Value::Nil];
    let operation = |number: u32| {
        let current = states[states.len() - 1].clone();
        let new = Value::Int(rng.random_range(0..values));
        let old = states[rng.random_range(0..states.len())].clone();
        let (f, input, output) = match if number < timeouts { 0 } else { rng.random_range(0..10) } {
            0 | 1 => ("write", new.clone(), new.clone()),
            2..5 => ("cas", Value::list([current, new.clone()]), Value::Bool(true)),
            _ => (
                "read",
                Value::Nil,
                if number > 10 && rng.random_bool(0.3) { old } else { current },
            ),
        };
        states.extend((f != "read").then_some(new));
        let kind = if number < timeouts { EventType::Info } else { EventType::Ok };
        let ret = 10 * number + [5, 5, 5, 15, 25][rng.random_range(0..5)];
        support::Operation { f, key: None, input, output, kind, call: 10 * number, ret }
    };
    let operations: Vec<_> = (0..60).map(operation).collect();
    History::from_events(&support::events(&operations, rng)).unwrap()
}

#[test]
fn the_sentence_and_the_steps_of_a_stale_read_have_the_same_operations() {
    for values in [4, 1_000_000] {
        for_violations(&format!("{values} values"), |seed, case| {
            check_linearizability(&stale_register(seed, values, 0), "cas-register", case).is_some()
        });
    }
}

/// Repeats the count in `sentence` as a reader would.
fn recount(sentence: &str, history: &History) {
    let [value, pair_count, pairs, write_count, writes] = screen::parts_of_count(sentence);
    let value = Value::Int(value.parse().unwrap());
    let at = |line: &u32| {
        let is_at = |operation: &Operation| {
            [Some(operation.call_place()), operation.return_place()]
                .iter()
                .flatten()
                .any(|place| place.line == *line)
        };
        history.operations().find(is_at).unwrap()
    };
    // The value that an operation saw (0) or left (1).
    let part = |operation: Operation, index: usize| match operation.f() {
        "cas" => operation.input().as_list().unwrap()[index].clone(),
        "write" => operation.input(),
        _ => operation.output(),
    };
    let mut intervals = Vec::new();
    for pair in pairs.split(", ") {
        let lines = screen::lines_in(pair);
        let (observer, earlier) = (at(&lines[0]), lines.get(1).map(at));
        assert!(observer.f() != "write" && part(observer, 0) == value, "{sentence}");
        assert!(
            earlier
                .is_none_or(|earlier| earlier.ret() < observer.call() && part(earlier, 1) != value),
            "{sentence}"
        );
        intervals.push(earlier.map_or(0, Operation::call)..observer.ret());
    }
    let counts = |write: &Operation| {
        (write.f() == "write" || part(*write, 0) != value)
            && part(*write, 1) == value
            && intervals.iter().any(|pair| write.call() < pair.end && pair.start < write.ret())
    };
    let counted: Vec<OpId> = history.operations().filter(counts).map(Operation::id).collect();
    let named: Vec<OpId> = screen::lines_in(writes).iter().map(|line| at(line).id()).collect();
    assert_eq!(named, counted, "{sentence}");
    assert_eq!(
        [pair_count, write_count],
        [intervals.len(), counted.len()].map(|count| count.to_string())
    );
    assert!(counted.len() < intervals.len(), "{sentence}");
}

#[test]
fn a_reader_can_repeat_a_count() {
    for_violations("count", |seed, case| {
        let history = stale_register(seed, 3, 4);
        let report = Spec::new().check_as(&"cas-register".parse().unwrap(), &history).unwrap();
        report.why().contains("more often than") && {
            recount(report.why(), &history);
            check_linearizability(&history, "cas-register", case).is_some()
        }
    });
}

#[test]
fn the_terminal_proves_a_violation_of_each_consistency_model() {
    for guarantee in Guarantee::hierarchy() {
        let spec = Spec::new().guarantees(Some(guarantee.as_str().parse().unwrap()));
        for_violations(guarantee.as_str(), |seed, case| {
            let mut ops = generator::generate(&mut ChaCha8Rng::seed_from_u64(seed), 8);
            ops.sort_by_key(|op| op.call);
            let history = scribe::history(&ops, None);
            let report = spec.check_as(&"cas-register".parse().unwrap(), &history).unwrap();
            let Some(proof) = shown_proof(&report, &history, case) else { return false };
            let shown: Vec<_> = proof.iter().map(|line| ops[line.id.0 as usize].clone()).collect();
            assert!(!definitions::holds(&shown, *guarantee), "{case}: {}", report.why());
            true
        });
    }
}

#[test]
fn the_terminal_proves_a_violation_of_each_eventual_and_session_guarantee() {
    let stores: Vec<_> =
        models::Model::ALL.into_iter().filter(|store| store.is_register()).collect();
    for guarantee in models::EVENTUAL.into_iter().chain(models::SESSION) {
        let spec = Spec::new().guarantees(Some(guarantee.as_str().parse().unwrap()));
        for_violations(guarantee.as_str(), |seed, case| {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let store = stores[rng.random_range(0..stores.len())];
            let bug = models::Bug::ALL[rng.random_range(0..models::Bug::ALL.len())];
            let mut ops = models::generate(store, Some(bug), rng).history;
            let report =
                spec.check_reader(models::lines(store, &ops).as_bytes(), "h.jsonl").unwrap();
            let Some(proof) = shown_proof(&report, &report.history, case) else { return false };
            ops.retain(|op| {
                proof.iter().any(|line| (line.process, line.from_ns) == (op.process, Some(op.call)))
            });
            assert_eq!(ops.len(), proof.len(), "{case}");
            let holds = match guarantee {
                Guarantee::Convergence => Some(oracle::converged(&ops, false)),
                // Only the final value shows the order of writes.
                Guarantee::MonotonicWrites | Guarantee::WritesFollowReads => {
                    let axioms = [Guarantee::NoLostWrites, Guarantee::NoResurrection, guarantee];
                    oracle::register(&ops, &axioms, oracle::Clocks::Unknown)
                }
                _ => oracle::register(&ops, &[guarantee], oracle::Clocks::PERFECT),
            };
            assert_ne!(holds, Some(true), "{case}: {}\n{ops:#?}", report.why());
            holds.is_some()
        });
    }
}
