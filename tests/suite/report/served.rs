//! The pages of `rashomon serve` in a browser, beside commands that are running.

use std::fs;

use serde_json::Value;

use crate::support::TestDir;
use crate::support::browser::{Browser, start_browser};
use crate::support::server::Server;

const CUT: [&str; 2] = ["--schedule", "at 1s cut leader | rest for 2s"];

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn wait_for_text(browser: &mut Browser, selector: &str, text: &str) {
    browser
        .wait_for(&format!("document.querySelector({selector:?})?.textContent.includes({text:?})"));
}

/// Opens the target of the link `selector`.
fn follow(browser: &mut Browser, port: u16, selector: &str) {
    let url = browser.evaluate(&format!("document.querySelector({selector:?}).href"));
    let (_, path) = url.as_str().unwrap().split_once(&format!(":{port}/")).unwrap();
    browser.visit(port, path);
}

#[test]
fn a_running_command_shows_its_progress_and_a_killed_one_says_that_it_stopped() {
    let Some(mut browser) = start_browser() else { return };
    for command in [
        "campaign --sim --store single --time-limit 3s --rate 30 --jobs 1 --seeds 1..999999 --out runs/c",
        "hunt --sim --store single --time-budget 100h --out runs/c",
        "compare single --sim --time-limit 3s --rate 30 --seeds 1..1000 --out runs",
    ] {
        let dir = TestDir::new();
        fs::create_dir(dir.path().join("runs")).unwrap();
        let (_server, port, token) = Server::start(&dir);
        let home = format!("{token}/");
        browser.visit(port, &home);
        let running = dir.start(&words(command));
        wait_for_text(&mut browser, ".campaign.running", "so far");
        assert_eq!(browser.text("#tally"), "1 running", "{command}");
        follow(&mut browser, port, ".campaign");
        assert_eq!(browser.text("h1"), "IN PROGRESS", "{command}");
        assert!(!browser.text("main").contains("did not finish"), "{command}");

        running.signal("KILL");
        running.finish();
        browser.wait_for_reload();
        browser
            .wait_for("document.readyState === 'complete' && !document.querySelector('.written')");
        assert!(browser.text("main").contains("Interrupted after"), "{command}");
        follow(&mut browser, port, "nav a");
        wait_for_text(&mut browser, ".campaign.interrupted", "stopped after");
    }
}

#[test]
fn totals_match_their_lists_and_every_page_leads_back() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    for (line, code) in [
        ("test --sim --bug stale-read --time-limit 4s --rate 50 --seed 2", 1),
        ("test --sim --time-limit 4s --rate 50 --seed 20", 0),
        ("campaign --sim --bug stale-read --time-limit 4s --rate 50 --seeds 2..2 --out runs/c", 1),
    ] {
        let run = dir.rashomon(&[&words(line)[..], &CUT].concat());
        assert_eq!(run.code(), Some(code), "{}", run.full_output());
    }
    let (_server, port, token) = Server::start(&dir);
    browser.visit(port, &format!("{token}/#100%"));
    wait_for_text(&mut browser, ".said", "No row has “100%”");
    let listed = "document.querySelectorAll('a.campaign, .rows tbody tr:not(.gap)').length";
    assert_eq!(browser.text("#tally .violation"), "2 violations");
    browser.click("#tally .violation", 0.5);
    assert_eq!(browser.evaluate(listed), 2);
    for (filter, count) in [("violation raft partition", 1), ("seed 20", 1), ("20", 1), ("", 3)] {
        browser.fill("[type=search]", filter);
        assert_eq!(browser.evaluate(listed), count, "{filter}");
    }

    follow(&mut browser, port, ".campaign");
    assert!(browser.text("#finding-1").contains("seed 2, minimised"));
    follow(&mut browser, port, "#finding-1 dd a[href$='report.html']");
    follow(&mut browser, port, "nav a + a");
    assert!(browser.text("main").contains("1 violation of 1 kind"));
    follow(&mut browser, port, "nav a");
    assert_eq!(browser.evaluate(listed), 3);
    browser.visit(port, &format!("{token}/c/index.html"));
    assert_eq!(browser.text("h1"), "VIOLATION");

    // Without a server, a report leads to its campaign too.
    browser.show(&dir.path().join("runs/c/index.html"));
    let report =
        browser.evaluate("document.querySelector(`#finding-1 dd a[href$='report.html']`).pathname");
    browser.show(report.as_str().unwrap().as_ref());
    assert!(
        browser
            .evaluate("document.querySelector('nav a').href")
            .to_string()
            .ends_with("/runs/c/index.html\"")
    );
}

#[test]
fn a_title_names_only_faults_that_every_run_had() {
    let dir = TestDir::new();
    let line = "campaign --sim --bug stale-read --seeds 4..6 --out c --json";
    let summary: Value = serde_json::from_str(&dir.rashomon(&words(line)).stdout).unwrap();
    let findings = summary["findings"].as_array().unwrap();
    assert!(!findings.is_empty(), "{summary}");
    for finding in findings {
        let named =
            finding["title"].as_str().unwrap().split_once(" after ").map(|(_, faults)| faults);
        for fault in named.into_iter().flat_map(|faults| faults.split(" and ")) {
            assert!(finding["faults"].as_array().unwrap().contains(&fault.into()), "{finding}");
        }
    }
}

#[test]
fn a_shard_that_has_ended_is_not_interrupted() {
    let dir = TestDir::new();
    for line in ["compare single --sim --out runs", "campaign --sim --store single --out runs/c"] {
        let run = dir.rashomon(&words(&format!(
            "{line} --time-limit 3s --rate 30 --seeds 1..2 --shard 1/2"
        )));
        assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    }
    let listed = dir.rashomon(&["runs"]).stdout;
    assert!(listed.contains("comparison") && !listed.contains("INTERRUPTED"), "{listed}");
}
