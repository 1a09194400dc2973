//! The report of one run in a browser: what it says, its controls and its size.

use std::fs;

use serde_json::Value;

use crate::support::TestDir;
use crate::support::browser::{Browser, WIDTHS, is_in_viewport, start_browser};

const NAMED_CLIENTS: &str = r#"{"process":"ann","type":"ok","f":"write","key":"x","value":1,"call":10,"return":25}
{"process":"bob","type":"fail","f":"cas","key":"x","value":[5,6],"error":"mismatch: it was 1","call":30,"return":42}
{"process":"bob","type":"info","f":"write","key":"x","value":2,"call":50,"return":70}
{"process":"ann","type":"ok","f":"read","key":"x","output":1,"call":80,"return":99}
"#;

fn run(dir: &TestDir, line: &str, code: i32) {
    let run = dir.rashomon(&Vec::from_iter(line.split(' ')));
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
}

fn open_history(browser: &mut Browser, dir: &TestDir, history: &str, code: i32) {
    dir.write("h.jsonl", history);
    run(dir, "report h.jsonl", code);
    browser.open(&dir.path().join("h.html"));
}

/// Returns a history in which each `(f, key, value)` begins after the one before has ended.
fn sequential(first_time: u64, operations: &[(&str, &str, u32)]) -> String {
    let line = |(index, (f, key, value)): (u64, &(&str, &str, u32))| {
        let (field, call) =
            (if *f == "read" { "output" } else { "value" }, first_time + 20 * index);
        let times = format!(r#""call":{call},"return":{}"#, call + 12);
        format!(
            "{{\"process\":{index},\"f\":\"{f}\",\"key\":\"{key}\",\"{field}\":{value},{times}}}\n"
        )
    };
    (0..).zip(operations).map(line).collect()
}

#[test]
fn times_without_a_unit_fill_the_axis_and_are_shown_as_recorded() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    for first in [10, 1_700_000_000_000, 5_700_000_000_000_000_001] {
        let stale = [("write", "x", 1), ("write", "x", 2), ("read", "x", 1)];
        open_history(&mut browser, &dir, &sequential(first, &stale), 1);
        let inspector = browser.text(".inspector");
        assert!(inspector.contains(&format!("Invoked{}Completed", first + 40)), "{inspector}");
        assert!(inspector.contains("Latency12"), "{inspector}");
        let picture = browser.text(".picture");
        assert!(picture.contains(&first.to_string()) && !picture.contains("0.000"), "{picture}");
        // Each operation has its own place on the timeline.
        browser.evaluate("document.querySelector('.surface').focus()");
        browser.press("0");
        browser.wait_for(
            "document.querySelector('.situation').textContent.includes('3 operations from')",
        );
        assert!(!browser.text(".situation").contains("pixel"));
    }
    // A Unix time in nanoseconds has a known unit, however short the operations are.
    let stale = [("write", "x", 1), ("write", "x", 2), ("read", "x", 1)];
    open_history(&mut browser, &dir, &sequential(1_700_000_000_000_000_001, &stale), 1);
    assert!(!browser.text(".inspector").contains("1700000000"));
    assert_eq!(browser.problems(), [""; 0]);
}

#[test]
fn the_header_says_that_an_invariant_is_violated() {
    let dir = TestDir::new();
    let line = "test --sim --bug no-sessions --workload counter --seed 1 --time-limit 10s";
    dir.rashomon(&Vec::from_iter(line.split(' ')));
    let page = std::fs::read_to_string(dir.path().join("runs/latest/report.html")).unwrap();
    assert!(page.contains(">snapshot safety violated</a></span></h1>"));
}

#[test]
fn the_cause_of_a_write_that_every_node_lacks_singles_out_no_reader() {
    let line = "test --sim --store eventual --bug larger-set-wins --workload set --seed 1 --time-limit 10s";
    let run = TestDir::new().rashomon(&Vec::from_iter(line.split(' ')));
    assert!(run.stdout.contains("n2 had acknowledged `add 2`"), "{}", run.stdout);
    assert!(!run.stdout.contains("served the request"), "{}", run.stdout);
}

#[test]
fn the_filter_knows_the_words_of_the_page_and_the_inspector_has_the_error() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    open_history(&mut browser, &dir, NAMED_CLIENTS, 0);
    for (filter, matches) in
        [("type:failed", 1), ("type:indeterminate", 1), ("p:bob", 2), ("bob mismatch", 1)]
    {
        browser.fill("#filter", filter);
        assert!(
            browser.text(".situation").starts_with(&format!("{matches} of 4 match")),
            "{filter}"
        );
        assert_eq!(browser.text("#problem"), "", "{filter}");
    }
    browser.click(".toolbar .buttons button:nth-child(2)", 0.5);
    assert!(browser.text(".inspector").contains("Errormismatch: it was 1"));
    for filter in ["p:eve", "type:eve", "during:eve", "eve"] {
        browser.fill("#filter", filter);
        assert!(browser.text("#problem").contains("eve"), "{filter}");
    }
    let page = browser.evaluate("document.body.innerText").to_string();
    assert!(!page.contains("Warning") && !page.contains("elections"), "{page}");
    assert_eq!(browser.problems(), [""; 0]);
}

#[test]
fn links_lead_to_what_they_name_and_the_wheel_scrolls_past_the_timeline() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let stale = |key| [("write", key, 1), ("write", key, 2), ("read", key, 1)];
    open_history(&mut browser, &dir, &sequential(10, &[stale("x"), stale("y z")].concat()), 1);
    let dangling = "[...document.querySelectorAll('a.term')].filter((it) => !document.querySelector(it.hash)).length";
    assert_eq!(browser.evaluate(dangling), 0);
    browser.click("figcaption a[href^='#filter']", 0.5);
    browser.wait_for("document.querySelector('.situation').textContent.startsWith('3 of 6 match')");
    assert!(is_in_viewport(&mut browser, ".surface"));

    let before = browser.text(".situation");
    let top = browser.evaluate("scrollY");
    browser.wheel(".surface", -100.0, false);
    browser.wait_for(&format!("scrollY < {top}"));
    assert_eq!(browser.text(".situation"), before);
    assert_eq!(browser.problems(), [""; 0]);
}

#[test]
fn a_headline_offers_only_values_of_its_counterexample() {
    let dir = TestDir::new();
    let check = |history: String| {
        dir.write("h.jsonl", history);
        let checked = dir.rashomon(&["check", "h.jsonl", "--json"]).stdout;
        serde_json::from_str::<Value>(&checked).unwrap()["histories"][0]["why"].to_string()
    };
    let why = check(sequential(10, &[("write", "x", 1), ("write", "x", 2), ("read", "x", 1)]));
    assert!(why.contains("would have returned 2."), "{why}");
    let empty_read = r#"{"process":9,"f":"read","key":"x","output":[],"call":900,"return":910}"#;
    let why =
        check(sequential(10, &[("add", "x", 1), ("add", "x", 77), ("add", "x", 88)]) + empty_read);
    assert!(why.contains("add 1") && !why.contains("77"), "{why}");

    run(&dir, "test --sim --bug stale-read --seed 20 --time-limit 10s", 1);
    let results: Value =
        serde_json::from_slice(&fs::read(dir.latest_run().join("results.json")).unwrap()).unwrap();
    let (why, drawn) =
        (results["why"].as_str().unwrap(), results["finding"]["minimal"].as_array().unwrap());
    let offered = why.split_once(" have returned ").map_or("", |(_, values)| values);
    for value in offered.split(|c: char| !c.is_ascii_digit()).filter(|value| !value.is_empty()) {
        let has_value =
            |line: &Value| line["label"].as_str().unwrap().ends_with(&format!(" {value}"));
        assert!(drawn.iter().any(has_value), "{why}");
    }
}

#[test]
fn a_simulated_violation_is_short_legible_and_shows_what_the_nodes_did() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    for (options, logged) in [
        ("--bug stale-read --seed 20", "commits up to entry"),
        ("--store eventual --bug larger-set-wins --workload set --seed 1", "violation"),
        ("--bug no-sessions --workload counter --seed 1", "violation"),
    ] {
        run(&dir, &format!("test --sim --time-limit 10s {options}"), 1);
        for width in WIDTHS {
            browser.set_width(width);
            browser.open(&dir.latest_run().canonicalize().unwrap().join("report.html"));
            let smallest =
                "Math.min(99, ...[...document.querySelectorAll('.picture text, .picture code')]
                .map((it) => it.getBoundingClientRect().height).filter(Boolean))";
            assert!(browser.evaluate(smallest).as_f64().unwrap() >= 11.0, "{options} at {width}");
        }
        let height = browser.evaluate("document.documentElement.scrollHeight");
        assert!(height.as_u64().unwrap() <= 2_400, "{options}: {height}");
        assert!(browser.text("#logs").contains(logged), "{options}");
        assert!(browser.text(".toolbar").contains("Violation"), "{options}");
        let page = browser.text("main");
        assert!(
            !page.contains(" { ") && !page.contains("WriteCO") && !page.contains("ThinAir"),
            "{page}"
        );
    }
    assert_eq!(browser.problems(), [""; 0]);
}

#[test]
fn a_leader_that_is_elected_in_a_forgotten_term_is_recorded() {
    let dir = TestDir::new();
    let twice = "at 2s kill everyone for 500ms; at 5s kill everyone for 500ms";
    for options in [
        &["--nemesis", "kill", "--seed", "2"][..],
        &["--nodes", "3", "--rate", "100", "--seed", "3", "--schedule", twice],
    ] {
        dir.rashomon(
            &[&["test", "--sim", "--bug", "amnesia", "--time-limit", "10s"], options].concat(),
        );
        let history = fs::read_to_string(dir.latest_run().join("history.jsonl")).unwrap();
        let (mut leader, mut elsewhere, mut most) = (Value::Null, 0, 0);
        for event in history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
            if event["f"] == "leader" {
                leader = event["value"]["node"].clone();
            } else if options.contains(&twice) && event["f"] == "kill" {
                leader = Value::Null;
            } else if event["type"] == "ok" && event["f"] == "write" {
                elsewhere = if event["node"] == leader { 0 } else { elsewhere + 1 };
                most = most.max(elsewhere);
            }
        }
        assert!(
            most < 30,
            "{options:?}: {most} writes in a row were not acknowledged by the leader"
        );
    }
}

#[test]
fn the_logs_of_a_database_can_be_filtered() {
    let Some(dir) = TestDir::for_database("etcd") else { return };
    let Some(mut browser) = start_browser() else { return };
    let options = ["--nodes", "3", "--rate", "20", "--time-limit", "2s", "--nemesis", "none"];
    let run = dir.test_database("etcd", &options);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    let directory = dir.latest_run().canonicalize().unwrap();
    browser.open(&directory.join("report.html"));
    browser.click(".part:has(#logs) > summary", 0.1);
    let shown =
        "[...document.querySelectorAll('.log.merged .line')].filter((it) => it.offsetHeight > 0)";
    let all = browser.wait_for(&format!("{shown}.length || null"));
    browser.fill(".log-filter [type=search]", "leader");
    browser.click(".log-filter [value=n1]", 0.5);
    let lines = browser
        .evaluate(&format!("{shown}.map((it) => [it.children[1].textContent, it.textContent])"));
    let lines: Vec<(String, String)> = serde_json::from_value(lines).unwrap();
    assert!((1..all.as_u64().unwrap()).contains(&(lines.len() as u64)), "{lines:?}");
    let is_wanted =
        |(node, text): &(String, String)| node != "n1" && text.to_lowercase().contains("leader");
    assert!(lines.iter().all(is_wanted), "{lines:?}");
    let link = browser.evaluate("document.querySelector('#logs a').getAttribute('href')");
    assert!(directory.join(link.as_str().unwrap()).is_file(), "{link}");
    assert_eq!(browser.problems(), [""; 0]);
}
