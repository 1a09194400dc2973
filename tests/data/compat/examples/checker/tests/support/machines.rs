//! Random models of one's own, and random histories of them, held to the definition of
//! linearizability: several states after an operation, unknown results, reads and keys.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rand::{Rng, RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::OpId;
use rashomon_checker::linearizability::{Options, Verdict};
use rashomon_checker::{Explanation, Recorder, SequentialModel, TypedHistory};

/// How many operations a history has at most.
const MAX: usize = 6;
const STATES: u8 = 4;
const FUNCTIONS: u8 = 4;
const RESULTS: u8 = 3;

/// The states after each state, function and result, as a set of bits.
type Steps = [[[u8; RESULTS as usize]; FUNCTIONS as usize]; STATES as usize];

/// A state of a machine that was drawn.
#[derive(Clone, Debug)]
pub(crate) struct State {
    steps: Arc<Steps>,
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

    /// Tells it for half of the functions.
    fn is_past(&self, op: &Op, ret: &u8) -> bool {
        let can_return = |at: u8| self.steps[at as usize][op.function as usize][*ret as usize] != 0;
        op.function.is_multiple_of(2)
            && !(0..STATES).any(|at| self.reachable() & 1 << at != 0 && can_return(at))
    }
}

impl State {
    /// All states that any functions lead to, as a set of bits.
    fn reachable(&self) -> u8 {
        let after = |at: u8| self.steps[at as usize].iter().flatten().fold(0, |all, it| all | it);
        (0..STATES).fold(1 << self.at, |all: u8, _| {
            (0..STATES).filter(|at| all & 1 << at != 0).fold(all, |all, at| all | after(at))
        })
    }
}

/// A machine of which function 0, and perhaps others, only read.
fn machine(rng: &mut impl Rng) -> (Steps, u8) {
    let mut steps = Steps::default();
    let reads = rng.random_range(1..=3);
    // Machines with several states after an operation are rarer than others.
    let several = if rng.random_bool(0.4) { 0.3 } else { 0.0 };
    for (state, functions) in (0..).zip(&mut steps) {
        for (function, results) in (0..).zip(functions) {
            let mut answers = 0;
            for after in results.iter_mut() {
                if rng.random_bool(0.5) {
                    continue;
                }
                answers += 1;
                *after = match function < reads {
                    true => 1 << state,
                    false => 1 << rng.random_range(0..STATES),
                };
                if function >= reads && rng.random_bool(several) {
                    *after |= 1 << rng.random_range(0..STATES);
                }
            }
            if answers == 0 {
                results[0] = 1 << state;
            }
        }
    }
    (steps, reads)
}

/// An operation as it was recorded.
#[derive(Clone, Debug)]
struct Deed {
    op: Op,
    /// `None` if nobody knows.
    ret: Option<u8>,
    has_failed: bool,
    call: u32,
    /// When it was over, or when its client gave up.
    over: u32,
}

impl Deed {
    /// The end of its interval.
    fn end(&self) -> u32 {
        if self.ret.is_some() { self.over } else { u32::MAX }
    }
}

fn deeds(start: &State, reads: u8, rng: &mut ChaCha8Rng) -> Vec<Deed> {
    let count = rng.random_range(1..=MAX);
    let mut points: Vec<u32> = (0..2 * count as u32).collect();
    points.shuffle(rng);
    let (has_keys, claims) = (rng.random_bool(0.2), rng.random_bool(0.5));
    let deed = |ends: &[u32]| {
        let function = rng.random_range(0..FUNCTIONS);
        let key = has_keys.then(|| rng.random_range(0..2));
        let op = Op { key, function, is_read: claims && function < reads };
        let ret = rng.random_bool(0.8).then(|| rng.random_range(0..RESULTS));
        let has_failed = ret.is_none() && rng.random_bool(0.2);
        Deed { op, ret, has_failed, call: ends[0].min(ends[1]), over: ends[0].max(ends[1]) }
    };
    let mut deeds: Vec<Deed> = points.chunks(2).map(deed).collect();
    deeds.sort_by_key(|deed| deed.call);
    if rng.random_bool(0.7) {
        simulate(start, &mut deeds, rng);
    }
    deeds
}

/// Gives the operations results that one object would have given, and spoils one perhaps.
fn simulate(start: &State, deeds: &mut [Deed], rng: &mut ChaCha8Rng) {
    let mut order: Vec<(u32, usize)> = Vec::new();
    for (index, deed) in deeds.iter().enumerate() {
        order.push((rng.random_range(10 * deed.call..=10 * deed.over), index));
    }
    order.sort_unstable();
    let mut states = [start.clone(), start.clone(), start.clone()];
    for (_, index) in order {
        let deed = &mut deeds[index];
        let state = &mut states[deed.op.key.map_or(2, usize::from)];
        let results = (0..RESULTS).filter(|ret| !state.step(&deed.op, Some(ret)).is_empty());
        let results: Vec<u8> = results.collect();
        if deed.ret.is_none() && (deed.has_failed || rng.random_bool(0.5)) || results.is_empty() {
            continue;
        }
        let ret = results[rng.random_range(0..results.len())];
        let after = state.step(&deed.op, Some(&ret));
        *state = after[rng.random_range(0..after.len())].clone();
        deed.ret = deed.ret.map(|_| ret);
    }
    if rng.random_bool(0.5) {
        let deed = &mut deeds[rng.random_range(0..deeds.len())];
        deed.ret = deed.ret.map(|_| rng.random_range(0..RESULTS));
    }
}

/// Whether some order explains the operations that `remain`, from some of these states on: the
/// definition, with nothing clever.
fn explains(state: &State, deeds: &[Deed], remain: u32) -> bool {
    let rest = || deeds.iter().enumerate().filter(|(index, _)| remain & 1 << index != 0);
    if rest().all(|(_, deed)| deed.end() == u32::MAX) {
        return true;
    }
    rest().any(|(index, next)| {
        rest().all(|(_, other)| next.call < other.end())
            && next
                .op_after(state)
                .iter()
                .any(|state| explains(state, deeds, remain & !(1 << index)))
    })
}

impl Deed {
    fn op_after(&self, state: &State) -> Vec<State> {
        state.step(&self.op, self.ret.as_ref())
    }
}

/// Whether all objects among these operations have an order.
fn linearizable(start: &State, deeds: &[Deed]) -> bool {
    [None, Some(0), Some(1)].into_iter().all(|key| {
        let own = deeds.iter().filter(|deed| deed.op.key == key && !deed.has_failed);
        let own: Vec<Deed> = own.cloned().collect();
        explains(start, &own, (1 << own.len()) - 1)
    })
}

/// The history up to the return of an operation: what was pending then may never have happened.
fn until(deeds: &[Deed], over: u32) -> Vec<Deed> {
    let begun = deeds.iter().filter(|deed| deed.call < over).cloned();
    let cut =
        |deed: Deed| Deed { over: if deed.over > over { u32::MAX } else { deed.over }, ..deed };
    begun.map(cut).collect()
}

/// Records the operations in the order of their events.
fn record(deeds: &[Deed]) -> TypedHistory<Op, u8> {
    let recorder = Recorder::new();
    let mut pending = Vec::new();
    for point in 0..2 * deeds.len() as u32 {
        for (index, deed) in (0..).zip(deeds) {
            if deed.call == point {
                let client = recorder.client(index % 3);
                pending.push((deed.over, client.invoke(deed.op.clone())));
            }
            if deed.over == point {
                let at = pending.iter().position(|(over, _)| *over == point).expect("invoked");
                let (_, call) = pending.remove(at);
                match deed.ret {
                    Some(ret) => call.ok(ret),
                    None if deed.has_failed => call.fail(),
                    None => drop(call),
                }
            }
        }
    }
    recorder.history()
}

/// The machine of a seed, and a history of it.
pub(crate) fn draw(seed: u64) -> (State, TypedHistory<Op, u8>) {
    let (start, deeds) = draw_deeds(seed);
    (start, record(&deeds))
}

fn draw_deeds(seed: u64) -> (State, Vec<Deed>) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (steps, reads) = machine(&mut rng);
    let start = State { steps: Arc::new(steps), at: rng.random_range(0..STATES) };
    let deeds = deeds(&start, reads, &mut rng);
    (start, deeds)
}

/// Checks the history of a seed, and panics unless the definition agrees with everything that is said
/// of it. Says whether it is linearizable.
pub(crate) fn hold(seed: u64) -> bool {
    let ((start, history), (_, deeds)) = (draw(seed), draw_deeds(seed));
    let truth = linearizable(&start, &deeds);
    let context = || format!("seed {seed}: {start:?} {deeds:#?}");
    match history.check(&start, &Options::default()) {
        Verdict::Valid(witness) => {
            assert!(truth, "no order explains {}", context());
            let certified = history.certify(&start, &witness);
            assert_eq!(certified, Ok(()), "{}", context());
        }
        Verdict::Invalid(why) => {
            assert!(!truth, "some order explains {}", context());
            hold_explanation(&start, &deeds, &why, &context);
        }
        Verdict::Unknown(bound) => panic!("{bound}: {}", context()),
    }
    truth
}

fn hold_explanation(
    start: &State,
    deeds: &[Deed],
    why: &Explanation,
    context: &dyn Fn() -> String,
) {
    let deed = |id: &OpId| &deeds[id.0 as usize];
    let stuck = deed(&why.operation);
    let before = deeds.iter().map(|deed| deed.end()).filter(|end| *end < stuck.over).max();
    let before = before.map_or(Vec::new(), |end| until(deeds, end));
    assert!(linearizable(start, &before), "an earlier return is the first bad one: {}", context());
    let prefix = until(deeds, stuck.over);
    assert!(!linearizable(start, &prefix), "this return is not bad yet: {}", context());

    let mut begins = vec![start.clone()];
    for id in why.start.iter().flat_map(|start| &start.operations) {
        begins = begins.iter().flat_map(|state| deed(id).op_after(state)).collect();
    }
    let minimal: Vec<Deed> = why.minimal.iter().map(deed).cloned().collect();
    let minimal = until(&minimal, stuck.over);
    let is_bad = begins.iter().all(|state| !explains(state, &minimal, (1 << minimal.len()) - 1));
    assert!(is_bad && !begins.is_empty(), "{:?} is no violation: {}", why.minimal, context());

    for legal in &why.legal {
        let legal = Some(legal.parse().expect("a result"));
        let change = |deed: &Deed| Deed {
            ret: if deed.call == stuck.call { legal } else { deed.ret },
            ..deed.clone()
        };
        let changed: Vec<Deed> = prefix.iter().map(change).collect();
        assert!(linearizable(start, &changed), "{legal:?} is not legal: {}", context());
    }
}
