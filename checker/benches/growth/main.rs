//! Measures how the cost of a check grows with history length, for valid histories and for
//! violations.
//!
//! `cargo bench -p rashomon-checker --bench growth -- [FILTER]...` runs the cases whose names
//! contain a filter. Each is checked at N and at 10 N operations; `RASHOMON_BENCH_MAX` sets 10 N
//! (default 100,000). A ratio near 10 means linear growth. The figures are the CPU time and peak
//! memory of a process that reads a file, checks it and explains the violation. The benchmark fails
//! on an unexpected verdict.

mod cases;
mod guarantees;
mod models;
mod script;
mod transactions;
#[path = "../../tests/support/txn_store.rs"]
mod txn_store;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, fs};

use rashomon_checker::VerdictKind;
use rashomon_checker::linearizability::Options;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use cases::Case;

/// The time limit of `rashomon check`.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// If the check of the smaller history takes more seconds than this, the ten times larger history
/// is skipped.
const MAX_SMALL_RUN_SECONDS: f64 = 3.0;

#[derive(Serialize, Deserialize)]
struct Measurement {
    seconds: f64,
    mebibytes: f64,
    /// Description of the unexpected result, if there was one.
    mismatch: Option<String>,
    /// Note about undecided levels or a counterexample that is not minimal.
    remark: String,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let cases = cases::all();
    if let [flag, name, file] = &arguments[..]
        && flag == "--measure"
    {
        let case = cases.iter().find(|case| case.name == *name).expect("the case name is valid");
        println!("{}", serde_json::json!(measure_check(case, file.as_ref())));
        return ExitCode::SUCCESS;
    }
    // `cargo test --benches` passes no `--bench`, and must not take minutes.
    if !arguments.iter().any(|argument| argument == "--bench") {
        return ExitCode::SUCCESS;
    }
    let filters: Vec<&String> = arguments.iter().filter(|it| !it.starts_with('-')).collect();
    let largest = env::var("RASHOMON_BENCH_MAX")
        .map_or(100_000, |it| it.parse().expect("RASHOMON_BENCH_MAX is a number"));
    println!("{:56} {:>25} {:>25}", format!("N = {}", largest / 10), "CPU seconds", "peak MiB");
    let mut failures = 0;
    for case in &cases {
        if filters.is_empty() || filters.iter().any(|filter| case.name.contains(*filter)) {
            failures += usize::from(!run_case(case, largest));
        }
    }
    if failures > 0 {
        eprintln!("{failures} cases did not give the expected verdict");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Measures `case` at two history sizes and prints its table row. Returns `true` if both verdicts
/// are the expected ones.
fn run_case(case: &Case, largest: usize) -> bool {
    let small = measure_in_child_process(case, largest / 10);
    if small.seconds > MAX_SMALL_RUN_SECONDS {
        println!("{:56} {:8.3}  too slow for 10 N  {}", case.name, small.seconds, small.remark);
        return false;
    }
    let large = measure_in_child_process(case, largest);
    let mismatch = small.mismatch.or(large.mismatch);
    println!(
        "{:56} {:8.3} {:8.3} {:6.1}x {:8.0} {:8.0} {:6.1}x  {}",
        case.name,
        small.seconds,
        large.seconds,
        large.seconds / small.seconds,
        small.mebibytes,
        large.mebibytes,
        large.mebibytes / small.mebibytes,
        mismatch.as_ref().unwrap_or(&large.remark),
    );
    mismatch.is_none()
}

/// Measures `case` in a new process, so that the peak memory is that of the check alone.
fn measure_in_child_process(case: &Case, operations: usize) -> Measurement {
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    fs::write(&file, (case.generate)(operations)).expect("the history can be written");
    let mut command = Command::new(env::current_exe().expect("the path of this binary is known"));
    let output = command.args(["--measure", &case.name]).arg(file.path()).output();
    let output = output.expect("the child process runs");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| Measurement {
        seconds: f64::NAN,
        mebibytes: f64::NAN,
        mismatch: Some(format!("FAILED: {}", String::from_utf8_lossy(&output.stderr))),
        remark: String::new(),
    })
}

fn measure_check(case: &Case, file: &Path) -> Measurement {
    let started = cpu_seconds();
    let spec = case.spec.clone().limits(Options::within(TIME_LIMIT));
    let report = spec.check_file(file).unwrap_or_else(|error| panic!("{error}"));
    let seconds = cpu_seconds() - started;
    let verdict = if case.is_valid { VerdictKind::Valid } else { VerdictKind::Violation };
    let is_reported = |level: &str| report.proof.contains(&format!("violates {level}\n"));
    let is_expected = report.verdict() == verdict && case.violated_level.is_none_or(is_reported);
    let mismatch =
        (!is_expected).then(|| format!("UNEXPECTED {:?}: {:.200}", report.verdict(), report.why()));
    let undecided = report.proof.split_whitespace().filter(|it| matches!(*it, "-" | "unknown"));
    let remark = match (undecided.count(), &report.counterexample) {
        (0, Some(found)) if !found.explanation.is_minimal => {
            format!("counterexample of {} operations, not minimal", found.minimal.len())
        }
        (0, _) => String::new(),
        (levels, _) => format!("{levels} levels undecided"),
    };
    Measurement { seconds, mebibytes: peak_mebibytes().unwrap_or(f64::NAN), mismatch, remark }
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Returns the peak resident memory of this process, on Linux.
fn peak_mebibytes() -> Option<f64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(line.trim_end_matches("kB").trim().parse::<f64>().ok()? / 1024.0)
}
