//! The members of the cluster, and how they change: one server at a time (§4.1).
//!
//! A configuration is an entry of the log and holds from the moment it is in a node's log,
//! committed or not; when it is truncated, the one before holds again. Majorities of two
//! configurations that differ by one voter always have a node in common, so joint consensus (§4.3)
//! is not needed. The thesis has a bug here (Ongaro, "bug in single-server membership changes",
//! raft-dev, 2015): two leaders in turn may each begin a change from the same configuration. So a
//! leader begins no change before an entry of its own term is committed; after that, no other node
//! can commit a change that this leader does not have. And it begins one change at a time.
//!
//! A server that is added gets the log first, in rounds, as a learner without a vote (§4.2.1); when
//! a round took less than an election time-out, it becomes a voter. A leader that is removed leads
//! on, without counting itself, until its removal is committed, and then steps down (§4.2.2). A
//! server that does not know of its removal causes no elections (§4.2.3), because of pre-votes and
//! because nodes with a leader ignore candidates. Votes are given to candidates that are not
//! members, too: the candidate may have a configuration that the voter does not have yet.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::log::{Index, Payload};
use super::mutants::Bug;
use super::replication::Progress;
use super::{Note, Raft, State};
use crate::kv::Output;
use crate::replica::{Admin, Effects, NodeId, NodeSet, Refusal, RequestId, Time};

/// A configuration of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The servers whose majority elects leaders and commits entries.
    pub voters: NodeSet,
    /// The servers that only get the log.
    pub learners: NodeSet,
    /// The addresses of servers that were added, as far as they were given.
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

impl Membership {
    /// A cluster of these voters.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    /// Whether a node is a voter.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    /// Its size in bytes, roughly.
    pub(super) fn size(&self) -> usize {
        const EACH: usize = 8;
        let addresses: usize = self.addresses.values().map(|address| address.len()).sum();
        EACH * self.all().count() + addresses
    }

    /// Voters and learners.
    fn all(&self) -> impl Iterator<Item = NodeId> {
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

/// The configurations of a node: the one before its log, and those in the log.
#[derive(Clone, Debug)]
pub(super) struct Configurations {
    base: Arc<Membership>,
    in_log: Vec<(Index, Arc<Membership>)>,
}

impl Configurations {
    pub(super) fn new(base: Arc<Membership>) -> Self {
        Configurations { base, in_log: Vec::new() }
    }

    /// The current one.
    #[inline]
    fn latest(&self) -> &Arc<Membership> {
        self.in_log.last().map_or(&self.base, |(_, members)| members)
    }

    /// The index of the current one; 0 if it is not in the log.
    pub(super) fn latest_index(&self) -> Index {
        self.in_log.last().map_or(0, |(index, _)| *index)
    }

    /// The one that was current when the log ended at an index.
    pub(super) fn at(&self, index: Index) -> &Arc<Membership> {
        let known = self.in_log.iter().rev().find(|(at, _)| *at <= index);
        known.map_or(&self.base, |(_, members)| members)
    }

    /// The one before the log.
    pub(super) fn before_log(&self) -> &Arc<Membership> {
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

/// A change that a leader has begun.
#[derive(Clone, Debug)]
pub(super) struct Change {
    /// The request that is answered at its end.
    pub(super) request: RequestId,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The server catches up with the log (§4.2.1).
    CatchUp {
        node: NodeId,
        /// How many rounds are left.
        left: u32,
        /// When the round began.
        began: Time,
        /// The last index of the round: the end of the log when the round began.
        up_to: Index,
    },
    /// The entry at an index has to be committed.
    Commit(Index),
}

/// How many rounds a server that is added may take to catch up (§4.2.1).
const ROUNDS: u32 = 10;

impl Raft {
    /// The current configuration of this node: the latest in its log.
    #[inline]
    pub fn members(&self) -> &Membership {
        self.configurations.latest()
    }

    /// The same, to be kept.
    #[inline]
    pub fn configuration(&self) -> &Arc<Membership> {
        self.configurations.latest()
    }

    /// Whether this node may stand for election: as a voter, or as one whose removal is not
    /// committed as far as it knows, because it may be needed to commit it (§4.2.2).
    pub(super) fn may_stand(&self) -> bool {
        self.members().is_voter(self.id) || self.configurations.at(self.commit).is_voter(self.id)
    }

    /// The nodes whose votes and logs count.
    #[inline(always)]
    pub(super) fn counted(&self) -> Cow<'_, NodeSet> {
        let Membership { voters, learners, .. } = self.members();
        let with = |more: &[NodeId]| Cow::Owned(voters.iter().chain(more).copied().collect());
        match (self.options.bug, &self.state) {
            (Some(Bug::LearnerCounts), _) => with(learners),
            (Some(Bug::RemovedLeaderLeads), State::Leader(_)) => with(&[self.id]),
            _ => Cow::Borrowed(voters),
        }
    }

    /// The greatest value that a majority of voters has reached.
    ///
    /// `None` if that is less than `least`. Most answers of followers change nothing, and one pass shows that.
    pub(super) fn reached(
        &self,
        least: u64,
        own: u64,
        of: impl Fn(&Progress) -> u64,
    ) -> Option<u64> {
        let State::Leader(leader) = &self.state else { return None };
        let (counted, quorum) = (self.counted(), self.quorum());
        let (mut reached, mut least) = (None, least);
        loop {
            let values = counted.iter().map(|voter| leader.followers.get(*voter).map_or(own, &of));
            let (count, lowest) = values
                .filter(|value| *value >= least)
                .fold((0, u64::MAX), |(count, lowest), value| (count + 1, lowest.min(value)));
            if count < quorum.max(1) {
                return reached;
            }
            if count == quorum || lowest == u64::MAX {
                return Some(lowest);
            }
            (reached, least) = (Some(lowest), lowest + 1);
        }
    }

    /// Carries out an operator's request, if this node leads.
    pub(super) fn administer(&mut self, request: RequestId, order: Admin, out: &mut Effects<Self>) {
        match order {
            Admin::Transfer { to } => self.transfer(request, to, out),
            Admin::AddServer { node, address } => self.add_server(request, node, address, out),
            Admin::RemoveServer { node } => self.remove_server(request, node, out),
        }
    }

    /// Whether a change may begin; if not, answers the request.
    fn may_change(&self, request: RequestId, out: &mut Effects<Self>) -> bool {
        let refusal = match &self.state {
            State::Leader(leader) => {
                let changing =
                    leader.change.is_some() || self.configurations.latest_index() > self.commit;
                let busy =
                    leader.handover.is_some() || changing && !self.bug(Bug::TwoChangesAtOnce);
                let early = !self.knows_what_is_committed();
                if !busy && (!early || self.bug(Bug::EarlyReconfiguration)) {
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
        if !self.may_change(request, out) {
            return;
        }
        if self.members().is_voter(node) {
            return out.reply_at_once(request, Ok(Output::Done));
        }
        if !self.members().learners.contains(&node) {
            let members = self.members().clone().with_learner(node, address);
            self.propose_members(members, out);
        }
        let (began, up_to) = (self.now, self.log.last_index());
        self.begin_change(request, Stage::CatchUp { node, left: ROUNDS, began, up_to });
    }

    fn remove_server(&mut self, request: RequestId, node: NodeId, out: &mut Effects<Self>) {
        if !self.may_change(request, out) {
            return;
        }
        if !self.members().all().any(|member| member == node) {
            return out.reply_at_once(request, Ok(Output::Done));
        }
        let members = self.members().clone().without(node);
        if members.voters.is_empty() {
            let why = format!("{node} is the only voter");
            return out.reply_at_once(request, Err(Refusal::Inapplicable { why }));
        }
        let index = self.propose_members(members, out);
        self.begin_change(request, Stage::Commit(index));
        // Without the removed node, the others may be a majority.
        self.advance_commit(out);
    }

    fn begin_change(&mut self, request: RequestId, stage: Stage) {
        if let State::Leader(leader) = &mut self.state {
            leader.change = Some(Change { request, stage });
        }
    }

    fn propose_members(&mut self, members: Membership, out: &mut Effects<Self>) -> Index {
        let index = self.append_own(Payload::Members(Arc::new(members)), out);
        self.send_entries(out);
        index
    }

    /// Continues to bring a server up to date (§4.2.1): makes it a voter after a short round, and
    /// gives up after too many rounds or when one does not end.
    pub(super) fn catch_up(&mut self, out: &mut Effects<Self>) {
        let (now, last_index) = (self.now, self.log.last_index());
        let settled = self.configurations.latest_index() <= self.commit;
        let (short, long) = (self.options.election_min, ROUNDS * self.options.election_max);
        let State::Leader(leader) = &mut self.state else { return };
        let Some(Change { request, stage }) = &mut leader.change else { return };
        let Stage::CatchUp { node, left, began, up_to } = stage else { return };
        let (request, node, took) = (*request, *node, now.saturating_sub(*began));
        let here = leader.followers.get(node).is_some_and(|p| p.matched >= *up_to);
        if here && took <= short || self.options.bug == Some(Bug::EagerVoter) {
            if settled {
                let members = self.members().clone().with_voter(node);
                let index = self.propose_members(members, out);
                self.begin_change(request, Stage::Commit(index));
            }
        } else if took > long || here && *left == 0 {
            leader.change = None;
            let why = format!("{node} does not catch up; it stays a learner");
            out.reply_at_once(request, Err(Refusal::Unfinished { why }));
        } else if here {
            (*left, *began, *up_to) = (*left - 1, now, last_index);
        }
    }

    /// Ends a change that is committed; a leader that was removed steps down (§4.2.2).
    pub(super) fn conclude_change(&mut self, out: &mut Effects<Self>) {
        let settled = self.configurations.latest_index() <= self.commit;
        let removed = settled && !self.members().is_voter(self.id);
        let State::Leader(leader) = &mut self.state else { return };
        if let Some(Change { request, stage: Stage::Commit(index) }) = leader.change
            && index <= self.commit
        {
            leader.change = None;
            out.reply_at_once(request, Ok(Output::Done));
        }
        if removed && !self.bug(Bug::RemovedLeaderLeads) {
            self.leader = None;
            self.become_follower(self.now, out);
        }
    }

    /// Reads the configurations of the log on the disk.
    pub(super) fn recall_members(&mut self, out: &mut Effects<Self>) {
        for entry in self.log.entries() {
            if let Payload::Members(members) = &entry.payload {
                self.configurations.push(entry.index, members.clone());
            }
        }
        self.meet(out);
    }

    /// Adds the configuration of a new entry.
    pub(super) fn adopt(&mut self, index: Index, payload: &Payload, out: &mut Effects<Self>) {
        if let Payload::Members(members) = payload {
            self.configurations.push(index, members.clone());
            self.meet(out);
        }
    }

    /// Returns to the configuration before the truncated entries.
    pub(super) fn abandon(&mut self, from: Index, out: &mut Effects<Self>) {
        if self.configurations.latest_index() >= from {
            self.configurations.truncate(from);
            self.meet(out);
        }
    }

    /// Takes the configuration of a snapshot in place of those up to an index. If the later entries
    /// are dropped, so are their configurations.
    pub(super) fn rebase_members(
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
            self.meet(out);
        }
    }

    /// Updates the rest of the state to the latest configuration.
    fn meet(&mut self, out: &mut Effects<Self>) {
        let members = self.configurations.latest().clone();
        self.others = members.all().filter(|node| *node != self.id).collect();
        if let State::Leader(leader) = &mut self.state {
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
