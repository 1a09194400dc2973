//! Runs many scenarios to find a violation, and then minimises and replays it.

pub mod campaign;
pub mod explore;
pub mod hunt;
pub mod replay;
mod resolved;
pub mod shrink;
pub mod symptom;
