//! Workloads whose operations each use one object, such as a register, a set or a lock.

pub(crate) mod append;
pub(crate) mod counter;
pub(crate) mod delete;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod register;
pub(crate) mod set;
