//! Controls: changes that look like bugs but violate no guarantee. Reporting one is a false
//! positive.

use super::Bug;
use crate::catalogue::{Area, BugSymptom, Hunt, Mutant};

pub(super) const TABLE: &[(Bug, Mutant)] = &[
    (
        Bug::EagerVoter,
        Mutant {
            name: "eager-voter",
            area: Area::Membership,
            broken: "a new server becomes a voter before it has caught up",
            wild: "Raft without §4.2.1",
            shows: BugSymptom::Nothing(
                "commits slow down, but the server acknowledges only entries that it has",
            ),
            fault: "membership changes",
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
            wild: "Raft without the second step of §3.10",
            shows: BugSymptom::Nothing(
                "the target still needs votes, and gets them only if its log is up to date",
            ),
            fault: "leadership transfers",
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
            wild: "a common setting on busy machines",
            shows: BugSymptom::Nothing(
                "there are more elections, but safety does not depend on timing",
            ),
            fault: "any fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::TermsInTens,
        Mutant {
            name: "terms-in-tens",
            area: Area::Elections,
            broken: "a candidate raises its term by ten",
            wild: "terms with gaps, as after lost elections",
            shows: BugSymptom::Nothing("terms need only increase (Ongaro §3.3)"),
            fault: "any fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::Disruptable,
        Mutant {
            name: "disruptable",
            area: Area::Elections,
            broken: "nodes do not ignore candidates while they have a leader",
            wild: "Raft without §4.2.3 and pre-vote",
            shows: BugSymptom::Nothing(
                "there are more elections, but each is safe, and reads still need a quorum",
            ),
            fault: "any fault",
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
                "the session table detects the duplicate, so it has no effect",
            ),
            fault: "any fault",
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
            fault: "any fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::OneByOne,
        Mutant {
            name: "one-by-one",
            area: Area::Replication,
            broken: "an AppendEntries request carries at most one entry",
            wild: "no batching",
            shows: BugSymptom::Nothing("replication is only slower"),
            fault: "any fault",
            hunt: Hunt::ANYWHERE,
        },
    ),
    (
        Bug::SlowBackup,
        Mutant {
            name: "slow-backup",
            area: Area::Replication,
            broken: "a follower rejects AppendEntries without a hint about where the logs diverge",
            wild: "Raft without the optimisation at the end of §3.5",
            shows: BugSymptom::Nothing(
                "the leader finds the same match point with more round trips",
            ),
            fault: "any fault",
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
            wild: "Raft without §10.2.1",
            shows: BugSymptom::Nothing("replication is only slower"),
            fault: "slow disks",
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
            wild: "overcautious reads",
            shows: BugSymptom::Nothing("a later round confirms the leadership just as well"),
            fault: "any fault",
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
            fault: "any fault",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ShortLease,
        Mutant {
            name: "short-lease",
            area: Area::Leases,
            broken: "leases last only a quarter of the election timeout, under clock drift",
            wild: "an overcautious setting",
            shows: BugSymptom::Nothing("a shorter lease only causes more quorum rounds"),
            fault: "clock faults and process pauses",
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
            broken: "snapshot isolation validates a transaction's read set as well as its write \
                     set",
            wild: "an overcautious setting",
            shows: BugSymptom::Nothing("more conflicts, and fewer anomalies than the level allows"),
            fault: "any fault",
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
                "they are slower and can conflict, but return the same values",
            ),
            fault: "any fault",
            hunt: Hunt { workload: "list-append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::PipelinedSnapshot,
        Mutant {
            name: "pipelined-snapshot",
            area: Area::Transactions,
            broken: "a writing transaction reads all earlier entries in the leader's log, \
                     committed or not",
            wild: "resembles a dirty read",
            shows: BugSymptom::Nothing("the transaction commits only if all earlier entries do"),
            fault: "any fault",
            hunt: Hunt {
                workload: "list-append",
                nemesis: "partition,kill,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
];
