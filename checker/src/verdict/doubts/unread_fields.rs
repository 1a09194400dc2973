//! Doubts about fields that were not read, but look like an outcome or a part of the key.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{Checked, Doubt, OtherReading, with_indeterminate};
use crate::common::text::{one_line, quote};
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::Status;
use crate::history::fields::vocabulary::{FunctionKind, is_named};
use crate::history::operation::{History, Operation, Outcome};
use crate::history::rows::unused_fields::{UnusedField, standard_field_for_synonym};
use crate::history::value::Value;
use crate::verdict::spec::Spec;

/// Names of fields that divide a store's keys into separate sets.
const KEY_SPACES: &str = "bucket table namespace ns keyspace collection database db tenant shard \
    partition topic queue column row path prefix";
/// Names of flags that say that an operation took effect.
const SUCCESS_FLAGS: &str = "ok success successful succeeded applied swapped committed acked \
    acknowledged accepted stored written updated done matched";
/// Maximum number of different values of a field that holds an outcome.
const MAX_OUTCOME_VALUES: usize = 16;

/// Returns the unread fields that have several values, or that only some operations of a function
/// have.
pub(in crate::verdict) fn varying(history: &History) -> impl Iterator<Item = &UnusedField> {
    history.unused.fields().iter().filter(|field| {
        let first = field.values().next().map(|(_, value)| value);
        if field.values().any(|(_, value)| Some(value) != first) {
            return true;
        }
        let values = ValuesByLine::of(field);
        let mut is_present = FxHashMap::default();
        history.operations().any(|operation| {
            let has_field = values.of_operation(operation).is_some();
            *is_present.entry(operation.function_id()).or_insert(has_field) != has_field
        })
    })
}

/// Returns the unread fields that the user has not declared irrelevant.
fn open_fields<'a>(spec: &'a Spec, history: &'a History) -> impl Iterator<Item = &'a UnusedField> {
    let is_ignored = |name: &str| spec.map.iter().flat_map(|map| &map.ignored).any(|it| it == name);
    history.unused.fields().iter().filter(move |field| !is_ignored(&field.name))
}

struct ValuesByLine<'a>(FxHashMap<u32, &'a str>);

impl<'a> ValuesByLine<'a> {
    fn of(field: &'a UnusedField) -> Self {
        ValuesByLine(field.values().collect())
    }

    fn of_operation(&self, operation: Operation<'_>) -> Option<&'a str> {
        let mut places = [operation.call_place()].into_iter().chain(operation.return_place());
        places.find_map(|place| self.0.get(&place.line).copied())
    }

    /// Returns the value of the completion, unless a separate invocation has the field too.
    fn of_response(&self, operation: Operation<'_>) -> Option<&'a str> {
        let (call, ret) = (operation.call_place().line, operation.return_place()?.line);
        let value = self.0.get(&ret).copied();
        value.filter(|_| call == ret || self.0.get(&call).copied() != value)
    }
}

/// Returns a doubt for each field that may say that some operations did not succeed.
pub(super) fn doubts_about_outcomes(
    Checked { spec, history, is_violation, .. }: Checked<'_>,
) -> Vec<Doubt> {
    if spec.map.as_ref().is_some_and(|map| map.is_disabled(RecordField::Outcome)) {
        return Vec::new();
    }
    let doubt = |field: &UnusedField| {
        let (values, reader) = unsuccessful_values(field)?;
        let operations = operations_with(history, field, &values);
        let (first, value) = *operations.first()?;
        let subject = format!(
            "the field `{}`, which is {} on line {} and was not read; if it is the outcome, add \
             --map {}, and otherwise --map {}",
            one_line(&field.name),
            one_line(value),
            first.return_place()?.line,
            quote(format!("{}={}", reader.name(), field.name)),
            quote(format!("ignore={}", field.name)),
        );
        if is_violation {
            let weaker = with_indeterminate(history, operations.iter().map(|(it, _)| it.id()));
            return Some(Doubt { subject, other: OtherReading::Weaker(weaker) });
        }
        // A flag with any name may keep a store from being accused, but few say that it has failed.
        let last_word = field.name.rsplit(['.', '_', '-']).next().unwrap_or_default();
        if reader == RecordField::IsOk && !is_named(last_word, SUCCESS_FLAGS) {
            return None;
        }
        let mut other = history.clone();
        let may_have_failed = |value: &str| Status::of_word(value) != Some(Status::Indeterminate);
        let failed = operations.iter().filter(|(_, value)| may_have_failed(value));
        failed.for_each(|(operation, _)| other.mark_failed(operation.id()));
        Some(Doubt { subject, other: OtherReading::Different(other) })
    };
    open_fields(spec, history).filter_map(doubt).collect()
}

/// Returns the values of `field` that may mean a failure, and the entry of `--map` that reads it.
fn unsuccessful_values(field: &UnusedField) -> Option<(Vec<&str>, RecordField)> {
    let mut values = BTreeSet::new();
    for (_, value) in field.values() {
        if values.insert(value) && values.len() > MAX_OUTCOME_VALUES {
            return None;
        }
    }
    let is_unsuccessful = |word: &str| Status::of_word(word) > Some(Status::Absent);
    let (values, reader) = match values.iter().all(|value| matches!(*value, "true" | "false")) {
        true if is_unsuccessful(&field.name) => (vec!["true"], RecordField::IsUnknown),
        true => (vec!["false"], RecordField::IsOk),
        false => (
            values.into_iter().filter(|word| is_unsuccessful(word)).collect(),
            RecordField::Outcome,
        ),
    };
    // A log level is no outcome, although it may be `info` or `error`.
    (!values.is_empty() && !is_named(&field.name, "level severity loglevel"))
        .then_some((values, reader))
}

/// Returns the successful operations whose response has one of `values` in `field`, with that value.
fn operations_with<'a>(
    history: &'a History,
    field: &'a UnusedField,
    values: &[&str],
) -> Vec<(Operation<'a>, &'a str)> {
    let by_line = ValuesByLine::of(field);
    let mut by_function: FxHashMap<&str, Vec<(Operation<'a>, Option<&'a str>)>> =
        FxHashMap::default();
    for operation in history.operations().filter(|it| it.outcome() == Outcome::Ok) {
        let value = by_line.of_response(operation).filter(|value| values.contains(value));
        by_function.entry(operation.f()).or_default().push((operation, value));
    }
    let is_flag = matches!(values, ["true" | "false"]);
    let mut found = Vec::new();
    for (f, operations) in by_function {
        let kind = FunctionKind::of(f);
        // A flag that every write has is a setting, and that of a read says how it was served.
        let is_setting = operations.len() > 1
            && !kind.is_conditional()
            && operations.iter().all(|(_, value)| value.is_some());
        if !(is_flag && (is_setting || kind == FunctionKind::Read)) {
            found.extend(operations.into_iter().filter_map(|(it, value)| Some((it, value?))));
        }
    }
    crate::common::sort::by_key(&mut found, |(operation, _)| operation.id().0);
    found
}

/// Returns a doubt for each field that may tell different objects apart, and one for all of them.
pub(super) fn doubts_about_keys(
    Checked { spec, history, is_violation, .. }: Checked<'_>,
) -> Vec<Doubt> {
    if spec.map.as_ref().is_some_and(|map| map.is_disabled(RecordField::Key)) {
        return Vec::new();
    }
    let fields: Vec<&UnusedField> =
        open_fields(spec, history).filter(|field| is_like_key(history, field)).collect();
    // A line identifies no operation in merged files, so their other reading cannot be built.
    if history.unused.is_of_several_files {
        let subject = describe_key_fields(spec, history, &fields);
        let doubt = Doubt { subject, other: OtherReading::Incomplete };
        return if is_violation && !fields.is_empty() { vec![doubt] } else { Vec::new() };
    }
    let doubt = |fields: &[&UnusedField]| {
        let values: Vec<ValuesByLine<'_>> = fields.iter().map(|it| ValuesByLine::of(it)).collect();
        let mut other = history.clone();
        for operation in history.operations() {
            let part = |field: &ValuesByLine<'_>| {
                field.of_operation(operation).map_or(Value::Nil, Value::text)
            };
            let key = values.iter().map(part).chain(operation.key());
            other.set_key(operation.id(), &Value::list(key));
        }
        let subject = describe_key_fields(spec, history, fields);
        Doubt { subject, other: OtherReading::Different(other) }
    };
    let together = (fields.len() > 1).then_some(&fields[..]);
    fields.chunks(1).chain(together).map(doubt).collect()
}

fn is_like_key(history: &History, field: &UnusedField) -> bool {
    let first = field.values().next().map(|(_, value)| value);
    // The path of a request may name only its function, as `/put` does.
    let is_endpoint = || {
        let values = ValuesByLine::of(field);
        let mut paths = FxHashMap::default();
        history.operations().all(|operation| {
            let path = values.of_operation(operation);
            *paths.entry(operation.function_id()).or_insert(path) == path
        })
    };
    (is_named(&field.name, KEY_SPACES)
        || standard_field_for_synonym(&field.name) == Some(RecordField::Key))
        && field.values().any(|(_, value)| Some(value) != first)
        && !(is_named(&field.name, "path") && is_endpoint())
}

fn describe_key_fields(spec: &Spec, history: &History, fields: &[&UnusedField]) -> String {
    let names: Vec<String> = fields.iter().map(|field| field.name.to_string()).collect();
    let mut parts = names.clone();
    if history.operations().any(|operation| operation.key_id().is_some()) {
        let sources = spec.map.clone().unwrap_or_default().paths(RecordField::Key);
        parts.extend(sources.into_iter().next().unwrap_or_default());
    }
    let ignored: Vec<String> = names.iter().map(|name| format!("ignore={name}")).collect();
    format!(
        "the unread `{}`; if that tells objects apart, add --map {}, and otherwise --map {}",
        one_line(names.join("` and `")),
        quote(format!("key={}", parts.join("+"))),
        quote(ignored.join(","))
    )
}
