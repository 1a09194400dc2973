//! Makes a node's socket calls in its place, with the addresses of its loopback host.
//!
//! A seccomp listener cannot change a call's arguments, the caller may still need the memory that
//! holds them, and Docker forbids taking a descriptor from it (`pidfd_getfd`). So this process creates
//! each Internet socket itself, and keeps a copy until the socket has its addresses. Data never passes
//! through here. This guards against misconfiguration, not against a malicious program.

mod datagrams;
mod shared_localhost;
pub(crate) mod sockets;

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::path::Path;

use libc::{c_long, seccomp_notif, sock_filter};
use rustix::io::{Errno, Result};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};

use super::routes::Routes;
use crate::inject::hosts::loopback::sandbox::files_directory;
use crate::language::nodes::Node;
use crate::os::seccomp::bpf::{self, ALLOW, REPORT, if_argument_is, if_call};
use crate::os::seccomp::caller::{Address, Caller};
use crate::os::seccomp::{self, Answer, Notification};
use crate::os::shortage::Shortage;
use crate::os::socket_options::bind_without_port;
use sockets::{NewSocket, Refusal, Sockets};

/// Returns the filter that reports the calls which create a socket or name an address.
pub(super) fn filter() -> Vec<sock_filter> {
    let unknown = bpf::fail(libc::ENOSYS);
    let mut filter = bpf::start(unknown);
    let mut add = |number: c_long, body: &[sock_filter]| filter.extend(if_call(number, body));
    // A filter cannot see the calls of io_uring.
    add(libc::SYS_io_uring_setup, &[unknown]);
    let report_family = |family: i32| if_argument_is(0, family.cast_unsigned(), &[REPORT]);
    add(libc::SYS_socket, &[libc::AF_INET, libc::AF_INET6].map(report_family).concat());
    add(libc::SYS_sendto, &[if_argument_is(5, 0, &[ALLOW]), vec![REPORT]].concat());
    for number in [libc::SYS_bind, libc::SYS_listen, libc::SYS_connect, libc::SYS_getpeername] {
        add(number, &[REPORT]);
    }
    add(libc::SYS_sendmsg, &[REPORT]);
    add(libc::SYS_sendmmsg, &[REPORT]);
    filter.push(ALLOW);
    filter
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
    let caller = Caller(call.pid);
    let arguments = call.data.args;
    let number = c_long::from(call.data.nr);
    let descriptor = arguments[0] as i32;
    let notification = Notification { listener, id: call.id };
    let mut socket_call = SocketCall { routes, node, caller, descriptor, notification };
    // Only a waiting thread is sure to exist.
    let owner = if number == libc::SYS_socket { caller.main_thread() } else { caller };
    let answer = socket_call.make(number, arguments);
    if matches!(answer, Err(Errno::PERM)) {
        socket_call.fail("must not change its user or forbid debugging");
    }
    let descriptor = seccomp::reply(listener, call, answer.as_ref().map_err(|error| *error));
    if let (Ok(Answer::Descriptor { file, .. }), Some(descriptor)) = (answer, descriptor) {
        let is_ipv6 = arguments[0] as i32 == libc::AF_INET6;
        let is_udp = sockopt::socket_type(&file) == Ok(SocketType::DGRAM);
        if let (Ok(status), Ok(sockets)) = (rustix::fs::fstat(&file), socket_call.sockets()) {
            let inode = status.st_ino;
            sockets
                .new
                .insert(inode, NewSocket { file, inode, is_udp, is_ipv6, owner, descriptor });
        }
    }
}

struct SocketCall<'a> {
    routes: &'a mut Routes,
    node: Node,
    caller: Caller,
    /// The first argument, which is the socket, except for `socket` itself.
    descriptor: i32,
    notification: Notification<'a>,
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
                self.caller.write_address(peer, second, third, self.notification)?;
                Ok(Answer::Return(0))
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

    /// Takes the copy of the caller's socket, if it is new. Dropping that closes the copy.
    fn take_copy(&mut self) -> Result<Option<NewSocket>> {
        let inode = self.inode()?;
        if self.sockets()?.abandoned.contains(&inode) {
            return Err(self.fail(
                "must not duplicate or pass on a socket before it has listened or connected",
            ));
        }
        Ok(self.sockets()?.new.remove(&inode))
    }

    /// Puts back the copy of a socket that may get another address.
    fn keep_copy(&mut self, socket: NewSocket) -> Result<()> {
        self.sockets()?.new.insert(socket.inode, socket);
        Ok(())
    }

    /// Records that the node has broken a `rule` that a real network does not have. The files of a process
    /// that is being killed cannot be read either, so it is not blamed.
    fn fail(&mut self, rule: &str) -> Errno {
        let message =
            format!("{} could not use the network: without namespaces, it {rule}", self.node);
        if self.notification.is_valid() {
            self.routes.failure.get_or_insert(message);
        }
        Errno::OPNOTSUPP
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
                // A program may find that an address is taken, and then connect to its owner.
                if !is_unix_address_taken(&path) {
                    self.sockets()?.unix_paths.insert(path);
                }
                return Ok(Answer::Continue);
            }
            Address::Other => return Ok(Answer::Continue),
        };
        let socket = self.take_copy()?.ok_or(Errno::INVAL)?;
        let bound = self.bind_copy(&socket, address);
        // The socket may yet connect. Rust, Java and Node bind each UDP socket to port 0 before that.
        if !socket.is_udp || address.port() == 0 || bound.is_err() {
            self.keep_copy(socket)?;
        }
        bound.map(|()| Answer::Return(0))
    }

    fn bind_copy(&mut self, socket: &NewSocket, address: SocketAddr) -> Result<()> {
        self.sockets()?.close_abandoned();
        let ip = address.ip();
        let is_ipv6_only = socket.is_ipv6 && sockopt::ipv6_v6only(&socket.file)?;
        let real = match self.destination(ip) {
            Destination::Own => self.host(),
            Destination::Peer(_) | Destination::Outside => return Err(Errno::ADDRNOTAVAIL),
            Destination::Localhost => {
                let is_public = match self.routes.shares_localhost {
                    true => self.claim_public_port(socket, address)?,
                    false => ip.is_unspecified() && !is_ipv6_only,
                };
                if is_public {
                    self.host()
                } else {
                    self.routes.subnet.private_address(self.node, ip)
                }
            }
        };
        let real = SocketAddrV4::new(real, address.port());
        if let Err(error) = socket.bind(real) {
            let sockets = self.sockets()?;
            if !sockets.tcp_ports.contains(&real) && !sockets.udp_ports.contains(&real) {
                self.routes.note_unavailable_port(real.port(), error);
            }
            return Err(error);
        }
        if socket.is_udp {
            self.sockets()?.udp_ports.insert(socket.local_address()?);
        }
        Ok(())
    }

    fn listen(&mut self) -> Result<Answer> {
        if let Some(socket) = self.take_copy()? {
            let address = socket.ensure_bound(self.host())?;
            self.sockets()?.tcp_ports.insert(address);
        }
        Ok(Answer::Continue)
    }

    fn connect(&mut self, address: Address) -> Result<Answer> {
        let address = match address {
            Address::Internet(address) => address,
            Address::Unix(path) => return self.check_unix_socket(&path).map(|()| Answer::Continue),
            Address::Other => return Ok(Answer::Continue),
        };
        let Some(socket) = self.take_copy()? else { return self.connect_again(address) };
        let answer = self.connect_copy(&socket, address);
        if matches!(answer, Err(Errno::CONNREFUSED)) && !socket.is_udp && !socket.blocks() {
            // The kernel reports that refusal later, and only it can wake the caller's poll.
            let refusal = Refusal { is_ipv6: socket.is_ipv6, is_reported: false };
            self.sockets()?.refused.insert(socket.inode, refusal);
            socket.allow_ipv4();
            return socket.connect(self.routes.closed_address()?);
        }
        if matches!(answer, Ok(_) | Err(Errno::INPROGRESS)) {
            self.sockets()?.peers.insert(socket.inode, socket.in_family(address));
        } else {
            self.keep_copy(socket)?;
        }
        answer
    }

    /// Answers `connect` for a socket that already has an address.
    fn connect_again(&mut self, address: SocketAddr) -> Result<Answer> {
        if self.caller.is_udp(self.descriptor) {
            return self.connect_bound_udp(address);
        }
        let inode = self.inode()?;
        if let Some(Refusal { is_ipv6, is_reported }) = self.sockets()?.refused.get_mut(&inode) {
            if !std::mem::replace(is_reported, true) {
                return Err(Errno::CONNREFUSED);
            }
            let is_ipv6 = *is_ipv6;
            return self.connect_after_refusal(address, is_ipv6);
        }
        // Programs ask in this way for the result of the first call. The kernel must not see the
        // call: if the first attempt has failed, it would connect without the proxy.
        match self.destination(self.resolve(address, false).ip()) {
            Destination::Peer(peer) if self.routes.blocks_tcp((self.node, peer)) => {
                Err(Errno::ALREADY)
            }
            _ => Ok(Answer::Return(0)),
        }
    }

    /// Answers `connect` for a socket that has been refused without blocking. A copy of it would have kept
    /// it in the caller's epoll after `close`, so a new socket replaces it once a connection is possible.
    fn connect_after_refusal(&mut self, address: SocketAddr, is_ipv6: bool) -> Result<Answer> {
        let flags = self.caller.descriptor_flags(self.descriptor)?;
        let family = if is_ipv6 { libc::AF_INET6 } else { libc::AF_INET };
        let kind = libc::SOCK_STREAM | flags & (libc::O_NONBLOCK | libc::O_CLOEXEC);
        let Answer::Descriptor { file, closes_on_exec } = self.create(family as u16, kind, 0)?
        else {
            return Err(Errno::CONNREFUSED);
        };
        let inode = rustix::fs::fstat(&file)?.st_ino;
        let descriptor = self.descriptor;
        let socket =
            NewSocket { file, inode, is_udp: false, is_ipv6, owner: self.caller, descriptor };
        let answer = self.connect_copy(&socket, address);
        if matches!(answer, Ok(_) | Err(Errno::INPROGRESS)) {
            self.notification.replace_descriptor(descriptor, &socket.file, closes_on_exec)?;
            self.sockets()?.peers.insert(inode, socket.in_family(address));
        }
        answer
    }

    fn connect_copy(&mut self, socket: &NewSocket, address: SocketAddr) -> Result<Answer> {
        let address = self.resolve(address, socket.is_udp);
        let destination = self.destination(address.ip());
        if socket.is_udp {
            let target = self.connect_new_udp(address)?;
            let source = socket.ensure_bound(self.host())?;
            self.sockets()?.udp_ports.insert(source);
            return socket.connect(target);
        }
        let target = match destination {
            Destination::Peer(peer) => self.routes.proxy((self.node, peer), address.port())?,
            Destination::Outside => return Err(Errno::NETUNREACH),
            Destination::Own | Destination::Localhost => {
                let mut candidates = self.local_candidates(address, false);
                let listening =
                    candidates.find(|candidate| self.routes.is_listening(self.node, *candidate));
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
    fn local_candidates(
        &self,
        address: SocketAddr,
        is_udp: bool,
    ) -> impl Iterator<Item = SocketAddrV4> + use<> {
        let is_public = address.ip() == self.host();
        let private = self.routes.subnet.private_address(self.node, address.ip());
        let reaches_public = is_public || self.routes.accepts_at(self.node, address, is_udp);
        [(!is_public).then_some(private), reaches_public.then_some(self.host())]
            .into_iter()
            .flatten()
            .map(move |ip| SocketAddrV4::new(ip, address.port()))
    }

    /// Checks that the Unix socket at `path` belongs to the run.
    fn check_unix_socket(&mut self, path: &Path) -> Result<()> {
        if self.sockets()?.unix_paths.contains(path) {
            return Ok(());
        }
        let mut nodes = self.routes.sockets.iter();
        match nodes.find(|(_, sockets)| sockets.unix_paths.contains(path)).map(|(node, _)| *node) {
            Some(owner) => self.routes.note_bypass((self.node, owner), "a Unix socket"),
            // The node may have renamed its socket.
            None if path.starts_with(files_directory()) => {}
            None if path.is_absolute() => return Err(Errno::NOENT),
            None => return Err(Errno::CONNREFUSED),
        }
        Ok(())
    }
}

fn is_unix_address_taken(path: &Path) -> bool {
    let listed = || std::fs::read("/proc/net/unix").unwrap_or_default();
    let is_its_line = |line: &[u8]| line.ends_with(path.as_os_str().as_encoded_bytes());
    if path.is_absolute() {
        path.exists()
    } else {
        listed().split(|byte| *byte == b'\n').any(is_its_line)
    }
}
