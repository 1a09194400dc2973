//! Divides a hunt's time between searching, measuring the rates of its findings, and minimising
//! them.

use std::time::Duration;

use super::executor::Progress;
use super::minimiser::Minimiser;
use super::trial_runner::TrialRunner;
use super::{Hunter, SchedulerState};
use crate::hunt::state::{Entry, Hunt, Reproduction};

/// Maximum fraction of the hunt's total job time spent on minimising violations. Violations whose
/// symptom is already known may use only half of this fraction.
const TOTAL_MINIMISING_FRACTION: f64 = 0.25;
/// Maximum fraction of the hunt's total job time spent on minimising one violation.
const PER_BUG_MINIMISING_FRACTION: f64 = 0.2;
/// Time limit for minimising one violation, as a multiple of the duration of the run that found the
/// violation.
const MAX_RUNS_PER_MINIMISATION: f64 = 14.0;
/// Number of runs for which there must be time before minimising starts.
const MIN_RUNS_PER_MINIMISATION: f64 = 4.0;
/// Lower bound, in seconds, on the run duration from which the time limit for minimising is
/// computed.
const MIN_RUN_SECONDS: f64 = 6.0;
/// Fraction of the hunt's total job time available for minimising violations that were found before
/// the hunt was resumed.
const RESUMED_MINIMISING_FRACTION: f64 = 0.8;
/// Fraction of the hunt's total job time spent on measuring rates as soon as findings appear. Other
/// findings wait until minimising may start.
const EARLY_MEASURING_FRACTION: f64 = 0.15;
/// Number of runs for which a first measurement has time, even if they take longer than
/// [`MEASURING_SECONDS`].
const MIN_RUNS_PER_MEASUREMENT: f64 = 5.5;
const MEASURING_SECONDS: f64 = 60.0;

/// Work on a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    Measure,
    Minimise,
}

impl Hunter {
    /// Measures and minimises findings, as long as there is time for one.
    pub(super) fn work_on_bugs(&self, runner: &TrialRunner<'_>) {
        while let Some((task, entry, allowance)) = self.claim_next_task() {
            let started = self.clock.now();
            if let Some(reproduction) = self.reproduce(runner, task, &entry, allowance) {
                let line = self.state().attach(&entry, reproduction);
                (runner.log)(&line);
            }
            let mut scheduler = self.scheduler();
            match task {
                Task::Measure => {
                    scheduler.measuring -= 1;
                    scheduler.measuring_time = (scheduler.measuring_time
                        + (self.clock.now() - started))
                        .saturating_sub(allowance);
                }
                Task::Minimise => {
                    scheduler.minimising = (scheduler.minimising + (self.clock.now() - started))
                        .saturating_sub(allowance);
                }
            }
        }
    }

    /// Returns the next work on a finding, and the time allowed for it. Every finding gets a rate
    /// before any is minimised, because a finding without a rate is hard to act on.
    pub(super) fn next_task<'a>(
        &self,
        hunt: &'a Hunt,
        scheduler: &SchedulerState,
    ) -> Option<(Task, &'a Entry, Duration)> {
        let pending = hunt.unminimised();
        // More jobs than CPUs run if the runs mostly wait.
        let jobs = scheduler.active.max(self.limits.base_jobs);
        let working_time = self.limits.budget.saturating_mul(jobs as u32);
        let is_free = |task, Entry { record, .. }: &Entry| {
            !scheduler.claimed.contains(&(task, record.seed, record.round))
        };
        let overtime = self.end().saturating_sub(self.clock.now());
        let is_unmeasured =
            |it: &&Entry| it.note.reproduction.is_none() && is_free(Task::Measure, it);
        let unmeasured = pending.iter().map(|(entry, _)| *entry).find(is_unmeasured);
        if let Some(entry) =
            unmeasured.filter(|_| !self.limits.until_violation && !overtime.is_zero())
        {
            let seconds = MEASURING_SECONDS.max(MIN_RUNS_PER_MEASUREMENT * entry.record.seconds);
            let waiting = pending.iter().map(|(entry, _)| *entry).filter(is_unmeasured).count();
            let share = overtime / waiting.div_ceil(jobs) as u32;
            let allowance = Duration::from_secs_f64(seconds).min(share);
            let is_late = self.time_left() <= self.limits.budget.mul_f64(TOTAL_MINIMISING_FRACTION);
            let is_cheap = scheduler.measuring_time + allowance
                <= working_time.mul_f64(EARLY_MEASURING_FRACTION);
            let is_resumed = entry.note.ended_after <= self.age;
            return (is_late || is_cheap || is_resumed).then_some((
                Task::Measure,
                entry,
                allowance,
            ));
        }
        let has_minimised = scheduler.claimed.iter().any(|(task, ..)| *task == Task::Minimise);
        if scheduler.measuring > 0 && has_minimised {
            return None;
        }
        let allowance = |entry: &Entry, is_new: bool| {
            if self.limits.until_violation {
                // With `--until-violation`, spend all remaining time on the first violation. Ignore
                // later ones, which are probably the same bug found by other jobs.
                let is_done = has_minimised || pending.len() < hunt.bug_count();
                return if is_done { Duration::ZERO } else { self.time_left() };
            }
            let (total_share, bug_share) = match is_new {
                _ if entry.note.ended_after <= self.age => {
                    (RESUMED_MINIMISING_FRACTION, RESUMED_MINIMISING_FRACTION)
                }
                true => (TOTAL_MINIMISING_FRACTION, PER_BUG_MINIMISING_FRACTION),
                false => (TOTAL_MINIMISING_FRACTION / 2.0, PER_BUG_MINIMISING_FRACTION),
            };
            let left = working_time.mul_f64(total_share).saturating_sub(scheduler.minimising);
            let enough = Duration::from_secs_f64(
                MAX_RUNS_PER_MINIMISATION * entry.record.seconds.max(MIN_RUN_SECONDS),
            );
            // Reruns follow one another, so minimising must start early. Half of its time is kept
            // until near the end of the hunt, for more severe findings that may still come.
            let is_early = self.time_left().saturating_mul(jobs as u32) > left;
            let is_half_used = 2 * left <= working_time.mul_f64(total_share);
            // One run says little about a rare violation, and the search may find a better example.
            let rate = entry.note.reproduction.as_ref().map(|found| &found.minimised);
            let is_rare = rate.is_some_and(|rate| 2 * rate.reproduced < rate.runs);
            if total_share < RESUMED_MINIMISING_FRACTION && is_early && (is_half_used || is_rare) {
                return Duration::ZERO;
            }
            let left =
                if bug_share < RESUMED_MINIMISING_FRACTION { left.min(enough) } else { left };
            left.min(working_time.mul_f64(bug_share)).min(self.time_left())
        };
        pending.iter().find_map(|(entry, is_new)| {
            let allowance = allowance(entry, *is_new);
            let is_ready = self.limits.until_violation || entry.note.reproduction.is_some();
            let has_time = allowance.as_secs_f64()
                > MIN_RUNS_PER_MINIMISATION * entry.record.seconds
                || self.limits.until_violation && !allowance.is_zero();
            (is_ready && has_time && is_free(Task::Minimise, entry)).then_some((
                Task::Minimise,
                *entry,
                allowance,
            ))
        })
    }

    /// Takes the next task, so that no other job takes it, and reserves time for it.
    fn claim_next_task(&self) -> Option<(Task, Entry, Duration)> {
        let (hunt, mut scheduler) = (self.state(), self.scheduler());
        let (task, entry, allowance) = self.next_task(&hunt, &scheduler)?;
        scheduler.claimed.insert((task, entry.record.seed, entry.record.round));
        match task {
            Task::Measure => {
                scheduler.measuring += 1;
                scheduler.measuring_time = scheduler.measuring_time.saturating_add(allowance);
            }
            Task::Minimise => scheduler.minimising = scheduler.minimising.saturating_add(allowance),
        }
        Some((task, entry.clone(), allowance))
    }

    /// Does `task` for the finding in `entry`. Returns `None` if nothing was learned.
    fn reproduce(
        &self,
        runner: &TrialRunner<'_>,
        task: Task,
        entry: &Entry,
        allowance: Duration,
    ) -> Option<Reproduction> {
        let title = || Some(self.state().identity_of(entry)?.title(None));
        let own_store = self.stores.own().name();
        let mut minimiser = Minimiser::new(runner, entry, &own_store, allowance);
        let mut found = match task {
            Task::Measure => minimiser.measure(),
            Task::Minimise => {
                runner.executor.report(Progress::Minimising(&title()?, allowance));
                minimiser.minimise()
            }
        };
        if let Some(earlier) = &entry.note.reproduction {
            found = found.combined_with(earlier);
        }
        let minimised = &found.minimised;
        runner.executor.report(Progress::Reproduced(&title()?, minimised));
        (minimised.runs > 0).then_some(found)
    }
}
