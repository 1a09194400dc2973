//! The events of a history other than its operations, and the facts that readers get back from them.

pub mod crash_points;
pub mod failover;
pub mod fault_log;
pub mod final_readers;
pub mod jepsen;
pub mod node_names;
