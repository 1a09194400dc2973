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
    /// Time at which this leader last checked that it was still in contact with a majority.
    last_quorum_check: Time,
    /// Match index of each follower when this node was last the leader.
    matched: BTreeMap<NodeId, Index>,
}

impl Raft {
    /// Called when a leader steps down. Saves its pending writes or its followers' match indices,
    /// if the enabled planted bug wrongly keeps them.
    pub(in crate::raft) fn save_stale_leader_state(&mut self, leader: &mut Leader) {
        if self.has_bug(Bug::AnsweredByIndex) {
            self.bug_state.stale_writes.append(&mut mem::take(&mut leader.writes));
        }
        if self.has_bug(Bug::MatchRemembered) {
            self.bug_state.matched =
                leader.followers.iter_mut().map(|(id, progress)| (id, progress.matched)).collect();
        }
    }

    /// Gives a new leader the match indices from its previous leadership. They are all 0 unless the
    /// planted bug `match-remembered` saved them.
    pub(in crate::raft) fn restore_stale_match_indices(&self, leader: &mut Leader) {
        for (id, progress) in leader.followers.iter_mut() {
            progress.matched = self.bug_state.matched.get(&id).copied().unwrap_or(0);
        }
    }

    /// Implements the planted bug `answered-by-index`: sends `output` to the client whose write had
    /// log index `index` in an earlier term, even if a different entry was applied there.
    pub(in crate::raft) fn reply_to_stale_client_by_index(
        &mut self,
        index: Index,
        output: &kv::Output,
        out: &mut Effects<Self>,
    ) {
        if let Some(id) = self.bug_state.stale_writes.remove(&index) {
            out.reply_at_once(id, Ok(output.clone()));
        }
    }

    /// Records when the leader last checked its contact with a majority, for the planted bug
    /// `lease-from-check`.
    pub(in crate::raft) fn record_quorum_check(&mut self, now: Time) {
        self.bug_state.last_quorum_check = now;
    }

    /// Returns the time at which the leader last checked its contact with a majority.
    pub(in crate::raft) fn last_quorum_check_time(&self) -> Time {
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

/// Returns a session ID derived from the command's content, so that two identical commands wrongly
/// count as a retry.
pub(super) fn session_from_content(command: &kv::Command) -> Option<kv::Session> {
    let session = command.session.as_ref()?;
    let client = Arc::from(format!("{} {:?}", session.client, command.op));
    Some(kv::Session { client, sequence: 1 })
}
