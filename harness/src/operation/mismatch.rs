//! The error codes with which a history records a compare-and-set that found another value.

use rashomon_checker::internal::consistency::objects::MISMATCH;

/// The code that the protocol of client programs defines.
const PROGRAM_MISMATCH: &str = "another value";

/// Returns whether `error`, of a failed compare-and-set, says that the store compared the values
/// and found them different. The store has then served the request.
pub fn is_mismatch(error: &str) -> bool {
    error.starts_with(MISMATCH) || error == PROGRAM_MISMATCH
}
