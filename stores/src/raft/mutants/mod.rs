//! Planted bugs, which a tester must detect, and controls, which it must not report.
//!
//! Each is enabled by name and guarded at one place in the core by a call to `Raft::bug`. The
//! tables, one file per area, hold the descriptions and the test configurations that expose the
//! bugs.

mod bug_state;
mod controls;
mod durability;
mod elections;
mod leases;
mod membership;
mod reads;
mod replication;
mod sessions;
mod snapshots;
mod transactions;

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use super::log::{Entry, HardState, Payload, Recovered};
use super::message::Body;
use super::{Raft, State, log};
use crate::catalogue::{Mutant, Store, UnknownName};
use crate::kv::{self, Command, Op, Session};
use crate::replica::Effects;

/// A planted bug or control in the Raft core. Its entry in [`table`] has the same name in kebab
/// case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Votes twice in a term.
    SecondVote,
    /// Clears its vote when it first hears from the leader of the term.
    VoteErased,
    /// Does not record its vote for itself.
    OwnVoteUnrecorded,
    /// Votes without comparing logs.
    VoteUnchecked,
    /// Compares logs by their length first.
    LengthFirst,
    /// Treats half of the nodes as a majority.
    HalfIsEnough,
    /// Counts duplicate votes.
    VoteCountedTwice,
    /// Counts votes of an earlier term.
    OldVoteCounted,
    /// Stays leader in a later term without an election.
    TermAdopted,
    /// Accepts entries from a leader of an earlier term.
    OldLeaderHeard,
    /// Accepts AppendEntries responses from an earlier term.
    OldAnswerCounted,
    /// Commits entries from earlier terms by counting replicas.
    OldTermCommitted,
    /// Skips the `prevLogTerm` comparison in the consistency check.
    PrevTermUnchecked,
    /// Truncates the log on every AppendEntries request, even without a conflict.
    TruncateAlways,
    /// Keeps entries that conflict with the leader's.
    ConflictKept,
    /// Keeps a conflicting entry if it is the last in the log.
    LastEntryKept,
    /// Advances a follower's commit index beyond the entries known to match.
    CommitBeyondSent,
    /// Counts sent entries as received.
    OptimisticMatch,
    /// Reports its whole log as matching the leader's.
    OwnLengthMatched,
    /// Acknowledges a write before it is replicated.
    AckBeforeCommit,
    /// Lets a delayed message lower the commit index.
    CommitGoesBack,
    /// Acknowledges entries before they are durable.
    AckBeforeFsync,
    /// Treats every batch as durable before it is written.
    DurableAtOnce,
    /// Counts the leader's own entries towards a commit before they are durable.
    LeaderCountsUnsynced,
    /// Sends its vote before it is durable.
    VoteBeforeFsync,
    /// Forgets its vote in a crash.
    VoteForgotten,
    /// Forgets its term in a crash.
    TermForgotten,
    /// Loses its last log entry in a crash.
    TailForgotten,
    /// Loses all its state in a crash and rejoins under the same id.
    Amnesia,
    /// Executes a retried command again.
    NoSessions,
    /// Deduplicates commands only while it is the leader.
    LeaderOnlySessions,
    /// Treats a client's next command as a duplicate.
    SessionWithoutSequence,
    /// Matches applied entries to waiting clients by index only, ignoring the term.
    AnsweredByIndex,
    /// Rejects a write as overloaded, but appends it to the log anyway.
    BusyButLogged,
    /// Deduplicates commands by content instead of sequence number.
    RepetitionByContent,
    /// Evicts the newest session from a full session table.
    NewestSessionDropped,
    /// Executes a write without a session twice.
    SessionlessTwice,
    /// Splits a multi-byte character across snapshot chunks.
    CutInCharacter,
    /// Keeps its followers' match indices when it is re-elected.
    MatchRemembered,
    /// Reports a write as definitely failed although it is in the log.
    CertainFailure,
    /// Evaluates a compare-and-set on the leader, before it is in the log.
    CasAtLeader,
    /// Serves reads as the leader without confirming its leadership.
    StaleRead,
    /// Serves reads as a follower.
    FollowerRead,
    /// Serves reads from uncommitted entries.
    DirtyRead,
    /// Serves reads before an entry of its term is committed.
    ReadBeforeNoop,
    /// Confirms a read with responses to an earlier heartbeat round.
    OldRoundRead,
    /// Adds a read to a heartbeat round that is already in flight.
    RoundJoined,
    /// Leaves the sessions out of its snapshots.
    SessionsNotInSnapshot,
    /// Writes a snapshot's position before its content.
    SnapshotInTwoSteps,
    /// Installs snapshots that are older than its commit index.
    StaleSnapshot,
    /// Discards the entries after a snapshot when compacting.
    SnapshotDropsLog,
    /// Installs a snapshot's position, but not its state.
    SnapshotWithoutState,
    /// Omits the last included entry from a snapshot's state.
    SnapshotLacksLast,
    /// Sends no snapshot to a follower whose next entry is the snapshot's last one.
    SnapshotWithheld,
    /// Skips the entry after its snapshot.
    EntrySkipped,
    /// Leaves no margin for clock drift in its lease.
    LeaseWithoutMargin,
    /// Holds a lease for longer than the election timeout.
    LeaseTooLong,
    /// Starts its lease when responses arrive, not when the round started.
    LeaseFromAnswer,
    /// Starts its lease at the last quorum check.
    LeaseFromCheck,
    /// Treats its lease as valid for as long as it is the leader.
    LeaseByRole,
    /// Votes while a leader may have a lease.
    LeaseUnprotected,
    /// Votes immediately after a restart, although a leader may hold a lease.
    LeaseForgotten,
    /// Starts a membership change before an entry of its own term is committed.
    EarlyReconfiguration,
    /// Starts a membership change while another is in progress.
    TwoChangesAtOnce,
    /// Remains leader and counts itself after its removal.
    RemovedLeaderLeads,
    /// Counts learners as if they were voters.
    LearnerCounts,
    /// Leaves the current configuration out of its snapshots.
    ConfigNotInSnapshot,
    /// Votes without comparing logs in a leadership transfer.
    TransferUnchecked,
    /// Keeps its lease during a leadership transfer.
    TransferKeepsLease,
    /// Executes a retried transaction again.
    TransactionTwice,
    /// Drops the last write of a transaction from an earlier term.
    HalfTransaction,
    /// Puts the last write of a transaction in a separate log entry.
    SplitTransaction,
    /// Executes all reads of a transaction before its writes.
    OwnChangesUnseen,
    /// Does not validate a transaction's write set.
    FirstCommitterForgotten,
    /// Does not validate the keys that a transaction appends to.
    AppendsUnvalidated,
    /// Does not validate a transaction's read set.
    ReadsUnvalidated,
    /// Validates transactions only while it is the leader.
    LeaderOnlyValidation,
    /// Leaves key versions out of its snapshots.
    VersionsNotInSnapshot,
    /// Assigns a transaction a snapshot timestamp later than its reads.
    LateTimestamp,
    /// Applies the writes of a transaction that aborted with a conflict.
    ConflictWritten,
    /// Reads the keys of one transaction snapshot at different times.
    TornSnapshot,
    /// Takes a transaction snapshot without confirming its leadership.
    SnapshotUnasked,
    /// Includes uncommitted entries in a transaction snapshot.
    DirtySnapshot,
    /// Computes new values during the read phase and writes them without validation.
    ComputedTooEarly,
    /// A control: every key of a transaction is validated.
    AllValidated,
    /// A control: read-only transactions go through the log.
    ReadsInLog,
    /// A control: a writing transaction reads all earlier log entries, committed or not.
    PipelinedSnapshot,
    /// A control: heartbeats are infrequent.
    SlowHeartbeats,
    /// A control: terms increase in steps of ten.
    TermsInTens,
    /// A control: every command with a session is appended to the log twice.
    ProposedTwice,
    /// A control: every AppendEntries response is sent twice.
    AnsweredTwice,
    /// A control: every AppendEntries request carries at most one entry.
    OneByOne,
    /// A control: a leader sends entries only after they are durable on its own disk.
    LeaderWaitsForDisk,
    /// A control: a leader backtracks one entry at a time after a conflict.
    SlowBackup,
    /// A control: nodes do not ignore candidates while they have a leader.
    Disruptable,
    /// A control: reads wait for two rounds.
    ReadsAskTwice,
    /// A control: every entry is compacted as soon as it is applied.
    EagerSnapshots,
    /// A control: leases are much shorter than necessary.
    ShortLease,
    /// A control: a new server becomes a voter before it has caught up.
    EagerVoter,
    /// A control: TimeoutNow is sent before the target has caught up.
    EagerTransfer,
}

const AREAS: &[&[(Bug, Mutant)]] = &[
    elections::TABLE,
    replication::TABLE,
    durability::TABLE,
    sessions::TABLE,
    reads::TABLE,
    snapshots::TABLE,
    leases::TABLE,
    membership::TABLE,
    transactions::TABLE,
    controls::TABLE,
];

fn entries() -> impl Iterator<Item = &'static (Bug, Mutant)> {
    AREAS.iter().copied().flatten()
}

/// Returns a fault schedule that exposes the named bug, if random schedules trigger it too rarely.
pub fn schedule(name: &str) -> Option<&'static str> {
    (name == "lease-forgotten").then_some(leases::LEASE_FORGOTTEN_SCHEDULE)
}

pub(super) use bug_state::BugState;
pub(super) use transactions::apply_aborted_writes;
pub use transactions::isolation;

/// Returns the catalogue: the planted bugs by area, then the controls.
pub fn table() -> impl Iterator<Item = &'static Mutant> {
    entries().map(|(_, mutant)| mutant)
}

impl FromStr for Bug {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        entries()
            .find(|(_, mutant)| mutant.name == name)
            .map(|(bug, _)| *bug)
            .ok_or_else(|| Store::Raft(super::Settings::DEFAULT).unknown_bug(name))
    }
}

/// Applies a planted recovery bug to the state that a restarted node read from disk.
pub(super) fn apply_recovery_bug(
    bug: Option<Bug>,
    mut recovered: Recovered,
    out: &mut Effects<Raft>,
) -> Recovered {
    let Recovered { hard, log, .. } = &mut recovered;
    match bug {
        Some(Bug::VoteForgotten) => hard.vote = None,
        Some(Bug::TermForgotten) => *hard = HardState { term: log.last_term(), vote: None },
        Some(Bug::TailForgotten) if log.last_index() > log.base().index => {
            log.truncate(log.last_index());
        }
        Some(Bug::Amnesia) => {
            out.persist(log::write_erase_all());
            return Recovered::default();
        }
        _ => {}
    }
    recovered
}

/// Returns `true` if the payload has a session, so that duplicates of it take effect only once.
pub(super) fn has_session(payload: &Payload) -> bool {
    match payload {
        Payload::Command(command) => command.session.is_some(),
        Payload::Transaction(transaction) => transaction.session.is_some(),
        _ => false,
    }
}

impl Raft {
    /// Returns `true` if `bug` is enabled.
    pub(super) fn bug(&self, bug: Bug) -> bool {
        self.options.bug == Some(bug)
    }

    /// Returns `true` if a planted bug accepts this message from an earlier term.
    pub(super) fn accepts_stale_term(&self, body: &Body) -> bool {
        match self.options.bug {
            Some(Bug::OldVoteCounted) => matches!(body, Body::Vote { .. }),
            Some(Bug::OldLeaderHeard) => matches!(body, Body::Append { .. }),
            Some(Bug::OldAnswerCounted) => matches!(body, Body::Appended { .. }),
            _ => false,
        }
    }

    /// Returns the payload to execute for `entry`, as altered by the planted bug, if any.
    pub(super) fn payload_to_apply<'a>(&self, entry: &'a Entry) -> Cow<'a, Payload> {
        let payload = &entry.payload;
        let command = match (payload, self.options.bug) {
            (Payload::Command(command), _) => command,
            (
                Payload::Transaction(transaction),
                Some(Bug::TransactionTwice | Bug::HalfTransaction | Bug::LeaderOnlyValidation),
            ) => return Cow::Owned(self.altered_transaction(entry.term, transaction)),
            _ => return Cow::Borrowed(payload),
        };
        let session = match (self.options.bug, &command.session) {
            (Some(Bug::NoSessions), _) => None,
            (Some(Bug::LeaderOnlySessions), _) if !matches!(self.state, State::Leader(_)) => None,
            (Some(Bug::SessionWithoutSequence), Some(session)) => {
                Some(Session { client: session.client.clone(), sequence: 1 })
            }
            (Some(Bug::RepetitionByContent), Some(_)) => bug_state::session_from_content(command),
            _ => return Cow::Borrowed(payload),
        };
        Cow::Owned(Payload::Command(Arc::new(Command { session, op: command.op.clone() })))
    }

    /// Evaluates a compare-and-set against the leader's state. Returns a plain write if the
    /// comparison matches, and the client's output otherwise.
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
    fn the_catalogue_is_sound() {
        crate::catalogue::checks::catalogue_is_sound(entries().copied(), (28, 8));
    }
}
