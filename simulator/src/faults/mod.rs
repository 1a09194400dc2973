//! Generates the random faults and membership changes of simulated runs.

pub(crate) mod churn;
pub mod random_faults;
pub(crate) mod schedules;
