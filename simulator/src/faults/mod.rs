//! Generates the random faults and membership changes of simulated runs.

pub(crate) mod churn;
#[doc(hidden)]
pub mod random_faults;
pub(crate) mod schedules;
pub(crate) mod walk;
