//! Decodes the request and the messages of a watch.

use std::sync::Arc;

use super::{CompletedWatch, EventDetails, WatchResponse};
use crate::collections::{CollectionError, invalid_operation};
use crate::history::operation::Operation;
use crate::history::value::Value;
use crate::model::etcd::VersionedValue;

/// The fields allowed in a watch request, separated by spaces. The checker uses the first four; the
/// others do not affect which events are sent.
const REQUEST_FIELDS: &str =
    "key prefix revision start_revision id watch_id node timeout prev_kv progress_notify";

impl<'a> CompletedWatch<'a> {
    pub(super) fn from_operation(operation: Operation<'a>) -> Result<Self, CollectionError> {
        let request = operation.input();
        let may_select = |value: &Value| !matches!(value, Value::Nil | Value::Bool(false));
        if let Some(name) = find_unknown_field(&request, REQUEST_FIELDS, may_select) {
            let what = format!(
                "unknown field {name:?} in a watch request; rename it to `key`, `prefix` or \
                 `revision`, or remove it"
            );
            return Err(invalid_operation(operation, what));
        }
        let text = |name| map_field(&request, name).map(Value::name);
        let start =
            ["revision", "start_revision"].iter().find_map(|name| map_field(&request, name));
        let from = start.unwrap_or(&request).as_int().filter(|from| *from > 0);
        let (key, prefix) = match (text("key"), text("prefix")) {
            (None, None) => (operation.key().map(|key| key.name()), String::new()),
            (key, prefix) => (key, prefix.unwrap_or_default()),
        };
        let output = operation.output();
        // A message without an `events` field is treated as a progress notification. If such a
        // message has a non-empty list in another field, that list is probably misnamed events, so
        // return an error rather than ignore it.
        let is_non_empty_list =
            |value: &Value| value.as_list().is_some_and(|items| !items.is_empty());
        let messages = output.as_list().unwrap_or_default().iter();
        let mut without_events = messages.filter(|message| map_field(message, "events").is_none());
        if let Some(name) = without_events
            .find_map(|message| find_unknown_field(message, "events", is_non_empty_list))
        {
            let what = format!(
                "a watch response has a list in the unknown field {name:?}; rename that field to \
                 `events`, or remove it"
            );
            return Err(invalid_operation(operation, what));
        }
        let messages =
            output.as_list().map(|messages| messages.iter().map(parse_response).collect());
        let messages: Option<Vec<WatchResponse>> = messages.flatten();
        let messages = messages.ok_or_else(|| {
            let what = "a watch must return a list of messages whose events have the form \
                        [revision, key, value], but the value is";
            invalid_operation(operation, format!("{what} {output}"))
        })?;
        Ok(CompletedWatch { operation, key, prefix, from, messages })
    }
}

fn map_field<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let Value::Map(pairs) = value else { return None };
    let found = pairs
        .iter()
        .find(|(key, _)| key.as_text().is_some_and(|key| key.eq_ignore_ascii_case(name)));
    found.map(|(_, value)| value).filter(|value| !value.is_nil())
}

/// Returns the name of a field of the map `value` that is not in the space-separated list `known`.
/// Fields for whose value `matters` returns false are ignored.
fn find_unknown_field(
    value: &Value,
    known: &str,
    matters: impl Fn(&Value) -> bool,
) -> Option<String> {
    let Value::Map(pairs) = value else { return None };
    let mut names = pairs.iter().filter(|(_, value)| matters(value)).map(|(name, _)| name.name());
    names.find(|name| !known.split(' ').any(|known| known.eq_ignore_ascii_case(name)))
}

fn parse_response(value: &Value) -> Option<WatchResponse> {
    let Value::Map(_) = value else { return None };
    let events = map_field(value, "events").map_or(Some(&[][..]), Value::as_list)?;
    let event = |event: &Value| match event.as_list() {
        Some([revision, key, value] | [revision, key, value, Value::Map(_)]) => {
            Some(((revision.as_int()?, key_text(key)), value.clone()))
        }
        _ => None,
    };
    let details = events.iter().map(|event| parse_details(event.as_list()?.get(3)?)).collect();
    let events: Option<Vec<_>> = events.iter().map(event).collect();
    let revision = map_field(value, "revision").map_or(Some(0), Value::as_int)?;
    Some(WatchResponse { events: events?, details, revision })
}

fn parse_details(value: &Value) -> Option<EventDetails> {
    let is_create = match map_field(value, "is_create") {
        Some(Value::Bool(is_create)) => Some(*is_create),
        _ => None,
    };
    let version = map_field(value, "previous_version").and_then(Value::as_int).unwrap_or(0);
    let previous = map_field(value, "previous").and_then(|pair| match pair.as_list()? {
        [revision, value] => {
            Some(VersionedValue { value: value.clone(), revision: revision.as_int()?, version })
        }
        _ => None,
    });
    matches!(value, Value::Map(_)).then_some(EventDetails { is_create, previous })
}

pub(super) fn key_text(key: &Value) -> Arc<str> {
    match key {
        Value::Text(text) => Arc::clone(text),
        other => other.name().into(),
    }
}
