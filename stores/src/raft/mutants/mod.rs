//! Planted bugs in Raft, which a test must detect, and harmless changes (negative controls), which
//! it must not report.
//!
//! Each is enabled by name, and is implemented by `planted!` statements in the protocol
//! code. The submodules, one per protocol area, hold the descriptions and the test configurations
//! that expose the bugs.

pub(crate) mod bug_state;
mod durability;
mod elections;
mod harmless_changes;
mod leases;
mod membership;
mod reads;
mod replication;
mod sessions;
mod snapshots;
pub(crate) mod transactions;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::Arc;

use super::log::{self, Index, Log, Payload, RecoveredState};
use super::membership::Membership;
use super::message::Chunk;
use super::{Raft, RoleState};
use crate::kv::session::Session;
use crate::kv::{self, Command, Op};
use crate::mutant::Mutant;
use crate::replica::NodeId;
use crate::replica::effects::Effects;
use crate::replica::node_collections::NodeSet;
use crate::unknown_name::UnknownName;

/// A planted bug in Raft, or a harmless change that serves as a negative control. Its entry in
/// `table` has the same name in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A node votes for more than one candidate in a term.
    SecondVote,
    /// A follower clears its vote when it first hears from the leader of the term.
    VoteErased,
    /// A candidate does not record its vote for itself.
    OwnVoteUnrecorded,
    /// A node votes without checking that the candidate's log is up to date.
    VoteUnchecked,
    /// A voter compares logs by length first, instead of by the term of the last entry.
    LengthFirst,
    /// Exactly half of the nodes count as a majority.
    HalfIsEnough,
    /// A candidate counts a duplicated vote twice.
    VoteCountedTwice,
    /// A candidate counts votes from an earlier term.
    OldVoteCounted,
    /// A leader that sees a higher term adopts it without stepping down.
    TermAdopted,
    /// A follower accepts entries from a leader of an earlier term.
    OldLeaderHeard,
    /// A leader accepts AppendEntries responses from an earlier term.
    OldAnswerCounted,
    /// A leader commits entries from earlier terms by counting replicas.
    OldTermCommitted,
    /// A follower skips the `prevLogTerm` comparison in AppendEntries.
    PrevTermUnchecked,
    /// A follower truncates its log on every AppendEntries request, even without a conflict.
    TruncateAlways,
    /// A follower keeps log entries that conflict with the leader's.
    ConflictKept,
    /// A follower keeps a conflicting entry if it is the last in its log.
    LastEntryKept,
    /// A follower advances its commit index beyond the entries known to match the leader's.
    CommitBeyondSent,
    /// On any successful response, a leader assumes that the follower has all entries sent to it.
    OptimisticMatch,
    /// A follower reports its whole log as matching the leader's, not only the entries that were
    /// checked.
    OwnLengthMatched,
    /// A leader acknowledges a write before it is replicated.
    AckBeforeCommit,
    /// A delayed message can lower a follower's commit index.
    CommitGoesBack,
    /// A follower acknowledges entries before they are durable.
    AckBeforeFsync,
    /// A node treats every disk write as durable without waiting for the fsync.
    DurableAtOnce,
    /// A leader counts itself towards a commit before its own copy of the entry is durable.
    LeaderCountsUnsynced,
    /// A node sends its vote before the vote is durable.
    VoteBeforeFsync,
    /// A node forgets its vote in a crash.
    VoteForgotten,
    /// A node forgets its current term in a crash.
    TermForgotten,
    /// A node loses its last log entry in a crash.
    TailForgotten,
    /// A node loses all its state in a crash and rejoins under the same id.
    Amnesia,
    /// A retried command is executed again, because client sessions are ignored.
    NoSessions,
    /// Only the leader deduplicates retried commands; followers execute them again.
    LeaderOnlySessions,
    /// Deduplication ignores sequence numbers, so a client's next command is treated as a retry.
    SessionWithoutSequence,
    /// A waiting client gets the result of whichever entry is applied at its log index, even
    /// another leader's.
    AnsweredByIndex,
    /// An overloaded leader rejects a write, but appends it to the log anyway.
    BusyButLogged,
    /// Commands are deduplicated by content instead of sequence number.
    RepetitionByContent,
    /// A full client session table evicts the newest session instead of the least recently used.
    NewestSessionDropped,
    /// A write without a client session is executed twice.
    SessionlessTwice,
    /// A multi-byte character that spans two snapshot chunks is corrupted.
    CutInCharacter,
    /// A re-elected leader keeps its followers' old match indices.
    MatchRemembered,
    /// A deposed leader reports a write as definitely failed, although the write is in its log.
    CertainFailure,
    /// A leader evaluates a compare-and-set on its own state, before the command is in the log.
    CasAtLeader,
    /// A leader refuses a compare-and-set if its own state has another value, without a quorum.
    CasRefusedEarly,
    /// A leader serves reads without confirming its leadership. It also stays leader after losing
    /// contact with a majority.
    StaleRead,
    /// Followers serve reads from their local state.
    FollowerRead,
    /// A leader's reads include uncommitted entries.
    DirtyRead,
    /// A new leader serves reads before an entry of its own term is committed.
    ReadBeforeNoop,
    /// A leader confirms its leadership for a read with responses to heartbeats sent before the
    /// read arrived.
    OldRoundRead,
    /// A read waits for a heartbeat round that is already in flight, instead of a new one.
    RoundJoined,
    /// Snapshots omit the client session table.
    SessionsNotInSnapshot,
    /// A snapshot's index and term are persisted before its contents.
    SnapshotInTwoSteps,
    /// A follower installs a snapshot that is older than its commit index.
    StaleSnapshot,
    /// Log compaction also discards the entries after the snapshot.
    SnapshotDropsLog,
    /// A follower installs a snapshot's index and term, but keeps its old state machine.
    SnapshotWithoutState,
    /// A snapshot's state omits the last entry that the snapshot claims to cover.
    SnapshotLacksLast,
    /// A leader fails to send its snapshot to a follower that lacks only the last compacted entry
    /// and those after it.
    SnapshotWithheld,
    /// A restarted node never applies the first entry after its snapshot.
    EntrySkipped,
    /// A leader's lease has no margin for clock drift.
    LeaseWithoutMargin,
    /// A leader's lease lasts longer than the election timeout.
    LeaseTooLong,
    /// A leader's lease starts when heartbeat responses arrive, not when the heartbeats were sent.
    LeaseFromAnswer,
    /// A leader's lease starts when it last checked for a quorum, not when the acknowledged
    /// heartbeat was sent.
    LeaseFromCheck,
    /// A lease never expires while the node considers itself the leader.
    LeaseByRole,
    /// Followers grant votes while their leader may hold a lease.
    LeaseUnprotected,
    /// A node grants votes immediately after a restart, although a leader may hold a lease.
    LeaseForgotten,
    /// A leader starts a membership change before an entry of its own term is committed.
    EarlyReconfiguration,
    /// A leader starts a membership change while another is in progress.
    TwoChangesAtOnce,
    /// A leader that was removed from the cluster stays leader and counts itself towards
    /// majorities.
    RemovedLeaderLeads,
    /// Learners count towards quorums as if they were voters.
    LearnerCounts,
    /// Snapshots store the initial cluster configuration instead of the current one.
    ConfigNotInSnapshot,
    /// In a leadership transfer, nodes vote without checking that the candidate's log is up to
    /// date.
    TransferUnchecked,
    /// A leader keeps its lease during a leadership transfer.
    TransferKeepsLease,
    /// A retried transaction is executed again.
    TransactionTwice,
    /// A transaction from an earlier term is applied without its last write.
    HalfTransaction,
    /// The last write of a transaction goes into a separate log entry.
    SplitTransaction,
    /// A transaction executes all its reads before its writes, so it does not see its own writes.
    OwnChangesUnseen,
    /// Transactions are not checked for write-write conflicts.
    FirstCommitterForgotten,
    /// The keys that a transaction appends to are not checked for conflicts.
    AppendsUnvalidated,
    /// The keys that a serializable transaction reads are not checked for conflicts.
    ReadsUnvalidated,
    /// Only the leader checks transactions for conflicts; followers apply them all.
    LeaderOnlyValidation,
    /// Raft snapshots omit the key versions that are used to detect transaction conflicts.
    VersionsNotInSnapshot,
    /// A transaction's snapshot timestamp is later than its reads, so some conflicts are missed.
    LateTimestamp,
    /// A transaction's writes are applied although it aborted with a conflict.
    ConflictWritten,
    /// A transaction reads its keys at different times instead of from one snapshot.
    TornSnapshot,
    /// A leader serves a transaction's reads without confirming its leadership.
    SnapshotUnasked,
    /// A transaction's reads include uncommitted log entries.
    DirtySnapshot,
    /// A transaction computes its new values before it is proposed, and overwrites concurrent
    /// updates with them.
    ComputedTooEarly,
    /// Harmless change: every key that a transaction reads or writes is checked for conflicts,
    /// whatever the isolation level.
    AllValidated,
    /// Harmless change: read-only transactions go through the log.
    ReadsInLog,
    /// Harmless change: a read-write transaction sees the uncommitted entries that precede it in
    /// the log.
    PipelinedSnapshot,
    /// Harmless change: heartbeats are infrequent.
    SlowHeartbeats,
    /// Harmless change: terms increase in steps of ten.
    TermsInTens,
    /// Harmless change: every command with a session is appended to the log twice.
    ProposedTwice,
    /// Harmless change: every AppendEntries response is sent twice.
    AnsweredTwice,
    /// Harmless change: every AppendEntries request carries at most one entry.
    OneByOne,
    /// Harmless change: a leader sends entries only after they are durable on its own disk.
    LeaderWaitsForDisk,
    /// Harmless change: a leader backtracks one entry at a time after a conflict.
    SlowBackup,
    /// Harmless change: nodes grant votes even if they have recently heard from a leader.
    Disruptable,
    /// Harmless change: a read waits for one more heartbeat round than necessary.
    ReadsAskTwice,
    /// Harmless change: every entry is compacted as soon as it is applied.
    EagerSnapshots,
    /// Harmless change: leases are much shorter than necessary.
    ShortLease,
    /// Harmless change: a new server becomes a voter before it has caught up.
    EagerVoter,
    /// Harmless change: a leadership transfer sends TimeoutNow before the target has caught up.
    EagerTransfer,
}

const TABLES_BY_AREA: &[&[(Bug, Mutant)]] = &[
    elections::CATALOGUE_ENTRIES,
    replication::CATALOGUE_ENTRIES,
    durability::CATALOGUE_ENTRIES,
    sessions::CATALOGUE_ENTRIES,
    reads::CATALOGUE_ENTRIES,
    snapshots::CATALOGUE_ENTRIES,
    leases::CATALOGUE_ENTRIES,
    membership::CATALOGUE_ENTRIES,
    transactions::CATALOGUE_ENTRIES,
    harmless_changes::CATALOGUE_ENTRIES,
];

fn entries() -> impl Iterator<Item = &'static (Bug, Mutant)> {
    TABLES_BY_AREA.iter().copied().flatten()
}

/// Returns a fault schedule that exposes the named bug, if random schedules trigger it too rarely.
pub(crate) fn schedule(name: &str) -> Option<&'static str> {
    (name == "lease-forgotten").then_some(leases::LEASE_FORGOTTEN_SCHEDULE)
}

/// Returns the descriptions of all planted bugs, grouped by protocol area, followed by those of the
/// harmless changes.
pub(crate) fn table() -> impl Iterator<Item = &'static Mutant> {
    entries().map(|(_, mutant)| mutant)
}

impl FromStr for Bug {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        entries()
            .find(|(_, mutant)| mutant.name == name)
            .map(|(bug, _)| *bug)
            .ok_or_else(|| UnknownName::new("Raft bug", name, entries().map(|(_, bug)| bug.name)))
    }
}

/// Erases the log and the snapshot, and returns the state of a new node.
pub(super) fn erase_disk(out: &mut Effects<Raft>) -> RecoveredState {
    out.persist(log::write_erase_all());
    RecoveredState::default()
}

pub(super) fn without_last_entry(mut log: Log) -> Log {
    log.truncate(log.last_index());
    log
}

/// Simulates a multi-byte character that is split across two chunks, so that neither part decodes.
pub(super) fn with_last_character_cut(mut chunk: Chunk) -> Chunk {
    let bytes = chunk.text.pop().map_or(0, char::len_utf8);
    chunk.text += &"?".repeat(bytes);
    chunk
}

/// Returns an ID that is not among `votes`, so that a duplicate vote counts again.
pub(super) fn new_voter(votes: &BTreeSet<NodeId>) -> NodeId {
    NodeId(u16::MAX - votes.len() as u16)
}

pub(super) fn voters_and(members: &Membership, more: &[NodeId]) -> Cow<'static, NodeSet> {
    Cow::Owned(members.voters.iter().chain(more).copied().collect())
}

/// Returns `true` if the payload carries a client session, so that duplicates of it take effect
/// only once.
fn has_session(payload: &Payload) -> bool {
    match payload {
        Payload::Command(command) => command.session.is_some(),
        Payload::Transaction(transaction) => transaction.session.is_some(),
        _ => false,
    }
}

impl Raft {
    /// Appends a copy of the entry at `index`, if its session makes that harmless.
    pub(super) fn append_again(&mut self, index: Index, out: &mut Effects<Self>) {
        if let Some(entry) = self.log.get(index).filter(|entry| has_session(&entry.payload)) {
            self.append_as_leader(entry.payload.clone(), out);
        }
    }

    /// Applies the entry at the index `applied`, as the enabled bug does, and replies to its client.
    pub(super) fn apply_with_bug(&mut self, out: &mut Effects<Self>) {
        let Some(entry) = self.log.get(self.applied) else { return };
        let payload = &entry.payload;
        planted!(self.options,
            NoSessions | LeaderOnlySessions | SessionWithoutSequence | RepetitionByContent
            => let payload = &self.altered_command(payload));
        planted!(self.options, TransactionTwice | HalfTransaction | LeaderOnlyValidation
            => let payload = &self.altered_transaction(entry));
        let drops_session = self.options.bug == Some(Bug::NewestSessionDropped);
        let earlier_sessions = drops_session.then(|| self.store.sessions().clone());
        let Some(output) = payload.execute(&mut self.store) else { return };
        if let Some(sessions) = earlier_sessions {
            self.store.drop_new_session(sessions);
        }
        planted!(self.options, SessionlessTwice if !has_session(payload)
            => payload.execute(&mut self.store));
        planted!(self.options, ConflictWritten
            => transactions::apply_aborted_writes(payload, &output, &mut self.store));
        planted!(self.options, AnsweredByIndex => self.reply_to_stale_client(&output, out));
        self.reply_to_writer(output, out);
    }

    /// Returns `payload` with the session that the enabled bug gives its command.
    fn altered_command(&self, payload: &Payload) -> Payload {
        let Payload::Command(command) = payload else { return payload.clone() };
        let session = match (self.options.bug, &command.session) {
            (Some(Bug::NoSessions), _) => None,
            (Some(Bug::LeaderOnlySessions), _) if !matches!(self.state, RoleState::Leader(_)) => {
                None
            }
            (Some(Bug::SessionWithoutSequence), Some(session)) => {
                Some(Session { client: session.client.clone(), sequence: 1 })
            }
            (Some(Bug::RepetitionByContent), Some(_)) => bug_state::session_from_content(command),
            _ => return payload.clone(),
        };
        Payload::Command(Arc::new(Command { session, op: command.op.clone() }))
    }

    /// Implements the planted bug `cas-at-leader`: evaluates a compare-and-set on the leader's
    /// state before logging it. Returns an unconditional write if the comparison matches, and
    /// otherwise the output for the client.
    pub(super) fn evaluate_cas_early(&self, payload: Payload) -> Result<Payload, kv::Output> {
        let Payload::Command(command) = &payload else { return Ok(payload) };
        let Op::Cas { key, expected, new } = &command.op else { return Ok(payload) };
        let current = self.store.get(key);
        if current != *expected {
            return Err(kv::Output::Cas { applied: false, current });
        }
        let op = Op::Put { key: key.clone(), value: new.clone() };
        Ok(Payload::Command(Arc::new(Command { session: command.session.clone(), op })))
    }

    /// Implements the planted bug `cas-refused-early`: returns the refusal of a compare-and-set that
    /// does not match the applied state.
    pub(super) fn refuse_cas_early(&self, payload: &Payload) -> Option<kv::Output> {
        let Payload::Command(command) = payload else { return None };
        let Op::Cas { key, expected, .. } = &command.op else { return None };
        let current = self.store.get(key);
        (current != *expected).then_some(kv::Output::Cas { applied: false, current })
    }

    /// Returns the state after applying every log entry, committed or not.
    pub(super) fn uncommitted_state(&self) -> kv::Store {
        let mut store = self.store.clone();
        let pending = (self.applied + 1..=self.log.last_index()).filter_map(|at| self.log.get(at));
        for entry in pending {
            entry.payload.execute(&mut store);
        }
        store
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bug_names_are_unique_and_descriptions_complete() {
        crate::mutant::checks::assert_catalogue_is_valid(entries().copied(), (28, 8));
    }
}
