//! Planted bugs in leader election.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::SecondVote,
        Mutant {
            name: "second-vote",
            area: Area::Elections,
            broken: "a node votes for more than one candidate in a term",
            wild: "Raft thesis §3.4, figure 3.1: votedFor; MIT 6.824, lab 2A",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "several candidates in one term, caused by leader crashes and delayed messages",
            hunt: Hunt {
                workload: "append",
                nemesis: "kill,link,partition",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::VoteUnchecked,
        Mutant {
            name: "vote-unchecked",
            area: Area::Elections,
            broken: "a node grants its vote without comparing logs",
            wild: "Raft thesis §3.6.1, the election restriction; MIT 6.824, lab 2C",
            shows: BugSymptom::Anomaly(
                "a new leader lacks committed entries: acknowledged writes are lost",
            ),
            fault: "a minority of nodes that misses writes, followed by isolation of the leader",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::LengthFirst,
        Mutant {
            name: "length-first",
            area: Area::Elections,
            broken: "a voter compares logs by length first, instead of by the term of the last \
                     entry",
            wild: "Raft thesis §3.6.1; MIT 6.824 lab 2B, TestBackup",
            shows: BugSymptom::Anomaly(
                "a candidate with a long but stale log wins: acknowledged writes are lost",
            ),
            fault: "a leader that is isolated with pending writes and then reconnected, followed \
                    by a crash of the next leader",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::HalfIsEnough,
        Mutant {
            name: "half-is-enough",
            area: Area::Elections,
            broken: "half of an even number of nodes counts as a majority",
            wild: "Raft thesis §3.4 requires a majority; rounding n/2 up works only for odd n",
            shows: BugSymptom::Anomaly("split brain: two halves accept writes"),
            fault: "a network partition that splits a four-node cluster in half",
            hunt: Hunt { workload: "append", nemesis: "partition", nodes: 4, reads: "read-index" },
        },
    ),
    (
        Bug::VoteCountedTwice,
        Mutant {
            name: "vote-counted-twice",
            area: Area::Elections,
            broken: "a duplicated vote is counted twice",
            wild: "Raft thesis §3.4: votes must come from a majority of distinct nodes; MIT \
                   6.824, students' guide",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "duplicated messages during an election with several candidates",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OldVoteCounted,
        Mutant {
            name: "old-vote-counted",
            area: Area::Elections,
            broken: "votes from an earlier term count in the current election",
            wild: "MIT 6.824, students' guide: replies from old terms must be dropped",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "votes that are delayed until the candidate has started another election",
            hunt: Hunt { workload: "append", nemesis: "link", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::TermAdopted,
        Mutant {
            name: "term-adopted",
            area: Area::Elections,
            broken: "a leader that sees a higher term adopts it without stepping down",
            wild: "hashicorp/raft#695: a heartbeat changed the term of a running leader",
            shows: BugSymptom::Anomaly(
                "two leaders in a term: conflicting entries and lost writes",
            ),
            fault: "a leader that is isolated and later reconnected",
            hunt: Hunt { workload: "append", nemesis: "partition", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::OldLeaderHeard,
        Mutant {
            name: "old-leader-heard",
            area: Area::Elections,
            broken: "a follower accepts entries from a leader of an earlier term",
            wild: "Raft thesis §3.3 and figure 3.1: reply false if term < currentTerm",
            shows: BugSymptom::Anomaly(
                "committed entries are overwritten: acknowledged writes are lost",
            ),
            fault: "a leader that is paused, or whose messages are delayed, until another leader \
                    is elected",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,pause,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::VoteErased,
        Mutant {
            name: "vote-erased",
            area: Area::Elections,
            broken: "a follower clears its vote when it first hears from the leader of the term",
            wild: "camunda#5356; CCF#8094; akka-raft#56",
            shows: BugSymptom::Invariant(
                "a node can vote twice; clients notice only if two leaders of a term both commit",
            ),
            fault: "a vote request that is resent after another candidate has won the election",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,kill,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::OwnVoteUnrecorded,
        Mutant {
            name: "own-vote-unrecorded",
            area: Area::Elections,
            broken: "a candidate does not record its vote for itself",
            wild: "xraft#29",
            shows: BugSymptom::Anomaly("two leaders in a term: acknowledged writes are lost"),
            fault: "several candidates in one term",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
];
