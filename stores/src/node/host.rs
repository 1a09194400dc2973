//! The event loop of a live node. It drives the protocol core, and executes the core's effects with
//! a real clock, disk and network.
//!
//! One task owns the core and feeds it one input at a time, as [`crate::replica`] requires.
//! Requests, messages and storage completions arrive through channels and take priority over
//! expired timers, so that a delayed node handles a queued heartbeat before its election timeout.

use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::faults::{AddedPeers, Clock};
use super::snapshot::{self, PartBody};
use super::storage::{Reports, Storage, StorageError};
use super::trace_file::{TraceError, TraceFile};
use super::transport::{Delivery, Enveloped, LinkItem, Links};
use crate::observe::Observer;
use crate::observe::snapshot::View;
use crate::replica::{
    Effect, Effects, Gate, Input, NodeId, Replica, Reply, Request, RequestId, Status, Ticket, Time,
};

/// Capacity of the event loop's input queue; senders wait when it is full.
pub(super) const INBOX_MAX: usize = 1024;

/// Maximum number of inputs handled between timer checks.
const BATCH_MAX: usize = 64;

/// A message from an HTTP handler to the node's event loop.
#[derive(Debug)]
pub(super) enum Call {
    /// Messages from a peer, in order.
    Messages(NodeId, Delivery),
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
pub(super) enum HostError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the storage thread ended unexpectedly")]
    StorageGone,
    #[error(transparent)]
    Trace(#[from] TraceError),
}

#[derive(Debug)]
pub(super) struct Host<R: Replica> {
    id: NodeId,
    core: R,
    effects: Effects<R>,
    gate: Gate<R>,
    timers: BTreeMap<R::Timer, Time>,
    clock: Clock,
    storage: Storage,
    links: Links,
    /// Addresses of new peers that this node received on its standard input, rather than from the
    /// replicated cluster configuration.
    added_peers: AddedPeers,
    replies: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    requests: u64,
    observer: Observer<R>,
    trace: Option<TraceFile>,
}

impl<R: Replica> Host<R> {
    /// Creates the event loop for a protocol core that has just recovered from disk. `effects`
    /// holds the actions that recovery requested.
    pub(super) fn new(
        id: NodeId,
        (core, effects): (R, Effects<R>),
        clock: Clock,
        storage: Storage,
        (links, added_peers): (Links, AddedPeers),
        (observer, trace): (Observer<R>, Option<TraceFile>),
    ) -> Self {
        Host {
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
        mut calls: mpsc::Receiver<Call>,
        mut reports: Reports,
    ) -> Result<(), HostError> {
        self.execute_effects()?;
        let mut batch = Vec::with_capacity(BATCH_MAX);
        loop {
            let due = self.timers.values().copied().chain(self.observer.deadline()).min();
            let deadline = due.map(|at| self.clock.instant(at));
            tokio::select! {
                biased;
                report = reports.recv() => {
                    let mut ticket = report.ok_or(HostError::StorageGone)??;
                    while let Ok(report) = reports.try_recv() {
                        ticket = report?;
                    }
                    self.stored(ticket)?;
                }
                count = calls.recv_many(&mut batch, BATCH_MAX) => {
                    if count == 0 {
                        return Ok(());
                    }
                    for call in batch.drain(..) {
                        self.handle_call(call)?;
                    }
                }
                // A fault changed the clock, so recompute the deadline.
                () = self.clock.changed() => {}
                () = sleep_until(deadline) => {}
            }
            self.fire_timers()?;
            self.observe_with_view(|observer, now, view| observer.tick(now, view))?;
        }
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn handle_call(&mut self, call: Call) -> Result<(), HostError> {
        match call {
            Call::Messages(from, delivery) => {
                let items = delivery.downcast::<Vec<LinkItem<R::Message>>>();
                for item in *items.expect("the HTTP server decodes this protocol's message type") {
                    self.handle_item(from, item)?;
                }
            }
            Call::Request(request, reply) => {
                self.requests += 1;
                let id = RequestId(self.requests);
                self.replies.insert(id, reply);
                self.observe(|observer, now| observer.request_received(now, id, &request))?;
                self.step(Input::Request { id, request })?;
            }
            // The caller may have timed out, in which case the response is dropped.
            Call::Status(reply) => drop(reply.send(self.core.status())),
            Call::Snapshot(begin, reply) => {
                if let Some(number) = begin {
                    self.observe_with_view(|observer, now, view| {
                        observer.begin(now, number, view);
                    })?;
                }
                let _ = reply.send(self.observer.snapshot());
            }
            Call::Part(reply) => drop(reply.send(self.observer.part().map(snapshot::body))),
        }
        Ok(())
    }

    fn handle_item(&mut self, from: NodeId, item: LinkItem<R::Message>) -> Result<(), HostError> {
        match item {
            LinkItem::Message(Enveloped { envelope, message }) => {
                self.observe_with_view(|observer, now, view| {
                    observer.received(now, from, Some(&envelope), &message, view);
                })?;
                self.step(Input::Message { from, message })
            }
            LinkItem::Marker(marker) => self.observe_with_view(|observer, now, view| {
                observer.marker_received(now, from, marker, view);
            }),
        }
    }

    fn stored(&mut self, ticket: Ticket) -> Result<(), HostError> {
        self.observe(|observer, now| observer.persisted(now, ticket))?;
        for effect in self.gate.stored(ticket).collect::<Vec<_>>() {
            self.execute_effect(effect)?;
        }
        self.step(Input::Stored(ticket))
    }

    fn fire_timers(&mut self) -> Result<(), HostError> {
        let now = self.now();
        let due: Vec<R::Timer> =
            self.timers.iter().filter(|(_, at)| **at <= now).map(|(timer, _)| *timer).collect();
        for timer in due {
            // A timer that fired earlier in this loop may have rescheduled this one.
            if self.timers.get(&timer).is_some_and(|at| *at <= now) {
                self.timers.remove(&timer);
                self.step(Input::Timer(timer))?;
            }
        }
        Ok(())
    }

    fn step(&mut self, input: Input<R>) -> Result<(), HostError> {
        self.core.step(self.now(), input, &mut self.effects);
        self.execute_effects()
    }

    fn execute_effects(&mut self) -> Result<(), HostError> {
        let effects: Vec<Effect<R>> = self.effects.drain().collect();
        for effect in effects {
            if let Some(effect) = self.gate.admit(effect) {
                self.execute_effect(effect)?;
            }
        }
        Ok(())
    }

    fn execute_effect(&mut self, effect: Effect<R>) -> Result<(), HostError> {
        match effect {
            Effect::Persist { ticket, writes } => self.storage.write(ticket, writes),
            Effect::Send { to, message, .. } => {
                self.ensure_link(to);
                let envelope = self.observe(|observer, now| observer.sent(now, to, &message))?;
                let enveloped = Enveloped { envelope, message: Box::new(message) as _ };
                self.links.send(to, LinkItem::Message(enveloped));
            }
            Effect::Reply { to, reply, .. } => {
                self.observe(|observer, now| observer.answered(now, to, &reply))?;
                if let Some(waiting) = self.replies.remove(&to) {
                    // The client may have timed out, in which case the reply is dropped.
                    drop(waiting.send(reply));
                }
            }
            Effect::SetTimer { timer, at } => {
                self.timers.insert(timer, at);
            }
            Effect::Note(note) => {
                self.observe(|observer, now| observer.noted(now, &note))?;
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
        if !self.links.has(to)
            && let Some(address) =
                self.added_peers.address(to).or_else(|| self.core.address(to).map(str::to_owned))
            && let Err(error) = self.links.connect(to, &address)
        {
            tracing::error!("{}: cannot connect to {to}: {error}", self.id);
        }
    }

    /// Calls `report` to record an event with the node's observer, then appends the new trace lines
    /// to the trace file.
    fn observe<T>(
        &mut self,
        report: impl FnOnce(&mut Observer<R>, Time) -> T,
    ) -> Result<T, TraceError> {
        let now = self.now();
        let result = report(&mut self.observer, now);
        self.trace.iter_mut().try_for_each(|trace| trace.write(&self.observer.take_trace()))?;
        Ok(result)
    }

    /// Like `observe`, for events that may start a distributed snapshot: also lets the observer
    /// copy the node's state, and sends the snapshot markers that it queues.
    fn observe_with_view(
        &mut self,
        report: impl FnOnce(&mut Observer<R>, Time, &dyn Fn() -> View<R, R::Message>),
    ) -> Result<(), HostError> {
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
