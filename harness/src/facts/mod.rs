//! The facts that stored runs and released types hold only as text.
//!
//! [`Results::figures`](crate::results::Results::figures), a finding's message, a fault's observed
//! effect and an operation's error are strings. Each fact that they carry has a type here, which
//! both writes and reads its words. Those words are part of the stored format, and must not change.
//! Other code asks the types, so the messages outside this module can be reworded. Only names are
//! still compared elsewhere, such as those of guarantees, faults and the user's failed tests.

mod faults;
mod findings;
mod notes;
mod recovery;

use rashomon_checker::consistency::MISMATCH;

pub use faults::{DISCARDED_EARLY_DATA, DISCARDED_NOTHING};
pub(crate) use faults::{NODES_LEFT, Observed, describe_stack, describe_steps_left};
pub use findings::{
    DURING_STOP, OUTPUT_HEADING, ProcessExit, WITH_STATUS, is_declaration, mark_during_stop,
    verdict_sentence,
};
pub(crate) use findings::{anomaly_name, at_time, invariant_name, is_during_stop, stated_time};
pub use notes::{
    CAVEAT_PREFIX, CLOCKS_NOTE, DIFFERENCES_NOTE, ENVIRONMENT_NOTE, NODE_DATA_NOTE, Note, NoteKind,
    SERVICES_NOTE, SETTINGS_NOTE, Warning, WarningKind, is_about_coverage,
};
pub use recovery::{MissingData, NO_LONGER_HAS, STILL_HAS_IT, UnsettledKind, reports_missing_data};

/// The error with which a client program reports that a compare-and-set found another value.
const PROGRAM_MISMATCH: &str = "another value";

/// Returns whether `error`, of a failed compare-and-set, says that the store compared the values
/// and found them different. The store has then served the request.
pub fn is_mismatch(error: &str) -> bool {
    error.starts_with(MISMATCH) || error == PROGRAM_MISMATCH
}

#[cfg(test)]
mod tests;
