//! Cluster configurations and leaderless reconfiguration.
//!
//! Rystsov, *CASPaxos* (2018), §2.3: to add or remove one node, proposals first require accept
//! quorums of both the old and the new members. Every key is then re-proposed unchanged, after
//! which quorums of the new members suffice. Without this rescan, the new members might miss a
//! state that only old members have accepted.
//!
//! In the paper, an operator "connects to each proposer" at every step, which does not cover
//! unreachable proposers or concurrent operators. Here each step is a *configuration* numbered by
//! an epoch, and nodes agree on their order as follows:
//!
//! - The configuration is stored in an ordinary register ([`REGISTER`]) and updated by
//!   compare-and-set. Each configuration thus has one successor, even with concurrent changes or
//!   crashes. A configuration takes effect once it has been chosen under its predecessor.
//! - Ballots are ordered by epoch first, so proposals in a later configuration outrank all earlier
//!   ones. A node ignores messages from other epochs: it sends its configuration to nodes that are
//!   behind, and requests the configuration of nodes that are ahead. A configuration is durable
//!   before it is used.
//! - Between two stable configurations lies a joint one with the old and the new members. Its
//!   prepare quorum is a quorum of the old members, and its accept quorum is a quorum of both.
//!   Every key known to a prepare quorum is re-proposed. No key is missed: a state chosen earlier
//!   was accepted by one of these nodes before it adopted the joint configuration and listed its
//!   keys, and a state chosen later was also accepted by a quorum of the new members.
//!
//! As a result, a configuration's prepare quorums intersect all accept quorums of its predecessor,
//! and states chosen before that have been chosen again. Quorum sizes are part of a configuration.
//!
//! A joining node starts empty, even if it was a member before: its stale state could resurrect
//! keys that have since been deleted and collected. A configuration therefore records the epoch in
//! which each member joined. Before a new member proposes anything, it receives the session archive
//! (see `garbage_collection`). No key is garbage-collected during a membership change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::acceptor::{CONFIGURATION, Record};
use super::events::Note;
use super::key_state::RoundPhase;
use super::message::{Body, Epoch, Message};
use super::mutants::Bug;
use super::{Options, Paxos, QuorumError, Quorums};
use crate::kv::value::Value;
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeSet;
use crate::replica::{NodeId, Refusal, Write};

/// Key of the register that stores the cluster configuration. Clients are not allowed to use this
/// key.
pub(crate) const REGISTER: &str = "\0members";

/// A set of nodes and its quorum sizes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Members {
    /// The nodes, each with the epoch of the configuration that first added it.
    pub nodes: BTreeMap<NodeId, Epoch>,
    /// Size of a prepare (phase 1) quorum.
    pub prepare: usize,
    /// Size of an accept (phase 2) quorum.
    pub accept: usize,
}

impl Members {
    /// Creates a member set from `nodes`, with the quorum sizes from `options`.
    ///
    /// # Errors
    /// Fails if the configured quorum sizes are invalid for this number of nodes.
    pub(super) fn of(
        nodes: BTreeMap<NodeId, Epoch>,
        options: &Options,
    ) -> Result<Self, QuorumError> {
        let Quorums { prepare, accept } =
            Quorums::of(nodes.len(), options.prepare_quorum, options.accept_quorum)?;
        planted!(options, QuorumsApart => let prepare = (nodes.len() - accept).max(1));
        Ok(Members { nodes, prepare, accept })
    }

    fn count_members_among<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> usize {
        nodes.filter(|node| self.nodes.contains_key(node)).count()
    }
}

/// A configuration of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Configuration {
    /// The configuration's sequence number.
    pub epoch: Epoch,
    /// The current members, which act as proposers and form the prepare quorums.
    pub members: Members,
    /// The new members, if this is a joint configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Members>,
    /// Addresses of added nodes, where the operator supplied one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

impl Configuration {
    /// Creates a cluster's initial configuration, with epoch 0.
    pub(super) fn first(members: Members) -> Self {
        Configuration { epoch: 0, members, next: None, addresses: BTreeMap::new() }
    }

    /// Returns `true` if the nodes in `by` include a prepare quorum.
    pub(crate) fn is_prepare_quorum<'a>(&self, by: impl Iterator<Item = &'a NodeId>) -> bool {
        self.members.count_members_among(by) >= self.members.prepare
    }

    /// Returns `true` if the nodes in `by` include an accept quorum; in a joint configuration, one
    /// of both the old and the new members.
    pub(crate) fn is_accept_quorum(&self, by: &NodeSet) -> bool {
        let mut all = std::iter::once(&self.members).chain(&self.next);
        all.all(|members| members.count_members_among(by.iter()) >= members.accept)
    }

    /// Returns all acceptors: the current members and, in a joint configuration, the new ones.
    pub(crate) fn acceptors(&self) -> NodeSet {
        let all = std::iter::once(&self.members).chain(&self.next);
        all.flat_map(|members| members.nodes.keys().copied()).collect()
    }

    /// Returns `true` if `node` is a current member, and so may propose.
    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.members.nodes.contains_key(&node)
    }

    /// Returns the epoch in which `node` joined, or `None` if it is not an acceptor.
    fn join_epoch(&self, node: NodeId) -> Option<Epoch> {
        let mut all = self.next.iter().chain([&self.members]);
        all.find_map(|members| members.nodes.get(&node).copied())
    }

    /// Returns `true` if `node` is a current or new member.
    fn is_acceptor(&self, node: NodeId) -> bool {
        self.join_epoch(node).is_some()
    }

    /// Iterates over the nodes that are being added.
    pub(super) fn joining_nodes(&self) -> impl Iterator<Item = NodeId> {
        let next = self.next.iter().flat_map(|next| next.nodes.keys().copied());
        next.filter(|node| !self.is_member(*node))
    }

    /// Encodes the configuration as a register value; the initial configuration is null.
    pub(super) fn to_register_value(&self) -> Value {
        if self.epoch == 0 {
            return Value::Null;
        }
        let json = serde_json::to_string(self);
        json.map_or(Value::Null, |json| Value::text(&json))
    }

    /// Decodes a register value. Returns `None` for the initial configuration.
    pub(super) fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Text(json) => serde_json::from_str(json).ok(),
            _ => None,
        }
    }
}

impl Paxos {
    /// Returns this node's current configuration.
    pub(crate) fn configuration(&self) -> &Arc<Configuration> {
        &self.configuration
    }

    /// Returns `true` if this node is a current member.
    pub(super) fn is_member(&self) -> bool {
        self.configuration.is_member(self.id)
    }

    /// Returns the error with which a node outside the cluster rejects requests. The error names a
    /// member to try instead.
    pub(super) fn not_member_error(&self) -> Refusal {
        Refusal::NotMember { member: self.configuration.members.nodes.keys().next().copied() }
    }

    /// Returns `true` if `message` belongs to this node's configuration epoch. For a request from
    /// another epoch, also sends or requests the newer configuration.
    pub(super) fn check_epoch(
        &mut self,
        from: NodeId,
        message: &Message,
        out: &mut Effects<Self>,
    ) -> bool {
        let own = self.configuration.epoch;
        let Some(epoch) = message.body.epoch().filter(|epoch| *epoch != own) else { return true };
        if from == self.id || !message.body.is_request() {
            return false;
        }
        let response = match epoch < own {
            true => Body::Adopt { configuration: self.configuration.clone() },
            false => Body::Behind { epoch: own },
        };
        self.send(from, &message.key, response, out);
        false
    }

    /// Returns `true` if `from` may send `body`: requests must come from members, and responses
    /// from acceptors. A removed node may still hold the value of a key that has since been
    /// deleted.
    pub(super) fn is_authorised_sender(&self, from: NodeId, body: &Body) -> bool {
        planted!(self.options, NonMemberCounted if !body.is_request() => return true);
        match body {
            // Any node may send or request a configuration.
            Body::Adopt { .. } | Body::Behind { .. } => true,
            body if body.is_request() => self.configuration.is_member(from),
            _ => self.configuration.is_acceptor(from),
        }
    }

    /// Handles a peer's report that its configuration is outdated: sends it this node's
    /// configuration, then resends the current proposal.
    pub(super) fn on_stale_config(
        &mut self,
        from: NodeId,
        message: &Message,
        out: &mut Effects<Self>,
    ) {
        let Body::Behind { epoch } = message.body else { return };
        if epoch < self.configuration.epoch {
            let adopt = Body::Adopt { configuration: self.configuration.clone() };
            self.send(from, &message.key, adopt, out);
            self.send_round_requests_to(&[from], &message.key, out);
        }
    }

    /// Adopts `configuration` if it is newer than the current one. `own` is `true` if it results
    /// from a membership change that this node coordinates.
    pub(super) fn adopt_configuration(
        &mut self,
        configuration: Arc<Configuration>,
        own: bool,
        out: &mut Effects<Self>,
    ) {
        if configuration.epoch <= self.configuration.epoch {
            return;
        }
        let joined = configuration.join_epoch(self.id);
        let anew = joined.is_some() && joined != self.configuration.join_epoch(self.id);
        let record = Record::Configuration(configuration.clone());
        let mut writes = vec![Write::Put(CONFIGURATION, record)];
        let has_stale_state = anew;
        planted!(self.options, OldStateKept => let has_stale_state = false);
        if has_stale_state {
            writes.extend(self.acceptor.clear());
        }
        out.persist(writes);
        out.note(Note::Configured { configuration: configuration.clone(), anew });
        self.configuration = configuration;
        self.listed.take();
        self.restart_all_proposals(out);
        self.resume_change(own, out);
    }

    /// Abandons all proposals of the previous configuration and requeues the clients' requests.
    fn restart_all_proposals(&mut self, out: &mut Effects<Self>) {
        // Sort the keys, so that behaviour does not depend on hash map order.
        let keys: BTreeSet<_> = self.key_states.keys().cloned().collect();
        for key in keys {
            self.abort_tombstone_gc(&key, out);
            let Some(key_state) = self.key_states.get_mut(&key) else { continue };
            key_state.cache = None;
            key_state.yields_until = None;
            key_state.queue.extend(key_state.forwarded.drain(..).map(|it| it.pending));
            // Keep only client requests: a membership change resubmits its own, and other nodes
            // retry those that they forwarded.
            key_state.queue.retain(|pending| pending.origin.is_client());
            if let Some(round) = key_state.round.take()
                && let RoundPhase::Accept(proposal) = round.phase
            {
                for (pending, _) in proposal.batch.into_iter().rev() {
                    if pending.origin.is_client() {
                        self.requeue_or_fail_request(&key, pending, out);
                    }
                }
            }
            if !self.is_member() {
                self.reject_queued(&key, out);
            }
            self.mark_dirty(key);
        }
    }

    /// Adopts a chosen configuration and sends it to the old and the new members.
    pub(super) fn adopt_and_broadcast_config(
        &mut self,
        configuration: Configuration,
        own: bool,
        out: &mut Effects<Self>,
    ) {
        let configuration = Arc::new(configuration);
        let mut others = self.configuration.acceptors();
        configuration.acceptors().iter().for_each(|node| others.insert(*node));
        others.remove(self.id);
        self.adopt_configuration(configuration.clone(), own, out);
        for node in others {
            let body = Body::Adopt { configuration: configuration.clone() };
            self.send(node, &REGISTER.into(), body, out);
        }
    }
}
