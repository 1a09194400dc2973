//! Runs a whole campaign, from its settings to its saved summary. `rashomon campaign` and
//! [`Test`](crate::Test) differ only in where they get the settings, and in how they show the result.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};

use rashomon_harness::campaign::{EarlierRuns, Ending, Loaded, Log, Plan, Shard, Summary, Triaged};
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::hunt::Reproduction;
use rashomon_harness::triage::KnownIssues;
use rashomon_report::campaign as report;
use rashomon_report::summary::Stage;

use super::jobs::Job;
use super::minimised_schedule::ShortCommand;
use super::simulated::write_violation_reports;
use super::{
    CampaignExecutor, CampaignLimits, Environment, Failure, Repeated, RunningPage, ShardRuns,
    Stored, open_log,
};

/// What a campaign runs, and within which limits.
pub(crate) struct CampaignSettings {
    /// One job for each part of `plan`.
    pub(crate) jobs: Vec<Job>,
    pub(crate) plan: Plan,
    pub(crate) shard: Shard,
    pub(crate) limits: CampaignLimits,
    /// Sets the deadline of `limits`, once the campaign runs.
    pub(crate) time_budget: Option<Duration>,
    pub(crate) known: KnownIssues,
    /// The commands of minimised schedules, if the store has virtual time.
    pub(crate) short_command: Option<Box<ShortCommand>>,
}

/// A campaign whose log is open.
pub(crate) struct Campaign<'a> {
    settings: &'a CampaignSettings,
    directory: &'a Path,
    log: Log,
    /// The runs that the directory already has.
    pub(crate) earlier_runs: EarlierRuns,
}

/// What a campaign found.
pub(crate) struct CampaignResult {
    pub(crate) stored: Stored,
    pub(crate) triaged: Triaged,
    /// What the repetitions of each violation in virtual time showed, by the name of its run.
    pub(crate) repeated: BTreeMap<String, Repeated>,
    /// The result of minimising the first violation in virtual time.
    pub(crate) reproduction: Option<Reproduction>,
    pub(crate) stage: Stage,
    /// The result of saving. The other fields are complete even after an error.
    pub(crate) saved: Result<(), Failure>,
}

impl<'a> Campaign<'a> {
    /// Opens the log in `directory`, which may hold earlier runs.
    pub(crate) fn open(
        settings: &'a CampaignSettings,
        directory: &'a Path,
    ) -> Result<Self, Failure> {
        let CampaignSettings { jobs, plan, shard, limits, .. } = settings;
        let bases = jobs.iter().map(|job| job.basis(limits.recovery_timeout)).collect();
        let (log, earlier_runs) = open_log(directory, plan, bases, *shard)?;
        Ok(Campaign { settings, directory, log, earlier_runs })
    }

    /// Executes the runs that have no verdict yet, minimises their violations, and saves the summary.
    pub(crate) fn run(self, environment: Environment<'a>) -> Result<CampaignResult, Failure> {
        let Campaign { settings, directory, log, earlier_runs } = self;
        let &CampaignSettings {
            ref jobs,
            ref plan,
            shard,
            mut limits,
            ref known,
            ref short_command,
            ..
        } = settings;
        limits.deadline = settings.time_budget.map(|budget| Instant::now() + budget);
        let earlier = Loaded::lines(directory)?;
        let observer = environment.observer;
        let executor = CampaignExecutor::new(directory, jobs, limits, known.clone(), environment);
        let page = RunningPage { directory, plan, shard, known };
        let ShardRuns { lines, written } =
            page.rewrite_during(|| executor.run_shard(plan, shard, log, earlier));
        observer.all_runs_finished();
        let mut stored = Stored::of_campaign(plan.clone(), lines, known.clone());
        stored.uncounted = earlier_runs.uncounted_violations(plan);
        executor.minimise(&mut stored, shard);
        // A panic in one candidate must not lose the campaign's summary.
        let reproduction = short_command.as_ref().and_then(|command| {
            let minimise = || executor.minimise_schedule(&mut stored, shard, command);
            catch_unwind(AssertUnwindSafe(minimise)).ok().flatten()
        });
        let is_interrupted = executor.is_stopped();
        let mut triaged = stored.triage(Summary::of(plan, shard, &stored.records()), shard);
        // Unlike a time budget, an interruption does not say that the runs so far are enough.
        if is_interrupted && triaged.summary.left_out() > 0 {
            triaged.summary.verdict = triaged.summary.verdict.max(Ending::Unknown);
        }
        let is_complete = !is_interrupted && written.is_ok();
        let saved = written.map_err(Failure::from).and_then(|()| {
            if plan.manner == Mode::Sim {
                write_violation_reports(directory, jobs, &triaged.summary)?;
            }
            report::link(&mut triaged.summary, directory);
            if is_interrupted { Ok(()) } else { Ok(triaged.summary.complete(directory, shard)?) }
        });
        let stage = if is_complete { Stage::Finished } else { Stage::Interrupted };
        let repeated = executor.into_repeated();
        Ok(CampaignResult { stored, triaged, repeated, reproduction, stage, saved })
    }
}
