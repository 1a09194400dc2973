//! `rashomon sim --seeds`: a campaign of one job, which ends at its first violation.

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::time::Instant;

use rashomon_campaign::internal::runner::campaign::CampaignSettings;
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::triage::record::Ending;
use rashomon_simulator::Settings;
use rashomon_simulator::internal::output::recorded::RecordOptions;
use rashomon_simulator::internal::verdict::check::run_seed;

use super::seed_results::{SeedResults, cause_facts, list_seeds};
use super::{SimArguments, print_speed, save_run};
use crate::cli::campaign::{Executed, execute, prepare_output_directory, report_failure};
use crate::cli::fail;
use crate::exit::Exit;

/// The name of the directory of an unsharded range, between its time and its seeds.
const DIRECTORY_NAME: &str = "sim-seeds";

pub(super) fn run(settings: &Settings, arguments: &SimArguments) -> Exit {
    let prepared = campaign_settings(settings, arguments)
        .and_then(|campaign| Ok((campaign, arguments.summary_options.baseline()?)));
    match prepared {
        Ok((campaign, baseline)) => search(settings, &campaign, baseline.as_ref(), arguments)
            .unwrap_or_else(|error| report_failure(&error)),
        Err(error) => fail(Exit::Usage, &*error),
    }
}

fn campaign_settings(
    settings: &Settings,
    arguments: &SimArguments,
) -> anyhow::Result<CampaignSettings> {
    let job = arguments.settings.job(settings)?;
    let seeds = arguments.settings.options.plan.seed_range().unwrap_or(1..=100);
    let threads = arguments.jobs.and_then(NonZeroU16::new);
    let mut campaign = CampaignSettings::for_search(job, seeds, threads)?;
    campaign.shard = arguments.shard.unwrap_or(Shard::WHOLE);
    campaign.plan.shards = campaign.shard.count;
    campaign.known = arguments.summary_options.known.issues();
    campaign.limits.until_violation = !arguments.keep_going;
    let has_page = arguments.out.is_some() && campaign.shard == Shard::WHOLE;
    if has_page || arguments.summary_options.has_junit() {
        // These show every run.
        campaign.limits.listed_runs_max = usize::MAX;
    }
    Ok(campaign)
}

/// Returns the directory for the log: `out` itself for a shard or a resumed range, and else a new one in it.
fn directory_in(out: &Path, plan: &Plan, is_shard: bool) -> anyhow::Result<PathBuf> {
    let own = (is_shard || Loaded::is_in(out)).then_some(out);
    let name = format!("{DIRECTORY_NAME}-{}-to-{}", plan.first, plan.last);
    prepare_output_directory(own, out, &name)
}

/// Returns whether `directory` was created for an unsharded range.
pub(in crate::cli) fn is_unsharded_range(directory: &Path) -> bool {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    name.contains(&format!("Z-{DIRECTORY_NAME}-"))
}

fn search(
    settings: &Settings,
    campaign: &CampaignSettings,
    baseline: Option<&Summary>,
    arguments: &SimArguments,
) -> anyhow::Result<Exit> {
    let options = &arguments.summary_options;
    let out = arguments.out.as_deref();
    let is_shard = arguments.shard.is_some();
    let directory = out.map(|out| directory_in(out, &campaign.plan, is_shard)).transpose()?;
    let started = Instant::now();
    let Executed { summary, stored, place, failure } =
        execute(campaign, directory.as_deref(), baseline)?;
    if let Some(coverage) = &summary.tally.coverage {
        print_speed(coverage.virtual_ns, coverage.events, started.elapsed());
    }
    let summary = baseline.into_iter().fold(summary, Summary::against);

    // No run is kept, because its seed repeats it exactly.
    let repeat = |seed: u64| run_seed(settings, seed, RecordOptions::NOTHING);
    let runs = stored.lines_of(campaign.shard);
    let lowest = runs.iter().find(|run| run.record.ending == Ending::Violation);
    let mut first = lowest.map(|run| repeat(run.record.seed)).transpose()?;
    // In a directory with a log, the reports of the kinds stand for that run.
    let parent = out.filter(|_| directory.as_deref() != out);
    let saved = first.as_mut().map_or(Exit::Valid, |first| save_run(first, parent, false));

    let mut view = options.view(&summary, &stored, place);
    for (kind, entry) in summary.kinds.iter().zip(&mut view.kinds) {
        let facts = match &first {
            Some(first) if first.seed == kind.first.seed => cause_facts(&first.judged.results),
            _ => cause_facts(&repeat(kind.first.seed)?.judged.results),
        };
        entry.facts.extend(facts);
    }
    let results = SeedResults::of(&summary, &runs, first);
    if !results.violations.is_empty() {
        view.headline += &format!(": {}", list_seeds(&results.violations));
    }
    let exit = options.output(&view, &Versioned::new(&results), &stored).worst(saved);
    if failure.is_none() {
        options.note_missed_bugs(&arguments.settings.options.bug, &stored);
    }
    Ok(failure.map_or(exit, |failure| failure.worst(exit)))
}
