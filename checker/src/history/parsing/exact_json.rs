//! JSON with exact numbers, for the messages exchanged with stores and with users' programs.
//!
//! serde_json rounds numbers to `f64`. Its feature `arbitrary_precision` avoids that, but Cargo would
//! turn it on in our users' programs too. So a number that serde_json would change passes through it
//! in the `$number` form of [`Value`], which the other side never sees.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::ParserBuffers;
use crate::history::value::Value;
use crate::history::value::number::with_canonical_numbers;

/// The text around a number in its `$number` form. The start cannot occur within a JSON string.
const TAG_START: &str = r#"{"$number":""#;
const TAG_END: &str = r#""}"#;

/// Parses `text` without rounding any number.
///
/// # Errors
/// When `text` is not the JSON form of a `T`.
pub fn from_str<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(&tag_numbers(text))
}

/// Returns the JSON form of a [`Value`], or of a [`serde_json::Value`] that contains some.
pub fn to_string(value: &impl Serialize) -> String {
    untag_numbers(&serde_json::to_string(value).expect("a value has a JSON form"))
}

/// Returns `value` as a history holds it, with one spelling of each number.
pub fn canonical(value: &Value) -> Value {
    with_canonical_numbers(value)
}

/// Puts the numbers that serde_json would change into their `$number` form. Invalid JSON stays
/// invalid.
fn tag_numbers(text: &str) -> String {
    let mut buffers = ParserBuffers::new();
    let mut parser = JsonParser::new(text, &mut buffers);
    let mut tagged = String::with_capacity(text.len());
    let mut copied = 0;
    loop {
        parser.cursor.take_while(|byte| !matches!(byte, b'"' | b'-' | b'0'..=b'9'));
        let start = parser.cursor.at;
        match parser.parse_value(0) {
            Ok(Value::Number(spelling)) if !survives_serde(&spelling) => {
                tagged.extend([&text[copied..start], TAG_START, &spelling, TAG_END]);
                copied = parser.cursor.at;
            }
            Ok(_) => {}
            Err(_) => return tagged + &text[copied..],
        }
    }
}

/// Whether serde_json keeps the value of a number that is no `i64`, and keeps an integer an integer.
fn survives_serde(spelling: &str) -> bool {
    if !spelling.contains(['.', 'e', 'E']) {
        return spelling.parse::<u64>().is_ok();
    }
    let exact = canonical(&Value::Number(spelling.into()));
    serde_json::from_str(spelling).is_ok_and(|parsed| canonical(&parsed) == exact)
}

/// Reverses [`tag_numbers`]. A number that JSON lacks, such as EDN's `1/3`, keeps its tag.
fn untag_numbers(text: &str) -> String {
    let is_json_number = |spelling: &str| {
        spelling.starts_with(|first: char| first == '-' || first.is_ascii_digit())
            && serde_json::from_str::<serde::de::IgnoredAny>(spelling).is_ok()
    };
    let mut parts = text.split(TAG_START);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(TAG_END) {
            Some((spelling, rest)) if is_json_number(spelling) => plain.extend([spelling, rest]),
            _ => plain.extend([TAG_START, part]),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use serde::de::IgnoredAny;

    use super::*;

    fn as_in_a_history(text: &str) -> Value {
        canonical(&JsonParser::new(text, &mut ParserBuffers::new()).parse_value(0).expect(text))
    }

    #[test]
    fn every_number_and_string_survives_a_round_trip() {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        for _ in 0..500 {
            let wide = rng.random::<i128>() >> rng.random_range(0..128);
            let (fraction, exponent) = (rng.random::<f64>(), rng.random_range(-400..400));
            let text = format!(
                r#"[{wide}, {fraction},{{"é{wide}":{wide}.5e{exponent}}},"\"{wide}\\",true,{fraction:e}]"#
            );
            let value: Value = from_str(&text).unwrap();
            assert_eq!(canonical(&value), as_in_a_history(&text), "{text}");
            let json: serde_json::Value = from_str(&text).unwrap();
            for written in [to_string(&value), to_string(&json)] {
                assert!(written.starts_with(&format!("[{wide},")) && !written.contains('$'));
                assert_eq!(as_in_a_history(&written), as_in_a_history(&text), "{text}");
            }
        }
    }

    #[test]
    fn damage_is_neither_hidden_nor_added() {
        let text = r#"{"a":[-123456789012345678901234.5e3,"1\"2"],"b":10e999}"#;
        for position in 0..text.len() {
            for replacement in ["", "0", "-", "\"", "\\", ".", "e", "é", ","] {
                let damaged = [&text[..position], replacement, &text[position + 1..]].concat();
                let is_json = serde_json::from_str::<IgnoredAny>(&damaged).is_ok();
                assert_eq!(from_str::<Value>(&damaged).is_ok(), is_json, "{damaged}");
            }
        }
    }

    #[test]
    fn only_a_json_number_loses_its_tag() {
        for value in [Value::Number("1/3".into()), Value::text(r#"{"$number":"1"}"#)] {
            assert_eq!(to_string(&value), serde_json::to_string(&value).unwrap());
        }
    }
}
