//! Lets nodes share `localhost`: an address and port there belong to the one node that has bound them.

use std::net::{SocketAddr, SocketAddrV4, UdpSocket};

use rustix::io::{Errno, Result};

use super::sockets::{NewSocket, Sockets};
use super::{Destination, SocketCall};
use crate::language::nodes::Node;

impl SocketCall<'_> {
    /// Returns the address that stands for `address` in the network: that of a peer, if it has bound
    /// `address` on a shared `localhost`, and the node itself has not.
    pub(super) fn resolve(&self, address: SocketAddr, is_udp: bool) -> SocketAddr {
        let is_own = |candidate| match is_udp {
            true => self.routes.has_udp_port(self.node, candidate),
            false => self.routes.is_listening(self.node, candidate),
        };
        let is_shared = self.routes.shares_localhost
            && matches!(self.destination(address.ip()), Destination::Localhost)
            && !self.local_candidates(address, is_udp).any(is_own);
        let owner = is_shared.then(|| self.routes.localhost_owner(address, is_udp)).flatten();
        owner.map_or(address, |owner| (self.routes.subnet.address(owner), address.port()).into())
    }

    /// Returns whether `socket`, which binds `address` of a shared `localhost`, gets the node's public
    /// address. It does unless the node has that port open for another address, as for IPv4 and IPv6.
    ///
    /// # Errors
    /// Fails if another node has `address`.
    pub(super) fn claim_public_port(
        &mut self,
        socket: &NewSocket,
        address: SocketAddr,
    ) -> Result<bool> {
        let (port, is_udp) = (address.port(), socket.is_udp);
        if port == 0 {
            return Ok(true);
        }
        self.routes.sockets.values_mut().for_each(Sockets::close_abandoned);
        let is_taken = self.routes.sockets.iter().any(|(&node, sockets)| {
            node != self.node
                && sockets.conflicts_with(address, is_udp)
                && self.has_open_port(node, port, is_udp)
        });
        if is_taken && !socket.shares_its_port() {
            return Err(Errno::ADDRINUSE);
        }
        let is_open = self.has_open_port(self.node, port, is_udp);
        let ports = &mut self.sockets()?.localhost_ports;
        if !is_open {
            ports.insert((port, is_udp), address.ip());
        }
        Ok(ports.get(&(port, is_udp)) == Some(&address.ip()))
    }

    /// Returns whether a socket of `node` now has `port` of its public address.
    fn has_open_port(&self, node: Node, port: u16, is_udp: bool) -> bool {
        let public = SocketAddrV4::new(self.routes.subnet.address(node), port);
        if is_udp {
            return self.routes.has_udp_port(node, public) && UdpSocket::bind(public).is_err();
        }
        let is_bound = |socket: &NewSocket| !socket.is_udp && socket.local_address() == Ok(public);
        self.routes.is_listening(node, public)
            || self.routes.sockets.get(&node).is_some_and(|it| it.new.values().any(is_bound))
    }
}
