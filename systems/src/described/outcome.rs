//! What is known of an operation that happened, for clients of every kind.

use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Step, TRANSACTION, steps};
use rashomon_harness::pursuit::Attempt;
use rashomon_harness::workload::WorkloadName;

/// An operation that happened, with the value in its answer. The answer matters for reads, transactions,
/// operations that take messages, and writes that are given a position. All others did what they were asked to.
/// In a store's own workload, every answer matters, and a write without one returns its argument.
///
/// # Errors
/// When the answer is none to this operation.
pub(super) fn done(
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
        return match are_answered(&operation.steps(), &value) {
            true => Ok(Attempt::Done(value)),
            false => Err("which has not the steps of the transaction"),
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

/// Whether an answer has these steps, with nothing filled in but what was read.
fn are_answered(asked: &[Step], answer: &Value) -> bool {
    let answered: Vec<Step> = steps(answer).collect();
    let is_step = |(asked, answered): (&Step, &Step)| {
        (&asked.f, &asked.key) == (&answered.f, &answered.key)
            && (asked.is_read() || asked.value == answered.value)
    };
    let is_complete = answer.as_list().is_some_and(|items| items.len() == asked.len());
    is_complete && answered.len() == asked.len() && asked.iter().zip(&answered).all(is_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_are_answered_with_their_own_steps() {
        let value = |text: &str| serde_json::from_str::<Value>(text).expect(text);
        let txn: Operation = "txn r x, w y 1".parse().expect("an operation");
        let read = value(r#"[["r","x",7],["w","y",1]]"#);
        assert_eq!(
            done(WorkloadName::default(), &txn, Some(read.clone())),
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
            assert!(done(WorkloadName::default(), &txn, Some(value(steps))).is_err(), "{steps}");
        }
        let reads: Operation = "txn r x".parse().expect("an operation");
        assert!(
            done(WorkloadName::default(), &reads, Some(Value::Int(7))).is_err(),
            "it only reads, and has steps all the same"
        );
    }
}
