//! Planted bugs in deletion, hinted handoff, read repair and anti-entropy.

use super::{Bug, BugEntry, LAST_WRITER_WINS, WITH_SESSIONS};
use crate::eventual::settings::Settings;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[BugEntry] = &[
    (
        Bug::NoTombstones,
        WITH_SESSIONS,
        Mutant {
            name: "no-tombstones",
            area: Area::Deletion,
            broken: "a deleted key is removed without leaving a tombstone",
            wild: "Dynamo-style stores without tombstones",
            shows: BugSymptom::Broken("no-resurrection"),
            fault: "a replica that misses the deletion of a key",
            hunt: Hunt { workload: "delete", nemesis: "partition", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::HastyGrave,
        WITH_SESSIONS,
        Mutant {
            name: "hasty-grave",
            area: Area::Deletion,
            broken: "a node removes tombstones after a fixed delay, even if some replicas lack \
                     them",
            wild: "Cassandra's gc_grace_seconds, Riak's delete_mode (riak_kv#1094)",
            shows: BugSymptom::Broken("no-resurrection"),
            fault: "a network partition that lasts longer than the tombstone grace period",
            hunt: Hunt { workload: "delete", nemesis: "partition", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::LeafSkipped,
        Settings { handoff: false, ..LAST_WRITER_WINS },
        Mutant {
            name: "leaf-skipped",
            area: Area::Repair,
            broken: "anti-entropy never compares some leaves of the Merkle trees",
            wild: "off-by-one errors in the key ranges of anti-entropy",
            shows: BugSymptom::Broken("convergence"),
            fault: "lost messages between nodes",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::HintRestamped,
        WITH_SESSIONS,
        Mutant {
            name: "hint-restamped",
            area: Area::Repair,
            broken: "hinted handoff delivers an old write with a new timestamp",
            wild: "replay of a write that does not keep its original timestamp",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "writes during a network partition that later heals",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OlderRepaired,
        Settings { reads: 2, writes: 2, ..LAST_WRITER_WINS },
        Mutant {
            name: "older-repaired",
            area: Area::Repair,
            broken: "read repair writes the older of two versions back",
            wild: "an inverted timestamp comparison",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "replicas that miss some writes",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::CollectedAnyway,
        LAST_WRITER_WINS,
        Mutant {
            name: "collected-anyway",
            area: Area::Deletion,
            broken: "a deleted key is garbage-collected although it has been rewritten",
            wild: "a race between checking for a tombstone and removing the key",
            shows: BugSymptom::Invariant("a node garbage-collects a key that has a value"),
            fault: "a write to a deleted key while the request to remove its tombstone is in \
                    flight",
            hunt: Hunt { workload: "delete", nemesis: "link", nodes: 5, reads: "read-index" },
        },
    ),
];
