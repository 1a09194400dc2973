//! What live runs and the simulator both need to test a built-in store: its settings, its
//! guarantees, its requests, and the checks of its nodes' state and traces.
//!
//! Only Rashomon's own crates use this one, and any release may change it.

pub mod agree;
pub mod profile;
pub mod request;
pub mod settings;
pub mod trace;
pub mod transactions;
