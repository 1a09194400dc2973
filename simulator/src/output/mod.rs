//! What a simulated run records, and the diagnosis of its violation.

pub mod recorded;
pub mod snapshots;
