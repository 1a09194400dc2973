//! The configuration of a node, which the harness passes to node processes as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::catalogue::{ClusterSizeError, Store};
use crate::paxos::settings::Settings;
use crate::paxos::{self, QuorumError};
use crate::raft::read::ReadMode;
use crate::raft::{self, settings};
use crate::replica::NodeId;
use crate::unknown_name::UnknownName;
use crate::{eventual, single};

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This node's number, from 1.
    pub id: NodeId,
    /// Address to listen on. With port 0, the operating system chooses a port.
    #[serde(default = "default_listen_address")]
    pub listen: SocketAddr,
    /// Base URL at which this node reaches each peer, such as `http://127.0.0.1:4002`. Nodes that
    /// join the cluster later need not be listed.
    #[serde(default)]
    pub peers: BTreeMap<NodeId, String>,
    /// The cluster's initial members; defaults to this node and all its peers. Every node must be
    /// given the same set, even a node that joins later and so is not in the set. Later membership
    /// changes are replicated by the store itself.
    #[serde(default)]
    pub members: Option<BTreeSet<NodeId>>,
    /// Directory for the node's data; created if it does not exist.
    pub data_dir: PathBuf,
    /// The store to run: a [`Store`] with its settings, or the name of a custom protocol passed to
    /// [`Node::start_core`](super::Node::start_core).
    #[serde(default = "default_store")]
    pub store: String,
    /// The name of a planted bug, from [`Store::mutants`].
    #[serde(default)]
    pub bug: Option<String>,
    /// Seed for the node's random number generator. It is mixed with the node's id and restart
    /// count.
    #[serde(default)]
    pub seed: u64,
    /// Name of the cluster. Nodes reject messages and data from other clusters, so a process left
    /// over from another run does no harm.
    #[serde(default = "default_cluster")]
    pub cluster: String,
    /// Heartbeat interval, election timeouts and request timeout.
    #[serde(default)]
    pub timing: Timing,
    /// Method that Raft uses to serve reads.
    #[serde(default)]
    pub reads: ReadMode,
    /// Quorum sizes for the `paxos` store.
    #[serde(default)]
    pub quorums: QuorumSizes,
    /// Log compaction settings.
    #[serde(default)]
    pub snapshots: Snapshots,
    /// File to which the node appends its events with their vector clocks
    /// ([`crate::observe::trace`]). Tracing is off if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<PathBuf>,
}

fn default_listen_address() -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0)
}

fn default_store() -> String {
    Store::default().to_string()
}

fn default_cluster() -> String {
    "rashomon".to_owned()
}

/// The timeouts of a node, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// Interval between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Minimum election timeout; also the timeout for messages to peers.
    pub election_min_ms: u64,
    /// Maximum election timeout.
    pub election_max_ms: u64,
    /// Timeout for a client's request.
    pub request_timeout_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            heartbeat_ms: 50,
            election_min_ms: 300,
            election_max_ms: 600,
            request_timeout_ms: 2000,
        }
    }
}

/// Paxos quorum sizes. An omitted size is derived from the other one; if both are omitted, both are
/// majorities.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct QuorumSizes {
    /// Size of the prepare (phase 1) quorum.
    pub prepare: Option<u16>,
    /// Size of the accept (phase 2) quorum.
    pub accept: Option<u16>,
}

/// Settings for log compaction and snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Snapshots {
    /// Number of applied entries after which the log is compacted.
    pub every: u64,
    /// Size of the chunks in which a snapshot is sent to another node, in bytes.
    pub chunk_bytes: usize,
}

impl Default for Snapshots {
    fn default() -> Self {
        let raft::Options { snapshot_every, snapshot_chunk_bytes, .. } = raft::Options::default();
        Snapshots { every: snapshot_every, chunk_bytes: snapshot_chunk_bytes }
    }
}

/// Maximum configurable snapshot chunk size, in bytes. A chunk of this size fits in a message even
/// if every byte is escaped.
const CHUNK_BYTES_MAX: usize = 1 << 20;

impl Timing {
    pub(super) fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.request_timeout_ms)
    }

    /// Returns how long the protocol waits for other nodes before it fails a request. This is
    /// shorter than the HTTP request timeout, so that the client gets the protocol's error, which
    /// states whether the request may have taken effect.
    fn core_timeout(&self) -> Duration {
        self.request_timeout() * 3 / 4
    }

    pub(super) fn link_timeout(&self) -> Duration {
        Duration::from_millis(self.election_min_ms)
    }
}

/// Error for an invalid node configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A node has id 0, but ids start at 1.
    #[error("node numbers start at 1, but there is a node 0")]
    NodeZero,
    /// A peer has this node's own number.
    #[error("{0} is among its own peers; list only the other nodes in `peers`")]
    OwnPeer(NodeId),
    /// The member list is empty.
    #[error("`members` must list at least one node; omit it to default to this node and its peers")]
    NoMembers,
    /// A single-node store has peers or other members.
    #[error("the store {0} has exactly one node: it cannot have peers or other members")]
    NotAlone(Store),
    /// A peer's address is invalid.
    #[error(
        "the address of {peer}, {url:?}, is invalid: {why}; use the form http://127.0.0.1:4002"
    )]
    PeerUrl {
        /// The peer whose address is invalid.
        peer: NodeId,
        /// The invalid address.
        url: String,
        /// Reason that the address is invalid.
        why: String,
    },
    /// The timeouts are inconsistent.
    #[error(
        "timing must satisfy 0 < heartbeat_ms < election_min_ms <= election_max_ms and \
         0 < request_timeout_ms, not {0:?}"
    )]
    Timing(Timing),
    /// The snapshot settings are out of range.
    #[error(
        "invalid snapshot settings {0:?}: `every` must be positive, and `chunk_bytes` must be \
         from 1 to {CHUNK_BYTES_MAX}"
    )]
    Snapshots(Snapshots),
    /// Quorums might not intersect, or are larger than the cluster.
    #[error(transparent)]
    Quorums(#[from] QuorumError),
    /// The store's settings do not support the cluster size.
    #[error(transparent)]
    Nodes(#[from] ClusterSizeError),
    /// The store or its bug is not in the catalogue.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
}

impl Config {
    /// Returns the cluster's initial members, sorted.
    pub(crate) fn members(&self) -> Vec<NodeId> {
        if let Some(members) = &self.members {
            return members.iter().copied().collect();
        }
        let mut members: Vec<NodeId> = self.peers.keys().copied().collect();
        members.push(self.id);
        members.sort_unstable();
        members
    }

    /// Validates the configuration for a built-in store.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        self.check_common_settings()?;
        self.check_store(self.store.parse()?)
    }

    /// Validates the settings that do not depend on the store.
    pub(super) fn check_common_settings(&self) -> Result<(), ConfigError> {
        let members = self.members();
        if [&self.id].into_iter().chain(self.peers.keys()).chain(&members).any(|id| id.0 == 0) {
            return Err(ConfigError::NodeZero);
        }
        if members.is_empty() {
            return Err(ConfigError::NoMembers);
        }
        if self.peers.contains_key(&self.id) {
            return Err(ConfigError::OwnPeer(self.id));
        }
        for (peer, url) in &self.peers {
            check_url(url).map_err(|why| ConfigError::PeerUrl {
                peer: *peer,
                url: url.clone(),
                why,
            })?;
        }
        let Timing { heartbeat_ms, election_min_ms, election_max_ms, request_timeout_ms } =
            self.timing;
        let in_order = 0 < heartbeat_ms
            && heartbeat_ms < election_min_ms
            && election_min_ms <= election_max_ms
            && 0 < request_timeout_ms;
        if !in_order {
            return Err(ConfigError::Timing(self.timing));
        }
        let Snapshots { every, chunk_bytes } = self.snapshots;
        if every == 0 || !(1..=CHUNK_BYTES_MAX).contains(&chunk_bytes) {
            return Err(ConfigError::Snapshots(self.snapshots));
        }
        Ok(())
    }

    fn check_store(&self, store: Store) -> Result<(), ConfigError> {
        let members = self.members();
        if store.is_single_node() && members != [self.id] {
            return Err(ConfigError::NotAlone(store));
        }
        if !matches!(store, Store::Paxos(_)) {
            store.check_nodes(members.len())?;
        }
        store.check_bug(self.bug.as_deref())?;
        let settings = match store {
            Store::Paxos(settings) => settings,
            _ => Settings::DEFAULT,
        };
        self.quorums(settings).quorums(members.len())?;
        Ok(())
    }

    /// Returns the options for the Raft core.
    pub(crate) fn raft_options(
        &self,
        settings: settings::Settings,
    ) -> Result<raft::Options, UnknownName> {
        Ok(raft::Options {
            heartbeat: Duration::from_millis(self.timing.heartbeat_ms),
            election_min: Duration::from_millis(self.timing.election_min_ms),
            election_max: Duration::from_millis(self.timing.election_max_ms),
            reads: self.reads,
            isolation: settings.isolation,
            snapshot_every: self.snapshots.every,
            snapshot_chunk_bytes: self.snapshots.chunk_bytes,
            bug: self.bug.as_deref().map(str::parse).transpose()?,
            ..raft::Options::default()
        })
    }

    /// Returns the Paxos quorum sizes. The `quorums` field takes precedence over the store's
    /// settings.
    fn quorums(&self, settings: Settings) -> Settings {
        let QuorumSizes { prepare, accept } = self.quorums;
        Settings { prepare, accept, competes: false }.or(settings)
    }

    /// Returns the options for the CASPaxos core.
    pub(crate) fn paxos_options(&self, settings: Settings) -> Result<paxos::Options, UnknownName> {
        let Settings { prepare, accept, competes } = self.quorums(settings);
        let defaults = paxos::Options::default();
        Ok(paxos::Options {
            trust: if competes { Duration::ZERO } else { defaults.trust },
            prepare_quorum: prepare.map(usize::from),
            accept_quorum: accept.map(usize::from),
            patience: self.timing.core_timeout(),
            change_limit: self.timing.core_timeout(),
            bug: self.bug.as_deref().map(str::parse).transpose()?,
            ..defaults
        })
    }

    /// Returns the options for the single-node core.
    pub(crate) fn single_options(&self) -> single::Options {
        single::Options { snapshot_every: self.snapshots.every }
    }

    /// Returns the options for the eventual store's core.
    pub(crate) fn eventual_options(
        &self,
        settings: crate::eventual::settings::Settings,
    ) -> Result<eventual::Options, UnknownName> {
        Ok(eventual::Options {
            settings,
            patience: self.timing.core_timeout(),
            bug: self.bug.as_deref().map(str::parse).transpose()?,
            ..eventual::Options::default()
        })
    }
}

pub(super) fn check_url(url: &str) -> Result<(), String> {
    let parsed = reqwest::Url::parse(url).map_err(|error| error.to_string())?;
    if parsed.scheme() != "http" {
        return Err(format!("the URL scheme must be http, not {:?}", parsed.scheme()));
    }
    if parsed.host().is_none() { Err("the URL has no host".to_owned()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Config {
        serde_json::from_str(json).expect(json)
    }

    #[test]
    fn minimal_config_gets_defaults() {
        let config = parse(r#"{"id": 2, "data_dir": "d", "peers": {"1": "http://127.0.0.1:1"}}"#);
        assert_eq!(config.validate(), Ok(()));
        assert_eq!(config.members(), [NodeId(1), NodeId(2)]);
        assert_eq!(config.listen.to_string(), "127.0.0.1:0");
        assert_eq!((config.store.as_str(), config.bug.as_ref()), ("raft", None));
        assert_eq!(config.timing, Timing::default());
        let json = serde_json::to_string(&config).expect("JSON");
        assert_eq!(parse(&json), config);
    }

    #[test]
    fn unknown_and_missing_fields_are_rejected() {
        for json in [
            r#"{"id": 1, "data_dir": "d", "bugs": "stale-read"}"#,
            r#"{"id": 1, "data_dir": "d", "timing": {"heartbeat": 5}}"#,
            r#"{"id": 1}"#,
        ] {
            assert!(serde_json::from_str::<Config>(json).is_err(), "{json}");
        }
    }

    #[test]
    fn invalid_config_is_rejected_with_a_reason() {
        let cases = [
            (r#""id": 0"#, "start at 1"),
            (r#""id": 1, "peers": {"0": "http://127.0.0.1:1"}"#, "start at 1"),
            (r#""id": 1, "members": [0, 1]"#, "start at 1"),
            (r#""id": 1, "members": []"#, "at least one"),
            (r#""id": 1, "peers": {"1": "http://127.0.0.1:1"}"#, "n1 is among its own peers"),
            (r#""id": 1, "peers": {"2": "127.0.0.1:1"}"#, "the address of n2"),
            (r#""id": 1, "peers": {"2": "https://127.0.0.1:1"}"#, "scheme"),
            (r#""id": 1, "timing": {"heartbeat_ms": 0}"#, "heartbeat_ms"),
            (r#""id": 1, "timing": {"heartbeat_ms": 300}"#, "heartbeat_ms"),
            (r#""id": 1, "timing": {"election_min_ms": 700}"#, "election_max_ms"),
            (r#""id": 1, "timing": {"request_timeout_ms": 0}"#, "request_timeout_ms"),
            (r#""id": 1, "snapshots": {"every": 0}"#, "every"),
            (r#""id": 1, "snapshots": {"chunk_bytes": 2000000}"#, "chunk_bytes"),
            (r#""id": 1, "quorums": {"prepare": 2}"#, "are invalid for 1 nodes"),
            (
                r#""id": 1, "members": [1, 2, 3], "quorums": {"prepare": 1, "accept": 2}"#,
                "more than 3",
            ),
            (r#""id": 1, "store": "rafts""#, "raft"),
            (r#""id": 1, "bug": "stale-raed""#, "did you mean stale-read?"),
            (r#""id": 1, "store": "single", "bug": "stale-read""#, "known: none"),
            (r#""id": 1, "store": "single", "members": [1, 2]"#, "exactly one node"),
            (r#""id": 1, "store": "eventual:r=2""#, "more nodes"),
            (r#""id": 1, "store": "eventual", "bug": "wall-clok""#, "wall-clock"),
        ];
        for (fields, reason) in cases {
            let config = parse(&format!(r#"{{"data_dir": "d", {fields}}}"#));
            let error = config.validate().expect_err(fields).to_string();
            assert!(error.contains(reason), "{fields}: {error}");
        }
    }
}
