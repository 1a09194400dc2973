//! Lets a node's datagrams pass, or drops them. Only those of a connected socket go through a relay.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use rustix::io::{Errno, Result};

use super::{Destination, SocketCall};
use crate::os::seccomp::Answer;
use crate::os::seccomp::caller::Address;

/// The offset of `msg_len` in a `struct mmsghdr`.
const SENT_LENGTH_OFFSET: u64 = 56;

impl SocketCall<'_> {
    /// Returns the real address of the UDP socket that `address` means, if a node has it.
    fn udp_target(&self, address: SocketAddr) -> Result<Option<SocketAddrV4>> {
        let (owner, candidates) = match self.destination(address.ip()) {
            Destination::Peer(peer) => {
                (peer, vec![SocketAddrV4::new(self.routes.subnet.address(peer), address.port())])
            }
            Destination::Outside => return Err(Errno::NETUNREACH),
            _ => (self.node, self.local_candidates(address, true).collect()),
        };
        Ok(candidates.into_iter().find(|candidate| self.routes.has_udp_port(owner, *candidate)))
    }

    /// Returns `address`, at which a node may bind a socket later, unless a program of the machine has
    /// its port.
    fn unbound_target(address: SocketAddrV4) -> Result<SocketAddrV4> {
        std::net::UdpSocket::bind(address).map(|_| address).map_err(|_| Errno::CONNREFUSED)
    }

    /// Returns the real address to which a new UDP socket connects for `address`.
    pub(super) fn connect_new_udp(&mut self, address: SocketAddr) -> Result<SocketAddrV4> {
        if let Destination::Peer(_) = self.destination(address.ip()) {
            return self.routes.relay(self.node, address);
        }
        if let Some(target) = self.udp_target(address)? {
            return Ok(target);
        }
        // Any node may yet bind that port, and the relay finds it then.
        if self.routes.shares_localhost && address.ip() != self.host() {
            return self.routes.relay(self.node, address);
        }
        let first = self.local_candidates(address, true).next().ok_or(Errno::CONNREFUSED)?;
        // A socket that only looks up a route must not fail. A relay keeps it from the machine's program.
        Self::unbound_target(first)
            .or_else(|_| self.routes.relay(self.node, (self.host(), address.port()).into()))
    }

    /// Answers `connect` for a UDP socket that has chosen its port, or has been used. Only the kernel can connect it, so no
    /// fault affects its datagrams.
    pub(super) fn connect_bound_udp(&mut self, address: SocketAddr) -> Result<Answer> {
        let resolved = self.resolve(address, true);
        let destination = self.destination(resolved.ip());
        let target = match (self.udp_target(resolved)?, &destination, resolved) {
            (Some(target), ..) => target,
            (None, Destination::Own | Destination::Peer(_), SocketAddr::V4(unbound)) => {
                Self::unbound_target(unbound)?
            }
            (None, ..) => return Err(Errno::CONNREFUSED),
        };
        self.check_not_redirected(address, target)?;
        if let Destination::Peer(peer) = destination {
            self.routes.note_bypass(
                (self.node, peer),
                "a UDP socket that binds a fixed port and then connects",
            );
        }
        let inode = self.inode()?;
        self.sockets()?.peers.remove(&inode);
        Ok(Answer::Continue)
    }

    /// Returns whether a message of this many `bytes` to `address` must be dropped.
    pub(super) fn is_dropped(&mut self, address: Address, bytes: u64, flags: u64) -> Result<bool> {
        let address = match address {
            // With this flag, sending also connects.
            _ if flags as i32 & libc::MSG_FASTOPEN != 0 => return Err(Errno::OPNOTSUPP),
            Address::Internet(address) if self.caller.is_udp(self.descriptor) => address,
            Address::Unix(path) => return self.check_unix_socket(&path).map(|()| false),
            _ => return Ok(false),
        };
        let target = self.udp_target(self.resolve(address, true))?;
        // Clients send from the machine's 127.0.0.1, and need their replies there.
        if address.ip() == Ipv4Addr::LOCALHOST && self.routes.is_client_port(address.port()) {
            return Ok(false);
        }
        target.map_or(Ok(()), |target| self.check_not_redirected(address, target))?;
        if let Some(socket) = self.take_copy()? {
            let source = socket.ensure_bound(self.host())?;
            self.sockets()?.udp_ports.insert(source);
        }
        let is_lost = match self.destination(address.ip()) {
            Destination::Peer(peer) => self.routes.drops_datagram((self.node, peer), bytes),
            _ => false,
        };
        Ok(is_lost || target.is_none())
    }

    /// Returns the size of the message whose `msghdr` is at `header`, if it must be dropped.
    pub(super) fn dropped_bytes(&mut self, header: u64, flags: u64) -> Result<Option<u64>> {
        let &[name @ (1..), name_length, vectors, count] = &self.caller.words(header, 4)?[..]
        else {
            return Ok(None);
        };
        let vectors = self.caller.words(vectors, 2 * count.min(libc::UIO_MAXIOV as u64))?;
        let bytes = vectors
            .iter()
            .skip(1)
            .step_by(2)
            .fold(0, |sum: u64, length| sum.saturating_add(*length));
        let is_dropped = self.is_dropped(self.caller.address(name, name_length)?, bytes, flags)?;
        Ok(is_dropped.then_some(bytes))
    }

    /// Answers `sendmmsg`. If its first message is dropped, the call reports only that one as sent, and
    /// the caller repeats it for the others.
    pub(super) fn send_batch(&mut self, headers: u64, count: u32, flags: u64) -> Result<Answer> {
        for index in 0..u64::from(count.min(libc::UIO_MAXIOV.cast_unsigned())) {
            let header = headers.wrapping_add(index * size_of::<libc::mmsghdr>() as u64);
            let Some(bytes) = self.dropped_bytes(header, flags)? else { continue };
            if index > 0 {
                return Err(
                    self.fail("must not send a batch of datagrams of which only some are dropped")
                );
            }
            let length = (bytes as u32).to_ne_bytes();
            self.caller.write(header + SENT_LENGTH_OFFSET, &length, self.notification)?;
            return Ok(Answer::Return(1));
        }
        Ok(Answer::Continue)
    }

    /// Checks that `address` is the real address `target`, for a call whose address cannot be changed.
    fn check_not_redirected(&mut self, address: SocketAddr, target: SocketAddrV4) -> Result<()> {
        match address == target.into() {
            true => Ok(()),
            false => {
                Err(self
                    .fail("can send datagrams to localhost only on a new socket that it connects"))
            }
        }
    }
}
