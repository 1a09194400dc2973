//! The settings of ZooKeeper's servers and clients that can vary.

use std::path::Path;

use super::SERVER_BINARY;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings;
use crate::settings::varied_settings::{Chosen, Release, SERVER, Setting, Table};

/// The value of `syncLimit` without a user configuration, and with a chosen `tickTime`.
pub(super) const SYNC_LIMIT: u32 = 5;
/// Time that a follower gets to catch up with a new leader, if `tickTime` is chosen.
const INIT_LIMIT_MS: u64 = 5_000;

/// The [options](https://zookeeper.apache.org/doc/r3.9.3/zookeeperAdmin.html#sc_configuration) that
/// can vary. A server turns the options that are Java properties into those itself.
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release,
    settings: &[
        &[
            // Servers also limit the timeout of a session to 20 ticks.
            Setting::range("tickTime", 150, 400, "")
                .speeding_up()
                .related(&["syncLimit", "initLimit"]),
            Setting::range("cnxTimeout", 300, 1_000, "").speeding_up(),
            Setting::range("fastleader.maxNotificationInterval", 400, 1_000, "")
                .speeding_up()
                .since(3, 6),
            Setting::range("leader.maxTimeToWaitForEpoch", 500, 2_000, "")
                .speeding_up()
                .since(3, 6),
            Setting::range("snapCount", 10, 10_000, "").part_of(Stress::Snapshots),
            Setting::range("preAllocSize", 8, 1_024, "").part_of(Stress::Snapshots),
            Setting::choice("autopurge.purgeInterval", &["1"]).part_of(Stress::Snapshots),
            Setting::range("snapSizeLimitInKb", 4, 4_096, "").since(3, 6),
            Setting::range("txnLogSizeLimitInKb", 16, 4_096, "").since(3, 6),
            Setting::choice("snapshot.compression.method", &["gz"]).since(3, 6),
            Setting::choice("snapshotSizeFactor", &["-1", "0.01", "1"]),
            Setting::choice("forceSnapshotSync", &["true"]),
            Setting::range("flushDelay", 1, 20, "").since(3, 6),
            Setting::range("maxBatchSize", 1, 1_000, "").since(3, 6),
            Setting::range("globalOutstandingLimit", 6, 1_000, ""),
            Setting::range("request_throttle_max_requests", 4, 100, "").since(3, 6),
            Setting::range("maxResponseCacheSize", 1, 400, "").since(3, 6),
            Setting::range("maxGetChildrenResponseCacheSize", 1, 400, "").since(3, 6),
            Setting::range("commitProcessor.numWorkerThreads", 0, 8, ""),
            Setting::range("commitProcessor.maxReadBatchSize", 1, 100, "").since(3, 6),
            Setting::range("commitProcessor.maxCommitBatchSize", 1, 100, "").since(3, 6),
            Setting::range("nio.numWorkerThreads", 0, 8, ""),
            Setting::range("nio.directBufferBytes", 64, 65_536, ""),
            Setting::range("leader.maxConcurrentSnapSyncs", 1, 3, "").since(3, 6),
            Setting::range("leader.maxConcurrentDiffSyncs", 1, 3, "").since(3, 6),
            Setting::choice("leader.closeSocketAsync", &["true"]).since(3, 7),
            Setting::choice("learner.closeSocketAsync", &["true"]).since(3, 7),
            Setting::choice("learner.asyncSending", &["true"]).since(3, 7),
            Setting::choice("forward_learner_requests_to_commit_processor_disabled", &["true"])
                .since(3, 7),
            Setting::choice("enableEagerACLCheck", &["true"]).since(3, 6),
            Setting::choice("standaloneEnabled", &["false"]),
            Setting::choice("localSessionsEnabled", &["true"])
                .related(&["localSessionsUpgradingEnabled"]),
            Setting::choice(
                "serverCnxnFactory",
                &["org.apache.zookeeper.server.NettyServerCnxnFactory"],
            ),
            Setting::choice(
                "watchManagerName",
                &["org.apache.zookeeper.server.watch.WatchManagerOptimized"],
            )
            .since(3, 6),
        ],
        &[
            varied_settings::REQUESTS.since(3, 6),
            varied_settings::max_value_size(16_384),
            varied_settings::RACE_INTERVAL,
        ],
    ],
};

/// Returns the release in the name of the server's JAR file. Debian's `zookeeper.jar` is a link to
/// such a file.
fn release(jar: &Path) -> Option<Release> {
    let jar = jar.canonicalize().ok()?;
    let mut numbers = jar.file_name()?.to_str()?.strip_prefix("zookeeper-")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Returns the configuration lines for the `chosen` settings, and for those that depend on them.
pub(super) fn lines(chosen: &Chosen) -> String {
    let mut text = String::new();
    if let Some(tick) = chosen.number("tickTime") {
        text += &format!("syncLimit={SYNC_LIMIT}\ninitLimit={}\n", INIT_LIMIT_MS.div_ceil(tick));
    }
    // By default, each of the many logs would take 64 MB.
    if ["snapCount", "snapSizeLimitInKb", "txnLogSizeLimitInKb"].iter().any(|it| chosen.has(it)) {
        text += "preAllocSize=8\n";
    }
    // Without an upgrade, a local session cannot create ephemeral znodes.
    if chosen.has("localSessionsEnabled") {
        text += "localSessionsUpgradingEnabled=true\n";
    }
    chosen.section(SERVER).fold(text, |text, (name, value)| text + name + "=" + value + "\n")
}
