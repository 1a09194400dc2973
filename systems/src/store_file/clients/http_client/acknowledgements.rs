//! Learns the form of a store's acknowledgements from the smoke test.
//!
//! Some stores report an error with status 200. Without a condition in `ok`, only the form of the
//! body tells that from a success: its fields, flags and words, but not its numbers or identifiers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::Value as Json;

use super::super::response::Response;
use super::super::smoke_test::SMOKE_TEST_KEY;

/// The parts of a body that do not vary with the operation, each with its location.
type Form = BTreeSet<String>;

/// The acknowledgements of each table's request. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Acknowledgements(Arc<Mutex<BTreeMap<String, Forms>>>);

#[derive(Debug)]
struct Forms {
    /// The parts that every acknowledgement had.
    required: Form,
    /// The parts that any had.
    allowed: Form,
    is_json_object: bool,
}

impl Acknowledgements {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Forms>> {
        self.0.lock()
    }

    /// Notes that `response` has acknowledged an update of `key` with the request of `table`.
    pub(super) fn learn(&self, table: &str, key: &str, response: &Response) {
        let form = form_of(response, key);
        let mut tables = self.lock();
        let forms = tables.entry(table.to_owned()).or_insert_with(|| Forms {
            required: form.clone(),
            allowed: Form::new(),
            is_json_object: response.body.is_object(),
        });
        forms.required.retain(|part| form.contains(part));
        forms.allowed.extend(form);
    }

    /// Returns whether `response` looks like the acknowledgements of `table`, or none is known.
    pub(super) fn resemble(&self, table: &str, key: &str, response: &Response) -> bool {
        self.lock().get(table).is_none_or(|forms| {
            let form = form_of(response, key);
            form.is_superset(&forms.required) && form.is_subset(&forms.allowed)
        })
    }

    pub(super) fn has_sample(&self, table: &str) -> bool {
        self.lock().contains_key(table)
    }

    /// Returns whether the first acknowledgement of `table` was a JSON object.
    pub(super) fn are_json_objects(&self, table: &str) -> bool {
        self.lock().get(table).is_some_and(|forms| forms.is_json_object)
    }
}

fn form_of(response: &Response, key: &str) -> Form {
    let mut form = Form::new();
    add_parts(&response.body, "", key, &mut form);
    form
}

/// Adds the parts of `json`, which is at the location `path`, to `form`.
fn add_parts(json: &Json, path: &str, key: &str, form: &mut Form) {
    match json {
        Json::Null | Json::Number(_) => {}
        Json::Bool(flag) => {
            form.insert(format!("{path} = {flag}"));
        }
        Json::String(text) => {
            form.extend(fixed_words(text, key).map(|word| format!("{path} = {word}")));
        }
        Json::Array(items) => items.iter().for_each(|item| add_parts(item, path, key, form)),
        Json::Object(fields) => {
            for (name, value) in fields {
                let name: Vec<&str> = fixed_words(name, key).collect();
                let path = format!("{path}/{}", name.join(" "));
                add_parts(value, &path, key, form);
                form.insert(path);
            }
        }
    }
}

/// Returns the words of `text`, without the `key` and without identifiers, which have a digit or `=`.
fn fixed_words<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_=+".contains(letter);
    text.split(is_separator).filter(move |word| {
        let is_identifier = word.contains(|letter: char| letter.is_numeric() || letter == '=');
        !word.is_empty() && !is_identifier && *word != key && !word.contains(SMOKE_TEST_KEY)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_response_with_the_same_fields_flags_and_words_is_an_acknowledgement() {
        for (learnt, same, others) in [
            (&[""][..], "17", &[r#"{"error":"no leader"}"#, "no leader", "false"][..]),
            (&["OK"], "OK\n", &["", "ERR", "not OK"]),
            (&["stored rehearsal at 4f2a"], "stored lock at 91bc", &["no quorum for lock"]),
            (&[r#"{"ok":true}"#], r#"{"ok":true}"#, &[r#"{"ok":false}"#, "{}"]),
            (&[r#"{"error":null}"#], r#"{"error":null}"#, &[r#"{"error":"busy"}"#]),
            (
                &[r#"{"old":null,"made":true}"#, r#"{"old":7,"made":false,"rehearsal":10}"#],
                r#"{"old":3,"made":true,"lock":4}"#,
                &[r#"{"old":3,"made":false,"code":5}"#],
            ),
        ] {
            let known = Acknowledgements::default();
            for body in learnt {
                known.learn("write", SMOKE_TEST_KEY, &Response::new(200, body));
            }
            let resembles = |body| known.resemble("write", "lock", &Response::new(200, body));
            assert!(resembles(same), "{learnt:?}: {same}");
            assert!(!others.iter().any(|body| resembles(body)), "{learnt:?}");
        }
    }
}
