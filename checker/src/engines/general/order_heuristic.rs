//! A search heuristic that infers a likely order of the writes from the results of reads.
//!
//! Two concurrent appends to a list or a queue are valid in either order, and only a much later
//! result reveals which came first. A search that guesses wrong must undo everything in between.
//! But tests usually write each value once, so the results reveal the order: writes took effect in
//! the order in which their values were first returned.
//!
//! The writes whose values appear together in one result form a *write sequence*, such as a put and
//! the appends after it. A write that overwrites the state ends the current sequence. Writes that
//! appear in no result can be linearized just before such an overwrite.
//!
//! The heuristic only chooses what the search tries first. A wrong guess costs time, but never
//! changes a verdict.

use std::collections::hash_map::Entry;

use rustc_hash::FxHashMap;

use super::metadata::OperationMetadata;
use super::transition_cache::InternedModel;
use crate::history::operation::NEVER;
use crate::model::budget::Resource;

/// Sentinel that means "no operation". It is also the likely position of a write whose value was
/// never returned, so that such a write sorts last.
const NONE: u32 = u32::MAX;

/// A guess at the linearization order of one object's operations, which tells the search what to
/// try first.
#[derive(Debug)]
pub(super) struct OrderHeuristic {
    /// Whether each operation writes a unique value.
    is_write: Vec<bool>,
    likely_positions: Vec<u32>,
    /// For each operation, the write that probably comes just before it, judging by the lists that
    /// reads returned. For a write, this is the write of the preceding list element. For any other
    /// operation, it is the write of the last element in its result.
    predecessors: Vec<u32>,
    /// For each write, the history position before which the search should avoid overwriting it. By
    /// that position, the reads that returned its value have been invoked, and so have the writes
    /// of the other values in those results.
    last_calls: Vec<u32>,
}

/// The model's transition function on integer IDs: takes a state and an operation, and returns the
/// next state, or `None` if the operation is impossible in that state.
type StepFn<'a> = dyn FnMut(u32, u32) -> Result<Option<u32>, Resource> + 'a;

impl OrderHeuristic {
    /// Builds the heuristic. Returns `None` if it would not help: no result contains a uniquely
    /// written value, or the writes' own results already reveal their order.
    pub(super) fn new(metadata: &OperationMetadata, model: &dyn InternedModel) -> Option<Self> {
        let values = ValueIndex::of(metadata, model);
        let mut is_write = vec![false; metadata.len()];
        for &op in values.writers.values().filter(|&&op| values.is_unique(op, metadata)) {
            is_write[op as usize] = true;
        }
        let ops = 0..metadata.len() as u32;
        let writes =
            ops.clone().filter(|&op| is_write[op as usize] && !metadata.is_indeterminate(op));
        let writes: Vec<u32> = writes.collect();
        // Some writes return the value that they wrote. Ignore that value, because it reveals
        // nothing about the order of writes.
        let other_results = |op: u32| {
            let values = &values;
            values
                .result_hashes(op, metadata)
                .iter()
                .filter(move |it| values.writers.get(it) != Some(&op))
        };
        let different =
            writes.windows(2).filter(|it| other_results(it[0]).ne(other_results(it[1]))).count();
        if 2 * different >= writes.len() {
            return None;
        }
        let (mut likely_positions, mut predecessors) =
            (vec![NONE; metadata.len()], vec![NONE; metadata.len()]);
        // Writes whose values appear in the same result form a sequence, such as a put and its
        // appends. `heads` maps each write to the first write of its sequence. `last_calls` stores
        // the sequence's latest invocation at the index of that first write.
        let mut heads: Vec<u32> = ops.clone().collect();
        let mut last_calls: Vec<u32> = ops.clone().map(|op| metadata.call(op)).collect();
        let (mut likely_position, mut shows_a_write) = (0, false);
        for op in ops.clone().filter(|&op| !is_write[op as usize] && !metadata.is_indeterminate(op))
        {
            let shown =
                values.result_hashes(op, metadata).iter().filter_map(|it| values.writers.get(it));
            let could_see = |&write: &u32| {
                write != NONE && is_write[write as usize] && metadata.call(write) < metadata.ret(op)
            };
            let mut predecessor = NONE;
            for write in shown.copied().filter(could_see) {
                let index = write as usize;
                if likely_positions[index] == NONE {
                    (likely_positions[index], predecessors[index]) = (likely_position, predecessor);
                    heads[index] = heads.get(predecessor as usize).copied().unwrap_or(write);
                    (likely_position, shows_a_write) = (likely_position + 1, true);
                }
                let last_call = &mut last_calls[heads[index] as usize];
                *last_call = metadata.call(op).max(metadata.call(write)).max(*last_call);
                predecessor = write;
            }
            (likely_positions[op as usize], predecessors[op as usize]) =
                (likely_position, predecessor);
            likely_position += 1;
        }
        let last_call = |op: u32| match metadata.is_indeterminate(op)
            && likely_positions[op as usize] == NONE
        {
            true => NEVER,
            false => last_calls[heads[op as usize] as usize],
        };
        let last_calls = ops.map(last_call).collect();
        shows_a_write.then_some(OrderHeuristic {
            is_write,
            likely_positions,
            predecessors,
            last_calls,
        })
    }

    /// Returns the likely position of `op` in the linearization. A write of a unique value comes
    /// just before the first operation that returned the value, or last if none did. Other
    /// operations are in invocation order.
    pub(super) fn likely_position(&self, op: u32) -> u32 {
        self.likely_positions[op as usize]
    }

    /// Returns the operation that should be linearized next in `state`, when the operation
    /// `returning` is about to complete. `open` lists the pending operations that have not taken
    /// effect, except reads.
    pub(super) fn choose_next_operation(
        &self,
        metadata: &OperationMetadata,
        returning: u32,
        open: &[u32],
        state: u32,
        step: &mut StepFn<'_>,
    ) -> Result<u32, Resource> {
        let now = metadata.ret(returning);
        let is_write = |op: u32| self.is_write[op as usize];
        let predecessor = |op: u32| Some(self.predecessors[op as usize]).filter(|&it| it != NONE);
        let continues_chain = |op: u32| is_write(op) && predecessor(op).is_some();
        let can_finish_chain = |op: u32| self.last_calls[op as usize] < now;
        let is_ready = |&op: &u32| {
            predecessor(op).is_none_or(|it| metadata.call(it) < now && !open.contains(&it))
        };

        // An operation that changes nothing is probably a read that the model does not declare.
        for op in open.iter().copied().filter(|&op| !is_write(op)).filter(is_ready) {
            if !metadata.is_indeterminate(op) && step(state, op)? == Some(state) {
                return Ok(op);
            }
        }
        let mut needed = returning;
        while let Some(earlier) = predecessor(needed).filter(|it| open.contains(it)) {
            needed = earlier;
        }
        if continues_chain(needed) {
            return Ok(needed);
        }
        // Prefer the operation that comes first in the likely order. But skip a write that `needed`
        // would overwrite before all reads of its value have been invoked, or that can follow
        // `needed` and overwrite it.
        let mut next = needed;
        for op in open.iter().copied().filter(is_ready) {
            if self.likely_position(op) < self.likely_position(next)
                && step(state, op)?.is_some()
                && (!is_write(op)
                    || can_finish_chain(op)
                    || !hides_effect_of(needed, op, state, step)?
                        && !hides_effect_of(op, needed, state, step)?)
            {
                next = op;
            }
        }
        if !is_write(next) || continues_chain(next) {
            return Ok(next);
        }
        // `next` may overwrite other pending writes, so try to linearize those first. Prefer writes
        // that extend an earlier write, and then others that need the current state, such as the first
        // append to an empty list.
        let mut hidden = Vec::new();
        for op in open.iter().copied().filter(|&op| op != next && is_write(op)).filter(is_ready) {
            if can_finish_chain(op) && hides_effect_of(next, op, state, step)? {
                let overwrites = !continues_chain(op) && hides_effect_of(op, next, state, step)?;
                hidden.push((!continues_chain(op), overwrites, self.likely_position(op), op));
            }
        }
        Ok(hidden.into_iter().min().map_or(next, |(.., op)| op))
    }
}

/// Returns `true` if `op` hides the effect of `earlier`: starting from `state`, the state after
/// `op` is the same whether or not `earlier` runs first.
fn hides_effect_of(
    op: u32,
    earlier: u32,
    state: u32,
    step: &mut StepFn<'_>,
) -> Result<bool, Resource> {
    let (Some(after), Some(between)) = (step(state, op)?, step(state, earlier)?) else {
        return Ok(false);
    };
    Ok(step(between, op)? == Some(after))
}

/// Hashes of the values that appear in the operations' arguments and results, for matching reads
/// with writes.
#[derive(Default)]
struct ValueIndex {
    /// Maps a value's hash to the first operation that has the value in its argument. The entry is
    /// [`NONE`] if two different operations have it, so that its writer is ambiguous.
    writers: FxHashMap<u64, u32>,
    /// The hashes of the values in all results, concatenated. Identical operations share one
    /// result. `ends` holds the offset at which each result ends.
    results: Vec<u64>,
    ends: Vec<usize>,
    /// For each distinct operation, whether it occurs more than once in the history.
    is_repeated: Vec<bool>,
}

impl ValueIndex {
    fn of(metadata: &OperationMetadata, model: &dyn InternedModel) -> Self {
        let (mut values, mut arguments) = (ValueIndex::default(), Vec::new());
        for op in 0..metadata.len() as u32 {
            // Identical operations share a class number, and numbers are assigned in order of first
            // appearance. So if this number is already in the table, the operation is a repeat.
            let class = metadata.class(op);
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

    /// Returns `true` if `writer`, an entry of `writers`, is the only operation that writes its
    /// value.
    fn is_unique(&self, writer: u32, metadata: &OperationMetadata) -> bool {
        writer != NONE && !self.is_repeated[metadata.class(writer) as usize]
    }

    fn result_hashes(&self, op: u32, metadata: &OperationMetadata) -> &[u64] {
        let class = metadata.class(op) as usize;
        let start = class.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.results[start..self.ends[class]]
    }
}
