//! The settings of NATS servers, streams and clients that can vary.

use serde_json::Value as Json;

use super::SERVER_BINARY;
use crate::settings::binary;
use crate::settings::varied_settings;
use crate::settings::varied_settings::{ADAPTER, Chosen, Setting, Table};

/// The sections for the blocks of a server's configuration, and for that of the stream.
pub(super) const JETSTREAM: &str = "jetstream";
pub(super) const CLUSTER: &str = "cluster";
const STREAM: &str = "stream";

/// Speeds up the servers' monotonic clocks, because the timers of Raft cannot be configured.
pub(super) const TIMER_SPEED: &str = "timer-speed";

/// Returns the value of [`TIMER_SPEED`].
pub(super) fn timer_speed(chosen: &Chosen) -> u16 {
    chosen.number(TIMER_SPEED).map_or(1, |factor| factor as u16)
}

/// The [options](https://docs.nats.io/running-a-nats-service/configuration) that can vary.
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release: |path| binary::version(path, ": v"),
    settings: &[&[
        Setting::range(TIMER_SPEED, 4, 10, "").section(ADAPTER).speeding_up(),
        // Pings replace a route that a partition has stalled, long before TCP would retransmit.
        Setting::range("ping_interval", 250, 1_000, "ms").speeding_up(),
        Setting::range("ping_max", 2, 5, ""),
        Setting::range("write_deadline", 50, 10_000, "ms"),
        Setting::range("max_pending", 1, 64, "MB").related(&["max_payload"]),
        Setting::choice("disable_sublist_cache", &["true"]),
        Setting::choice("no_fast_producer_stall", &["true"]).since(2, 11),
        Setting::range("max_outstanding_catchup", 1, 32_768, "KB").section(JETSTREAM).since(2, 9),
        Setting::range("max_buffered_msgs", 4, 10_000, "").section(JETSTREAM).since(2, 11),
        Setting::range("max_buffered_size", 1, 128, "MB").section(JETSTREAM).since(2, 11),
        Setting::range("request_queue_limit", 20, 10_000, "").section(JETSTREAM).since(2, 11),
        Setting::range("meta_compact", 1, 1_000, "").section(JETSTREAM).since(2, 14),
        Setting::choice("cipher", &["chacha", "aes"]).section(JETSTREAM).since(2, 9).related(&[
            "key",
            "ek",
            "encryption_key",
            "tpm",
        ]),
        Setting::choice("cluster.pool_size", &["-1", "1", "5"]).section(CLUSTER).since(2, 10),
        Setting::choice("cluster.compression", &["s2_fast", "s2_best", "s2_auto"])
            .section(CLUSTER)
            .since(2, 10),
        Setting::choice("stream.compression", &["s2"]).section(STREAM).since(2, 10),
        Setting::range("stream.first_seq", 2, 1 << 40, "").section(STREAM).since(2, 10),
        Setting::range("stream.max_msgs_per_subject", 2, 64, "").section(STREAM),
        Setting::choice("blocks", &["small"]).section(ADAPTER),
        Setting::varied("consumers").since(2, 9),
        varied_settings::REQUESTS,
        varied_settings::max_value_size(65_536),
        varied_settings::RACE_INTERVAL,
    ]],
};

/// A size limit for which a new stream gets the smallest blocks, of 32 KB. It keeps them after the
/// limit is removed, until its server restarts: see `autoTuneFileStorageBlockSize` in nats-server's
/// `stream.go`.
pub(super) const SMALL_BLOCKS_MAX_BYTES: u64 = 100_000;

/// Returns the chosen options of `section`, without the prefix that names the section.
fn options<'a>(chosen: &'a Chosen, section: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    chosen.section(section).map(|(name, value)| (name.rsplit('.').next().unwrap_or(name), value))
}

/// Returns the chosen options of `section` as lines of a configuration file.
pub(super) fn lines(chosen: &Chosen, section: &str) -> String {
    let line = |(name, value): (&str, &str)| match name {
        // A cipher has no effect without a key.
        "cipher" => format!("cipher: {value}\nkey: rashomon\n"),
        // These are network timeouts, and the network does not speed up.
        _ if value.ends_with("ms") => {
            let time = chosen.number(name).unwrap_or(0) * u64::from(timer_speed(chosen));
            format!("{name}: \"{time}ms\"\n")
        }
        _ => format!("{name}: {value}\n"),
    };
    options(chosen, section).map(line).collect()
}

/// Adds the chosen options to the configuration of a `stream`.
pub(super) fn configure_stream(stream: &mut Json, chosen: &Chosen) {
    for (name, value) in options(chosen, STREAM) {
        // A log must keep all its messages.
        if name != "max_msgs_per_subject" || stream.get(name).is_some() {
            stream[name] = value.parse::<u64>().map_or_else(|_| value.into(), Json::from);
        }
    }
}
