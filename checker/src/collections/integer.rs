//! Parses integer results. They may exceed `i64`, because unsigned 64-bit counters and timestamps
//! are common.

use std::num::IntErrorKind;

use crate::history::value::Value;

/// Returns `value` as an integer. The error is the end of a message, such as "which is not an
/// integer".
pub(super) fn parse_integer(value: &Value) -> Result<i128, &'static str> {
    const NOT_AN_INTEGER: &str = "which is not an integer";
    match value {
        Value::Int(int) => Ok(i128::from(*int)),
        Value::Number(digits) => digits.parse::<i128>().map_err(|error| match error.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => {
                "which is outside the range of a signed 128-bit integer"
            }
            _ => NOT_AN_INTEGER,
        }),
        _ => Err(NOT_AN_INTEGER),
    }
}
