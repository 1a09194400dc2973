//! Runs many scenarios to find a violation, and then minimises and replays it.

#[doc(hidden)]
pub mod campaign;
#[doc(hidden)]
pub mod checkpoints;
mod edits;
pub mod explore;
#[doc(hidden)]
pub mod hunt;
#[doc(hidden)]
pub mod replay;
#[doc(hidden)]
pub mod shorten;
pub mod shrink;
