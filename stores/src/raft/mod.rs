//! Raft: a replicated log with an elected leader, implemented as a core without I/O.
//!
//! The implementation follows Diego Ongaro's thesis, *Consensus: Bridging Theory and Practice*
//! (Stanford, 2014), which § references cite throughout. The 2014 paper with John Ousterhout (*In
//! Search of an Understandable Consensus Algorithm*) is its short form.
//!
//! | module | role |
//! |---|---|
//! | [`mod@self`] | node state, input dispatch, term changes |
//! | `election` | leader election: timeouts, pre-votes, votes (§3.4, §3.6.1, §4.2.3, §9.6) |
//! | `quorum_contact` | check quorum and leases (§6.2, §6.4.1) |
//! | `replication` | log replication, commitment and applying entries (§3.5, §3.6.2, §10.2) |
//! | [`read`] | linearizable reads by read index or lease (§6.4) |
//! | `isolation` | transactions at a chosen isolation level |
//! | [`log`] | the in-memory log and the records on disk (§3.8) |
//! | [`membership`] | cluster membership changes (§4) |
//! | `leadership_transfer` | leadership transfer (§3.10) |
//! | [`snapshot`] | log compaction, and sending snapshots to followers (§5) |
//! | [`message`] | the messages between nodes |
//! | [`mutants`] | planted bugs; the other modules are correct without their `planted!` statements |
//!
//! Votes and AppendEntries responses wait until all earlier writes are durable. A leader's
//! AppendEntries requests do not: it sends them while writing the same entries to its own disk
//! (§10.2.1), and counts itself towards a commit only once they are durable. The term in such a
//! request is already durable, because the leader persisted it before requesting votes.

mod election;
pub(crate) mod events;
pub mod isolation;
mod leadership_transfer;
pub mod log;
pub(crate) mod membership;
pub mod message;
pub mod mutants;
mod quorum_contact;
pub mod read;
mod replication;
pub mod settings;
pub mod snapshot;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::kv;
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeMap;
use crate::replica::{
    Input, NodeId, RecoverError, Refusal, Replica, Request, RequestId, Role, Setup, Slot, Status,
    Ticket, Time,
};
use events::Note;
use isolation::Isolation;
use leadership_transfer::LeadershipTransfer;
use log::{EntryId, HardState, Index, Log, Payload, Record, RecoveredState, Term};
use membership::{ConfigurationHistory, Membership, MembershipChange};
use message::{Body, Message};
use mutants::Bug;
use mutants::bug_state::BugState;
use quorum_contact::QuorumContact;
use read::{PendingReads, ReadMode, ReadTarget};
use replication::Progress;
use snapshot::{IncomingSnapshot, Snapshot};

/// The settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Interval between a leader's heartbeats, and between a candidate's retries of unanswered vote
    /// requests.
    pub heartbeat: Duration,
    /// Minimum election timeout. A node also ignores candidates for this long after hearing from a
    /// leader (§4.2.3).
    pub election_min: Duration,
    /// Maximum election timeout. Each timeout is chosen at random between the minimum and the
    /// maximum.
    pub election_max: Duration,
    /// Whether a node collects pre-votes before it starts an election (§9.6).
    pub pre_vote: bool,
    /// Whether a leader steps down when it loses contact with a majority (§6.2).
    pub check_quorum: bool,
    /// Method used to serve reads.
    pub reads: ReadMode,
    /// The isolation level of transactions. With `None`, they are strictly serializable.
    pub isolation: Option<Isolation>,
    /// Maximum clock drift that leases must tolerate, in parts per million (§6.4.1).
    pub clock_drift_ppm: u32,
    /// Maximum total size of the entries in one AppendEntries request, in bytes. A larger entry is
    /// sent on its own.
    pub append_bytes_max: usize,
    /// Maximum number of unacknowledged entries in flight to one follower.
    pub append_window: u64,
    /// Whether a leader sends empty AppendEntries requests while it searches for the point where a
    /// follower's log diverges, to save bandwidth (§3.5).
    pub bare_probes: bool,
    /// Maximum number of pending writes on a leader. The same limit applies to pending reads.
    pub requests_max: usize,
    /// If set, the client session table has this capacity and starts out full, so that tests
    /// exercise eviction; see `kv::Store::with_full_session_table`.
    pub sessions_max: Option<usize>,
    /// Number of applied entries after which the log is compacted into a snapshot (§5.1).
    pub snapshot_every: u64,
    /// Number of snapshot bytes that require one more log entry before the next snapshot, so that
    /// large states are snapshotted less often (§5.1.3). After a snapshot of N bytes, at least `N /
    /// snapshot_bytes_per_entry` entries must be applied.
    pub snapshot_bytes_per_entry: usize,
    /// Size of the chunks in which a snapshot is sent to a follower, in bytes (§5.3).
    pub snapshot_chunk_bytes: usize,
    /// The planted bug to enable, if any.
    pub bug: Option<Bug>,
}

impl Default for Options {
    /// Uses a 50 ms heartbeat and election timeouts of 300 to 600 ms. The Raft paper suggests 150
    /// to 300 ms, but that causes spurious elections on a busy machine with real disks.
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
    /// The election timeout.
    Election,
    /// The interval at which a leader sends heartbeats and a candidate retries unanswered vote
    /// requests.
    Heartbeat,
}

/// A node of a Raft cluster.
#[derive(Clone, Debug)]
pub struct Raft {
    id: NodeId,
    /// The other members, voters and learners.
    others: Vec<NodeId>,
    configurations: ConfigurationHistory,
    options: Options,
    rng: ChaCha8Rng,
    hard: HardState,
    log: Log,
    /// The latest snapshot, which replaces the compacted prefix of the log.
    snapshot: Option<Arc<Snapshot>>,
    /// Minimum number of entries to apply before the next snapshot. It is proportional to the size
    /// of the previous snapshot, and 0 after a restart.
    snapshot_distance: u64,
    /// A partially received snapshot from the leader.
    incoming: Option<IncomingSnapshot>,
    commit: Index,
    applied: Index,
    store: kv::Store,
    /// Index of the last log entry that is durable on this node.
    durable: Index,
    unsynced: VecDeque<UnsyncedWrite>,
    state: RoleState,
    leader: Option<NodeId>,
    /// Arrival time of the last message from a leader.
    last_leader_contact: Option<Time>,
    /// Local time at which the current input is being handled.
    now: Time,
    counters: StatusCounters,
    /// Extra state used only by planted bugs.
    bug_state: BugState,
}

/// A write to the log that is not durable yet.
#[derive(Clone, Copy, Debug)]
struct UnsyncedWrite {
    ticket: Ticket,
    /// The log's last index after the write.
    last_index: Index,
}

#[derive(Clone, Debug)]
enum RoleState {
    Follower,
    /// Collecting pre-votes; holds the nodes that have granted one.
    PreCandidate(BTreeSet<NodeId>),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

#[derive(Clone, Debug)]
struct Candidate {
    votes: BTreeSet<NodeId>,
    /// Sequence number of the disk write that persists the candidate's own vote. The vote counts
    /// only once that write is durable.
    vote_ticket: Ticket,
    /// Peers that have not yet responded to the vote request.
    unanswered: Vec<NodeId>,
    /// Whether the election is part of a leadership transfer (§3.10).
    transfer: bool,
}

#[derive(Clone, Debug)]
struct Leader {
    followers: NodeMap<Progress>,
    /// Pending client writes by log index. All belong to the current term.
    writes: BTreeMap<Index, RequestId>,
    reads: PendingReads,
    /// Heartbeat rounds and the time of last contact with a majority.
    contact: QuorumContact,
    handover: Option<LeadershipTransfer>,
    change: Option<MembershipChange>,
    /// The serialized snapshot that was last sent to a follower, with the last entry that it
    /// covers. It is cached for reuse with other followers.
    snapshot_text: Option<(EntryId, Arc<str>)>,
}

#[derive(Clone, Debug, Default)]
struct StatusCounters {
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
        // Before the restart, this node may have acknowledged a heartbeat on which a leader's lease
        // depends. It therefore ignores candidates as if it had just heard from a leader; see
        // `quorum_contact`.
        let restarted = !disk.is_empty();
        let last_leader_contact = (restarted && options.reads == ReadMode::Lease).then_some(now);
        planted!(options, LeaseForgotten => let last_leader_contact = None);
        let recovered = log::read_disk(disk)?;
        planted!(options, Amnesia => let recovered = mutants::erase_disk(out));
        let RecoveredState { hard, snapshot, log } = recovered;
        planted!(options, VoteForgotten | TermForgotten
            => let hard = HardState { vote: None, ..hard });
        planted!(options, TermForgotten => let hard = HardState { term: log.last_term(), ..hard });
        planted!(options, TailForgotten => let log = mutants::without_last_entry(log));
        let store = match &snapshot {
            Some(snapshot) => snapshot.state.clone(),
            None if options.isolation.is_some() => {
                kv::Store::validating().with_full_session_table(options.sessions_max)
            }
            None => kv::Store::default().with_full_session_table(options.sessions_max),
        };
        let applied = log.base().index;
        planted!(options, EntrySkipped => let applied = log.last_index().min(applied + 1));
        let members = match &snapshot {
            Some(snapshot) => snapshot.members.clone(),
            None => Arc::new(Membership::of(setup.members)),
        };
        let mut raft = Raft {
            id: setup.id,
            others: Vec::new(),
            configurations: ConfigurationHistory::new(members),
            options,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            hard,
            durable: log.last_index(),
            log,
            snapshot,
            snapshot_distance: 0,
            incoming: None,
            // The commit index is not persisted; the node learns it from the next leader (§3.8).
            commit: applied,
            applied,
            store,
            unsynced: VecDeque::new(),
            state: RoleState::Follower,
            leader: None,
            last_leader_contact,
            now,
            counters: StatusCounters::default(),
            bug_state: BugState::default(),
        };
        raft.load_configurations(out);
        raft.reset_election_timer(now, out);
        Ok(raft)
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Effects<Self>) {
        self.now = now;
        // Compact before handling an input rather than right after applying entries, so that the
        // invariant checker can still see each entry after it is applied.
        self.compact_log_if_due(out);
        match input {
            Input::Message { from, message } => self.on_message(now, from, message, out),
            Input::Request { id, request: Request::Read(key) } => {
                self.on_read_request(id, ReadTarget::Key(key), out);
            }
            Input::Request { id, request: Request::Write(command) } => {
                self.propose(id, Payload::Command(Arc::new(command)), out);
            }
            Input::Request { id, request: Request::Transaction(transaction) } => {
                self.on_transaction_request(id, transaction, out);
            }
            Input::Request { id, request: Request::Admin(admin) } => {
                self.on_admin_request(id, admin, out);
            }
            Input::Request { id, request: Request::Causal { .. } } => {
                out.reply_at_once(id, Err(Refusal::no_contexts()));
            }
            Input::Timer(Timer::Election) => self.on_election_timer(now, out),
            Input::Timer(Timer::Heartbeat) => self.on_heartbeat_timer(now, out),
            Input::Stored(ticket) => self.on_writes_durable(now, ticket, out),
        }
        planted!(self.options, DurableAtOnce => {
            self.on_writes_durable(now, out.last_ticket(), out);
            out.skip_durability_waits();
        });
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

/// Accessors for invariant checkers.
impl Raft {
    /// Returns the node's role.
    pub fn role(&self) -> Role {
        match self.state {
            RoleState::Follower => Role::Follower,
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Returns the current term and vote, which may not be durable yet.
    pub fn hard_state(&self) -> HardState {
        self.hard
    }

    /// Returns the log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the highest index known to be committed.
    pub fn commit_index(&self) -> Index {
        self.commit
    }

    /// Returns the index of the last log entry that is durable on this node.
    pub(crate) fn durable_index(&self) -> Index {
        self.durable
    }

    /// Returns the state machine as of the last applied entry.
    pub fn store(&self) -> &kv::Store {
        &self.store
    }
}

impl Raft {
    fn on_message(&mut self, now: Time, from: NodeId, message: Message, out: &mut Effects<Self>) {
        let Message { term, body } = message;
        if body.is_unsolicited_vote_request() && self.has_recent_leader(now) {
            return;
        }
        let is_stale = term < self.hard.term;
        planted!(self.options, OldVoteCounted if matches!(body, Body::Vote { .. })
            => let is_stale = false);
        planted!(self.options, OldLeaderHeard if matches!(body, Body::Append { .. })
            => let is_stale = false);
        planted!(self.options, OldAnswerCounted if matches!(body, Body::Appended { .. })
            => let is_stale = false);
        if is_stale {
            // Report the current term to the sender of a stale request. Stale responses are
            // ignored.
            if body.is_request() {
                self.send(from, Body::Stale, out);
            }
            return;
        }
        if term > self.hard.term {
            self.enter_term(now, term, out);
        }
        match body {
            Body::RequestPreVote { last_index, last_term } => {
                self.on_request_pre_vote(from, EntryId { index: last_index, term: last_term }, out);
            }
            Body::PreVote { granted } => self.on_pre_vote(now, from, granted, out),
            Body::RequestVote { last_index, last_term, transfer } => {
                let last = EntryId { index: last_index, term: last_term };
                self.on_request_vote(now, from, last, transfer, out);
            }
            Body::Vote { granted } => self.on_vote(now, from, granted, out),
            Body::Append { prev_index, prev_term, entries, commit, round } => {
                if let Err(why) = message::check_append(term, prev_index, prev_term, &entries) {
                    return out.note(Note::Nonsense { from, why });
                }
                if !self.accept_leader(now, from, out) {
                    return;
                }
                let outcome = self.append_from_leader(prev_index, prev_term, entries, commit, out);
                let response = Body::Appended { round, outcome };
                planted!(self.options, AckBeforeFsync
                    => return self.send_at_once(from, response, out));
                planted!(self.options, AnsweredTwice => self.send(from, response.clone(), out));
                self.send(from, response, out);
            }
            Body::Appended { round, outcome } => self.on_append_response(from, round, outcome, out),
            Body::InstallSnapshot { chunk, round } => {
                if self.accept_leader(now, from, out) {
                    self.on_snapshot_chunk(from, chunk, round, out);
                }
            }
            Body::ChunkReceived { last, at, wanted, round } => {
                self.on_snapshot_chunk_response(from, last, at, wanted, round, out);
            }
            Body::TimeoutNow => self.on_timeout_now(from, out),
            Body::Stale => {}
        }
    }

    /// Enters a later term as a follower that has not voted (§3.3).
    fn enter_term(&mut self, now: Time, term: Term, out: &mut Effects<Self>) {
        self.hard = HardState { term, vote: None };
        out.persist(vec![log::write_hard_state(self.hard)]);
        planted!(self.options, TermAdopted if self.role() == Role::Leader => return);
        self.leader = None;
        self.become_follower(now, out);
    }

    fn become_follower(&mut self, now: Time, out: &mut Effects<Self>) {
        let RoleState::Leader(leader) = std::mem::replace(&mut self.state, RoleState::Follower)
        else {
            return;
        };
        planted!(self.options, MatchRemembered => let leader = self.bug_state.keep_matches(leader));
        let Leader { writes, reads, handover, change, .. } = *leader;
        planted!(self.options, AnsweredByIndex => let writes = self.bug_state.keep_writes(writes));
        let reads = reads.into_requests();
        let term = self.hard.term;
        out.note(Note::SteppedDown { term, writes: writes.len(), reads: reads.len() });
        // The next leader may still commit the pending entries, so their outcome is indeterminate.
        let change = change.map(|change| change.request);
        let leader = self.leader;
        let refusal = Refusal::LostLeadership { leader };
        planted!(self.options, CertainFailure => let refusal = Refusal::NotLeader { leader });
        for id in writes.into_values() {
            out.reply_at_once(id, Err(refusal.clone()));
        }
        for (id, target) in reads {
            let refusal = match target {
                ReadTarget::Key(_) => refusal.clone(),
                // The transaction has not been proposed, so it has definitely not taken effect.
                ReadTarget::Transaction(_) => Refusal::NotLeader { leader },
            };
            out.reply_at_once(id, Err(refusal));
        }
        if let Some(id) = change {
            out.reply_at_once(id, Err(refusal));
        }
        if let Some(handover) = handover {
            handover.reply_after_step_down(out);
        }
        self.reset_election_timer(now, out);
    }

    /// Accepts `leader` as the leader of the current term. Returns `false` if this node is itself
    /// that term's leader.
    fn accept_leader(&mut self, now: Time, leader: NodeId, out: &mut Effects<Self>) -> bool {
        if matches!(self.state, RoleState::Leader(_)) {
            let why = "the sender claims to be leader in a term in which this node is the leader";
            out.note(Note::Nonsense { from: leader, why });
            return false;
        }
        self.state = RoleState::Follower;
        if self.leader != Some(leader) {
            out.note(Note::Follows { term: self.hard.term, leader });
            self.record_leader(leader);
            planted!(self.options, VoteErased => {
                self.hard.vote = None;
                out.persist(vec![log::write_hard_state(self.hard)]);
            });
        }
        self.last_leader_contact = Some(now);
        self.reset_election_timer(now, out);
        true
    }

    fn record_leader(&mut self, leader: NodeId) {
        self.leader = Some(leader);
        if self.counters.last_leader.replace(leader) != Some(leader) {
            self.counters.leader_changes += 1;
        }
    }

    fn on_writes_durable(&mut self, now: Time, ticket: Ticket, out: &mut Effects<Self>) {
        while let Some(write) = self.unsynced.front().copied()
            && write.ticket <= ticket
        {
            self.unsynced.pop_front();
            self.durable = self.durable.max(write.last_index);
        }
        match &self.state {
            RoleState::Candidate(candidate) if candidate.vote_ticket <= ticket => {
                self.on_vote(now, self.id, true, out);
            }
            RoleState::Leader(_) => self.advance_commit(out),
            RoleState::Candidate(_) | RoleState::PreCandidate(_) | RoleState::Follower => {}
        }
    }

    /// Returns the number of voters in a majority.
    fn quorum(&self) -> usize {
        let voters = self.members().voters.len();
        planted!(self.options, HalfIsEnough => return voters.div_ceil(2));
        voters / 2 + 1
    }

    /// Sends `body` in the current term once all earlier writes are durable.
    #[inline]
    fn send(&self, to: NodeId, body: Body, out: &mut Effects<Self>) {
        out.send(to, Message { term: self.hard.term, body });
    }

    /// Sends `body` in the current term without waiting for pending disk writes. The message must
    /// not depend on them; see the module documentation.
    #[inline]
    fn send_at_once(&self, to: NodeId, body: Body, out: &mut Effects<Self>) {
        out.send_at_once(to, Message { term: self.hard.term, body });
    }
}
