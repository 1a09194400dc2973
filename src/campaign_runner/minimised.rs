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

use rashomon_harness::campaign::{Identified, Minimised, MinimisedRun, Shard, Summary};
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::text_file;
use rashomon_harness::triage::{Evidence, Line};
use rashomon_simulator::scenario::ScenarioFile;
use rashomon_simulator::shorten::shorten;
use rashomon_simulator::{Scenario, Settings, pool};

use super::jobs::JobKind;
use super::{CampaignExecutor, Stored};
use crate::output;

/// The subdirectory of a campaign that holds the results.
const DIRECTORY: &str = "minimised";
/// The work that all kinds together may spend, as a percentage of the campaign's own.
const BUDGET_PERCENT: u64 = 13;
/// The least that one kind may spend, as a multiple of the work of its run.
const BUDGET_RUNS_MIN: u64 = 3;
/// The most that one kind may spend, in the same unit. A kind is minimised on a single thread.
const BUDGET_RUNS_MAX: u64 = 300;

/// The stored results of minimising.
#[derive(Debug, Default)]
pub(crate) struct MinimisedRuns {
    pub(super) results: Vec<MinimisedRun>,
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

fn read_result(file: &Path) -> io::Result<MinimisedRun> {
    let mut result: MinimisedRun = serde_json::from_slice(&fs::read(file)?)?;
    let scenario = file.with_extension("toml");
    if !scenario.is_file() {
        return Err(io::Error::other(format!("{} is missing", scenario.display())));
    }
    result.minimised.command = replay_command(&scenario);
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
    /// Adds the results of minimising to `stored`, the runs of `shard`. Minimises one run of
    /// each kind that has no result yet, unless the caller has requested a stop.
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
            let open = kinds.iter().filter(|kind| kind.minimised.is_none());
            let mut tasks = Vec::from_iter(open.filter_map(|kind| self.task(kind, &lines)));
            tasks.retain(|task| tried.insert(task.name.clone()));
            if tasks.is_empty() {
                return;
            }
            let works = lines.iter().filter_map(|line| line.evidence.as_ref()?.simulated_work());
            let share = works.sum::<u64>() / 100 * BUDGET_PERCENT / kinds.len() as u64;
            let mut results = Vec::new();
            let keep = |result: Option<MinimisedRun>| {
                results.extend(result);
                ControlFlow::Continue(())
            };
            // A panic in one candidate must not lose the campaign's summary.
            let run = |task: &Task<'_>| {
                catch_unwind(AssertUnwindSafe(|| self.minimise_run(task, share))).ok().flatten()
            };
            pool::unordered(self.limits.jobs, tasks.iter(), || self.is_stopped(), run, keep);
            stored.minimised.results.extend(results);
        }
    }

    /// Returns the task for `kind`, whose runs are among `lines`.
    fn task<'t>(&'t self, kind: &Identified, lines: &[&'t Line]) -> Option<Task<'t>> {
        let (cell, seed) = &kind.to_minimise;
        let job = self.jobs.iter().find(|job| job.part.cell == *cell)?;
        let JobKind::Sim(settings) = &job.work else { return None };
        let line =
            lines.iter().find(|line| (&line.record.seed, &line.record.cell) == (seed, cell))?;
        let name = format!("{}-{}-{}-{seed}", cell.system(), cell.workload, cell.faults);
        Some(Task { name: RunDir::file_name(&name), settings, line })
    }

    /// Minimises one run with the campaign's `share` of work for each kind, and stores the result.
    fn minimise_run(&self, task: &Task<'_>, share: u64) -> Option<MinimisedRun> {
        let Line { record, evidence } = task.line;
        let evidence: &Evidence = evidence.as_ref()?;
        // The logs of earlier releases lack the evidence.
        let own_work = evidence.simulated_work()?;
        let work = share.clamp(BUDGET_RUNS_MIN * own_work, BUDGET_RUNS_MAX * own_work);
        let scenario = Scenario::generate(record.seed, task.settings);
        let short = shorten(&scenario, evidence, work, &|| self.is_stopped())?;
        // An interrupted result would depend on timing, and a resumed campaign would keep it.
        if self.is_stopped() {
            return None;
        }
        let file = self.directory.join(DIRECTORY).join(format!("{}.toml", task.name));
        let result = MinimisedRun {
            cell: record.cell.clone(),
            seed: record.seed,
            violation: evidence.identifying_signature()?.clone(),
            minimised: Minimised {
                steps: short.faults,
                needs: short.kinds,
                operations: short.scenario.operations.operations().len(),
                is_minimal: short.is_minimal,
                command: replay_command(&file),
            },
        };
        if let Err(error) = self.save(&result, &short.scenario, &file) {
            let message = format!("cannot write {}: {error}", file.display());
            self.environment.observer.save_failed(&message);
            return None;
        }
        Some(result)
    }

    /// Writes `scenario` to `file`, and `result` beside it.
    fn save(&self, result: &MinimisedRun, scenario: &Scenario, file: &Path) -> io::Result<()> {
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
