//! The loopback addresses of one network.

use std::net::{IpAddr, Ipv4Addr};

use crate::language::nodes::Node;

/// The second byte of the addresses at which the others reach a node.
const PUBLIC: u8 = 77;
/// The second byte of the addresses that stand for a node's own 127.0.0.1.
const LOCALHOST: u8 = 78;
/// The second byte of the addresses that stand for a node's own `::1`.
const IPV6_LOCALHOST: u8 = 79;
/// The second byte of the addresses of the proxies that lead to a node.
const PROXY: u8 = 80;

/// The third byte of a network's addresses. The fourth is the node's number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subnet(pub(super) u8);

impl Subnet {
    pub(super) fn name(self) -> String {
        format!("rashomon-127.{PUBLIC}.{}", self.0)
    }

    fn address_in(self, range: u8, node: Node) -> Ipv4Addr {
        Ipv4Addr::new(127, range, self.0, u8::try_from(node.0).unwrap_or(u8::MAX))
    }

    pub(super) fn address(self, node: Node) -> Ipv4Addr {
        self.address_in(PUBLIC, node)
    }

    pub(super) fn proxy_address(self, node: Node) -> Ipv4Addr {
        self.address_in(PROXY, node)
    }

    /// Returns the node that would have the public `address`.
    pub(super) fn node_with(self, address: IpAddr) -> Option<Node> {
        let IpAddr::V4(address) = address else { return None };
        let node = Node(address.octets()[3].into());
        (self.address(node) == address).then_some(node)
    }

    /// Returns the address that stands for `localhost` on the host of `node`, so that nodes can use
    /// the same ports there, and do not reach the machine's own.
    pub(super) fn private_address(self, node: Node, localhost: IpAddr) -> Ipv4Addr {
        let for_ipv6 = self.address_in(IPV6_LOCALHOST, node);
        match localhost.is_ipv6() || localhost == for_ipv6 {
            true => for_ipv6,
            false => self.address_in(LOCALHOST, node),
        }
    }
}
