//! Executes the runs that a hunt's scheduler chooses.

use std::path::Path;
use std::time::Duration;

use rashomon_harness::campaign::{Cell, Ending, Record};
use rashomon_harness::hunt::scheduler::{EarlyEnd, Executor, Progress};
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::system::System;
use rashomon_harness::triage::Ordinary;
use rashomon_report::save;
use rashomon_simulator::verdict::CheckedRun;

use super::live::Purpose;
use super::records::{record_with_error, record_with_verdict};
use super::{CampaignExecutor, Failure};

impl Executor for CampaignExecutor<'_> {
    fn run_live(
        &self,
        cell: &Cell,
        (system, plan): (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        CampaignExecutor::run_live(self, cell, system, plan, Purpose::Trial(early_end), review)
    }

    fn simulate(&self, cell: &Cell, plan: &Plan, review: &mut dyn FnMut(&Judged)) -> Record {
        let mut run = match rashomon_simulator::hunt::simulate(plan) {
            Ok(run) => run,
            Err(error) => return record_with_error(cell, plan.seed, Ending::Bug, &error, ""),
        };
        review(&run.judged);
        let mut record = record_with_verdict(cell, &run.judged.results);
        record.seconds = run.recorded.virtual_ns as f64 / 1e9;
        if record.ending != Ending::Valid {
            match save_simulated_run(&mut run, self.directory) {
                Ok(directory) => record.run = Some(directory.name()),
                Err(error) => self.environment.observer.save_failed(&error.to_string()),
            }
        }
        record.command = run.judged.results.reproduce;
        record
    }

    fn is_stopped(&self) -> bool {
        CampaignExecutor::is_stopped(self)
    }

    fn directory(&self) -> &Path {
        self.directory
    }

    fn recovery_timeout(&self) -> Option<Duration> {
        self.limits.recovery_timeout
    }

    fn ordinary(&self) -> &Ordinary {
        &self.ordinary
    }

    fn report(&self, progress: Progress<'_>) {
        self.environment.observer.hunt_progressed(progress);
    }
}

/// Writes the files and the report of `run` into a new directory in `parent`.
fn save_simulated_run(run: &mut CheckedRun, parent: &Path) -> Result<RunDir, Failure> {
    let directory = run.write(parent)?;
    let scenario = directory.path().join("scenario.toml");
    run.judged.results.reproduce = format!("rashomon sim --scenario {}", quote(scenario.display()));
    save(&run.judged, &directory)?;
    Ok(directory)
}
