//! Tracks when the store may be unavailable to commands: during a fault, and until it has recovered.
//!
//! It has recovered when its ports accept connections again, the time for an election has passed
//! since then, and a command that started after the healing has passed.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::coordinator::live_hooks::RunStatus;

/// Maximum time for one attempt to connect to a node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between attempts to connect to a node.
const CONNECT_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Available,
    Faulty,
    Recovering {
        healed: Instant,
        /// The time since which all ports have been open.
        listening: Arc<OnceLock<Instant>>,
        has_command_passed: bool,
    },
    /// The run's final recovery is complete.
    Recovered,
}

#[derive(Debug, Default)]
pub(super) struct OutageWindow {
    /// The time that an election may take after the nodes listen again.
    margin: Duration,
    /// The addresses that accepted connections before the faults.
    addresses: Arc<OnceLock<Vec<SocketAddr>>>,
    /// Dropping the set cancels its tasks.
    probes: JoinSet<()>,
    phase: Phase,
    fault_count: u64,
    /// The end of the latest recovery.
    last_end: Option<Instant>,
}

async fn accepts(address: SocketAddr) -> bool {
    matches!(tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

impl OutageWindow {
    /// Creates a window that waits for those of `addresses` that accept connections now.
    pub(super) fn new(margin: Duration, addresses: &[String]) -> Self {
        let mut window = OutageWindow { margin, ..OutageWindow::default() };
        let candidates: Vec<SocketAddr> =
            addresses.iter().filter_map(|address| address.parse().ok()).collect();
        let addresses = window.addresses.clone();
        window.probes.spawn(async move {
            let mut open = Vec::new();
            for address in candidates {
                open.extend(accepts(address).await.then_some(address));
            }
            addresses.get_or_init(|| open);
        });
        window
    }

    /// Follows the run's faults. Call this before each poll of the commands.
    pub(super) fn observe(&mut self, status: &RunStatus, now: Instant) {
        // A short fault may begin and end between two calls.
        let is_new =
            std::mem::replace(&mut self.fault_count, status.fault_count) < status.fault_count;
        match &self.phase {
            _ if is_new || status.may_disrupt_clients => self.phase = Phase::Faulty,
            Phase::Faulty => {
                let listening = self.wait_for_ports(now);
                self.phase =
                    Phase::Recovering { healed: now, listening, has_command_passed: false };
            }
            Phase::Recovering { listening, has_command_passed: true, .. }
                if listening.get().is_some_and(|since| now >= *since + self.margin) =>
            {
                (self.phase, self.last_end) = (Phase::Available, Some(now));
            }
            _ => {}
        }
    }

    fn wait_for_ports(&mut self, now: Instant) -> Arc<OnceLock<Instant>> {
        let addresses = self.addresses.get().cloned().unwrap_or_default();
        if addresses.is_empty() {
            return Arc::new(OnceLock::from(now));
        }
        let listening = Arc::new(OnceLock::new());
        let result = listening.clone();
        self.probes = JoinSet::new();
        self.probes.spawn(async move {
            for address in addresses {
                while !accepts(address).await {
                    tokio::time::sleep(CONNECT_INTERVAL).await;
                }
            }
            result.get_or_init(Instant::now);
        });
        listening
    }

    pub(super) fn on_command_passed(&mut self, started: Instant) {
        if let Phase::Recovering { healed, has_command_passed, .. } = &mut self.phase {
            *has_command_passed |= started >= *healed;
        }
    }

    /// Returns whether an execution that `started` then, and ends now, overlaps a fault or a recovery.
    pub(super) fn overlaps(&self, started: Instant) -> bool {
        match self.phase {
            Phase::Faulty | Phase::Recovering { .. } => true,
            Phase::Available => self.last_end.is_some_and(|end| started < end),
            Phase::Recovered => false,
        }
    }

    /// Ends the window for good, because the cluster reports that it has recovered.
    pub(super) fn close(&mut self) {
        self.probes = JoinSet::new();
        self.phase = Phase::Recovered;
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.phase, Phase::Recovered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::live_hooks::RunStatus;

    #[test]
    fn a_recovery_needs_both_its_margin_and_a_command_that_passes() {
        let origin = Instant::now();
        let at = |seconds| origin + Duration::from_secs(seconds);
        let status = |fault_count| RunStatus { fault_count, ..RunStatus::default() };
        let mut window = OutageWindow { margin: Duration::from_secs(3), ..OutageWindow::default() };
        window.observe(&status(0), at(1));
        assert!(!window.overlaps(at(0)));
        window.observe(&status(1), at(2));
        window.observe(&status(1), at(3));
        window.on_command_passed(at(2));
        window.observe(&status(1), at(10));
        assert!(window.overlaps(at(10)), "no command has passed since the healing");
        window.on_command_passed(at(10));
        window.observe(&status(1), at(11));
        assert!(window.overlaps(at(10)) && !window.overlaps(at(11)));

        window.observe(&status(2), at(20));
        window.observe(&status(2), at(21));
        window.on_command_passed(at(21));
        window.observe(&status(2), at(23));
        assert!(window.overlaps(at(23)), "an election may still be running");
        window.close();
        assert!(!window.overlaps(at(0)));
    }
}
