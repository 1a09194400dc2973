//! Converts stored files to the current format. No other module knows the names or shapes of
//! earlier releases, except the converter of node data in `rashomon-stores`, and the second spellings
//! of function names in `rashomon-nemesis`, which only a binary's symbols can resolve.
//!
//! A stored file has a [`FormatNumber`], and is upgraded once, where it is opened. Formats 1 to 8,
//! up to release 0.7.0, recorded no number, and nor do the files that users write. So the functions
//! here go by a file's contents, and leave a current file unchanged.
//!
//! | module | files |
//! |---|---|
//! | `plan`, [`scenario`], `results` | those of one run |
//! | [`history`] | the fault events of a history |
//! | [`campaign`], `timeline` | the plans and logs of campaigns and hunts, and campaign files |
//! | [`comparison`], [`shards`] | `comparison.json`, and the results of `--shard` |
//! | `inputs` | the saved copies of a project's files |
//! | `known_issues` | files of known issues |
//! | `prose` | the facts that all of these held only as text |
//! | [`verbs`], `command` | the schedules and commands in all of these |
//!
//! No conversion can supply what a release did not record. These stay optional, and their readers
//! do without them: the evidence, measures and basis of a campaign's run, a campaign's known issues,
//! a hunt's reasons for omitted faults, the kinds in a shard of seeds, the operations in the plan of a
//! simulated run, the root of a run's inputs, and a journal's origin.

pub mod campaign;
mod command;
pub mod comparison;
pub mod history;
pub(crate) mod inputs;
pub mod known_issues;
pub mod plan;
mod prose;
pub mod results;
pub mod scenario;
pub mod shards;
#[cfg(test)]
mod tests;
mod timeline;
pub mod verbs;

use std::borrow::Cow;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

type JsonObject = Map<String, Value>;

/// Converts the contents of one kind of file, which has no format number, to the current format.
pub type Upgrade = fn(&mut Value);

/// The number of the current format, as a field of a stored file. Any number is read, because a
/// later format is opened as far as it is understood.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "u32", inline))]
pub struct FormatNumber;

impl FormatNumber {
    /// The name of the field.
    pub const KEY: &str = "format_number";
    const CURRENT: u32 = 9;
}

impl Serialize for FormatNumber {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u32(Self::CURRENT)
    }
}

impl<'de> Deserialize<'de> for FormatNumber {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        u32::deserialize(deserializer).map(|_| FormatNumber)
    }
}

/// Returns whether `file` is an object without a format number.
fn is_unnumbered(file: &Value) -> bool {
    file.as_object().is_some_and(|fields| !fields.contains_key(FormatNumber::KEY))
}

/// Converts `file` with `convert`, unless it has a format number.
pub(crate) fn upgrade(file: &mut Value, convert: Upgrade) {
    if is_unnumbered(file) {
        convert(file);
    }
}

/// Returns the text of a JSON file in the current format.
pub fn upgraded_json(json: &[u8], convert: Upgrade) -> serde_json::Result<Cow<'_, [u8]>> {
    #[derive(Deserialize)]
    struct Header {
        format_number: Option<FormatNumber>,
    }
    if serde_json::from_slice::<Header>(json)?.format_number.is_some() {
        return Ok(Cow::Borrowed(json));
    }
    let mut file = serde_json::from_slice(json)?;
    upgrade(&mut file, convert);
    serde_json::to_vec(&file).map(Cow::Owned)
}

/// Parses a JSON file of any format.
///
/// # Errors
/// If `json` does not hold a `T`.
pub fn from_json<T: DeserializeOwned>(json: &[u8], convert: Upgrade) -> serde_json::Result<T> {
    serde_json::from_slice(&upgraded_json(json, convert)?)
}

/// Calls `change` on every object in `value`, the innermost first.
fn for_each_object(value: &mut Value, change: &dyn Fn(&mut JsonObject)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| for_each_object(item, change)),
        Value::Object(object) => {
            object.values_mut().for_each(|field| for_each_object(field, change));
            change(object);
        }
        _ => {}
    }
}

/// Gives the field `old` of `object` the name `current`, unless that field exists too.
fn rename(object: &mut JsonObject, old: &str, current: &str) {
    if let Some(field) = object.remove(old) {
        object.entry(current).or_insert(field);
    }
}

/// Replaces `field` with the result of `change`, if it is a string.
fn change_text(field: Option<&mut Value>, change: impl Fn(&str) -> String) {
    let Some(field) = field else { return };
    if let Value::String(text) = field {
        *text = change(text);
    }
}

/// Returns the elements of `field`, if it is an array.
fn elements(field: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    field.and_then(Value::as_array_mut).into_iter().flatten()
}
