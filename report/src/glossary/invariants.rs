//! Glossary entries for the invariants that the simulator checks on the internal state of the
//! built-in stores.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "invariant":
        "A property of the nodes' internal state that must hold after every step. The simulator \
         checks invariants for the built-in stores, and so can detect a bug before any client \
         observes it. If one is violated, the verdict is VIOLATION. As a problem, it is also a failed \
         assertion or command of your own tests."
    "read safety":
        "An invariant of Raft and Paxos: the state from which a read is served includes every \
         write that any node knew to be committed when the read arrived. A violation means that a \
         stale read is possible, even if no client observed one."
    "election safety":
        "An invariant of Raft: at most one leader is elected in each term (Ongaro 2014)."
    "log matching":
        "An invariant of Raft: if two logs contain an entry with the same index and term, they are \
         identical up to and including that entry (Ongaro 2014)."
    "leader completeness":
        "An invariant of Raft: an entry that was committed in some term is in the log of the \
         leader of every later term (Ongaro 2014)."
    "state machine safety":
        "An invariant of Raft: no two nodes apply different entries at the same log index (Ongaro \
         2014)."
    "commit quorum":
        "An invariant of Raft: a leader commits an entry only after a majority of the voters has \
         acknowledged it in the leader's term."
    "commit monotonic":
        "An invariant of Raft: a node's commit index never decreases while the node is running."
    "durable promises":
        "An invariant of Raft: a node's term, vote and log entries are on its disk before it sends \
         a message that depends on them, and are restored after a crash."
    "snapshot safety":
        "An invariant of Raft: a snapshot covers only committed entries, and equals the state that \
         results from applying them."
    "membership safety":
        "An invariant of Raft: every majority of one configuration intersects every majority of \
         the next, and a leader starts no membership change while another is uncommitted."
    "one proposal":
        "An invariant of Paxos: at most one value is proposed for a key at each ballot (Lamport \
         1998)."
    "kept promises":
        "An invariant of Paxos: an acceptor's promised ballot never decreases. An acceptor writes \
         each promise and accepted value to disk before it responds, and restores them after a \
         crash."
    "chosen stays":
        "An invariant of Paxos: once a value is chosen for a key, every value that is proposed at \
         a higher ballot is derived from the chosen value (Lamport 1998; Rystsov 2018)."
    "chosen quorum":
        "An invariant of Paxos: every acceptor that a proposer counts towards choosing a value has \
         actually reported accepting it."
    "quorums":
        "An invariant of Paxos: a proposer needs responses from a quorum before it proposes a \
         value, treats a value as chosen, or erases a tombstone. Only the acceptors in the \
         ballot's membership configuration count towards that quorum."
    "one configuration":
        "An invariant of Paxos: membership configurations are numbered, and all nodes agree on the \
         members of each one."
    "nothing left behind":
        "An invariant of Paxos: a membership change loses no chosen value. For each key, every \
         prepare quorum of the new configuration includes an acceptor from the quorum that \
         accepted the latest chosen value."
    "dots name changes":
        "An invariant of the eventual store. Each write is tagged with a dot (a node id and a \
         counter), and no dot is ever used for two different writes. A replica's causal context \
         (the set of dots that it has seen) includes the dot of every version that it stores."
    "told from the disk":
        "An invariant of the eventual store: a replica acknowledges a write to another node only \
         after the write is on its disk."
    "only tombstones go":
        "An invariant of the eventual store: garbage collection removes a key only if it has no \
         live value."
    "sense":
        "An invariant of the replicated built-in stores: no node receives a message that a correct \
         peer could never have sent."
    "no panic":
        "An invariant of every simulated store: a node's code never panics."
    "no endless step":
        "An invariant of every simulated store: a node finishes handling each input, and does not \
         emit messages or other effects in an endless loop."
    "no livelock":
        "An invariant of every simulated store: virtual time keeps advancing. It is violated if a \
         million events occur within 100 ms of virtual time, for example because a timer always \
         fires immediately."
};
