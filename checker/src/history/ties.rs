//! The order of events that have the same time.

use super::operation::{History, NEVER, OpId};

/// Two operations of one process, of which the second was invoked at the time at which the first
/// completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tie {
    pub(crate) first: OpId,
    pub(crate) second: OpId,
}

impl History {
    /// Orders the events of each time anew: all other invocations, then the completion and the
    /// invocation of each of `ties` in turn, then all other completions. The ties of one process
    /// must be in their own order, and no two may share their first or their second operation.
    pub(crate) fn order_ties(&mut self, ties: &mut dyn Iterator<Item = &Tie>) {
        let mut places = vec![0; self.ranks.len() as usize];
        for ret in self.columns.ret.iter().filter(|ret| **ret != NEVER) {
            places[*ret as usize] = usize::MAX;
        }
        for (position, tie) in ties.enumerate() {
            places[self.operation(tie.first).ret() as usize] = 2 * position + 1;
            places[self.operation(tie.second).call() as usize] = 2 * position + 2;
        }
        let time = |rank: u32| self.times.get(self.ranks.event_at(rank));
        let times = Vec::from_iter((0..self.ranks.len()).map(time));
        self.sort_events(|rank| (times[rank as usize], places[rank as usize]));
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
