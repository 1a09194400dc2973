//! Reads the arguments of a socket call from the thread that is waiting in it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{Ipv6Addr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::io::{Errno, Result};

use crate::os::seccomp::Notification;
use crate::os::shortage::Shortage;

/// The size of the largest socket address, `sockaddr_storage`.
const MAX_ADDRESS_BYTES: u64 = 128;

/// The address in a socket call.
#[derive(Debug)]
pub(crate) enum Address {
    /// An IPv4-mapped address counts as IPv4.
    Internet(SocketAddr),
    /// The absolute path of a Unix socket, or `@` and an abstract name.
    Unix(PathBuf),
    /// An address that leads to no other program, such as one for netlink.
    Other,
}

/// A thread that waits in a reported call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller(pub(crate) u32);

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn errno(error: std::io::Error) -> Errno {
    Shortage::note(&error);
    match error.kind() {
        std::io::ErrorKind::PermissionDenied => Errno::PERM,
        _ => Errno::FAULT,
    }
}

impl Caller {
    fn memory(self) -> Result<File> {
        File::options().read(true).write(true).open(format!("/proc/{}/mem", self.0)).map_err(errno)
    }

    fn read(self, pointer: u64, length: u64) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length as usize];
        self.memory()?.read_exact_at(&mut bytes, pointer).map_err(errno)?;
        Ok(bytes)
    }

    /// Writes to the caller's memory, if `notification` is still valid once that is open. It is then not
    /// the memory of another thread with the same ID.
    pub(crate) fn write(
        self,
        pointer: u64,
        bytes: &[u8],
        notification: Notification<'_>,
    ) -> Result<()> {
        let memory = self.memory()?;
        if !notification.is_valid() {
            return Err(Errno::SRCH);
        }
        memory.write_all_at(bytes, pointer).map_err(errno)
    }

    /// Reads `count` 64-bit words.
    pub(crate) fn words(self, pointer: u64, count: u64) -> Result<Vec<u64>> {
        let bytes = self.read(pointer, 8 * count)?;
        Ok(bytes.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word)).collect())
    }

    /// Returns the inode of the file that has the number `descriptor`, which identifies a socket.
    pub(crate) fn inode(self, descriptor: i32) -> Result<u64> {
        let file = fs::metadata(format!("/proc/{}/fd/{descriptor}", self.0));
        file.map(|file| file.ino()).map_err(|error| match errno(error) {
            Errno::PERM => Errno::PERM,
            _ => Errno::BADF,
        })
    }

    /// Returns the flags of `open` that the file with the number `descriptor` has.
    pub(crate) fn descriptor_flags(self, descriptor: i32) -> Result<i32> {
        let text =
            fs::read_to_string(format!("/proc/{}/fdinfo/{descriptor}", self.0)).map_err(errno)?;
        let flags = text.lines().find_map(|line| line.strip_prefix("flags:"));
        flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok()).ok_or(Errno::BADF)
    }

    pub(crate) fn is_udp(self, descriptor: i32) -> bool {
        let path = format!("/proc/{}/fd/{descriptor}", self.0);
        let mut name = [0; 32];
        rustix::fs::getxattr(path, "system.sockprotoname", &mut name[..]).is_ok()
            && name.starts_with(b"UDP")
    }

    /// Returns the main thread of the caller's process.
    pub(crate) fn main_thread(self) -> Caller {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0)).unwrap_or_default();
        let process = status.lines().find_map(|line| line.strip_prefix("Tgid:"));
        process.and_then(|id| id.trim().parse().ok()).map_or(self, Caller)
    }

    /// Reads the `sockaddr` of `length` bytes at `pointer`.
    pub(crate) fn address(self, pointer: u64, length: u64) -> Result<Address> {
        let bytes = self.read(pointer, u64::from(length as u32).min(MAX_ADDRESS_BYTES))?;
        let Some((family, rest)) = bytes.split_first_chunk() else { return Ok(Address::Other) };
        let port = u16::from_be_bytes(rest.first_chunk().copied().unwrap_or_default());
        let ip = match i32::from(u16::from_ne_bytes(*family)) {
            libc::AF_INET => field::<4>(&bytes, 4)?.into(),
            libc::AF_INET6 => Ipv6Addr::from(field::<16>(&bytes, 8)?).to_canonical(),
            libc::AF_UNIX if !rest.is_empty() => return Ok(Address::Unix(self.socket_path(rest))),
            _ => return Ok(Address::Other),
        };
        Ok(Address::Internet(SocketAddr::new(ip, port)))
    }

    fn socket_path(self, name: &[u8]) -> PathBuf {
        if let [0, name @ ..] = name {
            return OsStr::from_bytes(&[b"@", name].concat()).into();
        }
        let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
        let path = Path::new(&format!("/proc/{}/cwd", self.0)).join(OsStr::from_bytes(name));
        // Before `bind`, only the directory exists.
        let in_directory = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
        path.canonicalize().ok().or_else(in_directory).unwrap_or_else(|| path.clone())
    }

    /// Writes `address` as `getpeername` does: as far as the length at `length_pointer` allows, which
    /// it replaces by the full length.
    pub(crate) fn write_address(
        self,
        address: SocketAddr,
        pointer: u64,
        length_pointer: u64,
        notification: Notification<'_>,
    ) -> Result<()> {
        let (family, rest) = match address {
            SocketAddr::V4(address) => {
                (libc::AF_INET, [&address.ip().octets()[..], &[0; 8]].concat())
            }
            SocketAddr::V6(address) => {
                (libc::AF_INET6, [&[0; 4][..], &address.ip().octets(), &[0; 4]].concat())
            }
        };
        let start = [(family as u16).to_ne_bytes(), address.port().to_be_bytes()].concat();
        let bytes = [start, rest].concat();
        let room = u32::from_ne_bytes(field(&self.read(length_pointer, 4)?, 0)?) as usize;
        self.write(pointer, &bytes[..room.min(bytes.len())], notification)?;
        self.write(length_pointer, &(bytes.len() as u32).to_ne_bytes(), notification)
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N]> {
    bytes.get(offset..).and_then(|rest| rest.first_chunk()).copied().ok_or(Errno::INVAL)
}
