//! Generates histories with predicate reads, deletes and an initial state, and decides them by
//! brute force.
//!
//! The oracle tries every commit order. From read atomic up, it also tries every set of earlier
//! transactions that each transaction may see (Cerone, Bernardi and Gotsman, CONCUR 2015). Read
//! committed and repeatable read let a predicate read select any earlier version of each key.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::Level;

/// The value of each key, or `None` if it is absent.
type State = Vec<Option<i64>>;

#[derive(Clone, Copy)]
enum Predicate {
    True,
    Equal(i64),
    Parity(i64),
}

impl Predicate {
    /// Returns what a read with this predicate returns for a key that holds `value`.
    fn filter(self, value: Option<i64>) -> Option<i64> {
        value.filter(|value| match self {
            Predicate::True => true,
            Predicate::Equal(wanted) => *value == wanted,
            Predicate::Parity(remainder) => value % 2 == remainder,
        })
    }
}

#[derive(Clone)]
enum Step {
    Write(usize, Option<i64>),
    Read(usize, Option<i64>),
    Select(Predicate, State),
}

#[derive(Clone)]
struct Txn {
    steps: Vec<Step>,
    outcome: &'static str,
    process: usize,
    call: usize,
    ret: usize,
}

/// A read of one key, by itself or as a part of a predicate read.
struct Observation {
    key: usize,
    predicate: Option<Predicate>,
    result: Option<i64>,
    /// The position of the step in its transaction.
    position: usize,
}

impl Observation {
    fn fits(&self, value: Option<i64>) -> bool {
        self.predicate.unwrap_or(Predicate::True).filter(value) == self.result
    }
}

impl Txn {
    /// Returns the values that the first `steps` steps write to `key`.
    fn writes(&self, key: usize, steps: usize) -> impl Iterator<Item = Option<i64>> {
        self.steps.iter().take(steps).filter_map(move |step| match step {
            Step::Write(written, value) if *written == key => Some(*value),
            _ => None,
        })
    }

    fn installs(&self, key: usize) -> Option<Option<i64>> {
        self.writes(key, usize::MAX).last()
    }

    fn observations(&self) -> Vec<Observation> {
        let mut all = Vec::new();
        for (position, step) in self.steps.iter().enumerate().filter(|_| self.outcome == "ok") {
            let read = |key, predicate, result| Observation { key, predicate, result, position };
            match step {
                Step::Write(..) => {}
                Step::Read(key, result) => all.push(read(*key, None, *result)),
                Step::Select(predicate, results) => all.extend(
                    results.iter().enumerate().map(|(key, it)| read(key, Some(*predicate), *it)),
                ),
            }
        }
        all
    }

    fn precedes(&self, other: &Txn, order: Order) -> bool {
        self.outcome == "ok"
            && self.ret < other.call
            && (order == Order::RealTime
                || order == Order::Session && self.process == other.process)
    }
}

/// The parameters of [`Case::concurrent`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) transactions: usize,
    pub(crate) clients: usize,
    pub(crate) keys: usize,
    /// Number of different values that are written.
    pub(crate) values: i64,
    /// The share of transactions that are indeterminate.
    pub(crate) timeouts: f64,
    /// Whether the store provides snapshot isolation instead of serializability.
    pub(crate) has_snapshots: bool,
}

#[derive(Clone)]
pub(crate) struct Case {
    init: State,
    txns: Vec<Txn>,
}

impl Case {
    /// Generates up to five transactions, which may overlap, fail, time out or read stale states.
    pub(crate) fn generate(seed: u64) -> Self {
        Case::with_values(seed, i64::MAX)
    }

    /// Like [`generate`](Self::generate), but writes only `values` different values.
    pub(crate) fn with_values(seed: u64, values: i64) -> Self {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut case = Case::new(rng.random_range(1..=3), rng);
        let (mut states, mut written) = (vec![case.init.clone()], 0);
        let stale = [0.0, 0.2, 0.6][rng.random_range(0..3)];
        // The number of each client's process, and the time of its last completion.
        let mut clients = [(0, 0), (1, 0), (2, 0)];
        for number in 1..=rng.random_range(2..=5) {
            let latest = states[states.len() - 1].clone();
            let mut snapshot = latest.clone();
            if rng.random_bool(stale) {
                snapshot.clone_from(states.choose(rng).unwrap());
            }
            if rng.random_bool(stale / 2.0) {
                let key = rng.random_range(0..snapshot.len());
                snapshot[key] = states.choose(rng).unwrap()[key];
            }
            let steps = execute(&mut snapshot, rng, |rng| {
                written += 1;
                (
                    rng.random_range(0..latest.len()),
                    rng.random_bool(0.7).then_some(written % values),
                )
            });
            let outcome = ["ok", "ok", "ok", "ok", "ok", "ok", "info", "fail"].choose(rng).unwrap();
            let (process, idle) = &mut clients[rng.random_range(0..3)];
            let (call, ret) = (rng.random_range(*idle + 1..10 * number), 10 * number);
            let txn = Txn { steps, outcome, process: *process, call, ret };
            (*process, *idle) = (*process + if *outcome == "info" { 3 } else { 0 }, ret);
            if *outcome == "ok" || *outcome == "info" && rng.random() {
                states.push(apply(latest, &txn));
            }
            case.txns.push(txn);
        }
        case
    }

    /// Generates transactions that run one at a time, and write the keys in turn `writes` times.
    pub(crate) fn serial(seed: u64, keys: usize, writes: usize) -> Self {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut case = Case::new(keys, rng);
        let (mut state, mut written) = (case.init.clone(), 0);
        while written < writes {
            let mut steps = execute(&mut state, rng, |rng| {
                written += 1;
                (written % keys, rng.random_bool(0.7).then_some(written as i64 + 1))
            });
            steps.push(Step::Select(Predicate::Parity(0), select(Predicate::Parity(0), &state)));
            let call = 2 * case.txns.len();
            case.txns.push(Txn { steps, outcome: "ok", process: call % 3, call, ret: call + 1 });
        }
        case
    }

    /// Generates the history of a store whose clients run concurrently.
    pub(crate) fn concurrent(seed: u64, workload: Workload) -> Self {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut case = Case::new(workload.keys, rng);
        let (mut state, mut written) = (case.init.clone(), 1);
        // The time of the last commit to each key.
        let mut changed = vec![0; workload.keys];
        // Each client's process, and its running transaction with the time of its snapshot.
        let mut processes = Vec::from_iter(0..workload.clients);
        let mut running: Vec<Option<(Txn, usize)>> = vec![None; workload.clients];
        let mut calls = vec![None; workload.clients];
        for time in 1.. {
            let client = rng.random_range(0..workload.clients);
            let Some(call) = calls[client] else {
                if case.txns.len() < workload.transactions {
                    calls[client] = Some(time);
                } else if calls.iter().all(Option::is_none) {
                    break;
                }
                continue;
            };
            let is_starting = running[client].is_none();
            let (txn, since) = running[client].get_or_insert_with(|| {
                let steps = execute(&mut state.clone(), rng, |rng| {
                    written += 1;
                    let value = rng.random_bool(0.8).then_some(written % workload.values);
                    (rng.random_range(0..workload.keys), value)
                });
                (Txn { steps, outcome: "ok", process: processes[client], call, ret: time }, time)
            });
            if is_starting != workload.has_snapshots {
                let keys =
                    Vec::from_iter((0..workload.keys).filter(|key| txn.installs(*key).is_some()));
                let times_out = rng.random_bool(workload.timeouts);
                let aborts =
                    keys.iter().any(|key| changed[*key] > *since) || times_out && rng.random();
                txn.outcome = if times_out {
                    "info"
                } else if aborts {
                    "fail"
                } else {
                    "ok"
                };
                if !aborts {
                    state = apply(state, txn);
                    keys.into_iter().for_each(|key| changed[key] = time);
                }
            }
            if !is_starting && let Some((txn, _)) = running[client].take() {
                processes[client] += if txn.outcome == "info" { 100 } else { 0 };
                calls[client] = None;
                case.txns.push(Txn { ret: time, ..txn });
            }
        }
        case
    }

    /// Appends a transaction that writes a key, and then one whose predicate read misses the key.
    pub(crate) fn with_missed_write(mut self) -> Self {
        let end = self.txns.iter().map(|txn| txn.ret).max().unwrap_or(0);
        let read = Step::Select(Predicate::Equal(-1), vec![None; self.init.len()]);
        for (call, step) in [(end + 1, Step::Write(0, Some(-1))), (end + 3, read)] {
            self.txns.push(Txn {
                steps: vec![step],
                outcome: "ok",
                process: 98,
                call,
                ret: call + 1,
            });
        }
        self
    }

    fn new(keys: usize, rng: &mut ChaCha8Rng) -> Self {
        let init = (0..keys).map(|_| [None, Some(0), Some(1)][rng.random_range(0..3)]).collect();
        Case { init, txns: Vec::new() }
    }

    /// Returns a copy in which one outcome, result, predicate, step or initial value differs.
    pub(crate) fn mutated(&self, seed: u64) -> Self {
        let (mut case, rng) = (self.clone(), &mut ChaCha8Rng::seed_from_u64(!seed));
        let key = rng.random_range(0..self.init.len());
        let values = |key: usize| {
            let written = self.txns.iter().flat_map(|txn| txn.writes(key, usize::MAX));
            Vec::from_iter(written.chain([None, self.init[key]]))
        };
        let txn = &mut case.txns[rng.random_range(0..self.txns.len())];
        let position = rng.random_range(0..txn.steps.len());
        match (rng.random_range(0..8), &mut txn.steps[position]) {
            (0, _) => case.init[key] = case.init[key].xor(Some(0)),
            (1, _) => txn.steps.reverse(),
            (2, Step::Select(predicate, _)) => *predicate = random_predicate(rng),
            (_, Step::Select(_, results)) => {
                results[key] = results[key].xor(*values(key).choose(rng).unwrap());
            }
            (_, Step::Read(key, result)) => *result = *values(*key).choose(rng).unwrap(),
            (2..5, Step::Write(..)) => txn.outcome = "fail",
            (_, Step::Write(written, _)) => *written = key,
        }
        case
    }

    pub(crate) fn to_edn(&self) -> String {
        self.to_text(false)
    }

    /// Returns the history as JSON lines, in which the keys of objects are strings.
    pub(crate) fn to_json(&self) -> String {
        self.to_text(true)
    }

    fn to_text(&self, is_json: bool) -> String {
        let name = |name: &str| if is_json { format!("\"{name}\"") } else { format!(":{name}") };
        let nil = if is_json { "null" } else { "nil" };
        let value = |value: &Option<i64>| value.map_or(nil.to_owned(), |it| it.to_string());
        let map = |state: &State| {
            let entries = state.iter().enumerate().filter_map(|(key, value)| match is_json {
                true => Some(format!("\"{key}\":{}", (*value)?)),
                false => Some(format!("{key} {}", (*value)?)),
            });
            format!("{{{}}}", Vec::from_iter(entries).join(","))
        };
        let event = |process: usize, kind: &str, f: &str, value: &str| match is_json {
            true => format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#),
            false => format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}"),
        };
        let mut events =
            Vec::from(["invoke", "ok"].map(|it| (0, event(99, it, "init", &map(&self.init)))));
        for txn in &self.txns {
            for (time, kind) in [(txn.call, "invoke"), (txn.ret, txn.outcome)] {
                let result = |text: String| if kind == "ok" { text } else { nil.to_owned() };
                let steps = txn.steps.iter().map(|step| match step {
                    Step::Write(key, None) => format!("[{},{key}]", name("delete")),
                    Step::Write(key, Some(value)) => {
                        let f = if self.init[*key].is_some() { "w" } else { "insert" };
                        format!("[{},{key},{value}]", name(f))
                    }
                    Step::Read(key, read) => {
                        format!("[{},{key},{}]", name("r"), result(value(read)))
                    }
                    Step::Select(predicate, results) => {
                        let predicate = match predicate {
                            Predicate::True => name("true"),
                            Predicate::Equal(value) => format!("[{},{value}]", name("=")),
                            Predicate::Parity(value) => format!("[{},2,{value}]", name("mod")),
                        };
                        format!("[{},{predicate},{}]", name("rp"), result(map(results)))
                    }
                });
                let steps = format!("[{}]", Vec::from_iter(steps).join(","));
                events.push((
                    2 * time + usize::from(kind != "invoke"),
                    event(txn.process, kind, "txn", &steps),
                ));
            }
        }
        events.sort_by_key(|(time, _)| *time);
        events.into_iter().map(|(_, line)| line + "\n").collect()
    }

    /// Returns whether the history satisfies `level`.
    pub(crate) fn satisfies(&self, level: Level) -> bool {
        let is_possible = |(reader, txn): (usize, &Txn)| {
            txn.observations().iter().all(|read| match txn.writes(read.key, read.position).last() {
                Some(own) => read.fits(own),
                None => read.result.is_none() || self.ever_fits(reader, read),
            })
        };
        self.txns.iter().enumerate().all(is_possible)
            && (level.isolation == Isolation::ReadUncommitted
                || self.extends(level, &mut Vec::new()))
    }

    /// Returns whether the initial state, or any write by a transaction other than `reader`, fits.
    fn ever_fits(&self, reader: usize, read: &Observation) -> bool {
        let others = self.txns.iter().enumerate().filter(|(other, _)| *other != reader);
        let written = others.flat_map(|(_, txn)| txn.writes(read.key, usize::MAX));
        written.chain([self.init[read.key]]).any(|value| read.fits(value))
    }

    /// Returns whether some valid commit order starts with `done`. Each entry is a transaction and
    /// a bit set of the earlier entries that it sees.
    fn extends(&self, level: Level, done: &mut Vec<(usize, u32)>) -> bool {
        let left = (0..self.txns.len()).filter(|txn| done.iter().all(|(other, _)| other != txn));
        let left = Vec::from_iter(left.filter(|txn| self.txns[*txn].outcome != "fail"));
        if left.iter().all(|txn| self.txns[*txn].outcome == "info") {
            return true;
        }
        left.iter().any(|&next| {
            if left.iter().any(|txn| self.txns[*txn].precedes(&self.txns[next], level.order)) {
                return false;
            }
            let views = (0..1 << done.len()).filter(|view| self.may_see(level, done, next, *view));
            // Only causal consistency depends on what earlier transactions saw.
            let count = if level.isolation == Isolation::Causal { usize::MAX } else { 1 };
            Vec::from_iter(views.take(count)).into_iter().any(|view| {
                done.push((next, view));
                let extends = self.extends(level, done);
                done.pop();
                extends
            })
        })
    }

    /// Returns whether `reader` may commit after `done`, and see the entries in the bit set `view`.
    fn may_see(&self, level: Level, done: &[(usize, u32)], reader: usize, view: u32) -> bool {
        let txn = &self.txns[reader];
        let sees = |position: usize| view >> position & 1 == 1;
        let is_allowed = done.iter().enumerate().all(|(position, (other, its_view))| {
            let other = &self.txns[*other];
            let both_write = |key| txn.installs(key).and(other.installs(key)).is_some();
            match (sees(position), level.isolation) {
                (true, Isolation::Causal) => its_view & !view == 0,
                (true, Isolation::ReadAtomic) => true,
                (true, _) => (0..position).all(sees),
                _ if other.precedes(txn, level.order) => false,
                (false, Isolation::SnapshotIsolation) => !(0..self.init.len()).any(both_write),
                (false, isolation) => {
                    (Isolation::ReadAtomic..=Isolation::PrefixConsistency).contains(&isolation)
                }
            }
        });
        if !is_allowed {
            return false;
        }
        let earlier = Vec::from_iter(done.iter().map(|(txn, _)| &self.txns[*txn]));
        let visible = earlier.iter().enumerate().filter(|(position, _)| sees(*position));
        let state = visible.fold(self.init.clone(), |state, (_, txn)| apply(state, txn));
        let mut reads = txn.observations();
        reads.retain(|read| txn.writes(read.key, read.position).next().is_none());
        let (items, selections): (Vec<_>, Vec<_>) =
            reads.iter().partition(|read| read.predicate.is_none());
        let fit = |reads: &[&Observation]| reads.iter().all(|read| read.fits(state[read.key]));
        let has_version = |read: &&Observation| {
            let versions = earlier.iter().filter_map(|txn| txn.installs(read.key));
            versions.chain([self.init[read.key]]).any(|value| read.fits(value))
        };
        match level.isolation {
            Isolation::ReadCommitted => {
                selections.iter().all(has_version) && self.are_monotonic(&items, &earlier, 0)
            }
            Isolation::RepeatableRead => selections.iter().all(has_version) && fit(&items),
            _ => fit(&selections) && fit(&items),
        }
    }

    /// Returns whether each of `reads` can return a version that is no older than the writes of the
    /// transactions that were read from before. `seen` is a bit set of those among `earlier`.
    fn are_monotonic(&self, reads: &[&Observation], earlier: &[&Txn], seen: u32) -> bool {
        let Some((read, rest)) = reads.split_first() else { return true };
        for (position, txn) in earlier.iter().enumerate().rev() {
            let Some(value) = txn.installs(read.key) else { continue };
            if read.fits(value) && self.are_monotonic(rest, earlier, seen | 1 << position) {
                return true;
            }
            if seen >> position & 1 == 1 {
                return false;
            }
        }
        read.fits(self.init[read.key]) && self.are_monotonic(rest, earlier, seen)
    }
}

fn random_predicate(rng: &mut ChaCha8Rng) -> Predicate {
    let bit = rng.random_range(0..2);
    [Predicate::True, Predicate::Equal(bit), Predicate::Parity(bit)][rng.random_range(0..3)]
}

fn select(predicate: Predicate, state: &State) -> State {
    state.iter().map(|value| predicate.filter(*value)).collect()
}

fn apply(state: State, txn: &Txn) -> State {
    state.into_iter().enumerate().map(|(key, value)| txn.installs(key).unwrap_or(value)).collect()
}

/// Executes a few random steps on `state`. `next_write` chooses the key and value of each write.
fn execute(
    state: &mut State,
    rng: &mut ChaCha8Rng,
    mut next_write: impl FnMut(&mut ChaCha8Rng) -> (usize, Option<i64>),
) -> Vec<Step> {
    let count = rng.random_range(1..=3);
    let step = |_| match rng.random_range(0..5) {
        0 => {
            let key = rng.random_range(0..state.len());
            Step::Read(key, state[key])
        }
        1 | 2 => {
            let predicate = random_predicate(rng);
            Step::Select(predicate, select(predicate, state))
        }
        _ => {
            let (key, value) = next_write(rng);
            state[key] = value;
            Step::Write(key, value)
        }
    };
    (0..count).map(step).collect()
}
