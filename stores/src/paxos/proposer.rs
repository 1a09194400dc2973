//! The proposer: how a node carries out requests for a key.
//!
//! Rystsov, *CASPaxos* (2018), §2.2: ask a quorum of acceptors for promises and for their accepted
//! states (phase 1), take the state with the highest ballot, change it, and ask a quorum to accept
//! the new state (phase 2). A read proposes the state unchanged. This is necessary because only a
//! minority may have that state, and the next proposer may not find it. Keys are independent: every
//! node has a *line* of its own for each.
//!
//! **Batches.** A node has one proposal for a key at a time. Requests that arrive meanwhile wait in
//! the line's queue, and the next proposal carries them all out, one after the other.
//!
//! **One round trip** (§2.2.1). An accept can also prepare the node's next ballot. If a quorum for
//! phase 1 has accepted, it has promised the next ballot and holds exactly this state, so the node
//! can leave out phase 1 next time. It caches that state, and drops the cache when it learns that
//! an acceptor has promised a higher ballot to another node.
//!
//! **Conflicts.** A proposal is given up when the acceptors that have promised no higher ballot are
//! not a quorum, or when one has promised a higher ballot and the others do not answer in time. The
//! requests return to the queue, and the node backs off for a random time whose bound doubles with
//! each conflict in a row, so that one of several competing proposers finishes first (Lamport, "The
//! Part-Time Parliament", §2.4, leaves this to a president). Every node is an acceptor, too, and
//! sees the proposals of others: after a prepare of another node it makes no proposal of its own
//! for a moment, or until that node asks for acceptance.
//!
//! A state that was proposed and given up may still be chosen, if the next proposer finds it.
//! Therefore each command carries its session, and the state says whether it was executed. A
//! command without a session is not proposed a second time, and its client is told that the outcome
//! is unknown.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::collect::Collection;
use super::line::{Asker, Cache, Phase, Proposal, Round, Waiting};
use super::membership::REGISTER;
use super::message::{Ballot, Body, Want};
use super::mutants::Bug;
use super::{Note, Paxos};
use crate::kv::{Key, Output, Register, Value};
use crate::replica::{Effects, NodeId, NodeSet, Refusal, Reply, RequestId, Time};

/// A random time up to this.
pub(super) fn drawn_up_to(most: Duration, rng: &mut ChaCha8Rng) -> Duration {
    let nanoseconds = u64::try_from(most.as_nanos()).unwrap_or(u64::MAX);
    Duration::from_nanos(rng.next_u64() % nanoseconds.saturating_add(1))
}

impl Paxos {
    /// Accepts a client's request.
    pub(super) fn take(&mut self, id: RequestId, key: &Key, want: Want, out: &mut Effects<Self>) {
        let refusal = if !self.is_member() {
            Some(self.not_member())
        } else if **key == *REGISTER {
            Some(Refusal::Inapplicable { why: "this key is reserved for the cluster".into() })
        } else {
            (self.waiting >= self.options.requests_max).then_some(Refusal::Busy)
        };
        if let Some(refusal) = refusal {
            return out.reply_at_once(id, Err(refusal));
        }
        self.waiting += 1;
        let until = self.now + self.options.patience;
        let asker = Asker::Client(id);
        self.line_up(key, Waiting { asker, want, until, proposed: false }, out);
    }

    /// Adds a request to the queue of its key.
    pub(super) fn line_up(&mut self, key: &Key, waiting: Waiting, out: &mut Effects<Self>) {
        let line = self.lines.entry(key.clone()).or_default();
        line.queue.push_back(waiting);
        // Also a read means that the key is in use.
        if line.collection.as_ref().is_some_and(Collection::is_under_way) {
            line.collection = None;
            out.note(Note::NotCollected { key: key.clone() });
        }
        self.touch(key.clone());
    }

    /// Proposes the queued requests, if there is no proposal for the key yet, or has another node do it.
    pub(super) fn serve(&mut self, key: &Key, out: &mut Effects<Self>) {
        self.entrust(key, out);
        let Some(line) = self.lines.get_mut(key) else { return };
        let waits = line.rests_until.is_some() || line.yields_until.is_some();
        if line.queue.is_empty() || waits || !line.is_done() {
            return;
        }
        line.round = None;
        let promised = self.acceptor.promised(key);
        // If this node has promised a higher ballot to another, the cache is useless.
        match line.cache.take().filter(|cache| cache.ballot >= promised) {
            Some(cache) => {
                let found = (cache.parent, cache.state);
                self.propose(key, cache.ballot, found, Vec::new(), out);
            }
            None => self.prepare(key, out),
        }
    }

    /// Makes no proposal for a moment, because another node has prepared one.
    pub(super) fn yield_to_rival(&mut self, key: &Key) {
        let until = self.now + self.options.courtesy;
        let line = self.lines.entry(key.clone()).or_default();
        // Only once in a row: several other nodes could make this one wait for ever.
        if !line.yielded && line.yields_until.is_none() {
            line.yields_until = Some(until);
        }
    }

    /// Another node's proposal was accepted here: this node may soon make its own.
    pub(super) fn follow_rival(&mut self, key: &Key) {
        let Some(line) = self.lines.get_mut(key) else { return };
        line.yielded = false;
        line.is_alone = false;
        let waited = line.yields_until.take().is_some() && !line.queue.is_empty();
        if waited || line.rests_until.is_some() {
            let soon = self.now + drawn_up_to(self.options.backoff_min, &mut self.rng);
            line.rests_until = Some(line.rests_until.map_or(soon, |at| at.min(soon)));
        }
    }

    /// Begins phase 1.
    pub(super) fn prepare(&mut self, key: &Key, out: &mut Effects<Self>) {
        let ballot = self.next_ballot(self.acceptor.promised(key), out);
        let resend = self.now + self.options.resend;
        let Some(line) = self.lines.get_mut(key) else { return };
        let phase = Phase::Prepare(Vec::new());
        line.round = Some(Round { ballot, conflicts: BTreeMap::new(), phase });
        line.resend = Some(resend);
        out.note(Note::Prepared { key: key.clone(), ballot });
        self.ask(key, out);
    }

    /// Asks the acceptors that have not answered yet.
    fn ask(&mut self, key: &Key, out: &mut Effects<Self>) {
        let mut acceptors = self.configuration.acceptors().to_vec();
        // Itself last, so that the messages to others do not wait for its own writes.
        acceptors.sort_by_key(|node| *node == self.id);
        self.ask_these(&acceptors, key, out);
    }

    /// Asks these acceptors, if they have not answered yet.
    pub(super) fn ask_these(&mut self, nodes: &[NodeId], key: &Key, out: &mut Effects<Self>) {
        let age = self.age;
        let Some(round) = self.lines.get(key).and_then(|line| line.round.as_ref()) else { return };
        let ballot = round.ballot;
        let (body, heard): (Body, NodeSet) = match &round.phase {
            Phase::Prepare(promises) => {
                (Body::Prepare { ballot, age }, promises.iter().map(|(node, ..)| *node).collect())
            }
            Phase::Accept(Proposal { state, next, acks, .. }) => {
                (Body::Accept { ballot, age, state: state.clone(), next: *next }, acks.clone())
            }
        };
        for node in nodes.iter().filter(|node| !heard.contains(node)) {
            self.post(*node, key, body.clone(), out);
        }
    }

    /// An acceptor has ignored a message because its age is too low. Usually that is because the
    /// tombstone of another key was collected. The message is sent again, with this node's current
    /// age.
    pub(super) fn on_too_young(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        if self.round(key, ballot).is_some() {
            self.ask_these(&[from], key, out);
        }
    }

    /// An acceptor has promised: with enough of them, phase 2 begins.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        (accepted, state): (Ballot, Arc<Register>),
        out: &mut Effects<Self>,
    ) {
        let takes_first = self.bug(Bug::FirstValueChosen);
        let configuration = self.configuration.clone();
        let Some(round) = self.round(key, ballot) else { return };
        let Phase::Prepare(promises) = &mut round.phase else { return };
        if promises.iter().any(|(node, ..)| *node == from) {
            return;
        }
        round.conflicts.remove(&from);
        promises.push((from, accepted, state));
        if !configuration.promised(promises.iter().map(|(node, ..)| node)) {
            return;
        }
        let promised = promises.iter().map(|(node, ..)| *node).collect();
        let highest = promises
            .drain(..)
            .reduce(|best, next| if next.1 > best.1 && !takes_first { next } else { best });
        let Some((_, parent, state)) = highest else { return };
        if self.bug(Bug::ReadNotProposed) {
            self.answer_reads(key, &state, out);
        }
        self.propose(key, ballot, (parent, state), promised, out);
    }

    /// Begins phase 2: carries out the queued requests, and proposes the resulting state.
    /// `promised` are the acceptors whose promises were counted; there are none if phase 1 was left
    /// out.
    fn propose(
        &mut self,
        key: &Key,
        ballot: Ballot,
        (parent, before): (Ballot, Arc<Register>),
        promised: Vec<NodeId>,
        out: &mut Effects<Self>,
    ) {
        let Some(line) = self.lines.get_mut(key) else { return };
        let count = line.queue.len().min(self.options.batch_max);
        let requests: Vec<Waiting> = line.queue.drain(..count).collect();
        let mut state = before.clone();
        let batch: Vec<(Waiting, Output)> = requests
            .into_iter()
            .map(|mut waiting| {
                waiting.proposed = matches!(waiting.want, Want::Write(_));
                let output = self.carry_out(&waiting.want, &mut state);
                (waiting, output)
            })
            .collect();
        // If the key has a value after all, it is proposed all the same, so that this acceptor has
        // it.
        if self.is_spreading(key) && *state.value() != Value::Null {
            self.give_up_collection(key, out);
        }
        let spreads = self.is_spreading(key);
        let next = (self.options.one_round && !spreads).then(|| self.next_ballot(ballot, out));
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
        if let Some(line) = self.lines.get_mut(key) {
            let phase = Phase::Accept(proposal);
            line.round = Some(Round { ballot, conflicts: BTreeMap::new(), phase });
            line.resend = Some(resend);
        }
        self.ask(key, out);
    }

    /// Carries a request out on a key.
    pub(super) fn carry_out(&self, want: &Want, state: &mut Arc<Register>) -> Output {
        let command = match want {
            Want::Read => return Output::Value(state.value().clone()),
            Want::Write(command) => command,
        };
        let session = command.session.as_ref();
        let buried = session.and_then(|session| self.graves.look_up(session).answer());
        buried.unwrap_or_else(|| self.apply(command, Arc::make_mut(state)))
    }

    /// Whether the proposal for a key is a tombstone to collect.
    fn is_spreading(&self, key: &Key) -> bool {
        let line = self.lines.get(key);
        line.is_some_and(|line| matches!(line.collection, Some(Collection::Spreading)))
    }

    /// An acceptor has accepted: with enough of them, the proposal is chosen.
    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        out: &mut Effects<Self>,
    ) {
        let current = self.lines.get(key).and_then(|line| line.round.as_ref());
        let ballot = match current {
            Some(round) if self.bug(Bug::OldAckCounted) => round.ballot,
            _ => ballot,
        };
        let (one, configuration) = (self.bug(Bug::OneAckIsEnough), self.configuration.clone());
        let Some(round) = self.round(key, ballot) else { return };
        let Phase::Accept(proposal) = &mut round.phase else { return };
        round.conflicts.remove(&from);
        proposal.acks.insert(from);
        if (one || configuration.accepted(&proposal.acks)) && !proposal.chosen {
            proposal.chosen = true;
            let batch = std::mem::take(&mut proposal.batch);
            let accepted = proposal.acks.to_vec();
            out.note(Note::Chosen { key: key.clone(), ballot, accepted });
            self.on_chosen(key, batch, out);
        }
        self.conclude(key, ballot, out);
    }

    /// A proposal is chosen: its requests are answered.
    fn on_chosen(&mut self, key: &Key, batch: Vec<(Waiting, Output)>, out: &mut Effects<Self>) {
        if let Some(line) = self.lines.get_mut(key) {
            line.times = 0;
            line.yielded = false;
        }
        for (waiting, output) in batch {
            self.count(&waiting);
            // A quorum has it on its disks, so the reply waits for no write.
            self.reply(waiting.asker, key, Ok(output), out);
        }
    }

    /// Counts what a client of this node has got done.
    pub(super) fn count(&mut self, waiting: &Waiting) {
        match waiting.want {
            _ if !waiting.asker.is_client() => {}
            Want::Read => self.reads += 1,
            Want::Write(_) => self.writes += 1,
        }
    }

    /// Ends a proposal that was chosen, when it has all the answers that it needs.
    fn conclude(&mut self, key: &Key, ballot: Ballot, out: &mut Effects<Self>) {
        let (everybody, configuration) = (self.everybody(), self.configuration.clone());
        let spreads = self.is_spreading(key);
        let Some(line) = self.lines.get_mut(key) else { return };
        let Some(Round { phase: Phase::Accept(proposal), conflicts, .. }) = &line.round else {
            return;
        };
        if !proposal.chosen {
            return;
        }
        let Proposal { next, acks, state, .. } = proposal;
        if spreads {
            if acks.len() >= everybody {
                line.round = None;
                self.spread(key, ballot, out);
            }
            return;
        }
        match next.filter(|_| conflicts.is_empty()) {
            // The cache needs a quorum of promises, which may be larger than that of acceptances.
            Some(_) if !configuration.promised(acks.iter()) => {}
            Some(next) => {
                let cache = Cache { ballot: next, parent: ballot, state: state.clone() };
                line.cache = Some(cache);
                line.round = None;
            }
            None => line.round = None,
        }
    }

    /// An acceptor has promised a higher ballot to another node.
    pub(super) fn on_conflict(
        &mut self,
        from: NodeId,
        key: &Key,
        ballot: Ballot,
        promised: Ballot,
        out: &mut Effects<Self>,
    ) {
        // The answer to a late copy: a later promise to this node itself is no conflict.
        if promised.node == self.id {
            return;
        }
        self.counter = self.counter.max(promised.counter);
        if let Some(line) = self.lines.get_mut(key)
            && line.cache.as_ref().is_some_and(|cache| cache.ballot < promised)
        {
            line.cache = None;
        }
        let spreads = self.is_spreading(key);
        let (configuration, everybody) = (self.configuration.clone(), self.everybody());
        let Some(round) = self.round(key, ballot) else { return };
        let heard = match &round.phase {
            Phase::Prepare(promises) => promises.iter().any(|(node, ..)| *node == from),
            Phase::Accept(proposal) if proposal.chosen && !spreads => {
                // The requests are answered, and the proposal would leave a useless cache.
                if let Some(line) = self.lines.get_mut(key) {
                    line.round = None;
                }
                return;
            }
            Phase::Accept(proposal) => proposal.acks.contains(&from),
        };
        if heard {
            return;
        }
        round.conflicts.insert(from, promised);
        let mut left = configuration.acceptors();
        round.conflicts.keys().for_each(|node| left.remove(*node));
        let is_possible = match &round.phase {
            Phase::Prepare(_) => configuration.promised(left.iter()),
            Phase::Accept(_) if spreads => left.len() >= everybody,
            Phase::Accept(_) => configuration.accepted(&left),
        };
        if !is_possible {
            self.abandon(key, out);
        }
    }

    /// Gives up a proposal; its requests return to the queue, and the node backs off.
    pub(super) fn abandon(&mut self, key: &Key, out: &mut Effects<Self>) {
        if self.is_spreading(key) {
            self.give_up_collection(key, out);
        }
        let Some(line) = self.lines.get_mut(key) else { return };
        let Some(round) = line.round.take() else { return };
        line.cache = None;
        line.times += 1;
        let doubled = self.options.backoff_min * (1 << (line.times - 1).min(16));
        let most = doubled.min(self.options.backoff_max);
        line.rests_until = Some(self.now + drawn_up_to(most, &mut self.rng));
        let by = round.conflicts.values().max().copied().unwrap_or_default();
        let (ballot, times) = (round.ballot, line.times);
        out.note(Note::Overtaken { key: key.clone(), ballot, by, times });
        if let Phase::Accept(Proposal { parent, before, batch, .. }) = round.phase {
            if self.bug(Bug::CacheKept) {
                let ballot = self.next_ballot(by, out);
                if let Some(line) = self.lines.get_mut(key) {
                    line.cache = Some(Cache { ballot, parent, state: before });
                }
            }
            for (waiting, _) in batch.into_iter().rev() {
                self.put_back(key, waiting, out);
            }
        }
    }

    /// Returns a request to the queue, if it can be proposed a second time.
    pub(super) fn put_back(&mut self, key: &Key, waiting: Waiting, out: &mut Effects<Self>) {
        let is_repeatable = match &waiting.want {
            Want::Read => true,
            // Changes of members are idempotent.
            Want::Write(_) if matches!(waiting.asker, Asker::Change(_)) => true,
            Want::Write(command) => command.session.is_some() && !self.bug(Bug::CertainRefusal),
        };
        match self.lines.get_mut(key) {
            Some(line) if is_repeatable => line.queue.push_front(waiting),
            _ => self.refuse(key, &waiting, out),
        }
    }

    /// Tells a client that its request was not chosen in time.
    fn refuse(&mut self, key: &Key, waiting: &Waiting, out: &mut Effects<Self>) {
        let proposed = waiting.proposed && !self.bug(Bug::CertainRefusal);
        self.reply(waiting.asker, key, Err(Refusal::NotChosen { proposed }), out);
    }

    /// Refuses the queued requests at a node that is no longer a member.
    pub(super) fn refuse_all(&mut self, key: &Key, out: &mut Effects<Self>) {
        let Some(line) = self.lines.get_mut(key) else { return };
        for waiting in std::mem::take(&mut line.queue) {
            match waiting.proposed {
                true => self.refuse(key, &waiting, out),
                false => self.reply(waiting.asker, key, Err(self.not_member()), out),
            }
        }
    }

    /// A line is due.
    pub(super) fn on_alarm(&mut self, key: &Key, out: &mut Effects<Self>) {
        let now = self.now;
        let is_due = |time: Time| time <= now;
        self.take_back(key);
        self.give_up_requests(key, out);
        let Some(line) = self.lines.get_mut(key) else { return };
        line.rests_until = line.rests_until.filter(|at| !is_due(*at));
        if line.yields_until.is_some_and(is_due) {
            line.yields_until = None;
            line.yielded = !line.queue.is_empty();
        }
        let collects = line.collection.as_ref().is_some_and(Collection::is_under_way);
        if matches!(line.collection, Some(Collection::Due(at)) if at <= now) {
            self.begin_collection(key, out);
        } else if line.resend.is_some_and(is_due) {
            line.resend = Some(now + self.options.resend);
            if collects && is_due(line.collects_until) {
                line.round = None;
                self.give_up_collection(key, out);
            } else if line.round.is_some() && line.is_done() && !collects {
                // The remaining answers would only fill the cache.
                line.round = None;
            } else if line.round.as_ref().is_some_and(|round| !round.conflicts.is_empty()) {
                // The missing acceptors may never answer, and the refusals are final.
                self.abandon(key, out);
            } else if line.round.is_some() {
                if self.bug(Bug::ChangedWhenResent) {
                    self.change_again(key);
                }
                self.ask(key, out);
            } else {
                self.ask_collected(key, out);
            }
        }
    }

    /// Gives up requests that have waited for too long.
    fn give_up_requests(&mut self, key: &Key, out: &mut Effects<Self>) {
        let now = self.now;
        let spreads = self.is_spreading(key);
        let Some(line) = self.lines.get_mut(key) else { return };
        let mut late: Vec<Waiting> = Vec::new();
        let mut kept = VecDeque::new();
        for waiting in line.queue.drain(..) {
            if waiting.until <= now { late.push(waiting) } else { kept.push_back(waiting) }
        }
        line.queue = kept;
        if let Some(Round { phase: Phase::Accept(proposal), .. }) = &mut line.round {
            let batch = std::mem::take(&mut proposal.batch);
            let (over, rest): (Vec<_>, Vec<_>) =
                batch.into_iter().partition(|(waiting, _)| waiting.until <= now);
            proposal.batch = rest;
            late.extend(over.into_iter().map(|(waiting, _)| waiting));
        }
        let nobody_waits = line.queue.is_empty()
            && match line.round.as_ref().map(|round| &round.phase) {
                Some(Phase::Accept(proposal)) => proposal.batch.is_empty(),
                _ => true,
            };
        if nobody_waits && !spreads && !late.is_empty() {
            line.round = None;
            line.rests_until = None;
        }
        if !late.is_empty() {
            out.note(Note::GaveUp { key: key.clone(), requests: late.len() });
        }
        for waiting in late {
            self.refuse(key, &waiting, out);
        }
    }

    pub(super) fn reply(&mut self, asker: Asker, key: &Key, reply: Reply, out: &mut Effects<Self>) {
        match asker {
            Asker::Client(id) => {
                self.waiting -= 1;
                out.reply_at_once(id, reply);
            }
            Asker::Node(node, ticket) => {
                self.post(node, key, Body::Entrusted { ticket, reply: Box::new(reply) }, out);
            }
            Asker::Change(step) => self.own_replies.push_back((step, key.clone(), reply)),
        }
    }

    /// The round of a key, if it has this ballot.
    fn round(&mut self, key: &Key, ballot: Ballot) -> Option<&mut Round> {
        let round = self.lines.get_mut(key)?.round.as_mut()?;
        (round.ballot == ballot).then_some(round)
    }
}
