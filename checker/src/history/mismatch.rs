//! The error codes with which a history says that a compare-and-set found another value.
//!
//! Such an operation is checked if it is recorded as `ok` with the result `false`. As `fail`, it may
//! have met contention instead, and the code says only that the store has served the request.

use super::value::Value;

/// The code if the value is not known. The protocol of client programs defines it.
pub const ANOTHER_VALUE: &str = "another value";
/// The start of the code that ends in the value, which counts as observed by the client.
const FOUND_PREFIX: &str = "mismatch: the value was ";

/// Returns the code of a compare-and-set that has `found` this value, if it is known.
pub fn error_code(found: Option<&Value>) -> String {
    found.map_or_else(|| ANOTHER_VALUE.to_owned(), |found| format!("{FOUND_PREFIX}{found}"))
}

/// Returns whether `error` is one of these codes.
pub fn is_error_code(error: &str) -> bool {
    error == ANOTHER_VALUE || error.starts_with(FOUND_PREFIX)
}

/// Returns the text of the value in the code `error`, if it has one.
pub(crate) fn found_value(error: &str) -> Option<&str> {
    error.strip_prefix(FOUND_PREFIX)
}
