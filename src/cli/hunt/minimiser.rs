//! Minimises a violation by running shorter fault schedules on fresh clusters, within a time limit.

use std::fs;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Signature};
use rashomon_harness::hunt::{Attempts, Outcome, Phase, Reproduction, Timeline, minimise};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;

use crate::cli::campaign::executor::CampaignExecutor;

/// Fraction of the time limit spent on trying shorter schedules. The rest is spent on measuring how
/// often the final schedule reproduces the violation.
const SEARCH_TIME_FRACTION: f64 = 0.55;

/// Returns the `rashomon test` command that runs `plan` with the fault schedule `timeline`.
pub(super) fn reproduce_command(
    timeline: &Timeline,
    plan: &Plan,
    executor: &CampaignExecutor<'_>,
) -> String {
    let mut command = match timeline.apply_to(plan) {
        Ok(plan) => timeline.shorten_command(&plan.command(), &plan),
        Err(_) => plan.command(),
    };
    if let Some(timeout) = executor.recovery_timeout() {
        command += &format!(" --recovery-timeout {}s", timeout.as_secs_f64());
    }
    command
}

/// The state of minimising one violation.
pub(super) struct ScheduleMinimiser<'a> {
    executor: &'a CampaignExecutor<'a>,
    cell: &'a Cell,
    system: &'a dyn System,
    plan: &'a Plan,
    signature: &'a Signature,
    /// Whether a violation counts even if it is a documented weakness of the store.
    pub(super) counts_documented: bool,
    started: Instant,
    allowance: Duration,
    /// One run directory for each fault schedule that reproduced the violation.
    reproducing: Vec<(Timeline, String)>,
    /// One run directory for each other kind of violation that occurred while minimising.
    others: Vec<(Signature, String)>,
}

impl<'a> ScheduleMinimiser<'a> {
    /// Prepares to minimise the fault schedule of `plan`, whose run had the kind of violation
    /// `signature`. No run starts once `allowance` has elapsed.
    pub(super) fn new(
        executor: &'a CampaignExecutor<'a>,
        cell: &'a Cell,
        (system, plan): (&'a dyn System, &'a Plan),
        signature: &'a Signature,
        allowance: Duration,
    ) -> Self {
        let (started, reproducing, others) = (Instant::now(), Vec::new(), Vec::new());
        ScheduleMinimiser {
            executor,
            cell,
            system,
            plan,
            signature,
            counts_documented: false,
            started,
            allowance,
            reproducing,
            others,
        }
    }

    pub(super) fn minimise(mut self, original: &Timeline, outcome: &Outcome) -> Reproduction {
        let minimised = minimise(original, outcome, &mut self);
        let timeline = &minimised.timeline;
        let command = reproduce_command(timeline, self.plan, self.executor);
        let (kept, obsolete): (Vec<_>, Vec<_>) =
            self.reproducing.iter().partition(|(it, _)| it == timeline);
        obsolete.iter().for_each(|(_, run)| self.delete_run_directory(run));
        let run = kept.first().map(|(_, run)| run.clone());
        let mut reproduction = Reproduction::new(minimised, command);
        (reproduction.run, reproduction.others) = (run, self.others);
        reproduction
    }

    fn delete_run_directory(&self, run: &str) {
        // A run whose directory could not be created has an empty name.
        if !run.is_empty() {
            let _ = fs::remove_dir_all(self.executor.directory().join(run));
        }
    }
}

impl Attempts for ScheduleMinimiser<'_> {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        let share = if phase == Phase::Search { SEARCH_TIME_FRACTION } else { 1.0 };
        if self.started.elapsed() >= self.allowance.mul_f64(share) || self.executor.is_stopped() {
            return None;
        }
        // Dropping a step can invalidate a later one, such as killing the node that the dropped
        // step added.
        let plan = timeline.apply_to(self.plan).ok();
        let Some(plan) = plan.filter(|plan| plan.validate(self.system).is_ok()) else {
            return Some(false);
        };
        let record = self.executor.run_live(
            self.cell,
            self.system,
            &plan,
            &mut |run, results, record| {
                if !self.counts_documented {
                    let mut outcome = Outcome::of(timeline, run, results, record);
                    outcome.excuse_damage(timeline, self.system, record);
                }
            },
        )?;
        let is_reproduced = record.kind.as_ref() == Some(self.signature);
        match (record.kind, record.run) {
            (_, Some(run))
                if is_reproduced && self.reproducing.iter().all(|(it, _)| it != timeline) =>
            {
                self.reproducing.push((timeline.clone(), run));
            }
            (Some(other), Some(run))
                if !is_reproduced && self.others.iter().all(|(it, _)| *it != other) =>
            {
                self.others.push((other, run));
            }
            (_, run) => run.iter().for_each(|run| self.delete_run_directory(run)),
        }
        Some(is_reproduced)
    }
}
