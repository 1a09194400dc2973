//! Makes a node's socket calls in its place, with the addresses of its loopback host.
//!
//! A seccomp listener cannot change a call's arguments, the caller may still need the memory that
//! holds them, and Docker forbids taking a descriptor from it (`pidfd_getfd`). So this process creates
//! each Internet socket itself, and keeps a copy until the socket has its addresses. Data never passes
//! through here. This guards against misconfiguration, not against a malicious program.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use libc::{c_long, seccomp_notif, sock_filter};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::{Errno, Result};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};

use super::caller::{Address, Caller};
use super::routes::Routes;
use crate::inject::hosts::seccomp::{
    self, Answer, if_equal, instruction, load, load_argument, result,
};
use crate::language::nodes::Node;
use crate::os::architecture::AUDIT_NUMBER;
use crate::os::shortage::Shortage;
use crate::os::socket_options::bind_without_port;

/// The offset of `msg_len` in a `struct mmsghdr`.
const SENT_LENGTH_OFFSET: u64 = 56;

/// Returns the filter that reports the calls which create a socket or name an address.
pub(super) fn filter() -> Vec<sock_filter> {
    let (allow, report) = (result(libc::SECCOMP_RET_ALLOW), result(libc::SECCOMP_RET_USER_NOTIF));
    let unknown = result(libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned());
    // The calls of a 32-bit program have other numbers, and those of io_uring cannot be seen.
    let is_native = instruction(libc::BPF_JMP | libc::BPF_JEQ, AUDIT_NUMBER, 1, 0);
    let mut filter = vec![load(4), is_native, unknown, load(0)];
    let mut add =
        |number: c_long, body: &[sock_filter]| filter.extend(if_equal(number as u32, body));
    add(libc::SYS_io_uring_setup, &[unknown]);
    let families =
        [libc::AF_INET, libc::AF_INET6].map(|it| if_equal(it as u32, &[report])).concat();
    add(libc::SYS_socket, &[&[load_argument(0)], &families[..], &[allow]].concat());
    add(libc::SYS_sendto, &[&[load_argument(5)], &if_equal(0, &[allow])[..], &[report]].concat());
    for number in [libc::SYS_bind, libc::SYS_listen, libc::SYS_connect, libc::SYS_getpeername] {
        add(number, &[report]);
    }
    add(libc::SYS_sendmsg, &[report]);
    add(libc::SYS_sendmmsg, &[report]);
    filter.push(allow);
    filter
}

/// What is known about the sockets of one node.
#[derive(Debug, Default)]
pub(super) struct Sockets {
    /// The sockets that still lack an address, by inode.
    new: HashMap<u64, NewSocket>,
    /// The address that each redirected socket believes to be connected to, by inode.
    peers: HashMap<u64, SocketAddr>,
    /// The addresses at which the node has listened for TCP connections.
    tcp_ports: HashSet<SocketAddrV4>,
    /// The addresses that the node has given to UDP sockets.
    udp_ports: HashSet<SocketAddrV4>,
    unix_paths: HashSet<PathBuf>,
}

impl Sockets {
    pub(super) fn has_listened(&self, address: SocketAddrV4) -> bool {
        self.tcp_ports.contains(&address)
    }

    /// Closes the copies of sockets that the node has closed, because they may occupy a port.
    fn close_abandoned(&mut self) {
        self.new.retain(|inode, socket| socket.owner.inode(socket.descriptor) == Ok(*inode));
    }
}

/// This process's copy of a node's socket.
#[derive(Debug)]
struct NewSocket {
    file: OwnedFd,
    is_udp: bool,
    is_ipv6: bool,
    /// The process that has created the socket, and its number for it.
    owner: Caller,
    descriptor: i32,
}

impl NewSocket {
    /// Returns `address` in the socket's family.
    fn in_family(&self, address: SocketAddr) -> SocketAddr {
        match address.ip() {
            IpAddr::V4(ip) if self.is_ipv6 => (ip.to_ipv6_mapped(), address.port()).into(),
            _ => address,
        }
    }

    fn local_address(&self) -> Result<SocketAddrV4> {
        let address = SocketAddr::try_from(rustix::net::getsockname(&self.file)?)?;
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => Ok(SocketAddrV4::new(ip, address.port())),
            IpAddr::V6(_) => Ok(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address.port())),
        }
    }

    /// Lets an IPv6 socket use IPv4 addresses, because loopback has only one of IPv6.
    fn allow_ipv4(&self) {
        if self.is_ipv6 {
            // This fails once the socket is bound, when it has been done already.
            let _ = sockopt::set_ipv6_v6only(&self.file, false);
        }
    }

    fn bind(&self, address: SocketAddrV4) -> Result<()> {
        self.allow_ipv4();
        if !self.is_udp && address.port() != 0 {
            // Connections of an earlier run may linger at this address.
            sockopt::set_socket_reuseaddr(&self.file, true)?;
        }
        rustix::net::bind(&self.file, &self.in_family(address.into()))
    }

    /// Binds the socket to `host` unless it is bound, as the kernel would use all addresses.
    fn ensure_bound(&self, host: Ipv4Addr) -> Result<SocketAddrV4> {
        if self.local_address()?.ip().is_unspecified() {
            self.bind(SocketAddrV4::new(host, 0))?;
        }
        self.local_address()
    }

    /// Begins to connect the socket. A caller that blocks then waits in its own call, which ignores
    /// the address of a socket that is already connecting.
    fn connect(&self, target: SocketAddrV4) -> Result<Answer> {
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

/// Where an address leads, for one node.
enum Destination {
    Peer(Node),
    /// The node's own public address.
    Own,
    /// Any other loopback address, or the unspecified one.
    Localhost,
    Outside,
}

/// Answers `call`, which `listener` has reported for a process of `node`.
pub(super) fn answer(routes: &mut Routes, node: Node, listener: &OwnedFd, call: &seccomp_notif) {
    let (caller, arguments) = (Caller(call.pid), call.data.args);
    let number = c_long::from(call.data.nr);
    let descriptor = arguments[0] as i32;
    let mut socket_call = SocketCall { routes, node, caller, descriptor };
    // Only a waiting thread is sure to exist.
    let owner = if number == libc::SYS_socket { caller.main_thread() } else { caller };
    let answer = socket_call.make(number, arguments);
    let descriptor = seccomp::reply(listener, call, answer.as_ref().map_err(|error| *error));
    match (answer, descriptor) {
        (Ok(Answer::Descriptor { file, .. }), Some(descriptor)) => {
            let is_ipv6 = arguments[0] as i32 == libc::AF_INET6;
            let is_udp = sockopt::socket_type(&file) == Ok(SocketType::DGRAM);
            if let (Ok(status), Ok(sockets)) = (rustix::fs::fstat(&file), socket_call.sockets()) {
                sockets
                    .new
                    .insert(status.st_ino, NewSocket { file, is_udp, is_ipv6, owner, descriptor });
            }
        }
        (Err(Errno::PERM), _) => _ = routes.failure.get_or_insert(format!(
            "a process of {node} could not use the network: without namespaces, it must not change \
             its user or forbid debugging"
        )),
        _ => {}
    }
}

struct SocketCall<'a> {
    routes: &'a mut Routes,
    node: Node,
    caller: Caller,
    /// The first argument, which is the socket, except for `socket` itself.
    descriptor: i32,
}

impl SocketCall<'_> {
    fn make(&mut self, number: c_long, arguments: [u64; 6]) -> Result<Answer> {
        let [first, second, third, fourth, fifth, sixth] = arguments;
        match number {
            libc::SYS_socket => self.create(first as u16, second as i32, third as i32),
            libc::SYS_bind => self.bind(self.caller.address(second, third)?),
            libc::SYS_listen => self.listen(),
            libc::SYS_connect => self.connect(self.caller.address(second, third)?),
            libc::SYS_getpeername => {
                let inode = self.inode()?;
                let Some(peer) = self.sockets()?.peers.get(&inode).copied() else {
                    return Ok(Answer::Continue);
                };
                self.caller.write_address(peer, second, third).map(|()| Answer::Return(0))
            }
            libc::SYS_sendto => {
                let is_dropped =
                    self.is_dropped(self.caller.address(fifth, sixth)?, third, fourth)?;
                Ok(if is_dropped { Answer::Return(third.cast_signed()) } else { Answer::Continue })
            }
            libc::SYS_sendmsg => Ok(match self.dropped_bytes(second, third)? {
                Some(bytes) => Answer::Return(bytes.cast_signed()),
                None => Answer::Continue,
            }),
            libc::SYS_sendmmsg => self.send_batch(second, third as u32, fourth),
            _ => Ok(Answer::Continue),
        }
    }

    fn sockets(&mut self) -> Result<&mut Sockets> {
        self.routes.sockets.get_mut(&self.node).ok_or(Errno::NETDOWN)
    }

    fn inode(&self) -> Result<u64> {
        self.caller.inode(self.descriptor)
    }

    fn host(&self) -> Ipv4Addr {
        self.routes.subnet.address(self.node)
    }

    fn destination(&self, ip: IpAddr) -> Destination {
        match self.routes.subnet.node_with(ip) {
            Some(node) if node == self.node => Destination::Own,
            Some(node) => Destination::Peer(node),
            None if ip.is_loopback() || ip.is_unspecified() => Destination::Localhost,
            None => Destination::Outside,
        }
    }

    /// Calls `use_socket` with the copy of the caller's socket, if there is one. The copy is closed
    /// if that returns `true` with its result.
    fn with_copy<T>(
        &mut self,
        use_socket: impl FnOnce(&mut Self, &NewSocket) -> (Result<T>, bool),
    ) -> Result<Option<T>> {
        let inode = self.inode()?;
        let Some(socket) = self.sockets()?.new.remove(&inode) else { return Ok(None) };
        let (result, is_complete) = use_socket(self, &socket);
        if !is_complete {
            self.sockets()?.new.insert(inode, socket);
        }
        result.map(Some)
    }

    fn create(&mut self, family: u16, kind: i32, protocol: i32) -> Result<Answer> {
        self.sockets()?.close_abandoned();
        let socket_type = match (kind & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK), protocol) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => SocketType::STREAM,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => SocketType::DGRAM,
            _ => return Err(Errno::PROTONOSUPPORT),
        };
        let mut flags = SocketFlags::CLOEXEC;
        flags.set(SocketFlags::NONBLOCK, kind & libc::SOCK_NONBLOCK != 0);
        let file =
            rustix::net::socket_with(AddressFamily::from_raw(family), socket_type, flags, None);
        let file = file.inspect_err(|error| Shortage::note(&std::io::Error::from(*error)))?;
        Ok(Answer::Descriptor { file, closes_on_exec: kind & libc::SOCK_CLOEXEC != 0 })
    }

    fn bind(&mut self, address: Address) -> Result<Answer> {
        let address = match address {
            Address::Internet(address) => address,
            Address::Unix(path) => {
                self.sockets()?.unix_paths.insert(path);
                return Ok(Answer::Continue);
            }
            Address::Other => return Ok(Answer::Continue),
        };
        let bound = self.with_copy(|call, socket| {
            let bound = call.bind_copy(socket, address);
            // A TCP socket may yet connect.
            (bound, socket.is_udp && bound.is_ok())
        });
        bound?.map(|()| Answer::Return(0)).ok_or(Errno::INVAL)
    }

    fn bind_copy(&mut self, socket: &NewSocket, address: SocketAddr) -> Result<()> {
        self.sockets()?.close_abandoned();
        let ip = address.ip();
        let is_ipv6_only = socket.is_ipv6 && sockopt::ipv6_v6only(&socket.file)?;
        let real = match self.destination(ip) {
            Destination::Own => self.host(),
            Destination::Localhost if ip.is_unspecified() && !is_ipv6_only => self.host(),
            Destination::Localhost => self.routes.subnet.private_address(self.node, ip),
            Destination::Peer(_) | Destination::Outside => return Err(Errno::ADDRNOTAVAIL),
        };
        socket.bind(SocketAddrV4::new(real, address.port()))?;
        if socket.is_udp {
            self.sockets()?.udp_ports.insert(socket.local_address()?);
        }
        Ok(())
    }

    fn listen(&mut self) -> Result<Answer> {
        let bound = self.with_copy(|call, socket| (socket.ensure_bound(call.host()), true))?;
        self.sockets()?.tcp_ports.extend(bound);
        Ok(Answer::Continue)
    }

    fn connect(&mut self, address: Address) -> Result<Answer> {
        let address = match address {
            Address::Internet(address) => address,
            Address::Unix(path) => return self.check_unix_socket(&path).map(|()| Answer::Continue),
            Address::Other => return Ok(Answer::Continue),
        };
        let inode = self.inode()?;
        let connected = self.with_copy(|call, socket| {
            let answer = call.connect_copy(socket, address);
            let has_begun = matches!(answer, Ok(_) | Err(Errno::INPROGRESS));
            if let (true, false, Ok(sockets)) = (has_begun, socket.is_udp, call.sockets()) {
                sockets.peers.insert(inode, socket.in_family(address));
            }
            (answer, has_begun)
        });
        if let Some(answer) = connected? {
            return Ok(answer);
        }
        let is_connecting = self.sockets()?.peers.contains_key(&inode);
        match self.destination(address.ip()) {
            // Programs call `connect` again to learn the result of the first call.
            Destination::Peer(_) | Destination::Own if is_connecting => Ok(Answer::Continue),
            _ if is_connecting => Err(Errno::ISCONN),
            _ if self.caller.is_udp(self.descriptor) => match self.connect_udp(address)? {
                target if address == target.into() => Ok(Answer::Continue),
                _ => Err(Errno::CONNREFUSED),
            },
            _ => {
                let node = self.node;
                self.routes.failure.get_or_insert(format!(
                    "{node} could not connect to {address}: without namespaces, a socket must be \
                     connected before it is passed on"
                ));
                Err(Errno::CONNREFUSED)
            }
        }
    }

    fn connect_copy(&mut self, socket: &NewSocket, address: SocketAddr) -> Result<Answer> {
        let destination = self.destination(address.ip());
        if socket.is_udp {
            let target = self.connect_udp(address)?;
            let source = socket.ensure_bound(self.host())?;
            self.sockets()?.udp_ports.insert(source);
            return socket.connect(target);
        }
        let target = match destination {
            Destination::Peer(peer) => self.routes.proxy((self.node, peer), address.port())?,
            Destination::Outside => return Err(Errno::NETUNREACH),
            Destination::Own | Destination::Localhost => {
                let mut candidates = self.local_candidates(address);
                let listening = candidates.find(|it| self.routes.is_listening(self.node, *it));
                listening.ok_or(Errno::CONNREFUSED)?
            }
        };
        socket.allow_ipv4();
        let has_source = !socket.local_address()?.ip().is_unspecified();
        if !has_source && !matches!(destination, Destination::Localhost) {
            bind_without_port(&socket.file, socket.in_family((self.host(), 0).into()))?;
        }
        socket.connect(target)
    }

    /// Returns the real addresses of the sockets on the node's own host that `address` may mean.
    fn local_candidates(&self, address: SocketAddr) -> impl Iterator<Item = SocketAddrV4> + use<> {
        let private = self.routes.subnet.private_address(self.node, address.ip());
        let private = (address.ip() != self.host()).then_some(private);
        private
            .into_iter()
            .chain([self.host()])
            .map(move |ip| SocketAddrV4::new(ip, address.port()))
    }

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
        Ok(candidates.into_iter().find(|it| ports.is_some_and(|ports| ports.contains(it))))
    }

    /// Returns the real address to which a UDP socket may connect for `address`. It then sends
    /// without naming an address, so its datagrams cannot be seen.
    fn connect_udp(&mut self, address: SocketAddr) -> Result<SocketAddrV4> {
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

    /// Checks that the Unix socket at `path` belongs to the run.
    fn check_unix_socket(&mut self, path: &PathBuf) -> Result<()> {
        if self.sockets()?.unix_paths.contains(path) {
            return Ok(());
        }
        let mut nodes = self.routes.sockets.iter();
        match nodes.find(|(_, sockets)| sockets.unix_paths.contains(path)).map(|(node, _)| *node) {
            Some(owner) => self.routes.note_bypass((self.node, owner), "a Unix socket"),
            // The node may have renamed its socket.
            None if path.starts_with(super::files_directory()) => {}
            None if path.is_absolute() => return Err(Errno::NOENT),
            None => return Err(Errno::CONNREFUSED),
        }
        Ok(())
    }

    /// Returns whether a message of this many `bytes` to `address` must be dropped.
    fn is_dropped(&mut self, address: Address, bytes: u64, flags: u64) -> Result<bool> {
        let address = match address {
            // With this flag, sending also connects.
            _ if flags as i32 & libc::MSG_FASTOPEN != 0 => return Err(Errno::OPNOTSUPP),
            Address::Internet(address) if self.caller.is_udp(self.descriptor) => address,
            Address::Unix(path) => return self.check_unix_socket(&path).map(|()| false),
            _ => return Ok(false),
        };
        let source = self.with_copy(|call, socket| (socket.ensure_bound(call.host()), true))?;
        self.sockets()?.udp_ports.extend(source);
        let is_reachable = self.udp_target(address)?.is_some_and(|target| address == target.into());
        let is_lost = match self.destination(address.ip()) {
            Destination::Peer(peer) => self.routes.drops_datagram((self.node, peer), bytes),
            _ => false,
        };
        Ok(is_lost || !is_reachable)
    }

    /// Returns the size of the message whose `msghdr` is at `header`, if it must be dropped.
    fn dropped_bytes(&mut self, header: u64, flags: u64) -> Result<Option<u64>> {
        let &[name @ (1..), name_length, vectors, count] = &self.caller.words(header, 4)?[..]
        else {
            return Ok(None);
        };
        let vectors = self.caller.words(vectors, 2 * count.min(libc::UIO_MAXIOV as u64))?;
        let bytes =
            vectors.iter().skip(1).step_by(2).fold(0, |sum: u64, it| sum.saturating_add(*it));
        let is_dropped = self.is_dropped(self.caller.address(name, name_length)?, bytes, flags)?;
        Ok(is_dropped.then_some(bytes))
    }

    /// Answers `sendmmsg`, whose messages pass or are dropped together. The call may report that it
    /// has sent only the first ones, and the caller then repeats it for the others.
    fn send_batch(&mut self, headers: u64, count: u32, flags: u64) -> Result<Answer> {
        let header = |index: u64| headers + index * size_of::<libc::mmsghdr>() as u64;
        for index in 0..u64::from(count.min(libc::UIO_MAXIOV.cast_unsigned())) {
            let Some(bytes) = self.dropped_bytes(header(index), flags)? else { continue };
            if index > 0 {
                self.routes.batch_sender = Some(self.node);
            }
            for sent in 0..=index {
                self.caller
                    .write(header(sent) + SENT_LENGTH_OFFSET, &(bytes as u32).to_ne_bytes())?;
            }
            return Ok(Answer::Return(index.cast_signed() + 1));
        }
        Ok(Answer::Continue)
    }
}
