//! Executes one run on real processes: retries it, stops it, and keeps or deletes its files.

use std::time::Duration;

use anyhow::anyhow;
use rashomon_checker::VerdictKind;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::judge::Judged;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, Runner, RunnerError};
use rashomon_harness::system::System;
use rashomon_report::save;
use rashomon_search::hunt::scheduler::executor::EarlyEnd;
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::record::{Cell, Ending, Record};
use tokio::sync::watch;

use super::executor::CampaignExecutor;
use super::records::{record_with_error, record_with_verdict};
use super::repeated::RepeatedPlan;

/// Interval at which a run is checked for a reason to stop it.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The reason for a run.
#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    /// It is one of a campaign's seeds.
    Seed,
    /// A hunt or a minimiser has chosen it, and may end it early.
    Trial(EarlyEnd<'a>),
    /// It repeats a stored plan.
    Repetition(&'a RepeatedPlan),
}

/// An attempt at a run that ended without a verdict.
struct FailedAttempt {
    ending: Ending,
    error: anyhow::Error,
}

impl FailedAttempt {
    fn infrastructure(error: impl Into<anyhow::Error>) -> Self {
        FailedAttempt { ending: Ending::Infrastructure, error: error.into() }
    }
}

impl CampaignExecutor<'_> {
    /// Executes a campaign's run on real processes.
    pub(super) fn run_with_evidence(
        &self,
        cell: &Cell,
        system: &dyn System,
        plan: &Plan,
        purpose: Purpose<'_>,
    ) -> Option<Line> {
        let mut evidence = None;
        let mut review = |run: &RunDir, judged: &Judged, record: &mut Record| {
            let evidence = evidence.insert(Evidence::of_judged(judged, run));
            evidence.add_logs(run, record, &self.ordinary);
            let profile = system.profile(plan.nodes).ok();
            evidence.measures_mut().supported = profile.map(|profile| profile.faults);
            self.limits.keep_valid
        };
        let record = self.run_live(cell, system, plan, purpose, &mut review)?;
        Some(Line { record, evidence })
    }

    /// Executes a run on real processes, and retries it after infrastructure failures. A violation
    /// is never retried. `review` can inspect the run's files and modify the record, and returns
    /// whether to keep the files even if the run is valid.
    pub(super) fn run_live(
        &self,
        cell: &Cell,
        system: &dyn System,
        plan: &Plan,
        purpose: Purpose<'_>,
        review: &mut dyn FnMut(&RunDir, &Judged, &mut Record) -> bool,
    ) -> Option<Record> {
        let mut tries = 1;
        loop {
            let directory = plan.create_directory(self.directory);
            let ended = match &directory {
                Ok(directory) => self.run_live_once(system, plan, purpose, directory),
                Err(error) => Err(FailedAttempt::infrastructure(anyhow!("{error}"))),
            };
            let name = || directory.as_ref().map_or(String::new(), RunDir::name);
            let remove = || directory.as_ref().map(RunDir::remove);
            match ended {
                Ok(None) => {
                    let _ = (!self.is_stopped()).then(remove);
                    return None;
                }
                // Discard an interrupted run, unless it found a violation. Resuming the campaign
                // repeats it, which a repetition cannot do.
                Ok(Some(judged))
                    if self.is_stopped()
                        && !matches!(purpose, Purpose::Repetition(_))
                        && judged.results.verdict != VerdictKind::Violation =>
                {
                    let _ = remove();
                    return None;
                }
                Ok(Some(judged)) => {
                    let results = &judged.results;
                    self.environment.observer.live_run_checked(cell, results);
                    let mut record = Record { tries, ..record_with_verdict(cell, results) };
                    let keeps = directory.iter().any(|run| review(run, &judged, &mut record));
                    if record.ending == Ending::Valid && !keeps {
                        let _ = remove();
                    } else {
                        record.run = Some(name());
                        if let (VerdictKind::Valid, Ok(directory)) = (results.verdict, &directory)
                            && let Err(error) = save(&judged, directory)
                        {
                            self.environment.observer.save_failed(&with_causes(&error));
                        }
                    }
                    return Some(record);
                }
                Err(FailedAttempt { ending: Ending::Infrastructure, .. })
                    if tries < self.limits.tries && !self.is_stopped() =>
                {
                    let _ = remove();
                    tries += 1;
                }
                Err(FailedAttempt { ending, error }) => {
                    let command = system.repeat_command(plan).unwrap_or_else(|| plan.command());
                    let record = record_with_error(cell, plan.seed, ending, &*error, &command);
                    return Some(Record { tries, run: Some(name()), ..record });
                }
            }
        }
    }

    /// Makes one attempt at a run on real processes, and returns its results. A violation is
    /// returned even if the run, or saving its report, failed afterwards. A valid run's report is
    /// not saved, because most such runs are deleted.
    fn run_live_once(
        &self,
        system: &dyn System,
        plan: &Plan,
        purpose: Purpose<'_>,
        directory: &RunDir,
    ) -> Result<Option<Judged>, FailedAttempt> {
        let finished = match (purpose, self.virtual_runs(plan)) {
            (Purpose::Seed, Some(runs)) => self.simulate_and_repeat(&runs, directory),
            (_, Some(runs)) => runs.run(directory),
            (_, None) => self.run_in_real_time(system, plan, purpose, directory),
        };
        let Finished { judged, failure, .. } = match finished {
            Ok(finished) => finished,
            Err(RunnerError::Stopped) => return Ok(None),
            Err(error) if error.is_bug(plan) => {
                return Err(FailedAttempt { ending: Ending::Bug, error: error.into() });
            }
            Err(error) => return Err(FailedAttempt::infrastructure(error)),
        };
        if failure.is_none() && judged.results.verdict == VerdictKind::Valid {
            return Ok(Some(judged));
        }
        let saved = save(&judged, directory).map_err(anyhow::Error::from);
        match failure.map(anyhow::Error::from).or(saved.err()) {
            Some(error) if judged.results.verdict != VerdictKind::Violation => {
                Err(FailedAttempt::infrastructure(error))
            }
            _ => Ok(Some(judged)),
        }
    }

    fn run_in_real_time(
        &self,
        system: &dyn System,
        plan: &Plan,
        purpose: Purpose<'_>,
        directory: &RunDir,
    ) -> Result<Finished, RunnerError> {
        let (early_end, waiver) = match purpose {
            Purpose::Seed => (EarlyEnd::default(), None),
            Purpose::Trial(early_end) => (early_end, None),
            Purpose::Repetition(job) => {
                (EarlyEnd { at_violation: job.until_violation, is_done: None }, job.waiver)
            }
        };
        let (sender, stop) = watch::channel(false);
        let stop_when_done = async {
            while !self.is_stopped() && !early_end.is_done.is_some_and(|is_done| is_done(directory))
            {
                tokio::time::sleep(STOP_POLL_INTERVAL).await;
            }
            sender.send_replace(true);
            std::future::pending().await
        };
        let runner =
            Runner::new(system, plan).stop_on(stop).until_violation(early_end.at_violation);
        let runner = runner.sharing(&self.delays, early_end.is_done.is_some()).waive(waiver);
        let run = runner.recovery_timeout(self.limits.recovery_timeout).run(directory);
        self.environment.runtime.block_on(async {
            tokio::select! {
                finished = run => finished,
                never = stop_when_done => never,
            }
        })
    }
}
