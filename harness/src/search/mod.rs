//! Commands that consist of many runs, and the triage of their violations.

pub mod campaign;
pub mod comparison;
pub mod hunt;
pub mod pool;
pub mod triage;
