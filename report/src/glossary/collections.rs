//! Glossary entries for the collection checkers and the properties that they check.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "bank":
        "A workload and checker in which clients transfer money between accounts and read all \
         balances. The total must never change."
    "constant-total":
        "In the bank workload, every read returns balances with the same total, because transfers \
         only move money between accounts."
    "no-negative-balances":
        "In the bank workload, no read returns a balance below zero."
    "set-full":
        "A checker for workloads in which clients add elements to a set and read the whole set. It \
         detects elements that are lost, stale, duplicated or never added."
    "no-lost-elements":
        "A set never permanently loses an element whose add was acknowledged, or that a read has \
         returned. A read may miss such an element only if a later read returns it again."
    "no-elements-from-nowhere":
        "Every element that a read of a set returns was added by some operation. That add must not \
         have failed, and must have been invoked before the read completed."
    "no-stale-reads":
        "In a set, no read temporarily misses an element that had been added or read before the \
         read was invoked. Only set-full(linearizable) requires this."
    "total-queue":
        "A checker for a queue whose messages may be delivered in any order. It compares the \
         messages that were enqueued with those that were dequeued or finally drained."
    "no-lost-messages":
        "Every acknowledged message is eventually delivered: a queue returns it by the time it has \
         been drained, and a log returns it to consumers that read past its offset."
    "no-messages-from-nowhere":
        "Every message that a queue or log delivers was sent by some operation. That send or \
         enqueue must not have failed, and must have been invoked before the delivery completed."
    "no-duplicates":
        "An element, message or change that was submitted once appears at most once."
    "log":
        "A checker for append-only logs such as Kafka's, in which producers send messages and \
         consumers poll them by offset."
    "one-message-per-offset":
        "In a log, all acknowledgements and reads agree on which message is at each offset."
    "in-order":
        "In a log, each producer's messages get offsets in the order in which they were sent, and \
         each consumer receives increasing offsets. In a watch, the revisions of events never \
         decrease. In an etcd report, the events of one revision are also in the order of its \
         changes."
    "nothing-skipped":
        "A consumer of a log receives every message from its starting offset up to the last offset \
         that it reads, and its starting offset does not skip an unread message. A watch receives \
         every change to its keys within its range of revisions."
    "no-dependency-cycles":
        "No transactions of a log poll each other's messages, and none polls its own. Either would \
         mean that a message was read before it was committed."
    "no-forgotten-commits":
        "A consumer of a log is never told to resume from an offset below one that was already \
         committed. A forgotten commit makes consumers process messages again, but loses none, so \
         it is reported without being a violation."
    "unique-ids":
        "A checker for a service that generates identifiers, which must all be distinct."
    "unique":
        "No two `generate` operations return the same identifier."
    "echo":
        "A checker for Maelstrom's echo workload, in which a node must return each request's \
         payload."
    "same-echo":
        "Every `echo` operation returns the payload that it sent."
    "monotonic":
        "The numbers that operations return, such as timestamps, never decrease: if operation A \
         completed before operation B was invoked, B's number is at least A's. The checker \
         `monotonic` tests this property."
    "monotonic-per-process":
        "No operation returns a smaller number than the previous operation of the same process."
    "watch":
        "A stream of the changes to a set of keys, ordered by revision, as in etcd. The checker of \
         this name tests that such streams are complete, ordered and free of duplicates."
    "revisions-whole":
        "A watch receives all changes of one revision in a single message."
    "nothing-late":
        "After a progress notification for a revision, a watch receives no further event of that \
         revision or an earlier one. Notifications never go back to an earlier revision."
    "right-previous-values":
        "What a watch event says about the value that it replaced, or about creating its key, \
         agrees with the key's earlier changes."
    "only-requested":
        "A watch receives events only for the keys that it requested, and none from before its \
         start revision."
    "same-events":
        "All watches report the same value for a key at a given revision, and it is the value that \
         the client wrote at that revision."
    "no-events-from-nowhere":
        "Every change that a watch receives, other than a deletion, was made by some put. That put \
         must not have failed, and must have been invoked before the watch ended. In an etcd \
         report, some valid order of the requests makes every received change, including deletions, \
         and reaches the revision of every progress notification."
    "lease-ttl":
        "A checker for leases with a time to live, which clients grant, renew, revoke and query."
    "no-early-expiry":
        "Unless it is revoked, a lease stays alive for its full time to live, counted from the \
         invocation of the request that granted or last renewed it."
    "no-revived-leases":
        "Once a lease has been revoked or seen to be expired, no operation finds it alive or \
         renews it. The same holds for a lease that was never granted."
};
