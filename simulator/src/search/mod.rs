//! Runs many scenarios to find a violation, and then minimises and replays it.

pub mod campaign;
mod edits;
pub mod explore;
pub mod hunt;
pub mod replay;
mod resolved;
pub mod shorten;
pub mod shrink;
