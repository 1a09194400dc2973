//! The settings of etcd's members: those that can vary, and their configuration files.

use std::path::Path;

use super::{SERVER_BINARY, version};
use crate::settings::binary;
use crate::settings::binary::CommonSettings;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings;
use crate::settings::varied_settings::{SERVER, Setting, Table};

/// Number of heartbeat intervals in an election timeout, as in etcd's defaults.
pub(super) const ELECTION_TICKS: u64 = 10;

/// The [options](https://etcd.io/docs/v3.5/op-guide/configuration/) that can vary.
pub(super) const TUNING: Table = Table {
    binary: &SERVER_BINARY,
    release: |path| binary::version(path, "etcd Version: "),
    settings: &[
        &[
            Setting::range("heartbeat-interval", 15, 40, "")
                .speeding_up()
                .related(&["election-timeout"]),
            // The check rejects a new member until all members have been connected for 5 s.
            Setting::choice("strict-reconfig-check", &["false"]).speeding_up(),
            Setting::choice("pre-vote", &["true", "false"]).since(3, 4),
            Setting::choice("initial-election-tick-advance", &["false"]).since(3, 4),
            Setting::range("snapshot-count", 2, 2_000, "").part_of(Stress::Snapshots),
            Setting::range("snapshot-catchup-entries", 1, 2_000, "")
                .since(3, 6)
                .part_of(Stress::Snapshots),
            Setting::range("max-snapshots", 2, 5, "").before(3, 8),
            Setting::range("max-wals", 1, 5, ""),
            Setting::range("backend-batch-interval", 1, 10_000, "ms").since(3, 4),
            Setting::range("backend-batch-limit", 1, 10_000, "").since(3, 4),
            Setting::choice("backend-bbolt-freelist-type", &["array"]).since(3, 5),
            // At least 1 s, because 3.4.23 can panic if it compacts while starting.
            Setting::range("auto-compaction-retention", 1_000, 10_000, "ms")
                .since(3, 3)
                .related(&["auto-compaction-mode"]),
            Setting::range("compaction-batch-limit", 1, 1_000, "").since(3, 6),
            Setting::range("compaction-sleep-interval", 1, 100, "ms").since(3, 6),
            Setting::range("watch-progress-notify-interval", 100, 5_000, "ms").since(3, 6),
            Setting::choice("bootstrap-defrag-threshold-megabytes", &["1"]).since(3, 6),
        ],
        &[
            Setting::choice("experimental-backend-bbolt-freelist-type", &["map"])
                .since(3, 4)
                .before(3, 5),
            Setting::range("experimental-compaction-batch-limit", 1, 1_000, "")
                .since(3, 4)
                .before(3, 6),
            Setting::range("experimental-watch-progress-notify-interval", 100, 5_000, "ms")
                .since(3, 5)
                .before(3, 6),
            Setting::choice("experimental-bootstrap-defrag-threshold-megabytes", &["1"])
                .since(3, 5)
                .before(3, 6),
            Setting::choice("experimental-txn-mode-write-with-shared-buffer", &["false"])
                .since(3, 5)
                .before(3, 7),
        ],
        &[
            varied_settings::REQUESTS.since(3, 3),
            varied_settings::max_value_size(65_536),
            varied_settings::RACE_INTERVAL,
        ],
    ],
};

/// Returns the options that every member gets for the settings in `common`.
pub(super) async fn extra_settings(
    program: &Path,
    common: &CommonSettings,
) -> Vec<(&'static str, String)> {
    let chosen = &common.chosen;
    let mut settings = match common.has_stress(Stress::Snapshots) {
        true => frequent_snapshot_flags(program, common.upgrade.as_deref()).await,
        false => Vec::new(),
    };
    settings.retain(|(name, _)| !chosen.has(name));
    settings.extend(chosen.section(SERVER).map(|(name, value)| (name, value.to_owned())));
    if let Some(heartbeat) = chosen.number("heartbeat-interval") {
        settings.push(("election-timeout", (heartbeat * ELECTION_TICKS).to_string()));
    }
    if chosen.has("auto-compaction-retention") {
        settings.push(("auto-compaction-mode", "periodic".into()));
    }
    settings
}

/// Returns the etcd flags for `snapshots=frequent`. A follower gets a snapshot if it lags by more
/// than `snapshot-catchup-entries`, which older releases fix at 5,000. A flag is used only if both
/// `program` and the `upgrade` binary accept it.
async fn frequent_snapshot_flags(
    program: &Path,
    upgrade: Option<&Path>,
) -> Vec<(&'static str, String)> {
    let mut settings = vec![("snapshot-count", "50".to_owned())];
    for flag in ["snapshot-catchup-entries", "experimental-snapshot-catchup-entries"] {
        let argument = format!("--{flag}=50");
        if version::accepts_flag(program, &argument).await
            && version::accepts_flag(upgrade.unwrap_or(program), &argument).await
        {
            settings.push((flag, "50".into()));
            break;
        }
    }
    settings
}

/// Settings that are removed from the user's configuration, because they refer to paths outside the
/// test's directories or to the user's own cluster.
const REMOVED_SETTINGS: [&str; 10] = [
    "wal-dir",
    "log-outputs",
    "initial-cluster-state",
    "discovery",
    "discovery-srv",
    "force-new-cluster",
    "listen-metrics-urls",
    "client-transport-security",
    "peer-transport-security",
    "proxy",
];

/// Returns the YAML `config` without [`REMOVED_SETTINGS`], and with the values in `settings`
/// overriding those in `config`.
pub(super) fn merge_config(config: &str, settings: &[(&str, String)]) -> String {
    let is_removed = |name: &str| {
        REMOVED_SETTINGS.contains(&name) || settings.iter().any(|(ours, _)| *ours == name)
    };
    let (mut text, mut skipping) = (String::new(), false);
    for line in config.lines() {
        // Indented lines, list entries, comments and blank lines belong to the key before them.
        if !line.is_empty() && !line.starts_with([' ', '\t', '-', '#']) {
            let name = line.split(':').next().unwrap_or_default();
            skipping = is_removed(name.trim().trim_matches(['"', '\'']));
        }
        if !skipping {
            text += &format!("{line}\n");
        }
    }
    for (name, value) in settings {
        // In a file, an interval is a number of nanoseconds.
        text += &match value.strip_suffix("ms").filter(|_| name.ends_with("-interval")) {
            Some(milliseconds) => format!("{name}: {milliseconds}000000\n"),
            None => format!("{name}: {value}\n"),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_paths_are_removed_from_the_configuration() {
        let config = "name: a\nwal-dir: /var/lib/wal\nlog-outputs:\n- /var/log/etcd\n'data-dir': /x\n\
                      client-transport-security:\n  cert-file: /c\nquota-backend-bytes: 7\n";
        let merged = merge_config(config, &[("name", "n1".into()), ("data-dir", "/run/n1".into())]);
        assert_eq!(merged, "quota-backend-bytes: 7\nname: n1\ndata-dir: /run/n1\n");
    }

    #[tokio::test]
    async fn chosen_settings_reach_a_file_with_those_that_depend_on_them() {
        let text = "etcd:snapshots=frequent,snapshot-count=7,heartbeat-interval=20,\
                    backend-batch-interval=5ms,auto-compaction-retention=1000ms,requests=varied";
        let common = text.parse::<super::super::Etcd>().unwrap().common;
        assert_eq!(
            merge_config("election-timeout: 9", &extra_settings(Path::new("/"), &common).await),
            "auto-compaction-retention: 1000ms\nbackend-batch-interval: 5000000\n\
             heartbeat-interval: 20\nsnapshot-count: 7\nelection-timeout: 200\n\
             auto-compaction-mode: periodic\n"
        );
    }
}
