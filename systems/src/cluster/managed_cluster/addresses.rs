//! Notices during the first start that a node listens somewhere else than clients expect.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rashomon_harness::internal::client::Endpoint;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;

use super::ManagedCluster;

/// The interval at which the nodes' sockets are examined.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a server may have its port on `localhost` alone.
const LOCALHOST_GRACE: Duration = Duration::from_secs(2);
/// The time for which a node on a shared `localhost` may have only other ports, such as that for its peers.
const OTHER_PORTS_GRACE: Duration = Duration::from_secs(10);

/// The times since which nodes have listened in the wrong place.
#[derive(Debug)]
pub(super) struct AddressWatch {
    last_check: Instant,
    misplaced_since: BTreeMap<Node, Instant>,
}

impl AddressWatch {
    pub(super) fn new() -> Self {
        AddressWatch { last_check: Instant::now(), misplaced_since: BTreeMap::new() }
    }
}

impl ManagedCluster {
    /// Returns the process and the address of each listening socket of a node, unless one is its `endpoint`.
    fn misplaced_sockets(&self, endpoint: Endpoint) -> Vec<(u32, SocketAddr)> {
        let sockets = self.faults.injector.hosts().listening_sockets(endpoint.node);
        let is_reachable = |address: &SocketAddr| {
            *address == endpoint.address
                || address.ip().is_unspecified() && address.port() == endpoint.address.port()
        };
        if sockets.iter().any(|(_, address)| is_reachable(address)) { Vec::new() } else { sockets }
    }

    /// Fails if a node has listened in the wrong place for too long to be still starting. A script may
    /// run a temporary server, so other cases must wait for the timeout.
    pub(super) fn check_addresses(&self, watch: &mut AddressWatch) -> Result<(), SystemError> {
        if watch.last_check.elapsed() < CHECK_INTERVAL {
            return Ok(());
        }
        watch.last_check = Instant::now();
        let servers = self.faults.injector.pids();
        let endpoints = self.handle.members.current();
        for &endpoint in
            endpoints.iter().filter(|endpoint| !self.database.has_readiness_check(endpoint.node))
        {
            let sockets = self.misplaced_sockets(endpoint);
            let is_private = |(pid, address): &(u32, SocketAddr)| {
                address.port() == endpoint.address.port()
                    && servers.contains(&(endpoint.node, *pid))
            };
            let grace = if sockets.iter().any(is_private) {
                LOCALHOST_GRACE
            } else if self.database.shares_localhost() && !sockets.is_empty() {
                OTHER_PORTS_GRACE
            } else {
                watch.misplaced_since.remove(&endpoint.node);
                continue;
            };
            let since = watch.misplaced_since.entry(endpoint.node).or_insert_with(Instant::now);
            if let Some(text) =
                self.describe_addresses(endpoint).filter(|_| since.elapsed() >= grace)
            {
                return Err(SystemError::Missing(text));
            }
        }
        Ok(())
    }

    /// Returns a sentence on where the node of `endpoint` listens instead and what to change, if the user
    /// can change that.
    pub(super) fn describe_addresses(&self, endpoint: Endpoint) -> Option<String> {
        let sockets = self.misplaced_sockets(endpoint);
        let addresses: Vec<SocketAddr> = sockets.into_iter().map(|(_, address)| address).collect();
        if addresses.is_empty() {
            return None;
        }
        let advice = self.database.address_advice(endpoint, &addresses)?;
        // A node's own address would only distract from the port.
        let describe = |address: &SocketAddr| match address.ip() == endpoint.address.ip() {
            true => format!("port {}", address.port()),
            false => address.to_string(),
        };
        let found: Vec<String> = addresses.iter().map(describe).collect();
        Some(format!("{} listens on {}, {advice}", endpoint.node, found.join(" and ")))
    }
}
