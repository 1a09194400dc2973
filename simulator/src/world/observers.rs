//! Attaches an observer to each node. An observer records the node's events and takes part in
//! distributed snapshots; see [`observe`](rashomon_stores::internal::observe). It affects neither the events of a run
//! nor its random numbers.

use std::time::Duration;

use rand::RngExt;
use rashomon_stores::internal::observe::Observer;
use rashomon_stores::internal::observe::mutants::Bug;
use rashomon_stores::internal::observe::snapshot::{Marker, Part, SnapshotOptions, View};
use rashomon_stores::internal::observe::trace::Tracer;
use rashomon_stores::replica::{NodeId, Replica, Time};

use super::event::Event;
use super::{World, node_index};

/// Time after which a distributed snapshot treats an undelivered message as lost: the longest
/// random delay, plus a margin.
const MESSAGE_TIMEOUT: Duration = Duration::from_millis(2_100);
/// Time after which an unacknowledged snapshot marker is resent.
const RESEND_INTERVAL: Duration = Duration::from_millis(40);

/// Settings for node traces and distributed snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ObserverOptions {
    /// Whether to record node traces.
    pub(crate) traced: bool,
    /// A bug to plant in the snapshot algorithm, if any.
    pub(crate) bug: Option<Bug>,
}

impl<R: Replica, W> World<R, W> {
    /// Attaches an observer (for traces and snapshots) to every node, unless that was already done.
    pub(crate) fn observe_nodes(&mut self, options: ObserverOptions) {
        if self.observer_options.is_none() {
            self.observer_options = Some(options);
            for id in self.ids() {
                self.observe_node(id);
            }
        }
    }

    /// Attaches an observer to a node if traces or snapshots are enabled, and registers the node as
    /// a peer of all other observers.
    pub(super) fn observe_node(&mut self, id: NodeId) {
        let Some(ObserverOptions { traced, bug }) = self.observer_options else { return };
        let config = SnapshotOptions { patience: MESSAGE_TIMEOUT, resend: RESEND_INTERVAL, bug };
        let mut observer = Observer::new(id, traced.then(|| Tracer::new(id)), config);
        let node = &mut self.nodes[node_index(id)];
        if node.running.is_some() {
            observer.started(node.clock.read(self.now), node.incarnations);
        }
        self.nodes[node_index(id)].observer = Some(Box::new(observer));
        for other in self.ids() {
            self.observe(other, |observer, _| observer.add_peer(id));
            self.observe(id, |observer, _| observer.add_peer(other));
        }
    }

    /// Takes the traces of all nodes. Returns an empty list if tracing is off.
    pub(crate) fn take_traces(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        if !self.observer_options.is_some_and(|options| options.traced) {
            return Vec::new();
        }
        let observed = self.ids().zip(&mut self.nodes);
        observed.filter_map(|(id, node)| Some((id, node.observer.as_mut()?.take_trace()))).collect()
    }

    /// Starts a snapshot at a node. Returns `false` if the node is down or not observed.
    pub(crate) fn begin_snapshot(&mut self, id: NodeId, snapshot: u64) -> bool {
        self.observe_running(id, |observer, now, view| observer.begin(now, snapshot, view))
            .is_some()
    }

    /// Returns a node's part of the latest snapshot that it has joined.
    pub(crate) fn snapshot_part(&self, id: NodeId) -> Option<&Part<R, R::Message>> {
        self.nodes[node_index(id)].observer.as_ref()?.part()
    }

    /// Calls `notify` with the node's observer, if it has one, and the node's clock reading.
    pub(super) fn observe<T>(
        &mut self,
        id: NodeId,
        notify: impl FnOnce(&mut Observer<R>, Time) -> T,
    ) -> Option<T> {
        let node = &mut self.nodes[node_index(id)];
        let observer = node.observer.as_mut()?;
        Some(notify(observer, node.clock.read(self.now)))
    }

    /// Like [`Self::observe`], but only for a running node, and with access to its state.
    /// Afterwards sends any snapshot markers that the observer produced, and sets the observer's
    /// timer.
    pub(super) fn observe_running<T>(
        &mut self,
        id: NodeId,
        notify: impl FnOnce(&mut Observer<R>, Time, &dyn Fn() -> View<R, R::Message>) -> T,
    ) -> Option<T> {
        let node = &mut self.nodes[node_index(id)];
        let (observer, running) = (node.observer.as_mut()?, node.running.as_ref()?);
        let view = || {
            let held = running.gate.messages().map(|(to, message)| (to, message.clone()));
            View { state: running.core.clone(), held: held.collect() }
        };
        let result = notify(observer, node.clock.read(self.now), &view);
        let markers = observer.take_markers();
        if let Some(deadline) = observer.deadline().filter(|deadline| node.tick != Some(*deadline))
        {
            node.tick = Some(deadline);
            let at = node.clock.time_of(deadline).max(self.now);
            self.queue.push(at, Event::Tick { node: id });
        }
        for (to, marker) in markers {
            self.send_marker(id, to, marker);
        }
        Some(result)
    }

    /// Handles the timer of a node's observer. The timer may fire early if the deadline or the
    /// node's clock has changed.
    pub(super) fn on_observer_timer(&mut self, id: NodeId) {
        self.nodes[node_index(id)].tick = None;
        self.observe_running(id, |observer, now, view| observer.tick(now, view));
    }

    /// Sends a snapshot marker, subject to the same random loss, duplication and delay as a
    /// message. A link that queues ordinary messages drops markers instead; the observer resends
    /// them.
    fn send_marker(&mut self, from: NodeId, to: NodeId, marker: Marker) {
        let environment = &self.environment;
        let rng = &mut self.marker_rng;
        let copies = match rng.random() {
            bits if environment.loss.happens(bits) => 0,
            _ if environment.duplication.happens(rng.random()) => 2,
            _ => 1,
        };
        for _ in 0..copies {
            let held = environment.holding.happens(rng.random());
            let held = if held { rng.random_range(0..=environment.held_max) } else { 0 };
            let at = self.now + environment.latency.sample(rng) + held;
            self.queue.push(at, Event::DeliverMarker { from, to, marker });
        }
    }

    /// Delivers a snapshot marker if its link is open, deferring it while the receiver is busy.
    pub(super) fn deliver_marker(&mut self, from: NodeId, to: NodeId, marker: Marker) {
        if !self.network.is_open(from, to) {
            return;
        }
        let busy_until = self.nodes[node_index(to)].busy_until;
        if busy_until > self.now {
            self.queue.push(busy_until, Event::DeliverMarker { from, to, marker });
            return;
        }
        self.observe_running(to, |observer, now, view| {
            observer.marker_received(now, from, marker, view);
        });
    }
}
