//! Tests that faults are injected, take effect and are healed on real processes.

mod disks;
#[cfg(target_os = "linux")]
mod durability;
mod elections;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod exits;
mod fault_options;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod first_start;
mod heal;
mod members;
mod node_failures;
mod node_names;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod offsets;
mod overlapping_faults;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod power_loss;
#[cfg(target_os = "linux")]
mod rotation;
mod sequences;
mod ssh;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod supervisor;
