//! Bounds the work of the general search and of the minimiser on histories that are hard for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::{Limit, Report};
use rashomon_checker::{Options, Recorder, SequentialModel, Spec};

/// A list for each key. The model gives no other hints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct List(Vec<u64>);

#[derive(Clone, Debug)]
struct ListOp {
    key: u64,
    /// The element to append, or `None` for a read.
    element: Option<u64>,
    /// Counts the steps of the model.
    steps: Arc<AtomicUsize>,
}

impl PartialEq for ListOp {
    fn eq(&self, other: &Self) -> bool {
        (self.key, self.element) == (other.key, other.element)
    }
}

impl SequentialModel for List {
    type Op = ListOp;
    type Ret = Vec<u64>;

    fn step(&self, op: &ListOp, ret: Option<&Vec<u64>>) -> Vec<List> {
        op.steps.fetch_add(1, Ordering::Relaxed);
        match op.element {
            Some(element) => vec![List([&self.0[..], &[element]].concat())],
            None => Vec::from_iter(ret.is_none_or(|ret| *ret == self.0).then(|| self.clone())),
        }
    }

    fn key(op: &ListOp) -> Option<String> {
        Some(op.key.to_string())
    }
}

/// Every key loses its appends, but the proof tries all their orders, which is feasible for only one.
#[test]
fn the_key_with_the_cheapest_proof_gets_most_of_the_effort() {
    const CHEAP_KEY: u64 = 5;
    let (recorder, hard_steps) = (Recorder::new(), Arc::new(AtomicUsize::new(0)));
    for key in 0..8 {
        let (appends, steps) =
            if key == CHEAP_KEY { (6, Arc::default()) } else { (12, Arc::clone(&hard_steps)) };
        let op = |element| ListOp { key, element, steps: Arc::clone(&steps) };
        let append = |client| recorder.client(client).invoke(op(Some(client)));
        for call in Vec::from_iter((0..appends).map(append)) {
            call.ok(Vec::new());
        }
        recorder.client(0).invoke(op(None)).ok(Vec::new());
    }
    let verdict = recorder.history().check(&List::default(), &Options::default());
    let Verdict::Invalid(explanation) = verdict else { panic!("{verdict:?}") };
    assert_eq!(explanation.key, Some(CHEAP_KEY.to_string()));
    let hard_steps = hard_steps.load(Ordering::Relaxed);
    assert!(hard_steps < 20_000, "{hard_steps} steps on the other keys");
}

/// Checks 400 transactions, of which about `overlap` are pending at a time. Each reads one of five
/// registers, and writes a unique value. The one numbered `stale` reads the state of long ago.
fn check_transactions(overlap: usize, stale: Option<usize>) -> Report {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let (mut states, mut events) = (vec![[0; 5]], Vec::new());
    for number in 1..=400 {
        let (from, to) = (rng.random_range(0..5), rng.random_range(0..5));
        let mut state = states[number - 1];
        let seen = if stale == Some(number) { states[number - 200][from] } else { state[from] };
        state[to] = number;
        states.push(state);
        let at = 100 * (overlap + number);
        let (before, after) =
            (rng.random_range(1..100 * overlap), rng.random_range(1..100 * overlap));
        for (time, kind) in [(at - before, "invoke"), (at + after, "ok")] {
            let value = format!("[[:read {from} {seen}] [:write {to} {number}]]");
            let line = format!("{{:process {number}, :type :{kind}, :f :txn, :value {value}}}\n");
            events.push((time, line));
        }
    }
    events.sort();
    let text: String = events.into_iter().map(|(_, line)| line).collect();
    let (limit, explanation_limit) = (Limit::Steps(10_000), Limit::Steps(10_000));
    let model = "multi-register(0=0, 1=0, 2=0, 3=0, 4=0)";
    Spec::new()
        .model(model.parse::<ModelChoice>().unwrap())
        .limits(Options { limit, explanation_limit, ..Options::default() })
        .certify(true)
        .check_reader(text.as_bytes(), "history")
        .unwrap()
}

#[test]
fn many_concurrent_transactions_are_decided_and_have_a_short_counterexample() {
    for overlap in [5, 50] {
        let valid = check_transactions(overlap, None);
        assert_eq!(valid.certified, Some(true), "{overlap}: {}", valid.why());
        let invalid = check_transactions(overlap, Some(350));
        let explanation = invalid.counterexample.expect("a violation").explanation;
        assert_eq!(explanation.cause, Cause::StaleRead, "{overlap}");
        assert_eq!((explanation.minimal.len(), explanation.is_minimal), (3, true), "{overlap}");
    }
}
