//! The settings of RabbitMQ that can vary without weakening its guarantees (`rabbit.schema`, and the
//! environments of the applications `rabbit` and `aten`).

use std::collections::BTreeMap;

use super::SERVER_BINARY;
use super::version::Version;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{ADAPTER, Chosen, REQUESTS, Setting, Table, max_value_size};

/// The section of `advanced.config`, whose settings are named `application.key`.
const ADVANCED: &str = "advanced";

/// The interval of the failure detector of quorum queues, in milliseconds.
pub(super) const POLL_INTERVAL: &str = "aten.poll_interval";
/// The queue's argument that limits its length.
pub(super) const MAX_LENGTH: &str = "x-max-length";

#[rustfmt::skip]
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release: |script| Version::installed(script).map(|it| (it.0, it.1)),
    settings: &[&[
        Setting::range(POLL_INTERVAL, 300, 1000, "").section(ADVANCED).speeding_up(),
        Setting::range("net_ticktime", 4, 8, ""),
        Setting::range("raft.wal_max_size_bytes", 16_384, 1 << 26, "").part_of(Stress::Snapshots),
        Setting::range("raft.segment_max_entries", 8, 4096, "").part_of(Stress::Snapshots),
        Setting::range("raft.wal_max_entries", 32, 100_000, "").since(3, 9),
        Setting::range("raft.wal_max_batch_size", 1, 4096, "").since(3, 9),
        Setting::range("raft.wal_hibernate_after", 1, 1000, "").since(3, 9),
        Setting::range("raft.snapshot_chunk_size", 64, 1 << 20, "").since(3, 9),
        Setting::range("rabbit.quorum_commands_soft_limit", 1, 256, "").section(ADVANCED),
        Setting::range("rabbit.quorum_tick_interval", 100, 5000, "").section(ADVANCED),
        Setting::range("rabbit.channel_tick_interval", 100, 60_000, "").section(ADVANCED),
        Setting::range("collect_statistics_interval", 100, 5000, ""),
        Setting::range("delegate_count", 1, 16, ""),
        // These affect only mirrored queues.
        Setting::range("mirroring_sync_batch_size", 1, 4096, "").before(4, 0),
        Setting::range("queue_index_embed_msgs_below", 0, 4096, "").before(4, 0),
        Setting::range("rabbit.queue_index_max_journal_entries", 16, 32_768, "").section(ADVANCED).before(4, 0),
        Setting::range(MAX_LENGTH, 10, 10_000, "").section(ADAPTER).since(3, 9),
        max_value_size(1 << 18),
        REQUESTS,
        Setting::range("race-interval", 1_000, 5_000, "ms").section(ADAPTER),
    ]],
};

/// Returns the text of `advanced.config`.
pub(super) fn advanced_configuration(chosen: &Chosen) -> String {
    let mut applications: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, value) in chosen.section(ADVANCED) {
        let (application, key) = name.split_once('.').expect("the name has an application");
        applications.entry(application).or_default().push(format!("{{{key}, {value}}}"));
    }
    let terms =
        applications.iter().map(|(name, keys)| format!("{{{name}, [{}]}}", keys.join(", ")));
    format!("[{}].\n", terms.collect::<Vec<_>>().join(", "))
}
