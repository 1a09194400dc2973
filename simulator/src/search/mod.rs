//! Runs many scenarios to find a violation, and then minimises and replays it.

pub mod campaign;
pub mod checkpoints;
mod edits;
pub mod explore;
pub mod hunt;
pub mod replay;
pub mod shorten;
pub mod shrink;
