//! Suggests a `--map` for records whose fields have other names. Only messages depend on this.

use std::collections::BTreeMap;

use super::flat_record::{FlatRecord, ROOT};
use crate::common::text::quote;
use crate::history::event::EventType;
use crate::history::fields::mapping::{Mapping, RecordField};
use crate::history::fields::outcome_words::{Signal, Status, parse_phase};
use crate::history::fields::vocabulary::{FIELD_SYNONYMS, RESULT_SYNONYMS, is_named};
use crate::history::rows::unused_fields::standard_field_for_synonym;
use crate::history::value::Value;

/// Number of records from whose fields a mapping is suggested.
pub(crate) const MAX_SAMPLED_RECORDS: usize = 100;

/// Returns a clause that suggests a `--map` for every field that `records` lack under `mapping`, if
/// there is a suggestion for one of the `needed` fields.
pub(crate) fn suggest_mapping(
    mapping: &Mapping,
    records: &[Value],
    needed: &[RecordField],
) -> Option<String> {
    let mut suggestion =
        Suggestion::of(mapping, &records[..records.len().min(MAX_SAMPLED_RECORDS)]);
    if let Some((name, inner)) = suggestion.inner_records() {
        let advice = suggest_mapping(mapping, inner, &RecordField::all())
            .map(|advice| format!("; {advice}"));
        let path = quote(format!(".{name}"));
        return Some(format!(
            "to check the records inside it, extract them, as with jq {path}{}",
            advice.unwrap_or_default()
        ));
    }
    suggestion.assign_fields();
    let mut entries = Vec::new();
    for (field, path) in &suggestion.entries {
        entries.push(format!("{}={path}", field.name()));
        if *field == RecordField::Call && path.to_lowercase().ends_with("ms") && !mapping.has_unit()
        {
            entries.push("time-unit=ms".to_owned());
        }
    }
    let is_helpful = suggestion.entries.iter().any(|(field, _)| needed.contains(field));
    is_helpful.then(|| {
        format!("to read the fields by their names, add --map {}", quote(entries.join(",")))
    })
}

struct Suggestion<'a> {
    mapping: &'a Mapping,
    /// The [bits](RecordField::bit) of the fields that some path supplies.
    supplied: u32,
    /// The paths that supply no field, each with its values other than nil.
    unused: BTreeMap<String, Vec<&'a Value>>,
    entries: Vec<(RecordField, String)>,
}

impl<'a> Suggestion<'a> {
    fn of(mapping: &'a Mapping, records: &'a [Value]) -> Self {
        let members =
            |value: &'a Value| if let Value::Map(members) = value { &members[..] } else { &[] };
        let mut unused: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
        let mut add = |path, value: &'a Value| {
            unused.entry(path).or_default().extend((!value.is_nil()).then_some(value));
        };
        let mut flat = FlatRecord::new(mapping);
        for record in records {
            flat.set_value(ROOT, record.clone());
            for (name, value) in members(record) {
                add(name.name(), value);
                for (member, inner) in members(value) {
                    add(format!("{}.{}", name.name(), member.name()), inner);
                }
            }
        }
        let mut supplied = 0;
        for column in flat.columns().iter().filter(|column| column.used_by != 0) {
            let values = unused.remove(&column.name).unwrap_or_default();
            let is_wrapped_result = is_named(&column.name, RESULT_SYNONYMS)
                && !mapping.has_entry_for(RecordField::Output)
                && values.iter().any(|value| !members(value).is_empty());
            if !is_wrapped_result {
                supplied |= column.used_by;
                unused.retain(|path, _| !path.starts_with(&format!("{}.", column.name)));
            }
        }
        unused.retain(|_, values| !values.iter().any(|value| matches!(value, Value::Map(_))));
        Suggestion { mapping, supplied, unused, entries: Vec::new() }
    }

    /// Returns the path and the items of the longest list of maps, if the records only wrap others.
    fn inner_records(&self) -> Option<(&str, &[Value])> {
        let lists = self
            .unused
            .iter()
            .filter_map(|(path, values)| Some((&**path, values.first()?.as_list()?)));
        let of_maps = lists.filter(|(_, items)| matches!(items.first(), Some(Value::Map(_))));
        of_maps.max_by_key(|(_, items)| items.len()).filter(|_| self.supplied == 0)
    }

    fn assign_fields(&mut self) {
        let in_result = |path: &str| {
            path.split_once('.').is_some_and(|(outer, _)| is_named(outer, RESULT_SYNONYMS))
        };
        let is_outcome = |value: &&Value| value.as_text().and_then(Status::of_word).is_some();
        let is_invocation = |value: &&Value| {
            value.as_text().and_then(|word| EventType::from_any_case(word).or(parse_phase(word)))
                == Some(EventType::Invoke)
        };
        self.assign(RecordField::Output, |path, _| {
            in_result(path) && is_named(path, "value val v")
        });
        self.unused.retain(|path, _| !in_result(path));
        self.assign(RecordField::Type, |path, values| {
            is_named(path, "kind type") && values.iter().any(is_invocation)
        });
        if self.supplied & RecordField::Type.bit() != 0 {
            self.assign(RecordField::CallId, is_call_id);
        }
        for (field, synonyms) in FIELD_SYNONYMS {
            synonyms
                .split(' ')
                .for_each(|synonym| self.assign(field, |path, _| is_named(path, synonym)));
        }
        if self.supplied & RecordField::Call.bit() == 0 {
            self.assign(RecordField::Time, |path, _| {
                standard_field_for_synonym(path) == Some(RecordField::Time)
            });
            self.assign(RecordField::CallId, is_call_id);
        }
        self.assign(RecordField::Output, |path, values| {
            is_named(path, RESULT_SYNONYMS) && !values.iter().all(is_outcome)
        });
        if self.unused.keys().all(|path| Signal::of_field(path).is_none()) {
            self.assign(RecordField::Outcome, |_, values| {
                !values.is_empty() && values.iter().all(is_outcome)
            });
        }
    }

    /// Gives `field` the first unused path that `fits`, unless it has one.
    fn assign(&mut self, field: RecordField, fits: impl Fn(&str, &[&Value]) -> bool) {
        let is_missing = self.supplied & field.bit() == 0 && !self.mapping.is_given(field);
        if let Some((path, _)) =
            self.unused.iter().find(|(path, values)| is_missing && fits(path, values))
        {
            let path = path.clone();
            self.unused.remove(&path);
            self.supplied |= field.bit();
            self.entries.push((field, path));
        }
    }
}

/// Returns whether the `values` of the field at `path` pair each call with its return.
fn is_call_id(path: &str, values: &[&Value]) -> bool {
    let counts = values.iter().map(|value| values.iter().filter(|other| *other == value).count());
    let has_digit = |value: &&Value| value.name().contains(char::is_numeric);
    is_named(path, "id op opid callid requestid")
        && values.iter().all(has_digit)
        && counts.max() == Some(2)
}
