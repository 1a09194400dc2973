//! The systems under test: built-in stores, third-party databases, store files and embedded stores.
//!
//! ```
//! let system = rashomon_systems::find("eventual:r=2,w=2")?;
//! assert_eq!(system.name(), "eventual:r=2,w=2");
//! # Ok::<(), rashomon_systems::UnknownSystem>(())
//! ```
//!
//! To add a system, implement [`System`] in a new module and add an entry to `ALL`.
//!
//! Each database has a Cargo feature of its name, and all are enabled by default. The built-in
//! stores, store files, Maelstrom's nodes and [`embedded`] stores need none.
//!
//! Modules without a link are internal, and hidden from this documentation.
//!
//! | module | purpose |
//! |---|---|
//! | [`builtin`] | the built-in stores as processes, and their reqwest client |
//! | `databases` | one adapter for each database |
//! | `store_file` | stores that a TOML or Compose file describes |
//! | `maelstrom` | Maelstrom's nodes |
//! | `client`, `cluster`, `programs` | what these share: connections, starting and watching nodes, and the user's programs |

// Some of the shared code is unused unless all databases are enabled, which need Linux.
#![cfg_attr(not(all(feature = "databases", target_os = "linux")), allow(dead_code, unused_imports))]

pub mod builtin;
mod client;
mod cluster;
mod databases;
pub mod maelstrom;
mod programs;
mod store_file;

use std::sync::Arc;

use rashomon_harness::system::System;

#[doc(no_inline)]
pub use rashomon_harness::embedded;
#[cfg(feature = "schema")]
pub use store_file::format::schema::store_file_schema;

// For the other crates of this workspace.
#[doc(hidden)]
pub use self::{
    store_file::containers::compose::starter::store_file_for_compose,
    store_file::containers::compose::supported_compose_keys,
    store_file::{NO_NODES, is_file as is_store_file},
};

/// An entry in the registry of systems under test.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct SystemEntry {
    /// The system's name on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The settings that may follow the name and a colon; empty if there are none.
    pub settings: &'static str,
    /// Creates the system from its full specification: the name and any settings.
    make: fn(&str) -> Result<Arc<dyn System>, String>,
}

/// All systems under test that this build supports.
#[doc(hidden)]
pub static ALL: &[SystemEntry] = &[
    builtin::RAFT,
    builtin::PAXOS,
    builtin::SINGLE,
    builtin::EVENTUAL,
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
    databases::redis::REDIS_CLUSTER,
    #[cfg(all(target_os = "linux", feature = "zookeeper"))]
    databases::zookeeper::ZOOKEEPER,
    maelstrom::MAELSTROM,
];

/// The name of each database, and the Cargo feature that it needs.
const FEATURES: [(&str, &str); 9] = [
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
#[doc(hidden)]
pub fn omitted() -> impl Iterator<Item = &'static str> {
    let names = FEATURES.into_iter().map(|(name, _)| name);
    names.filter(|name| ALL.iter().all(|listed| listed.name != *name))
}

/// Returns the error for `what`, which needs a Cargo feature that is not enabled.
fn needs_feature(what: &str, feature: &str) -> String {
    if !cfg!(target_os = "linux") {
        return format!("{what} needs Linux");
    }
    format!(
        "{what} is not part of this build; build with `--features {feature}`, or without \
         `--no-default-features` to get every database"
    )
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
