//! Names of the collection checkers, such as `bank` and `set-full`, and of the operations that they
//! support.
//!
//! The `collections` module checks these operations, and the `model` module mentions them in its
//! errors. This module imports nothing, so that `model` does not depend on `collections`.

/// Names of all collection checkers.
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

/// Returns the operations that the collection checker called `name` supports, or an empty slice if
/// the name is unknown.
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
