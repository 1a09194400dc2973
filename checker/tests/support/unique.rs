//! Generates small random histories in which most values are written only once, as some engines
//! require.

use rand::{Rng, RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

use super::support::{Operation, events};

/// Objects that histories with unique values are generated for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unique {
    Register,
    CasRegister,
    KvWhole,
    KvText,
    KvList,
}

impl Unique {
    /// Returns a model name for this object, with random options.
    pub(crate) fn model(self, rng: &mut impl Rng) -> &'static str {
        let names = match self {
            Unique::Register => ["register", "register(0)", "register(nil=unknown)"],
            Unique::CasRegister => {
                ["cas-register", "cas-register(0)", "cas-register(0, nil=absent)"]
            }
            Unique::KvWhole | Unique::KvText | Unique::KvList => ["kv"; 3],
        };
        names[rng.random_range(0..names.len())]
    }

    /// Returns a random function and argument. Updates write the value `fresh`.
    fn invocation(self, fresh: i64, count: usize, rng: &mut impl Rng) -> (&'static str, Value) {
        let roll = rng.random_range(0..10);
        match self {
            Unique::Register if roll < 5 => ("read", Value::Nil),
            Unique::CasRegister if roll < 4 => ("read", Value::Nil),
            Unique::CasRegister if roll < 8 => {
                let expected = rng.random_range(0..=count as i64);
                ("cas", Value::list([Value::Int(expected), Value::Int(fresh)]))
            }
            Unique::Register | Unique::CasRegister => ("write", Value::Int(fresh)),
            _ if roll < 5 => ("get", Value::Nil),
            Unique::KvWhole => ("put", Value::Int(fresh)),
            Unique::KvText if roll < 9 => ("append", token(fresh)),
            Unique::KvText => ("put", token(fresh)),
            Unique::KvList if roll < 9 => ("append", Value::Int(fresh)),
            Unique::KvList => {
                let more = [Value::Int(fresh), Value::Int(fresh + 100)];
                ("put", Value::list(more.into_iter().take(rng.random_range(1..=2))))
            }
        }
    }

    /// Returns a random result, independent of any state.
    fn result(self, f: &str, input: &Value, count: usize, rng: &mut impl Rng) -> Value {
        let any = |rng: &mut dyn Rng| rng.random_range(1..=count as i64);
        match (self, f) {
            (_, "read" | "get") if rng.random_ratio(1, 8) => Value::Nil,
            (Unique::KvText, "get") => {
                let tokens: Vec<Value> =
                    (0..rng.random_range(0..3)).map(|_| token(any(rng))).collect();
                Value::text(tokens.iter().filter_map(Value::as_text).collect::<String>())
            }
            (Unique::KvList, "get") => {
                let offset = if rng.random_ratio(1, 5) { 100 } else { 0 };
                let items = (0..rng.random_range(0..3)).map(|_| Value::Int(any(rng) + offset));
                Value::list(items.collect::<Vec<_>>())
            }
            (_, "read" | "get") => Value::Int(rng.random_range(0..=count as i64)),
            (_, "cas") if rng.random_ratio(1, 20) => Value::Bool(false),
            _ => input.clone(),
        }
    }

    /// Applies an operation to `state`. Returns its result and the next state, or `None` if it
    /// fails.
    fn apply(self, f: &str, input: &Value, state: &Value) -> Option<[Value; 2]> {
        Some(match (f, input.as_list(), state) {
            ("read" | "get", ..) => [state.clone(), state.clone()],
            ("cas", Some([expected, new]), _) => {
                (expected == state).then(|| [input.clone(), new.clone()])?
            }
            ("append", _, Value::Text(text)) => {
                let text = [text, input.as_text().unwrap_or_default()].concat();
                [input.clone(), Value::text(text)]
            }
            ("append", _, Value::List(items)) => {
                [input.clone(), Value::list(items.iter().chain([input]).cloned())]
            }
            ("append", ..) if self == Unique::KvList => {
                [input.clone(), Value::list([input.clone()])]
            }
            _ => [input.clone(), input.clone()],
        })
    }
}

/// Returns a short string. Some tokens are prefixes of others.
fn token(number: i64) -> Value {
    Value::text(["a", "b", "c1", "c2", "d", "ef", "bc", "cc"][(number % 8) as usize])
}

/// Generates a history of up to `max` operations from `seed`. One history in ten may repeat values.
pub(crate) fn unique(object: Unique, seed: u64, max: usize) -> (History, ChaCha8Rng) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let count = rng.random_range(1..=max);
    let mut points: Vec<u32> = (0..2 * count as u32).collect();
    points.shuffle(&mut rng);
    let repeats = rng.random_ratio(1, 10);
    let ends = points.chunks(2).zip(1..);
    let mut operations: Vec<Operation> = ends
        .map(|(ends, number)| {
            let fresh = if repeats { rng.random_range(0..=number) } else { number };
            let (f, input) = object.invocation(fresh, count, &mut rng);
            let kind = match rng.random_range(0..20) {
                0..4 => EventType::Info,
                4 => EventType::Fail,
                _ => EventType::Ok,
            };
            let output = object.result(f, &input, count, &mut rng);
            let (call, ret) = (ends[0].min(ends[1]), ends[0].max(ends[1]));
            Operation { f, key: None, input, output, kind, call, ret }
        })
        .collect();
    if rng.random_bool(0.6) {
        assign_results(object, &mut operations, &mut rng);
    }
    operations.sort_by_key(|operation| operation.call);
    let events = events(&operations, &mut rng);
    (History::from_events(&events).unwrap_or_else(|error| panic!("seed {seed}: {error}")), rng)
}

/// Assigns the results that a real object would have returned. Then, with probability 1/2, corrupts
/// one result.
fn assign_results(object: Unique, operations: &mut [Operation], rng: &mut ChaCha8Rng) {
    let mut order: Vec<(u32, usize)> = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let late = if operation.kind == EventType::Info { 100 } else { operation.ret };
        order.push((rng.random_range(10 * operation.call..=10 * late), index));
    }
    order.sort_unstable();
    let starts_at_zero = matches!(object, Unique::Register | Unique::CasRegister) && rng.random();
    let mut state = if starts_at_zero { Value::Int(0) } else { Value::Nil };
    for (_, index) in order {
        let operation = &mut operations[index];
        if operation.kind == EventType::Fail
            || operation.kind == EventType::Info && rng.random_bool(0.5)
        {
            continue;
        }
        // Make most compare-and-sets succeed; otherwise the state would rarely change.
        if let Some([_, new]) = operation.input.as_list()
            && operation.f == "cas"
            && rng.random_bool(0.8)
        {
            operation.input = Value::list([state.clone(), new.clone()]);
        }
        match object.apply(operation.f, &operation.input, &state) {
            Some([output, next]) => (operation.output, state) = (output, next),
            None => operation.kind = EventType::Fail,
        }
    }
    if rng.random_bool(0.5) {
        let count = operations.len();
        let operation = &mut operations[rng.random_range(0..count)];
        operation.output = object.result(operation.f, &operation.input, count, rng);
    }
}
