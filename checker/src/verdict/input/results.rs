//! Interprets unusual results for the built-in models: a `false` that reports a refusal, a written
//! value that only the completion has, and a malformed result.
//!
//! A user's own model gets the operations as they were recorded.
//!
//! If the completions give the written values, an indeterminate write without a value is an error.
//! An ignored result causes no warning if it is `nil`, `true`, `"OK"` or a copy of the argument.

use std::borrow::Cow;
use std::error::Error as _;

use rustc_hash::FxHashSet;

use crate::history::operation::{History, Operation, Outcome};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;
use crate::model::ModelError;
use crate::transactions::input::error::InvalidHistory;
use crate::verdict::error::EvaluationError;
use crate::verdict::guarantees::first_violated;
use crate::verdict::report::Report;

/// Functions that had no effect if they return `false`, like a `try_lock` or an `offer`.
const REFUSABLE_FUNCTIONS: [&str; 7] =
    ["acquire", "release", "renew", "grant", "enqueue", "push", "insert"];

/// Functions for which the checkers draw no conclusion from an indeterminate outcome.
const OBSERVING_FUNCTIONS: &str =
    "read list range contains dequeue drain poll fetch consume watch alive next increment txn";

/// Maximum number of malformed results to set aside. Each costs one pass over the history.
const MAX_MALFORMED_RESULTS: usize = 16;

/// Returns whether `result` only says that an operation succeeded.
pub(crate) fn is_acknowledgement(result: &Value) -> bool {
    match result {
        Value::Nil | Value::Bool(true) => true,
        Value::Text(text) => text.is_empty() || text.eq_ignore_ascii_case("ok"),
        Value::Map(fields) => fields.is_empty(),
        _ => false,
    }
}

/// Returns whether `operation` is recorded as `ok`, but its result says that it was refused.
pub(crate) fn is_refusal(history: &History, operation: Operation<'_>) -> bool {
    let result = operation.output_id();
    operation.outcome() == Outcome::Ok
        && result != operation.input_id()
        && history.values().atom(result) == Some(&Value::Bool(false))
        && REFUSABLE_FUNCTIONS.contains(&operation.f())
}

/// Returns `history` with each [refusal](is_refusal) as a failed operation.
pub(crate) fn with_refusals_as_failures(history: &History) -> Cow<'_, History> {
    let mut changed = Cow::Borrowed(history);
    if history.functions().any(|f| REFUSABLE_FUNCTIONS.contains(&f)) {
        for operation in history.operations().filter(|it| is_refusal(history, *it)) {
            changed.to_mut().mark_failed(operation.id());
        }
    }
    changed
}

/// If no write has an argument, takes each write's value from its completion, as Knossos does.
///
/// # Errors
/// If the value of a write that may have taken effect is then unknown, because that could explain any read.
pub(crate) fn take_written_values(history: &mut History) -> Result<(), ModelError> {
    let is_write = |f: &str| matches!(f, "write" | "w" | "put");
    let writes = || history.operations().filter(|it| is_write(it.f()));
    let has_value = |it: &Operation<'_>| {
        let value = it.completion_value();
        !is_acknowledgement(&value) && !matches!(value, Value::Bool(_) | Value::Map(_))
    };
    if !history.functions().any(is_write)
        || writes().any(|it| it.input_id() != ValueId::NIL)
        || !writes().any(|it| it.outcome() == Outcome::Ok && has_value(&it))
    {
        return Ok(());
    }
    // The completion of an indeterminate write may hold an error message instead.
    let kind = |it: &Operation<'_>| std::mem::discriminant(&it.completion_value());
    let kinds =
        FxHashSet::from_iter(writes().filter(|it| it.outcome() == Outcome::Ok).map(|it| kind(&it)));
    let is_unknown = |it: &Operation<'_>| !has_value(it) || !kinds.contains(&kind(it));
    if let Some(write) = writes().find(|it| it.outcome() != Outcome::Fail && is_unknown(it)) {
        let (place, f, found) = (write.call_place(), write.f().to_owned(), Value::Nil);
        let expected = "the written value even if its outcome is unknown";
        return Err(ModelError::MalformedValue { place, f, expected, field: "result", found });
    }
    let ids = Vec::from_iter(writes().filter(has_value).map(Operation::id));
    ids.into_iter().for_each(|id| history.use_result_as_argument(id));
    let warning =
        "no write has a value in its invocation, so the values of the completions are used";
    history.file_warnings.push(warning.to_owned());
    Ok(())
}

/// Looks for a violation that `error`, about a malformed result, would hide. Makes the operations
/// with such results indeterminate, and calls `check` again. If that finds a violation, `history`
/// keeps these changes and gets a warning for each.
///
/// # Errors
/// Returns `error` if the other operations prove no violation.
pub(crate) fn violation_despite(
    error: EvaluationError,
    history: &mut History,
    check: impl Fn(&History) -> Result<Report, EvaluationError>,
) -> Result<Report, EvaluationError> {
    let (mut rest, mut later, mut last_read) = (Cow::Borrowed(&*history), None, None);
    for _ in 0..MAX_MALFORMED_RESULTS {
        let current = later.as_ref().unwrap_or(&error);
        let Some(operation) = operation_with_malformed_result(&rest, current) else { break };
        last_read = last_read.max((operation.f() == "read").then(|| operation.call()));
        let (id, why) = (operation.id(), current.source().unwrap_or(current));
        let warning = format!("{why}; that operation counts as indeterminate");
        rest.to_mut().mark_indeterminate(id);
        rest.to_mut().file_warnings.push(warning);
        match check(&rest) {
            Err(next) => later = Some(next),
            Ok(report) => {
                let Some(row) = first_violated(&report.guarantees) else { break };
                // An element that seems lost may be in the malformed result of a later read.
                let last_evidence = row.operations.iter().map(|it| it.call).max();
                if report.certain_violation().is_none() && last_read > last_evidence {
                    break;
                }
                *history = rest.into_owned();
                return Ok(report);
            }
        }
    }
    Err(error)
}

fn operation_with_malformed_result<'h>(
    history: &'h History,
    error: &EvaluationError,
) -> Option<Operation<'h>> {
    let place = match error {
        EvaluationError::Model(ModelError::MalformedValue { place, .. })
        | EvaluationError::Transactions(InvalidHistory::NotATransaction { place, .. }) => *place,
        EvaluationError::Collection(error) => error.place,
        _ => return None,
    };
    let operation = history.operations().find(|it| it.return_place() == Some(place))?;
    let is_observer = OBSERVING_FUNCTIONS.split(' ').any(|f| f == operation.f());
    (is_observer && operation.outcome() == Outcome::Ok).then_some(operation)
}
