//! Model-independent metadata about the operations on one object.
//!
//! The search sees operations only as indices, so it is compiled once instead of once per model.

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::independence::OperationFootprints;
use crate::history::operation::NEVER;
use crate::model::Specification;
use crate::model::problem::Problem;

/// The per-operation metadata that the search uses.
#[derive(Debug)]
pub(super) struct OperationMetadata {
    /// The history positions of each operation's invocation and completion.
    times: Vec<(u32, u32)>,
    /// The equivalence class of each operation. Equal operations (same function, argument and
    /// result) share a class number.
    classes: Vec<u32>,
    reads: Vec<bool>,
    /// Whether the search may prune branches. It may if the caller needs only one valid order, and
    /// not every reachable state.
    pub(super) prune: bool,
    /// Whether the search may skip each operation, because it is indeterminate and cannot affect
    /// the verdict.
    pub(super) skip: Vec<bool>,
    /// The parts of the state, such as keys, that each operation touches. `None` if they are
    /// unknown or pruning is off.
    pub(super) places: Option<OperationFootprints>,
}

impl OperationMetadata {
    /// Returns the metadata, and the distinct operations indexed by class number. With `prune`,
    /// operations that the specification reports as unneeded are marked to be skipped.
    pub(super) fn of<'a, S: Specification>(
        problem: &Problem<'a, S>,
        prune: bool,
    ) -> (Self, Vec<&'a S::Operation>) {
        let &Problem { specification, calls, .. } = problem;
        let mut classes: IndexMap<&S::Operation, (), FxBuildHasher> = IndexMap::default();
        let class = calls.iter().map(|call| classes.insert_full(&call.operation, ()).0 as u32);
        let class = class.collect();
        let reads: Vec<bool> =
            calls.iter().map(|call| specification.is_read(&call.operation)).collect();
        let mut skip = match prune {
            true => specification.unneeded(calls),
            false => vec![false; calls.len()],
        };
        for (op, skip) in skip.iter_mut().enumerate() {
            *skip |= calls[op].ret == NEVER && reads[op];
        }
        let metadata = OperationMetadata {
            times: calls.iter().map(|call| (call.call, call.ret)).collect(),
            classes: class,
            reads,
            prune,
            skip,
            places: if prune { OperationFootprints::new(specification, calls) } else { None },
        };
        (metadata, classes.into_keys().collect())
    }

    /// Returns the metadata of the operations that overlap the period from the invocation of
    /// `first` to the history position `end`. `first` gets the class number `class`. Operations
    /// that complete after `end` become indeterminate.
    pub(super) fn restricted_to_period(
        &self,
        first: u32,
        class: u32,
        end: u32,
    ) -> OperationMetadata {
        let invoked = (0..self.len() as u32).take_while(|&op| self.call(op) < end);
        let ops: Vec<u32> = invoked.filter(|&op| self.ret(op) > self.call(first)).collect();
        let ret = |op: u32| if self.ret(op) > end { NEVER } else { self.ret(op) };
        let skip = |&op: &u32| self.skip[op as usize] || ret(op) == NEVER && self.is_read(op);
        OperationMetadata {
            times: ops.iter().map(|&op| (self.call(op), ret(op))).collect(),
            classes: ops
                .iter()
                .map(|&op| if op == first { class } else { self.class(op) })
                .collect(),
            reads: ops.iter().map(|&op| self.is_read(op)).collect(),
            prune: self.prune,
            skip: ops.iter().map(skip).collect(),
            places: None,
        }
    }

    /// Returns the number of operations.
    pub(super) fn len(&self) -> usize {
        self.times.len()
    }

    /// Returns the number of operations that were invoked before `op` completed, or 0 for `None`.
    pub(super) fn invoked_before_completion(&self, op: Option<u32>) -> usize {
        op.map_or(0, |op| self.times.partition_point(|&(call, _)| call < self.ret(op)))
    }

    /// Returns the position of the invocation of `op` in the history.
    pub(super) fn call(&self, op: u32) -> u32 {
        self.times[op as usize].0
    }

    /// Returns the position of the completion of `op` in the history.
    pub(super) fn ret(&self, op: u32) -> u32 {
        self.times[op as usize].1
    }

    /// Returns the equivalence class of `op`: a number that it shares with all equal operations.
    pub(super) fn class(&self, op: u32) -> u32 {
        self.classes[op as usize]
    }

    pub(super) fn is_read(&self, op: u32) -> bool {
        self.reads[op as usize]
    }

    pub(super) fn is_indeterminate(&self, op: u32) -> bool {
        self.ret(op) == NEVER
    }
}
