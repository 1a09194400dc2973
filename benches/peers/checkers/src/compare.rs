//! Runs every checker on every workload at increasing sizes, until the checker exceeds a limit.

use std::env;
use std::fmt;
use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rashomon_checker::history::Format;
use wait_timeout::ChildExt;

use crate::measure::{Cost, PEER_MEMORY_LIMIT};
use crate::peers::Peer;
use crate::workload::Workload;

/// The checkers to measure. The first entry, `None`, stands for Rashomon.
pub(crate) const TOOLS: [Option<Peer>; 4] =
    [None, Some(Peer::Porcupine), Some(Peer::Todc), Some(Peer::Stateright)];

/// Returns the display name of a checker.
pub(crate) fn name(tool: Option<Peer>) -> &'static str {
    tool.map_or("rashomon", Peer::name)
}

/// Outcome of one measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome {
    Done(Cost),
    /// The checker did not finish within this time limit.
    TooSlow(Duration),
    /// The checker needed more than [`PEER_MEMORY_LIMIT`].
    TooLarge,
    /// Not run, because the checker exceeded a limit on a smaller history.
    Skipped,
}

impl Outcome {
    pub(crate) fn cost(&self) -> Option<&Cost> {
        match self {
            Outcome::Done(cost) => Some(cost),
            _ => None,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Done(cost) => f.write_str(&seconds(cost.checking)),
            Outcome::TooSlow(limit) => write!(f, "> {} s", limit.as_secs_f64()),
            Outcome::TooLarge => write!(f, "> {} GiB", PEER_MEMORY_LIMIT >> 30),
            Outcome::Skipped => f.write_str("–"),
        }
    }
}

/// Formats a time with three significant digits.
pub(crate) fn seconds(seconds: f64) -> String {
    let (number, unit) = match seconds {
        ..1e-3 => (seconds * 1e6, "µs"),
        ..1.0 => (seconds * 1e3, "ms"),
        _ => (seconds, "s"),
    };
    let digits = if number < 9.995 { 2 } else { usize::from(number < 99.95) };
    format!("{number:.digits$} {unit}")
}

/// Results of all checkers on one history.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) operations: usize,
    /// One result per checker, in the order of [`TOOLS`].
    pub(crate) results: [Outcome; 4],
}

/// Measures all checkers on `workload`, with histories of up to `max_operations` operations.
pub(crate) fn compare(
    workload: Workload,
    max_operations: usize,
    limit: Duration,
    directory: &Path,
) -> Result<Vec<Row>, Box<dyn std::error::Error>> {
    let mut rows: Vec<Row> = Vec::new();
    let history_sizes =
        history_sizes().take_while(|&size| size <= workload.max_operations().min(max_operations));
    for operations in history_sizes {
        let has_dropped_out = |tool: usize| {
            rows.last().is_some_and(|row| !matches!(row.results[tool], Outcome::Done(_)))
        };
        let dropped_out: [bool; 4] = std::array::from_fn(has_dropped_out);
        // Once only Rashomon is still within the limits, measure only sizes that are powers of ten.
        let is_power = operations.to_string().trim_end_matches('0') == "1";
        if dropped_out[0] || (dropped_out[1..].iter().all(|&is_out| is_out) && !is_power) {
            continue;
        }
        let file = directory.join("history.rash");
        workload.write(operations, &file, Format::Rash)?;
        let mut results = [Outcome::Skipped; 4];
        for (tool, result) in results.iter_mut().enumerate().filter(|&(tool, _)| !dropped_out[tool])
        {
            *result = measure_in_child_process(TOOLS[tool], workload, operations, &file, limit)?;
            eprintln!(
                "{}, {operations} operations, {}: {result}",
                workload.title(),
                name(TOOLS[tool])
            );
        }
        rows.push(Row { operations, results });
    }
    Ok(rows)
}

/// Returns the history sizes: 10, 30, 100, 300, …
fn history_sizes() -> impl Iterator<Item = usize> {
    (1..8).flat_map(|power| [10usize.pow(power), 3 * 10usize.pow(power)])
}

/// Measures one checker in a child process.
fn measure_in_child_process(
    tool: Option<Peer>,
    workload: Workload,
    operations: usize,
    file: &Path,
    limit: Duration,
) -> Result<Outcome, Box<dyn std::error::Error>> {
    let number = Workload::ALL.iter().position(|&other| other == workload).unwrap_or_default();
    let mut command = Command::new(env::current_exe()?);
    command.args(["--limit", &limit.as_secs_f64().to_string(), "measure"]);
    command.arg(number.to_string()).arg(file);
    if let Some(peer) = tool {
        command.args(["--peer", &format!("{peer:?}").to_lowercase()]);
    }
    // Give each checker one core, however many the machine has.
    command.env("RAYON_NUM_THREADS", "1").stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn()?;
    let loading = Duration::from_micros(2 * operations as u64);
    let Some(status) = child.wait_timeout(limit + loading)? else {
        child.kill()?;
        child.wait()?;
        return Ok(Outcome::TooSlow(limit));
    };
    if !status.success() {
        if tool.is_some() && status.code().is_none() {
            // The child was killed by a signal. Assume that it ran out of stack or heap.
            return Ok(Outcome::TooLarge);
        }
        return Err(format!("{} failed with {status}", name(tool)).into());
    }
    let mut output = String::new();
    child.stdout.take().ok_or("no output")?.read_to_string(&mut output)?;
    let cost: Cost = serde_json::from_str(&output)?;
    match cost.is_valid {
        Some(true) => Ok(Outcome::Done(cost)),
        None => Ok(Outcome::TooSlow(limit)),
        Some(false) => {
            Err(format!("{} rejected a valid history ({})", name(tool), workload.title()).into())
        }
    }
}
