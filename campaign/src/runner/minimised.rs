//! Minimises one violation of each kind in a simulated campaign, and stores the result.
//!
//! The directory `minimised` has two files for each such run: the short scenario, and its
//! description, which is written last. Its report is beside that of the whole run. The budget is
//! counted in simulated work, so the same runs give the same files on every machine.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::judge::signature::Signature;
use rashomon_harness::results::Results;
use rashomon_report::internal::summary::campaign::report_directory;
use rashomon_search::campaign::kinds::Identified;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::pool;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::record::{Cell, Record};

use super::executor::CampaignExecutor;
use super::jobs::JobKind;
use super::records::record_with_verdict;
use super::simulated::{MinimisingTask, SimulatedJob};
use super::stored::Stored;

/// The subdirectory of a campaign that holds the results.
pub const DIRECTORY: &str = "minimised";
/// The work that all kinds of a campaign may spend, as a percentage of the campaign's own.
const BUDGET_PERCENT: u64 = 13;
/// The least that one kind may spend, as a multiple of the work of its run.
const BUDGET_RUNS_MIN: u64 = 3;
/// The most that one kind may spend, in the same unit. A kind is minimised on a single thread.
const BUDGET_RUNS_MAX: u64 = 300;
/// The work that even a small campaign may spend, which an optimised build does in about two seconds.
const BUDGET_MIN: u64 = 4_000_000;

/// The stored results of minimising.
#[derive(Debug, Default)]
pub struct MinimisedRuns {
    pub(super) results: Vec<MinimisedRun>,
    /// A message for each file that cannot be read. No verdict depends on these files.
    pub warnings: Vec<String>,
}

impl MinimisedRuns {
    /// Reads the results in `directories`. Their commands name the scenarios where they are now.
    pub(super) fn read(directories: &[PathBuf]) -> Self {
        let mut runs = MinimisedRuns::default();
        for directory in directories {
            let entries = fs::read_dir(directory.join(DIRECTORY)).into_iter().flatten().flatten();
            let files: BTreeSet<PathBuf> = entries.map(|entry| entry.path()).collect();
            for file in files.iter().filter(|file| file.extension() == Some(OsStr::new("json"))) {
                match read_result(file) {
                    Ok(result) => runs.results.push(result),
                    Err(error) => runs.warnings.push(format!(
                        "{} is ignored: {error}; to minimise again, remove it and resume the campaign",
                        file.display()
                    )),
                }
            }
        }
        runs
    }
}

fn read_result(file: &Path) -> io::Result<MinimisedRun> {
    let mut short: MinimisedRun = serde_json::from_slice(&fs::read(file)?)?;
    let scenario = file.with_extension("toml");
    if !scenario.is_file() {
        return Err(io::Error::other(format!("{} is missing", scenario.display())));
    }
    short.command = replay_command(&scenario);
    Ok(short)
}

/// Returns the command that replays a short `scenario`.
pub fn replay_command(scenario: &Path) -> String {
    format!("rashomon sim --scenario {}", quote(scenario.display()))
}

/// A run to be minimised.
struct Task<'a> {
    /// The name of the result's files.
    name: String,
    job: &'a dyn SimulatedJob,
    line: &'a Line,
}

impl CampaignExecutor<'_> {
    /// Adds the results of minimising to `stored`, the runs of `shard`. Minimises the best run of
    /// each kind if it has no result yet, unless the caller has requested a stop.
    pub(crate) fn minimise(&self, stored: &mut Stored, shard: Shard) {
        if stored.plan.manner != Mode::Sim || !self.limits.repeats_violations {
            return;
        }
        stored.minimised = MinimisedRuns::read(&[self.directory.to_owned()]);
        let observer = self.environment.observer;
        stored.minimised.warnings.iter().for_each(|warning| observer.save_failed(warning));
        let summary = Summary::of(&stored.plan, shard, &stored.records());
        let mut tried = BTreeSet::new();
        // The faults that one run needs can show that other runs are a kind of their own.
        while summary.counts.violations > 0 && !self.is_stopped() {
            let kinds = stored.triage(summary.clone(), shard).identified;
            let lines = stored.lines_of(shard);
            let mut tasks = Vec::from_iter(kinds.iter().filter_map(|kind| self.task(kind, &lines)));
            tasks.retain(|task| tried.insert(task.name.clone()));
            if tasks.is_empty() {
                return;
            }
            let works = lines.iter().filter_map(|line| line.evidence.as_ref()?.simulated_work());
            let share = works.fold(0, u64::saturating_add) / 100 * BUDGET_PERCENT;
            let budget = share.max(BUDGET_MIN) / kinds.len() as u64;
            let mut results = Vec::new();
            let keep = |result: Option<MinimisedRun>| {
                results.extend(result);
                ControlFlow::Continue(())
            };
            // A panic in one candidate must not lose the campaign's summary.
            let run = |task: &Task<'_>| {
                catch_unwind(AssertUnwindSafe(|| self.minimise_run(task, budget))).ok().flatten()
            };
            pool::unordered(self.limits.jobs, tasks.iter(), || self.is_stopped(), run, keep);
            stored.minimised.results.extend(results);
        }
    }

    /// Returns the task for `kind`, whose runs are among `lines`.
    fn task<'t>(&'t self, kind: &Identified, lines: &[&'t Line]) -> Option<Task<'t>> {
        let (cell, seed) = kind.to_minimise.as_ref()?;
        let job = self.jobs.iter().find(|job| job.part.cell == *cell)?;
        let JobKind::Sim(settings) = &job.work else { return None };
        let line =
            lines.iter().find(|line| (&line.record.seed, &line.record.cell) == (seed, cell))?;
        let name = report_directory(&cell.system(), &cell.workload, &cell.faults, *seed);
        Some(Task { name, job: &**settings, line })
    }

    /// Minimises one run within `budget`, and stores the result.
    fn minimise_run(&self, task: &Task<'_>, budget: u64) -> Option<MinimisedRun> {
        let job = task.job;
        // A stored line may lack the evidence.
        let own_work = task.line.evidence.as_ref()?.simulated_work()?;
        let [least, most] =
            [BUDGET_RUNS_MIN, BUDGET_RUNS_MAX].map(|runs| own_work.saturating_mul(runs));
        let task = MinimisingTask {
            line: task.line,
            budget: budget.clamp(least, most),
            directory: self.directory,
            name: &task.name,
            is_stopped: &|| self.is_stopped(),
        };
        let warn =
            |error: &anyhow::Error| self.environment.observer.save_failed(&error.to_string());
        job.minimise(&task)?.inspect_err(warn).ok()
    }
}

/// Returns the record of a run with the sentence and the diagram of `violation`, which is one of
/// several that its `results` may have.
pub fn describe(results: &Results, cell: &Cell, violation: &Signature) -> Record {
    let mut results = results.clone();
    results.focus_on(&violation.guarantee);
    let mut record = record_with_verdict(cell, &results);
    if results.first_violated().is_none_or(|row| row.guarantee != violation.guarantee) {
        record.proof.clear();
    }
    if let Some(why) = Evidence::of(&results, None).why_of(violation) {
        why.clone_into(&mut record.why);
    }
    record
}
