//! Host names that resolve inside a [sandbox](super::sandbox).

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

const HOSTS: &str = "/etc/hosts";
/// The sandbox's private copy of `/etc/hosts`.
const COPY: &str = "/run/hosts";

/// Makes each name resolve to its address for all processes in the sandbox. Call this before the
/// nodes start.
///
/// # Errors
/// Fails outside a sandbox, or if the machine has no `/etc/hosts`.
pub fn publish_names(names: impl IntoIterator<Item = (IpAddr, String)>) -> io::Result<()> {
    static IS_COVERED: Mutex<bool> = Mutex::new(false);
    let mut is_covered = IS_COVERED.lock().unwrap_or_else(PoisonError::into_inner);
    if !*is_covered {
        // Outside a sandbox, root would mount over the machine's real `/etc/hosts`.
        if !super::sandbox::is_inside() {
            return Err(io::Error::other("host names work only inside a sandbox"));
        }
        fs::write(COPY, fs::read_to_string(HOSTS)? + "\n")?;
        rustix::mount::mount_bind(COPY, HOSTS)?;
        *is_covered = true;
    }
    let known = fs::read_to_string(COPY)?;
    let lines = names.into_iter().map(|(address, name)| format!("{address} {name}"));
    let new = lines.filter(|line| known.lines().all(|it| it != line)).map(|line| line + "\n");
    OpenOptions::new().append(true).open(COPY)?.write_all(new.collect::<String>().as_bytes())
}
