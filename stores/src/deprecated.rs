//! Former names of renamed items. See `docs/upgrading.md`.
#![doc(hidden)]

use std::fmt::Debug;

use crate::catalogue::{Mutant, Store};
use crate::eventual::object::Object;
use crate::kv::{Lookup, Output};
use crate::node::{Node, NodeFault, NodeFaults, Timing};
use crate::observe::Observer;
use crate::observe::cut::Cut;
use crate::observe::snapshot::{Marker, Recorder, View};
use crate::paxos::membership::Configuration;
use crate::raft::Election;
use crate::replica::{NodeId, NodeSet, Replica, RequestId, Time};

/// Deprecated aliases that [`crate::node`] re-exports.
pub(crate) mod node {
    use std::net::SocketAddr;

    use crate::node::{Config, Node, NodeError, NodeFaults};

    // This is a re-export because a type alias, which could carry a deprecation warning, would
    // break `use Ailment::*`.
    pub use crate::node::NodeFault as Ailment;

    #[deprecated(note = "use `NodeFaults`")]
    pub type Ailments = NodeFaults;

    #[deprecated(note = "use `ParseNodeFaultError`")]
    pub use crate::node::ParseNodeFaultError as NoAilment;

    #[deprecated(note = "use `InFlightMessage`")]
    pub type Told = crate::node::InFlightMessage;

    /// Starts a node, passes its address to `ready`, and runs it until `until` resolves.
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

    #[deprecated(note = "use `Store::is_single_node`")]
    pub fn is_alone(self) -> bool {
        self.is_single_node()
    }

    #[deprecated(note = "use `Store::transfers_leadership`")]
    pub fn hands_over(self) -> bool {
        self.transfers_leadership()
    }

    #[deprecated(note = "use `Store::supports_transactions`")]
    pub fn transacts(self) -> bool {
        self.supports_transactions()
    }

    #[deprecated(note = "use `Store::with_settings_for`")]
    pub fn hunted_with(self, mutant: &Mutant) -> Store {
        self.with_settings_for(mutant)
    }

    #[deprecated(note = "use `Store::schedule_for`")]
    pub fn hunted_under(self, mutant: &Mutant) -> Option<&'static str> {
        self.schedule_for(mutant)
    }

    #[deprecated(note = "use `Store::survives_minority_disk_loss`")]
    pub fn outlives_disks(self, nodes: u16) -> bool {
        self.survives_minority_disk_loss(nodes)
    }
}

impl Election {
    /// Returns node timeouts for this election timeout range. The heartbeat interval is at most a
    /// fifth of the minimum election timeout.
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

/// Deprecated aliases that [`crate::witness`] re-exports.
pub(crate) mod witness {
    #[deprecated(note = "use `InvariantViolation`")]
    pub type Breach = crate::witness::InvariantViolation;

    #[deprecated(note = "use `InvariantChecker`")]
    pub use crate::witness::InvariantChecker as Witness;

    #[deprecated(note = "use `NoInvariants`")]
    pub use crate::witness::NoInvariants as NoWitness;
}

/// Deprecated aliases that [`crate::catalogue`] re-exports.
pub(crate) mod catalogue {
    #[deprecated(note = "use `ClusterSizeError`")]
    pub use crate::catalogue::ClusterSizeError as UnfitNodes;

    #[deprecated(note = "use `BugSymptom`")]
    pub use crate::catalogue::BugSymptom as Shows;
}

/// Deprecated aliases that [`crate::kv`] re-exports.
pub(crate) mod kv {
    #[deprecated(note = "use `ParseContextError`")]
    pub use crate::kv::ParseContextError as NoContext;
}

/// Deprecated aliases that [`crate::node::server`] re-exports.
pub(crate) mod node_server {
    #[deprecated(note = "use `NodeInfo`")]
    pub type About = crate::node::server::NodeInfo;
}

/// Deprecated aliases that [`crate::raft::log`] re-exports.
pub(crate) mod raft_log {
    #[deprecated(note = "use `EntryId`")]
    pub type Place = crate::raft::log::EntryId;
}

/// Deprecated aliases that [`crate::paxos::message`] re-exports.
pub(crate) mod paxos_message {
    #[deprecated(note = "use `KeyOperation`")]
    pub use crate::paxos::message::KeyOperation as Want;
}

/// Deprecated aliases that [`crate::eventual::settings`] re-exports.
pub(crate) mod eventual_settings {
    #[deprecated(note = "use `QuorumTooLarge`")]
    pub type TooMany = crate::eventual::settings::QuorumTooLarge;
}

/// Deprecated aliases that [`crate::invariants`] re-exports.
pub(crate) mod invariants {
    #[deprecated(note = "use `RaftInvariants`")]
    pub type RaftWitness = crate::invariants::RaftInvariants;

    #[deprecated(note = "use `PaxosInvariants`")]
    pub type PaxosWitness = crate::invariants::PaxosInvariants;

    #[deprecated(note = "use `EventualInvariants`")]
    pub type EventualWitness = crate::invariants::EventualInvariants;
}

/// Deprecated aliases that [`crate::observe::cut`] re-exports.
pub(crate) mod observe_cut {
    #[deprecated(note = "use `CutError`")]
    pub use crate::observe::cut::CutError as Void;
}

/// Deprecated aliases that [`crate::observe::snapshot`] re-exports.
pub(crate) mod observe_snapshot {
    #[deprecated(note = "use `SnapshotOptions`")]
    pub type Manner = crate::observe::snapshot::SnapshotOptions;

    #[deprecated(note = "use `ReceivedMarker`")]
    pub type Marked = crate::observe::snapshot::ReceivedMarker;
}

/// Deprecated aliases that [`crate::observe::trace`] re-exports.
pub(crate) mod observe_trace {
    #[deprecated(note = "use `ParseTraceError`")]
    pub type NoEvent = crate::observe::trace::ParseTraceError;

    #[deprecated(note = "use `ParsedTrace`")]
    pub type Read = crate::observe::trace::ParsedTrace;
}

/// Deprecated aliases that [`crate::clock::hybrid`] re-exports.
pub(crate) mod clock_hybrid {
    #[deprecated(note = "use `ParseStampError`")]
    pub use crate::clock::hybrid::ParseStampError as NoStamp;
}

/// Deprecated aliases that [`crate::clock::vector`] re-exports.
pub(crate) mod clock_vector {
    #[deprecated(note = "use `ParseVectorError`")]
    pub use crate::clock::vector::ParseVectorError as NoVector;
}

/// Deprecated aliases that [`crate::eventual::mutants`] re-exports.
pub(crate) mod eventual_mutants {
    #[deprecated(note = "use `settings_for`")]
    pub fn hunted_in(name: &str) -> crate::eventual::Settings {
        crate::eventual::mutants::settings_for(name)
    }
}

#[doc(hidden)]
impl crate::kv::Store {
    #[deprecated(note = "use `Store::with_full_session_table`")]
    pub fn crowded(self, sessions_max: Option<usize>) -> Self {
        self.with_full_session_table(sessions_max)
    }
}

impl Lookup {
    #[deprecated(note = "use `Lookup::cached_output`")]
    pub fn answer(self) -> Option<Output> {
        self.cached_output()
    }
}

impl crate::kv::View {
    #[deprecated(note = "use `View::truncate_to_read_limit`")]
    pub fn cut(&mut self) {
        self.truncate_to_read_limit();
    }
}

impl crate::raft::message::Body {
    #[deprecated(note = "use `Body::is_request`")]
    pub fn wants_an_answer(&self) -> bool {
        self.is_request()
    }
}

impl Configuration {
    #[deprecated(note = "use `Configuration::is_prepare_quorum`")]
    pub fn promised<'a>(&self, by: impl Iterator<Item = &'a NodeId>) -> bool {
        self.is_prepare_quorum(by)
    }

    #[deprecated(note = "use `Configuration::is_accept_quorum`")]
    pub fn accepted(&self, by: &NodeSet) -> bool {
        self.is_accept_quorum(by)
    }
}

impl Object {
    #[deprecated(note = "use `Object::is_set_or_counter`")]
    pub fn is_grown(&self) -> bool {
        self.is_set_or_counter()
    }

    #[deprecated(note = "use `Object::is_tombstone`")]
    pub fn is_dead(&self) -> bool {
        self.is_tombstone()
    }
}

impl<S, M> Cut<S, M> {
    #[deprecated(note = "use `Cut::in_flight`")]
    pub fn on_its_way(&self) -> impl Iterator<Item = (NodeId, NodeId, &M)> {
        self.in_flight()
    }
}

impl<R: Replica> Observer<R> {
    #[deprecated(note = "use `Observer::add_peer`")]
    pub fn meet(&mut self, peer: NodeId) {
        self.add_peer(peer);
    }

    #[deprecated(note = "use `Observer::marker_received`")]
    pub fn marked(
        &mut self,
        now: Time,
        from: NodeId,
        marker: Marker,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        self.marker_received(now, from, marker, view);
    }

    #[deprecated(note = "use `Observer::request_received`")]
    pub fn asked(&mut self, now: Time, id: RequestId, request: &impl Debug) {
        self.request_received(now, id, request);
    }
}

#[doc(hidden)]
impl<S, M: Clone> Recorder<S, M> {
    #[deprecated(note = "use `Recorder::add_peer`")]
    pub fn meet(&mut self, peer: NodeId) {
        self.add_peer(peer);
    }

    #[deprecated(note = "use `Recorder::marker_received`")]
    pub fn marked(&mut self, now: Time, from: NodeId, marker: Marker) {
        self.marker_received(now, from, marker);
    }

    #[deprecated(note = "use `Recorder::is_newer`")]
    pub fn is_news(&self, snapshot: u64) -> bool {
        self.is_newer(snapshot)
    }
}
