//! Watches whether commands connect to a node, where the packets between them cannot be counted.
//!
//! A seccomp filter reports each `connect`, which the kernel then makes unchanged. That needs Linux.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::guest::{Guest, GuestCommand};

/// Starts commands, and records whether any of them has connected to a node.
#[derive(Debug, Default)]
pub struct ConnectionWatch {
    has_connected: Arc<AtomicBool>,
}

impl ConnectionWatch {
    /// Returns whether a command has tried to connect to one of its nodes.
    pub fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::Relaxed)
    }

    /// Starts `command` as [`Guest::start`] does. `nodes` are the `host:port` of each node.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    #[cfg(target_os = "linux")]
    pub fn start(&self, command: &GuestCommand, nodes: &[String]) -> io::Result<Guest> {
        use std::net::{SocketAddr, ToSocketAddrs};

        use crate::os::seccomp;
        use crate::os::seccomp::caller::{Address, Caller};
        use crate::os::seccomp::{Answer, bpf};

        if seccomp::seccomp_listener_error().is_some() {
            return Guest::start(command);
        }
        let nodes: Vec<SocketAddr> =
            nodes.iter().filter_map(|node| node.to_socket_addrs().ok()).flatten().collect();
        let has_connected = self.has_connected.clone();
        let answer = move |listener: &_, call: &libc::seccomp_notif| {
            let [_, pointer, length, ..] = call.data.args;
            if let Ok(Address::Internet(peer)) = Caller(call.pid).address(pointer, length)
                && nodes.contains(&peer)
            {
                has_connected.store(true, Ordering::Relaxed);
            }
            seccomp::reply(listener, call, Ok(&Answer::Continue));
        };
        let mut filter = bpf::start(bpf::ALLOW);
        filter.extend(bpf::if_call(libc::SYS_connect, &[bpf::REPORT]));
        filter.push(bpf::ALLOW);
        seccomp::run_with_listener(&filter, answer, || Guest::start(command))?
    }

    /// Starts `command`, whose connections cannot be watched on this system.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    #[cfg(not(target_os = "linux"))]
    pub fn start(&self, command: &GuestCommand, _nodes: &[String]) -> io::Result<Guest> {
        Guest::start(command)
    }
}
