//! Detects unknown fields that could change the verdict if they were ignored.
//!
//! Extra fields are normal. They are an error only if the history has no value, key or time at all,
//! and an extra field may hold it under another name.

use super::mapping::RecordField;
use crate::history::error::{LocatedProblem, Position, Problem};
use crate::history::loading::batch::{EventRow, InternTables};
use crate::history::value::intern::ValueId;

/// Fields that Jepsen, Maelstrom and loggers add, and that never hold the value.
const IGNORED_FIELDS: &str = "exception debug sub-index op-index link trial latency duration \
                        thread host level logger msg message";
const KEY_ALIASES: &str = "k keys keyid keyname register reg object obj objectid";
const TIME_ALIASES: &str = "t ts at timestamp timens timeus timems timenanos timestampns timestampus \
                     timestampms nanos datetime walltime";
/// Names under which other recorders store the result of a read.
const RESULT_ALIASES: &str = "result results res response returned ret out";
/// Operation names that take no argument and return no result.
const FUNCTIONS_WITHOUT_VALUE: [&str; 4] = ["acquire", "release", "lock", "unlock"];
/// Maximum number of unknown field names to remember. Twice as many are allowed for names that may
/// denote a key or a time.
const MAX_UNKNOWN_FIELDS: usize = 8;

/// Returns the key or time field if `name` is a common synonym for it, ignoring case and
/// punctuation.
fn standard_field_for_synonym(name: &str) -> Option<RecordField> {
    let last = name.rsplit('.').next().unwrap_or(name);
    let letters = || last.bytes().filter(u8::is_ascii_alphanumeric).map(|b| b.to_ascii_lowercase());
    let is_in = |names: &str| names.split(' ').any(|known| letters().eq(known.bytes()));
    if is_in(KEY_ALIASES) || is_in("key") {
        Some(RecordField::Key)
    } else {
        (is_in(TIME_ALIASES) || is_in("time")).then_some(RecordField::Time)
    }
}

/// Returns whether a fast parser that meets the unknown field `name` must fall back to the general
/// parser, because the field may be a standard one under another spelling.
pub(crate) fn needs_general_parser(name: &str) -> bool {
    match RecordField::from_event_field_name(name) {
        Some(field) => field.name() != name,
        None => standard_field_for_synonym(name).is_some(),
    }
}

/// Tracks the unknown fields of client events, and which standard fields are present.
#[derive(Debug, Default)]
pub(crate) struct UnusedFields {
    /// Each unknown field name, with the line of its first occurrence.
    names: Vec<(String, u32)>,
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

    /// Records that the event on `line` has the unused field `name`.
    pub(crate) fn record_unused_field(&mut self, name: &str, line: u32) {
        if self.names.iter().any(|(known, _)| known == name)
            || IGNORED_FIELDS.split(' ').any(|ordinary| ordinary == name)
        {
            return;
        }
        let limit = if standard_field_for_synonym(name).is_some() {
            2 * MAX_UNKNOWN_FIELDS
        } else {
            MAX_UNKNOWN_FIELDS
        };
        if self.names.len() < limit {
            self.names.push((name.to_owned(), line));
        }
    }

    /// Merges the fields recorded for a later part of the file.
    pub(crate) fn merge(&mut self, later: &UnusedFields) {
        later.names.iter().for_each(|(name, line)| self.record_unused_field(name, *line));
        self.mark_present(later.present);
    }

    fn mark_present(&mut self, fields: [bool; 3]) {
        self.present = [0, 1, 2].map(|field| self.present[field] | fields[field]);
    }

    /// Records whether the client events among `rows` have a value, a key and a time.
    pub(crate) fn record_present_fields(&mut self, rows: &[EventRow], tables: &InternTables) {
        for row in rows.iter().filter(|row| row.client().is_some()) {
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
        for (field, _) in Self::TRACKED_FIELDS.into_iter().zip(self.present).filter(|(_, is)| !is) {
            let is_suspect = |name: &str| match standard_field_for_synonym(name) {
                Some(resembled) => resembled == field,
                None => field == RecordField::Value && self.needs_value,
            };
            let suspects: Vec<_> = self.names.iter().filter(|(name, _)| is_suspect(name)).collect();
            let Some((first, line)) = suspects.first() else { continue };
            let names: Vec<_> = suspects.iter().map(|(name, _)| format!("{name:?}")).collect();
            let (field, names, first) = (field.name(), names.join(", "), first.escape_debug());
            let message = format!(
                "no event has a {field}, and {names} would be ignored; specify which field holds \
                 the {field}, as in --map {field}={first}, or confirm that there is none: \
                 --map {field}=none"
            );
            return Err((Some(Position { line: *line, column: None }), Problem::Event(message)));
        }
        let is_result =
            |name: &str| RESULT_ALIASES.split(' ').any(|it| it.eq_ignore_ascii_case(name));
        let result = self.names.iter().find(|(name, _)| is_result(name));
        if let (Some((name, line)), Some(false)) = (result, self.has_read_value) {
            let message = format!(
                "no read has a value, and {name:?} would be ignored; if that field holds the \
                 result, add --map 'value={name}|value'"
            );
            return Err((Some(Position { line: *line, column: None }), Problem::Event(message)));
        }
        Ok(())
    }
}
