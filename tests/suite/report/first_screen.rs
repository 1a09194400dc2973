//! What each kind of page shows on its first screen, on a phone and on a laptop.

use crate::support::TestDir;
use crate::support::browser::{Browser, VIEWPORT, WIDTHS, is_in_viewport, start_browser};

/// What a reader must see of a page without scrolling.
struct Screen<'a> {
    page: &'a str,
    /// The texts at either width.
    texts: &'a [&'a str],
    /// The selectors of the elements that a laptop also shows in full.
    figures: &'a [&'a str],
}

/// Runs `line`, whose words have no spaces, followed by `more`.
fn run(dir: &TestDir, line: &str, more: &[&str], code: i32) {
    let run = dir.rashomon(&[&Vec::from_iter(line.split(' ')), more].concat());
    assert_eq!(run.code(), Some(code), "{}", run.full_output());
}

#[track_caller]
fn assert_shows(browser: &mut Browser, dir: &TestDir, screen: &Screen<'_>) {
    let page = dir.path().join(screen.page).canonicalize().expect("the page exists");
    for width in WIDTHS {
        let context = format!("{} at {width} pixels", screen.page);
        browser.set_width(width);
        browser.set_dark(width != VIEWPORT.0);
        browser.show(&page);
        browser.wait_for_frame();
        let visible = browser.visible_text();
        for text in screen.texts {
            assert!(visible.contains(text), "{context} lacks `{text}`: {visible}");
        }
        for selector in screen.figures.iter().filter(|_| width == VIEWPORT.0) {
            assert!(is_in_viewport(browser, selector), "{context} does not show {selector}");
        }
        assert!(!visible.contains("[[") && !visible.contains(" = \""), "{context}: {visible}");
        let whole_text = browser.evaluate("document.body.innerText");
        assert!(!whole_text.as_str().unwrap().contains("[[issue]]"), "{context} shows TOML");
        // This also opens every fold, and finds a page that scrolls sideways.
        assert_eq!(browser.label_defects(), [] as [&str; 0], "{context}");
    }
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_run_and_a_comparison_show_their_results() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let cut = ["--schedule", "at 1s cut leader | rest for 2s", "--nemesis", "none"];
    let simulate = "sim --bug stale-read --workload register --time-limit 4s --seed 2 --out sim";
    run(&dir, simulate, &cut, 1);
    let report = Screen {
        page: "sim/latest/report.html",
        texts: &["VIOLATION", "stale read", "but that was stale", "Why"],
        figures: &[".picture", ".op.culprit", "#command"],
    };
    assert_shows(&mut browser, &dir, &report);

    let compare = "compare raft eventual --sim --seed 1 --time-limit 5s --rate 60 --nemesis-interval 200ms --out both";
    run(&dir, compare, &[], 0);
    let comparison = Screen {
        page: "both/latest/comparison.html",
        texts: &[
            "raft stayed linearizable",
            "eventual",
            "guarantees that it claims",
            "100 %",
            "<100 ms",
        ],
        figures: &[".answers"],
    };
    assert_shows(&mut browser, &dir, &comparison);
    browser.assert_legible(&dir.path().join("both/latest/raft/report.html"));
}

#[test]
#[ignore = "slow tier"]
fn a_campaign_and_a_hunt_show_their_verdict_their_extent_and_their_violations() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let campaign = "campaign --sim --time-limit 4s --rate 50 --seeds 1..3 --schedule";
    let cut = "at 1s cut leader | rest for 2s";
    run(&dir, campaign, &[cut, "--out", "valid"], 0);
    let valid = Screen {
        page: "valid/index.html",
        texts: &[
            "VALID",
            "3 runs valid, 0 untested, 0 failed",
            "Tested raft · register",
            "Faults not tested",
            "Runs by seed",
            "partition 3 of 3",
        ],
        figures: &["#grid canvas", ".fault-counts", ".never-tested"],
    };
    assert_shows(&mut browser, &dir, &valid);

    run(&dir, campaign, &[cut, "--bug", "stale-read", "--out", "failing"], 1);
    let failing = Screen {
        page: "failing/index.html",
        texts: &["VIOLATION", "of 1 kind in 3 runs", "raft with stale-read: ", "was stale"],
        figures: &[
            "#finding-1 .picture",
            "#finding-1 .op.culprit",
            "#finding-1 .node",
            "#finding-1 pre",
        ],
    };
    assert_shows(&mut browser, &dir, &failing);

    let hunt =
        "hunt --sim --bug stale-read --until-violation --time-budget 30s --seed 1 --out hunt";
    run(&dir, hunt, &[], 1);
    let hunt = Screen {
        page: "hunt/index.html",
        texts: &[
            "VIOLATION",
            "hunt of raft with stale-read",
            "1 finding in",
            "wrong result",
            "Example",
        ],
        figures: &[".ranking", "#finding-1 .picture"],
    };
    assert_shows(&mut browser, &dir, &hunt);
}
