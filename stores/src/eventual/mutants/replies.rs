//! Planted bugs in the content and timing of replies to clients.

use super::{Bug, BugEntry, OVERLAPPING_QUORUMS, WITH_SESSIONS, WITH_SIBLINGS};
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[BugEntry] = &[
    (
        Bug::AckBeforeDisk,
        WITH_SIBLINGS,
        Mutant {
            name: "ack-before-disk",
            area: Area::Durability,
            broken: "a write is acknowledged before it is durable",
            wild: "Cassandra's commit log, which by default is synced only periodically",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "a node that crashes and restarts",
            hunt: Hunt { workload: "register", nemesis: "kill", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::SentIsStored,
        OVERLAPPING_QUORUMS,
        Mutant {
            name: "sent-is-stored",
            area: Area::Replication,
            broken: "the write quorum counts messages sent instead of acknowledgements",
            wild: "sloppy quorums that are mistaken for strict ones (Dynamo §4.6)",
            shows: BugSymptom::Broken("read-your-writes"),
            fault: "a network partition that isolates one node",
            hunt: Hunt {
                workload: "set",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OwnCopyRead,
        OVERLAPPING_QUORUMS,
        Mutant {
            name: "own-copy-read",
            area: Area::Reads,
            broken: "a read waits for a quorum but returns only the coordinator's local value",
            wild: "quorum responses that are counted but not merged",
            shows: BugSymptom::Broken("read-your-writes"),
            fault: "delayed messages between nodes",
            hunt: Hunt {
                workload: "set",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TokenIgnored,
        WITH_SESSIONS,
        Mutant {
            name: "token-ignored",
            area: Area::Sessions,
            broken: "reads ignore the client's session token",
            wild: "session tokens that load balancers drop",
            shows: BugSymptom::Broken("read-your-writes"),
            fault: "a client that switches to another node between requests",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
];
