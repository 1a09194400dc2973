//! Detects crashes of external nodes by probing their ports, since their processes are not visible.
//!
//! A port is probed only after a request to the node has failed, because some databases block a
//! client machine that often connects without logging in.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_nemesis::{Action, Node};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::external::request_stats::RequestStats;
use super::steps::PROBE_TIMEOUT;
use crate::cluster::monitor::fault_conditions::FaultConditions;
use crate::cluster::monitor::rules::Rules;

const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// Number of consecutive refused connections that count as a crash. One is not enough, because a
/// proxy closes its port briefly while it reloads.
const REFUSALS_FOR_CRASH: u32 = 3;

/// The state of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortState {
    Open,
    /// The node's machine is reachable, but refuses the connection.
    Closed,
    Unreachable,
}

pub(crate) async fn probe(address: SocketAddr) -> PortState {
    match timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => PortState::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => PortState::Closed,
        _ => PortState::Unreachable,
    }
}

/// Detects node crashes by probing the ports of a cluster. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashDetector(Arc<Mutex<DetectorState>>);

#[derive(Debug, Default)]
struct DetectorState {
    rules: Rules,
    fault_conditions: FaultConditions,
    /// Nodes that a fault command may have made unreachable.
    faulted: BTreeSet<Node>,
    /// Nodes whose port has not been seen open since their last fault or crash.
    not_seen_open: BTreeSet<Node>,
    refusals: BTreeMap<Node, u32>,
    /// Nodes for which an excused exit was recorded.
    excused: BTreeSet<Node>,
    findings: Vec<Finding>,
}

impl CrashDetector {
    pub(crate) fn new(rules: Rules) -> Self {
        CrashDetector(Arc::new(Mutex::new(DetectorState { rules, ..DetectorState::default() })))
    }

    fn state(&self) -> MutexGuard<'_, DetectorState> {
        self.0.lock()
    }

    /// Sets the nodes whose ports may be closed because of a fault.
    pub(crate) fn set_nodes_under_fault(&self, nodes: BTreeSet<Node>) {
        let mut state = self.state();
        state.not_seen_open.extend(&nodes);
        state.faulted = nodes;
    }

    pub(crate) fn record_action(&self, action: &Action) {
        self.state().fault_conditions.on_action(action);
    }

    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        std::mem::take(&mut self.state().findings)
    }

    /// Returns whether a node's port is open, just before a fault stops the node. If the port is
    /// closed, keeps probing until a crash is confirmed or ruled out, so that the fault does not
    /// hide an earlier crash.
    pub(crate) async fn is_open_before_fault(&self, endpoint: Endpoint) -> bool {
        loop {
            let port = probe(endpoint.address).await;
            self.state().record_probe_result(endpoint.node, endpoint.address, port);
            if !self.state().refusals.contains_key(&endpoint.node) {
                return port == PortState::Open;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Probes ports until the future is dropped.
    pub(crate) async fn run(self, endpoints: Endpoints, traffic: RequestStats) {
        loop {
            sleep(PROBE_INTERVAL).await;
            let failing = traffic.take_nodes_with_failures();
            for endpoint in endpoints.iter() {
                if self.state().needs_probe(endpoint.node, &failing) {
                    let port = probe(endpoint.address).await;
                    self.state().record_probe_result(endpoint.node, endpoint.address, port);
                }
            }
        }
    }
}

impl DetectorState {
    fn needs_probe(&self, node: Node, failing: &BTreeSet<Node>) -> bool {
        let is_in_doubt = self.not_seen_open.contains(&node) || self.refusals.contains_key(&node);
        !self.faulted.contains(&node) && (is_in_doubt || failing.contains(&node))
    }

    fn record_probe_result(&mut self, node: Node, address: SocketAddr, port: PortState) {
        if port == PortState::Open && !self.faulted.contains(&node) {
            self.not_seen_open.remove(&node);
        }
        let refusals = self.refusals.remove(&node).unwrap_or(0) + 1;
        if port != PortState::Closed || self.not_seen_open.contains(&node) {
            return;
        }
        if refusals < REFUSALS_FOR_CRASH {
            self.refusals.insert(node, refusals);
            return;
        }
        self.not_seen_open.insert(node);
        let conditions = self.fault_conditions.of(node, Instant::now());
        let stopped = format!("{node} stopped accepting connections at {address}");
        if !self.rules.expects_any_exit(&conditions) {
            let message = format!("{stopped}, although no fault was injected to stop it");
            self.findings.push(Finding::new(FindingKind::Crash, message));
        } else if let Some(excuse) = conditions.iter().find_map(|it| it.as_excuse())
            && self.excused.insert(node)
        {
            let mut finding = Finding::new(FindingKind::Crash, stopped + excuse);
            finding.waived = true;
            self.findings.push(finding);
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn a_closed_port_is_a_crash_unless_the_node_is_faulted_or_still_starting() {
        let watch = CrashDetector::default();
        let crashes = |ports: &[PortState]| {
            for port in ports {
                watch.state().record_probe_result(Node(1), ([127, 0, 0, 1], 1).into(), *port);
            }
            watch.take_findings().len()
        };
        assert_eq!(
            crashes(&[PortState::Closed, PortState::Closed, PortState::Open, PortState::Closed]),
            0
        );
        assert_eq!(crashes(&[PortState::Unreachable; 9]), 0);
        watch.set_nodes_under_fault([Node(1)].into());
        assert_eq!(
            crashes(&[PortState::Open, PortState::Closed, PortState::Closed, PortState::Closed]),
            0
        );
        watch.set_nodes_under_fault([].into());
        assert_eq!(crashes(&[PortState::Closed; 9]), 0, "the node is still starting");
        assert_eq!(crashes(&[PortState::Open]), 0);
        assert_eq!(crashes(&[PortState::Closed; 9]), 1);
    }
}
