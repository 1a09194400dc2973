//! Detects unknown fields that could change the verdict if they were ignored.
//!
//! Extra fields are normal. They are an error only if the history has no value, key or time at all,
//! and an extra field may hold it under another name.

use super::batch::{Row, Tables};
use super::error::{LocatedProblem, Position, Problem};
use super::intern::ValueId;
use super::mapping::Field;

/// Fields that Jepsen, Maelstrom and loggers add, and that never hold the value.
const IGNORED_FIELDS: &str = "exception debug sub-index op-index link trial latency duration \
                        thread host level logger msg message";
const KEY_ALIASES: &str = "k keys keyid keyname register reg object obj objectid";
const TIME_ALIASES: &str = "t ts at timestamp timens timeus timems timenanos timestampns timestampus \
                     timestampms nanos datetime walltime";
/// Field names that may hold the result of a read.
const RESULT_ALIASES: &str = "result results res response returned ret out";
/// Functions that need no value.
const VALUELESS: [&str; 4] = ["acquire", "release", "lock", "unlock"];
/// Maximum number of recorded field names. Twice as many are allowed for names that resemble a key
/// or time.
const MAX_NAMES: usize = 8;

/// Returns the field that `name` resembles, ignoring case and punctuation.
fn resembled(name: &str) -> Option<Field> {
    let last = name.rsplit('.').next().unwrap_or(name);
    let letters = || last.bytes().filter(u8::is_ascii_alphanumeric).map(|b| b.to_ascii_lowercase());
    let is_in = |names: &str| names.split(' ').any(|known| letters().eq(known.bytes()));
    if is_in(KEY_ALIASES) || is_in("key") {
        Some(Field::Key)
    } else {
        (is_in(TIME_ALIASES) || is_in("time")).then_some(Field::Time)
    }
}

/// Returns whether a fast parser that does not handle the field `name` must fall back to the
/// general parser.
pub(crate) fn needs_general_parser(name: &str) -> bool {
    match Field::of_event(name) {
        Some(field) => field.name() != name,
        None => resembled(name).is_some(),
    }
}

/// Tracks the unknown fields of client events, and which standard fields are present.
#[derive(Debug, Default)]
pub(super) struct Unused {
    /// Each unknown field name, with the line of its first occurrence.
    names: Vec<(String, u32)>,
    /// For each of [`Unused::FIELDS`], whether some event has it or the mapping specifies it.
    pub(super) present: [bool; 3],
    needs_value: bool,
    /// Whether any read has a value; `None` without reads.
    has_read_value: Option<bool>,
}

impl Unused {
    /// The fields that [`Unused::present`] tracks.
    pub(super) const FIELDS: [Field; 3] = [Field::Value, Field::Key, Field::Time];

    /// Records that the event on `line` has the unused field `name`.
    pub(super) fn add(&mut self, name: &str, line: u32) {
        if self.names.iter().any(|(known, _)| known == name)
            || IGNORED_FIELDS.split(' ').any(|ordinary| ordinary == name)
        {
            return;
        }
        let limit = if resembled(name).is_some() { 2 * MAX_NAMES } else { MAX_NAMES };
        if self.names.len() < limit {
            self.names.push((name.to_owned(), line));
        }
    }

    /// Merges the fields recorded for a later part of the file.
    pub(super) fn merge(&mut self, later: &Unused) {
        later.names.iter().for_each(|(name, line)| self.add(name, *line));
        self.mark_present(later.present);
    }

    fn mark_present(&mut self, fields: [bool; 3]) {
        self.present = [0, 1, 2].map(|field| self.present[field] | fields[field]);
    }

    /// Records which fields the clients' events among `rows` have.
    pub(super) fn observe(&mut self, rows: &[Row], tables: &Tables) {
        for row in rows.iter().filter(|row| row.client().is_some()) {
            self.mark_present([
                row.value != ValueId::NIL,
                row.key != ValueId::NIL,
                row.time.is_some(),
            ]);
            self.needs_value = self.needs_value || !VALUELESS.contains(&&**tables.names.get(row.f));
            if self.has_read_value != Some(true)
                && matches!(&**tables.names.get(row.f), "read" | "r" | "get")
            {
                self.has_read_value = Some(row.value != ValueId::NIL);
            }
        }
    }

    /// Fails if no event has a value, key or time, and an unknown field may hold it.
    pub(super) fn check(&self) -> Result<(), LocatedProblem> {
        for (field, _) in Self::FIELDS.into_iter().zip(self.present).filter(|(_, is)| !is) {
            let is_suspect = |name: &str| match resembled(name) {
                Some(resembled) => resembled == field,
                None => field == Field::Value && self.needs_value,
            };
            let suspects: Vec<_> = self.names.iter().filter(|(name, _)| is_suspect(name)).collect();
            let Some((first, line)) = suspects.first() else { continue };
            let names: Vec<_> = suspects.iter().map(|(name, _)| format!("{name:?}")).collect();
            let (field, names, first) = (field.name(), names.join(", "), first.escape_debug());
            let message = format!(
                "no event has a {field}, and {names} would be ignored; name the field, as in \
                 --map {field}={first}, or confirm that there is none: --map {field}=none"
            );
            return Err((Some(Position { line: *line, column: None }), Problem::Event(message)));
        }
        let is_result =
            |name: &str| RESULT_ALIASES.split(' ').any(|it| it.eq_ignore_ascii_case(name));
        let result = self.names.iter().find(|(name, _)| is_result(name));
        if let (Some((name, line)), Some(false)) = (result, self.has_read_value) {
            let message = format!(
                "no read has a value, and {name:?} would be ignored; name the field: --map 'value={name}|value'"
            );
            return Err((Some(Position { line: *line, column: None }), Problem::Event(message)));
        }
        Ok(())
    }
}
