//! Generates small random histories. Results are either random, or come from a simulated object and
//! are then sometimes corrupted.

pub(crate) mod recording;

use rand::{Rng, RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::EventType;

pub(crate) use recording::{Operation, events};

/// Kind of object that a history is generated for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    Register,
    CasRegister,
    MultiRegister,
    KvWhole,
    KvText,
    KvList,
    Mutex,
}

pub(crate) const WORKLOADS: [Workload; 7] = [
    Workload::Register,
    Workload::CasRegister,
    Workload::MultiRegister,
    Workload::KvWhole,
    Workload::KvText,
    Workload::KvList,
    Workload::Mutex,
];

impl Workload {
    /// Returns a model name for this workload, with random options. A read of nil means either that
    /// the value is absent or that the result is unknown, and both options occur.
    pub(crate) fn model(self, rng: &mut impl Rng) -> &'static str {
        let pick =
            |rng: &mut dyn Rng, names: &[&'static str]| names[rng.random_range(0..names.len())];
        match self {
            Workload::Register => pick(rng, &["register", "register(0)", "register(nil=unknown)"]),
            Workload::CasRegister => pick(rng, &["cas-register", "cas-register(0)"]),
            Workload::MultiRegister => pick(rng, &["multi-register", "multi-register(0=0, 1=1)"]),
            Workload::KvWhole | Workload::KvText | Workload::KvList => "kv",
            Workload::Mutex => "mutex",
        }
    }

    fn small_int(rng: &mut impl Rng) -> Value {
        Value::Int(rng.random_range(0..3))
    }

    /// Returns a value to write or append. Tokens repeat, and their concatenations are ambiguous on
    /// purpose.
    fn token(self, rng: &mut impl Rng) -> Value {
        match self {
            Workload::KvText => Value::text(["a", "b", "ab", "c"][rng.random_range(0..4)]),
            _ => Self::small_int(rng),
        }
    }

    fn invocation(self, rng: &mut impl Rng) -> (&'static str, Value) {
        let roll = rng.random_range(0..10);
        match self {
            Workload::Register if roll < 5 => ("read", Value::Nil),
            Workload::Register => ("write", Self::small_int(rng)),
            Workload::CasRegister if roll < 4 => ("read", Value::Nil),
            Workload::CasRegister if roll < 7 => ("write", Self::small_int(rng)),
            Workload::CasRegister => {
                ("cas", Value::list([Self::small_int(rng), Self::small_int(rng)]))
            }
            Workload::MultiRegister => ("txn", self.transaction(rng)),
            Workload::KvWhole if roll < 5 => ("get", Value::Nil),
            Workload::KvWhole => ("put", self.token(rng)),
            Workload::KvText | Workload::KvList if roll < 5 => ("get", Value::Nil),
            Workload::KvText | Workload::KvList if roll < 9 => ("append", self.token(rng)),
            Workload::KvText => ("put", self.token(rng)),
            Workload::KvList => ("put", Value::list([self.token(rng)])),
            Workload::Mutex if roll < 5 => ("acquire", Value::Nil),
            Workload::Mutex => ("release", Value::Nil),
        }
    }

    fn transaction(self, rng: &mut impl Rng) -> Value {
        let steps = 1 + rng.random_range(0..3);
        let step = |rng: &mut dyn Rng| {
            let register = Value::Int(rng.random_range(0..3));
            match rng.random_bool(0.5) {
                true => Value::list([Value::from("read"), register, Value::Nil]),
                false => {
                    let value = Value::Int(rng.random_range(0..3));
                    Value::list([Value::from("write"), register, value])
                }
            }
        };
        Value::list((0..steps).map(|_| step(rng)).collect::<Vec<_>>())
    }

    /// Returns a random result, independent of any state.
    fn random_output(self, f: &str, input: &Value, rng: &mut impl Rng) -> Value {
        match (self, f) {
            (_, "cas") => match rng.random_range(0..4) {
                0 => Value::Bool(false),
                1 => Value::Nil,
                _ => input.clone(),
            },
            (Workload::MultiRegister, _) => {
                let fill = |step: &Value| match step.as_list() {
                    Some([f, register, Value::Nil]) => {
                        let value = match rng.random_range(0..6) {
                            0 => Value::Nil,
                            value => Value::Int(value % 3),
                        };
                        Value::list([f.clone(), register.clone(), value])
                    }
                    _ => step.clone(),
                };
                Value::list(
                    input.as_list().unwrap_or_default().iter().map(fill).collect::<Vec<_>>(),
                )
            }
            (Workload::KvText, "get") => {
                let tokens: Vec<Value> =
                    (0..rng.random_range(0..3)).map(|_| self.token(rng)).collect();
                Value::text(tokens.iter().filter_map(Value::as_text).collect::<String>())
            }
            (Workload::KvList, "get") => Value::list(
                (0..rng.random_range(0..3)).map(|_| self.token(rng)).collect::<Vec<_>>(),
            ),
            (_, "read" | "get") if rng.random_range(0..6) == 0 => Value::Nil,
            (_, "read" | "get") => Self::small_int(rng),
            _ => input.clone(),
        }
    }
}

/// Simulated object, with the state for every workload.
#[derive(Clone, Debug, Default)]
struct SimulatedObject {
    value: Value,
    registers: [Value; 3],
    text: String,
    list: Vec<Value>,
}

impl SimulatedObject {
    /// Executes an operation. Returns `None` if it fails without effect.
    fn apply(&mut self, workload: Workload, f: &str, input: &Value) -> Option<Value> {
        match (workload, f) {
            (Workload::MultiRegister, _) => Some(self.transact(input)),
            (Workload::KvText, "get") => Some(Value::text(&self.text)),
            (Workload::KvList, "get") => Some(Value::list(self.list.clone())),
            (Workload::KvText, _) => {
                let text = input.as_text().unwrap_or_default();
                self.text =
                    if f == "put" { text.to_owned() } else { format!("{}{text}", self.text) };
                Some(input.clone())
            }
            (Workload::KvList, "put") => {
                self.list = input.as_list().unwrap_or_default().to_vec();
                Some(input.clone())
            }
            (Workload::KvList, _) => {
                self.list.push(input.clone());
                Some(input.clone())
            }
            (_, "read" | "get") => Some(self.value.clone()),
            (_, "cas") => {
                let pair = input.as_list().unwrap_or_default();
                (self.value == pair[0]).then(|| {
                    self.value = pair[1].clone();
                    input.clone()
                })
            }
            (_, "acquire" | "release") => {
                let held = self.value == Value::Bool(true);
                (held == (f == "release")).then(|| {
                    self.value = Value::Bool(!held);
                    Value::Nil
                })
            }
            _ => {
                self.value = input.clone();
                Some(input.clone())
            }
        }
    }

    fn transact(&mut self, input: &Value) -> Value {
        let mut step = |step: &Value| match step.as_list() {
            Some([f, register, value]) => {
                let cell = &mut self.registers[register.as_int().unwrap_or(0) as usize];
                if f.as_text() == Some("write") {
                    *cell = value.clone();
                }
                Value::list([f.clone(), register.clone(), cell.clone()])
            }
            _ => step.clone(),
        };
        Value::list(input.as_list().unwrap_or_default().iter().map(&mut step).collect::<Vec<_>>())
    }
}

/// Generates between 1 and `max` operations on one object.
pub(crate) fn random_operations(
    workload: Workload,
    rng: &mut ChaCha8Rng,
    max: usize,
) -> Vec<Operation> {
    let count = rng.random_range(1..=max);
    let mut points: Vec<u32> = (0..2 * count as u32).collect();
    points.shuffle(rng);
    let mut operations: Vec<Operation> = points
        .chunks(2)
        .map(|ends| {
            let (f, input) = workload.invocation(rng);
            let output = workload.random_output(f, &input, rng);
            let kind = match rng.random_range(0..20) {
                0..4 => EventType::Info,
                4 => EventType::Fail,
                _ => EventType::Ok,
            };
            let (call, ret) = (ends[0].min(ends[1]), ends[0].max(ends[1]));
            Operation { f, key: None, input, output, kind, call, ret }
        })
        .collect();
    if rng.random_bool(0.6) {
        assign_results(workload, rng, &mut operations);
    }
    operations.sort_by_key(|operation| operation.call);
    operations
}

/// Assigns the results that a real object would have returned. Then, with probability 1/2, corrupts
/// one result.
fn assign_results(workload: Workload, rng: &mut ChaCha8Rng, operations: &mut [Operation]) {
    let point = |operation: &Operation, rng: &mut ChaCha8Rng| {
        let late = if operation.kind == EventType::Info { 1000 } else { operation.ret * 10 };
        rng.random_range(operation.call * 10..=late.max(operation.call * 10))
    };
    let mut order: Vec<(u32, usize)> = operations
        .iter()
        .enumerate()
        .map(|(index, operation)| (point(operation, rng), index))
        .collect();
    order.sort_unstable();
    let mut object = SimulatedObject::default();
    for (_, index) in order {
        let operation = &mut operations[index];
        let happens = match operation.kind {
            EventType::Fail => false,
            EventType::Info => rng.random_bool(0.5),
            EventType::Ok | EventType::Invoke => true,
        };
        if happens {
            match object.apply(workload, operation.f, &operation.input) {
                Some(output) => operation.output = output,
                None => operation.kind = EventType::Fail,
            }
        }
    }
    if rng.random_bool(0.5) {
        let operation = &mut operations[rng.random_range(0..operations.len())];
        operation.output = workload.random_output(operation.f, &operation.input, rng);
    }
}

/// Generates a history of one or two objects from `seed`.
pub(crate) fn history(workload: Workload, seed: u64, max: usize) -> (History, ChaCha8Rng) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut all = random_operations(workload, &mut rng, max);
    if rng.random_bool(0.2) {
        all.iter_mut().for_each(|operation| operation.key = Some(Value::from("x")));
        let mut more = random_operations(workload, &mut rng, max);
        more.iter_mut().for_each(|operation| operation.key = Some(Value::from("y")));
        all.append(&mut more);
    }
    let events = events(&all, &mut rng);
    let history = History::from_events(&events)
        .unwrap_or_else(|error| panic!("seed {seed} of {workload:?}: {error}\n{events:#?}"));
    (history, rng)
}
