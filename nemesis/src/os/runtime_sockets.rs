//! Lists the TCP connections of one tokio runtime among several in this process.
//!
//! A runtime registers each of its sockets with its own epoll instance, which `/proc` describes. Other
//! systems than Linux have no such list.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tokio::net::UnixDatagram;

/// The sockets of a runtime. It must be dropped with the runtime.
#[derive(Debug)]
#[doc(hidden)]
pub struct RuntimeSockets {
    /// The file that describes the runtime's epoll instance.
    epoll_info: PathBuf,
    /// The inodes of the sockets that had been registered at the last call.
    seen: BTreeSet<u64>,
}

impl RuntimeSockets {
    /// Finds the current runtime's epoll instance, as the one that has a new socket. The runtime must
    /// have I/O enabled.
    pub fn of_current_runtime() -> Option<Self> {
        let marker = UnixDatagram::unbound().ok()?;
        let inode = rustix::fs::fstat(&marker).ok()?.st_ino;
        let mut files = fs::read_dir("/proc/self/fdinfo").ok()?.flatten().map(|file| file.path());
        let epoll_info = files.find(|file| registered_inodes(file).contains(&inode))?;
        Some(RuntimeSockets { epoll_info, seen: BTreeSet::new() })
    }

    /// Returns the local and the remote address of each connection that is new since the last call.
    pub fn new_connections(&mut self) -> Vec<(SocketAddr, SocketAddr)> {
        let registered = registered_inodes(&self.epoll_info);
        let new = &registered - &self.seen;
        self.seen = registered;
        // Reading the table takes milliseconds.
        if new.is_empty() {
            return Vec::new();
        }
        addresses(&new)
    }
}

#[cfg(target_os = "linux")]
fn addresses(inodes: &BTreeSet<u64>) -> Vec<(SocketAddr, SocketAddr)> {
    let sockets = procfs::net::tcp().unwrap_or_default().into_iter();
    sockets
        .filter(|socket| inodes.contains(&socket.inode))
        .map(|socket| (socket.local_address, socket.remote_address))
        .collect()
}

#[cfg(not(target_os = "linux"))]
fn addresses(_inodes: &BTreeSet<u64>) -> Vec<(SocketAddr, SocketAddr)> {
    Vec::new()
}

/// Returns the inodes that the file `info` lists, if it describes an epoll instance.
fn registered_inodes(info: &Path) -> BTreeSet<u64> {
    let inode = |line: &str| {
        let mut fields = line.strip_prefix("tfd:")?.split_whitespace();
        u64::from_str_radix(fields.find_map(|field| field.strip_prefix("ino:"))?, 16).ok()
    };
    fs::read_to_string(info).unwrap_or_default().lines().filter_map(inode).collect()
}
