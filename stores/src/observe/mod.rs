//! Observation of a run by the nodes' hosts: per-node traces whose events can be ordered causally,
//! and consistent snapshots of all nodes and the messages in flight.
//!
//! | module | contents |
//! |---|---|
//! | [`mod@self`] | the per-node observer, and message envelopes |
//! | [`trace`] | a node's events, with vector clocks |
//! | [`snapshot`] | a node's part of a Chandy-Lamport snapshot |
//! | [`cut`] | the global snapshot, assembled from all parts |
//! | [`mutants`] | planted bugs in the snapshot algorithm |
//!
//! The host reports events to its node's [`Observer`], and attaches the returned [`Envelope`] to
//! each outgoing message. The protocol cores are not involved. Like a core, an observer does no
//! I/O, so the same code observes live and simulated nodes.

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

/// Metadata attached to a message. Together with the link, it identifies the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Envelope {
    /// The sender's incarnation.
    pub incarnation: u64,
    /// The message's sequence number on this link, counted per incarnation.
    pub number: u64,
    /// The latest snapshot for which the sender had recorded its part, or 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub snapshot: u64,
    /// The sender's vector clock at send time, if the sender is traced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Vector>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Empty text, for events without details.
const NO_DETAILS: std::fmt::Arguments<'_> = format_args!("");

/// Traces one node and records its snapshot parts, across all of its incarnations.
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

    /// Removes and returns the events since the last call, one per line. They must be written out
    /// before the node sends messages or replies.
    pub fn take_trace(&mut self) -> Vec<u8> {
        self.tracer.as_mut().map(Tracer::take).unwrap_or_default()
    }

    /// Removes and returns the markers that are ready to send, with their recipients.
    pub fn take_markers(&mut self) -> Vec<(NodeId, Marker)> {
        self.recorder.take_markers()
    }

    /// Returns the time at which [`Observer::tick`] must next be called, if any.
    pub fn deadline(&self) -> Option<Time> {
        self.recorder.deadline()
    }

    /// Returns the number of the latest snapshot that the node has recorded, or 0.
    pub fn snapshot(&self) -> u64 {
        self.recorder.snapshot()
    }

    /// Returns the node's part of the latest snapshot.
    pub fn part(&self) -> Option<&Part<R, R::Message>> {
        self.recorder.part()
    }

    /// Registers `peer`, so that snapshots include its channel.
    pub fn add_peer(&mut self, peer: NodeId) {
        self.recorder.add_peer(peer);
    }

    /// Records the start of a new incarnation of the node.
    pub fn started(&mut self, now: Time, incarnation: u64) {
        self.incarnation = incarnation;
        self.recorder.started(incarnation);
        self.log(now, Kind::Start, &NO_DETAILS);
    }

    /// Records a crash of the node that the observer survives, and discards the snapshot state.
    pub fn crashed(&mut self, now: Time) {
        self.recorder.started(self.incarnation);
        self.log(now, Kind::Crash, &NO_DETAILS);
    }

    /// Records an outgoing message and returns its envelope.
    pub fn sent(&mut self, now: Time, to: NodeId, message: &R::Message) -> Envelope {
        let envelope = self.recorder.sent(to);
        self.log(now, Kind::Send { to, number: envelope.number }, message);
        let clock = self.tracer.as_ref().map(|tracer| tracer.clock().clone());
        Envelope { clock, ..envelope }
    }

    /// Records an incoming message; call this before the core handles it. `envelope` is `None` if
    /// the sender is not observed. `view` returns the node's current state.
    pub fn received(
        &mut self,
        now: Time,
        from: NodeId,
        envelope: Option<&Envelope>,
        message: &R::Message,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        self.record_if_new(now, envelope.map_or(0, |envelope| envelope.snapshot), view);
        self.recorder.received(now, from, envelope, message);
        let Some(tracer) = &mut self.tracer else { return };
        let (sent_in, number) = envelope.map_or((0, 0), |envelope| {
            envelope.clock.iter().for_each(|clock| tracer.learn(clock));
            (envelope.incarnation, envelope.number)
        });
        tracer.log(now, self.incarnation, Kind::Receive { from, sent_in, number }, message);
    }

    /// Starts a snapshot by recording the node's part, unless it has already recorded this snapshot
    /// or a later one.
    pub fn begin(&mut self, now: Time, snapshot: u64, view: impl FnOnce() -> View<R, R::Message>) {
        self.record_if_new(now, snapshot, view);
    }

    /// Handles a snapshot marker from a peer.
    pub fn marker_received(
        &mut self,
        now: Time,
        from: NodeId,
        marker: Marker,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        self.record_if_new(now, marker.snapshot, view);
        self.recorder.marker_received(now, from, marker);
    }

    /// Handles the expiry of [`Observer::deadline`].
    pub fn tick(&mut self, now: Time, view: impl FnOnce() -> View<R, R::Message>) {
        if self.recorder.records_late(now) {
            self.recorder.record_late(view());
        }
        self.recorder.tick(now);
    }

    /// Records an event that the core emitted.
    pub fn noted(&mut self, now: Time, note: &impl Display) {
        self.log(now, Kind::Note, &format_args!("{note}"));
    }

    /// Records the arrival of a client request.
    pub fn request_received(&mut self, now: Time, id: RequestId, request: &impl Debug) {
        self.log(now, Kind::Request { id }, request);
    }

    /// Records a reply to a client.
    pub fn answered(&mut self, now: Time, to: RequestId, reply: &impl Debug) {
        self.log(now, Kind::Reply { to }, reply);
    }

    /// Records that all writes up to `ticket` are durable.
    pub fn persisted(&mut self, now: Time, ticket: Ticket) {
        self.log(now, Kind::Persisted { ticket }, &NO_DETAILS);
    }

    /// Records the node's part of `snapshot` if that is newer than the last one recorded.
    fn record_if_new(
        &mut self,
        now: Time,
        snapshot: u64,
        view: impl FnOnce() -> View<R, R::Message>,
    ) {
        if self.recorder.is_newer(snapshot) {
            self.log(now, Kind::Snapshot { number: snapshot }, &NO_DETAILS);
            let clock = self.tracer.as_ref().map(|tracer| tracer.clock().clone());
            self.recorder.record(now, snapshot, view(), clock);
        }
    }

    fn log(&mut self, now: Time, kind: Kind, text: &impl Debug) {
        if let Some(tracer) = &mut self.tracer {
            tracer.log(now, self.incarnation, kind, text);
        }
    }
}
