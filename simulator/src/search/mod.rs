//! Runs many scenarios to find a violation, and then minimises and replays it.

#[doc(hidden)]
pub mod checkpoints;
pub mod explore;
#[doc(hidden)]
pub mod hunt;
#[doc(hidden)]
pub mod pool;
#[doc(hidden)]
pub mod replay;
pub mod shrink;
