//! Planted bugs in the garbage collection of tombstones.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::CollectedEarly,
        Mutant {
            name: "collected-early",
            area: Area::Deletion,
            broken: "a tombstone is erased once a quorum holds it, instead of all acceptors",
            wild: "Rystsov, CASPaxos §3.1, step 2a; deleted rows that reappear in Cassandra after \
                   gc_grace_seconds",
            shows: BugSymptom::Anomaly("a deleted value comes back"),
            fault: "a node that is isolated while a key is deleted",
            hunt: Hunt {
                workload: "delete",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::CacheOutlivesTombstone,
        Mutant {
            name: "cache-outlives-tombstone",
            area: Area::Deletion,
            broken: "a proposer keeps its cached state of a key whose tombstone is erased",
            wild: "Rystsov, CASPaxos §3.1, step 2b",
            shows: BugSymptom::Anomaly("a deleted value comes back"),
            fault: "a key that is written through one node and deleted through another",
            hunt: Hunt { workload: "delete", nemesis: "link,pause", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::AgeUnchecked,
        Mutant {
            name: "age-unchecked",
            area: Area::Deletion,
            broken: "an acceptor accepts proposals sent before a tombstone was garbage-collected",
            wild: "Rystsov, CASPaxos §3.1, step 2c",
            shows: BugSymptom::Anomaly("a long-delayed message resurrects a deleted value"),
            fault: "messages between nodes that are delayed by several seconds",
            hunt: Hunt {
                workload: "delete",
                nemesis: "link,partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SessionsBuried,
        Mutant {
            name: "sessions-buried",
            area: Area::Deletion,
            broken: "erasing a tombstone also discards the client sessions that deduplicate \
                     retries",
            wild: "CASPaxos §3.1 does not cover client sessions; RIFL (Lee et al., SOSP 2015), \
                   §3.4: garbage collection of completion records",
            shows: BugSymptom::Anomaly("a retried command takes effect twice"),
            fault: "a client that retries an executed command after the command's key was deleted",
            hunt: Hunt { workload: "delete", nemesis: "link,pause", nodes: 5, reads: "read-index" },
        },
    ),
];
