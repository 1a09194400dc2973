//! The subcommands that list, serve, merge and convert stored results.

pub(crate) mod convert;
pub(crate) mod merge;
pub(crate) mod runs;
pub(crate) mod serve;
