//! Files of known issues, of which each campaign keeps a copy.

use std::borrow::Cow;

use regex::Regex;

/// Renames the key `symptoms` in the `text` of a file. Its lines keep their numbers.
pub fn upgrade(text: &str) -> Cow<'_, str> {
    let key = Regex::new(r"(?m)^([ \t]*symptom)s([ \t]*=)").expect("a valid pattern");
    key.replace_all(text, "${1}${2}")
}
