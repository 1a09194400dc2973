//! Injects faults into real processes, networks, clocks and disks, and heals them.

#[cfg(target_os = "linux")]
pub mod clock;
#[cfg(target_os = "linux")]
pub mod disk;
#[cfg(target_os = "linux")]
mod durable;
mod external_clock;
#[cfg(target_os = "linux")]
pub mod hosts;
pub mod injector;
pub mod link;
pub mod network;
#[cfg(target_os = "linux")]
pub mod supervisor;
