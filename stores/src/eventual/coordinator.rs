//! Request coordination on the node that received the request.
//!
//! Dynamo, §4.5 and §5. A write is applied locally, sent to all other replicas, and acknowledged
//! once it is durable on `w` of them. A read merges the states of `r` replicas, including the
//! coordinator, and repairs the stale ones. Quorums are strict rather than sloppy: only replicas
//! count, and a request without enough responses times out with an indeterminate outcome.
//!
//! With sessions enabled, requests carry the client's causal context: the versions that it has
//! seen. If the request depends on them, a coordinator that lacks some queries the other replicas
//! until it has them or all have responded; versions that no replica has were garbage-collected.
//! This provides *read your writes* and *monotonic reads* (Terry et al., "Session Guarantees for
//! Weakly Consistent Replicated Data", PDIS 1994). A context also advances the node's clock, which
//! provides *monotonic writes* and *writes follow reads* for registers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::commands::CommandResult;
use super::events::Note;
use super::merkle_tree::StoredObject;
use super::message::Body;
use super::mutants::Bug;
use super::object::Object;
use super::settings::Conflicts;
use super::{Eventual, RespondedNodes};
use crate::clock::dotted::Dotted;
use crate::kv::context::Context;
use crate::kv::{Command, Key, Op, Output};
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Refusal, Request, RequestId, Time};

/// A client request that is waiting for responses from other replicas.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    request: RequestId,
    key: Key,
    /// Time at which the request arrived.
    arrived_at: Time,
    /// Time at which the request was last sent or resent to the other replicas.
    sent_at: Time,
    wait: AwaitedQuorum,
}

#[derive(Clone, Debug)]
enum AwaitedQuorum {
    /// A write that is waiting until a write quorum has persisted the updates in `needs`.
    WriteQuorum { needs: Dotted, stored: RespondedNodes, output: Output },
    /// A read that is waiting for a read quorum. The merged result should include the updates in
    /// `needs`, which the client has already seen. `digests` holds the hash of each replica's
    /// response. If `write` is set, the read only catches up, and the write is executed afterwards.
    ReadQuorum { needs: Dotted, digests: BTreeMap<NodeId, u64>, write: Option<(Op, Context)> },
}

impl Eventual {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, out: &mut Effects<Self>) {
        let (context, request) = match request {
            Request::Causal { context, request } => (Some(context), *request),
            request => (None, request),
        };
        let result = match request {
            Request::Read(key) => self.coordinate_read(id, key, context.as_ref(), None, out),
            Request::Write(Command { op, .. }) if self.must_catch_up(&op, context.as_ref()) => {
                self.coordinate_read(id, op.key().clone(), context.as_ref(), Some(op), out)
            }
            Request::Write(command) => {
                self.coordinate_write(id, &command.op, context.as_ref(), self.now, out)
            }
            Request::Transaction(_) => Err(Refusal::no_transactions()),
            Request::Admin(_) | Request::Causal { .. } => {
                Err(Refusal::Inapplicable { why: "this store has fixed members".into() })
            }
        };
        if let Err(refusal) = result {
            out.reply_at_once(id, Err(refusal));
        }
    }

    /// Returns `true` if `op` depends on versions that its client has seen and this node has not.
    fn must_catch_up(&self, op: &Op, context: Option<&Context>) -> bool {
        let settings = self.options.settings;
        let depends_on_versions = match op {
            Op::Cas { .. } => true,
            // The context of a compare-and-set does not name the siblings that it has replaced.
            Op::Put { .. } | Op::Delete { .. } => settings.conflicts == Conflicts::Siblings,
            Op::Append { .. } | Op::Add { .. } | Op::Increment { .. } => false,
        };
        let is_behind = |context: &Context| !self.has_seen(op.key(), &context.seen);
        settings.sessions && depends_on_versions && context.is_some_and(is_behind)
    }

    fn coordinate_read(
        &mut self,
        request: RequestId,
        key: Key,
        context: Option<&Context>,
        write: Option<Op>,
        out: &mut Effects<Self>,
    ) -> Result<(), Refusal> {
        self.check_capacity(self.options.settings.reads)?;
        let uses_context = self.options.settings.sessions;
        planted!(self.options, TokenIgnored => let uses_context = false);
        let needs = context.filter(|_| uses_context).map(|context| context.seen.clone());
        let wait = AwaitedQuorum::ReadQuorum {
            needs: needs.unwrap_or_default(),
            digests: BTreeMap::new(),
            write: write.zip(context.cloned()),
        };
        let number = self.add_pending_request(request, key.clone(), self.now, wait);
        if !self.reply_if_quorum_reached(number, out) {
            self.broadcast(&Body::Fetch { key, read: number }, out);
        }
        Ok(())
    }

    fn coordinate_write(
        &mut self,
        request: RequestId,
        op: &Op,
        context: Option<&Context>,
        arrived_at: Time,
        out: &mut Effects<Self>,
    ) -> Result<(), Refusal> {
        self.check_capacity(self.options.settings.writes)?;
        if let Some(context) = context.filter(|_| self.options.settings.sessions) {
            // The new version's timestamp must exceed those that the client has seen.
            self.clock.receive(self.adjusted_time(), context.latest);
        }
        let CommandResult { output, context: mut new_context, object } =
            self.execute_command(op, context, out)?;
        self.writes += 1;
        let key = op.key();
        if let Some(context) = context {
            new_context.merge(context);
        }
        let output = Output::Causal { context: new_context, output: Box::new(output) };
        let Some(object) = object else {
            out.reply(request, Ok(output));
            return Ok(());
        };
        planted!(self.options, AckBeforeDisk => {
            out.reply_at_once(request, Ok(output));
            self.replicate_to_peers(key, &object, out);
            return Ok(());
        });
        let wait = AwaitedQuorum::WriteQuorum {
            needs: object.seen.clone(),
            stored: RespondedNodes::new(),
            output,
        };
        let number = self.add_pending_request(request, key.clone(), arrived_at, wait);
        self.reply_if_quorum_reached(number, out);
        self.replicate_to_peers(key, &object, out);
        Ok(())
    }

    /// Checks that the cluster is large enough for a quorum of `nodes` nodes, and that the queue of
    /// pending requests is not full.
    fn check_capacity(&self, nodes: u16) -> Result<(), Refusal> {
        if usize::from(nodes) > self.others.len() + 1 {
            let why = format!("this needs {nodes} nodes, and there are {}", self.others.len() + 1);
            return Err(Refusal::Inapplicable { why });
        }
        if self.pending.len() >= self.options.requests_max {
            return Err(Refusal::Busy);
        }
        Ok(())
    }

    /// Adds a request to the pending requests, and returns the ID assigned to it.
    fn add_pending_request(
        &mut self,
        request: RequestId,
        key: Key,
        arrived_at: Time,
        wait: AwaitedQuorum,
    ) -> u64 {
        self.next_pending = self.next_pending.wrapping_add(1);
        let pending = PendingRequest { request, key, arrived_at, sent_at: self.now, wait };
        self.pending.insert(self.next_pending, pending);
        self.next_pending
    }

    /// Replies to the pending request with ID `number`, or executes the write that it delays, if
    /// enough replicas have responded. Returns `true` if they have.
    fn reply_if_quorum_reached(&mut self, number: u64, out: &mut Effects<Self>) -> bool {
        let Some(pending) = self.pending.get(&number) else { return false };
        let enough = match &pending.wait {
            AwaitedQuorum::WriteQuorum { stored, .. } => self.has_write_quorum(stored.len()),
            AwaitedQuorum::ReadQuorum { needs, digests, .. } => {
                self.has_read_quorum(&pending.key, needs, digests.len())
            }
        };
        if !enough {
            return false;
        }
        let Some(PendingRequest { request, key, arrived_at, wait, .. }) =
            self.pending.remove(&number)
        else {
            return false;
        };
        match wait {
            AwaitedQuorum::WriteQuorum { output, .. } => out.reply(request, Ok(output)),
            AwaitedQuorum::ReadQuorum { write: Some((op, context)), .. } => {
                let result = self.coordinate_write(request, &op, Some(&context), arrived_at, out);
                if let Err(refusal) = result {
                    out.reply_at_once(request, Err(refusal));
                }
            }
            AwaitedQuorum::ReadQuorum { digests, .. } => {
                self.reads += 1;
                let StoredObject { object, digest, ticket } = self.stored(&key);
                let (context, output) = (object.context(), Box::new(object.value()));
                let reply = Ok(Output::Causal { context, output });
                // The reply need not wait for writes to other keys to become durable.
                out.reply_after(ticket, request, reply);
                self.read_repair(&key, object, digest, digests, out);
            }
        }
        true
    }

    /// Returns `true` if the coordinator and `others` acknowledging replicas form a write quorum.
    fn has_write_quorum(&self, others: usize) -> bool {
        let writes = usize::from(self.options.settings.writes);
        planted!(self.options, SentIsStored => return true);
        others + 1 >= writes
    }

    /// Returns `true` if a read can complete. A read quorum must have responded. In addition, the
    /// local state must include the updates that the client has seen (`needs`), unless every
    /// replica has responded.
    fn has_read_quorum(&self, key: &Key, needs: &Dotted, responses: usize) -> bool {
        let reads = usize::from(self.options.settings.reads);
        responses + 1 >= reads && (self.has_seen(key, needs) || responses == self.others.len())
    }

    /// Returns `true` if the local state of `key` includes the updates in `needs`.
    fn has_seen(&self, key: &Key, needs: &Dotted) -> bool {
        needs.is_empty() || self.get(key).is_some_and(|own| own.seen.covers(needs))
    }

    /// Performs read repair: sends the merged state, whose digest is `own`, to the replicas that
    /// returned a different one.
    fn read_repair(
        &mut self,
        key: &Key,
        object: Arc<Object>,
        own: u64,
        digests: BTreeMap<NodeId, u64>,
        out: &mut Effects<Self>,
    ) {
        planted!(self.options, RepairsAll
            => return self.broadcast(&Body::Store { key: key.clone(), object }, out));
        let stale: Vec<NodeId> =
            digests.into_iter().filter(|(_, digest)| *digest != own).map(|(id, _)| id).collect();
        if stale.is_empty() {
            return;
        }
        out.note(Note::Repaired { key: key.clone(), nodes: stale.len() });
        planted!(self.options, OlderRepaired
            => let object = self.write_back_older_value(key, object, out));
        for to in stale {
            let (key, object) = (key.clone(), object.clone());
            self.send(to, Body::Store { key, object }, out);
        }
    }

    /// Handles a peer's acknowledgement that the updates in `seen` are durable.
    pub(super) fn on_write_ack(
        &mut self,
        from: NodeId,
        key: &Key,
        seen: &Dotted,
        out: &mut Effects<Self>,
    ) {
        let mut acknowledged = Vec::new();
        for (number, pending) in &mut self.pending {
            if let AwaitedQuorum::WriteQuorum { needs, stored, .. } = &mut pending.wait
                && pending.key == *key
                && seen.covers(needs)
            {
                stored.insert(from);
                acknowledged.push(*number);
            }
        }
        for number in acknowledged {
            self.reply_if_quorum_reached(number, out);
        }
    }

    /// Handles a peer's response to a read.
    pub(super) fn on_read_response(
        &mut self,
        from: NodeId,
        key: &Key,
        read: u64,
        theirs: &Object,
        out: &mut Effects<Self>,
    ) {
        planted!(self.options, OlderRepaired => self.remember_older_value(key, theirs));
        let digest = if *theirs == Object::default() { 0 } else { theirs.digest(key) };
        planted!(self.options, OwnCopyRead => let theirs = &Object::default());
        self.merge_peer_state(key, theirs, out);
        if let Some(pending) = self.pending.get_mut(&read)
            && let AwaitedQuorum::ReadQuorum { digests, .. } = &mut pending.wait
        {
            digests.insert(from, digest);
            self.reply_if_quorum_reached(read, out);
        }
    }

    /// Fails the pending requests that have timed out, and resends the other pending requests to
    /// the replicas that have not responded.
    pub(super) fn expire_or_resend_requests(&mut self, out: &mut Effects<Self>) {
        let (now, options) = (self.now, &self.options);
        let is_expired = |pending: &PendingRequest| pending.arrived_at + options.patience <= now;
        let is_due = |pending: &PendingRequest| pending.sent_at + options.resend_after <= now;
        let numbers = |predicate: &dyn Fn(&PendingRequest) -> bool| -> Vec<u64> {
            self.pending.iter().filter(|(_, it)| predicate(it)).map(|(number, _)| *number).collect()
        };
        let expired = numbers(&is_expired);
        let due = numbers(&|pending| !is_expired(pending) && is_due(pending));
        for number in expired {
            if let Some(PendingRequest { request, key, .. }) = self.pending.remove(&number) {
                out.note(Note::GivenUp { key });
                let why = "too few nodes have answered in time".into();
                out.reply(request, Err(Refusal::Unfinished { why }));
            }
        }
        for number in due {
            self.resend_pending_request(number, out);
        }
    }

    fn resend_pending_request(&mut self, number: u64, out: &mut Effects<Self>) {
        let now = self.now;
        let Some(pending) = self.pending.get_mut(&number) else { return };
        pending.sent_at = now;
        let key = pending.key.clone();
        let silent = |has_responded: &dyn Fn(&NodeId) -> bool| -> Vec<NodeId> {
            self.others.iter().copied().filter(|other| !has_responded(other)).collect()
        };
        let (silent, is_write) = match &pending.wait {
            AwaitedQuorum::WriteQuorum { stored, .. } => {
                (silent(&|node| stored.contains(node)), true)
            }
            AwaitedQuorum::ReadQuorum { digests, .. } => {
                (silent(&|node| digests.contains_key(node)), false)
            }
        };
        let body = match is_write {
            true => Body::Store { object: self.object(&key), key },
            false => Body::Fetch { key, read: number },
        };
        for to in silent {
            self.send(to, body.clone(), out);
        }
    }
}
