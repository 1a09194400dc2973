//! Link proxies: a TCP relay for each directed link between two nodes, which can drop or delay
//! messages without root.
//!
//! Nodes are configured with proxy addresses in place of their peers' addresses. The link n1→n2
//! consists of the connections that `n1` opens to `n2`, including the bytes flowing back on them.
//! One-way partitions therefore work for nodes that send all messages over their own connections
//! and receive only empty acknowledgements on them. The idea comes from Toxiproxy. This module adds
//! one relay per ordered pair of nodes, and counters, because a partition that dropped no message
//! has tested nothing.

pub mod fault_state;
pub mod messages;
mod relay;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::language::action::Action;
use crate::language::fault::link_fault::LinkFault;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use fault_state::{Counters, FaultControl};
use messages::MessageLink;
use relay::Relay;

/// An error from a link proxy.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The proxy cannot listen on 127.0.0.1.
    #[error(
        "cannot start the proxy for the link {from} -> {to}: cannot listen on 127.0.0.1: {source}"
    )]
    Listen {
        /// The link's sender.
        from: Node,
        /// The link's receiver.
        to: Node,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The link does not exist.
    #[error("unknown link {from} -> {to}")]
    Unknown {
        /// The link's sender.
        from: Node,
        /// The link's receiver.
        to: Node,
    },
}

/// The traffic that a fault has dropped or delayed on one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct LinkImpact {
    /// The link's sender.
    pub from: Node,
    /// The link's receiver.
    pub to: Node,
    /// Number of open connections that the fault broke.
    pub severed: u64,
    /// Number of connection attempts during the fault.
    pub connections: u64,
    /// Number of bytes sent during the fault: dropped if the link was cut, otherwise delayed.
    /// During a `hold` fault, bytes that the proxy has not read yet are not counted.
    pub bytes: u64,
}

impl LinkImpact {
    /// Returns whether `action` is a link fault that has affected any traffic, given all `impacts`.
    pub fn any_of(action: &Action, impacts: &[LinkImpact]) -> bool {
        let Action::Link(_, grudge) = action else { return false };
        impacts.iter().any(|impact| impact.took_effect() && grudge.contains(impact.from, impact.to))
    }

    /// Returns `true` if the fault dropped or delayed any traffic. Broken connections do not count,
    /// because they may have been idle.
    pub fn took_effect(&self) -> bool {
        self.connections > 0 || self.bytes > 0
    }
}

/// One proxied link: its fault state and the tasks that serve it.
#[derive(Debug)]
struct ProxiedLink {
    /// The address of the proxy, unless the link has [one for each port](Links::serve_port).
    address: Option<SocketAddr>,
    faults: FaultControl,
    /// Snapshot of the counters when the fault was injected.
    counters_at_injection: Counters,
    tasks: Vec<JoinHandle<()>>,
}

/// TCP proxies for all directed links between a set of nodes. Dropping this closes every port and
/// connection.
#[derive(Debug)]
pub struct Links {
    links: BTreeMap<(Node, Node), ProxiedLink>,
    upstreams: BTreeMap<Node, watch::Sender<Option<SocketAddr>>>,
}

impl Links {
    /// Opens a port on 127.0.0.1 for every ordered pair of nodes. Must be called within a tokio
    /// runtime with I/O enabled, which then serves the links.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub async fn open(nodes: impl IntoIterator<Item = Node>) -> Result<Self, LinkError> {
        let mut links = Links { links: BTreeMap::new(), upstreams: BTreeMap::new() };
        for node in nodes {
            links.add(node).await?;
        }
        Ok(links)
    }

    /// Adds a node with healthy links to and from all other nodes.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub async fn add(&mut self, node: Node) -> Result<(), LinkError> {
        let others: Vec<Node> = self.upstreams.keys().copied().filter(|it| *it != node).collect();
        self.upstreams.entry(node).or_insert_with(|| watch::Sender::new(None));
        for other in others {
            for (from, to) in [(node, other), (other, node)] {
                let link = self.open_link(from, to).await?;
                self.links.entry((from, to)).or_insert(link);
            }
        }
        Ok(())
    }

    /// Closes all links of a node that has left permanently.
    pub fn remove(&mut self, node: Node) {
        self.upstreams.remove(&node);
        // The link's relay task stops when its `FaultControl` is dropped.
        self.links.retain(|(from, to), _| *from != node && *to != node);
    }

    async fn open_link(&self, from: Node, to: Node) -> Result<ProxiedLink, LinkError> {
        let failed = |source| LinkError::Listen { from, to, source };
        let upstream = self.upstreams.get(&to).ok_or(LinkError::Unknown { from, to })?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let faults = FaultControl::new();
        let relay = Relay::new(faults.handle(), upstream.subscribe());
        let tasks = vec![tokio::spawn(relay.serve(listener))];
        Ok(ProxiedLink { address: Some(address), tasks, ..ProxiedLink::new(faults) })
    }

    /// Returns a network without nodes.
    pub fn empty() -> Self {
        Links { links: BTreeMap::new(), upstreams: BTreeMap::new() }
    }

    /// Adds both links between two nodes, without opening a port.
    #[cfg(target_os = "linux")]
    pub(crate) fn connect(&mut self, one: Node, other: Node) {
        for link in [(one, other), (other, one)] {
            self.links.entry(link).or_insert_with(|| ProxiedLink::new(FaultControl::new()));
        }
    }

    /// Returns the means to send messages on a link, which is added if necessary. Must be called within
    /// a tokio runtime, which then carries them.
    pub fn message_link(&mut self, link: (Node, Node), seed: u64) -> MessageLink {
        let link = self.links.entry(link).or_insert_with(|| ProxiedLink::new(FaultControl::new()));
        MessageLink::new(link.faults.handle(), seed)
    }

    /// Forwards the connections of `from` that `listener` accepts to `upstream`, a port of `to`. They
    /// arrive there from `source`. Each direction obeys its own link, so do not cut such links, but
    /// hold them. Must be called within a tokio runtime.
    #[cfg(target_os = "linux")]
    pub(crate) fn serve_port(
        &mut self,
        (from, to): (Node, Node),
        listener: TcpListener,
        (source, upstream): (Ipv4Addr, SocketAddr),
    ) {
        let replies = self.links.get(&(to, from)).map(|link| link.faults.handle());
        if let Some((link, replies)) = self.links.get_mut(&(from, to)).zip(replies) {
            let relay = Relay::new(link.faults.handle(), watch::channel(Some(upstream)).1);
            link.tasks.push(tokio::spawn(relay.between_hosts(source, replies).serve(listener)));
        }
    }

    /// Returns the proxy address at which `from` reaches each of its peers.
    pub fn peers(&self, from: Node) -> impl Iterator<Item = (Node, SocketAddr)> {
        self.links
            .range((from, Node(0))..=(from, Node(u16::MAX)))
            .filter_map(|((_, to), link)| Some((*to, link.address?)))
    }

    /// Sets the real address of `node`. Open connections are unaffected. Connections to a node
    /// without an address are reset.
    pub fn set_upstream(&self, node: Node, address: SocketAddr) {
        if let Some(upstream) = self.upstreams.get(&node) {
            upstream.send_replace(Some(address));
        }
    }

    /// Injects `link_fault` on the links in `grudge`. It replaces an active fault of the same kind,
    /// and faults of other kinds stay active. Faults act on chunks, the bytes returned by one read.
    ///
    /// - *Cut*: no byte passes once this returns. Open connections are reset. New ones are accepted
    ///   but get no response.
    /// - *Hold*: all data is held until the link is healed, so senders see a peer that has stopped
    ///   reading. A cut link stays cut.
    /// - *Slow*: each chunk is delayed by 0.5 to 1.5 times the given time, without reordering.
    /// - *Lose*: each chunk may be lost, which delays it by a retransmission timeout with backoff.
    ///   Several consecutive losses reset the connection.
    /// - *Limit*: all connections share the given bandwidth and deliver data in small chunks.
    /// - *Reset*: half of the next chunk is delivered, then its connection is reset.
    /// - *Half-open*: open connections become half-open. They are reset at the receiver only, and data
    ///   from the sender is discarded.
    /// - *Drop* and *delay*: act only on a [`MessageLink`], because bytes have no kind.
    ///
    /// # Errors
    /// Fails without any change if a link is unknown.
    pub fn inject(&mut self, link_fault: LinkFault, grudge: &Grudge) -> Result<(), LinkError> {
        if let Some((from, to)) = grudge.links().find(|link| !self.links.contains_key(link)) {
            return Err(LinkError::Unknown { from, to });
        }
        for pair in grudge.links() {
            if let Some(link) = self.links.get_mut(&pair) {
                if link.faults.is_healthy() {
                    link.counters_at_injection = link.faults.counters();
                }
                link.faults.inject(link_fault);
            }
        }
        Ok(())
    }

    /// Returns the traffic dropped or delayed on each link that has an active fault.
    pub fn impacts(&self) -> Vec<LinkImpact> {
        let faulty = self.links.iter().filter(|(_, link)| !link.faults.is_healthy());
        faulty.map(|(pair, link)| link.impact(*pair)).collect()
    }

    /// Heals all link faults. Held messages are delivered, and connections opened during a cut are
    /// reset so that nodes reconnect. Returns the traffic dropped or delayed on each link.
    pub fn heal(&mut self) -> Vec<LinkImpact> {
        let mut impacts = Vec::new();
        for (pair, link) in &self.links {
            if !link.faults.is_healthy() {
                // Heal before reading the counters, so that all affected traffic is counted.
                link.faults.heal();
                impacts.push(link.impact(*pair));
            }
        }
        impacts
    }

    /// Returns the counters of a link since it was opened.
    ///
    /// # Errors
    /// Fails if the link is unknown.
    pub fn counters(&self, from: Node, to: Node) -> Result<Counters, LinkError> {
        let link = self.links.get(&(from, to)).ok_or(LinkError::Unknown { from, to })?;
        Ok(link.faults.counters())
    }

    /// Closes every port and connection, and waits until they are closed.
    pub async fn close(self) {
        let mut tasks = Vec::new();
        for link in self.links.into_values() {
            // The link's relay tasks stop when its `FaultControl` is dropped.
            drop(link.faults);
            tasks.extend(link.tasks);
        }
        for task in tasks {
            // A relay that panicked has closed its sockets too.
            let _ = task.await;
        }
    }
}

impl ProxiedLink {
    fn new(faults: FaultControl) -> Self {
        let counters_at_injection = Counters::default();
        ProxiedLink { address: None, faults, counters_at_injection, tasks: Vec::new() }
    }

    fn impact(&self, (from, to): (Node, Node)) -> LinkImpact {
        let now = self.faults.counters();
        LinkImpact {
            from,
            to,
            severed: now.severed - self.counters_at_injection.severed,
            connections: now.stopped_connections - self.counters_at_injection.stopped_connections,
            bytes: now.stopped_bytes - self.counters_at_injection.stopped_bytes,
        }
    }
}
