//! Glossary entries for the collection checkers and the properties that they check.

use super::{Topic, topics};

pub(super) const TOPICS: &[Topic] = topics! {
    "bank":
        "A workload and checker in which clients transfer money between accounts and read all \
         balances. The total must never change."
    "constant-total":
        "In a bank, every read returns balances with the same total, because transfers only move \
         money between accounts."
    "no-negative-balances":
        "In a bank, no read returns a balance below zero."
    "set-full":
        "A checker for a set to which clients add elements and which they read in full. It detects \
         elements that are lost, stale, duplicated or never added."
    "no-lost-elements":
        "In a set, an element whose add was acknowledged, or that a read has returned, does not \
         disappear for good: if a later read misses it, a still later read returns it."
    "no-elements-from-nowhere":
        "In a set, every element that a read returns has an add that did not fail and that was \
         invoked before the read completed."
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
        "Every message that is delivered has a send or enqueue that did not fail and that was \
         invoked before the delivery completed."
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
         decrease."
    "nothing-skipped":
        "A consumer of a log omits no message between its starting offset and the last one that it \
         receives, and is not started past an unread message. A watch receives every change to its \
         keys within its range of revisions."
    "no-forgotten-commits":
        "In a log, a consumer is never assigned an offset below one that was already committed. \
         Otherwise messages are processed again, but none is lost, so this is reported without \
         being a violation."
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
        "A number never decreases: no operation returns less than an operation that completed \
         before it was invoked. The checker of this name tests this property."
    "monotonic-per-process":
        "No operation returns a smaller number than the previous operation of the same process."
    "watch":
        "A stream of the changes to a set of keys, ordered by revision, as in etcd. The checker of \
         this name tests that such streams are complete, ordered and free of duplicates."
    "revisions-whole":
        "A watch receives all changes of one revision in a single message."
    "nothing-late":
        "After a progress notification for a revision, a watch receives no further event of that \
         revision or an earlier one."
    "only-requested":
        "A watch receives events only for the keys that it requested, and none from before its \
         start revision."
    "same-events":
        "All watches, and the writer, agree on the value of a key at each revision."
    "no-events-from-nowhere":
        "Every change that a watch receives, other than a deletion, corresponds to a put that did \
         not fail and that was invoked before the watch ended."
    "lease-ttl":
        "A checker for leases with a time to live, which clients grant, renew, revoke and query."
    "no-early-expiry":
        "Unless it is revoked, a lease stays alive for its full time to live, counted from the \
         invocation of the request that granted or last renewed it."
    "no-revived-leases":
        "A lease is never found alive, or renewed, after it was revoked or found expired, nor \
         without a grant that could have created it."
};
