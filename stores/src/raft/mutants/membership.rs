//! Planted bugs in membership changes and leadership transfer.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::EarlyReconfiguration,
        Mutant {
            name: "early-reconfiguration",
            area: Area::Membership,
            broken: "a leader starts a membership change before an entry of its own term is \
                     committed",
            wild: "Ongaro, bug in single-server membership changes (raft-dev, 2015)",
            shows: BugSymptom::Anomaly("disjoint majorities: acknowledged writes are lost"),
            fault: "nodes that are removed from an even-sized cluster while the leader changes",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition",
                nodes: 6,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TwoChangesAtOnce,
        Mutant {
            name: "two-changes-at-once",
            area: Area::Membership,
            broken: "a leader starts a membership change while an earlier one is uncommitted",
            wild: "Raft thesis §4.1: one change at a time; figure 4.3",
            shows: BugSymptom::Anomaly("disjoint majorities: acknowledged writes are lost"),
            fault: "several requests to remove nodes, sent to a leader on the minority side of a \
                    partition",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::RemovedLeaderLeads,
        Mutant {
            name: "removed-leader-leads",
            area: Area::Membership,
            broken: "a removed leader stays leader and counts itself towards majorities",
            wild: "Raft thesis §4.2.2: a removed leader must not count itself, and must step \
                   down",
            shows: BugSymptom::Anomaly("commit without a majority: acknowledged writes are lost"),
            fault: "a leader that is removed from the cluster and then isolated together with one \
                    other node",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition",
                nodes: 4,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::LearnerCounts,
        Mutant {
            name: "learner-counts",
            area: Area::Membership,
            broken: "a learner's votes and acknowledgements count towards a quorum of the voters",
            wild: "Raft thesis §4.2.1: learners must not count towards majorities",
            shows: BugSymptom::Anomaly(
                "a quorum without a majority of voters: acknowledged writes are lost",
            ),
            fault: "nodes that are added to the cluster during a network partition",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::ConfigNotInSnapshot,
        Mutant {
            name: "config-not-in-snapshot",
            area: Area::Membership,
            broken: "a snapshot stores the initial configuration instead of the current one",
            wild: "Raft thesis §4.1 and §5.1: a snapshot must include the latest configuration",
            shows: BugSymptom::Anomaly("disjoint majorities: acknowledged writes are lost"),
            fault: "a membership change, followed by node crashes",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TransferUnchecked,
        Mutant {
            name: "transfer-unchecked",
            area: Area::Membership,
            broken: "voters skip the log comparison for the target of a leadership transfer",
            wild: "openraft's fix that rejects a stale transfer target (2026); Raft thesis §3.10",
            shows: BugSymptom::Anomaly(
                "a new leader lacks committed entries: acknowledged writes are lost",
            ),
            fault: "a leadership transfer while messages are delayed",
            hunt: Hunt {
                workload: "append",
                nemesis: "membership,partition",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TransferKeepsLease,
        Mutant {
            name: "transfer-keeps-lease",
            area: Area::Membership,
            broken: "a leader keeps serving lease reads after sending TimeoutNow",
            wild: "Raft thesis §6.4.1: leases rely on followers ignoring candidates, but they do \
                   not ignore the target of a leadership transfer (§3.10)",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "a leadership transfer while messages are lost or delayed",
            hunt: Hunt {
                workload: "register",
                nemesis: "membership,partition",
                nodes: 5,
                reads: "lease",
            },
        },
    ),
];
