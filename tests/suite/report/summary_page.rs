//! The page of a campaign: the way from a seed to its report, and the page during the runs.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::TestDir;
use crate::support::browser::{is_in_viewport, start_browser};

/// Only a hang reaches this limit.
const TIMEOUT: Duration = Duration::from_secs(120);

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Waits until the page at `path` satisfies `is_wanted`. Every version must be whole, and not VALID.
fn wait_for_page(path: &Path, is_wanted: impl Fn(&str) -> bool) -> String {
    let started = Instant::now();
    loop {
        if let Ok(page) = fs::read_to_string(path) {
            assert!(page.ends_with("</html>\n") && !page.contains("VALID"), "{page}");
            if is_wanted(&page) {
                return page;
            }
        }
        assert!(started.elapsed() < TIMEOUT, "{} was not rewritten", path.display());
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_cell_or_a_dot_leads_to_a_report_or_to_the_command_that_writes_it() {
    let Some(mut browser) = start_browser() else { return };
    let dir = TestDir::new();
    let campaign = "campaign --sim --bug stale-read --time-limit 4s --rate 50 --seeds 1..2 --out c";
    let cut = ["--schedule", "at 1s cut leader | rest for 2s"];
    let run = dir.rashomon(&[&words(campaign)[..], &cut].concat());
    assert_eq!(run.code(), Some(1), "{}", run.full_output());
    let page = dir.path().join("c/index.html");
    browser.show(&page);
    let title = "document.querySelector('#chosen h3').textContent";

    // The second seed is the example.
    browser.click("#grid canvas", 0.75);
    browser.wait_for(&format!("{title}.endsWith('seed 2')"));
    let link = browser.evaluate("document.querySelector('#chosen a').getAttribute('href')");
    let report = dir.path().join("c").join(link.as_str().unwrap());
    assert!(fs::read_to_string(&report).unwrap().contains("seed 2</span>"), "{link}");
    let link = serde_json::Value::from(
        link.as_str().unwrap().replace("/report.html", "-minimised/report.html"),
    );
    let operation = browser.evaluate("document.querySelector('.op.culprit').getAttribute('href')");
    assert!(operation.as_str().unwrap().starts_with(&format!("{}#op=", link.as_str().unwrap())));

    browser.press("Escape");
    browser.click(".strip a[href='#run=0.0'] > :last-child", 0.5);
    browser.wait_for(&format!("{title}.endsWith('seed 1')"));
    assert!(is_in_viewport(&mut browser, "#chosen pre"));
    let command = browser.evaluate("document.querySelector('#chosen pre').textContent");
    let script = format!("rashomon() {{ \"$0\" \"$@\"; }}; {}", command.as_str().unwrap());
    let mut shell = std::process::Command::new("sh");
    let again = dir.spawn(shell.args(["-c", &script, env!("CARGO_BIN_EXE_rashomon")])).finish();
    let report = fs::read_to_string(dir.latest_run().join("report.html"));
    assert!(report.unwrap().contains("seed 1</span>"), "{}", again.full_output());
    assert_eq!(browser.problems(), [] as [&str; 0]);

    // Without the run's files, the page has the counterexample as text, and no dead link.
    fs::remove_dir_all(dir.path().join("c").join(link.as_str().unwrap()).parent().unwrap())
        .unwrap();
    assert_eq!(dir.rashomon(&["merge", "c"]).code(), Some(1));
    let page = fs::read_to_string(page).unwrap();
    assert!(page.contains("&lt;- cannot be linearized") && !page.contains("href=\"./"), "{page}");
}

#[test]
#[ignore = "slow tier"]
fn the_page_follows_a_running_campaign_and_says_that_it_was_interrupted() {
    let dir = TestDir::new();
    let campaign = "campaign --sim --store single --time-limit 3s --rate 30 --jobs 1 --seeds 1..999999 --out c";
    let (running, path) = (dir.start(&words(campaign)), dir.path().join("c/index.html"));
    let during = wait_for_page(&path, |page| page.contains("class=\"strip\""));
    assert!(during.contains("IN PROGRESS</h1>") && !during.contains("not executed"), "{during}");
    running.signal("INT");
    let interrupted = running.finish();
    assert_eq!(interrupted.code(), Some(130));
    let verdict = interrupted.stdout.lines().last().unwrap();
    assert!(verdict.starts_with("UNKNOWN"), "{}", interrupted.full_output());
    let checked = ">linearizable</";
    assert!(during.contains(checked) && during.contains(">Nodes</"), "{during}");
    let last = fs::read_to_string(&path).unwrap();
    assert!(last.contains("INTERRUPTED</h1>") && !last.contains("class=\"written\""), "{last}");

    // A page that reloads itself keeps the reader's place, even if it has grown above that place.
    let Some(mut browser) = start_browser() else { return };
    let copy = dir.write("copy.html", &during);
    browser.set_width(390);
    browser.show(&copy);
    browser.evaluate(
        "document.querySelector('#seeds details').open = true; location.hash = 'run=0.0'; \
         document.querySelector('#faults').scrollIntoView(); scrollBy(0, 100)",
    );
    let top = "document.querySelector('#faults').getBoundingClientRect().top";
    let state = "[document.querySelector('#seeds details').open, location.hash]";
    let (top_before, state_before) = (browser.evaluate(top), browser.evaluate(state));
    let seeds = "<section id=\"seeds\">";
    let grown = during.replace(seeds, &format!("<p id=\"news\">{}</p>{seeds}", "<br>".repeat(30)));
    fs::rename(dir.write("next.html", grown), &copy).unwrap();
    browser.wait_for_reload();
    browser.wait_for("document.readyState === 'complete' && !!document.querySelector('#news')");
    browser.wait_for_frame();
    assert_eq!(browser.evaluate(state), state_before);
    // The layout has fractions of pixels, but the browser scrolls by whole ones.
    let moved = browser.evaluate(top).as_f64().unwrap() - top_before.as_f64().unwrap();
    assert!(moved.abs() <= 1.0, "{moved}");
    assert!(is_in_viewport(&mut browser, "#chosen h3"));
}

#[test]
fn a_page_that_rashomon_did_not_write_is_kept_during_and_after_the_runs() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("c")).unwrap();
    let notes = dir.write("c/index.html", "my notes");
    let run =
        dir.rashomon(&words("campaign --sim --store single --time-limit 3s --seeds 1..1 --out c"));
    assert_eq!(run.stderr.matches("warning: cannot write").count(), 1, "{}", run.full_output());
    assert_eq!(fs::read_to_string(notes).unwrap(), "my notes");
}
