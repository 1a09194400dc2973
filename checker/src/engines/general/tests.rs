//! Tests of the heuristics, and of proving a violation from only the most recent operations.

use std::sync::Arc;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::turns::Progress;
use super::*;
use crate::engines::brute;
use crate::engines::options::Options;
use crate::engines::witness::Witness;
use crate::history::operation::{NEVER, OpId};
use crate::history::read::{ReadOptions, load_reader};
use crate::linearizability::verdict::Verdict;
use crate::machines;
use crate::model::budget::Limit;
use crate::model::built_in::Model;
use crate::model::sequential::SequentialModel;
use crate::model::{Call, Part, Visitor};
use crate::recorder::Recorder;
use crate::recorder::typed::TypedHistory;
use crate::structures::{STRUCTURES, structure};
use crate::support::{WORKLOADS, history};
use crate::thorough::cases;

/// Test model: a list that supports put, append and get, and also dequeueing its first element.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct List(Vec<u32>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Op {
    Put(u32),
    Append(u32),
    Get,
    Take,
    /// An append that the model wrongly declares to be an overwrite.
    FakeOverwrite(u32),
}

impl List {
    fn apply(&self, op: Op) -> (List, Vec<u32>) {
        let (first, rest) = self.0.split_at(self.0.len().min(1));
        match op {
            Op::Put(value) => (List(vec![value]), vec![]),
            Op::Append(value) | Op::FakeOverwrite(value) => {
                (List([first, rest, &[value]].concat()), vec![])
            }
            Op::Get => (self.clone(), self.0.clone()),
            Op::Take => (List(rest.to_vec()), first.to_vec()),
        }
    }
}

impl SequentialModel for List {
    type Op = Op;
    type Ret = Vec<u32>;

    fn step(&self, op: &Op, ret: Option<&Vec<u32>>) -> Vec<List> {
        let (next, returned) = self.apply(*op);
        if ret.is_none_or(|ret| *ret == returned) { vec![next] } else { vec![] }
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Get
    }

    fn overwrites(op: &Op) -> bool {
        matches!(op, Op::Put(_) | Op::FakeOverwrite(_))
    }
}

type OperationMix = [fn(u32) -> Op];

const LIST_OPS: &OperationMix = &[Op::Put, Op::Append, Op::Append, Op::Append, |_| Op::Get];
const QUEUE_OPS: &OperationMix = &[Op::Append, |_| Op::Take];
const LIST_AND_QUEUE_OPS: &OperationMix =
    &[Op::Put, Op::Append, Op::Append, |_| Op::Get, |_| Op::Get, |_| Op::Take];

/// Operations with their results, if known, in the order in which they take effect.
type SequentialExecution = Vec<(Op, Option<Vec<u32>>)>;

fn random_execution(mix: &OperationMix, count: u32, rng: &mut ChaCha8Rng) -> SequentialExecution {
    let mut list = List::default();
    let apply = |value| {
        let op = mix.choose(rng).expect("an operation")(value);
        let returned;
        (list, returned) = list.apply(op);
        (op, Some(returned))
    };
    (0..count).map(apply).collect()
}

/// Records the sequential execution `run` as a concurrent history, with about `overlap` operations
/// pending at a time. Also returns the ID of each operation.
fn record_concurrently<O: Clone, R: Clone>(
    run: &[(O, Option<R>)],
    overlap: usize,
    rng: &mut ChaCha8Rng,
) -> (TypedHistory<O, R>, Vec<OpId>) {
    let mut events = Vec::new();
    for index in 0..run.len() {
        let at = 100 * (overlap + index);
        events.push((at - rng.random_range(1..100 * overlap), index));
        events.push((at + rng.random_range(1..100 * overlap), index));
    }
    events.sort_unstable();
    let (recorder, mut ids, mut invoked) = (Recorder::new(), vec![OpId(0); run.len()], 0);
    let mut calls: Vec<_> = run.iter().map(|_| None).collect();
    for (_, index) in events {
        match (calls[index].take(), &run[index]) {
            (None, (op, _)) => {
                calls[index] = Some(recorder.client(index as u64).invoke(op.clone()));
                (ids[index], invoked) = (OpId(invoked), invoked + 1);
            }
            (Some(call), (_, Some(ret))) => call.ok(ret.clone()),
            (Some(call), (_, None)) => call.unknown(),
        }
    }
    (recorder.history(), ids)
}

/// Returns a random history that is short enough for the brute-force check. Some operations are
/// indeterminate, and often one result is wrong.
fn short_history(seed: u64) -> TypedHistory<Op, Vec<u32>> {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let mut run = random_execution(LIST_AND_QUEUE_OPS, brute::LIMIT as u32, rng);
    for (op, ret) in &mut run {
        if rng.random_bool(0.1) {
            *ret = None;
        } else if matches!(op, Op::Get | Op::Take) && rng.random_bool(0.25) {
            *ret = Some((0..rng.random_range(0..3)).map(|_| rng.random_range(0..7)).collect());
        }
    }
    record_concurrently(&run, rng.random_range(1..4), rng).0
}

#[test]
fn search_with_the_order_heuristic_agrees_with_brute_force() {
    let (mut valid, mut invalid) = (0, 0);
    for seed in 0..cases(15_000) {
        let history = short_history(seed);
        for part in history.parts(&List::default(), true, &Arc::default()) {
            let (specification, calls) = (&part.specification, &part.calls[..]);
            let problem = Problem { specification, start: &specification.init(), calls };
            let (metadata, operations) = OperationMetadata::of(&problem, true);
            let states = &mut InternedStates::new(&problem, &operations);
            let Some(heuristic) = OrderHeuristic::new(&metadata, states) else { continue };
            let budget = &Budget::unlimited();
            match search::decide(&metadata, states, Some(&heuristic), budget) {
                Outcome::Linearizable(order) => {
                    let order = order.iter().map(|&op| calls[op as usize].id).collect();
                    let certified = history.certify(&List::default(), &Witness { order });
                    assert_eq!(certified, Ok(()), "seed {seed}");
                    valid += 1;
                }
                Outcome::Violation { stuck, .. } => {
                    assert_eq!(
                        brute::linearizable(specification, calls),
                        Some(false),
                        "seed {seed}"
                    );
                    let plain = search::decide(&metadata, states, None, budget);
                    let is_same =
                        matches!(plain, Outcome::Violation { stuck: it, .. } if it == stuck);
                    assert!(is_same, "seed {seed}: {stuck} is not {plain:?}");
                    invalid += 1;
                }
                exhausted => panic!("seed {seed}: {exhausted:?}"),
            }
        }
    }
    assert!(valid > 200 && invalid > 200, "{valid} valid and {invalid} invalid histories");
}

/// Visitor that tries every shortcut to a violation at each operation. It confirms each proof by
/// brute force, and counts the proofs. It also confirms the orders that the heuristic searches find.
struct CheckLocalViolations(u64);

impl Visitor for CheckLocalViolations {
    type Output = usize;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> usize {
        let mut count = 0;
        for Part { specification, calls, .. } in &parts {
            let problem = Problem { specification, start: &specification.init(), calls };
            let (metadata, operations) = OperationMetadata::of(&problem, true);
            let states = &mut InternedStates::new(&problem, &operations);
            let (seed, budget) = (self.0, &Budget::unlimited());
            let impossible = specification.first_impossible_call(problem.start, calls);
            for op in (0..metadata.len() as u32).filter(|&op| !metadata.is_indeterminate(op)) {
                if impossible == Some(op as usize)
                    || local_violation::proves_violation(&metadata, states, op, budget)
                    || local_violation::proves_violation_from_any_state(&problem, op, budget)
                {
                    let end = metadata.ret(op);
                    let cut = |it: &Call<S::Operation>| Call {
                        ret: if it.ret > end { NEVER } else { it.ret },
                        ..it.clone()
                    };
                    let prefix = Vec::from_iter(calls.iter().filter(|it| it.call < end).map(cut));
                    let verdict = brute::linearizable(specification, &prefix);
                    assert_eq!(verdict, Some(false), "seed {seed}: {specification:?} {prefix:#?}");
                    count += 1;
                }
            }
            let expected = brute::linearizable(specification, calls);
            let outcome = search::decide(&metadata, states, None, budget);
            assert_eq!(Some(matches!(outcome, Outcome::Linearizable(_))), expected, "seed {seed}");
            let search = DepthFirstSearch::with_shortcuts(&metadata, states, budget);
            if let Some(Ok(Progress::Decided(outcome))) = search.map(|mut it| it.run(u64::MAX)) {
                assert!(matches!(outcome, Outcome::Linearizable(_)), "seed {seed}: {outcome:?}");
                assert_eq!(expected, Some(true), "seed {seed}");
            }
        }
        count
    }
}

#[test]
fn local_violation_proofs_are_sound_for_custom_models() {
    let (mut lists, mut random) = (0, 0);
    for seed in 0..cases(6_000) {
        let parts = short_history(seed).parts(&List::default(), true, &Arc::default());
        lists += CheckLocalViolations(seed).visit(parts);
        let (start, history) = machines::draw(seed);
        random += CheckLocalViolations(seed).visit(history.parts(&start, false, &Arc::default()));
    }
    assert!(lists > 30 && random > 0, "{lists} lists and {random} random models were refuted");
}

#[test]
fn local_violation_proofs_are_sound_for_built_in_models() {
    let mut count = 0;
    for seed in 0..cases(3_000) {
        for workload in WORKLOADS {
            let (history, mut rng) = history(workload, seed, brute::LIMIT);
            let model: Model = workload.model(&mut rng).parse().expect("a model");
            count += model.decode(&history, CheckLocalViolations(seed)).expect("decodes");
        }
        for of in STRUCTURES {
            let (history, name) = structure(of, seed, brute::LIMIT);
            let model: Model = name.parse().expect("a model");
            count += model.decode(&history, CheckLocalViolations(seed)).expect("decodes");
        }
    }
    assert!(count > 50, "only {count} histories were refuted");
}

/// The usual random transactions rarely leave two registers independent, which backjumping needs.
#[test]
fn every_search_agrees_with_brute_force_on_independent_registers() {
    for seed in 0..cases(5_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut events = Vec::new();
        for process in 0..rng.random_range(3..=brute::LIMIT) {
            let (f, register) = (["read", "write"][rng.random_range(0..2)], rng.random_range(0..2));
            let (value, call) = (rng.random_range(0..2), rng.random_range(0..20));
            let end =
                (call + rng.random_range(1..10), if rng.random_bool(0.1) { "info" } else { "ok" });
            events.extend([(call, "invoke"), end].map(|(time, kind)| {
                let value = format!("[[:{f} {register} {value}]]");
                (time, format!("{{:process {process}, :type :{kind}, :f :txn, :value {value}}}\n"))
            }));
        }
        events.sort();
        let text: String = events.into_iter().map(|(_, line)| line).collect();
        let loaded = load_reader(text.as_bytes(), "history.edn", ReadOptions::default());
        let model: Model = "multi-register(0=0, 1=0)".parse().expect("a model");
        model
            .decode(&loaded.expect("a history").history, CheckLocalViolations(seed))
            .expect("decodes");
    }
}

#[test]
fn lists_and_queues_are_checked_in_a_few_search_steps_per_operation() {
    for (seed, mix, unknown) in [(1, LIST_OPS, 0.0), (2, QUEUE_OPS, 0.0), (3, LIST_OPS, 0.02)] {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut run = random_execution(mix, 2_000, rng);
        run.iter_mut().filter(|_| rng.random_bool(unknown)).for_each(|(_, ret)| *ret = None);
        let (history, _) = record_concurrently(&run, 12, rng);
        // With a limit of zero, the search gets only its fixed allowance of ten steps per
        // operation.
        let options = Options { limit: Limit::Steps(0), ..Options::default() };
        let verdict = history.check(&List::default(), &options);
        let Verdict::Valid(witness) = verdict else { panic!("seed {seed}: {verdict:?}") };
        assert_eq!(history.certify(&List::default(), &witness), Ok(()));
    }
}

/// A string with put, append and get, as in Porcupine's tests. It gives no hints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Text(String);

impl SequentialModel for Text {
    type Op = (char, String);
    type Ret = String;

    fn step(&self, (f, value): &(char, String), ret: Option<&String>) -> Vec<Text> {
        match f {
            'p' => vec![Text(value.clone())],
            'a' => vec![Text(self.0.clone() + value)],
            _ => Vec::from_iter(ret.is_none_or(|ret| *ret == self.0).then(|| self.clone())),
        }
    }
}

#[test]
fn appends_to_a_string_are_ordered_without_any_hint() {
    for (seed, overlap) in [(1, 4), (2, 12), (3, 24)] {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let piece = |value: &u32| format!("x {} {} y", value % 50, value / 50);
        let convert = |(op, ret): (Op, Option<Vec<u32>>)| {
            let op = match op {
                Op::Put(value) => ('p', piece(&value)),
                Op::Append(value) => ('a', piece(&value)),
                _ => ('g', String::new()),
            };
            (op, ret.map(|values| values.iter().map(piece).collect()))
        };
        let run = Vec::from_iter(random_execution(LIST_OPS, 500, rng).into_iter().map(convert));
        let (history, _) = record_concurrently(&run, overlap, rng);
        let options = Options { limit: Limit::Steps(10_000), ..Options::default() };
        let verdict = history.check(&Text::default(), &options);
        let Verdict::Valid(witness) = verdict else { panic!("seed {seed}: {verdict:?}") };
        assert_eq!(history.certify(&Text::default(), &witness), Ok(()));
    }
}

#[test]
fn a_late_violation_is_proved_and_minimised_from_a_recent_overwrite() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut run = random_execution(LIST_OPS, 2_000, rng);
    // Repeat the history's first read at the end, after enough puts to make its result stale in any
    // order.
    let stale = run.iter().find(|(op, _)| *op == Op::Get).expect("a read").clone();
    run.extend((2_000..2_008).map(|value| (Op::Put(value), Some(vec![]))).chain([stale]));
    let (history, ids) = record_concurrently(&run, 4, rng);
    let (limit, explanation_limit) = (Limit::Steps(0), Limit::Steps(40_000));
    let options = Options { limit, explanation_limit, ..Options::default() };
    let verdict = history.check(&List::default(), &options);
    let Verdict::Invalid(explanation) = verdict else { panic!("{verdict:?}") };
    assert_eq!(Some(&explanation.operation), ids.last());
    assert!(explanation.is_minimal && explanation.minimal.len() <= 10, "{:?}", explanation.minimal);
}

#[test]
fn an_undecided_check_reports_how_far_the_heuristic_search_got() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut run = random_execution(QUEUE_OPS, 400, rng);
    run.extend((400..420).map(|value| (Op::Append(value), Some(vec![]))));
    run.push((Op::Take, Some(vec![999])));
    let options = Options { limit: Limit::Steps(0), ..Options::default() };
    let verdict = record_concurrently(&run, 4, rng).0.check(&List::default(), &options);
    let Verdict::Unknown(bound) = verdict else { panic!("{verdict:?}") };
    assert_eq!(bound.reached, run.len());
}

#[test]
#[should_panic(expected = "the model says that FakeOverwrite(2) overwrites the state")]
fn a_model_that_wrongly_declares_an_overwrite_panics() {
    let recorder = Recorder::new();
    recorder.client(0).invoke(Op::Append(1)).ok(vec![]);
    recorder.client(0).invoke(Op::FakeOverwrite(2)).ok(vec![]);
    recorder.history().check(&List::default(), &Options::default());
}
