//! Planted bugs in transactions.

use super::Bug;
use crate::kv::transaction::{Step, Transaction};
use crate::kv::{Output, Rejection, Store};
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};
use crate::raft::isolation::Isolation;
use crate::raft::log::{Entry, Payload};
use crate::raft::{Raft, RoleState};
use crate::replica::effects::Effects;

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::TransactionTwice,
        Mutant {
            name: "transaction-twice",
            area: Area::Transactions,
            broken: "a retried transaction is executed again",
            wild: "MongoDB 4.2.6 (Jepsen, 2020): retried transactions duplicated writes",
            shows: BugSymptom::Anomaly("an append takes effect twice"),
            fault: "a leader that crashes or is isolated while it has uncommitted transactions",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::HalfTransaction,
        Mutant {
            name: "half-transaction",
            area: Area::Transactions,
            broken: "transactions from an earlier term are applied without their last write",
            wild: "crash recovery that replays only part of a transaction, which ARIES (TODS \
                   1992) prevents",
            shows: BugSymptom::Anomaly(
                "money disappears after a failover: half of a transfer is missing",
            ),
            fault: "nodes that crash and then catch up under a later leader",
            hunt: Hunt {
                workload: "bank",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SplitTransaction,
        Mutant {
            name: "split-transaction",
            area: Area::Transactions,
            broken: "the last write of a transaction goes into a separate log entry",
            wild: "an atomic batch that is written as two separate records",
            shows: BugSymptom::Anomaly("a read sees a partially applied transaction"),
            fault: "a leader that crashes between the two log entries of one transaction",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OwnChangesUnseen,
        Mutant {
            name: "own-changes-unseen",
            area: Area::Transactions,
            broken: "a transaction executes all its reads before its writes",
            wild: "reads that bypass the write buffer",
            shows: BugSymptom::Anomaly("a transaction does not see its own append"),
            fault: "a transaction that reads a key after writing it; no fault is needed",
            hunt: Hunt { workload: "list-append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::FirstCommitterForgotten,
        Mutant {
            name: "first-committer-forgotten",
            area: Area::Transactions,
            broken: "snapshot isolation does not check for write-write conflicts",
            wild: "MariaDB Galera Cluster (Jepsen, 2015), which claimed snapshot isolation",
            shows: BugSymptom::Anomaly("lost update"),
            fault: "concurrent transactions; no fault is needed, but slow disks make them overlap \
                    more often",
            hunt: Hunt { workload: "rw-register", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::AppendsUnvalidated,
        Mutant {
            name: "appends-unvalidated",
            area: Area::Transactions,
            broken: "the keys that a transaction appends to are missing from its write set",
            wild: "a write set that tracks only plain writes",
            shows: BugSymptom::Anomaly(
                "lost update, if the second of two concurrent writers uses append",
            ),
            fault: "concurrent transactions; no fault is needed, but slow disks make them overlap \
                    more often",
            hunt: Hunt { workload: "list-append", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ReadsUnvalidated,
        Mutant {
            name: "reads-unvalidated",
            area: Area::Transactions,
            broken: "a serializable transaction checks only its writes for conflicts, not its \
                     reads",
            wild: "PostgreSQL 12.3 (Jepsen, 2020): conflicts over updated rows went unnoticed",
            shows: BugSymptom::Anomaly("write skew"),
            fault: "concurrent transactions; no fault is needed, but slow disks make them overlap \
                    more often",
            hunt: Hunt { workload: "write-skew", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::LeaderOnlyValidation,
        Mutant {
            name: "leader-only-validation",
            area: Area::Transactions,
            broken: "only the leader checks transactions for conflicts; followers apply them all",
            wild: "a commit decision that is made outside the replicated state machine",
            shows: BugSymptom::Anomaly(
                "writes of an aborted transaction become visible after a failover",
            ),
            fault: "a leader that crashes or is isolated",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::VersionsNotInSnapshot,
        Mutant {
            name: "versions-not-in-snapshot",
            area: Area::Transactions,
            broken: "a Raft snapshot omits the key versions used to detect transaction conflicts",
            wild: "analogous to omitting client sessions from a snapshot (Raft thesis §6.3)",
            shows: BugSymptom::Anomaly(
                "a restarted node accepts transactions that the others reject",
            ),
            fault: "nodes that crash and restart while transactions are running",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::LateTimestamp,
        Mutant {
            name: "late-timestamp",
            area: Area::Transactions,
            broken: "a transaction's snapshot timestamp includes pending writes that it did not \
                     read",
            wild: "a start timestamp that is fetched after the reads",
            shows: BugSymptom::Anomaly("lost update"),
            fault: "concurrent transactions; no fault is needed, but slow disks make them overlap \
                    more often",
            hunt: Hunt { workload: "rw-register", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ConflictWritten,
        Mutant {
            name: "conflict-written",
            area: Area::Transactions,
            broken: "a transaction's writes are applied although it aborts with a conflict",
            wild: "an abort that does not roll back",
            shows: BugSymptom::Anomaly(
                "aborted read: writes of an aborted transaction are visible",
            ),
            fault: "conflicting transactions; no fault is needed, but slow disks cause more \
                    conflicts",
            hunt: Hunt { workload: "list-append", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::TornSnapshot,
        Mutant {
            name: "torn-snapshot",
            area: Area::Transactions,
            broken: "the keys of one transaction snapshot are read at different times",
            wild: "Dgraph 1.0.2 (Jepsen, 2018): read skew",
            shows: BugSymptom::Anomaly("read skew: the balances of all accounts do not add up"),
            fault: "a write that commits between two reads of one transaction; no fault is needed",
            hunt: Hunt { workload: "bank", nemesis: "link", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::SnapshotUnasked,
        Mutant {
            name: "snapshot-unasked",
            area: Area::Transactions,
            broken: "a leader takes transaction snapshots without confirming its leadership with \
                     a quorum",
            wild: "the planted bug stale-read, applied to transactions",
            shows: BugSymptom::Anomaly(
                "a read-only transaction misses writes that committed before it started",
            ),
            fault: "a leader that is isolated from the other nodes but still reachable by clients",
            hunt: Hunt {
                workload: "rw-register",
                nemesis: "partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::DirtySnapshot,
        Mutant {
            name: "dirty-snapshot",
            area: Area::Transactions,
            broken: "a transaction snapshot includes uncommitted entries from the leader's log",
            wild: "VoltDB 6.3 (Jepsen, 2016): dirty reads",
            shows: BugSymptom::Anomaly("a transaction reads a value that is never committed"),
            fault: "a leader that crashes or is isolated while it has uncommitted transactions",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::ComputedTooEarly,
        Mutant {
            name: "computed-too-early",
            area: Area::Transactions,
            broken: "at read committed, the result of an append is computed before the \
                     transaction is logged, from values that may become stale",
            wild: "TiDB 2.1.7 (Jepsen, 2019): writes were retried with old reads",
            shows: BugSymptom::Anomaly("appended list elements are lost"),
            fault: "concurrent transactions; no fault is needed, but slow disks make them overlap \
                    more often",
            hunt: Hunt { workload: "list-append", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
];

/// Returns the isolation level at which to test the named bug, or `None` for the default.
pub(crate) fn isolation(name: &str) -> Option<Isolation> {
    match name.parse().ok()? {
        Bug::ComputedTooEarly => Some(Isolation::ReadCommitted),
        Bug::FirstCommitterForgotten
        | Bug::AppendsUnvalidated
        | Bug::LeaderOnlyValidation
        | Bug::VersionsNotInSnapshot
        | Bug::LateTimestamp
        | Bug::ConflictWritten
        | Bug::TornSnapshot
        | Bug::SnapshotUnasked
        | Bug::DirtySnapshot
        | Bug::AllValidated => Some(Isolation::Snapshot),
        Bug::SplitTransaction
        | Bug::ReadsUnvalidated
        | Bug::ReadsInLog
        | Bug::PipelinedSnapshot => Some(Isolation::Serializable),
        _ => None,
    }
}

/// Implements the planted bug `conflict-written`: applies the writes of a transaction even though
/// it aborted with a conflict.
pub(in crate::raft) fn apply_aborted_writes(payload: &Payload, output: &Output, store: &mut Store) {
    if let (Payload::Transaction(transaction), Output::Rejected(Rejection::Conflict { .. })) =
        (payload, output)
    {
        let steps = transaction.steps.clone();
        store.transact(&Transaction { session: None, steps, view: None });
    }
}

/// Removes and returns the last step, unless it is a read or the only step.
fn pop_last_write(transaction: &mut Transaction) -> Option<Step> {
    let is_change = transaction.steps.last().is_some_and(|step| !step.is_read());
    (is_change && transaction.steps.len() > 1).then(|| transaction.steps.pop())?
}

impl Raft {
    /// Returns the payload of `entry`, with its transaction as the enabled bug alters it.
    pub(in crate::raft) fn altered_transaction(&self, entry: &Entry) -> Payload {
        let Payload::Transaction(original) = &entry.payload else { return entry.payload.clone() };
        let is_leader = matches!(self.state, RoleState::Leader(_));
        let mut transaction = Transaction::clone(original);
        match (self.options.bug, &mut transaction.view) {
            (Some(Bug::TransactionTwice), _) => transaction.session = None,
            (Some(Bug::HalfTransaction), _) if entry.term < self.hard.term => {
                drop(pop_last_write(&mut transaction));
            }
            (Some(Bug::LeaderOnlyValidation), Some(view)) if !is_leader => view.unchanged.clear(),
            _ => {}
        }
        Payload::Transaction(transaction.into())
    }

    /// Removes a transaction's last write, which `append_withheld_write` then appends by itself.
    pub(in crate::raft) fn withhold_last_write(&mut self, payload: Payload) -> Payload {
        let Payload::Transaction(whole) = &payload else { return payload };
        let mut first = Transaction::clone(whole);
        self.bug_state.withheld_write = pop_last_write(&mut first);
        Payload::Transaction(first.into())
    }

    pub(in crate::raft) fn append_withheld_write(&mut self, out: &mut Effects<Self>) {
        if let Some(step) = self.bug_state.withheld_write.take() {
            let rest = Transaction { session: None, steps: vec![step], view: None };
            self.append_as_leader(Payload::Transaction(rest.into()), out);
        }
    }

    /// Implements the planted bug `computed-too-early`: evaluates the transaction's updates on the
    /// current state, and adds steps that overwrite each key with the result.
    pub(in crate::raft) fn precompute_writes(&self, transaction: &mut Transaction) {
        let mut state = self.store.clone();
        state.transact(&Transaction { session: None, ..transaction.clone() });
        let changes = transaction.steps.iter().filter(|step| !step.is_read());
        let values: Vec<Step> = changes
            .map(|step| Step::Write { key: step.key().clone(), value: state.get(step.key()) })
            .collect();
        transaction.steps.extend(values);
    }
}
