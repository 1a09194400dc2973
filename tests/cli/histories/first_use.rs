//! Tests of what first-time users run into with their own histories: named clients, misspelt
//! operations, unexpected results, and a report that must refer to their file.

use std::fs;

use serde_json::Value;

use crate::support::TestDir;
use crate::support::browser::start_browser;

/// Returns a sequential history of one process. Each operation is a function, an argument and a
/// result.
fn log(operations: &[[&str; 3]]) -> String {
    let line = |[f, argument, result]: &[&str; 3]| {
        format!("0 :invoke :{f} {argument}\n0 :ok :{f} {result}\n")
    };
    operations.iter().map(line).collect()
}

const INITIAL: &str = "[[:r :x nil] [:w :x 1]]";
const LOST: &str = "[[:r :x nil] [:w :x 2]]";

/// A test case: description, history, arguments, exit code, and expected parts of the output.
type Case<'a> = (&'a str, &'a str, &'a [&'a str], i32, &'a [&'a str]);

#[test]
fn first_histories_get_a_verdict_or_an_error_with_a_remedy() {
    let dir = TestDir::new();
    let lost_update = log(&[["increment", "nil", "1"], ["increment", "nil", "1"]]);
    let transfer = ["transfer", "nil", "nil"];
    let (write, misspelt) = (["write", "1", "1"], ["raed", "nil", "1"]);
    let concurrent = "{\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"invoke\",\"f\":\"read\"}\n\
                 {\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n";
    let sequential = "{\"type\":\"invoke\",\"f\":\"write\",\"value\":1}\n{\"type\":\"ok\",\"f\":\"write\"}\n\
                   {\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"ok\",\"f\":\"read\",\"value\":2}\n";
    let transactions = log(&[["transaction", INITIAL, INITIAL], ["transaction", LOST, LOST]]);
    let cases: [Case<'_>; 8] = [
        ("a lost update", &lost_update, &["-m", "counter"], 1, &["would have returned 2"]),
        (
            "an operation of another model",
            &log(&[transfer]),
            &["-m", "register"],
            2,
            &["no operation `transfer`", "it is supported by bank"],
        ),
        ("a typo", &log(&[write, misspelt]), &[], 2, &["operation `raed` (did you mean `read`?)"]),
        (
            "a typo, with a model",
            &log(&[write, misspelt]),
            &["-m", "register"],
            2,
            &["hint: did you mean `read`?"],
        ),
        (
            "sequential events without a process",
            sequential,
            &[],
            1,
            &["no event has a `process` field", "read 2"],
        ),
        (
            "concurrent events without a process",
            concurrent,
            &[],
            2,
            &["lines 1 and 2", "--map process=client"],
        ),
        ("transactions by another name", &transactions, &[], 1, &["rw-register", "lost update"]),
        (
            "transactions with --dot",
            &transactions,
            &["--dot", "h.dot"],
            1,
            &["--dot has nothing to draw"],
        ),
    ];
    for (name, contents, options, code, words) in cases {
        dir.write("h", contents);
        let check = dir.rashomon(&[&["check", "h"][..], options].concat());
        assert_eq!(check.code(), Some(code), "{name}\n{}", check.full_output());
        for word in words {
            let output = check.full_output().split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(output.contains(word), "{name}: {word}\n{}", check.full_output());
        }
    }
}

#[test]
fn the_witness_for_an_isolation_level_is_printed() {
    let dir = TestDir::new();
    let read = "[[:r :x 1]]";
    dir.write("h", log(&[["txn", INITIAL, INITIAL], ["txn", "[[:r :x nil]]", read]]));
    let orders = |options: &[&str]| {
        let check = dir.rashomon(&[&["check", "--json", "h"][..], options].concat());
        let document: Value = serde_json::from_str(&check.stdout)
            .unwrap_or_else(|_| panic!("{}", check.full_output()));
        document["histories"][0]["orders"].clone()
    };
    let expected = serde_json::json!([{"level": "strict-serializable", "lines": [2, 4]}]);
    assert_eq!(orders(&["--witness"]), expected);
    assert_eq!(orders(&[]), Value::Null);
}

/// The page highlights the counterexample, and uses the user's client names and file name.
#[test]
fn the_page_uses_the_names_from_the_file_and_highlights_the_counterexample() {
    let dir = TestDir::new();
    let event = |client: &str, kind: &str, f: &str, value: &str| {
        format!("{{\"who\":\"{client}\",\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    };
    let operation = |client: &str, f: &str, argument: &str, result: &str| {
        event(client, "invoke", f, argument) + &event(client, "ok", f, result)
    };
    let bank =
        operation("ann", "read", "null", "[5,5]") + &operation("bob", "read", "null", "[5,4]");
    let register = operation("ann", "write", "1", "1") + &operation("bob", "read", "null", "2");
    let steps = |first: &str, value: u8| format!("[[\"r\",\"x\",{first}],[\"w\",\"x\",{value}]]");
    let transactions = operation("ann", "txn", &steps("null", 1), &steps("null", 1))
        + &operation("bob", "txn", &steps("null", 2), &steps("null", 2));
    for (name, contents, model, marked) in [
        ("bank.jsonl", bank, "bank", [0, 1].as_slice()),
        ("register.jsonl", register, "register", &[1]),
        ("transactions.jsonl", transactions, "rw-register", &[0, 1]),
    ] {
        dir.write(name, contents);
        let report = dir.rashomon(&["report", name, "--model", model, "--map", "process=who"]);
        assert_eq!(report.code(), Some(1), "{}", report.full_output());
        let page = fs::read_to_string(dir.path().join(name).with_extension("html")).unwrap();
        let data = page.split_once("id=\"report\">").expect("embedded report data").1;
        let data = data.split_once("</script>").expect("a closing tag").0;
        let data: Value = serde_json::from_str(data).expect(data);
        assert_eq!(data["file"], name);
        assert_eq!(data["clients"]["1"], "bob", "{data}");
        for index in marked {
            assert!(data["shown"][index.to_string()].is_string(), "{name}: {data}");
        }
        assert!(page.contains("class=\"picture\""), "{name}");
        assert!(!page.contains("0 reads"), "{name}");
        // The table and the explanation both cite the line of the completion.
        assert!(page.contains(">3, 4<") && report.stdout.contains("line 4"), "{name}");
        assert!(!page.contains("process 1"), "{name}");
    }
}

/// No label is clipped by the diagram's edge, for each kind of counterexample, with and without
/// timestamps.
#[test]
#[ignore = "slow tier"]
fn all_labels_fit_inside_the_diagram() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let event = |at: usize, f: &str, value: &str| {
        let (process, kind) = (at / 2 % 2, ["invoke", "ok"][at % 2]);
        let time = format!("\"time\":{},", at * 1_000_000);
        let event =
            format!("\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}");
        [format!("{{{time}{event}\n"), format!("{{{event}\n")]
    };
    let bank = [("read", "null"), ("read", "[5,5]"), ("read", "null"), ("read", "[5,4]")];
    let register = [("write", "1"), ("write", "1"), ("read", "null"), ("read", "2")];
    for (kind, events) in [("bank", bank), ("register", register)] {
        for timed in [0, 1] {
            let name = format!("{kind}{timed}");
            let lines =
                (0..).zip(events).map(|(at, (f, value))| event(at, f, value)[timed].clone());
            dir.write(&format!("{name}.jsonl"), lines.collect::<String>());
            let report = dir.rashomon(&["report", &format!("{name}.jsonl"), "--model", kind]);
            assert_eq!(report.code(), Some(1), "{}", report.full_output());
            browser.open(&dir.path().join(name).with_extension("html"));
            // A phone may get a diagram of its own.
            for width in [1280, 390] {
                browser.set_width(width);
                let clipped = browser.evaluate(
                    "(() => { const picture = [...document.querySelectorAll('.picture')] \
                     .find((it) => it.checkVisibility()); \
                     const box = picture.getBoundingClientRect(); \
                     const words = [...picture.querySelectorAll('text')]; \
                     const isCut = (word) => { const own = word.getBoundingClientRect(); \
                     return own.left < box.left - 1 || own.right > box.right + 1 || own.bottom > box.bottom + 1; }; \
                     return words.filter(isCut).map((word) => word.textContent); })()",
                );
                assert_eq!(clipped, serde_json::json!([]), "{kind}, {timed}, {width} px");
            }
        }
    }
}
