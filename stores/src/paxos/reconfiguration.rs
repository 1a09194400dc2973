//! The coordinator of a membership change; see `membership` for the protocol.
//!
//! The stages are:
//!
//! 1. Read the register that stores the cluster configuration.
//! 2. Finish another node's incomplete change, or revert it if this request is its inverse.
//! 3. Write the joint configuration to the register.
//! 4. Re-propose every key (the *rescan*).
//! 5. Send the client sessions of garbage-collected keys to the joining node.
//! 6. Write the new configuration to the register.
//!
//! A change that is incomplete after half of its time limit is reverted, so that an unresponsive
//! new node does not block other changes.
//!
//! A request builds on the configuration that it first read, and fails if another node writes a
//! configuration in the meantime. A request with nothing to do writes the same members under a new
//! epoch. This fences off older requests that are still in flight, so they cannot take effect after
//! a later one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Paxos;
use super::events::Note;
use super::garbage_collection::ArchivedSession;
use super::key_state::{PendingRequest, RequestOrigin};
use super::membership::{Configuration, Members, REGISTER};
use super::message::{Body, KeyOperation};
use super::mutants::Bug;
use crate::kv::{Command, Key, Op, Output};
use crate::replica::effects::Effects;
use crate::replica::{Admin, NodeId, Refusal, Reply, RequestId, Time};

/// Default maximum number of keys that an acceptor returns in one page when it lists its keys.
pub(super) const PAGE_KEYS_MAX: usize = 1000;

/// Maximum number of keys that are re-proposed concurrently.
const REPROPOSALS_IN_FLIGHT_MAX: usize = 32;

/// Key under which the membership change's timer is stored in the per-key timer queue. Clients are
/// not allowed to use this key.
pub(super) const MEMBERSHIP_TIMER_KEY: &str = "\0change";

/// A membership change that this node coordinates for an operator.
#[derive(Clone, Debug)]
pub(super) struct MembershipChange {
    request: RequestId,
    node: NodeId,
    /// Whether the change adds `node` to the cluster; otherwise it removes the node.
    adds: bool,
    address: Option<Arc<str>>,
    /// Time at which the membership change is reverted if it is still incomplete.
    revert_at: Time,
    /// Time at which the membership change is aborted with an error.
    deadline: Time,
    /// Whether this change has read the register that stores the cluster configuration.
    has_read: bool,
    /// Whether this change has successfully written a configuration to the configuration register.
    has_registered: bool,
    /// Whether this change has proposed a joint configuration itself, as opposed to finishing
    /// another node's.
    owns_joint: bool,
    /// Whether this change has started to revert its own joint configuration.
    reverted: bool,
    /// Sequence number of the current stage, used to ignore late replies from earlier stages.
    step: u64,
    stage: ChangeStage,
    /// Time for which this change's timer is set in the timer queue.
    wake_at: Time,
}

#[derive(Clone, Debug)]
enum ChangeStage {
    /// Reading the register that stores the cluster configuration.
    Reading,
    /// Writing a new configuration to the configuration register with compare-and-set.
    Registering(Box<Configuration>),
    /// Fetching the acceptors' key lists.
    Listing { cursors: BTreeMap<NodeId, Option<Key>>, done: BTreeSet<NodeId>, keys: BTreeSet<Key> },
    /// Re-proposing every stored key unchanged, so that the new members accept it.
    Scanning { remaining: BTreeSet<Key>, in_flight: BTreeSet<Key> },
    /// Sending the client sessions of garbage-collected keys to the joining nodes.
    SendingSessions { remaining: BTreeSet<NodeId> },
}

impl Paxos {
    /// Starts the membership change that an operator requested, or rejects the request.
    pub(super) fn on_admin_request(
        &mut self,
        request: RequestId,
        admin: Admin,
        out: &mut Effects<Self>,
    ) {
        let (node, adds, address) = match admin {
            Admin::AddServer { node, address } => (node, true, address),
            Admin::RemoveServer { node } => (node, false, None),
            Admin::Transfer { .. } => {
                let why = "this store has no leadership to transfer".into();
                return out.reply_at_once(request, Err(Refusal::Inapplicable { why }));
            }
        };
        if !self.is_member() {
            return out.reply_at_once(request, Err(self.not_member_error()));
        }
        if self.change.is_some() {
            return out.reply_at_once(request, Err(Refusal::Busy));
        }
        let limit = self.options.change_limit;
        self.change = Some(MembershipChange {
            request,
            node,
            adds,
            address,
            revert_at: self.now + limit / 2,
            deadline: self.now + limit,
            has_read: false,
            has_registered: false,
            owns_joint: false,
            reverted: false,
            step: self.steps,
            stage: ChangeStage::Reading,
            wake_at: self.now,
        });
        self.schedule_change_timer();
        self.enter_change_stage(ChangeStage::Reading, out);
    }

    /// Moves the change to `stage` and sends that stage's first requests.
    fn enter_change_stage(&mut self, stage: ChangeStage, out: &mut Effects<Self>) {
        self.steps += 1;
        let Some(change) = &mut self.change else { return };
        change.step = self.steps;
        let want = match &stage {
            ChangeStage::Reading => Some(KeyOperation::Read),
            ChangeStage::Registering(configuration) => {
                let (expected, new) =
                    (self.configuration.to_register_value(), configuration.to_register_value());
                let op = Op::Cas { key: REGISTER.into(), expected, new };
                Some(KeyOperation::Write(Command { session: None, op }))
            }
            _ => None,
        };
        change.stage = stage;
        if let Some(want) = want {
            self.submit_for_membership_change(&REGISTER.into(), want, out);
        }
        self.advance_membership_change(out);
    }

    /// Queues a read or write of `key` at this node's proposer, on behalf of the membership change.
    fn submit_for_membership_change(
        &mut self,
        key: &Key,
        want: KeyOperation,
        out: &mut Effects<Self>,
    ) {
        let Some(change) = &self.change else { return };
        let (origin, deadline) = (RequestOrigin::Change(change.step), change.deadline);
        self.enqueue_request(key, PendingRequest { origin, want, deadline, proposed: false }, out);
    }

    /// Continues the pending membership change after this node has adopted a new configuration.
    /// `own` is `true` if this change wrote that configuration.
    pub(super) fn resume_change(&mut self, own: bool, out: &mut Effects<Self>) {
        let Some(change) = &self.change else { return };
        if change.has_registered && self.is_requested_change_complete(change) {
            self.end_membership_change(Ok(Output::Done), out);
        } else if !own && change.has_read || !self.is_member() || change.reverted {
            let why = "the membership change was superseded or reverted; try again".into();
            self.end_membership_change(Err(Refusal::Unfinished { why }), out);
        } else if change.has_read {
            self.start_next_stage(out);
        } else {
            self.enter_change_stage(ChangeStage::Reading, out);
        }
    }

    fn end_membership_change(&mut self, reply: Reply, out: &mut Effects<Self>) {
        if let Some(change) = self.change.take() {
            out.reply_at_once(change.request, reply);
        }
    }

    /// Returns `true` if the requested node has been added or removed, and the configuration is not
    /// a joint one.
    fn is_requested_change_complete(&self, change: &MembershipChange) -> bool {
        let Configuration { next, .. } = &*self.configuration;
        next.is_none() && self.configuration.is_member(change.node) == change.adds
    }

    /// Handles the reply to a request from [`Paxos::submit_for_membership_change`].
    pub(super) fn on_membership_change_reply(
        &mut self,
        step: u64,
        key: &Key,
        reply: Reply,
        out: &mut Effects<Self>,
    ) {
        let Some(change) = &mut self.change else { return };
        if change.step != step {
            return;
        }
        match (&mut change.stage, reply) {
            (ChangeStage::Reading, Ok(Output::Value(value))) => {
                match Configuration::read(&value) {
                    // The register holds a newer configuration. Adopt it; the change then reads the
                    // register again.
                    Some(later) if later.epoch > self.configuration.epoch => {
                        self.adopt_and_broadcast_config(later, true, out);
                    }
                    _ => {
                        change.has_read = true;
                        self.start_next_stage(out);
                    }
                }
            }
            (ChangeStage::Registering(configuration), Ok(Output::Cas { applied, current })) => {
                let registered = match applied {
                    true => Some((**configuration).clone()),
                    false => Configuration::read(&current),
                };
                // A failed compare-and-set may still find this change's own configuration, if an
                // earlier attempt was chosen without this node learning of it.
                let own = registered.as_ref() == Some(&**configuration);
                change.has_registered |= own;
                match registered {
                    Some(later) => self.adopt_and_broadcast_config(later, own, out),
                    None => self.abort_membership_change(out),
                }
            }
            (ChangeStage::Scanning { in_flight, .. }, Ok(_)) => {
                in_flight.remove(key);
                self.advance_membership_change(out);
            }
            (_, _) => self.abort_membership_change(out),
        }
    }

    /// Chooses and starts the next stage of the membership change. This node must have adopted the
    /// latest configuration in the register.
    fn start_next_stage(&mut self, out: &mut Effects<Self>) {
        let Some(change) = &self.change else { return };
        let current = self.configuration.clone();
        let (node, adds) = (change.node, change.adds);
        let Some(next) = &current.next else {
            return match self.next_configuration(&current) {
                Ok(planned) => {
                    if let Some(change) = &mut self.change {
                        change.owns_joint = planned.next.is_some();
                    }
                    self.enter_change_stage(ChangeStage::Registering(Box::new(planned)), out);
                }
                Err(why) => self.end_membership_change(Err(Refusal::Inapplicable { why }), out),
            };
        };
        let reverses = current.is_member(node) == adds && next.nodes.contains_key(&node) != adds;
        if reverses {
            self.revert_membership_change(out);
        } else {
            planted!(self.options, NoRescan => return self.start_sending_sessions(out));
            let cursors = current.members.nodes.keys().map(|node| (*node, None)).collect();
            let (done, keys) = (BTreeSet::new(), BTreeSet::new());
            self.enter_change_stage(ChangeStage::Listing { cursors, done, keys }, out);
        }
    }

    /// Returns the configuration to propose after `current` in order to add or remove the requested
    /// node. `current` must not be a joint configuration.
    fn next_configuration(&self, current: &Configuration) -> Result<Configuration, String> {
        let Some(change) = &self.change else {
            return Err("no membership change is in progress".into());
        };
        let epoch = current.epoch + 1;
        let mut planned = Configuration { epoch, ..current.clone() };
        if current.is_member(change.node) == change.adds {
            return Ok(planned);
        }
        let mut nodes = current.members.nodes.clone();
        if change.adds {
            nodes.insert(change.node, epoch);
            let address = change.address.clone();
            planned.addresses.extend(address.map(|address| (change.node, address)));
        } else {
            nodes.remove(&change.node);
        }
        if nodes.is_empty() {
            return Err(format!("{} is the only member", change.node));
        }
        let next = Members::of(nodes, &self.options).map_err(|error| error.to_string())?;
        planted!(self.options, OneStepChange
            => return Ok(Configuration { members: next, ..planned }));
        planned.next = Some(next);
        Ok(planned)
    }

    /// Starts sending the client sessions of garbage-collected keys to the joining nodes. Called
    /// once every key has been re-proposed.
    fn start_sending_sessions(&mut self, out: &mut Effects<Self>) {
        let remaining = self.configuration.joining_nodes().collect();
        self.enter_change_stage(ChangeStage::SendingSessions { remaining }, out);
    }

    /// Sends the current stage's outstanding requests, or moves on if the stage is complete.
    fn advance_membership_change(&mut self, out: &mut Effects<Self>) {
        let Some(change) = &mut self.change else { return };
        match &mut change.stage {
            ChangeStage::Reading | ChangeStage::Registering(_) => {}
            ChangeStage::Listing { cursors, done, keys } => {
                if self.configuration.is_prepare_quorum(done.iter()) {
                    let (remaining, in_flight) = (std::mem::take(keys), BTreeSet::new());
                    out.note(Note::Rescans { keys: remaining.len() });
                    self.enter_change_stage(ChangeStage::Scanning { remaining, in_flight }, out);
                } else {
                    let pages =
                        cursors.iter().map(|(node, after)| (*node, after.clone())).collect();
                    self.request_keys(pages, out);
                }
            }
            ChangeStage::Scanning { remaining, in_flight } => {
                let mut started = Vec::new();
                while in_flight.len() < REPROPOSALS_IN_FLIGHT_MAX
                    && let Some(key) = remaining.pop_first()
                {
                    in_flight.insert(key.clone());
                    started.push(key);
                }
                let done = in_flight.is_empty();
                for key in started {
                    self.submit_for_membership_change(&key, KeyOperation::Read, out);
                }
                if done {
                    self.start_sending_sessions(out);
                }
            }
            ChangeStage::SendingSessions { remaining } if remaining.is_empty() => {
                let current = self.configuration.clone();
                let next = current.next.as_ref().unwrap_or(&current.members);
                let configuration = config_ending_joint_phase(&current, next);
                self.enter_change_stage(ChangeStage::Registering(Box::new(configuration)), out);
            }
            ChangeStage::SendingSessions { remaining } => {
                let (nodes, epoch) = (remaining.clone(), self.configuration.epoch);
                for node in nodes {
                    let body = Body::Inherit { epoch, graves: self.archive.all_sessions() };
                    self.send(node, &REGISTER.into(), body, out);
                }
            }
        }
    }

    /// Requests the next page of keys from each acceptor, starting after the given cursor.
    fn request_keys(&mut self, cursors: Vec<(NodeId, Option<Key>)>, out: &mut Effects<Self>) {
        let epoch = self.configuration.epoch;
        for (node, after) in cursors {
            self.send(node, &REGISTER.into(), Body::List { epoch, after }, out);
        }
    }

    /// Handles a `List` request as an acceptor by returning a page of keys.
    pub(super) fn on_list_keys_request(
        &mut self,
        from: NodeId,
        after: Option<Key>,
        out: &mut Effects<Self>,
    ) {
        let epoch = self.configuration.epoch;
        let (keys, more) = self.acceptor.keys_after(after.as_ref(), self.options.listed_max);
        planted!(self.options, FirstPageListed => let more = false);
        self.send_response(from, &REGISTER.into(), Body::Listed { epoch, after, keys, more }, out);
    }

    /// Handles a page of keys from an acceptor.
    pub(super) fn on_list_keys_response(
        &mut self,
        from: NodeId,
        after: &Option<Key>,
        (listed, more): (Vec<Key>, bool),
        out: &mut Effects<Self>,
    ) {
        let Some(change) = &mut self.change else { return };
        let ChangeStage::Listing { cursors, done, keys } = &mut change.stage else { return };
        if cursors.get(&from) != Some(after) {
            return;
        }
        let last = listed.last().cloned();
        keys.extend(listed);
        if more {
            cursors.insert(from, last.clone());
            self.request_keys(vec![(from, last)], out);
        } else {
            cursors.remove(&from);
            done.insert(from);
            if self.configuration.is_prepare_quorum(done.iter()) {
                self.advance_membership_change(out);
            }
        }
    }

    /// Persists the client sessions of garbage-collected keys, which this joining node has received
    /// in an `Inherit` request.
    pub(super) fn on_archived_sessions(
        &mut self,
        from: NodeId,
        graves: Vec<(Arc<str>, ArchivedSession)>,
        out: &mut Effects<Self>,
    ) {
        let mut writes = Vec::new();
        for (client, ArchivedSession { sequence, output, .. }) in graves {
            writes.extend(self.archive.insert(client, sequence, output));
        }
        self.persist(writes, out);
        let epoch = self.configuration.epoch;
        self.send_response(from, &REGISTER.into(), Body::Inherited { epoch }, out);
    }

    /// Handles a joining node's acknowledgement that it has persisted the client sessions sent to
    /// it.
    pub(super) fn on_archived_sessions_ack(&mut self, from: NodeId, out: &mut Effects<Self>) {
        let Some(change) = &mut self.change else { return };
        let ChangeStage::SendingSessions { remaining } = &mut change.stage else { return };
        if remaining.remove(&from) && remaining.is_empty() {
            self.advance_membership_change(out);
        }
    }

    /// Handles the change's timer: resends requests, or reverts or aborts an overdue change.
    pub(super) fn on_change_timer(&mut self, out: &mut Effects<Self>) {
        let Some(change) = &self.change else { return };
        if change.deadline <= self.now {
            return self.abort_membership_change(out);
        }
        match change.stage {
            ChangeStage::Reading | ChangeStage::Registering(_) => {}
            _ if change.revert_at <= self.now => self.revert_membership_change(out),
            // Nothing to resend: the proposer retries each re-proposed key by itself.
            ChangeStage::Scanning { .. } => {}
            ChangeStage::Listing { .. } | ChangeStage::SendingSessions { .. } => {
                self.advance_membership_change(out);
            }
        }
        self.schedule_change_timer();
    }

    /// Reverts the membership change by writing a configuration with only the old members. This is
    /// safe because every proposal in the joint configuration needed an accept quorum of the old
    /// members.
    fn revert_membership_change(&mut self, out: &mut Effects<Self>) {
        let reverted = config_ending_joint_phase(&self.configuration, &self.configuration.members);
        if let Some(change) = &mut self.change {
            change.reverted = change.owns_joint;
        }
        self.enter_change_stage(ChangeStage::Registering(Box::new(reverted)), out);
    }

    fn abort_membership_change(&mut self, out: &mut Effects<Self>) {
        let why = "the membership change timed out: too few nodes responded".into();
        self.end_membership_change(Err(Refusal::Unfinished { why }), out);
    }

    fn schedule_change_timer(&mut self) {
        let Some(change) = &mut self.change else { return };
        self.timers.remove(&(change.wake_at, MEMBERSHIP_TIMER_KEY.into()));
        change.wake_at = (self.now + self.options.resend).min(change.deadline);
        self.timers.insert((change.wake_at, MEMBERSHIP_TIMER_KEY.into()));
    }
}

/// Returns the configuration that ends the joint configuration `current`, with `members` as its
/// only member set.
fn config_ending_joint_phase(current: &Configuration, members: &Members) -> Configuration {
    let mut addresses = current.addresses.clone();
    addresses.retain(|node, _| members.nodes.contains_key(node));
    Configuration { epoch: current.epoch + 1, members: members.clone(), next: None, addresses }
}
