//! Planted bugs in taking, sending and restoring snapshots.

use super::Bug;
use crate::mutant::{Area, BugSymptom, Hunt, Mutant};

pub(super) const CATALOGUE_ENTRIES: &[(Bug, Mutant)] = &[
    (
        Bug::SessionsNotInSnapshot,
        Mutant {
            name: "sessions-not-in-snapshot",
            area: Area::Snapshots,
            broken: "a snapshot omits the session table",
            wild: "Raft thesis §6.3; MIT 6.824, lab 3B",
            shows: BugSymptom::Anomaly("after a restart an append takes effect twice"),
            fault: "nodes that crash and restart while clients are waiting for writes",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 5,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SnapshotInTwoSteps,
        Mutant {
            name: "snapshot-in-two-steps",
            area: Area::Snapshots,
            broken: "a snapshot's metadata is persisted before its contents",
            wild: "redisraft#14",
            shows: BugSymptom::Anomaly(
                "a node restarts with an empty state machine: reads are stale and writes are lost",
            ),
            fault: "slow disks, and a node that crashes during log compaction",
            hunt: Hunt { workload: "append", nemesis: "kill,disk", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::StaleSnapshot,
        Mutant {
            name: "stale-snapshot",
            area: Area::Snapshots,
            broken: "a node installs a snapshot that is older than its commit index",
            wild: "Raft thesis §5.3 and §7.1; etcd has a test for this case",
            shows: BugSymptom::Anomaly("acknowledged entries are dropped: writes are lost"),
            fault: "duplicated or delayed snapshot chunks, followed by a change of leader",
            hunt: Hunt { workload: "append", nemesis: "link,kill", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::SnapshotDropsLog,
        Mutant {
            name: "snapshot-drops-log",
            area: Area::Snapshots,
            broken: "compaction discards the whole log, including the entries after the snapshot",
            wild: "Raft thesis §5.1 and §5.3: entries after the snapshot are retained",
            shows: BugSymptom::Anomaly("acknowledged entries are dropped: writes are lost"),
            fault: "a leader that crashes while log entries are being replicated",
            hunt: Hunt {
                workload: "append",
                nemesis: "link,partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::SnapshotWithoutState,
        Mutant {
            name: "snapshot-without-state",
            area: Area::Snapshots,
            broken: "a follower installs a snapshot's index and term but keeps its old state",
            wild: "redisraft (Jepsen, 2020), among others",
            shows: BugSymptom::Anomaly(
                "the follower misses writes, which clients notice once it becomes leader",
            ),
            fault: "a follower that is disconnected for so long that it needs the leader's \
                    snapshot",
            hunt: Hunt {
                workload: "append",
                nemesis: "partition,kill",
                nodes: 3,
                reads: "read-index",
            },
        },
    ),
    (
        Bug::EntrySkipped,
        Mutant {
            name: "entry-skipped",
            area: Area::Snapshots,
            broken: "a restarted node treats the first entry after its snapshot as already applied",
            wild: "etcd#13766: the applied index and the state were not stored together",
            shows: BugSymptom::Anomaly(
                "one node misses a write, which clients notice once it becomes leader",
            ),
            fault: "nodes that crash and restart from a snapshot",
            hunt: Hunt { workload: "append", nemesis: "kill", nodes: 3, reads: "read-index" },
        },
    ),
    (
        Bug::SnapshotLacksLast,
        Mutant {
            name: "snapshot-lacks-last",
            area: Area::Snapshots,
            broken: "a snapshot's state omits the last entry that it claims to cover",
            wild: "a typical off-by-one error in log compaction",
            shows: BugSymptom::Anomaly(
                "a write is lost on a node that restarts or gets the snapshot",
            ),
            fault: "nodes that crash and restart from a snapshot",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::SnapshotWithheld,
        Mutant {
            name: "snapshot-withheld",
            area: Area::Snapshots,
            broken: "a leader fails to send its snapshot if the next entry that a follower needs \
                     is the last compacted one",
            wild: "a typical off-by-one error in log compaction",
            shows: BugSymptom::Invariant("the leader enters an infinite loop"),
            fault: "a follower that is disconnected while the leader compacts its log",
            hunt: Hunt { workload: "register", nemesis: "all", nodes: 5, reads: "read-index" },
        },
    ),
    (
        Bug::CutInCharacter,
        Mutant {
            name: "cut-in-character",
            area: Area::Snapshots,
            broken: "a multi-byte character that is split across snapshot chunks is corrupted",
            wild: "text that is split by bytes and decoded chunk by chunk",
            shows: BugSymptom::Anomaly(
                "a key is lost, or a read returns a value that was never written",
            ),
            fault: "non-ASCII keys or values, and a follower that needs the leader's snapshot",
            hunt: Hunt { workload: "any", nemesis: "partition", nodes: 3, reads: "read-index" },
        },
    ),
];
