//! Compares the collection checkers with brute-force oracles, on histories of simulated correct and broken systems.
//!
//! Each module has a simulation, an oracle written from the definition in `docs/collections.md`, and examples.

mod bank;
mod echo;
mod lease;
mod monotonic;
mod queue;
mod set;
mod support;
mod unique_ids;
mod watch;
