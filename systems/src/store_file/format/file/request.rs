//! The HTTP requests in a store file.

use std::collections::BTreeMap;

use reqwest::Method;
use reqwest::header::{HeaderMap, HeaderName};
use serde::{Deserialize, Deserializer, de::Error as _};

use super::super::template::{OperationScope, PlaceholderScope, Template};
use crate::store_file::clients::response::{Condition, Pointer};

/// The HTTP request for an operation, and the rules that classify its responses.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    /// The method and target, as in `GET /kv/{key}`. Keys, values and versions in the target are
    /// percent-encoded.
    pub(crate) request: RequestLine<OperationScope>,
    /// The request body. With the workload option `value-size`, the JSON value is padded with
    /// spaces.
    pub(crate) body: Option<Template<OperationScope>>,
    /// Headers of this request, as in `{ If-Match = "{version}" }`.
    #[serde(default)]
    pub(crate) headers: Headers,
    /// The location of the value in the response: a JSON Pointer such as `/data/value` or
    /// `/kvs/0/value|base64`, or `header NAME`. Default: the whole body. The result of a custom
    /// write with an empty response is its argument.
    #[serde(default)]
    pub(crate) value: Pointer,
    /// The location of the version in the response to `[read]`. A write that uses `{version}` reads
    /// it first. A missing version counts as 0.
    pub(crate) version: Option<Pointer>,
    /// Responses which mean that the key has no value. The conditions are tried in the order `info`,
    /// `nil`, `elsewhere`, `mismatch`, `fail`, `ok`. An empty list says that an absent key looks like an error.
    pub(crate) nil: Option<Vec<Condition>>,
    /// Responses which mean success. If empty, any 2xx status but 202 does, provided that the response
    /// to an update has the same form as in the smoke test.
    #[serde(default)]
    pub(crate) ok: Vec<Condition>,
    /// Responses to a `cas` which mean that the key had another value, or another version. They are
    /// checked like reads, so a response that may also mean contention belongs in `fail`.
    #[serde(default)]
    pub(crate) mismatch: Vec<Condition>,
    /// Responses which mean that the operation definitely failed, in addition to the top-level
    /// `fail`.
    #[serde(default)]
    pub(crate) fail: Vec<Condition>,
    /// Responses which mean that the operation failed at this node and should be retried at
    /// another, in addition to the top-level `elsewhere`.
    #[serde(default)]
    pub(crate) elsewhere: Vec<Condition>,
    /// Responses which are indeterminate even if another condition matches, in addition to the
    /// top-level `info`.
    #[serde(default)]
    pub(crate) info: Vec<Condition>,
}

impl Request {
    pub(crate) fn nil(&self) -> &[Condition] {
        self.nil.as_deref().unwrap_or_default()
    }

    /// Whether the URL, body or headers use the placeholder `name`.
    pub(crate) fn uses_placeholder(&self, name: &str) -> bool {
        let uses_name = |text: &Template<OperationScope>| text.uses_placeholder(name);
        uses_name(&self.request.target)
            || self.body.as_ref().is_some_and(uses_name)
            || self.headers.0.iter().any(|(_, it)| uses_name(it))
    }
}

/// The headers of one operation's request.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "BTreeMap<String, Template<OperationScope>>")]
#[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, Template<OperationScope>>"))]
pub(crate) struct Headers(Vec<(HeaderName, Template<OperationScope>)>);

impl TryFrom<BTreeMap<String, Template<OperationScope>>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, Template<OperationScope>>) -> Result<Self, String> {
        let header = |(name, value): (String, _)| {
            Ok((name.parse().map_err(|_| format!("invalid header name {name:?}"))?, value))
        };
        headers.into_iter().map(header).collect::<Result<_, _>>().map(Headers)
    }
}

impl Headers {
    pub(crate) fn fill(&self, value: impl Fn(&str) -> String) -> Result<HeaderMap, String> {
        let header = |(name, template): &(HeaderName, Template<OperationScope>)| {
            let text = template.fill(&value);
            Ok((
                name.clone(),
                text.parse().map_err(|_| format!("{text:?} cannot be sent in a header"))?,
            ))
        };
        self.0.iter().map(header).collect()
    }
}

/// The method and target of an HTTP request, as in `GET /kv/{key}`.
#[derive(Clone, Debug)]
pub(crate) struct RequestLine<S> {
    pub(crate) method: Method,
    pub(crate) target: Template<S>,
}

impl<'de, S: PlaceholderScope> Deserialize<'de> for RequestLine<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let invalid =
            || D::Error::custom(format!("invalid request {text:?}: write it as in `GET /kv`"));
        let (method, target) = text.split_once(' ').ok_or_else(invalid)?;
        let is_target = ["/", "http://", "https://"].iter().any(|it| target.starts_with(it));
        if !is_target || !method.chars().all(|c| c.is_ascii_uppercase()) {
            return Err(invalid());
        }
        let method = method.parse().map_err(|_| invalid())?;
        Ok(RequestLine { method, target: Template::parse(target).map_err(D::Error::custom)? })
    }
}
