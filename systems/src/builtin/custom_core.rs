//! Tests a user's own replication protocol (a protocol core) on real processes.
//!
//! The nodes are child processes of the binary that contains the protocol, so the `main` of that
//! binary must start like this:
//!
//! ```no_run
//! # use rashomon_stores::{node::Node, internal::raft::Raft};
//! # use rashomon_systems::builtin::node;
//! if let Some(config) = node::requested() {
//!     node::serve(&config, async |config| Node::start_core::<Raft>(config, Default::default()).await)?;
//!     return Ok(());
//! }
//! // ... here `CustomCore` is run
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::ops::RangeInclusive;

use rashomon_builtin::settings::ProtocolSettings;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, Cluster, Profile, System, SystemError, Unsuitable};
use rashomon_stores::internal::node::config::Timing;
use rashomon_stores::internal::raft::read::ReadMode;

use super::cluster::start;

/// A system under test that runs a user's own replication protocol, compiled into the running
/// binary.
#[derive(Clone, Debug)]
pub struct CustomCore {
    /// The operations and faults that the protocol supports, and the guarantees that it claims.
    pub profile: Profile,
    /// The supported cluster sizes.
    pub nodes: RangeInclusive<u16>,
}

impl System for CustomCore {
    fn name(&self) -> String {
        self.profile.name.clone()
    }

    fn nodes(&self) -> (RangeInclusive<u16>, u16) {
        (self.nodes.clone(), *self.nodes.end())
    }

    fn profile(&self, nodes: u16) -> Result<Profile, Unsuitable> {
        let (name, sizes) = (&self.profile.name, &self.nodes);
        if !sizes.contains(&nodes) {
            let range = format!("{} to {}", sizes.start(), sizes.end());
            return Err(Unsuitable(format!("{name} supports {range} nodes, not {nodes}")));
        }
        Ok(self.profile.clone())
    }

    fn start<'a>(
        &'a self,
        plan: &'a Plan,
        directory: &'a RunDir,
    ) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
        let core = ProtocolSettings {
            name: self.name(),
            timing: Timing::default(),
            reads: ReadMode::default(),
            retries_safe: self.profile.retries_safe,
        };
        start(core, plan, directory)
    }
}
