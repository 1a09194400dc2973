//! The monotonic workload: a number that never decreases, such as a revision, term, sequence number
//! or clock.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"increment"}
//! {"process":0,"type":"ok","f":"increment","value":5}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":5}
//! ```
//!
//! No operation may return less than one that completed before it was invoked. With
//! `monotonic(session)`, this is required only within each process. The size of increments is not
//! checked; use the `counter` model for that.

use rustc_hash::FxHashMap;

use super::integer::parse_integer;
use super::{
    CollectionError, Property, PropertyTally, describe_operation, group_by_key, invalid_operation,
    succeeded,
};
use crate::history::operation::{History, Operation};
use crate::history::value::Value;
use crate::history::value::intern::ValueId;

pub(super) fn check(history: &History, session: bool) -> Result<Vec<Property>, CollectionError> {
    let mut global = PropertyTally::new("monotonic", !session);
    let mut per_process = PropertyTally::new("monotonic-per-process", true);
    for (key, operations) in group_by_key(history) {
        let key = key.as_ref();
        let mut results = Vec::new();
        for &operation in
            operations.iter().filter(|it| succeeded(it) && it.output_id() != ValueId::NIL)
        {
            let value = operation.output();
            let result = parse_integer(&value).map_err(|why| {
                invalid_operation(operation, format!("the value is {value}, {why}"))
            })?;
            results.push((operation, result));
        }
        let mut last: FxHashMap<u64, (Operation<'_>, i128)> = FxHashMap::default();
        for &(operation, result) in &results {
            if let Some(&before) = last.get(&operation.process()) {
                check_value_did_not_decrease(&mut per_process, key, before, (operation, result));
            }
            last.insert(operation.process(), (operation, result));
        }
        let mut completed = results.clone();
        crate::common::sort::by_key(&mut completed, |(operation, _)| operation.ret());
        crate::common::sort::by_key(&mut results, |(operation, _)| operation.call());
        let mut completed = completed.into_iter().peekable();
        let mut highest: Option<(Operation<'_>, i128)> = None;
        for result in results {
            while let Some(before) = completed.next_if(|(before, _)| before.ret() < result.0.call())
            {
                highest = highest.filter(|(_, highest)| *highest >= before.1).or(Some(before));
            }
            if let Some(highest) = highest {
                check_value_did_not_decrease(&mut global, key, highest, result);
            }
        }
    }
    Ok(vec![global.into_property(), per_process.into_property()])
}

fn check_value_did_not_decrease(
    tally: &mut PropertyTally,
    key: Option<&Value>,
    (before, higher): (Operation<'_>, i128),
    (after, lower): (Operation<'_>, i128),
) {
    tally.tested += 1;
    if lower < higher {
        tally.record_violation(key, || {
            let got = describe_operation(after, &format!("got {lower}"));
            let earlier = describe_operation(before, &format!("got {higher}"));
            (format!("{got} after {earlier}"), vec![before.id(), after.id()])
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{violated_and_held, violation_message};

    fn history_of_reads(results: &[(u8, i64)]) -> String {
        let read = |(process, result): &(u8, i64)| {
            format!("{process} :invoke :read nil\n{process} :ok :read {result}\n")
        };
        results.iter().map(read).collect()
    }

    #[test]
    fn result_must_not_be_lower_than_an_earlier_one() {
        let good = history_of_reads(&[(0, 1), (1, 1), (0, 4), (1, 4)]);
        assert_eq!(violated_and_held("monotonic", &good).0, [""; 0]);
        let stale = history_of_reads(&[(0, 1), (1, 1), (0, 4), (1, 3)]);
        assert_eq!(violated_and_held("monotonic", &stale).0, ["monotonic"]);
        let message = violation_message("monotonic", "monotonic", &stale);
        assert_eq!(message, "process 1 got 3 (line 8) after process 0 got 4 (line 6)");
        let per_process = history_of_reads(&[(0, 4), (0, 3)]);
        assert_eq!(
            violated_and_held("monotonic", &per_process).0,
            ["monotonic", "monotonic-per-process"]
        );
    }

    #[test]
    fn concurrent_results_are_not_compared() {
        let log = "0 :invoke :read nil\n1 :invoke :read nil\n0 :ok :read 5\n1 :ok :read 4\n";
        assert_eq!(violated_and_held("monotonic", log).0, [""; 0]);
    }
}
