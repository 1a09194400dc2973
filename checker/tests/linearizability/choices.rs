//! Tests the histories in which the `elements` engine has choices to make: those with repeated items,
//! timeouts, or additions of different amounts.

use std::collections::VecDeque;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::engines::witness::certify;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::cause::Cause;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

use crate::judge::{hold, rule};
use crate::thorough::cases;

const CONTAINERS: [&str; 3] = ["queue", "stack", "priority-queue"];

/// The parameters of a history against a correct store.
#[derive(Clone, Copy, Debug)]
struct Shape {
    model: &'static str,
    operations: usize,
    clients: usize,
    /// The range of the items or amounts.
    values: (i64, i64),
    /// The share of updates that time out. Half of them take effect.
    timeouts: f64,
}

#[derive(Default)]
struct Store {
    items: VecDeque<i64>,
    sum: i64,
}

impl Store {
    fn apply(&mut self, f: &str, input: &Value) -> Value {
        let argument = input.as_int().unwrap_or_default();
        match f {
            "enqueue" => self.items.push_back(argument),
            "push" => self.items.push_front(argument),
            "insert" => {
                self.items.insert(self.items.partition_point(|&item| item < argument), argument);
            }
            "add" => self.sum += argument,
            "read" => return Value::Int(self.sum),
            _ => return self.items.pop_front().map_or(Value::Nil, Value::Int),
        }
        input.clone()
    }
}

fn event(process: u64, kind: EventType, f: &str, value: Value) -> Event {
    let (process, f) = (Process::Client(process), f.into());
    Event {
        index: 0,
        time: None,
        process,
        kind,
        f,
        key: None,
        value,
        node: None,
        error: None,
        line: 1,
    }
}

fn history(events: &[Event]) -> History {
    let numbered = |(event, index): (&Event, u32)| Event {
        index: index.into(),
        line: index + 1,
        ..event.clone()
    };
    History::from_events(&Vec::from_iter(events.iter().zip(0..).map(numbered))).expect("a history")
}

fn functions(model: &str) -> [&'static str; 2] {
    match model {
        "queue" => ["enqueue", "dequeue"],
        "stack" => ["push", "pop"],
        "priority-queue" => ["insert", "poll"],
        _ => ["add", "read"],
    }
}

/// Lets random clients take their next step: invoke an operation, apply it, or complete it.
fn simulate(shape: Shape, rng: &mut ChaCha8Rng) -> Vec<Event> {
    let [update, query] = functions(shape.model);
    let (mut store, mut events, mut invoked) = (Store::default(), Vec::new(), 0);
    let mut processes = Vec::from_iter(0..shape.clients as u64);
    let mut pending: Vec<Option<Event>> = vec![None; shape.clients];
    while events.len() < 2 * shape.operations {
        let client = rng.random_range(0..shape.clients);
        match pending[client].take() {
            None if invoked == shape.operations => {}
            None => {
                let value = Value::Int(rng.random_range(shape.values.0..=shape.values.1));
                let (f, value) = if rng.random() { (update, value) } else { (query, Value::Nil) };
                pending[client] = Some(event(processes[client], EventType::Invoke, f, value));
                events.extend(pending[client].clone());
                invoked += 1;
            }
            Some(invocation) if invocation.kind != EventType::Invoke => events.push(invocation),
            Some(invocation) if &*invocation.f != "read" && rng.random_bool(shape.timeouts) => {
                if rng.random() {
                    store.apply(&invocation.f, &invocation.value);
                }
                processes[client] += shape.clients as u64;
                events.push(Event { kind: EventType::Info, ..invocation });
            }
            Some(invocation) => {
                let value = store.apply(&invocation.f, &invocation.value);
                pending[client] = Some(Event { kind: EventType::Ok, value, ..invocation });
            }
        }
    }
    // Empty a long container, so that what follows does not depend on the items that are left.
    while shape.operations > 100 && !store.items.is_empty() {
        events.push(event(999_999, EventType::Invoke, query, Value::Nil));
        events.push(event(999_999, EventType::Ok, query, store.apply(query, &Value::Nil)));
    }
    events
}

/// Returns the completions of the removals or reads in `events`.
fn results(events: &mut [Event]) -> Vec<&mut Event> {
    let is_query = |event: &&mut Event| matches!(&*event.f, "dequeue" | "pop" | "poll" | "read");
    events.iter_mut().filter(|event| event.kind == EventType::Ok).filter(is_query).collect()
}

/// Returns a short history with few distinct values, in which one result may be wrong.
fn short_history(model: &'static str, operations: usize, seed: u64) -> History {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let (clients, timeouts) = (rng.random_range(2..6), [0.0, 0.1, 0.3][rng.random_range(0..3)]);
    let values = [(1, 2), (1, 3), (-2, 2)][rng.random_range(0..3)];
    let mut events = simulate(Shape { model, operations, clients, values, timeouts }, rng);
    let mut results = results(&mut events);
    if !results.is_empty() {
        let index = rng.random_range(0..results.len());
        results[index].value = match results[index].value.as_int() {
            Some(_) if rng.random_ratio(1, 4) => Value::Nil,
            result => Value::Int(result.unwrap_or(1) + rng.random_range(-1..=1)),
        };
    }
    history(&events)
}

/// Options under which only the `elements` engine runs, with a few steps per operation.
fn only_elements() -> Options {
    Options { engine: Some(Engine::Elements), limit: Limit::Steps(100_000), ..Options::default() }
}

fn explain(events: &[Event], model: &str) -> Explanation {
    match check(&history(events), &model.parse().expect(model), &only_elements()).expect(model) {
        Verdict::Invalid(explanation) => *explanation,
        Verdict::Valid(_) => panic!("{model}: no violation"),
        Verdict::Unknown(bound) => panic!("{model}: {bound}"),
    }
}

#[test]
#[ignore = "gate"]
fn choices_in_short_histories_match_the_oracles() {
    const CASES: u64 = cases(1_250);
    let unexplained = Options { explanation_limit: Limit::Steps(0), ..only_elements() };
    for name in CONTAINERS.into_iter().chain(["counter"]) {
        let model: Model = name.parse().expect(name);
        let mut verdicts = [0; 2];
        for seed in 0..CASES {
            let context = &format!("seed {seed} of {name}");
            let tiny = short_history(name, brute::LIMIT, seed);
            hold(&tiny, &model, &unexplained, &rule(&tiny, &model), context);
            let short = short_history(name, 13, seed);
            let general = Options { engine: Some(Engine::General), ..unexplained };
            let verdict = |options| check(&short, &model, options).expect(context);
            match (verdict(&unexplained), verdict(&general)) {
                (Verdict::Valid(witness), Verdict::Valid(_)) => {
                    certify(&short, &model, &witness).expect(context);
                    verdicts[0] += 1;
                }
                (Verdict::Invalid(found), Verdict::Invalid(expected)) => {
                    assert_eq!(found.operation, expected.operation, "{context}");
                    assert!(found.minimal.contains(&found.operation), "{context}");
                    verdicts[1] += 1;
                }
                (Verdict::Unknown(_), _) => {}
                other => panic!("{context}: {other:?}"),
            }
        }
        let is_balanced = verdicts.iter().all(|&count| count > CASES / 10);
        assert!(
            is_balanced && verdicts[0] + verdicts[1] >= CASES * 98 / 100,
            "{name}: {verdicts:?}"
        );
    }
}

/// Inserts an operation with an impossible result before `events[at]`, and asserts that it is
/// reported. The operations that it overlaps are then indeterminate, but have known results.
fn assert_blames_impossible_result(model: &str, mut events: Vec<Event>, at: usize, context: &str) {
    let [_, query] = functions(model);
    let invocation = event(1_000_000, EventType::Invoke, query, Value::Nil);
    let completion = event(1_000_000, EventType::Ok, query, Value::Int(9_999));
    events.splice(at..at, [invocation, completion]);
    let options = Options { explanation_limit: Limit::Steps(0), ..only_elements() };
    match check(&history(&events), &model.parse().expect(model), &options).expect(context) {
        Verdict::Invalid(found) => assert_eq!(found.place.line as usize, at + 2, "{context}"),
        other => panic!("{context}: {other:?}"),
    }
}

#[test]
fn a_linearizable_prefix_is_never_refuted() {
    for model in CONTAINERS.into_iter().chain(["counter"]) {
        for seed in 0..cases(500) {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let values = [(1, 3), (1, 20), (1, 1_000)][rng.random_range(0..3)];
            let shape = Shape { model, operations: 30, clients: 5, values, timeouts: 0.2 };
            let (events, at) = (simulate(shape, rng), rng.random_range(40..60));
            assert_blames_impossible_result(model, events, at, &format!("seed {seed} of {model}"));
        }
    }
}

/// Only the timed-out dequeue can remove item 3, so item 1 must wait for the slow dequeue.
#[test]
fn a_timed_out_removal_is_saved_for_the_item_that_needs_it() {
    use EventType::{Info, Invoke, Ok};
    let events = [
        (0, Invoke, "dequeue", None),
        (0, Info, "dequeue", None),
        (1, Invoke, "enqueue", Some(1)),
        (1, Ok, "enqueue", Some(1)),
        (2, Invoke, "dequeue", None),
        (3, Invoke, "enqueue", Some(2)),
        (3, Ok, "enqueue", Some(2)),
        (4, Invoke, "dequeue", None),
        (3, Invoke, "dequeue", None),
        (3, Ok, "dequeue", Some(2)),
        (2, Ok, "dequeue", None),
        (1, Invoke, "enqueue", Some(3)),
        (1, Ok, "enqueue", Some(3)),
        (1, Invoke, "dequeue", None),
        (1, Ok, "dequeue", None),
        (4, Ok, "dequeue", Some(1)),
    ];
    let events = events.map(|(process, kind, f, value)| {
        event(process, kind, f, value.map_or(Value::Nil, Value::Int))
    });
    assert_blames_impossible_result("queue", events.to_vec(), events.len() - 1, "queue");
}

#[test]
fn long_histories_take_few_steps_per_operation() {
    let containers = CONTAINERS.into_iter().flat_map(|model| {
        [(model, 3, (1, 5), 0.0), (model, 5, (1, 200), 0.02), (model, 30, (1, 200_000), 0.1)]
    });
    let counters = [(10, (1, 5), 0.1), (30, (1, 5), 0.02), (5, (-5, -1), 0.02), (4, (-5, 5), 0.02)];
    let counters =
        counters.map(|(clients, values, timeouts)| ("counter", clients, values, timeouts));
    for (name, clients, values, timeouts) in containers.chain(counters) {
        let shape = Shape { model: name, operations: 1_500, clients, values, timeouts };
        let history = history(&simulate(shape, &mut ChaCha8Rng::seed_from_u64(1)));
        let model: Model = name.parse().expect(name);
        match check(&history, &model, &only_elements()).expect(name) {
            Verdict::Valid(witness) => certify(&history, &model, &witness).expect(name),
            other => panic!("{shape:?}: {other:?}"),
        }
    }
}

#[test]
#[ignore = "gate"]
fn a_wrong_removal_in_a_long_history_has_a_short_counterexample() {
    for (model, timeouts) in CONTAINERS.into_iter().flat_map(|model| [(model, 0.0), (model, 0.05)])
    {
        let shape = Shape { model, operations: 1_500, clients: 5, values: (1, 50_000), timeouts };
        let mut events = simulate(shape, &mut ChaCha8Rng::seed_from_u64(2));
        let [put, take] = functions(model);
        // No container may return these items in this order.
        let planted = [(put, -3), (put, -2), (put, -1), (take, -2), (take, -3), (take, -1)];
        for (f, item) in planted {
            let argument = if f == put { Value::Int(item) } else { Value::Nil };
            events.push(event(1_000_000, EventType::Invoke, f, argument));
            events.push(event(1_000_000, EventType::Ok, f, Value::Int(item)));
        }
        let explanation = explain(&events, model);
        assert!(explanation.is_minimal && explanation.minimal.len() <= 4, "{shape:?}");
        assert!(explanation.minimal.contains(&explanation.operation), "{explanation:?}");
    }
}

#[test]
fn a_read_of_half_an_addition_is_explained_by_recent_operations() {
    let shape =
        Shape { model: "counter", operations: 1_500, clients: 5, values: (1, 5), timeouts: 0.1 };
    let mut events = simulate(shape, &mut ChaCha8Rng::seed_from_u64(3));
    // Timed-out additions could make up for the missing half, but the last read rules that out.
    let is_applied = |event: &&Event| event.kind == EventType::Ok && &*event.f == "add";
    let completed: i64 =
        events.iter().filter(is_applied).filter_map(|add| add.value.as_int()).sum();
    let is_lost = |event: &&Event| event.kind == EventType::Info;
    let lost: i64 = events.iter().filter(is_lost).filter_map(|add| add.value.as_int()).sum();
    let sum = completed + lost * 3 / 4;
    for (process, kind, f, value) in [
        (1_000_000, EventType::Invoke, "read", None),
        (1_000_000, EventType::Ok, "read", Some(sum)),
        (1_000_000, EventType::Invoke, "add", Some(5)),
        (1_000_001, EventType::Invoke, "read", None),
        (1_000_001, EventType::Ok, "read", Some(sum + 2)),
        (1_000_000, EventType::Ok, "add", Some(5)),
        (1_000_000, EventType::Invoke, "read", None),
        (1_000_000, EventType::Ok, "read", Some(sum + 5)),
    ] {
        events.push(event(process, kind, f, value.map_or(Value::Nil, Value::Int)));
    }
    let explanation = explain(&events, "counter");
    assert_eq!(explanation.place.line as usize, events.len());
    assert!(explanation.minimal.len() < 20, "{:?}", explanation.minimal);
}

#[test]
fn a_wrong_read_of_a_large_set_has_a_short_counterexample() {
    const ELEMENTS: i64 = 1_500;
    let all = |is_returned: fn(i64) -> bool| {
        Vec::from_iter((0..ELEMENTS).filter(|&element| is_returned(element)))
    };
    for (reads, cause, operations) in [
        (vec![all(|element| element != 37)], Cause::LostUpdate, 2),
        (vec![all(|element| element % 3 != 0)], Cause::LostUpdate, 2),
        (vec![all(|_| true), all(|element| element != 900), all(|_| true)], Cause::StaleRead, 2),
        (vec![[all(|_| true), vec![-1]].concat()], Cause::ValueFromNowhere, 1),
        (vec![[all(|_| true), vec![7]].concat()], Cause::NoOrder, 2),
    ] {
        let mut events = Vec::new();
        for element in (0..ELEMENTS).map(Value::Int) {
            let kinds = [EventType::Invoke, EventType::Ok];
            events.extend(kinds.map(|kind| event(0, kind, "add", element.clone())));
        }
        for read in reads {
            events.push(event(1, EventType::Invoke, "read", Value::Nil));
            events.push(event(
                1,
                EventType::Ok,
                "read",
                Value::list(read.into_iter().map(Value::Int)),
            ));
        }
        let explanation = explain(&events, "grow-only-set");
        assert_eq!((explanation.cause, explanation.operations.len()), (cause, operations));
        assert!(explanation.is_minimal, "{cause}");
    }
}
