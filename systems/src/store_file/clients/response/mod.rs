//! HTTP responses of a store, and the store file's syntax for inspecting them: conditions such as
//! `409`, `/error = not leader` or `^= Error:`, and pointers to values.
//!
//! A location in a response is a JSON Pointer (RFC 6901); the empty pointer is the whole body.
//! `header ETag` selects a header.

pub(crate) mod body_form;
pub(crate) mod text_test;

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rashomon_checker::history::Value;
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::internal::run_files::redaction::redact;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::{Map, Value as Json};

use crate::store_file::format::template::{BASE64_SUFFIX, MemberScope, Template};
use body_form::BodyForm;
use text_test::TextTest;

/// An HTTP response from a store.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// The parsed body. A body that is not JSON is kept as a string.
    pub(crate) body: Json,
    /// The body as it was sent.
    pub(crate) text: String,
    pub(crate) form: BodyForm,
    /// The headers, by lower-case name.
    pub(crate) headers: Map<String, Json>,
    /// Whether the headers say where the body ends.
    pub(crate) has_length: bool,
    /// The reason why `body` may differ from what the store meant, if there is one.
    pub(crate) doubt: Option<BodyDoubt>,
}

/// The reason why the body of a response cannot be used.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BodyDoubt {
    /// The body has this encoding, which cannot be decoded.
    Undecodable(String),
    /// The body has no length and is the start of a longer JSON value, so a crash may have
    /// truncated it.
    MayBeCut,
    /// The body is not JSON, so its fields are unknown.
    NotJson,
}

impl Response {
    pub(crate) fn new(status: u16, body: &str) -> Self {
        let text = body.to_owned();
        let (body, form) = match exact_json::from_str(body) {
            Ok(parsed) => (parsed, BodyForm::Parsed),
            Err(error) => (text.trim_end().into(), BodyForm::of_unparsed(status, &text, &error)),
        };
        Response { status, body, text, form, headers: Map::new(), has_length: true, doubt: None }
    }

    /// Returns the status and the first 120 characters of the body, for the history.
    pub(crate) fn summary(&self) -> String {
        self.excerpt(120)
    }

    /// Returns the status and the first `length` characters of the body, without secrets.
    pub(crate) fn excerpt(&self, length: usize) -> String {
        let body = redact(&to_text(&self.body));
        let body: String = body.chars().take(length).collect();
        format!("{} {body}", self.status).trim_end().to_owned()
    }
}

/// A location in a response: a JSON Pointer such as `/data/value`, an empty string for the whole
/// body, or `header NAME`. The suffix `|base64` decodes an operation's value.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub(crate) struct Pointer {
    /// A JSON Pointer, or the name of a header in lower case.
    path: String,
    is_header: bool,
    base64: bool,
}

/// The prefix of a response location that selects a header, as in `header ETag`.
const HEADER_PREFIX: &str = "header ";

impl Pointer {
    fn parse(text: &str) -> Result<Self, String> {
        let path = text.strip_suffix(BASE64_SUFFIX).unwrap_or(text);
        let base64 = path != text;
        if let Some(name) = path.strip_prefix(HEADER_PREFIX) {
            return Ok(Pointer { path: name.trim().to_ascii_lowercase(), is_header: true, base64 });
        }
        if !path.is_empty() && !path.starts_with('/') {
            let hint = "write a JSON Pointer such as /data/value, a header such as `header ETag`, \
                        or an empty string for the whole body";
            return Err(format!("invalid response location {text:?}: {hint}"));
        }
        Ok(Pointer { path: path.to_owned(), is_header: false, base64 })
    }

    /// Whether the pointer selects the whole body.
    pub(crate) fn is_whole_body(&self) -> bool {
        self.path.is_empty()
    }

    /// Returns the reason why the selected part of `response` cannot be used, if there is one.
    pub(crate) fn doubt(&self, response: &Response) -> Option<BodyDoubt> {
        let is_unreadable = match response.form {
            BodyForm::Parsed | BodyForm::PlainText => false,
            BodyForm::Malformed => self.is_field(),
            BodyForm::NoAnswer => true,
        };
        let doubt = response.doubt.clone().or(is_unreadable.then_some(BodyDoubt::NotJson));
        doubt.filter(|_| !self.is_header)
    }

    fn is_field(&self) -> bool {
        !self.is_header && !self.is_whole_body()
    }

    fn get<'a>(&self, response: &'a Response) -> Option<&'a Json> {
        if self.is_header {
            response.headers.get(&self.path)
        } else {
            response.body.pointer(&self.path)
        }
    }

    /// Returns the selected JSON value, or `None` if it is missing or null.
    pub(crate) fn find<'a>(&self, response: &'a Response) -> Option<&'a Json> {
        self.get(response).filter(|found| !found.is_null())
    }

    /// Returns the part of this location that is null in `response`, if a part is.
    pub(crate) fn null_prefix(&self, response: &Response) -> Option<&str> {
        let mut prefixes = self.path.match_indices('/').map(|(end, _)| &self.path[..end]);
        prefixes.find(|prefix| response.body.pointer(prefix).is_some_and(Json::is_null))
    }

    /// Returns the selected value as a string.
    pub(crate) fn text(&self, response: &Response) -> Option<String> {
        self.find(response).map(to_text)
    }

    /// Returns the selected value as a history value, or `None` if it is missing or is invalid Base64.
    pub(crate) fn value(&self, response: &Response) -> Option<Value> {
        let found = self.get(response)?;
        match found.as_str().filter(|_| self.base64) {
            Some(text) => Some(Value::text(String::from_utf8_lossy(&STANDARD.decode(text).ok()?))),
            None => Value::deserialize(found).ok(),
        }
    }
}

fn to_text(json: &Json) -> String {
    json.as_str().map_or_else(|| exact_json::to_string(json), str::to_owned)
}

/// A condition on a response: `[STATUS] [POINTER [= TEXT]]`, or `[STATUS] no POINTER`. Examples
/// are `409`, `5xx`, `/error = not leader` and `200 no /kvs`. A `TEXT` that starts with `/` is a
/// second pointer. In place of `= TEXT`, `^= PREFIX` tests the start of the text, and `~= REGEX`
/// searches it; neither has placeholders.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub(crate) struct Condition {
    /// The condition as the store file has it.
    pub(crate) text: String,
    status: RangeInclusive<u16>,
    body: BodyCondition,
}

/// The result of testing a response for a condition.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Evaluation {
    Holds,
    Fails,
    /// The result depends on a part of the response that cannot be used.
    Unknown(BodyDoubt),
}

#[derive(Clone, Debug)]
enum BodyCondition {
    Anything,
    Has(Pointer),
    Lacks(Pointer),
    Equals(Pointer, Template<MemberScope>),
    Passes(Pointer, TextTest),
    /// Two locations in the response hold the same value.
    Same(Pointer, Pointer),
}

/// The statuses of a condition that names none.
const ANY_STATUS: RangeInclusive<u16> = 0..=u16::MAX;

/// The syntax hint in the error for an invalid condition.
const SYNTAX_HINT: &str = "expected an HTTP status such as `409` or `5xx`, or a test of the body: \
    `/error` (the field is present), `no /error` (it is absent), `/error = not leader` (it equals \
    the text), `/error ^= busy` (it starts with the text), `/error ~= busy|locked` (it matches the \
    regular expression) or `= false` (the whole body equals the text)";

impl Condition {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (first, others) = text.split_once(' ').unwrap_or((text, ""));
        let (status, rest) = match parse_status_range(first) {
            Some(status) => (status, others.trim()),
            None => (ANY_STATUS, text),
        };
        let invalid = || format!("invalid condition {text:?}: {SYNTAX_HINT}");
        let body = if rest.is_empty() && !text.is_empty() {
            BodyCondition::Anything
        } else if let Some((pointer, test)) = TextTest::split(rest) {
            BodyCondition::Passes(Pointer::parse(pointer).map_err(|_| invalid())?, test?)
        } else if let Some(lacks) = rest.strip_prefix("no ") {
            BodyCondition::Lacks(Pointer::parse(lacks.trim()).map_err(|_| invalid())?)
        } else if let Some((pointer, expected)) = rest.split_once('=') {
            let (pointer, expected) =
                (Pointer::parse(pointer.trim()).map_err(|_| invalid())?, expected.trim());
            match expected.strip_prefix('/') {
                Some(_) => BodyCondition::Same(pointer, Pointer::parse(expected)?),
                None => BodyCondition::Equals(pointer, Template::parse(expected)?),
            }
        } else if rest.starts_with('/') || rest.starts_with(HEADER_PREFIX) {
            BodyCondition::Has(Pointer::parse(rest)?)
        } else {
            return Err(invalid());
        };
        Ok(Condition { text: text.to_owned(), status, body })
    }

    /// Tests `response`. `resolve` fills in placeholders.
    pub(crate) fn evaluate(
        &self,
        response: &Response,
        resolve: &dyn Fn(&str) -> String,
    ) -> Evaluation {
        if !self.status.contains(&response.status) {
            return Evaluation::Fails;
        }
        if let Some(doubt) = self.doubt(response) {
            return Evaluation::Unknown(doubt);
        }
        if !self.matches_body(response, resolve) {
            return Evaluation::Fails;
        }
        // A server that fails after sending its headers leaves an empty body, even if it survives.
        if !response.has_length && response.body.as_str() == Some("") {
            let cut = Response { doubt: Some(BodyDoubt::MayBeCut), ..response.clone() };
            return self.doubt(&cut).map_or(Evaluation::Holds, Evaluation::Unknown);
        }
        Evaluation::Holds
    }

    /// Like [`Self::evaluate`], for a condition that means success. An error lacks most fields, so
    /// a missing one confirms nothing, unless the condition names the error's status.
    pub(crate) fn confirms(
        &self,
        response: &Response,
        resolve: &dyn Fn(&str) -> String,
    ) -> Evaluation {
        let is_unnamed_error = response.status >= 400 && self.status == ANY_STATUS;
        match is_unnamed_error && matches!(self.body, BodyCondition::Lacks(_)) {
            true => Evaluation::Fails,
            false => self.evaluate(response, resolve),
        }
    }

    /// Returns the reason why the body of `response` cannot be tested, if there is one.
    fn doubt(&self, response: &Response) -> Option<BodyDoubt> {
        match &self.body {
            BodyCondition::Anything => None,
            BodyCondition::Lacks(pointer)
                if pointer.is_field() && response.form != BodyForm::Parsed =>
            {
                pointer.doubt(response).or(Some(BodyDoubt::NotJson))
            }
            BodyCondition::Has(pointer)
            | BodyCondition::Lacks(pointer)
            | BodyCondition::Equals(pointer, _)
            | BodyCondition::Passes(pointer, _) => pointer.doubt(response),
            BodyCondition::Same(one, other) => one.doubt(response).or(other.doubt(response)),
        }
    }

    /// Whether the condition compares a field that `response` does not have.
    pub(crate) fn misses_field(&self, response: &Response) -> bool {
        match &self.body {
            _ if self.tests_absence() => false,
            BodyCondition::Equals(pointer, _) | BodyCondition::Passes(pointer, _) => {
                pointer.get(response).is_none()
            }
            BodyCondition::Same(one, other) => one.get(response).and(other.get(response)).is_none(),
            BodyCondition::Anything | BodyCondition::Has(_) | BodyCondition::Lacks(_) => false,
        }
    }

    /// Whether the condition tests that a field is missing or null, which is true of most errors.
    pub(crate) fn tests_absence(&self) -> bool {
        match &self.body {
            BodyCondition::Equals(_, expected) => expected.fill(|_| String::new()) == "null",
            body => matches!(body, BodyCondition::Lacks(_)),
        }
    }

    /// Whether the condition is about this very `status`, and not about its class or any status.
    pub(crate) fn names_status(&self, status: u16) -> bool {
        self.status == (status..=status)
    }

    /// Returns the text of this condition for `status` in place of its own.
    pub(crate) fn text_for_status(&self, status: u16) -> String {
        let (first, others) = self.text.split_once(' ').unwrap_or((&self.text, ""));
        let body = if parse_status_range(first).is_some() { others } else { &self.text };
        format!("{status} {body}").trim_end().to_owned()
    }

    pub(crate) fn tests_body(&self) -> bool {
        !matches!(self.body, BodyCondition::Anything)
    }

    /// Whether the condition is a special case of `other`, as `404` is of `4xx`, and `/error = gone`
    /// of `/error`.
    pub(crate) fn narrows(&self, other: &Condition) -> bool {
        use BodyCondition::{Anything, Equals, Has, Passes};
        let narrows_body = match (&self.body, &other.body) {
            (_, Anything) => true,
            (Has(own) | Equals(own, _) | Passes(own, _), Has(outer)) => {
                (own.path.clone() + "/").starts_with(&(outer.path.clone() + "/"))
            }
            _ => false,
        };
        narrows_body
            && other.status.contains(self.status.start())
            && other.status.contains(self.status.end())
    }

    fn matches_body(&self, response: &Response, resolve: &dyn Fn(&str) -> String) -> bool {
        match &self.body {
            BodyCondition::Anything => true,
            BodyCondition::Has(pointer) => pointer.find(response).is_some(),
            BodyCondition::Lacks(pointer) => pointer.find(response).is_none(),
            BodyCondition::Equals(pointer, expected) => {
                let expected = expected.fill(resolve);
                let unquoted = expected.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
                pointer.get(response).is_some_and(|found| {
                    let text = to_text(found);
                    text == expected || !found.is_null() && Some(&*text) == unquoted
                })
            }
            BodyCondition::Passes(pointer, test) => {
                pointer.text(response).is_some_and(|text| test.accepts(&text))
            }
            BodyCondition::Same(one, other) => {
                one.find(response).is_some() && one.text(response) == other.text(response)
            }
        }
    }
}

/// Parses a status code or class, such as `409` or `4xx`.
fn parse_status_range(word: &str) -> Option<RangeInclusive<u16>> {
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
    fn conditions_match_on_status_and_body() {
        let response = Response::new(409, r#"{"error":"exists","leader":2,"own":"2","none":null}"#);
        let name = |name: &str| if name == "number" { "2" } else { "n2" }.to_owned();
        for (text, holds) in [
            ("409", true),
            ("4xx", true),
            ("2xx", false),
            ("/error", true),
            ("/none", false),
            ("no /none", true),
            ("/none = null", true),
            (r#"/none = "null""#, false),
            ("/missing = null", false),
            ("/error = null", false),
            ("409 /error = exists", true),
            ("500 /error = exists", false),
            ("/error = exist", false),
            ("/leader = {number}", true),
            ("/leader = {node}", false),
            ("/leader = /own", true),
            ("/none = /missing", false),
            ("/error ^= ex", true),
            ("/error^=exists", true),
            ("/error ^= xists", false),
            ("500 /error ^= ex", false),
            ("/missing ~= .*", false),
            ("4xx /error ~= ^(gone|e.{4}s)$", true),
            ("/error ~= ^x", false),
            ("/leader ~= ^[0-9]$", true),
            (r#"~= "error":"ex"#, true),
            ("/error = ^= ex", false),
        ] {
            let condition = Condition::parse(text).expect(text);
            assert_eq!(condition.evaluate(&response, &name) == Evaluation::Holds, holds, "{text}");
        }
        let whole = Condition::parse("= false").expect("a condition on the whole body");
        assert_eq!(whole.evaluate(&Response::new(200, "false\n"), &name), Evaluation::Holds);
        let prefix = Condition::parse("200 ^= Error: a=b").expect("a prefix of the whole body");
        assert_eq!(
            prefix.evaluate(&Response::new(200, "Error: a=b is locked"), &name),
            Evaluation::Holds
        );
        let invalid_tests = ["^=", "/error ~= (", "error ^= x", "no /error ~= x"];
        for text in
            ["", "error", "99", "= {adress}", "no error", "7xx"].iter().chain(&invalid_tests)
        {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_missing_field_confirms_only_a_readable_answer() {
        let unknown = Evaluation::Unknown(BodyDoubt::NotJson);
        for (condition, status, body, expected) in [
            ("no /error", 200, "{}", Evaluation::Holds),
            ("no /error", 204, "", Evaluation::Holds),
            ("no /error", 200, "try again", unknown.clone()),
            ("no /error", 500, "Internal Server Error", Evaluation::Fails),
            ("no /error", 503, "", Evaluation::Fails),
            ("no /error", 503, r#"{"message":"busy"}"#, Evaluation::Fails),
            ("409 no /error", 409, "{}", Evaluation::Holds),
            ("409 no /error", 409, "Conflict", unknown),
        ] {
            let response = Response::new(status, body);
            let found =
                Condition::parse(condition).unwrap().confirms(&response, &|_| String::new());
            assert_eq!(found, expected, "{condition}: {status} {body}");
        }
    }

    #[test]
    fn values_are_extracted_from_json_text_and_base64() {
        let value = |pointer: &str, body: &str| {
            Pointer::parse(pointer).expect(pointer).value(&Response::new(200, body))
        };
        assert_eq!(value("", "5\n"), Some(Value::Int(5)));
        assert_eq!(value("", "so be it"), Some(Value::text("so be it")));
        assert_eq!(value("/v", r#"{"v":"5"}"#), Some(Value::text("5")));
        assert_eq!(value("/v", r#"{"v":null}"#), Some(Value::Nil));
        assert_eq!(value("/0/v|base64", r#"[{"v":"NQ=="}]"#), Some(Value::text("5")));
        assert_eq!(value("/0/v|base64", r#"[{"v":"?"}]"#), None);
        assert_eq!(value("/w", r#"{"v":5}"#), None, "a missing field is not nil");
        assert!(Pointer::parse("v").is_err());
    }
}
