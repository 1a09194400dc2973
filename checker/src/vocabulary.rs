//! The names of the collections and of their operations.
//!
//! `collections` checks these operations, and `model` mentions them in its errors. This module imports
//! nothing, so that `model` does not depend on `collections`.

/// The names of all collections.
pub(crate) const COLLECTIONS: [&str; 9] = [
    "bank",
    "set-full",
    "total-queue",
    "unique-ids",
    "echo",
    "monotonic",
    "log",
    "watch",
    "lease-ttl",
];

/// Returns the operations of the collection called `name`, or none if there is no such collection.
pub(crate) fn collection_operations(name: &str) -> &'static [&'static str] {
    match name {
        "bank" => &["read", "transfer"],
        "set-full" => &["add", "broadcast", "read"],
        "total-queue" => &["enqueue", "dequeue", "drain"],
        "unique-ids" => &["generate"],
        "echo" => &["echo"],
        "monotonic" => &["read", "increment", "next"],
        "log" => &[
            "send",
            "publish",
            "produce",
            "poll",
            "fetch",
            "consume",
            "txn",
            "assign",
            "subscribe",
            "commit",
            "read",
            "crash",
            "debug-topic-partitions",
        ],
        "watch" => &["watch", "put"],
        "lease-ttl" => &["grant", "renew", "revoke", "alive"],
        _ => &[],
    }
}
