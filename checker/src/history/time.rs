//! Times as recorders write them: nanoseconds, seconds with a fraction, or ISO 8601 dates.

use super::number::Decimal;
use super::value::Value;

const SECOND: i128 = 1_000_000_000;

/// Whether `time` is a number with a fraction, which makes all times of its file seconds.
pub(super) fn has_fraction(time: &Value) -> bool {
    let (Value::Number(spelling) | Value::Text(spelling)) = time else { return false };
    Decimal::parse(spelling.trim()).is_some_and(|it| spelling.contains('.') || !it.is_integer())
}

/// Converts a time, which may be written as text, to nanoseconds.
pub(super) fn nanoseconds(time: &Value, in_seconds: bool) -> Result<i128, String> {
    let known = match time {
        Value::Int(number) => i128::from(*number).checked_mul(if in_seconds { SECOND } else { 1 }),
        Value::Number(spelling) | Value::Text(spelling) => match Decimal::parse(spelling.trim()) {
            Some(number) => number.scaled(if in_seconds { 9 } else { 0 }),
            None => date(spelling.trim()),
        },
        _ => None,
    };
    known.ok_or_else(|| {
        format!(
            "its time is {time}, which is not nanoseconds, seconds such as 1.5, or an ISO 8601 \
             date; to use the order of the lines instead: --map time=none"
        )
    })
}

/// Parses `2026-12-25T10:00:01.5+01:00` as nanoseconds since 1970. Without an offset it is UTC.
fn date(text: &str) -> Option<i128> {
    let (day, rest) = text.split_once(['T', 't', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-', ' ']).unwrap_or(rest.len()));
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
    let ([year, month, day], [hour, minute, second]) = (three(day, '-')?, three(clock, ':')?);
    let is_valid = (1..=12).contains(&month) && (1..=31).contains(&day) && year >= 1970;
    if !is_valid || hour > 24 || minute > 59 || second > 60 {
        return None;
    }
    // Years start in March here, so that the leap day is the last one.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day;
    let seconds = (((days - 719_469) * 24 + hour) * 60 + minute - offset(zone.trim())?) * 60;
    Some((seconds + second) * SECOND + Decimal::parse(&format!("0.{fraction}"))?.scaled(9)?)
}

fn three(text: &str, separator: char) -> Option<[i128; 3]> {
    let mut parts = text.split(separator).map(|part| part.parse::<u16>().ok().map(i128::from));
    let three = [parts.next()??, parts.next()??, parts.next()??];
    parts.next().is_none().then_some(three)
}

/// Parses `Z`, `+01`, `+0100` or `+01:00` as minutes east of UTC.
fn offset(zone: &str) -> Option<i128> {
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
        let time = |time: Value, in_seconds| nanoseconds(&time, in_seconds).ok();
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
