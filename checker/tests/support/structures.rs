//! Generates small random histories of data structures. Inserted values are mostly unique.

use std::collections::BTreeSet;

use rand::{
    Rng, RngExt, SeedableRng,
    seq::{IteratorRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

use crate::support::{Operation, events};

/// Data structures that histories are generated for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Structure {
    Mutex,
    Set,
    GrowOnlySet,
    Counter,
    Queue,
    UnorderedQueue,
    Stack,
    PriorityQueue,
    OwnerLock,
    ReentrantLock,
    FencingToken,
}

pub(crate) const STRUCTURES: [Structure; 11] = [
    Structure::Mutex,
    Structure::Set,
    Structure::GrowOnlySet,
    Structure::Counter,
    Structure::Queue,
    Structure::UnorderedQueue,
    Structure::Stack,
    Structure::PriorityQueue,
    Structure::OwnerLock,
    Structure::ReentrantLock,
    Structure::FencingToken,
];

/// Random parameters of one history.
struct HistoryParameters {
    structure: Structure,
    count: i64,
    /// Probability that a value is inserted again, or that a set does not report whether it
    /// changed.
    ambiguity: f64,
    /// Probability that an operation is indeterminate.
    crash: f64,
    /// Amounts that may be added to a counter.
    steps: Vec<i64>,
    /// Whether an addition to a counter returns the new sum (`true`), the old sum (`false`) or
    /// neither.
    returns_new_sum: Option<bool>,
    /// Whether a priority queue returns its largest element first.
    max: bool,
}

impl HistoryParameters {
    fn new(structure: Structure, count: usize, rng: &mut impl Rng) -> Self {
        let steps: [&[i64]; 4] = [&[1], &[-2], &[0, 1], &[1, 2, -1]];
        HistoryParameters {
            structure,
            count: count as i64,
            ambiguity: [0.0, 0.0, 0.0, 0.2][rng.random_range(0..4)],
            crash: [0.0, 0.15, 0.4][rng.random_range(0..3)],
            steps: steps[rng.random_range(0..4)].to_vec(),
            max: rng.random(),
            returns_new_sum: [None, None, Some(false), Some(true)][rng.random_range(0..4)],
        }
    }

    fn model(&self) -> &'static str {
        match self.structure {
            Structure::Mutex => "mutex",
            Structure::Set => "set",
            Structure::GrowOnlySet => "grow-only-set",
            Structure::Counter => "counter",
            Structure::Queue => "queue",
            Structure::UnorderedQueue => "unordered-queue",
            Structure::Stack => "stack",
            Structure::PriorityQueue if self.max => "priority-queue(max)",
            Structure::PriorityQueue => "priority-queue",
            Structure::OwnerLock => "owner-lock",
            Structure::ReentrantLock => "reentrant-lock",
            Structure::FencingToken => "fencing-token",
        }
    }

    /// Returns a random function and argument. `fresh` is an integer that is unique to this
    /// operation.
    fn invocation(&self, fresh: i64, rng: &mut impl Rng) -> (&'static str, Value) {
        let again = rng.random_bool(self.ambiguity);
        let item = Value::Int(if again { rng.random_range(0..self.count) } else { fresh });
        let roll = rng.random_range(0..10);
        match self.structure {
            Structure::Queue | Structure::UnorderedQueue if roll < 5 => ("enqueue", item),
            Structure::Queue | Structure::UnorderedQueue => ("dequeue", Value::Nil),
            Structure::Stack if roll < 5 => ("push", item),
            Structure::Stack => ("pop", Value::Nil),
            Structure::PriorityQueue if roll < 5 => ("insert", item),
            Structure::PriorityQueue => ("poll", Value::Nil),
            Structure::Set => {
                let f = if roll < 4 { "add" } else { ["remove", "contains"][roll as usize % 2] };
                (f, Value::Int(rng.random_range(0..2)))
            }
            Structure::GrowOnlySet if roll < 5 => ("add", Value::Int(rng.random_range(0..4))),
            Structure::Counter if roll < 6 => {
                ("add", Value::Int(self.steps[rng.random_range(0..self.steps.len())]))
            }
            Structure::GrowOnlySet | Structure::Counter => ("read", Value::Nil),
            Structure::OwnerLock | Structure::ReentrantLock if roll == 0 => ("renew", Value::Nil),
            Structure::Mutex | Structure::OwnerLock | Structure::ReentrantLock if roll < 6 => {
                ("acquire", Value::Nil)
            }
            Structure::FencingToken if roll < 9 => ("acquire", Value::Nil),
            Structure::Mutex
            | Structure::OwnerLock
            | Structure::ReentrantLock
            | Structure::FencingToken => ("release", Value::Nil),
        }
    }

    /// Returns a random result, independent of any state.
    fn result(&self, f: &str, input: &Value, rng: &mut impl Rng) -> Value {
        match (self.structure, f) {
            (_, "dequeue" | "pop" | "poll") if rng.random_ratio(1, 5) => Value::Nil,
            (_, "dequeue" | "pop" | "poll") => Value::Int(rng.random_range(0..self.count)),
            (Structure::Set, "contains") => Value::Bool(rng.random()),
            (Structure::Set, _) => self.change(rng.random(), input, rng),
            (Structure::GrowOnlySet, "read") => {
                let mut elements: Vec<Value> = (0..4).map(Value::Int).collect();
                elements.retain(|_| rng.random());
                elements.shuffle(rng);
                if rng.random_ratio(1, 10) {
                    elements.extend(elements.first().cloned());
                }
                Value::list(elements)
            }
            (Structure::Counter, f) if f == "read" || self.returns_new_sum.is_some() => {
                Value::Int(rng.random_range(-3..5))
            }
            (Structure::FencingToken, "acquire") => Value::Int(rng.random_range(0..6)),
            _ => input.clone(),
        }
    }

    /// Returns the result of an `add` or `remove` on a set, which may omit whether the set changed.
    fn change(&self, changed: bool, element: &Value, rng: &mut impl Rng) -> Value {
        match rng.random_bool(self.ambiguity) {
            true => [Value::Nil, element.clone()][rng.random_range(0..2)].clone(),
            false => Value::Bool(changed),
        }
    }
}

/// Simulated object, with the state for every structure.
#[derive(Default)]
struct SimulatedObject {
    items: Vec<i64>,
    elements: BTreeSet<i64>,
    sum: i64,
    holder: Option<u64>,
    /// The number of times that the holder has acquired a re-entrant lock again.
    depth: u32,
}

impl SimulatedObject {
    /// Executes an operation for a process. Returns `None` if it fails without effect.
    fn apply(
        &mut self,
        parameters: &HistoryParameters,
        (f, input, process): (&str, &Value, u64),
        rng: &mut impl Rng,
    ) -> Option<Value> {
        let argument = input.as_int().unwrap_or_default();
        let process = if parameters.structure == Structure::Mutex { 0 } else { process };
        Some(match f {
            "enqueue" | "push" | "insert" => {
                self.items.push(argument);
                input.clone()
            }
            "dequeue" | "pop" | "poll" => {
                let priority = |&index: &usize| match parameters.max {
                    true => -self.items[index],
                    false => self.items[index],
                };
                let next = match f {
                    "dequeue" if parameters.structure == Structure::UnorderedQueue => {
                        (0..self.items.len()).choose(rng)
                    }
                    "dequeue" => (0..self.items.len()).next(),
                    "pop" => (0..self.items.len()).next_back(),
                    _ => (0..self.items.len()).min_by_key(priority),
                };
                next.map_or(Value::Nil, |index| Value::Int(self.items.remove(index)))
            }
            "add" if parameters.structure == Structure::Counter => {
                let before = self.sum;
                self.sum += argument;
                match parameters.returns_new_sum {
                    None => input.clone(),
                    Some(after) => Value::Int(if after { self.sum } else { before }),
                }
            }
            "add" => {
                let changed = self.elements.insert(argument);
                parameters.change(changed, input, rng)
            }
            "remove" => {
                let changed = self.elements.remove(&argument);
                parameters.change(changed, input, rng)
            }
            "contains" => Value::Bool(self.elements.contains(&argument)),
            "read" if parameters.structure == Structure::Counter => Value::Int(self.sum),
            "read" => Value::list(self.elements.iter().copied().map(Value::Int)),
            "acquire" if parameters.structure == Structure::FencingToken => {
                self.sum += rng.random_range(1..3);
                Value::Int(self.sum)
            }
            "acquire" if self.holder.is_none() => {
                self.holder = Some(process);
                Value::Nil
            }
            "acquire"
                if self.holder == Some(process)
                    && parameters.structure == Structure::ReentrantLock =>
            {
                self.depth += 1;
                Value::Nil
            }
            "release" if self.holder == Some(process) && self.depth > 0 => {
                self.depth -= 1;
                Value::Nil
            }
            "release" if self.holder == Some(process) => {
                self.holder = None;
                Value::Nil
            }
            "renew" if self.holder == Some(process) => Value::Nil,
            _ => return None,
        })
    }
}

/// Generates a history of up to `max` operations from `seed`, and returns it with the name of its
/// model.
pub(crate) fn structure(structure: Structure, seed: u64, max: usize) -> (History, &'static str) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let count = rng.random_range(1..=max);
    let parameters = HistoryParameters::new(structure, count, &mut rng);
    let mut points: Vec<u32> = (0..2 * count as u32).collect();
    points.shuffle(&mut rng);
    let mut fresh: Vec<i64> = (0..count as i64).collect();
    fresh.shuffle(&mut rng);
    let mut operations: Vec<Operation> = points
        .chunks(2)
        .zip(fresh)
        .map(|(ends, fresh)| {
            let (f, input) = parameters.invocation(fresh, &mut rng);
            let output = parameters.result(f, &input, &mut rng);
            let kind = match rng.random_bool(parameters.crash) {
                true => EventType::Info,
                false if rng.random_ratio(1, 20) => EventType::Fail,
                false => EventType::Ok,
            };
            let (call, ret) = (ends[0].min(ends[1]), ends[0].max(ends[1]));
            Operation { f, key: None, input, output, kind, call, ret }
        })
        .collect();
    operations.sort_by_key(|operation| operation.call);
    if rng.random_ratio(1, 10) {
        operations.iter_mut().for_each(|operation| operation.key = Some(Value::from("x")));
    }
    let mut events = events(&operations, &mut rng);
    if rng.random_bool(0.7) {
        assign_results(&parameters, &mut events, &mut rng);
    }
    let history = History::from_events(&events)
        .unwrap_or_else(|error| panic!("seed {seed} of {structure:?}: {error}\n{events:#?}"));
    (history, parameters.model())
}

/// Assigns the results that a real object would have returned, then may corrupt one.
fn assign_results(parameters: &HistoryParameters, events: &mut [Event], rng: &mut ChaCha8Rng) {
    // Pair invocations with completions, and choose a random linearization point for each pair.
    let mut operations: Vec<(usize, usize, Option<usize>)> = Vec::new();
    for (line, event) in events.iter().enumerate() {
        if event.kind == EventType::Invoke {
            let is_same_process = |other: &Event| other.process == event.process;
            let completion =
                events[line + 1..].iter().position(is_same_process).map(|after| line + 1 + after);
            let certain = completion.filter(|&end| events[end].kind != EventType::Info);
            let end = certain.unwrap_or(2 * events.len());
            operations.push((rng.random_range(10 * line..10 * end), line, completion));
        }
    }
    operations.sort_unstable();
    let mut object = SimulatedObject::default();
    for (_, line, completion) in operations {
        let kind = completion.map_or(EventType::Info, |line| events[line].kind);
        let happens = match kind {
            EventType::Fail => false,
            EventType::Info => rng.random(),
            EventType::Ok | EventType::Invoke => true,
        };
        if !happens {
            continue;
        }
        let Process::Client(process) = events[line].process else { continue };
        let invoked = (&*events[line].f.clone(), &events[line].value.clone(), process);
        match (object.apply(parameters, invoked, rng), completion) {
            (Some(output), Some(line)) => events[line].value = output,
            (None, Some(line)) => events[line].kind = EventType::Fail,
            (_, None) => {}
        }
    }
    if rng.random() {
        let line = rng.random_range(0..events.len());
        if events[line].kind == EventType::Ok {
            let (f, input) = (events[line].f.clone(), events[line].value.clone());
            events[line].value = parameters.result(&f, &input, rng);
        }
    }
}
