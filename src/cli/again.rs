//! `rashomon again`: repeats a run from its directory.

use std::error::Error;
use std::path::{self, Path, PathBuf};
use std::{env, fs};

use clap::Args;
use rashomon_harness::plan::{Capabilities, PlanFile};
use rashomon_harness::results::Results;
use rashomon_harness::run::inputs;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::replay::Stored;
use rashomon_systems::UnknownSystem;

use super::live_run::{LiveRunOptions, execute_plan};
use super::system::SelectedStore;
use super::{one_line, print_error, printable, sim};
use crate::exit::Exit;

/// Name of the file from which a simulated run is replayed.
const SCENARIO_FILE: &str = "scenario.toml";
/// Name of the file that marks a directory as a comparison.
const COMPARISON_FILE: &str = "comparison.json";

/// Repeat an earlier run with the same settings and seed
#[derive(Debug, Args)]
pub(super) struct AgainArguments {
    /// Directory of the run, such as runs/latest, or a plan.toml file. A plan.toml always runs on
    /// real processes
    #[arg(value_name = "RUN")]
    run: PathBuf,
    #[command(flatten)]
    output: LiveRunOptions,
}

pub(super) fn run(arguments: &AgainArguments) -> Exit {
    let run = &arguments.run;
    if let Some(error) = reject_comparison_directory(run) {
        print_error(&*error, None);
        return Exit::Usage;
    }
    let (directory, file) = match run.is_dir() {
        true => (RunDir::open(run), RunDir::open(run).plan()),
        false => (RunDir::open(run.with_file_name(".")), run.clone()),
    };
    let is_compared = directory.path().join("..").join(COMPARISON_FILE).is_file();
    let scenario = run.join(SCENARIO_FILE);
    if scenario.is_file() {
        let LiveRunOptions { out, json, .. } = arguments.output.clone();
        return match Stored::of_run(&directory) {
            Ok(stored) => sim::replay_stored_run(
                &scenario,
                json,
                sim::RepeatedRun { stored, is_compared, out },
            ),
            Err(error) => {
                print_error(
                    &error,
                    Some("to run only the scenario file, use `rashomon sim --scenario`"),
                );
                Exit::Usage
            }
        };
    }
    let mut output = arguments.output.clone();
    let saved = (run.is_dir() || directory.history().exists()).then_some(&directory);
    let (store, stored, warnings) = match read_plan(&file, saved, &mut output.out) {
        Ok(read) => read,
        Err(error) => {
            let hint = "name the directory of a run, such as runs/latest";
            print_error(&*error, (!error.is::<UnknownSystem>()).then_some(hint));
            return Exit::Usage;
        }
    };
    let plan = &stored.plan;
    // Print warnings only inside the sandbox. Entering it re-executes the command, so anything
    // printed earlier would appear twice.
    store.enter_sandbox(plan.faults.needs_disks()).unwrap_or_else(|| {
        warnings.iter().for_each(|warning| print_stderr!("warning: {}", printable(warning)));
        if was_simulated(&directory) {
            print_stderr!(
                "warning: the original run was simulated, but this one uses real processes, so the verdict may differ; \
             to repeat the simulation, name a run directory that contains {SCENARIO_FILE}"
            );
        }
        print_commands_to_be_executed(&store);
        output.recovery.timeout = output.recovery.timeout.or(stored.recovery_timeout());
        let capabilities = Capabilities::of(&*store.0, Some(plan.nodes)).ok();
        let waiver = capabilities.filter(|_| is_compared).and_then(|it| it.comparison_waiver(plan));
        execute_plan(&*store.0, plan, &output, |runner| runner.waive(waiver))
    })
}

fn was_simulated(run: &RunDir) -> bool {
    let results = || Results::read(run).ok().flatten();
    run.path().join(SCENARIO_FILE).is_file()
        || results().is_some_and(|it| it.reproduce.starts_with("rashomon sim "))
}

/// Prints the commands or binaries that the run is about to execute, because the run directory may
/// come from someone else.
pub(super) fn print_commands_to_be_executed(store: &SelectedStore) {
    let inputs = store.0.inputs();
    let mut commands = inputs.commands;
    if commands.is_empty() {
        commands.extend(inputs.programs.iter().map(|program| program.display().to_string()));
    }
    if !commands.is_empty() {
        print_stderr!("note: this run executes these commands, with your permissions:");
        commands.iter().for_each(|command| print_stderr!("  {}", one_line(command)));
    }
}

/// Returns an error if `directory` holds the output of `rashomon compare`. Such a directory has one
/// run per store, and `again` repeats only one run.
fn reject_comparison_directory(directory: &Path) -> Option<Box<dyn Error>> {
    directory.join(COMPARISON_FILE).is_file().then_some(())?;
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_run =
        |run: &PathBuf| run.join(SCENARIO_FILE).is_file() || RunDir::open(run).plan().is_file();
    let first = entries.map(|entry| entry.path()).filter(is_run).min();
    let example = first.map_or(String::new(), |run| format!(", such as {}", run.display()));
    Some(format!("{} is a comparison; repeat one of its runs{example}", directory.display()).into())
}

/// Reads and validates the plan in `file`. Paths in the plan are replaced by the copies of the
/// input files that were saved in the directory `run`. Returns the store, the plan and any
/// warnings.
///
/// If the store needs the original working directory, this makes `out` absolute and changes to that
/// directory.
pub(super) fn read_plan(
    file: &Path,
    run: Option<&RunDir>,
    out: &mut PathBuf,
) -> Result<(SelectedStore, PlanFile, Vec<String>), Box<dyn Error>> {
    let mut stored = PlanFile::read(file)?;
    let ignored = |key| format!("{}: the unknown key `{key}` is ignored", file.display());
    let mut warnings: Vec<String> = stored.unknown_keys().map(ignored).collect();
    if let Some(run) = run {
        let restored = inputs::restore(run, &stored.plan.store)?;
        stored.plan.store = restored.store;
        warnings.extend(restored.warnings);
        let is_elsewhere =
            |directory: &PathBuf| env::current_dir().is_ok_and(|it| it != *directory);
        if let Some(directory) = restored.working_directory.filter(is_elsewhere) {
            *out = path::absolute(&*out)?;
            env::set_current_dir(&directory)
                .map_err(|error| format!("cannot change to {}: {error}", directory.display()))?;
        }
    }
    let store: SelectedStore = stored.plan.store.parse()?;
    stored.plan.validate(&*store.0).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok((store, stored, warnings))
}
