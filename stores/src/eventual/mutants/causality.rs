//! Planted bugs in causality tracking and conflict resolution.

use super::{Bug, BugEntry, LAST_WRITER_WINS, WITH_SESSIONS, WITH_SIBLINGS};
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[BugEntry] = &[
    (
        Bug::WallClock,
        WITH_SESSIONS,
        Mutant {
            name: "wall-clock",
            area: Area::Causality,
            broken: "a write is timestamped with the local clock, ignoring other nodes' timestamps",
            wild: "Cassandra's and Riak's last-write-wins by wall clock (Kingsbury, 2013)",
            shows: BugSymptom::Broken("read-your-writes"),
            fault: "clock skew between nodes",
            hunt: Hunt { workload: "register", nemesis: "clock", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::TiesByArrival,
        LAST_WRITER_WINS,
        Mutant {
            name: "ties-by-arrival",
            area: Area::Causality,
            broken: "timestamps are whole seconds, and ties are broken by arrival order",
            wild: "early Cassandra, before it broke timestamp ties by value",
            shows: BugSymptom::Broken("convergence"),
            fault: "writes to the same key on different nodes within one second, under any kind of \
                    fault",
            hunt: Hunt { workload: "register", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::SiblingDropped,
        WITH_SIBLINGS,
        Mutant {
            name: "sibling-dropped",
            area: Area::Causality,
            broken: "merging two replicas' states keeps only one of their concurrent values",
            wild: "Riak with allow_mult off (Kingsbury, 2013)",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "writes to the same key on both sides of a network partition",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::NodeReplaces,
        WITH_SIBLINGS,
        Mutant {
            name: "node-replaces",
            area: Area::Causality,
            broken: "a write overwrites all versions on the coordinator, even those that the \
                     client has not seen",
            wild: "per-server version vectors without dots (Preguiça et al. 2010)",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "concurrent writes to the same key, under any kind of fault",
            hunt: Hunt { workload: "register", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::NothingReplaced,
        WITH_SIBLINGS,
        Mutant {
            name: "nothing-replaced",
            area: Area::Causality,
            broken: "a write is always added as a sibling, and never overwrites the versions that \
                     the client has seen",
            wild: "sibling explosion (Riak, before dotted version vectors)",
            shows: BugSymptom::Broken("no-false-concurrency"),
            fault: "repeated writes to the same key, under any kind of fault",
            hunt: Hunt { workload: "register", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::CountForgotten,
        WITH_SIBLINGS,
        Mutant {
            name: "count-forgotten",
            area: Area::Durability,
            broken: "a restarted node resets its update counter, and so reuses version numbers",
            wild: "riak_kv#679: a version vector counter restarts from zero",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "a node that crashes and restarts",
            hunt: Hunt { workload: "register", nemesis: "kill", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::LargerSetWins,
        LAST_WRITER_WINS,
        Mutant {
            name: "larger-set-wins",
            area: Area::Causality,
            broken: "merging two replicas of a set keeps the larger one instead of their union",
            wild: "a set stored as one last-write-wins value (Kingsbury, 2013)",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "additions to the same key on both sides of a network partition",
            hunt: Hunt { workload: "set", nemesis: "partition", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::LargerSumWins,
        LAST_WRITER_WINS,
        Mutant {
            name: "larger-sum-wins",
            area: Area::Causality,
            broken: "merging two replicas of a counter keeps the larger one instead of combining \
                     them",
            wild: "a counter without per-node components (Shapiro et al. 2011)",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "additions to the same key on both sides of a network partition",
            hunt: Hunt { workload: "counter", nemesis: "partition", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::ClockForgotten,
        LAST_WRITER_WINS,
        Mutant {
            name: "clock-forgotten",
            area: Area::Causality,
            broken: "a restarted node does not restore its hybrid logical clock",
            wild: "interfold#1669",
            shows: BugSymptom::Broken("no-lost-writes"),
            fault: "clock skew between nodes, and a node that crashes and restarts",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::VectorPruned,
        WITH_SIBLINGS,
        Mutant {
            name: "vector-pruned",
            area: Area::Causality,
            broken: "version vectors are pruned to the three nodes with the most writes",
            wild: "riak_core#613",
            shows: BugSymptom::Invariant(
                "overwritten versions reappear, but later writes usually replace them unnoticed",
            ),
            fault: "writes to the same key through more than three nodes, under any kind of fault",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
