//! Runs candidate scenarios, and keeps each that still has the original violation.

use std::time::Duration;

use rashomon_nemesis::Schedule;
use rashomon_search::triage::evidence::Evidence;

use super::Budget;
use super::edits::{steps, truncated_at, with_steps};
use crate::run::checkpoints::Checkpoints;
use crate::scenario::Scenario;
use crate::system::Simulated;
use crate::verdict::CheckedRun;
use crate::verdict::check::check_recorded;

/// The time for which clients continue after a violation, which may come later in a similar run.
const AFTERMATH: Duration = Duration::from_millis(300);

/// The part of a failing candidate that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keep {
    /// What precedes its violation, which makes later runs cheap. That part has not been run by itself.
    UntilViolation,
    Everything,
    /// The operations and faults that its run executed, which give the same run.
    Executed,
}

pub(super) struct Shrinker<'a> {
    pub(super) system: &'a dyn Simulated,
    original: &'a Scenario,
    /// The evidence of the original run, whose symptom a candidate must repeat.
    evidence: &'a Evidence,
    /// The number of lines in the original schedule.
    original_lines: usize,
    pub(super) keep: Keep,
    /// The smallest failing scenario.
    pub(super) best: Scenario,
    /// The run from which `best` was derived.
    pub(super) witness: Option<CheckedRun>,
    checkpoints: Checkpoints,
    /// Number of candidates that were run.
    pub(super) tries: usize,
    work: u64,
    /// The limits of the current pass.
    pub(super) budget: Budget<'a>,
    /// Whether a large candidate scenario that shows no violation is rerun with other seeds, as
    /// small ones always are.
    pub(super) retry_large: bool,
}

impl<'a> Shrinker<'a> {
    pub(super) fn new(
        system: &'a dyn Simulated,
        original: &'a Scenario,
        evidence: &'a Evidence,
        budget: Budget<'a>,
    ) -> Self {
        Shrinker {
            system,
            original,
            evidence,
            original_lines: original.schedule.lines().len(),
            keep: Keep::UntilViolation,
            best: original.clone(),
            witness: None,
            checkpoints: Checkpoints::new(original.clone()),
            tries: 0,
            work: 0,
            budget,
            retry_large: false,
        }
    }

    pub(super) fn should_stop(&self) -> bool {
        self.tries >= self.budget.tries || self.work >= self.budget.work || (self.budget.stop)()
    }

    /// Like [`Self::run_candidate`], but within the budget.
    pub(super) fn try_candidate_once(&mut self, candidate: Scenario) -> bool {
        candidate != self.best && !self.should_stop() && self.run_candidate(candidate)
    }

    /// Runs `candidate`, and keeps it if it repeats the violation.
    pub(super) fn run_candidate(&mut self, candidate: Scenario) -> bool {
        if candidate.check().is_err() {
            return false;
        }
        self.tries += 1;
        let skipped_before = self.checkpoints.skipped;
        let recorded = self.system.resume(&candidate, &mut self.checkpoints);
        // Discard a candidate that cannot be simulated or checked.
        let Ok(run) = check_recorded(self.system, candidate, recorded) else {
            return false;
        };
        self.work += run.work() - (self.checkpoints.skipped - skipped_before);
        let Some(kept) = self.part_to_keep(&run) else { return false };
        self.checkpoints.base = kept.clone();
        self.best = kept;
        self.witness = Some(run);
        true
    }

    /// Returns the scenario of `run` without the parts that cannot matter, or `None` if it is no
    /// improvement.
    fn part_to_keep(&self, run: &CheckedRun) -> Option<Scenario> {
        let evidence = run.evidence(&self.checkpoints.times, None);
        if !evidence.repeats(self.evidence) {
            return None;
        }
        let is_longer = || run.scenario.schedule.lines().len() > self.original_lines;
        match self.keep {
            Keep::Executed => Some(run.scenario.resolved(&run.recorded)),
            _ if is_longer() => None,
            Keep::Everything => Some(run.scenario.clone()),
            Keep::UntilViolation => {
                // The final reads move the leadership, so they must not stand in for the last fault. Later
                // passes accept that, because a minimal run needs each of its faults.
                let at_ns = evidence.time_of_repeating(self.evidence);
                let needs_final_reads = steps(&run.scenario).is_empty()
                    && !is_in_workload(&run.scenario, at_ns)
                    && is_in_workload(self.original, self.evidence.time_of_violation());
                (!needs_final_reads).then(|| cut_off(&with_timed_steps(run), at_ns))
            }
        }
    }
}

/// Returns the scenario of `run` with the steps of its sequence at the times at which they acted,
/// so that it can be cut off. That usually gives the same run.
pub(super) fn with_timed_steps(run: &CheckedRun) -> Scenario {
    let mut scenario = run.scenario.clone();
    if scenario.schedule.has_sequence() {
        scenario.schedule = Schedule::new(0, run.recorded.struck.clone());
    }
    scenario
}

/// Returns whether the time `at_ns` is known, and before the final reads of `scenario`.
fn is_in_workload(scenario: &Scenario, at_ns: Option<u64>) -> bool {
    at_ns.is_some_and(|at_ns| Duration::from_nanos(at_ns) <= scenario.time_limit)
}

/// Returns `scenario` without the steps after its violation at `at_ns`.
pub(super) fn cut_off(scenario: &Scenario, at_ns: Option<u64>) -> Scenario {
    let Some(at) = at_ns.map(Duration::from_nanos) else { return scenario.clone() };
    let end = Duration::from_millis(at.as_millis() as u64) + AFTERMATH;
    let early = steps(scenario).iter().filter(|step| step.at <= at).cloned().collect();
    truncated_at(&with_steps(scenario, early), end.min(scenario.time_limit))
}
