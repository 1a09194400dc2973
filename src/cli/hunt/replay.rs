//! Runs the minimiser's timelines in fresh clusters, within a time limit.

use std::fs;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{Cell, Signature};
use rashomon_harness::hunt::{Attempts, Outcome, Phase, Reproduction, Timeline, minimise};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::System;

use crate::cli::campaign::crew::Crew;

/// The share of the time that the search may take. The rest measures the rate.
const SEARCH_SHARE: f64 = 0.55;

/// Returns the command that runs `plan` with `timeline`.
pub(super) fn command(timeline: &Timeline, plan: &Plan, crew: &Crew<'_>) -> String {
    let mut command = match timeline.apply_to(plan) {
        Ok(plan) => timeline.shorten_command(&plan.command(), &plan),
        Err(_) => plan.command(),
    };
    if let Some(timeout) = crew.recovery_timeout() {
        command += &format!(" --recovery-timeout {}s", timeout.as_secs_f64());
    }
    command
}

/// Minimises one violation.
pub(super) struct Replay<'a> {
    crew: &'a Crew<'a>,
    cell: &'a Cell,
    system: &'a dyn System,
    plan: &'a Plan,
    signature: &'a Signature,
    /// Whether a violation counts even if it is documented.
    pub(super) counts_documented: bool,
    began: Instant,
    allowance: Duration,
    /// The directory of one run of each timeline that showed the violation.
    shown: Vec<(Timeline, String)>,
    /// The directory of one run of each other violation.
    others: Vec<(Signature, String)>,
}

impl<'a> Replay<'a> {
    /// Prepares to minimise the violation `signature` of `plan`. No run starts after `allowance`.
    pub(super) fn new(
        crew: &'a Crew<'a>,
        cell: &'a Cell,
        (system, plan): (&'a dyn System, &'a Plan),
        signature: &'a Signature,
        allowance: Duration,
    ) -> Self {
        let (began, shown, others) = (Instant::now(), Vec::new(), Vec::new());
        Replay {
            crew,
            cell,
            system,
            plan,
            signature,
            counts_documented: false,
            began,
            allowance,
            shown,
            others,
        }
    }

    pub(super) fn minimise(mut self, original: &Timeline, outcome: &Outcome) -> Reproduction {
        let minimised = minimise(original, outcome, &mut self);
        let timeline = &minimised.timeline;
        let command = command(timeline, self.plan, self.crew);
        let (kept, obsolete): (Vec<_>, Vec<_>) =
            self.shown.iter().partition(|(shown, _)| shown == timeline);
        obsolete.iter().for_each(|(_, run)| self.remove(run));
        let run = kept.first().map(|(_, run)| run.clone());
        let mut reproduction = Reproduction::new(minimised, command);
        (reproduction.run, reproduction.others) = (run, self.others);
        reproduction
    }

    fn remove(&self, run: &str) {
        // A run whose directory could not be created has an empty name.
        if !run.is_empty() {
            let _ = fs::remove_dir_all(self.crew.directory().join(run));
        }
    }
}

impl Attempts for Replay<'_> {
    fn attempt(&mut self, timeline: &Timeline, phase: Phase) -> Option<bool> {
        let share = if phase == Phase::Search { SEARCH_SHARE } else { 1.0 };
        if self.began.elapsed() >= self.allowance.mul_f64(share) || self.crew.is_stopped() {
            return None;
        }
        // Dropping a step can invalidate another, such as a kill of the node that it added.
        let plan = timeline.apply_to(self.plan).ok();
        let Some(plan) = plan.filter(|plan| plan.validate(self.system).is_ok()) else {
            return Some(false);
        };
        let record =
            self.crew.live(self.cell, self.system, &plan, &mut |run, results, record| {
                if !self.counts_documented {
                    let mut outcome = Outcome::of(timeline, run, results, record);
                    outcome.excuse_damage(timeline, self.system, record);
                }
            })?;
        let shows = record.kind.as_ref() == Some(self.signature);
        match (record.kind, record.run) {
            (_, Some(run)) if shows && self.shown.iter().all(|(it, _)| it != timeline) => {
                self.shown.push((timeline.clone(), run));
            }
            (Some(other), Some(run))
                if !shows && self.others.iter().all(|(it, _)| *it != other) =>
            {
                self.others.push((other, run));
            }
            (_, run) => run.iter().for_each(|run| self.remove(run)),
        }
        Some(shows)
    }
}
