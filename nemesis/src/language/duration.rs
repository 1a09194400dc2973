//! The parser for durations in flags, schedules, scripts and scenarios.

use std::time::Duration;

/// Examples of valid durations, for error messages.
pub(crate) const DURATION_SYNTAX_HINT: &str =
    "write 30s, 500ms, 2m or 1h; a plain number is seconds";

/// Nanoseconds per second.
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// An error from [`parse_duration`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DurationError {
    /// The text is not a non-negative number with an optional unit.
    #[error("invalid duration ({DURATION_SYNTAX_HINT})")]
    Invalid,
    /// The value does not fit in a [`Duration`].
    #[error("the duration is too long")]
    TooLong,
}

/// Parses a non-negative number and an optional unit: `us`, `ms`, `s`, `m`, `min` or `h`. The
/// default unit is seconds. The result is rounded to the nearest nanosecond.
///
/// ```
/// # use rashomon_nemesis::internal::language::duration::parse_duration;
/// # use std::time::Duration;
/// assert_eq!(parse_duration("1.5m"), Ok(Duration::from_secs(90)));
/// assert_eq!(parse_duration(".5"), Ok(Duration::from_millis(500)));
/// ```
///
/// # Errors
/// Fails if the number or the unit is invalid, or if the value does not fit in a [`Duration`].
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let unit = if unit.is_empty() { Some(NANOS_PER_SECOND) } else { unit_nanoseconds(unit) };
    let number = number.trim_end();
    let value = number.parse::<f64>().ok().filter(|it| it.is_finite() && it.is_sign_positive());
    let (value, unit) = value.zip(unit).ok_or(DurationError::Invalid)?;
    let approximate =
        || Duration::try_from_secs_f64(value * (unit as f64 / NANOS_PER_SECOND as f64)).ok();
    parse_decimal_exactly(number, unit).or_else(approximate).ok_or(DurationError::TooLong)
}

/// Returns the length of `unit` in nanoseconds, or `None` if it is not a unit.
pub(crate) fn unit_nanoseconds(unit: &str) -> Option<u64> {
    match unit {
        "us" => Some(NANOS_PER_SECOND / 1_000_000),
        "ms" => Some(NANOS_PER_SECOND / 1000),
        "s" => Some(NANOS_PER_SECOND),
        "m" | "min" => Some(60 * NANOS_PER_SECOND),
        "h" => Some(3600 * NANOS_PER_SECOND),
        _ => None,
    }
}

/// Multiplies a decimal number by `unit` nanoseconds in integer arithmetic, so that every printed
/// duration is read back exactly. Returns `None` if the number has an exponent or too many digits.
fn parse_decimal_exactly(number: &str, unit: u64) -> Option<Duration> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let scale = 10u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(unit.into())?;
    let nanoseconds = scaled.checked_add(scale / 2)? / scale;
    let seconds = u64::try_from(nanoseconds / u128::from(NANOS_PER_SECOND)).ok()?;
    Some(Duration::new(seconds, (nanoseconds % u128::from(NANOS_PER_SECOND)) as u32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::schedule::Schedule;
    use crate::language::syntax::TextDuration;

    /// An example of every accepted duration syntax, with its value in nanoseconds.
    const VALID_DURATIONS: [(&str, u64); 17] = [
        ("30", 30 * NANOS_PER_SECOND),
        ("0", 0),
        ("3.2", 3_200_000_000),
        ("3.2s", 3_200_000_000),
        ("3.2 s", 3_200_000_000),
        (".5s", 500_000_000),
        (".0s", 0),
        ("3.s", 3 * NANOS_PER_SECOND),
        ("150us", 150_000),
        ("350ms", 350_000_000),
        ("1.5m", 90 * NANOS_PER_SECOND),
        ("2min", 120 * NANOS_PER_SECOND),
        ("2h", 7200 * NANOS_PER_SECOND),
        ("0.000000001s", 1),
        ("1.0000000006s", NANOS_PER_SECOND + 1),
        ("1e3ms", NANOS_PER_SECOND),
        ("+2s", 2 * NANOS_PER_SECOND),
    ];

    #[test]
    fn flags_and_schedules_accept_the_same_duration_syntax() {
        for (text, nanoseconds) in VALID_DURATIONS {
            let time = Duration::from_nanos(nanoseconds);
            assert_eq!(parse_duration(text), Ok(time), "{text}");
            assert_eq!(text.parse(), Ok(TextDuration(time)), "{text}");
            let schedule = |text: String| text.parse::<Schedule>().expect(&text);
            assert_eq!(schedule(format!("at {text} heal")).steps()[0].at, time);
            assert_eq!(schedule(format!("at 0s pause n1 for {text}")).steps()[1].at, time);
            let held = schedule(format!("when n1 enters f hold {text} then continue"));
            assert!(held.steps()[0].crash_point().is_some_and(|when| when.hold == time));
            if time.as_millis() > 0 {
                let repeated = schedule(format!("every {text} until {text} heal"));
                assert_eq!(repeated.steps()[0].at.as_millis(), time.as_millis(), "{text}");
            }
        }
    }

    #[test]
    fn flags_and_schedules_reject_invalid_durations() {
        let too_long = "99999999999999999999h";
        assert_eq!(parse_duration(too_long), Err(DurationError::TooLong));
        for text in ["", "s", ".", "-1s", "-0", "3d", "1 day", "1..2s", "3,2s", "NaN", "inf s"] {
            assert_eq!(parse_duration(text), Err(DurationError::Invalid), "{text}");
            assert!(text.parse::<TextDuration>().is_err(), "{text}");
            assert!(format!("at {text} heal").parse::<Schedule>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_period_with_jitter_needs_a_unit_on_both_sides_or_neither() {
        let is_valid = |period| format!("every {period} until 9s heal").parse::<Schedule>().is_ok();
        assert_eq!(["5s±2s", "5±2", "500±100ms"].map(is_valid), [true, true, false]);
    }
}
