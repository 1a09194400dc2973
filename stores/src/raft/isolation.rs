//! Transactions at a chosen isolation level, using optimistic concurrency control.
//!
//! Kung and Robinson, "On Optimistic Methods for Concurrency Control" (TODS 1981): a transaction
//! has a read phase, is validated, and writes only if there was no conflict. Here the leader
//! performs the reads on its own state, after confirming its leadership as for any read
//! ([`super::read`]), and proposes the transaction together with the values read. Every replica
//! validates it at its position in the log, so all reach the same decision. The commands applied
//! between the read phase and that position are the concurrent ones.
//!
//! The isolation level determines which keys are validated (Berenson et al., "A Critique of ANSI
//! SQL Isolation Levels", SIGMOD 1995):
//!
//! | level | reads | keys that must be unmodified since the read phase |
//! |---|---|---|
//! | read committed | each key at a separate point in time | none |
//! | snapshot | all keys from one snapshot | the write set: the first committer wins |
//! | serializable | all keys from one snapshot | the read set and the write set |
//!
//! Writes and conditions are evaluated when the transaction is applied, against the values at that
//! time. So are reads of keys that the transaction itself has written.
//!
//! A read-only transaction is not logged and never conflicts. Transactions never read from
//! followers, even with local reads, so every level also respects real-time order.

use std::fmt;
use std::str::FromStr;

use super::Raft;
use super::log::Payload;
use super::mutants::Bug;
use super::read::ReadTarget;
use crate::kv::Key;
use crate::kv::transaction::{Step, Transaction, View};
use crate::replica::RequestId;
use crate::replica::effects::Effects;
use crate::unknown_name::UnknownName;

/// The isolation level of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Isolation {
    /// A transaction reads only what is committed. Lost updates and read skew are possible.
    ReadCommitted,
    /// A transaction reads from one snapshot, and of two concurrent writers of a key, one aborts.
    /// Write skew is possible.
    Snapshot,
    /// Transactions behave as if they ran one after another.
    Serializable,
}

impl Isolation {
    /// Every level.
    const ALL: [Isolation; 3] =
        [Isolation::ReadCommitted, Isolation::Snapshot, Isolation::Serializable];

    /// Returns the name used on command lines.
    fn name(self) -> &'static str {
        match self {
            Isolation::ReadCommitted => "read-committed",
            Isolation::Snapshot => "snapshot",
            Isolation::Serializable => "serializable",
        }
    }

    /// Returns the keys that the leader reads before proposing the transaction. Keys that the
    /// transaction has already written are read later, when its log entry is applied. At read
    /// committed, so are all reads that follow such a read, because no read may see an older state
    /// than the one before it.
    fn read_phase_keys(self, transaction: &Transaction) -> impl Iterator<Item = &Key> {
        let mut deferred = false;
        transaction.reads().filter_map(move |(key, own_write)| {
            deferred |= own_write && self == Isolation::ReadCommitted;
            (!own_write && !deferred).then_some(key)
        })
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Isolation {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let known = Isolation::ALL;
        let found = known.into_iter().find(|level| level.name() == name);
        found.ok_or_else(|| {
            UnknownName::new("isolation level", name, known.into_iter().map(Isolation::name))
        })
    }
}

/// An optimistic transaction whose reads the leader is still performing, before proposing it.
#[derive(Clone, Debug)]
pub(super) struct ReadPhase {
    transaction: Transaction,
    level: Isolation,
    view: View,
}

impl Raft {
    /// Handles a client's transaction. If no isolation level is configured, the whole transaction,
    /// including its reads, executes atomically when its log entry is applied.
    pub(super) fn on_transaction_request(
        &mut self,
        id: RequestId,
        mut transaction: Transaction,
        out: &mut Effects<Self>,
    ) {
        planted!(self.options, OwnChangesUnseen
            => transaction.steps.sort_by_key(|step| !step.is_read()));
        let Some(level) = self.options.isolation else {
            return self.propose(id, Payload::Transaction(transaction.into()), out);
        };
        let phase = ReadPhase { transaction, level, view: View::default() };
        self.on_read_request(id, ReadTarget::Transaction(Box::new(phase)), out);
    }

    /// Performs the transaction's next reads on the current state. Once all keys have been read,
    /// proposes the transaction or replies.
    pub(super) fn continue_read_phase(
        &mut self,
        id: RequestId,
        mut phase: Box<ReadPhase>,
        out: &mut Effects<Self>,
    ) {
        let ReadPhase { transaction, level, view } = &mut *phase;
        let one_by_one = *level == Isolation::ReadCommitted;
        planted!(self.options, TornSnapshot => let one_by_one = true);
        let batch_size = if one_by_one { 1 } else { usize::MAX };
        let missing =
            level.read_phase_keys(transaction).skip(view.values.len()).collect::<Vec<_>>();
        let state = &self.store;
        planted!(self.options, DirtySnapshot => let state = &self.uncommitted_state());
        planted!(self.options, PipelinedSnapshot if !transaction.only_reads()
            => let state = &self.uncommitted_state());
        view.values.extend(missing.iter().take(batch_size).map(|key| state.get(key)));
        view.at = state.changes();
        if missing.len() > batch_size {
            return self.on_read_request(id, ReadTarget::Transaction(phase), out);
        }
        let validated =
            transaction.steps.iter().filter(|step| self.is_checked_for_conflicts(*level, step));
        view.unchanged = validated.map(|step| step.key().clone()).collect();
        self.finish_read_phase(id, *phase, out);
    }

    /// Returns `true` if the key of `step` is checked for conflicts at `level`: the transaction
    /// aborts if the key changes between its reads and its commit.
    fn is_checked_for_conflicts(&self, level: Isolation, step: &Step) -> bool {
        planted!(self.options, FirstCommitterForgotten => return false);
        planted!(self.options, AppendsUnvalidated => return matches!(step, Step::Write { .. }));
        planted!(self.options, ReadsUnvalidated => return !step.is_read());
        planted!(self.options, AllValidated => return true);
        match level {
            Isolation::ReadCommitted => false,
            Isolation::Snapshot => !step.is_read(),
            Isolation::Serializable => true,
        }
    }

    /// Proposes a transaction whose read phase is complete. A read-only transaction gets its
    /// response immediately.
    fn finish_read_phase(&mut self, id: RequestId, phase: ReadPhase, out: &mut Effects<Self>) {
        let ReadPhase { mut transaction, mut view, .. } = phase;
        view.truncate_to_read_limit();
        planted!(self.options, LateTimestamp => view.at = self.uncommitted_state().changes());
        planted!(self.options, ComputedTooEarly => self.precompute_writes(&mut transaction));
        let only_reads = transaction.only_reads();
        transaction.view = Some(view);
        if only_reads {
            // A read-only transaction is idempotent, so it needs no deduplication.
            transaction.session = None;
            planted!(self.options, ReadsInLog
                => return self.propose(id, Payload::Transaction(transaction.into()), out));
            let output = self.store.transact(&transaction);
            return out.reply_at_once(id, Ok(output));
        }
        self.propose(id, Payload::Transaction(transaction.into()), out);
    }
}
