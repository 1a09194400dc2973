//! Tests of a text by prefix or regular expression, for HTTP responses and SQL errors.

use regex::Regex;

/// The operators that introduce a [`TextTest`].
const STARTS_WITH: &str = "^=";
const MATCHES: &str = "~=";

/// A test of a text: `^= PREFIX` or `~= REGEX`.
#[derive(Clone, Debug)]
pub(crate) enum TextTest {
    StartsWith(String),
    Matches(Regex),
}

impl TextTest {
    /// Splits a condition such as `/error ^= busy` into the part before the operator, and the test.
    /// Returns `None` if the condition's first `=` is not part of `^=` or `~=`.
    pub(crate) fn split(condition: &str) -> Option<(&str, Result<Self, String>)> {
        let (before, operand) = condition.split_at(condition.find('=')? + 1);
        let operator = [STARTS_WITH, MATCHES].into_iter().find(|it| before.ends_with(it))?;
        let test = match operand.trim() {
            "" => Err(format!("`{operator}` must be followed by a text, as in `{operator} busy`")),
            prefix if operator == STARTS_WITH => Ok(TextTest::StartsWith(prefix.to_owned())),
            pattern => Regex::new(pattern).map(TextTest::Matches).map_err(|error| {
                // The last line of the message has the reason, and the others repeat the pattern.
                let error = error.to_string();
                let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
                format!("invalid regular expression ({reason}); use `^=` for a literal prefix")
            }),
        };
        let test = test.map_err(|why| format!("invalid condition {condition:?}: {why}"));
        Some((before.strip_suffix(operator)?.trim(), test))
    }

    pub(crate) fn accepts(&self, text: &str) -> bool {
        match self {
            TextTest::StartsWith(prefix) => text.starts_with(prefix),
            TextTest::Matches(pattern) => pattern.is_match(text),
        }
    }
}
