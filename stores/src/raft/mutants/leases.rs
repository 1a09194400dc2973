//! Planted bugs in lease-based reads.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

/// Fault schedule for the planted bug `lease-forgotten`. One follower is cut off from the leader.
/// Shortly afterwards the leader is isolated, and a random node crashes and restarts. The cut-off
/// follower can then win the restarted node's vote before the lease expires.
pub(super) const LEASE_FORGOTTEN_SCHEDULE: &str = "\
    at 0.8s cut leader | random 1; at 0.85s cut leader | rest; at 0.85s kill random 1; \
    at 0.86s restart; at 1.8s heal; \
    at 2.5s cut leader | random 1; at 2.6s cut leader | rest; at 2.6s kill random 1; \
    at 2.61s restart; at 3.6s heal; \
    at 4.3s cut leader | random 1; at 4.5s cut leader | rest; at 4.5s kill random 1; \
    at 4.51s restart; at 5.4s heal; \
    at 6.1s cut leader | random 1; at 6.4s cut leader | rest; at 6.4s kill random 1; \
    at 6.41s restart; at 7.4s heal; \
    at 7.8s cut leader | random 1; at 8.2s cut leader | rest; at 8.2s kill random 1; \
    at 8.21s restart; at 9.2s heal";

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::LeaseWithoutMargin,
        Mutant {
            name: "lease-without-margin",
            area: Area::Leases,
            broken: "a lease lasts the full minimum election timeout, with no margin for clock \
                     drift",
            wild: "Raft thesis §6.4.1: the lease must allow for clock drift; etcd#6005",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "clock drift between nodes while the leader is isolated",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,clock",
                nodes: 3,
                reads: "lease",
            },
        },
    ),
    (
        Bug::LeaseTooLong,
        Mutant {
            name: "lease-too-long",
            area: Area::Leases,
            broken: "a lease lasts longer than the election timeout",
            wild: "etcd#6005; Raft thesis §6.4.1",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "a network partition that isolates the leader",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,pause",
                nodes: 5,
                reads: "lease",
            },
        },
    ),
    (
        Bug::LeaseFromAnswer,
        Mutant {
            name: "lease-from-answer",
            area: Area::Leases,
            broken: "a lease starts when heartbeat responses arrive, not when the heartbeats were \
                     sent",
            wild: "Raft thesis §6.4.1: a lease counts from when the heartbeats were sent",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "delayed heartbeat responses, followed by isolation of the leader",
            hunt: Hunt {
                workload: "register",
                nemesis: "link,partition,pause",
                nodes: 3,
                reads: "lease",
            },
        },
    ),
    (
        Bug::LeaseByRole,
        Mutant {
            name: "lease-by-role",
            area: Area::Leases,
            broken: "a lease never expires while the node considers itself the leader",
            wild: "sofa-jraft#25; tikv#964",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "a leader that is isolated or paused",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,pause",
                nodes: 5,
                reads: "lease",
            },
        },
    ),
    (
        Bug::LeaseUnprotected,
        Mutant {
            name: "lease-unprotected",
            area: Area::Leases,
            broken: "followers grant votes while their leader may hold a lease",
            wild: "Raft thesis §6.4.1: leases rely on followers ignoring candidates (§4.2.3)",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "followers that are cut off from the leader and start an election",
            hunt: Hunt { workload: "register", nemesis: "partition", nodes: 3, reads: "lease" },
        },
    ),
    (
        Bug::LeaseForgotten,
        Mutant {
            name: "lease-forgotten",
            area: Area::Leases,
            broken: "a restarted node votes immediately, although its leader may hold a lease",
            wild: "Raft thesis §6.4.1: the promise not to vote must survive a crash",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "followers that crash and restart while the leader is isolated",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "lease",
            },
        },
    ),
    (
        Bug::LeaseFromCheck,
        Mutant {
            name: "lease-from-check",
            area: Area::Leases,
            broken: "a lease starts when the leader last checked for a quorum, not when the \
                     acknowledged heartbeat was sent",
            wild: "sofa-jraft#34",
            shows: BugSymptom::Anomaly(
                "stale read: a deposed leader returns a value that was overwritten since",
            ),
            fault: "a network partition that isolates the leader",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "lease" },
        },
    ),
];
