//! Supports running the user's programs: their command lines, their logs, and the limits on their
//! messages.

pub(crate) mod command_line;
pub(crate) mod message_limits;

use std::io;
use std::path::Path;

use rashomon_checker::internal::program::standard_error::{LimitedLog, Log};
use rashomon_harness::internal::run_files::redaction::masked::Masked;

/// Opens the log at `path` for the standard error of a client or workload program.
pub(crate) fn open_log(path: &Path) -> io::Result<Log> {
    Ok(Box::new(Masked::log(LimitedLog::open(path)?)))
}
