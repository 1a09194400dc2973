//! Chooses many runs, and summarises what they have found.
//!
//! Only Rashomon's own crates use this one, and any release may change it.

// From the bottom up: each module imports only earlier ones.
pub mod pool; // Works through tasks on several threads.
pub mod comparison; // Measures stores side by side.
pub mod triage; // The record of a run, known issues, and groups of violations.
pub mod campaign; // The runs of fixed cells and seeds.
pub mod hunt; // Runs that follow from what earlier ones have reached.
