//! Parses the settings of a built-in store, and derives its nodes' configuration from them.

use std::path::PathBuf;
use std::time::Duration;

use rashomon_harness::internal::system::properties::PROGRESS_TIMEOUT;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_stores::internal::catalogue::Store;
use rashomon_stores::internal::node::config::{QuorumSizes, Snapshots, Timing};
use rashomon_stores::internal::raft::read::ReadMode;
use rashomon_stores::internal::raft::settings::{Election, Settings};
use rashomon_stores::internal::unknown_name::UnknownName;
use rashomon_stores::node::Config;
use rashomon_stores::replica::NodeId;

/// Snapshot settings that are small enough for a test of a few seconds to compact logs and to send
/// multi-chunk snapshots to followers.
const SNAPSHOT_SETTINGS: Snapshots = Snapshots { every: 500, chunk_bytes: 8 << 10 };

/// Parses a built-in store and its settings. Unlike `Store`'s own parser, this accepts every form
/// of [`parse_duration`] in `election=MIN..MAX`.
///
/// # Errors
/// Fails if the store or one of its settings is unknown or invalid.
pub fn parse_store(text: &str) -> Result<Store, UnknownName> {
    text.parse().or_else(|error| {
        convert_election_timeouts_to_ms(text).and_then(|text| text.parse().ok()).ok_or(error)
    })
}

/// Rewrites the bounds of the `election=MIN..MAX` setting in milliseconds. Returns `None` if the
/// setting is missing or invalid.
fn convert_election_timeouts_to_ms(text: &str) -> Option<String> {
    let range = text.split([':', ',']).find_map(|setting| setting.strip_prefix("election="))?;
    let (min, max) = range.split_once("..")?;
    // Reject a range in which only one bound has a unit. It is ambiguous: in `1..2000ms`, the `1`
    // would mean one second.
    if min.ends_with(char::is_alphabetic) != max.ends_with(char::is_alphabetic) {
        return None;
    }
    let (min, max) = (parse_duration(min).ok()?.as_millis(), parse_duration(max).ok()?.as_millis());
    Some(text.replacen(range, &format!("{min}ms..{max}ms"), 1))
}

/// Returns how long a healed cluster may go without progress, given its longest election timeout. A
/// leader waits ten of those for a new member, and several elections may fail.
pub fn progress_timeout(election_max_ms: u64) -> Duration {
    PROGRESS_TIMEOUT.max(30 * Duration::from_millis(election_max_ms))
}

/// The replication protocol that the nodes run, with its settings.
#[derive(Clone, Debug)]
pub struct ProtocolSettings {
    /// The store's name, including its settings.
    pub name: String,
    /// Heartbeat interval and timeouts.
    pub timing: Timing,
    /// The mode in which reads are served.
    pub reads: ReadMode,
    /// Whether clients may retry an indeterminate operation.
    pub retries_safe: bool,
}

impl From<Store> for ProtocolSettings {
    fn from(store: Store) -> Self {
        ProtocolSettings {
            name: store.to_string(),
            timing: timing_of(store),
            reads: read_mode_of(store),
            retries_safe: store.executes_once(),
        }
    }
}

impl ProtocolSettings {
    /// Returns the settings that all nodes share, as the configuration of a node without peers.
    pub fn config(&self, bug: Option<&str>) -> Config {
        Config {
            id: NodeId(1),
            listen: ([127, 0, 0, 1], 0).into(),
            peers: Default::default(),
            members: None,
            data_dir: PathBuf::new(),
            store: self.name.clone(),
            bug: bug.map(str::to_owned),
            seed: 0,
            cluster: String::new(),
            timing: self.timing,
            reads: self.reads,
            quorums: QuorumSizes::default(),
            snapshots: SNAPSHOT_SETTINGS,
            trace: None,
        }
    }
}

/// Returns the settings that the nodes of `store` have in a live run.
pub fn live_config(store: Store, bug: Option<&str>) -> Config {
    ProtocolSettings::from(store).config(bug)
}

/// Returns the heartbeat interval and election timeouts of `store`. If the user has set an election
/// timeout, the heartbeat interval is at most a fifth of the minimum election timeout.
fn timing_of(store: Store) -> Timing {
    let default = Timing::default();
    match store {
        Store::Raft(Settings { election: Some(Election { min_ms, max_ms }), .. }) => Timing {
            heartbeat_ms: default.heartbeat_ms.min(min_ms / 5),
            election_min_ms: min_ms,
            election_max_ms: max_ms,
            ..default
        },
        _ => default,
    }
}

fn read_mode_of(store: Store) -> ReadMode {
    match store {
        Store::Raft(settings) => settings.reads,
        _ => ReadMode::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_timeouts_accept_plain_seconds() {
        let name = |text: &str| parse_store(text).ok().map(|store| store.to_string());
        assert!(name("raft:election=1..2").is_some());
        assert_eq!(name("raft:election=1..2"), name("raft:election=1s..2s"));
        assert_eq!(name("raft:election=1..2000ms"), None);
    }
}
