//! Executes the runs of a campaign, a hunt or a comparison.
//!
//! This module needs the reports, so it cannot be part of the harness. It parses no flags,
//! prints nothing and handles no signals: its caller supplies an [`Environment`].
//!
//! | module | purpose |
//! |---|---|
//! | `campaign` | runs a whole campaign, for the commands and for Rust tests |
//! | `jobs` | the combinations of store, workload and faults that can be run |
//! | `limits` | concurrency, stop conditions and retries |
//! | `directory` | opens the log, and sets aside the files of superseded runs |
//! | `executor` | runs a shard in parallel, and logs each run |
//! | `live` | one run on real processes |
//! | `repeated` | the job that repeats a stored plan |
//! | `simulated` | the interface to the simulator |
//! | `virtual_time` | one run of a Rust library in virtual time, and the repetitions of its violation |
//! | `minimised` | minimises one simulated run of each kind, and stores the result |
//! | `minimised_schedule` | minimises a violation in virtual time |
//! | `hunt` | executes the runs that a hunt's scheduler chooses |
//! | `page` | writes the page, and rewrites it during the runs |
//! | `records` | the record of a finished run |
//! | `reported` | the summary of a directory, which every command shows |
//! | `stored` | the runs in a log, with their known issues waived |

pub mod campaign;
pub mod directory;
pub mod executor;
mod hunt;
pub mod jobs;
pub mod limits;
mod live;
pub mod minimised;
mod minimised_schedule;
pub mod page;
pub mod records;
pub mod repeated;
pub mod reported;
pub mod simulated;
pub mod stored;
mod virtual_time;

use rashomon_harness::results::Results;
use rashomon_search::hunt::scheduler::executor::Progress;
use rashomon_search::triage::record::{Cell, Record};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use simulated::SimulatePlan;

/// What the executor needs from the program that runs it.
#[derive(Clone)]
pub struct Environment<'a> {
    /// The multi-threaded runtime for runs on real processes.
    pub runtime: &'a Runtime,
    /// Becomes `true` to interrupt the runs in progress, and to start no more.
    pub stop: watch::Receiver<bool>,
    /// Receives the progress of the runs.
    pub observer: &'a dyn Observer,
    /// The simulator, for a simulated hunt.
    pub simulate_plan: Option<SimulatePlan>,
}

/// Receives progress and warnings from the executor's threads.
pub trait Observer: Sync {
    /// Called for each run that is not repeated, because the log already has its verdict.
    fn run_skipped(&self, _record: &Record) {}

    /// Called before each run. Returns whether it is still needed.
    fn prepare_run(&self, _cell: &Cell) -> bool {
        true
    }

    /// Called for each run that finishes, after its known issues have been waived.
    fn run_finished(&self, _record: &Record) {}

    /// Called once a campaign's runs have finished, before their violations are minimised.
    fn all_runs_finished(&self) {}

    /// Called before the schedule of a run in virtual time is minimised.
    fn minimising_schedule(&self, _record: &Record) {}

    /// Called when a hunt's scheduler has something to report.
    fn hunt_progressed(&self, _progress: Progress<'_>) {}

    /// Called with the results of each run on real processes, which may contain warnings.
    fn live_run_checked(&self, cell: &Cell, results: &Results);

    /// Called if a run's files cannot be saved, and that does not affect its verdict.
    fn save_failed(&self, message: &str);
}

/// The observer of a campaign that shows no progress, and saves nothing.
#[derive(Clone, Copy, Debug)]
pub struct Unobserved;

impl Observer for Unobserved {
    fn live_run_checked(&self, _cell: &Cell, _results: &Results) {}

    fn save_failed(&self, _message: &str) {}
}
