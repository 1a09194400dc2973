//! Planted bugs in exactly-once execution and in responses to clients.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::NoSessions,
        Mutant {
            name: "no-sessions",
            area: Area::Sessions,
            broken: "a retried command is executed again",
            wild: "redisraft#52; Raft thesis §6.3; MIT 6.824, lab 3A",
            shows: BugSymptom::Anomaly("an append takes effect twice"),
            fault: "a leader that crashes or is isolated while clients are waiting for writes",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::LeaderOnlySessions,
        Mutant {
            name: "leader-only-sessions",
            area: Area::Sessions,
            broken: "only the leader records which commands were executed",
            wild: "Raft thesis §6.3: the session table must be part of the replicated state",
            shows: BugSymptom::Anomaly("after a failover an append takes effect twice"),
            fault: "a leader that crashes or is isolated while clients are waiting for writes",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SessionWithoutSequence,
        Mutant {
            name: "session-without-sequence",
            area: Area::Sessions,
            broken: "a client's next command is treated as a duplicate of its previous one",
            wild: "MIT 6.824, lab 3A: deduplication must compare sequence numbers",
            shows: BugSymptom::Anomaly("an acknowledged write never takes effect"),
            fault: "a client that sends more than one write; no fault is needed",
            hunt: Hunt { workload: "append", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::CertainFailure,
        Mutant {
            name: "certain-failure",
            area: Area::Sessions,
            broken: "a deposed leader reports pending writes as failed, although they are in its \
                     log",
            wild: "redisraft#23",
            shows: BugSymptom::Anomaly("a read returns the value of a failed write"),
            fault: "a leader that is isolated for longer than the client timeout",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,link",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::CasAtLeader,
        Mutant {
            name: "cas-at-leader",
            area: Area::Sessions,
            broken: "a leader evaluates a compare-and-set against its own state and replicates \
                     only the result",
            wild: "a check-then-act race; Raft thesis §6.3: commands execute only when applied \
                   from the log",
            shows: BugSymptom::Anomaly(
                "lost update: two compare-and-sets of the same value succeed",
            ),
            fault: "slow disks, so that several compare-and-set requests are pending at once",
            hunt: Hunt { workload: "register", nemesis: "disk", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::CasRefusedEarly,
        Mutant {
            name: "cas-refused-early",
            area: Area::Sessions,
            broken: "a leader refuses a compare-and-set if its own state has another value, without \
                     confirming its leadership",
            wild: "pgsty/silo#199: a precondition is tested against a stale cache",
            shows: BugSymptom::Anomaly(
                "stale read: a compare-and-set is refused although the key has the expected value",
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
        Bug::AnsweredByIndex,
        Mutant {
            name: "answered-by-index",
            area: Area::Sessions,
            broken: "a waiting client gets the result of any entry applied at its index, even a \
                     later leader's",
            wild: "MIT 6.824, lab 3A: the entry at the index must be the one that was proposed",
            shows: BugSymptom::Anomaly("an acknowledged write never takes effect"),
            fault: "a leader that is isolated while it has uncommitted writes",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::BusyButLogged,
        Mutant {
            name: "busy-but-logged",
            area: Area::Sessions,
            broken: "an overloaded leader reports a write as failed but still appends it to the \
                     log",
            wild: "a capacity check that comes after the append",
            shows: BugSymptom::Anomaly("a read returns the value of a failed write"),
            fault: "more concurrent writes than the leader's limit on pending requests",
            hunt: Hunt {
                workload: "register",
                nemesis: "partition,disk",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::RepetitionByContent,
        Mutant {
            name: "repetition-by-content",
            area: Area::Sessions,
            broken: "commands are deduplicated by content instead of sequence number",
            wild: "deduplication by content or message hash",
            shows: BugSymptom::Anomaly("an acknowledged write never takes effect"),
            fault: "a client that writes the same value twice; no fault is needed",
            hunt: Hunt { workload: "delete", nemesis: "partition", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::NewestSessionDropped,
        Mutant {
            name: "newest-session-dropped",
            area: Area::Sessions,
            broken: "a full session table evicts the newest session, not the least recently used",
            wild: "Raft thesis §6.3: the least recently used sessions expire",
            shows: BugSymptom::Anomaly("a retried write takes effect twice"),
            fault: "a full client session table, and a leader that crashes while clients are \
                    waiting for writes",
            hunt: Hunt { workload: "any", nemesis: "kill", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::SessionlessTwice,
        Mutant {
            name: "sessionless-twice",
            area: Area::Sessions,
            broken: "a write without a session is executed twice",
            wild: "a code path that goes untested because all test clients use sessions",
            shows: BugSymptom::Anomaly("an append takes effect twice"),
            fault: "a client that writes without a session; no fault is needed",
            hunt: Hunt { workload: "any", nemesis: "kill", nodes: 3, reads: "read-index" },
        },
    ),
];
