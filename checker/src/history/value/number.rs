//! Canonical form of numbers, so that `5`, `5.0` and `5e0` compare equal.
//!
//! The conversion works on decimal digits, without floating-point arithmetic, so numbers of any
//! size stay exact.

use super::Value;

/// Maximum number of trailing zeros before an integer is written with an exponent.
const MAX_TRAILING_ZEROS: i64 = 40;

/// A decimal number: `digits` times ten to the power of `exponent`.
pub(crate) struct Decimal {
    sign: &'static str,
    /// Significant digits, without leading or trailing zeros. Empty for zero.
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Parses a number of JSON or EDN. Returns `None` for ratios, infinities and other text.
    pub(crate) fn parse(spelling: &str) -> Option<Self> {
        let (sign, rest) = spelling.strip_prefix('-').map_or(("", spelling), |rest| ("-", rest));
        let rest = rest.strip_suffix('M').unwrap_or(rest);
        let (mantissa, exponent) = rest.split_once(['e', 'E']).unwrap_or((rest, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if whole.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let trimmed = all.trim_end_matches('0');
        let shift = whole.len() as i64 - trimmed.len() as i64;
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + shift;
        let digits = trimmed.trim_start_matches('0').to_owned();
        Some(Decimal { sign, exponent: if digits.is_empty() { 0 } else { exponent }, digits })
    }

    pub(crate) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    /// Returns the number multiplied by ten to the power of `power`, without its fraction, or
    /// `None` on overflow.
    pub(crate) fn scaled_by_power_of_ten(&self, power: i64) -> Option<i128> {
        let exponent = self.exponent + power;
        let kept = (self.digits.len() as i64 + exponent.min(0)).max(0) as usize;
        let whole: i128 = format!("{}0{}", self.sign, &self.digits[..kept]).parse().ok()?;
        whole.checked_mul(10i128.checked_pow(u32::try_from(exponent.max(0)).ok()?)?)
    }

    fn to_canonical_value(&self) -> Value {
        let int = self.scaled_by_power_of_ten(0).filter(|_| self.is_integer());
        if let Some(int) = int.and_then(|int| i64::try_from(int).ok()) {
            return Value::Int(int);
        }
        let Decimal { sign, digits, exponent } = self;
        let point = digits.len() as i64 + exponent;
        let spelling = match (*exponent, point) {
            (0..=MAX_TRAILING_ZEROS, _) => {
                format!("{sign}{digits}{}", "0".repeat(*exponent as usize))
            }
            (..0, 1..) => {
                let (whole, fraction) = digits.split_at(point as usize);
                format!("{sign}{whole}.{fraction}")
            }
            (..0, -4..=0) => format!("{sign}0.{}{digits}", "0".repeat(-point as usize)),
            _ => {
                let (first, rest) = digits.split_at(1);
                let dot = if rest.is_empty() { "" } else { "." };
                format!("{sign}{first}{dot}{rest}e{}", point - 1)
            }
        };
        Value::Number(spelling.into())
    }
}

/// Returns `value` with every number in its canonical form.
pub(crate) fn with_canonical_numbers(value: &Value) -> Value {
    match value {
        Value::Number(spelling) => Decimal::parse(spelling)
            .map_or_else(|| value.clone(), |number| number.to_canonical_value()),
        Value::List(items) if contains_number(value) => {
            Value::list(items.iter().map(with_canonical_numbers))
        }
        Value::Map(pairs) if contains_number(value) => Value::map(
            pairs
                .iter()
                .map(|(key, value)| (with_canonical_numbers(key), with_canonical_numbers(value))),
        ),
        _ => value.clone(),
    }
}

fn contains_number(value: &Value) -> bool {
    match value {
        Value::Number(_) => true,
        Value::List(items) => items.iter().any(contains_number),
        Value::Map(pairs) => {
            pairs.iter().any(|(key, value)| contains_number(key) || contains_number(value))
        }
        _ => false,
    }
}

pub(crate) fn integer_value(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}
