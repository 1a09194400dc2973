//! The entries of a store file's `definite_sql_errors`.

use serde::Deserialize;

use crate::store_file::clients::response::text_test::TextTest;

/// A condition on an SQL error: `CODE`, `CODE ^= PREFIX` or `CODE ~= REGEX`. The code is an
/// SQLSTATE such as `40001`, a class such as `23xxx`, or MySQL's error number. The prefix or
/// regular expression applies to the server's message.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "toml::Value")]
pub(crate) struct SqlErrorCondition {
    code: String,
    message: Option<TextTest>,
}

impl TryFrom<toml::Value> for SqlErrorCondition {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let (code, message) = match TextTest::split(&text) {
            Some((code, test)) => (code, Some(test?)),
            None => (text.trim(), None),
        };
        let is_state = code.len() == 5 && code.bytes().all(|it| it.is_ascii_alphanumeric());
        let is_number = code.len() == 4 && code.bytes().all(|it| it.is_ascii_digit());
        if !(is_state && code.contains(|it: char| it.is_ascii_digit()) || is_number) {
            return Err(format!(
                "invalid SQL error {text:?}: write an SQLSTATE such as \"40001\", a class such as \
                 \"23xxx\" or a MySQL error number such as \"1213\", optionally followed by \
                 `^= PREFIX` or `~= REGEX`"
            ));
        }
        Ok(SqlErrorCondition { code: code.to_ascii_uppercase(), message })
    }
}

impl SqlErrorCondition {
    /// Whether an error with one of `codes` and with `message` satisfies the condition.
    pub(crate) fn holds(&self, codes: &[String], message: &str) -> bool {
        let is_match = |code: &String| match self.code.strip_suffix("XXX") {
            Some(class) => code.len() == 5 && code.starts_with(class),
            None => *code == self.code,
        };
        codes.iter().any(is_match) && self.message.as_ref().is_none_or(|it| it.accepts(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_matched_by_code_class_and_message() {
        let parse = |text: &str| SqlErrorCondition::try_from(toml::Value::from(text));
        let codes = ["40P01".to_owned(), "2313".to_owned()];
        for (text, holds) in [
            ("40P01", true),
            (" 40p01 ", true),
            ("40001", false),
            ("40xxx", true),
            ("23xxx", false),
            ("2313", true),
            ("40P01 ^= deadlock", true),
            ("40P01 ^= detected", false),
            ("40xxx ~= (?i)DETECTED$", true),
            ("40001 ~= detected", false),
        ] {
            assert_eq!(
                parse(text).expect(text).holds(&codes, "deadlock detected"),
                holds,
                "{text}"
            );
        }
        assert!(SqlErrorCondition::try_from(toml::Value::from(2313)).unwrap().holds(&codes, ""));
        for text in ["", "40", "error", "40001, 40P01", "40001 = x", "40001 ~= (", "^= x"] {
            assert!(parse(text).unwrap_err().contains(&format!("{text:?}")), "{text}");
        }
    }
}
