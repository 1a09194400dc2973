//! Generates random fault schedules from a seed.

pub mod disk_faults;
pub(crate) mod fault_rounds;
pub(crate) mod generate;
pub mod plan;
pub(crate) mod step_order;
pub mod swarm;
