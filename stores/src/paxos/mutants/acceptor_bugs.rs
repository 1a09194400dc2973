//! Planted bugs in the acceptor.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::OldBallotAccepted,
        Mutant {
            name: "old-ballot-accepted",
            area: Area::Proposals,
            broken: "an acceptor accepts a ballot below the one it has promised",
            wild: "Lamport, The Part-Time Parliament (1998), condition B3; Rystsov, \
                   CASPaxos §2.2",
            shows: BugSymptom::Anomaly(
                "two compare-and-sets that expect the same value both \
                 succeed: acknowledged writes are lost",
            ),
            fault: "concurrent proposals for one key, and delayed messages",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,link,pause",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::PromiseForgotten,
        Mutant {
            name: "promise-forgotten",
            area: Area::Durability,
            broken: "after a crash, an acceptor's promise falls back to its last accepted ballot",
            wild: "Rystsov, CASPaxos §2.2: the promise must be persisted too; Chandra et al., \
                   Paxos Made Live (2007), §5.1",
            shows: BugSymptom::Anomaly(
                "a preempted proposal is still chosen: acknowledged writes are lost",
            ),
            fault: "acceptors that crash between the prepare and accept phases of two competing \
                    proposals",
            hunt: Hunt { workload: "append", nemesis: "kill,link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::AnswerBeforeFsync,
        Mutant {
            name: "answer-before-fsync",
            area: Area::Durability,
            broken: "an acceptor responds before its promise or accepted state is fsynced",
            wild: "Jepsen: etcd, Redpanda and others run without fsync; Lamport 1998 requires \
                   stable storage",
            shows: BugSymptom::Anomaly(
                "a chosen value is lost, because too few acceptors had persisted it",
            ),
            fault: "simultaneous power loss on several nodes",
            hunt: Hunt { workload: "append", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::PromiseWithoutValue,
        Mutant {
            name: "promise-without-value",
            area: Area::Proposals,
            broken: "a promise omits the accepted state if another node proposed it",
            wild: "Lamport 1998, condition B3: a promise must report the last accepted value",
            shows: BugSymptom::Anomaly(
                "later proposals ignore acknowledged writes, which are lost",
            ),
            fault: "two nodes that write the same key; no fault is needed",
            hunt: Hunt { workload: "append", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::AcceptUnpromised,
        Mutant {
            name: "accept-unpromised",
            area: Area::Proposals,
            broken: "an acceptor accepts a ballot without raising its promise to that ballot",
            wild: "Lamport, Paxos Made Simple (2001): accepting a ballot implies promising it",
            shows: BugSymptom::Invariant(
                "a lower ballot can be accepted later; clients notice only if it is also chosen",
            ),
            fault: "concurrent proposals for one key, and delayed messages",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
