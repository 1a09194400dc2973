//! What a simulated run records, and the diagnosis of its violation.

mod environment_faults;
pub(crate) mod event_log;
pub mod labels;
pub mod recorded;
pub mod snapshots;
