//! The events that the simulated world reports to the driver of a run.

use rashomon_stores::replica::{NodeId, Reply, RequestId};
use rashomon_stores::witness::InvariantViolation;

/// The result of a request, as its client sees it.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    /// The node's response.
    Reply(Reply),
    /// The connection failed, so the request never arrived.
    NoConnection,
    /// The node went down while the request was pending.
    ConnectionLost,
}

/// The result of processing one event, which the driver may have to handle.
#[derive(Clone, Debug)]
pub(crate) enum WorldEvent<W> {
    /// A node processed an input. [`super::World::check_step`] checks its invariants.
    Step(NodeId),
    /// A response reached a client.
    Response(RequestId, Response),
    /// One of the driver's timers fired.
    Wake(W),
    /// A node panicked, failed to restart or livelocked, so the run cannot continue.
    Broken(InvariantViolation),
    /// A node went down outside the schedule's steps, for example after a failed fsync.
    Stopped(NodeId),
    /// The event needs no action from the driver.
    Nothing,
}
