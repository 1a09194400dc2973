//! Compares the checks of lists, sets and counters with their definition: every insertion persists.

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::consistency::check::check;
use rashomon_checker::internal::consistency::options::Options;
use rashomon_checker::internal::consistency::result::GuaranteeResult;
use rashomon_checker::internal::history::event::EventType;

use crate::consistency::{CASES, Tally};
use crate::scribe::{NODES, Op, history};

/// The functions that insert into a list, a set and a counter.
const INSERT_FUNCTIONS: [&str; 3] = ["append", "add", "increment"];

/// Returns a small random history, and the time at which its final reads start.
fn random_history(rng: &mut ChaCha8Rng, insert: &'static str) -> (Vec<Op>, u64) {
    let mut ops: Vec<Op> = Vec::new();
    let mut idle_from = [0; 3];
    for number in 0..rng.random_range(2..7i64) {
        let client = rng.random_range(0..idle_from.len());
        let call = idle_from[client] + rng.random_range(1..30) * 100 + number as u64 * 2;
        let ret = call + rng.random_range(1..60) * 100 + 1;
        idle_from[client] = ret - ret % 100 + 100;
        let f = if rng.random_bool(0.5) { insert } else { "read" };
        let kind = match rng.random_range(0..10) {
            0 if f != "read" => EventType::Fail,
            1 if f != "read" => EventType::Info,
            _ => EventType::Ok,
        };
        // A client stops after an indeterminate operation.
        if kind == EventType::Info {
            idle_from[client] = 1_000_000;
        }
        let input = if f == "read" { Value::Nil } else { Value::Int(number + 1) };
        let (process, output) = (client as u64, input.clone());
        let node = NODES[rng.random_range(0..2)];
        let (key, error) = ("x", None);
        ops.push(Op { process, node, f, key, input, output, kind, error, call, ret });
    }
    ops.retain(|op| op.call < 1_000_000);
    let end = 2_000_000;
    for (number, node) in NODES[..rng.random_range(1..3)].iter().enumerate() {
        let (process, call) = (1_000 + number as u64, end + 10 + number as u64 * 10);
        let (input, output, kind) = (Value::Nil, Value::Nil, EventType::Ok);
        let (f, key, error, ret) = ("read", "x", None, call + 5);
        ops.push(Op { process, node, f, key, input, output, kind, error, call, ret });
    }
    ops.sort_by_key(|op| op.call);
    let inserts: Vec<Op> = ops.iter().filter(|op| op.f == insert).cloned().collect();
    // Keep most reads correct, so that each kind of error also occurs on its own.
    let is_noisy = rng.random_bool(0.5);
    for read in ops.iter_mut().filter(|op| op.f == "read") {
        let is_invoked = |op: &&Op| op.call < read.ret && op.kind != EventType::Fail;
        let chance = if is_noisy { 0.3 } else { 0.05 };
        let mut seen: Vec<Value> =
            inserts.iter().filter(is_invoked).map(|op| op.input.clone()).collect();
        seen.retain(|_| !rng.random_bool(chance));
        if rng.random_bool(chance / 4.0) {
            seen.extend(inserts.get(rng.random_range(0..6)).map(|op| op.input.clone()));
            seen.dedup();
        }
        if rng.random_bool(chance / 2.0) {
            seen.reverse();
        }
        read.output = match insert {
            "increment" => Value::Int(seen.iter().filter_map(Value::as_int).sum()),
            _ => Value::list(seen),
        };
    }
    (ops, end)
}

/// The operations of a history, grouped as the brute-force definitions of the guarantees need them.
struct CollectionHistory {
    inserts: Vec<Op>,
    reads: Vec<Op>,
    end: u64,
}

impl CollectionHistory {
    fn of(ops: &[Op], end: u64) -> Self {
        let part = |is_read: bool| {
            let kept = |op: &&Op| (op.f == "read") == is_read && op.kind != EventType::Fail;
            ops.iter().filter(kept).cloned().collect()
        };
        CollectionHistory { inserts: part(false), reads: part(true), end }
    }

    fn finals(&self) -> Vec<&Op> {
        self.reads.iter().filter(|read| read.call > self.end).collect()
    }

    fn converged(&self) -> bool {
        let results = self.finals().into_iter().map(|read| match self.inserts.first() {
            Some(op) if op.f == "add" => Value::list(elements(&read.output)),
            _ => read.output.clone(),
        });
        results.collect::<BTreeSet<Value>>().len() == 1
    }

    /// Returns the sums of all increments that are `required`, and any subset of the `optional` others.
    fn sums(&self, required: impl Fn(&Op) -> bool, optional: impl Fn(&Op) -> bool) -> Vec<i64> {
        let mut sums = vec![0];
        for op in &self.inserts {
            let amount = op.input.as_int().unwrap_or(0);
            if required(op) {
                sums.iter_mut().for_each(|sum| *sum += amount);
            } else if optional(op) {
                sums = sums.iter().flat_map(|sum| [*sum, sum + amount]).collect();
            }
        }
        sums
    }

    fn nothing_lost(&self) -> bool {
        let finals = self.finals();
        let seen: Vec<Value> = finals.iter().flat_map(|read| elements(&read.output)).collect();
        let acknowledged = self.inserts.iter().filter(|op| op.kind == EventType::Ok);
        let sums = self.sums(|op| op.kind == EventType::Ok, |_| true);
        let is_possible = |read: &&Op| read.output.as_int().is_some_and(|it| sums.contains(&it));
        match self.is_counter() {
            true => finals.iter().any(is_possible),
            false => acknowledged.into_iter().all(|op| seen.contains(&op.input)),
        }
    }

    fn is_counter(&self) -> bool {
        self.reads.iter().any(|read| read.output.as_int().is_some())
    }

    fn nothing_from_nowhere(&self) -> bool {
        self.reads.iter().all(|read| match read.output.as_int() {
            Some(sum) => self.sums(|_| false, |op| op.call < read.ret).contains(&sum),
            None => elements(&read.output).iter().all(|element| {
                self.inserts.iter().any(|op| op.input == *element && op.call < read.ret)
            }),
        })
    }

    fn reads_contain(&self, known: impl Fn(&Op) -> Vec<Value>) -> bool {
        self.reads.iter().all(|read| {
            let seen = elements(&read.output);
            known(read).iter().all(|element| seen.contains(element))
        })
    }

    fn read_your_writes(&self) -> bool {
        self.reads_contain(|read| {
            let own = self.inserts.iter().filter(|op| {
                op.process == read.process && op.ret < read.call && op.kind == EventType::Ok
            });
            own.map(|op| op.input.clone()).collect()
        })
    }

    /// Returns whether monotonic reads holds. An element that was never inserted may disappear
    /// between reads.
    fn monotonic_reads(&self) -> bool {
        self.reads_contain(|read| {
            let earlier =
                self.reads.iter().filter(|it| it.process == read.process && it.ret < read.call);
            let seen = earlier.flat_map(|it| elements(&it.output));
            seen.filter(|element| self.inserts.iter().any(|op| op.input == *element)).collect()
        })
    }
}

fn elements(list: &Value) -> Vec<Value> {
    let mut elements = list.as_list().map(<[Value]>::to_vec).unwrap_or_default();
    elements.sort();
    elements
}

#[test]
fn lists_sets_and_counters_match_the_definitions() {
    let mut tally = Tally::default();
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(3 * CASES + seed);
        let insert = INSERT_FUNCTIONS[seed as usize % INSERT_FUNCTIONS.len()];
        let (ops, end) = random_history(&mut rng, insert);
        let facts = CollectionHistory::of(&ops, end);
        // The checker infers the data type from the insertions, so it needs at least one.
        if !ops.iter().any(|op| op.f == insert) {
            continue;
        }
        let rows =
            check(&history(&ops, Some(end)), Guarantee::outside_hierarchy(), &Options::default());
        for row in &rows {
            let is_sum = insert == "increment";
            let holds = match row.guarantee {
                Guarantee::Convergence => facts.converged(),
                Guarantee::NoLostWrites => facts.nothing_lost(),
                Guarantee::NoValuesFromNowhere => facts.nothing_from_nowhere(),
                Guarantee::ReadYourWrites => is_sum || facts.read_your_writes(),
                Guarantee::MonotonicReads => is_sum || facts.monotonic_reads(),
                // Histories of lists, sets and counters must never violate the remaining
                // guarantees.
                _ => {
                    let is_violated = matches!(row.result, GuaranteeResult::Violated(_));
                    assert!(!is_violated, "seed {seed}: {row:?}");
                    continue;
                }
            };
            tally.compare(row.guarantee, &row.result, holds, &format!("seed {seed}, {insert}"));
        }
    }
    tally.assert_both_verdicts(&[
        Guarantee::Convergence,
        Guarantee::NoLostWrites,
        Guarantee::NoValuesFromNowhere,
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
    ]);
}
