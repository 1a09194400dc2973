//! The settings of MariaDB and Galera that can vary without weakening their guarantees
//! (`mariadbd --verbose --help`, and "wsrep_provider_options" at mariadb.com).

use super::{SERVER_BINARY, schema};
use crate::settings::binary;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{ADAPTER, Chosen, SERVER, Setting, Table, max_value_size};

/// The section of `wsrep_provider_options`.
const PROVIDER: &str = "provider";

/// The time after which nodes evict a silent node.
pub(super) const SUSPECT_TIMEOUT: &str = "evs.suspect_timeout";

/// The timers that follow [`SUSPECT_TIMEOUT`], and their lengths as percentages of it. The library
/// checks their ratios (`gcomm/src/evs_proto.cpp`).
const DERIVED_TIMERS: [(&str, u64); 6] = [
    ("evs.keepalive_period", 20),
    ("evs.inactive_check_period", 10),
    ("evs.join_retrans_period", 20),
    ("evs.inactive_timeout", 400),
    ("evs.install_timeout", 400),
    ("gmcast.peer_timeout", 100),
];

const OFF: &[&str] = &["OFF"];
const ON: &[&str] = &["ON"];

#[rustfmt::skip]
const SETTINGS: &[Setting] = &[
    // Group communication
    Setting::range(SUSPECT_TIMEOUT, 1500, 3000, "ms").section(PROVIDER).speeding_up().related(&crate::client::sql::names(&DERIVED_TIMERS)),
    Setting::range("gmcast.time_wait", 500, 2000, "ms").section(PROVIDER).speeding_up(),
    Setting::range("pc.announce_timeout", 200, 1000, "ms").section(PROVIDER).speeding_up(),
    Setting::range("evs.send_window", 2, 512, "").section(PROVIDER).related(&["evs.user_send_window"]),
    Setting::choice("evs.use_aggregate", &["false"]).section(PROVIDER),
    Setting::choice("pc.checksum", &["true"]).section(PROVIDER),
    Setting::range("gcs.max_packet_size", 1024, 64_500, "").section(PROVIDER),
    Setting::range("gcs.fc_limit", 1, 1000, "").section(PROVIDER),
    Setting::choice("gcs.fc_factor", &["0.1", "0.5"]).section(PROVIDER),
    // State transfers
    Setting::range("gcache.size", 128, 32_768, "K").section(PROVIDER).part_of(Stress::Snapshots),
    Setting::range("gcache.page_size", 64, 8192, "K").section(PROVIDER).part_of(Stress::Snapshots),
    Setting::range("gcache.keep_pages_size", 64, 8192, "K").section(PROVIDER),
    Setting::choice("gcache.recover", &["no"]).section(PROVIDER),
    Setting::choice("gcs.sync_donor", &["yes"]).section(PROVIDER),
    // Certification and applying
    Setting::choice("cert.optimistic_pa", &["no"]).section(PROVIDER),
    Setting::choice("repl.key_format", &["FLAT8A", "FLAT16"]).section(PROVIDER),
    Setting::range("wsrep_slave_threads", 2, 16, ""),
    Setting::range("wsrep_retry_autocommit", 0, 10, ""),
    Setting::range("wsrep_trx_fragment_size", 1, 4096, ""),
    Setting::choice("wsrep_trx_fragment_unit", &["rows", "statements"]),
    Setting::choice("wsrep_certification_rules", &["optimized"]),
    // Binary log and row events
    Setting::choice("log_bin", &["binlog"]).related(&["sync_binlog", "log_slave_updates"]),
    Setting::range("max_binlog_size", 16, 16_384, "K"),
    Setting::range("binlog_cache_size", 4, 32, "K"),
    Setting::range("binlog_row_event_max_size", 256, 8192, ""),
    Setting::choice("binlog_row_image", &["MINIMAL", "NOBLOB"]),
    // InnoDB
    Setting::range("innodb_buffer_pool_size", 8, 128, "M"),
    Setting::range("innodb_log_file_size", 4, 32, "M").part_of(Stress::Snapshots),
    Setting::range("innodb_log_buffer_size", 2, 16, "M"),
    Setting::range("innodb_max_dirty_pages_pct", 1, 90, ""),
    Setting::range("innodb_io_capacity", 100, 2000, ""),
    Setting::range("innodb_purge_threads", 1, 8, ""),
    Setting::range("innodb_purge_batch_size", 1, 5000, ""),
    // A timeout of 0 would also make the appliers fail.
    Setting::range("innodb_lock_wait_timeout", 1, 5, ""),
    Setting::range("innodb_fill_factor", 10, 100, ""),
    Setting::range("innodb_sort_buffer_size", 64, 1024, "K"),
    Setting::choice("innodb_adaptive_hash_index", ON),
    Setting::choice("innodb_rollback_on_timeout", ON),
    Setting::choice("innodb_stats_persistent", OFF),
    Setting::choice("innodb_flush_method", &["fsync"]).before(11, 0),
    Setting::choice("innodb_snapshot_isolation", &["ON", "OFF"]).since(11, 5),
    // Connections and query plans
    Setting::choice("thread_handling", &["pool-of-threads"]),
    Setting::range("thread_cache_size", 0, 16, ""),
    Setting::range("table_open_cache", 10, 2000, ""),
    Setting::choice("query_cache_type", ON),
    Setting::range("join_cache_level", 0, 8, ""),
    Setting::range("tmp_table_size", 1, 16_384, "K"),
    Setting::choice("optimizer_switch", &["index_condition_pushdown=off", "derived_merge=off", "semijoin=off", "mrr=on"]),
    // Clients. Races are seldom, because each schema change blocks the whole cluster.
    max_value_size(1 << 16),
    Setting::range("race-interval", 1_500, 5_000, "ms").section(ADAPTER),
];

pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release: |path| binary::version(path, "Ver "),
    settings: &[schema::SETTINGS, SETTINGS],
};

/// Returns the server's command-line options for `chosen`.
pub(super) fn server_options(chosen: &Chosen) -> impl Iterator<Item = String> {
    // Crash recovery rolls back the transactions that the binary log lacks.
    let durable = [("sync_binlog", "1"), ("log_slave_updates", "ON")];
    let derived = durable.into_iter().filter(|_| chosen.has("log_bin"));
    chosen.section(SERVER).chain(derived).map(|(name, value)| format!("--{name}={value}"))
}

/// Returns the provider's `options` with those in `chosen` added or replaced.
pub(super) fn with_provider_options(options: &str, chosen: &Chosen) -> String {
    let period = |millis: u64| format!("PT{}S", millis as f64 / 1e3);
    let own = chosen.section(PROVIDER).map(|(name, value)| match chosen.number(name) {
        Some(millis) if value.ends_with("ms") => (name, period(millis)),
        _ => (name, value.to_owned()),
    });
    let derived = chosen.number(SUSPECT_TIMEOUT).into_iter().flat_map(|millis| {
        DERIVED_TIMERS.map(|(name, percent)| (name, period(millis * percent / 100)))
    });
    let added: Vec<_> = own.chain(derived).collect();
    let is_replaced =
        |option: &str| added.iter().any(|it| option.split(['=', ' ']).next() == Some(it.0));
    let kept =
        options.split(';').filter(|it| !it.is_empty() && !is_replaced(it)).map(str::to_owned);
    kept.chain(added.iter().map(|(name, value)| format!("{name}={value}")))
        .collect::<Vec<_>>()
        .join(";")
}
