//! The settings of Redis's servers, sentinels and clients that can vary.

use super::SERVER_BINARY;
use crate::settings::binary;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings;
use crate::settings::varied_settings::{ADAPTER, Setting, Table};

/// The settings of Redis with Sentinel.
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release: |path| binary::version(path, " v="),
    settings: &[
        &[Setting::range("down-after-milliseconds", 400, 1_000, "").section(ADAPTER).speeding_up()],
        SHARED,
    ],
};

/// The settings of Redis Cluster.
pub(super) const CLUSTER_TUNING: Table = Table {
    settings: &[
        &[
            Setting::range("cluster-node-timeout", 500, 1_000, "").speeding_up(),
            Setting::choice("cluster-replica-validity-factor", &["0"]).since(5, 0),
            Setting::choice("cluster-require-full-coverage", &["no"]),
        ],
        SHARED,
    ],
    ..TUNING
};

/// The options of `redis.conf` that can vary, and the settings of clients.
const SHARED: &[Setting] = &[
    Setting::range("auto-aof-rewrite-min-size", 1, 1_024, "kb").part_of(Stress::Snapshots),
    Setting::range("auto-aof-rewrite-percentage", 1, 100, "").part_of(Stress::Snapshots),
    Setting::range("repl-backlog-size", 16, 1_024, "kb").part_of(Stress::Snapshots),
    Setting::range("repl-backlog-ttl", 1, 60, ""),
    // The number of seconds after which one change is saved.
    Setting::range("save", 1, 10, "").section(ADAPTER),
    Setting::choice("aof-use-rdb-preamble", &["no"]),
    Setting::choice("aof-timestamp-enabled", &["yes"]).since(7, 0),
    Setting::choice("aof-rewrite-incremental-fsync", &["no"]),
    Setting::choice("rdbcompression", &["no"]),
    Setting::choice("sanitize-dump-payload", &["yes"]).since(6, 2),
    Setting::choice("repl-diskless-sync", &["no", "yes"]),
    Setting::choice("repl-diskless-load", &["on-empty-db", "swapdb"]).since(6, 0),
    Setting::choice("repl-disable-tcp-nodelay", &["yes"]),
    Setting::choice("replica-serve-stale-data", &["no"]).since(5, 0),
    Setting::choice("replica-lazy-flush", &["yes"]).since(5, 0),
    Setting::choice("lazyfree-lazy-user-del", &["yes"]).since(6, 0),
    Setting::choice("lazyfree-lazy-server-del", &["yes"]),
    Setting::choice("lazyfree-lazy-expire", &["yes"]),
    Setting::choice("activerehashing", &["no"]),
    Setting::range("hz", 10, 500, ""),
    Setting::choice("io-threads", &["2"]).since(6, 0),
    Setting::range("hash-max-listpack-value", 0, 4_096, "").since(7, 0),
    Setting::range("zset-max-listpack-value", 0, 4_096, "").since(7, 0),
    Setting::range("list-max-listpack-size", 1, 8, "").since(7, 0),
    Setting::range("list-compress-depth", 1, 2, ""),
    Setting::choice("set-max-intset-entries", &["0"]),
    varied_settings::REQUESTS.since(6, 2),
    varied_settings::max_value_size(65_536),
    varied_settings::RACE_INTERVAL,
];
