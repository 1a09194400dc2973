//! Extra state that only planted bugs need, and the code that uses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::kv;
use crate::kv::session::Session;
use crate::kv::transaction::Step;
use crate::raft::log::Index;
use crate::raft::{Leader, Raft, RoleState};
use crate::replica::effects::Effects;
use crate::replica::{NodeId, RequestId, Time};

/// State used by planted bugs; empty in a correct node.
#[derive(Clone, Debug, Default)]
pub(in crate::raft) struct BugState {
    /// Pending client writes from this node's earlier terms as leader, by log index.
    stale_writes: BTreeMap<Index, RequestId>,
    /// Time at which this leader last checked that it was still in contact with a majority.
    pub(in crate::raft) last_quorum_check: Time,
    /// Match index of each follower when this node was last the leader.
    matched: BTreeMap<NodeId, Index>,
    /// The last write of the transaction that is being proposed.
    pub(super) withheld_write: Option<Step>,
}

impl BugState {
    /// Keeps the pending `writes` of a leader that steps down, and returns none to be refused.
    pub(in crate::raft) fn keep_writes(
        &mut self,
        writes: BTreeMap<Index, RequestId>,
    ) -> BTreeMap<Index, RequestId> {
        self.stale_writes.extend(writes);
        BTreeMap::new()
    }

    /// Keeps the match indices of a `leader` that steps down.
    pub(in crate::raft) fn keep_matches(&mut self, mut leader: Box<Leader>) -> Box<Leader> {
        self.matched =
            leader.followers.iter_mut().map(|(id, progress)| (id, progress.matched)).collect();
        leader
    }

    /// Gives a new `leader` the match indices from its previous leadership.
    pub(in crate::raft) fn with_old_matches(&self, mut leader: Leader) -> Leader {
        for (id, progress) in leader.followers.iter_mut() {
            progress.matched = self.matched.get(&id).copied().unwrap_or(0);
        }
        leader
    }
}

impl Raft {
    /// Sends the `output` of the entry that was just applied to the client whose write had that index
    /// in an earlier term, unless a client of this term waits for it.
    pub(in crate::raft) fn reply_to_stale_client(
        &mut self,
        output: &kv::Output,
        out: &mut Effects<Self>,
    ) {
        let index = self.applied;
        if !matches!(&self.state, RoleState::Leader(leader) if leader.writes.contains_key(&index))
            && let Some(id) = self.bug_state.stale_writes.remove(&index)
        {
            out.reply_at_once(id, Ok(output.clone()));
        }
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
pub(super) fn session_from_content(command: &kv::Command) -> Option<Session> {
    let session = command.session.as_ref()?;
    let client = Arc::from(format!("{} {:?}", session.client, command.op));
    Some(Session { client, sequence: 1 })
}
