//! Names from release 0.1.0 (commit 92e839f). See `docs/upgrading.md`.

use crate::catalogue::Store;
use crate::node::{Node, NodeFault, NodeFaults, Timing};
use crate::raft::Election;

/// Items that [`crate::node`] re-exports.
pub(crate) mod node {
    use std::net::SocketAddr;

    use crate::node::{Config, Node, NodeError, NodeFaults};

    // A type alias could warn, but would break `use Ailment::*`.
    pub use crate::node::NodeFault as Ailment;

    #[doc(hidden)]
    #[deprecated(note = "use `NodeFaults`")]
    pub type Ailments = NodeFaults;

    /// Starts a node, passes its address to `ready`, and runs it until `until` resolves.
    #[doc(hidden)]
    #[deprecated(note = "use `Node::start` and `Node::run`")]
    pub async fn run(
        config: Config,
        ready: impl FnOnce(SocketAddr),
        until: impl AsyncFnOnce(NodeFaults),
    ) -> Result<(), NodeError> {
        let node = Node::start(config).await?;
        ready(node.address());
        node.run(until).await
    }
}

#[doc(hidden)]
impl Node {
    #[deprecated(note = "use `Node::faults`")]
    pub fn ailments(&self) -> &NodeFaults {
        self.faults()
    }
}

#[doc(hidden)]
impl NodeFaults {
    #[deprecated(note = "use `NodeFaults::inject`")]
    pub fn befall(&self, fault: NodeFault) {
        self.inject(fault);
    }
}

#[doc(hidden)]
impl Store {
    #[deprecated(note = "use `matches!(store, Store::Raft(_))`")]
    pub fn chooses_reads(self) -> bool {
        matches!(self, Store::Raft(_))
    }
}

#[doc(hidden)]
impl Election {
    /// Returns a node's timeouts, with at least five heartbeats in the shortest election timeout.
    #[deprecated(note = "use the store setting `raft:election=MIN..MAX`, or build a `Timing`")]
    pub fn timing(self) -> Timing {
        let default = Timing::default();
        Timing {
            heartbeat_ms: default.heartbeat_ms.min(self.min_ms / 5),
            election_min_ms: self.min_ms,
            election_max_ms: self.max_ms,
            ..default
        }
    }
}
