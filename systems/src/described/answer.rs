//! Answers of a store to HTTP requests, and what a file says of them: conditions such as `409`,
//! `/error = not leader` or `no /kvs`, and where the value stands.
//!
//! A place in an answer is a JSON Pointer (RFC 6901); the empty one is the whole answer. `header ETag` is a header.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::{Map, Value as Json};

use super::template::{BASE64, OfMember, Template};

/// What a store answered.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// What was not JSON is a text.
    pub(super) body: Json,
    /// By their names in lower case.
    pub(super) headers: Map<String, Json>,
}

impl Answer {
    pub(super) fn new(status: u16, body: &str) -> Self {
        let body = serde_json::from_str(body).unwrap_or_else(|_| body.trim_end().into());
        Answer { status, body, headers: Map::new() }
    }

    /// In a few words, for the history.
    pub(super) fn sketch(&self) -> String {
        let body: String = match &self.body {
            Json::String(text) => text.chars().take(120).collect(),
            body => body.to_string().chars().take(120).collect(),
        };
        format!("{} {body}", self.status).trim_end().to_owned()
    }
}

/// Where something stands in an answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Pointer {
    /// A JSON Pointer, or the name of a header in lower case.
    path: String,
    is_header: bool,
    base64: bool,
}

/// What precedes the name of a header.
const HEADER: &str = "header ";

impl Pointer {
    fn parse(text: &str) -> Result<Self, String> {
        let path = text.strip_suffix(BASE64).unwrap_or(text);
        let base64 = path != text;
        if let Some(name) = path.strip_prefix(HEADER) {
            return Ok(Pointer { path: name.trim().to_ascii_lowercase(), is_header: true, base64 });
        }
        if !path.is_empty() && !path.starts_with('/') {
            let why = "begins with a slash, as in /data/value, names a header, as in `header ETag`, or is empty for the whole answer";
            return Err(format!("{text:?} is no place in an answer: one {why}"));
        }
        Ok(Pointer { path: path.to_owned(), is_header: false, base64 })
    }

    /// Whether it stands for the whole body.
    pub(super) fn is_whole(&self) -> bool {
        self.path.is_empty()
    }

    fn get<'a>(&self, answer: &'a Answer) -> Option<&'a Json> {
        if self.is_header {
            answer.headers.get(&self.path)
        } else {
            answer.body.pointer(&self.path)
        }
    }

    /// What stands there; null is nothing.
    pub(super) fn find<'a>(&self, answer: &'a Answer) -> Option<&'a Json> {
        self.get(answer).filter(|found| !found.is_null())
    }

    /// The text or the number that stands there.
    pub(super) fn text(&self, answer: &Answer) -> Option<String> {
        self.find(answer).map(plain)
    }

    /// The value that stands there. Stores that keep texts return one for a number, too. `None` if there is
    /// nothing of which it can be said what it is.
    pub(super) fn value(&self, answer: &Answer) -> Option<Value> {
        let found = self.get(answer)?;
        let Some(text) = found.as_str() else { return Value::deserialize(found).ok() };
        if !self.base64 {
            return Some(serde_json::from_str(text).unwrap_or_else(|_| Value::text(text)));
        }
        let bytes = STANDARD.decode(text).ok()?;
        let text = String::from_utf8(bytes).ok()?;
        Some(serde_json::from_str(&text).unwrap_or_else(|_| Value::text(text)))
    }
}

fn plain(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

/// What an answer must be like: `[STATUS] [POINTER [= TEXT]]`, or `[STATUS] no POINTER`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    status: RangeInclusive<u16>,
    body: Test,
}

#[derive(Clone, Debug, PartialEq)]
enum Test {
    Anything,
    Has(Pointer),
    Lacks(Pointer),
    Equals(Pointer, Template<OfMember>),
    /// Two places have the same.
    Same(Pointer, Pointer),
}

/// What a condition looks like.
const EXAMPLES: &str = "write a status as in `409` or `5xx`, something that the answer has as in `/error`, \
                        does not have as in `no /error`, or says as in `/error = not leader`; \
                        `= false` is about the whole answer";

impl Condition {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (first, others) = text.split_once(' ').unwrap_or((text, ""));
        let (status, rest) = match status(first) {
            Some(status) => (status, others.trim()),
            None => (0..=u16::MAX, text),
        };
        let wrong = || format!("{text:?} is no condition: {EXAMPLES}");
        let body = if rest.is_empty() && !text.is_empty() {
            Test::Anything
        } else if let Some(lacks) = rest.strip_prefix("no ") {
            Test::Lacks(Pointer::parse(lacks.trim()).map_err(|_| wrong())?)
        } else if let Some((place, said)) = rest.split_once('=') {
            let (place, said) = (Pointer::parse(place.trim()).map_err(|_| wrong())?, said.trim());
            match said.strip_prefix('/') {
                Some(_) => Test::Same(place, Pointer::parse(said)?),
                None => Test::Equals(place, Template::parse(said)?),
            }
        } else if rest.starts_with('/') || rest.starts_with(HEADER) {
            Test::Has(Pointer::parse(rest)?)
        } else {
            return Err(wrong());
        };
        Ok(Condition { status, body })
    }

    /// Whether an answer is like that; `name` has the values of names in braces.
    pub(super) fn holds(&self, answer: &Answer, name: &dyn Fn(&str) -> String) -> bool {
        let is_so = match &self.body {
            Test::Anything => true,
            Test::Has(place) => place.find(answer).is_some(),
            Test::Lacks(place) => place.find(answer).is_none(),
            Test::Equals(place, said) => place.text(answer) == Some(said.fill(name)),
            Test::Same(one, other) => {
                one.find(answer).is_some() && one.text(answer) == other.text(answer)
            }
        };
        self.status.contains(&answer.status) && is_so
    }
}

/// Reads `409` or `4xx`.
fn status(word: &str) -> Option<RangeInclusive<u16>> {
    let is_status = |number: &u16| (100..600).contains(number);
    if let Some(class) = word.strip_suffix("xx") {
        let class = class.parse::<u16>().ok()?.checked_mul(100).filter(is_status)?;
        return Some(class..=class + 99);
    }
    word.parse().ok().filter(is_status).map(|number| number..=number)
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl<'de> Deserialize<'de> for Pointer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_look_at_status_and_body() {
        let answer = Answer::new(409, r#"{"error":"exists","leader":2,"own":"2","none":null}"#);
        let name = |name: &str| if name == "number" { "2" } else { "n2" }.to_owned();
        for (text, holds) in [
            ("409", true),
            ("4xx", true),
            ("2xx", false),
            ("/error", true),
            ("/none", false),
            ("no /none", true),
            ("409 /error = exists", true),
            ("500 /error = exists", false),
            ("/error = exist", false),
            ("/leader = {number}", true),
            ("/leader = {node}", false),
            ("/leader = /own", true),
            ("/none = /missing", false),
        ] {
            let condition = Condition::parse(text).expect(text);
            assert_eq!(condition.holds(&answer, &name), holds, "{text}");
        }
        let whole = Condition::parse("= false").expect("the whole answer");
        assert!(whole.holds(&Answer::new(200, "false\n"), &name));
        for text in ["", "error", "99", "= {adress}", "no error", "7xx"] {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn values_are_read_as_they_were_written() {
        let value = |pointer: &str, body: &str| {
            Pointer::parse(pointer).expect(pointer).value(&Answer::new(200, body))
        };
        assert_eq!(value("", "5\n"), Some(Value::Int(5)));
        assert_eq!(value("", "so be it"), Some(Value::text("so be it")));
        assert_eq!(value("/v", r#"{"v":"5"}"#), Some(Value::Int(5)));
        assert_eq!(value("/v", r#"{"v":null}"#), Some(Value::Nil));
        assert_eq!(value("/0/v|base64", r#"[{"v":"NQ=="}]"#), Some(Value::Int(5)));
        assert_eq!(value("/0/v|base64", r#"[{"v":"?"}]"#), None);
        assert_eq!(value("/w", r#"{"v":5}"#), None, "it is not known what that means");
        assert!(Pointer::parse("v").is_err());
    }
}
