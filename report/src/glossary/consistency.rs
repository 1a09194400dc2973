//! Glossary entries for single-object consistency models, and the anomalies that violate them.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "consistency model":
        "A guarantee that specifies which results concurrent operations on replicated data may \
         return. Model A is stronger than model B if A allows only a subset of the histories that \
         B allows."
    "linearizable, linearizability, linearized, strong consistency":
        "Every operation appears to take effect atomically at one instant between its invocation \
         and its completion. Equivalently, the operations have a total order that is valid for the \
         data type and respects real time, so a read sees every write that completed before the \
         read was invoked (Herlihy and Wing 1990)."
    "atomic, atomicity":
        "For a register, atomic is another name for linearizable (Lamport 1986). For a \
         transaction, atomicity means that either all of its writes take effect or none does."
    "sequential, sequential consistency":
        "All operations have one total order that is valid for the data type and preserves the \
         order of each process's own operations. Unlike linearizability, the order need not \
         respect real time, so reads may be stale (Lamport 1979). For transactions, Rashomon \
         proves it through the stronger level session-serializable."
    "causal-memory":
        "A form of causal consistency. For each process, there is a total order of all writes and \
         that process's reads which respects causal order, and in which each read returns the \
         latest write. Different processes may order concurrent writes differently (Ahamad et al. \
         1995)."
    "causal-convergence":
        "Causal consistency in which all processes also agree on one order of concurrent writes, \
         so that replicas which have seen the same writes return the same value (Burckhardt 2014; \
         CCv in Bouajjani et al. 2017)."
    "causal, causal consistency":
        "Every read reflects all writes that causally precede it. An operation causally precedes \
         the later operations of its process, a write precedes the reads that return its value, \
         and the relation is transitive (CC in Bouajjani et al. 2017). As an isolation level: a \
         transaction that observes a transaction T also observes everything that T observed."
    "pram":
        "Pipelined RAM, or FIFO consistency: every process observes each process's writes in the \
         order in which they were issued. Writes by different processes may be observed in \
         different orders (Lipton and Sandberg 1988). For transactions, Rashomon proves it through \
         the stronger level session-serializable."
    "coherence":
        "The operations on each key, taken alone, are sequentially consistent. Nothing is \
         guaranteed about the order of operations on different keys (Goodman 1989). Each \
         compare-and-set must be atomic."
    "regular":
        "A read returns either the latest write that completed before the read was invoked, or a \
         write that is concurrent with the read. Unlike with linearizability, two successive reads \
         during a write may return the new value and then the old one (Lamport 1986)."
    "safe":
        "A read that is not concurrent with any write returns the latest completed write. A read \
         that is concurrent with a write may return any value (Lamport 1986)."
    "convergence, eventual consistency":
        "Once writes stop and the replicas can communicate, all replicas eventually return the \
         same value for each key. It is checked by comparing the final reads."
    "no-lost-writes":
        "Every acknowledged write is reflected in the final reads, unless another write may have \
         overwritten it."
    "no-resurrection":
        "A value that an acknowledged delete removed does not reappear in the final reads."
    "no-values-from-nowhere":
        "Every read returns, and every successful compare-and-set finds, the initial value or a \
         value that some operation wrote. That write must not have failed, and must have been \
         invoked before the read completed."
    "read-your-writes":
        "A session guarantee, checked on each key alone: after a process writes a value, its own reads return that value or a \
         newer one (Terry et al. 1994)."
    "monotonic-reads":
        "A session guarantee, checked on each key alone: after a process reads a value, its later reads never return an older \
         one (Terry et al. 1994)."
    "monotonic-writes":
        "A session guarantee, checked on each key alone: the writes of a process take effect in the order in which it issued \
         them (Terry et al. 1994)."
    "writes-follow-reads":
        "A session guarantee, checked on each key alone: a write is ordered after every write that its process had previously \
         read (Terry et al. 1994)."
    "one-write-order":
        "One order of each key's writes satisfies all the eventual and session guarantees that a \
         store claims. This is reported only if they hold one by one, but not together."
    "no-false-concurrency":
        "In a store that returns concurrent values as siblings, a read returns only values that \
         really are concurrent. If a client had seen value A when it wrote value B, then B \
         replaces A, and no read returns both."
    "writes-visible-in-order":
        "A read that sees a write also sees every write that preceded it. Jepsen's `comments` and \
         `sequential` workloads check this property."
    "register, cas-register":
        "An object that holds one value, with the operations read and write. A cas-register also \
         has compare-and-set."
    "compare-and-set, cas":
        "An atomic operation that replaces a register's value only if it equals an expected value, \
         and otherwise fails."
    "fencing-token":
        "A number that a lock service issues with each grant, and that increases with every grant. \
         A resource can then reject requests from a former holder, whose token is lower. The model \
         of this name checks that each acquire returns a greater token than all earlier ones."
    "stale-read":
        "A read returned a value that had already been overwritten before the read was invoked. \
         For transactions: a transaction missed a write that session order or real time requires \
         it to see. A common cause is a read served by a lagging replica or a deposed leader."
    "lost-update":
        "An acknowledged update has no effect on later reads. In the classic case, two operations \
         or transactions read the same version and both update it, so that one overwrites the \
         other's change."
    "duplicate-effect":
        "An update took effect more times than it was invoked. A common cause is a retried request \
         that the store executes twice."
    "out-of-order":
        "Two updates took effect in the opposite of their real-time order: one completed before \
         the other was invoked, but was applied after it."
    "order-cycle":
        "The observed results require each of two values to have been written before the other, \
         which no order can satisfy."
    "read-of-failed-write":
        "A read returned a value that only a failed write had tried to write. The write took \
         effect although the store reported that it had not."
    "value-from-nowhere, thin-air-read, ThinAirRead":
        "A read returned a value that no operation wrote."
    "value-from-the-future":
        "A read returned a value whose write was invoked only after the read had completed."
    "two-owners":
        "A lock was granted twice with no release in between, which violates mutual exclusion."
    "not-held":
        "A release of a lock succeeded at a time when no process can have been holding the lock."
    "no-order":
        "The history is not linearizable, but the checker could not attribute this to a more \
         specific anomaly. The counterexample shows operations for which no valid order exists."
    "session guarantees":
        "The guarantees about one client's view: read-your-writes, monotonic-reads, \
         monotonic-writes and writes-follow-reads. Terry et al., 1994."
    "nil":
        "The value of a key that has never been written, or that was deleted."
    "set":
        "As a workload: clients add unique elements to sets and read the sets back, which reveals \
         lost writes."
    "engine, zones, elements, lazy, general":
        "An algorithm of the linearizability checker. `rashomon check` chooses one for each key \
         and prints its name: zones for registers with unique values, elements for collections, \
         lazy for registers with repeated values, and general for any model."
    "session order":
        "The order in which one process performed its operations. It is also called program order."
    "read from, reads-from":
        "The relation from a write to each read that returned its value. The write must be ordered \
         before the read."
    "overwritten by":
        "The relation from an operation that wrote or read a value to the write that replaced that \
         value. The operation must be ordered before that write."
    "real time, real-time order":
        "The order in which one operation precedes another if it completed before the other was \
         invoked."
    "CyclicCO":
        "A violation of causal consistency: session order and the reads-from relation form a \
         cycle, so an operation causally precedes itself (Bouajjani et al. 2017)."
    "WriteCOInitRead":
        "A violation of causal consistency: a read returned a key's initial value although a write \
         to that key causally precedes the read (Bouajjani et al. 2017)."
    "WriteCORead":
        "A violation of causal consistency: a read returned an overwritten value. The write of \
         that value causally precedes a second write to the key, which causally precedes the read \
         (Bouajjani et al. 2017)."
    "CyclicCF":
        "A violation of causal convergence: the reads require concurrent writes to be ordered in \
         contradictory ways (Bouajjani et al. 2017)."
    "WriteHBInitRead":
        "A violation of causal memory: a process read a key's initial value, although the \
         process's reads imply that a write to that key came first (Bouajjani et al. 2017)."
    "CyclicHB":
        "A violation of causal memory: the reads of one process require writes to be ordered in a \
         cycle (Bouajjani et al. 2017)."
};
