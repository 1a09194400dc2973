//! The socket options of Linux that rustix lacks.

#![allow(unsafe_code)]

use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};

use libc::c_int;
use rustix::io::{Errno, Result};

fn set(socket: &impl AsFd, name: c_int, value: c_int) -> Result<()> {
    let socket = socket.as_fd().as_raw_fd();
    let length = size_of::<c_int>() as libc::socklen_t;
    // SAFETY: the kernel reads `length` bytes of `value`.
    match unsafe {
        libc::setsockopt(socket, libc::IPPROTO_IP, name, (&raw const value).cast(), length)
    } {
        0 => Ok(()),
        _ => Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::INVAL)),
    }
}

/// Binds `socket` to a source address, and lets `connect` choose the port. If `bind` chose it, the
/// kernel would reserve the port for 60 seconds after closing, and could run out of ephemeral ports.
pub(crate) fn bind_without_port(socket: &impl AsFd, source: SocketAddr) -> Result<()> {
    set(socket, libc::IP_BIND_ADDRESS_NO_PORT, 1)?;
    rustix::net::bind(socket, &source)
}

/// Makes `socket` drop all packets, so that attempts to connect get no answer, or ends that. It then
/// demands a higher time to live than packets have, because a socket filter may need privileges.
pub(crate) fn drop_packets(socket: &impl AsFd, drops: bool) -> Result<()> {
    set(socket, libc::IP_MINTTL, if drops { 255 } else { 0 })
}
