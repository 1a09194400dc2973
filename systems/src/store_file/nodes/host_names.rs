//! The host names of nodes that have their own, such as the services of a Compose file.
//!
//! Concurrent runs in one sandbox use the same names for different addresses. Each node, and each
//! command that runs beside the clients, therefore gets its run's names as a private `/etc/hosts`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;

/// The names of each address, with the node's main name first. A run has a subnet to itself, and
/// replaces the entries of the subnet's previous run.
static NAMES: Mutex<BTreeMap<IpAddr, Vec<String>>> = Mutex::new(BTreeMap::new());

/// Records the `names` of the node at `address`, which may be none.
#[cfg(target_os = "linux")]
pub(crate) fn register(address: IpAddr, names: Vec<String>) {
    NAMES.lock().insert(address, names);
}

/// Returns the names of the node at `address`.
pub(crate) fn of(address: IpAddr) -> Vec<String> {
    NAMES.lock().get(&address).cloned().unwrap_or_default()
}

/// Returns the lines of `/etc/hosts` for `entries`.
#[cfg(target_os = "linux")]
pub(crate) fn format_hosts(entries: impl Iterator<Item = (IpAddr, Vec<String>)>) -> String {
    let names = |names: Vec<String>| {
        Vec::from_iter(names.into_iter().filter(|it| it.parse::<IpAddr>().is_err()))
    };
    entries.map(|(address, all)| format!("{address} {}\n", names(all).join(" "))).collect()
}

/// Returns the file `hosts` with 127.0.0.1 as the only address of `localhost`. On `::1`, a published
/// port accepts connections even while its node is down.
#[cfg(target_os = "linux")]
pub(crate) fn with_ipv4_localhost(hosts: &str) -> String {
    let mut text = "127.0.0.1 localhost\n".to_owned();
    for line in hosts.lines() {
        let is_ipv6 = line.trim_start().starts_with("::1");
        let words = line.split_whitespace().filter(|word| !is_ipv6 || *word != "localhost");
        text += &(Vec::from_iter(words).join(" ") + "\n");
    }
    text
}
