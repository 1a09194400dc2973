//! Workloads of transactions over several keys.

pub mod bank;
pub(crate) mod list_append;
pub(crate) mod long_fork;
pub(crate) mod rw_register;
pub(crate) mod write_skew;
