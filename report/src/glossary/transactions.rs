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
        "The isolation level at which transactions read only committed data. It prohibits dirty \
         writes (G0), aborted reads (G1a), intermediate reads (G1b) and circular information flow \
         (G1c) (Adya 1999). Rashomon also prohibits non-monotonic reads within a transaction \
         (Biswas and Enea 2019), except when the level is given as one of Maelstrom's consistency \
         models."
    "monotonic-atomic-view":
        "An isolation level that adds one rule to read committed: once a transaction has read one \
         write of a transaction T, its later reads observe all of T's writes. Rashomon checks it \
         as read-committed."
    "read-atomic":
        "The isolation level at which a transaction sees either all or none of another \
         transaction's writes. It prohibits fractured reads."
    "prefix, prefix-consistency":
        "The isolation level at which every transaction reads from a snapshot that is a prefix of \
         one global commit order. It prohibits long forks, but allows lost updates (Biswas and \
         Enea 2019)."
    "snapshot-isolation":
        "The isolation level at which every transaction reads from a consistent snapshot of \
         committed data. If two concurrent transactions write the same key, at most one commits. \
         The level prohibits lost updates and read skew, but allows write skew (Berenson et al. \
         1995)."
    "repeatable-read, PL-2.99":
        "Serializability except for predicate reads, such as `age > 30`, which may see phantoms \
         (Adya 1999). Without predicate reads, repeatable-read \
         and serializable have the same result. Some databases use this name for snapshot \
         isolation."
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
        "An isolation level that adds one rule to read committed: a key that a transaction reads \
         through a cursor and then updates cannot be changed in between (Adya 1999). Rashomon \
         checks it as read-uncommitted with no G1 anomaly and no lost update."
    "update-atomic":
        "An isolation level that adds one rule to read atomic: concurrent transactions that write \
         the same key cannot both commit (Cerone et al. 2015). Rashomon checks it as read-atomic \
         with no G1 anomaly and no lost update."
    "consistent-view, PL-2+":
        "The isolation level at which every transaction observes a consistent state of the \
         database (Adya 1999). Rashomon checks it as causal with no G1 anomaly, no lost update, \
         and no dependency cycle with exactly one anti-dependency (G-single)."
    "forward-consistent-view, PL-FCV":
        "An isolation level like snapshot isolation, except that a transaction may also see writes \
         that were committed after it started, provided that its view stays consistent (Adya \
         1999). Rashomon applies the same check as for consistent-view."
    "parallel-snapshot-isolation":
        "An isolation level like snapshot isolation, except that different replicas may observe \
         independent transactions in different orders, which allows long forks (Sovran et al. \
         2011). Rashomon applies the same check as for consistent-view."
    "update-serializable, PL-3U":
        "The isolation level at which the transactions that write are serializable, also together \
         with any one read-only transaction. Two read-only transactions may observe different \
         orders (Adya 1999). Rashomon applies the check for consistent-view, and also prohibits \
         dependency cycles with at most one read-only transaction (G-update)."
    "monotonic-view, PL-2L":
        "An isolation level that adds one rule to read committed: once a transaction has read from \
         a transaction T, its later reads observe the writes of T and of the transactions that T \
         depends on (Adya 1999). Rashomon checks it only as read-committed, because Elle checks \
         this level only for G1 anomalies."
    "monotonic-snapshot-read, PL-MSR":
        "An isolation level that adds one rule to read committed: each read sees a snapshot of \
         committed data that is at least as recent as the snapshot of the transaction's previous \
         read (Adya 1999). Rashomon checks it only as read-committed, because Elle checks this \
         level only for G1 anomalies."
    "view-serializable":
        "The isolation level at which the transactions have a serial order in which every read \
         returns the same write as in the history, and every key has the same final write. \
         Rashomon checks it as serializable."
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
        "A transaction read an intermediate value of another transaction, which overwrote that \
         value before it committed."
    "circular-information-flow, G1c":
        "Transactions form a cycle in which each transaction read or overwrote a value that the \
         previous one wrote."
    "G1":
        "Adya's collective name for aborted reads (G1a), intermediate reads (G1b) and circular \
         information flow (G1c). Read committed prohibits all three."
    "dirty-update":
        "A committed version of a key is derived from a version that an aborted transaction wrote."
    "internal-inconsistency, internal":
        "A read contradicts an earlier write of its own transaction, for example by returning the \
         value from before that write."
    "future-read":
        "A read returned a value that the same transaction wrote only in a later step."
    "duplicate-element":
        "A read returned a list that contains an element twice, although it was appended once. A \
         common cause is a retried request that the store executes twice."
    "lost-append":
        "An append was acknowledged, but its element is missing from a read that was invoked \
         afterwards, and from every later read."
    "incompatible-order":
        "Two reads of the same append-only list disagree: neither result is a prefix of the other."
    "non-monotonic-read":
        "A transaction read a value from a transaction T, and then read a version of some key that \
         is older than the version that T wrote."
    "non-repeatable-read":
        "A transaction read the same key twice and got two different versions, without writing it \
         in between."
    "fractured-read":
        "A transaction saw some of another transaction's writes, but missed others."
    "causality-violation":
        "A transaction observed a write, but missed another write that causally precedes the \
         first."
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
    "phantom":
        "A predicate read, such as `age > 30`, misses or gains a key because of a concurrent write. \
         Repeatable read allows this, but serializability does not."
    "write-skew":
        "Two concurrent transactions each read a key that the other writes, and both commit \
         without seeing the other's write. Snapshot isolation allows this, but serializability \
         does not. It is a case of G2-item."
    "anti-dependency-cycle, G2-item, G2":
        "A dependency cycle that contains at least one anti-dependency. (In an anti-dependency, \
         one transaction overwrote a version that another had read.) Serializability prohibits \
         such cycles."
};
