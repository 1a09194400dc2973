//! A hint about the fields of a violation's operations that were not read.

use std::collections::BTreeSet;

use crate::common::text::{one_line, quote};
use crate::history::fields::mapping::RecordField;
use crate::history::fields::outcome_words::Signal;
use crate::history::fields::vocabulary::{FIELD_SYNONYMS, is_named};
use crate::history::operation::History;
use crate::history::records::flat_record::SIGNAL_FIELDS;
use crate::history::rows::unused_fields::{UnusedField, standard_field_for_synonym};
use crate::verdict::doubts::unread_fields::varying;
use crate::verdict::error::CONVERSION_ADVICE;
use crate::verdict::guarantees::first_violated;
use crate::verdict::report::Report;

/// Maximum number of values that are shown for one field.
const MAX_SHOWN_VALUES: usize = 4;

/// Shows the unread fields of the operations that prove a violation.
pub(crate) fn hint(report: &Report, history: &History) -> Option<String> {
    let violated =
        first_violated(&report.guarantees).filter(|_| !history.unused.is_of_several_files)?;
    let shown = report.counterexample.iter().flat_map(|found| found.shown());
    let operations = shown.chain(&violated.operations);
    let lines = BTreeSet::from_iter(operations.flat_map(|shown| [shown.line, shown.end_line]));
    let describe = |field: &UnusedField| {
        let values = Vec::from_iter(field.values().filter(|(line, _)| lines.contains(line)));
        // The operation that cannot be explained is among the last.
        let last = &values[values.len().saturating_sub(MAX_SHOWN_VALUES)..];
        let located = |(line, value): &(u32, &str)| match *value {
            "" => format!("empty on line {line}"),
            value => format!("{} on line {line}", one_line(value)),
        };
        let located = Vec::from_iter(last.iter().map(located));
        (!located.is_empty()).then(|| {
            let name = one_line(&field.name);
            format!(
                "`{name}` is {}{}",
                located.join(", "),
                advice(field, history).unwrap_or_default()
            )
        })
    };
    let fields = Vec::from_iter(varying(history).filter_map(describe));
    (!fields.is_empty())
        .then(|| format!("these operations have fields that were not read: {}; if one holds a result or an outcome, {CONVERSION_ADVICE}", fields.join("; ")))
}

/// Suggests how to read `field`, judging by its name and by what the history lacks.
fn advice(field: &UnusedField, history: &History) -> Option<String> {
    let name = &field.name;
    let signal = Signal::of_field(name);
    if let Some((outcome, _)) = SIGNAL_FIELDS.iter().find(|(_, known)| Some(*known) == signal) {
        let entry = quote(format!("{}={name}", outcome.name()));
        return Some(format!(" (to read it, add --map {entry})"));
    }
    let resembled = FIELD_SYNONYMS.into_iter().find(|(_, synonyms)| is_named(name, synonyms));
    let standard = match standard_field_for_synonym(name)
        .or(resembled.map(|(standard, _)| standard))
    {
        Some(standard @ (RecordField::Key | RecordField::Process)) => standard,
        Some(RecordField::Time) if !history.unused.has_whole_operations => RecordField::Time,
        _ if history.operations().all(|operation| operation.key_id().is_none()) => RecordField::Key,
        _ => return None,
    };
    let entry = quote(format!("{}={name}", standard.name()));
    Some(format!(" (if that is the {}, add --map {entry})", standard.name()))
}
