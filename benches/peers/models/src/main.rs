//! Compares Rashomon's library with Porcupine and `porcupine-rs` on user-defined models, with the
//! same models and histories in one run.
//!
//! Each check runs in a child process. The measurement is that process's CPU time from the loaded
//! history to the verdict, including all threads and Go's garbage collector.

mod models;
mod test_data;
mod workload;

use std::error::Error;
use std::fmt::Write;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::Parser;
use cpu_time::ProcessTime;
use rashomon_checker::internal::linearizability::verdict::Verdict;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{Options, Recorder, SequentialModel};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wait_timeout::ChildExt;

use models::{Kv, Object, PorcupineModel, Queue, RashomonModel, Register, Stream};
use workload::{Record, Violations, Workload};

/// Compare checkers on user-defined models and print a table
#[derive(Debug, Parser)]
struct Arguments {
    /// Path to the Go binary built in `porcupine/`; without it, Porcupine is not measured
    #[arg(long)]
    porcupine: Option<PathBuf>,
    /// Time limit for each check, in seconds
    #[arg(long, default_value_t = 10.0)]
    limit: f64,
    /// Number of histories of each size; their times are summed
    #[arg(long, default_value_t = 5)]
    histories: u64,
    /// Measure only this workload
    #[arg(long)]
    workload: Option<Workload>,
    /// Plant violations; Rashomon's times then include the counterexample
    #[arg(long)]
    violations: Option<Violations>,
    /// History sizes in operations, one table row each
    #[arg(long, value_delimiter = ',', default_values_t = SIZES)]
    sizes: Vec<usize>,
    /// Measure only Rashomon
    #[arg(long, conflicts_with = "porcupine")]
    alone: bool,
    /// Keep the generated histories in this directory, for profiling
    #[arg(long)]
    keep: Option<PathBuf>,
    /// Use the histories in this copy of Porcupine's `test_data` instead of generated ones
    #[arg(long, requires = "porcupine", conflicts_with = "violations")]
    test_data: Option<PathBuf>,
    /// Act as the model program for `--test-data`, and count its steps in this file
    #[arg(long, hide = true)]
    serve: Option<PathBuf>,
    /// Measure one checker on one file, and print its time and memory
    #[arg(long, hide = true, num_args = 3, value_names = ["TOOL", "WORKLOAD", "FILE"])]
    measure: Option<Vec<String>>,
}

/// Time and memory used by one check.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Cost {
    /// CPU time.
    seconds: f64,
    /// CPU time of the whole process, including its start and loading the history.
    process_seconds: f64,
    /// Peak resident memory, minus the resident memory before the check.
    bytes: u64,
    is_valid: Option<bool>,
    /// Calls of the model's step function. Only Porcupine counts them, and only for `--test-data`.
    #[serde(default)]
    steps: u64,
}

const SIZES: [usize; 9] = [100, 300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000];

/// Table heading for Rashomon with a model that implements `SequentialModel::overwrites`. That
/// method matters only on histories with violations.
const WITH_OVERWRITES: &str = "rashomon with `overwrites`";

impl Arguments {
    /// Returns the checkers to compare, Rashomon first.
    fn tools(&self) -> Vec<&'static str> {
        let tools = [
            ("rashomon", true),
            (WITH_OVERWRITES, self.violations.is_some()),
            ("porcupine", self.porcupine.is_some()),
            ("porcupine-rs", !self.alone),
        ];
        tools.into_iter().filter_map(|(tool, is_wanted)| is_wanted.then_some(tool)).collect()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    if let Some([tool, workload, file]) = arguments.measure.as_deref() {
        let cost = measure_file(tool, workload, file.as_ref())?;
        println!("{}", serde_json::to_string(&cost)?);
        return Ok(());
    }
    if let Some(counter) = &arguments.serve {
        return test_data::serve(counter);
    }
    if let Some(data) = &arguments.test_data {
        println!("{}", test_data::table(data, &arguments)?);
        return Ok(());
    }
    let mut table = String::new();
    let is_wanted = |it: &Workload| arguments.workload.is_none_or(|only| only == *it);
    for workload in Workload::ALL.into_iter().filter(is_wanted) {
        let rows = comparison_table(workload, &arguments)?;
        writeln!(table, "\n**{}**\n\n{rows}", workload.title())?;
    }
    println!("{table}");
    Ok(())
}

/// Renders a table with one row per history size, until every checker has timed out.
fn comparison_table(workload: Workload, arguments: &Arguments) -> Result<String, Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let directory = arguments.keep.as_deref().unwrap_or(directory.path());
    let tools = arguments.tools();
    let rule = "|---:".repeat(1 + tools.len());
    let mut rows = format!("| operations | {} |\n{rule}|\n", tools.join(" | "));
    let mut is_active = vec![true; tools.len()];
    for &operations in &arguments.sizes {
        if !is_active.contains(&true) {
            break;
        }
        let mut files = Vec::new();
        for seed in 0..arguments.histories {
            let file = directory.join(format!("{}-{operations}-{seed}.jsonl", workload.name()));
            workload.write(operations, seed, arguments.violations, &file)?;
            files.push(file);
        }
        let mut ours = None;
        let mut cells = Vec::new();
        for (index, tool) in tools.iter().enumerate() {
            if !is_active[index] {
                cells.push("–".to_owned());
                continue;
            }
            let cost = measure_all_files(tool, workload, &files, arguments)?;
            eprintln!("{}, {operations}, {tool}: {cost:?}", workload.name());
            is_active[index] = cost.is_some();
            ours = if index == 0 { cost } else { ours };
            cells.push(cost.map_or(format!("> {} s", arguments.limit), |cost| {
                let ratio = ours.filter(|_| index > 0).map(|ours| cost.seconds / ours.seconds);
                let ratio = ratio.map_or(String::new(), |ratio| format!(" ({ratio:.1} ×)"));
                format!(
                    "{}{ratio}, {:.1} MB",
                    format_seconds(cost.seconds),
                    cost.bytes as f64 / 1e6
                )
            }));
        }
        writeln!(rows, "| {} | {} |", format_thousands(operations), cells.join(" | "))?;
    }
    Ok(rows)
}

fn format_seconds(seconds: f64) -> String {
    if seconds < 1.0 { format!("{:.2} ms", seconds * 1e3) } else { format!("{seconds:.2} s") }
}

/// Returns the total time and the peak memory over all `files`, or `None` if any check timed out.
fn measure_all_files(
    tool: &str,
    workload: Workload,
    files: &[PathBuf],
    arguments: &Arguments,
) -> Result<Option<Cost>, Box<dyn Error>> {
    let mut total =
        Cost { seconds: 0.0, process_seconds: 0.0, bytes: 0, is_valid: Some(true), steps: 0 };
    for file in files {
        let Some(cost) = measure_in_child_process(tool, workload.name(), file, arguments)? else {
            return Ok(None);
        };
        if cost.is_valid == Some(arguments.violations.is_some()) {
            return Err(format!("{tool} returned the wrong verdict on {}", file.display()).into());
        }
        total.seconds += cost.seconds;
        total.bytes = total.bytes.max(cost.bytes);
    }
    Ok(Some(total))
}

/// Measures a checker in a child process. Returns `None` if it timed out or was undecided.
fn measure_in_child_process(
    tool: &str,
    workload: &str,
    file: &Path,
    arguments: &Arguments,
) -> Result<Option<Cost>, Box<dyn Error>> {
    let mut command = match (&arguments.porcupine, tool) {
        (Some(program), "porcupine") => Command::new(program),
        _ => {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["--measure", tool]);
            command
        }
    };
    command.arg(workload).arg(file).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    let Some(status) = child.wait_timeout(Duration::from_secs_f64(2.0 * arguments.limit + 5.0))?
    else {
        child.kill()?;
        child.wait()?;
        return Ok(None);
    };
    let mut output = String::new();
    child.stdout.take().ok_or("no output")?.read_to_string(&mut output)?;
    if !status.success() {
        return Err(format!("{tool} failed with {status} on {workload}").into());
    }
    let cost: Cost = serde_json::from_str(&output)?;
    Ok(Some(cost).filter(|cost| cost.is_valid.is_some() && cost.seconds <= arguments.limit))
}

fn read_records<R: DeserializeOwned>(file: &Path) -> Result<Vec<R>, Box<dyn Error>> {
    Ok(fs::read_to_string(file)?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

fn measure_file(tool: &str, workload: &str, file: &Path) -> Result<Cost, Box<dyn Error>> {
    match workload {
        test_data::NAME => measure_rashomon::<test_data::Text>(&read_records(file)?),
        "register" => measure_model::<Register>(tool, read_records(file)?),
        "kv" => measure_model::<Kv>(tool, read_records(file)?),
        "queue" => measure_model::<Queue>(tool, read_records(file)?),
        _ => measure_model::<Stream>(tool, read_records(file)?),
    }
}

fn measure_model<O: Object>(tool: &str, records: Vec<Record>) -> Result<Cost, Box<dyn Error>> {
    match tool {
        "rashomon" => measure_rashomon::<RashomonModel<O, false>>(&records),
        WITH_OVERWRITES => measure_rashomon::<RashomonModel<O, true>>(&records),
        _ => {
            let keys = records.iter().map(|record| record.op.key).max().unwrap_or(0);
            let mut parts: Vec<Vec<porcupine_rs::Operation<PorcupineModel<O>>>> = Vec::new();
            parts.resize_with(keys as usize + 1, Vec::new);
            for record in records {
                parts[record.op.key as usize].push(porcupine_rs::Operation {
                    client_id: Some(record.client),
                    call_time: record.call,
                    return_time: record.ret,
                    op: (record.op, record.out),
                    metadata: None,
                });
            }
            measure_cost(|| Some(parts.iter().all(|part| porcupine_rs::check_operations(part))))
        }
    }
}

fn measure_rashomon<M: SequentialModel + Default>(
    records: &[Record<M::Op, M::Ret>],
) -> Result<Cost, Box<dyn Error>> {
    // Keep the recorder alive, as a test would. Otherwise the check could reuse the freed memory
    // and appear to need less.
    let recorder = replay_into_recorder(records);
    let history = recorder.history();
    // The parent process enforces the time limit.
    let options = Options { limit: Limit::Steps(u64::MAX), ..Options::default() };
    measure_cost(|| match history.check(&M::default(), &options) {
        Verdict::Valid(_) => Some(true),
        Verdict::Invalid(explanation) => {
            eprintln!("the counterexample has {} operations", explanation.minimal.len());
            Some(false)
        }
        Verdict::Unknown(_) => None,
    })
}

/// Replays `records` into a recorder, as a test would. At equal times invocations come first, so
/// that the operations overlap.
fn replay_into_recorder<O: Clone, R: Clone>(records: &[Record<O, R>]) -> Recorder<O, R> {
    let recorder = Recorder::new();
    let mut events: Vec<(i64, bool, usize)> = Vec::with_capacity(2 * records.len());
    for (index, record) in records.iter().enumerate() {
        events.push((record.call, false, index));
        events.push((record.ret, true, index));
    }
    events.sort_unstable();
    let mut calls: Vec<_> = records.iter().map(|_| None).collect();
    for (_, is_return, index) in events {
        let record = &records[index];
        if !is_return {
            calls[index] = Some(recorder.client(record.client.into()).invoke(record.op.clone()));
        } else if let (Some(call), Some(out)) = (calls[index].take(), &record.out) {
            call.ok(out.clone());
        }
    }
    recorder
}

fn measure_cost(check: impl FnOnce() -> Option<bool>) -> Result<Cost, Box<dyn Error>> {
    // Reset the kernel's peak memory counter, so that it excludes loading the history.
    fs::write("/proc/self/clear_refs", "5")?;
    let before = read_proc_memory("VmRSS:")?;
    let started = ProcessTime::now();
    let is_valid = check();
    let seconds = started.elapsed().as_secs_f64();
    let bytes = read_proc_memory("VmHWM:")?.saturating_sub(before);
    let process_seconds = ProcessTime::now().as_duration().as_secs_f64();
    Ok(Cost { seconds, process_seconds, bytes, is_valid, steps: 0 })
}

/// Reads the memory field `name` from `/proc/self/status`, in bytes.
fn read_proc_memory(name: &str) -> Result<u64, Box<dyn Error>> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line =
        status.lines().find_map(|line| line.strip_prefix(name)).ok_or("memory field not found")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse::<u64>()? << 10)
}

/// Formats `number` with a comma between groups of three digits.
fn format_thousands(number: impl std::fmt::Display) -> String {
    let mut text = number.to_string();
    for index in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(index, ',');
    }
    text
}
