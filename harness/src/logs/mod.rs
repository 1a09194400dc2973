//! Interprets the lines of a node's log.

#[doc(hidden)]
pub mod fatal;
