//! Harmless changes to CASPaxos that look like bugs. They serve as negative controls: a violation
//! reported for one is a false positive.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::BallotsInTens,
        Mutant {
            name: "ballots-in-tens",
            area: Area::Proposals,
            broken: "ballot counters increase in steps of ten",
            wild: "Lamport 1998: ballot numbers need not be consecutive",
            shows: BugSymptom::Nothing("only the order of ballots matters"),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::EverythingTwice,
        Mutant {
            name: "everything-twice",
            area: Area::Replication,
            broken: "an acceptor sends every acknowledgement twice",
            wild: "Lamport 1998, §1.3: a message may be delivered more than once",
            shows: BugSymptom::Nothing("responses are deduplicated by sender"),
            fault: "lost and duplicated messages between nodes",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::TwoRoundsAlways,
        Mutant {
            name: "two-rounds-always",
            area: Area::Proposals,
            broken: "every proposal runs the prepare phase",
            wild: "CASPaxos without the one-round-trip optimisation (§2.2.1)",
            shows: BugSymptom::Nothing(
                "proposals take an extra round trip, but their results are correct",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::OneAtATime,
        Mutant {
            name: "one-at-a-time",
            area: Area::Proposals,
            broken: "every proposal carries a single request, without batching",
            wild: "CASPaxos as described in the paper",
            shows: BugSymptom::Nothing(
                "requests wait longer in the queue, but their results are correct",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 3, reads: "read-index" },
        },
    ),
];
