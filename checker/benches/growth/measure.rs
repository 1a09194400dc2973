//! Measures one check in a child process, so that its peak memory is its own and the kernel can end
//! it at a limit on CPU time.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use rashomon_checker::internal::verdict::guarantees::Row;
use rashomon_checker::{Options, VerdictKind};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use crate::cell::Requirement;

/// The first argument of a child process. The second is its [`Request`].
pub(crate) const CHILD_FLAG: &str = "--measure";
/// The time limit of `rashomon check`, by which the checker divides its effort.
const CHECKER_TIME_LIMIT: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
struct Request {
    requirement: Requirement,
    expected: VerdictKind,
    file: Box<Path>,
    limit_seconds: u64,
}

/// The cost and the result of reading a file, checking it and explaining any violation.
#[derive(Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) seconds: f64,
    /// The rise of the peak resident memory, or 0 if the system does not report it.
    pub(crate) mebibytes: f64,
    pub(crate) verdict: VerdictKind,
    pub(crate) why: String,
    /// The number of operations in the largest counterexample.
    pub(crate) counterexample: usize,
}

/// The reason why a check gave no measurement.
pub(crate) enum Failure {
    OverLimit,
    /// The checker returned an error or panicked, with this message.
    Error(String),
}

/// Checks `file` in a child process, which may use `limit_seconds` of CPU time.
pub(crate) fn in_child_process(
    requirement: &Requirement,
    expected: VerdictKind,
    file: &Path,
    limit_seconds: u64,
) -> Result<Measurement, Failure> {
    let request =
        Request { requirement: requirement.clone(), expected, file: file.into(), limit_seconds };
    let request = serde_json::to_string(&request).expect("the path is UTF-8");
    let mut command = Command::new(env::current_exe().expect("the path of this binary is known"));
    let output = command.args([CHILD_FLAG, &request]).output().expect("the child process runs");
    let limit_signals = [Signal::KILL.as_raw(), Signal::XCPU.as_raw()];
    if output.status.signal().is_some_and(|signal| limit_signals.contains(&signal)) {
        return Err(Failure::OverLimit);
    }
    serde_json::from_slice(&output.stdout)
        .map_err(|_| Failure::Error(String::from_utf8_lossy(&output.stderr).replace('\n', " ")))
}

/// Acts as the child process, and prints the measurement for `request`.
pub(crate) fn serve(request: &str) {
    let Request { requirement, expected, file, limit_seconds } =
        serde_json::from_str(request).expect("the parent process wrote the request");
    let limit = Rlimit { current: Some(limit_seconds), maximum: Some(limit_seconds) };
    setrlimit(Resource::Cpu, limit).expect("the CPU time can be limited");
    let spec = requirement.spec().limits(Options::within(CHECKER_TIME_LIMIT));
    let (peak_before, started) = (peak_mebibytes(), cpu_seconds());
    let report = spec.check_file(file).unwrap_or_else(|error| panic!("{error}"));
    let seconds = cpu_seconds() - started;
    let (verdict, why) = requirement.verdict(&report, expected);
    let required = report.guarantees.iter().filter(|row| row.given);
    let measurement = Measurement {
        seconds,
        mebibytes: peak_mebibytes().zip(peak_before).map_or(0.0, |(peak, before)| peak - before),
        verdict,
        why,
        counterexample: required.map(counterexample_size).max().unwrap_or(0),
    };
    println!("{}", serde_json::json!(measurement));
}

fn counterexample_size(row: &Row) -> usize {
    let transactions = row.transactions.as_ref().map_or(0, |cycle| cycle.transactions.len());
    row.operations.len().max(transactions)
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
