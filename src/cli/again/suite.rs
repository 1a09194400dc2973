//! Repeats several plans, or one several times, on the runner of campaigns.

use std::fs;
use std::num::NonZeroU16;
use std::path::Path;

use parking_lot::Mutex;
use rashomon_campaign::internal::runner::Observer;
use rashomon_campaign::internal::runner::campaign::CampaignSettings;
use rashomon_campaign::internal::runner::executor::CampaignExecutor;
use rashomon_campaign::internal::runner::jobs::{Job, JobKind};
use rashomon_campaign::internal::runner::repeated::RepeatedPlan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::run::terminal::run_summary::format_run;
use rashomon_search::campaign::plan::{Part, Shard};
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Cell, Ending, Record};

use super::AgainArguments;
use super::repetition::Repetition;
use crate::cli::campaign::interrupts::InterruptibleRuntime;
use crate::cli::campaign::write_junit;
use crate::cli::setup::heal;
use crate::cli::shared::known::KnownOption;
use crate::cli::shared::live_run::{LiveRunOptions, print_new_warnings};
use crate::cli::shared::system::change_directory;
use crate::cli::{is_quiet, look, plain_look, print, print_results, write_stderr};
use crate::exit::Exit;

/// Decides from the runs so far which are still needed, and what they show. Plans are known by their
/// index, and each has one run in a round.
pub(super) trait Judge: Send {
    /// Returns the greatest number of rounds.
    fn rounds(&self) -> u32;

    /// Returns whether `plan` needs another run.
    fn needs(&self, plan: usize) -> bool;

    /// Counts a run of `plan`, whose files are in `run` if it has any.
    fn count(&mut self, plan: usize, record: &Record, run: Option<&RunDir>);

    /// Returns what the runs show. `lines` has the runs of each plan.
    fn conclude(&self, lines: &[Vec<Line>]) -> Conclusion;
}

/// The result of a suite.
pub(super) struct Conclusion {
    pub(super) verdict: Ending,
    /// The sentence after the verdict.
    pub(super) why: String,
    /// The lines before the verdict.
    pub(super) details: String,
    /// The test cases of the JUnit file. The violations among them are shown in full.
    pub(super) cases: Vec<Line>,
}

/// Returns the worst of `runs`, with the time that all of them took.
pub(super) fn worst_of(runs: &[Line]) -> Option<Line> {
    let mut worst = runs.iter().max_by_key(|line| line.record.ending)?.clone();
    worst.record.round = 0;
    worst.record.seconds = runs.iter().map(|line| line.record.seconds).sum();
    Some(worst)
}

/// Runs `plans` for as long as `judge` needs them, prints its conclusion, and returns the exit code.
pub(super) fn run(
    plans: &[Repetition],
    mut judge: impl Judge,
    arguments: &AgainArguments,
    output: &LiveRunOptions,
) -> anyhow::Result<Exit> {
    // Runs that share the machine would disturb each other's timing, on which a rare failure depends.
    let jobs = plans.iter().map(|plan| job_of(plan, output)).collect();
    let (mut settings, _) = CampaignSettings::new(jobs, 0..=0, Some(NonZeroU16::MIN))?;
    settings.plan.repeat = judge.rounds();
    // A retry would hide that a version sometimes fails to start.
    settings.limits.tries = 1;
    settings.limits.keep_valid = true;
    settings.limits.recovery_timeout = arguments.recovery.timeout;

    heal::clean_up_earlier_runs(&output.out);
    fs::create_dir_all(&output.out)?;
    let runtime = InterruptibleRuntime::start()?;
    let progress = Progress {
        plans,
        output,
        judge: Mutex::new(&mut judge),
        last_valid: Mutex::new(vec![None; plans.len()]),
    };
    let environment = runtime.environment(&progress);
    let known = output.known.issues();
    let executor =
        CampaignExecutor::new(&output.out, &settings.jobs, settings.limits, known, environment);
    let mut lines = vec![Vec::new(); plans.len()];
    for line in executor.run_shard(&settings.plan, Shard::WHOLE, None, Vec::new()).lines {
        lines[progress.index_of(&line.record.cell)].push(line);
    }

    let conclusion = judge.conclude(&lines);
    let exit = Exit::from(conclusion.verdict).worst(report(&conclusion, output));
    Ok(runtime.signal_exit_code().map_or(exit, |signal| signal.worst(exit)))
}

fn job_of(repetition: &Repetition, output: &LiveRunOptions) -> Job {
    let Repetition { name, store, plan, waiver, .. } = repetition;
    let cell = Cell { faults: name.clone(), ..Cell::of(plan) };
    let repeated = RepeatedPlan {
        store: store.0.clone(),
        plan: plan.clone(),
        waiver: *waiver,
        until_violation: output.until_violation,
    };
    Job {
        part: Part { cell, command: plan.command() },
        work: JobKind::Repeated(Box::new(repeated)),
    }
}

fn directory_of(record: &Record, out: &Path) -> Option<RunDir> {
    record.run.as_ref().map(|name| RunDir::open(out.join(name)))
}

/// Returns the results of `run` with notes on its known issues, and the text that lists those.
fn results_in(run: &RunDir, known: &KnownOption) -> Option<(Results, String)> {
    let mut results = Results::read(run).ok()??;
    let checked = known.check(&results, run);
    checked.annotate(&mut results);
    Some((results, if known.is_shown() { checked.text() } else { String::new() }))
}

/// Prints `conclusion`, and writes it to the JUnit file. Returns [`Exit::Valid`] unless that fails.
fn report(conclusion: &Conclusion, output: &LiveRunOptions) -> Exit {
    let Conclusion { verdict, why, details, cases } = conclusion;
    let show = |text| if output.json { write_stderr(text) } else { print(text) };
    if !is_quiet() {
        let look = if output.json { plain_look() } else { look() };
        for Line { record, .. } in cases {
            let run = directory_of(record, &output.out);
            let Some((results, known)) = run.and_then(|run| results_in(&run, &output.known)) else {
                continue;
            };
            if record.ending == Ending::Violation {
                show(format_run(&results, &look) + (known + "\n"));
            } else {
                show(known.into());
            }
        }
        show(details.as_str().into());
    }
    show(format!("{:10} {why}\n", verdict.as_str()).into());
    write_junit(output.junit.as_deref(), &cases.iter().collect::<Vec<_>>(), *verdict, why)
}

/// Passes each run to the judge, and prints it.
struct Progress<'a> {
    plans: &'a [Repetition],
    output: &'a LiveRunOptions,
    judge: Mutex<&'a mut dyn Judge>,
    /// The latest run of each plan, if it is to be deleted once there is a later one.
    last_valid: Mutex<Vec<Option<RunDir>>>,
}

impl Progress<'_> {
    fn index_of(&self, cell: &Cell) -> usize {
        let index = self.plans.iter().position(|plan| plan.name == cell.faults);
        index.expect("each cell is named after its plan")
    }
}

impl Observer for Progress<'_> {
    fn prepare_run(&self, cell: &Cell) -> bool {
        let index = self.index_of(cell);
        let Repetition { name, working_directory, .. } = &self.plans[index];
        if !self.judge.lock().needs(index) {
            return false;
        }
        let changed = change_directory(working_directory);
        let report = |error: &std::io::Error| {
            print_stderr!("error: {name}: cannot use {}: {error}", working_directory.display());
        };
        changed.inspect_err(report).is_ok()
    }

    fn run_finished(&self, record: &Record) {
        let index = self.index_of(&record.cell);
        let run = directory_of(record, &self.output.out);
        let results = run.as_ref().and_then(|run| Some(results_in(run, &self.output.known)?.0));
        let why = if record.ending == Ending::Valid {
            String::new()
        } else {
            format!(": {}", record.why)
        };
        let name = &self.plans[index].name;
        status!("{name}, run {}: {}{why}", record.round + 1, record.ending.as_str());
        if let Some(results) = results.as_ref().filter(|_| self.output.json) {
            print_results(results);
        }
        self.judge.lock().count(index, record, run.as_ref());

        // A waived finding, such as a known issue, keeps its run.
        let has_no_findings = results.is_some_and(|results| results.findings.is_empty());
        let disposable = run.filter(|_| record.ending == Ending::Valid && has_no_findings);
        if let Some(earlier) = std::mem::replace(&mut self.last_valid.lock()[index], disposable) {
            // A run that cannot be deleted only takes space.
            let _ = earlier.remove();
        }
    }

    fn live_run_checked(&self, _cell: &Cell, results: &Results) {
        print_new_warnings(results, false);
    }

    fn save_failed(&self, message: &str) {
        print_stderr!("warning: {message}");
    }
}
