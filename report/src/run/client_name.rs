//! The names that reports give to clients.

use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;

/// Returns the display name of the client that performed an operation.
pub(crate) fn client_name(line: &OperationLine) -> String {
    match (&line.client, line.process.checked_sub(FINAL_READERS)) {
        (Some(name), _) => one_line(name),
        (None, None) => format!("process {}", line.process),
        (None, Some(reader)) => format!("final reader {}", reader + 1),
    }
}
