//! Lists the TCP connections of one tokio runtime among several in this process.
//!
//! A runtime registers each of its sockets with its own epoll instance, which `/proc` describes. Other
//! systems than Linux have no such list.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};

use tokio::net::UnixDatagram;

/// The sockets of a runtime. It must be dropped with the runtime.
#[derive(Debug)]
pub struct RuntimeSockets {
    /// The file that describes the runtime's epoll instance.
    epoll_info: PathBuf,
    /// The inodes of the connections that have been listed.
    seen: BTreeSet<u64>,
}

impl RuntimeSockets {
    /// Finds the current runtime's epoll instance, as the one that has a new socket. The runtime must
    /// have I/O enabled.
    pub fn of_current_runtime() -> Option<Self> {
        let marker = UnixDatagram::unbound().ok()?;
        let inode = rustix::fs::fstat(&marker).ok()?.st_ino;
        let mut files = fs::read_dir("/proc/self/fdinfo").ok()?.flatten().map(|file| file.path());
        let epoll_info = files.find(|file| registered_files(file).contains_key(&inode))?;
        Some(RuntimeSockets { epoll_info, seen: BTreeSet::new() })
    }

    /// Returns the local and the remote address of each connection that is new since the last call.
    pub fn new_connections(&mut self) -> Vec<(SocketAddr, SocketAddr)> {
        let registered = registered_files(&self.epoll_info);
        self.seen.retain(|inode| registered.contains_key(inode));
        let mut connections = Vec::new();
        for (inode, descriptor) in registered {
            if !self.seen.contains(&inode)
                && let Some(connection) = addresses(descriptor, inode)
            {
                self.seen.insert(inode);
                connections.push(connection);
            }
        }
        connections
    }
}

/// Returns the local and the remote address of `descriptor`, if it is a connected TCP socket with this
/// `inode`. `/proc/net/tcp` has them too, but reading it can take seconds on a busy machine.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn addresses(descriptor: RawFd, inode: u64) -> Option<(SocketAddr, SocketAddr)> {
    use rustix::net::{SocketType, getpeername, getsockname, sockopt::socket_type};

    // SAFETY: contrary to the contract of `borrow_raw`, the owner may close the descriptor meanwhile. But
    // these system calls change nothing. They then fail or describe another file, which the final
    // comparison of the inode detects. Closing a duplicate, in contrast, could release a file's locks.
    let socket = unsafe { std::os::fd::BorrowedFd::borrow_raw(descriptor) };
    let remote = getpeername(socket).ok()??.try_into().ok()?;
    let local = getsockname(socket).ok()?.try_into().ok()?;
    let is_tcp = socket_type(socket).ok()? == SocketType::STREAM;
    (is_tcp && rustix::fs::fstat(socket).ok()?.st_ino == inode).then_some((local, remote))
}

#[cfg(not(target_os = "linux"))]
fn addresses(_descriptor: RawFd, _inode: u64) -> Option<(SocketAddr, SocketAddr)> {
    None
}

/// Returns the descriptors that the file `info` lists by their inodes, if it describes an epoll instance.
fn registered_files(info: &Path) -> BTreeMap<u64, RawFd> {
    let file = |line: &str| {
        let mut fields = line.strip_prefix("tfd:")?.split_whitespace();
        let descriptor = fields.next()?.parse().ok()?;
        let inode = fields.find_map(|field| field.strip_prefix("ino:"))?;
        Some((u64::from_str_radix(inode, 16).ok()?, descriptor))
    };
    fs::read_to_string(info).unwrap_or_default().lines().filter_map(file).collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::{TcpListener, TcpStream, UdpSocket, UnixStream};

    use super::*;

    #[tokio::test]
    async fn each_tcp_connection_of_the_runtime_is_listed_once() {
        let mut sockets = RuntimeSockets::of_current_runtime().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap();
        let _outside_runtime = std::net::TcpStream::connect(server).unwrap();
        let _unix = UnixStream::pair().unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        udp.connect(server).await.unwrap();
        assert_eq!(sockets.new_connections(), []);
        for _ in 0..3 {
            let stream = TcpStream::connect(server).await.unwrap();
            assert_eq!(sockets.new_connections(), [(stream.local_addr().unwrap(), server)]);
            assert_eq!(sockets.new_connections(), []);
        }
    }

    #[test]
    fn a_descriptor_that_now_refers_to_another_socket_is_ignored() {
        use std::os::fd::AsRawFd;

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let inode = rustix::fs::fstat(&stream).unwrap().st_ino;
        assert!(addresses(stream.as_raw_fd(), inode).is_some());
        assert_eq!(addresses(stream.as_raw_fd(), inode + 1), None);
    }
}
