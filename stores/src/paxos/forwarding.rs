//! Request forwarding, which reduces contention between proposers.
//!
//! Two proposers for the same key preempt each other, and each conflict costs a round trip and a
//! back-off. A node therefore forwards its requests to the proposer whose ballot it last promised
//! for the key. That proposer batches them with its own requests, and needs only one round trip if
//! it also made the last accepted proposal (CASPaxos §2.2.1). There is no election, and no
//! guarantee depends on forwarding: a node that gets no response in time proposes the requests
//! itself, and keeps doing so until it accepts another node's proposal.
//!
//! After such a timeout, both nodes may propose the same request. Only requests that are safe to
//! repeat are therefore forwarded: reads, and commands that a client session deduplicates.

use std::collections::VecDeque;

use super::Paxos;
use super::events::Note;
use super::key_state::{ForwardedRequest, PendingRequest, RequestOrigin};
use super::message::{Age, Ballot, Body, KeyOperation};
use crate::kv::Key;
use crate::replica::effects::Effects;
use crate::replica::{NodeId, Reply};

impl Paxos {
    /// Forwards the queued requests for `key` to the key's current proposer, if that is another
    /// node.
    pub(super) fn forward_queued_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(to) = self.forwarding_target(key) else { return };
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let forwardable: VecDeque<PendingRequest>;
        (forwardable, key_state.queue) =
            key_state.queue.drain(..).partition(PendingRequest::can_be_forwarded);
        if forwardable.is_empty() {
            return;
        }
        out.note(Note::Entrusted { key: key.clone(), to, requests: forwardable.len() });
        let deadline = self.now + self.options.trust;
        for mut pending in forwardable {
            // Use a fresh ballot as the request ID, because ballots are never reused, even after a
            // crash.
            let ticket = self.next_ballot(Ballot::NONE, out);
            let body =
                Body::Entrust { ticket, age: self.age, want: Box::new(pending.want.clone()) };
            self.send(to, key, body, out);
            pending.proposed = matches!(pending.want, KeyOperation::Write(_));
            if let Some(key_state) = self.key_states.get_mut(key) {
                let deadline = deadline.min(pending.deadline);
                key_state.forwarded.push(ForwardedRequest { ticket, deadline, pending });
            }
        }
    }

    /// Returns the node to which requests for `key` should be forwarded: the proposer of the
    /// highest promised ballot, provided that it is another member and was heard from recently.
    fn forwarding_target(&self, key: &Key) -> Option<NodeId> {
        let key_state = self.key_states.get(key)?;
        if key_state.forwarding_suspended || key_state.round.is_some() || key_state.queue.is_empty()
        {
            return None;
        }
        let node = self.acceptor.promised(key).node;
        let is_recent = |last_heard| self.now < last_heard + self.options.trust;
        let is_alive = self.last_heard.get(node).is_some_and(|last_heard| is_recent(*last_heard));
        (node != self.id && is_alive && self.configuration.is_member(node)).then_some(node)
    }

    /// Queues a request that another node has forwarded.
    pub(super) fn on_forwarded_request(
        &mut self,
        from: NodeId,
        key: &Key,
        (ticket, age, want): (Ballot, Age, KeyOperation),
        out: &mut Effects<Self>,
    ) {
        // Ignore requests sent before a tombstone was garbage-collected. The session that shows
        // whether they were already executed may be gone, so they could execute twice.
        if self.acceptor.is_gc_generation_current(from, age) {
            let deadline = self.now + self.options.patience;
            let origin = RequestOrigin::Node(from, ticket);
            self.enqueue_request(
                key,
                PendingRequest { origin, want, deadline, proposed: false },
                out,
            );
        }
    }

    /// Handles the response to a forwarded request. After an error, this node proposes the request
    /// itself.
    pub(super) fn on_forwarded_response(
        &mut self,
        by: NodeId,
        key: &Key,
        (ticket, reply): (Ballot, Reply),
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(index) = key_state.forwarded.iter().position(|it| it.ticket == ticket) else {
            return;
        };
        let ForwardedRequest { pending, .. } = key_state.forwarded.swap_remove(index);
        if reply.is_ok() {
            out.note(Note::Answered { key: key.clone(), by });
            self.count_completed(&pending);
            self.reply_to_origin(pending.origin, key, reply, out);
        } else {
            key_state.forwarding_suspended = true;
            key_state.queue.push_front(pending);
        }
    }

    /// Requeues the forwarded requests that have timed out, so that this node proposes them itself.
    pub(super) fn requeue_expired_forwards(&mut self, key: &Key) {
        let now = self.now;
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let expired = key_state.forwarded.extract_if(.., |it| it.deadline <= now);
        let expired: Vec<PendingRequest> = expired.map(|it| it.pending).collect();
        key_state.forwarding_suspended |= !expired.is_empty();
        for pending in expired.into_iter().rev() {
            key_state.queue.push_front(pending);
        }
    }
}

impl PendingRequest {
    /// Returns `true` if this is a client request that is safe to propose twice: a read, or a write
    /// with a session.
    fn can_be_forwarded(&self) -> bool {
        self.origin.is_client()
            && match &self.want {
                KeyOperation::Read => true,
                KeyOperation::Write(command) => command.session.is_some(),
            }
    }
}
