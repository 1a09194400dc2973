//! Doubts about records that were cut off, or skipped although they look like operations.
//!
//! An event that is cut off leaves its operation indeterminate, which is true. A whole operation
//! that is lost may be the write that explains a read. Any lost result may be a wrong one.

use super::{Checked, Doubt, OtherReading, with_indeterminate};
use crate::common::text::one_line;
use crate::history::fields::fragment::{Fragment, Loss};
use crate::history::fields::vocabulary::FunctionKind;
use crate::history::operation::{History, OpId, Operation, Outcome};
use crate::history::value::Value;

/// Maximum number of lost records that are examined one by one.
const MAX_FRAGMENTS: usize = 64;

pub(super) fn doubts(Checked { history, is_violation, .. }: Checked<'_>) -> Vec<Doubt> {
    let fragments = &history.reading.fragments;
    if !is_violation {
        let hiding = fragments.iter().find(|fragment| may_hide_violation(history, fragment));
        let incomplete =
            |fragment| Doubt { subject: describe(fragment), other: OtherReading::Incomplete };
        return hiding.map(incomplete).into_iter().collect();
    }
    let writes: Vec<&Fragment> =
        fragments.iter().filter(|it| may_be_lost_write(history, it)).collect();
    let mut affected = Vec::new();
    let mut subject = None;
    for fragment in writes.iter().take(MAX_FRAGMENTS) {
        let observers = match writes.len() <= MAX_FRAGMENTS {
            true => possible_observers(history, fragment),
            false => history.operations().filter(is_observer).map(Operation::id).collect(),
        };
        subject = subject.or((!observers.is_empty()).then(|| describe(fragment)));
        affected.extend(observers);
    }
    let weaker = |subject| Doubt {
        subject,
        other: OtherReading::Weaker(with_indeterminate(history, affected)),
    };
    subject.map(weaker).into_iter().chain(open_end(history)).collect()
}

fn describe(fragment: &Fragment) -> String {
    let (cause, remedy) = match fragment.loss {
        Loss::CutOff => ("is cut off", "complete it"),
        Loss::Skipped => {
            ("looks like an operation, but was skipped", "give it the fields of the others")
        }
    };
    format!("line {}, which {cause}; {remedy}, or delete it if it had no effect", fragment.line)
}

fn is_plain_update(fragment: &Fragment) -> bool {
    fragment.kind() == Some(FunctionKind::Update)
}

/// Returns whether the history may have a violation once it includes `fragment`.
fn may_hide_violation(history: &History, fragment: &Fragment) -> bool {
    // Without its result, an operation that is cut off is indeterminate, and so needs no explanation.
    let has_result =
        match history.unused.has_whole_operations && fragment.kind() != Some(FunctionKind::Read) {
            true => fragment.has_output,
            false => fragment.has_output || fragment.has_value,
        };
    !fragment.is_unacknowledged
        && (fragment.loss == Loss::Skipped || has_result && !is_plain_update(fragment))
}

fn may_be_lost_write(history: &History, fragment: &Fragment) -> bool {
    let is_missing = history.unused.has_whole_operations || fragment.loss == Loss::Skipped;
    is_missing && fragment.kind() != Some(FunctionKind::Read)
}

/// Returns whether the result of `operation` may depend on the state.
fn is_observer(operation: &Operation<'_>) -> bool {
    let has_result = !operation.output().is_nil() && operation.output_id() != operation.input_id();
    operation.outcome() == Outcome::Ok
        && (has_result || FunctionKind::of(operation.f()) != FunctionKind::Update)
}

/// Returns the operations that may have observed the effect of `fragment`.
fn possible_observers(history: &History, fragment: &Fragment) -> Vec<OpId> {
    let has_key = |operation: &Operation<'_>| match (&fragment.key, operation.key()) {
        (Some(spelling), Some(key @ (Value::Text(_) | Value::Int(_)))) => {
            key.name() == *spelling || spelling.contains('\\')
        }
        _ => true,
    };
    let observers: Vec<Operation<'_>> =
        history.operations().filter(is_observer).filter(has_key).collect();
    // If only reads observe the key, a write explains only those that have its value.
    let is_write = matches!(fragment.f.as_deref(), Some("write" | "w" | "put"));
    let are_reads = observers.iter().all(|it| FunctionKind::of(it.f()) == FunctionKind::Read);
    let written =
        fragment.value.as_deref().filter(|it| is_write && are_reads && !it.contains('\\'));
    let may_have_value = |read: &&Operation<'_>| match (written, read.output()) {
        (Some(spelling), Value::Text(text)) => text.starts_with(spelling),
        (Some(spelling), Value::Int(number)) => spelling.parse() == Ok(number as f64),
        (Some(_), Value::Nil) => false,
        _ => true,
    };
    observers.iter().filter(may_have_value).map(|read| read.id()).collect()
}

/// Returns a doubt about a violation, if the file's last word may be the start of a longer key or value that other
/// operations have.
fn open_end(history: &History) -> Option<Doubt> {
    let (line, word) = history.reading.open_end.as_ref()?;
    let is_last = |it: &Operation<'_>| it.return_place().unwrap_or(it.call_place()).line == *line;
    let last = history.operations().find(is_last)?;
    if word.is_empty() {
        let subject = format!(
            "line {line}, which has no newline, so that its empty result may be cut off; if it is \
             complete, add the newline"
        );
        let is_empty_read =
            FunctionKind::of(last.f()) == FunctionKind::Read && last.output().is_nil();
        let other = is_empty_read.then(|| with_indeterminate(history, [last.id()]))?;
        return Some(Doubt { subject, other: OtherReading::Weaker(other) });
    }
    let is_word = |value: &Value| value.name() == *word;
    let is_longer =
        |value: &Value| value.name().len() > word.len() && value.name().starts_with(word);
    let values = |operation: Operation<'_>| [operation.input(), operation.output()];
    let is_key = last.key().as_ref().is_some_and(is_word);
    let is_value = values(last).iter().any(is_word);
    let has_longer = |other: &Operation<'_>| {
        is_key && other.key().as_ref().is_some_and(is_longer)
            || is_value && other.key_id() == last.key_id() && values(*other).iter().any(is_longer)
    };
    let longer: Vec<Operation<'_>> = history.operations().filter(has_longer).collect();
    if longer.is_empty() {
        return None;
    }
    let subject = format!(
        "line {line}, which has no newline, so that {:?} may be cut off; if it is complete, add the newline",
        one_line(word)
    );
    // A longer result makes only the last operation wrong, and a longer argument its observers.
    let has_effect = FunctionKind::of(last.f()) != FunctionKind::Read;
    let observers = longer.into_iter().filter(|other| has_effect && is_observer(other));
    let other = with_indeterminate(history, observers.chain([last]).map(Operation::id));
    Some(Doubt { subject, other: OtherReading::Weaker(other) })
}
