//! The operations of one object as the search sees them: by number, without what they are.
//!
//! So the search is compiled once, and not once for each model.

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use super::places::Places;
use crate::history::NEVER;
use crate::linearizability::Problem;
use crate::model::Specification;

/// What the search knows of the operations.
#[derive(Debug)]
pub(super) struct Facts {
    /// The ranks of invocation and completion.
    times: Vec<(u32, u32)>,
    /// Equal operations share a class.
    classes: Vec<u32>,
    reads: Vec<bool>,
    /// Whether a way is all that counts, and not every state on all ways.
    pub(super) prune: bool,
    /// Crashed operations that make no difference.
    pub(super) skip: Vec<bool>,
    /// What operations touch, if that is known and not every way counts.
    pub(super) places: Option<Places>,
}

impl Facts {
    /// The facts, and one operation of each class. With `prune`, the specification may name operations that make no
    /// difference.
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
        let facts = Facts {
            times: calls.iter().map(|call| (call.call, call.ret)).collect(),
            classes: class,
            reads,
            prune,
            skip,
            places: if prune { Places::new(specification, calls) } else { None },
        };
        (facts, classes.into_keys().collect())
    }

    /// Returns the operations that overlap the time from the invocation of `first` to the rank `end`, with `class` as
    /// the class of `first`. Those that return after `end` count as crashed.
    pub(super) fn between(&self, first: u32, class: u32, end: u32) -> Facts {
        let begun = (0..self.len() as u32).take_while(|&op| self.call(op) < end);
        let ops: Vec<u32> = begun.filter(|&op| self.ret(op) > self.call(first)).collect();
        let ret = |op: u32| if self.ret(op) > end { NEVER } else { self.ret(op) };
        let skip = |&op: &u32| self.skip[op as usize] || ret(op) == NEVER && self.is_read(op);
        Facts {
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

    /// How many operations there are.
    pub(super) fn len(&self) -> usize {
        self.times.len()
    }

    /// The rank of its invocation.
    pub(super) fn call(&self, op: u32) -> u32 {
        self.times[op as usize].0
    }

    /// The rank of its completion.
    pub(super) fn ret(&self, op: u32) -> u32 {
        self.times[op as usize].1
    }

    /// Equal for equal operations.
    pub(super) fn class(&self, op: u32) -> u32 {
        self.classes[op as usize]
    }

    pub(super) fn is_read(&self, op: u32) -> bool {
        self.reads[op as usize]
    }

    pub(super) fn is_crashed(&self, op: u32) -> bool {
        self.ret(op) == NEVER
    }
}
