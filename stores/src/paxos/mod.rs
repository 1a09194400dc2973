//! CASPaxos: one replicated register per key, with no leader and no log.
//!
//! Section numbers (§) refer to Denis Rystsov, *CASPaxos: Replicated State Machines without logs*
//! (2018, arXiv 1802.07000), which extends Lamport's single-decree Paxos (*The Part-Time
//! Parliament*, 1998) to a rewritable register. Any node can serve any request by proposing the
//! change itself.
//!
//! | module | role |
//! |---|---|
//! | [`mod@self`] | node state, message dispatch, ballot allocation |
//! | `proposer` | executing requests for a key: rounds, cache, conflicts (§2.2) |
//! | `forwarding` | forwarding requests to another proposer |
//! | `key_state` | the proposer's per-key state |
//! | [`acceptor`] | a node's promises and accepted states, in memory and on disk (§2.2) |
//! | `garbage_collection` | garbage collection of tombstones (§3.1) |
//! | [`membership`] | cluster configurations and their ordering (§2.3) |
//! | `reconfiguration` | the stages of a membership change |
//! | [`message`] | ballots and peer messages |
//! | [`mutants`] | planted bugs; the other modules are correct without their `planted!` statements |
//!
//! Every node is both proposer and acceptor for every key. A node's messages to itself bypass the
//! network, but its own acceptor's responses count only once they are durable, like those of other
//! nodes.
//!
//! **Quorums** need not be majorities: it suffices that every prepare quorum intersects every
//! accept quorum (Howard, Malkhi and Spiegelman, "Flexible Paxos", 2016).
//!
//! **Ballots** must never be reused, even after a crash, because two states with the same ballot
//! could both be chosen. Counters are reserved on disk in blocks, and a restarted node resumes
//! after its last reserved block.
//!
//! **Limits.** Every accept carries the key's whole state, including the sessions of up to 256
//! clients, and a membership change re-proposes the keys one by one. The store suits small values
//! and thousands of keys, not millions.

pub(crate) mod acceptor;
pub(crate) mod events;
mod forwarding;
mod garbage_collection;
mod key_state;
pub(crate) mod membership;
pub(crate) mod message;
pub(crate) mod mutants;
mod proposer;
mod reconfiguration;
pub(crate) mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeMap;
use crate::replica::{
    Input, NodeId, RecoverError, Refusal, Replica, Reply, Request, Setup, Slot, Status, Ticket,
    Time, Write,
};
use acceptor::{Acceptor, CONFIGURATION, RESERVED, Record};
use events::Note;
use garbage_collection::SessionArchive;
use key_state::KeyState;
use membership::{Configuration, Members};
use message::{Age, Ballot, Body, KeyOperation, Message};
use mutants::Bug;
use reconfiguration::MembershipChange;

/// Configuration options of a CASPaxos node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    /// Size of a prepare quorum. Defaults to the smallest size that intersects every accept quorum,
    /// or to a majority if neither size is set.
    pub prepare_quorum: Option<usize>,
    /// Size of an accept quorum. Defaults to the smallest size that intersects every prepare
    /// quorum, or to a majority if neither size is set.
    pub accept_quorum: Option<usize>,
    /// Whether each `Accept` request also acts as the `Prepare` for the proposer's next ballot,
    /// which saves a round trip (CASPaxos §2.2.1).
    pub one_round: bool,
    /// Interval at which requests are resent to acceptors that have not responded.
    pub resend: Duration,
    /// Upper bound on the random back-off after the first conflict.
    pub backoff_min: Duration,
    /// Upper bound on the random back-off after repeated conflicts.
    pub backoff_max: Duration,
    /// Time for which a node delays its own proposals after receiving another node's `Prepare`. The
    /// delay ends early when that node's `Accept` arrives.
    pub courtesy: Duration,
    /// Timeout for requests forwarded to another proposer. Zero disables forwarding.
    pub trust: Duration,
    /// Timeout for a request to reach a quorum.
    pub patience: Duration,
    /// Time limit for a membership change.
    pub change_limit: Duration,
    /// Maximum number of requests in one proposal.
    pub batch_max: usize,
    /// Maximum number of pending client requests.
    pub requests_max: usize,
    /// If set, each key's client session table has this capacity and starts out full, so that tests
    /// exercise eviction.
    pub sessions_max: Option<usize>,
    /// Maximum number of keys per page when acceptors list their keys in a membership change.
    pub listed_max: usize,
    /// Delay before a tombstone is garbage-collected; up to 25 % of random jitter is added.
    pub collect_after: Duration,
    /// The planted bug to enable, if any.
    pub bug: Option<Bug>,
}

impl Default for Options {
    /// Returns the default options. The initial back-off bound, 10 ms, is roughly the duration of a
    /// proposal on a busy machine with real disks.
    fn default() -> Self {
        Options {
            prepare_quorum: None,
            accept_quorum: None,
            one_round: true,
            resend: Duration::from_millis(100),
            backoff_min: Duration::from_millis(10),
            backoff_max: Duration::from_millis(400),
            courtesy: Duration::from_millis(30),
            trust: Duration::from_millis(100),
            patience: Duration::from_secs(2),
            change_limit: Duration::from_secs(2),
            batch_max: 256,
            requests_max: 4096,
            sessions_max: None,
            listed_max: reconfiguration::PAGE_KEYS_MAX,
            collect_after: Duration::from_secs(2),
            bug: None,
        }
    }
}

/// The sizes of the prepare and accept quorums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quorums {
    /// Size of a prepare (phase 1) quorum.
    pub prepare: usize,
    /// Size of an accept (phase 2) quorum.
    pub accept: usize,
}

/// Error for quorum sizes that might not intersect, or that exceed the cluster size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "quorum sizes prepare={prepare} and accept={accept} are invalid for {nodes} nodes: each must \
     be from 1 to {nodes}, and their sum must be more than {nodes}"
)]
pub struct QuorumError {
    prepare: usize,
    accept: usize,
    nodes: usize,
}

impl Quorums {
    /// Computes the quorum sizes for `nodes` nodes, deriving any size that is not given.
    ///
    /// # Errors
    /// Fails if the quorums might not intersect, or are larger than the cluster.
    pub(crate) fn of(
        nodes: usize,
        prepare: Option<usize>,
        accept: Option<usize>,
    ) -> Result<Self, QuorumError> {
        let majority = nodes / 2 + 1;
        let complement = |other: Option<usize>| {
            other.map_or(majority, |other| (nodes + 1).saturating_sub(other))
        };
        let (prepare, accept) =
            (prepare.unwrap_or(complement(accept)), accept.unwrap_or(complement(prepare)));
        let valid = 1..=nodes;
        if valid.contains(&prepare) && valid.contains(&accept) && prepare + accept > nodes {
            return Ok(Quorums { prepare, accept });
        }
        Err(QuorumError { prepare, accept, nodes })
    }
}

/// The only timer of a CASPaxos node. It fires when the earliest of the node's internal per-key
/// timers is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Wake;

/// Number of ballot counter values that a node reserves with one disk write. After a restart, it
/// resumes above the reserved values.
const BALLOT_RESERVATION_SIZE: u64 = 1000;

/// A node of a CASPaxos cluster.
#[derive(Clone, Debug)]
pub(crate) struct Paxos {
    id: NodeId,
    configuration: Arc<Configuration>,
    /// The voter and learner lists for `status`. They are cached because the status is polled
    /// constantly during a membership change.
    listed: OnceLock<(Vec<NodeId>, Vec<NodeId>)>,
    /// The membership change that this node is coordinating.
    change: Option<MembershipChange>,
    /// Number of membership change stages that this node has started. It serves as the ID of the
    /// current stage.
    steps: u64,
    options: Options,
    rng: ChaCha8Rng,
    acceptor: Acceptor,
    archive: SessionArchive,
    /// The highest ballot counter that this node has used or seen.
    counter: u64,
    /// Exclusive upper bound on the ballot counters that this node has used.
    reserved: u64,
    /// Sequence number of the disk write that persists the upper bound on this node's ballot
    /// counters (`reserved`).
    reservation: Ticket,
    age: Age,
    key_states: FxHashMap<Key, KeyState>,
    /// Time of the last message from each peer.
    last_heard: NodeMap<Time>,
    /// Timer queue: the keys with pending work, ordered by due time.
    timers: BTreeSet<(Time, Key)>,
    /// Time for which the node's single [`Wake`] timer is set.
    timer_set_for: Option<Time>,
    /// Messages from this node to itself.
    loopback: VecDeque<Message>,
    /// Responses from this node's acceptor to its own proposer. Each is held until the disk write
    /// that it depends on is durable.
    loopback_after_sync: VecDeque<(Ticket, Message)>,
    durable: Ticket,
    /// Results of the reads and writes that a membership change has made, each with the ID of the
    /// stage that made it.
    internal_replies: VecDeque<(u64, Key, Reply)>,
    /// Keys whose state may have changed while handling the current input, in descending order.
    dirty_keys: Vec<Key>,
    /// Number of pending client requests.
    pending_count: usize,
    now: Time,
    reads: u64,
    writes: u64,
}

impl Replica for Paxos {
    type Message = Message;
    type Record = Record;
    type Timer = Wake;
    type Note = Note;
    type Options = Options;

    fn label(message: &Message) -> Option<String> {
        Some(message.label())
    }

    fn recover(
        setup: Setup,
        options: Options,
        disk: Vec<(Slot, Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        let first = setup.members.iter().map(|node| (*node, 0)).collect();
        let first = Members::of(first, &options).map_err(|why| RecoverError(why.to_string()))?;
        planted!(options, TwoRoundsAlways => let options = Options { one_round: false, ..options });
        planted!(options, OneAtATime => let options = Options { batch_max: 1, ..options });
        let mut paxos = Paxos {
            id: setup.id,
            configuration: Arc::new(Configuration::first(first)),
            listed: OnceLock::new(),
            change: None,
            steps: 0,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            acceptor: Acceptor::new(options.bug),
            options,
            archive: SessionArchive::default(),
            counter: 0,
            reserved: 0,
            reservation: Ticket::NONE,
            age: 0,
            key_states: FxHashMap::default(),
            last_heard: NodeMap::default(),
            timers: BTreeSet::new(),
            timer_set_for: None,
            loopback: VecDeque::new(),
            loopback_after_sync: VecDeque::new(),
            durable: Ticket::NONE,
            internal_replies: VecDeque::new(),
            dirty_keys: Vec::new(),
            pending_count: 0,
            now,
            reads: 0,
            writes: 0,
        };
        for (slot, record) in disk {
            match (slot, record) {
                (RESERVED, Record::Reserved(counter)) => {
                    (paxos.counter, paxos.reserved) = (counter, counter);
                }
                (CONFIGURATION, Record::Configuration(found)) => paxos.configuration = found,
                (slot, record) => paxos.load(slot, record)?,
            }
        }
        // Mark all keys as changed, to reschedule the collection of leftover tombstones.
        paxos.dirty_keys = paxos.acceptor.cells().rev().map(|(key, _)| key.clone()).collect();
        paxos.process_pending_work(out);
        Ok(paxos)
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        self.now = now;
        match input {
            Input::Message { from, message } => match message.body.invalid_reason() {
                Some(why) => out.note(Note::Nonsense { from, why }),
                None => self.on_message(from, message, out),
            },
            Input::Request { id, request: Request::Read(key) } => {
                self.on_client_request(id, &key, KeyOperation::Read, out);
            }
            Input::Request { id, request: Request::Write(command) } => {
                let key = command.op.key().clone();
                self.on_client_request(id, &key, KeyOperation::Write(command), out);
            }
            Input::Request { id, request: Request::Admin(admin) } => {
                self.on_admin_request(id, admin, out);
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply_at_once(id, Err(Refusal::no_contexts()));
            }
            Input::Request { id, request: Request::Transaction(_) } => {
                out.reply_at_once(id, Err(Refusal::no_transactions()));
            }
            Input::Timer(Wake) => self.on_timer(out),
            Input::Stored(ticket) => self.durable = ticket,
        }
        self.process_pending_work(out);
    }

    fn changes_members() -> bool {
        true
    }

    fn address(&self, node: NodeId) -> Option<&str> {
        self.configuration.addresses.get(&node).map(|address| &**address)
    }

    fn is_routine(note: &Note) -> bool {
        matches!(
            note,
            Note::Prepared { .. }
                | Note::Proposed { .. }
                | Note::Chosen { .. }
                | Note::Entrusted { .. }
                | Note::Answered { .. }
                | Note::Overtaken { .. }
        )
    }

    fn leads(&self) -> Option<u64> {
        None
    }

    fn status(&self) -> Status {
        let voters = self.configuration.members.nodes.keys().copied();
        let list = || (voters.collect(), self.configuration.joining_nodes().collect());
        let (voters, learners) = self.listed.get_or_init(list).clone();
        Status {
            voters,
            learners,
            writes_proposed: self.writes,
            reads_served: self.reads,
            ..Status::of_peer(self.id)
        }
    }
}

/// Accessors for the invariant checker.
impl Paxos {
    /// Returns the node's acceptor, with its promises and accepted states.
    pub(crate) fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }
}

impl Paxos {
    /// Allocates a new ballot. Its counter is higher than that of `above`, and than any counter
    /// that this node has used or seen.
    fn next_ballot(&mut self, above: Ballot, out: &mut Effects<Self>) -> Ballot {
        self.counter = self.counter.max(above.counter) + 1;
        planted!(self.options, BallotsInTens => self.counter += 9);
        if let Some(write) = self.reserve_ballot_counters() {
            self.reservation = out.persist(vec![write]);
        }
        let node = self.id;
        planted!(self.options, BallotsCollide => let node = NodeId(0));
        Ballot { epoch: self.configuration.epoch, counter: self.counter, node }
    }

    /// Reserves another block of ballot counters if the current block is used up. Returns the disk
    /// write that persists the reservation.
    fn reserve_ballot_counters(&mut self) -> Option<Write<Record>> {
        if self.counter < self.reserved {
            return None;
        }
        self.reserved = self.counter + BALLOT_RESERVATION_SIZE;
        Some(Write::Put(RESERVED, Record::Reserved(self.reserved)))
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Effects<Self>) {
        if !self.check_epoch(from, &message, out) {
            return;
        }
        if !self.is_authorised_sender(from, &message.body) {
            return;
        }
        if let Body::Behind { .. } = message.body {
            return self.on_stale_config(from, &message, out);
        }
        if from != self.id {
            *self.last_heard.entry(from) = Some(self.now);
        }
        let Message { key, body } = message;
        match body {
            Body::Prepare { ballot, age } | Body::Accept { ballot, age, .. }
                if !self.acceptor.is_gc_generation_current(from, age) =>
            {
                out.note(Note::TooYoung { key: key.clone(), from });
                self.send_response(from, &key, Body::TooYoung { ballot }, out);
            }
            Body::Prepare { ballot, .. } => {
                let before = self.acceptor.promised(&key);
                let (response, writes) = self.acceptor.on_prepare(&key, ballot);
                // Only a new, higher ballot indicates a competing proposer; a duplicate `Prepare`
                // does not.
                if from != self.id && ballot > before {
                    self.on_competing_prepare(&key);
                }
                self.persist(writes, out);
                self.send_response(from, &key, response, out);
            }
            Body::Accept { ballot, state, next, .. } => {
                let (response, writes) = self.acceptor.on_accept(&key, ballot, state, next);
                if from != self.id && matches!(response, Body::Accepted { .. }) {
                    self.on_competing_accept(&key);
                }
                self.persist(writes, out);
                self.send_response(from, &key, response, out);
            }
            Body::Promise { ballot, accepted, state } => {
                self.on_promise(from, &key, ballot, (accepted, state), out);
            }
            Body::Accepted { ballot } => self.on_accepted(from, &key, ballot, out),
            Body::Conflict { ballot, promised } => {
                self.on_conflict(from, &key, ballot, promised, out);
            }
            Body::Entrust { ticket, age, want } => {
                self.on_forwarded_request(from, &key, (ticket, age, *want), out);
            }
            Body::Entrusted { ticket, reply } => {
                self.on_forwarded_response(from, &key, (ticket, *reply), out);
            }
            Body::TooYoung { ballot } => self.on_stale_gc_generation(from, &key, ballot, out),
            Body::Retire { tombstone } => self.on_drop_cache_request(from, &key, tombstone, out),
            Body::Retired { tombstone, age } => {
                self.on_drop_cache_response(from, &key, (tombstone, age), out);
            }
            Body::Erase { tombstone, ages } => {
                let (response, writes) = self.acceptor.erase_tombstone(&key, tombstone, &ages);
                self.persist(writes, out);
                self.send_response(from, &key, response, out);
            }
            Body::Erased { tombstone } => self.on_tombstone_erased(from, &key, tombstone, out),
            Body::InUse { tombstone } => self.on_key_still_in_use(&key, tombstone, out),
            Body::Adopt { configuration } => self.adopt_configuration(configuration, false, out),
            Body::Behind { .. } => {}
            Body::List { after, .. } => self.on_list_keys_request(from, after, out),
            Body::Listed { after, keys, more, .. } => {
                self.on_list_keys_response(from, &after, (keys, more), out);
            }
            Body::Inherit { graves, .. } => self.on_archived_sessions(from, graves, out),
            Body::Inherited { .. } => self.on_archived_sessions_ack(from, out),
        }
        self.mark_dirty(key);
    }

    fn persist(&self, writes: Vec<Write<Record>>, out: &mut Effects<Self>) {
        if !writes.is_empty() {
            out.persist(writes);
        }
    }

    /// Sends a message, immediately unless the node's latest reservation of ballot counters is not
    /// durable yet. In that case the message waits for the disk.
    fn send(&mut self, to: NodeId, key: &Key, body: Body, out: &mut Effects<Self>) {
        let message = Message { key: key.clone(), body };
        if to == self.id {
            self.loopback.push_back(message);
        } else if self.reservation <= self.durable {
            out.send_at_once(to, message);
        } else {
            planted!(self.options, BallotUnreserved => return out.send_at_once(to, message));
            out.send(to, message);
        }
    }

    /// Sends a response once the writes that it depends on are durable. Rejections to peers are
    /// sent immediately.
    fn send_response(&mut self, to: NodeId, key: &Key, body: Body, out: &mut Effects<Self>) {
        let needs_fsync =
            !matches!(body, Body::Conflict { .. } | Body::TooYoung { .. } | Body::InUse { .. });
        let message = Message { key: key.clone(), body };
        if to == self.id {
            self.loopback_after_sync.push_back((out.last_ticket(), message));
        } else if needs_fsync {
            planted!(self.options, AnswerBeforeFsync => return out.send_at_once(to, message));
            planted!(self.options, EverythingTwice => out.send(to, message.clone()));
            out.send(to, message);
        } else {
            out.send_at_once(to, message);
        }
    }

    /// Handles all entries of the timer queue that are due.
    fn on_timer(&mut self, out: &mut Effects<Self>) {
        self.timer_set_for = None;
        while let Some((at, _)) = self.timers.first()
            && *at <= self.now
            && let Some((_, key)) = self.timers.pop_first()
        {
            if &*key == reconfiguration::MEMBERSHIP_TIMER_KEY {
                self.on_change_timer(out);
                continue;
            }
            if let Some(key_state) = self.key_states.get_mut(&key) {
                key_state.wake_at = None;
            }
            self.on_key_timer(&key, out);
            self.mark_dirty(key);
        }
    }

    /// Marks `key` as possibly changed, so that its queue and timer are processed after the current
    /// input.
    fn mark_dirty(&mut self, key: Key) {
        if let Err(index) = self.dirty_keys.binary_search_by(|other| key.cmp(other)) {
            self.dirty_keys.insert(index, key);
        }
    }

    /// Handles the node's messages to itself, the replies to its membership change, and the changed
    /// keys, until none remain. Then sets the node's timer.
    fn process_pending_work(&mut self, out: &mut Effects<Self>) {
        loop {
            if let Some(message) = self.next_loopback_message() {
                self.on_message(self.id, message, out);
            } else if let Some((step, key, reply)) = self.internal_replies.pop_front() {
                self.on_membership_change_reply(step, &key, reply, out);
            } else if let Some(key) = self.dirty_keys.pop() {
                self.schedule_tombstone_gc(&key);
                let Some(key_state) = self.key_states.get(&key) else { continue };
                if !key_state.queue.is_empty() && key_state.has_no_open_proposal() {
                    self.process_queued_requests(&key, out);
                } else if key_state.wake_at == key_state.next_wake_time() && !key_state.is_empty() {
                    continue;
                }
                self.reschedule_key_timer(&key);
            } else {
                break;
            }
        }
        let next = self.timers.first().map(|(at, _)| *at);
        if let Some(at) = next.filter(|_| next != self.timer_set_for) {
            out.set_timer(Wake, at);
            self.timer_set_for = next;
        }
    }

    /// Returns the next message from this node to itself that is not waiting for a disk write.
    fn next_loopback_message(&mut self) -> Option<Message> {
        if self.loopback_after_sync.front().is_some_and(|(after, _)| *after <= self.durable) {
            return self.loopback_after_sync.pop_front().map(|(_, message)| message);
        }
        self.loopback.pop_front()
    }

    /// Updates the entry of `key` in the timer queue, and drops the key's state if it is empty.
    fn reschedule_key_timer(&mut self, key: &Key) {
        let Some(key_state) = self.key_states.get_mut(key) else { return };
        let next = key_state.next_wake_time();
        if let Some(before) = key_state.wake_at.filter(|_| key_state.wake_at != next) {
            self.timers.remove(&(before, key.clone()));
        }
        if let Some(at) = next.filter(|_| key_state.wake_at != next) {
            self.timers.insert((at, key.clone()));
        }
        key_state.wake_at = next;
        if key_state.is_empty() {
            self.key_states.remove(key);
        }
    }
}
