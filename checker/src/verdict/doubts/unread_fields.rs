//! Doubts about fields that were not read, but look like an outcome or a part of the key.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{Checked, Doubt, OtherReading, with_indeterminate};
use crate::common::text::{one_line, quote};
use crate::history::formats::mapping::RecordField;
use crate::history::formats::unused_fields::{UnusedField, standard_field_for_synonym};
use crate::history::operation::{History, Operation, Outcome};
use crate::history::records::outcome_words::Status;
use crate::history::records::vocabulary::{FunctionKind, is_named};
use crate::history::value::Value;

/// Names of fields that divide a store's keys into separate sets.
const KEY_SPACES: &str = "bucket table namespace ns keyspace collection database db tenant shard \
    partition topic queue column row path prefix";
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
             --map {}, and otherwise --map outcome=none",
            one_line(&field.name),
            one_line(value),
            first.return_place()?.line,
            quote(format!("{}={}", reader.name(), field.name)),
        );
        if is_violation {
            let weaker = with_indeterminate(history, operations.iter().map(|(it, _)| it.id()));
            return Some(Doubt { subject, other: OtherReading::Weaker(weaker) });
        }
        let mut other = history.clone();
        let may_have_failed = |value: &str| Status::of_word(value) != Some(Status::Indeterminate);
        let failed = operations.iter().filter(|(_, value)| may_have_failed(value));
        failed.for_each(|(operation, _)| other.mark_failed(operation.id()));
        Some(Doubt { subject, other: OtherReading::Different(other) })
    };
    history.unused.fields().iter().filter_map(doubt).collect()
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

/// Returns a doubt for each field that may tell different objects apart.
pub(super) fn doubts_about_keys(Checked { spec, history, .. }: Checked<'_>) -> Vec<Doubt> {
    let is_settled = spec
        .map
        .as_ref()
        .is_some_and(|map| map.is_given(RecordField::Key) || map.is_disabled(RecordField::Key));
    // A line identifies no operation in merged files.
    if is_settled || history.unused.is_of_several_files {
        return Vec::new();
    }
    let is_like_key = |field: &&UnusedField| {
        let first = field.values().next().map(|(_, value)| value);
        (is_named(&field.name, KEY_SPACES)
            || standard_field_for_synonym(&field.name) == Some(RecordField::Key))
            && field.values().any(|(_, value)| Some(value) != first)
    };
    let doubt = |field: &UnusedField| {
        let (values, mut other) = (ValuesByLine::of(field), history.clone());
        for operation in history.operations() {
            let space = Value::text(values.of_operation(operation)?);
            other.set_key(
                operation.id(),
                &Value::list([space, operation.key().unwrap_or_default()]),
            );
        }
        let (entry, otherwise) = match history.operations().any(|it| it.key_id().is_some()) {
            true => (format!("key={}+key", field.name), "key=key"),
            false => (format!("key={}", field.name), "key=none"),
        };
        let subject = format!(
            "the field `{}`, which was not read; if it tells objects apart, add --map {}, and \
             otherwise --map {otherwise}",
            one_line(&field.name),
            quote(entry)
        );
        Some(Doubt { subject, other: OtherReading::Different(other) })
    };
    history.unused.fields().iter().filter(is_like_key).filter_map(doubt).collect()
}
