//! Code shared by the commands that run real processes: flags, progress, saving the report, and the
//! exit code.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use parking_lot::Mutex;
use rashomon_checker::internal::common::text::one_line;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::notes::note::NoteKind;
use rashomon_harness::internal::run::live::Tally;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::System;
use rashomon_nemesis::internal::os::shortage::Shortage;
use rashomon_report::internal::document::look::Detail;
use rashomon_report::internal::run::terminal::run_summary::format_run;
use rashomon_report::save;
use rashomon_search::triage::record::Ending;

use super::known::KnownOption;
use super::progress::Progress;
use super::signals::Signals;
use super::start_log;
use crate::cli::campaign::write_junit;
use crate::cli::setup::heal;
use crate::cli::{
    fail, is_quiet, look, plain_look, print, print_error, print_results, verbosity, write_stderr,
};
use crate::exit::Exit;

/// Options for the output of a live run, and for when it ends.
#[derive(Clone, Debug, Args)]
pub(crate) struct LiveRunOptions {
    /// Directory in which to create the run's directory
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON on standard output
    #[arg(long, help_heading = "Output")]
    pub(crate) json: bool,
    /// Write a JUnit XML report with a test case for the run, or for each of your tests that failed
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub(crate) junit: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) known: KnownOption,
    /// Stop the run at the first violation
    #[arg(long, help_heading = "Limits")]
    pub(crate) until_violation: bool,
}

/// Executes `plan` in a new run directory, prints the results, and returns the exit code. `adjust`
/// sets the runner's other options.
pub(crate) fn execute_plan(
    system: &dyn System,
    plan: &Plan,
    output: &LiveRunOptions,
    adjust: impl FnOnce(Runner<'_>) -> Runner<'_>,
) -> Exit {
    heal::clean_up_earlier_runs(&output.out);
    start_log::show();
    let started = Instant::now();
    let prepared = plan.create_directory(&output.out).map_err(|error| {
        let out = output.out.display();
        anyhow!("cannot create a run directory in {out}: {error}; choose another with --out")
    });
    let runtime = || tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let prepared: anyhow::Result<_> = prepared.and_then(|it| Ok((it, runtime()?)));
    let (directory, runtime) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => return fail(Exit::Infrastructure, &*error),
    };
    let exit = runtime.block_on(async {
        let (signals, stop) = Signals::listen();
        let runner =
            Runner::new(system, plan).stop_on(stop).until_violation(output.until_violation);
        let (finished, mut exit) =
            run_and_save(adjust(runner), plan, &directory, &signals, true).await;
        if let Some(Finished { judged, failure, .. }) = finished {
            exit = report_run(judged, failure.is_some(), exit, &directory, started, output);
        } else {
            let why = "the run ended without a verdict";
            exit = exit.worst(write_junit(output.junit.as_deref(), &[], Ending::Unknown, why));
        }
        signals.exit().map_or(exit, |signal| signal.worst(exit))
    });
    // A store command that hangs must not delay the exit.
    runtime.shutdown_timeout(Duration::from_millis(500));
    exit
}

/// Prints the results of a run that would exit with `exit` if no issue were known, and returns its
/// exit code.
pub(crate) fn report_run(
    mut judged: Judged,
    has_failed: bool,
    mut exit: Exit,
    directory: &RunDir,
    started: Instant,
    output: &LiveRunOptions,
) -> Exit {
    let mut checked = output.known.check(&judged.results, directory);
    checked.line.record.seconds = started.elapsed().as_secs_f64();
    if checked.annotate(&mut judged.results) {
        // A run whose files could not be saved has no path.
        let is_saved = judged.results.run != PathBuf::new() && save(&judged, directory).is_ok();
        if checked.is_known {
            let is_complete = is_saved && !has_failed;
            exit =
                if is_complete { checked.line.record.ending.into() } else { Exit::Infrastructure };
        }
    }
    let is_shown = output.known.is_shown();
    let known = if is_shown { checked.text() } else { String::new() };
    if output.json {
        write_stderr(format_run(&judged.results, &plain_look()) + known);
        print_results(&judged.results);
    } else {
        print(format_run(&judged.results, &look()) + known);
    }
    let record = &checked.line.record;
    exit.worst(write_junit(output.junit.as_deref(), &[&checked.line], record.ending, &record.why))
}

/// Prints the warnings of a run whose own summary is not printed, as in a campaign. Each kind of
/// warning is printed once per store. A hunt varies the store's settings, and gives each run more
/// faults than it has time for, so only its summary says what was tested. With `--verbose`, any other
/// campaign also says what its stores leave out.
pub(crate) fn print_new_warnings(results: &Results, is_hunt: bool) {
    static PRINTED: Mutex<BTreeSet<(String, NoteKind, Option<String>)>> =
        Mutex::new(BTreeSet::new());
    let (store, seed) = (as_given(&results.plan.store), results.plan.seed);
    let without_settings = store.split(':').next().unwrap_or(store);
    let is_walk = is_hunt && !results.coverage.faults.is_empty();
    let shows_scope = !is_hunt && verbosity() == Detail::Verbose;
    for note in &results.notes {
        let (label, subject) = match note.kind {
            kind if is_walk && kind.is_about_coverage() => continue,
            _ if note.is_warning() => ("warning", note.name.clone()),
            NoteKind::Scope if shows_scope => ("note", Some(note.text.clone())),
            _ => continue,
        };
        let owner = if is_hunt { without_settings } else { store };
        let key = (owner.to_owned(), note.kind, subject);
        if PRINTED.lock().insert(key) {
            print_stderr!("{label}: {store}, seed {seed}: {}", note.text);
        }
    }
}

/// Executes the run and saves its report. Errors go to standard error, and so do the run's events if
/// it `is_narrated`. Returns the results, if any, and the exit code.
pub(crate) async fn run_and_save(
    runner: Runner<'_>,
    plan: &Plan,
    directory: &RunDir,
    signals: &Signals,
    is_narrated: bool,
) -> (Option<Finished>, Exit) {
    // Start the checker's threads now, so that a later lack of threads cannot hide a violation.
    if let Err(error) = rayon::ThreadPoolBuilder::new().build_global()
        && let Some(shortage) = Shortage::behind(&error)
    {
        return (None, fail(Exit::Infrastructure, &shortage));
    }
    let tally = Arc::new(Tally::default());
    let progress = is_narrated.then(|| Progress::begin(plan, directory, tally.clone()));
    let outcome = match &progress {
        Some(progress) => runner.watch(progress, tally).run(directory).await,
        None => runner.run(directory).await,
    };
    progress.inspect(Progress::end);
    let mut finished = match outcome {
        Ok(finished) => finished,
        Err(stopped @ RunnerError::Stopped) => {
            print_stderr!("no verdict: {stopped}");
            return (None, signals.exit().unwrap_or(Exit::Interrupted));
        }
        Err(error) => {
            print_error(
                &error,
                Some(&format!("the run's files are in {}", one_line(directory.path().display()))),
            );
            return (None, if error.is_bug(plan) { Exit::Bug } else { Exit::Infrastructure });
        }
    };
    let results = &mut finished.judged.results;
    results.stopped_by = signals.received().map(str::to_owned).or(results.stopped_by.take());
    let mut exit = Exit::from(results.verdict);
    if let Some(failure) = &finished.failure {
        let message = failure.to_string();
        // The summary quotes the output of a failed command.
        let is_quoted = plan.workload.commands().is_some() && !is_quiet();
        match message.split_once('\n').filter(|_| is_quoted) {
            Some((sentence, _)) => print_stderr!("error: {sentence}"),
            None => print_error(failure, None),
        }
        exit = exit.worst(Exit::Infrastructure);
    }
    if let Some(Err(error)) = finished.probe.as_ref().map(|log| log.write(directory)) {
        print_error(&error, None);
        exit = exit.worst(Exit::Infrastructure);
    }
    if let Err(error) = save(&finished.judged, directory) {
        print_error(&error, None);
        // Do not print the path of a report that was not saved.
        finished.judged.results.run.clear();
        exit = exit.worst(Exit::Infrastructure);
    }
    (Some(finished), exit)
}
