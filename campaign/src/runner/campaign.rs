//! Runs a whole campaign, from its settings to its saved summary. `rashomon campaign` and
//! [`Test`](crate::Test) differ only in where they get the settings, and in how they show the result.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_harness::internal::run::virtual_time::VirtualTime;
use rashomon_report::internal::summary::campaign as report;
use rashomon_report::internal::summary::page::Stage;
use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::{Loaded, Log};
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::hunt::state::Reproduction;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Ending;

use super::directory::open_log;
use super::executor::{CampaignExecutor, ShardRuns};
use super::jobs::{Job, JobKind, fit_to_stores};
use super::limits::CampaignLimits;
use super::minimised_schedule::ShortCommand;
use super::page::RunningPage;
use super::simulated::write_violation_reports;
use super::stored::Stored;
use super::virtual_time::Repeated;
use super::{Environment, Failure};

/// What a campaign runs, and within which limits.
pub struct CampaignSettings {
    /// One job for each part of `plan`.
    pub jobs: Vec<Job>,
    /// The cells and seeds of the whole campaign.
    pub plan: Plan,
    /// The part of `plan` to run.
    pub shard: Shard,
    /// The concurrency and the stop conditions.
    pub limits: CampaignLimits,
    /// Sets the deadline of `limits`, once the campaign runs.
    pub time_budget: Option<Duration>,
    /// The issues that do not fail the campaign.
    pub known: KnownIssues,
    /// The commands of minimised schedules, if the store has virtual time.
    pub short_command: Option<Box<ShortCommand>>,
    /// Executes the runs, if the store has virtual time.
    pub virtual_time: Option<Arc<dyn VirtualTime>>,
}

impl CampaignSettings {
    /// Returns the default settings for running `jobs` with these `seeds`, `concurrent` runs at a time.
    /// Also returns a note for each default that a store cannot meet.
    pub fn new(
        jobs: Vec<Job>,
        seeds: RangeInclusive<u64>,
        mut concurrent: Option<NonZeroU16>,
    ) -> Result<(Self, Vec<String>), Failure> {
        let notes = fit_to_stores(&jobs, &mut concurrent)?;
        let is_simulated = jobs.iter().any(|job| matches!(job.work, JobKind::Sim(_)));
        let manner = if is_simulated { Mode::Sim } else { Mode::Live };
        let mut limits = match jobs.iter().any(Job::has_virtual_time) {
            true => CampaignLimits::for_virtual_time(),
            false => CampaignLimits::for_campaign(manner),
        };
        limits.jobs = concurrent.map_or(limits.jobs, |jobs| jobs.get().into());
        let plan = Plan {
            schema: Plan::SCHEMA,
            manner,
            parts: jobs.iter().map(|job| job.part.clone()).collect(),
            first: *seeds.start(),
            last: *seeds.end(),
            repeat: 1,
            shards: 1,
        };
        let settings = CampaignSettings {
            jobs,
            plan,
            shard: Shard::WHOLE,
            limits,
            time_budget: None,
            known: KnownIssues::default(),
            short_command: None,
            virtual_time: None,
        };
        Ok((settings, notes))
    }
}

/// A campaign whose log is open.
pub struct Campaign<'a> {
    settings: &'a CampaignSettings,
    directory: &'a Path,
    log: Log,
    /// The runs that the directory already has.
    pub earlier_runs: EarlierRuns,
}

/// What a campaign found.
pub struct CampaignResult {
    /// The campaign's log.
    pub stored: Stored,
    /// Its summary, with the violations grouped into kinds.
    pub summary: Summary,
    /// What the repetitions of each violation in virtual time showed, by the name of its run.
    pub repeated: BTreeMap<String, Repeated>,
    /// The result of minimising the first violation in virtual time.
    pub reproduction: Option<Reproduction>,
    /// How far the campaign got.
    pub stage: Stage,
    /// The result of saving. The other fields are complete even after an error.
    pub saved: Result<(), Failure>,
}

impl<'a> Campaign<'a> {
    /// Opens the log in `directory`, which may hold earlier runs.
    pub fn open(settings: &'a CampaignSettings, directory: &'a Path) -> Result<Self, Failure> {
        let CampaignSettings { jobs, plan, shard, limits, .. } = settings;
        let bases = jobs.iter().map(|job| job.basis(limits.recovery_timeout)).collect();
        let (log, earlier_runs) = open_log(directory, plan, bases, *shard)?;
        Ok(Campaign { settings, directory, log, earlier_runs })
    }

    /// Executes the runs that have no verdict yet, minimises their violations, and saves the summary.
    pub fn run(self, environment: Environment<'a>) -> Result<CampaignResult, Failure> {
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
        let mut executor =
            CampaignExecutor::new(directory, jobs, limits, known.clone(), environment);
        executor.virtual_time.clone_from(&self.settings.virtual_time);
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
        let mut summary = stored.triage(Summary::of(plan, shard, &stored.records()), shard);
        // Unlike a time budget, an interruption does not say that the runs so far are enough.
        if is_interrupted && summary.left_out() > 0 {
            summary.verdict = summary.verdict.max(Ending::Unknown);
        }
        let is_complete = !is_interrupted && written.is_ok();
        let saved = written.map_err(Failure::from).and_then(|()| {
            if plan.manner == Mode::Sim {
                write_violation_reports(directory, jobs, &summary)?;
            }
            report::link(&mut summary, directory);
            if is_interrupted { Ok(()) } else { Ok(summary.complete(directory, shard)?) }
        });
        let stage = if is_complete { Stage::Finished } else { Stage::Interrupted };
        let repeated = executor.into_repeated();
        Ok(CampaignResult { stored, summary, repeated, reproduction, stage, saved })
    }
}
