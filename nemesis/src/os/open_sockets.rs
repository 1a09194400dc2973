//! Finds the Internet sockets of processes in `/proc`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use procfs::net::TcpState;
use procfs::process::{FDTarget, Process};

fn socket_inodes(process: &Process) -> BTreeSet<u64> {
    let files = process.fd().into_iter().flatten().flatten();
    let inode = |target| if let FDTarget::Socket(inode) = target { Some(inode) } else { None };
    files.filter_map(|file| inode(file.target)).collect()
}

/// Returns the addresses at which the process `pid` listens for TCP connections.
pub(crate) fn listening_addresses(pid: i32) -> Vec<SocketAddr> {
    let Ok(process) = Process::new(pid) else { return Vec::new() };
    let inodes = socket_inodes(&process);
    let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
    let own =
        sockets.filter(|socket| socket.state == TcpState::Listen && inodes.contains(&socket.inode));
    own.map(|socket| (socket.local_address.ip().to_canonical(), socket.local_address.port()).into())
        .collect()
}

/// Returns whether the process `pid` has a UDP socket with this `port`.
pub(crate) fn has_udp_port(pid: i32, port: u16) -> bool {
    let Ok(process) = Process::new(pid) else { return false };
    let inodes = socket_inodes(&process);
    let mut sockets =
        [Process::udp, Process::udp6].into_iter().flat_map(|read| read(&process)).flatten();
    !inodes.is_empty()
        && sockets
            .any(|socket| socket.local_address.port() == port && inodes.contains(&socket.inode))
}
