//! Planted bugs: what a tester must be able to catch, and controls: what it must not report.
//!
//! Each is switched on by name and has one guarded place in the core, which calls `Raft::bug`. The
//! tables, one file an area, describe them for people, and have the settings in which to look for
//! them.

mod controls;
mod durability;
mod elections;
mod leases;
mod membership;
mod memory;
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

/// A bug that can be planted in the Raft core, or a control; its entry in [`table`] has the same
/// name, in lower case and with dashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Votes twice in a term.
    SecondVote,
    /// Forgets its vote when it hears the leader of the term.
    VoteErased,
    /// Does not record its vote for itself.
    OwnVoteUnrecorded,
    /// Votes without comparing logs.
    VoteUnchecked,
    /// Compares logs by their length first.
    LengthFirst,
    /// Takes half of the nodes for a majority.
    HalfIsEnough,
    /// Counts a vote as often as it arrives.
    VoteCountedTwice,
    /// Counts votes of an earlier term.
    OldVoteCounted,
    /// Stays leader in a later term without an election.
    TermAdopted,
    /// Takes entries of a leader whose term is over.
    OldLeaderHeard,
    /// Takes answers to an earlier leadership for answers to this one.
    OldAnswerCounted,
    /// Commits entries of earlier terms by counting.
    OldTermCommitted,
    /// Does not compare the term before the entries sent.
    PrevTermUnchecked,
    /// Cuts the log after the entries sent, always.
    TruncateAlways,
    /// Keeps entries that contradict the leader's.
    ConflictKept,
    /// Keeps a last entry that contradicts the leader's.
    LastEntryKept,
    /// Commits beyond what is known to match.
    CommitBeyondSent,
    /// Counts sent entries as received.
    OptimisticMatch,
    /// Confirms its whole log.
    OwnLengthMatched,
    /// Acknowledges a write that only it has.
    AckBeforeCommit,
    /// Lets its commit index follow every message.
    CommitGoesBack,
    /// Confirms entries that are not on its disk.
    AckBeforeFsync,
    /// Takes every batch for durable before it is written.
    DurableAtOnce,
    /// Counts its own entries before they are on its disk.
    LeaderCountsUnsynced,
    /// Sends its vote before it is on its disk.
    VoteBeforeFsync,
    /// Forgets its vote in a crash.
    VoteForgotten,
    /// Forgets its term in a crash.
    TermForgotten,
    /// Loses the end of its log in a crash.
    TailForgotten,
    /// Loses everything in a crash and goes on.
    Amnesia,
    /// Executes a repeated command again.
    NoSessions,
    /// Recognises repetitions only while it leads.
    LeaderOnlySessions,
    /// Takes a client's next command for a repetition.
    SessionWithoutSequence,
    /// Answers clients by the index of their entry alone.
    AnsweredByIndex,
    /// Refuses a write for want of room, and puts it into its log.
    BusyButLogged,
    /// Recognises repetitions by what a command does.
    RepetitionByContent,
    /// A full table of sessions drops the newest.
    NewestSessionDropped,
    /// A write without a session is executed twice.
    SessionlessTwice,
    /// A chunk of a snapshot ends within a character.
    CutInCharacter,
    /// A leader that is elected again keeps what followers had matched.
    MatchRemembered,
    /// Reports a write as failed that is in its log.
    CertainFailure,
    /// Decides a compare-and-set before it is in the log.
    CasAtLeader,
    /// Answers reads as a leader without a quorum.
    StaleRead,
    /// Answers reads as a follower.
    FollowerRead,
    /// Answers reads from entries that are not committed.
    DirtyRead,
    /// Answers reads before an entry of its term is committed.
    ReadBeforeNoop,
    /// Counts answers to an earlier round for a read.
    OldRoundRead,
    /// Lets a read join a round that is under way.
    RoundJoined,
    /// Leaves the sessions out of its snapshots.
    SessionsNotInSnapshot,
    /// Writes a snapshot's position before its content.
    SnapshotInTwoSteps,
    /// Installs snapshots that are older than what it has.
    StaleSnapshot,
    /// Throws its whole log away for a snapshot.
    SnapshotDropsLog,
    /// Installs a snapshot's position, but not its state.
    SnapshotWithoutState,
    /// Leaves the last entry out of a snapshot that is said to cover it.
    SnapshotLacksLast,
    /// Sends no snapshot to a follower that lacks its last entry alone.
    SnapshotWithheld,
    /// Skips the entry after its snapshot.
    EntrySkipped,
    /// Leaves no margin for clocks that run at different rates.
    LeaseWithoutMargin,
    /// Trusts its lease for longer than an election takes.
    LeaseTooLong,
    /// Counts its lease from when answers arrive.
    LeaseFromAnswer,
    /// Counts its lease from when it last checked that it has a majority.
    LeaseFromCheck,
    /// Trusts its lease as long as it leads.
    LeaseByRole,
    /// Votes while a leader may have a lease.
    LeaseUnprotected,
    /// Forgets in a crash that a leader may have a lease.
    LeaseForgotten,
    /// Begins a change of members before an entry of its own term is committed.
    EarlyReconfiguration,
    /// Begins a change of members while another is under way.
    TwoChangesAtOnce,
    /// Goes on leading, and counting itself, when it is removed.
    RemovedLeaderLeads,
    /// Counts learners as if they were voters.
    LearnerCounts,
    /// Leaves the members out of its snapshots.
    ConfigNotInSnapshot,
    /// Votes without comparing logs in a leadership transfer.
    TransferUnchecked,
    /// Keeps its lease during a leadership transfer.
    TransferKeepsLease,
    /// Executes a repeated transaction again.
    TransactionTwice,
    /// Applies a transaction of an earlier term without its last change.
    HalfTransaction,
    /// Puts the last change of a transaction into an entry of its own.
    SplitTransaction,
    /// Answers the reads of a transaction before it makes its changes.
    OwnChangesUnseen,
    /// Does not validate what a transaction changes.
    FirstCommitterForgotten,
    /// Does not validate what a transaction appends to.
    AppendsUnvalidated,
    /// Does not validate what a transaction reads.
    ReadsUnvalidated,
    /// Validates transactions only while it leads.
    LeaderOnlyValidation,
    /// Leaves out of its snapshots when keys were changed.
    VersionsNotInSnapshot,
    /// Takes the time of a snapshot too late.
    LateTimestamp,
    /// Makes the changes of a transaction that it calls failed.
    ConflictWritten,
    /// Reads the keys of one snapshot at several moments.
    TornSnapshot,
    /// Takes a snapshot without asking a quorum.
    SnapshotUnasked,
    /// Takes a snapshot of what is not committed.
    DirtySnapshot,
    /// Computes new values from a snapshot that nobody validates.
    ComputedTooEarly,
    /// A control: every key of a transaction is validated.
    AllValidated,
    /// A control: transactions that only read are in the log.
    ReadsInLog,
    /// A control: a transaction reads what is before it in the log, committed or not.
    PipelinedSnapshot,
    /// A control: heartbeats come seldom.
    SlowHeartbeats,
    /// A control: terms are counted in tens.
    TermsInTens,
    /// A control: every command is in the log twice.
    ProposedTwice,
    /// A control: every append is answered twice.
    AnsweredTwice,
    /// A control: every append carries at most one entry.
    OneByOne,
    /// A control: a leader sends only what is on its disk.
    LeaderWaitsForDisk,
    /// A control: the place where logs diverge is looked for one entry at a time.
    SlowBackup,
    /// A control: candidates are not ignored although there is a leader.
    Disruptable,
    /// A control: reads wait for two rounds.
    ReadsAskTwice,
    /// A control: every entry is compacted away at once.
    EagerSnapshots,
    /// A control: leases are much shorter than they may be.
    ShortLease,
    /// A control: a server is a voter before it has the log.
    EagerVoter,
    /// A control: a follower is told to stand for election before it has the log.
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

/// The schedule of faults under which a bug shows, if random schedules show it too seldom.
pub fn schedule(name: &str) -> Option<&'static str> {
    (name == "lease-forgotten").then_some(leases::PROMISE_FORGOTTEN)
}

pub(super) use memory::Memory;
pub use transactions::isolation;
pub(super) use transactions::write_anyway;

/// The catalogue: the mutants by area, then the controls.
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

/// The records that a restarted node reads from its disk.
pub(super) fn recalled(
    bug: Option<Bug>,
    mut found: Recovered,
    out: &mut Effects<Raft>,
) -> Recovered {
    let Recovered { hard, log, .. } = &mut found;
    match bug {
        Some(Bug::VoteForgotten) => hard.vote = None,
        Some(Bug::TermForgotten) => *hard = HardState { term: log.last_term(), vote: None },
        Some(Bug::TailForgotten) if log.last_index() > log.base().index => {
            log.truncate(log.last_index());
        }
        Some(Bug::Amnesia) => {
            out.persist(log::write_nothing());
            return Recovered::default();
        }
        _ => {}
    }
    found
}

/// Whether an entry takes effect once, however often it is in the log.
pub(super) fn has_session(payload: &Payload) -> bool {
    match payload {
        Payload::Command(command) => command.session.is_some(),
        Payload::Transaction(transaction) => transaction.session.is_some(),
        _ => false,
    }
}

impl Raft {
    /// Whether this bug is planted.
    pub(super) fn bug(&self, bug: Bug) -> bool {
        self.options.bug == Some(bug)
    }

    /// Whether a message of an old term is taken.
    pub(super) fn takes_old(&self, body: &Body) -> bool {
        match self.options.bug {
            Some(Bug::OldVoteCounted) => matches!(body, Body::Vote { .. }),
            Some(Bug::OldLeaderHeard) => matches!(body, Body::Append { .. }),
            Some(Bug::OldAnswerCounted) => matches!(body, Body::Appended { .. }),
            _ => false,
        }
    }

    /// What the state machine executes of an entry.
    pub(super) fn applied<'a>(&self, entry: &'a Entry) -> Cow<'a, Payload> {
        let payload = &entry.payload;
        let command = match (payload, self.options.bug) {
            (Payload::Command(command), _) => command,
            (
                Payload::Transaction(planned),
                Some(Bug::TransactionTwice | Bug::HalfTransaction | Bug::LeaderOnlyValidation),
            ) => return Cow::Owned(self.transacted(entry.term, planned)),
            _ => return Cow::Borrowed(payload),
        };
        let session = match (self.options.bug, &command.session) {
            (Some(Bug::NoSessions), _) => None,
            (Some(Bug::LeaderOnlySessions), _) if !matches!(self.state, State::Leader(_)) => None,
            (Some(Bug::SessionWithoutSequence), Some(session)) => {
                Some(Session { client: session.client.clone(), sequence: 1 })
            }
            (Some(Bug::RepetitionByContent), Some(_)) => memory::named_by_content(command),
            _ => return Cow::Borrowed(payload),
        };
        Cow::Owned(Payload::Command(Arc::new(Command { session, op: command.op.clone() })))
    }

    /// A compare-and-set that the leader decides by its own state: a plain write, or nothing.
    pub(super) fn decided_early(&self, payload: Payload) -> Result<Payload, kv::Output> {
        let Payload::Command(command) = &payload else { return Ok(payload) };
        let Op::Cas { key, expected, new } = &command.op else { return Ok(payload) };
        let current = self.store.get(key);
        if current != *expected {
            return Err(kv::Output::Cas { applied: false, current });
        }
        let op = Op::Put { key: key.clone(), value: new.clone() };
        Ok(Payload::Command(Arc::new(Command { session: command.session.clone(), op })))
    }

    /// The state after every entry of the log, committed or not.
    pub(super) fn uncommitted(&self) -> kv::Store {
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
