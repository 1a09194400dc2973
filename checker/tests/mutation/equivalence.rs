//! Tests that the same events give the same report, however they are recorded.

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::{Format, Value};
use rashomon_checker::internal::history::event::{Event, EventType, Process};
use rashomon_checker::verdict::{CheckError, Report};
use rashomon_checker::{Spec, VerdictKind};
use serde_json::json;

use crate::mutation::mutants::mutations;
use crate::mutation::recording::{CRASHED, FINAL, SEEK, check, events, op, text, write};
use crate::mutation::subjects::{self, Subject};
use crate::scribe::Op;
use crate::thorough::cases;

/// Returns the parts of a report that do not depend on lines or on the names of keys.
fn summary(checked: Result<Report, CheckError>) -> String {
    let report = match checked {
        Ok(report) => report,
        Err(error) => return error.to_string(),
    };
    let rows = report.guarantees.iter().map(|row| {
        let proof = Vec::from_iter(row.operations.iter().map(|it| (it.id, &it.f)));
        (&row.guarantee, row.verdict, row.tested, proof)
    });
    let notes = (report.hint.is_some(), report.warnings.len());
    format!("{:?} {} {:?} {notes:?}", report.verdict(), report.model, Vec::from_iter(rows))
}

/// Returns the history of `seed`, and a mutant of it that is a violation if one is found.
fn valid_and_violated(subject: &Subject, seed: u64) -> Vec<Vec<Op>> {
    let mut ops = (subject.generate)(seed);
    ops.iter_mut().filter(|op| op.f == SEEK).for_each(|op| op.f = "assign");
    let mut all = Vec::from_iter(
        (0..ops.len())
            .rev()
            .take(3)
            .flat_map(|at| mutations(&ops, at).into_iter().map(move |it| (at, it))),
    );
    all.shuffle(&mut ChaCha8Rng::seed_from_u64(seed));
    let mut mutants = all
        .iter()
        .filter(|it| !it.1.is_foreign)
        .take(30)
        .filter_map(|(at, it)| it.apply(&ops, *at));
    let is_violation = |it: &Vec<Op>| {
        check(&subject.spec, it).is_ok_and(|it| it.verdict() == VerdictKind::Violation)
    };
    mutants.find(is_violation).into_iter().chain([ops.clone()]).collect()
}

fn csv(events: &[Event]) -> String {
    let row = |it: &Event| {
        let cells = [
            json!(it.time),
            json!(it.process),
            json!(it.kind),
            json!(*it.f),
            json!(it.key),
            json!(it.value),
            json!(it.node.as_deref()),
            json!(it.error),
        ];
        cells.map(|cell| format!("\"{}\"", cell.to_string().replace('"', "\"\""))).join(",") + "\n"
    };
    events
        .iter()
        .map(row)
        .fold("time,process,type,f,key,value,node,error\n".to_owned(), |all, row| all + &row)
}

/// Returns one record for each operation, as Porcupine has.
fn records(ops: &[Op]) -> String {
    let record = |op: &Op| {
        let (key, ret) =
            (Some(op.key).filter(|it| !it.is_empty()), Some(op.ret).filter(|it| *it != CRASHED));
        let error = (op.kind == EventType::Fail).then_some("unavailable");
        let record = json!({"process": op.process, "type": op.kind, "f": op.f, "key": key, "value": op.input, "output": op.output, "call": op.call, "return": ret, "error": error});
        format!("{record}\n").replace("\"key\":null,", "")
    };
    ops.iter().map(record).collect()
}

/// Returns whether `op` did not succeed, and has a send whose offset a record takes to be unset.
fn has_doubtful_offset(op: &Op) -> bool {
    let is_at_zero = |step: &Value| {
        matches!(step.as_list(), Some([f, _, Value::List(sent)])
            if f.as_text() == Some("send") && sent.first() == Some(&Value::Int(0)))
    };
    op.kind != EventType::Ok && op.output.as_list().is_some_and(|it| it.iter().any(is_at_zero))
}

/// Returns the summary of each way to record `ops`.
fn summaries(spec: &Spec, ops: &[Op], has_plain_keys: bool) -> Vec<(String, String)> {
    let (events, directory) = (events(ops), tempfile::tempdir().expect("a directory"));
    let save = |name: &str, bytes: &[u8]| {
        std::fs::write(directory.path().join(name), bytes).expect("a file");
        directory.path().join(name)
    };
    let mut all = Vec::new();
    let mut add = |name: &str, spec: &Spec, bytes: &[u8]| {
        let mut checked = spec.check_file(save("history", bytes));
        // The last test covers this warning, which a violation gets only from records.
        if let ("records", Ok(report)) = (name, &mut checked)
            && report.verdict() == VerdictKind::Violation
        {
            report.warnings.retain(|it| !it.contains("the result of `"));
        }
        all.push((name.to_owned(), summary(checked)));
    };
    for format in Format::WRITABLE {
        add(format.as_str(), spec, &write(&events, format));
    }
    add("csv", spec, csv(&events).as_bytes());
    if ops.iter().all(|op| op.call < FINAL && !has_doubtful_offset(op)) {
        add("records", spec, records(ops).as_bytes());
    }
    let rewrite = |format, change: &dyn Fn(Value, Value) -> (Option<Value>, Value)| {
        let changed = events.iter().cloned().map(|mut event| {
            if let Process::Client(_) = event.process {
                (event.key, event.value) = change(event.key.into(), event.value);
            }
            event
        });
        write(&Vec::from_iter(changed), format)
    };
    for format in [Format::Jsonl, Format::Edn].into_iter().filter(|_| has_plain_keys) {
        if ops.iter().all(|op| op.key.is_empty()) {
            add("one key", spec, &rewrite(format, &|_, value| (Some("k".into()), value)));
        } else if ops.iter().all(|op| !op.key.is_empty()) {
            let number = |key: Value| Value::Int(key.name().as_bytes()[0].into());
            add("numeric keys", spec, &rewrite(format, &|key, value| (Some(number(key)), value)));
            let pairs = rewrite(format, &|key, value| (None, Value::list([key, value])));
            add("pairs", &spec.clone().keyed(true), &pairs);
        }
    }
    let is_even = |event: &Event| matches!(event.process, Process::Client(it) if it % 2 == 0);
    let halves: (Vec<_>, Vec<_>) = events.iter().cloned().partition(is_even);
    let files = [("even", halves.0), ("odd", halves.1)].into_iter().filter(|it| !it.1.is_empty());
    let files = Vec::from_iter(files.map(|(name, it)| save(name, &write(&it, Format::Jsonl))));
    let merged = match spec.check_merged(&files) {
        // A short file may have only arguments that look like pairs, such as those of `cas`.
        Err(error) if error.to_string().contains("--keyed false") => {
            spec.clone().keyed(false).check_merged(&files)
        }
        merged => merged,
    };
    all.push(("merged files".to_owned(), summary(merged)));
    all
}

#[test]
#[ignore = "gate"]
fn the_same_events_give_the_same_report() {
    let (mut violations, mut failures) = (0, Vec::new());
    let guarantees = subjects::guarantees().into_iter().filter(|it| {
        ["causal", "convergence", "no-lost-writes", "read-your-writes"].contains(&&*it.name)
    });
    for subject in
        subjects::all_models().into_iter().filter(|it| !it.name.contains('(')).chain(guarantees)
    {
        // These models give keys a meaning of their own.
        let own = ["etcd", "log", "watch", "sequential", "list-append", "rw-register", "long-fork"];
        for ops in (0..cases(50)).flat_map(|seed| valid_and_violated(&subject, seed)) {
            let expected = summary(check(&subject.spec, &ops));
            violations += u64::from(expected.starts_with("Violation"));
            let all = summaries(&subject.spec, &ops, !own.contains(&&*subject.name));
            let different = all.into_iter().filter(|(_, it)| *it != expected);
            failures.extend(
                different
                    .map(|(form, it)| format!("{}, {form}:\n{it}\n{expected}\n", subject.name)),
            );
        }
    }
    assert!(failures.is_empty(), "{}", failures.concat());
    assert!(violations > 15 * cases(50), "only {violations} violations");
}

/// An event states its outcome, but a record may report a failure in its result.
#[test]
fn a_violation_warns_about_the_result_of_a_write_only_in_records() {
    for (result, read, verdict, warnings) in [
        (1, 2, VerdictKind::Violation, [0, 0]),
        (7, 2, VerdictKind::Violation, [0, 1]),
        (7, 1, VerdictKind::Valid, [1, 1]),
    ] {
        let ops = [
            Op { output: Value::Int(result), call: 1, ret: 2, ..op(0, "write", "", Value::Int(1)) },
            Op { output: Value::Int(read), call: 3, ret: 4, ..op(1, "read", "", Value::Nil) },
        ];
        let counts = [text(&ops), records(&ops)].map(|file| {
            let report =
                Spec::default().check_reader(file.as_bytes(), "history").expect("a report");
            assert_eq!(report.verdict(), verdict, "{file}");
            report.warnings.iter().filter(|it| it.contains("the result of `write`")).count()
        });
        assert_eq!(counts, warnings, "the write returned {result}, and the read {read}");
    }
}
