//! Executes one run of a store that has virtual time, and repeats its violation.
//!
//! The repetitions show whether the seed is deterministic, and whether the violation is due to virtual
//! time running ahead of a thread or of the real clock.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fmt, fs};

use rashomon_checker::VerdictKind;
use rashomon_checker::internal::verdict::finding::FindingKind;
use rashomon_harness::internal::run::live::with_causes;
use rashomon_harness::internal::run::virtual_time::{Pace, VirtualRun, VirtualTime};
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::run::{Finished, RunnerError};
use rashomon_search::triage::evidence::{Evidence, Line};
use rashomon_search::triage::record::{Cell, Ending, Record};

use super::executor::CampaignExecutor;

/// The number of identical repetitions after which a seed counts as deterministic.
const IDENTICAL_RUNS: usize = 2;
/// The number of repetitions from which the rate of any other violation is measured.
const RATE_RUNS: usize = 5;
/// The number of those in which it must recur, so that as many runs in real time can refute it.
const FREQUENT_RUNS: usize = 3;

/// What the repetitions of a violation showed.
#[derive(Clone, Debug)]
pub enum Repeated {
    /// Each had the same history.
    Identically,
    /// The histories differed, and this many had a violation.
    Differently { violations: usize },
    /// One could not be executed, because of this error.
    Failed(String),
}

impl fmt::Display for Repeated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Repeated::Identically => {
                write!(f, "deterministic: {IDENTICAL_RUNS} more runs had the same history")
            }
            Repeated::Differently { violations } => write!(
                f,
                "not deterministic: {violations} of {RATE_RUNS} more runs had a violation. The usual \
                 causes are `std::time`, `rand` or a `HashMap` without `rashomon::virtual_std!()`, \
                 `tokio::select!` or `watch` without `--cfg tokio_unstable`, and `futures::select!`"
            ),
            Repeated::Failed(error) => write!(f, "not repeated, because of: {error}"),
        }
    }
}

/// The runs of one plan.
pub(super) struct VirtualRuns<'a> {
    virtual_time: Arc<dyn VirtualTime>,
    plan: &'a Plan,
    settings: VirtualRun,
}

impl CampaignExecutor<'_> {
    /// Returns the runs of `plan`, if the store has virtual time.
    pub(super) fn virtual_runs<'p>(&self, plan: &'p Plan) -> Option<VirtualRuns<'p>> {
        let settings = VirtualRun {
            pace: Pace::Fast,
            recovery_timeout: self.limits.recovery_timeout,
            has_full_logs: false,
        };
        Some(VirtualRuns { virtual_time: self.virtual_time.clone()?, plan, settings })
    }

    /// Executes the first of the `runs` of a seed in `directory`, and repeats any violation.
    pub(super) fn simulate_and_repeat(
        &self,
        runs: &VirtualRuns<'_>,
        directory: &RunDir,
    ) -> Result<Finished, RunnerError> {
        let has_looked = self.has_looked_for_threads.swap(true, Ordering::Relaxed);
        let pace = if has_looked { Pace::Fast } else { Pace::RealAtFirst };
        let has_full_logs = self.limits.keep_valid;
        let mut finished =
            runs.execute(directory, VirtualRun { pace, has_full_logs, ..runs.settings })?;
        let results = &finished.judged.results;
        if self.limits.repeats_violations && self.has_new_violation(results, directory) {
            let repeat = AssertUnwindSafe(|| runs.repeat_violation(directory, results));
            let repeated = match catch_unwind(repeat) {
                Ok(Ok(repeated)) => repeated,
                Ok(Err(error @ RunnerError::NeedsRealTime(_))) => return Err(error),
                // A missed deadline has no proof, so real time must confirm it.
                Ok(Err(error @ RunnerError::Run(_))) if is_only_late(results) => return Err(error),
                Ok(Err(error)) => Repeated::Failed(with_causes(&error)),
                Err(_) => Repeated::Failed("a panic in Rashomon".into()),
            };
            // Another run logs at other times, so only the seed's own waits would still hit their lines.
            if matches!(repeated, Repeated::Differently { .. })
                && let Some(command) = runs.virtual_time.repeat_command(runs.plan)
            {
                finished.judged.results.reproduce = command;
            }
            let mut all = self.repeated.lock();
            all.insert(directory.name(), repeated);
        }
        Ok(finished)
    }

    /// Returns whether the run in `directory` has a violation that is not a known issue.
    fn has_new_violation(&self, results: &Results, directory: &RunDir) -> bool {
        if results.verdict != VerdictKind::Violation {
            return false;
        }
        let mut record = Record::of(&Cell::of(&results.plan), results);
        record.run = Some(directory.name());
        let mut line = Line { record, evidence: Some(Evidence::of_run(results, directory)) };
        self.known.waive(&mut line, &[self.directory.to_owned()]);
        line.record.ending == Ending::Violation
    }
}

impl VirtualRuns<'_> {
    /// Executes the plan as fast as possible.
    pub(super) fn run(&self, directory: &RunDir) -> Result<Finished, RunnerError> {
        self.execute(directory, self.settings)
    }

    /// Executes the plan for the user to read.
    pub(super) fn run_with_full_logs(&self, directory: &RunDir) -> Result<Finished, RunnerError> {
        self.execute(directory, VirtualRun { has_full_logs: true, ..self.settings })
    }

    fn execute(&self, directory: &RunDir, settings: VirtualRun) -> Result<Finished, RunnerError> {
        self.virtual_time.run(self.plan, directory, settings)
    }

    /// Executes a run that is not kept. Returns whether it had a violation, and its history.
    fn repeat(&self, pace: Pace) -> Result<(bool, Vec<u8>), RunnerError> {
        let temporary = tempfile::tempdir().map_err(RunnerError::Save)?;
        let directory = RunDir::open(temporary.path());
        let results =
            self.execute(&directory, VirtualRun { pace, ..self.settings })?.judged.results;
        Ok((results.verdict == VerdictKind::Violation, self.history(&directory)?))
    }

    fn history(&self, directory: &RunDir) -> Result<Vec<u8>, RunnerError> {
        fs::read(directory.new_history(self.plan.is_long())).map_err(RunnerError::Save)
    }

    /// Repeats the run in `directory`, whose `results` have a violation. Fails with
    /// [`RunnerError::NeedsRealTime`] if virtual time may have caused it.
    fn repeat_violation(
        &self,
        directory: &RunDir,
        results: &Results,
    ) -> Result<Repeated, RunnerError> {
        let original = self.history(directory)?;
        let mut is_deterministic = true;
        let mut violations = 0;
        for run in 1..=RATE_RUNS {
            let (is_violation, history) = self.repeat(Pace::Fast)?;
            is_deterministic &= history == original;
            violations += usize::from(is_violation);
            if is_deterministic && run == IDENTICAL_RUNS {
                break;
            }
        }
        // A rare failure may stay away from the runs in real time by chance.
        let must_recur = is_deterministic || violations >= FREQUENT_RUNS;
        if must_recur && !self.recurs_in_real_time(is_deterministic)? {
            return Err(RunnerError::NeedsRealTime(format!(
                "a failure did not recur at the speed of real time, so a node may depend on a thread \
                 or on a clock that is not virtual, such as the times of files. The failure was: {}",
                results.why
            )));
        }
        Ok(match is_deterministic {
            true => Repeated::Identically,
            false => Repeated::Differently { violations },
        })
    }

    /// Returns whether the plan has a violation at the speed of real time. Unless its seed
    /// `is_deterministic`, several runs are tried.
    fn recurs_in_real_time(&self, is_deterministic: bool) -> Result<bool, RunnerError> {
        for _ in 0..if is_deterministic { 1 } else { RATE_RUNS } {
            if self.repeat(Pace::Real)?.0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns whether the only violation in `results` is a missed deadline, which has no proof.
fn is_only_late(results: &Results) -> bool {
    let findings = &results.findings;
    let mut violations =
        findings.iter().filter(|finding| finding.kind.verdict() == VerdictKind::Violation);
    violations.all(|finding| finding.kind == FindingKind::NotRecovered)
}
