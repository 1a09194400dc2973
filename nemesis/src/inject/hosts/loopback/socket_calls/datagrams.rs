//! Lets a node's datagrams pass, or drops them. No proxy carries them.

use std::net::{IpAddr, SocketAddr, SocketAddrV4};

use rustix::io::{Errno, Result};

use super::{Address, Answer, Destination, SocketCall};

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
            _ => (self.node, self.local_candidates(address).collect()),
        };
        let ports = self.routes.sockets.get(&owner).map(|sockets| &sockets.udp_ports);
        Ok(candidates
            .into_iter()
            .find(|candidate| ports.is_some_and(|ports| ports.contains(candidate))))
    }

    /// Returns the real address to which a UDP socket may connect for `address`. It then sends
    /// without naming an address, so its datagrams cannot be seen.
    pub(super) fn connect_udp(&mut self, address: SocketAddr) -> Result<SocketAddrV4> {
        let target = self.udp_target(address)?;
        let (Destination::Peer(peer), IpAddr::V4(ip)) =
            (self.destination(address.ip()), address.ip())
        else {
            return target.ok_or(Errno::CONNREFUSED);
        };
        // The peer may bind the port later, unless a program of the machine has it.
        let peer_address = SocketAddrV4::new(ip, address.port());
        if target.is_none() && std::net::UdpSocket::bind(peer_address).is_err() {
            return Err(Errno::CONNREFUSED);
        }
        self.routes.note_bypass((self.node, peer), "a connected UDP socket");
        Ok(peer_address)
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
        let target = self.udp_target(address)?;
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
            self.caller.write(header + SENT_LENGTH_OFFSET, &(bytes as u32).to_ne_bytes())?;
            return Ok(Answer::Return(1));
        }
        Ok(Answer::Continue)
    }

    /// Checks that `address` is the real address `target`, for a call whose address cannot be changed.
    pub(super) fn check_not_redirected(
        &mut self,
        address: SocketAddr,
        target: SocketAddrV4,
    ) -> Result<()> {
        match address == target.into() {
            true => Ok(()),
            false => {
                Err(self
                    .fail("can send datagrams to localhost only on a new socket that it connects"))
            }
        }
    }
}
