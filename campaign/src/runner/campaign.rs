//! Runs a whole campaign, from its settings to its saved summary. `campaign`, `sim --seeds`, `zoo` and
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
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::earlier_runs::EarlierRuns;
use rashomon_search::campaign::log::{Loaded, Log};
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::hunt::state::Reproduction;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Ending;

use super::Environment;
use super::directory::open_log;
use super::executor::{CampaignExecutor, ShardRuns};
use super::jobs::{Job, JobKind, fit_to_stores};
use super::limits::CampaignLimits;
use super::minimised_schedule::ShortCommand;
use super::page::RunningPage;
use super::simulated::write_violation_reports;
use super::stored::Stored;
use super::virtual_time::Repeated;

/// The number of valid runs that a search keeps, which suffices to find what a violation depends on.
const SEARCH_LISTED_RUNS_MAX: usize = 20_000;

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
    ) -> anyhow::Result<(Self, Vec<String>)> {
        let notes = fit_to_stores(&jobs, &mut concurrent)?;
        let is_simulated =
            jobs.iter().any(|job| matches!(job.work, JobKind::Sim(_) | JobKind::Custom(_)));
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

    /// Returns the settings for a search of the simulated `job`. It ends at the first violation or error,
    /// and minimises nothing. It keeps only the totals of most runs.
    pub fn for_search(
        job: Job,
        seeds: RangeInclusive<u64>,
        threads: Option<NonZeroU16>,
    ) -> anyhow::Result<Self> {
        let (mut settings, _) = CampaignSettings::new(vec![job], seeds, threads)?;
        settings.limits.until_violation = true;
        settings.limits.errors_max = Some(1);
        settings.limits.repeats_violations = false;
        settings.limits.listed_runs_max = SEARCH_LISTED_RUNS_MAX;
        Ok(settings)
    }
}

/// A campaign that is ready to run.
pub struct Campaign<'a> {
    settings: &'a CampaignSettings,
    /// Where the runs are saved, unless they are not.
    output: Option<Output<'a>>,
}

/// The directory of a campaign, with its open log.
struct Output<'a> {
    directory: &'a Path,
    log: Log,
    /// The runs that the directory already has.
    earlier_runs: EarlierRuns,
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
    pub saved: anyhow::Result<()>,
}

impl<'a> Campaign<'a> {
    /// Opens the log in `directory`, which may hold earlier runs.
    pub fn open(settings: &'a CampaignSettings, directory: &'a Path) -> anyhow::Result<Self> {
        let CampaignSettings { jobs, plan, shard, limits, .. } = settings;
        let bases = jobs.iter().map(|job| job.basis(limits.recovery_timeout)).collect();
        let (log, earlier_runs) = open_log(directory, plan, bases, *shard)?;
        Ok(Campaign { settings, output: Some(Output { directory, log, earlier_runs }) })
    }

    /// Returns a campaign that writes no files. Its jobs must be simulated.
    pub fn unsaved(settings: &'a CampaignSettings) -> Self {
        Campaign { settings, output: None }
    }

    /// Says how many earlier runs are reused, and why others are not.
    pub fn reuse_notes(&self) -> Vec<String> {
        let notes = |output: &Output<'_>| output.earlier_runs.reuse_notes(self.settings.shard);
        self.output.as_ref().map(notes).unwrap_or_default()
    }

    /// Executes the runs that have no verdict yet, minimises their violations, and saves the summary.
    pub fn run(self, environment: Environment<'a>) -> anyhow::Result<CampaignResult> {
        // The log stays locked until the summary is saved, which shows that the campaign is running.
        let Campaign { settings, mut output } = self;
        let CampaignSettings { jobs, plan, known, short_command, .. } = settings;
        let shard = settings.shard;
        let directory = output.as_ref().map(|output| output.directory);
        let deadline = settings.time_budget.map(|budget| Instant::now() + budget);
        let limits = CampaignLimits { deadline, ..settings.limits };
        let observer = environment.observer;
        let parent = directory.unwrap_or(Path::new(""));
        let mut executor = CampaignExecutor::new(parent, jobs, limits, known.clone(), environment);
        executor.virtual_time.clone_from(&settings.virtual_time);

        let mut uncounted = Vec::new();
        let ShardRuns { lines, omitted, written } = match &mut output {
            Some(Output { directory, log, earlier_runs }) => {
                uncounted = earlier_runs.uncounted_violations(plan);
                let earlier = Loaded::lines(directory)?;
                let page = RunningPage { directory, plan, shard, known };
                page.rewrite_during(|| executor.run_shard(plan, shard, Some(log), earlier))
            }
            None => executor.run_shard(plan, shard, None, Vec::new()),
        };
        observer.all_runs_finished();
        let mut stored = Stored::of_campaign(plan.clone(), lines, known.clone());
        stored.omitted = omitted;
        stored.uncounted = uncounted;

        executor.minimise(&mut stored, shard);
        // A panic in one candidate must not lose the campaign's summary.
        let reproduction = short_command.as_ref().and_then(|command| {
            let minimise = || executor.minimise_schedule(&mut stored, shard, command);
            catch_unwind(AssertUnwindSafe(minimise)).ok().flatten()
        });

        let is_interrupted = executor.is_stopped();
        let mut summary = stored.triage(Summary::of(plan, shard, &stored.records()), shard);
        if summary.left_out() > 0 {
            // Only a time budget says that the runs so far are enough.
            if is_interrupted || deadline.is_none() {
                summary.verdict = summary.verdict.max(Ending::Unknown);
            }
            summary.stopped_at_violation =
                limits.until_violation && summary.verdict == Ending::Violation;
        }
        let is_complete = !is_interrupted && written.is_ok();
        let saved = written.map_err(anyhow::Error::from).and_then(|()| {
            let Some(directory) = directory else { return Ok(()) };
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

#[cfg(test)]
mod tests {
    use std::thread;

    use rashomon_search::campaign::plan::Part;
    use rashomon_search::triage::coverage::Coverage;
    use rashomon_search::triage::evidence::{Evidence, Line};
    use rashomon_search::triage::record::{Cell, Record};
    use tokio::sync::watch;

    use super::*;
    use crate::runner::Unobserved;

    /// Searches seeds 1 to 30, of which every seventh tests nothing, and 20 and 21 end with `failure`.
    fn search(failure: Ending, change: impl FnOnce(&mut CampaignLimits)) -> CampaignResult {
        let run = move |cell: &Cell, seed: u64| {
            // The lower of the two failures finishes last.
            thread::sleep(Duration::from_millis(if seed == 20 { 20 } else { 0 }));
            let ending = match seed {
                20 | 21 => failure,
                _ if seed.is_multiple_of(7) => Ending::Unknown,
                _ => Ending::Valid,
            };
            let mut record = Record::new(cell, seed, ending, String::new(), String::new());
            record.untested = ending == Ending::Unknown;
            let mut evidence = Evidence::default();
            evidence.set_coverage(Coverage { events: seed, ..Coverage::default() });
            Line { record, evidence: Some(evidence) }
        };
        let cell =
            Cell { store: "raft".into(), bug: None, workload: "any".into(), faults: "all".into() };
        let part = Part { cell, command: String::new() };
        let job = Job { part, work: JobKind::Custom(Box::new(run)) };
        let mut settings = CampaignSettings::for_search(job, 1..=30, None).unwrap();
        change(&mut settings.limits);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (_sender, stop) = watch::channel(false);
        let environment =
            Environment { runtime: &runtime, stop, observer: &Unobserved, simulate_plan: None };
        Campaign::unsaved(&settings).run(environment).unwrap()
    }

    #[test]
    fn a_search_ends_at_its_lowest_failing_seed_with_any_number_of_threads() {
        for failure in [Ending::Violation, Ending::Bug] {
            for threads in [1, 2, 7] {
                let summary = search(failure, |limits| limits.jobs = threads).summary;
                assert_eq!((summary.verdict, summary.counts.runs()), (failure, 20));
                assert_eq!(summary.tally.coverage.unwrap().events, (1..=20).sum::<u64>());
            }
        }
    }

    #[test]
    fn runs_that_are_not_kept_still_count_in_the_summary() {
        let [all, few] = [usize::MAX, 3].map(|kept| {
            search(Ending::Violation, |limits| {
                limits.until_violation = false;
                limits.listed_runs_max = kept;
            })
        });
        assert_eq!([&all, &few].map(|result| result.stored.runs().len()), [30, 8]);
        // `doubts` groups only the runs that were kept.
        let facts = |Summary { verdict, counts, cells, tally, .. }| (verdict, counts, cells, tally);
        assert_eq!(facts(few.summary), facts(all.summary));
    }
}
