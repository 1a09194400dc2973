//! Tests that every model and guarantee has the hints about initial values, `nil` and `--keyed`.

use rashomon_checker::consistency::Guarantee;
use rashomon_checker::history::Value;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::{Spec, VerdictKind};

use crate::mutation::recording::check;
use crate::mutation::subjects::{self, Subject, spec};
use crate::scribe::Op;

/// Checks the operations of one process, given as `f argument result`, separated by semicolons.
/// Returns the hint of a report with the verdict `expected`, or the reason why it is undecided.
#[track_caller]
fn hint(spec: &Spec, operations: &str, expected: VerdictKind) -> String {
    let events = operations.split("; ").map(|operation| {
        let [f, argument, result] = Vec::from_iter(operation.split(' '))[..] else { panic!("{operation}") };
        format!("{{:process 0 :type :invoke :f :{f} :value {argument}}}\n{{:process 0 :type :ok :f :{f} :value {result}}}\n")
    });
    let report =
        spec.check_reader(String::from_iter(events).as_bytes(), "history").expect(operations);
    assert_eq!(report.verdict(), expected, "{operations}: {}", report.why());
    let doubt = (expected == VerdictKind::Unknown).then(|| report.why().to_owned());
    doubt.or(report.hint).unwrap_or_default()
}

#[test]
fn every_model_has_hints_about_its_initial_state_and_nil() {
    for model in Model::NAMES.into_iter().chain(["set-full", "total-queue", "rw-register"]) {
        // A history that begins with old data, and one in which only a result of nil is wrong.
        let (old, nil) = match model {
            "register" | "cas-register" | "kv" => ("read nil 7", "write 1 1; read nil nil"),
            "multi-register" => (
                "txn [[:r,1,nil]] [[:r,1,7]]",
                "txn [[:w,1,1]] [[:w,1,1]]; txn [[:r,1,nil]] [[:r,1,nil]]",
            ),
            "rw-register" => ("txn [[:r,1,nil]] [[:r,1,7]]", ""),
            "mutex" | "owner-lock" | "reentrant-lock" => ("release nil nil", ""),
            "set" => ("contains 7 true", ""),
            "grow-only-set" | "set-full" => ("add 1 1; read nil [1,7]", "add 1 1; read nil nil"),
            "counter" => ("add 1 1; read nil 101", "add 1 1; read nil nil"),
            "queue" | "unordered-queue" => ("dequeue nil 7", "enqueue 1 1; dequeue nil nil"),
            "total-queue" => ("dequeue nil 7", ""),
            "stack" => ("pop nil 7", "push 1 1; pop nil nil"),
            "priority-queue" => ("poll nil 7", "insert 1 1; poll nil nil"),
            "etcd" => ("range {:Start,:a} {:Range,{},:Revision,7}", ""),
            // The first token may have any value.
            "fencing-token" => continue,
            _ => panic!("give histories for {model} here"),
        };
        let has_initial_values =
            ["register", "cas-register", "multi-register", "kv"].contains(&model);
        let verdict =
            if has_initial_values { VerdictKind::Unknown } else { VerdictKind::Violation };
        let found = hint(&spec(model), old, verdict);
        assert!(found.contains("initial"), "{model}: {found}");
        if !nil.is_empty() {
            let found = hint(&spec(model), nil, VerdictKind::Violation);
            assert!(found.contains("means that the result is unknown"), "{model}: {found}");
        }
    }
}

#[test]
fn every_guarantee_that_a_hint_could_change_has_that_hint() {
    let mut hinted = [0; 2];
    for guarantee in Guarantee::ALL {
        let with =
            |model: &str| spec(model).guarantees(Some(guarantee.as_str().parse().expect("a name")));
        let (strict, lenient) = (with("register"), with("register(nil=unknown)"));
        let is_violated = |operations: &str| {
            let text: String = operations
                .split("; ")
                .map(|it| format!("0 :invoke :{it}\n0 :ok :{it}\n"))
                .collect();
            with("register(nil)")
                .check_reader(text.as_bytes(), "history")
                .expect("a report")
                .verdict()
                == VerdictKind::Violation
        };
        if is_violated("read 7; write 1; read 1") {
            let found = hint(&strict, "read nil 7; write 1 1; read nil 1", VerdictKind::Unknown);
            assert!(found.contains("'register(7)'"), "{guarantee}: {found}");
            hinted[0] += 1;
        }
        if guarantee == Guarantee::NoValuesFromNowhere {
            let found = hint(&strict, "write 1 1; read nil 7; write 7 7", VerdictKind::Violation);
            assert!(found.contains("'register(7)'"), "{found}");
        }
        if is_violated("write 1; read 1; read 1; read nil") {
            let history = "write 1 1; read nil 1; read nil 1; read nil nil";
            assert!(
                hint(&strict, history, VerdictKind::Violation).contains("nil=unknown"),
                "{guarantee}"
            );
            assert_eq!(hint(&lenient, history, VerdictKind::Valid), "", "{guarantee}");
            hinted[1] += 1;
        }
    }
    assert!(hinted.iter().all(|count| *count >= 9), "{hinted:?}");
}

#[test]
fn no_guarantee_suggests_an_initial_value_that_was_read_only_after_it_was_written() {
    let operations = [(0, "write 1"), (0, "write 2"), (1, "read 2"), (1, "read 1")];
    let events = |(process, operation)| {
        format!("{process} :invoke :{operation}\n{process} :ok :{operation}\n")
    };
    let text = operations.map(events).concat();
    let mut violated = 0;
    for guarantee in Guarantee::ALL {
        let spec = spec("register").guarantees(Some(guarantee.as_str().parse().expect("a name")));
        let report = spec.check_reader(text.as_bytes(), "history").expect("a report");
        violated += usize::from(report.verdict() == VerdictKind::Violation);
        assert_eq!(report.hint, None, "{guarantee}");
    }
    assert!(violated >= 9, "{violated}");
}

/// With detection turned off, a history of pairs must be accepted, or must suggest `--keyed`.
#[test]
fn every_model_suggests_keyed_if_the_values_are_pairs() {
    let mut hinted = 0;
    for Subject { name, spec, generate, .. } in
        subjects::all_models().into_iter().chain(subjects::guarantees())
    {
        let pair = |op: Op| {
            let [input, output] =
                [&op.input, &op.output].map(|it| Value::list([op.key.into(), it.clone()]));
            Op { key: "", input, output, ..op }
        };
        for ops in (0..6).map(generate).filter(|ops| ops.iter().all(|op| !op.key.is_empty())) {
            let advice = match check(&spec, &Vec::from_iter(ops.into_iter().map(pair))) {
                Ok(report) if report.verdict() != VerdictKind::Violation => continue,
                Ok(report) => report.hint.unwrap_or_default(),
                Err(error) => format!("{error} {}", error.hint().unwrap_or_default()),
            };
            assert!(advice.contains("--keyed true"), "{name}: {advice}");
            hinted += 1;
        }
    }
    assert!(hinted > 40, "{hinted}");
}
