//! Minimises one violation of each kind in a simulated campaign, and stores the result.
//!
//! The directory `minimised` has two files for each such run: the short scenario, and its
//! description, which is written last. The budget is counted in simulated work, so the same runs
//! give the same files on every machine.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use rashomon_harness::campaign::{Identified, Minimised, Shard, Summary};
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::shell::quote;
use rashomon_harness::text_file;
use rashomon_harness::triage::{Evidence, Line};
use rashomon_report::campaign::report_directory;
use rashomon_simulator::scenario::ScenarioFile;
use rashomon_simulator::shorten::shorten;
use rashomon_simulator::{Scenario, Settings, pool};

use super::jobs::JobKind;
use super::{CampaignExecutor, Stored};
use crate::output;

/// The subdirectory of a campaign that holds the results.
pub(super) const DIRECTORY: &str = "minimised";
/// The work that all kinds of a large campaign may spend, as a percentage of the campaign's own.
const BUDGET_PERCENT: u64 = 13;
/// The least that one kind may spend, as a multiple of the work of its run.
const BUDGET_RUNS_MIN: u64 = 3;
/// The most that one kind may spend, in the same unit. A kind is minimised on a single thread.
const BUDGET_RUNS_MAX: u64 = 300;
/// Number of runs from which a campaign is large. A share of fewer runs would leave long schedules.
const LARGE_CAMPAIGN_RUNS: u64 = 100;
/// What each kind of a small campaign may spend, as a multiple of the work of its run.
const SMALL_BUDGET_RUNS: u64 = 25;
/// The limit of that work, which an optimised build does in about a second.
const SMALL_BUDGET_MAX: u64 = 1_100_000;

/// What one kind may spend on minimising.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Budget {
    /// The budget in a small campaign, which is the same in each of its shards.
    Small,
    /// The kind's share of the work of a large campaign.
    Share(u64),
}

impl Budget {
    /// Returns the budget of each of the `kinds` in a campaign of `runs` runs. `work` is that of the
    /// runs in this shard.
    fn of(runs: u64, work: u64, kinds: usize) -> Self {
        if runs < LARGE_CAMPAIGN_RUNS {
            return Budget::Small;
        }
        Budget::Share(work / 100 * BUDGET_PERCENT / kinds as u64)
    }

    /// Returns the work for minimising a run that took `own_work`.
    fn work(self, own_work: u64) -> u64 {
        let work = match self {
            Budget::Small => own_work.saturating_mul(SMALL_BUDGET_RUNS).min(SMALL_BUDGET_MAX),
            Budget::Share(work) => work.min(own_work.saturating_mul(BUDGET_RUNS_MAX)),
        };
        work.max(own_work.saturating_mul(BUDGET_RUNS_MIN))
    }
}

/// The stored results of minimising.
#[derive(Debug, Default)]
pub(crate) struct MinimisedRuns {
    pub(super) results: Vec<Minimised>,
    /// A message for each file that cannot be read. No verdict depends on these files.
    pub(crate) warnings: Vec<String>,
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

fn read_result(file: &Path) -> io::Result<Minimised> {
    let mut result: Minimised = serde_json::from_slice(&fs::read(file)?)?;
    let scenario = file.with_extension("toml");
    if !scenario.is_file() {
        return Err(io::Error::other(format!("{} is missing", scenario.display())));
    }
    result.command = replay_command(&scenario);
    Ok(result)
}

fn replay_command(scenario: &Path) -> String {
    format!("rashomon sim --scenario {}", quote(scenario.display()))
}

/// A run to be minimised.
struct Task<'a> {
    /// The name of the result's files.
    name: String,
    settings: &'a Settings,
    line: &'a Line,
}

impl CampaignExecutor<'_> {
    /// Adds the results of minimising to `stored`, the runs of `shard`. Minimises the best run of
    /// each kind if it has no result yet, unless the caller has requested a stop.
    pub(crate) fn minimise(&self, stored: &mut Stored, shard: Shard) {
        if stored.plan.manner != Mode::Sim {
            return;
        }
        stored.minimised = MinimisedRuns::read(&[self.directory.to_owned()]);
        let observer = self.environment.observer;
        stored.minimised.warnings.iter().for_each(|warning| observer.save_failed(warning));
        let summary = Summary::of(&stored.plan, shard, &stored.records());
        let mut tried = BTreeSet::new();
        // The faults that one run needs can show that other runs are a kind of their own.
        while summary.counts.violations > 0 && !self.is_stopped() {
            let kinds = stored.triage(summary.clone(), shard).findings;
            let lines = stored.lines_of(shard);
            let mut tasks = Vec::from_iter(kinds.iter().filter_map(|kind| self.task(kind, &lines)));
            tasks.retain(|task| tried.insert(task.name.clone()));
            if tasks.is_empty() {
                return;
            }
            let works = lines.iter().filter_map(|line| line.evidence.as_ref()?.simulated_work());
            // A limit can end a campaign long before its plan does.
            let runs = if shard == Shard::WHOLE { lines.len() as u64 } else { stored.plan.runs() };
            let budget = Budget::of(runs, works.fold(0, u64::saturating_add), kinds.len());
            let mut results = Vec::new();
            let keep = |result: Option<Minimised>| {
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
        Some(Task { name, settings, line })
    }

    /// Minimises one run within `budget`, and stores the result.
    fn minimise_run(&self, task: &Task<'_>, budget: Budget) -> Option<Minimised> {
        let Line { record, evidence } = task.line;
        let evidence: &Evidence = evidence.as_ref()?;
        // The logs of earlier releases lack the evidence.
        let work = budget.work(evidence.simulated_work()?);
        let scenario = Scenario::generate(record.seed, task.settings);
        let short = shorten(&scenario, evidence, work, &|| self.is_stopped())?;
        // An interrupted result would depend on timing, and a resumed campaign would keep it.
        if self.is_stopped() {
            return None;
        }
        let file = self.directory.join(DIRECTORY).join(format!("{}.toml", task.name));
        let result = Minimised {
            cell: record.cell.clone(),
            seed: record.seed,
            violation: evidence.identifying_signature()?.clone(),
            steps: short.faults,
            needs: short.kinds,
            operations: short.scenario.operations.operations().len(),
            is_minimal: short.is_minimal,
            command: replay_command(&file),
        };
        if let Err(error) = self.save(&result, &short.scenario, &file) {
            let message = format!("cannot write {}: {error}", file.display());
            self.environment.observer.save_failed(&message);
            return None;
        }
        Some(result)
    }

    /// Writes `scenario` to `file`, and `result` beside it.
    fn save(&self, result: &Minimised, scenario: &Scenario, file: &Path) -> io::Result<()> {
        output::create_directory_inside(self.directory, DIRECTORY)?;
        let writer = std::process::id().to_string();
        let text = ScenarioFile::text(scenario);
        text_file::replace(file, &writer, text.as_bytes())?;
        text_file::replace(
            &file.with_extension("json"),
            &writer,
            &serde_json::to_vec_pretty(result)?,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_campaign_spends_more_than_its_share() {
        const RUN: u64 = 40_000;
        let in_runs = |runs, kinds| Budget::of(runs, runs * RUN, kinds).work(RUN) / RUN;
        assert_eq!([in_runs(1, 1), in_runs(10, 3), in_runs(99, 1)], [25; 3]);
        assert_eq!([in_runs(100, 1), in_runs(1_000, 2), in_runs(1_000_000, 1)], [13, 65, 300]);
        assert_eq!(Budget::Small.work(100 * RUN), 300 * RUN);
    }
}
