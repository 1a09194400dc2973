//! Decodes the values of log operations: transaction steps, acknowledgements, records and keys.

use super::super::{CollectionError, invalid_operation};
use crate::history::operation::Operation;
use crate::history::value::Value;

/// One step of a transaction in Jepsen's notation.
#[derive(Clone, Copy, Debug)]
pub(super) enum TransactionStep<'v> {
    /// `[send key value]`. In an invocation, the value is the message. In a completion, it is the
    /// send's result, such as `[offset message]`.
    Send(&'v Value, &'v Value),
    /// `[poll]` in an invocation, `[poll {key records}]` in a completion.
    Poll(Option<&'v Value>),
}

/// Returns the steps of `value`, or `None` if it is not a non-empty list of steps.
pub(super) fn transaction_steps(value: &Value) -> Option<Vec<TransactionStep<'_>>> {
    let steps = value.as_list().filter(|steps| !steps.is_empty())?;
    steps.iter().map(transaction_step).collect()
}

/// Completes the `finished` steps of an interrupted transaction with the other `invoked` ones. Sends
/// are acknowledged asynchronously, so the finished steps need not be the first.
pub(super) fn add_unfinished_steps<'v>(
    finished: &mut Vec<TransactionStep<'v>>,
    invoked: &[TransactionStep<'v>],
) {
    use TransactionStep::{Poll, Send};
    let mut rest = finished.iter().copied().peekable();
    let merge = |step: &TransactionStep<'v>| {
        let is_result = |it: &TransactionStep<'_>| match (step, it) {
            (Send(key, sent), Send(to, output)) => {
                key == to && send_result(sent, output).1 == *sent
            }
            _ => matches!((step, it), (Poll(_), Poll(_))),
        };
        rest.next_if(is_result).unwrap_or(*step)
    };
    let merged = Vec::from_iter(invoked.iter().map(merge));
    match rest.next() {
        None => *finished = merged,
        Some(_) => finished.extend(invoked.iter().skip(finished.len())),
    }
}

fn transaction_step(value: &Value) -> Option<TransactionStep<'_>> {
    let (f, arguments) = value.as_list()?.split_first()?;
    match (f.as_text()?, arguments) {
        ("send", [key, value]) => Some(TransactionStep::Send(key, value)),
        ("poll", [] | [_]) => Some(TransactionStep::Poll(arguments.first())),
        _ => None,
    }
}

/// Decodes an offset from an integer or a string. JavaScript clients report offsets as strings.
fn parse_offset(value: &Value) -> Option<i64> {
    value.as_int().or_else(|| value.as_text()?.parse().ok())
}

/// Names under which clients report the offset of a send, in any letter case.
const OFFSET_FIELDS: [&str; 3] = ["offset", "seq", "sequence"];

/// Decodes the result `output` of a send whose input was `sent`. Returns the offset, if the result
/// has one, and the message. Kafka's clients report an unknown offset as -1.
pub(super) fn send_result<'v>(sent: &'v Value, output: &'v Value) -> (Option<i64>, &'v Value) {
    let (offset, message) = offset_and_message(sent, output);
    (offset.filter(|offset| *offset >= 0), message)
}

fn offset_and_message<'v>(sent: &'v Value, output: &'v Value) -> (Option<i64>, &'v Value) {
    // Check first whether the result just repeats the message, because a message may itself look
    // like an offset or an `[offset message]` pair.
    if output == sent || output.as_text().is_some_and(|text| text == sent.name()) {
        return (None, sent);
    }
    match (output, output.as_list()) {
        (_, Some([offset @ (Value::Int(_) | Value::Nil), message])) => {
            (offset.as_int(), if message.is_nil() { sent } else { message })
        }
        (_, Some([offset, message])) if message == sent => (parse_offset(offset), sent),
        _ if sent.is_nil() => (None, output),
        (Value::Map(fields), _) => {
            let field = |name| fields.iter().find(|it| it.0.name().eq_ignore_ascii_case(name));
            let is_echo =
                |it: &&(Value, Value)| matches!(sent, Value::Map(own) if own.contains(it));
            let offset = OFFSET_FIELDS.into_iter().filter_map(field).find(|it| !is_echo(it));
            (offset.and_then(|(_, offset)| parse_offset(offset)), sent)
        }
        _ => (parse_offset(output), sent),
    }
}

/// Decodes the `[[offset message] …]` that `operation` returned. `nil` is an empty list.
pub(super) fn polled_records<'v>(
    operation: Operation<'_>,
    value: &'v Value,
) -> Result<Vec<(i64, &'v Value)>, CollectionError> {
    if value.is_nil() {
        return Ok(Vec::new());
    }
    let record = |record: &'v Value| match record.as_list()? {
        [offset, message] => Some((parse_offset(offset)?, message)),
        _ => None,
    };
    value.as_list().and_then(|list| list.iter().map(record).collect()).ok_or_else(|| {
        let f = operation.f();
        let what =
            format!("a {f} must return a list of [offset message], but the value is {value}");
        invalid_operation(operation, what)
    })
}

/// Returns the name of the log that `operation` addresses. `inner` is a key that appears inside the
/// operation's value.
///
/// Names are text, so the key `4` equals the JSON object key `"4"`. If the event has a different
/// key as well, the name is `<event key>/<inner>`. A history without keys has a single log, named
/// `Nil`.
pub(super) fn log_name(operation: Operation<'_>, inner: Option<&Value>) -> Value {
    match (operation.key().map(|key| key.name()), inner.map(Value::name)) {
        (Some(outer), Some(inner)) if outer != inner => Value::text(format!("{outer}/{inner}")),
        (Some(name), _) | (None, Some(name)) => Value::text(name),
        (None, None) => Value::Nil,
    }
}

/// Splits `value` into one (log name, value) pair per log. A map has an entry for each log; any
/// other value belongs to the log that the event's key names.
pub(super) fn split_by_log<'v>(
    operation: Operation<'_>,
    value: &'v Value,
) -> Vec<(Value, &'v Value)> {
    match value {
        Value::Nil => Vec::new(),
        Value::Map(entries) => {
            entries.iter().map(|(key, value)| (log_name(operation, Some(key)), value)).collect()
        }
        _ => vec![(log_name(operation, None), value)],
    }
}

/// Decodes the offsets in the result of an `assign` or a `commit`, by log.
pub(super) fn returned_offsets(
    operation: Operation<'_>,
) -> Result<Vec<(Value, i64)>, CollectionError> {
    let output = operation.output();
    let is_keyed_offset = operation.key().is_some() && output.as_int().is_some();
    if !is_keyed_offset && !matches!(output, Value::Map(_)) {
        return Ok(Vec::new());
    }
    let decode = |(name, offset): (Value, &Value)| match offset.as_int() {
        Some(offset) => Ok((name, offset)),
        None => Err(invalid_operation(
            operation,
            format!("{} must return integer offsets, not {offset}", operation.f()),
        )),
    };
    split_by_log(operation, &output).into_iter().map(decode).collect()
}
