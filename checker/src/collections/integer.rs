//! Integers in results, which may exceed `i64`: unsigned 64-bit counters and timestamps are common.

use std::num::IntErrorKind;

use crate::history::Value;

/// Returns `value` as an integer, or a phrase that says why it is none.
pub(super) fn integer(value: &Value) -> Result<i128, &'static str> {
    const NO_INTEGER: &str = "which is not an integer";
    match value {
        Value::Int(int) => Ok(i128::from(*int)),
        Value::Number(digits) => digits.parse::<i128>().map_err(|error| match error.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => {
                "which is outside the range of a signed 128-bit integer"
            }
            _ => NO_INTEGER,
        }),
        _ => Err(NO_INTEGER),
    }
}
