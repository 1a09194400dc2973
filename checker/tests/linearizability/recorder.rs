//! Tests the recorder, and the checks of its typed histories against user-defined models.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rashomon_checker::history::Value;
use rashomon_checker::internal::engines::witness::Witness;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::linearizability::check;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::budget::Resource;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::recorder::{Failure, Tested};
use rashomon_checker::verdict::Limit;
use rashomon_checker::{Options, Recorder, SequentialModel, TypedHistory};
use serde::{Deserialize, Serialize};

/// A register that several clients share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Register(i64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Op {
    Read,
    Write(i64),
}

impl SequentialModel for Register {
    type Op = Op;
    type Ret = i64;

    fn step(&self, op: &Op, ret: Option<&i64>) -> Vec<Register> {
        let next = match op {
            Op::Read => self.0,
            Op::Write(value) => *value,
        };
        if ret.is_none_or(|ret| *ret == next) { vec![Register(next)] } else { vec![] }
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Read
    }
}

/// Runs `f`, and returns its panic message if it panics.
fn panic_message<T>(f: impl FnOnce() -> T) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(f)).err()?;
    panic.downcast_ref::<String>().cloned()
}

/// Records a history in which a client reads a stale value.
fn record_stale_read(recorder: &Recorder<Op, i64>) {
    let (one, two) = (recorder.client(1), recorder.client(2));
    for value in 1..=5 {
        one.invoke(Op::Write(value)).ok(value);
        two.invoke(Op::Read).ok(value);
    }
    let write = one.invoke(Op::Write(6));
    two.invoke(Op::Read).ok(6);
    two.invoke(Op::Read).ok(5);
    write.ok(6);
}

#[test]
fn a_violation_has_a_sentence_a_timeline_and_a_minimal_counterexample() {
    let recorder = Recorder::new().with_seed(42);
    record_stale_read(&recorder);
    let text = panic_message(|| recorder.assert_linearizable(&Register(0))).expect("a violation");
    assert!(text.contains("process 2 did Read, which returned 5"), "{text}");
    assert!(
        text.contains("must have been Register(6), so a linearizable store would have returned 6"),
        "{text}"
    );
    assert!(text.contains("<- cannot be linearized") && text.ends_with("seed: 42"), "{text}");
    let Verdict::Invalid(explanation) = recorder.history().check(&Register(0), &Options::default())
    else {
        panic!("no violation");
    };
    assert_eq!(explanation.minimal, [8, 10, 11, 12].map(OpId));
}

#[test]
fn a_dropped_call_is_indeterminate_and_its_client_continues() {
    let recorder = Recorder::new();
    let client = recorder.client(3);
    drop(client.invoke(Op::Write(1)));
    client.invoke(Op::Write(2)).unknown();
    client.invoke(Op::Write(3)).ok(3);
    client.invoke(Op::Write(4)).fail();
    let (read, pending) = (client.invoke(Op::Read), client.invoke(Op::Read));
    read.ok(1);
    let tested = recorder.assert_linearizable(&Register(0));
    assert_eq!(tested, Tested { answered: 2, unknown: 3, concurrent: 2 });
    drop(pending);
    let events = recorder.history().events().expect("JSON");
    let processes: Vec<String> = events.iter().map(|event| event.process.to_string()).collect();
    let expected = [3, 3, 1003, 1003, 2003, 2003, 2003, 2003, 2003, 3003, 2003, 3003];
    assert_eq!(processes, expected.map(|process| process.to_string()));
}

#[test]
fn threads_record_into_one_history() {
    let recorder = Recorder::new();
    let register = std::sync::Mutex::new(0);
    std::thread::scope(|scope| {
        for id in 0..4 {
            let (client, register) = (recorder.client(id), &register);
            scope.spawn(move || {
                for value in 0..50 {
                    let write = client.invoke(Op::Write(value));
                    *register.lock().unwrap() = value;
                    write.ok(value);
                    let read = client.invoke(Op::Read);
                    let found = *register.lock().unwrap();
                    read.ok(found);
                }
            });
        }
    });
    assert_eq!(recorder.assert_linearizable(&Register(0)).answered, 400);
}

#[test]
fn a_history_that_tests_nothing_fails() {
    let recorder = Recorder::new();
    assert!(
        panic_message(|| recorder.assert_linearizable(&Register(0)))
            .expect("empty")
            .contains("0 are indeterminate")
    );
    let client = recorder.client(0);
    (0..3).for_each(|value| client.invoke(Op::Write(value)).ok(value));
    let text = panic_message(|| recorder.assert_linearizable(&Register(0))).expect("only writes");
    assert!(text.contains("nothing was tested: 3 operations succeeded"), "{text}");
    client.invoke(Op::Read).ok(2);
    recorder.assert_linearizable(&Register(0));
}

#[test]
fn a_search_stops_at_the_step_limit() {
    let recorder = Recorder::new();
    let writes: Vec<_> =
        (1..=12).map(|it| recorder.client(it).invoke(Op::Write(it as i64))).collect();
    let reader = recorder.client(0);
    for round in 0..40 {
        reader.invoke(Op::Read).ok(1 + round * 5 % 12);
    }
    drop(writes);
    let limit = Limit::Steps(50);
    let options = Options { limit, explanation_limit: limit, ..Options::default() };
    let Err(Failure::Undecided(bound)) =
        recorder.history().check_and_verify(&Register(0), &options)
    else {
        panic!("decided in 50 steps");
    };
    assert_eq!(bound.resource, Resource::Steps(50));
    assert!(bound.to_string().contains("allow the check more steps"), "{bound}");
}

#[test]
fn saved_histories_round_trip_and_work_with_built_in_models() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("new").join("history.jsonl");
    let recorder = Recorder::new().save_failure_to(&path);
    record_stale_read(&recorder);
    recorder.client(7).invoke(Op::Write(9)).unknown();
    let text = panic_message(|| recorder.assert_linearizable(&Register(0))).expect("a violation");
    assert!(text.ends_with(&format!("rashomon report {}", path.display())), "{text}");

    let history: TypedHistory<Op, i64> = TypedHistory::read(&path).expect("the same types");
    assert_eq!(history.events().expect("JSON"), recorder.history().events().expect("JSON"));
    assert!(matches!(
        history.check_and_verify(&Register(0), &Options::default()),
        Err(Failure::Violation(explanation)) if explanation.operation == OpId(12)
    ));
    let model: Model = "register(0)".parse().expect("a model");
    let named = rashomon_checker::History::from_events(&history.events().expect("JSON"));
    let verdict = check(&named.expect("a history"), &model, &Options::default());
    assert!(
        matches!(verdict, Ok(Verdict::Invalid(explanation)) if explanation.operation == OpId(12))
    );

    let error =
        TypedHistory::<bool, i64>::read(&path).expect_err("the operations are not Booleans");
    assert!(error.to_string().starts_with("line 1: "), "{error}");
}

#[test]
fn a_delete_keeps_the_type_of_its_recorded_result() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("history.csv");
    for (fields, row, expected) in
        [("status,output", "404,", Value::Nil), ("found,output", "true,5", Value::Int(5))]
    {
        let text = format!("process,f,call,return,{fields}\n0,delete,1,2,{row}\n");
        std::fs::write(&path, text).expect("a writable directory");
        let history = TypedHistory::<String, Option<i64>>::read(&path).expect(row);
        assert_eq!(history.events().expect("JSON")[1].value, expected);
    }
}

#[test]
fn the_verifier_rejects_invalid_orders() {
    let recorder = Recorder::new();
    let client = recorder.client(0);
    client.invoke(Op::Write(1)).ok(1);
    client.invoke(Op::Read).ok(1);
    let history = recorder.history();
    let certify = |order: &[u32]| {
        let order = order.iter().copied().map(OpId).collect();
        history.certify(&Register(0), &Witness { order })
    };
    assert_eq!(certify(&[0, 1]), Ok(()));
    assert_eq!(
        certify(&[0]).expect_err("one is missing").to_string(),
        "operation 1 succeeded, but is missing from the order"
    );
    assert!(
        certify(&[1, 0])
            .expect_err("the read precedes the write")
            .to_string()
            .contains("the state is Register(0)")
    );
}

/// A lock that its holder may lose at any time, so that an operation can lead to two states.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Lease(Option<u8>);

#[derive(Clone, Debug, PartialEq)]
enum LeaseOp {
    Acquire(u8),
    Holder,
}

impl SequentialModel for Lease {
    type Op = LeaseOp;
    type Ret = Option<u8>;

    fn step(&self, op: &LeaseOp, ret: Option<&Option<u8>>) -> Vec<Lease> {
        let next = match op {
            LeaseOp::Acquire(client) if self.0.is_none() => Some(*client),
            LeaseOp::Acquire(_) | LeaseOp::Holder => self.0,
        };
        let is_possible = ret.is_none_or(|ret| *ret == next);
        let after =
            if *op == LeaseOp::Holder { vec![Lease(next)] } else { vec![Lease(next), Lease(None)] };
        if is_possible { after } else { vec![] }
    }

    fn is_read(op: &LeaseOp) -> bool {
        *op == LeaseOp::Holder
    }
}

#[test]
fn a_model_may_have_several_states() {
    let recorder = Recorder::new();
    let (one, two) = (recorder.client(1), recorder.client(2));
    one.invoke(LeaseOp::Acquire(1)).ok(Some(1));
    two.invoke(LeaseOp::Holder).ok(None);
    two.invoke(LeaseOp::Acquire(2)).ok(Some(2));
    one.invoke(LeaseOp::Holder).ok(Some(2));
    recorder.assert_linearizable(&Lease(None));
    one.invoke(LeaseOp::Holder).ok(Some(1));
    let text = panic_message(|| recorder.assert_linearizable(&Lease(None)))
        .expect("client 1 has lost the lease");
    assert!(text.contains("store would have returned Some(2)"), "{text}");
}

/// The log model from the crate-level documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Log(Vec<u64>);

#[derive(Clone, Debug, PartialEq)]
enum Entry {
    Append(u64),
    Read,
}

#[derive(Clone, Debug, PartialEq)]
enum LogResult {
    Length(usize),
    Entries(Vec<u64>),
}

impl SequentialModel for Log {
    type Op = Entry;
    type Ret = LogResult;

    fn step(&self, op: &Entry, ret: Option<&LogResult>) -> Vec<Log> {
        let mut next = self.clone();
        let returned = match op {
            Entry::Append(entry) => {
                next.0.push(*entry);
                LogResult::Length(next.0.len())
            }
            Entry::Read => LogResult::Entries(next.0.clone()),
        };
        if ret.is_none_or(|ret| *ret == returned) { vec![next] } else { vec![] }
    }
}

#[test]
fn the_crate_documentation_quotes_the_real_panic_message() {
    let recorder = Recorder::new();
    let (one, two) = (recorder.client(1), recorder.client(2));
    one.invoke(Entry::Append(1)).ok(LogResult::Length(1));
    one.invoke(Entry::Append(2)).ok(LogResult::Length(2));
    two.invoke(Entry::Read).ok(LogResult::Entries(vec![1, 2]));
    two.invoke(Entry::Read).ok(LogResult::Entries(vec![1]));
    let text =
        panic_message(|| recorder.assert_linearizable(&Log::default())).expect("a violation");
    let page = include_str!("../../src/lib.rs").replace("//!", "");
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words(&page).contains(&words(&text)), "{text}");
}
