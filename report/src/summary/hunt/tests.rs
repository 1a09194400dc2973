//! Tests of a hunt's page and of the wording that it shares with the terminal.

use rashomon_search::hunt::summary::Summary;
use serde_json::{Value, json};

use super::coverage::coverage_rows;
use super::headline;
use super::view::view;
use crate::document::Block;
use crate::document::look::Look;
use crate::document::terminal::to_plain_text;

fn finding(title: &str, severity: &str, found_after: f64) -> Value {
    json!({
        "title": title, "severity": severity, "found_after": found_after,
        "guarantee": "no-lost-writes", "cause": "lost-write", "point": null, "seen": 3,
        "why": "16 acknowledged elements are missing",
        "evidence": ["Reversing history: 509 -> 122"], "proof": "add 7  |--|\nread   |--|\n",
        "symptoms": [[{"guarantee": "crash", "cause": "crash"}, 2]],
        "setup": {"store": "galera", "workload": "set", "nodes": 3, "concurrency": 5, "rate": 100,
                  "roam": false},
        "schedule": ["at 1s cut n2 | rest", "at 9s kill n3"], "is_minimised": true,
        "command": "rashomon test --seed 1", "reproduced": 5, "attempts": 5, "seconds_per_run": 30.0,
        "run": "runs/7", "others": [[{"guarantee": "recovery", "cause": "down"}, "runs/8"]],
        "known_issue": "[[issue]]\nname = \"reversed\"\n",
    })
}

fn choices(workloads: &[&str], patterns: &[&str]) -> Value {
    json!({"stores": [], "workloads": workloads, "sizes": [], "patterns": patterns, "faults": [],
           "admin_actions": []})
}

/// Returns the summary of a hunt that found nothing.
fn quiet() -> Value {
    let points = |seen| json!({"seen": seen, "first_start_only": 1, "tried": 3, "hit": 2});
    json!({
        "schema": 1, "verdict": "valid", "seconds": 600.0,
        "valid": 9, "violations": 0, "unknown": 0, "infrastructure": 0, "bugs": 0,
        "findings": [], "weaknesses": [], "waived": [], "fatal_lines": [], "doubts": [],
        "unmatched_known_issues": [],
        "coverage": {
            "tested": choices(&["set"], &["chain"]), "untested": choices(&["bank", "log"], &[]),
            "crashes_tried": 4, "crashes_hit": 2, "disk_calls": points(12), "functions": points(0),
        },
    })
}

/// Returns a summary with something in every section.
fn full() -> Value {
    let findings = [finding("lost writes", "data-loss", 300.0), finding("panic", "crash", 20.0)];
    let changes = json!({
        "verdict": "violation", "violations": 6, "findings": findings,
        "waived": [{"name": "empty tc.log", "reason": "a known issue", "why": "n1 cannot start",
                    "seen": 2, "command": "rashomon test --seed 2", "run": "runs/2"}],
        "weaknesses": [{"anomaly": "stale read", "why": "n2 returned 1", "sources": ["the manual"],
                        "seen": 4, "found_after": 5.0, "setup": findings[0]["setup"],
                        "schedule": [], "command": "rashomon test --seed 3"}],
        "fatal_lines": [{"line": "FATAL: no space", "seen": 1, "run": "runs/4"}],
        "unmatched_known_issues": ["fixed long ago"],
        "doubts": [{"system": "galera", "ending": "unknown", "runs": 2,
                    "first": {"workload": "set", "faults": "hunt", "seed": 5, "run": "runs/5",
                              "why": "no read succeeded", "command": "rashomon test --seed 5"}}],
        "missing": [{"index": 2, "count": 4}],
    });
    with(quiet(), changes)
}

/// Returns `object` with the fields of `changes`.
fn with(mut object: Value, changes: Value) -> Value {
    let Value::Object(changes) = changes else { panic!("not an object") };
    object.as_object_mut().unwrap().extend(changes);
    object
}

fn parse(summary: Value) -> Summary {
    serde_json::from_value(summary).unwrap()
}

fn render(summary: &Summary, store: &str) -> String {
    view(summary, store, &|_| None).page()
}

fn page_of(summary: Value) -> String {
    let page = render(&parse(summary), "galera");
    page.split_once("<body").unwrap().1.to_owned()
}

/// Returns each text of `page` between `start` and the next `end`.
fn between<'a>(page: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    page.split(start).skip(1).map(|rest| rest.split_once(end).unwrap().0).collect()
}

#[test]
fn the_page_shows_every_part_in_order() {
    let page = page_of(full());
    let mut rest = &*page;
    for part in [
        "VIOLATION",
        "2 findings in 15 runs",
        "9 runs valid, 0 untested, 6 failed; incomplete: shard 2/4",
        "data loss</span></td><td><a href=\"#finding-1\">lost writes</a>",
        "crash</span></td><td><a href=\"#finding-2\">panic</a>",
        "id=\"finding-1\"><h2>1. lost writes",
        "16 acknowledged elements are missing",
        "add 7  |--|\nread   |--|<",
        "Reversing history: 509 -&gt; 122",
        "crash, in 2 runs",
        "after 5m 00s",
        "at 1s cut n2 | rest\nat 9s kill n3",
        "rashomon test --seed 1",
        "reproduced in 5 of 5 runs",
        "href=\"./runs/7/report.html\"",
        "href=\"./runs/7/finding.md\"",
        "href=\"./runs/8/report.html\"",
        "<details><summary>",
        "name = &quot;reversed&quot;",
        "id=\"finding-2\"><h2>2. panic",
        "<li>set</li><li>not tested: bank, log</li>",
        "Waived problems</h2><h3>empty tc.log, seen in 2 runs",
        "a known issue",
        "./runs/2/report.html",
        "Documented weaknesses</h2><h3>stale read, seen in 4 runs",
        "the manual",
        "FATAL: no space",
        "./runs/4/report.html",
        "matched nothing</h2>",
        "fixed long ago",
        "2 runs without a verdict",
        "./runs/5/report.html",
        "Findings over time",
        "The last new one appeared after 5m 00s",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in {rest}")).1;
    }
}

#[test]
fn empty_sections_and_fields_are_omitted() {
    assert_eq!(between(&page_of(quiet()), "<h2>", "</h2>"), ["Coverage", "Findings over time"]);
    let bare = json!({"evidence": [], "proof": "", "symptoms": [], "run": null, "others": [],
                      "known_issue": "", "schedule": [], "attempts": 0, "reproduced": 0});
    let findings = [with(finding("bare", "outage", 1.0), bare)];
    let page = page_of(with(quiet(), json!({"findings": findings})));
    let section = between(&page, "id=\"finding-1\"", "</section>")[0];
    let labels = ["Example", "Severity", "First seen", "Schedule", "Again", "Rate"];
    assert_eq!(between(section, "<dt>", "</dt>"), labels);
    assert!(section.contains("no scheduled faults") && !section.contains("<details"), "{section}");
    assert!(page.contains("<td>not measured</td>"), "{page}");
}

#[test]
fn a_finding_says_if_it_is_rare_or_not_minimised() {
    for (changes, remark) in [
        (json!({"is_minimised": false}), "Not fully minimised"),
        (json!({"reproduced": 1, "attempts": 10}), "--repeat"),
    ] {
        let findings = [with(finding("panic", "crash", 1.0), changes)];
        assert!(page_of(with(quiet(), json!({"findings": findings}))).contains(remark), "{remark}");
        assert!(!page_of(full()).contains(remark), "{remark}");
    }
}

#[test]
fn text_in_any_field_stays_text() {
    const HOSTILE: &str = "javascript:\"'><img src=x>&</pre></title>\u{202e}\u{1b}#?";
    fn replace_strings(value: &mut Value) {
        match value {
            Value::String(text) => *text = HOSTILE.into(),
            Value::Array(items) => items.iter_mut().for_each(replace_strings),
            Value::Object(fields) => fields
                .iter_mut()
                .filter(|(name, _)| !["verdict", "severity", "ending"].contains(&name.as_str()))
                .for_each(|(_, field)| replace_strings(field)),
            _ => {}
        }
    }
    let mut summary = full();
    summary["findings"][0]["reproduced"] = 1.into();
    let harmless = render(&parse(summary.clone()), "galera");
    replace_strings(&mut summary);
    let hostile = render(&parse(summary), HOSTILE);
    for markup in ['<', '>'] {
        assert_eq!(hostile.matches(markup).count(), harmless.matches(markup).count(), "{markup}");
    }
    assert!(!hostile.contains(['\u{202e}', '\u{1b}']));
    for url in between(&hostile, "<a href=\"", "\"") {
        let is_file = url.starts_with("./")
            && (url.ends_with("%23%3F/report.html") || url.ends_with("%23%3F/finding.md"));
        let is_section = url.starts_with('#') && harmless.contains(&format!("href=\"{url}\""));
        assert!(is_file || is_section, "{url}");
    }
}

#[test]
fn tick_labels_are_distinct_and_far_apart() {
    for findings in [0, 1, 2, 7, 30, 101] {
        for seconds in [0.0, 0.3, 1.0, 2.4, 59.0, 599.0, 600.0, 3_000.0, 35_999.0, 900_000.0] {
            // The last finding is later than the end, as in a merged hunt.
            let at = |index| seconds * 1.01 * f64::from(index) / f64::from(findings);
            let list = Vec::from_iter((1..=findings).map(|it| finding("a", "crash", at(it))));
            let page = page_of(with(quiet(), json!({"findings": list, "seconds": seconds})));
            // The distances are in percent of the width, and in pixels.
            for (class, coordinate, distance) in [("middle", " x=\"", 19.9), ("end", " y=\"", 29.9)]
            {
                let ticks = between(&page, &format!("class=\"tick {class}\""), "</text>");
                let position = |tick| -> f64 {
                    between(tick, coordinate, "\"")[0].trim_end_matches('%').parse().unwrap()
                };
                assert!(ticks.len() >= 2, "{ticks:?}");
                for pair in ticks.windows(2) {
                    assert!((position(pair[0]) - position(pair[1])).abs() > distance, "{ticks:?}");
                    assert_ne!(pair[0].rsplit('>').next(), pair[1].rsplit('>').next());
                }
            }
            let marks = between(&page, "<circle cx=\"", "\"");
            let marks = Vec::from_iter(marks.iter().filter_map(|x| x.strip_suffix('%')));
            assert_eq!(marks.len(), list.len());
            assert!(marks.iter().all(|x| (0.0..=100.0).contains(&x.parse::<f64>().unwrap())));
        }
    }
}

#[test]
fn the_plot_counts_findings_in_order_of_time() {
    assert_eq!(
        between(&page_of(full()), "<a href=\"#finding-", "</a>")[2..],
        [
            r#"2"><circle cx="3.33%" cy="75.0" r="4"></circle><title>2. panic, after 20s</title>"#,
            r#"1"><circle cx="50.00%" cy="0.0" r="4"></circle><title>1. lost writes, after 5m 00s</title>"#,
        ]
    );
}

#[test]
fn the_headline_counts_findings_and_waived_violations() {
    let waived = |seen| json!([with(full()["waived"][0].clone(), json!({"seen": seen}))]);
    for (changes, expected) in [
        (json!({}), "no finding in 9 runs"),
        (json!({"verdict": "unknown", "valid": 0, "unknown": 1}), "no verdict in 1 run"),
        (json!({"verdict": "unknown", "unknown": 1}), "no finding in 9 runs"),
        (
            json!({"waived": waived(1)}),
            "no finding in 9 runs; 1 violation was waived by a known issue or excused by a fault",
        ),
        (
            full(),
            "2 findings in 15 runs; 2 violations were waived by a known issue or excused by a fault",
        ),
    ] {
        assert_eq!(headline(&parse(with(quiet(), changes))), expected);
    }
}

#[test]
fn coverage_has_a_row_for_each_list_that_is_not_empty() {
    let rows = coverage_rows(&parse(quiet()).coverage);
    assert_eq!(
        Vec::from_iter(to_plain_text(&[Block::Rows { rows, label_width: 16 }]).lines()),
        [
            "workloads       set",
            "                not tested: bank, log",
            "fault patterns  staggered node failures",
            "disk calls      12 crash points seen (1 of them only during initial start-up); \
             3 were targeted by name, and 2 of those were hit",
            "crash points    4 faults scheduled at crash points; 2 injected",
        ]
    );
}

/// The table of drills counts only the crash points that are particular to an activity.
#[test]
fn the_crash_points_seen_are_shown_beside_drills() {
    let mut coverage = parse(quiet()).coverage;
    let writes = json!({
        "name": "writes", "runs": 1, "cycles": 0, "interrupted": 0, "crash_points": 0,
        "steps_interrupted": 0
    });
    coverage.activities.push(serde_json::from_value(writes).expect("an activity"));
    let text = to_plain_text(&[Block::Rows { rows: coverage_rows(&coverage), label_width: 16 }]);
    assert!(text.contains("drills ") && text.contains("12 crash points seen"), "{text}");
}

#[test]
fn the_terminal_shows_every_part_in_order() {
    let text = view(&parse(full()), "galera", &|_| None).to_styled(&Look::default()).into_ansi();
    let mut rest = &*text;
    for part in [
        "2 findings in 15 runs",
        "\nCoverage\ndisk calls      12 crash points seen",
        "\nworkloads       set\n",
        ": empty tc.log, seen in 2 runs\nexample    n1 cannot start\nreason     a known issue\n",
        "\nDocumented weakness: stale read, seen in 4 runs\nexample    n2 returned 1\n",
        "\nFatal log line, in 1 run without a violation\nlogged     FATAL: no space\n",
        "unmatched  fixed long ago\n",
        "\ngalera: 2 runs without a verdict\nexample    seed 5: no read succeeded\n",
        "\nFinding 1: lost writes, seen in 3 runs\n",
        "example    16 acknowledged elements are missing\n           add 7  |--|\n",
        "logged     Reversing history: 509 -> 122\nschedule   at 1s cut n2 | rest\n",
        "again      rashomon test --seed 1\nrate       reproduced in 5 of 5 runs\n",
        "report     runs/7 (missing)\n",
        "\nFinding 2: panic",
        "\nVIOLATION  9 runs valid, 0 untested, 6 failed; incomplete: shard 2/4\n",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in {rest}")).1;
    }
}

#[test]
fn the_terminal_has_40_lines_and_12_for_each_finding_however_much_happened() {
    for (findings, others) in [(0, 1), (0, 30), (1, 3), (5, 30), (6, 30), (20, 30)] {
        let long = full().to_string().replace("rashomon test", &"then kill n1; ".repeat(700));
        let mut summary: Value = serde_json::from_str(&long).unwrap();
        for list in ["findings", "waived", "weaknesses", "fatal_lines", "doubts"] {
            summary[list] =
                json!(vec![&summary[list][0]; if list == "findings" { findings } else { others }]);
        }
        let text =
            view(&parse(summary), "galera", &|_| None).to_styled(&Look::default()).into_ansi();
        assert!(text.lines().count() <= 40 + 12 * findings, "{text}");
        assert!(text.lines().all(|line| line.len() < 200), "{text}");
        for heading in
            ["empty tc.log", "Documented weakness", "Fatal log line", "without a verdict"]
        {
            assert!(text.contains(heading), "{text}");
        }
    }
}

#[test]
fn waived_violations_have_a_usable_command_and_no_repeated_bare_heading() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("report.html"), "").unwrap();
    let command = format!("rashomon test --schedule '{}'", "then kill n1; ".repeat(700));
    let long = with(full()["waived"][0].clone(), json!({"command": command}));
    let other = with(long.clone(), json!({"name": "other"}));
    let summary = parse(with(quiet(), json!({"waived": [long, long, long, other, other]})));
    let text = view(&summary, "galera", &|_| Some(directory.path().into()))
        .to_styled(&Look::default())
        .into_ansi();
    let counts = ["rashomon again ", "Waived: empty tc.log", "Waived: other", "and 2 more"]
        .map(|words| text.matches(words).count());
    assert_eq!(counts, [2, 2, 1, 1], "{text}");
}
