//! The fault state and traffic counters of a proxied link, which decide whether bytes may pass.
//!
//! A `tokio::sync::watch` channel serves as both lock and signal. A relay holds the channel's read
//! lock while it writes, so no byte passes once the link is cut or held. Tasks waiting on the
//! channel are notified of every change.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::language::fault::link_fault::{LinkFault, Rate};
use crate::language::fault::message_kind::MessageKind;
use crate::language::fault::node_fault::Percent;

/// Whether a link forwards, drops or holds data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LinkMode {
    /// Data is forwarded.
    #[default]
    Open,
    /// Data is dropped.
    Cut,
    /// Data is held until the link is healed.
    Hold,
}

/// The fault state of a link.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkState {
    pub(super) mode: LinkMode,
    /// Number of times the link has been cut. Even the shortest cut closes all open connections.
    pub(super) cuts: u64,
    /// Number of times the link's connections have been made half-open.
    half_opens: u64,
    /// Number of times the link has been healed.
    heals: u64,
    /// Whether any fault has been injected since the link was last healed.
    has_fault: bool,
    pub(super) impairments: Impairments,
}

/// The latency, loss and bandwidth faults of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Impairments {
    /// Average delay added to each chunk of forwarded data.
    pub(super) slow: Duration,
    /// Probability that a chunk of forwarded data is treated as lost and retransmitted.
    pub(super) lose: Option<Percent>,
    /// Bandwidth limit.
    pub(super) limit: Option<Rate>,
}

/// Counters of the traffic that a link has forwarded, dropped and delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counters {
    /// Number of connections that reached the receiver.
    pub connections: u64,
    /// Number of bytes forwarded from the sender to the receiver.
    pub bytes: u64,
    /// Number of bytes forwarded back on the same connections, such as acknowledgements.
    pub answered_bytes: u64,
    /// Number of connections reset by a cut or in the middle of a message.
    pub severed: u64,
    /// Number of connection attempts while a `cut` or `hold` fault blocked the link.
    pub stopped_connections: u64,
    /// Number of bytes from the sender that a cut dropped or another fault delayed. During a `hold`
    /// fault, most bytes stay in the sender's buffers and are not counted.
    pub stopped_bytes: u64,
}

/// The atomic form of [`Counters`], plus other state that all connections of a link update.
#[derive(Debug, Default)]
pub(super) struct SharedCounters {
    pub(super) connections: AtomicU64,
    pub(super) bytes: AtomicU64,
    pub(super) answered_bytes: AtomicU64,
    pub(super) severed: AtomicU64,
    pub(super) stopped_connections: AtomicU64,
    pub(super) stopped_bytes: AtomicU64,
    /// Whether to reset the connection in the middle of the next message.
    reset_pending: AtomicBool,
    /// Time until which a rate-limited link is busy.
    busy_until: Mutex<Option<Instant>>,
    /// The active faults that act on one kind of message, the latest last.
    of_kinds: Mutex<Vec<LinkFault>>,
}

/// Injects and heals the faults of one link. Dropping it closes the link.
#[derive(Debug)]
pub(super) struct FaultControl {
    state: watch::Sender<LinkState>,
    shared: Arc<SharedCounters>,
}

/// The proxy's read-only view of the faults that a [`FaultControl`] injects.
#[derive(Clone, Debug)]
pub(super) struct FaultWatcher {
    state: watch::Receiver<LinkState>,
    pub(super) shared: Arc<SharedCounters>,
}

/// The result of trying to write to a link that may have a fault.
#[derive(Debug)]
pub(super) enum WriteAttempt {
    /// The link was open. Contains the result of the write.
    Written(io::Result<usize>),
    /// A `hold` fault blocks the link. Try again after it is healed.
    Held,
    /// The link has been cut since the connection was opened.
    Cut,
}

impl FaultControl {
    pub(super) fn new() -> Self {
        FaultControl { state: watch::Sender::default(), shared: Arc::default() }
    }

    pub(super) fn handle(&self) -> FaultWatcher {
        FaultWatcher { state: self.state.subscribe(), shared: Arc::clone(&self.shared) }
    }

    /// Returns `true` if no fault has been injected since the link was last healed.
    pub(super) fn is_healthy(&self) -> bool {
        !self.state.borrow().has_fault
    }

    /// Injects a fault. A `hold` fault has no effect on a link that is already cut.
    pub(super) fn inject(&self, link_fault: LinkFault) {
        self.state.send_modify(|state| {
            state.has_fault = true;
            match link_fault {
                LinkFault::Cut if state.mode != LinkMode::Cut => {
                    state.mode = LinkMode::Cut;
                    state.cuts += 1;
                }
                LinkFault::Hold if state.mode != LinkMode::Cut => state.mode = LinkMode::Hold,
                LinkFault::Cut | LinkFault::Hold => {}
                LinkFault::Slow(by) => state.impairments.slow = by,
                LinkFault::Lose(chance) => state.impairments.lose = Some(chance),
                LinkFault::Limit(rate) => state.impairments.limit = Some(rate),
                LinkFault::Reset => self.shared.reset_pending.store(true, Relaxed),
                LinkFault::HalfOpen => state.half_opens += 1,
                LinkFault::Drop(_) | LinkFault::Delay(..) => {
                    self.shared.of_kinds.lock().push(link_fault);
                }
            }
        });
    }

    /// Heals all faults.
    pub(super) fn heal(&self) {
        self.state.send_modify(|state| {
            self.shared.reset_pending.store(false, Relaxed);
            self.shared.of_kinds.lock().clear();
            state.mode = LinkMode::Open;
            state.impairments = Impairments::default();
            state.has_fault = false;
            state.heals += 1;
        });
    }

    pub(super) fn counters(&self) -> Counters {
        let shared = &*self.shared;
        Counters {
            connections: shared.connections.load(Relaxed),
            bytes: shared.bytes.load(Relaxed),
            answered_bytes: shared.answered_bytes.load(Relaxed),
            severed: shared.severed.load(Relaxed),
            stopped_connections: shared.stopped_connections.load(Relaxed),
            stopped_bytes: shared.stopped_bytes.load(Relaxed),
        }
    }
}

impl FaultWatcher {
    /// Returns the link's current fault state.
    pub(super) fn state(&self) -> LinkState {
        *self.state.borrow()
    }

    /// Calls `write`, unless a fault blocks the link or the link has been cut since the connection
    /// was opened. `cuts` is the link's cut count at that time. `write` must not block, because
    /// fault injection waits for it to return.
    pub(super) fn try_write(
        &self,
        cuts: u64,
        write: impl FnOnce() -> io::Result<usize>,
    ) -> WriteAttempt {
        let state = self.state.borrow();
        match state.mode {
            _ if state.cuts != cuts => WriteAttempt::Cut,
            LinkMode::Cut => WriteAttempt::Cut,
            LinkMode::Hold => WriteAttempt::Held,
            LinkMode::Open => WriteAttempt::Written(write()),
        }
    }

    /// Returns the latest active fault that acts only on messages of this `kind`.
    pub(super) fn fault_of_kind(&self, kind: MessageKind) -> Option<LinkFault> {
        let faults = self.shared.of_kinds.lock();
        faults.iter().rfind(|fault| fault.message_kind() == Some(kind)).copied()
    }

    /// Returns `true` if a connection-reset fault is pending, and clears it so that it fires once.
    pub(super) fn take_pending_reset(&self) -> bool {
        self.shared.reset_pending.load(Relaxed) && self.shared.reset_pending.swap(false, Relaxed)
    }

    /// Reserves a bandwidth-limited link for `duration`, after all earlier reservations. Returns
    /// the time at which this reservation ends.
    pub(super) fn reserve_bandwidth(&self, duration: Duration) -> Instant {
        let mut busy_until = self.shared.busy_until.lock();
        let now = Instant::now();
        let end = busy_until.map_or(now, |until| until.max(now)) + duration;
        *busy_until = Some(end);
        end
    }

    /// Waits until no `hold` fault blocks the link. Returns `None` if the link was closed.
    pub(super) async fn wait_until_unblocked(&mut self) -> Option<()> {
        self.state.wait_for(|state| state.mode != LinkMode::Hold).await.ok().map(drop)
    }

    /// Waits until the link is healed or closed. `initial` is the earlier state against which
    /// healing is detected.
    pub(super) async fn wait_until_healed(&mut self, initial: LinkState) {
        let _ = self.state.wait_for(|state| state.heals != initial.heals).await;
    }

    /// Waits until the link's connections are made half-open, or the link is closed. `initial` is
    /// the earlier state against which the change is detected.
    pub(super) async fn wait_for_half_open(&mut self, initial: LinkState) {
        let _ = self.state.wait_for(|state| state.half_opens != initial.half_opens).await;
    }

    /// Waits until the link has been cut more than `cuts` times, or is closed.
    pub(super) async fn wait_for_cut(&mut self, cuts: u64) {
        // An error means that the link was closed, which also ends the connection.
        let _ = self.state.wait_for(|state| state.cuts != cuts).await;
    }

    /// Waits until the link is closed.
    pub(super) async fn wait_until_closed(&mut self) {
        while self.state.changed().await.is_ok() {}
    }
}

/// Adds `amount` to `counter`.
pub(super) fn add_to_counter(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(amount as u64, Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_pass_only_on_an_open_link_without_an_intervening_cut() {
        let faults = FaultControl::new();
        let handle = faults.handle();
        let passes =
            |cuts| matches!(handle.try_write(cuts, || Ok(1)), WriteAttempt::Written(Ok(1)));
        assert!(passes(0));
        faults.inject(LinkFault::Hold);
        assert!(matches!(handle.try_write(0, || Ok(1)), WriteAttempt::Held));
        faults.inject(LinkFault::Cut);
        assert!(matches!(handle.try_write(0, || Ok(1)), WriteAttempt::Cut));
        assert!(matches!(handle.try_write(1, || Ok(1)), WriteAttempt::Cut));
        faults.inject(LinkFault::Hold);
        assert_eq!((handle.state().mode, handle.state().cuts), (LinkMode::Cut, 1));
        // Even after immediate healing, connections opened before the cut are reset.
        faults.heal();
        assert!(matches!(handle.try_write(0, || Ok(1)), WriteAttempt::Cut));
        assert!(passes(1));
        faults.heal();
        assert_eq!((handle.state().mode, handle.state().cuts), (LinkMode::Open, 1));
        assert!(faults.is_healthy());
    }
}
