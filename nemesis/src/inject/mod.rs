//! Injects faults into real processes, networks, clocks and disks, and heals them.

#[cfg(target_os = "linux")]
pub(crate) mod clock;
#[cfg(target_os = "linux")]
pub(crate) mod disk;
#[cfg(target_os = "linux")]
pub(crate) mod durable;
pub(crate) mod external_clock;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub mod hosts;
pub(crate) mod injector;
pub(crate) mod link;
pub(crate) mod network;
#[cfg(target_os = "linux")]
pub(crate) mod supervisor;
