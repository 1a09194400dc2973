//! Decodes the values of log operations: transaction steps, acknowledgements, records and keys.

use super::super::{CollectionError, invalid_operation};
use crate::history::{Operation, Value};

/// One step of a transaction in Jepsen's notation.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step<'v> {
    /// `[send key value]`. The value is a message in an invocation and an acknowledgement in a completion.
    Send(&'v Value, &'v Value),
    /// `[poll]` in an invocation, `[poll {key records}]` in a completion.
    Poll(Option<&'v Value>),
}

/// Returns the steps of `value`, or `None` if it is not a non-empty list of steps.
pub(super) fn steps(value: &Value) -> Option<Vec<Step<'_>>> {
    let steps = value.as_list().filter(|steps| !steps.is_empty())?;
    steps.iter().map(step).collect()
}

fn step(value: &Value) -> Option<Step<'_>> {
    let (f, arguments) = value.as_list()?.split_first()?;
    match (f.as_text()?, arguments) {
        ("send", [key, value]) => Some(Step::Send(key, value)),
        ("poll", [] | [_]) => Some(Step::Poll(arguments.first())),
        _ => None,
    }
}

/// Decodes an offset, which JavaScript clients give as text.
fn offset_of(value: &Value) -> Option<i64> {
    value.as_int().or_else(|| value.as_text()?.parse().ok())
}

/// Returns the offset, if known, and the message of a send with input `sent` and result `output`.
pub(super) fn acknowledged<'v>(sent: &'v Value, output: &'v Value) -> (Option<i64>, &'v Value) {
    // Check for an echoed message first, because a message may itself look like an offset or a
    // pair.
    if output == sent {
        return (None, sent);
    }
    match (output, output.as_list()) {
        (_, Some([offset @ (Value::Int(_) | Value::Nil), message])) => {
            (offset.as_int(), if message.is_nil() { sent } else { message })
        }
        (_, Some([offset, message])) if message == sent => (offset_of(offset), sent),
        _ if sent.is_nil() => (None, output),
        (Value::Map(fields), _) => {
            let offset = fields.iter().find(|(name, _)| name.as_text() == Some("offset"));
            (offset.and_then(|(_, offset)| offset_of(offset)), sent)
        }
        _ => (output.as_int(), sent),
    }
}

/// Decodes the `[[offset message] …]` that `operation` returned. `nil` is an empty list.
pub(super) fn records<'v>(
    operation: Operation<'_>,
    value: &'v Value,
) -> Result<Vec<(i64, &'v Value)>, CollectionError> {
    if value.is_nil() {
        return Ok(Vec::new());
    }
    let record = |record: &'v Value| match record.as_list()? {
        [offset, message] => Some((offset_of(offset)?, message)),
        _ => None,
    };
    value.as_list().and_then(|list| list.iter().map(record).collect()).ok_or_else(|| {
        let f = operation.f();
        let what = format!("a {f} needs a list of [offset message], but the value is {value}");
        invalid_operation(operation, what)
    })
}

/// Returns the name of the log that `operation` addresses. `inner` is a key inside its value.
///
/// Names are text, so the key `4` equals the JSON object key `"4"`. An event key that differs from `inner`
/// is a namespace. The only log of a history without keys is `Nil`.
pub(super) fn log_name(operation: Operation<'_>, inner: Option<&Value>) -> Value {
    match (operation.key().map(|key| key.name()), inner.map(Value::name)) {
        (Some(outer), Some(inner)) if outer != inner => Value::text(format!("{outer}/{inner}")),
        (Some(name), _) | (None, Some(name)) => Value::text(name),
        (None, None) => Value::Nil,
    }
}

/// Splits `value` by log: a map has an entry for each log, and anything else belongs to the event's key.
pub(super) fn by_log<'v>(operation: Operation<'_>, value: &'v Value) -> Vec<(Value, &'v Value)> {
    match value {
        Value::Nil => Vec::new(),
        Value::Map(entries) => {
            entries.iter().map(|(key, value)| (log_name(operation, Some(key)), value)).collect()
        }
        _ => vec![(log_name(operation, None), value)],
    }
}

/// Decodes the offsets in the result of an `assign` or a `commit`, by log.
pub(super) fn offsets(operation: Operation<'_>) -> Result<Vec<(Value, i64)>, CollectionError> {
    let output = operation.output();
    let is_keyed_offset = operation.key().is_some() && output.as_int().is_some();
    if !is_keyed_offset && !matches!(output, Value::Map(_)) {
        return Ok(Vec::new());
    }
    let decode = |(name, offset): (Value, &Value)| match offset.as_int() {
        Some(offset) => Ok((name, offset)),
        None => Err(invalid_operation(
            operation,
            format!("{} needs offsets, not {offset}", operation.f()),
        )),
    };
    by_log(operation, &output).into_iter().map(decode).collect()
}
