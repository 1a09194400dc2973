//! The CASPaxos proposer, which executes requests for a key.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: collect promises and accepted states from a quorum of
//! acceptors (phase 1), apply the change to the state with the highest ballot, and ask a quorum to
//! accept the result (phase 2). A read proposes the state unchanged. This is necessary because only
//! a minority may hold that state, in which case the next proposer might miss it. Keys are
//! independent: each has its own `KeyState`.
//!
//! **Batching.** A node has at most one proposal in flight per key. Requests that arrive in the
//! meantime are queued, and the next proposal applies them in order.
//!
//! **One round trip** (§2.2.1). An accept can piggyback the prepare for the node's next ballot.
//! Once a prepare quorum has accepted, it has promised the next ballot and holds exactly this
//! state, so the next proposal can skip phase 1. The node caches that state, and invalidates the
//! cache when it learns that an acceptor has promised a higher ballot to another node.
//!
//! **Conflicts.** A proposal is abandoned when the acceptors that have not rejected it cannot form
//! a quorum, or when one has rejected it and the others do not respond in time. Its requests are
//! requeued, and the node applies a randomised exponential back-off, so that one of the competing
//! proposers finishes first (Lamport, "The Part-Time Parliament", §2.4, uses a distinguished
//! proposer instead). Because every node is also an acceptor, it sees competing proposals: after
//! another node's prepare, it defers its own proposals briefly, or until that node's accept
//! arrives.
//!
//! An abandoned proposal may still be chosen if the next proposer finds it. Each command therefore
//! carries its session, and the state records whether it was executed. A command without a session
//! is never proposed twice; its client gets an indeterminate result.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::Paxos;
use super::events::Note;
use super::garbage_collection::TombstoneGcStage;
use super::key_state::{
    CachedChosenState, PaxosRound, PendingRequest, Proposal, RequestOrigin, RoundPhase,
};
use super::membership::REGISTER;
use super::message::{Ballot, Body, KeyOperation};
use super::mutants::Bug;
use super::reconfiguration::MEMBERSHIP_TIMER_KEY;
use crate::kv::register::Register;
use crate::kv::value::Value;
use crate::kv::{Command, Key, Output};
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeSet;
use crate::replica::{NodeId, Refusal, Reply, RequestId, Time};

/// Returns a random duration between zero and `max`, inclusive.
pub(super) fn random_duration(max: Duration, rng: &mut ChaCha8Rng) -> Duration {
    let nanoseconds = u64::try_from(max.as_nanos()).unwrap_or(u64::MAX);
    Duration::from_nanos(rng.next_u64() % nanoseconds.saturating_add(1))
}

impl Paxos {
    /// Queues a client's request, or rejects it immediately.
    pub(super) fn on_client_request(
        &mut self,
        id: RequestId,
        key: &Key,
        want: KeyOperation,
        out: &mut Effects<Self>,
    ) {
        let refusal = if !self.is_member() {
            Some(self.not_member_error())
        } else if **key == *REGISTER || **key == *MEMBERSHIP_TIMER_KEY {
            Some(Refusal::Inapplicable { why: "this key is reserved for the cluster".into() })
        } else {
            (self.pending_count >= self.options.requests_max).then_some(Refusal::Busy)
        };
        if let Some(refusal) = refusal {
            return out.reply_at_once(id, Err(refusal));
        }
        self.pending_count += 1;
        let deadline = self.now + self.options.patience;
        let origin = RequestOrigin::Client(id);
        self.enqueue_request(key, PendingRequest { origin, want, deadline, proposed: false }, out);
    }

    /// Adds a request to the queue for `key`.
    pub(super) fn enqueue_request(
        &mut self,
        key: &Key,
        pending: PendingRequest,
        out: &mut Effects<Self>,
    ) {
        let key_state = self.key_states.entry(key.clone()).or_default();
        key_state.queue.push_back(pending);
        // Any request, even a read, aborts a running garbage collection of the key's tombstone.
        if key_state.collection.as_ref().is_some_and(TombstoneGcStage::is_running) {
            key_state.collection = None;
            out.note(Note::NotCollected { key: key.clone() });
        }
        self.mark_dirty(key.clone());
    }

    /// Forwards the queued requests for `key` to another proposer, or else proposes them. Proposing
    /// waits while a round is in progress, or while this node is backing off or yielding to a
    /// competing proposer.
    pub(super) fn process_queued_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        self.forward_queued_requests(key, out);
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let is_waiting = key_state.backoff_until.is_some() || key_state.yields_until.is_some();
        if key_state.queue.is_empty() || is_waiting || !key_state.has_no_open_proposal() {
            return;
        }
        key_state.round = None;
        let promised = self.acceptor.promised(key);
        // Use the cached state to skip phase 1, unless this node has since promised a higher ballot
        // to another proposer.
        match key_state.cache.take().filter(|cache| cache.ballot >= promised) {
            Some(cache) => {
                let base = (cache.parent, cache.state);
                self.start_accept_phase(key, cache.ballot, base, Vec::new(), out);
            }
            None => self.start_prepare_phase(key, out),
        }
    }

    /// Briefly delays this node's proposals for `key`, so that the node that has just sent a
    /// `Prepare` can finish.
    pub(super) fn on_competing_prepare(&mut self, key: &Key) {
        let deadline = self.now + self.options.courtesy;
        let key_state = self.key_states.entry(key.clone()).or_default();
        // Never yield to a competing proposer twice in a row, or other proposers could starve this
        // one.
        if !key_state.yielded && key_state.yields_until.is_none() {
            key_state.yields_until = Some(deadline);
        }
    }

    /// Called after this node has accepted another node's proposal for `key`. The competing round
    /// is over, so this shortens any waiting time and re-enables request forwarding.
    pub(super) fn on_competing_accept(&mut self, key: &Key) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        key_state.yielded = false;
        key_state.forwarding_suspended = false;
        let waited = key_state.yields_until.take().is_some() && !key_state.queue.is_empty();
        if waited || key_state.backoff_until.is_some() {
            let soon = self.now + random_duration(self.options.backoff_min, &mut self.rng);
            key_state.backoff_until = Some(key_state.backoff_until.map_or(soon, |at| at.min(soon)));
        }
    }

    /// Starts Paxos phase 1 for `key` with a new ballot.
    pub(super) fn start_prepare_phase(&mut self, key: &Key, out: &mut Effects<Self>) {
        let ballot = self.next_ballot(self.acceptor.promised(key), out);
        let resend = self.now + self.options.resend;
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let phase = RoundPhase::Prepare(Vec::new());
        key_state.round = Some(PaxosRound { ballot, conflicts: BTreeMap::new(), phase });
        key_state.resend = Some(resend);
        out.note(Note::Prepared { key: key.clone(), ballot });
        self.send_round_requests(key, out);
    }

    /// Sends the current phase's request to all acceptors that have not responded.
    fn send_round_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        let mut acceptors = self.configuration.acceptors().to_vec();
        // The local acceptor goes last, so that messages to peers do not wait for its writes.
        acceptors.sort_by_key(|node| *node == self.id);
        self.send_round_requests_to(&acceptors, key, out);
    }

    /// Sends the current phase's request to those of `nodes` that have not responded.
    pub(super) fn send_round_requests_to(
        &mut self,
        nodes: &[NodeId],
        key: &Key,
        out: &mut Effects<Self>,
    ) {
        let age = self.age;
        let Some(round) = self.key_states.get(key).and_then(|key_state| key_state.round.as_ref())
        else {
            return;
        };
        let ballot = round.ballot;
        let (body, responded): (Body, NodeSet) = match &round.phase {
            RoundPhase::Prepare(promises) => {
                (Body::Prepare { ballot, age }, promises.iter().map(|(node, ..)| *node).collect())
            }
            RoundPhase::Accept(Proposal { state, next, acks, .. }) => {
                (Body::Accept { ballot, age, state: state.clone(), next: *next }, acks.clone())
            }
        };
        for node in nodes.iter().filter(|node| !responded.contains(node)) {
            self.send(*node, key, body.clone(), out);
        }
    }

    /// Resends the current request after an acceptor rejected it for an outdated garbage collection
    /// generation (`Age`). The usual cause is that another key's tombstone was garbage-collected in
    /// the meantime.
    pub(super) fn on_stale_gc_generation(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        if self.round_with_ballot(key, ballot).is_some() {
            self.send_round_requests_to(&[from], key, out);
        }
    }

    /// Records a promise, and starts phase 2 once a prepare quorum has promised.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        (accepted, state): (Ballot, Arc<Register>),
        out: &mut Effects<Self>,
    ) {
        let configuration = self.configuration.clone();
        let Some(round) = self.round_with_ballot(key, ballot) else { return };
        let RoundPhase::Prepare(promises) = &mut round.phase else { return };
        if promises.iter().any(|(node, ..)| *node == from) {
            return;
        }
        round.conflicts.remove(&from);
        promises.push((from, accepted, state));
        if !configuration.is_prepare_quorum(promises.iter().map(|(node, ..)| node)) {
            return;
        }
        let promised = promises.iter().map(|(node, ..)| *node).collect();
        let promises = std::mem::take(promises);
        // Unlike `max_by_key`, this keeps the first of equal ballots.
        let highest = promises.iter().min_by_key(|(_, accepted, _)| Reverse(accepted));
        planted!(self.options, FirstValueChosen => let highest = promises.first());
        let Some((_, parent, state)) = highest.cloned() else { return };
        planted!(self.options, ReadNotProposed => self.serve_reads_unproposed(key, &state, out));
        self.start_accept_phase(key, ballot, (parent, state), promised, out);
    }

    /// Starts phase 2: applies the queued requests and proposes the resulting state. `promised`
    /// lists the acceptors whose promises were counted; it is empty if phase 1 was skipped.
    fn start_accept_phase(
        &mut self,
        key: &Key,
        ballot: Ballot,
        (parent, before): (Ballot, Arc<Register>),
        promised: Vec<NodeId>,
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let count = key_state.queue.len().min(self.options.batch_max);
        let requests: Vec<PendingRequest> = key_state.queue.drain(..count).collect();
        let mut state = before.clone();
        let batch: Vec<(PendingRequest, Output)> = requests
            .into_iter()
            .map(|mut pending| {
                pending.proposed = matches!(pending.want, KeyOperation::Write(_));
                let output = self.execute_request(&pending.want, &mut state);
                (pending, output)
            })
            .collect();
        // If phase 1 shows that the key has a value rather than a tombstone, abort the garbage
        // collection. Still propose the value, so that the local acceptor learns it.
        if self.is_replicating_tombstone(key) && *state.value() != Value::Null {
            self.abort_tombstone_gc(key, out);
        }
        let is_gc_round = self.is_replicating_tombstone(key);
        let next = (self.options.one_round && !is_gc_round).then(|| self.next_ballot(ballot, out));
        out.note(Note::Proposed {
            key: key.clone(),
            ballot,
            parent,
            at_once: promised.is_empty(),
            promised,
            requests: count,
        });
        let acks = NodeSet::default();
        let proposal = Proposal { parent, before, state, next, acks, batch, chosen: false };
        let resend = self.now + self.options.resend;
        if let Some(key_state) = self.key_states.get_mut(key) {
            let phase = RoundPhase::Accept(proposal);
            key_state.round = Some(PaxosRound { ballot, conflicts: BTreeMap::new(), phase });
            key_state.resend = Some(resend);
        }
        self.send_round_requests(key, out);
    }

    /// Executes a request against `state`. A command that was already executed before its key was
    /// garbage-collected returns its saved output instead.
    pub(super) fn execute_request(&self, want: &KeyOperation, state: &mut Arc<Register>) -> Output {
        let command = match want {
            KeyOperation::Read => return Output::Value(state.value().clone()),
            KeyOperation::Write(command) => command,
        };
        let session = command.session.as_ref();
        let archived_output =
            session.and_then(|session| self.archive.look_up(session).cached_output());
        archived_output.unwrap_or_else(|| {
            let register = Arc::make_mut(state);
            planted!(self.options, AppliedAgain
                => return register.apply(&Command { session: None, op: command.op.clone() }));
            register.apply_with_full_session_table(command, self.options.sessions_max)
        })
    }

    /// Returns `true` if the current proposal for `key` replicates a tombstone to all acceptors,
    /// which is the first stage of garbage collection.
    fn is_replicating_tombstone(&self, key: &Key) -> bool {
        let key_state = self.key_states.get(key);
        key_state.is_some_and(|key_state| {
            matches!(key_state.collection, Some(TombstoneGcStage::Replicating))
        })
    }

    /// Records an acceptance. The proposal is chosen once an accept quorum has accepted it.
    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(round) = &mut key_state.round else { return };
        planted!(self.options, OldAckCounted => let ballot = round.ballot);
        if ballot != round.ballot {
            return;
        }
        let RoundPhase::Accept(proposal) = &mut round.phase else { return };
        round.conflicts.remove(&from);
        proposal.acks.insert(from);
        let has_quorum = self.configuration.is_accept_quorum(&proposal.acks);
        planted!(self.options, OneAckIsEnough => let has_quorum = true);
        if has_quorum && !proposal.chosen {
            proposal.chosen = true;
            let batch = std::mem::take(&mut proposal.batch);
            let accepted = proposal.acks.to_vec();
            out.note(Note::Chosen { key: key.clone(), ballot, accepted });
            self.on_chosen(key, batch, out);
        }
        self.finish_chosen_round(key, ballot, out);
    }

    /// Replies to the requests of a chosen proposal.
    fn on_chosen(
        &mut self,
        key: &Key,
        batch: Vec<(PendingRequest, Output)>,
        out: &mut Effects<Self>,
    ) {
        if let Some(key_state) = self.key_states.get_mut(key) {
            key_state.conflict_streak = 0;
            key_state.yielded = false;
        }
        for (pending, output) in batch {
            self.count_completed(&pending);
            // The state is durable on a quorum, so the reply need not wait for a local write.
            self.reply_to_origin(pending.origin, key, Ok(output), out);
        }
    }

    /// Updates the read and write statistics for a completed client request.
    pub(super) fn count_completed(&mut self, pending: &PendingRequest) {
        match pending.want {
            _ if !pending.origin.is_client() => {}
            KeyOperation::Read => self.reads += 1,
            KeyOperation::Write(_) => self.writes += 1,
        }
    }

    /// Ends the round of a chosen proposal once no more acceptances are needed. Caching the state
    /// needs a prepare quorum, and garbage-collecting a tombstone needs all acceptors.
    fn finish_chosen_round(&mut self, key: &Key, ballot: Ballot, out: &mut Effects<Self>) {
        let (gc_quorum_size, configuration) = (self.gc_quorum_size(), self.configuration.clone());
        let is_gc_round = self.is_replicating_tombstone(key);
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(PaxosRound { phase: RoundPhase::Accept(proposal), conflicts, .. }) =
            &key_state.round
        else {
            return;
        };
        if !proposal.chosen {
            return;
        }
        let Proposal { next, acks, state, .. } = proposal;
        if is_gc_round {
            if acks.len() >= gc_quorum_size {
                key_state.round = None;
                self.request_cache_drops(key, ballot, out);
            }
            return;
        }
        match next.filter(|_| conflicts.is_empty()) {
            // Keep waiting: the next proposal may skip phase 1 only after a prepare quorum has
            // accepted, and that may be larger than an accept quorum.
            Some(_) if !configuration.is_prepare_quorum(acks.iter()) => {}
            Some(next) => {
                let cache =
                    CachedChosenState { ballot: next, parent: ballot, state: state.clone() };
                key_state.cache = Some(cache);
                key_state.round = None;
            }
            None => key_state.round = None,
        }
    }

    /// Handles a rejection by an acceptor that has promised a higher ballot.
    pub(super) fn on_conflict(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        promised: Ballot,
        out: &mut Effects<Self>,
    ) {
        // If the higher ballot is this node's own, there is no competing proposer: the acceptor
        // only rejected a delayed duplicate.
        if promised.node == self.id {
            return;
        }
        self.counter = self.counter.max(promised.counter);
        if let Some(key_state) = self.key_states.get_mut(key)
            && key_state.cache.as_ref().is_some_and(|cache| cache.ballot < promised)
        {
            key_state.cache = None;
        }
        let is_gc_round = self.is_replicating_tombstone(key);
        let (configuration, gc_quorum_size) = (self.configuration.clone(), self.gc_quorum_size());
        let Some(round) = self.round_with_ballot(key, ballot) else { return };
        let has_responded = match &round.phase {
            RoundPhase::Prepare(promises) => promises.iter().any(|(node, ..)| *node == from),
            RoundPhase::Accept(proposal) if proposal.chosen && !is_gc_round => {
                // The proposal is already chosen and its clients have their replies. After this
                // conflict the state cannot be cached either, so end the round.
                if let Some(key_state) = self.key_states.get_mut(key) {
                    key_state.round = None;
                }
                return;
            }
            RoundPhase::Accept(proposal) => proposal.acks.contains(&from),
        };
        if has_responded {
            return;
        }
        round.conflicts.insert(from, promised);
        let mut remaining = configuration.acceptors();
        round.conflicts.keys().for_each(|node| remaining.remove(*node));
        let is_possible = match &round.phase {
            RoundPhase::Prepare(_) => configuration.is_prepare_quorum(remaining.iter()),
            RoundPhase::Accept(_) if is_gc_round => remaining.len() >= gc_quorum_size,
            RoundPhase::Accept(_) => configuration.is_accept_quorum(&remaining),
        };
        if !is_possible {
            self.abandon_proposal(key, out);
        }
    }

    /// Abandons the current proposal, requeues its requests and backs off.
    pub(super) fn abandon_proposal(&mut self, key: &Key, out: &mut Effects<Self>) {
        if self.is_replicating_tombstone(key) {
            self.abort_tombstone_gc(key, out);
        }
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let Some(round) = key_state.round.take() else { return };
        key_state.cache = None;
        key_state.conflict_streak += 1;
        let doubled = self.options.backoff_min * (1 << (key_state.conflict_streak - 1).min(16));
        let max_backoff = doubled.min(self.options.backoff_max);
        key_state.backoff_until = Some(self.now + random_duration(max_backoff, &mut self.rng));
        let by = round.conflicts.values().max().copied().unwrap_or_default();
        let (ballot, times) = (round.ballot, key_state.conflict_streak);
        out.note(Note::Overtaken { key: key.clone(), ballot, by, times });
        if let RoundPhase::Accept(proposal) = round.phase {
            planted!(self.options, CacheKept => self.cache_base_of(key, &proposal, by, out));
            for (pending, _) in proposal.batch.into_iter().rev() {
                self.requeue_or_fail_request(key, pending, out);
            }
        }
    }

    /// Requeues a request if it is safe to propose again, and otherwise replies with an error.
    pub(super) fn requeue_or_fail_request(
        &mut self,
        key: &Key,
        pending: PendingRequest,
        out: &mut Effects<Self>,
    ) {
        let is_repeatable = match &pending.want {
            KeyOperation::Read => true,
            // A membership change's compare-and-set is idempotent, so it can be proposed again.
            KeyOperation::Write(_) if matches!(pending.origin, RequestOrigin::Change(_)) => true,
            KeyOperation::Write(command) => {
                planted!(self.options, CertainRefusal
                    => return self.reply_not_chosen(key, &pending, out));
                command.session.is_some()
            }
        };
        match self.key_states.get_mut(key) {
            Some(key_state) if is_repeatable => key_state.queue.push_front(pending),
            _ => self.reply_not_chosen(key, &pending, out),
        }
    }

    /// Replies with an error that the request was not chosen. The error states whether the request
    /// may still take effect.
    fn reply_not_chosen(&mut self, key: &Key, pending: &PendingRequest, out: &mut Effects<Self>) {
        let proposed = pending.proposed;
        planted!(self.options, CertainRefusal => let proposed = false);
        self.reply_to_origin(pending.origin, key, Err(Refusal::NotChosen { proposed }), out);
    }

    /// Rejects the queued requests for `key` after this node was removed from the cluster.
    pub(super) fn reject_queued(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        for pending in std::mem::take(&mut key_state.queue) {
            match pending.proposed {
                true => self.reply_not_chosen(key, &pending, out),
                false => {
                    self.reply_to_origin(pending.origin, key, Err(self.not_member_error()), out);
                }
            }
        }
    }

    /// Handles the expired timers of `key`.
    pub(super) fn on_key_timer(&mut self, key: &Key, out: &mut Effects<Self>) {
        let now = self.now;
        let is_due = |time: Time| time <= now;
        self.requeue_expired_forwards(key);
        self.expire_requests(key, out);
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        key_state.backoff_until = key_state.backoff_until.filter(|at| !is_due(*at));
        if key_state.yields_until.is_some_and(is_due) {
            key_state.yields_until = None;
            key_state.yielded = !key_state.queue.is_empty();
        }
        let is_collecting = key_state.collection.as_ref().is_some_and(TombstoneGcStage::is_running);
        if matches!(key_state.collection, Some(TombstoneGcStage::Due(at)) if at <= now) {
            self.start_tombstone_gc(key, out);
        } else if key_state.resend.is_some_and(is_due) {
            key_state.resend = Some(now + self.options.resend);
            if is_collecting && is_due(key_state.collection_deadline) {
                key_state.round = None;
                self.abort_tombstone_gc(key, out);
            } else if key_state.round.is_some()
                && key_state.has_no_open_proposal()
                && !is_collecting
            {
                // The proposal is already chosen. More responses would only allow caching its
                // state, so stop waiting for them.
                key_state.round = None;
            } else if key_state.round.as_ref().is_some_and(|round| !round.conflicts.is_empty()) {
                // Some acceptors have rejected the ballot for good, and the others may never
                // respond, so give up on this ballot.
                self.abandon_proposal(key, out);
            } else if key_state.round.is_some() {
                planted!(self.options, ChangedWhenResent
                    => self.recompute_proposal_in_reverse(key));
                self.send_round_requests(key, out);
            } else {
                self.send_tombstone_gc_requests(key, out);
            }
        }
    }

    /// Replies with an error to the requests whose deadline has passed.
    fn expire_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        let now = self.now;
        let is_gc_round = self.is_replicating_tombstone(key);
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let mut expired: Vec<PendingRequest> = Vec::new();
        let mut kept = VecDeque::new();
        for pending in key_state.queue.drain(..) {
            if pending.deadline <= now { expired.push(pending) } else { kept.push_back(pending) }
        }
        key_state.queue = kept;
        if let Some(PaxosRound { phase: RoundPhase::Accept(proposal), .. }) = &mut key_state.round {
            let batch = std::mem::take(&mut proposal.batch);
            let (overdue, rest): (Vec<_>, Vec<_>) =
                batch.into_iter().partition(|(pending, _)| pending.deadline <= now);
            proposal.batch = rest;
            expired.extend(overdue.into_iter().map(|(pending, _)| pending));
        }
        let has_no_requests = key_state.queue.is_empty()
            && match key_state.round.as_ref().map(|round| &round.phase) {
                Some(RoundPhase::Accept(proposal)) => proposal.batch.is_empty(),
                _ => true,
            };
        if has_no_requests && !is_gc_round && !expired.is_empty() {
            key_state.round = None;
            key_state.backoff_until = None;
        }
        if !expired.is_empty() {
            out.note(Note::GaveUp { key: key.clone(), requests: expired.len() });
        }
        for pending in expired {
            self.reply_not_chosen(key, &pending, out);
        }
    }

    pub(super) fn reply_to_origin(
        &mut self,
        origin: RequestOrigin,
        key: &Key,
        reply: Reply,
        out: &mut Effects<Self>,
    ) {
        match origin {
            RequestOrigin::Client(id) => {
                self.pending_count -= 1;
                out.reply_at_once(id, reply);
            }
            RequestOrigin::Node(node, ticket) => {
                self.send(node, key, Body::Entrusted { ticket, reply: Box::new(reply) }, out);
            }
            RequestOrigin::Change(step) => {
                self.internal_replies.push_back((step, key.clone(), reply));
            }
        }
    }

    /// Returns the current round for `key` if its ballot is `ballot`.
    fn round_with_ballot(&mut self, key: &Key, ballot: Ballot) -> Option<&mut PaxosRound> {
        let round = self.key_states.get_mut(key)?.round.as_mut()?;
        (round.ballot == ballot).then_some(round)
    }
}
