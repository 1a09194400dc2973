//! Planted bugs in persistence and crash recovery.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::AckBeforeFsync,
        Mutant {
            name: "ack-before-fsync",
            area: Area::Durability,
            broken: "a follower acknowledges entries before they are durable",
            wild: "etcd#14143; dragonboat#201",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "slow disks, followed by a crash of a majority of the nodes",
            hunt: Hunt { workload: "append", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::DurableAtOnce,
        Mutant {
            name: "durable-at-once",
            area: Area::Durability,
            broken: "every write is treated as durable before it reaches the disk",
            wild: "nats-server#7564",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "slow disks, followed by a power loss on a majority of the nodes",
            hunt: Hunt { workload: "append", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::LeaderCountsUnsynced,
        Mutant {
            name: "leader-counts-unsynced",
            area: Area::Durability,
            broken: "a leader counts itself towards a commit before its own write is durable",
            wild: "Raft thesis §10.2.1: the leader may write to disk while replicating, but \
                   counts itself only after the write",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "slow disks, followed by a crash of the leader and one other node",
            hunt: Hunt { workload: "append", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::VoteBeforeFsync,
        Mutant {
            name: "vote-before-fsync",
            area: Area::Durability,
            broken: "a vote is sent before it is durable",
            wild: "Raft thesis, figure 3.1: the vote must be persisted before responding; \
                   nodedb#161",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "slow disks, and nodes that crash during an election",
            hunt: Hunt { workload: "append", nemesis: "kill,link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::VoteForgotten,
        Mutant {
            name: "vote-forgotten",
            area: Area::Durability,
            broken: "a restarted node forgets its vote",
            wild: "nodedb#161; Raft thesis §3.8",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "nodes that crash and restart during an election",
            hunt: Hunt { workload: "append", nemesis: "kill,link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::TermForgotten,
        Mutant {
            name: "term-forgotten",
            area: Area::Durability,
            broken: "a restarted node takes its term from its last log entry and forgets its vote",
            wild: "nodedb#161; Raft thesis §3.8",
            shows: BugSymptom::Anomaly("a term is used twice: acknowledged writes are lost"),
            fault: "a crash of all nodes, combined with a network partition",
            hunt: Hunt {
                workload: "append",
                nemesis: "kill,partition,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TailForgotten,
        Mutant {
            name: "tail-forgotten",
            area: Area::Durability,
            broken: "recovery mistakes the last log entry for a torn write and drops it",
            wild: "Alagappan et al., Protocol-Aware Recovery (FAST 2018): truncating the log at \
                   a checksum mismatch loses committed entries",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "a crash of all nodes",
            hunt: Hunt { workload: "append", nemesis: "kill", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::Amnesia,
        Mutant {
            name: "amnesia",
            area: Area::Durability,
            broken: "a restarted node loses all its state but rejoins under its old id",
            wild: "RethinkDB 2.2.3 (Jepsen, 2016); Protocol-Aware Recovery (FAST 2018)",
            shows: BugSymptom::Anomaly("acknowledged writes are lost"),
            fault: "a crash of a majority of the nodes",
            hunt: Hunt { workload: "append", nemesis: "kill", nodes: 5, reads: "read-index" },
        },
    ),
];
