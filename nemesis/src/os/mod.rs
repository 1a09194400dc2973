//! Starts, inspects and cleans up processes and other resources of the operating system.

#[cfg(target_os = "linux")]
pub(crate) mod architecture;
pub mod exchange;
pub mod journal;
#[cfg(target_os = "linux")]
pub(crate) mod mappings;
pub mod memory;
#[cfg(target_os = "linux")]
pub(crate) mod open_sockets;
pub mod process_group;
pub(crate) mod process_set;
pub mod proxy_variables;
pub mod runner;
pub mod runtime_sockets;
#[cfg(target_os = "linux")]
pub mod seccomp;
pub mod shortage;
#[cfg(target_os = "linux")]
pub(crate) mod socket_options;
#[cfg(target_os = "linux")]
pub(crate) mod thread;
pub mod thread_tags;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux runs the tools"))]
pub mod tool;
pub mod virtual_std;
