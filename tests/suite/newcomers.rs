//! What people meet who bring a history of their own for the first time: clients with names, functions that
//! are misspelt, answers that nobody expects, and a page that has to speak of their file.

use std::fs;

use serde_json::Value;

use crate::report::start_browser;
use crate::support::Bench;

/// Operations of one process, each done before the next: function, argument, answer.
fn log(operations: &[[&str; 3]]) -> String {
    let line = |[f, given, answered]: &[&str; 3]| {
        format!("0 :invoke :{f} {given}\n0 :ok :{f} {answered}\n")
    };
    operations.iter().map(line).collect()
}

const INITIAL: &str = "[[:r :x nil] [:w :x 1]]";
const LOST: &str = "[[:r :x nil] [:w :x 2]]";

/// A file's name and text, arguments, the exit code, and words of the answer.
type Case<'a> = (&'a str, &'a str, &'a [&'a str], i32, &'a [&'a str]);

#[test]
fn first_histories_are_judged_or_refused_with_what_to_do() {
    let bench = Bench::new();
    let lost_update = log(&[["increment", "nil", "1"], ["increment", "nil", "1"]]);
    let transfer = ["transfer", "nil", "nil"];
    let (write, misspelt) = (["write", "1", "1"], ["raed", "nil", "1"]);
    let whose = "{\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"invoke\",\"f\":\"read\"}\n\
                 {\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n";
    let nobodys = "{\"type\":\"invoke\",\"f\":\"write\",\"value\":1}\n{\"type\":\"ok\",\"f\":\"write\"}\n\
                   {\"type\":\"invoke\",\"f\":\"read\"}\n{\"type\":\"ok\",\"f\":\"read\",\"value\":2}\n";
    let transactions = log(&[["transaction", INITIAL, INITIAL], ["transaction", LOST, LOST]]);
    let cases: [Case<'_>; 8] = [
        ("a lost update", &lost_update, &["-m", "counter"], 1, &["it could have returned 2"]),
        (
            "an operation of another model",
            &log(&[transfer]),
            &["-m", "register"],
            2,
            &["no operation `transfer`", "it is known to bank"],
        ),
        ("a slip", &log(&[write, misspelt]), &[], 2, &["operation `raed` (did you mean `read`?)"]),
        (
            "a slip, with a model",
            &log(&[write, misspelt]),
            &["-m", "register"],
            2,
            &["hint: did you mean `read`?"],
        ),
        ("events of nobody", nobodys, &[], 1, &["no event says whose it is", "read 2"]),
        ("events of somebody", whose, &[], 2, &["lines 1 and 2", "--map process=client"]),
        ("transactions by another name", &transactions, &[], 1, &["rw-register", "lost update"]),
        ("the same", &transactions, &["--dot", "h.dot"], 1, &["--dot has nothing to draw"]),
    ];
    for (name, contents, options, code, words) in cases {
        bench.write("h", contents);
        let check = bench.rashomon(&[&["check", "h"][..], options].concat());
        assert_eq!(check.code(), Some(code), "{name}\n{}", check.everything());
        for word in words {
            let told = check.everything().split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(told.contains(word), "{name}: {word}\n{}", check.everything());
        }
    }
}

#[test]
fn the_order_that_proves_a_level_is_printed() {
    let bench = Bench::new();
    let read = "[[:r :x 1]]";
    bench.write("h", log(&[["txn", INITIAL, INITIAL], ["txn", "[[:r :x nil]]", read]]));
    let orders = |options: &[&str]| {
        let check = bench.rashomon(&[&["check", "--json", "h"][..], options].concat());
        let document: Value = serde_json::from_str(&check.stdout)
            .unwrap_or_else(|_| panic!("{}", check.everything()));
        document["histories"][0]["orders"].clone()
    };
    let expected = serde_json::json!([{"level": "strict-serializable", "lines": [2, 4]}]);
    assert_eq!(orders(&["--witness"]), expected);
    assert_eq!(orders(&[]), Value::Null);
}

/// Whatever proves a violation is marked on the page, and told by the client's name and the file's.
#[test]
fn the_page_speaks_of_the_file_and_marks_what_is_wrong() {
    let bench = Bench::new();
    let event = |client: &str, kind: &str, f: &str, value: &str| {
        format!("{{\"who\":\"{client}\",\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    };
    let did = |client: &str, f: &str, given: &str, answer: &str| {
        event(client, "invoke", f, given) + &event(client, "ok", f, answer)
    };
    let bank = did("ann", "read", "null", "[5,5]") + &did("bob", "read", "null", "[5,4]");
    let register = did("ann", "write", "1", "1") + &did("bob", "read", "null", "2");
    let steps = |first: &str, value: u8| format!("[[\"r\",\"x\",{first}],[\"w\",\"x\",{value}]]");
    let transactions = did("ann", "txn", &steps("null", 1), &steps("null", 1))
        + &did("bob", "txn", &steps("null", 2), &steps("null", 2));
    for (name, contents, model, marked) in [
        ("bank.jsonl", bank, "bank", [0, 1].as_slice()),
        ("register.jsonl", register, "register", &[1]),
        ("transactions.jsonl", transactions, "rw-register", &[0, 1]),
    ] {
        bench.write(name, contents);
        let report = bench.rashomon(&["report", name, "--model", model, "--map", "process=who"]);
        assert_eq!(report.code(), Some(1), "{}", report.everything());
        let page = fs::read_to_string(bench.path().join(name).with_extension("html")).unwrap();
        let data = page.split_once("id=\"report\">").expect("data").1;
        let data = data.split_once("</script>").expect("an end").0;
        let data: Value = serde_json::from_str(data).expect(data);
        assert_eq!(data["file"], name);
        assert_eq!(data["clients"]["1"], "bob", "{data}");
        for operation in marked {
            assert!(data["shown"][operation.to_string()].is_string(), "{name}: {data}");
        }
        assert!(page.contains("class=\"picture\""), "{name}");
        assert!(!page.contains("0 reads"), "{name}");
        // The line of its answer, in the table as in the sentence.
        assert!(page.contains(">3, 4<") && report.stdout.contains("line 4"), "{name}");
        assert!(!page.contains("process 1"), "{name}");
    }
}

/// With and without times, for each kind of proof: no word of the picture is cut off by its edge.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow tier: cargo test --release")]
fn all_words_of_a_picture_are_inside_it() {
    let Some(mut browser) = start_browser() else { return };
    let bench = Bench::new();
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
            bench.write(&format!("{name}.jsonl"), lines.collect::<String>());
            let report = bench.rashomon(&["report", &format!("{name}.jsonl"), "--model", kind]);
            assert_eq!(report.code(), Some(1), "{}", report.everything());
            browser.open(&bench.path().join(name).with_extension("html"));
            let cut = browser.evaluate(
                "(() => { const box = document.querySelector('.picture').getBoundingClientRect(); \
                 const words = [...document.querySelectorAll('.picture text')]; \
                 const isCut = (word) => { const own = word.getBoundingClientRect(); \
                 return own.left < box.left - 1 || own.right > box.right + 1 || own.bottom > box.bottom + 1; }; \
                 return words.filter(isCut).map((word) => word.textContent); })()",
            );
            assert_eq!(cut, serde_json::json!([]), "{kind}, {timed}");
        }
    }
}
