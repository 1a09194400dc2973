//! `rashomon heal`: cleans up after runs and `rashomon doctor` processes that were killed.

use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::directory::run_dir::runs_needing_cleanup;
use rashomon_harness::internal::run_files::redaction::credentials;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::inject::heal::{HealError, heal_with};

use crate::cli::shared::system::is_inside_sandbox;
use crate::cli::{fail, print, print_error, write_stderr};
use crate::doctor::scratch_dir::heal_abandoned;
use crate::exit::Exit;

/// Clean up the processes, mounts, networks and faults left by killed runs
#[derive(Debug, Args)]
pub(crate) struct HealArguments {
    /// Directory of the run to clean up. Default: every run in --out, and anything left by
    /// `rashomon doctor`
    #[arg(value_name = "RUN")]
    run: Option<PathBuf>,
    /// Directory that contains the runs
    #[arg(long, default_value = "runs", value_name = "DIR", conflicts_with = "run")]
    out: PathBuf,
}

pub(crate) fn run(arguments: &HealArguments) -> Exit {
    let Some(run) = &arguments.run else {
        let runs = clean_up_all_runs(&arguments.out, true, |text| print(text));
        let doctors = clean_up_doctor_leftovers(|text| print(text));
        let (exit, any_cleaned) = (runs.0.worst(doctors.0), runs.1 || doctors.1);
        if !any_cleaned && exit == Exit::Valid {
            print(format!("nothing to clean up in {}\n", one_line(arguments.out.display())));
        }
        return exit;
    };
    if !run.is_dir() {
        return fail(Exit::Usage, &NotARunDirectory(run.clone()));
    }
    // The journals of a campaign, a hunt or a comparison are in the directories of its runs.
    let (exit, any_cleaned) = clean_up_all_runs(run, true, |text| print(text));
    let directory = RunDir::open(run);
    match heal(&directory) {
        Ok(done) if done.is_empty() && !any_cleaned && exit == Exit::Valid => {
            print(format!("{}: nothing to clean up\n", run.display()));
        }
        Ok(done) => print(describe_cleanup(&directory, &done)),
        Err(error) => {
            print_error(&error, None);
            return exit.worst(exit_code_for(&error));
        }
    }
    exit
}

fn heal(run: &RunDir) -> Result<Vec<String>, HealError> {
    heal_with(&run.leases(), credentials::variable_of)
}

#[derive(Debug, thiserror::Error)]
#[error("{} is not a run directory; name one, such as runs/latest", .0.display())]
struct NotARunDirectory(PathBuf);

/// Cleans up after every run in `parent` that is not still running, and passes a description of
/// each cleanup to `print`. Returns the exit code, and whether anything was cleaned up.
fn clean_up_all_runs(parent: &Path, reports_foreign: bool, print: impl Fn(&str)) -> (Exit, bool) {
    let (mut worst, mut any_cleaned) = (Exit::Valid, false);
    for directory in runs_needing_cleanup(parent) {
        match heal(&directory) {
            Ok(done) if done.is_empty() => {}
            Ok(done) => {
                any_cleaned = true;
                print(&describe_cleanup(&directory, &done));
            }
            Err(HealError::Alive { .. }) => {}
            Err(HealError::Foreign { .. }) if !reports_foreign => {}
            Err(error) => {
                print_error(&error, None);
                worst = worst.worst(exit_code_for(&error));
            }
        }
    }
    (worst, any_cleaned)
}

/// Cleans up after killed `rashomon doctor` processes, and passes a description of each cleanup to
/// `print`. Returns the exit code, and whether anything was cleaned up.
pub(crate) fn clean_up_doctor_leftovers(print: impl Fn(&str)) -> (Exit, bool) {
    let (mut worst, mut any_cleaned) = (Exit::Valid, false);
    for healed in heal_abandoned() {
        match healed {
            Ok(done) => {
                any_cleaned = true;
                print(&done.iter().map(|action| format!("doctor: {action}\n")).collect::<String>());
            }
            Err(error) => {
                print_error(&error, None);
                worst = worst.worst(exit_code_for(&error));
            }
        }
    }
    (worst, any_cleaned)
}

/// Cleans up after earlier runs in `parent` before a new run starts. Failures are printed, but do
/// not prevent the new run. Does nothing in a sandbox, where every other process seems to have ended.
pub(crate) fn clean_up_earlier_runs(parent: &Path) {
    if is_inside_sandbox() {
        return;
    }
    clean_up_all_runs(parent, false, |actions| {
        write_stderr(format!("cleaning up after an earlier run: {actions}"));
    });
}

fn describe_cleanup(directory: &RunDir, done: &[String]) -> String {
    done.iter().map(|action| format!("{}: {action}\n", directory.path().display())).collect()
}

fn exit_code_for(error: &HealError) -> Exit {
    match error {
        HealError::Left { .. } => Exit::Infrastructure,
        _ => Exit::Usage,
    }
}
