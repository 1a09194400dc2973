//! The sockets of a node, and this process's copies of the new ones.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::{Errno, Result};
use rustix::net::sockopt;

use crate::os::seccomp::Answer;
use crate::os::seccomp::caller::Caller;

/// What is known about the sockets of one node.
#[derive(Debug, Default)]
pub(crate) struct Sockets {
    /// The sockets that may still get an address, by inode.
    pub(super) new: HashMap<u64, NewSocket>,
    /// The inodes of those that the node seemed to have closed. It may have kept a duplicate.
    pub(super) abandoned: HashSet<u64>,
    /// The address that each redirected socket believes to be connected to, by inode.
    pub(super) peers: HashMap<u64, SocketAddr>,
    /// The sockets whose connection was refused without blocking, by inode.
    pub(super) refused: HashMap<u64, Refusal>,
    /// The address of a shared `localhost` that each public port stands for, by its number and whether it
    /// is for UDP.
    pub(super) localhost_ports: HashMap<(u16, bool), IpAddr>,
    /// The addresses at which the node has listened for TCP connections.
    pub(super) tcp_ports: HashSet<SocketAddrV4>,
    /// The addresses that the node has given to UDP sockets.
    pub(crate) udp_ports: HashSet<SocketAddrV4>,
    pub(super) unix_paths: HashSet<PathBuf>,
}

/// The refusal of a socket's connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    pub(super) is_ipv6: bool,
    /// Whether a later `connect` has failed with it. Only the one after that tries again.
    pub(super) is_reported: bool,
}

impl Sockets {
    /// Returns whether the node's public port gets what is sent to `address` of a shared `localhost`.
    /// Only the addresses of IPv4 are told apart, because a name may resolve to either family.
    pub(crate) fn accepts_at(&self, address: SocketAddr, is_udp: bool) -> bool {
        match (self.localhost_ports.get(&(address.port(), is_udp)), address.ip()) {
            (Some(bound @ IpAddr::V4(_)), wanted @ IpAddr::V4(_)) => overlap(*bound, wanted),
            _ => true,
        }
    }

    /// Returns whether the node's public port stands for an address that excludes binding `address`.
    pub(super) fn conflicts_with(&self, address: SocketAddr, is_udp: bool) -> bool {
        let bound = self.localhost_ports.get(&(address.port(), is_udp));
        bound.is_some_and(|bound| overlap(*bound, address.ip()))
    }

    pub(crate) fn has_listened(&self, address: SocketAddrV4) -> bool {
        self.tcp_ports.contains(&address)
    }

    /// Closes the copies of sockets that the node has closed, because they may occupy a port.
    pub(super) fn close_abandoned(&mut self) {
        let closed = self
            .new
            .extract_if(|inode, socket| socket.owner.inode(socket.descriptor) != Ok(*inode));
        // A UDP socket that has an address works without its copy.
        let needs_copy = |socket: &NewSocket| !(socket.is_udp && socket.is_bound());
        self.abandoned.extend(closed.filter(|(_, it)| needs_copy(it)).map(|(inode, _)| inode));
    }
}

/// Returns whether two addresses of one family have one in common.
fn overlap(one: IpAddr, other: IpAddr) -> bool {
    one.is_ipv4() == other.is_ipv4()
        && (one == other || one.is_unspecified() || other.is_unspecified())
}

/// This process's copy of a node's socket.
#[derive(Debug)]
pub(super) struct NewSocket {
    pub(super) file: OwnedFd,
    pub(super) inode: u64,
    pub(super) is_udp: bool,
    pub(super) is_ipv6: bool,
    /// The process that has created the socket, and its number for it.
    pub(super) owner: Caller,
    pub(super) descriptor: i32,
}

impl NewSocket {
    /// Returns `address` in the socket's family.
    pub(super) fn in_family(&self, address: SocketAddr) -> SocketAddr {
        match address.ip() {
            IpAddr::V4(ip) if self.is_ipv6 => (ip.to_ipv6_mapped(), address.port()).into(),
            _ => address,
        }
    }

    pub(super) fn local_address(&self) -> Result<SocketAddrV4> {
        let address = SocketAddr::try_from(rustix::net::getsockname(&self.file)?)?;
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => Ok(SocketAddrV4::new(ip, address.port())),
            IpAddr::V6(_) => Ok(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address.port())),
        }
    }

    fn is_bound(&self) -> bool {
        self.local_address().is_ok_and(|address| address.port() != 0)
    }

    /// Returns whether the kernel would let the socket bind an address that another one has.
    pub(super) fn shares_its_port(&self) -> bool {
        sockopt::socket_reuseport(&self.file) == Ok(true)
            || self.is_udp && sockopt::socket_reuseaddr(&self.file) == Ok(true)
    }

    /// Lets an IPv6 socket use IPv4 addresses, because loopback has only one of IPv6.
    pub(super) fn allow_ipv4(&self) {
        if self.is_ipv6 {
            // This fails once the socket is bound, when it has been done already.
            let _ = sockopt::set_ipv6_v6only(&self.file, false);
        }
    }

    pub(super) fn bind(&self, address: SocketAddrV4) -> Result<()> {
        self.allow_ipv4();
        if !self.is_udp && address.port() != 0 {
            // Connections of an earlier run may linger at this address.
            sockopt::set_socket_reuseaddr(&self.file, true)?;
        }
        rustix::net::bind(&self.file, &self.in_family(address.into()))
    }

    /// Binds the socket to `host` unless it is bound, as the kernel would use all addresses.
    pub(super) fn ensure_bound(&self, host: Ipv4Addr) -> Result<SocketAddrV4> {
        if self.local_address()?.ip().is_unspecified() {
            self.bind(SocketAddrV4::new(host, 0))?;
        }
        self.local_address()
    }

    pub(super) fn blocks(&self) -> bool {
        fcntl_getfl(&self.file).is_ok_and(|flags| !flags.contains(OFlags::NONBLOCK))
    }

    /// Begins to connect the socket. A caller that blocks then waits in its own call, which ignores
    /// the address of a socket that is already connecting.
    pub(super) fn connect(&self, target: SocketAddrV4) -> Result<Answer> {
        let flags = fcntl_getfl(&self.file)?;
        fcntl_setfl(&self.file, flags | OFlags::NONBLOCK)?;
        let connected = rustix::net::connect(&self.file, &self.in_family(target.into()));
        fcntl_setfl(&self.file, flags)?;
        match connected {
            Err(Errno::INPROGRESS) if !flags.contains(OFlags::NONBLOCK) => Ok(Answer::Continue),
            connected => connected.map(|()| Answer::Return(0)),
        }
    }
}
