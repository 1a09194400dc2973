//! Finds a system by its name or file.

use std::sync::Arc;

use rashomon_harness::system::System;

use super::{databases, maelstrom, store_file};
use crate::builtin::system::{EVENTUAL, PAXOS, RAFT, SINGLE};
use crate::entry::{SystemEntry, needs_feature};

/// All systems under test that this build supports.
pub static ALL: &[SystemEntry] = &[
    RAFT,
    PAXOS,
    SINGLE,
    EVENTUAL,
    #[cfg(all(target_os = "linux", feature = "etcd"))]
    databases::etcd::ETCD,
    #[cfg(all(target_os = "linux", feature = "nats"))]
    databases::nats::NATS,
    #[cfg(all(target_os = "linux", feature = "postgres"))]
    databases::postgres::POSTGRES,
    #[cfg(all(target_os = "linux", feature = "patroni"))]
    databases::patroni::PATRONI,
    #[cfg(all(target_os = "linux", feature = "galera"))]
    databases::galera::GALERA,
    #[cfg(all(target_os = "linux", feature = "rabbitmq"))]
    databases::rabbitmq::RABBITMQ,
    #[cfg(all(target_os = "linux", feature = "redis"))]
    databases::redis::REDIS,
    #[cfg(all(target_os = "linux", feature = "redis"))]
    crate::databases::redis::cluster::REDIS_CLUSTER,
    #[cfg(all(target_os = "linux", feature = "zookeeper"))]
    databases::zookeeper::ZOOKEEPER,
    maelstrom::MAELSTROM,
];

/// The name of each database, and the Cargo feature that it needs.
pub(super) const FEATURES: [(&str, &str); 9] = [
    ("etcd", "etcd"),
    ("nats", "nats"),
    ("postgres", "postgres"),
    ("patroni", "patroni"),
    ("galera", "galera"),
    ("rabbitmq", "rabbitmq"),
    ("redis", "redis"),
    ("redis-cluster", "redis"),
    ("zookeeper", "zookeeper"),
];

/// Returns the names of the databases that this build lacks. [`find`] explains how to get one.
pub fn omitted() -> impl Iterator<Item = &'static str> {
    let names = FEATURES.into_iter().map(|(name, _)| name);
    names.filter(|name| ALL.iter().all(|listed| listed.name != *name))
}

/// An error for an unknown system or an invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownSystem(String);

/// Returns the system that `text` specifies: a name with settings, as in `raft:reads=lease`, a
/// store file, as in `store.toml`, a Compose file, or `none` for a database inside the commands.
///
/// # Errors
/// When the name, a setting or the file is invalid. There is no fallback to another system.
pub fn find(text: &str) -> Result<Arc<dyn System>, UnknownSystem> {
    let name = text.split(':').next().unwrap_or_default();
    if store_file::is_file(text) {
        let described = store_file::StoreFileDefinition::open(text).map_err(UnknownSystem)?;
        return Ok(Arc::new(described));
    }
    match ALL.iter().find(|listed| listed.name == name) {
        Some(listed) => (listed.make)(text).map_err(UnknownSystem),
        None => {
            if let Some((_, feature)) = FEATURES.iter().find(|(database, _)| *database == name) {
                return Err(UnknownSystem(needs_feature(&format!("the store {name}"), feature)));
            }
            let known: Vec<&str> = ALL.iter().map(|listed| listed.name).collect();
            let known = known.join(", ");
            Err(UnknownSystem(format!(
                "unknown store {name:?}; use one of {known}, or a file such as store.toml"
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_database_is_found_or_names_its_feature() {
        for (name, feature) in FEATURES {
            assert!(
                include_str!("../Cargo.toml").contains(&format!("\n{feature} = [")),
                "{feature}"
            );
            match find(name) {
                Ok(system) => assert_eq!(system.name(), name),
                Err(error) => {
                    assert_eq!(error.0, needs_feature(&format!("the store {name}"), feature));
                }
            }
        }
        let always = ["raft", "paxos", "single", "eventual", "maelstrom"];
        assert_eq!(ALL.len() + omitted().count(), FEATURES.len() + always.len());
    }
}
