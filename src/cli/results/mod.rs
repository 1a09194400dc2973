//! The subcommands that list, serve, report, merge and convert stored results.

pub(crate) mod convert;
pub(crate) mod merge;
pub(crate) mod page_file;
pub(crate) mod report;
pub(crate) mod runs;
pub(crate) mod serve;
