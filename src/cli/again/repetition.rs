//! Reads a run or a plan, with the files that were saved for it, so that it can be repeated.

use std::env;
use std::path::{self, Path, PathBuf};

use anyhow::{anyhow, bail};
use rashomon_checker::internal::common::text::one_line;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::migrate;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::run_files::inputs::restoring::{RestoreOptions, restore_with};
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;

use super::AgainArguments;
use super::change::Change;
use super::sources::{SCENARIO_FILE, Source};
use crate::cli::shared::system::{SelectedStore, change_directory};
use crate::compare::saved::SavedComparison;

/// A plan that is ready to run on real processes.
pub(super) struct Repetition {
    /// The name of the plan in messages.
    pub(super) name: String,
    pub(super) store: SelectedStore,
    pub(super) plan: Plan,
    /// A problem that did not count in the original run either.
    pub(super) waiver: Option<FindingKind>,
    pub(super) working_directory: PathBuf,
    /// The ways in which it differs from the original run.
    pub(super) warnings: Vec<String>,
}

impl Repetition {
    /// Reads `source`, and applies `arguments` and then `changes` to it. If it needs another working
    /// directory, `out` is made absolute.
    pub(super) fn read(
        source: &Source,
        arguments: &AgainArguments,
        changes: &[Change],
        out: &mut PathBuf,
    ) -> anyhow::Result<Self> {
        let directory = source.directory();
        let is_compared = SavedComparison::is_in(&directory.path().join(".."));
        let is_simulated = was_simulated(&directory);
        let run = source.run();
        let mut options = RestoreOptions::default();
        options.binaries.clone_from(&arguments.binaries);
        options.prefers_saved_scripts = arguments.saved_scripts;
        let mut settings = Vec::new();
        for change in changes {
            change.add_to(run.as_ref(), &mut options.binaries, &mut settings)?;
        }

        let first_directory = env::current_dir()?;
        let (mut store, mut plan, mut warnings) =
            read_plan_with(&source.plan_file(), run.as_ref(), out, options)?;
        for setting in &settings {
            store = store.with_setting(setting)?;
            plan.store = store.0.name();
        }
        if arguments.no_confine {
            store = store.without_confinement()?;
            plan.store = store.0.name();
        }
        if let Some(clocks) = arguments.clocks {
            plan.state_clocks(clocks);
        }
        let capabilities = Capabilities::of(&*store.0, Some(plan.nodes)).ok();
        let waiver =
            capabilities.filter(|_| is_compared).and_then(|it| it.comparison_waiver(&plan));
        let working_directory = env::current_dir()?;
        change_directory(&first_directory)?;

        if is_simulated {
            warnings.push(format!(
                "the original run was simulated, but this one uses real processes, so the verdict may \
                 differ; to repeat the simulation, name a run directory that contains {SCENARIO_FILE}"
            ));
        }
        let name = source.0.display().to_string();
        Ok(Repetition { name, store, plan, waiver, working_directory, warnings })
    }
}

/// Returns an error if the store of `run` exists only in the user's own program.
pub(super) fn require_selectable_store(run: &RunDir) -> anyhow::Result<()> {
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
pub(in crate::cli) fn print_commands_to_be_executed(store: &SelectedStore, workload: WorkloadName) {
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

/// Reads and validates the plan in `file`. Paths in the plan are replaced by the copies of the
/// input files that were saved in the directory `run`. Returns the store, the plan and any
/// warnings.
///
/// If the store needs the original working directory, this makes `out` absolute and changes to that
/// directory. Saved scripts are unpacked in `out`.
pub(in crate::cli) fn read_plan(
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
    // A run's inputs are found by the path that its plan has.
    let (mut stored, unknown_keys) =
        if run.is_some() { Plan::read(file)? } else { Plan::read_copy(file)? };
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
