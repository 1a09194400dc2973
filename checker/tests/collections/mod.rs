//! Compares the collection checkers with brute-force oracles, on histories of simulated correct and broken systems.

mod bank;
pub(crate) mod definitions;
mod echo;
mod lease;
mod monotonic;
mod queue;
mod set;
pub(crate) mod support;
mod unique_ids;
mod watch;
