//! Tests the properties of a check other than its verdict: errors name the line of invalid input,
//! limits are respected, the result does not depend on the number of threads, and the verifier
//! rejects invalid witnesses.

use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::engines::witness::{Witness, certify};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::internal::history::operation::{NEVER, OpId};
use rashomon_checker::internal::history::pairing::HistoryError;
use rashomon_checker::internal::linearizability::verdict::{Bound, Verdict};
use rashomon_checker::internal::linearizability::{check, examine};
use rashomon_checker::internal::model::budget::Resource;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::internal::model::{Call, ModelError, Part, Specification, Visitor};
use rashomon_checker::{History, Options};

use crate::support;
use crate::support::WORKLOADS;
use EventType::{Fail, Info, Invoke, Ok as Done};

fn event(line: u32, process: u64, kind: EventType, f: &str, value: Value) -> Event {
    Event {
        index: u64::from(line) - 1,
        time: None,
        process: Process::Client(process),
        kind,
        f: Arc::from(f),
        key: None,
        value,
        node: None,
        error: None,
        line,
    }
}

/// After a redirect, the responding node differs from the node that received the request.
#[test]
fn the_responding_node_may_differ_from_the_requested_one() {
    let at = |line, process, kind, node: Option<&str>| Event {
        node: node.map(Arc::from),
        ..event(line, process, kind, "read", Value::Nil)
    };
    let (n1, n2) = (Some("n1"), Some("n2"));
    let events = [
        at(1, 1, Invoke, n1),
        at(2, 1, Done, n2),
        at(3, 2, Invoke, n1),
        at(4, 2, Done, None),
        at(5, 3, Invoke, None),
        at(6, 3, Done, n2),
    ];
    let history = History::from_events(&events).expect("a history");
    let nodes: Vec<_> = history.operations().map(|it| (it.node(), it.answered_by())).collect();
    assert_eq!(nodes, [(n1, n2), (n1, n1), (n2, n2)]);
}

/// A history reports its memory use: a few dozen bytes per operation, plus the heap data of its
/// values.
#[test]
fn a_history_reports_its_memory_use() {
    let write = |of: &dyn Fn(u32) -> Value| {
        let operation = |number: u32| {
            [Invoke, Done].map(|kind| event(2 * number + 1, 0, kind, "write", of(number)))
        };
        let events: Vec<Event> = (0..10_000).flat_map(operation).collect();
        History::from_events(&events).expect("a history").bytes() / 10_000
    };
    let small = write(&|number| Value::Int(i64::from(number)));
    assert!((33..=64).contains(&small), "{small} bytes an operation");
    let long = write(&|number| Value::text(format!("{number:01000}")));
    assert!((1033..=1200).contains(&long), "{long} bytes an operation");
}

/// The expiry of a lease is modelled as a release that may take effect at any later time, or never.
#[test]
fn a_lease_can_be_granted_again_only_after_it_expires() {
    let model: Model = "lease".parse().expect("another name of the lock with an owner");
    let is_linearizable = |steps: &[(u64, EventType, &str)]| {
        let events: Vec<Event> = (1..)
            .zip(steps)
            .map(|(line, &(p, kind, f))| event(line, p, kind, f, Value::Nil))
            .collect();
        let history = History::from_events(&events).expect("a history");
        match check(&history, &model, &Options::default()).expect("a lock") {
            Verdict::Valid(witness) => certify(&history, &model, &witness).is_ok(),
            Verdict::Invalid(_) => false,
            Verdict::Unknown(bound) => panic!("{bound}"),
        }
    };
    let [held, renewed] = ["acquire", "renew"].map(|f| [(0, Invoke, f), (0, Done, f)]);
    let expired = [(0, Invoke, "release"), (0, Info, "release")];
    let next = [(1, Invoke, "acquire"), (1, Done, "acquire")];
    // Legal: the lease is granted to the next client after it expires, or is never granted again.
    assert!(is_linearizable(&[held, renewed, expired, next].concat()));
    assert!(is_linearizable(&[held, renewed, expired].concat()));
    // Illegal: the lease is granted again before it expires, with or without a renewal.
    assert!(!is_linearizable(&[held, next, expired].concat()));
    assert!(!is_linearizable(&[held, next, renewed].concat()));
    // Illegal: one expiry is followed by two grants.
    let third = [(2, Invoke, "acquire"), (2, Done, "acquire")];
    assert!(!is_linearizable(&[held, expired, next, third].concat()));
}

#[test]
fn an_impossible_event_sequence_is_an_error_with_its_line() {
    let build = |events: &[(u64, EventType, &str)]| {
        let lines = events.iter().zip(10..);
        let events: Vec<Event> =
            lines.map(|(&(p, kind, f), line)| event(line, p, kind, f, Value::Nil)).collect();
        History::from_events(&events).expect_err("an error")
    };
    let place = |error: &HistoryError| error.to_string().split(':').next().map(str::to_owned);

    let error = build(&[(1, Done, "read")]);
    assert!(matches!(error, HistoryError::NotInvoked { process: 1, kind: "ok", .. }), "{error}");
    assert_eq!(place(&error).as_deref(), Some("line 10"));

    let error = build(&[(1, Invoke, "read"), (1, Done, "read"), (1, Fail, "read")]);
    assert!(matches!(error, HistoryError::NotInvoked { kind: "fail", .. }), "{error}");
    assert_eq!(place(&error).as_deref(), Some("line 12"));

    let error = build(&[(1, Invoke, "read"), (2, Invoke, "read"), (1, Invoke, "write")]);
    assert!(matches!(error, HistoryError::StillPending { .. }), "{error}");
    assert_eq!(place(&error).as_deref(), Some("line 12"));

    let error = build(&[(1, Invoke, "read"), (1, Info, "read"), (1, Invoke, "read")]);
    assert!(matches!(error, HistoryError::UsedAfterInfo { .. }), "{error}");
    assert_eq!(place(&error).as_deref(), Some("line 12"));

    let error = build(&[(1, Invoke, "read"), (1, Done, "write")]);
    assert!(matches!(error, HistoryError::OtherFunction { .. }), "{error}");
    assert_eq!(place(&error).as_deref(), Some("line 11"));
}

#[test]
fn a_completion_cannot_change_the_key_or_precede_its_invocation() {
    let mut events =
        [event(3, 1, Invoke, "read", Value::Nil), event(4, 1, Done, "read", Value::Nil)];
    events[0].key = Some(Value::from("x"));
    events[1].key = Some(Value::from("y"));
    let error = History::from_events(&events).expect_err("another key");
    assert!(matches!(error, HistoryError::OtherKey { .. }), "{error}");
    assert!(error.to_string().starts_with("line 4:"), "{error}");

    events[1].key = None;
    (events[0].time, events[1].time) = (Some(20), Some(5));
    let error = History::from_events(&events).expect_err("back in time");
    assert!(matches!(error, HistoryError::TimeRunsBackwards { behind: 15, .. }), "{error}");
}

#[test]
fn failed_operations_and_named_events_stay_visible() {
    let mut faults = event(2, 0, Info, "partition", Value::Nil);
    faults.process = Process::nemesis();
    let events = [
        event(1, 0, Invoke, "write", Value::Int(1)),
        faults.clone(),
        event(3, 0, Fail, "write", Value::Int(1)),
        event(4, 1, Invoke, "read", Value::Nil),
    ];
    let history = History::from_events(&events).expect("a history");
    assert_eq!(history.named_events(), [faults]);
    let outcomes: Vec<_> =
        history.operations().map(|op| (op.outcome(), op.ret() == NEVER)).collect();
    use rashomon_checker::internal::history::operation::Outcome;
    assert_eq!(outcomes, [(Outcome::Fail, false), (Outcome::Info, true)]);
}

#[test]
fn an_operation_that_the_model_cannot_decode_is_an_error_with_its_line() {
    let check = |name: &str, f: &str, input: Value, output: Value| {
        let events = [event(7, 1, Invoke, f, input), event(8, 1, Done, f, output)];
        let history = History::from_events(&events).expect("a history");
        let model: Model = name.parse().expect(name);
        check(&history, &model, &Options::default()).expect_err(name)
    };
    for (name, f) in [
        ("register", "cas"),
        ("cas-register", "txn"),
        ("multi-register", "read"),
        ("kv", "txn"),
        ("mutex", "read"),
    ] {
        let error = check(name, f, Value::Nil, Value::Nil);
        assert!(matches!(error, ModelError::UnknownFunction { .. }), "{error}");
        let text = error.to_string();
        assert!(text.starts_with("line 7:") && text.contains(name) && text.contains(f), "{text}");
    }
    let error = check("cas-register", "cas", Value::Int(3), Value::Nil);
    assert!(error.to_string().starts_with("line 7:"), "{error}");
    let pair = Value::list([Value::Int(1), Value::Int(2)]);
    let error = check("cas-register", "cas", pair.clone(), Value::from("yes"));
    assert!(error.to_string().starts_with("line 8:"), "{error}");
    let error = check("multi-register", "txn", pair.clone(), pair);
    assert!(matches!(error, ModelError::MalformedValue { .. }), "{error}");
}

/// Appends `count` concurrent transactions that each write their number to two registers, and a read
/// of two different numbers. To reject this, the search has to try every subset of the writes.
fn push_expensive_to_check_key(key: &str, first_process: u64, count: u32, events: &mut Vec<Event>) {
    let txn = |f: &str, values: [Option<i64>; 2]| {
        let step = |(register, value): (&str, Option<i64>)| {
            Value::list([f.into(), register.into(), value.into()])
        };
        Value::list(["x", "y"].into_iter().zip(values).map(step))
    };
    let mut push = |process: u64, kind, value| {
        let mut event = event(events.len() as u32 + 1, process, kind, "txn", value);
        event.key = Some(Value::from(key));
        events.push(event);
    };
    for number in 0..count {
        push(first_process + u64::from(number), Invoke, txn("write", [Some(number.into()); 2]));
    }
    for number in 0..count {
        push(first_process + u64::from(number), Done, txn("write", [Some(number.into()); 2]));
    }
    push(first_process, Invoke, txn("read", [None; 2]));
    push(first_process, Done, txn("read", [Some(0), Some(1)]));
}

fn check_multi_register(events: &[Event], options: &Options) -> Verdict {
    let history = History::from_events(events).expect("a history");
    let model: Model = "multi-register".parse().expect("a model");
    check(&history, &model, options).expect("decodes")
}

#[test]
#[ignore = "gate"]
fn hitting_a_limit_reports_the_location_and_the_remedy() {
    let mut events = Vec::new();
    push_expensive_to_check_key("k", 0, 40, &mut events);
    let little_memory = Options { memory: 1 << 20, ..Options::default() };
    let Verdict::Unknown(bound) = check_multi_register(&events, &little_memory) else {
        panic!("no bound")
    };
    assert_eq!(bound.resource, Resource::Memory(1 << 20));
    assert_eq!((bound.key.as_deref(), bound.operations), (Some("k"), 41));
    assert!(bound.place.is_some() && bound.reached > 0, "{bound:?}");
    let text = bound.to_string();
    assert!(text.contains("1 MiB of memory") && text.contains("raise the memory limit"), "{text}");

    let little_time = Options::within(Duration::from_millis(50));
    let Verdict::Unknown(bound) = check_multi_register(&events, &little_time) else {
        panic!("no bound")
    };
    assert!(matches!(bound, Bound { resource: Resource::Time(_), undecided: 1, parts: 1, .. }));
    assert!(bound.to_string().contains("raise the time limit"), "{bound}");
}

#[test]
fn a_violation_is_reported_even_if_another_key_is_undecided() {
    let mut events = Vec::new();
    push_expensive_to_check_key("hard", 0, 40, &mut events);
    push_expensive_to_check_key("easy", 100, 2, &mut events);
    let options = Options { memory: 1 << 20, ..Options::default() };
    let Verdict::Invalid(explanation) = check_multi_register(&events, &options) else {
        panic!("no violation")
    };
    assert_eq!(explanation.key.as_deref(), Some("easy"));
}

/// Returns a history that is not linearizable and whose search space is too large to exhaust. It
/// has 1,000 concurrent writes of 1 and 200 compare-and-sets that never return. One client
/// alternately reads 1 and another value, and sees one more change than the compare-and-sets can
/// cause.
fn pathological_history() -> History {
    let mut events = Vec::new();
    let mut push = |process, kind, f: &str, value| {
        events.push(event(events.len() as u32 + 1, process, kind, f, value));
    };
    for process in 0..1000 {
        push(process, Invoke, "write", Value::Int(1));
    }
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for process in 1000..1200 {
        let [expected, new] = [rng.random_range(1..=10), rng.random_range(2..=10)];
        push(process, Invoke, "cas", Value::list([Value::Int(expected), Value::Int(new)]));
    }
    for number in 0..=200 {
        for value in [1, 2 + number % 9] {
            push(1200, Invoke, "read", Value::Nil);
            push(1200, Done, "read", Value::Int(value));
        }
    }
    for process in 0..1000 {
        push(process, Done, "write", Value::Int(1));
    }
    History::from_events(&events).expect("a history")
}

#[test]
#[ignore = "slow tier"]
fn a_pathological_history_stays_within_the_limits() {
    let history = pathological_history();
    let model: Model = "cas-register".parse().expect("a model");
    for engine in [None, Some(Engine::Lazy), Some(Engine::General)] {
        let memory = 16 << 20;
        let options = Options { memory, engine, ..Options::within(Duration::from_secs(2)) };
        let examined = examine(&history, &model, &options).expect("decodes");
        assert!(examined.memory <= memory, "{engine:?}: {} bytes", examined.memory);
        match examined.verdict {
            Verdict::Valid(_) => panic!("{engine:?}: more reads than compare-and-sets"),
            Verdict::Invalid(_) => {}
            Verdict::Unknown(bound) => {
                assert!(matches!(bound.resource, Resource::Time(_) | Resource::Memory(_)));
                assert_eq!((bound.operations, bound.undecided), (history.len(), 1), "{engine:?}");
                assert!(bound.to_string().contains("; raise the "), "{bound}");
            }
        }
    }
}

#[cfg(feature = "parallel")]
#[test]
fn the_result_is_independent_of_the_number_of_threads() {
    let outcome = |threads: usize, seed: u64| {
        let workload = WORKLOADS[seed as usize % WORKLOADS.len()];
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut all = Vec::new();
        for key in 0..6 {
            let mut operations = support::random_operations(workload, &mut rng, 6);
            operations.iter_mut().for_each(|operation| operation.key = Some(Value::Int(key)));
            all.append(&mut operations);
        }
        let events = support::events(&all, &mut rng);
        let history = History::from_events(&events).expect("a history");
        let model: Model = workload.model(&mut rng).parse().expect("a model");
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().expect("a pool");
        pool.install(|| match check(&history, &model, &Options::default()).expect("decodes") {
            Verdict::Valid(witness) => format!("{witness:?}"),
            Verdict::Invalid(explanation) => format!("{explanation:?}"),
            Verdict::Unknown(bound) => panic!("{bound}"),
        })
    };
    for seed in 0..100 {
        assert_eq!(outcome(1, seed), outcome(4, seed), "seed {seed}");
    }
}

/// Naive oracle for whether `order` is a valid witness for `history`.
struct WitnessOracle<'a> {
    history: &'a History,
    order: &'a [OpId],
}

impl Visitor for WitnessOracle<'_> {
    type Output = bool;

    fn visit<S: Specification>(self, parts: Vec<Part<S>>) -> bool {
        let position = |id: OpId| self.order.iter().position(|&other| other == id);
        let operations = || self.history.operations();
        let in_real_time = operations().all(|one| {
            operations().all(|other| match (position(one.id()), position(other.id())) {
                (Some(first), Some(second)) => one.ret() >= other.call() || first < second,
                _ => true,
            })
        });
        let mut all: Vec<OpId> = self.order.to_vec();
        all.sort_unstable();
        all.dedup();
        let is_legal = |part: &Part<S>| {
            let calls = || part.calls.iter();
            let own_calls = self.order.iter().filter_map(|id| calls().find(|call| call.id == *id));
            let step = |state: S::State, call: &_| {
                let call: &Call<S::Operation> = call;
                part.specification.step(&state, &call.operation)
            };
            let complete = calls().all(|call| call.ret == NEVER || self.order.contains(&call.id));
            complete && own_calls.clone().try_fold(part.specification.init(), step).is_some()
        };
        let known = parts.iter().map(|part| part.calls.len()).sum::<usize>();
        let belongs =
            |id: &OpId| parts.iter().any(|part| part.calls.iter().any(|call| call.id == *id));
        let is_well_formed =
            all.len() == self.order.len() && all.len() <= known && all.iter().all(belongs);
        is_well_formed && in_real_time && parts.iter().all(is_legal)
    }
}

#[test]
#[ignore = "gate"]
fn the_verifier_accepts_exactly_the_valid_witnesses() {
    let mut counts = [0, 0];
    for seed in 0..6_000 {
        let workload = WORKLOADS[seed as usize % WORKLOADS.len()];
        let (history, mut rng) = support::history(workload, seed, brute::LIMIT);
        let model: Model = workload.model(&mut rng).parse().expect("a model");
        let mut order: Vec<OpId> = match check(&history, &model, &Options::default()) {
            Ok(Verdict::Valid(witness)) => witness.order,
            _ => history.operations().map(|operation| operation.id()).collect(),
        };
        match seed % 5 {
            0 => order.shuffle(&mut rng),
            1 if order.len() > 1 => {
                let at = seed as usize % (order.len() - 1);
                order.swap(at, at + 1);
            }
            2 => drop(order.pop()),
            3 => order.extend(order.first().copied()),
            _ => {}
        }
        let expected = model.decode(&history, WitnessOracle { history: &history, order: &order });
        let accepted = certify(&history, &model, &Witness { order }).is_ok();
        assert_eq!(Ok(accepted), expected, "seed {seed} of {workload:?}");
        counts[usize::from(accepted)] += 1;
    }
    assert!(counts.iter().all(|&count| count > 1_000), "{counts:?}");
}
