//! `rashomon again`: repeats a run from its directory.

mod repeat;

use std::path::{self, Path, PathBuf};
use std::{env, fs};

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::options::RecoveryTimeout;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::plan::file::PlanFileError;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::run_files::inputs::restoring::{RestoreOptions, restore_with};
use rashomon_harness::plan::Plan;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::internal::search::replay::Stored;

use self::repeat::repeat_until_violation;
use super::shared::live_run::{LiveRunOptions, execute_plan};
use super::shared::system::{SelectedStore, change_directory, enter_sandbox};
use super::{fail, print_error, sim};
use crate::compare::saved::SavedComparison;
use crate::exit::Exit;

/// Name of the file from which a simulated run is replayed.
const SCENARIO_FILE: &str = "scenario.toml";

/// Repeat an earlier run with the same settings and seed
#[derive(Debug, Args)]
pub(super) struct AgainArguments {
    /// Directory of the run, such as runs/latest, or a plan.toml file. A plan.toml always runs on
    /// real processes
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// Repeat a live run up to N times, and stop at the first violation. Valid runs are deleted,
    /// except the last
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    repeat: Option<u32>,
    /// Use the file at PATH in place of the run's binary with this file name, as in
    /// etcd=/opt/fixed/etcd. May be given several times
    #[arg(long = "binary", value_name = "NAME=PATH", value_parser = parse_binary)]
    binaries: Vec<(String, PathBuf)>,
    /// Use the scripts that were saved with the run, even if their project still exists
    #[arg(long)]
    saved_scripts: bool,
    /// Let the nodes of a store file, or commands that contain their database, change your files
    #[arg(long)]
    no_confine: bool,
    /// How the store orders the writes to a key: perfect, hybrid, unknown, or a maximum skew such as
    /// 50ms. Default: as in the earlier run
    #[arg(long)]
    clocks: Option<Clocks>,
    #[command(flatten)]
    output: LiveRunOptions,
    #[command(flatten)]
    recovery: RecoveryTimeout,
}

/// Parses `NAME=PATH`, or a path whose file name is the name.
fn parse_binary(text: &str) -> Result<(String, PathBuf), String> {
    let named = text.split_once('=').filter(|(name, _)| !name.contains('/'));
    let (name, path) = named.unwrap_or((text.rsplit('/').next().unwrap_or(text), text));
    Ok((name.to_owned(), path::absolute(path).map_err(|error| error.to_string())?))
}

pub(super) fn run(arguments: &AgainArguments) -> Exit {
    let run = &arguments.run;
    if let Some(error) = reject_comparison_directory(run) {
        return fail(Exit::Usage, &*error);
    }
    let (directory, file) = match run.is_dir() {
        true => (RunDir::open(run), RunDir::open(run).plan()),
        false => (RunDir::open(run.with_file_name(".")), run.clone()),
    };
    let is_compared = SavedComparison::is_in(&directory.path().join(".."));
    let scenario = run.join(SCENARIO_FILE);
    let saved = (run.is_dir() || directory.history().exists()).then_some(&directory);
    let changes_inputs = arguments.saved_scripts || !arguments.binaries.is_empty();
    let misuse = match (scenario.is_file(), saved) {
        (true, _) if changes_inputs || arguments.repeat.is_some() => Some(
            "--repeat, --binary and --saved-scripts need a live run; a simulated one repeats exactly",
        ),
        (true, _) if arguments.output.known.is_given() || arguments.output.junit.is_some() => {
            Some("--known and --junit need a live run; use `campaign --sim` for simulated ones")
        }
        (true, _) if arguments.clocks.is_some() => Some(
            "--clocks needs a live run; a simulated one repeats exactly, so pass it to `rashomon check`",
        ),
        (false, None) if changes_inputs => Some(
            "--binary and --saved-scripts need the directory of a run; edit `store` in the plan instead",
        ),
        _ => None,
    };
    if let Some(message) = misuse {
        return fail(Exit::Usage, &*anyhow!(message));
    }
    if scenario.is_file() {
        let LiveRunOptions { out, json, until_violation, .. } = arguments.output.clone();
        if until_violation || arguments.recovery.timeout.is_some() {
            print_stderr!("warning: --until-violation and --recovery-timeout need a live run");
        }
        if let Err(error) = require_selectable_store(&directory) {
            return fail(Exit::Usage, &*error);
        }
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
    // Reading the plan may change the working directory.
    let (mut output, is_simulated) = (arguments.output.clone(), was_simulated(&directory));
    output.junit = output.junit.map(|file| path::absolute(&file).unwrap_or(file));
    let mut options = RestoreOptions::default();
    options.binaries.clone_from(&arguments.binaries);
    options.prefers_saved_scripts = arguments.saved_scripts;
    let (mut store, mut stored, warnings) =
        match read_plan_with(&file, saved, &mut output.out, options) {
            Ok(read) => read,
            Err(error) => {
                let hint = "name the directory of a run, such as runs/latest";
                print_error(&*error, error.is::<PlanFileError>().then_some(hint));
                return Exit::Usage;
            }
        };
    if arguments.no_confine {
        store = match store.without_confinement() {
            Ok(store) => store,
            Err(error) => return fail(Exit::Usage, &*error),
        };
        stored.store = store.0.name();
    }
    if let Some(clocks) = arguments.clocks {
        stored.state_clocks(clocks);
    }
    let plan = &stored;
    // Print warnings only inside the sandbox. Entering it re-executes the command, so anything
    // printed earlier would appear twice.
    enter_sandbox(&[&*store.0], plan.faults.needs_disks(), &output.out).unwrap_or_else(|| {
        warnings.iter().for_each(|warning| print_stderr!("warning: {warning}"));
        if is_simulated {
            print_stderr!(
                "warning: the original run was simulated, but this one uses real processes, so the verdict may differ; \
             to repeat the simulation, name a run directory that contains {SCENARIO_FILE}"
            );
        }
        print_commands_to_be_executed(&store, plan.workload);
        let timeout = arguments.recovery.timeout;
        let capabilities = Capabilities::of(&*store.0, Some(plan.nodes)).ok();
        let waiver = capabilities.filter(|_| is_compared).and_then(|it| it.comparison_waiver(plan));
        let execute = || execute_plan(&*store.0, plan, &output, |runner| runner.recovery_timeout(timeout).waive(waiver));
        arguments.repeat.map_or_else(execute, |limit| repeat_until_violation(limit, &output.out, output.junit.as_deref(), execute))
    })
}

/// Returns an error if the store of `run` exists only in the user's own program.
fn require_selectable_store(run: &RunDir) -> anyhow::Result<()> {
    let results = Results::read(run).ok().flatten();
    let Some(command) = results.as_ref().and_then(Results::own_program_command) else {
        return Ok(());
    };
    let problem = "the store is part of the program that recorded this run";
    Err(anyhow!("{problem}; repeat it with `{command}`"))
}

fn was_simulated(run: &RunDir) -> bool {
    let results = || Results::read(run).ok().flatten();
    run.path().join(SCENARIO_FILE).is_file()
        || results().is_some_and(|it| migrate::results::was_simulated(&it.reproduce))
}

/// Prints the commands or binaries that the run is about to execute, because the run directory may
/// come from someone else.
pub(super) fn print_commands_to_be_executed(store: &SelectedStore, workload: WorkloadName) {
    let inputs = store.0.inputs();
    let mut commands = inputs.commands;
    if commands.is_empty() {
        commands.extend(inputs.programs.iter().map(|program| program.display().to_string()));
    }
    commands
        .extend(workload.spelled_out_commands().and(workload.commands()).map(ToString::to_string));
    if !commands.is_empty() {
        print_stderr!("note: this run executes these commands, with your permissions:");
        commands.iter().for_each(|command| print_stderr!("  {}", one_line(command)));
    }
}

/// Returns an error if `directory` holds the output of `rashomon compare`. Such a directory has one
/// run per store, and `again` repeats only one run.
fn reject_comparison_directory(directory: &Path) -> Option<anyhow::Error> {
    if !SavedComparison::is_in(directory) {
        return None;
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_run =
        |run: &PathBuf| run.join(SCENARIO_FILE).is_file() || RunDir::open(run).plan().is_file();
    let first = entries.map(|entry| entry.path()).filter(is_run).min();
    let example = first.map_or(String::new(), |run| format!(", such as {}", run.display()));
    Some(anyhow!("{} is a comparison; repeat one of its runs{example}", directory.display()))
}

/// Reads and validates the plan in `file`. Paths in the plan are replaced by the copies of the
/// input files that were saved in the directory `run`. Returns the store, the plan and any
/// warnings.
///
/// If the store needs the original working directory, this makes `out` absolute and changes to that
/// directory. Saved scripts are unpacked in `out`.
pub(super) fn read_plan(
    file: &Path,
    run: Option<&RunDir>,
    out: &mut PathBuf,
) -> anyhow::Result<(SelectedStore, Plan, Vec<String>)> {
    read_plan_with(file, run, out, RestoreOptions::default())
}

fn read_plan_with(
    file: &Path,
    run: Option<&RunDir>,
    out: &mut PathBuf,
    mut options: RestoreOptions,
) -> anyhow::Result<(SelectedStore, Plan, Vec<String>)> {
    let (mut stored, unknown_keys) = Plan::read(file)?;
    let ignored = |key| format!("{}: the unknown key `{key}` is ignored", file.display());
    let mut warnings: Vec<String> = unknown_keys.into_iter().map(ignored).collect();
    if let Some(run) = run {
        require_selectable_store(run)?;
        options.unpack_in = Some(out.clone());
        let restored = restore_with(run, &stored.store, &options)?;
        if !restored.missing_binaries.is_empty() {
            let missing = restored.missing_binaries.join("\n  ");
            bail!("the run needs a file that it does not contain: {missing}");
        }
        stored.store = restored.store;
        warnings.extend(restored.warnings);
        let is_elsewhere =
            |directory: &PathBuf| env::current_dir().is_ok_and(|it| it != *directory);
        if let Some(directory) = restored.working_directory.filter(is_elsewhere) {
            *out = path::absolute(&*out)?;
            change_directory(&directory)
                .map_err(|error| anyhow!("cannot change to {}: {error}", directory.display()))?;
        }
    }
    let store: SelectedStore = stored.store.parse()?;
    let in_file = |error| anyhow!("{}: {error}", file.display());
    warnings.extend(stored.follow_nodes(&*store.0).map_err(in_file)?);
    stored.validate(&*store.0).map_err(in_file)?;
    Ok((store, stored, warnings))
}
