//! Deterministic simulation of protocol cores, clients and faults in virtual time. The same seed
//! always produces the same history, byte for byte.
//!
//! To simulate your own core, implement [`Subject`], as `examples/primary_backup.rs` does.
//! [`explore::explore_system`] runs many seeds, and [`shrink::shrink`] minimises a failing
//! [`Scenario`].
//!
//! A run never depends on the system clock, thread scheduling, the order of addresses or hashes, or
//! floating-point functions that differ between machines.

// From the bottom up: each module imports only earlier ones.
mod faults; // Random faults and schedules.
mod scenario; // Everything that a seed determines.
mod world; // The simulated network, disks and clocks.
mod output; // What a run records.
mod run; // Drives the coordinator in that world.
mod system; // The protocols that can be simulated.
pub mod verdict; // Checks a run.
mod search; // Runs many seeds, and minimises and replays scenarios.
#[cfg(any(test, feature = "labs"))]
mod labs; // The Raft lab tests of MIT's distributed systems course.
#[cfg(test)]
mod tests;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

pub use scenario::Scenario;
pub use scenario::settings::Settings;
pub use system::{Simulated, Subject};

/// Runs many seeds.
pub mod explore {
    pub use crate::search::explore::{Exploration, ExploreOptions, explore_system};
}

/// Minimises a failing scenario.
pub mod shrink {
    pub use crate::search::shrink::{Shrunk, Size, shrink};
}
