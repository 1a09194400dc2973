//! Host names that resolve inside a [sandbox](super::sandbox()).

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::IpAddr;

use parking_lot::Mutex;

const HOSTS_FILE: &str = "/etc/hosts";
/// The sandbox's private copy of `/etc/hosts`.
const PRIVATE_HOSTS_FILE: &str = "/run/hosts";

/// Makes each name resolve to its address for all processes in the sandbox. Call this before the
/// nodes start.
///
/// # Errors
/// Fails outside a sandbox, or if the machine has no `/etc/hosts`.
pub fn publish_names(names: impl IntoIterator<Item = (IpAddr, String)>) -> io::Result<()> {
    static IS_MOUNTED: Mutex<bool> = Mutex::new(false);
    let mut is_mounted = IS_MOUNTED.lock();
    if !*is_mounted {
        // Outside a sandbox, root would mount over the machine's real `/etc/hosts`.
        if !super::is_inside_sandbox() {
            return Err(io::Error::other(
                "cannot add the nodes' host names to /etc/hosts outside a sandbox",
            ));
        }
        fs::write(PRIVATE_HOSTS_FILE, fs::read_to_string(HOSTS_FILE)? + "\n")?;
        rustix::mount::mount_bind(PRIVATE_HOSTS_FILE, HOSTS_FILE)?;
        *is_mounted = true;
    }
    let known = fs::read_to_string(PRIVATE_HOSTS_FILE)?;
    let lines = names.into_iter().map(|(address, name)| format!("{address} {name}"));
    let new = lines.filter(|line| known.lines().all(|it| it != line)).map(|line| line + "\n");
    OpenOptions::new()
        .append(true)
        .open(PRIVATE_HOSTS_FILE)?
        .write_all(new.collect::<String>().as_bytes())
}
