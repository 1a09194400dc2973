//! `rashomon again`: repeats runs and plans.
//!
//! | module | purpose |
//! |---|---|
//! | `sources` | finds the runs and plans that the arguments name |
//! | `repetition` | reads one of them, with its saved files |
//! | `change` | makes the old or the new version of its store |
//! | `suite` | executes several runs |
//! | `regression`, `proof` | judge those runs |

mod change;
mod proof;
mod regression;
pub(super) mod repetition;
mod sources;
mod suite;

use std::path::{self, Path, PathBuf};

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::options::RecoveryTimeout;
use rashomon_checker::consistency::Clocks;
use rashomon_harness::internal::plan::file::PlanFileError;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_simulator::internal::search::replay::Stored;

use super::shared::live_run::{LiveRunOptions, execute_plan};
use super::shared::system::{change_directory, enter_sandbox};
use super::{fail, print_error, sim};
use crate::compare::saved::SavedComparison;
use crate::exit::Exit;
use change::Change;
use proof::{Proof, VERSIONS};
use regression::Regression;
use repetition::{Repetition, print_commands_to_be_executed, require_selectable_store};
use sources::Source;

/// Repeat earlier runs with the same settings and seeds, or prove a fix
///
/// Several runs or plans get one summary, one exit code and one JUnit file. With --new, the old and
/// the new version of the store take turns until their failures show whether a bug is fixed.
#[derive(Debug, Args)]
pub(super) struct AgainArguments {
    /// Directory of a run, such as runs/latest, a plan.toml file, or a directory of runs or plans. A
    /// plan always runs on real processes
    #[arg(value_name = "RUN", required = true)]
    paths: Vec<PathBuf>,
    /// Repeat each live run up to N times, and stop at its first violation. Valid runs are deleted,
    /// except the last. Default: 1, or with --new, 100 runs of each version
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    repeat: Option<u32>,
    /// The fixed version: a binary, NAME=PATH for one of several, or a setting of the store such as
    /// sync=true. May be given several times
    #[arg(long, value_name = "VERSION")]
    new: Vec<Change>,
    /// The version with the bug, written like --new. Default: the store of the run
    #[arg(long, value_name = "VERSION", requires = "new")]
    old: Vec<Change>,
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
    let found = sources::find(&arguments.paths);
    let sources =
        match found.and_then(|sources| check_options(arguments, &sources).map(|()| sources)) {
            Ok(sources) => sources,
            Err(error) => return fail(Exit::Usage, &*error),
        };
    if let Some(scenario) = sources[0].scenario() {
        return replay_simulation(&sources[0], &scenario, arguments);
    }
    // A plan may need another working directory.
    let mut output = arguments.output.clone();
    output.junit = output.junit.map(|file| path::absolute(&file).unwrap_or(file));
    let plans = match read_plans(&sources, arguments, &mut output.out) {
        Ok(plans) => plans,
        Err(error) => {
            let hint = "name the directory of a run, such as runs/latest";
            print_error(&*error, error.is::<PlanFileError>().then_some(hint));
            return Exit::Usage;
        }
    };
    // Print warnings only inside the sandbox. Entering it re-executes the command, so anything
    // printed earlier would appear twice.
    let stores: Vec<_> = plans.iter().map(|plan| &*plan.store.0).collect();
    let needs_disks = plans.iter().any(|repetition| repetition.plan.faults.needs_disks());
    if let Some(exit) = enter_sandbox(&stores, needs_disks, &output.out) {
        return exit;
    }
    let executed = execute(&sources[0], &plans, arguments, &output);
    executed.unwrap_or_else(|error| fail(Exit::Infrastructure, &*error))
}

/// Checks that the options apply to all `sources`.
fn check_options(arguments: &AgainArguments, sources: &[Source]) -> anyhow::Result<()> {
    let changes_inputs = arguments.saved_scripts || !arguments.binaries.is_empty();
    let is_proof = !arguments.new.is_empty();
    if is_proof && sources.len() > 1 {
        bail!("--new proves the fix of one bug; name one run or plan");
    }
    for source in sources {
        let misuse = match (source.scenario(), source.run()) {
            (Some(_), _) if sources.len() > 1 => {
                bail!("{} is a simulated run; repeat it alone", source.0.display());
            }
            (Some(_), _) if changes_inputs || is_proof || arguments.repeat.is_some() => {
                "--repeat, --new, --binary and --saved-scripts need a live run; a simulated one repeats exactly"
            }
            (Some(_), _)
                if arguments.output.known.is_given() || arguments.output.junit.is_some() =>
            {
                "--known and --junit need a live run; use `campaign --sim` for simulated ones"
            }
            (Some(_), _) if arguments.clocks.is_some() => {
                "--clocks needs a live run; a simulated one repeats exactly, so pass it to `rashomon check`"
            }
            (None, None) if changes_inputs => {
                "--binary and --saved-scripts need the directory of a run; edit `store` in the plan instead"
            }
            _ => continue,
        };
        return Err(anyhow!(misuse));
    }
    Ok(())
}

fn replay_simulation(source: &Source, scenario: &Path, arguments: &AgainArguments) -> Exit {
    let LiveRunOptions { out, json, until_violation, .. } = arguments.output.clone();
    if until_violation || arguments.recovery.timeout.is_some() {
        print_stderr!("warning: --until-violation and --recovery-timeout need a live run");
    }
    let directory = source.directory();
    if let Err(error) = require_selectable_store(&directory) {
        return fail(Exit::Usage, &*error);
    }
    let is_compared = SavedComparison::is_in(&directory.path().join(".."));
    match Stored::of_run(&directory) {
        Ok(stored) => {
            sim::replay_stored_run(scenario, json, sim::RepeatedRun { stored, is_compared, out })
        }
        Err(error) => {
            let hint = "to run only the scenario file, use `rashomon sim --scenario`";
            print_error(&error, Some(hint));
            Exit::Usage
        }
    }
}

/// Returns the plan of each of `sources`, or the two versions of a proof.
fn read_plans(
    sources: &[Source],
    arguments: &AgainArguments,
    out: &mut PathBuf,
) -> anyhow::Result<Vec<Repetition>> {
    let mut plans = Vec::new();
    if arguments.new.is_empty() {
        for source in sources {
            plans.push(Repetition::read(source, arguments, &[], out)?);
        }
    } else {
        for (name, changes) in VERSIONS.into_iter().zip([&arguments.old, &arguments.new]) {
            let version = Repetition::read(&sources[0], arguments, changes, out)?;
            plans.push(Repetition { name: name.into(), ..version });
        }
    }
    let capabilities = |it: &Repetition| Capabilities::of(&*it.store.0, Some(it.plan.nodes)).ok();
    Capabilities::check_together(&plans.iter().filter_map(capabilities).collect::<Vec<_>>())?;
    Ok(plans)
}

/// Runs `plans`, of which the first comes from `source`.
fn execute(
    source: &Source,
    plans: &[Repetition],
    arguments: &AgainArguments,
    output: &LiveRunOptions,
) -> anyhow::Result<Exit> {
    for (index, Repetition { name, store, plan, warnings, .. }) in plans.iter().enumerate() {
        let subject = if plans.len() > 1 { format!("{name}: ") } else { String::new() };
        warnings.iter().for_each(|warning| print_stderr!("warning: {subject}{warning}"));
        let is_alike = |earlier: &Repetition| {
            earlier.plan.store == plan.store && earlier.plan.workload == plan.workload
        };
        if !plans[..index].iter().any(is_alike) {
            print_commands_to_be_executed(store, plan.workload);
        }
    }
    if !arguments.new.is_empty() {
        return match Proof::new(source.run().as_ref(), arguments.repeat, &output.known) {
            Ok(proof) => suite::run(plans, proof, arguments, output),
            Err(error) => Ok(fail(Exit::Usage, &*error)),
        };
    }
    if let ([only], None) = (plans, arguments.repeat) {
        change_directory(&only.working_directory)?;
        let timeout = arguments.recovery.timeout;
        return Ok(execute_plan(&*only.store.0, &only.plan, output, |runner| {
            runner.recovery_timeout(timeout).waive(only.waiver)
        }));
    }
    let names = plans.iter().map(|plan| plan.name.clone()).collect();
    suite::run(plans, Regression::new(names, arguments.repeat.unwrap_or(1)), arguments, output)
}
