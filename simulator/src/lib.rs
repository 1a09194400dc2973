//! Deterministic simulation of protocol cores, clients and faults in virtual time. The same seed
//! always produces the same history, byte for byte.
//!
//! To simulate your own core, implement [`Subject`], as `examples/primary_backup.rs` does.
//! [`explore::explore_system`] runs many seeds, and [`shrink::shrink`] minimises a failing
//! [`Scenario`].
//!
//! A run never depends on the system clock, thread scheduling, the order of addresses or hashes, or
//! floating-point functions that differ between machines.

mod faults;
#[cfg(any(test, feature = "labs"))]
mod labs;
mod output;
mod run;
mod scenario;
mod search;
mod settings;
mod system;
#[cfg(test)]
mod tests;
pub mod verdict;
mod world;

#[doc(hidden)]
#[rustfmt::skip]
pub mod internal;

pub use scenario::Scenario;
pub use settings::Settings;
pub use system::{Simulated, Subject};

/// Runs many seeds.
pub mod explore {
    pub use crate::search::explore::{Exploration, ExploreOptions, explore_system};
}

/// Minimises a failing scenario.
pub mod shrink {
    pub use crate::search::shrink::{Shrunk, Size, shrink};
}
