//! What live runs and the simulator both need to test a built-in store: its settings, its
//! guarantees, its requests, and the checks of its nodes' state and traces.
//!
//! Only Rashomon's own crates use this one, and any release may change it.

// From the bottom up: each module imports only earlier ones.
pub mod values; // Values in a store and in a history.
pub mod transactions; // The steps of transactions.
pub mod request; // The request for an operation.
pub mod profile; // What each store claims.
pub mod settings; // The settings that a hunt varies.
pub mod agree; // Whether the nodes have converged.
pub mod trace; // Checks the nodes' traces.
