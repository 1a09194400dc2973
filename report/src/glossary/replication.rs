//! Glossary entries for replication, and for the measurements that compare stores.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "replica":
        "A node's copy of the data, or the node that holds it."
    "leader":
        "The node that orders writes in a leader-based protocol such as Raft. It is elected by a \
         quorum for one term. A deposed leader may not yet know that it has been replaced."
    "term":
        "A numbered period in Raft that begins with an election and has at most one leader. Terms \
         act as a logical clock: a node rejects requests from a lower term than its own."
    "election":
        "The procedure by which nodes choose a leader for a new term, usually after they stop \
         hearing from the current one. A candidate needs the votes of a quorum."
    "quorum":
        "A set of nodes whose agreement suffices for a decision. Quorums are chosen to intersect, \
         most often as majorities, so that every decision involves a node that knows of the \
         previous one. With N replicas, reads from R and writes to W of them intersect if R + W > N."
    "split brain":
        "A failure in which two parts of a cluster each act as the authority, for example with two \
         leaders that both accept writes, so that their data diverges. It typically follows a \
         network partition."
    "lease":
        "A right, such as leadership or a lock, that is granted for a limited time and expires \
         unless it is renewed. Its safety depends on a bound on clock drift (Gray and Cheriton \
         1989)."
    "tombstone":
        "A marker that records a deletion, so that a replica which still has the old value cannot \
         bring it back."
    "siblings":
        "Values of one key that were written concurrently, and that the store keeps and returns \
         together for the client to reconcile, as in Dynamo."
    "availability, available":
        "The fraction of client requests that the store serves. `rashomon compare` measures it \
         before, during and after faults, and on each side of a partition. A store is said to have stayed available if its availability on the \
         minority side was at least 95 % of its availability without faults."
    "majority side, majority":
        "During a network partition, the group that contains more than half of the nodes, and the \
         clients connected to it. A quorum-based store can continue to serve there."
    "minority side, minority":
        "During a network partition, a group of nodes that is too small to form a majority, and \
         the clients connected to it. A store that needs majority quorums must reject or delay \
         requests there to stay linearizable."
    "raft":
        "A consensus protocol in which an elected leader replicates a log to a majority (Ongaro \
         and Ousterhout, 2014). It is the default built-in store, and is linearizable."
    "paxos, caspaxos":
        "The built-in store that runs CASPaxos (Rystsov, 2018): one replicated register per key, \
         without a leader. It is linearizable."
    "eventual":
        "The built-in eventually consistent store. Any node serves any request, and replicas \
         converge after faults are healed, but reads may be stale."
    "home node":
        "The node to which a client sends its requests first."
    "open-loop, coordinated omission":
        "An open-loop load sends requests at a fixed rate, whether or not earlier ones have \
         completed. Waiting for each response instead would send fewer requests during an outage \
         and hide it, which is called coordinated omission."
    "latency, p50, p99, median":
        "The time from a request to its response. The median (p50) is the time within which half \
         of the responses arrived, and p99 the time within which 99 % did."
    "staleness, max age":
        "How out of date a read is: the number of newer writes that had been acknowledged before \
         the read was invoked, or the time since the returned value was overwritten. \
         Rashomon reports lower bounds."
    "replication lag, lag":
        "How long after its acknowledgement a read at some node can still miss a write. A \
         linearizable store has none, because a refused read is unavailability, not lag."
    "time to agree":
        "The time from healing all faults until every node shows the writes from before that moment."
    "k-atomicity, k-atomic":
        "A bound on staleness in versions. A history is k-atomic if its operations have a total \
         order, consistent with real time, in which every read returns one of the last k writes. k \
         = 1 is linearizability (Aiyer, Alvisi and Bazzi 2005)."
    "delta-atomicity, delta-atomic, Δ-atomicity, Δ-atomic":
        "A bound on staleness in time. A history is Δ-atomic if it would be linearizable had every \
         read been invoked Δ earlier. Δ = 0 is linearizability (Golab, Li and Shah 2011)."
    "CAP":
        "The theorem that a replicated store cannot be both linearizable and available at every \
         node while the network is partitioned (Gilbert and Lynch 2002)."
    "PACELC":
        "A classification of replicated stores by two trade-offs: during a partition (P), between \
         availability (A) and consistency (C); else (E), between latency (L) and consistency (C) \
         (Abadi 2012). `rashomon compare` classifies a store by its measured behaviour, and prints a dash for a trade-off that it could not classify."
    "PC/EC":
        "The PACELC class of a store that favours consistency throughout: during a partition it \
         rejects or delays requests on the minority side, and otherwise it accepts the latency of \
         coordinating replicas. Stores based on Raft or Paxos are typical."
    "PA/EL":
        "The PACELC class of a store that favours availability during a partition and low latency \
         otherwise. It serves requests on both sides, and may return stale reads even without \
         faults. Dynamo-style stores are typical."
    "PA/EC":
        "The PACELC class of a store that gives up consistency to stay available during a \
         partition, but favours consistency over latency otherwise."
    "PC/EL":
        "The PACELC class of a store that gives up availability during a partition, but otherwise \
         favours low latency and may return stale reads."
};
