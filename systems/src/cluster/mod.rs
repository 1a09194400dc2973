//! Starts clusters of real processes, applies faults to them, and watches their nodes.

#[cfg(target_os = "linux")]
pub(crate) mod after_restart;
pub(crate) mod faults;
#[cfg(target_os = "linux")]
pub(crate) mod first_start_crash;
#[cfg(target_os = "linux")]
pub(crate) mod managed_cluster;
pub(crate) mod monitor;
#[cfg(target_os = "linux")]
mod supervision;
#[cfg(target_os = "linux")]
pub(crate) mod upgrade;
