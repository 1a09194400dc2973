//! Configurations of the cluster, and how they change without a leader.
//!
//! Rystsov, *CASPaxos* (2018), §2.3: to make a cluster larger or smaller by one, proposals first
//! need quorums of acceptances among both the old and the new members; then every key is proposed
//! once more, unchanged; and then quorums among the new members are enough. Otherwise the new
//! members might miss a state that only old members have accepted.
//!
//! In the paper an operator "connects to each proposer" in every step. It does not cover proposers
//! that cannot be reached, or two operators at a time. Here each step is a *configuration* with a
//! number, its epoch, and nodes agree on their order like this:
//!
//! - The configuration is a register like any other ([`REGISTER`]). It is changed by
//!   compare-and-set from one to the next, so each has one successor, also when several nodes
//!   change it or one crashes. A configuration is used once it is chosen in the one before.
//! - Ballots begin with the epoch, so proposals of a later configuration are higher than all of an
//!   earlier one. A node ignores messages of another epoch than its own: it sends its configuration
//!   to nodes with an earlier one, and asks nodes with a later one for theirs. A configuration is
//!   durable before it is used.
//! - Between two stable configurations there is a joint one, with the old and the new members. In
//!   it a quorum of promises is one of the old members, and a quorum of acceptances is one of both.
//!   Every key that a quorum of promises knows is proposed again. No key is missed: a state that
//!   was chosen before was accepted by one of these nodes, before it adopted this configuration and
//!   listed its keys; a state chosen since was accepted by a quorum of the new members, too.
//!
//! So quorums of promises of a configuration meet all quorums of acceptances of the one before, and
//! states chosen earlier have been chosen again. The sizes of quorums are part of a configuration.
//!
//! A node that joins begins empty, also if it was a member before: its old copies would bring keys
//! back that were deleted and collected meanwhile. Therefore a configuration says for each member
//! when it joined. Before the new member proposes anything, it gets the sessions of collected keys,
//! see `collect`; no key is collected while members change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::acceptor::{CONFIGURATION, Record};
use super::line::Phase;
use super::message::{Body, Epoch, Message};
use super::mutants::Bug;
use super::{Note, Options, Paxos, QuorumError, Quorums, mutants};
use crate::kv::Value;
use crate::replica::{Effects, NodeId, NodeSet, Refusal, Write};

/// The key of the register of configurations; keys of clients cannot begin like this.
pub const REGISTER: &str = "\0members";

/// A set of nodes with its sizes of quorums.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The nodes, each with the epoch in which it was to join.
    pub nodes: BTreeMap<NodeId, Epoch>,
    /// The size of a quorum of promises.
    pub prepare: usize,
    /// The size of a quorum of acceptances.
    pub accept: usize,
}

impl Members {
    /// These nodes, with the sizes of quorums from the settings.
    ///
    /// # Errors
    /// When the settings do not suit the number of nodes.
    pub(super) fn of(
        nodes: BTreeMap<NodeId, Epoch>,
        options: &Options,
    ) -> Result<Self, QuorumError> {
        let Quorums { prepare, accept } = mutants::quorums(nodes.len(), options)?;
        Ok(Members { nodes, prepare, accept })
    }

    fn count<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> usize {
        nodes.filter(|node| self.nodes.contains_key(node)).count()
    }
}

/// A configuration of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Its number.
    pub epoch: Epoch,
    /// The members, which propose and promise.
    pub members: Members,
    /// The next members, while they change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Members>,
    /// The addresses of nodes that were added, as far as they were given.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

impl Configuration {
    /// The first configuration of a cluster.
    pub(super) fn first(members: Members) -> Self {
        Configuration { epoch: 0, members, next: None, addresses: BTreeMap::new() }
    }

    /// Whether these nodes contain a quorum of promises.
    pub fn promised<'a>(&self, by: impl Iterator<Item = &'a NodeId>) -> bool {
        self.members.count(by) >= self.members.prepare
    }

    /// Whether these nodes contain a quorum of acceptances.
    pub fn accepted(&self, by: &NodeSet) -> bool {
        let mut all = std::iter::once(&self.members).chain(&self.next);
        all.all(|members| members.count(by.iter()) >= members.accept)
    }

    /// All acceptors: the members, and the next members.
    pub fn acceptors(&self) -> NodeSet {
        let all = std::iter::once(&self.members).chain(&self.next);
        all.flat_map(|members| members.nodes.keys().copied()).collect()
    }

    /// Whether a node is a member, so that it may propose.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.members.nodes.contains_key(&node)
    }

    /// The epoch in which a node joined, if it is an acceptor.
    fn joined(&self, node: NodeId) -> Option<Epoch> {
        let mut all = self.next.iter().chain([&self.members]);
        all.find_map(|members| members.nodes.get(&node).copied())
    }

    /// Whether a node is an acceptor: a member, or one of the next members.
    fn is_acceptor(&self, node: NodeId) -> bool {
        self.joined(node).is_some()
    }

    /// The nodes that join.
    pub(super) fn joining(&self) -> impl Iterator<Item = NodeId> {
        let next = self.next.iter().flat_map(|next| next.nodes.keys().copied());
        next.filter(|node| !self.is_member(*node))
    }

    /// The value of the register for this configuration; null for the first one.
    pub(super) fn value(&self) -> Value {
        if self.epoch == 0 {
            return Value::Null;
        }
        let json = serde_json::to_string(self);
        json.map_or(Value::Null, |json| Value::text(&json))
    }

    /// Reads a configuration from the value of the register; none if it is the first one.
    pub(super) fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Text(json) => serde_json::from_str(json).ok(),
            _ => None,
        }
    }
}

impl Paxos {
    /// The current configuration of this node.
    pub fn configuration(&self) -> &Arc<Configuration> {
        &self.configuration
    }

    /// Whether this node is a member.
    pub(super) fn is_member(&self) -> bool {
        self.configuration.is_member(self.id)
    }

    /// The refusal of a node that is not a member; it names one that is.
    pub(super) fn not_member(&self) -> Refusal {
        Refusal::NotMember { member: self.configuration.members.nodes.keys().next().copied() }
    }

    /// Whether a message is of this node's configuration. If not, the node with the earlier
    /// configuration gets the later one.
    pub(super) fn is_of_this_epoch(
        &mut self,
        from: NodeId,
        message: &Message,
        out: &mut Effects<Self>,
    ) -> bool {
        let own = self.configuration.epoch;
        let Some(epoch) = message.body.epoch().filter(|epoch| *epoch != own) else { return true };
        if from == self.id || !message.body.asks() {
            return false;
        }
        let answer = match epoch < own {
            true => Body::Adopt { configuration: self.configuration.clone() },
            false => Body::Behind { epoch: own },
        };
        self.post(from, &message.key, answer, out);
        false
    }

    /// Whether a message of this epoch counts: only members ask, and only acceptors answer. A node
    /// that was removed may still hold the value of a key that was deleted since.
    pub(super) fn may_say(&self, from: NodeId, body: &Body) -> bool {
        match body {
            // These are about configurations, and may come from any node.
            Body::Adopt { .. } | Body::Behind { .. } => true,
            body if body.asks() => self.configuration.is_member(from),
            _ => self.configuration.is_acceptor(from) || self.bug(Bug::NonMemberCounted),
        }
    }

    /// A node has asked for a later configuration than its own. It gets this node's, and the
    /// current proposal once more.
    pub(super) fn on_behind(&mut self, from: NodeId, message: &Message, out: &mut Effects<Self>) {
        let Body::Behind { epoch } = message.body else { return };
        if epoch < self.configuration.epoch {
            let adopt = Body::Adopt { configuration: self.configuration.clone() };
            self.post(from, &message.key, adopt, out);
            self.ask_these(&[from], &message.key, out);
        }
    }

    /// Adopts a later configuration. `own` says whether this node's own change of members
    /// registered it.
    pub(super) fn adopt(
        &mut self,
        configuration: Arc<Configuration>,
        own: bool,
        out: &mut Effects<Self>,
    ) {
        if configuration.epoch <= self.configuration.epoch {
            return;
        }
        let joined = configuration.joined(self.id);
        let anew = joined.is_some() && joined != self.configuration.joined(self.id);
        let record = Record::Configuration(configuration.clone());
        let mut writes = vec![Write::Put(CONFIGURATION, record)];
        if anew && !self.bug(Bug::OldStateKept) {
            writes.extend(self.acceptor.forget());
        }
        out.persist(writes);
        out.note(Note::Configured { configuration: configuration.clone(), anew });
        self.configuration = configuration;
        self.listed.take();
        self.begin_lines_anew(out);
        self.go_on_with_change(own, out);
    }

    /// Gives up all proposals of the earlier configuration; their requests return to the queues.
    fn begin_lines_anew(&mut self, out: &mut Effects<Self>) {
        // Sorted: the order of a hash map must decide nothing.
        let keys: BTreeSet<_> = self.lines.keys().cloned().collect();
        for key in keys {
            self.give_up_collection(&key, out);
            let Some(line) = self.lines.get_mut(&key) else { continue };
            line.cache = None;
            line.yields_until = None;
            line.queue.extend(line.entrusted.drain(..).map(|it| it.waiting));
            // A change of members repeats its own requests.
            line.queue.retain(|waiting| waiting.asker.is_client());
            if let Some(round) = line.round.take()
                && let Phase::Accept(proposal) = round.phase
            {
                for (waiting, _) in proposal.batch.into_iter().rev() {
                    if waiting.asker.is_client() {
                        self.put_back(&key, waiting, out);
                    }
                }
            }
            if !self.is_member() {
                self.refuse_all(&key, out);
            }
            self.touch(key);
        }
    }

    /// Adopts a configuration that was chosen, and sends it to the old and the new members.
    pub(super) fn announce(
        &mut self,
        configuration: Configuration,
        own: bool,
        out: &mut Effects<Self>,
    ) {
        let configuration = Arc::new(configuration);
        let mut others = self.configuration.acceptors();
        configuration.acceptors().iter().for_each(|node| others.insert(*node));
        others.remove(self.id);
        self.adopt(configuration.clone(), own, out);
        for node in others {
            let body = Body::Adopt { configuration: configuration.clone() };
            self.post(node, &REGISTER.into(), body, out);
        }
    }
}
