//! Flags, progress and signal handling that several subcommands share.

pub(crate) mod known;
pub(crate) mod live_run;
pub(crate) mod progress;
#[cfg(target_os = "linux")]
mod sandbox;
pub(crate) mod shards;
pub(crate) mod signals;
pub(crate) mod start_log;
pub(crate) mod system;
