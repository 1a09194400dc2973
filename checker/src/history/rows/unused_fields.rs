//! Tracks the fields that were not read, because they could change the verdict.
//!
//! Extra fields are normal. They are an error only if the history has no value, key or time at all,
//! and an extra field may hold it under another name. Otherwise their values are kept, so that a
//! check can find out whether its verdict depends on them.

use crate::common::text::{prefix_within, quote};
use crate::history::error::{LocatedProblem, Position, Problem};
use crate::history::event::EventType;
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::Signal;
use crate::history::fields::vocabulary::is_jepsen_field;
use crate::history::fields::vocabulary::{FIELD_SYNONYMS, RESULT_SYNONYMS, is_named};
use crate::history::rows::batch::{EventRow, InternTables};
use crate::history::value::intern::ValueId;

/// Fields that loggers add, and that never hold the value.
const LOGGER_FIELDS: &str = "latency duration thread host level logger msg message";
const KEY_ALIASES: &str = "k keys keyid keyname register reg object obj objectid";
const TIME_ALIASES: &str = "t ts at timestamp timens timeus timems timenanos timestampns timestampus \
                     timestampms nanos datetime walltime";
/// Operation names that take no argument and return no result.
const FUNCTIONS_WITHOUT_VALUE: [&str; 4] = ["acquire", "release", "lock", "unlock"];
/// Maximum number of unknown fields to remember. Twice as many are allowed for names that may
/// denote a key, a time or an outcome.
const MAX_UNKNOWN_FIELDS: usize = 32;
/// Number of bytes that are kept of each value.
const MAX_VALUE_BYTES: usize = 48;

/// Returns whether `kept` may be only the start of a value. Values are cut between characters.
pub(crate) fn may_be_truncated(kept: &str) -> bool {
    kept.len() + size_of::<char>() > MAX_VALUE_BYTES
}

/// Returns the key or time field if `name` is a common synonym for it, ignoring case and
/// punctuation.
pub(crate) fn standard_field_for_synonym(name: &str) -> Option<RecordField> {
    let is_in = |names: &str| is_named(name, names);
    if is_in(KEY_ALIASES) || is_in("key") {
        Some(RecordField::Key)
    } else {
        (is_in(TIME_ALIASES) || is_in("time")).then_some(RecordField::Time)
    }
}

/// Returns whether a fast parser that meets the unknown field `name` must fall back to the general
/// parser, because the field may be a standard one under another spelling, or must be reported.
pub(crate) fn needs_general_parser(name: &str) -> bool {
    match RecordField::from_event_field_name(name) {
        Some(field) => field.name() != name,
        None => !is_jepsen_field(name),
    }
}

/// A field that was not read, with its values.
#[derive(Clone, Debug)]
pub(crate) struct UnusedField {
    pub(crate) name: String,
    /// The line of each value.
    lines: Vec<u32>,
    /// The start of each value as text, followed by a newline.
    values: String,
}

impl UnusedField {
    /// Returns each line that has the field, with the start of its value.
    pub(crate) fn values(&self) -> impl Iterator<Item = (u32, &str)> {
        self.lines.iter().copied().zip(self.values.split('\n'))
    }
}

/// Tracks the unknown fields of client events, and which standard fields are present.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnusedFields {
    fields: Vec<UnusedField>,
    invocations: usize,
    completions: usize,
    /// Whether each record holds a whole operation.
    pub(crate) has_whole_operations: bool,
    /// Whether the lines are those of several files, and so do not identify a record.
    pub(crate) is_of_several_files: bool,
    /// For each of the value, key and time fields, whether some event has it or `--map` mentions
    /// it.
    pub(crate) present: [bool; 3],
    needs_value: bool,
    /// Whether any read has a non-nil value, or `None` if there are no reads.
    has_read_value: Option<bool>,
}

impl UnusedFields {
    /// The fields that [`UnusedFields::present`] tracks.
    pub(crate) const TRACKED_FIELDS: [RecordField; 3] =
        [RecordField::Value, RecordField::Key, RecordField::Time];

    /// Records that the event on `line` has the unused field `name`, whose value is `value`.
    pub(crate) fn record_unused_field(&mut self, name: &str, value: &str, line: u32) {
        if let Some(field) = self.field_named(name) {
            let start = prefix_within(value, MAX_VALUE_BYTES).split('\n').next();
            field.values.extend([start.unwrap_or_default(), "\n"]);
            field.lines.push(line);
        }
    }

    /// Returns the entry for the field `name`, unless it is not to be remembered.
    fn field_named(&mut self, name: &str) -> Option<&mut UnusedField> {
        if let Some(known) = self.fields.iter().position(|field| field.name == name) {
            return Some(&mut self.fields[known]);
        }
        let is_important =
            || standard_field_for_synonym(name).is_some() || Signal::of_field(name).is_some();
        let has_room = self.fields.len() < MAX_UNKNOWN_FIELDS
            || self.fields.len() < 2 * MAX_UNKNOWN_FIELDS && is_important();
        if !has_room || is_jepsen_field(name) {
            return None;
        }
        let name = name.to_owned();
        self.fields.push(UnusedField { name, lines: Vec::new(), values: String::new() });
        self.fields.last_mut()
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.name.eq_ignore_ascii_case(name))
    }

    /// Merges the fields recorded for a later part of the file.
    pub(crate) fn merge(&mut self, later: UnusedFields) {
        for UnusedField { name, lines, values } in later.fields {
            if let Some(field) = self.field_named(&name) {
                field.lines.extend(lines);
                field.values += &values;
            }
        }
        self.has_whole_operations |= later.has_whole_operations;
        self.mark_present(later.present);
    }

    /// Adds the fields of another whole file.
    pub(crate) fn add_file(&mut self, file: UnusedFields) {
        self.invocations += file.invocations;
        self.completions += file.completions;
        self.is_of_several_files = true;
        self.merge(file);
    }

    pub(crate) fn fields(&self) -> &[UnusedField] {
        &self.fields
    }

    /// Returns whether some field says that an operation was no plain success. Only the general
    /// reader interprets such fields.
    pub(crate) fn has_outcomes(&self) -> bool {
        self.fields.iter().any(|field| {
            Signal::of_field(&field.name).is_some_and(|signal| {
                field.values().any(|(_, value)| signal.contradicts_success(value))
            })
        })
    }

    fn mark_present(&mut self, fields: [bool; 3]) {
        self.present = [0, 1, 2].map(|field| self.present[field] | fields[field]);
    }

    /// Records whether the client events among `rows` have a value, a key and a time.
    pub(crate) fn record_present_fields(&mut self, rows: &[EventRow], tables: &InternTables) {
        for row in rows.iter().filter(|row| row.client().is_some()) {
            self.invocations += usize::from(row.kind == EventType::Invoke);
            self.completions += usize::from(row.kind != EventType::Invoke);
            self.mark_present([
                row.value != ValueId::NIL,
                row.key != ValueId::NIL,
                row.time.is_some(),
            ]);
            self.needs_value =
                self.needs_value || !FUNCTIONS_WITHOUT_VALUE.contains(&&**tables.names.get(row.f));
            if self.has_read_value != Some(true)
                && matches!(&**tables.names.get(row.f), "read" | "r" | "get")
            {
                self.has_read_value = Some(row.value != ValueId::NIL);
            }
        }
    }

    /// Fails if the value, key or time is missing from all events, and an unknown field may hold it
    /// under another name.
    pub(crate) fn reject_misnamed_fields(&self) -> Result<(), LocatedProblem> {
        self.find_misnamed_field().map_err(|problem| {
            // Whole operations without a call time are read as completions, so other fields go unread.
            let ret = self.fields.iter().find(|field| field.name == RecordField::Return.name());
            let message = "the record has a `return`, but no `call` time and no invocation; give \
                           each operation the time at which it was sent";
            match ret.filter(|_| self.invocations < self.completions) {
                Some(field) => problem_at_first_value(field, message.to_owned()),
                None => problem,
            }
        })
    }

    fn find_misnamed_field(&self) -> Result<(), LocatedProblem> {
        for (field, _) in Self::TRACKED_FIELDS.into_iter().zip(self.present).filter(|(_, is)| !is) {
            let is_suspect = |name: &str| match standard_field_for_synonym(name) {
                Some(resembled) => resembled == field,
                None => {
                    field == RecordField::Value
                        && self.needs_value
                        && !is_named(name, LOGGER_FIELDS)
                }
            };
            let suspects =
                Vec::from_iter(self.fields.iter().filter(|field| is_suspect(&field.name)));
            let is_other = |name: &str| {
                FIELD_SYNONYMS.iter().any(|(other, names)| *other != field && is_named(name, names))
            };
            let Some(first) = suspects.iter().min_by_key(|suspect| is_other(&suspect.name)) else {
                continue;
            };
            let names = Vec::from_iter(suspects.iter().map(|field| format!("{:?}", field.name)));
            let (field, names) = (field.name(), names.join(", "));
            let entry = quote(format!("{field}={}", first.name));
            let message = format!(
                "no event has a {field}, and {names} would be ignored; specify which field holds \
                 the {field}, as in --map {entry}, or confirm that there is none: \
                 --map {field}=none"
            );
            return Err(problem_at_first_value(first, message));
        }
        let is_result =
            |name: &str| RESULT_SYNONYMS.split(' ').any(|it| it.eq_ignore_ascii_case(name));
        let result = self.fields.iter().find(|field| is_result(&field.name));
        if let (Some(field), Some(false)) = (result, self.has_read_value) {
            let name = &field.name;
            let entry = match self.has_whole_operations {
                true => format!("output={name}"),
                false => format!("'value={name}|value'"),
            };
            let message = format!(
                "no read has a value, and {name:?} would be ignored; if that field holds the \
                 result, add --map {entry}"
            );
            return Err(problem_at_first_value(field, message));
        }
        Ok(())
    }
}

fn problem_at_first_value(field: &UnusedField, message: String) -> LocatedProblem {
    let position = field.lines.first().map(|line| Position { line: *line, column: None });
    (position, Problem::Event(message))
}
