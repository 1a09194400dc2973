//! The processes of nodes, and the commands that run beside them.

pub(crate) mod child;
pub mod connection_watch;
pub(crate) mod crash_signal;
pub mod guest;
pub mod process;
pub mod version;
