//! Compares the cost of rendering the HTML report for a history of transactions with the cost of
//! checking it.
//!
//! `cargo bench -p rashomon-report --bench page` does the work of `rashomon check` and of
//! `rashomon report` on the same files, and prints the CPU time of each, best of three rounds.
//! `RASHOMON_BENCH_MAX` sets the larger of the two sizes (default 500,000 transactions).

use std::collections::HashMap;
use std::fmt::Write;
use std::path::Path;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rashomon_checker::{Spec, VerdictKind};
use rashomon_harness::internal::judge::coverage::{coverage, functions};
use rashomon_report::internal::run::html::timeline::operations::Operations;
use rashomon_report::internal::run::html::timeline::process_stride::stride;
use rashomon_report::internal::run::html::{Page, render_page};
use rustix::time::{ClockId, clock_gettime};

fn main() {
    // `cargo test --benches` passes no `--bench`, and must not take minutes.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    let largest = std::env::var("RASHOMON_BENCH_MAX")
        .map_or(500_000, |it| it.parse().expect("RASHOMON_BENCH_MAX is a number"));
    println!(
        "{:12} {:>12} {:>8} {:>8} {:>6} {:>8}",
        "", "transactions", "check", "report", "ratio", "page"
    );
    for (name, is_list) in [("rw-register", false), ("list-append", true)] {
        for count in [largest / 10, largest] {
            let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
            std::fs::write(&file, generate_history(count, is_list))
                .expect("the history can be written");
            let check = best_of_three(|| {
                let report = Spec::new()
                    .check_file(file.path())
                    .expect("the generated history is well formed");
                assert_eq!(report.verdict(), VerdictKind::Valid);
            });
            let mut bytes = 0;
            let report = best_of_three(|| bytes = check_and_render(file.path()).len());
            let (ratio, megabytes) = (report / check, bytes as f64 / 1e6);
            println!(
                "{name:12} {count:12} {check:7.2}s {report:7.2}s {ratio:5.1}x {megabytes:5.1} MB"
            );
        }
    }
}

fn best_of_three(mut work: impl FnMut()) -> f64 {
    let now = || {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
    };
    let round = |_| {
        let started = now();
        work();
        now() - started
    };
    (0..3).map(round).fold(f64::INFINITY, f64::min)
}

/// Checks `file` and renders its page, as `rashomon report` does.
fn check_and_render(file: &Path) -> String {
    let report = Spec::new()
        .keep_operations()
        .check_file(file)
        .expect("the generated history is well formed");
    assert_eq!(report.verdict(), VerdictKind::Valid);
    let history = &report.history;
    let page = Page {
        name: report.file.clone(),
        about: report.model.clone(),
        verdict: report.verdict(),
        why: report.why(),
        hint: None,
        reading: &[],
        proof: &report.proof,
        model: &report.model,
        counterexample: None,
        cause: None,
        findings: &Default::default(),
        guarantees: &report.guarantees,
        coverage: &coverage(history),
        functions: &functions(history),
        stride: stride(history.operations().map(|it| (it.process(), it.outcome()))),
        run: None,
    };
    render_page(&page, &Operations::of(history, None))
}

/// Generates `count` transactions of 1 to 4 operations by 5 clients, with two pending at a time.
/// They use a sliding window of 5 keys, which advances by one key every 50 transactions.
fn generate_history(count: usize, is_list: bool) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut state: HashMap<usize, Vec<usize>> = HashMap::new();
    let (mut text, mut time, mut last_value) = (String::new(), 0, 0);
    let mut event = |process: usize, kind: &str, steps: &[String]| {
        time += 50_000_u64;
        let head = format!(r#""time":{time},"process":{process},"type":"{kind}","f":"txn""#);
        let _ = writeln!(text, r#"{{{head},"value":[{}]}}"#, steps.join(","));
    };
    let mut pending: Option<(usize, Vec<String>)> = None;
    for number in 0..count {
        let step = |_| {
            let key = number / 50 + rng.random_range(0..5);
            let values = state.entry(key).or_default();
            if rng.random_bool(0.5) {
                last_value += 1;
                values.push(last_value);
                let step =
                    format!(r#"["{}",{key},{last_value}]"#, if is_list { "append" } else { "w" });
                return (step.clone(), step);
            }
            let seen = match values.last() {
                None => "null".to_owned(),
                Some(_) if is_list => format!("{values:?}").replace(' ', ""),
                Some(last) => last.to_string(),
            };
            (format!(r#"["r",{key},null]"#), format!(r#"["r",{key},{seen}]"#))
        };
        let (invoked, completed): (Vec<_>, Vec<_>) = (0..=number % 4).map(step).unzip();
        event(number % 5, "invoke", &invoked);
        if let Some((process, steps)) = pending.replace((number % 5, completed)) {
            event(process, "ok", &steps);
        }
    }
    if let Some((process, steps)) = pending {
        event(process, "ok", &steps);
    }
    text
}
