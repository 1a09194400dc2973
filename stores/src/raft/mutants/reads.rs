//! Planted bugs in reads.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::StaleRead,
        Mutant {
            name: "stale-read",
            area: Area::Reads,
            broken: "a leader serves reads from its own state without confirming its leadership \
                     with a quorum",
            wild: "etcd 0.4 and Consul 0.4 (Jepsen, 2014); d-engine#381",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "a leader that is isolated from the other nodes but still reachable by clients",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::FollowerRead,
        Mutant {
            name: "follower-read",
            area: Area::Reads,
            broken: "every node serves reads from its local state",
            wild: "etcd 2.0 with quorum=false (Jepsen, 2014); documented behaviour of ZooKeeper",
            shows: BugSymptom::Anomaly(
                "stale read: a follower has not yet applied the latest write",
            ),
            fault: "a read from a lagging follower; no fault is needed, but a partition increases \
                    the lag",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::DirtyRead,
        Mutant {
            name: "dirty-read",
            area: Area::Reads,
            broken: "a leader serves reads immediately, from uncommitted entries",
            wild: "VoltDB 6.3 (Jepsen, 2016); MongoDB 2.6 (Jepsen, 2015)",
            shows: BugSymptom::Anomaly(
                "dirty read: a read returns a value that is never committed",
            ),
            fault: "a leader that is isolated while it has uncommitted writes",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::ReadBeforeNoop,
        Mutant {
            name: "read-before-noop",
            area: Area::Reads,
            broken: "a new leader serves reads before an entry of its own term is committed",
            wild: "etcd#7331; tikv#6340; Raft thesis §6.4, step 1",
            shows: BugSymptom::Anomaly("stale read right after a failover"),
            fault: "a leader that crashes or is isolated while clients are writing and reading",
            hunt: Hunt {
                workload: "register",
                nemesis: "kill,partition,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OldRoundRead,
        Mutant {
            name: "old-round-read",
            area: Area::Reads,
            broken: "a heartbeat response sent before a read arrived counts as confirmation for \
                     that read",
            wild: "Raft thesis §6.4, step 3: the heartbeat must be sent after the read arrives",
            shows: BugSymptom::Anomaly(
                "stale read: the leader may have been deposed since the follower responded",
            ),
            fault: "heartbeat responses that are delayed until another leader is elected",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::RoundJoined,
        Mutant {
            name: "round-joined",
            area: Area::Reads,
            broken: "a leader confirms its leadership for a read with a heartbeat round that \
                     started before the read arrived",
            wild: "etcd#20418 and related issues; Raft thesis §6.4, step 3",
            shows: BugSymptom::Invariant(
                "a read can be stale, but only if a new leader commits a write while the \
                 heartbeats are in flight",
            ),
            fault: "a leader that is deposed while heartbeat responses are in flight",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
