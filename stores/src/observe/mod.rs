//! Tracing and distributed snapshots: per-node event traces that can be ordered causally, and
//! consistent snapshots of all nodes and the messages in flight.
//!
//! | module | contents |
//! |---|---|
//! | [`mod@self`] | the per-node observer, and the metadata that it attaches to messages |
//! | [`trace`] | a node's events, with vector clocks |
//! | [`snapshot`] | a node's local snapshot, in the Chandy-Lamport algorithm |
//! | [`cut`] | the global snapshot, assembled from the local ones |
//! | [`mutants`] | planted bugs in the snapshot algorithm |
//!
//! The live node or the simulator reports each event to the node's [`Observer`], and attaches the
//! returned [`Envelope`] to each outgoing message. The protocols are not involved. An observer does
//! no I/O, so the same code observes live and simulated nodes.

pub mod cut;
pub mod mutants;
pub mod snapshot;
#[cfg(test)]
mod tests;
pub mod trace;

use std::fmt::{Debug, Display};

use serde::{Deserialize, Serialize};

use crate::clock::vector::Vector;
use crate::replica::{NodeId, Replica, RequestId, Ticket, Time};
use snapshot::{Marker, Part, Recorder, SnapshotOptions, View};
use trace::{Kind, Tracer};

/// Metadata attached to each peer message, for tracing and distributed snapshots. Together with the
/// sender and receiver, it identifies the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Envelope {
    /// The sender's incarnation: the number of times that it has started.
    pub incarnation: u64,
    /// Sequence number among the messages from this sender to this receiver. It restarts when the
    /// sender does.
    pub number: u64,
    /// Number of the latest distributed snapshot for which the sender had recorded its state, or 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub snapshot: u64,
    /// The sender's vector clock at send time, if tracing is enabled on the sender.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Vector>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Empty description, for trace events that have no details.
const NO_DETAILS: std::fmt::Arguments<'_> = format_args!("");

/// Records one node's event trace and its local snapshots, across restarts of the node.
#[derive(Clone, Debug)]
pub struct Observer<R: Replica> {
    incarnation: u64,
    tracer: Option<Tracer>,
    recorder: Recorder<R, R::Message>,
}

impl<R: Replica> Observer<R> {
    /// Creates an observer for a node that has not started yet. Tracing is enabled if `tracer` is
    /// given.
    pub fn new(node: NodeId, tracer: Option<Tracer>, options: SnapshotOptions) -> Self {
        Observer { incarnation: 0, tracer, recorder: Recorder::new(node, options) }
    }

    /// Removes and returns the trace events recorded since the last call, as JSON lines. They must
    /// be written to the trace file before the node sends messages or replies.
    pub fn take_trace(&mut self) -> Vec<u8> {
        self.tracer.as_mut().map(Tracer::take).unwrap_or_default()
    }

    /// Removes and returns the snapshot markers that are ready to send, with their recipients.
    pub fn take_markers(&mut self) -> Vec<(NodeId, Marker)> {
        self.recorder.take_markers()
    }

    /// Returns the time at which [`Observer::tick`] must next be called, if any.
    pub fn deadline(&self) -> Option<Time> {
        self.recorder.deadline()
    }

    /// Returns the number of the latest snapshot that the node has recorded, or 0.
    pub(crate) fn snapshot(&self) -> u64 {
        self.recorder.snapshot()
    }

    /// Returns the node's local snapshot for the latest distributed snapshot.
    pub fn part(&self) -> Option<&Part<R, R::Message>> {
        self.recorder.part()
    }

    /// Registers `peer`, so that snapshots record the messages in flight from it.
    pub fn add_peer(&mut self, peer: NodeId) {
        self.recorder.add_peer(peer);
    }

    /// Records the start of a new incarnation of the node.
    pub fn started(&mut self, now: Time, incarnation: u64) {
        self.incarnation = incarnation;
        self.recorder.started(incarnation);
        self.log_event(now, Kind::Start, &NO_DETAILS);
    }

    /// Records a crash of the node and discards its local snapshot. Used in simulation, where the
    /// observer outlives the crash.
    pub fn crashed(&mut self, now: Time) {
        self.recorder.started(self.incarnation);
        self.log_event(now, Kind::Crash, &NO_DETAILS);
    }

    /// Records an outgoing message, and returns the metadata to attach to it.
    pub fn sent(&mut self, now: Time, to: NodeId, message: &R::Message) -> Envelope {
        let envelope = self.recorder.sent(to);
        self.log_event(now, Kind::Send { to, number: envelope.number }, message);
        let clock = self.tracer.as_ref().map(|tracer| tracer.clock().clone());
        Envelope { clock, ..envelope }
    }

    /// Records an incoming message; call this before the protocol handles it. `envelope` is `None`
    /// if the sender attached no metadata. `view` returns the node's current state, in case the
    /// message starts a snapshot.
    pub fn received(
        &mut self,
        now: Time,
        from: NodeId,
        envelope: Option<&Envelope>,
        message: &R::Message,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        self.record_snapshot_if_new(now, envelope.map_or(0, |envelope| envelope.snapshot), view);
        self.recorder.received(now, from, envelope, message);
        let Some(tracer) = &mut self.tracer else { return };
        let (sent_in, number) = envelope.map_or((0, 0), |envelope| {
            envelope.clock.iter().for_each(|clock| tracer.merge_clock(clock));
            (envelope.incarnation, envelope.number)
        });
        tracer.log(now, self.incarnation, Kind::Receive { from, sent_in, number }, message);
    }

    /// Starts the distributed snapshot with number `snapshot` by recording the node's state, unless
    /// the node has already recorded this snapshot or a later one.
    pub fn begin(&mut self, now: Time, snapshot: u64, view: impl FnOnce() -> View<R, R::Message>) {
        self.record_snapshot_if_new(now, snapshot, view);
    }

    /// Handles a snapshot marker from a peer.
    pub fn marker_received(
        &mut self,
        now: Time,
        from: NodeId,
        marker: Marker,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        self.record_snapshot_if_new(now, marker.snapshot, view);
        self.recorder.marker_received(now, from, marker);
    }

    /// Resends snapshot markers and handles snapshot timeouts. Call this when
    /// [`Observer::deadline`] is reached.
    pub fn tick(&mut self, now: Time, view: impl FnOnce() -> View<R, R::Message>) {
        if self.recorder.records_late(now) {
            self.recorder.record_late(view());
        }
        self.recorder.tick(now);
    }

    /// Records a diagnostic event that the protocol emitted.
    pub fn noted(&mut self, now: Time, note: &impl Display) {
        self.log_event(now, Kind::Note, &format_args!("{note}"));
    }

    /// Records the arrival of a client request.
    pub fn request_received(&mut self, now: Time, id: RequestId, request: &impl Debug) {
        self.log_event(now, Kind::Request { id }, request);
    }

    /// Records a reply to a client.
    pub fn answered(&mut self, now: Time, to: RequestId, reply: &impl Debug) {
        self.log_event(now, Kind::Reply { to }, reply);
    }

    /// Records that all disk writes up to sequence number `ticket` are durable.
    pub fn persisted(&mut self, now: Time, ticket: Ticket) {
        self.log_event(now, Kind::Persisted { ticket }, &NO_DETAILS);
    }

    /// Records the node's state for `snapshot`, if that is newer than the last snapshot recorded.
    fn record_snapshot_if_new(
        &mut self,
        now: Time,
        snapshot: u64,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        if self.recorder.is_newer(snapshot) {
            self.log_event(now, Kind::Snapshot { number: snapshot }, &NO_DETAILS);
            let clock = self.tracer.as_ref().map(|tracer| tracer.clock().clone());
            self.recorder.record(now, snapshot, view(), clock);
        }
    }

    fn log_event(&mut self, now: Time, kind: Kind, text: &impl Debug) {
        if let Some(tracer) = &mut self.tracer {
            tracer.log(now, self.incarnation, kind, text);
        }
    }
}
