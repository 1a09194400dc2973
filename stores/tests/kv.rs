//! Property tests that compare the state machine with a plain map, for arbitrary commands with and
//! without sessions.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use rashomon_stores::internal::kv::session::Session;
use rashomon_stores::internal::kv::transaction::{STEPS_MAX, Step, Transaction};
use rashomon_stores::internal::kv::value::APPENDED_MAX;
use rashomon_stores::kv::{Command, Key, Op, Output, Rejection, Store, Value};

fn key() -> impl Strategy<Value = Key> {
    prop_oneof![Just(Key::from("a")), Just(Key::from("b"))]
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        (0i64..3).prop_map(Value::Int),
        "[xy]{0,2}".prop_map(|text| Value::text(&text)),
    ];
    prop_oneof![4 => leaf.clone(), 1 => vec(leaf, 0..3).prop_map(Value::list)]
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        (key(), value()).prop_map(|(key, value)| Op::Put { key, value }),
        (key(), value(), value()).prop_map(|(key, expected, new)| Op::Cas { key, expected, new }),
        (key(), value()).prop_map(|(key, value)| Op::Append { key, value }),
        key().prop_map(|key| Op::Delete { key }),
        (key(), value()).prop_map(|(key, element)| Op::Add { key, element }),
        (key(), -2i64..3).prop_map(|(key, by)| Op::Increment { key, by }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => key().prop_map(|key| Step::Read { key }),
        1 => (key(), value()).prop_map(|(key, value)| Step::Expect { key, value }),
        2 => (key(), value()).prop_map(|(key, value)| Step::Write { key, value }),
        2 => (key(), value()).prop_map(|(key, value)| Step::Append { key, value }),
        2 => (key(), -2i64..3).prop_map(|(key, by)| Step::Increment { key, by }),
    ]
}

/// Reference implementation of a transaction: applies the steps as separate commands, and rolls
/// back if one is rejected.
fn reference_transaction(store: &mut Store, steps: &[Step]) -> Output {
    let (mut after, mut reads) = (store.clone(), Vec::new());
    for step in steps {
        let current = after.get(step.key());
        let op = match step.clone() {
            Step::Read { .. } => {
                reads.push(current);
                continue;
            }
            Step::Expect { value, .. } if value == current => continue,
            Step::Expect { key, .. } => {
                return Output::Rejected(Rejection::Unexpected { key, current });
            }
            Step::Write { key, value } => Op::Put { key, value },
            Step::Append { key, value } => Op::Append { key, value },
            Step::Increment { key, by } => Op::Increment { key, by },
        };
        match after.apply(&Command { session: None, op }) {
            Output::Done => {}
            rejected => return rejected,
        }
    }
    *store = after;
    Output::Reads(reads)
}

/// Reference model of the store: a map of JSON values, with null for absent keys.
#[derive(Default)]
struct Model(BTreeMap<String, serde_json::Value>);

impl Model {
    fn apply(&mut self, op: &Op) -> Output {
        use serde_json::Value as Json;
        let json = |value: &Value| serde_json::to_value(value).expect("JSON");
        let slot = self.0.entry(op.key().to_string()).or_insert(Json::Null);
        match op {
            Op::Put { value, .. } => *slot = json(value),
            Op::Delete { .. } => *slot = Json::Null,
            Op::Cas { expected, new, .. } => {
                let current = serde_json::from_value(slot.clone()).expect("a value");
                let applied = *slot == json(expected);
                if applied {
                    *slot = json(new);
                }
                return Output::Cas { applied, current };
            }
            Op::Append { value, .. } => match (&mut *slot, json(value)) {
                (Json::Array(items), more) => items.push(more),
                (Json::String(text), Json::String(more)) => text.push_str(&more),
                (Json::Null, Json::String(text)) => *slot = Json::String(text),
                (Json::Null, other) => *slot = Json::Array(vec![other]),
                (current, other) => return mismatch(current, &other),
            },
            Op::Add { element, .. } => {
                let mut items = match &*slot {
                    Json::Null => Vec::new(),
                    Json::Array(items) => items.clone(),
                    current => return mismatch(current, &json(element)),
                };
                let item =
                    |json: &Json| serde_json::from_value::<Value>(json.clone()).expect("one");
                if !items.contains(&json(element)) {
                    let place = items.iter().position(|one| item(one) >= *element);
                    items.insert(place.unwrap_or(items.len()), json(element));
                }
                *slot = Json::Array(items);
            }
            Op::Increment { by, .. } => match &*slot {
                Json::Null => *slot = (*by).into(),
                Json::Number(sum) => *slot = (sum.as_i64().expect("it fits") + by).into(),
                current => return mismatch(current, &(*by).into()),
            },
        }
        Output::Done
    }
}

fn mismatch(current: &serde_json::Value, added: &serde_json::Value) -> Output {
    use serde_json::Value as Json;
    let kind = |json: &Json| match json {
        Json::Bool(_) => "a boolean",
        Json::Number(_) => "an integer",
        Json::String(_) => "text",
        Json::Array(_) => "a list",
        _ => "null",
    };
    let (appended, current) = (kind(added).to_owned(), kind(current).to_owned());
    Output::Rejected(Rejection::TypeMismatch { appended, current })
}

proptest! {
    #[test]
    fn store_matches_the_reference_model(ops in vec(op(), 0..30)) {
        let (mut store, mut model) = (Store::default(), Model::default());
        for op in ops {
            let expected = model.apply(&op);
            let output = store.apply(&Command { session: None, op: op.clone() });
            prop_assert_eq!(output, expected, "{:?}", op);
            for (key, value) in &model.0 {
                prop_assert_eq!(&serde_json::to_value(store.get(key)).expect("JSON"), value);
            }
        }
        let present = model.0.values().filter(|value| !value.is_null()).count();
        prop_assert_eq!(store.iter().count(), present);
    }

    #[test]
    fn transactions_are_atomic(
        transactions in vec((vec(step(), 1..6), 1usize..3), 0..12),
    ) {
        let (mut store, mut reference) = (Store::default(), Store::default());
        for ((steps, copies), sequence) in transactions.into_iter().zip(1..) {
            let expected = reference_transaction(&mut reference, &steps);
            let session = Some(Session { client: "c".into(), sequence });
            let transaction = Transaction { session, steps, view: None };
            for _ in 0..copies {
                prop_assert_eq!(store.transact(&transaction), expected.clone());
            }
            prop_assert!(store.iter().eq(reference.iter()));
        }
    }

    /// Each command is sent up to three times, followed by a stale one. The state and outputs must
    /// be the same as if each had been sent once.
    #[test]
    fn commands_of_a_session_take_effect_once(
        commands in vec((0u8..3, op(), 1usize..4), 0..30),
        gap in 1u64..3,
    ) {
        let (mut store, mut reference) = (Store::default(), Store::default());
        let mut sequences = [0; 3];
        for (client, op, copies) in commands {
            let sequence = &mut sequences[client as usize];
            *sequence += gap;
            let session = Session { client: client.to_string().into(), sequence: *sequence };
            let expected = reference.apply(&Command { session: None, op: op.clone() });
            for _ in 0..copies {
                let command = Command { session: Some(session.clone()), op: op.clone() };
                prop_assert_eq!(store.apply(&command), expected.clone());
            }
            let stale = Session { sequence: session.sequence - gap, ..session.clone() };
            let response_body = store.apply(&Command { session: Some(stale), op });
            let last = session.sequence;
            prop_assert_eq!(response_body, Output::Rejected(Rejection::StaleSequence { last }));
            prop_assert!(store.iter().eq(reference.iter()));
        }
    }

    /// A store restored from a snapshot, including its sessions, behaves like the original.
    #[test]
    fn store_round_trips_through_json(
        before in vec((option::of(0u8..2), op()), 0..15),
        after in vec((option::of(0u8..2), op()), 0..15),
    ) {
        let mut sequence = 0;
        let mut command = |(client, op): (Option<u8>, Op)| {
            sequence += 1;
            let session = |client: u8| Session { client: client.to_string().into(), sequence };
            Command { session: client.map(session), op }
        };
        let mut store = Store::default();
        for step in before {
            store.apply(&command(step));
        }
        let json = serde_json::to_vec(&store).expect("JSON");
        let mut copy: Store = serde_json::from_slice(&json).expect("a state");
        prop_assert_eq!(&copy, &store);
        for step in after {
            let command = command(step);
            prop_assert_eq!(copy.apply(&command), store.apply(&command));
            prop_assert_eq!(copy.apply(&command), store.apply(&command));
        }
        prop_assert_eq!(copy, store);
    }
}

#[test]
fn an_absent_key_is_null_and_null_is_absent() {
    let mut store = Store::default();
    let mut apply = |op| store.apply(&Command { session: None, op });
    let key = || Key::from("x");
    let cas = |expected, new| Op::Cas { key: key(), expected, new };
    let applied = |current| Output::Cas { applied: true, current };
    assert_eq!(apply(cas(Value::Null, 1.into())), applied(Value::Null));
    assert_eq!(apply(cas(1.into(), Value::Null)), applied(1.into()));
    assert_eq!(apply(cas(Value::Null, 2.into())), applied(Value::Null));
    assert_eq!(apply(Op::Put { key: key(), value: Value::Null }), Output::Done);
    assert_eq!(store.iter().count(), 0);
}

#[test]
fn appends_stop_at_the_size_limit() {
    let mut store = Store::default();
    let text = Value::text(&"x".repeat(60_000));
    let mut append = || {
        let op = Op::Append { key: "x".into(), value: text.clone() };
        store.apply(&Command { session: None, op })
    };
    let appended = (0..).take_while(|_| append() == Output::Done).take(100).count();
    assert_eq!(appended, APPENDED_MAX / 60_000);
    assert_eq!(append(), Output::Rejected(Rejection::TooLarge));
    assert!(store.get("x").size() <= APPENDED_MAX);
}

#[test]
fn a_transaction_reads_a_bounded_number_of_bytes() {
    let mut store = Store::default();
    let value = Value::text(&"x".repeat(APPENDED_MAX / 4));
    store.apply(&Command { session: None, op: Op::Put { key: "x".into(), value } });
    let mut read = |times| {
        let steps = vec![Step::Read { key: "x".into() }; times];
        store.transact(&Transaction { session: None, steps, view: None })
    };
    assert!(matches!(read(4), Output::Reads(values) if values.len() == 4));
    assert_eq!(read(5), Output::Rejected(Rejection::ReadsTooMuch));
    assert_eq!(read(STEPS_MAX), Output::Rejected(Rejection::ReadsTooMuch));
}
