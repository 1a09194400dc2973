//! Harmless changes to Raft that look like bugs. They serve as negative controls: a violation
//! reported for one is a false positive.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::EagerVoter,
        Mutant {
            name: "eager-voter",
            area: Area::Membership,
            broken: "a new server becomes a voter before it has caught up",
            wild: "Raft without the catch-up phase for new servers (thesis §4.2.1)",
            shows: BugSymptom::Nothing(
                "commits slow down, but stay safe: a server acknowledges only entries that it has",
            ),
            fault: "nodes that are added to or removed from the cluster",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::EagerTransfer,
        Mutant {
            name: "eager-transfer",
            area: Area::Membership,
            broken: "the leader sends TimeoutNow before the transfer target has caught up",
            wild: "leadership transfer without the catch-up step (Raft thesis §3.10)",
            shows: BugSymptom::Nothing(
                "the target must still win an election, which requires an up-to-date log",
            ),
            fault: "transfers of leadership to another node",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SlowHeartbeats,
        Mutant {
            name: "slow-heartbeats",
            area: Area::Elections,
            broken: "the heartbeat interval is just below the election timeout",
            wild: "a common configuration on busy machines",
            shows: BugSymptom::Nothing(
                "there are more elections, but safety does not depend on timing",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::TermsInTens,
        Mutant {
            name: "terms-in-tens",
            area: Area::Elections,
            broken: "a candidate raises its term by ten",
            wild: "gaps between terms, which failed elections also cause",
            shows: BugSymptom::Nothing(
                "terms must increase, but need not be consecutive (Raft thesis §3.3)",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::Disruptable,
        Mutant {
            name: "disruptable",
            area: Area::Elections,
            broken: "nodes grant votes even if they have recently heard from a leader",
            wild: "Raft without the protection against disruptive servers (thesis §4.2.3)",
            shows: BugSymptom::Nothing(
                "there are more elections, but each is safe, and reads still need a quorum",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,link,clock",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::ProposedTwice,
        Mutant {
            name: "proposed-twice",
            area: Area::Replication,
            broken: "every command with a session is appended to the log twice",
            wild: "at-least-once delivery",
            shows: BugSymptom::Nothing(
                "the client session table detects the duplicate entry, so it has no effect",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::AnsweredTwice,
        Mutant {
            name: "answered-twice",
            area: Area::Replication,
            broken: "every AppendEntries response is sent twice",
            wild: "at-least-once delivery",
            shows: BugSymptom::Nothing("responses are idempotent"),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::OneByOne,
        Mutant {
            name: "one-by-one",
            area: Area::Replication,
            broken: "an AppendEntries request carries at most one entry",
            wild: "Raft without batching of log entries",
            shows: BugSymptom::Nothing("replication is slower, but still correct"),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::SlowBackup,
        Mutant {
            name: "slow-backup",
            area: Area::Replication,
            broken: "a follower rejects AppendEntries without a hint about where the logs diverge",
            wild: "Raft without the fast log backtracking optimisation (thesis §3.5)",
            shows: BugSymptom::Nothing(
                "the leader needs more round trips to find where the logs diverge",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::LeaderWaitsForDisk,
        Mutant {
            name: "leader-waits-for-disk",
            area: Area::Durability,
            broken: "a leader sends entries only after they are durable on its own disk",
            wild: "Raft without parallel disk writes on the leader (thesis §10.2.1)",
            shows: BugSymptom::Nothing("replication is slower, but still correct"),
            fault: "slow disks on the nodes",
            hunt: Hunt {
                workload: "register",
                nemesis: "kill,disk",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::ReadsAskTwice,
        Mutant {
            name: "reads-ask-twice",
            area: Area::Reads,
            broken: "a read waits for one more heartbeat round than necessary",
            wild: "an overly conservative implementation of ReadIndex",
            shows: BugSymptom::Nothing(
                "reads are slower, but any heartbeat round that starts after a read arrives \
                 proves that the node is still the leader",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,pause",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::EagerSnapshots,
        Mutant {
            name: "eager-snapshots",
            area: Area::Snapshots,
            broken: "every entry is compacted as soon as it is applied",
            wild: "a compaction threshold set much too low",
            shows: BugSymptom::Nothing(
                "a follower that needs a compacted entry gets the snapshot instead",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ShortLease,
        Mutant {
            name: "short-lease",
            area: Area::Leases,
            broken: "leases last only a quarter of the minimum election timeout",
            wild: "an overly conservative configuration",
            shows: BugSymptom::Nothing(
                "a shorter lease is safe; more reads have to wait for a heartbeat round",
            ),
            fault: "faulty clocks and paused processes",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,clock,pause",
                nodes: 5,
                reads: "lease",
            },
        },
    ),
    (
        Bug::AllValidated,
        Mutant {
            name: "all-validated",
            area: Area::Transactions,
            broken: "snapshot isolation checks a transaction's reads for conflicts, not only its \
                     writes",
            wild: "an overly conservative configuration",
            shows: BugSymptom::Nothing(
                "more transactions abort, but the result is stricter than snapshot isolation",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "list-append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ReadsInLog,
        Mutant {
            name: "reads-in-log",
            area: Area::Transactions,
            broken: "read-only transactions go through the log",
            wild: "a store without a fast path for reads",
            shows: BugSymptom::Nothing(
                "read-only transactions are slower and may abort, but return the same values",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "list-append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::PipelinedSnapshot,
        Mutant {
            name: "pipelined-snapshot",
            area: Area::Transactions,
            broken: "a read-write transaction sees the effects of uncommitted entries in the \
                     leader's log",
            wild: "an optimisation that resembles a dirty read",
            shows: BugSymptom::Nothing(
                "the transaction follows those entries in the log, so it commits only if they do",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
];
