//! Parses the JSON Lines that the Antithesis SDKs write, and their short form for scripts.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Map, Value};

use super::output::shortened;
use super::properties::PropertyKind;

/// Maximum length of an assertion's message or location, in characters.
const MAX_MESSAGE_LENGTH: usize = 300;
/// Maximum length of an assertion's details, in characters.
const MAX_DETAILS_LENGTH: usize = 4_000;

/// The meaning of one JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    Assertion(Assertion),
    /// The system is ready for faults and commands.
    SetupComplete,
    /// An SDK has started.
    Sdk,
    /// A user's event, or a line that only Antithesis uses.
    Other,
}

/// The declaration or evaluation of an assertion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assertion {
    pub(crate) kind: PropertyKind,
    pub(crate) message: String,
    /// The value of the condition, or `None` for a declaration. For [`PropertyKind::Unreachable`],
    /// it is always false.
    pub(crate) condition: Option<bool>,
    pub(crate) location: Option<String>,
    /// The details, as JSON.
    pub(crate) details: Option<String>,
}

impl Message {
    /// Parses a line. It may have several messages, because the threads of some SDKs write a message
    /// and its line break separately. An error says what is wrong with the line.
    pub(crate) fn parse_line(line: &str) -> Vec<Result<Self, String>> {
        let (mut values, mut error) = json_values(line);
        if error.is_some() {
            let (rewritten, remaining_error) = json_values(&with_standard_syntax(line));
            (values, error) = (rewritten, remaining_error.and(error));
        }
        let unreadable =
            error.map(|error| Err(format!("is not JSON at column {}", error.column())));
        let mut messages = Vec::from_iter(values.into_iter().map(Message::of).chain(unreadable));
        let mut has_error = false;
        messages.retain(|message| message.is_ok() || !std::mem::replace(&mut has_error, true));
        messages
    }

    fn of(value: Value) -> Result<Self, String> {
        let Value::Object(fields) = value else { return Err("is not a JSON object".into()) };
        let is_bare = fields.contains_key("assert_type") || fields.contains_key("condition");
        match fields.get("antithesis_assert") {
            Some(Value::Object(fields)) => Assertion::of(fields).map(Message::Assertion),
            Some(_) => Err("has an `antithesis_assert` that is not an object".into()),
            // A user's event has one key, which is its name.
            None if is_bare && fields.len() > 1 => Assertion::of(&fields).map(Message::Assertion),
            None if fields.contains_key("antithesis_setup") => Ok(Message::SetupComplete),
            None if fields.contains_key("antithesis_sdk") => Ok(Message::Sdk),
            None => Ok(Message::Other),
        }
    }
}

/// Returns the values in `line` up to the first error, and that error.
fn json_values(line: &str) -> (Vec<Value>, Option<serde_json::Error>) {
    let mut values = Vec::new();
    for value in serde_json::Deserializer::from_str(line).into_iter::<Value>() {
        match value {
            Ok(value) => values.push(value),
            Err(error) => return (values, Some(error)),
        }
    }
    (values, None)
}

/// Rewrites what Python's `json` module writes beyond the standard: `NaN`, `Infinity` and unpaired
/// surrogates.
fn with_standard_syntax(line: &str) -> String {
    static TOKENS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        [r#""(?:[^"\\]|\\.)*"|-?Infinity|NaN"#, r"\\\\|\\u[dD][89a-fA-F][0-9a-fA-F]{2}"]
            .map(|pattern| Regex::new(pattern).expect("the pattern is valid"))
    });
    let [string_or_number, escape] = &*TOKENS;
    let rewrite_escape = |it: &Captures<'_>| if &it[0] == r"\\" { r"\\" } else { r"\ufffd" };
    let rewrite = |it: &Captures<'_>| match it[0].starts_with('"') {
        true => escape.replace_all(&it[0], rewrite_escape).into_owned(),
        false => format!("\"{}\"", &it[0]),
    };
    string_or_number.replace_all(line, rewrite).into_owned()
}

/// Returns whether Python takes `value` as true.
fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

impl Assertion {
    fn of(fields: &Map<String, Value>) -> Result<Self, String> {
        let flag = |name: &str| match fields.get(name) {
            None => Ok(true),
            Some(value) => {
                value.as_bool().ok_or(format!("has a `{name}` other than true or false"))
            }
        };
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let kind = match (text("assert_type"), flag("must_hit")?) {
            (Some("always"), true) => PropertyKind::Always,
            (Some("always"), false) => PropertyKind::AlwaysOrUnreachable,
            (Some("sometimes"), _) => PropertyKind::Sometimes,
            (Some("reachability"), true) | (Some("reachable"), _) => PropertyKind::Reachable,
            (Some("reachability"), false) | (Some("unreachable"), _) => PropertyKind::Unreachable,
            _ => {
                return Err(
                    "needs an `assert_type` of always, sometimes, reachable or unreachable".into(),
                );
            }
        };
        // The Python SDK writes any value as the condition. In a script's line, `"false"` or an exit
        // status would be misread.
        let is_from_sdk = ["id", "hit", "location"].iter().all(|it| fields.contains_key(*it));
        let condition = match (kind, fields.get("condition")) {
            _ if !flag("hit")? => None,
            (PropertyKind::Reachable, _) => Some(true),
            (PropertyKind::Unreachable, _) => Some(false),
            (_, Some(value)) if value.is_boolean() || is_from_sdk => Some(is_truthy(value)),
            _ => return Err("needs a `condition` of true or false, without quotes".into()),
        };
        let message = fields.get("message").or(fields.get("id")).ok_or("needs a `message`")?;
        let message = message.as_str().map_or_else(|| message.to_string(), str::to_owned);
        let is_given =
            |it: &&Value| !it.is_null() && it.as_object().is_none_or(|it| !it.is_empty());
        let details = fields.get("details").filter(is_given);
        Ok(Assertion {
            kind,
            message: shortened(&message, MAX_MESSAGE_LENGTH),
            condition,
            location: fields.get("location").and_then(describe_location),
            details: details.map(|it| shortened(&it.to_string(), MAX_DETAILS_LENGTH)),
        })
    }
}

/// Returns a location such as `bank.py:12, in check`.
fn describe_location(location: &Value) -> Option<String> {
    let text = |name: &str| location.get(name)?.as_str().filter(|it| !it.is_empty());
    let line = location.get("begin_line").and_then(Value::as_u64).filter(|it| *it > 0);
    let mut described = match (text("file"), line) {
        (Some(file), Some(line)) => format!("{file}:{line}"),
        // Java's SDK writes placeholders unless the build has instrumented the code.
        (Some("file"), None) => return None,
        (file, _) => file.or(location.as_str())?.to_owned(),
    };
    described.extend(text("function").map(|function| format!(", in {function}")));
    Some(shortened(&described, MAX_MESSAGE_LENGTH))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::commands::properties::PropertyKind;

    fn assertion(line: &str) -> Assertion {
        match &*Message::parse_line(line) {
            [Ok(Message::Assertion(assertion))] => assertion.clone(),
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn every_combination_of_an_sdks_fields_has_its_meaning() {
        use PropertyKind::*;
        let kinds = [
            ("always", true, Always),
            ("always", false, AlwaysOrUnreachable),
            ("sometimes", true, Sometimes),
            ("reachability", true, Reachable),
            ("reachability", false, Unreachable),
        ];
        let truthy = [json!(true), json!(2), json!("false"), json!([0])].map(|it| (it, true));
        let falsy = [json!(false), json!(0.0), json!(null), json!({})].map(|it| (it, false));
        for (assert_type, must_hit, kind) in kinds {
            for ((condition, value), hit) in
                truthy.iter().chain(&falsy).flat_map(|it| [(it, true), (it, false)])
            {
                let location = json!({"file": "a.py", "begin_line": 3, "function": "f"});
                let fields = json!({
                    "assert_type": assert_type, "must_hit": must_hit, "hit": hit, "id": "m",
                    "condition": condition, "message": "m", "location": location, "details": {},
                });
                let expected = Assertion {
                    kind,
                    message: "m".into(),
                    condition: hit.then_some(kind == Reachable || kind != Unreachable && *value),
                    location: Some("a.py:3, in f".into()),
                    details: None,
                };
                assert_eq!(assertion(&json!({"antithesis_assert": fields}).to_string()), expected);
            }
        }
    }

    #[test]
    fn pythons_extensions_of_json_do_not_hide_a_failure() {
        for (details, shown) in [
            ("NaN", r#""NaN""#),
            (r#"[-Infinity,"NaN"]"#, r#"["-Infinity","NaN"]"#),
            (r#""\ud800 \\ud800""#, "\"\u{fffd} \\\\ud800\""),
        ] {
            let line = format!(
                r#"{{"assert_type":"always","message":"m","condition":false,"details":{details}}}"#
            );
            let assertion = assertion(&line);
            assert_eq!((assertion.condition, assertion.details), (Some(false), Some(shown.into())));
        }
    }

    #[test]
    fn a_line_that_may_be_a_failed_assertion_is_never_ignored() {
        for (line, words) in [
            (r#"{"assert_type":"always","message":"m","condition":"false"}"#, "without quotes"),
            (r#"{"assert_type":"always","message":"m","condition":1}"#, "true or false"),
            (r#"{"assert_type":"always","message":"m"}"#, "`condition`"),
            (r#"{"assert_type":"Always","message":"m","condition":false}"#, "`assert_type`"),
            (r#"{"message":"m","condition":false}"#, "`assert_type`"),
            (r#"{"assert_type":"always","condition":false}"#, "`message`"),
            (r#"{"assert_type":"unreachable","message":"m","hit":"no"}"#, "`hit`"),
            (r#"{"antithesis_assert":false}"#, "not an object"),
            (r#"{"assert_type":"always","message":"m","condition":False}"#, "not JSON"),
            ("[]", "not a JSON object"),
        ] {
            assert!(
                matches!(&*Message::parse_line(line), [Err(why)] if why.contains(words)),
                "{line}"
            );
        }
        assert_eq!(Message::parse_line(r#"{"condition":{"a":1}}"#), [Ok(Message::Other)]);
    }

    #[test]
    fn messages_on_one_line_mean_what_they_do_on_their_own() {
        let parts = [
            r#"{"assert_type":"always","message":"}{","condition":true}"#,
            r#"{"assert_type":"always","message":"m","condition":false,"details":NaN}"#,
            r#"{"antithesis_setup":{"status":"complete"}}"#,
        ];
        let malformed = r#"{"assert_type":"always"}"#;
        for first in parts.into_iter().chain([malformed]) {
            for (second, gap) in parts.iter().flat_map(|part| [(part, ""), (part, " ")]) {
                let line = format!("{first}{gap}{second}");
                let apart = [Message::parse_line(first), Message::parse_line(second)].concat();
                assert_eq!((Message::parse_line(&line), 2), (apart.clone(), apart.len()), "{line}");
                let cut = Message::parse_line(&format!("{line}{{\"assert"));
                assert!(cut.starts_with(&apart) && cut.iter().any(Result::is_err), "{line}");
            }
        }
    }
}
