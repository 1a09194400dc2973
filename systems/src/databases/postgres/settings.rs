//! The settings of PostgreSQL that can vary without weakening its guarantees (postgresql.org,
//! "Server Configuration").

use rashomon_nemesis::internal::os::runner::run_blocking;

use super::{SERVER_BINARY, schema};
use crate::client::sql::TWO_PHASE;
use crate::settings::binary;
use crate::settings::binary::CommonSettings;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{ADAPTER, SERVER, Setting, Table, max_value_size};

const OFF: &[&str] = &["off"];
const ON: &[&str] = &["on"];
const ZERO: &[&str] = &["0"];

/// The settings that suit both a single server and a replicated one.
#[rustfmt::skip]
const COMMON: &[Setting] = &[
    // Write-ahead log and checkpoints
    Setting::range("max_wal_size", 2, 64, "MB").since(11, 0).part_of(Stress::Snapshots).related(&["min_wal_size"]),
    Setting::range("archive_timeout", 1, 10, "s").since(11, 0).part_of(Stress::Snapshots).related(&["min_wal_size"]),
    Setting::choice("checkpoint_completion_target", &["0", "1"]),
    Setting::range("checkpoint_flush_after", 0, 256, "").since(10, 0),
    Setting::range("wal_buffers", 32, 4096, "kB"),
    Setting::range("wal_writer_delay", 1, 10_000, "ms"),
    Setting::range("commit_delay", 1, 20_000, ""),
    Setting::choice("commit_siblings", ZERO),
    Setting::choice("wal_compression", ON),
    Setting::choice("wal_log_hints", ON),
    Setting::choice("wal_sync_method", &["fsync"]),
    Setting::choice("wal_init_zero", OFF).since(12, 0),
    Setting::choice("wal_recycle", OFF).since(12, 0),
    Setting::choice("recovery_prefetch", OFF).since(15, 0),
    Setting::choice("track_commit_timestamp", ON),
    Setting::choice("data_checksums", ON).section(ADAPTER),
    // Memory and background writes
    Setting::range("shared_buffers", 512, 65_536, "kB"),
    Setting::range("work_mem", 64, 4096, "kB"),
    Setting::range("maintenance_work_mem", 1024, 65_536, "kB"),
    Setting::range("max_files_per_process", 64, 1000, ""),
    Setting::range("bgwriter_delay", 10, 10_000, "ms"),
    Setting::range("bgwriter_lru_maxpages", 0, 1000, ""),
    Setting::range("backend_flush_after", 1, 256, "").since(10, 0),
    Setting::range("effective_io_concurrency", 0, 64, ""),
    Setting::choice("transaction_buffers", &["16"]).since(17, 0),
    Setting::choice("subtransaction_buffers", &["16"]).since(17, 0),
    Setting::choice("serializable_buffers", &["16"]).since(17, 0),
    Setting::choice("multixact_member_buffers", &["16"]).since(17, 0),
    Setting::choice("io_method", &["sync"]).since(18, 0),
    // Locks
    Setting::range("deadlock_timeout", 1, 200, "ms"),
    Setting::range("lock_timeout", 5, 1000, "ms"),
    Setting::range("max_connections", 40, 200, ""),
    Setting::range("max_pred_locks_per_transaction", 10, 256, ""),
    Setting::range("max_pred_locks_per_page", 0, 200, "").since(10, 0),
    Setting::range("max_pred_locks_per_relation", 0, 200, "").since(10, 0),
    // Vacuum
    Setting::range("autovacuum_naptime", 1, 5, "s").part_of(Stress::Snapshots),
    Setting::range("autovacuum_vacuum_threshold", 0, 50, ""),
    Setting::range("autovacuum_analyze_threshold", 0, 50, ""),
    Setting::choice("autovacuum_vacuum_scale_factor", ZERO),
    Setting::range("autovacuum_vacuum_insert_threshold", 0, 1000, "").since(13, 0),
    Setting::range("vacuum_cost_delay", 1, 10, "ms"),
    Setting::range("vacuum_cost_limit", 20, 10_000, ""),
    Setting::range("vacuum_freeze_min_age", 0, 1000, ""),
    Setting::range("vacuum_freeze_table_age", 0, 1000, ""),
    Setting::range("vacuum_multixact_freeze_min_age", 0, 100, ""),
    Setting::range("vacuum_multixact_freeze_table_age", 0, 100, ""),
    // Query plans
    Setting::choice("enable_seqscan", &["on", "off"]),
    Setting::choice("enable_indexscan", OFF),
    Setting::choice("enable_indexonlyscan", OFF),
    Setting::choice("enable_bitmapscan", OFF),
    Setting::choice("enable_tidscan", OFF),
    Setting::choice("enable_nestloop", OFF),
    Setting::choice("enable_hashjoin", OFF),
    Setting::choice("enable_hashagg", OFF),
    Setting::choice("enable_material", OFF),
    Setting::choice("enable_sort", OFF),
    Setting::choice("enable_partition_pruning", OFF).since(11, 0),
    Setting::choice("enable_partitionwise_join", ON).since(11, 0),
    Setting::choice("enable_partitionwise_aggregate", ON).since(11, 0),
    Setting::choice("plan_cache_mode", &["force_generic_plan", "force_custom_plan"]).since(12, 0),
    Setting::choice("jit_above_cost", ZERO).since(11, 0),
    Setting::choice("force_parallel_mode", ON).since(10, 0).before(16, 0),
    Setting::choice("debug_parallel_query", ON).since(16, 0),
    Setting::choice("min_parallel_table_scan_size", ZERO).since(10, 0),
    Setting::choice("parallel_leader_participation", OFF).since(11, 0),
    // Clients
    Setting::varied(TWO_PHASE).related(&["max_prepared_transactions"]),
];

const SINGLE: &[Setting] = &[
    Setting::choice("wal_level", &["minimal", "logical"]).related(&["max_wal_senders"]),
    Setting::choice("wal_skip_threshold", ZERO).since(13, 0),
    max_value_size(1 << 16),
    Setting::range("race-interval", 300, 3_000, "ms").section(ADAPTER),
];

#[cfg(feature = "patroni")]
const REPLICATION: &[Setting] = &[
    Setting::choice("wal_level", &["logical"]),
    Setting::choice("synchronous_commit", &["remote_apply"]).since(10, 0),
    Setting::choice("hot_standby_feedback", ON),
    Setting::range("wal_receiver_status_interval", 1, 10, "s"),
    Setting::range("wal_retrieve_retry_interval", 50, 500, "ms").speeding_up(),
    Setting::range("wal_receiver_timeout", 3, 10, "s").speeding_up(),
    Setting::range("wal_sender_timeout", 3, 10, "s").speeding_up(),
    // The primary keeps 128 MB of log for a disconnected replica, which then needs an operator.
    max_value_size(1 << 11),
    Setting::range("race-interval", 2_000, 5_000, "ms").section(ADAPTER),
];

/// The settings of a single server.
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    // Versions such as `18beta1` and `15.8 (Debian)` defeat a parser of two numbers.
    release: |program| Some((major_version(program)?, 0)),
    settings: &[schema::SETTINGS, COMMON, SINGLE],
};

/// The settings of a server with streaming replication.
#[cfg(feature = "patroni")]
pub(crate) const REPLICATED_TUNING: Table =
    Table { settings: &[schema::SETTINGS, COMMON, REPLICATION], ..TUNING };

fn major_version(program: &std::path::Path) -> Option<u32> {
    let mut command = tokio::process::Command::new(program);
    let output = run_blocking(command.arg("--version"), binary::VERSION_TIMEOUT);
    let output = String::from_utf8(output.ok()?).ok()?;
    output.split(|it: char| !it.is_ascii_digit()).find_map(|it| it.parse().ok())
}

/// Returns whether WAL segments have 1 MB instead of 16 MB, so that they can be switched often.
pub(crate) fn has_small_segments(common: &CommonSettings) -> bool {
    common.has_stress(Stress::Snapshots)
        || ["max_wal_size", "archive_timeout"].iter().any(|it| common.chosen.has(it))
}

/// Returns the server's parameters for `common`, with `clients` clients. A later one overrides an
/// earlier one.
pub(crate) fn parameters(common: &CommonSettings, clients: u16) -> Vec<(&'static str, String)> {
    let chosen = &common.chosen;
    let mut all = Vec::new();
    if common.has_stress(Stress::Snapshots) {
        // Start a new WAL segment every second. That triggers frequent checkpoints, because
        // `max_wal_size` is only two segments.
        all.extend([("archive_timeout", "1s"), ("autovacuum_naptime", "1s")]);
    }
    if has_small_segments(common) {
        all.extend([("checkpoint_warning", "0"), ("min_wal_size", "2MB"), ("max_wal_size", "2MB")]);
    }
    all.extend(chosen.has(TWO_PHASE).then_some(("max_prepared_transactions", "50")));
    all.extend((chosen.value("wal_level") == Some("minimal")).then_some(("max_wal_senders", "0")));
    all.extend(chosen.section(SERVER));
    // A client that times out leaves its backend running for a while. Behind an abandoned prepared
    // transaction, such backends could take every connection, and nobody could then finish it.
    let per_client = if chosen.has(TWO_PHASE) { 40 } else { 4 };
    let limit = chosen.number("max_connections").map(|it| it.max(per_client * u64::from(clients)));
    let all = all.into_iter().map(|(name, value)| (name, value.to_owned()));
    all.chain(limit.map(|it| ("max_connections", it.to_string()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_parameters_win_and_leave_enough_connections() {
        for (settings, name, expected) in [
            ("", "max_connections", None),
            ("max_connections=40", "max_connections", Some("80")),
            ("max_connections=99", "max_connections", Some("99")),
            ("max_connections=99,two_phase=varied", "max_connections", Some("800")),
            ("snapshots=frequent", "max_wal_size", Some("2MB")),
            ("snapshots=frequent,max_wal_size=9MB", "max_wal_size", Some("9MB")),
            ("wal_level=minimal", "max_wal_senders", Some("0")),
        ] {
            let postgres: super::super::Postgres = format!("postgres:{settings}").parse().unwrap();
            let last = parameters(&postgres.common, 20).into_iter().rfind(|it| it.0 == name);
            assert_eq!(last.as_ref().map(|it| &*it.1), expected, "{settings}");
        }
    }
}
