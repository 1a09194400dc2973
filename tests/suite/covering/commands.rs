//! Runs a cell's commands, and collects the runs that they record.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::array::Cell;
use super::faults;
use super::store::{Programs, Store};
use super::suites::Suite;
use crate::support::CommandOutput;

/// The number of shards among which a hunt's cell picks one. Each starts with another kind of run.
const HUNT_SHARDS: usize = 12;

/// Known issues that each fail one condition, so that they must hide no bug.
const UNRELATED_ISSUES: &str = "
[[issue]]\nname = 'symptom'\nsymptom = 'another'
[[issue]]\nname = 'log'\nsymptom = 'any'\nlog = 'never logged'
[[issue]]\nname = 'faults'\nsymptom = 'any'\nfaults = 'admin another'
[[issue]]\nname = 'settings'\nsymptom = 'any'\nsettings = 'another=1'
[[issue]]\nname = 'store'\nsymptom = 'any'\nstore = 'another'
";

/// A finished command.
pub(super) struct Execution {
    pub(super) arguments: Vec<String>,
    pub(super) output: CommandOutput,
    pub(super) runs: Vec<Run>,
}

/// A run that a command started.
pub(super) struct Run {
    /// The run's directory, which a hunt may have deleted.
    pub(super) directory: PathBuf,
    pub(super) history: String,
}

/// Runs the cell's command, after the run that it repeats if it is `again`.
pub(super) fn execute(cell: &Cell, store: &Store<'_>, programs: &Programs) -> Vec<Execution> {
    store.dir.write("unrelated.toml", UNRELATED_ISSUES);
    let suite = cell.is("driver=command").then(|| Suite::new(cell, store, programs));
    let mut arguments = arguments(cell, programs);
    arguments.extend(suite.iter().flat_map(|suite| suite.arguments(store)));
    let first = execute_one(arguments, "runs", store, programs);
    let repeated = first.runs.first().filter(|_| cell.is("command=again"));
    let second = repeated.map(|run| {
        let arguments = vec!["again".to_owned(), run.directory.display().to_string()];
        execute_one(arguments, "repeated", store, programs)
    });
    [first].into_iter().chain(second).collect()
}

/// Merges the results of the cell's campaign or hunt, with the entries that it prints as known
/// issues.
pub(super) fn merge_with_printed_entries(store: &Store<'_>, programs: &Programs) -> CommandOutput {
    let merge = |options: &[&str]| {
        let mut command = store.command(&programs.rashomon);
        store.dir.spawn(command.args(["merge", "runs"]).args(options)).finish()
    };
    let summary: Value = serde_json::from_str(&merge(&["--json"]).stdout).unwrap_or_default();
    let findings = summary["findings"].as_array().into_iter().flatten();
    store.dir.write(
        "printed.toml",
        String::from_iter(findings.flat_map(|it| it["known_issue"].as_str())),
    );
    merge(&["--known", "printed.toml"])
}

fn arguments(cell: &Cell, programs: &Programs) -> Vec<String> {
    let seed = cell.number;
    let shard = seed % HUNT_SHARDS + 1;
    let store = "--store store.toml";
    let mut line = match cell.get("command") {
        "test" | "again" => format!("test {store} --seed {seed}"),
        "compare" => format!("compare store.toml --seed {seed}"),
        "campaign" => format!("campaign {store} --seeds {seed}..{seed} --keep-valid --retries 0"),
        "parallel-campaign" => {
            format!(
                "campaign {store} --seeds {seed}..{} --keep-valid --retries 0 --jobs 2",
                seed + 1
            )
        }
        "hunt" => {
            format!("hunt {store} --seed {seed} --time-budget 1s --shard {shard}/{HUNT_SHARDS}")
        }
        other => panic!("add the arguments of the command `{other}` to {}", file!()),
    };
    // A cluster keeps at least three members.
    line += if cell.is("fault=remove|retire access=tables|program") {
        " --nodes 4"
    } else {
        " --nodes 3"
    };
    if cell.is("command=!hunt") {
        let seconds = match cell.get("fault") {
            "pause" => 3,
            "random-pause" => 4,
            _ => 2,
        };
        let rate = match cell.get("driver") {
            "clients" => 60.0,
            // An execution of a suite takes half a second of CPU time.
            "command" => 1.5,
            _ => 15.0,
        };
        let (rate, seconds) = (rate / f64::from(cell.stretch), seconds * cell.stretch);
        line += &format!(" --concurrency 3 --rate {rate} --time-limit {seconds}s");
    } else if cell.is("access=tables|program") {
        line += " --jobs 1";
    }
    line += if cell.is("roam=yes") { " --roam" } else { "" };
    if cell.is("command=!compare") && seed % 2 == 1 {
        line += " --known unrelated.toml";
    }
    let mut arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
    if let Some((option, value)) = &cell.fault().option {
        let leader = if cell.is("leader=undeclared") { "n1" } else { "leader" };
        let mut value = value.replace("LEADER", leader);
        if cell.stretch > 1 {
            value = faults::after_writes(&value, if cell.is("driver=command") { 1 } else { 3 });
        }
        arguments.extend([(*option).to_owned(), value]);
    }
    let workload = match cell.get("driver") {
        // The suite's own arguments follow.
        "command" => String::new(),
        "template" => "--commands template".to_owned(),
        "history" => format!("--model register -- {} -BES driver.py history", programs.python),
        // Without the option, a comparison adds a contention run.
        _ if cell.is("command=compare workload=register") => String::new(),
        _ => format!("--workload {}", cell.get("workload")),
    };
    arguments.extend(workload.split_whitespace().map(str::to_owned));
    arguments
}

fn execute_one(
    mut arguments: Vec<String>,
    out: &str,
    store: &Store<'_>,
    programs: &Programs,
) -> Execution {
    arguments.splice(1..1, ["--out".to_owned(), out.to_owned()]);
    let running = store.dir.spawn(store.command(&programs.rashomon).args(&arguments));
    let finished = thread::spawn(move || running.finish());
    // A hunt deletes the runs that it considers valid, so open each history while it exists.
    let mut histories = BTreeMap::new();
    loop {
        let is_finished = finished.is_finished();
        open_histories(&store.dir.path().join(out), &mut histories);
        if is_finished {
            break;
        }
        thread::sleep(Duration::from_millis(100));
    }
    let output = finished.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    let run = |(directory, mut file): (PathBuf, File)| {
        // The file is replaced when the operations of commands are added.
        file = File::open(directory.join("history.jsonl")).unwrap_or(file);
        let mut history = String::new();
        file.read_to_string(&mut history).expect("a history is text");
        Run { directory, history }
    };
    Execution { arguments, output, runs: histories.into_iter().map(run).collect() }
}

/// Opens the histories below `directory` that are not yet in `histories`.
fn open_histories(directory: &Path, histories: &mut BTreeMap<PathBuf, File>) {
    if histories.contains_key(directory) {
        return;
    }
    if let Ok(file) = File::open(directory.join("history.jsonl")) {
        histories.insert(directory.to_owned(), file);
        return;
    }
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            open_histories(&entry.path(), histories);
        }
    }
}
