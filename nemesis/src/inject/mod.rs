//! Injects faults into real processes, networks, clocks and disks, and heals them.

#[cfg(target_os = "linux")]
pub mod clock;
#[cfg(target_os = "linux")]
pub mod disk;
#[cfg(target_os = "linux")]
mod durable;
mod external_clock;
mod file_damage;
pub mod heal;
#[cfg(target_os = "linux")]
pub mod hosts;
pub mod injector;
pub mod link;
pub mod network;
pub mod processes;
#[cfg(target_os = "linux")]
pub mod supervisor;
