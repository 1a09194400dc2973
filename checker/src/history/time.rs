//! Parsing of recorded timestamps: nanoseconds, fractional seconds or ISO 8601 dates.

use super::number::Decimal;
use super::value::Value;

const SECOND: i128 = 1_000_000_000;

/// Integers from this value up cannot be seconds, because they would overflow 64 bits as
/// nanoseconds.
const TOO_MANY_SECONDS: i128 = 100_000_000_000;
/// Number of significant digits that a spreadsheet keeps in scientific notation.
const SPREADSHEET_DIGITS: usize = 6;

/// A unit of time, as the power of ten that converts it to nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unit(u8);

impl Unit {
    pub(super) const NANOSECONDS: Unit = Unit(0);
    pub(super) const SECONDS: Unit = Unit(9);

    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "ns" => Some(Unit::NANOSECONDS),
            "us" | "µs" => Some(Unit(3)),
            "ms" => Some(Unit(6)),
            "s" => Some(Unit::SECONDS),
            _ => None,
        }
    }
}

/// Returns whether `number` is an integer that is too large to be seconds.
fn is_large(number: &Decimal) -> bool {
    number.is_integer() && number.scaled(0).is_none_or(|whole| whole >= TOO_MANY_SECONDS)
}

/// Returns whether `time` has a fractional part, in which case all times in its file are read as
/// seconds.
pub(super) fn has_fraction(time: &Value) -> bool {
    let (Value::Number(spelling) | Value::Text(spelling)) = time else { return false };
    Decimal::parse(spelling.trim())
        .is_some_and(|it| !it.is_integer() || spelling.contains('.') && !is_large(&it))
}

/// Converts a time, which may be written as text, to nanoseconds.
pub(super) fn nanoseconds(time: &Value, Unit(power): Unit) -> Result<i128, String> {
    let parsed = match time {
        Value::Int(number) => Some(i128::from(*number) * 10i128.pow(power.into())),
        Value::Number(spelling) | Value::Text(spelling) => {
            let spelling = spelling.trim();
            reject_formatted(spelling)?;
            match Decimal::parse(spelling).or_else(|| parse_grouped(spelling)) {
                Some(number) => number.scaled(power.into()),
                None => parse_date(spelling),
            }
        }
        _ => None,
    };
    // Differences of two times must not overflow.
    parsed.filter(|time| time.unsigned_abs() < 1 << 126).ok_or_else(|| {
        format!(
            "its time is {time}, which is not nanoseconds, seconds such as 1.5, or an ISO 8601 \
             date; to use the order of the lines instead: --map time=none"
        )
    })
}

/// Fails for a time that a spreadsheet has rounded, or written with a comma.
fn reject_formatted(spelling: &str) -> Result<(), String> {
    let is_numeric =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || b".,".contains(&byte));
    let is_short = |(digits, _): (&str, &str)| {
        is_numeric(digits)
            && digits.bytes().filter(u8::is_ascii_digit).count() <= SPREADSHEET_DIGITS
    };
    let problem = if spelling.split_once("E+").is_some_and(is_short)
        && Decimal::parse(&spelling.replace(',', ".")).is_some_and(|it| is_large(&it))
    {
        "which has lost its last digits, probably in a spreadsheet; use the original file"
    } else if spelling.contains(',') && is_numeric(spelling) {
        "whose comma may separate thousands or decimals; save the times as plain numbers, such as \
         1500 or 1.5"
    } else {
        return Ok(());
    };
    Err(format!(
        "its time is {spelling}, {problem}, or use the order of the lines: --map time=none"
    ))
}

/// Parses a whole number whose thousands are separated by spaces, such as `1 500 000`.
fn parse_grouped(spelling: &str) -> Option<Decimal> {
    let groups = || spelling.split([' ', '\u{A0}', '\u{202F}']);
    let is_grouped = groups().skip(1).all(|group| group.len() == 3) && !spelling.contains('.');
    is_grouped.then(|| Decimal::parse(&groups().collect::<String>()))?
}

/// Parses `2026-12-25T10:00:01.5+01:00` as nanoseconds since 1970. Without an offset it is UTC.
fn parse_date(text: &str) -> Option<i128> {
    let (day, rest) = text.split_once(['T', 't', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-', ' ']).unwrap_or(rest.len()));
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
    // Go's logger writes `2026/12/25`.
    let [year, month, day] = parse_triple(day, '-').or_else(|| parse_triple(day, '/'))?;
    let [hour, minute, second] = parse_triple(clock, ':')?;
    let is_valid = (1..=12).contains(&month) && (1..=31).contains(&day) && year >= 1970;
    if !is_valid || hour > 24 || minute > 59 || second > 60 {
        return None;
    }
    // Years start in March here, so that the leap day is the last one.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day;
    let seconds =
        (((days - 719_469) * 24 + hour) * 60 + minute - parse_utc_offset(zone.trim())?) * 60;
    ((seconds + second) * SECOND).checked_add(Decimal::parse(&format!("0.{fraction}"))?.scaled(9)?)
}

fn parse_triple(text: &str, separator: char) -> Option<[i128; 3]> {
    let mut parts = text.split(separator).map(|part| part.parse::<u16>().ok().map(i128::from));
    let parse_triple = [parts.next()??, parts.next()??, parts.next()??];
    parts.next().is_none().then_some(parse_triple)
}

/// Parses `Z`, `+01`, `+0100` or `+01:00` as minutes east of UTC.
fn parse_utc_offset(zone: &str) -> Option<i128> {
    if matches!(zone, "" | "Z" | "z" | "UTC") {
        return Some(0);
    }
    let digits = zone.strip_prefix(['+', '-'])?.replace(':', "");
    let number = i128::from(digits.parse::<u16>().ok()?);
    let minutes = match digits.len() {
        2 => number * 60,
        4 => number / 100 * 60 + number % 100,
        _ => return None,
    };
    Some(if zone.starts_with('-') { -minutes } else { minutes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_nanoseconds_seconds_or_dates() {
        let time = |time: Value, in_seconds| {
            nanoseconds(&time, if in_seconds { Unit::SECONDS } else { Unit::NANOSECONDS }).ok()
        };
        for text in ["1.5", " 1.5 ", "1.50000000099", "15e-1"] {
            assert_eq!(time(text.into(), true), Some(1_500_000_000), "{text}");
        }
        assert_eq!(time("-0.25".into(), true), Some(-250_000_000));
        assert_eq!([time(7.into(), false), time("7".into(), false)], [Some(7); 2]);
        assert_eq!([time(7.into(), true), time("7".into(), true)], [Some(7 * SECOND); 2]);
        for text in ["", ".", ".5", "noon", "1.5s", "2026-13-17T17:53:00.5Z", "1.-5", "+1"] {
            assert_eq!(time(text.into(), true), None, "{text}");
        }
    }
}
