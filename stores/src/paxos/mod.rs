//! CASPaxos: a replicated register for every key, without a leader and without a log.
//!
//! The source is Denis Rystsov, *CASPaxos: Replicated State Machines without logs* (2018, arXiv
//! 1802.07000), cited as § throughout; it extends the single decree of Lamport's Paxos (*The
//! Part-Time Parliament*, 1998) to a register that changes. Any node accepts any request and
//! proposes the change itself.
//!
//! | module | role |
//! |---|---|
//! | [`mod@self`] | a node, its steps, its ballots |
//! | `proposer` | getting requests for a key carried out: rounds, cache, conflicts (§2.2) |
//! | `entrust` | requests that another node proposes |
//! | `line` | a proposer's state for one key |
//! | [`acceptor`] | the promises and accepted states of a node, in memory and on disk (§2.2) |
//! | `collect` | collecting the tombstones of deleted keys (§3.1) |
//! | [`membership`] | configurations of the cluster, and their order (§2.3) |
//! | `change` | a change of members, step by step |
//! | [`message`] | ballots, and the messages between nodes |
//! | [`mutants`] | planted bugs |
//!
//! Every node is proposer and acceptor of every key. Messages to itself do not go through the
//! network, but the answers of its own acceptor count only when they are durable, as those of other
//! nodes do.
//!
//! **Quorums** need not be majorities: it is enough that each quorum of promises meets each quorum
//! of acceptances (Howard, Malkhi and Spiegelman, "Flexible Paxos", 2016).
//!
//! **Ballots** of a node must never be used twice, also after a crash: two states at one ballot
//! could both be chosen. Counters are reserved on the disk in blocks, and a restarted node begins
//! after the last block that it reserved.

pub mod acceptor;
mod change;
mod collect;
mod entrust;
mod line;
pub mod membership;
pub mod message;
pub mod mutants;
mod note;
mod proposer;
pub mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use rustc_hash::FxHashMap;

use crate::kv::Key;
use crate::replica::{
    Effects, Input, NodeId, NodeMap, RecoverError, Refusal, Replica, Reply, Request, Setup, Slot,
    Status, Ticket, Time, Write,
};
pub use acceptor::Record;
use acceptor::{Acceptor, CONFIGURATION, RESERVED};
use change::Change;
use collect::Graves;
use line::Line;
use membership::{Configuration, Members};
use message::{Age, Ballot, Body, Message, Want};
use mutants::Bug;
pub use note::Note;
pub use settings::Settings;

/// The settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The size of a quorum of promises. The default is the smallest that meets every quorum of
    /// acceptances, or a majority.
    pub prepare_quorum: Option<usize>,
    /// The size of a quorum of acceptances. The default is the smallest that meets every quorum of
    /// promises, or a majority.
    pub accept_quorum: Option<usize>,
    /// Whether an accept also prepares the next ballot (§2.2.1).
    pub one_round: bool,
    /// After which time acceptors that have not answered are asked again.
    pub resend: Duration,
    /// The greatest back-off after the first conflict.
    pub backoff_min: Duration,
    /// The greatest back-off after any number of conflicts.
    pub backoff_max: Duration,
    /// How long a node makes no proposal of its own after another has asked it for a promise,
    /// unless that one asks for acceptance before.
    pub courtesy: Duration,
    /// How long a node waits for another one that is to propose its requests. Zero if it always
    /// proposes them itself.
    pub trust: Duration,
    /// How long a request waits for a quorum.
    pub patience: Duration,
    /// How long a change of members may take.
    pub change_limit: Duration,
    /// The greatest number of requests for a key in one proposal.
    pub batch_max: usize,
    /// How many requests may be pending at once.
    pub requests_max: usize,
    /// The size of a small table of sessions for each key, which is full from the start.
    pub sessions_max: Option<usize>,
    /// How many keys are listed at a time when members change.
    pub listed_max: usize,
    /// The age at which a tombstone is collected; up to a quarter is added at random.
    pub collect_after: Duration,
    /// A planted bug, if the core is to be wrong.
    pub bug: Option<Bug>,
}

impl Default for Options {
    /// The shortest back-off, 10 ms, is about what a proposal takes on a busy machine with real
    /// disks.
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
            listed_max: change::LISTED_MAX,
            collect_after: Duration::from_secs(2),
            bug: None,
        }
    }
}

/// The sizes of quorums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// The size of a quorum of promises.
    pub prepare: usize,
    /// The size of a quorum of acceptances.
    pub accept: usize,
}

/// The sizes of quorums do not suit the number of nodes: the quorums need not meet, or are too
/// large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "quorums of {prepare} to prepare and {accept} to accept do not suit {nodes} nodes: each must be from 1 to \
     {nodes}, and their sum more than {nodes}"
)]
pub struct QuorumError {
    prepare: usize,
    accept: usize,
    nodes: usize,
}

impl Quorums {
    /// The quorums for a number of nodes; one or both sizes may be given.
    ///
    /// # Errors
    /// When the quorums need not meet, or are larger than the cluster.
    pub fn of(
        nodes: usize,
        prepare: Option<usize>,
        accept: Option<usize>,
    ) -> Result<Self, QuorumError> {
        let majority = nodes / 2 + 1;
        let rest = |other: Option<usize>| {
            other.map_or(majority, |other| (nodes + 1).saturating_sub(other))
        };
        let (prepare, accept) = (prepare.unwrap_or(rest(accept)), accept.unwrap_or(rest(prepare)));
        let possible = 1..=nodes;
        if possible.contains(&prepare) && possible.contains(&accept) && prepare + accept > nodes {
            return Ok(Quorums { prepare, accept });
        }
        Err(QuorumError { prepare, accept, nodes })
    }
}

/// The only timer of a node: the next line in the agenda is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wake;

/// How many counters are reserved at a time.
const BLOCK: u64 = 1000;

/// A node of a CASPaxos cluster.
#[derive(Clone, Debug)]
pub struct Paxos {
    id: NodeId,
    configuration: Arc<Configuration>,
    /// Its voters and learners as lists: while members change, the status is asked for all the time.
    listed: OnceLock<(Vec<NodeId>, Vec<NodeId>)>,
    /// The change of members that this node carries out.
    change: Option<Change>,
    /// The number of steps that it has begun in such changes.
    steps: u64,
    options: Options,
    rng: ChaCha8Rng,
    acceptor: Acceptor,
    graves: Graves,
    /// The greatest counter that this node has used or seen.
    counter: u64,
    /// No ballot of this node has had this counter, or a greater one.
    reserved: u64,
    /// The batch that wrote `reserved`.
    reservation: Ticket,
    age: Age,
    lines: FxHashMap<Key, Line>,
    /// When each other node was heard last.
    heard: NodeMap<Time>,
    /// The lines with something to do later, by time.
    agenda: BTreeSet<(Time, Key)>,
    /// The time to which the timer is set.
    armed: Option<Time>,
    /// Messages to itself.
    own: VecDeque<Message>,
    /// Messages to itself that wait until a batch is durable.
    own_later: VecDeque<(Ticket, Message)>,
    durable: Ticket,
    /// Answers to requests that a change of members has made at this node.
    own_replies: VecDeque<(u64, Key, Reply)>,
    /// Keys whose state may have changed in this step, the least one last.
    touched: Vec<Key>,
    /// The number of pending requests of clients.
    waiting: usize,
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

    fn recover(
        setup: Setup,
        options: Options,
        disk: Vec<(Slot, Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        let first = setup.members.iter().map(|node| (*node, 0)).collect();
        let first = Members::of(first, &options).map_err(|why| RecoverError(why.to_string()))?;
        let options = options.with_controls();
        let mut paxos = Paxos {
            id: setup.id,
            configuration: Arc::new(Configuration::first(first)),
            listed: OnceLock::new(),
            change: None,
            steps: 0,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            acceptor: Acceptor::new(options.bug),
            options,
            graves: Graves::default(),
            counter: 0,
            reserved: 0,
            reservation: Ticket::NONE,
            age: 0,
            lines: FxHashMap::default(),
            heard: NodeMap::default(),
            agenda: BTreeSet::new(),
            armed: None,
            own: VecDeque::new(),
            own_later: VecDeque::new(),
            durable: Ticket::NONE,
            own_replies: VecDeque::new(),
            touched: Vec::new(),
            waiting: 0,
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
                (slot, record) => paxos.recall(slot, record)?,
            }
        }
        // Tombstones that were not collected before the crash.
        paxos.touched = paxos.acceptor.cells().rev().map(|(key, _)| key.clone()).collect();
        paxos.settle(out);
        Ok(paxos)
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        self.now = now;
        match input {
            Input::Message { from, message } => match message.body.nonsense() {
                Some(why) => out.note(Note::Nonsense { from, why }),
                None => self.hear(from, message, out),
            },
            Input::Request { id, request: Request::Read(key) } => {
                self.take(id, &key, Want::Read, out);
            }
            Input::Request { id, request: Request::Write(command) } => {
                let key = command.op.key().clone();
                self.take(id, &key, Want::Write(command), out);
            }
            Input::Request { id, request: Request::Admin(order) } => {
                self.administer(id, order, out);
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply_at_once(id, Err(Refusal::no_contexts()));
            }
            Input::Request { id, request: Request::Transaction(_) } => {
                out.reply_at_once(id, Err(Refusal::no_transactions()));
            }
            Input::Timer(Wake) => self.wake(out),
            Input::Stored(ticket) => self.durable = ticket,
        }
        self.settle(out);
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
        let list = || (voters.collect(), self.configuration.joining().collect());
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

/// State for invariants, which are checked from outside.
impl Paxos {
    /// The node's promises and accepted states.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }
}

impl Paxos {
    /// A ballot above another, and above all that this node has used or seen.
    fn next_ballot(&mut self, above: Ballot, out: &mut Effects<Self>) -> Ballot {
        let step = if self.bug(Bug::BallotsInTens) { 10 } else { 1 };
        self.counter = self.counter.max(above.counter) + step;
        if let Some(write) = self.reserve() {
            self.reservation = out.persist(vec![write]);
        }
        let node = if self.bug(Bug::BallotsCollide) { NodeId(0) } else { self.id };
        Ballot { epoch: self.configuration.epoch, counter: self.counter, node }
    }

    /// Reserves another block of counters, if the last one is used up.
    fn reserve(&mut self) -> Option<Write<Record>> {
        if self.counter < self.reserved {
            return None;
        }
        self.reserved = self.counter + BLOCK;
        Some(Write::Put(RESERVED, Record::Reserved(self.reserved)))
    }

    fn hear(&mut self, from: NodeId, message: Message, out: &mut Effects<Self>) {
        if !self.is_of_this_epoch(from, &message, out) {
            return;
        }
        if !self.may_say(from, &message.body) {
            return;
        }
        if let Body::Behind { .. } = message.body {
            return self.on_behind(from, &message, out);
        }
        if from != self.id {
            *self.heard.entry(from) = Some(self.now);
        }
        let Message { key, body } = message;
        match body {
            Body::Prepare { ballot, age } | Body::Accept { ballot, age, .. }
                if !self.acceptor.listens_to(from, age) =>
            {
                out.note(Note::TooYoung { key: key.clone(), from });
                self.answer(from, &key, Body::TooYoung { ballot }, out);
            }
            Body::Prepare { ballot, .. } => {
                let before = self.acceptor.promised(&key);
                let (answer, writes) = self.acceptor.prepare(&key, ballot);
                // A repeated prepare is no new proposal.
                if from != self.id && ballot > before {
                    self.yield_to_rival(&key);
                }
                self.persist(writes, out);
                self.answer(from, &key, answer, out);
            }
            Body::Accept { ballot, state, next, .. } => {
                let (answer, writes) = self.acceptor.accept(&key, ballot, state, next);
                if from != self.id && matches!(answer, Body::Accepted { .. }) {
                    self.follow_rival(&key);
                }
                self.persist(writes, out);
                self.answer(from, &key, answer, out);
            }
            Body::Promise { ballot, accepted, state } => {
                self.on_promise(from, &key, ballot, (accepted, state), out);
            }
            Body::Accepted { ballot } => self.on_accepted(from, &key, ballot, out),
            Body::Conflict { ballot, promised } => {
                self.on_conflict(from, &key, ballot, promised, out);
            }
            Body::Entrust { ticket, age, want } => {
                self.on_entrust(from, &key, (ticket, age, *want), out);
            }
            Body::Entrusted { ticket, reply } => {
                self.on_entrusted(from, &key, (ticket, *reply), out);
            }
            Body::TooYoung { ballot } => self.on_too_young(from, &key, ballot, out),
            Body::Retire { tombstone } => self.on_retire(from, &key, tombstone, out),
            Body::Retired { tombstone, age } => self.on_retired(from, &key, (tombstone, age), out),
            Body::Erase { tombstone, ages } => {
                let (answer, writes) = self.acceptor.erase(&key, tombstone, &ages);
                self.persist(writes, out);
                self.answer(from, &key, answer, out);
            }
            Body::Erased { tombstone } => self.on_erased(from, &key, tombstone, out),
            Body::InUse { tombstone } => self.on_in_use(&key, tombstone, out),
            Body::Adopt { configuration } => self.adopt(configuration, false, out),
            Body::Behind { .. } => {}
            Body::List { after, .. } => self.on_list(from, after, out),
            Body::Listed { after, keys, more, .. } => {
                self.on_listed(from, &after, (keys, more), out);
            }
            Body::Inherit { graves, .. } => self.on_inherit(from, graves, out),
            Body::Inherited { .. } => self.on_inherited(from, out),
        }
        self.touch(key);
    }

    fn persist(&self, writes: Vec<Write<Record>>, out: &mut Effects<Self>) {
        if !writes.is_empty() {
            out.persist(writes);
        }
    }

    /// Sends a request to a node. It waits only until the counter of its ballot is reserved on the
    /// disk, which it usually is already.
    fn post(&mut self, to: NodeId, key: &Key, body: Body, out: &mut Effects<Self>) {
        let message = Message { key: key.clone(), body };
        if to == self.id {
            self.own.push_back(message);
        } else if self.reservation <= self.durable || self.bug(Bug::BallotUnreserved) {
            out.send_at_once(to, message);
        } else {
            out.send(to, message);
        }
    }

    /// Answers a node, once the writes that the answer depends on are durable.
    fn answer(&mut self, to: NodeId, key: &Key, body: Body, out: &mut Effects<Self>) {
        let promises =
            !matches!(body, Body::Conflict { .. } | Body::TooYoung { .. } | Body::InUse { .. });
        let message = Message { key: key.clone(), body };
        if to == self.id {
            self.own_later.push_back((out.last_ticket(), message));
        } else if promises && !self.bug(Bug::AnswerBeforeFsync) {
            if self.bug(Bug::EverythingTwice) {
                out.send(to, message.clone());
            }
            out.send(to, message);
        } else {
            out.send_at_once(to, message);
        }
    }

    /// Handles the lines that are due.
    fn wake(&mut self, out: &mut Effects<Self>) {
        self.armed = None;
        while let Some((at, _)) = self.agenda.first()
            && *at <= self.now
            && let Some((_, key)) = self.agenda.pop_first()
        {
            if &*key == change::ALARM {
                self.look_at_change(out);
                continue;
            }
            if let Some(line) = self.lines.get_mut(&key) {
                line.alarm = None;
            }
            self.on_alarm(&key, out);
            self.touch(key);
        }
    }

    /// Notes that the state of a key may have changed.
    fn touch(&mut self, key: Key) {
        if let Err(place) = self.touched.binary_search_by(|other| key.cmp(other)) {
            self.touched.insert(place, key);
        }
    }

    /// Handles messages to itself and changed keys until there are none.
    fn settle(&mut self, out: &mut Effects<Self>) {
        loop {
            if let Some(message) = self.own_message() {
                self.hear(self.id, message, out);
            } else if let Some((step, key, reply)) = self.own_replies.pop_front() {
                self.on_own_reply(step, &key, reply, out);
            } else if let Some(key) = self.touched.pop() {
                self.plan_collection(&key);
                let Some(line) = self.lines.get(&key) else { continue };
                if !line.queue.is_empty() && line.is_done() {
                    self.serve(&key, out);
                } else if line.alarm == line.next_alarm() && !line.is_empty() {
                    continue;
                }
                self.set_alarm(&key);
            } else {
                break;
            }
        }
        let next = self.agenda.first().map(|(at, _)| *at);
        if let Some(at) = next.filter(|_| next != self.armed) {
            out.set_timer(Wake, at);
            self.armed = next;
        }
    }

    /// The next message to itself that need not wait for the disk.
    fn own_message(&mut self) -> Option<Message> {
        if self.own_later.front().is_some_and(|(after, _)| *after <= self.durable) {
            return self.own_later.pop_front().map(|(_, message)| message);
        }
        self.own.pop_front()
    }

    /// Updates a line's time in the agenda, and removes the line if it is empty.
    fn set_alarm(&mut self, key: &Key) {
        let Some(line) = self.lines.get_mut(key) else { return };
        let next = line.next_alarm();
        if let Some(before) = line.alarm.filter(|_| line.alarm != next) {
            self.agenda.remove(&(before, key.clone()));
        }
        if let Some(at) = next.filter(|_| line.alarm != next) {
            self.agenda.insert((at, key.clone()));
        }
        line.alarm = next;
        if line.is_empty() {
            self.lines.remove(key);
        }
    }
}
