//! The event loop of a live node. It drives the protocol core, and executes the core's effects with
//! a real clock, disk and network.
//!
//! One task owns the core and feeds it one input at a time, as [`crate::replica`] requires.
//! Requests, messages and storage completions arrive through channels and take priority over
//! expired timers, so that a delayed node handles a queued heartbeat before its election timeout.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::faults::{AddedPeers, NodeClock};
use super::snapshot::{self, PartBody};
use super::storage::{CommitReports, Storage, StorageError};
use super::trace_file::{TraceError, TraceFile};
use super::transport::{DecodedFrame, LinkItem, MessageWithEnvelope, PeerLinks};
use crate::observe::Observer;
use crate::observe::snapshot::View;
use crate::replica::durability_gate::Gate;
use crate::replica::effects::Effects;
use crate::replica::{
    Effect, Input, NodeId, Replica, Reply, Request, RequestId, Status, Ticket, Time,
};

/// Capacity of the event loop's input queue; senders wait when it is full.
pub(super) const INPUT_QUEUE_CAPACITY: usize = 1024;

/// Maximum number of inputs handled between timer checks.
const INPUT_BATCH_MAX: usize = 64;

/// A message from an HTTP handler to the node's event loop.
#[derive(Debug)]
pub(super) enum EventLoopCall {
    /// Messages from a peer, in order.
    Messages(NodeId, DecodedFrame),
    /// A client's request.
    Request(Request, oneshot::Sender<Reply>),
    /// Asks for the node's status.
    Status(oneshot::Sender<Status>),
    /// Asks for the number of the latest distributed snapshot. If a number is given, that snapshot
    /// is started first.
    Snapshot(Option<u64>, oneshot::Sender<u64>),
    /// Asks for this node's local state in the latest distributed snapshot.
    Part(oneshot::Sender<Option<PartBody>>),
}

/// An error that stops the node's event loop.
#[derive(Debug, thiserror::Error)]
pub(super) enum EventLoopError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the storage thread ended unexpectedly")]
    StorageGone,
    #[error(transparent)]
    Trace(#[from] TraceError),
}

#[derive(Debug)]
pub(super) struct EventLoop<R: Replica> {
    id: NodeId,
    core: R,
    effects: Effects<R>,
    gate: Gate<R>,
    timers: BTreeMap<R::Timer, Time>,
    clock: NodeClock,
    storage: Storage,
    links: PeerLinks,
    /// Addresses of new peers that this node received on its standard input, rather than from the
    /// replicated cluster configuration.
    added_peers: AddedPeers,
    replies: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    requests: u64,
    observer: Observer<R>,
    trace: Option<TraceFile>,
}

impl<R: Replica> EventLoop<R> {
    /// Creates the event loop for a protocol core that has just recovered from disk. `effects`
    /// holds the actions that recovery requested.
    pub(super) fn new(
        id: NodeId,
        (core, effects): (R, Effects<R>),
        clock: NodeClock,
        storage: Storage,
        (links, added_peers): (PeerLinks, AddedPeers),
        (observer, trace): (Observer<R>, Option<TraceFile>),
    ) -> Self {
        EventLoop {
            id,
            core,
            effects,
            gate: Gate::default(),
            timers: BTreeMap::new(),
            clock,
            storage,
            links,
            added_peers,
            replies: BTreeMap::new(),
            requests: 0,
            observer,
            trace,
        }
    }

    /// Runs the event loop until a disk write fails or all senders of `calls` are dropped.
    pub(super) async fn run(
        mut self,
        mut calls: mpsc::Receiver<EventLoopCall>,
        mut reports: CommitReports,
    ) -> Result<(), EventLoopError> {
        self.execute_effects()?;
        let mut batch = Vec::with_capacity(INPUT_BATCH_MAX);
        loop {
            let due = self.timers.values().copied().chain(self.observer.deadline()).min();
            let deadline = due.map(|at| self.clock.real_instant_of(at));
            tokio::select! {
                biased;
                report = reports.recv() => {
                    let mut ticket = report.ok_or(EventLoopError::StorageGone)??;
                    while let Ok(report) = reports.try_recv() {
                        ticket = report?;
                    }
                    self.on_writes_durable(ticket)?;
                }
                count = calls.recv_many(&mut batch, INPUT_BATCH_MAX) => {
                    if count == 0 {
                        return Ok(());
                    }
                    for call in batch.drain(..) {
                        self.on_call(call)?;
                    }
                }
                // A fault changed the clock, so recompute the deadline.
                () = self.clock.changed() => {}
                () = sleep_until(deadline) => {}
            }
            self.fire_timers()?;
            self.record_event_with_state(|observer, now, view| observer.tick(now, view))?;
        }
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn on_call(&mut self, call: EventLoopCall) -> Result<(), EventLoopError> {
        match call {
            EventLoopCall::Messages(from, delivery) => {
                let items = delivery.downcast::<Vec<LinkItem<R::Message>>>();
                for item in *items.expect("the HTTP server decodes this protocol's message type") {
                    self.on_peer_item(from, item)?;
                }
            }
            EventLoopCall::Request(request, reply) => {
                self.requests += 1;
                let id = RequestId(self.requests);
                self.replies.insert(id, reply);
                self.record_event(|observer, now| observer.request_received(now, id, &request))?;
                self.handle_input(Input::Request { id, request })?;
            }
            // The caller may have timed out, in which case the response is dropped.
            EventLoopCall::Status(reply) => drop(reply.send(self.core.status())),
            EventLoopCall::Snapshot(begin, reply) => {
                if let Some(number) = begin {
                    self.record_event_with_state(|observer, now, view| {
                        observer.begin(now, number, view);
                    })?;
                }
                let _ = reply.send(self.observer.snapshot());
            }
            EventLoopCall::Part(reply) => {
                drop(reply.send(self.observer.part().map(snapshot::to_response_body)));
            }
        }
        Ok(())
    }

    fn on_peer_item(
        &mut self,
        from: NodeId,
        item: LinkItem<R::Message>,
    ) -> Result<(), EventLoopError> {
        match item {
            LinkItem::Message(MessageWithEnvelope { envelope, message }) => {
                self.record_event_with_state(|observer, now, view| {
                    observer.received(now, from, Some(&envelope), &message, view);
                })?;
                self.handle_input(Input::Message { from, message })
            }
            LinkItem::Marker(marker) => self.record_event_with_state(|observer, now, view| {
                observer.marker_received(now, from, marker, view);
            }),
        }
    }

    fn on_writes_durable(&mut self, ticket: Ticket) -> Result<(), EventLoopError> {
        self.record_event(|observer, now| observer.persisted(now, ticket))?;
        for effect in self.gate.stored(ticket).collect::<Vec<_>>() {
            self.execute_effect(effect)?;
        }
        self.handle_input(Input::Stored(ticket))
    }

    fn fire_timers(&mut self) -> Result<(), EventLoopError> {
        let now = self.now();
        let due: Vec<R::Timer> =
            self.timers.iter().filter(|(_, at)| **at <= now).map(|(timer, _)| *timer).collect();
        for timer in due {
            // A timer that fired earlier in this loop may have rescheduled this one.
            if self.timers.get(&timer).is_some_and(|at| *at <= now) {
                self.timers.remove(&timer);
                self.handle_input(Input::Timer(timer))?;
            }
        }
        Ok(())
    }

    fn handle_input(&mut self, input: Input<R>) -> Result<(), EventLoopError> {
        self.core.set_wall_clock_lag(self.clock.wall_clock_lag());
        self.core.step(self.now(), input, &mut self.effects);
        self.execute_effects()
    }

    fn execute_effects(&mut self) -> Result<(), EventLoopError> {
        let effects: Vec<Effect<R>> = self.effects.drain().collect();
        for effect in effects {
            if let Some(effect) = self.gate.admit(effect) {
                self.execute_effect(effect)?;
            }
        }
        Ok(())
    }

    fn execute_effect(&mut self, effect: Effect<R>) -> Result<(), EventLoopError> {
        match effect {
            Effect::Persist { ticket, writes } => self.storage.write(ticket, writes),
            Effect::Send { to, message, .. } => {
                self.ensure_link(to);
                let envelope =
                    self.record_event(|observer, now| observer.sent(now, to, &message))?;
                let enveloped = MessageWithEnvelope { envelope, message: Box::new(message) as _ };
                self.links.send(to, LinkItem::Message(enveloped));
            }
            Effect::Reply { to, reply, .. } => {
                self.record_event(|observer, now| observer.answered(now, to, &reply))?;
                if let Some(waiting) = self.replies.remove(&to) {
                    // The client may have timed out, in which case the reply is dropped.
                    drop(waiting.send(reply));
                }
            }
            Effect::SetTimer { timer, at } => {
                self.timers.insert(timer, at);
            }
            Effect::Note(note) => {
                self.record_event(|observer, now| observer.noted(now, &note))?;
                if R::is_routine(&note) {
                    tracing::debug!("{} {note}", self.id);
                } else {
                    tracing::info!("{} {note}", self.id);
                }
            }
        }
        Ok(())
    }

    /// Opens an outgoing link to the peer `to` if there is none yet, which is the case for a newly
    /// added node.
    fn ensure_link(&mut self, to: NodeId) {
        if !self.links.has_link_to(to)
            && let Some(address) =
                self.added_peers.address(to).or_else(|| self.core.address(to).map(str::to_owned))
            && let Err(error) = self.links.add_link(to, &address)
        {
            tracing::error!("{}: cannot connect to {to}: {error}", self.id);
        }
    }

    /// Calls `report` to record an event with the node's observer, then appends the new trace lines
    /// to the trace file.
    fn record_event<T>(
        &mut self,
        report: impl FnOnce(&mut Observer<R>, Time) -> T,
    ) -> Result<T, TraceError> {
        let now = self.now();
        let result = report(&mut self.observer, now);
        self.trace.iter_mut().try_for_each(|trace| trace.write(&self.observer.take_trace()))?;
        Ok(result)
    }

    /// Like `record_event`, for events that may start a distributed snapshot: also lets the
    /// observer copy the node's state, and sends the snapshot markers that it queues.
    fn record_event_with_state(
        &mut self,
        report: impl FnOnce(&mut Observer<R>, Time, &dyn Fn() -> View<R, R::Message>),
    ) -> Result<(), EventLoopError> {
        let now = self.now();
        let (core, gate) = (&self.core, &self.gate);
        let view = || {
            let held = gate.messages().map(|(to, message)| (to, message.clone()));
            View { state: core.clone(), held: held.collect() }
        };
        report(&mut self.observer, now, &view);
        self.trace.iter_mut().try_for_each(|trace| trace.write(&self.observer.take_trace()))?;
        for (to, marker) in self.observer.take_markers() {
            self.links.send(to, LinkItem::Marker(marker));
        }
        Ok(())
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
