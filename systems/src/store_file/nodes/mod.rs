//! Starts or attaches to the nodes of a store file, probes them, and injects their faults.

#[cfg(target_os = "linux")]
mod caches;
pub(crate) mod cluster;
pub(crate) mod command;
mod crash_detection;
pub(crate) mod custom_faults;
pub(crate) mod external;
pub(crate) mod first_start;
pub(crate) mod host_names;
#[cfg(target_os = "linux")]
mod launch;
pub(crate) mod leader;
#[cfg(target_os = "linux")]
pub(crate) mod namespaces;
#[cfg(target_os = "linux")]
pub(crate) mod private_view;
#[cfg(target_os = "linux")]
mod project;
pub(crate) mod server_command;
#[cfg(target_os = "linux")]
mod shared_files;
pub(crate) mod steps;
pub(crate) mod topology;
