//! The indeterminate operations of a history, on which a search can draw once they are invoked.

use std::ops::Range;

use super::persistent::RankSet;

/// An indeterminate operation. Those of one class are interchangeable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct Reserved {
    pub(in super::super) class: i64,
    pub(in super::super) call: u32,
    /// Index of the operation in the history.
    pub(in super::super) index: u32,
}

/// Indeterminate operations, ranked by class and then by invocation. A search state holds the ranks
/// that it has not used.
pub(in super::super) struct Reserve(Vec<Reserved>);

impl Reserve {
    pub(in super::super) fn new(mut operations: Vec<Reserved>) -> Self {
        operations.sort_unstable();
        Reserve(operations)
    }

    pub(in super::super) fn get(&self, rank: u32) -> Reserved {
        self.0[rank as usize]
    }

    /// Returns the set of all ranks.
    pub(in super::super) fn all(&self) -> RankSet {
        let mut all = RankSet::empty(self.0.len());
        (0..self.0.len() as u32).for_each(|rank| all.toggle(rank));
        all
    }

    /// Returns the first `unused` rank of `class`, if its operation is invoked before `position`.
    pub(in super::super) fn first(
        &self,
        unused: &RankSet,
        class: i64,
        position: u32,
    ) -> Option<u32> {
        let is_available =
            |&rank: &u32| self.get(rank).class == class && self.get(rank).call < position;
        unused.next(self.rank_of(class, 0)).filter(is_available)
    }

    /// Returns the ranks of the operations of `class` that are invoked before `position`, starting
    /// from the first `unused` one.
    pub(in super::super) fn available(
        &self,
        unused: &RankSet,
        class: i64,
        position: u32,
    ) -> Range<u32> {
        self.first(unused, class, position)
            .map_or(0..0, |first| first..self.rank_of(class, position))
    }

    /// Returns the number of operations that rank before one of `class` invoked at `position`.
    fn rank_of(&self, class: i64, position: u32) -> u32 {
        self.0.partition_point(|other| (other.class, other.call) < (class, position)) as u32
    }
}
