//! Turns the options of a Rust test into the settings of its campaign.

use std::num::NonZeroU16;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use clap::Parser;
use rashomon_harness::internal::planning::request;
use rashomon_harness::system::System;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_search::campaign::plan::Part;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Cell;

use crate::options::{Expectation, PlanOptions, repeatable};
use crate::runner::campaign::CampaignSettings;
use crate::runner::jobs::{
    Job, JobKind, Rejected, SCHEDULE, build_live_run_plan, name_of_faults, skip_rejected,
};

/// The number of runs that cannot be executed after which the others would probably fail alike.
const ERRORS_MAX: u32 = 3;
/// The default seeds in virtual time, where a run is cheap and many bugs need more than ten.
const VIRTUAL_SEEDS: RangeInclusive<u64> = 1..=100;

/// The options of a test. Apart from the last three, they mean the same as in `rashomon campaign`.
#[derive(Clone, Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
#[command(mut_arg("nemesis", repeatable))]
#[command(mut_arg("workload", |option| repeatable(option).value_delimiter(',')))]
pub(super) struct Arguments {
    #[command(flatten)]
    pub(super) plan: PlanOptions,
    #[arg(long, value_name = "N")]
    repeat: Option<NonZeroU16>,
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroU16>,
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    time_budget: Option<Duration>,
    #[arg(long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    #[arg(long)]
    keep_valid: bool,
    #[arg(long, value_name = "FILE")]
    pub(super) known: Option<PathBuf>,
    #[arg(long, value_name = "FILE")]
    pub(super) junit: Option<PathBuf>,
    #[arg(long, short)]
    pub(super) verbose: bool,
    /// Run the first seed a single time, and print the nodes' logs
    #[arg(long)]
    pub(super) once: bool,
    /// Minimise a violation in virtual time with the work that typically takes this long
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    minimise_time: Option<Duration>,
    /// Simulate the nodes even if `std::time` stays real
    #[arg(long)]
    pub(super) without_virtual_std: bool,
}

impl Arguments {
    /// Returns the campaign against `store`, and notes on how it differs from what the user may expect.
    pub(super) fn settings(
        &self,
        store: &Arc<dyn System>,
    ) -> anyhow::Result<(CampaignSettings, Vec<String>)> {
        let (jobs, mut notes) = self.expand_jobs(store)?;
        let seeds = match self.plan.seed_range() {
            None if store.properties().has_virtual_time => VIRTUAL_SEEDS,
            _ => self.plan.campaign_seeds()?,
        };
        let (mut settings, of_store) = CampaignSettings::new(jobs, seeds, self.jobs)?;
        notes.extend(of_store);
        settings.plan.repeat = self.repeat.map_or(1, |times| times.get().into());
        settings.time_budget = self.time_budget;
        settings.known =
            self.known.as_deref().map(KnownIssues::read).transpose()?.unwrap_or_default();
        let limits = &mut settings.limits;
        limits.until_violation = true;
        limits.errors_max = Some(ERRORS_MAX);
        limits.keep_valid = self.keep_valid;
        limits.recovery_timeout = self.plan.recovery.timeout;
        limits.minimising_time = self.minimise_time.unwrap_or(limits.minimising_time);
        if self.once {
            settings.plan.last = settings.plan.first;
            settings.plan.repeat = 1;
            limits.jobs = 1;
            limits.tries = 1;
            limits.repeats_violations = false;
        }
        Ok((settings, notes))
    }

    /// Returns a job for each supported combination of workload and faults, and notes on the others.
    fn expand_jobs(&self, store: &Arc<dyn System>) -> anyhow::Result<(Vec<Job>, Vec<String>)> {
        let expected = match &*self.plan.expect {
            [] => None,
            [Expectation { store: None, guarantees }] => Some(guarantees),
            _ => bail!("--expect: a test takes one list of guarantees, separated by commas"),
        };
        let expect = self.plan.with_clocks(&**store, expected)?;
        let mut notes = Vec::new();
        if self.plan.clocks.is_some()
            && !expect.clone().unwrap_or(self.plan.claims(&**store)?).depend_on_clocks()
        {
            notes.push(PlanOptions::UNUSED_CLOCKS.to_owned());
        }
        let job = |workload: &String, kinds: Option<&String>| {
            let options =
                PlanOptions { nemesis: kinds.into_iter().cloned().collect(), ..self.plan.clone() };
            let named = request::workload(&**store, workload)?;
            let request = options.request(&**store, expect.clone(), Some(named))?;
            let plan = build_live_run_plan(&**store, &request, 0)?;
            let faults = match (&options.schedule, kinds) {
                (Some(_), _) => SCHEDULE.to_owned(),
                (None, Some(kinds)) => kinds.clone(),
                (None, None) => name_of_faults(&**store, &request, &plan),
            };
            let cell = Cell { store: store.name(), bug: None, workload: workload.clone(), faults };
            let work = JobKind::Live(store.clone(), Box::new(request));
            Ok(Job { part: Part { cell, command: plan.command() }, work })
        };
        let mut all_kinds: Vec<Option<&String>> = self.plan.nemesis.iter().map(Some).collect();
        all_kinds.resize(all_kinds.len().max(1), None);
        let mut jobs = Vec::new();
        let mut rejected = Vec::new();
        for workload in self.plan.campaign_workloads(&**store) {
            for kinds in &all_kinds {
                match job(&workload, *kinds) {
                    Ok(job) => jobs.push(job),
                    Err(error) => rejected.push(Rejected {
                        store: store.name(),
                        workload: workload.clone(),
                        error,
                    }),
                }
            }
        }
        notes.extend(skip_rejected(&jobs, rejected, self.plan.has_all_workloads())?);
        Ok((jobs, notes))
    }
}
