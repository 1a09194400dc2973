//! Planted bugs in the proposer.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::FirstValueChosen,
        Mutant {
            name: "first-value-chosen",
            area: Area::Proposals,
            broken: "a proposer builds on the first state it receives instead of the one with the \
                     highest ballot",
            wild: "Lamport 1998, condition B3; the MIT 6.824 Paxos lab",
            shows: BugSymptom::Anomaly("acknowledged writes are lost, and old values come back"),
            fault: "a node that misses writes, for example because of a network partition",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::BallotsCollide,
        Mutant {
            name: "ballots-collide",
            area: Area::Proposals,
            broken: "ballots omit the node ID, so they are not unique",
            wild: "Rystsov, CASPaxos §2.2 and the README of gryadka: a ballot holds the unique id \
                   of its proposer",
            shows: BugSymptom::Anomaly(
                "two states are proposed at the same ballot: acknowledged writes are lost",
            ),
            fault: "two nodes that propose concurrently for the same key",
            hunt: Hunt {
                workload: "register",
                nemesis: "link,pause",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::BallotUnreserved,
        Mutant {
            name: "ballot-unreserved",
            area: Area::Durability,
            broken: "a proposer sends a ballot before recording on disk that it has used it",
            wild: "found in this store by simulation: a ballot was reused after a crash; Chandra \
                   et al., Paxos Made Live (2007), §5.1",
            shows: BugSymptom::Invariant(
                "a ballot may be reused after a crash; clients notice only if both uses reach a \
                 quorum",
            ),
            fault: "a power loss on a node that is proposing",
            hunt: Hunt { workload: "delete", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::ReadNotProposed,
        Mutant {
            name: "read-not-proposed",
            area: Area::Reads,
            broken: "a read returns the latest state from the prepare phase, which may not be \
                     chosen",
            wild: "an early, later retracted bug report against CASPaxos (2017); CASSANDRA-12126",
            shows: BugSymptom::Anomaly("a read returns an older value than an earlier read"),
            fault: "a proposer that crashes or is isolated after its proposal has reached only \
                    some acceptors",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::CacheKept,
        Mutant {
            name: "cache-kept",
            area: Area::Proposals,
            broken: "a preempted proposer retries at a higher ballot from its stale cached state",
            wild: "Rystsov, CASPaxos §2.2.1: a conflict invalidates the cache",
            shows: BugSymptom::Anomaly(
                "a compare-and-set succeeds on an old value: acknowledged writes are lost",
            ),
            fault: "two nodes that write the same key; no fault is needed",
            hunt: Hunt { workload: "register", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::OldAckCounted,
        Mutant {
            name: "old-ack-counted",
            area: Area::Proposals,
            broken: "an acceptance of an earlier proposal counts towards the current one",
            wild: "Lamport 1998, condition B2: a quorum must accept the same ballot; the MIT \
                   6.824 Paxos lab",
            shows: BugSymptom::Anomaly(
                "a state that only a minority has accepted counts as chosen: acknowledged writes \
                 are lost",
            ),
            fault: "delayed messages and network partitions",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OneAckIsEnough,
        Mutant {
            name: "one-ack-is-enough",
            area: Area::Replication,
            broken: "a proposal counts as chosen when one node has accepted it",
            wild: "Redis, asynchronous replication (Jepsen 2013)",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "a node that crashes or is isolated",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::QuorumsApart,
        Mutant {
            name: "quorums-apart",
            area: Area::Proposals,
            broken: "prepare quorums and accept quorums might not intersect",
            wild: "Howard et al., Flexible Paxos (2016), §3: the two kinds of quorum must \
                   intersect",
            shows: BugSymptom::Anomaly("acknowledged writes are lost, reads are stale"),
            fault: "network partitions",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::CertainRefusal,
        Mutant {
            name: "certain-refusal",
            area: Area::Sessions,
            broken: "a preempted write is reported as failed instead of indeterminate",
            wild: "scylladb issue 25602: an indeterminate lightweight transaction is reported \
                   as failed",
            shows: BugSymptom::Anomaly("a read returns the value of a failed write"),
            fault: "concurrent proposals for one key",
            hunt: Hunt {
                workload: "register",
                nemesis: "link,pause",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::AppliedAgain,
        Mutant {
            name: "applied-again",
            area: Area::Sessions,
            broken: "a re-proposed command is executed again, although it may already be chosen",
            wild: "scylladb issue 25602; Cassandra lightweight transactions that are retried after \
                   a time-out",
            shows: BugSymptom::Anomaly("an appended element appears twice"),
            fault: "concurrent proposals for one key, where one node completes another node's \
                    proposal",
            hunt: Hunt { workload: "append", nemesis: "link,pause", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::ChangedWhenResent,
        Mutant {
            name: "changed-when-resent",
            area: Area::Proposals,
            broken: "a resent proposal reapplies its requests in a different order",
            wild: "a state update function with side effects; Rystsov, CASPaxos §2.2",
            shows: BugSymptom::Anomaly(
                "two states are proposed at the same ballot: replicas hold different values",
            ),
            fault: "lost messages while several requests for one key are pending",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
