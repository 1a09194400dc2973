//! A hint about the fields of a violation's operations that were not read.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::common::text::{one_line, quote};
use crate::history::History;
use crate::history::formats::mapping::RecordField;
use crate::history::formats::unused_fields::{
    UnusedField, may_be_truncated, standard_field_for_synonym,
};
use crate::history::records::outcome_words::parse_flag;
use crate::history::records::vocabulary::{FIELD_SYNONYMS, is_named};
use crate::verdict::Report;
use crate::verdict::guarantees::first_violated;

/// Maximum number of values that are shown for one field.
const MAX_SHOWN_VALUES: usize = 4;
/// Maximum number of distinct values of a field that may be a status.
const MAX_STATUSES: usize = 8;

/// Shows the unread fields of the operations that prove a violation, each with a `--map` that would
/// read it.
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
            format!("`{name}` is {} ({})", located.join(", "), advice(field, history))
        })
    };
    let fields = Vec::from_iter(history.unused.varying().filter_map(describe));
    (!fields.is_empty())
        .then(|| format!("these operations have fields that were not read: {}", fields.join("; ")))
}

/// Suggests how to read `field`, judging by its name and its values.
fn advice(field: &UnusedField, history: &History) -> String {
    let name = &field.name;
    let map = |entry: &str| format!("add --map {}", quote(format!("{entry}={name}")));
    let resembled = FIELD_SYNONYMS.into_iter().find(|(_, synonyms)| is_named(name, synonyms));
    match standard_field_for_synonym(name).or(resembled.map(|(standard, _)| standard)) {
        Some(standard @ (RecordField::Key | RecordField::Process)) => {
            return format!("if that is the {}, {}", standard.name(), map(standard.name()));
        }
        Some(RecordField::Time) if !history.unused.has_whole_operations => {
            return format!("if that is the time, {}", map("time"));
        }
        _ => {}
    }
    let mut counts: FxHashMap<&str, usize> = FxHashMap::default();
    for (_, value) in field.values() {
        *counts.entry(value).or_default() += 1;
        if counts.len() > MAX_STATUSES {
            return format!("if that is the result, {}", map("output"));
        }
    }
    if counts.keys().all(|value| parse_flag(value).is_some()) {
        return format!(
            "if true means that the outcome is unknown, {}; if it means success, {}; if it means \
             that a read found a value, {}",
            map("is-unknown"),
            map("is-ok"),
            map("is-found")
        );
    }
    let is_expressible = |value: &str| !may_be_truncated(value) && !value.contains(',');
    let usual = counts.iter().max_by_key(|(value, count)| (**count, **value));
    let outcome = match usual.map(|(value, _)| value.trim()) {
        Some(usual) if counts.len() > 1 && !usual.is_empty() && is_expressible(usual) => format!(
            "if only {} means success, add --map {}",
            one_line(usual),
            quote(format!("outcome={name},ok={usual}"))
        ),
        _ => format!("if that is an error, {}", map("error")),
    };
    format!("{outcome}; if it is the result, {}", map("output"))
}
