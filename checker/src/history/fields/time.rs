//! Parsing of recorded timestamps: nanoseconds, fractional seconds or ISO 8601 dates.

use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use crate::history::value::Value;
use crate::history::value::number::Decimal;

/// Smallest integer timestamp that is never read as seconds, because it would overflow 64 bits when
/// converted to nanoseconds.
const SECONDS_LIMIT: i128 = 100_000_000_000;
/// Number of significant digits that a spreadsheet keeps in scientific notation.
const SPREADSHEET_SIGNIFICANT_DIGITS: usize = 6;

/// A unit of time, as the power of ten that converts it to nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeUnit(u8);

impl TimeUnit {
    pub(crate) const NANOSECONDS: TimeUnit = TimeUnit(0);
    pub(crate) const SECONDS: TimeUnit = TimeUnit(9);

    /// Returns the number of nanoseconds in this unit.
    #[inline]
    pub(crate) fn nanoseconds(self) -> i128 {
        i128::from(10u32.pow(self.0.into()))
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        match name {
            "ns" => Some(TimeUnit::NANOSECONDS),
            "us" | "µs" => Some(TimeUnit(3)),
            "ms" => Some(TimeUnit(6)),
            "s" => Some(TimeUnit::SECONDS),
            _ => None,
        }
    }
}

/// Returns whether `number` is an integer that is too large to be seconds.
fn is_too_large_for_seconds(number: &Decimal) -> bool {
    number.is_integer()
        && number.scaled_by_power_of_ten(0).is_none_or(|whole| whole >= SECONDS_LIMIT)
}

/// Returns whether `time` has a fractional part, in which case all times in its file are read as
/// seconds.
pub(crate) fn has_fraction(time: &Value) -> bool {
    let (Value::Number(spelling) | Value::Text(spelling)) = time else { return false };
    Decimal::parse(spelling.trim()).is_some_and(|it| {
        !it.is_integer() || spelling.contains('.') && !is_too_large_for_seconds(&it)
    })
}

/// Returns whether `time` stands for no time: it is empty, infinite or Go's zero `time.Time`.
pub(crate) fn is_unset(time: &str) -> bool {
    ["", "inf", "infinity", "nan"].iter().any(|word| word.eq_ignore_ascii_case(time))
        || time.starts_with("0001-01-01T")
}

/// Converts a time such as `1766656801.25` to nanoseconds, without the allocations of [`Decimal`].
fn parse_plain_fraction(spelling: &str, power: u8) -> Option<i128> {
    let (whole, fraction) = spelling.split_once('.')?;
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let whole = whole.parse::<u64>().ok().filter(|_| is_digits(whole) && is_digits(fraction))?;
    let digits = fraction.bytes().chain(std::iter::repeat(b'0')).take(power.into());
    Some(digits.fold(i128::from(whole), |time, digit| 10 * time + i128::from(digit - b'0')))
}

/// Converts a time, which may be written as text, to nanoseconds. `zones` notes the form of a date.
pub(crate) fn to_nanoseconds(
    time: &Value,
    TimeUnit(power): TimeUnit,
    zones: &mut DateZones,
) -> Result<i128, String> {
    let parsed = match time {
        Value::Int(number) => Some(i128::from(*number) * 10i128.pow(power.into())),
        Value::Number(spelling) | Value::Text(spelling) => {
            let spelling = spelling.trim();
            if let Some(time) = parse_plain_fraction(spelling, power) {
                return Ok(time);
            }
            reject_spreadsheet_formatting(spelling)?;
            match Decimal::parse(spelling).or_else(|| parse_space_separated_number(spelling)) {
                Some(number) => number.scaled_by_power_of_ten(power.into()),
                None if starts_with_year(spelling) => Some(parse_date(spelling, zones)?),
                None => None,
            }
        }
        _ => None,
    };
    // Limit the magnitude, so that subtracting one time from another cannot overflow.
    parsed.filter(|time| time.unsigned_abs() < 1 << 126).ok_or_else(|| {
        format!(
            "the time is {time}, which is not nanoseconds, seconds such as 1.5, or an ISO 8601 \
             date"
        )
    })
}

/// Rejects a timestamp that was damaged by number formatting: rounded to scientific notation by a
/// spreadsheet, or written with an ambiguous comma.
fn reject_spreadsheet_formatting(spelling: &str) -> Result<(), String> {
    let is_numeric =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || b".,".contains(&byte));
    let is_short = |(digits, _): (&str, &str)| {
        is_numeric(digits)
            && digits.bytes().filter(u8::is_ascii_digit).count() <= SPREADSHEET_SIGNIFICANT_DIGITS
    };
    let problem = if spelling.split_once("E+").is_some_and(is_short)
        && Decimal::parse(&spelling.replace(',', "."))
            .is_some_and(|it| is_too_large_for_seconds(&it))
    {
        "which has lost its last digits, probably in a spreadsheet; use the original file"
    } else if spelling.contains(',') && is_numeric(spelling) {
        "where the comma may separate thousands or decimals; save the times as plain numbers, such \
         as 1500 or 1.5"
    } else {
        return Ok(());
    };
    Err(format!("the time is {spelling}, {problem}"))
}

/// Parses a whole number whose thousands are separated by spaces, such as `1 500 000`.
fn parse_space_separated_number(spelling: &str) -> Option<Decimal> {
    let groups = || spelling.split([' ', '\u{A0}', '\u{202F}']);
    let is_grouped = groups().skip(1).all(|group| group.len() == 3) && !spelling.contains('.');
    is_grouped.then(|| Decimal::parse(&groups().collect::<String>()))?
}

/// Whether the dates of a history have a time zone.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DateZones {
    pub(crate) has_zoned: bool,
    pub(crate) has_local: bool,
}

impl DateZones {
    /// Returns whether some dates have a zone and others have none, so that they cannot be compared.
    pub(crate) fn are_mixed(self) -> bool {
        self.has_zoned && self.has_local
    }
}

fn starts_with_year(text: &str) -> bool {
    matches!(text.as_bytes(), [b'0'..=b'9', _, _, b'0'..=b'9', b'-' | b'/', ..])
}

/// Parses `2026-12-25T10:00:01.5+01:00` as nanoseconds since 1970. Dates without a zone are only
/// compared with each other, so they count as UTC.
fn parse_date(text: &str, zones: &mut DateZones) -> Result<i128, String> {
    // Go's logger writes `2026/12/25`, and many programs put a space before the zone.
    let standard =
        text.replacen('/', "-", 2).replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    let invalid = |why: jiff::Error| format!("the time is {text:?}, which is no date ({why})");
    let pieces = Pieces::parse(&standard).map_err(invalid)?;
    let time = pieces.time().ok_or_else(|| format!("the date {text} has no time of day"))?;
    let offset = pieces.to_numeric_offset();
    zones.has_zoned |= offset.is_some();
    zones.has_local |= offset.is_none();
    if zones.are_mixed() {
        let (this, earlier) = if offset.is_some() { ("a", "none") } else { ("no", "one") };
        return Err(format!(
            "the date {text} has {this} time zone, but another has {earlier}; give every date its \
             zone, such as Z or +01:00"
        ));
    }
    let instant = offset.unwrap_or(Offset::UTC).to_timestamp(pieces.date().to_datetime(time));
    Ok(instant.map_err(invalid)?.as_nanosecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_nanoseconds_seconds_or_dates() {
        let time = |time: Value, in_seconds| {
            to_nanoseconds(
                &time,
                if in_seconds { TimeUnit::SECONDS } else { TimeUnit::NANOSECONDS },
                &mut DateZones::default(),
            )
            .ok()
        };
        for text in ["1.5", " 1.5 ", "1.50000000099", "15e-1"] {
            assert_eq!(time(text.into(), true), Some(1_500_000_000), "{text}");
        }
        assert_eq!(time("-0.25".into(), true), Some(-250_000_000));
        assert_eq!([time(7.into(), false), time("7".into(), false)], [Some(7); 2]);
        assert_eq!([time(7.into(), true), time("7".into(), true)], [Some(7_000_000_000); 2]);
        for text in ["", ".", ".5", "noon", "1.5s", "2026-13-17T17:53:00.5Z", "1.-5", "+1"] {
            assert_eq!(time(text.into(), true), None, "{text}");
        }
    }
}
