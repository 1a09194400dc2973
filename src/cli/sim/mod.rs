//! `rashomon sim`: simulates a range of seeds, or replays one seed or scenario.

pub(crate) mod seed_range;
mod seed_results;
mod settings;
pub(crate) mod shards;
pub(crate) mod shrink;

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::anyhow;
use clap::{Arg, Args};
use rashomon_campaign::internal::options::parse_seeds;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_checker::internal::common::text::{one_line, quote};
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::document::look::Detail;
use rashomon_report::internal::document::terminal::to_plain_text;
use rashomon_report::internal::document::{Block, Row};
use rashomon_report::internal::run::terminal::run_summary::format_run;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::comparison::measured_run::MeasuredRun;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::scenario::file::ScenarioFile;
use rashomon_simulator::internal::search::replay::{Search, Stored};
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::run_scenario;
use rashomon_simulator::verdict::{CheckedRun, SeedError};
use rashomon_simulator::{Scenario, Settings, Simulated};
use rashomon_stores::replica::NodeId;

use super::campaign::SummaryOptions;
use super::run_options::ids_of;
use super::{fail, look, print, print_error, print_results};
use crate::exit::Exit;
use settings::SettingsArguments;

/// Run a built-in store in the deterministic simulator, once per seed
#[derive(Clone, Debug, Args)]
#[allow(clippy::duplicated_attributes, reason = "one function changes several arguments")]
#[command(mut_arg("against", for_seed_range), mut_arg("known", for_seed_range))]
#[command(mut_arg("markdown", for_seed_range), mut_arg("junit", for_seed_range))]
#[command(mut_arg("json", |flag| flag.help("Print the results as JSON on standard output")))]
pub(super) struct SimArguments {
    /// The same as --store
    #[arg(value_name = "STORE", conflicts_with_all = ["store", "scenario"])]
    store_argument: Option<String>,
    #[command(flatten)]
    settings: SettingsArguments,
    /// Replay a scenario file, as written by --out or `rashomon shrink`. The file contains all
    /// settings
    #[arg(long, value_name = "FILE", conflicts_with_all = ids_of::<SettingsArguments>(), conflicts_with_all = ["jobs", "keep_going"])]
    scenario: Option<PathBuf>,
    /// Number of threads. Default: one per CPU
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Continue after the first violation
    #[arg(long)]
    keep_going: bool,
    /// Split the seeds into N shards and run only shard I, such as 3/64. Use `auto` in a Slurm
    /// array, or `auto/64` in a Kubernetes Indexed Job. Each shard writes its result to --out;
    /// combine them with `rashomon merge`. See docs/campaigns.md
    #[arg(long, value_name = "I/N", value_parser = super::parse_shard, requires = "out", conflicts_with_all = ["seed", "scenario"])]
    shard: Option<Shard>,
    /// Print every message, state change and operation. Requires --seed or --scenario
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    trace: bool,
    /// Write each node's events, with vector clocks, to this directory, or to a single file if the
    /// name ends in .jsonl. Requires --seed or --scenario. See `rashomon trace`
    #[arg(long, value_name = "DIR|FILE", help_heading = "Output")]
    trace_nodes: Option<PathBuf>,
    /// Save the first violating run (or the only run) in this directory, with a report. A range of seeds
    /// also gets a subdirectory with its log and its page. To resume, pass that subdirectory as --out
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    #[command(flatten)]
    summary_options: SummaryOptions,
    /// The stored run to repeat, if the command is `rashomon again`.
    #[arg(skip)]
    again: Option<RepeatedRun>,
}

/// Makes `option` an error for a single run.
fn for_seed_range(option: Arg) -> Arg {
    option.conflicts_with_all(["seed", "scenario"])
}

/// The stored run that `rashomon again` repeats.
#[derive(Clone, Debug)]
pub(super) struct RepeatedRun {
    pub(super) stored: Stored,
    /// Whether the run was part of `rashomon compare`. Such a run can be VALID without any fault
    /// taking effect, if the store supports none of the requested faults.
    pub(super) is_compared: bool,
    /// Directory in which to save the new run, if the stored violation reproduces only with a
    /// different seed.
    pub(super) out: PathBuf,
}

/// Parses a seed range `A..B`. Both ends are inclusive.
///
/// # Errors
/// Returns a message that shows the expected syntax.
pub fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    parse_seeds(text)
}

/// The simulations requested on the command line.
enum SimulationRequest {
    /// One run: its scenario, the command that replays it, and the stored outcome of an earlier run
    /// to compare with.
    One(Box<Scenario>, String, Stored),
    /// A range of seeds with these settings.
    Many(Box<Settings>),
}

pub(super) fn run(arguments: &SimArguments) -> Exit {
    let task = match requested_simulation(arguments) {
        Ok(task) => task,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    match task {
        SimulationRequest::One(scenario, command, stored) => {
            let outcome = run_single_scenario(*scenario, command, &stored, arguments);
            let exit = outcome.unwrap_or_else(|error| fail(Exit::Bug, &*error));
            super::zoo::note_if_missed(&arguments.settings.options.bug, exit);
            exit
        }
        SimulationRequest::Many(settings) => seed_range::run(&settings, arguments),
    }
}

/// Replays a stored simulated run from its `scenario` file.
pub(super) fn replay_stored_run(scenario: &Path, json: bool, again: RepeatedRun) -> Exit {
    let scenario = format!("--scenario={}", scenario.display());
    let mut words = vec!["sim", &scenario];
    words.extend(json.then_some("--json"));
    match super::parse(words.into_iter().map(str::to_owned)) {
        Ok(super::Command::Sim(arguments)) => {
            run(&SimArguments { again: Some(again), ..*arguments })
        }
        _ => Exit::Bug,
    }
}

impl SimArguments {
    pub(super) fn take_store_argument(&mut self) {
        self.settings.options.store.extend(self.store_argument.take());
    }
}

fn requested_simulation(arguments: &SimArguments) -> anyhow::Result<SimulationRequest> {
    if let Some(path) = &arguments.scenario {
        let (command, file) = (scenario_command(path), read_scenario(path)?);
        let again = arguments.again.as_ref();
        let stored =
            again.map_or_else(|| Stored::of_file(&file, path), |again| again.stored.clone());
        return Ok(SimulationRequest::One(Box::new(file.scenario), command, stored));
    }
    let settings = arguments.settings.settings()?;
    match arguments.settings.options.plan.seed {
        Some(seed) => {
            let scenario = Box::new(Scenario::generate(seed, &settings));
            Ok(SimulationRequest::One(scenario, settings.command(seed), Stored::default()))
        }
        None if arguments.trace => {
            Err(anyhow!("--trace applies to a single run: add --seed or --scenario"))
        }
        None if arguments.trace_nodes.is_some() => {
            Err(anyhow!("--trace-nodes applies to a single run: add --seed or --scenario"))
        }
        None => Ok(SimulationRequest::Many(Box::new(settings))),
    }
}

fn scenario_command(file: &Path) -> String {
    format!("rashomon sim --scenario {}", quote(file.display()))
}

/// Reads a scenario file for a built-in store, and warns about ignored keys.
fn read_scenario(path: &Path) -> anyhow::Result<ScenarioFile> {
    let file = ScenarioFile::read(path)?;
    let profile = Stores.profile(&file.scenario.store, file.scenario.nodes)?;
    profile.check_workload(file.scenario.workload)?;
    for key in &file.ignored {
        print_stderr!(
            "warning: {}: ignoring the key `{key}`, which this release does not use",
            path.display()
        );
    }
    if file.scenario.ignores_election() {
        let remedy = "to use it, append @random or @default to `store`";
        print_stderr!("warning: {}: the seed overrides `election`; {remedy}", path.display());
    }
    Ok(file)
}

fn run_single_scenario(
    scenario: Scenario,
    command: String,
    stored: &Stored,
    arguments: &SimArguments,
) -> anyhow::Result<Exit> {
    let started = Instant::now();
    let node_traces = arguments.trace_nodes.is_some();
    let record = RecordOptions { story: arguments.trace, node_traces, ..RecordOptions::NOTHING };
    let mut run = as_latest(arguments.out.as_deref(), || run_scenario(&Stores, scenario, record))?;
    let elapsed = started.elapsed();
    let seed = run.seed;
    compare_with_stored(stored, &mut run)?;
    if arguments.again.as_ref().is_some_and(|again| again.is_compared) {
        let profile = Stores.profile(&run.scenario.store, run.scenario.nodes)?;
        let results = &mut run.judged.results;
        MeasuredRun::waiver(&results.plan, &profile)
            .into_iter()
            .for_each(|kind| results.waive(kind));
    }
    let mut exit = Exit::from(run.judged.results.verdict);
    if let Some(path) = &arguments.trace_nodes
        && let Err(error) = write_traces(path, &run.recorded.traces)
    {
        print_stderr!("error: cannot write {}: {error}", path.display());
        exit = exit.worst(Exit::Infrastructure);
    }
    run.judged.results.reproduce = command;
    if let Some(story) = run.recorded.story.take() {
        print(&story);
    }
    // If the stored violation was found again under a different seed, no scenario file has that
    // seed yet, so save the run even without --out.
    let is_new = run.seed != seed;
    let default_out = arguments.again.as_ref().map_or(Path::new("runs"), |again| &again.out);
    exit = exit.worst(save_run(
        &mut run,
        arguments.out.as_deref().or(is_new.then_some(default_out)),
        is_new,
    ));
    let results = &run.judged.results;
    if arguments.summary_options.is_json() {
        print_results(results);
    } else {
        if look().detail == Detail::Verbose {
            print(format!("\n{}", describe_scenario(&run.scenario)));
        }
        print(format_run(results, &look()));
    }
    print_speed(run.recorded.virtual_ns, run.recorded.simulated, elapsed);
    Ok(exit)
}

/// Describes `scenario` in a few lines.
fn describe_scenario(scenario: &Scenario) -> String {
    let Scenario { seed, nodes, environment, store, workload, sessionless, .. } = scenario;
    let operations = &scenario.operations;
    let values = format!("{:?}", scenario.values).to_lowercase();
    let limits = if scenario.small_limits { "small" } else { "default" };
    let size = format!(
        "seed {seed}: {} operations by {} clients on {nodes} nodes, {} fault steps",
        operations.operations().len(),
        operations.clients(),
        scenario.schedule.steps().len(),
    );
    let clients = format!("{workload}; values: {values}; {sessionless} clients without a session");
    to_plain_text(&[Block::rows([
        Row::text("scenario", size),
        Row::text("store", format!("{store} with {limits} limits")),
        Row::text("clients", clients),
        Row::text("conditions", environment.to_string()),
        Row::lines("fault mix", scenario.mixture.as_ref().map(ToString::to_string)),
    ])])
}

/// Reports how `run` differs from the stored run. If the stored violation is gone, searches other
/// seeds for it.
fn compare_with_stored(stored: &Stored, run: &mut CheckedRun) -> Result<(), SeedError> {
    let stored_by =
        stored.version().map_or(String::new(), |it| format!(", stored by rashomon {it},"));
    if let Some(line) = stored.first_difference(run) {
        print_stderr!(
            "note: this simulation{stored_by} no longer replays identically: its history differs from line {line} on"
        );
    }
    match stored.search(&Stores, run)? {
        None => {}
        Some(Search { violation, found: true, .. }) => {
            // Print the invariant violation's details here, because the verdict shows only the most
            // severe finding, which may be a different one.
            let found = run.recorded.breach.as_ref().filter(|it| it.invariant == violation);
            let details = found.map_or(String::new(), |it| format!(": {}", it.what));
            let violation = Signature::invariant_label(&violation);
            print_stderr!(
                "note: the stored violation ({violation}) no longer occurs with the original seed; the same scenario shows it with seed {}{details}",
                run.seed
            );
        }
        Some(Search { violation, seeds, .. }) => print_stderr!(
            "note: the stored violation ({violation}) no longer occurs with the original seed, or with any of {seeds} other seeds"
        ),
    }
    Ok(())
}

/// Calls `simulate`, while the link `latest` in `out` names an empty directory. If the command is killed
/// meanwhile, an earlier result does not pass for its own.
pub(super) fn as_latest<T>(out: Option<&Path>, simulate: impl FnOnce() -> T) -> T {
    // An unwritable directory is reported when the result is saved.
    let placeholder =
        out.and_then(|out| RunDir::create(out, "sim-unfinished", SystemTime::now()).ok());
    let result = simulate();
    if let Some(directory) = placeholder {
        let _ = fs::remove_dir(directory.path());
    }
    result
}

/// Writes one trace file per node to the directory `path`, or a single file if `path` ends in
/// `.jsonl`.
fn write_traces(path: &Path, traces: &[(NodeId, Vec<u8>)]) -> io::Result<()> {
    let write = |file: &Path, trace: &[u8]| OutputKind::Traces.write(file, trace);
    if path.extension().is_some_and(|extension| extension == "jsonl") {
        let all: Vec<&[u8]> = traces.iter().map(|(_, trace)| &trace[..]).collect();
        return write(path, &all.concat());
    }
    fs::create_dir_all(path)?;
    traces.iter().try_for_each(|(node, trace)| write(&path.join(format!("{node}.jsonl")), trace))
}

/// Saves `run` under `out`, if given. If `is_new` (the run has a seed that no scenario file
/// contains), its replay command is changed to use the saved scenario. A failure is printed and
/// returned as an exit code, so that the verdict is still printed.
pub(super) fn save_run(run: &mut CheckedRun, out: Option<&Path>, is_new: bool) -> Exit {
    let Some(out) = out else { return Exit::Valid };
    if let Err(error) = run.add_messages(&Stores) {
        return fail(Exit::Bug, &error);
    }
    let saved = run.write(out).map_err(anyhow::Error::from).and_then(|directory| {
        print_stderr!("run in {}", one_line(directory.path().display()));
        if is_new {
            run.judged.results.reproduce =
                scenario_command(&directory.path().join("scenario.toml"));
        }
        Ok(rashomon_report::save(&run.judged, &directory)?)
    });
    saved.map_or_else(
        |error| {
            print_error(&*error, None);
            // Do not print the path of a report that was not saved.
            run.judged.results.run.clear();
            Exit::Infrastructure
        },
        |()| Exit::Valid,
    )
}

/// Prints the simulation speed. It goes to standard error so that standard output stays
/// deterministic.
fn print_speed(virtual_ns: u64, events: u64, elapsed: Duration) {
    let (simulated, elapsed) = (virtual_ns as f64 / 1e9, elapsed.as_secs_f64());
    status!(
        "{simulated:.0} virtual seconds in {elapsed:.2} s: {:.0}x real time, {:.0} events/s",
        simulated / elapsed,
        events as f64 / elapsed,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_ranges_are_inclusive() {
        assert_eq!(seeds("1..10"), Ok(1..=10));
        assert_eq!(seeds("5..=5"), Ok(5..=5));
        for text in ["", "5", "10..1", "a..b", "1..18446744073709551615"] {
            assert!(seeds(text).is_err(), "{text}");
        }
    }
}
