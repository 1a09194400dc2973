//! Generates random user-defined models and histories, and compares the checker with the definition
//! of linearizability. Covers nondeterministic steps, indeterminate results, reads and keys.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rand::{Rng, RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::explain::Explanation;
use rashomon_checker::internal::history::operation::OpId;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::{Options, Recorder, SequentialModel, TypedHistory};

/// Maximum number of operations in a history.
const MAX_OPERATIONS: usize = 6;
const STATES: u8 = 4;
const FUNCTIONS: u8 = 4;
const RESULTS: u8 = 3;

/// Transition table: the bit set of next states, indexed by state, function and result.
type TransitionTable = [[[u8; RESULTS as usize]; FUNCTIONS as usize]; STATES as usize];

/// A state of a random state machine.
#[derive(Clone, Debug)]
pub(crate) struct State {
    steps: Arc<TransitionTable>,
    at: u8,
}

impl PartialEq for State {
    fn eq(&self, other: &State) -> bool {
        self.at == other.at
    }
}

impl Eq for State {}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.at.hash(hasher);
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Op {
    key: Option<u8>,
    function: u8,
    is_read: bool,
}

impl SequentialModel for State {
    type Op = Op;
    type Ret = u8;

    fn step(&self, op: &Op, ret: Option<&u8>) -> Vec<State> {
        let results = &self.steps[self.at as usize][op.function as usize];
        let after = match ret {
            Some(ret) => results[*ret as usize],
            None => results.iter().fold(0, |all, after| all | after),
        };
        let states = (0..STATES).filter(|at| after & 1 << at != 0);
        states.map(|at| State { steps: Arc::clone(&self.steps), at }).collect()
    }

    fn key(op: &Op) -> Option<String> {
        op.key.map(|key| key.to_string())
    }

    fn is_read(op: &Op) -> bool {
        op.is_read
    }

    /// Returns whether no reachable state lets `op` return `ret`, which allows the search to prune.
    /// Always `false` for odd-numbered functions, so that the search is also tested without this
    /// hint.
    fn is_past(&self, op: &Op, ret: &u8) -> bool {
        let can_return = |at: u8| self.steps[at as usize][op.function as usize][*ret as usize] != 0;
        op.function.is_multiple_of(2)
            && !(0..STATES).any(|at| self.reachable() & 1 << at != 0 && can_return(at))
    }
}

impl State {
    /// Returns the bit set of the states reachable from this one.
    fn reachable(&self) -> u8 {
        let after = |at: u8| self.steps[at as usize].iter().flatten().fold(0, |all, it| all | it);
        (0..STATES).fold(1 << self.at, |all: u8, _| {
            (0..STATES).filter(|at| all & 1 << at != 0).fold(all, |all, at| all | after(at))
        })
    }
}

/// Generates a transition table. Also returns the number of read-only functions, which come first.
fn random_machine(rng: &mut impl Rng) -> (TransitionTable, u8) {
    let mut steps = TransitionTable::default();
    let reads = rng.random_range(1..=3);
    // A minority of the machines is nondeterministic.
    let branch_chance = if rng.random_bool(0.4) { 0.3 } else { 0.0 };
    for (state, functions) in (0..).zip(&mut steps) {
        for (function, results) in (0..).zip(functions) {
            let mut result_count = 0;
            for after in results.iter_mut() {
                if rng.random_bool(0.5) {
                    continue;
                }
                result_count += 1;
                *after = match function < reads {
                    true => 1 << state,
                    false => 1 << rng.random_range(0..STATES),
                };
                if function >= reads && rng.random_bool(branch_chance) {
                    *after |= 1 << rng.random_range(0..STATES);
                }
            }
            if result_count == 0 {
                results[0] = 1 << state;
            }
        }
    }
    (steps, reads)
}

/// A recorded operation.
#[derive(Clone, Debug)]
struct Operation {
    op: Op,
    /// The result, or `None` if the operation failed or is indeterminate.
    ret: Option<u8>,
    has_failed: bool,
    call: u32,
    /// Time at which the operation completed or its client gave up.
    completed: u32,
}

impl Operation {
    /// Returns the latest time at which the operation can take effect.
    fn end(&self) -> u32 {
        if self.ret.is_some() { self.completed } else { u32::MAX }
    }
}

fn random_operations(start: &State, reads: u8, rng: &mut ChaCha8Rng) -> Vec<Operation> {
    let count = rng.random_range(1..=MAX_OPERATIONS);
    let mut points: Vec<u32> = (0..2 * count as u32).collect();
    points.shuffle(rng);
    let (has_keys, declares_reads) = (rng.random_bool(0.2), rng.random_bool(0.5));
    let operation = |ends: &[u32]| {
        let function = rng.random_range(0..FUNCTIONS);
        let key = has_keys.then(|| rng.random_range(0..2));
        let op = Op { key, function, is_read: declares_reads && function < reads };
        let ret = rng.random_bool(0.8).then(|| rng.random_range(0..RESULTS));
        let has_failed = ret.is_none() && rng.random_bool(0.2);
        Operation {
            op,
            ret,
            has_failed,
            call: ends[0].min(ends[1]),
            completed: ends[0].max(ends[1]),
        }
    };
    let mut operations: Vec<Operation> = points.chunks(2).map(operation).collect();
    operations.sort_by_key(|operation| operation.call);
    if rng.random_bool(0.7) {
        assign_results(start, &mut operations, rng);
    }
    operations
}

/// Assigns the results that a real object would have returned. Then, with probability 1/2, corrupts
/// one result.
fn assign_results(start: &State, operations: &mut [Operation], rng: &mut ChaCha8Rng) {
    let mut order: Vec<(u32, usize)> = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        order.push((rng.random_range(10 * operation.call..=10 * operation.completed), index));
    }
    order.sort_unstable();
    let mut states = [start.clone(), start.clone(), start.clone()];
    for (_, index) in order {
        let operation = &mut operations[index];
        let state = &mut states[operation.op.key.map_or(2, usize::from)];
        let results = (0..RESULTS).filter(|ret| !state.step(&operation.op, Some(ret)).is_empty());
        let results: Vec<u8> = results.collect();
        if operation.ret.is_none() && (operation.has_failed || rng.random_bool(0.5))
            || results.is_empty()
        {
            continue;
        }
        let ret = results[rng.random_range(0..results.len())];
        let after = state.step(&operation.op, Some(&ret));
        *state = after[rng.random_range(0..after.len())].clone();
        operation.ret = operation.ret.map(|_| ret);
    }
    if rng.random_bool(0.5) {
        let operation = &mut operations[rng.random_range(0..operations.len())];
        operation.ret = operation.ret.map(|_| rng.random_range(0..RESULTS));
    }
}

/// Returns whether the operations in the bit set `remain` can be linearized from `state`, by brute
/// force.
fn can_linearize(state: &State, operations: &[Operation], remain: u32) -> bool {
    let rest = || operations.iter().enumerate().filter(|(index, _)| remain & 1 << index != 0);
    if rest().all(|(_, operation)| operation.end() == u32::MAX) {
        return true;
    }
    rest().any(|(index, next)| {
        rest().all(|(_, other)| next.call < other.end())
            && next
                .next_states(state)
                .iter()
                .any(|state| can_linearize(state, operations, remain & !(1 << index)))
    })
}

impl Operation {
    fn next_states(&self, state: &State) -> Vec<State> {
        state.step(&self.op, self.ret.as_ref())
    }
}

/// Returns whether the operations on every key are linearizable.
fn linearizable(start: &State, operations: &[Operation]) -> bool {
    [None, Some(0), Some(1)].into_iter().all(|key| {
        let own =
            operations.iter().filter(|operation| operation.op.key == key && !operation.has_failed);
        let own: Vec<Operation> = own.cloned().collect();
        can_linearize(start, &own, (1 << own.len()) - 1)
    })
}

/// Returns the history up to the time `completed`. Operations that were pending then need not take
/// effect.
fn history_until(operations: &[Operation], completed: u32) -> Vec<Operation> {
    let invoked = operations.iter().filter(|operation| operation.call < completed).cloned();
    let cut = |operation: Operation| Operation {
        completed: if operation.completed > completed { u32::MAX } else { operation.completed },
        ..operation
    };
    invoked.map(cut).collect()
}

/// Records the operations in the order of their events.
fn record(operations: &[Operation]) -> TypedHistory<Op, u8> {
    let recorder = Recorder::new();
    let mut pending = Vec::new();
    for point in 0..2 * operations.len() as u32 {
        for (index, operation) in (0..).zip(operations) {
            if operation.call == point {
                let client = recorder.client(index % 3);
                pending.push((operation.completed, client.invoke(operation.op.clone())));
            }
            if operation.completed == point {
                let at =
                    pending.iter().position(|(completed, _)| *completed == point).expect("invoked");
                let (_, call) = pending.remove(at);
                match operation.ret {
                    Some(ret) => call.ok(ret),
                    None if operation.has_failed => call.fail(),
                    None => drop(call),
                }
            }
        }
    }
    recorder.history()
}

/// Generates the state machine and the history for `seed`.
pub(crate) fn draw(seed: u64) -> (State, TypedHistory<Op, u8>) {
    let (start, operations) = generate(seed);
    (start, record(&operations))
}

fn generate(seed: u64) -> (State, Vec<Operation>) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (steps, reads) = random_machine(&mut rng);
    let start = State { steps: Arc::new(steps), at: rng.random_range(0..STATES) };
    let operations = random_operations(&start, reads, &mut rng);
    (start, operations)
}

/// Checks the history of `seed`, and panics if the verdict or the explanation disagrees with the
/// definition. Returns whether the history is linearizable.
pub(crate) fn hold(seed: u64) -> bool {
    let ((start, history), (_, operations)) = (draw(seed), generate(seed));
    let expected = linearizable(&start, &operations);
    let context = || format!("seed {seed}: {start:?} {operations:#?}");
    match history.check(&start, &Options::default()) {
        Verdict::Valid(witness) => {
            assert!(expected, "no order explains {}", context());
            let certified = history.certify(&start, &witness);
            assert_eq!(certified, Ok(()), "{}", context());
        }
        Verdict::Invalid(explanation) => {
            assert!(!expected, "some order explains {}", context());
            check_explanation(&start, &operations, &explanation, &context);
        }
        Verdict::Unknown(bound) => panic!("{bound}: {}", context()),
    }
    expected
}

fn check_explanation(
    start: &State,
    operations: &[Operation],
    explanation: &Explanation,
    context: &dyn Fn() -> String,
) {
    let operation = |id: &OpId| &operations[id.0 as usize];
    let stuck = operation(&explanation.operation);
    let before = operations
        .iter()
        .map(|operation| operation.end())
        .filter(|end| *end < stuck.completed)
        .max();
    let before = before.map_or(Vec::new(), |end| history_until(operations, end));
    assert!(
        linearizable(start, &before),
        "the violation occurs at an earlier return: {}",
        context()
    );
    let prefix = history_until(operations, stuck.completed);
    assert!(
        !linearizable(start, &prefix),
        "there is no violation yet at this return: {}",
        context()
    );

    let mut start_states = vec![start.clone()];
    for id in explanation.start.iter().flat_map(|start| &start.operations) {
        start_states =
            start_states.iter().flat_map(|state| operation(id).next_states(state)).collect();
    }
    let minimal: Vec<Operation> = explanation.minimal.iter().map(operation).cloned().collect();
    let minimal = history_until(&minimal, stuck.completed);
    let is_violation =
        start_states.iter().all(|state| !can_linearize(state, &minimal, (1 << minimal.len()) - 1));
    assert!(
        is_violation && !start_states.is_empty(),
        "{:?} is not a violation: {}",
        explanation.minimal,
        context()
    );

    for legal in &explanation.legal {
        let legal = Some(legal.parse().expect("a result"));
        let change = |operation: &Operation| Operation {
            ret: if operation.call == stuck.call { legal } else { operation.ret },
            ..operation.clone()
        };
        let changed: Vec<Operation> = prefix.iter().map(change).collect();
        assert!(linearizable(start, &changed), "{legal:?} is not legal: {}", context());
    }
}
