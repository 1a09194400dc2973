//! `rashomon compare`: runs one plan against several stores, as a campaign.

mod fixed_options;
mod jobs;
pub(super) mod output;
mod resolve;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::bail;
use clap::Args;
use rashomon_campaign::internal::options::repeatable;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_campaign::internal::runner::Unobserved;
use rashomon_campaign::internal::runner::directory::open_log;
use rashomon_campaign::internal::runner::executor::{CampaignExecutor, ShardRuns};
use rashomon_campaign::internal::runner::limits::CampaignLimits;
use rashomon_checker::internal::common::text::quote;
use rashomon_nemesis::FaultPlan;
use rashomon_report::internal::run::html::navigation::COMPARISON_PAGE;
use rashomon_search::campaign::log::{Loaded, Log};
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::lines_of_shard;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Ending;

use super::campaign::interrupts::InterruptibleRuntime;
use super::campaign::{prepare_output_directory, report_failure};
use super::fail;
use super::run_options::RunOptions;
use super::shared::system::enter_sandbox;
use crate::compare::logged::Logged;
use crate::compare::setup::Setup;
use crate::compare::{DATA_FILE, measurements};
use crate::exit::Exit;
use jobs::ComparisonRuns;
use output::Formats;
use resolve::Resolved;

/// Compare the consistency, availability and latency of stores
///
/// To resume a comparison, or to add stores or seeds to it, give its directory as --out.
#[derive(Debug, Args)]
#[command(mut_arg("store", repeatable))]
pub(super) struct CompareArguments {
    /// Stores, such as raft or eventual:r=2,w=2. Default: raft and eventual
    #[arg(value_name = "STORE")]
    stores: Vec<String>,
    #[command(flatten)]
    options: RunOptions,
    /// Run real processes on this machine (the default)
    #[arg(long, conflicts_with = "sim", help_heading = "Store")]
    live: bool,
    /// Number of runs per store, with consecutive seeds from --seed. Default: 1
    #[arg(long, value_name = "N", conflicts_with = "seeds", help_heading = "Workload")]
    runs: Option<u64>,
    /// Split the runs into N shards and execute only shard I, such as 3/8, directly in --out. The first
    /// seed is then 1 by default. See docs/campaigns.md
    #[arg(long, value_name = "I/N", value_parser = super::parse_shard, help_heading = "Limits")]
    #[arg(requires = "out", conflicts_with_all = ["json", "markdown"])]
    shard: Option<Shard>,
    /// Directory in which to create the comparison's directory, or that of a comparison to continue.
    /// Default: runs
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Print the comparison as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print the comparison as Markdown on standard output
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write a JUnit XML report with a test case for each store and seed
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

impl CompareArguments {
    fn out(&self) -> &Path {
        self.out.as_deref().unwrap_or(Path::new("runs"))
    }

    /// Returns the directory of the comparison to continue, if `--out` is one. Fails if it only looks like
    /// one, because the user then expects no new comparison.
    fn continued(&self) -> anyhow::Result<Option<&Path>> {
        let Some(out) = self.out.as_deref() else { return Ok(None) };
        let path = out.display();
        if Setup::is_in(out) {
            return Ok(Some(out));
        } else if Setup::has_shards_below(out) {
            bail!("--out {path} holds shards; resume each in its own directory, or choose another");
        } else if out.join(DATA_FILE).exists() {
            bail!(
                "--out {path} is a comparison without a log, which cannot be continued; choose another directory"
            );
        } else if out.ends_with("latest") && (out.is_symlink() || !out.exists()) {
            bail!(
                "--out {path} is no comparison; name the directory of one, which `rashomon runs` lists"
            );
        }
        Ok(None)
    }
}

pub(super) fn run(arguments: &CompareArguments) -> Exit {
    let junit = arguments.junit.as_deref();
    if let Some(refusal) = junit.and_then(|path| OutputKind::Junit.overwrite_error(path)) {
        print_stderr!("error: {refusal}");
        return Exit::Usage;
    }
    let resolved = match Resolved::of(arguments) {
        Ok(resolved) => resolved,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    let systems: Vec<_> = resolved.stores.iter().map(|store| &*store.selected.0).collect();
    let schedule = resolved.setup.plan.schedule.clone();
    let needs_disks = schedule.is_some_and(|schedule| FaultPlan::Given(schedule).needs_disks());
    if let Some(exit) = enter_sandbox(&systems, needs_disks, arguments.out()) {
        return exit;
    }
    resolved.print_notes(arguments);
    run_comparison(arguments, resolved).unwrap_or_else(|error| report_failure(&error))
}

/// Returns the directory of the comparison, which is created if it is new and has no shards.
fn directory_for(arguments: &CompareArguments, seed: u64) -> anyhow::Result<PathBuf> {
    let out = arguments.out();
    // Another command may move the link `latest` during the runs.
    let own = fs::read_link(out).map_or(out.to_owned(), |target| out.with_file_name(target));
    let is_own = arguments.shard.is_some() || arguments.continued()?.is_some();
    prepare_output_directory(is_own.then_some(&own), out, &format!("compare-{seed}"))
}

fn run_comparison(arguments: &CompareArguments, resolved: Resolved) -> anyhow::Result<Exit> {
    let setup = resolved.setup.clone();
    let place = directory_for(arguments, setup.plan.seed)?;
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let plan = resolved.campaign_plan(shard);
    // A shard answers for its own runs, and any other command for those of all stores.
    let all_parts = || setup.stores.iter().map(|store| setup.part_of(store)).collect();
    let parts = if shard == Shard::WHOLE { all_parts() } else { plan.parts.clone() };
    let reported = Plan { parts, ..plan };

    let (mut log, earlier) = open_log(&place, &plan, resolved.bases(), shard)?;
    setup.write(&place)?;
    // Earlier results must not pass for those of this command, if it is killed.
    for file in [DATA_FILE, COMPARISON_PAGE] {
        let _ = fs::remove_file(place.join(file));
    }
    earlier.reuse_notes(shard).iter().for_each(|note| print_stderr!("{note}"));
    for warning in earlier.uncounted_violations(&reported) {
        print_stderr!("warning: {}", warning.note.text);
    }
    let (executed, mut exit) = execute(resolved, &place, shard, &mut log)?;

    let junit = arguments.junit.as_deref();
    let formats = Formats { json: arguments.json, markdown: arguments.markdown, junit };
    let lines = lines_of_shard(&reported, shard, &executed.lines);
    let print_verdicts = || formats.print_verdicts(&lines, reported.runs_in(shard));
    let compare = || formats.print(&Logged::read(std::slice::from_ref(&place))?, Some(&place));
    exit = exit.worst(if shard != Shard::WHOLE || executed.written.is_err() {
        print_verdicts()
    } else {
        // A file that cannot be read must not hide a violation.
        compare()
            .unwrap_or_else(|error| fail(Exit::Infrastructure, &*error).worst(print_verdicts()))
    });

    let is_finished = |plan: &Plan| {
        let lines = lines_of_shard(plan, shard, &executed.lines).into_iter();
        lines.filter(|line| line.record.ending.is_verdict()).count() as u64 == plan.runs_in(shard)
    };
    let place = quote(place.display());
    if !is_finished(&plan) {
        print_stderr!("to resume, repeat the command with --out {place}");
    } else if !is_finished(&reported) {
        print_stderr!("to add the runs of the other stores, run `rashomon compare --out {place}`");
    } else if shard != Shard::WHOLE {
        status!("to compare the stores once all shards have finished, run `rashomon merge`");
    }
    Ok(exit)
}

/// Makes the runs of `shard` that the `log` in `place` lacks. Also returns the exit code of any error or signal.
fn execute(
    resolved: Resolved,
    place: &Path,
    shard: Shard,
    log: &mut Log,
) -> anyhow::Result<(ShardRuns, Exit)> {
    let plan = resolved.campaign_plan(shard);
    let mut earlier = Loaded::lines(place)?;
    // A run whose measurements are gone is repeated, unless that could lose a violation.
    earlier.retain(|Line { record, .. }| {
        record.ending == Ending::Violation || measurements::exist(place, record)
    });
    let mut limits = CampaignLimits::for_campaign(plan.manner);
    if plan.manner == Mode::Live {
        // Concurrent runs would distort each other's figures.
        limits.jobs = 1;
    }
    let runtime = InterruptibleRuntime::start()?;
    let finished = lines_of_shard(&plan, shard, &earlier);
    let runs = ComparisonRuns::begin(resolved, place, shard, &finished, runtime.signals());
    let jobs = runs.jobs();
    let environment = runtime.environment(&Unobserved);
    let executor = CampaignExecutor::new(place, &jobs, limits, KnownIssues::default(), environment);
    let executed = executor.run_shard(&plan, shard, Some(log), earlier);

    let mut exit = runs.end();
    if let Err(error) = &executed.written {
        exit = exit.worst(fail(Exit::Infrastructure, error));
    }
    let lines = lines_of_shard(&plan, shard, &executed.lines);
    if lines.iter().any(|line| line.record.ending == Ending::Bug) {
        exit = exit.worst(Exit::Bug);
    }
    Ok((executed, runtime.signal_exit_code().map_or(exit, |signal| signal.worst(exit))))
}
