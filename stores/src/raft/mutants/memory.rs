//! What planted bugs remember, and a correct node does not; and what they do with it.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use super::Bug;
use crate::kv;
use crate::raft::log::Index;
use crate::raft::{Leader, Raft};
use crate::replica::{Effects, NodeId, RequestId, Time};

/// It is empty unless a bug is planted.
#[derive(Clone, Debug, Default)]
pub(in crate::raft) struct Memory {
    /// Clients of earlier leaderships that wait for the entry at an index.
    waiting: BTreeMap<Index, RequestId>,
    /// When this leader last checked that it has a majority.
    checked: Time,
    /// What followers had matched when this node last led.
    matched: BTreeMap<NodeId, Index>,
}

impl Raft {
    /// A leadership ends.
    pub(in crate::raft) fn remember_leadership(&mut self, leader: &mut Leader) {
        if self.bug(Bug::AnsweredByIndex) {
            self.memory.waiting.append(&mut mem::take(&mut leader.writes));
        }
        if self.bug(Bug::MatchRemembered) {
            self.memory.matched =
                leader.followers.iter_mut().map(|(id, it)| (id, it.matched)).collect();
        }
    }

    /// A leadership begins.
    pub(in crate::raft) fn recall_leadership(&self, leader: &mut Leader) {
        for (id, progress) in leader.followers.iter_mut() {
            progress.matched = self.memory.matched.get(&id).copied().unwrap_or(0);
        }
    }

    /// An entry has been applied: answers whoever waits for its index since an earlier leadership.
    pub(in crate::raft) fn answer_by_index(
        &mut self,
        index: Index,
        output: &kv::Output,
        out: &mut Effects<Self>,
    ) {
        if let Some(id) = self.memory.waiting.remove(&index) {
            out.reply_at_once(id, Ok(output.clone()));
        }
    }

    /// A leader has just checked that it has a majority.
    pub(in crate::raft) fn remember_check(&mut self, now: Time) {
        self.memory.checked = now;
    }

    /// When that was.
    pub(in crate::raft) fn last_check(&self) -> Time {
        self.memory.checked
    }

    /// The state before the last entry that a snapshot is to cover.
    pub(in crate::raft) fn state_before(&self, last: Index) -> kv::Store {
        let earlier = self.snapshot.as_ref().map(|earlier| earlier.state.clone());
        let mut state = earlier.unwrap_or_else(|| self.store.emptied());
        for entry in (self.log.base().index + 1..last).filter_map(|at| self.log.get(at)) {
            entry.payload.execute(&mut state);
        }
        state
    }
}

/// A command whose repetitions are recognised by what it does.
pub(super) fn named_by_content(command: &kv::Command) -> Option<kv::Session> {
    let session = command.session.as_ref()?;
    let client = Arc::from(format!("{} {:?}", session.client, command.op));
    Some(kv::Session { client, sequence: 1 })
}
