//! Glossary entries for isolation levels, and the anomalies that violate them.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "transaction, txn":
        "A group of reads and writes that commits or aborts as a unit."
    "isolation level, isolation":
        "A guarantee that specifies how concurrent transactions may affect each other, usually by \
         the anomalies that it prohibits."
    "anomaly":
        "A pattern of operations that a consistency model or isolation level prohibits, such as a \
         stale read or write skew."
    "read-uncommitted, PL-1":
        "The isolation level that prohibits only dirty writes (G0): the writes of different \
         transactions do not interleave. A transaction may read uncommitted data (Adya 1999)."
    "read-committed, PL-2":
        "The isolation level at which transactions read only committed data. It prohibits G0, G1a, \
         G1b and G1c (Adya 1999). Rashomon's definition also requires that reads do not go back to \
         older versions within a transaction (Biswas and Enea 2019)."
    "monotonic-atomic-view":
        "Read committed, and once a transaction has observed one write of another transaction, its \
         later reads observe all of that transaction's writes."
    "read-atomic":
        "The isolation level at which a transaction sees either all or none of another \
         transaction's writes. It prohibits fractured reads."
    "prefix, prefix-consistency":
        "The isolation level at which every transaction reads from a snapshot that is a prefix of \
         one global commit order. It prohibits long forks, but allows lost updates (Biswas and \
         Enea 2019)."
    "snapshot-isolation":
        "Every transaction reads from a consistent snapshot of committed data, and of two \
         concurrent transactions that write the same key, at most one commits. It prohibits lost \
         updates and read skew, but allows write skew (Berenson et al. 1995)."
    "repeatable-read, PL-2.99":
        "Serializability except for predicate reads, such as `age > 30`, which may see phantoms \
         (Adya 1999). Rashomon treats a predicate read as a read of every key, so it gives the \
         same result as for serializable. Some databases use this name for snapshot isolation."
    "serializable, serializability, PL-3, 1SR":
        "The committed transactions have the same results as if they had run one at a time, in \
         some order. That order need not respect real time or the order of each session."
    "strict-serializable, strict serializability, PL-SS":
        "Serializable in an order that respects real time: a transaction that completed before \
         another was invoked is ordered before it. For transactions of one operation, this is \
         linearizability."
    "session-LEVEL":
        "An isolation level with the prefix `session-`, such as session-serializable, adds session \
         order to that level: each transaction sees the earlier transactions of its own client. \
         Elle calls this `strong-session-`."
    "strict-LEVEL":
        "An isolation level with the prefix `strict-`, such as strict-snapshot-isolation, adds \
         real-time order to that level: each transaction sees all transactions that completed \
         before it was invoked. Elle calls this `strong-`."
    "cursor-stability, PL-CS":
        "Read committed, strengthened to prevent lost updates. It is checked as the absence of G1 \
         and of lost updates (Adya 1999)."
    "update-atomic":
        "Read atomic, and no lost updates: concurrent transactions that write the same key cannot \
         both commit (Cerone et al. 2015)."
    "consistent-view, PL-2+":
        "Every transaction observes a consistent state of the database. It prohibits G1, and \
         cycles with exactly one anti-dependency (G-single) (Adya 1999)."
    "forward-consistent-view, PL-FCV":
        "Snapshot isolation, except that a transaction may also see transactions that commit after \
         it starts, provided that its view stays consistent (Adya 1999). It is checked as \
         consistent-view."
    "parallel-snapshot-isolation":
        "Snapshot isolation, except that different replicas may observe independent transactions \
         in different orders, which allows long forks (Sovran et al. 2011). It is checked as \
         consistent-view."
    "update-serializable, PL-3U":
        "The update transactions are serializable, and each read-only transaction is serializable \
         with them, but two read-only transactions may observe different orders (Adya 1999)."
    "monotonic-view, PL-2L":
        "Read committed, and after a transaction observes another, it does not miss the effects of \
         that transaction or of those on which it depends (Adya 1999). It is checked as \
         read-committed."
    "monotonic-snapshot-read, PL-MSR":
        "Read committed, and each read sees a snapshot that is at least as recent as that of the \
         transaction's previous read (Adya 1999). It is checked as read-committed."
    "view-serializable":
        "There is a serial order of the transactions in which every read returns the same write \
         and every key has the same final write. It is checked as serializable."
    "wr, read dependency":
        "A dependency from transaction A to transaction B in which B read a version that A wrote. \
         A must be ordered before B."
    "ww, write dependency":
        "A dependency from transaction A to transaction B in which B overwrote a version that A \
         wrote. A must be ordered before B."
    "rw, anti-dependency":
        "A dependency from transaction A to transaction B in which B overwrote a version that A \
         read. A did not see B's write, so in a serial order A must come before B."
    "dirty-write, G0":
        "The writes of two or more transactions interleave, so that their write dependencies form \
         a cycle."
    "aborted-read, G1a":
        "A committed transaction read a value that was written by a transaction that aborted."
    "intermediate-read, G1b":
        "A transaction read a value that its writer overwrote before committing, and so was never \
         a committed state."
    "circular-information-flow, G1c":
        "A cycle of transactions in which each read or overwrote a write of the previous one."
    "G1":
        "Adya's collective name for aborted reads (G1a), intermediate reads (G1b) and circular \
         information flow (G1c). Read committed prohibits all three."
    "dirty-update":
        "A committed version of a key is derived from a version that an aborted transaction wrote."
    "internal-inconsistency, internal":
        "A read contradicts the earlier reads or writes of its own transaction, for example by \
         missing the transaction's own write."
    "future-read":
        "A transaction read a value that it wrote itself only later."
    "duplicate-element":
        "A read returned a list that contains an element twice, although it was appended once. A \
         common cause is a retried request that the store executes twice."
    "lost-append":
        "An acknowledged append is missing from a read that was invoked after it completed, and \
         from every later read."
    "incompatible-order":
        "Two reads of the same append-only list disagree: neither result is a prefix of the other."
    "non-monotonic-read":
        "A transaction read an older version of a key after it had already observed the \
         transaction that wrote a newer version."
    "non-repeatable-read":
        "A transaction read the same key twice and got two different versions, without writing it \
         in between."
    "fractured-read":
        "A transaction saw some of another transaction's writes, but missed others."
    "causality-violation":
        "A transaction saw another transaction's effects, but missed a write that causally \
         precedes them."
    "read-skew, G-single":
        "A dependency cycle with exactly one anti-dependency. Typically, a transaction read one \
         key before another transaction's update and a second key after it, and so saw a state \
         that never existed."
    "long-fork":
        "Two transactions observed two independent writes in opposite orders: each saw one write \
         but not the other. Snapshot isolation prohibits this."
    "G-nonadjacent":
        "A dependency cycle with several anti-dependencies, no two of which are adjacent. Snapshot \
         isolation prohibits it."
    "write-skew":
        "Two concurrent transactions each read a key that the other writes, and both commit \
         without seeing the other's write. Snapshot isolation allows this, but serializability \
         does not. It is a case of G2-item."
    "anti-dependency-cycle, G2-item, G2":
        "A dependency cycle that contains at least one anti-dependency, in which a transaction \
         overwrote a version that another had read. Serializability prohibits it."
};
