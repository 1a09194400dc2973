//! Keeps the traffic of a run away from the proxy that the machine's environment variables name.
//!
//! A run that starts its own nodes needs no proxy, and its sandbox could not reach one, so its
//! programs do not inherit the variables. With nodes that are already running, a command may need
//! the proxy, for example to ask a cloud provider to stop a machine. It then keeps the variables,
//! and `no_proxy` lists the nodes.

use std::collections::BTreeSet;
use std::env;
use std::process::Command;

use parking_lot::Mutex;

const PROXIES: [&str; 4] = ["http_proxy", "https_proxy", "all_proxy", "grpc_proxy"];
const EXCEPTIONS: &str = "no_proxy";
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The names and addresses of the nodes that this process tests without having started them.
static EXTERNAL_HOSTS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Declares the names and addresses of nodes that are already running.
pub fn add_external_hosts(hosts: impl IntoIterator<Item = String>) {
    let mut known = EXTERNAL_HOSTS.lock();
    known.extend(hosts.into_iter().chain(LOOPBACK.map(str::to_owned)));
}

/// Makes `command` reach the nodes directly. Variables that it sets itself stay.
pub fn bypass(command: &mut Command) {
    let spellings = |name: &str| [name.to_owned(), name.to_uppercase()];
    if PROXIES.into_iter().flat_map(spellings).all(|name| env::var_os(name).is_none()) {
        return;
    }
    let hosts = EXTERNAL_HOSTS.lock().clone();
    let inherited = spellings(EXCEPTIONS).into_iter().filter_map(|name| env::var(name).ok());
    let exceptions: BTreeSet<String> = inherited.chain(hosts.iter().cloned()).collect();
    // Most programs accept `*` only by itself.
    let exceptions = match exceptions.contains("*") {
        true => "*".to_owned(),
        false => {
            exceptions.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join(",")
        }
    };
    for name in PROXIES.into_iter().chain([EXCEPTIONS]).flat_map(spellings) {
        if command.get_envs().any(|(own, _)| *own == *name) {
            continue;
        }
        if hosts.is_empty() {
            command.env_remove(name);
        } else if name.eq_ignore_ascii_case(EXCEPTIONS) {
            command.env(name, &exceptions);
        }
    }
}
