//! Opens HTML reports from disk in a browser with networking disabled. Without Chromium these tests
//! report a missing prerequisite; the report crate's own tests need no browser.

mod explanations;
mod first_screen;
mod order;
mod reading;
mod run_page;
mod served;
mod summary_page;

use std::path::PathBuf;

use rashomon_checker::internal::history::read::read_file;
use rashomon_checker::internal::linearizability;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::verdict::counterexample::Counterexample;
use rashomon_checker::verdict::Guarantees;
use rashomon_checker::{History, VerdictKind};
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::results::cause::{Cause, Statement};
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::internal::results::statistics::Coverage;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_nemesis::FaultPlan;
use rashomon_report::internal::run::html;
use rashomon_report::internal::run::html::timeline::operations::Operations;

use crate::support::TestDir;
use crate::support::browser::{Browser, is_in_viewport, start_browser};

/// A history in which the new leader acknowledges a write of 2 while the partitioned old leader
/// still returns 1. `TEXT` marks each place where a client or a store controls the text.
const STALE: &str = r#"
{"index":0,"time":100000000,"process":0,"type":"invoke","f":"write","key":"xTEXT","value":"1TEXT","node":"n1TEXT"}
{"index":1,"time":104000000,"process":0,"type":"ok","f":"write","key":"xTEXT","value":"1TEXT","node":"n1TEXT"}
{"index":2,"time":2000000000,"process":1,"type":"invoke","f":"write","key":"xTEXT","value":"2TEXT","node":"n2TEXT"}
{"index":3,"time":2003000000,"process":1,"type":"ok","f":"write","key":"xTEXT","value":"2TEXT","node":"n2TEXT"}
{"index":4,"time":3100000000,"process":2,"type":"invoke","f":"write","key":"xTEXT","value":"3TEXT","node":"n1TEXT"}
{"index":5,"time":4100000000,"process":2,"type":"info","f":"write","key":"xTEXT","value":"3TEXT","node":"n1TEXT","error":"TEXT"}
{"index":6,"time":5000000000,"process":0,"type":"invoke","f":"read","key":"xTEXT","value":null,"node":"n1TEXT"}
{"index":7,"time":5001000000,"process":0,"type":"ok","f":"read","key":"xTEXT","value":"1TEXT","node":"n1TEXT"}
"#;

const HOSTILE: &str = r#"</script><img src=x onerror=\"document.title='owned'\">"#;

/// Writes the report for [`STALE`], with `TEXT` replaced by `text`, and returns its path.
fn report_of_stale_read(dir: &TestDir, text: &str) -> PathBuf {
    let lines = STALE.trim_start().replace("TEXT", text);
    let recording = read_file(&dir.write("history.jsonl", lines)).expect("a well-formed history");
    let history = History::from_events(&recording.events).expect("a well-formed history");
    let model: Model = "register".parse().expect("a known model");
    let verdict = linearizability::check(&history, &model, &Default::default());
    let Ok(Verdict::Invalid(explanation)) = verdict else { panic!("{verdict:?}") };
    let steps = "seed 1
at 1s cut leader | rest
";
    let plan = Plan {
        version: "0".into(),
        store: "raft".into(),
        bug: Some("stale-read".into()),
        guarantees: Guarantees::linearizable(),
        expected: false,
        nodes: 3,
        workload: Default::default(),
        concurrency: 3,
        rate: 10.0,
        time_limit_s: 6.0,
        operation_timeout_ms: 1000,
        roam: false,
        client_links: false,
        trace_nodes: false,
        memory_limit_mib: None,
        recovery_timeout_ms: None,
        awaits_failovers: false,
        requires_majority: false,
        unstated_clocks: false,
        fault_targets: Vec::new(),
        without_namespaces: false,
        seed: 1,
        operations: None,
        faults: FaultPlan::Given(steps.parse().expect("a schedule")),
    };
    let fault = FaultSpan {
        id: 1,
        kind: "cut".into(),
        asked: "cut leader | rest".into(),
        done: "cut n1 | n2, n3".into(),
        sentence: "no messages between n1 (leader) and n2, n3".into(),
        from_ns: 1_000_000_000,
        to_ns: None,
        took_effect: true,
        took_effect_ns: Some(1_010_000_000),
        observed: "stopped 44 messages".into(),
        observation: None,
        unscheduled: false,
    };
    let leader = LeaderChange { time_ns: 1_400_000_000, node: "n2".into(), term: 2 };
    let results = Results {
        schema: Results::SCHEMA,
        verdict: VerdictKind::Violation,
        untested: false,
        why: explanation.sentence().to_owned(),
        model: model.to_string(),
        counterexample: Some(Counterexample::of(&history, &explanation)),
        unchecked_refusals: 0,
        cause: Some(Cause {
            behind: None,
            because: vec![Statement {
                text: format!("n1{text} answered: it was cut off since 1.00 s."),
                nodes: vec![format!("n1{text}")],
            }],
            look_for: Vec::new(),
        }),
        guarantees: Vec::new(),
        recovery: Recovery { took_ms: Some(120), ..Recovery::default() },
        coverage: Coverage {
            faults: vec![fault],
            leaders: vec![leader],
            memory: Vec::new(),
            overlapping: 3,
            successful_reads: 1,
        },
        warnings: Vec::new(),
        findings: Default::default(),
        notes: Vec::new(),
        in_own_program: false,
        functions: Vec::new(),
        messages: Vec::new(),
        stopped_by: None,
        reproduce: plan.command(),
        run: dir.path().to_owned(),
        plan,
    };
    let operations = Operations::of(&history, results.counterexample.as_ref());
    dir.write("report.html", html::render(&results, &operations))
}

/// Waits until the timeline's canvas is painted, which happens one frame after its description
/// appears. An empty canvas has at most ten colours. The check reads a copy, because Chromium logs
/// a warning if the page's own canvas is read twice, and the tests allow no warnings.
fn wait_for_timeline(browser: &mut Browser) {
    browser.wait_for(&format!("({IS_PAINTED})()"));
}

/// A JavaScript function that returns whether the timeline is painted. See [`wait_for_timeline`].
const IS_PAINTED: &str = "() => { const canvas = document.querySelector('.surface canvas'); \
     const copy = new OffscreenCanvas(canvas.width, canvas.height); \
     const brush = copy.getContext('2d', { willReadFrequently: true }); \
     brush.drawImage(canvas, 0, 0); \
     const data = brush.getImageData(0, 0, canvas.width, canvas.height).data; \
     return new Set(new Uint32Array(data.buffer)).size > 10; }";

#[test]
fn a_violation_is_visible_without_scrolling() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let page = report_of_stale_read(&dir, "");
    for dark in [false, true] {
        browser.set_dark(dark);
        browser.open(&page);
        for selector in ["h1", ".why", ".picture", ".op.culprit", ".op.proof", "#command"] {
            assert!(is_in_viewport(&mut browser, selector), "{selector} is outside the viewport");
        }
        wait_for_timeline(&mut browser);
        assert_eq!(browser.problems(), [] as [&str; 0]);
    }
}

#[test]
#[ignore = "slow tier"]
fn the_timeline_responds_to_keys_wheel_filter_and_clicks() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.open(&report_of_stale_read(&dir, ""));
    let selected = "document.querySelector('.inspector h3').textContent";
    let status_line = "document.querySelector('.situation').textContent";
    assert!(
        browser.evaluate(selected).as_str().unwrap().starts_with("read ->"),
        "the offending read must be selected initially"
    );

    browser.evaluate("document.querySelector('.surface').focus()");
    browser.press("ArrowLeft");
    let announced = browser.wait_for("document.querySelector('.spoken').textContent");
    assert!(
        announced.as_str().unwrap().starts_with("write \"2\" on x, process 1 at n2, ok"),
        "{announced}"
    );

    let before = browser.evaluate(status_line);
    browser.wheel(".surface", -400.0, true);
    browser.wait_for(&format!("{status_line} !== {before}"));
    browser.press("0");
    browser.wait_for(&format!("{status_line}.includes('4 operations from 0')"));

    browser.evaluate(
        "(() => { const filter = document.querySelector('#filter'); filter.value = 'type:info during:cut'; \
         filter.dispatchEvent(new Event('input')); })()",
    );
    browser.wait_for(&format!("{status_line}.startsWith('1 of 4 match')"));
    browser.evaluate("document.querySelector('a.op.proof').dispatchEvent(new MouseEvent('click', {bubbles: true, cancelable: true}))");
    browser.wait_for(&format!("{selected}.startsWith('write')"));
    // Hide the timeline, then show it again.
    for display in ["none", ""] {
        browser.evaluate(&format!("document.querySelector('main').style.display = '{display}'"));
        browser.wait_for_frame();
    }
    wait_for_timeline(&mut browser);
    browser.wait_for("location.hash.includes('filter=type') && location.hash.includes('op=')");
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

/// Focusing a node in the diagnosis highlights it on the timeline, faults can be selected by mouse
/// and keyboard, and terms link to their definitions.
#[test]
#[ignore = "slow tier"]
fn nodes_faults_and_terms_show_details_on_selection() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.open(&report_of_stale_read(&dir, ""));
    let canvas = "document.querySelector('.surface canvas').toDataURL()";
    let before = browser.evaluate(canvas);
    browser.evaluate("document.querySelector('.because .node').focus()");
    browser.wait_for(&format!("{canvas} !== {before}"));

    let selected = "document.querySelector('.inspector').textContent";
    browser.evaluate("document.querySelector('.surface').focus()");
    browser.press("f");
    browser.wait_for(&format!("{selected}.includes('was cut off from n2 and n3')"));
    browser.press("Escape");
    browser.wait_for(&format!("{selected}.includes('No operation selected')"));
    // The fault's label is in the top row, above all lanes.
    browser.evaluate(
        "(() => { const surface = document.querySelector('.surface'); \
         const { left, top, width } = surface.getBoundingClientRect(); \
         surface.dispatchEvent(new MouseEvent('click', \
             {clientX: left + width / 2, clientY: top + 8, bubbles: true})); })()",
    );
    browser.wait_for(&format!("{selected}.includes('stopped 44 messages')"));

    browser.click("h1 .cause .term", 0.5);
    browser.wait_for_frame();
    assert!(
        is_in_viewport(&mut browser, "#term-stale-read + dd"),
        "the definition must be visible"
    );
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

/// Steps through the longest valid order with the keyboard. The last step explains why the read
/// cannot come next.
#[test]
#[ignore = "slow tier"]
fn the_failed_search_can_be_stepped_through() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.open(&report_of_stale_read(&dir, ""));
    let current_step = "document.querySelector('#steps [aria-current=step]')?.textContent ?? ''";
    assert_eq!(browser.evaluate(current_step), "", "no step may be highlighted initially");
    browser.press("]");
    browser.wait_for(&format!("{current_step}.includes('start')"));
    browser.press("]");
    browser.wait_for(&format!("{current_step}.includes('write \"1\"')"));
    let marked = |kind: &str| format!("document.querySelector('.picture .op.{kind}')?.textContent");
    let now = browser.evaluate(&marked("now"));
    assert!(now.as_str().unwrap().contains("write \"1\""), "{now}");
    browser.press("]");
    browser.press("]");
    browser.wait_for(&format!("{current_step}.includes('read -> \"1\"')"));
    let last = browser.evaluate(current_step);
    assert!(last.as_str().unwrap().contains("but the state is \"2\""), "{last}");
    let rejected = browser.evaluate(&marked("refused"));
    assert!(rejected.as_str().unwrap().contains("read -> \"1\""), "{rejected}");
    let announced = browser.evaluate("document.querySelector('#steps [role=status]').textContent");
    assert!(announced.as_str().unwrap().starts_with("Step 2 of 2: write \"2\""), "{announced}");
    browser.press("[");
    browser.wait_for(&format!("{current_step}.includes('write \"1\"')"));
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

/// The browser renders no further frame before printing, so the timeline must be painted by the
/// time the print media query changes.
#[test]
#[ignore = "slow tier"]
fn the_timeline_appears_in_print() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.open(&report_of_stale_read(&dir, ""));
    wait_for_timeline(&mut browser);
    browser.evaluate(&format!(
        "matchMedia('print').addEventListener('change', ({{ matches }}) => {{ if (matches) \
         window.printed = [({IS_PAINTED})(), getComputedStyle(document.querySelector('.pointer')).display]; }})"
    ));
    browser.print();
    let printed = browser.wait_for("JSON.stringify(window.printed)");
    assert_eq!(printed, "[true,\"none\"]", "an empty layer would cover the timeline");
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

#[test]
fn markup_in_values_is_escaped() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.open(&report_of_stale_read(&dir, HOSTILE));
    assert_eq!(browser.evaluate("document.images.length"), 0);
    assert_eq!(browser.evaluate("document.scripts.length"), 4);
    let title = browser.evaluate("document.title");
    assert!(title.as_str().unwrap().starts_with("VIOLATION"), "{title}");
    let shown = browser.evaluate("document.querySelector('.inspector').textContent");
    assert!(shown.as_str().unwrap().contains("<img src=x onerror="), "{shown}");
    assert!(is_in_viewport(&mut browser, ".op.culprit"));
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

#[test]
#[ignore = "slow tier"]
fn the_report_of_a_live_run_opens() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let run = dir.rashomon(&["test", "--bug", "stale-read", "--seed", "1", "--time-limit", "6s"]);
    // Other tests check that the bug is found. The page must work for any verdict.
    assert!(matches!(run.code(), Some(0 | 1 | 3)), "{}", run.full_output());
    browser.open(&dir.latest_run().join("report.html"));
    let word = match run.code() {
        Some(0) => "VALID",
        Some(1) => "VIOLATION",
        _ => "UNKNOWN",
    };
    let heading = browser.evaluate("document.querySelector('h1').textContent");
    assert!(heading.as_str().unwrap().starts_with(word), "{heading}");
    if browser.evaluate("document.querySelector('.picture') !== null") == true {
        assert!(is_in_viewport(&mut browser, ".op.culprit"));
    }
    wait_for_timeline(&mut browser);
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

/// An imported history has no plan and no command to reproduce it, and uses Jepsen's nemesis
/// events.
#[test]
#[ignore = "slow tier"]
fn the_report_of_an_imported_history_opens() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let fault = r#"{"time":1000000000,"process":"nemesis","type":"info","f":"start","value":null}
{"time":1100000000,"process":"nemesis","type":"info","f":"start","value":["n1"]}
"#;
    let lines = fault.to_owned() + STALE.trim_start().replace("TEXT", "").as_str();
    dir.write("history.jsonl", lines);
    let report = dir.rashomon(&["report", "history.jsonl"]);
    assert_eq!(report.code(), Some(1), "{}", report.full_output());
    browser.open(&dir.path().join("history.html"));
    for selector in ["h1", ".why", ".picture", ".op.culprit"] {
        assert!(is_in_viewport(&mut browser, selector), "{selector} is outside the viewport");
    }
    wait_for_timeline(&mut browser);
    let faults =
        browser.evaluate("document.body.textContent.includes('reported by the Jepsen nemesis')");
    assert_eq!(faults, true);
    assert_eq!(browser.problems(), [] as [&str; 0]);
}

#[test]
#[ignore = "slow tier"]
fn labels_do_not_overlap_and_ticks_are_distinct() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    browser.assert_legible(&report_of_stale_read(&dir, ""));
}
