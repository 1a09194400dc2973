//! The facts that results hold only as text.
//!
//! [`Results::figures`](crate::results::Results::figures), a finding's message, a fault's observed
//! effect and an operation's error are strings. Each fact that they carry has a type here, which
//! both writes and reads its words. Those words are part of the stored format, and must not change.
//! Other code asks the types, so the messages outside this module can be reworded. Only names are
//! still compared elsewhere, such as those of guarantees, faults and the user's failed tests.

pub mod faults;
pub mod findings;
pub mod notes;
pub mod recovery;

use rashomon_checker::internal::consistency::objects::MISMATCH;

/// The error with which a client program reports that a compare-and-set found another value.
const PROGRAM_MISMATCH: &str = "another value";

/// Returns whether `error`, of a failed compare-and-set, says that the store compared the values
/// and found them different. The store has then served the request.
pub fn is_mismatch(error: &str) -> bool {
    error.starts_with(MISMATCH) || error == PROGRAM_MISMATCH
}

#[cfg(test)]
mod tests;
