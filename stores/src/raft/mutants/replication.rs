//! Planted bugs in log replication and commitment.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::OldAnswerCounted,
        Mutant {
            name: "old-answer-counted",
            area: Area::Replication,
            broken: "a leader accepts AppendEntries responses from an earlier term",
            wild: "MIT 6.824, students' guide: replies from old terms must be dropped",
            shows: BugSymptom::Anomaly("commit without a majority: acknowledged writes are lost"),
            fault: "a leader that is deposed and re-elected while AppendEntries responses are in \
                    flight",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OldTermCommitted,
        Mutant {
            name: "old-term-committed",
            area: Area::Replication,
            broken: "entries of earlier terms are committed by counting replicas",
            wild: "Raft thesis §3.6.2, figure 3.7 (figure 8 of the paper); logcabin#44",
            shows: BugSymptom::Anomaly(
                "a committed entry is overwritten: acknowledged writes are lost",
            ),
            fault: "slow disks, and several leaders that crash one after another",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::PrevTermUnchecked,
        Mutant {
            name: "prev-term-unchecked",
            area: Area::Replication,
            broken: "a follower skips the prevLogTerm comparison in AppendEntries",
            wild: "Raft thesis §3.5, the consistency check",
            shows: BugSymptom::Anomaly("logs diverge: different replicas have different values"),
            fault: "a leader that is isolated with uncommitted writes and later reconnected",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TruncateAlways,
        Mutant {
            name: "truncate-always",
            area: Area::Replication,
            broken: "a follower truncates its log on every AppendEntries request, even without a \
                     conflict",
            wild: "akka-entity-replication#151; MIT 6.824, students' guide",
            shows: BugSymptom::Anomaly(
                "a delayed message truncates acknowledged entries: writes are lost",
            ),
            fault: "reordered messages, followed by a crash of the leader",
            hunt: Hunt { workload: "append", nemesis: "link,kill", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::ConflictKept,
        Mutant {
            name: "conflict-kept",
            area: Area::Replication,
            broken: "a follower keeps entries that conflict with the leader's",
            wild: "Raft thesis §3.5: delete the existing entry and all that follow it",
            shows: BugSymptom::Anomaly(
                "replicas apply different commands: values differ after a failover",
            ),
            fault: "a leader that is isolated with uncommitted writes and later reconnected",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::CommitBeyondSent,
        Mutant {
            name: "commit-beyond-sent",
            area: Area::Replication,
            broken: "a follower adopts the leader's commit index even beyond the entries it \
                     received",
            wild: "Raft thesis, figure 3.1: commitIndex = min(leaderCommit, index of last new \
                   entry); MIT 6.824, students' guide",
            shows: BugSymptom::Anomaly(
                "an uncommitted entry is applied: replicas differ after a failover",
            ),
            fault: "a leader that is isolated with uncommitted writes and later reconnected",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OptimisticMatch,
        Mutant {
            name: "optimistic-match",
            area: Area::Replication,
            broken: "on any successful response, a leader assumes that all entries it sent have \
                     arrived",
            wild: "MIT 6.824, students' guide: matchIndex is not nextIndex - 1",
            shows: BugSymptom::Anomaly("commit without a majority: acknowledged writes are lost"),
            fault: "lost messages and a crash of the leader",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,kill,partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OwnLengthMatched,
        Mutant {
            name: "own-length-matched",
            area: Area::Replication,
            broken: "a follower reports its whole log as matching, not only the entries that were \
                     checked",
            wild: "MIT 6.824, students' guide: matchIndex",
            shows: BugSymptom::Anomaly("commit without a majority: acknowledged writes are lost"),
            fault: "a leader that is isolated with uncommitted writes and later reconnected",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::AckBeforeCommit,
        Mutant {
            name: "ack-before-commit",
            area: Area::Replication,
            broken: "a leader acknowledges a write before it is replicated",
            wild: "asynchronous replication as in Redis Sentinel (Jepsen, 2013)",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "a leader that crashes or is isolated",
            hunt: Hunt { workload: "append", nemesis: "partition", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::CommitGoesBack,
        Mutant {
            name: "commit-goes-back",
            area: Area::Replication,
            broken: "a delayed message can lower a follower's commit index",
            wild: "Raft thesis §3.5: the commit index increases monotonically",
            shows: BugSymptom::Invariant(
                "the commit index decreases, but no entry is applied twice",
            ),
            fault: "messages between nodes that arrive out of order",
            hunt: Hunt { workload: "register", nemesis: "link", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::LastEntryKept,
        Mutant {
            name: "last-entry-kept",
            area: Area::Replication,
            broken: "a conflicting entry is not truncated if it is the last in the log",
            wild: "qdrant#2508",
            shows: BugSymptom::Anomaly(
                "replicas apply different commands: values differ after a failover",
            ),
            fault: "a leader that is isolated with one uncommitted write and later reconnected",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::MatchRemembered,
        Mutant {
            name: "match-remembered",
            area: Area::Replication,
            broken: "a re-elected leader keeps its followers' old match indices",
            wild: "Raft thesis, figure 3.1: matchIndex is reinitialized after election",
            shows: BugSymptom::Invariant(
                "an entry is committed although no majority has stored it",
            ),
            fault: "a former leader that is re-elected after its log was truncated",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
