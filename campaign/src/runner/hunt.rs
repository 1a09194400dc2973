//! Executes the runs that a hunt's scheduler chooses.

use std::path::Path;
use std::time::Duration;

use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::System;
use rashomon_search::hunt::scheduler::executor::{EarlyEnd, Executor, Progress};
use rashomon_search::triage::node_logs::Ordinary;
use rashomon_search::triage::record::{Cell, Record};

use super::executor::CampaignExecutor;
use super::live::Purpose;

impl Executor for CampaignExecutor<'_> {
    fn run_live(
        &self,
        cell: &Cell,
        (system, plan): (&dyn System, &Plan),
        early_end: EarlyEnd<'_>,
        review: &mut dyn FnMut(&RunDir, &Results, &mut Record) -> bool,
    ) -> Option<Record> {
        let mut review = |run: &RunDir, judged: &Judged, record: &mut Record| {
            review(run, &judged.results, record)
        };
        CampaignExecutor::run_live(self, cell, system, plan, Purpose::Trial(early_end), &mut review)
    }

    fn simulate(&self, cell: &Cell, plan: &Plan, review: &mut dyn FnMut(&Judged)) -> Record {
        let simulate = self.environment.simulate_plan.expect("a simulated hunt has a simulator");
        simulate(cell, plan, review, self.directory, self.environment.observer)
    }

    fn is_stopped(&self) -> bool {
        CampaignExecutor::is_stopped(self)
    }

    fn threads(&self) -> usize {
        self.limits.jobs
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
