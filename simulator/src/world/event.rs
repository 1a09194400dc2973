//! The events in the simulated world's queue.

use rashomon_stores::internal::observe::snapshot::Marker;
use rashomon_stores::replica::{NodeId, Replica, Request, RequestId, Ticket};

use super::outputs::Response;
use crate::faults::random_faults::RandomFault;
use crate::world::network::Packet;

// A word-sized enum discriminant makes matching and moving events faster.
#[repr(u64)]
#[derive(Clone, Debug)]
pub(super) enum Event<R: Replica, W> {
    Deliver { from: NodeId, to: NodeId, packet: Packet<R::Message> },
    Timer { node: NodeId, incarnation: u64, timer: R::Timer },
    Synced { node: NodeId, incarnation: u64, last: Ticket },
    Request { node: NodeId, id: RequestId, request: Request },
    Response { id: RequestId, response: Response },
    // The node processes the next input in its backlog.
    Resume { node: NodeId },
    StartRandomFault { node: NodeId, fault: RandomFault },
    EndRandomFault { node: NodeId, fault: RandomFault },
    Strobe { node: NodeId },
    // The next cycle of a slow-CPU fault, or phase of a scheduled clock strobe. Ignored if
    // `generation` belongs to an earlier fault.
    Throttle { node: NodeId, generation: u64 },
    StrobePhase { node: NodeId, generation: u64, slow: bool },
    // A supervisor restarts the node.
    Restart { node: NodeId },
    PowerLoss { node: NodeId, incarnation: u64 },
    DeliverMarker { from: NodeId, to: NodeId, marker: Marker },
    // A timer of the node's snapshot observer is due.
    Tick { node: NodeId },
    Wake(W),
}

impl<R: Replica, W> Event<R, W> {
    /// Returns the node that receives this event as an input, if any. Such an event is deferred
    /// while that node is busy.
    pub(super) fn node(&self) -> Option<NodeId> {
        match self {
            Event::Deliver { to: node, .. }
            | Event::Timer { node, .. }
            | Event::Synced { node, .. }
            | Event::Request { node, .. } => Some(*node),
            Event::Response { .. }
            | Event::Resume { .. }
            | Event::StartRandomFault { .. }
            | Event::EndRandomFault { .. }
            | Event::Strobe { .. }
            | Event::Throttle { .. }
            | Event::StrobePhase { .. }
            | Event::Restart { .. }
            | Event::PowerLoss { .. }
            | Event::DeliverMarker { .. }
            | Event::Tick { .. }
            | Event::Wake(_) => None,
        }
    }
}
