//! Reads and writes the JSON of messages without changing numbers.
//!
//! `serde_json` rounds integers beyond 64 bits and misreads the last digit of some fractions. A parsed body holds
//! such a number as `{"$number": "…"}`, the form that histories use.

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Deserializer, Number, Value as Json};

const NUMBER_TAG: &str = "$number";

/// Returns the unparsed value of the field `name` of a JSON object. The value may be nested to any depth.
pub(crate) fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = object.trim_start().strip_prefix('{')?;
    loop {
        let (key, _, after) = split_value::<String>(rest)?;
        let (_, text, after) = split_value::<IgnoredAny>(after.trim_start().strip_prefix(':')?)?;
        if key == name {
            return Some(text);
        }
        rest = after.trim_start().strip_prefix(',')?;
    }
}

/// Returns the first JSON value in `text`, its source text, and the remaining text.
fn split_value<T: DeserializeOwned>(text: &str) -> Option<(T, &str, &str)> {
    let text = text.trim_start();
    let mut values = Deserializer::from_str(text).into_iter();
    let value = values.next()?.ok()?;
    let (literal, rest) = text.split_at(values.byte_offset());
    Some((value, literal, rest))
}

/// Parses JSON. Integers stay exact, and fractions become the nearest 64-bit float, as in Maelstrom.
pub(crate) fn parse(text: &str) -> serde_json::Result<Json> {
    let (mut tagged, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(start) = rest.find(|it: char| matches!(it, '"' | '-' | '0'..='9')) {
        tagged.push_str(&rest[..start]);
        rest = &rest[start..];
        let Some((_, token, after)) = split_value::<IgnoredAny>(rest) else { break };
        if token.starts_with('"') {
            tagged.push_str(token);
        } else {
            tagged.push_str(&tag_if_lossy(token));
        }
        rest = after;
    }
    serde_json::from_str(&(tagged + rest))
}

/// Returns JSON for `number` that `serde_json` parses without losing precision: a plain number if
/// possible, and otherwise `{"$number": "…"}`.
fn tag_if_lossy(number: &str) -> String {
    if number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok() {
        return number.to_owned();
    }
    let fraction = number.parse().ok().filter(|_| number.contains(['.', 'e', 'E']));
    let literal = match fraction.and_then(Number::from_f64) {
        Some(fraction) => {
            let literal = fraction.to_string();
            if serde_json::from_str::<Number>(&literal).is_ok_and(|read| read == fraction) {
                return literal;
            }
            literal
        }
        None => number.to_owned(),
    };
    format!(r#"{{"{NUMBER_TAG}":"{literal}"}}"#)
}

/// Serializes a value from [`parse`], converting each `{"$number": "…"}` wrapper back to a plain
/// number.
pub(crate) fn write(json: &Json) -> String {
    let text = json.to_string();
    let opening = format!(r#"{{"{NUMBER_TAG}":""#);
    let (mut plain, mut rest) = (String::with_capacity(text.len()), &*text);
    while let Some((before, after)) = rest.split_once(&opening) {
        plain.push_str(before);
        // A node's own JSON object may have a `$number` field too, so unwrap only what `parse`
        // could have wrapped.
        let is_tagged = |(number, _): &(&str, &str)| {
            number.starts_with(|it: char| it == '-' || it.is_ascii_digit())
                && serde_json::from_str::<IgnoredAny>(number).is_ok()
                && tag_if_lossy(number).starts_with('{')
        };
        let (piece, after) = after.split_once("\"}").filter(is_tagged).unwrap_or((&opening, after));
        plain.push_str(piece);
        rest = after;
    }
    plain + rest
}
