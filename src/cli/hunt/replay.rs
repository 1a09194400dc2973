//! Replays the minimiser's candidate timelines on fresh clusters, within a time limit.

use std::fs;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Signature};
use rashomon_harness::hunt::{Attempts, Outcome, Phase, Reproduction, Timeline, minimise};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;

use crate::cli::campaign::executor::Executor;

/// Fraction of the time allowance used for searching. The rest is used to measure the reproduction
/// rate.
const SEARCH_SHARE: f64 = 0.55;

/// Returns the command that runs `plan` with `timeline`.
pub(super) fn command(timeline: &Timeline, plan: &Plan, executor: &Executor<'_>) -> String {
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
pub(super) struct Replay<'a> {
    executor: &'a Executor<'a>,
    cell: &'a Cell,
    system: &'a dyn System,
    plan: &'a Plan,
    signature: &'a Signature,
    /// Whether a violation counts even if it is a documented weakness of the store.
    pub(super) counts_documented: bool,
    started: Instant,
    allowance: Duration,
    /// One run directory for each timeline that reproduced the violation.
    reproducing: Vec<(Timeline, String)>,
    /// One run directory for each different violation that occurred.
    others: Vec<(Signature, String)>,
}

impl<'a> Replay<'a> {
    /// Prepares to minimise the violation `signature` of `plan`. No run starts after `allowance`.
    pub(super) fn new(
        executor: &'a Executor<'a>,
        cell: &'a Cell,
        (system, plan): (&'a dyn System, &'a Plan),
        signature: &'a Signature,
        allowance: Duration,
    ) -> Self {
        let (started, reproducing, others) = (Instant::now(), Vec::new(), Vec::new());
        Replay {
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
        let command = command(timeline, self.plan, self.executor);
        let (kept, obsolete): (Vec<_>, Vec<_>) =
            self.reproducing.iter().partition(|(it, _)| it == timeline);
        obsolete.iter().for_each(|(_, run)| self.remove(run));
        let run = kept.first().map(|(_, run)| run.clone());
        let mut reproduction = Reproduction::new(minimised, command);
        (reproduction.run, reproduction.others) = (run, self.others);
        reproduction
    }

    fn remove(&self, run: &str) {
        // A run whose directory could not be created has an empty name.
        if !run.is_empty() {
            let _ = fs::remove_dir_all(self.executor.directory().join(run));
        }
    }
}

impl Attempts for Replay<'_> {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        let share = if phase == Phase::Search { SEARCH_SHARE } else { 1.0 };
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
            (_, run) => run.iter().for_each(|run| self.remove(run)),
        }
        Some(is_reproduced)
    }
}
