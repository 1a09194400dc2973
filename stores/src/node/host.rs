//! The live host of a core: carries out its effects with real time, disk and network.
//!
//! One task owns the core and feeds it one input at a time, as [`crate::replica`] requires.
//! Requests, messages and reports of the storage thread arrive through channels. They are handled
//! before timers that are due: a node that was delayed should handle a waiting heartbeat before its
//! election timer.

use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::faults::{Clock, Met};
use super::snapshot::{self, PartBody};
use super::storage::{Reports, Storage, StorageError};
use super::trace_file::{TraceError, TraceFile};
use super::transport::{Delivery, Letter, Links, Parcel};
use crate::observe::Observer;
use crate::observe::snapshot::View;
use crate::replica::{
    Effect, Effects, Gate, Input, NodeId, Replica, Reply, Request, RequestId, Status, Ticket, Time,
};

/// How many inputs may be queued before their senders have to wait.
pub(super) const INBOX_MAX: usize = 1024;

/// How many inputs are handled before timers are checked.
const TURN: usize = 64;

/// A call of the server to the host.
#[derive(Debug)]
pub(super) enum Call {
    /// Messages of a peer, in order.
    Messages(NodeId, Delivery),
    /// A client's request.
    Request(Request, oneshot::Sender<Reply>),
    /// Asks for the node's status.
    Status(oneshot::Sender<Status>),
    /// Begins the snapshot of this number, if given, and asks for the number of the latest one.
    Snapshot(Option<u64>, oneshot::Sender<u64>),
    /// Asks for the node's part of the latest snapshot.
    Part(oneshot::Sender<Option<PartBody>>),
}

/// Why a host failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum HostError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the storage thread is gone")]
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
    /// The addresses of nodes that were given to this node only, not to the cluster.
    met: Met,
    replies: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    requests: u64,
    observer: Observer<R>,
    trace: Option<TraceFile>,
}

impl<R: Replica> Host<R> {
    /// A host for a core that has just recovered, with the effects of its recovery.
    pub(super) fn new(
        id: NodeId,
        (core, effects): (R, Effects<R>),
        clock: Clock,
        storage: Storage,
        (links, met): (Links, Met),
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
            met,
            replies: BTreeMap::new(),
            requests: 0,
            observer,
            trace,
        }
    }

    /// Runs until the disk fails or all callers are gone.
    pub(super) async fn run(
        mut self,
        mut calls: mpsc::Receiver<Call>,
        mut reports: Reports,
    ) -> Result<(), HostError> {
        self.carry_out()?;
        let mut turn = Vec::with_capacity(TURN);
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
                count = calls.recv_many(&mut turn, TURN) => {
                    if count == 0 {
                        return Ok(());
                    }
                    for call in turn.drain(..) {
                        self.take(call)?;
                    }
                }
                // The clock was changed, so the deadlines are computed again.
                () = self.clock.turned() => {}
                () = sleep_until(deadline) => {}
            }
            self.fire_timers()?;
            self.look(|observer, now, view| observer.tick(now, view))?;
        }
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn take(&mut self, call: Call) -> Result<(), HostError> {
        match call {
            Call::Messages(from, delivery) => {
                let parcels = delivery.downcast::<Vec<Parcel<R::Message>>>();
                for parcel in *parcels.expect("the server reads this core's messages") {
                    self.unpack(from, parcel)?;
                }
            }
            Call::Request(request, reply) => {
                self.requests += 1;
                let id = RequestId(self.requests);
                self.replies.insert(id, reply);
                self.observe(|observer, now| observer.asked(now, id, &request))?;
                self.step(Input::Request { id, request })?;
            }
            // The caller may have timed out; then the answer is dropped.
            Call::Status(reply) => drop(reply.send(self.core.status())),
            Call::Snapshot(begin, reply) => {
                if let Some(number) = begin {
                    self.look(|observer, now, view| observer.begin(now, number, view))?;
                }
                let _ = reply.send(self.observer.snapshot());
            }
            Call::Part(reply) => drop(reply.send(self.observer.part().map(snapshot::body))),
        }
        Ok(())
    }

    fn unpack(&mut self, from: NodeId, parcel: Parcel<R::Message>) -> Result<(), HostError> {
        match parcel {
            Parcel::Message(Letter { envelope, message }) => {
                self.look(|observer, now, view| {
                    observer.received(now, from, Some(&envelope), &message, view);
                })?;
                self.step(Input::Message { from, message })
            }
            Parcel::Marker(marker) => {
                self.look(|observer, now, view| observer.marked(now, from, marker, view))
            }
        }
    }

    fn stored(&mut self, ticket: Ticket) -> Result<(), HostError> {
        self.observe(|observer, now| observer.persisted(now, ticket))?;
        for effect in self.gate.stored(ticket).collect::<Vec<_>>() {
            self.carry_out_one(effect)?;
        }
        self.step(Input::Stored(ticket))
    }

    fn fire_timers(&mut self) -> Result<(), HostError> {
        let now = self.now();
        let due: Vec<R::Timer> =
            self.timers.iter().filter(|(_, at)| **at <= now).map(|(timer, _)| *timer).collect();
        for timer in due {
            // An earlier one of this round may have moved it.
            if self.timers.get(&timer).is_some_and(|at| *at <= now) {
                self.timers.remove(&timer);
                self.step(Input::Timer(timer))?;
            }
        }
        Ok(())
    }

    fn step(&mut self, input: Input<R>) -> Result<(), HostError> {
        self.core.step(self.now(), input, &mut self.effects);
        self.carry_out()
    }

    fn carry_out(&mut self) -> Result<(), HostError> {
        let effects: Vec<Effect<R>> = self.effects.drain().collect();
        for effect in effects {
            if let Some(effect) = self.gate.admit(effect) {
                self.carry_out_one(effect)?;
            }
        }
        Ok(())
    }

    fn carry_out_one(&mut self, effect: Effect<R>) -> Result<(), HostError> {
        match effect {
            Effect::Persist { ticket, writes } => self.storage.write(ticket, writes),
            Effect::Send { to, message, .. } => {
                self.link(to);
                let envelope = self.observe(|observer, now| observer.sent(now, to, &message))?;
                let letter = Letter { envelope, message: Box::new(message) as _ };
                self.links.send(to, Parcel::Message(letter));
            }
            Effect::Reply { to, reply, .. } => {
                self.observe(|observer, now| observer.answered(now, to, &reply))?;
                if let Some(waiting) = self.replies.remove(&to) {
                    // The client may have timed out; then the reply is dropped.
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

    /// Makes a link to a node if there is none yet: it may have been added just now.
    fn link(&mut self, to: NodeId) {
        if !self.links.has(to)
            && let Some(address) =
                self.met.address(to).or_else(|| self.core.address(to).map(str::to_owned))
            && let Err(error) = self.links.connect(to, &address)
        {
            tracing::error!("{}: no link to {to}: {error}", self.id);
        }
    }

    /// Reports an event to the observer; its trace is in the file when this returns.
    fn observe<T>(
        &mut self,
        tell: impl FnOnce(&mut Observer<R>, Time) -> T,
    ) -> Result<T, TraceError> {
        let now = self.now();
        let said = tell(&mut self.observer, now);
        self.trace.iter_mut().try_for_each(|trace| trace.write(&self.observer.take_trace()))?;
        Ok(said)
    }

    /// The same with a view of the node. Sends the markers of the observer.
    fn look(
        &mut self,
        tell: impl FnOnce(&mut Observer<R>, Time, &dyn Fn() -> View<R, R::Message>),
    ) -> Result<(), HostError> {
        let now = self.now();
        let (core, gate) = (&self.core, &self.gate);
        let view = || {
            let held = gate.messages().map(|(to, message)| (to, message.clone()));
            View { state: core.clone(), held: held.collect() }
        };
        tell(&mut self.observer, now, &view);
        self.trace.iter_mut().try_for_each(|trace| trace.write(&self.observer.take_trace()))?;
        for (to, marker) in self.observer.take_markers() {
            self.links.send(to, Parcel::Marker(marker));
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
