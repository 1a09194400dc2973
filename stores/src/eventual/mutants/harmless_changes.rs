//! Harmless changes to the eventual store that look like bugs. They serve as negative controls: a
//! violation reported for one is a false positive.

use super::{Bug, BugEntry, LAST_WRITER_WINS, WITH_SESSIONS, WITH_SIBLINGS};
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[BugEntry] = &[
    (
        Bug::SaidTwice,
        WITH_SIBLINGS,
        Mutant {
            name: "said-twice",
            area: Area::Replication,
            broken: "every message is sent twice",
            wild: "at-least-once delivery",
            shows: BugSymptom::Nothing("merging the same state twice has no further effect"),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill,link",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SeldomExchange,
        LAST_WRITER_WINS,
        Mutant {
            name: "seldom-exchange",
            area: Area::Repair,
            broken: "anti-entropy runs at a tenth of the usual rate",
            wild: "an overly conservative configuration",
            shows: BugSymptom::Nothing("replicas still converge, only later"),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::RepairsAll,
        WITH_SESSIONS,
        Mutant {
            name: "repairs-all",
            area: Area::Reads,
            broken: "every read sends its result to all replicas",
            wild: "read repair that is configured to run on every read",
            shows: BugSymptom::Nothing(
                "the extra read repairs only spread versions that clients really wrote",
            ),
            fault: "no particular conditions; tested under all kinds of fault",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
];
