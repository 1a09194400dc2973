//! Compares windows and excerpts with the oracles, on histories in which each operation overlaps only
//! its neighbours.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::engines::options::Options;
use crate::engines::witness::certify;
use crate::engines::{brute, decide_without_pruning};
use crate::history::event::EventType;
use crate::history::operation::{History, NEVER};
use crate::history::value::Value;
use crate::linearizability::examine;
use crate::linearizability::verdict::Verdict;
use crate::model::budget::Limit;
use crate::model::built_in::Model;
use crate::model::{Part, Visitor};
use crate::support::{Operation, events};
use crate::thorough::cases;

/// The parameters of a generated history.
#[derive(Clone, Copy, Debug)]
struct Shape {
    model: &'static str,
    operations: u32,
    /// Number of values that are written in turn.
    values: u32,
    /// Number of neighbours that an operation may overlap on each side.
    overlap: u32,
    /// The share of updates that are indeterminate.
    timeouts: f64,
}

/// Returns the operations of a correct store, in the order in which they take effect.
fn simulate(shape: Shape, rng: &mut ChaCha8Rng) -> Vec<Operation> {
    let is_kv = shape.model == "kv";
    let mut state = Value::Nil;
    let operation = |number: u32| {
        let value = Value::text(format!("<{}>", number % shape.values));
        let appended = [&state, &value].map(|part| part.as_text().unwrap_or_default()).concat();
        let (f, input, next) = match rng.random_range(0..4) {
            0 => ("write", value.clone(), value),
            1 if is_kv => ("append", value, Value::text(appended)),
            1 => ("cas", Value::list([state.clone(), value.clone()]), value),
            _ => ("read", Value::Nil, state.clone()),
        };
        let is_indeterminate = f != "read" && rng.random_bool(shape.timeouts);
        if !is_indeterminate || rng.random() {
            state = next;
        }
        let point = 10 * (number + shape.overlap + 1);
        Operation {
            f,
            key: None,
            output: if f == "read" { state.clone() } else { input.clone() },
            input,
            kind: if is_indeterminate { EventType::Info } else { EventType::Ok },
            call: point - rng.random_range(1..=10 * shape.overlap),
            ret: point + rng.random_range(1..=10 * shape.overlap),
        }
    };
    (0..shape.operations).map(operation).collect()
}

fn history_of(operations: &[Operation], seed: u64) -> History {
    let events = events(operations, &mut ChaCha8Rng::seed_from_u64(seed));
    History::from_events(&events).expect("a history")
}

/// Returns a short history in which one read may have the result of another.
fn short_history(model: &'static str, operations: u32, seed: u64) -> History {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let (values, overlap) = (rng.random_range(2..=operations), rng.random_range(1..=3));
    let mut operations = simulate(Shape { model, operations, values, overlap, timeouts: 0.2 }, rng);
    let [wrong, other] = [(); 2].map(|()| rng.random_range(0..operations.len()));
    if operations[wrong].f == "read" && operations[other].f == "read" {
        operations[wrong].output = operations[other].output.clone();
    }
    history_of(&operations, seed)
}

/// Visitor that compares tiny windows with the exhaustive search. Returns whether the history is
/// linearizable, if the windows decide that.
struct CompareWindows;

impl Visitor for CompareWindows {
    type Output = Option<bool>;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> Option<bool> {
        let Part { specification, calls, .. } = &parts[0];
        let problem = &Problem { specification, start: &specification.init(), calls };
        let budget = &Budget::unlimited();
        match (decide_with_size(problem, 4, budget)?, decide_without_pruning(problem, budget)) {
            (Outcome::Linearizable(order), Outcome::Linearizable(_)) => {
                assert!(problem.is_solved_by(&order), "{calls:#?}");
                let step = |state, &index: &u32| {
                    specification.step(&state, &calls[index as usize].operation)
                };
                assert!(order.iter().try_fold(specification.init(), step).is_some(), "{calls:#?}");
                Some(true)
            }
            (Outcome::Violation { stuck, .. }, Outcome::Violation { stuck: first, .. }) => {
                assert_eq!(stuck, first, "{calls:#?}");
                Some(false)
            }
            (found, expected) => panic!("{found:?} instead of {expected:?}: {calls:#?}"),
        }
    }
}

#[test]
fn windows_agree_with_the_exhaustive_search() {
    const CASES: u64 = cases(10_000);
    let mut verdicts = [0, 0];
    for seed in 0..CASES {
        let history = short_history("kv", 40, seed);
        if let Some(is_valid) = Model::KV.decode(&history, CompareWindows).expect("decodes") {
            verdicts[usize::from(is_valid)] += 1;
        }
    }
    assert!(verdicts.iter().all(|&count| count > CASES / 20), "{verdicts:?}");
}

/// Visitor that asserts that the excerpts of a linearizable history are linearizable. Returns the
/// number of those that leave out an update.
struct CheckExcerpts;

impl Visitor for CheckExcerpts {
    type Output = u64;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> u64 {
        let Part { specification, calls, .. } = &parts[0];
        if brute::linearizable(specification, calls) != Some(true) {
            return 0;
        }
        let updates = |calls: &[Call<S::Operation>]| {
            calls.iter().filter(|call| !specification.is_read(&call.operation)).count()
        };
        let mut shortened = 0;
        for (index, suspect) in calls.iter().enumerate().filter(|(_, call)| call.ret != NEVER) {
            let prefix = Prefix::new(specification, calls, suspect);
            for other in 0..=index {
                let excerpt = prefix.excerpt([other, index].into()).expect("within the limits");
                let is_valid = brute::linearizable(specification, &excerpt);
                assert_eq!(is_valid, Some(true), "{excerpt:#?} of {calls:#?}");
                shortened += u64::from(updates(&excerpt) < updates(&calls[..=index]));
            }
        }
        shortened
    }
}

#[test]
fn excerpts_of_a_linearizable_history_are_linearizable() {
    const CASES: u64 = cases(10_000);
    for name in ["kv", "cas-register"] {
        let model: Model = name.parse().expect(name);
        let check = |seed| {
            let history = short_history(name, brute::LIMIT as u32, seed);
            model.decode(&history, CheckExcerpts).expect("decodes")
        };
        assert!((0..CASES).map(check).sum::<u64>() > CASES, "{name}");
    }
}

#[test]
fn a_repeated_value_needs_no_search_of_the_whole_history() {
    let options = Options { limit: Limit::Steps(300_000), ..Options::default() };
    for (operations, values, overlap) in [(3_000, 2_900, 50), (1_000, 5, 2)] {
        let shape = Shape { model: "kv", operations, values, overlap, timeouts: 0.1 };
        let history = history_of(&simulate(shape, &mut ChaCha8Rng::seed_from_u64(1)), 1);
        let examined = examine(&history, &Model::KV, &options).expect("decodes");
        let Verdict::Valid(witness) = &examined.verdict else { panic!("{shape:?}: {examined:?}") };
        assert_eq!(certify(&history, &Model::KV, witness), Ok(()), "{shape:?}");
        assert_eq!(examined.engines, [(Engine::Lazy, 1)].into(), "{shape:?}");
    }
}

#[test]
fn concurrent_appends_of_one_value_need_no_search() {
    let shape = Shape { model: "kv", operations: 400, values: 400, overlap: 50, timeouts: 0.1 };
    for seed in 0..cases(250) {
        let mut operations = simulate(shape, &mut ChaCha8Rng::seed_from_u64(seed));
        let appends = operations[200..].iter().filter(|operation| operation.f == "append");
        let twins = Vec::from_iter(appends.take(2).map(|append| append.input.name()));
        for operation in &mut operations {
            for value in [&mut operation.input, &mut operation.output] {
                if let Some(text) = value.as_text() {
                    *value = Value::text(text.replace(&twins[1], &twins[0]));
                }
            }
        }
        let history = history_of(&operations, seed);
        let options = Options { engine: Some(Engine::Zones), ..Options::default() };
        let examined = examine(&history, &Model::KV, &options).expect("decodes");
        let Verdict::Valid(witness) = &examined.verdict else { panic!("{seed}: {examined:?}") };
        assert_eq!(certify(&history, &Model::KV, witness), Ok(()), "{seed}");
    }
}

/// The step limit of the explanation is too low for one pass of the search over the history.
#[test]
fn a_late_violation_is_explained_from_the_last_operations() {
    let options = Options { explanation_limit: Limit::Steps(8_000), ..Options::default() };
    let shapes = [("kv", 10_000), ("kv", 500), ("cas-register", 10_000), ("cas-register", 500)];
    let mut unlisted = 0;
    for (seed, (name, values)) in (0..cases(100)).zip(shapes.into_iter().cycle()) {
        let shape = Shape { model: name, operations: 3_000, values, overlap: 2, timeouts: 0.0 };
        let mut operations = simulate(shape, &mut ChaCha8Rng::seed_from_u64(seed));
        let reads = Vec::from_iter((0..2_900).filter(|&index| operations[index].f == "read"));
        let (old, wrong) = (reads[100], reads[reads.len() - 1]);
        let stale = operations[old].output.clone();
        let right = std::mem::replace(&mut operations[wrong].output, stale);
        let model: Model = name.parse().expect(name);
        let examined = examine(&history_of(&operations, seed), &model, &options).expect("decodes");
        let Verdict::Invalid(explanation) = examined.verdict else { panic!("{shape:?}") };
        // The stale value may be the end of a chain of compare-and-sets, which all stay.
        let others = explanation.operations.iter().filter(|operation| operation.f != "cas");
        assert!(explanation.is_minimal && others.count() <= 5, "{explanation:?}");
        // Concurrent appends can have more orders than the step limit allows to list.
        if name == "kv" && explanation.legal.is_empty() {
            unlisted += 1;
            continue;
        }
        assert!(explanation.legal.contains(&right.to_string()), "{right}: {explanation:?}");
        for legal in &explanation.legal {
            operations[wrong].output = Value::text(legal.trim_matches('"'));
            let changed = examine(&history_of(&operations, seed), &model, &options);
            if let Verdict::Invalid(later) = changed.expect("decodes").verdict {
                assert!(later.place.line > explanation.place.line, "{legal}: {later:?}");
            }
        }
    }
    assert!(unlisted <= cases(100) / 50, "{unlisted} explanations list no valid result");
}
