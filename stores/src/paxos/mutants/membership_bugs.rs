//! Planted bugs in membership changes.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

const CHOSEN_VALUE_MISSED: BugSymptom = BugSymptom::Invariant(
    "a quorum of the new members may miss a value that the old members chose",
);

const MEMBERSHIP_TEST_SETUP: Hunt = Hunt {
    workload: "register",
    nemesis: "membership,partition,link",
    nodes: 3,
    reads: "read-index",
};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::NoRescan,
        Mutant {
            name: "no-rescan",
            area: Area::Membership,
            broken: "a membership change completes without re-proposing the keys to the new \
                     members",
            wild: "Rystsov, CASPaxos §2.3: every key must be re-proposed; the README of gryadka \
                   (a CASPaxos implementation), on growing a cluster",
            shows: CHOSEN_VALUE_MISSED,
            fault: "nodes that are added to or removed from the cluster",
            hunt: MEMBERSHIP_TEST_SETUP,
        },
    ),
    (
        Bug::OneStepChange,
        Mutant {
            name: "one-step-change",
            area: Area::Membership,
            broken: "the new members replace the old ones without a joint configuration",
            wild: "Rystsov, CASPaxos §2.3: the accept quorum grows before the prepare quorum; \
                   Raft thesis §4.3",
            shows: CHOSEN_VALUE_MISSED,
            fault: "nodes that are added to or removed from the cluster",
            hunt: MEMBERSHIP_TEST_SETUP,
        },
    ),
    (
        Bug::NonMemberCounted,
        Mutant {
            name: "non-member-counted",
            area: Area::Membership,
            broken: "promises and acceptances from removed nodes are counted",
            wild: "found in this store by simulation: a removed node resurrected a deleted value",
            shows: BugSymptom::Invariant(
                "a removed node may hold the value of a key that has since been deleted",
            ),
            fault: "a node that is removed from the cluster while it is isolated",
            hunt: Hunt { workload: "delete", nemesis: "all", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::OldStateKept,
        Mutant {
            name: "old-state-kept",
            area: Area::Membership,
            broken: "a rejoining node keeps the stale state from its earlier membership",
            wild: "Rystsov, CASPaxos §2.3; replicas that rejoin with stale data",
            shows: BugSymptom::Invariant("a deleted key may come back"),
            fault: "a node that is removed from the cluster and later added again",
            hunt: Hunt { workload: "delete", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::FirstPageListed,
        Mutant {
            name: "first-page-listed",
            area: Area::Membership,
            broken: "a membership change re-proposes only the first page of keys",
            wild: "pagination that never fetches the next page",
            shows: BugSymptom::Invariant(
                "a quorum of the new members may miss a value that the old members chose",
            ),
            fault: "a membership change while an acceptor has more keys than fit in one page of \
                    its key list",
            hunt: Hunt { workload: "delete", nemesis: "all", nodes: 3, reads: "read-index" },
        },
    ),
];
