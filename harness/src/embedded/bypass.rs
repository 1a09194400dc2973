//! Detects a node that connects to a peer without its own proxy, so that network faults miss it.
//! This needs Linux.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::link::Links;
use rashomon_nemesis::internal::os::runtime_sockets::RuntimeSockets;

#[derive(Debug, Default)]
pub(super) struct BypassDetector {
    /// The address and the sockets of each node that is up.
    nodes: BTreeMap<Node, (SocketAddr, RuntimeSockets)>,
    /// The sender and the receiver of the first such connection.
    found: Option<(Node, Node)>,
}

impl BypassDetector {
    pub(super) fn add(&mut self, node: Node, address: SocketAddr, sockets: Option<RuntimeSockets>) {
        self.nodes.extend(sockets.map(|sockets| (node, (address, sockets))));
    }

    pub(super) fn remove(&mut self, node: Node) {
        self.nodes.remove(&node);
    }

    /// Examines the connections that are open now.
    pub(super) fn sample(&mut self, links: &Links) {
        // Each address leads to a node, and only one node may use it.
        let mut routes = BTreeMap::new();
        for (&user, (address, _)) in &self.nodes {
            routes.insert(*address, (user, user));
            routes.extend(links.peers(user).map(|(peer, proxy)| (proxy, (user, peer))));
        }
        for (&node, (address, sockets)) in &mut self.nodes {
            let connections = sockets.new_connections().into_iter();
            let outgoing = connections.filter(|(local, _)| local != address);
            let mut used = outgoing.filter_map(|(_, remote)| routes.get(&remote));
            let foreign = used.find(|(user, peer)| *user != node && *peer != node);
            self.found = self.found.or(foreign.map(|(_, peer)| (node, *peer)));
        }
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let (from, to) = self.found?;
        let message = format!(
            "network faults did not take effect, because {from} connected to {to} without its own \
             proxy; each node must look up its peers in its own `setup.peers`, or use \
             `setup.network()`"
        );
        Some(Finding::new(FindingKind::Undecided, message))
    }
}
