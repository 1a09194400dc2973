//! A likely order of the writes, taken from the results that show their values.
//!
//! Two concurrent appends to a list or a queue are both legal in either order, and only a much later result shows
//! which came first. A search that guesses must undo everything in between. But tests usually write each value once,
//! so the results give the order away: writes took effect in the order in which their values were first returned.
//!
//! Writes that one result lists form a *chain*, as a put and the appends after it do. A write that erases the state
//! ends the current chain, and is also the place to hide the writes that no result shows.
//!
//! The guide only chooses what the search tries first. A wrong guide costs time, and never changes a verdict.

use std::collections::hash_map::Entry;

use rustc_hash::FxHashMap;

use super::facts::Facts;
use super::steps::Numbered;
use crate::history::NEVER;
use crate::linearizability::Resource;

/// No operation, and the rank of a write that no result shows.
const NONE: u32 = u32::MAX;

/// The order in which to try the operations of one object.
#[derive(Debug)]
pub(super) struct Guide {
    /// Whether each operation writes a unique value.
    is_write: Vec<bool>,
    ranks: Vec<u32>,
    /// For a write, the write listed before it in the first result that shows it. For another operation, the last
    /// write in its result.
    predecessors: Vec<u32>,
    /// For a write, the last invocation among the writes of its chain and the operations that show them.
    last_calls: Vec<u32>,
}

/// Returns the state after an operation in a state, if the operation is possible there.
type Step<'a> = dyn FnMut(u32, u32) -> Result<Option<u32>, Resource> + 'a;

impl Guide {
    /// Returns the guide, or `None` if no result shows a unique value, or if writes need no guide because their own
    /// results tell them apart.
    pub(super) fn new(facts: &Facts, model: &dyn Numbered) -> Option<Self> {
        let values = Values::of(facts, model);
        let mut is_write = vec![false; facts.len()];
        for &op in values.writers.values().filter(|&&op| values.is_unique(op, facts)) {
            is_write[op as usize] = true;
        }
        let ops = 0..facts.len() as u32;
        let writes = ops.clone().filter(|&op| is_write[op as usize] && !facts.is_crashed(op));
        let writes: Vec<u32> = writes.collect();
        // A write that only echoes its own value says nothing about the order.
        let answer = |op: u32| {
            let values = &values;
            values.results(op, facts).iter().filter(move |it| values.writers.get(it) != Some(&op))
        };
        let different = writes.windows(2).filter(|it| answer(it[0]).ne(answer(it[1]))).count();
        if 2 * different >= writes.len() {
            return None;
        }
        let (mut ranks, mut predecessors) = (vec![NONE; facts.len()], vec![NONE; facts.len()]);
        // The first write of each write's chain, which holds the chain's last invocation until the end.
        let mut heads: Vec<u32> = ops.clone().collect();
        let mut last_calls: Vec<u32> = ops.clone().map(|op| facts.call(op)).collect();
        let (mut rank, mut shows_a_write) = (0, false);
        for op in ops.clone().filter(|&op| !is_write[op as usize] && !facts.is_crashed(op)) {
            let shown = values.results(op, facts).iter().filter_map(|it| values.writers.get(it));
            let could_see = |&write: &u32| {
                write != NONE && is_write[write as usize] && facts.call(write) < facts.ret(op)
            };
            let mut predecessor = NONE;
            for write in shown.copied().filter(could_see) {
                let index = write as usize;
                if ranks[index] == NONE {
                    (ranks[index], predecessors[index]) = (rank, predecessor);
                    heads[index] = heads.get(predecessor as usize).copied().unwrap_or(write);
                    (rank, shows_a_write) = (rank + 1, true);
                }
                let last_call = &mut last_calls[heads[index] as usize];
                *last_call = facts.call(op).max(facts.call(write)).max(*last_call);
                predecessor = write;
            }
            (ranks[op as usize], predecessors[op as usize]) = (rank, predecessor);
            rank += 1;
        }
        let last_call = |op: u32| match facts.is_crashed(op) && ranks[op as usize] == NONE {
            true => NEVER,
            false => last_calls[heads[op as usize] as usize],
        };
        let last_calls = ops.map(last_call).collect();
        shows_a_write.then_some(Guide { is_write, ranks, predecessors, last_calls })
    }

    /// Returns the position of `op` in the likely order. An operation that writes no unique value is placed where it
    /// was invoked, and a write right before the first operation that shows it, or last if none does.
    pub(super) fn rank(&self, op: u32) -> u32 {
        self.ranks[op as usize]
    }

    /// Returns the operation that should take effect next in `state`, where `returning` is about to return. `open`
    /// lists the pending operations that have not taken effect, except reads.
    pub(super) fn choose(
        &self,
        facts: &Facts,
        returning: u32,
        open: &[u32],
        state: u32,
        step: &mut Step<'_>,
    ) -> Result<u32, Resource> {
        let now = facts.ret(returning);
        let is_write = |op: u32| self.is_write[op as usize];
        let predecessor = |op: u32| Some(self.predecessors[op as usize]).filter(|&it| it != NONE);
        let continues_chain = |op: u32| is_write(op) && predecessor(op).is_some();
        let can_finish_chain = |op: u32| self.last_calls[op as usize] < now;
        let is_ready = |&op: &u32| {
            predecessor(op).is_none_or(|it| facts.call(it) < now && !open.contains(&it))
        };

        let mut needed = returning;
        while let Some(earlier) = predecessor(needed).filter(|it| open.contains(it)) {
            needed = earlier;
        }
        if continues_chain(needed) {
            return Ok(needed);
        }
        // What ranks lower goes first, unless `needed` would erase it before all its observers are invoked.
        let mut next = needed;
        for op in open.iter().copied().filter(is_ready) {
            if self.rank(op) < self.rank(next)
                && step(state, op)?.is_some()
                && (!is_write(op) || can_finish_chain(op) || !erases(needed, op, state, step)?)
            {
                next = op;
            }
        }
        if !is_write(next) || continues_chain(next) {
            return Ok(next);
        }
        // This is the last chance for the chains that `next` erases, above all the current one.
        for is_current in [true, false] {
            for op in open.iter().copied().filter(|&op| op != next && is_write(op)).filter(is_ready)
            {
                if continues_chain(op) == is_current
                    && can_finish_chain(op)
                    && erases(next, op, state, step)?
                {
                    return Ok(op);
                }
            }
        }
        Ok(next)
    }
}

/// Whether `op` leads from `state` to the same state with and without `earlier` before it.
fn erases(op: u32, earlier: u32, state: u32, step: &mut Step<'_>) -> Result<bool, Resource> {
    let (Some(after), Some(between)) = (step(state, op)?, step(state, earlier)?) else {
        return Ok(false);
    };
    Ok(step(between, op)? == Some(after))
}

/// The hashes of the values in arguments and results.
#[derive(Default)]
struct Values {
    /// The first operation with each value in its argument; [`NONE`] if operations of several classes have it.
    writers: FxHashMap<u64, u32>,
    /// The values in the results of all classes, and where those of each class end.
    results: Vec<u64>,
    ends: Vec<usize>,
    /// Whether each class has several operations.
    is_repeated: Vec<bool>,
}

impl Values {
    fn of(facts: &Facts, model: &dyn Numbered) -> Self {
        let (mut values, mut arguments) = (Values::default(), Vec::new());
        for op in 0..facts.len() as u32 {
            // Classes are numbered in the order of their first operations.
            let class = facts.class(op);
            if let Some(is_repeated) = values.is_repeated.get_mut(class as usize) {
                *is_repeated = true;
                continue;
            }
            model.values(class, &mut arguments, &mut values.results);
            values.ends.push(values.results.len());
            values.is_repeated.push(false);
            for value in arguments.drain(..) {
                match values.writers.entry(value) {
                    Entry::Vacant(entry) => drop(entry.insert(op)),
                    Entry::Occupied(entry) if *entry.get() == op => {}
                    Entry::Occupied(entry) => *entry.into_mut() = NONE,
                }
            }
        }
        values
    }

    /// Whether `writer`, an entry of `writers`, is the only operation with its value.
    fn is_unique(&self, writer: u32, facts: &Facts) -> bool {
        writer != NONE && !self.is_repeated[facts.class(writer) as usize]
    }

    fn results(&self, op: u32, facts: &Facts) -> &[u64] {
        let class = facts.class(op) as usize;
        let start = class.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.results[start..self.ends[class]]
    }
}
