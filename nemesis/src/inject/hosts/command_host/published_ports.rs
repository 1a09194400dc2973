//! Makes ports of nodes available on the commands' `localhost`.
//!
//! The kernel translates the addresses of IPv4 packets, so such a connection behaves like a direct
//! one under every fault. The nodes have no IPv6 addresses, so `::1` needs a relay.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;

use super::CommandHost;
use super::ipv6_relay::Ipv6Relay;
use crate::inject::hosts::HostsError;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::network::external_tool::ToolCommand;
use crate::inject::hosts::nftables::rule::Field::{self, Destination, DestinationPort, Protocol};
use crate::inject::hosts::nftables::rule::Rule;
use crate::inject::hosts::nftables::{
    Chain, Element, Set, SetKind, Table, Transaction, concatenate,
};
use crate::language::nodes::Node;
use crate::os::tool::IP;

/// Limit on the ports that are reserved and relayed, each of which takes two file descriptors.
pub(super) const MAX_BOUND_PORTS: usize = 128;

const TABLE: Table = Table { family: libc::NFPROTO_IPV4, name: "published" };
const OUTPUT: Chain =
    Chain { name: "output", kind: "nat", hook: libc::NF_INET_LOCAL_OUT, priority: -100 };
const POSTROUTING: Chain =
    Chain { name: "postrouting", kind: "nat", hook: libc::NF_INET_POST_ROUTING, priority: 100 };
const LOOPBACK: Set =
    Set { name: "loopback", key: &[Protocol, DestinationPort], kind: SetKind::Destinations };
const EXACT: Set =
    Set { name: "exact", key: &[Destination, Protocol, DestinationPort], ..LOOPBACK };
/// The bit in a connection's status which says that its destination was changed (`IPS_DST_NAT`).
const DNAT: [u8; 4] = 0x20_u32.to_ne_bytes();

/// The first setting lets packets from 127.0.0.1 leave the host. Without the second, a packet that
/// connection tracking finds out of its window would not be translated, and reset its connection.
const SETTINGS: [&str; 2] = [
    "/proc/sys/net/ipv4/conf/eth0/route_localnet",
    "/proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal",
];

/// A port on the commands' host that leads to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublishedPort {
    /// The address on which this port takes precedence over others with its number.
    pub address: Option<IpAddr>,
    /// The port to which commands connect.
    pub port: u16,
    /// Whether the protocol is UDP rather than TCP.
    pub is_udp: bool,
    /// The node that gets the traffic.
    pub node: Node,
    /// The node's port.
    pub target: u16,
}

/// A port on some address of the commands' host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LocalPort {
    pub(super) number: u16,
    pub(super) is_udp: bool,
}

impl LocalPort {
    fn key(self) -> Vec<u8> {
        let protocol = if self.is_udp { libc::IPPROTO_UDP } else { libc::IPPROTO_TCP };
        concatenate(&[&[protocol as u8], &self.number.to_be_bytes()])
    }

    /// Binds the port, as Docker does. Otherwise a command could start a server of its own on it,
    /// whose connections would go to the node.
    fn reserve(self) -> io::Result<OwnedFd> {
        let address = (Ipv4Addr::LOCALHOST, self.number);
        match self.is_udp {
            true => UdpSocket::bind(address).map(OwnedFd::from),
            false => TcpListener::bind(address).map(OwnedFd::from),
        }
    }
}

/// The sockets of the published ports.
#[derive(Debug)]
pub(super) struct BoundPorts {
    _reserved: Vec<OwnedFd>,
    _relay: Ipv6Relay,
}

impl BoundPorts {
    /// Binds the ports of `routes`, in the network namespace of the calling thread.
    fn bind(routes: Routes) -> io::Result<Self> {
        let reserved = routes.loopback.keys().take(MAX_BOUND_PORTS).map(|local| local.reserve());
        let reserved = reserved.collect::<io::Result<_>>()?;
        Ok(BoundPorts { _reserved: reserved, _relay: Ipv6Relay::start(routes.ipv6)? })
    }
}

/// The destination of each local port, for each kind of address.
#[derive(Default)]
struct Routes {
    exact: BTreeMap<(Ipv4Addr, LocalPort), SocketAddrV4>,
    loopback: BTreeMap<LocalPort, SocketAddrV4>,
    ipv6: BTreeMap<LocalPort, SocketAddrV4>,
}

impl Routes {
    fn new(network: &Network, ports: &[PublishedPort]) -> Self {
        let mut routes = Routes::default();
        let mut fallbacks = Vec::new();
        for port in ports {
            let local = LocalPort { number: port.port, is_udp: port.is_udp };
            let target = SocketAddrV4::new(network.address(port.node), port.target);
            match port.address {
                Some(IpAddr::V4(address)) if !address.is_unspecified() => {
                    routes.exact.entry((address, local)).or_insert(target)
                }
                Some(IpAddr::V6(_)) => routes.ipv6.entry(local).or_insert(target),
                _ => routes.loopback.entry(local).or_insert(target),
            };
            fallbacks.push((local, target));
        }
        for (local, target) in fallbacks {
            let on_loopback = *routes.loopback.entry(local).or_insert(target);
            let on_localhost = routes.exact.get(&(Ipv4Addr::LOCALHOST, local));
            routes.ipv6.entry(local).or_insert(*on_localhost.unwrap_or(&on_loopback));
        }
        routes
    }

    /// Returns the changes that create the nftables table for the IPv4 routes.
    fn table(&self) -> Transaction {
        let mapping = |key: Vec<u8>, target: &SocketAddrV4| {
            let value = concatenate(&[&target.ip().octets(), &target.port().to_be_bytes()]);
            Element::Mapping { key, value }
        };
        let exact = self.exact.iter().map(|((address, local), target)| {
            mapping(concatenate(&[&address.octets(), &local.key()]), target)
        });
        let loopback = self.loopback.iter().map(|(local, target)| mapping(local.key(), target));
        let mut changes = Transaction::new(TABLE);
        changes.add_set(EXACT);
        changes.add_elements(EXACT, &exact.collect::<Vec<_>>());
        changes.add_set(LOOPBACK);
        changes.add_elements(LOOPBACK, &loopback.collect::<Vec<_>>());
        for protocol in [libc::IPPROTO_TCP, libc::IPPROTO_UDP] {
            let to_any = Rule::default().protocol(protocol);
            let to_loopback = to_any.clone().equals(Destination, &[127]);
            changes.add_rules(OUTPUT, &[to_any.dnat_by(EXACT), to_loopback.dnat_by(LOOPBACK)]);
        }
        let leaving = Rule::default().equals(Field::OutputInterface, b"eth0\0");
        let translated = leaving.masked_equals(Field::ConnectionStatus, &DNAT, &DNAT);
        changes.add_rules(POSTROUTING, &[translated.masquerade()]);
        changes
    }
}

/// Publishes `ports`. Those on `::1` work until the result is dropped.
pub(super) async fn publish(
    network: &Network,
    ports: &[PublishedPort],
) -> Result<Option<BoundPorts>, HostsError> {
    if ports.is_empty() {
        return Ok(None);
    }
    let host = network.node_namespace(CommandHost::NODE);
    let routes = Routes::new(network, ports);
    let addresses = BTreeSet::from_iter(routes.exact.keys().map(|(address, _)| *address));
    for address in addresses.iter().filter(|address| !address.is_loopback()) {
        let subnet = format!("{address}/32");
        let arguments = ["-n", &host, "addr", "add", &subnet, "dev", "lo"];
        ToolCommand::new(IP, arguments)?.run_async().await?;
    }
    routes.table().commit(host.clone()).await?;
    for setting in SETTINGS {
        Network::run_in_namespace(&host, || std::fs::write(setting, "1"))?.map_err(|error| {
            HostsError::failed(&format!("writing {setting}"), error.to_string())
        })?;
    }
    let bound = Network::run_in_namespace(&host, || BoundPorts::bind(routes))?;
    bound.map(Some).map_err(|error| HostsError::failed("publishing ports", error.to_string()))
}
