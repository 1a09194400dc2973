//! The systems that can be tested, each a file, and the list of them.
//!
//! ```
//! let system = rashomon_systems::find("eventual:r=2,w=2")?;
//! assert_eq!(system.name(), "eventual:r=2,w=2");
//! # Ok::<(), rashomon_systems::UnknownSystem>(())
//! ```
//!
//! A new system is a file with an implementation of [`System`], and a line in [`ALL`].

mod api;
pub mod builtin;
mod command_line;
#[cfg(target_os = "linux")]
mod configuration;
#[cfg(target_os = "linux")]
mod connecting;
mod described;
pub mod embedded;
#[cfg(target_os = "linux")]
mod etcd;
mod faults;
#[cfg(target_os = "linux")]
mod first_start;
#[cfg(target_os = "linux")]
mod galera;
#[cfg(target_os = "linux")]
mod hosted;
mod limit;
pub mod maelstrom;
mod monitor;
#[cfg(target_os = "linux")]
mod nats;
#[cfg(target_os = "linux")]
mod optimistic;
#[cfg(target_os = "linux")]
mod patroni;
#[cfg(target_os = "linux")]
mod postgres;
mod process_group;
#[cfg(target_os = "linux")]
mod program;
#[cfg(target_os = "linux")]
mod rabbitmq;
#[cfg(target_os = "linux")]
mod redis;
#[cfg(target_os = "linux")]
mod restarts;
#[cfg(target_os = "linux")]
mod sql;
#[cfg(target_os = "linux")]
mod stress;
#[cfg(target_os = "linux")]
mod supervision;
#[cfg(target_os = "linux")]
mod upgrade;
#[cfg(target_os = "linux")]
mod zookeeper;

use std::sync::Arc;

use rashomon_harness::system::System;

/// A system in the list.
#[derive(Clone, Copy, Debug)]
pub struct Listed {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it is, in a line.
    pub summary: &'static str,
    /// Its settings, as they stand behind the name and a colon; empty if it has none.
    pub settings: &'static str,
    /// Reads the whole text: the name, and the settings if there are any.
    make: fn(&str) -> Result<Arc<dyn System>, String>,
}

/// Every system.
pub static ALL: &[Listed] = &[
    builtin::RAFT,
    builtin::PAXOS,
    builtin::SINGLE,
    builtin::EVENTUAL,
    #[cfg(target_os = "linux")]
    etcd::ETCD,
    #[cfg(target_os = "linux")]
    nats::NATS,
    #[cfg(target_os = "linux")]
    postgres::POSTGRES,
    #[cfg(target_os = "linux")]
    patroni::PATRONI,
    #[cfg(target_os = "linux")]
    galera::GALERA,
    #[cfg(target_os = "linux")]
    rabbitmq::RABBITMQ,
    #[cfg(target_os = "linux")]
    redis::REDIS,
    #[cfg(target_os = "linux")]
    redis::REDIS_CLUSTER,
    #[cfg(target_os = "linux")]
    zookeeper::ZOOKEEPER,
    maelstrom::MAELSTROM,
];

/// There is no such system, or it has no such setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownSystem(String);

/// The system of this name with these settings, as in `raft:reads=lease`; or the one that a file describes, as in
/// `store.toml`.
///
/// # Errors
/// When there is none: an unknown system is never taken for another one.
pub fn find(text: &str) -> Result<Arc<dyn System>, UnknownSystem> {
    let name = text.split(':').next().unwrap_or_default();
    if described::is_file(text) {
        let described = described::Described::open(text).map_err(UnknownSystem)?;
        return Ok(Arc::new(described));
    }
    match ALL.iter().find(|listed| listed.name == name) {
        Some(listed) => (listed.make)(text).map_err(UnknownSystem),
        None => {
            let known: Vec<&str> = ALL.iter().map(|listed| listed.name).collect();
            let known = known.join(", ");
            Err(UnknownSystem(format!(
                "there is no store called {name:?}; there are {known}, and files such as store.toml"
            )))
        }
    }
}
