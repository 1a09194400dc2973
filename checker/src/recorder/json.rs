//! Converts typed histories to and from the common history format, using serde.
//!
//! A serialised operation is split into a function and a value: `Op::Append(5)` is written as
//! `"f":"Append","value":5`, and `Op::Read` as `"f":"Read","value":null`. With `#[serde(rename_all
//! = "lowercase")]`, these can match the functions of the built-in models, so that `rashomon check`
//! can check the file too. An operation that is neither an enum nor a string gets the function
//! `op`.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::typed::{TypedHistory, event};
use crate::history::event::{Event, EventType, Process};
use crate::history::formats::jsonl;
use crate::history::operation::{History, Operation, Outcome, Place};
use crate::history::read::{LoadError, load_for_typed_model};
use crate::history::value::Value;

/// The `f` field written for an operation that serialises as neither an enum variant nor a string.
const DEFAULT_FUNCTION: &str = "op";

/// Error from reading a [`TypedHistory`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TypedError {
    /// The file is not a valid history.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// An operation or result cannot be deserialised as the requested type.
    #[error("{place}: {found} is not a valid {expected}: {error}")]
    Type {
        /// Location of the invocation or completion.
        place: Place,
        /// The recorded value, as JSON.
        found: String,
        /// Name of the requested type.
        expected: &'static str,
        /// The error from serde.
        error: serde_json::Error,
    },
}

impl<Op: Serialize, Ret: Serialize> TypedHistory<Op, Ret> {
    /// Returns the history's events, from which an untyped [`History`] can be built.
    ///
    /// # Errors
    ///
    /// If an operation or result cannot be serialised to JSON.
    pub fn events(&self) -> Result<Vec<Event>, serde_json::Error> {
        let mut events: Vec<Event> = Vec::with_capacity(2 * self.operations.len());
        for (operation, (op, ret)) in self.history.operations().zip(&self.operations) {
            let (f, input) = split_function_and_value(serde_json::to_value(op)?)?;
            let process = || Process::Client(operation.process());
            let invoked_at = operation.call_place().event;
            events.push(event(invoked_at, process(), EventType::Invoke, &f, input.clone()));
            if let Some(completed_at) = operation.return_place() {
                let kind = match operation.outcome() {
                    Outcome::Ok => EventType::Ok,
                    Outcome::Fail => EventType::Fail,
                    Outcome::Info => EventType::Info,
                };
                let output = ret.as_ref().map(|ret| json_to_value(serde_json::to_value(ret)?));
                let output = output.transpose()?.unwrap_or(input);
                events.push(event(completed_at.event, process(), kind, &f, output));
            }
        }
        crate::common::sort::by_key(&mut events, |event| event.index);
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        Ok(events)
    }

    /// Writes the history with one event per line. `docs/history.md` describes the format.
    ///
    /// # Errors
    ///
    /// Any error from `out`, or from serialising to JSON.
    pub(crate) fn write(&self, mut out: impl Write) -> io::Result<()> {
        for event in self.events()? {
            jsonl::write_event(&mut out, &event)?;
        }
        out.flush()
    }
}

impl<Op: DeserializeOwned, Ret: DeserializeOwned> TypedHistory<Op, Ret> {
    /// Reads a history that a [`Recorder`](super::Recorder) saved, or one in any other format that
    /// `rashomon check` reads.
    ///
    /// # Errors
    ///
    /// [`TypedError`] with the file or line that is invalid.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, TypedError> {
        TypedHistory::from_history(load_for_typed_model(path.as_ref())?.history)
    }

    /// Deserialises the operations of `history` as `Op` and `Ret`. The value of a keyed operation
    /// is a pair, as in `Op::Write(key, value)`.
    ///
    /// # Errors
    ///
    /// [`TypedError::Type`] with the first line that cannot be deserialised.
    fn from_history(history: History) -> Result<Self, TypedError> {
        let typed = |operation: Operation<'_>| {
            let op = deserialize_operation(operation)?;
            let ret = match operation.outcome() {
                Outcome::Ok => Some(deserialize_first_match(
                    operation.return_place().unwrap_or(operation.call_place()),
                    [serde_json::to_value(operation.output())],
                )?),
                Outcome::Fail | Outcome::Info => None,
            };
            Ok((op, ret))
        };
        let operations = history.operations().map(typed).collect::<Result<_, TypedError>>()?;
        Ok(TypedHistory { history, operations })
    }
}

/// Splits a serialised operation into its function and value.
fn split_function_and_value(json: Json) -> Result<(Arc<str>, Value), serde_json::Error> {
    match json {
        Json::String(f) => Ok((f.into(), Value::Nil)),
        Json::Object(map) if map.len() == 1 => {
            let (f, json) = map.into_iter().next().expect("the map has one entry");
            Ok((f.into(), json_to_value(json)?))
        }
        json => Ok((DEFAULT_FUNCTION.into(), json_to_value(json)?)),
    }
}

fn json_to_value(json: Json) -> Result<Value, serde_json::Error> {
    serde_json::from_value(json)
}

/// Deserialises an operation from its function and value, reversing [`split_function_and_value`].
fn deserialize_operation<Op: DeserializeOwned>(operation: Operation<'_>) -> Result<Op, TypedError> {
    let f = operation.f();
    let input = match operation.key() {
        None => operation.input(),
        Some(key) => Value::list([key, operation.input()]),
    };
    let bare = input.is_nil().then(|| Ok(Json::from(f)));
    let input = serde_json::to_value(input);
    let nameless =
        (f == DEFAULT_FUNCTION).then(|| input.as_ref().map_or(Ok(Json::Null), |it| Ok(it.clone())));
    let named = input.map(|input| Json::Object([(f.to_owned(), input)].into_iter().collect()));
    deserialize_first_match(operation.call_place(), bare.into_iter().chain([named]).chain(nameless))
}

/// Returns the first of `candidates` that deserialises as `T`, or the error for the last one.
fn deserialize_first_match<T: DeserializeOwned>(
    place: Place,
    candidates: impl IntoIterator<Item = Result<Json, serde_json::Error>>,
) -> Result<T, TypedError> {
    let (mut found, mut last_error) = (String::new(), None);
    for candidate in candidates {
        let parsed = candidate.and_then(|json| {
            found = json.to_string();
            serde_json::from_value(json)
        });
        match parsed {
            Ok(typed) => return Ok(typed),
            Err(error) => last_error = Some(error),
        }
    }
    let error = last_error.expect("there is at least one candidate");
    Err(TypedError::Type { place, found, expected: std::any::type_name::<T>(), error })
}
