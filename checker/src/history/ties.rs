//! The order of events that have the same time.

use rustc_hash::FxHashMap;

use super::operation::{History, NEVER, OpId};

/// Two operations of one process, of which the second was invoked at the time at which the first
/// completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tie {
    pub(crate) first: OpId,
    pub(crate) second: OpId,
}

impl History {
    /// Returns the ties between the operations `ids`. Those of one process are in order.
    pub(crate) fn ties_among(&self, mut ids: Vec<OpId>) -> Vec<Tie> {
        crate::common::sort::by_key(&mut ids, |id| id.0);
        let mut latest = FxHashMap::default();
        let tie_before = |id: OpId| {
            let second = self.operation(id);
            let first = latest.insert(second.process(), second)?;
            let is_tie = first.ret() != NEVER && first.return_time() == second.call_time();
            is_tie.then(|| Tie { first: first.id(), second: id })
        };
        ids.into_iter().filter_map(tie_before).collect()
    }

    /// Returns a copy in which each time has all other invocations, then the completion and the
    /// invocation of each of `ties` in turn, then all other completions. The ties of one process
    /// must be in their own order, and no two may share their first or their second operation.
    pub(crate) fn with_ties(&self, ties: &mut dyn Iterator<Item = &Tie>) -> History {
        let mut places = vec![0; self.ranks.len() as usize];
        for ret in self.columns.ret.iter().filter(|ret| **ret != NEVER) {
            places[*ret as usize] = usize::MAX;
        }
        for (position, tie) in ties.enumerate() {
            places[self.operation(tie.first).ret() as usize] = 2 * position + 1;
            places[self.operation(tie.second).call() as usize] = 2 * position + 2;
        }
        self.with_places(&places)
    }

    /// Returns a copy in which the events of each time are in the order of the file.
    pub(crate) fn with_ties_as_listed(&self) -> History {
        let events = (0..self.ranks.len()).map(|rank| self.ranks.event_at(rank) as usize);
        self.with_places(&Vec::from_iter(events))
    }

    /// Returns a copy in which the events of each time are sorted by `places`, one for each rank.
    fn with_places(&self, places: &[usize]) -> History {
        let time = |rank: u32| self.times.get(self.ranks.event_at(rank));
        let mut copy = self.clone();
        copy.sort_events(|rank| (time(rank), places[rank as usize]));
        copy.has_unordered_ties = false;
        copy
    }

    /// Sorts the real-time order by `key`, which receives the present ranks.
    pub(super) fn sort_events<K: Ord>(&mut self, key: impl Fn(u32) -> K + Sync) {
        let ranks = self.ranks.sort_by_key(key);
        for rank in self.columns.call.iter_mut().chain(&mut self.columns.ret) {
            // Indeterminate operations keep `NEVER` as their completion position.
            *rank = ranks.get(*rank as usize).copied().unwrap_or(NEVER);
        }
    }
}
