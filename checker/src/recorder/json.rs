//! Typed histories in the format of all histories, for types that serde knows.
//!
//! What serde makes of an operation is split into a function and a value: `Op::Append(5)` is written as
//! `"f":"Append","value":5`, and `Op::Read` as `"f":"Read","value":null`. With
//! `#[serde(rename_all = "lowercase")]` these are the words of the models that have a name, and
//! `rashomon check` can judge the file as well. What is neither an enum nor text has the function `op`.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::TypedHistory;
use super::typed::event;
use crate::history::{
    Event, EventType, History, LoadError, Operation, Outcome, Place, Process, ReadOptions, Value,
    jsonl, load_file,
};

/// The function of an operation that does not name one.
const NAMELESS: &str = "op";

/// Why a file is no history of these types.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TypedError {
    /// It is no history at all.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// An operation or a result is none of the type that was asked for.
    #[error("{place}: {found} is no {expected}: {error}")]
    Type {
        /// The invocation or the completion.
        place: Place,
        /// What stands there.
        found: String,
        /// The type.
        expected: &'static str,
        /// What serde says.
        error: serde_json::Error,
    },
}

impl<Op: Serialize, Ret: Serialize> TypedHistory<Op, Ret> {
    /// The events of the history, for the models and guarantees that judge a [`History`].
    ///
    /// # Errors
    ///
    /// If serde cannot turn an operation or a result into JSON.
    pub fn events(&self) -> Result<Vec<Event>, serde_json::Error> {
        let mut events: Vec<Event> = Vec::with_capacity(2 * self.len());
        for (operation, (op, ret)) in self.history.operations().zip(&self.operations) {
            let (f, input) = split(serde_json::to_value(op)?)?;
            let process = || Process::Client(operation.process());
            let begun = operation.call_place().event;
            events.push(event(begun, process(), EventType::Invoke, &f, input.clone()));
            if let Some(over) = operation.return_place() {
                let kind = match operation.outcome() {
                    Outcome::Ok => EventType::Ok,
                    Outcome::Fail => EventType::Fail,
                    Outcome::Info => EventType::Info,
                };
                let output = ret.as_ref().map(|ret| value(serde_json::to_value(ret)?));
                let output = output.transpose()?.unwrap_or(input);
                events.push(event(over.event, process(), kind, &f, output));
            }
        }
        crate::sort::by_key(&mut events, |event| event.index);
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        Ok(events)
    }

    /// Writes the history, an event on each line; `docs/history.md` describes the format.
    ///
    /// # Errors
    ///
    /// What the writer fails with, and what serde cannot turn into JSON.
    pub fn write(&self, mut out: impl Write) -> io::Result<()> {
        for event in self.events()? {
            jsonl::write_event(&mut out, &event)?;
        }
        out.flush()
    }
}

impl<Op: DeserializeOwned, Ret: DeserializeOwned> TypedHistory<Op, Ret> {
    /// Reads a history that was [written](Self::write), or recorded by anybody else in one of the
    /// formats that `rashomon check` reads.
    ///
    /// # Errors
    ///
    /// [`TypedError`] naming the file or the line that is wrong.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, TypedError> {
        TypedHistory::from_history(load_file(path.as_ref(), ReadOptions::default())?.history)
    }

    /// Gives the operations of a history these types. One on a key has a pair for a value, as in
    /// `Op::Write(key, value)`.
    ///
    /// # Errors
    ///
    /// [`TypedError::Type`] naming the first line that does not fit.
    pub fn from_history(history: History) -> Result<Self, TypedError> {
        let typed = |operation: Operation<'_>| {
            let op = op(operation)?;
            let ret = match operation.outcome() {
                Outcome::Ok => Some(parse(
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

/// The function and the value of an operation.
fn split(json: Json) -> Result<(Arc<str>, Value), serde_json::Error> {
    match json {
        Json::String(f) => Ok((f.into(), Value::Nil)),
        Json::Object(map) if map.len() == 1 => {
            let (f, json) = map.into_iter().next().expect("there is one");
            Ok((f.into(), value(json)?))
        }
        json => Ok((NAMELESS.into(), value(json)?)),
    }
}

fn value(json: Json) -> Result<Value, serde_json::Error> {
    serde_json::from_value(json)
}

/// The operation that was split into a function and a value.
fn op<Op: DeserializeOwned>(operation: Operation<'_>) -> Result<Op, TypedError> {
    let f = operation.f();
    let input = match operation.key() {
        None => operation.input(),
        Some(key) => Value::list([key, operation.input()]),
    };
    let bare = input.is_nil().then(|| Ok(Json::from(f)));
    let input = serde_json::to_value(input);
    let nameless =
        (f == NAMELESS).then(|| input.as_ref().map_or(Ok(Json::Null), |it| Ok(it.clone())));
    let named = input.map(|input| Json::Object([(f.to_owned(), input)].into_iter().collect()));
    parse(operation.call_place(), bare.into_iter().chain([named]).chain(nameless))
}

/// The first of several spellings that is of the type; if none is, what is wrong with the last.
fn parse<T: DeserializeOwned>(
    place: Place,
    spellings: impl IntoIterator<Item = Result<Json, serde_json::Error>>,
) -> Result<T, TypedError> {
    let (mut found, mut wrong) = (String::new(), None);
    for spelling in spellings {
        let parsed = spelling.and_then(|json| {
            found = json.to_string();
            serde_json::from_value(json)
        });
        match parsed {
            Ok(typed) => return Ok(typed),
            Err(error) => wrong = Some(error),
        }
    }
    let error = wrong.expect("there is a spelling");
    Err(TypedError::Type { place, found, expected: std::any::type_name::<T>(), error })
}
