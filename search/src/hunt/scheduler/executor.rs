//! What the scheduler needs from the program that runs a hunt: the execution of single runs, and a
//! way to show progress.

use std::path::Path;
use std::time::Duration;

use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;

use crate::hunt::minimise::Minimised;
use crate::hunt::summary::Covered;
use crate::hunt::trial::Setup;
use crate::triage::node_logs::Ordinary;
use crate::triage::record::{Cell, Record};

/// The reasons for which a run on real processes ends before its time limit.
#[derive(Clone, Copy, Default)]
#[allow(missing_debug_implementations, reason = "it holds a closure")]
pub struct EarlyEnd<'a> {
    /// Whether the workload stops at the first violation. The fault that caused the violation is
    /// then among the last ones injected. A hunt sets this for each run.
    pub at_violation: bool,
    /// Returns whether the run in a directory has shown enough, and should stop at once. Such a run
    /// also waits less for a write that is probably lost.
    pub is_done: Option<&'a dyn Fn(&RunDir) -> bool>,
}

/// Executes the runs of a hunt.
pub trait Executor: Sync {
    /// Executes `plan` on real processes. `review` can inspect the run's files and modify the
    /// record, and returns whether to keep the files even if the run is valid. Returns `None` if the
    /// run was interrupted.
    fn run_live(
        &self,
        cell: &Cell,
        run: (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record>;

    /// Simulates `plan`, and passes the result to `review`. The record has the simulated duration.
    fn simulate(&self, cell: &Cell, plan: &Plan, review: &mut dyn FnMut(&Judged)) -> Record;

    /// Returns whether the user has asked to stop.
    fn is_stopped(&self) -> bool;

    /// Returns the number of runs in virtual time that may be executed at once.
    fn threads(&self) -> usize {
        1
    }

    /// Returns the parent directory of the run directories.
    fn directory(&self) -> &Path;

    /// Returns the time allowed for recovery, if the user has set one.
    fn recovery_timeout(&self) -> Option<Duration>;

    /// Returns the log lines that valid runs have had.
    fn ordinary(&self) -> &Ordinary;

    /// Shows `progress` to the user.
    fn report(&self, progress: Progress<'_>);
}

/// Something that a user who watches a hunt wants to know.
#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// A part of the search space is no longer tested, for a reason.
    Dropped(&'a str, &'a str),
    /// A run has a new finding, or is the first with its kind of problem.
    Run(&'a Record, &'a Setup),
    /// The time left, the numbers of runs and findings, and the coverage so far.
    Status(Duration, [usize; 2], &'a Covered),
    /// The finding with this title is being minimised, for at most this time.
    Minimising(&'a str, Duration),
    /// The finding with this title has been measured or minimised.
    Reproduced(&'a str, &'a Minimised),
}
