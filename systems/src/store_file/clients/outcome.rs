//! Validates the result of a successful operation. Shared by HTTP clients and client programs.

use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::operation::transaction::{TRANSACTION, steps};
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;

/// Whether the result of `operation` comes from the response, instead of being its argument.
pub(crate) fn returns_value(workload: WorkloadName, operation: &Operation) -> bool {
    workload.custom().is_some()
        || operation.is_read()
        || [TRANSACTION, "dequeue", "drain", "put", "send"].contains(&&*operation.f)
}

/// Returns the outcome of a successful operation whose response contained `value`.
///
/// `value` is the result of reads, transactions, `dequeue`, `drain`, and writes that return a
/// revision or offset. The result of every other operation is its own argument. In a custom
/// workload, the result is always `value`, or the argument if a write has no `value`.
///
/// # Errors
/// When `value` is missing, or may be an error message: it has the wrong shape for a write, or is not
/// a list for a transaction or `drain`. Any other read of the wrong shape is returned, and the run
/// reports it as a damaged value.
pub(crate) fn outcome_of_success(
    workload: WorkloadName,
    operation: &Operation,
    value: Option<Value>,
) -> Result<Attempt, &'static str> {
    if workload.custom().is_some() {
        let argument = || Some(operation.value.clone()).filter(|_| !workload.is_read(operation));
        return value.or_else(argument).map(Attempt::Done).ok_or("a read without a value");
    }
    if &*operation.f == TRANSACTION {
        let value = value.ok_or("a transaction without a value")?;
        // Complete steps for other keys are likely to be the response to another request.
        let is_damaged_read = operation.is_read()
            && value.as_list().is_some()
            && steps(&value).count() != operation.steps().len();
        return match is_damaged_read || operation.is_repeated_by(&value) {
            true => Ok(Attempt::Done(value)),
            false => Err("a transaction whose steps differ from the request's"),
        };
    }
    if operation.is_read() {
        return value.map(Attempt::Done).ok_or("a read without a value");
    }
    let is_positioned = |value: &Value| matches!(value.as_list(), Some([Value::Int(_), _]));
    Ok(Attempt::Done(match &*operation.f {
        "dequeue" => value.ok_or("a dequeue without a value")?,
        "drain" => value.filter(|it| it.as_list().is_some()).ok_or("a drain without a list")?,
        "put" => value.filter(is_positioned).ok_or("a put without [revision, value]")?,
        "send" => value.filter(is_positioned).unwrap_or_else(|| operation.value.clone()),
        _ => operation.value.clone(),
    }))
}

#[cfg(test)]
mod tests {
    use rashomon_harness::plan::WorkloadName;

    use super::*;

    #[test]
    fn a_transaction_result_must_repeat_its_steps() {
        let value = |text: &str| serde_json::from_str::<Value>(text).expect(text);
        let txn: Operation = "txn r x, w y 1".parse().expect("an operation");
        let read = value(r#"[["r","x",7],["w","y",1]]"#);
        assert_eq!(
            outcome_of_success(WorkloadName::default(), &txn, Some(read.clone())),
            Ok(Attempt::Done(read))
        );
        for steps in [
            "null",
            "[]",
            r#"[["r","x",7]]"#,
            r#"[["r","z",7],["w","y",1]]"#,
            r#"[["r","x",7],["w","y",2]]"#,
            r#"[["r","x",7],["w","y",1],5]"#,
        ] {
            assert!(
                outcome_of_success(WorkloadName::default(), &txn, Some(value(steps))).is_err(),
                "{steps}"
            );
        }
        let reads: Operation = "txn r x".parse().expect("an operation");
        for (result, is_returned) in
            [("[7]", true), ("[]", true), (r#"[["r","z",7]]"#, false), (r#"{"error":1}"#, false)]
        {
            let outcome = outcome_of_success(WorkloadName::default(), &reads, Some(value(result)));
            assert_eq!(outcome.is_ok(), is_returned, "{result}");
        }
    }

    #[test]
    fn an_error_message_is_not_the_result_of_a_transaction_or_drain() {
        for operation in ["txn r x", "txn r x, w y 1", "drain"] {
            for result in [r#""Error: locked""#, "7", "false", "null", r#"{"error":1}"#] {
                let value = serde_json::from_str(result).expect(result);
                let operation = operation.parse().expect(operation);
                let outcome = outcome_of_success(WorkloadName::default(), &operation, Some(value));
                assert!(outcome.is_err(), "{operation} {result}");
            }
        }
    }
}
