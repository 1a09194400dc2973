//! Recognises results that a built-in workload's model cannot interpret, such as a set that is not
//! a list.
//!
//! In a history from elsewhere, such a result is an input error. In a run, the smoke test has shown
//! that the client works, so the store returned a damaged value.

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::history::event::{Event, EventType, Process};

use super::name::WorkloadName;
use crate::operation::Operation;
use crate::operation::entry::Entry;
use crate::operation::functions::observes_state;
use crate::operation::transaction::TRANSACTION;

impl WorkloadName {
    /// Returns whether the workload's model can interpret `result`, which `operation` returned.
    /// Custom workloads accept every result but a listing's, because their shapes are not known.
    pub(crate) fn accepts_result(self, operation: &Operation, result: &Value) -> bool {
        if self.is_listing(&operation.f) {
            return is_list_of_keys(result, operation.value.as_text().unwrap_or_default());
        }
        if self.custom().is_none() && operation.expected_and_new().is_some() {
            return matches!(result, Value::Nil | Value::Bool(_)) || *result == operation.value;
        }
        if self.custom().is_some() || !observes_state(&operation.f, || operation.value.clone()) {
            return true;
        }
        let initial = (self.initial)();
        let result = if result.is_nil() { &initial } else { result };
        match (self.model, &*operation.f) {
            (_, TRANSACTION) => operation.is_repeated_by(result),
            ("counter", _) => result.as_int().is_some(),
            ("grow-only-set", _) | ("log", "fetch") if result.as_list().is_none() => false,
            (model, _) => model.parse().map_or(true, |it| is_readable_by(&it, operation, result)),
        }
    }
}

/// Returns whether `result` is a list of keys that begin with `prefix`. Go writes an empty list as nil.
fn is_list_of_keys(result: &Value, prefix: &str) -> bool {
    let is_key = |item: &Value| match item {
        Value::Nil | Value::List(_) | Value::Map(_) => false,
        key => key.name().starts_with(prefix),
    };
    result.is_nil() || result.as_list().is_some_and(|items| items.iter().all(is_key))
}

/// Returns whether the checker of `collection` can read a history of just this operation.
fn is_readable_by(collection: &Collection, operation: &Operation, result: &Value) -> bool {
    let event = |index: u64, kind: EventType, value: &Value| -> Event {
        let (f, key, value) = (operation.f.clone(), operation.key.clone(), value.clone());
        let process = Process::Client(0);
        Entry { process, kind, f, key, value, node: None, error: None }.event(index, index)
    };
    let events = [event(0, EventType::Invoke, &operation.value), event(1, EventType::Ok, result)];
    History::from_events(&events).is_ok_and(|history| collection.check(&history).is_ok())
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use rashomon_checker::internal::verdict::spec::Extra;
    use rashomon_checker::{History, Spec};

    use super::super::{ALL, MAELSTROM_ONLY};
    use super::*;
    use crate::coordinator::clients::Worker;
    use crate::operation::functions::observes_state;
    use crate::operation::transaction::Step;
    use crate::operation::{Answer, Outcome};
    use crate::workload::name::WorkloadName;

    const VALUES: &str = r#"null true -7 1.5 1e400 99999999999999999999999999999999999999999 ""
        "[1," [] [7] [null] ["a"] [[7]] [[0,7]] [["a",7]] [[0,7,7]] [{}] [{"events":7}]
        [{"events":[[1]]}] [{"revision":"a"}] [{"other":[1]}] [{"events":[[1,"x0",7]]}] {}
        {"a0":"a"} {"a0":null} {"a0":0} {"a0":[[0,7]]} [["r","x0",7]] [["r"]] [["poll",7]]"#;

    /// Returns `value` as the result of `operation`, and as the value of each read in its steps.
    fn results_with(operation: &Operation, value: &Value) -> [Value; 2] {
        let fill = |it: Step| if it.is_read() { Step { value: value.clone(), ..it } } else { it };
        [value.clone(), Operation::transaction(operation.steps().into_iter().map(fill)).value]
    }

    #[test]
    fn the_checker_of_every_workload_can_read_every_accepted_result() {
        let values = VALUES.split_whitespace().filter_map(|it| serde_json::from_str(it).ok());
        let values: Vec<Value> = values.collect();
        assert!(values.len() >= 29, "{values:?}");
        for workload in ALL.iter().chain(MAELSTROM_ONLY).map(WorkloadName::of) {
            let (mut generator, mut rng) = (workload.new_generator(), ChaCha8Rng::seed_from_u64(1));
            let mut reads: Vec<Operation> = (0..100).map(|_| generator.next(&mut rng)).collect();
            reads.extend(workload.final_reads(&["x0".into()]));
            reads.retain(|it| observes_state(&it.f, || it.value.clone()));
            reads.sort_by_key(|it| (it.f.clone(), it.is_read()));
            reads.dedup_by_key(|it| (it.f.clone(), it.is_read()));
            for read in &reads {
                let mut results: Vec<Value> =
                    values.iter().flat_map(|value| results_with(read, value)).collect();
                results.retain(|result| workload.accepts_result(read, result));
                assert!(!results.is_empty(), "{workload}: `{read}` accepts nothing");
                for result in results {
                    let mut worker = Worker::new(0, 1, workload);
                    let outcome = Outcome::Ok(result.clone());
                    let mut answer = Answer { outcome, node: rashomon_nemesis::Node(1) };
                    let events = [
                        worker.begins(read, "n1".into()).event(0, 0),
                        worker.ends(read, &mut answer, "n1".into()).event(1, 1),
                    ];
                    let (history, spec) = (
                        History::from_events(&events).unwrap(),
                        Spec::new().extra(Extra::Everything),
                    );
                    let error = spec.check_as(&workload.model.parse().unwrap(), &history).err();
                    assert!(error.is_none(), "{workload}: `{read}` returns {result}: {error:?}");
                }
            }
        }
    }

    #[test]
    fn a_listing_has_only_keys_with_its_prefix() {
        let mut custom = crate::workload::custom::Custom::new("objects", "kv(list=snapshot)");
        custom.reads.push("list".into());
        let listing = Operation::keyless("list", Value::from("x"));
        for (result, is_accepted) in [
            ("null", true),
            ("[]", true),
            (r#"["x1","x1"]"#, true),
            (r#"["x1","y"]"#, false),
            (r#"[{"key":"x1"}]"#, false),
            (r#""x1""#, false),
        ] {
            let value = serde_json::from_str(result).unwrap();
            let workload = WorkloadName::from(custom.clone());
            assert_eq!(workload.accepts_result(&listing, &value), is_accepted, "{result}");
        }
    }

    #[test]
    fn a_compare_and_set_has_only_the_results_that_its_model_can_read() {
        let cas: Operation = "cas x 1 2".parse().unwrap();
        let accepts = |result: Value| WorkloadName::default().accepts_result(&cas, &result);
        assert!(
            [Value::Nil, Value::Bool(true), Value::Bool(false), cas.value.clone()].map(accepts)
                == [true; 4]
        );
        assert!([Value::Int(2), Value::list([2.into(), 3.into()])].map(accepts) == [false; 2]);
    }
}
