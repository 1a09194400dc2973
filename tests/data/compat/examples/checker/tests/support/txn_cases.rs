//! Random small histories of transactions, as files: from a simulated store that now and then shows
//! old, aborted or half-done states.

use std::fmt::Write;

use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// What a case is made of.
#[derive(Clone, Copy, Debug)]
struct Shape {
    is_list: bool,
    txns: usize,
    sessions: usize,
    keys: usize,
    longest: usize,
    /// How often a read sees another state than its transaction's, in percent.
    mess: u32,
    /// How often a transaction sees the present, in percent.
    freshness: u32,
    doubts: u32,
    /// Whether transactions read all odd values at once, too.
    matches: bool,
}

impl Shape {
    fn random(rng: &mut impl Rng, most: usize) -> Self {
        Shape {
            is_list: rng.random(),
            txns: rng.random_range(2..=most),
            sessions: rng.random_range(2..=4),
            keys: [1, 2, 2, 3][rng.random_range(0..4)],
            longest: rng.random_range(2..=4),
            mess: [0, 0, 10, 50][rng.random_range(0..4)],
            freshness: [0, 0, 50, 90][rng.random_range(0..4)],
            doubts: [0, 0, 20][rng.random_range(0..3)],
            matches: false,
        }
    }
}

/// The key of a read of all odd values.
const ODD: usize = usize::MAX;

/// One operation; a write has its value, a read none yet.
#[derive(Clone, Copy)]
struct Op {
    key: usize,
    value: Option<u32>,
}

struct Store {
    shape: Shape,
    /// For each key the states it was in: for registers the last element counts.
    states: Vec<Vec<Vec<u32>>>,
    /// For each moment how many states each key had.
    moments: Vec<Vec<usize>>,
    written: Vec<u32>,
    events: usize,
    text: String,
}

/// The case of a seed, with at most so many transactions: JSON lines.
pub(crate) fn case(seed: u64, most: usize) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let shape = Shape::random(&mut rng, most);
    simulate(rng, shape)
}

/// The same with registers of which transactions also read all odd values at once.
pub(crate) fn case_with_predicates(seed: u64, most: usize) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let shape = Shape { is_list: false, matches: true, ..Shape::random(&mut rng, most) };
    simulate(rng, shape)
}

fn simulate(mut rng: ChaCha8Rng, shape: Shape) -> String {
    let mut store = Store {
        shape,
        states: vec![vec![Vec::new()]; shape.keys],
        moments: vec![vec![1; shape.keys]],
        written: vec![0; shape.keys],
        events: 0,
        text: String::new(),
    };
    let mut pending: Vec<(usize, Vec<Op>, usize)> = Vec::new();
    let mut processes: Vec<usize> = (0..shape.sessions).collect();
    let (mut begun, mut fresh) = (0, shape.sessions);
    while begun < shape.txns || !pending.is_empty() {
        let idle: Vec<usize> = (0..shape.sessions)
            .filter(|session| pending.iter().all(|(other, ..)| processes[*session] != *other))
            .collect();
        let may_begin = begun < shape.txns && !idle.is_empty();
        if may_begin && (pending.is_empty() || rng.random()) {
            let process = processes[idle[rng.random_range(0..idle.len())]];
            let ops: Vec<Op> =
                (0..rng.random_range(1..=shape.longest)).map(|_| store.op(&mut rng)).collect();
            store.event(process, "invoke", &ops, &mut |_| "null".to_owned());
            pending.push((process, ops, store.moments.len() - 1));
            begun += 1;
            continue;
        }
        let (process, ops, since) = pending.swap_remove(rng.random_range(0..pending.len()));
        let outcome = match rng.random_range(0..100) {
            dice if dice < shape.doubts => "info",
            dice if dice < 2 * shape.doubts => "fail",
            _ => "ok",
        };
        store.finish(&mut rng, process, &ops, outcome, since);
        if outcome == "info" {
            // Such a process is never used again.
            if let Some(session) = processes.iter_mut().find(|session| **session == process) {
                *session = fresh;
                fresh += 1;
            }
        }
    }
    store.text
}

impl Store {
    fn op(&mut self, rng: &mut impl Rng) -> Op {
        if self.shape.matches && rng.random_ratio(1, 4) {
            return Op { key: ODD, value: None };
        }
        let key = rng.random_range(0..self.shape.keys);
        let value = rng.random::<bool>().then(|| {
            self.written[key] += 1;
            self.written[key]
        });
        Op { key, value }
    }

    fn event(
        &mut self,
        process: usize,
        kind: &str,
        ops: &[Op],
        read: &mut dyn FnMut(usize) -> String,
    ) {
        let write = if self.shape.is_list { "append" } else { "w" };
        // Keys of a map are text in JSON.
        let quote = if self.shape.matches { "\"" } else { "" };
        let ops: Vec<String> = ops
            .iter()
            .enumerate()
            .map(|(position, op)| match op.value {
                Some(value) => format!("[\"{write}\",{quote}{}{quote},{value}]", op.key),
                None if op.key == ODD => format!("[\"rp\",[\"mod\",2,1],{}]", read(position)),
                None => format!("[\"r\",{quote}{}{quote},{}]", op.key, read(position)),
            })
            .collect();
        let value = ops.join(",");
        let index = self.events;
        self.events += 1;
        writeln!(
            self.text,
            "{{\"index\":{index},\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[{value}]}}"
        )
        .expect("a string takes everything");
    }

    fn shown(&self, state: &[u32]) -> String {
        if self.shape.is_list {
            return format!("{state:?}").replace(' ', "");
        }
        state.last().map_or("null".to_owned(), u32::to_string)
    }

    fn finish(
        &mut self,
        rng: &mut impl Rng,
        process: usize,
        ops: &[Op],
        outcome: &str,
        since: usize,
    ) {
        let last = self.moments.len() - 1;
        let moment = match rng.random_range(0..100) < self.shape.freshness {
            true => last,
            false if rng.random() => rng.random_range(since..=last),
            false => rng.random_range(0..=last),
        };
        let mut own = vec![Vec::new(); self.shape.keys];
        let mut reads = vec![String::new(); ops.len()];
        for (position, op) in ops.iter().enumerate() {
            if let Some(value) = op.value {
                own[op.key].push(value);
                continue;
            }
            if op.key == ODD {
                let value = |(key, own): (usize, &Vec<u32>)| {
                    let states = &self.states[key];
                    let seen = match rng.random_range(0..100) < self.shape.mess {
                        true => rng.random_range(0..states.len()),
                        false => self.moments[moment][key] - 1,
                    };
                    let value = *own.last().or(states[seen].last())?;
                    (value % 2 == 1).then(|| format!("\"{key}\":{value}"))
                };
                let found: Vec<String> = own.iter().enumerate().filter_map(value).collect();
                reads[position] = format!("{{{}}}", found.join(","));
                continue;
            }
            let states = &self.states[op.key];
            let is_odd = rng.random_range(0..100) < self.shape.mess;
            let seen = if is_odd {
                rng.random_range(0..states.len())
            } else {
                self.moments[moment][op.key] - 1
            };
            let mut state = states[seen].clone();
            state.extend(&own[op.key]);
            if is_odd && rng.random_range(0..4) == 0 {
                state.push(rng.random_range(1..=self.written[op.key] + 1));
            }
            reads[position] = self.shown(&state);
        }
        self.event(process, outcome, ops, &mut |position| match outcome {
            "ok" => reads[position].clone(),
            _ => "null".to_owned(),
        });
        let takes_effect = match outcome {
            "ok" => true,
            "fail" => rng.random_range(0..10) == 0,
            _ => rng.random(),
        };
        if !takes_effect {
            return;
        }
        for (key, own) in own.into_iter().enumerate().filter(|(_, own)| !own.is_empty()) {
            let states = &mut self.states[key];
            let mut state = states[states.len() - 1].clone();
            for value in own {
                state.push(value);
                // Now and then half a transaction can be seen.
                if rng.random_range(0..100) < self.shape.mess {
                    states.push(state.clone());
                }
            }
            states.push(state);
        }
        self.moments.push(self.states.iter().map(Vec::len).collect());
    }
}
