//! Rashomon's library beside Porcupine and `porcupine-rs`, each with the same models of a user's own, on the
//! same histories, in one run.
//!
//! Each check runs in a process of its own. What is measured is the processor time of that process, with all
//! its threads and collectors of garbage, from the loaded history to the verdict.

mod models;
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
use models::{Kv, Object, Op, Ours, Queue, Register, Ret, Stream, Theirs};
use rashomon_checker::linearizability::Limit;
use rashomon_checker::{Options, Recorder, Verdict};
use serde::{Deserialize, Serialize};
use wait_timeout::ChildExt;
use workload::{Record, Violations, Workload};

/// Compares checkers on users' own models, and prints a table
#[derive(Debug, Parser)]
struct Arguments {
    /// The program in `porcupine/`, built by Go; left out if not given
    #[arg(long)]
    porcupine: Option<PathBuf>,
    /// The page whose table is to be replaced, docs/performance.md
    #[arg(long)]
    page: Option<PathBuf>,
    /// Seconds after which a checker is given up
    #[arg(long, default_value_t = 10.0)]
    limit: f64,
    /// Histories of each size; times are those of all together
    #[arg(long, default_value_t = 5)]
    histories: u64,
    /// Only this workload
    #[arg(long)]
    workload: Option<Workload>,
    /// Plant violations; Rashomon's times then include the counterexample
    #[arg(long, conflicts_with = "page")]
    violations: Option<Violations>,
    /// Operations in a history, a row for each
    #[arg(long, value_delimiter = ',', default_values_t = SIZES)]
    sizes: Vec<usize>,
    /// Leave out the other checkers
    #[arg(long, conflicts_with = "porcupine")]
    alone: bool,
    /// Keep the histories in this folder, for a profiler
    #[arg(long)]
    keep: Option<PathBuf>,
    /// Measure one checker on one file, and print what it cost
    #[arg(long, hide = true, num_args = 3, value_names = ["TOOL", "WORKLOAD", "FILE"])]
    measure: Option<Vec<String>>,
}

/// What one check cost.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Cost {
    /// Of processor time.
    seconds: f64,
    /// The most that was held beyond what was held before.
    bytes: u64,
    is_valid: Option<bool>,
}

const SIZES: [usize; 9] = [100, 300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000];

/// Rashomon with a model that implements `overwrites`, which only matters for violations.
const HINTED: &str = "rashomon with `overwrites`";

impl Arguments {
    /// Returns the checkers to compare, Rashomon first.
    fn tools(&self) -> Vec<&'static str> {
        let tools = [
            ("rashomon", true),
            (HINTED, self.violations.is_some()),
            ("porcupine", self.porcupine.is_some()),
            ("porcupine-rs", !self.alone),
        ];
        tools.into_iter().filter_map(|(tool, is_wanted)| is_wanted.then_some(tool)).collect()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    if let Some([tool, workload, file]) = arguments.measure.as_deref() {
        let cost = measure(tool, workload, file.as_ref())?;
        println!("{}", serde_json::to_string(&cost)?);
        return Ok(());
    }
    let mut table = String::new();
    let is_wanted = |it: &Workload| arguments.workload.is_none_or(|only| only == *it);
    for workload in Workload::ALL.into_iter().filter(is_wanted) {
        let rows = compare(workload, &arguments)?;
        writeln!(table, "\n**{}**\n\n{rows}", workload.title())?;
    }
    println!("{table}");
    if let Some(page) = &arguments.page {
        let text = fs::read_to_string(page)?;
        let (before, rest) = text.split_once(BEGIN).ok_or("the page has no place for the table")?;
        let (_, after) = rest.split_once(END).ok_or("the place for the table has no end")?;
        fs::write(page, format!("{before}{BEGIN}\n{table}\n{END}{after}"))?;
    }
    Ok(())
}

const BEGIN: &str = "<!-- own models -->";
const END: &str = "<!-- end of own models -->";

/// A row for each size, until nobody is left.
fn compare(workload: Workload, arguments: &Arguments) -> Result<String, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let folder = arguments.keep.as_deref().unwrap_or(folder.path());
    let tools = arguments.tools();
    let rule = "|---:".repeat(1 + tools.len());
    let mut rows = format!("| operations | {} |\n{rule}|\n", tools.join(" | "));
    let mut is_left = vec![true; tools.len()];
    for &operations in &arguments.sizes {
        if !is_left.contains(&true) {
            break;
        }
        let mut files = Vec::new();
        for seed in 0..arguments.histories {
            let file = folder.join(format!("{}-{operations}-{seed}.jsonl", workload.name()));
            workload.write(operations, seed, arguments.violations, &file)?;
            files.push(file);
        }
        let mut ours = None;
        let mut cells = Vec::new();
        for (place, tool) in tools.iter().enumerate() {
            if !is_left[place] {
                cells.push("–".to_owned());
                continue;
            }
            let cost = run_all(tool, workload, &files, arguments)?;
            eprintln!("{}, {operations}, {tool}: {cost:?}", workload.name());
            is_left[place] = cost.is_some();
            ours = if place == 0 { cost } else { ours };
            cells.push(cost.map_or(format!("> {} s", arguments.limit), |cost| {
                let ratio = ours.filter(|_| place > 0).map(|ours| cost.seconds / ours.seconds);
                let ratio = ratio.map_or(String::new(), |ratio| format!(" ({ratio:.1} ×)"));
                format!("{}{ratio}, {:.1} MB", seconds(cost.seconds), cost.bytes as f64 / 1e6)
            }));
        }
        writeln!(rows, "| {operations} | {} |", cells.join(" | "))?;
    }
    Ok(rows)
}

fn seconds(seconds: f64) -> String {
    if seconds < 1.0 { format!("{:.2} ms", seconds * 1e3) } else { format!("{seconds:.2} s") }
}

/// The time of all these histories, and the most memory that one took; nothing if one was given up.
fn run_all(
    tool: &str,
    workload: Workload,
    files: &[PathBuf],
    arguments: &Arguments,
) -> Result<Option<Cost>, Box<dyn Error>> {
    let mut all = Cost { seconds: 0.0, bytes: 0, is_valid: Some(true) };
    for file in files {
        let Some(cost) = run(tool, workload, file, arguments)? else { return Ok(None) };
        all.seconds += cost.seconds;
        all.bytes = all.bytes.max(cost.bytes);
    }
    Ok(Some(all))
}

/// Measures a checker in a process of its own; nothing if it was given up.
fn run(
    tool: &str,
    workload: Workload,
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
    command.arg(workload.name()).arg(file).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    let Some(status) = child.wait_timeout(Duration::from_secs_f64(2.0 * arguments.limit + 5.0))?
    else {
        child.kill()?;
        child.wait()?;
        return Ok(None);
    };
    let mut told = String::new();
    child.stdout.take().ok_or("no output")?.read_to_string(&mut told)?;
    if !status.success() {
        return Err(format!("{tool} ended with {status} on {}", workload.name()).into());
    }
    let cost: Cost = serde_json::from_str(&told)?;
    if cost.is_valid == Some(arguments.violations.is_some()) {
        return Err(format!("{tool} gives a wrong verdict on {}", file.display()).into());
    }
    Ok(Some(cost).filter(|cost| cost.is_valid.is_some() && cost.seconds <= arguments.limit))
}

fn measure(tool: &str, workload: &str, file: &Path) -> Result<Cost, Box<dyn Error>> {
    let text = fs::read_to_string(file)?;
    let records: Result<Vec<Record>, _> = text.lines().map(serde_json::from_str).collect();
    let records = records?;
    match workload {
        "register" => measure_with::<Register>(tool, records),
        "kv" => measure_with::<Kv>(tool, records),
        "queue" => measure_with::<Queue>(tool, records),
        _ => measure_with::<Stream>(tool, records),
    }
}

fn measure_with<O: Object>(tool: &str, records: Vec<Record>) -> Result<Cost, Box<dyn Error>> {
    match tool {
        "rashomon" => measure_rashomon::<O, false>(&records),
        HINTED => measure_rashomon::<O, true>(&records),
        _ => {
            let keys = records.iter().map(|record| record.op.key).max().unwrap_or(0);
            let mut parts: Vec<Vec<porcupine_rs::Operation<Theirs<O>>>> = Vec::new();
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
            time(|| Some(parts.iter().all(|part| porcupine_rs::check_operations(part))))
        }
    }
}

fn measure_rashomon<O: Object, const HINTS: bool>(
    records: &[Record],
) -> Result<Cost, Box<dyn Error>> {
    // The recorder stays, as in a test, and so the check cannot reuse its memory.
    let recorder = recorded(records);
    let history = recorder.history();
    // The time limit is set from outside, by the process that started this one.
    let options = Options { limit: Limit::Steps(u64::MAX), ..Options::default() };
    time(|| match history.check(&Ours::<O, HINTS>::default(), &options) {
        Verdict::Valid(_) => Some(true),
        Verdict::Invalid(explanation) => {
            eprintln!("the counterexample has {} operations", explanation.minimal.len());
            Some(false)
        }
        Verdict::Unknown(_) => None,
    })
}

/// The history as a test would record it. At equal times calls come first: they overlap.
fn recorded(records: &[Record]) -> Recorder<Op, Ret> {
    let recorder: Recorder<Op, Ret> = Recorder::new();
    let mut events: Vec<(i64, bool, usize)> = Vec::with_capacity(2 * records.len());
    for (place, record) in records.iter().enumerate() {
        events.push((record.call, false, place));
        events.push((record.ret, true, place));
    }
    events.sort_unstable();
    let mut calls: Vec<_> = records.iter().map(|_| None).collect();
    for (_, is_return, place) in events {
        let record = &records[place];
        if !is_return {
            calls[place] = Some(recorder.client(record.client.into()).invoke(record.op.clone()));
        } else if let (Some(call), Some(out)) = (calls[place].take(), &record.out) {
            call.ok(out.clone());
        }
    }
    recorder
}

fn time(check: impl FnOnce() -> Option<bool>) -> Result<Cost, Box<dyn Error>> {
    // Resets the peak, which would otherwise be that of loading the history.
    fs::write("/proc/self/clear_refs", "5")?;
    let before = resident("VmRSS:")?;
    let started = ProcessTime::now();
    let is_valid = check();
    let seconds = started.elapsed().as_secs_f64();
    Ok(Cost { seconds, bytes: resident("VmHWM:")?.saturating_sub(before), is_valid })
}

/// Bytes by a name in what Linux says of this process.
fn resident(name: &str) -> Result<u64, Box<dyn Error>> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix(name)).ok_or("no such line")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse::<u64>()? << 10)
}
