//! The order that a report shows, read from a real browser and replayed here.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::support::TestDir;
use crate::support::browser::{Browser, WIDTHS, start_browser};

/// An operation of the history file.
#[derive(Debug)]
struct Operation {
    invocation: Value,
    completion: Value,
    lines: [usize; 2],
}

impl Operation {
    fn interval(&self) -> [f64; 2] {
        let [from, to] =
            [&self.invocation, &self.completion].map(|it| it["time"].as_f64().unwrap() / 1e3);
        [from, if self.completion["type"] == "ok" { to } else { f64::INFINITY }]
    }

    fn step(&self, state: &Value) -> Option<Value> {
        let argument = &self.invocation["value"];
        match self.invocation["f"].as_str().unwrap() {
            "read" | "get" => {
                (shown(&self.completion["value"]) == shown(state)).then(|| state.clone())
            }
            "cas" if self.completion["value"] == false => {
                (argument[0] != *state).then(|| state.clone())
            }
            "cas" => (argument[0] == *state).then(|| argument[1].clone()),
            "append" => {
                Some(state.as_array().into_iter().flatten().chain([argument]).cloned().collect())
            }
            _ => Some(argument.clone()),
        }
    }
}

fn shown(value: &Value) -> String {
    value.to_string().replace(',', " ").replace("null", "nil").replace("[]", "nil")
}

fn read_operations(text: &str) -> Vec<Operation> {
    let (mut operations, mut pending) = (Vec::<Operation>::new(), BTreeMap::new());
    for (line, text) in (1..).zip(text.lines()) {
        let event: Value = serde_json::from_str(text).unwrap();
        let Some(process) = event["process"].as_u64() else { continue };
        if event["type"] == "invoke" {
            pending.insert(process, operations.len());
            operations.push(Operation {
                invocation: event.clone(),
                completion: event,
                lines: [line; 2],
            });
        } else {
            let operation = &mut operations[pending[&process]];
            (operation.completion, operation.lines[1]) = (event, line);
        }
    }
    operations
}

/// Returns the rows of the panel, with the sentence about the order as `sentence`.
fn panel(browser: &mut Browser) -> Value {
    browser.evaluate(
        "({sentence: document.querySelector('.order p').textContent, ...Object.fromEntries(
          [...document.querySelectorAll('.inspector dt')].map((dt) => [dt.textContent, dt.nextSibling.textContent]))})",
    )
}

fn select(browser: &mut Browser, id: usize) -> Value {
    browser.evaluate(&format!(
        "location.hash = 'op={id}'; dispatchEvent(new Event('hashchange')); document.querySelector('.surface').focus()"
    ));
    panel(browser)
}

/// Presses `key` until the selection stays, and returns the panels from the present one on.
fn walk(browser: &mut Browser, key: &str) -> Vec<Value> {
    let mut panels = vec![panel(browser)];
    loop {
        browser.press(key);
        let next = panel(browser);
        if panels.last() == Some(&next) {
            return panels;
        }
        panels.push(next);
    }
}

/// Replays the order of the key of operation `id`, which is the failing one if `is_violation`. Returns
/// the numbers of indeterminate operations that the order needs, and that it does not.
fn assert_order(
    browser: &mut Browser,
    operations: &[Operation],
    id: usize,
    is_violation: bool,
) -> [usize; 2] {
    select(browser, id);
    walk(browser, "ArrowLeft");
    let mut panels = walk(browser, "ArrowRight");
    let failing = panels.pop_if(|_| is_violation);
    let named = |text: &Value| {
        let line = text.as_str()?.split_once("line ")?.1.split([' ', ')']).next()?.parse().ok()?;
        operations.iter().position(|it| it.lines.contains(&line))
    };
    let assert_state = |text: &Value, state: &Value| {
        let text = text.as_str().unwrap().replace("[]", "nil");
        assert!(
            text.strip_prefix('…').map_or(text == shown(state), |end| shown(state).ends_with(end)),
            "{text} is not {state}"
        );
    };
    let (mut state, mut now, mut writer, mut order) = (Value::Null, 0.0, None, Vec::new());
    for panel in &panels {
        let number = named(&panel["Source"]).unwrap();
        let point = 1e6
            * panel["Point"]
                .as_str()
                .unwrap()
                .trim_end_matches(|it: char| !it.is_ascii_digit())
                .parse::<f64>()
                .unwrap();
        let [from, to] = operations[number].interval();
        assert!(now <= point && from - 1.5 <= point && point <= to + 1.5, "{panel}");
        assert!(
            panel["sentence"].to_string().contains("one valid order of possibly many"),
            "{panel}"
        );
        assert_state(&panel["State before"], &state);
        let next = operations[number].step(&state).unwrap_or_else(|| panic!("illegal: {panel}"));
        assert_state(&panel["State after"], &next);
        if [json!("read"), json!("get")].contains(&panel["Function"]) {
            assert_eq!(named(&panel["Observed"]), writer, "{panel}");
        } else if next != state {
            writer = Some(number);
        }
        (state, now) = (next, point);
        order.push(number);
    }
    let end = failing.map_or(f64::INFINITY, |panel| {
        assert_eq!(named(&panel["Source"]), Some(id), "{panel}");
        assert_state(&panel["Last state"], &state);
        operations[id].interval()[1]
    });
    let mut counts = [0, 0];
    for (number, it) in operations.iter().enumerate() {
        if it.invocation["key"] != operations[id].invocation["key"] || it.interval()[0] >= end {
            continue;
        }
        assert!(it.interval()[1] >= end || order.contains(&number), "{it:?} is missing");
        if it.completion["type"] == "info" && !it.invocation["value"].is_null() {
            let mut others = order.iter().filter(|other| **other != number);
            let is_unneeded =
                others.try_fold(Value::Null, |state, n| operations[*n].step(&state)).is_some();
            let sentence = select(browser, number)["sentence"].to_string();
            assert!(
                sentence.contains(if is_unneeded { "does not need" } else { "order needs" }),
                "{sentence}"
            );
            counts[usize::from(is_unneeded)] += 1;
        }
    }
    counts
}

#[test]
#[ignore = "slow tier"]
fn the_points_and_states_of_a_page_agree_with_a_replay() {
    let Some(mut browser) = start_browser() else { return };
    let mut indeterminate = [0, 0];
    for (options, code) in [
        ("--workload register --nemesis partition,kill", 0),
        ("--workload append --nemesis partition,kill", 0),
        ("--workload append --nemesis walk --bug stale-read", 1),
    ] {
        let dir = TestDir::new();
        let line = format!("sim --nodes 5 --time-limit 10s --seed 1 --out runs {options}");
        let run = dir.rashomon(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
        assert_eq!(dir.rashomon(&["report", "runs/latest/history.jsonl"]).code(), Some(code));
        let directory = dir.path().join("runs/latest").canonicalize().unwrap();
        let read = |name: &str| fs::read_to_string(directory.join(name)).unwrap();
        let operations = read_operations(&read("history.jsonl"));
        let results: Value = serde_json::from_str(&read("results.json")).unwrap();
        let succeeded =
            operations.iter().enumerate().filter(|(_, it)| it.completion["type"] == "ok");
        let by_key: BTreeMap<_, _> =
            succeeded.map(|(id, it)| (it.invocation["key"].to_string(), id)).collect();
        let starts: Vec<usize> = match code {
            0 => by_key.into_values().collect(),
            _ => vec![results["finding"]["explanation"]["operation"].as_u64().unwrap() as usize],
        };
        for (name, keys) in [("report.html", 4), ("history.html", 1)] {
            browser.open(&directory.join(name));
            for id in starts.iter().take(keys) {
                let [needed, unneeded] = assert_order(&mut browser, &operations, *id, code == 1);
                indeterminate = [indeterminate[0] + needed, indeterminate[1] + unneeded];
            }
            let length = browser.evaluate("document.querySelector('.why').textContent.length");
            assert!(length.as_u64().unwrap() <= 300, "{length}");
            assert!(!browser.evaluate("document.body.innerText").to_string().contains('`'));
            browser.set_width(WIDTHS[0]);
            let scrolls = "[...document.querySelectorAll('.scroll:has(.picture)')].some((it) => it.scrollWidth > it.clientWidth)";
            assert_eq!(browser.evaluate(scrolls), false);
            browser.set_width(WIDTHS[1]);
            let covers = "[...document.querySelectorAll('.picture .band')].some((band) =>
                band.getBoundingClientRect().bottom > band.closest('svg').querySelector('.op').getBoundingClientRect().top)";
            assert_eq!(browser.evaluate(covers), false);
        }
    }
    assert!(indeterminate.iter().all(|count| *count > 0), "{indeterminate:?}");
    assert_eq!(browser.problems(), [""; 0]);
}
