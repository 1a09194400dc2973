//! Sends requests to nftables, and reads the counters of sets.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::nftables::{Chained, ExprOps, IterableSetelemAttrs, OpGetsetelemDump};
use netlink_bindings::traits::{NetlinkChained, NetlinkRequest};
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, sockopt};

use super::rule::Field;
use super::{REGISTER_BYTES, Set, Table, select_set};
use crate::inject::hosts::HostsError;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::switch::packet_filter::Link;

/// The kernel's limit on one part of an answer, in bytes.
const MAX_ANSWER_BYTES: usize = 32 << 10;

/// Packet and byte counts of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketCounts {
    pub(crate) packets: u64,
    pub(crate) bytes: u64,
}

/// A netlink socket to the nftables of one network namespace.
#[derive(Debug)]
pub(in crate::inject::hosts) struct Socket(OwnedFd);

impl Socket {
    pub(crate) fn open(namespace: &str) -> Result<Self, HostsError> {
        // The kernel answers within the system calls, so a read never has to wait.
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = Network::run_in_namespace(namespace, || {
            let protocol = Some(netlink::NETFILTER);
            rustix::net::socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, protocol)
        })?;
        socket.map(Socket).map_err(|error| failed("connecting to nftables", &error.into()))
    }

    /// Calls `requests` with a socket in `namespace`, off the runtime's threads, because the kernel
    /// may wait for milliseconds. `action` describes the requests in an error.
    pub(crate) async fn run<T: Send + 'static>(
        namespace: String,
        action: &str,
        requests: impl FnOnce(&mut Socket) -> io::Result<T> + Send + 'static,
    ) -> Result<T, HostsError> {
        let task = move || Socket::open(&namespace).map(|mut socket| requests(&mut socket));
        let ended = tokio::task::spawn_blocking(task).await;
        let result = ended.map_err(|error| HostsError::failed(action, error.to_string()))??;
        result.map_err(|error| failed(action, &error))
    }

    /// Sums the counters of `sets` for each link. Their keys must have a source and a destination.
    pub(crate) fn link_counts(
        &mut self,
        network: &Network,
        table: Table,
        sets: &[Set<'_>],
    ) -> io::Result<BTreeMap<Link, PacketCounts>> {
        let mut totals: BTreeMap<Link, PacketCounts> = BTreeMap::new();
        for &set in sets {
            for (key, counts) in self.element_counts(table, set)? {
                let node = |wanted: Field| {
                    let index = set.key.iter().position(|field| *field == wanted)?;
                    let address = key.as_chunks::<REGISTER_BYTES>().0.get(index)?;
                    network.node_with_address(Ipv4Addr::from(*address))
                };
                if let Some(link) = node(Field::Source).zip(node(Field::Destination)) {
                    let total = totals.entry(link).or_default();
                    total.packets += counts.packets;
                    total.bytes += counts.bytes;
                }
            }
        }
        Ok(totals)
    }

    /// Returns the counter of each key. If the set grows meanwhile, the kernel may list a key twice.
    fn element_counts(
        &mut self,
        table: Table,
        set: Set<'_>,
    ) -> io::Result<BTreeMap<Vec<u8>, PacketCounts>> {
        let mut request = Chained::new(0);
        select_set(request.request().op_getsetelem_dump(&table.header()).encode(), table, set);
        let mut counts = BTreeMap::new();
        for answer in self.exchange(request)? {
            let (_, list) = OpGetsetelemDump::decode_reply(&answer);
            for element in list.get_elements().map_err(io::Error::other)?.get_elem() {
                let (key, counter) = parse_element(&element).ok_or(io::ErrorKind::InvalidData)?;
                counts.insert(key, counter);
            }
        }
        Ok(counts)
    }

    /// Sends `requests`, and returns the body of each answer with data, or the first error.
    pub(super) fn exchange(&mut self, requests: Chained<'_>) -> io::Result<Vec<Vec<u8>>> {
        let requests = requests.finalize();
        // A transaction must be sent in one piece. Only root may exceed the machine's limit.
        let size = requests.payload().len();
        sockopt::set_socket_send_buffer_size_force(&self.0, size)
            .or_else(|_| sockopt::set_socket_send_buffer_size(&self.0, size))?;
        rustix::net::send(&self.0, requests.payload(), SendFlags::empty())?;
        let (mut buffer, mut answers) = (vec![0; MAX_ANSWER_BYTES], Vec::new());
        loop {
            let length = match rustix::net::recv(&self.0, &mut buffer[..], RecvFlags::empty()) {
                Err(Errno::AGAIN) => return Ok(answers),
                received => received?.0,
            };
            let mut rest = &buffer[..length];
            while !rest.is_empty() {
                let (kind, body) = take_message(&mut rest).ok_or(io::ErrorKind::InvalidData)?;
                if !matches!(i32::from(kind), libc::NLMSG_DONE | libc::NLMSG_ERROR) {
                    answers.push(body.to_vec());
                } else if let Some(code @ ..0) = body.first_chunk().copied().map(i32::from_ne_bytes)
                {
                    return Err(io::Error::from_raw_os_error(-code));
                }
            }
        }
    }
}

fn failed(action: &str, error: &io::Error) -> HostsError {
    let hint = match Errno::from_io_error(error) {
        Some(Errno::NOENT | Errno::OPNOTSUPP | Errno::PROTONOSUPPORT | Errno::AFNOSUPPORT) => {
            "; the kernel may lack one of the nftables options that docs/databases.md lists"
        }
        Some(Errno::MSGSIZE) => "; raise the limit with `sysctl net.core.wmem_max=4194304`",
        _ => "",
    };
    HostsError::failed(action, format!("{error}{hint}"))
}

/// Returns the key and the counter of a set's element.
fn parse_element(element: &IterableSetelemAttrs<'_>) -> Option<(Vec<u8>, PacketCounts)> {
    let key = element.get_key().ok()?.get_value().ok()?;
    let ExprOps::Counter(counter) = element.get_expr().ok()?.get_data().ok()? else { return None };
    let (packets, bytes) = (counter.get_packets().ok()?, counter.get_bytes().ok()?);
    Some((key.to_vec(), PacketCounts { packets, bytes }))
}

/// Removes the first message from `bytes`, and returns its type and body.
fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    let header = Nlmsghdr::new_from_slice(bytes.get(..Nlmsghdr::len())?)?;
    let body = bytes.get(Nlmsghdr::len()..header.len as usize)?;
    *bytes = bytes.get(header.len.next_multiple_of(4) as usize..).unwrap_or_default();
    Some((header.r#type, body))
}
