//! The jobs of a campaign that run in the simulator, and the reports of their runs.
//!
//! No simulated run is saved during the campaign, because it can be repeated exactly. At the end,
//! the example of each kind of violation is simulated again to produce its report.

use std::path::Path;

use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_report::internal::summary::campaign::page_of;
use rashomon_search::campaign::minimised::MinimisedRun;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Cell, Record};

use super::Observer;
use super::jobs::{Job, JobKind};

/// The simulator's settings for one job. This crate does not depend on the simulator.
pub trait SimulatedJob: Send + Sync {
    /// Simulates `seed`, and returns its line of the log.
    fn run(&self, cell: &Cell, seed: u64) -> Line;

    /// Simulates `seed`, and writes its files and report into the subdirectory `name` of `directory`.
    fn save_report(&self, seed: u64, directory: &Path, name: &str) -> anyhow::Result<()>;

    /// Minimises a run, and stores the result. Returns `None` if there is none.
    fn minimise(&self, task: &MinimisingTask<'_>) -> Option<anyhow::Result<MinimisedRun>>;
}

/// A simulated run to be minimised.
pub struct MinimisingTask<'a> {
    /// The run's line in the campaign's log.
    pub line: &'a Line,
    /// The simulated work that may be spent.
    pub budget: u64,
    /// The campaign's directory.
    pub directory: &'a Path,
    /// The name of the result's files.
    pub name: &'a str,
    /// Returns whether the search must end early.
    pub is_stopped: &'a dyn Fn() -> bool,
}

/// Simulates a hunt's plan, and passes the result to a review. Saves a failed run in the directory.
pub type SimulatePlan = fn(&Cell, &Plan, &mut dyn FnMut(&Judged), &Path, &dyn Observer) -> Record;

/// Saves an HTML report for each kind of violation that has none yet, by simulating its example
/// again.
pub(super) fn write_violation_reports(
    directory: &Path,
    jobs: &[Job],
    summary: &Summary,
) -> anyhow::Result<()> {
    for kind in &summary.kinds {
        let place = directory.join(page_of(kind));
        let matches = |job: &&Job| {
            let cell = &job.part.cell;
            let first = &kind.first;
            let key = (&cell.system(), &cell.workload, &cell.faults);
            key == (&kind.system, &first.workload, &first.faults)
        };
        let Some(Job { work: JobKind::Sim(settings), .. }) = jobs.iter().find(matches) else {
            continue;
        };
        if RunDir::open(&place).report().is_file() {
            continue;
        }
        settings.save_report(kind.first.seed, directory, &page_of(kind))?;
    }
    Ok(())
}
