//! Starts, inspects and cleans up processes and other resources of the operating system.

#[cfg(target_os = "linux")]
pub(crate) mod architecture;
pub(crate) mod child;
pub(crate) mod crash_signal;
pub(crate) mod exchange;
pub(crate) mod guest;
pub(crate) mod journal;
#[cfg(target_os = "linux")]
pub(crate) mod mappings;
pub(crate) mod memory;
#[cfg(target_os = "linux")]
pub(crate) mod open_sockets;
pub(crate) mod process;
pub(crate) mod process_group;
pub(crate) mod process_set;
#[doc(hidden)]
pub mod proxy_variables;
#[doc(hidden)]
pub mod runner;
pub(crate) mod runtime_sockets;
#[cfg(target_os = "linux")]
pub(crate) mod seccomp;
#[doc(hidden)]
pub mod shortage;
#[cfg(target_os = "linux")]
pub(crate) mod socket_options;
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux runs the tools"))]
pub(crate) mod tool;
#[doc(hidden)]
pub mod virtual_std;
