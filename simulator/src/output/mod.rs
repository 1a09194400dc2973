//! What a simulated run records, and the diagnosis of its violation.

mod environment_faults;
pub(crate) mod event_log;
#[doc(hidden)]
pub mod labels;
pub(crate) mod recorded;
pub(crate) mod snapshots;
