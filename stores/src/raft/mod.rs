//! Raft: a replicated log under one elected leader, as a core without I/O.
//!
//! The source is Diego Ongaro's dissertation, *Consensus: Bridging Theory and Practice* (Stanford,
//! 2014), cited as § throughout; the 2014 paper with John Ousterhout (*In Search of an
//! Understandable Consensus Algorithm*) is its short form.
//!
//! | module | role |
//! |---|---|
//! | [`mod@self`] | the state of a node, its steps, terms |
//! | `election` | leader election: time-outs, pre-votes, votes (§3.4, §3.6.1, §4.2.3, §9.6) |
//! | `contact` | whether a leader still has its majority, and its lease (§6.2, §6.4.1) |
//! | `replication` | appending, matching, committing, applying (§3.5, §3.6.2, §10.2) |
//! | [`read`] | linearizable reads by a quorum round or by the lease (§6.4) |
//! | `isolation` | transactions at an isolation level |
//! | [`log`] | the log in memory, and the records on disk (§3.8) |
//! | [`membership`] | the members of the cluster, and how they change (§4) |
//! | `transfer` | leadership transfer (§3.10) |
//! | [`snapshot`] | compacting the log, and sending snapshots to followers (§5) |
//! | [`message`] | the messages between nodes |
//! | [`mutants`] | planted bugs |
//!
//! Votes and answers to appends wait until everything persisted before them is durable. A leader's
//! own appends do not: they are sent while the leader still writes the same entries to its disk
//! (§10.2.1), and it counts itself towards a commit only when they are durable. The term in such a
//! message is durable already, because the leader asked for votes in that term only after storing
//! it.

mod contact;
mod election;
mod isolation;
pub mod log;
pub mod membership;
pub mod message;
pub mod mutants;
mod note;
pub mod read;
mod replication;
mod settings;
pub mod snapshot;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::kv;
use crate::replica::{
    Effects, Input, NodeId, NodeMap, RecoverError, Refusal, Replica, Request, RequestId, Role,
    Setup, Slot, Status, Ticket, Time,
};
use contact::Contact;
pub use isolation::Isolation;
use log::{HardState, Index, Log, Payload, Place, Record, Recovered, Term};
use membership::{Change, Configurations, Membership};
use message::{Body, Message};
use mutants::{Bug, Memory};
pub use note::Note;
pub use read::ReadMode;
use read::{Reads, Wanted};
use replication::Progress;
pub use settings::{Election, Settings};
use snapshot::{Incoming, Snapshot};
use transfer::Handover;

/// The settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// How often a leader sends to every follower, entries or not, and a candidate to every voter
    /// that has not answered.
    pub heartbeat: Duration,
    /// The least time without a leader after which a node stands for election, and for which it
    /// ignores candidates because there is a leader (§4.2.3).
    pub election_min: Duration,
    /// The greatest such time; each time-out is drawn from between the two.
    pub election_max: Duration,
    /// Whether a node asks for pre-votes before it stands for election (§9.6).
    pub pre_vote: bool,
    /// Whether a leader without contact to a majority steps down (§6.2).
    pub check_quorum: bool,
    /// How reads are answered.
    pub reads: ReadMode,
    /// The isolation level of transactions; without one they are strictly serializable.
    pub isolation: Option<Isolation>,
    /// How much faster or slower than true a node's clock may run, in parts per million, for leases
    /// to be safe (§6.4.1).
    pub clock_drift_ppm: u32,
    /// The size of the entries in one append, in bytes; a single larger entry goes alone.
    pub append_bytes_max: usize,
    /// How many entries may be sent to a follower before it acknowledges the first of them.
    pub append_window: u64,
    /// Whether a leader sends no entries while it looks for the place where a follower's log
    /// diverges, to save bandwidth (§3.5).
    pub bare_probes: bool,
    /// How many writes, and how many reads, may be pending at once.
    pub requests_max: usize,
    /// The size of a small table of sessions that is full from the start; see [`kv::Store::crowded`].
    pub sessions_max: Option<usize>,
    /// After how many applied entries a snapshot takes their place (§5.1).
    pub snapshot_every: u64,
    /// A large state is written less often: after one entry for so many bytes of the snapshot before (§5.1.3).
    pub snapshot_bytes_per_entry: usize,
    /// The size of one chunk of a snapshot on its way to a follower, in bytes (§5.3).
    pub snapshot_chunk_bytes: usize,
    /// A planted bug, if the core is to be wrong.
    pub bug: Option<Bug>,
}

impl Default for Options {
    /// Heartbeats every 50 ms, elections after 300 to 600 ms: longer than the paper's 150 to 300
    /// ms, so that a busy machine with real disks does not cause elections.
    fn default() -> Self {
        Options {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            pre_vote: true,
            check_quorum: true,
            reads: ReadMode::default(),
            isolation: None,
            clock_drift_ppm: 50_000,
            append_bytes_max: 256 << 10,
            append_window: 1024,
            bare_probes: false,
            requests_max: 4096,
            sessions_max: None,
            snapshot_every: 10_000,
            snapshot_bytes_per_entry: 1 << 10,
            snapshot_chunk_bytes: 64 << 10,
            bug: None,
        }
    }
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// There was no leader for too long.
    Election,
    /// A leader sends heartbeats, and a candidate repeats requests that were not answered.
    Heartbeat,
}

/// A node of a Raft cluster.
#[derive(Clone, Debug)]
pub struct Raft {
    id: NodeId,
    /// The other members, voters and learners.
    others: Vec<NodeId>,
    configurations: Configurations,
    options: Options,
    rng: ChaCha8Rng,
    hard: HardState,
    log: Log,
    /// The snapshot that covers the entries before the log.
    snapshot: Option<Arc<Snapshot>>,
    /// The least number of entries before the next one, by the size of the last that this incarnation made.
    snapshot_distance: u64,
    /// The leader's snapshot, as far as it has arrived.
    incoming: Option<Incoming>,
    commit: Index,
    applied: Index,
    store: kv::Store,
    /// The last entry of the log that is on the disk.
    durable: Index,
    /// The log's last index after each batch that is not durable yet.
    unsynced: VecDeque<(Ticket, Index)>,
    state: State,
    leader: Option<NodeId>,
    /// When the last message of a leader arrived.
    heard: Option<Time>,
    /// The time of the step under way.
    now: Time,
    counters: Counters,
    /// What a planted bug remembers.
    memory: Memory,
}

#[derive(Clone, Debug)]
enum State {
    Follower,
    /// Asks for pre-votes; these nodes have granted theirs.
    PreCandidate(BTreeSet<NodeId>),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

#[derive(Clone, Debug)]
struct Candidate {
    votes: BTreeSet<NodeId>,
    /// The batch with the vote for itself, which counts when it is durable.
    ballot: Ticket,
    /// The voters that have not answered yet.
    unanswered: Vec<NodeId>,
    /// Whether the leader asked for this election (§3.10).
    transfer: bool,
}

#[derive(Clone, Debug)]
struct Leader {
    followers: NodeMap<Progress>,
    /// Clients that wait for the entry at an index. All are of this leader's own term.
    writes: BTreeMap<Index, RequestId>,
    reads: Reads,
    /// When a majority last followed.
    contact: Contact,
    handover: Option<Handover>,
    change: Option<Change>,
    /// The text of the snapshot that was sent last, and the last entry it covers: all followers
    /// share it.
    snapshot_text: Option<(Place, Arc<str>)>,
}

#[derive(Clone, Debug, Default)]
struct Counters {
    elections_started: u64,
    elections_won: u64,
    leader_changes: u64,
    writes_proposed: u64,
    reads_served: u64,
    last_leader: Option<NodeId>,
}

impl Replica for Raft {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Note = Note;
    type Options = Options;

    fn recover(
        setup: Setup,
        options: Options,
        disk: Vec<(Slot, Record)>,
        now: Time,
        out: &mut Effects<Self>,
    ) -> Result<Self, RecoverError> {
        // A lease may depend on messages that this node got before its restart; see `contact`.
        let began_before = !disk.is_empty();
        let promised = began_before && options.bug != Some(Bug::LeaseForgotten);
        let heard = (promised && options.reads == ReadMode::Lease).then_some(now);
        let found = mutants::recalled(options.bug, log::read_disk(disk)?, out);
        let Recovered { hard, snapshot, log } = found;
        let store = match &snapshot {
            Some(snapshot) => snapshot.state.clone(),
            None if options.isolation.is_some() => {
                kv::Store::validating().crowded(options.sessions_max)
            }
            None => kv::Store::default().crowded(options.sessions_max),
        };
        let skipped = options.bug == Some(Bug::EntrySkipped) && log.last_index() > log.base().index;
        let applied = log.base().index + Index::from(skipped);
        let members = match &snapshot {
            Some(snapshot) => snapshot.members.clone(),
            None => Arc::new(Membership::of(setup.members)),
        };
        let mut raft = Raft {
            id: setup.id,
            others: Vec::new(),
            configurations: Configurations::new(members),
            options,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            hard,
            durable: log.last_index(),
            log,
            snapshot,
            snapshot_distance: 0,
            incoming: None,
            // The next leader tells which entries after the snapshot are committed (§3.8).
            commit: applied,
            applied,
            store,
            unsynced: VecDeque::new(),
            state: State::Follower,
            leader: None,
            heard,
            now,
            counters: Counters::default(),
            memory: Memory::default(),
        };
        raft.recall_members(out);
        raft.reset_election_timer(now, out);
        Ok(raft)
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        self.now = now;
        // Not when an entry is applied, so that invariants see every entry after its step.
        self.compact_if_long(out);
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, out),
            Input::Request { id, request: Request::Read(key) } => {
                self.read(id, Wanted::Key(key), out);
            }
            Input::Request { id, request: Request::Write(command) } => {
                self.propose(id, Payload::Command(Arc::new(command)), out);
            }
            Input::Request { id, request: Request::Transaction(transaction) } => {
                self.transact(id, transaction, out);
            }
            Input::Request { id, request: Request::Admin(order) } => {
                self.administer(id, order, out);
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply_at_once(id, Err(Refusal::no_contexts()));
            }
            Input::Timer(Timer::Election) => self.on_election_timer(now, out),
            Input::Timer(Timer::Heartbeat) => self.on_heartbeat_timer(now, out),
            Input::Stored(ticket) => self.on_stored(now, ticket, out),
        }
        if self.bug(Bug::DurableAtOnce) {
            self.on_stored(now, out.last_ticket(), out);
            out.wait_for_nothing();
        }
    }

    fn status(&self) -> Status {
        Status {
            id: self.id,
            role: self.role(),
            term: self.hard.term,
            leader: self.leader,
            voters: self.members().voters.to_vec(),
            learners: self.members().learners.to_vec(),
            snapshot_index: self.log.base().index,
            last_index: self.log.last_index(),
            commit_index: self.commit,
            applied_index: self.applied,
            elections_started: self.counters.elections_started,
            elections_won: self.counters.elections_won,
            leader_changes: self.counters.leader_changes,
            writes_proposed: self.counters.writes_proposed,
            reads_served: self.counters.reads_served,
            digest: 0,
        }
    }

    #[inline]
    fn leads(&self) -> Option<u64> {
        (self.role() == Role::Leader).then_some(self.hard.term)
    }

    fn changes_members() -> bool {
        true
    }

    fn hands_over() -> bool {
        true
    }

    fn address(&self, node: NodeId) -> Option<&str> {
        self.members().addresses.get(&node).map(AsRef::as_ref)
    }
}

/// State for invariants, which are checked from outside.
impl Raft {
    /// The node's role.
    pub fn role(&self) -> Role {
        match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate(_) | State::Candidate(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// Its term and vote; on the disk once everything persisted is.
    pub fn hard_state(&self) -> HardState {
        self.hard
    }

    /// Its log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The last entry it knows to be committed.
    pub fn commit_index(&self) -> Index {
        self.commit
    }

    /// The last entry of its log that is on its disk.
    pub fn durable_index(&self) -> Index {
        self.durable
    }

    /// The state machine after the last applied entry.
    pub fn store(&self) -> &kv::Store {
        &self.store
    }
}

impl Raft {
    fn on_message(&mut self, now: Time, from: NodeId, message: Message, out: &mut Effects<Self>) {
        let Message { term, body } = message;
        if body.asks_for_a_vote() && self.hears_a_leader(now) {
            return;
        }
        if term < self.hard.term && !self.takes_old(&body) {
            // The sender needs the new term. The sender of an old answer gets it otherwise.
            if body.wants_an_answer() {
                self.send(from, Body::Stale, out);
            }
            return;
        }
        if term > self.hard.term {
            self.enter_term(now, term, out);
        }
        match body {
            Body::RequestPreVote { last_index, last_term } => {
                self.on_request_pre_vote(from, (last_term, last_index), out);
            }
            Body::PreVote { granted } => self.on_pre_vote(now, from, granted, out),
            Body::RequestVote { last_index, last_term, transfer } => {
                self.on_request_vote(now, from, (last_term, last_index), transfer, out);
            }
            Body::Vote { granted } => self.on_vote(now, from, granted, out),
            Body::Append { prev_index, prev_term, entries, commit, round } => {
                if let Err(why) = message::check_append(term, prev_index, prev_term, &entries) {
                    return out.note(Note::Nonsense { from, why });
                }
                if !self.follow(now, from, out) {
                    return;
                }
                let outcome = self.append_from_leader(prev_index, prev_term, entries, commit, out);
                let answer = Body::Appended { round, outcome };
                if self.bug(Bug::AckBeforeFsync) {
                    return self.send_at_once(from, answer, out);
                }
                if self.bug(Bug::AnsweredTwice) {
                    self.send(from, answer.clone(), out);
                }
                self.send(from, answer, out);
            }
            Body::Appended { round, outcome } => self.on_appended(from, round, outcome, out),
            Body::InstallSnapshot { chunk, round } => {
                if self.follow(now, from, out) {
                    self.on_chunk(from, chunk, round, out);
                }
            }
            Body::ChunkReceived { last, at, wanted, round } => {
                self.on_chunk_received(from, (last, at, wanted), round, out);
            }
            Body::TimeoutNow => self.on_timeout_now(from, out),
            Body::Stale => {}
        }
    }

    /// Enters a later term as a follower that has not voted (§3.3).
    fn enter_term(&mut self, now: Time, term: Term, out: &mut Effects<Self>) {
        self.hard = HardState { term, vote: None };
        out.persist(vec![log::write_hard(self.hard)]);
        if self.bug(Bug::TermAdopted) && matches!(self.state, State::Leader(_)) {
            return;
        }
        self.leader = None;
        self.become_follower(now, out);
    }

    fn become_follower(&mut self, now: Time, out: &mut Effects<Self>) {
        let State::Leader(mut leader) = std::mem::replace(&mut self.state, State::Follower) else {
            return;
        };
        self.remember_leadership(&mut leader);
        let Leader { writes, reads, handover, change, .. } = *leader;
        let reads = reads.into_requests();
        let term = self.hard.term;
        out.note(Note::SteppedDown { term, writes: writes.len(), reads: reads.len() });
        // The next leader may still commit the entries, so the outcome is unknown.
        let change = change.map(|change| change.request);
        let leader = self.leader;
        let refusal = match self.options.bug {
            Some(Bug::CertainFailure) => Refusal::NotLeader { leader },
            _ => Refusal::LostLeadership { leader },
        };
        for id in writes.into_values() {
            out.reply_at_once(id, Err(refusal.clone()));
        }
        for (id, wanted) in reads {
            let refusal = match wanted {
                Wanted::Key(_) => refusal.clone(),
                // It is in no log yet, so it certainly has not taken effect.
                Wanted::Transaction(_) => Refusal::NotLeader { leader },
            };
            out.reply_at_once(id, Err(refusal));
        }
        if let Some(id) = change {
            out.reply_at_once(id, Err(refusal));
        }
        if let Some(handover) = handover {
            handover.answer(out);
        }
        self.reset_election_timer(now, out);
    }

    /// Follows the sender of an append in the current term, and says whether it may.
    fn follow(&mut self, now: Time, leader: NodeId, out: &mut Effects<Self>) -> bool {
        if matches!(self.state, State::Leader(_)) {
            let why = "another node claims to lead the term that this one leads";
            out.note(Note::Nonsense { from: leader, why });
            return false;
        }
        self.state = State::Follower;
        if self.leader != Some(leader) {
            out.note(Note::Follows { term: self.hard.term, leader });
            self.learn_leader(leader);
            if self.bug(Bug::VoteErased) {
                self.hard.vote = None;
                out.persist(vec![log::write_hard(self.hard)]);
            }
        }
        self.heard = Some(now);
        self.reset_election_timer(now, out);
        true
    }

    fn learn_leader(&mut self, leader: NodeId) {
        self.leader = Some(leader);
        if self.counters.last_leader.replace(leader) != Some(leader) {
            self.counters.leader_changes += 1;
        }
    }

    fn on_stored(&mut self, now: Time, ticket: Ticket, out: &mut Effects<Self>) {
        while let Some((stored, index)) = self.unsynced.front().copied()
            && stored <= ticket
        {
            self.unsynced.pop_front();
            self.durable = self.durable.max(index);
        }
        match &self.state {
            State::Candidate(candidate) if candidate.ballot <= ticket => {
                self.on_vote(now, self.id, true, out);
            }
            State::Leader(_) => self.advance_commit(out),
            State::Candidate(_) | State::PreCandidate(_) | State::Follower => {}
        }
    }

    /// The number of voters that make a majority.
    fn quorum(&self) -> usize {
        let voters = self.members().voters.len();
        match self.options.bug {
            Some(Bug::HalfIsEnough) => voters.div_ceil(2),
            _ => voters / 2 + 1,
        }
    }

    /// Sends in the current term, once everything persisted is durable.
    #[inline]
    fn send(&self, to: NodeId, body: Body, out: &mut Effects<Self>) {
        out.send(to, Message { term: self.hard.term, body });
    }

    /// Sends in the current term without waiting for the disk; see the top of the module.
    #[inline]
    fn send_at_once(&self, to: NodeId, body: Body, out: &mut Effects<Self>) {
        out.send_at_once(to, Message { term: self.hard.term, body });
    }
}
