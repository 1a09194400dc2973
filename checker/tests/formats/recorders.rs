//! Small histories in the forms that other tools and clients record.

use std::fs;
use std::process::Command;

use rashomon_checker::Spec;
use rashomon_checker::VerdictKind::{self, Unknown, Valid, Violation};
use rashomon_checker::verdict::{CheckError, Report};
use serde_json::{Value as Json, json};

/// Checks sequential operations, given as `process type f argument result` and separated by
/// semicolons. An empty `model` is detected.
fn check(model: &str, operations: &str) -> Result<Report, CheckError> {
    let events = operations.split("; ").map(|operation| {
        let [process, kind, f, argument, result] = Vec::from_iter(operation.split(' '))[..] else {
            panic!("{operation}")
        };
        let event =
            |kind, value| format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
        event("invoke", argument) + &event(kind, result)
    });
    let spec = Spec::new().model(model.parse().ok());
    spec.check_reader(String::from_iter(events).as_bytes(), "history")
}

/// Asserts the verdict, and that a warning or the hint contains `words`. Without words, there must
/// be no warning.
#[track_caller]
fn expect(model: &str, operations: &str, verdict: VerdictKind, words: &str) {
    let report = check(model, operations).expect(operations);
    assert_eq!(report.verdict(), verdict, "{operations}: {}", report.why());
    let notes = format!("{:?} {:?}", report.warnings, report.hint);
    assert!(notes.contains(words) && (!words.is_empty() || report.warnings.is_empty()), "{notes}");
}

#[test]
fn a_result_of_false_is_a_refusal() {
    expect("", "0 ok acquire nil true; 1 ok acquire nil false; 0 ok release nil true", Valid, "");
    expect("", "0 ok acquire nil false; 0 ok release nil true", Violation, "");
    expect("", "0 ok enqueue 1 false; 0 ok dequeue nil nil", Valid, "");
    expect("", "0 ok enqueue 1 false; 0 ok dequeue nil 1", Violation, "");
    expect("", "0 ok enqueue false false; 0 ok dequeue nil false", Valid, "");
}

#[test]
fn a_lock_with_tokens_is_checked_as_both_unless_a_model_is_named() {
    let two_holders = "0 ok acquire nil 1; 1 ok acquire nil 2; 0 ok release nil nil";
    expect("", two_holders, Violation, "--model fencing-token");
    expect("fencing-token", two_holders, Valid, "every `release` (line 5)");
    expect("", "0 ok acquire nil 1; 0 ok release nil nil; 1 ok acquire nil 2", Valid, "");
    expect("", "0 ok acquire nil 2; 0 ok release nil nil; 1 ok acquire nil 1", Violation, "");
}

#[test]
fn a_written_value_may_be_only_in_the_completion() {
    expect("", "0 ok write nil 5; 0 ok read nil 5", Valid, "values of the completions");
    expect("", "0 ok write nil 5; 0 ok read nil 6", Violation, "values of the completions");
    expect("", "0 ok write nil 5; 1 info write nil 6; 0 ok read nil 6", Valid, "completions");
    for unknown in ["info write nil nil", "info write nil :timeout", "ok write nil nil"] {
        let error =
            check("", &format!("0 ok write nil 5; 1 {unknown}; 0 ok read nil 6")).unwrap_err();
        assert!(error.to_string().contains("line 3: `write` needs the written value"), "{error}");
    }
}

#[test]
fn only_a_result_with_information_is_listed_as_unchecked() {
    for result in ["1", "nil", "\"OK\""] {
        expect("", &format!("0 ok write 1 {result}; 0 ok read nil 1"), Valid, "");
    }
    expect("", "0 ok write 1 7; 0 ok read nil 1", Valid, "the result of `write` (line 2)");
}

#[test]
fn only_an_argument_with_information_is_listed_as_unchecked() {
    for (argument, words) in [("nil", ""), ("\"\"", ""), ("1", "`delete`"), ("[1]", "`delete`")] {
        let operations = format!("0 ok put 1 1; 0 ok delete {argument} nil; 0 ok get nil nil");
        expect("kv", &operations, Valid, words);
    }
}

#[test]
fn every_step_that_can_show_a_violation_tests_a_multi_register() {
    for f in ["read", "r", "expect"] {
        for (value, verdict) in [(1, Valid), (2, Violation)] {
            let (write, step) = ("[[:write,:x,1]]", format!("[[:{f},:x,{value}]]"));
            let operations = format!("0 ok txn {write} {write}; 0 ok txn {step} {step}");
            expect("multi-register", &operations, verdict, "");
        }
    }
}

#[test]
fn the_hint_about_reads_of_nil_keeps_the_initial_values() {
    for (model, value) in [
        ("register(0)", "0"),
        ("cas-register(0)", "0"),
        ("register(\"it's\")", "\"it's\""),
        ("multi-register(x=0)", "0"),
    ] {
        let [initial, absent] = [value, "nil"].map(|value| read_and_write(model, value).0);
        expect(model, &format!("{initial}; {absent}; {initial}"), Valid, "");
        let lost = format!("{initial}; {}; {absent}", read_and_write(model, "1").1);
        let report = check(model, &lost).expect("a report");
        assert_eq!(report.verdict(), Violation, "{model}");
        expect(&pasted_model(&report.hint.expect("a hint")).expect("a model"), &lost, Valid, "");
    }
}

/// Returns the message of the undecided check of `history` as `model`.
fn doubt(model: &str, history: &str) -> String {
    let report = check(model, history).expect("a report");
    assert_eq!(report.verdict(), Unknown, "{history}: {}", report.why());
    report.why().to_owned()
}

/// Returns the argument that `--model` gets if the advice in `hint` is pasted into a shell.
fn pasted_model(hint: &str) -> Option<String> {
    let (_, argument) = hint.split_once("use --model ")?;
    let argument = argument.split(", and otherwise").next()?;
    let script = format!("printf %s {argument}");
    let shell = Command::new("sh").args(["-c", &script]).output().expect("a shell");
    assert!(shell.status.success(), "{hint}");
    Some(String::from_utf8(shell.stdout).expect("UTF-8"))
}

/// Returns an operation of `model` that reads `value` from a register, and one that writes it.
fn read_and_write(model: &str, value: &str) -> (String, String) {
    match model.starts_with("multi-register") {
        true => (
            format!("0 ok txn [[:r,:x,nil]] [[:r,:x,{value}]]"),
            format!("0 ok txn [[:w,:x,{value}]] [[:w,:x,{value}]]"),
        ),
        false => (format!("0 ok read nil {value}"), format!("0 ok write {value} {value}")),
    }
}

#[test]
fn following_the_hint_about_an_initial_value_makes_the_history_valid() {
    let expressible = ["0", "true", "\"a\"", "\"7\"", "\"it's\"", "\"$HOME\""];
    let others = ["\"a=b\"", "\"a,b\"", "1.5", "[0]", "{:a,1}"];
    for model in ["register", "cas-register", "multi-register"] {
        for value in expressible.into_iter().chain(others) {
            let (read, write) = read_and_write(model, value);
            let history = format!("{read}; {}", read_and_write(model, "1").1);
            let hint = doubt(model, &history);
            if let Some(suggested) = pasted_model(&hint) {
                expect(&suggested, &history, Valid, "");
            } else {
                assert!(others.contains(&value), "{hint}");
                assert!(hint.contains("begin the history with a write of"), "{hint}");
                expect(model, &format!("{write}; {history}"), Valid, "");
            }
        }
    }
}

#[test]
fn only_the_first_step_on_a_register_shows_its_initial_value() {
    for (steps, initial) in [
        ("[:expect,:x,7]", "\"x\"=7"),
        ("[:expect,:x,7],[:r,:y,0]", "\"x\"=7, \"y\"=0"),
        ("[:w,:y,1],[:r,:y,1],[:r,:x,0]", "\"x\"=0"),
        ("[:r,:x,0],[:w,:x,1],[:r,:x,1]", "\"x\"=0"),
    ] {
        let history = format!("0 ok txn [{steps}] [{steps}]");
        let hint = doubt("multi-register", &history);
        let suggested = pasted_model(&hint).expect("a model");
        assert_eq!(suggested, format!("multi-register({initial})"));
        expect(&suggested, &history, Valid, "");
    }
}

#[test]
fn no_initial_values_are_suggested_if_the_violation_would_remain() {
    for (model, transactions) in [
        ("multi-register", &["[:w,:x,1],[:r,:x,7]"][..]),
        ("multi-register", &["[:w,:x,1]", "[:r,:y,0],[:r,:x,7]"]),
        ("multi-register(x=0)", &["[:r,:x,5],[:r,:y,3]"]),
    ] {
        let history: Vec<String> =
            transactions.iter().map(|steps| format!("0 ok txn [{steps}] [{steps}]")).collect();
        let report = check(model, &history.join("; ")).expect("a report");
        assert_eq!((report.verdict(), report.hint), (Violation, None), "{history:?}");
    }
}

#[test]
fn the_initial_values_of_all_registers_are_named_at_once() {
    let transactions = ["[:w,:w,1]", "[:r,:w,1],[:r,:x,0]", "[:r,:x,0],[:r,:y,5]", "[:r,:z,7]"];
    let history = transactions.map(|steps| format!("0 ok txn [{steps}] [{steps}]")).join("; ");
    let model = pasted_model(&doubt("multi-register", &history)).expect("a model");
    assert_eq!(model, r#"multi-register("x"=0, "y"=5, "z"=7)"#);
    expect(&model, &history, Valid, "");
}

#[test]
fn following_the_hint_about_an_initial_value_keeps_the_meaning_of_nil() {
    for name in ["register", "cas-register", "multi-register"] {
        for (nil, verdict) in [("absent", Violation), ("unknown", Valid)] {
            let [initial, lost] = ["0", "nil"].map(|value| read_and_write(name, value).0);
            let suggested =
                pasted_model(&doubt(&format!("{name}(nil={nil})"), &initial)).expect("a model");
            expect(
                &suggested,
                &format!("{initial}; {}; {lost}", read_and_write(name, "1").1),
                verdict,
                "",
            );
        }
    }
}

#[test]
fn a_valid_verdict_says_when_timeouts_can_explain_most_reads() {
    let rest = "0 ok write 1 1; 0 ok read nil 1; 0 ok write 2 2; 0 ok read nil 2";
    expect("", &format!("1 info write 1 1; 2 info write 2 2; {rest}"), Valid, "2 of 2 reads");
    expect("", &format!("1 info write 1 1; 2 info write 3 3; {rest}"), Valid, "");
    expect("", &format!("{rest}; 1 info write 1 1; 2 info write 2 2"), Valid, "");
}

#[test]
fn an_empty_removal_is_explained_by_the_next_item() {
    for (put, take, next) in [("enqueue", "dequeue", 5), ("push", "pop", 6), ("insert", "poll", 5)]
    {
        let operations = format!("0 ok {put} 5 5; 0 ok {put} 6 6; 0 ok {take} nil nil");
        let found = check("", &operations).unwrap().counterexample.expect(take);
        assert_eq!(found.explanation.legal, [next.to_string()], "{take}");
        assert_eq!(found.minimal.last().unwrap().label, format!("{take} -> nil"));
    }
}

#[test]
fn a_malformed_read_hides_no_violation() {
    let txn = "0 ok txn [[:append,1,1]] [[:append,1,1]]; 1 ok txn [[:r,1,nil]] :bad";
    for (model, before, right, wrong) in [
        ("monotonic", "0 ok read nil 5; 0 ok read nil :bad", "read nil 6", "read nil 4"),
        ("counter", "0 ok add 5 5; 0 ok read nil :bad", "read nil 5", "read nil 4"),
        ("set-full", "0 ok add 1 1; 0 ok read nil :bad", "read nil [1]", "read nil []"),
        ("total-queue", "0 ok enqueue 1 1; 0 ok drain nil 1", "drain nil []", "drain nil [2]"),
        ("log", "0 ok send 1 [0,1]; 0 ok poll nil :bad", "poll nil [[0,1]]", "poll nil [[0,2]]"),
        ("list-append", txn, "txn [[:r,1,nil]] [[:r,1,[1]]]", "txn [[:r,1,nil]] [[:r,1,[]]]"),
    ] {
        expect(model, &format!("{before}; 0 ok {wrong}"), Violation, "line 4: ");
        let error = check(model, &format!("{before}; 0 ok {right}")).expect_err(model);
        assert!(error.to_string().contains("line 4: "), "{error}");
    }
    // The malformed read may have had the missing element or message.
    assert!(check("set-full", "0 ok add 1 1; 0 ok read nil []; 0 ok read nil 1").is_err());
    let sent = "0 ok send 1 [0,1]; 0 ok send 2 [1,2]; 0 ok send 3 [2,3]";
    let polls = "1 ok poll nil [[0,1]]; 1 ok poll nil :bad; 1 ok poll nil [[2,3]]";
    assert!(check("log", &format!("{sent}; {polls}")).is_err());
}

#[test]
fn completions_alone_do_not_show_that_an_object_is_linearizable() {
    for (read, verdict) in [(1, Unknown), (3, Violation)] {
        let event = |step: &str| format!("{{:process 0 :type :ok :f :txn :value [[{step}]]}}\n");
        let text = [":write :x 1", ":write :x 2", &format!(":read :x {read}")].map(event).concat();
        let report = Spec::new()
            .model(Some("multi-register(nil)".parse().unwrap()))
            .check_reader(text.as_bytes(), "history")
            .expect(&text);
        assert_eq!(report.verdict(), verdict, "{}", report.why());
    }
}

#[test]
fn a_keyed_multi_register_suggests_keyed() {
    for model in ["", "multi-register"] {
        let error = check(model, "0 ok txn [1,[[:read,:x,nil]]] [1,[[:read,:x,nil]]]").unwrap_err();
        let advice = format!("{error} {:?}", error.hint());
        assert!(advice.contains("--keyed true"), "{advice}");
    }
}

/// Returns sequential operations as Porcupine records them, from `(client, input, output)`.
fn porcupine(first_time: u64, operations: &[(u8, Json, Json)]) -> String {
    let lines = (first_time..).zip(operations).map(|(at, (client, input, output))| {
        let (call, ret) = (10 * at, 10 * at + 5);
        format!("{}\n", json!({"ClientId": client, "Input": input, "Call": call, "Output": output, "Return": ret}))
    });
    lines.collect()
}

fn verdict_of(operations: &[(u8, Json, Json)]) -> VerdictKind {
    let text = porcupine(0, operations);
    Spec::new().check_reader(text.as_bytes(), "history").expect(&text).verdict()
}

#[test]
fn a_versioned_put_succeeds_only_at_the_current_version() {
    let call = |client, op, value: &str, version: u8, error: &str| {
        let input = json!({"Op": op, "Key": "k", "Value": value, "Version": version});
        (client, input, json!({"Value": value, "Version": version, "Err": error}))
    };
    let (put, get) = (|v, n, error| call(1, 1, v, n, error), |v, n, error| call(0, 0, v, n, error));
    for (second, last, verdict) in [
        (put("b", 1, "OK"), get("b", 2, "OK"), Valid),
        (put("b", 1, "OK"), get("b", 1, "OK"), Violation),
        (put("b", 0, "OK"), get("b", 1, "OK"), Violation),
        (put("b", 0, "ErrVersion"), get("a", 1, "OK"), Valid),
        (put("b", 0, "ErrVersion"), get("b", 1, "OK"), Violation),
        (put("b", 1, "ErrMaybe"), get("a", 1, "OK"), Valid),
        (put("b", 1, "ErrMaybe"), get("b", 2, "OK"), Valid),
        (put("b", 7, "ErrMaybe"), get("b", 8, "OK"), Violation),
        (put("b", 0, "ErrMaybe"), get("b", 1, "OK"), Violation),
        (put("b", 1, ""), get("a", 1, ""), Violation),
        (put("b", 1, "OK"), get("", 0, "ErrNoKey"), Violation),
    ] {
        let operations = [get("", 0, "ErrNoKey"), put("a", 0, "OK"), second, last];
        assert_eq!(verdict_of(&operations), verdict, "{operations:?}");
    }
}

#[test]
fn a_write_that_finds_no_key_is_not_a_success() {
    for f in ["put", "append"] {
        let write = (0, json!({"Op": f, "Key": "k", "Value": "a"}), json!({"Err": "ErrNoKey"}));
        let get = (1, json!({"Op": "get", "Key": "k"}), json!({"Value": "", "Err": "OK"}));
        assert_ne!(verdict_of(&[write, get]), Violation, "{f}");
    }
}

#[test]
fn an_error_of_ok_is_a_success() {
    for (error, verdict) in
        [("OK", Violation), ("", Violation), ("ErrNoKey", Unknown), ("ErrTimeout", Unknown)]
    {
        let put = (0, json!({"Op": "put", "Key": "k", "Value": "a"}), json!({"Err": error}));
        let get = (1, json!({"Op": "get", "Key": "k"}), json!({"Value": "b", "Err": error}));
        assert_eq!(verdict_of(&[put, get]), verdict, "{error}");
    }
}

/// Checks a report of etcd's robustness tests. Client 1 puts `v2` and `v3`, at those revisions, and
/// watches `events`. Client 2 then reads the value of revision `read`.
fn etcd_report(read: u8, events: &[(u8, &str)]) -> Report {
    let request = |kind: &str, field: &str, body| json!({"Type": kind, "LeaseGrant": null, "Defragment": null, field: body});
    let put = |at: u8| {
        let step = json!({"Type": "put-operation", "Put": {"Key": "k", "Value": {"Value": format!("v{at}")}}});
        (
            1,
            request("txn", "Txn", json!({"OperationsOnSuccess": [step]})),
            json!({"Txn": {"Results": [{}]}, "Revision": at}),
        )
    };
    let found = json!([{"Key": "k", "Value": {"Value": format!("v{read}")}, "ModRevision": read}]);
    let range = (
        2,
        request("range", "Range", json!({"Start": "k"})),
        json!({"Range": {"KVs": found, "Count": 1}, "Revision": read}),
    );
    let response = |(at, value): &(u8, &str)| json!({"Events": [{"Type": "put-operation", "Key": "k", "Value": {"Value": value}, "Revision": at}]});
    let mut watch = json!({"Request": {"Key": "k", "Revision": 2, "WithPrefix": false}});
    let unanswered = watch.to_string();
    watch["Responses"] = events.iter().map(response).collect();
    let directory = tempfile::tempdir().expect("a directory");
    for (client, operations, watch) in [
        ("client-1", porcupine(0, &[put(2), put(3)]), watch.to_string()),
        ("client-2", porcupine(2, &[range]), unanswered),
    ] {
        let client = directory.path().join(client);
        fs::create_dir(&client).expect("a directory");
        fs::write(client.join("operations.json"), operations).expect("a file");
        fs::write(client.join("watch.json"), watch).expect("a file");
    }
    Spec::new().check_file(directory.path()).expect("a report")
}

#[test]
fn an_etcd_report_is_one_run() {
    for (events, words) in [
        (&[(2, "v2"), (3, "v3")][..], "linearizable"),
        (&[(3, "v3")], "nothing-skipped is violated"),
        (&[(2, "v2"), (3, "x")], "same-events is violated"),
        (&[(2, "v2"), (3, "v3"), (4, "x")], "no-events-from-nowhere is violated"),
    ] {
        let report = etcd_report(3, events);
        assert!(report.why().starts_with(words), "{}", report.why());
    }
    let stale = etcd_report(2, &[]).counterexample.expect("a stale read");
    let labels = Vec::from_iter(stale.shown().into_iter().map(|it| &*it.label));
    assert!(labels.contains(&r#"put k "v3" -> revision 3"#), "{labels:?}");
}
