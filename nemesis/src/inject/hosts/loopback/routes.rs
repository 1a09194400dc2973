//! The ways between the hosts of a loopback network, and their faults.

use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::io::{Errno, Result};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use tokio::task::JoinSet;

use super::addresses::Subnet;
use super::socket_calls::sockets::Sockets;
use super::{WeakRoutes, sandbox, udp_relay};
use crate::inject::hosts::CONTROL;
use crate::inject::hosts::switch::packet_filter::Link;
use crate::inject::link::{LinkError, LinkImpact, Links};
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::node_fault::Percent;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use crate::os::open_sockets;
use crate::os::shortage::Shortage;
use crate::os::socket_options::drop_packets;

/// The number of connections that may wait for a proxy. The kernel lowers it to its own limit.
const BACKLOG: i32 = 4_096;
/// The time for which a UDP port that no client has is not looked up again, because that reads all of `/proc`.
const FOREIGN_PORT_MEMORY: Duration = Duration::from_secs(5);

/// The faults of one link, as far as the proxies do not see to them.
#[derive(Debug, Default)]
struct FaultyLink {
    /// Whether the link is cut or held.
    is_blocked: bool,
    loss: Option<Percent>,
    unanswered_connections: u64,
    dropped_bytes: u64,
}

#[derive(Debug)]
pub(super) struct Routes {
    pub(super) subnet: Subnet,
    pub(super) sockets: BTreeMap<Node, Sockets>,
    /// Whether a port on `localhost` leads to whichever node has it.
    pub(super) shares_localhost: bool,
    own: WeakRoutes,
    links: Links,
    runtime: tokio::runtime::Handle,
    /// The listener of the proxy for each link and port.
    proxies: BTreeMap<(Link, u16), TcpListener>,
    /// The entrance of the UDP relay for each sender and destination.
    relays: BTreeMap<(Node, SocketAddr), SocketAddrV4>,
    relay_tasks: JoinSet<()>,
    /// A socket that reserves a port at which nothing listens.
    closed_port: Option<OwnedFd>,
    /// The processes outside the nodes that were last seen in the sandbox.
    clients: Vec<i32>,
    /// The time at which none of them was found to have each UDP port.
    foreign_ports: BTreeMap<u16, Instant>,
    faulty: BTreeMap<Link, FaultyLink>,
    /// The pairs of nodes that have a channel which no fault affects, with its description.
    bypasses: BTreeMap<Link, &'static str>,
    /// The ports that the machine has denied to a node, with the reason.
    unavailable_ports: BTreeMap<u16, &'static str>,
    /// The first reason why a node was denied a call that a real network would have served.
    pub(super) failure: Option<String>,
}

/// Binds `address` for a moment. This fails with `ADDRINUSE` if a TCP socket listens there.
pub(super) fn try_binding(address: SocketAddrV4) -> Result<()> {
    bound_socket(address).map(drop)
}

/// Explains an `error` of `bind` that a node with a namespace would not have.
pub(super) fn port_problem(error: Errno) -> Option<&'static str> {
    match error {
        Errno::ADDRINUSE => Some(
            "another program listens on that port of all addresses, and without namespaces the nodes \
             share this machine's ports; stop it, or choose another port",
        ),
        Errno::ACCESS => Some("without namespaces, only root may use that port; choose another"),
        _ => None,
    }
}

fn bound_socket(address: SocketAddrV4) -> Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None);
    let socket = socket.inspect_err(|error| Shortage::note(&std::io::Error::from(*error)))?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &address)?;
    Ok(socket)
}

fn unordered((one, other): Link) -> Link {
    (one.min(other), one.max(other))
}

impl Routes {
    pub(super) fn new(subnet: Subnet, own: WeakRoutes) -> Self {
        Routes {
            subnet,
            sockets: BTreeMap::new(),
            shares_localhost: false,
            own,
            links: Links::empty(),
            runtime: tokio::runtime::Handle::current(),
            proxies: BTreeMap::new(),
            relays: BTreeMap::new(),
            relay_tasks: JoinSet::new(),
            closed_port: None,
            clients: Vec::new(),
            foreign_ports: BTreeMap::new(),
            faulty: BTreeMap::new(),
            bypasses: BTreeMap::new(),
            unavailable_ports: BTreeMap::new(),
            failure: None,
        }
    }

    pub(super) fn add(&mut self, node: Node) {
        self.sockets.keys().for_each(|other| self.links.connect(node, *other));
        self.sockets.insert(node, Sockets::default());
    }

    /// Closes the proxies and the sockets that are kept for the nodes.
    pub(super) fn close(&mut self) {
        self.links = Links::empty();
        self.proxies.clear();
        self.relay_tasks.abort_all();
        self.sockets.clear();
    }

    /// Whether `node` listens at `address`. A program of the machine that listens on all addresses
    /// does not count.
    pub(super) fn is_listening(&self, node: Node, address: SocketAddrV4) -> bool {
        self.has_listened(node, address) && try_binding(address) == Err(Errno::ADDRINUSE)
    }

    fn has_listened(&self, node: Node, address: SocketAddrV4) -> bool {
        self.sockets.get(&node).is_some_and(|sockets| sockets.has_listened(address))
    }

    pub(super) fn has_udp_port(&self, node: Node, address: SocketAddrV4) -> bool {
        self.sockets.get(&node).is_some_and(|sockets| sockets.udp_ports.contains(&address))
    }

    /// Returns whether the public port of `node` gets what is sent to `address` of `localhost`.
    pub(super) fn accepts_at(&self, node: Node, address: SocketAddr, is_udp: bool) -> bool {
        self.sockets.get(&node).is_some_and(|sockets| sockets.accepts_at(address, is_udp))
    }

    /// Returns the node that has `wanted` on a shared `localhost`. If none listens there now, that is
    /// one that has, because a cut must hide that it is down.
    pub(super) fn localhost_owner(&self, wanted: SocketAddr, is_udp: bool) -> Option<Node> {
        let address = |node| SocketAddrV4::new(self.subnet.address(node), wanted.port());
        let accepts = |node: &Node| self.shares_localhost && self.accepts_at(*node, wanted, is_udp);
        let nodes = || self.sockets.keys().copied().filter(accepts);
        if is_udp {
            return nodes().find(|&node| self.has_udp_port(node, address(node)));
        }
        let listening = nodes().find(|&node| self.is_listening(node, address(node)));
        listening.or_else(|| nodes().find(|&node| self.has_listened(node, address(node))))
    }

    /// Returns an address at which the kernel refuses connections.
    pub(super) fn closed_address(&mut self) -> Result<SocketAddrV4> {
        let host = self.subnet.proxy_address(CONTROL);
        let socket = match self.closed_port.take() {
            Some(socket) => socket,
            None => bound_socket(SocketAddrV4::new(host, 0))?,
        };
        let address = rustix::net::getsockname(&*self.closed_port.insert(socket))?;
        SocketAddrV4::try_from(address)
    }

    /// Returns whether a client of the run, rather than another program of the machine, has this UDP `port`.
    pub(super) fn is_client_port(&mut self, port: u16) -> bool {
        let is_among = |pids: &[i32]| pids.iter().any(|pid| open_sockets::has_udp_port(*pid, port));
        if self.foreign_ports.get(&port).is_some_and(|time| time.elapsed() < FOREIGN_PORT_MEMORY) {
            return false;
        } else if is_among(&self.clients) {
            return true;
        }
        self.clients = sandbox::processes_outside_nodes().processes().into_iter().collect();
        let is_found = is_among(&self.clients);
        if !is_found {
            self.foreign_ports.insert(port, Instant::now());
        }
        is_found
    }

    /// Opens a UDP socket on the host of `node`, to which its peers may send.
    pub(super) fn open_udp_port(&mut self, node: Node) -> std::io::Result<UdpSocket> {
        let host = self.subnet.address(node);
        let socket = UdpSocket::bind((host, 0)).inspect_err(Shortage::note)?;
        let address = SocketAddrV4::new(host, socket.local_addr()?.port());
        self.sockets.entry(node).and_modify(|sockets| _ = sockets.udp_ports.insert(address));
        Ok(socket)
    }

    /// Forgets the socket of [`Self::open_udp_port`] at `address`, whose port another program may take.
    pub(super) fn close_udp_port(&mut self, node: Node, address: SocketAddr) {
        if let (Some(sockets), SocketAddr::V4(address)) = (self.sockets.get_mut(&node), address) {
            sockets.udp_ports.remove(&address);
        }
    }

    /// Returns the node that gets the datagrams for `destination` now, and its real address.
    pub(super) fn udp_receiver(&self, destination: SocketAddr) -> Option<(Node, SocketAddrV4)> {
        let node = self.subnet.node_with(destination.ip());
        let node = node.or_else(|| self.localhost_owner(destination, true))?;
        Some((node, SocketAddrV4::new(self.subnet.address(node), destination.port())))
    }

    /// Returns the address of the relay that leads the datagrams of `from` to `destination`.
    pub(super) fn relay(&mut self, from: Node, destination: SocketAddr) -> Result<SocketAddrV4> {
        if let Some(address) = self.relays.get(&(from, destination)) {
            return Ok(*address);
        }
        self.open_relay(from, destination).map_err(|error| {
            self.failure.get_or_insert(format!(
                "the UDP relay from {from} to {destination} failed: {error}"
            ));
            Errno::NOBUFS
        })
    }

    fn open_relay(&mut self, from: Node, destination: SocketAddr) -> std::io::Result<SocketAddrV4> {
        let host =
            self.subnet.proxy_address(self.subnet.node_with(destination.ip()).unwrap_or(from));
        let entrance = UdpSocket::bind((host, 0)).inspect_err(Shortage::note)?;
        entrance.set_nonblocking(true)?;
        let address = SocketAddrV4::new(host, entrance.local_addr()?.port());
        let _context = self.runtime.enter();
        let entrance = tokio::net::UdpSocket::from_std(entrance)?;
        self.relay_tasks.spawn(udp_relay::serve(entrance, self.own.clone(), from, destination));
        self.relays.insert((from, destination), address);
        Ok(address)
    }

    /// Whether TCP is blocked between two nodes. It needs both directions, for its acknowledgements.
    pub(super) fn blocks_tcp(&self, (from, to): Link) -> bool {
        let is_blocked = |link| self.faulty.get(&link).is_some_and(|faults| faults.is_blocked);
        is_blocked((from, to)) || is_blocked((to, from))
    }

    /// Returns the address of the proxy that leads to `port` over `link`. While the link is blocked,
    /// the proxy does not answer.
    pub(super) fn proxy(&mut self, link @ (from, to): Link, port: u16) -> Result<SocketAddrV4> {
        let upstream = SocketAddrV4::new(self.subnet.address(to), port);
        if self.blocks_tcp(link) && self.has_listened(to, upstream) {
            for direction in [link, (to, from)] {
                let faults = self.faulty.get_mut(&direction).filter(|faults| faults.is_blocked);
                faults.into_iter().for_each(|faults| faults.unanswered_connections += 1);
            }
        } else if !self.is_listening(to, upstream) {
            return Err(Errno::CONNREFUSED);
        }
        if !self.proxies.contains_key(&(link, port)) {
            let listener = self.open_proxy(link, upstream).inspect_err(Shortage::note);
            let listener = listener.map_err(|error| {
                self.failure
                    .get_or_insert(format!("the proxy from {from} to {to} failed: {error}"));
                Errno::NOBUFS
            })?;
            self.proxies.insert((link, port), listener);
        }
        match self.proxies[&(link, port)].local_addr() {
            Ok(SocketAddr::V4(address)) => Ok(address),
            _ => Err(Errno::NOBUFS),
        }
    }

    fn open_proxy(&mut self, link: Link, upstream: SocketAddrV4) -> std::io::Result<TcpListener> {
        let socket = bound_socket(SocketAddrV4::new(self.subnet.proxy_address(link.1), 0))?;
        drop_packets(&socket, self.blocks_tcp(link))?;
        rustix::net::listen(&socket, BACKLOG)?;
        let listener = TcpListener::from(socket);
        let _context = self.runtime.enter();
        let served = tokio::net::TcpListener::from_std(listener.try_clone()?)?;
        self.links.serve_port(link, served, (self.subnet.address(link.0), upstream.into()));
        Ok(listener)
    }

    /// Returns whether a fault drops a datagram of this many `bytes` on `link`.
    pub(super) fn drops_datagram(&mut self, link: Link, bytes: u64) -> bool {
        let Some(faults) = self.faulty.get_mut(&link) else { return false };
        let is_lost = |loss: Percent| rand::random_range(0..Percent::WHOLE.get()) < loss.get();
        let is_dropped = faults.is_blocked || faults.loss.is_some_and(is_lost);
        faults.dropped_bytes += if is_dropped { bytes.max(1) } else { 0 };
        is_dropped
    }

    /// Records that the two nodes of `link` have a `channel` that no fault affects.
    pub(super) fn note_bypass(&mut self, link: Link, channel: &'static str) {
        self.bypasses.insert(unordered(link), channel);
    }

    pub(super) fn note_unavailable_port(&mut self, port: u16, error: Errno) {
        self.unavailable_ports.extend(port_problem(error).map(|problem| (port, problem)));
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let bypass = self.bypasses.iter().next().map(|((one, other), channel)| {
            format!(
                "{one} and {other} talk over {channel}, which only namespaces can cut, so network \
                 faults between such nodes do not count as effective"
            )
        });
        let ports = self.unavailable_ports.iter();
        let ports =
            ports.map(|(port, problem)| format!("a node could not bind port {port}: {problem}"));
        bypass.into_iter().chain(ports.take(1)).collect()
    }

    pub(super) fn inject(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> std::result::Result<(), LinkError> {
        let blocks = matches!(link_fault, LinkFault::Cut | LinkFault::Hold);
        if blocks {
            // When packets are dropped, TCP keeps the data, and sends it once the link is healed.
            let both_ways = grudge.links().flat_map(|(from, to)| [(from, to), (to, from)]);
            self.links.inject(LinkFault::Hold, &both_ways.collect())?;
        } else {
            self.links.inject(link_fault, grudge)?;
        }
        for link in grudge.links() {
            let faults = self.faulty.entry(link).or_default();
            faults.is_blocked |= blocks;
            if let LinkFault::Lose(chance) = link_fault {
                faults.loss = Some(chance);
            }
        }
        self.update_proxies();
        Ok(())
    }

    fn update_proxies(&self) {
        for ((link, _), listener) in &self.proxies {
            // If this fails, connections are accepted, but their data is still held.
            let _ = drop_packets(listener, self.blocks_tcp(*link));
        }
    }

    pub(super) fn impacts(&self) -> Vec<LinkImpact> {
        self.combine(&self.links.impacts())
    }

    pub(super) fn heal(&mut self) -> Vec<LinkImpact> {
        let proxied = self.links.heal();
        let impacts = self.combine(&proxied);
        self.faulty.clear();
        self.update_proxies();
        impacts
    }

    /// Adds what has been stopped outside the proxies to their `proxied` impacts. If traffic can
    /// bypass a faulty link, the nodes are not really separated, and no impact counts.
    fn combine(&self, proxied: &[LinkImpact]) -> Vec<LinkImpact> {
        if self.faulty.keys().any(|link| self.bypasses.contains_key(&unordered(*link))) {
            return Vec::new();
        }
        let impact = |(&(from, to), faults): (&Link, &FaultyLink)| {
            let connections = faults.unanswered_connections;
            let bytes = faults.dropped_bytes;
            let mut total = LinkImpact { from, to, severed: 0, connections, bytes };
            for part in proxied {
                let is_reverse = (part.to, part.from) == (from, to);
                if (part.from, part.to) == (from, to) || is_reverse && faults.is_blocked {
                    total.severed += part.severed;
                    total.connections += part.connections;
                    total.bytes += part.bytes;
                }
            }
            total
        };
        self.faulty.iter().map(impact).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cut_blocks_tcp_in_both_directions_whatever_other_fault_the_link_has() {
        let lose = LinkFault::Lose(Percent::WHOLE);
        let grudge: Grudge = [(Node(1), Node(2))].into_iter().collect();
        for (faults, is_blocked) in [
            ([lose, lose], false),
            ([lose, LinkFault::Cut], true),
            ([LinkFault::Cut, lose], true),
            ([LinkFault::Hold, lose], true),
        ] {
            let mut routes = Routes::new(Subnet(0), WeakRoutes::default());
            Node::first(3).for_each(|node| routes.add(node));
            faults.iter().for_each(|fault| routes.inject(*fault, &grudge).unwrap());
            let blocked = [(1, 2), (2, 1), (1, 3)]
                .map(|(from, to)| routes.blocks_tcp((Node(from), Node(to))));
            assert_eq!(blocked, [is_blocked, is_blocked, false], "{faults:?}");
        }
    }
}
