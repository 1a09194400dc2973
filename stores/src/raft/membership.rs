//! Cluster membership, changed one server at a time (§4.1).
//!
//! A configuration is a log entry and takes effect as soon as it is in a node's log, committed or
//! not. If it is truncated, the previous configuration applies again. Majorities of two
//! configurations that differ by one voter always intersect, so joint consensus (§4.3) is not
//! needed. The thesis has a bug here (Ongaro, "bug in single-server membership changes", raft-dev,
//! 2015): two successive leaders may each start a change from the same configuration. A leader
//! therefore starts no change until an entry of its own term is committed; after that, no other
//! node can commit a change that this leader lacks. It also runs only one change at a time.
//!
//! A new server first catches up in rounds, as a non-voting learner (§4.2.1), and becomes a voter
//! after a round that is shorter than an election timeout. A removed leader continues to lead,
//! without counting itself, until its removal is committed, and then steps down (§4.2.2). A server
//! that is unaware of its removal causes no elections (§4.2.3), because of pre-vote and because
//! nodes with a leader ignore candidates. Nodes also vote for non-members, since the candidate may
//! have a configuration that the voter has not yet received.
//!
//! Pre-vote and check quorum must therefore stay enabled in a cluster whose members change. A
//! server that has lost its disk must be removed and added under an unused ID, because it could
//! otherwise vote twice in one term.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::events::Note;
use super::log::{Index, Payload};
use super::mutants::Bug;
use super::replication::Progress;
use super::{Raft, RoleState, mutants};
use crate::kv::Output;
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeSet;
use crate::replica::{Admin, NodeId, Refusal, RequestId, Time};

/// A configuration of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Servers that count towards majorities in elections and commits.
    pub voters: NodeSet,
    /// Servers that receive the log but do not vote.
    pub learners: NodeSet,
    /// Addresses of added servers, where the request supplied one.
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

impl Membership {
    /// Creates a configuration with these voters and no learners.
    pub(crate) fn of(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    /// Returns `true` if `node` is a voter.
    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    /// Returns the approximate size in bytes.
    pub(super) fn size(&self) -> usize {
        const BYTES_PER_MEMBER: usize = 8;
        let addresses: usize = self.addresses.values().map(|address| address.len()).sum();
        BYTES_PER_MEMBER * self.voters_and_learners().count() + addresses
    }

    /// Iterates over voters and learners in id order.
    fn voters_and_learners(&self) -> impl Iterator<Item = NodeId> {
        self.voters.iter().chain(self.learners.iter()).copied().collect::<NodeSet>().into_iter()
    }

    fn with_learner(mut self, node: NodeId, address: Option<Arc<str>>) -> Self {
        self.learners.insert(node);
        self.addresses.extend(address.map(|address| (node, address)));
        self
    }

    fn with_voter(mut self, node: NodeId) -> Self {
        self.learners.remove(node);
        self.voters.insert(node);
        self
    }

    fn without(mut self, node: NodeId) -> Self {
        self.learners.remove(node);
        self.voters.remove(node);
        self.addresses.remove(&node);
        self
    }
}

/// A node's history of cluster configurations: the one from its snapshot or initial members,
/// followed by the configuration entries in its log.
#[derive(Clone, Debug)]
pub(super) struct ConfigurationHistory {
    base: Arc<Membership>,
    in_log: Vec<(Index, Arc<Membership>)>,
}

impl ConfigurationHistory {
    pub(super) fn new(base: Arc<Membership>) -> Self {
        ConfigurationHistory { base, in_log: Vec::new() }
    }

    /// Returns the current configuration.
    #[inline]
    fn latest(&self) -> &Arc<Membership> {
        self.in_log.last().map_or(&self.base, |(_, members)| members)
    }

    /// Returns the log index of the current configuration, or 0 if it comes from the snapshot or
    /// the initial members.
    pub(super) fn latest_index(&self) -> Index {
        self.in_log.last().map_or(0, |(index, _)| *index)
    }

    /// Returns the configuration in effect at `index`.
    pub(super) fn at(&self, index: Index) -> &Arc<Membership> {
        let known = self.in_log.iter().rev().find(|(at, _)| *at <= index);
        known.map_or(&self.base, |(_, members)| members)
    }

    /// Returns the configuration in effect before the first log entry, which comes from the
    /// snapshot or the initial members.
    pub(super) fn base_configuration(&self) -> &Arc<Membership> {
        &self.base
    }

    fn push(&mut self, index: Index, members: Arc<Membership>) {
        self.in_log.push((index, members));
    }

    fn truncate(&mut self, from: Index) {
        self.in_log.retain(|(index, _)| *index < from);
    }

    fn compact(&mut self, base: Index, members: Arc<Membership>) {
        self.base = members;
        self.in_log.retain(|(index, _)| *index > base);
    }
}

/// A membership change in progress on the leader.
#[derive(Clone, Debug)]
pub(super) struct MembershipChange {
    /// The admin request to reply to when the change ends.
    pub(super) request: RequestId,
    stage: ChangeStage,
}

#[derive(Clone, Debug)]
enum ChangeStage {
    /// The new server is catching up with the log (§4.2.1).
    CatchUp {
        node: NodeId,
        /// Number of remaining catch-up rounds.
        rounds_left: u32,
        /// Start time of the current catch-up round.
        round_start: Time,
        /// Index that the new server must reach in this catch-up round: the leader's last index
        /// when the round started.
        target_index: Index,
    },
    /// Waiting for the configuration entry at this index to commit.
    Commit(Index),
}

/// Maximum number of catch-up rounds for a new server (§4.2.1).
const CATCH_UP_ROUNDS: u32 = 10;

impl Raft {
    /// Returns this node's current configuration: the latest in its log.
    #[inline]
    pub fn members(&self) -> &Membership {
        self.configurations.latest()
    }

    /// Returns the current configuration as an `Arc`, for callers that retain it.
    #[inline]
    pub(crate) fn configuration(&self) -> &Arc<Membership> {
        self.configurations.latest()
    }

    /// Returns `true` if this node may start an election. Voters may. So may a removed voter until
    /// it knows that its removal is committed, because it may be needed to commit that entry
    /// (§4.2.2).
    pub(super) fn may_campaign(&self) -> bool {
        self.members().is_voter(self.id) || self.configurations.at(self.commit).is_voter(self.id)
    }

    /// Returns the nodes that count towards a quorum.
    #[inline(always)]
    pub(super) fn quorum_members(&self) -> Cow<'_, NodeSet> {
        let members = self.members();
        planted!(self.options, LearnerCounts
            => return mutants::voters_and(members, &members.learners));
        planted!(self.options, RemovedLeaderLeads if matches!(self.state, RoleState::Leader(_))
            => return mutants::voters_and(members, &[self.id]));
        Cow::Borrowed(&members.voters)
    }

    /// Returns the highest value, such as a match index, that a majority of voters has reached, or
    /// `None` if that is below `minimum`.
    ///
    /// `own` is the leader's value, and `value_of` extracts a follower's. `minimum` is an
    /// optimisation: most responses do not advance the result, and a single pass over the voters
    /// then suffices.
    pub(super) fn majority_value(
        &self,
        minimum: u64,
        own: u64,
        value_of: impl Fn(&Progress) -> u64,
    ) -> Option<u64> {
        let RoleState::Leader(leader) = &self.state else { return None };
        let (quorum_members, quorum) = (self.quorum_members(), self.quorum());
        let (mut majority_value, mut minimum) = (None, minimum);
        loop {
            let values = quorum_members
                .iter()
                .map(|voter| leader.followers.get(*voter).map_or(own, &value_of));
            let (count, lowest) = values
                .filter(|value| *value >= minimum)
                .fold((0, u64::MAX), |(count, lowest), value| (count + 1, lowest.min(value)));
            if count < quorum.max(1) {
                return majority_value;
            }
            if count == quorum || lowest == u64::MAX {
                return Some(lowest);
            }
            (majority_value, minimum) = (Some(lowest), lowest + 1);
        }
    }

    /// Handles an admin request, or rejects it if this node is not the leader.
    pub(super) fn on_admin_request(
        &mut self,
        request: RequestId,
        admin: Admin,
        out: &mut Effects<Self>,
    ) {
        match admin {
            Admin::Transfer { to } => self.start_leadership_transfer(request, to, out),
            Admin::AddServer { node, address } => self.add_server(request, node, address, out),
            Admin::RemoveServer { node } => self.remove_server(request, node, out),
        }
    }

    /// Returns `true` if a membership change may start. Otherwise rejects `request`.
    fn check_membership_change_allowed(&self, request: RequestId, out: &mut Effects<Self>) -> bool {
        let refusal = match &self.state {
            RoleState::Leader(leader) => {
                let changing =
                    leader.change.is_some() || self.configurations.latest_index() > self.commit;
                planted!(self.options, TwoChangesAtOnce => let changing = false);
                let committed_in_term = self.has_committed_in_term();
                planted!(self.options, EarlyReconfiguration => let committed_in_term = true);
                if committed_in_term && !changing && leader.handover.is_none() {
                    return true;
                }
                Refusal::Busy
            }
            _ => Refusal::NotLeader { leader: self.leader },
        };
        out.reply_at_once(request, Err(refusal));
        false
    }

    fn add_server(
        &mut self,
        request: RequestId,
        node: NodeId,
        address: Option<Arc<str>>,
        out: &mut Effects<Self>,
    ) {
        if !self.check_membership_change_allowed(request, out) {
            return;
        }
        if self.members().is_voter(node) {
            return out.reply_at_once(request, Ok(Output::Done));
        }
        if !self.members().learners.contains(&node) {
            let members = self.members().clone().with_learner(node, address);
            self.propose_members(members, out);
        }
        let (round_start, target_index) = (self.now, self.log.last_index());
        self.begin_membership_change(
            request,
            ChangeStage::CatchUp { node, rounds_left: CATCH_UP_ROUNDS, round_start, target_index },
        );
    }

    fn remove_server(&mut self, request: RequestId, node: NodeId, out: &mut Effects<Self>) {
        if !self.check_membership_change_allowed(request, out) {
            return;
        }
        if !self.members().voters_and_learners().any(|member| member == node) {
            return out.reply_at_once(request, Ok(Output::Done));
        }
        let members = self.members().clone().without(node);
        if members.voters.is_empty() {
            let why = format!("{node} is the only voter");
            return out.reply_at_once(request, Err(Refusal::Inapplicable { why }));
        }
        let index = self.propose_members(members, out);
        self.begin_membership_change(request, ChangeStage::Commit(index));
        // With one voter fewer, pending entries may already be stored on a majority, so try to
        // commit them.
        self.advance_commit(out);
    }

    fn begin_membership_change(&mut self, request: RequestId, stage: ChangeStage) {
        if let RoleState::Leader(leader) = &mut self.state {
            leader.change = Some(MembershipChange { request, stage });
        }
    }

    fn propose_members(&mut self, members: Membership, out: &mut Effects<Self>) -> Index {
        let index = self.append_as_leader(Payload::Members(Arc::new(members)), out);
        self.send_entries(out);
        index
    }

    /// Tracks a new server that is catching up with the log in rounds (§4.2.1). Promotes it to
    /// voter once a round takes at most the minimum election timeout. Gives up after too many
    /// rounds, or if a round takes too long.
    pub(super) fn advance_learner_catch_up(&mut self, out: &mut Effects<Self>) {
        let (now, last_index) = (self.now, self.log.last_index());
        let config_committed = self.configurations.latest_index() <= self.commit;
        let (promote_within, abort_after) =
            (self.options.election_min, CATCH_UP_ROUNDS * self.options.election_max);
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(MembershipChange { request, stage }) = &mut leader.change else { return };
        let ChangeStage::CatchUp { node, rounds_left, round_start, target_index } = stage else {
            return;
        };
        let (request, node, elapsed) = (*request, *node, now.saturating_sub(*round_start));
        let caught_up = leader.followers.get(node).is_some_and(|p| p.matched >= *target_index);
        let is_ready = caught_up && elapsed <= promote_within;
        planted!(self.options, EagerVoter => let is_ready = true);
        if is_ready {
            if config_committed {
                let members = self.members().clone().with_voter(node);
                let index = self.propose_members(members, out);
                self.begin_membership_change(request, ChangeStage::Commit(index));
            }
        } else if elapsed > abort_after || caught_up && *rounds_left == 0 {
            leader.change = None;
            let why =
                format!("{node} did not catch up with the log in time, so it stays a learner");
            out.reply_at_once(request, Err(Refusal::Unfinished { why }));
        } else if caught_up {
            (*rounds_left, *round_start, *target_index) = (*rounds_left - 1, now, last_index);
        }
    }

    /// Completes a committed membership change. A removed leader then steps down (§4.2.2).
    pub(super) fn finish_membership_change(&mut self, out: &mut Effects<Self>) {
        let config_committed = self.configurations.latest_index() <= self.commit;
        let removed = config_committed && !self.members().is_voter(self.id);
        let RoleState::Leader(leader) = &mut self.state else { return };
        if let Some(MembershipChange { request, stage: ChangeStage::Commit(index) }) = leader.change
            && index <= self.commit
        {
            leader.change = None;
            out.reply_at_once(request, Ok(Output::Done));
        }
        planted!(self.options, RemovedLeaderLeads => return);
        if removed {
            self.leader = None;
            self.become_follower(self.now, out);
        }
    }

    /// Loads the configuration entries from the recovered log.
    pub(super) fn load_configurations(&mut self, out: &mut Effects<Self>) {
        for entry in self.log.entries() {
            if let Payload::Members(members) = &entry.payload {
                self.configurations.push(entry.index, members.clone());
            }
        }
        self.apply_configuration(out);
    }

    /// Activates the configuration in a newly appended entry, if it contains one.
    pub(super) fn adopt_configuration(
        &mut self,
        index: Index,
        payload: &Payload,
        out: &mut Effects<Self>,
    ) {
        if let Payload::Members(members) = payload {
            self.configurations.push(index, members.clone());
            self.apply_configuration(out);
        }
    }

    /// Reverts to the configuration in effect before index `from`, after a log truncation.
    pub(super) fn revert_configuration(&mut self, from: Index, out: &mut Effects<Self>) {
        if self.configurations.latest_index() >= from {
            self.configurations.truncate(from);
            self.apply_configuration(out);
        }
    }

    /// Replaces the configurations up to index `base` with a snapshot's `members`. Unless
    /// `keep_rest` is set, later configurations are dropped with their entries.
    pub(super) fn compact_configurations(
        &mut self,
        base: Index,
        members: Arc<Membership>,
        keep_rest: bool,
        out: &mut Effects<Self>,
    ) {
        let before = self.members().clone();
        if !keep_rest {
            self.configurations.truncate(0);
        }
        self.configurations.compact(base, members);
        if *self.members() != before {
            self.apply_configuration(out);
        }
    }

    /// Updates the peer list and the leader's follower progress to match the current configuration.
    fn apply_configuration(&mut self, out: &mut Effects<Self>) {
        let members = self.configurations.latest().clone();
        self.others = members.voters_and_learners().filter(|node| *node != self.id).collect();
        if let RoleState::Leader(leader) = &mut self.state {
            let next = self.log.last_index();
            let progress = |node: &NodeId| {
                let known = leader.followers.entry(*node).take();
                (*node, known.unwrap_or_else(|| Progress::new(next)))
            };
            leader.followers = self.others.iter().map(progress).collect();
        }
        out.note(Note::MembersChanged { members });
    }
}
