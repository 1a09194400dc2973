//! Extra state that only planted bugs need, and the code that uses it.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use super::Bug;
use crate::kv;
use crate::raft::log::Index;
use crate::raft::{Leader, Raft};
use crate::replica::{Effects, NodeId, RequestId, Time};

/// State used by planted bugs; empty in a correct node.
#[derive(Clone, Debug, Default)]
pub(in crate::raft) struct BugState {
    /// Pending client writes from this node's earlier terms as leader, by log index.
    stale_writes: BTreeMap<Index, RequestId>,
    /// Time of this leader's last quorum check.
    last_quorum_check: Time,
    /// Match index of each follower when this node was last the leader.
    matched: BTreeMap<NodeId, Index>,
}

impl Raft {
    /// Saves the leader state that a planted bug carries over when the node steps down.
    pub(in crate::raft) fn save_leader_state(&mut self, leader: &mut Leader) {
        if self.bug(Bug::AnsweredByIndex) {
            self.bug_state.stale_writes.append(&mut mem::take(&mut leader.writes));
        }
        if self.bug(Bug::MatchRemembered) {
            self.bug_state.matched =
                leader.followers.iter_mut().map(|(id, progress)| (id, progress.matched)).collect();
        }
    }

    /// Restores the saved match indices when the node becomes leader.
    pub(in crate::raft) fn restore_leader_state(&self, leader: &mut Leader) {
        for (id, progress) in leader.followers.iter_mut() {
            progress.matched = self.bug_state.matched.get(&id).copied().unwrap_or(0);
        }
    }

    /// Replies with `output` to a client from an earlier term that is waiting for `index`, even if
    /// a different entry was applied there.
    pub(in crate::raft) fn reply_by_index(
        &mut self,
        index: Index,
        output: &kv::Output,
        out: &mut Effects<Self>,
    ) {
        if let Some(id) = self.bug_state.stale_writes.remove(&index) {
            out.reply_at_once(id, Ok(output.clone()));
        }
    }

    /// Records the time of a quorum check.
    pub(in crate::raft) fn record_quorum_check(&mut self, now: Time) {
        self.bug_state.last_quorum_check = now;
    }

    /// Returns the time of the last quorum check.
    pub(in crate::raft) fn last_check(&self) -> Time {
        self.bug_state.last_quorum_check
    }

    /// Rebuilds the state machine as it was just before the entry at index `last`.
    pub(in crate::raft) fn state_before(&self, last: Index) -> kv::Store {
        let earlier = self.snapshot.as_ref().map(|earlier| earlier.state.clone());
        let mut state = earlier.unwrap_or_else(|| self.store.emptied());
        for entry in (self.log.base().index + 1..last).filter_map(|at| self.log.get(at)) {
            entry.payload.execute(&mut state);
        }
        state
    }
}

/// Returns a session derived from the command's content, so that identical commands count as
/// duplicates.
pub(super) fn session_from_content(command: &kv::Command) -> Option<kv::Session> {
    let session = command.session.as_ref()?;
    let client = Arc::from(format!("{} {:?}", session.client, command.op));
    Some(kv::Session { client, sequence: 1 })
}
