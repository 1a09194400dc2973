//! `rashomon campaign`: executes many runs and summarises them in one verdict.

pub(crate) mod config_file;
mod file_paths;
pub(crate) mod interrupts;
mod jobs;
pub(crate) mod output;
pub(crate) mod pages;
mod progress;

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::options::repeatable;
use rashomon_campaign::internal::output::OutputKind;
use rashomon_campaign::internal::runner::campaign::{Campaign, CampaignResult, CampaignSettings};
use rashomon_campaign::internal::runner::stored::Stored;
use rashomon_checker::internal::common::text::quote_path;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_report::internal::summary::SummaryView;
use rashomon_report::internal::summary::campaign as report;
use rashomon_report::internal::summary::stage::Stage;
use rashomon_search::campaign::log::{Loaded, LogError};
use rashomon_search::campaign::plan::Shard;
use rashomon_search::campaign::summary::Summary;
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::known::KnownIssues;
use rashomon_search::triage::record::Ending;
use serde::Serialize;

use super::compare::output::Formats;
use super::hunt::output::HuntOutput;
use super::run_options::RunOptions;
use super::setup::heal;
use super::shared::known::KnownOption;
use super::{fail, look, print, print_error, print_json};
use crate::compare::setup::Setup;
use crate::exit::Exit;
use interrupts::InterruptibleRuntime;
use jobs::{enter_sandbox, expand_jobs};
use progress::Progress;

/// Test many combinations of stores, workloads, faults and seeds
///
/// Runs every combination once per seed, then prints one summary in which the violations are
/// grouped by kind. To resume an interrupted campaign, repeat the command with its directory as
/// --out.
#[derive(Clone, Debug, Args)]
#[allow(clippy::duplicated_attributes, reason = "one function changes two arguments")]
#[command(mut_arg("store", repeatable), mut_arg("nemesis", repeatable))]
#[command(mut_arg("bug", |option| repeatable(option).value_delimiter(',')))]
#[command(mut_arg("workload", |option| repeatable(option).value_delimiter(',')))]
pub(super) struct CampaignArguments {
    /// Stores, as for --store, or a TOML file whose keys are the names of these options, such as
    /// rashomon.toml. Options on the command line override the file
    #[arg(value_name = "STORE|FILE")]
    pub(super) arguments: Vec<String>,
    #[command(flatten)]
    pub(super) options: RunOptions,
    /// Number of runs per seed. Repeating a seed is useful because runs on real processes are not
    /// deterministic. Default: 1
    #[arg(long, value_name = "N", help_heading = "Workload")]
    repeat: Option<NonZeroU16>,
    /// Number of concurrent runs. Default: half the number of CPUs, within the limit of open files, or one per CPU with --sim. Nodes
    /// that are already running allow only one
    #[arg(long, value_name = "N", help_heading = "Limits")]
    jobs: Option<NonZeroU16>,
    /// Stop starting new runs after this time, such as 2h. Default: no limit
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits")]
    time_budget: Option<Duration>,
    /// Stop at the first violation
    #[arg(long, help_heading = "Limits")]
    until_violation: bool,
    /// Number of retries for a run whose cluster or faults could not be set up. Default: 2
    #[arg(long, value_name = "N", help_heading = "Limits")]
    retries: Option<u16>,
    /// Split the runs into N shards and execute only shard I, such as 3/64. Use `auto` in a Slurm
    /// array, or `auto/64` in a Kubernetes Indexed Job. See docs/campaigns.md
    #[arg(long, value_name = "I/N", value_parser = super::parse_shard, help_heading = "Limits")]
    shard: Option<Shard>,
    /// Output directory. Repeat the command with the same directory to resume. Default: a new
    /// directory in runs/
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Keep the directories of valid runs on real processes, which are otherwise deleted
    #[arg(long, help_heading = "Output")]
    keep_valid: bool,
    #[command(flatten)]
    summary_options: SummaryOptions,
}

/// Options that select the output formats of a campaign summary.
#[derive(Clone, Debug, Args)]
pub(super) struct SummaryOptions {
    /// Compare with the earlier campaign in DIR, and mark each kind of violation as new, ongoing,
    /// gone, or too rare to classify
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    against: Option<PathBuf>,
    #[command(flatten)]
    pub(super) known: KnownOption,
    /// Print the summary as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print the summary as Markdown on standard output, for a CI job summary
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write a JUnit XML report with a test case for each run, or for each of your tests that failed
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

impl CampaignArguments {
    /// Returns the campaign's settings, and notes on how they differ from what the user may expect.
    fn settings(&self) -> anyhow::Result<(CampaignSettings, Vec<String>)> {
        let seeds = self.options.plan.campaign_seeds()?;
        let (jobs, mut notes) = expand_jobs(self)?;
        let (mut settings, of_stores) = CampaignSettings::new(jobs, seeds, self.jobs)?;
        notes.extend(of_stores);
        settings.shard = self.shard.unwrap_or(Shard::WHOLE);
        settings.plan.shards = settings.shard.count;
        settings.plan.repeat = self.repeat.map_or(1, |times| times.get().into());
        settings.time_budget = self.time_budget;
        settings.known = self.summary_options.known.issues();
        let limits = &mut settings.limits;
        limits.until_violation = self.until_violation;
        limits.tries = self.retries.map_or(limits.tries, |retries| u32::from(retries) + 1);
        limits.keep_valid = self.keep_valid;
        limits.recovery_timeout = self.options.plan.recovery.timeout;
        Ok((settings, notes))
    }
}

pub(super) fn run(arguments: &CampaignArguments) -> Exit {
    let resolved = arguments
        .settings()
        .and_then(|(settings, notes)| Ok((settings, notes, arguments.summary_options.baseline()?)));
    let (settings, notes, baseline) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    // Print warnings only inside the sandbox. Entering it re-executes the command, so anything
    // printed earlier would appear twice.
    let out = arguments.out.as_deref().unwrap_or(Path::new("runs"));
    if let Some(exit) = enter_sandbox(&settings.jobs, out) {
        return exit;
    }
    notes.iter().for_each(|note| print_stderr!("{note}"));
    run_campaign(arguments, &settings, baseline.as_ref())
        .unwrap_or_else(|error| report_failure(&error))
}

/// Prints the error that aborted a campaign, and returns the exit code for it.
pub(super) fn report_failure(error: &anyhow::Error) -> Exit {
    print_error(&**error, None);
    match error.downcast_ref() {
        Some(LogError::Other { .. } | LogError::Form { .. }) => Exit::Usage,
        _ => Exit::Infrastructure,
    }
}

/// Returns the output directory, after cleaning up any killed runs. This is `out` if given, or else
/// a new directory in `runs` whose name ends in `name`.
pub(super) fn prepare_output_directory(
    out: Option<&Path>,
    runs: &Path,
    name: &str,
) -> anyhow::Result<PathBuf> {
    heal::clean_up_earlier_runs(out.unwrap_or(runs));
    if let Some(out) = out {
        RunDir::open(out).mark_as_latest();
        return Ok(out.to_owned());
    }
    let created = RunDir::create(runs, name, SystemTime::now());
    let failed = |error| anyhow!("cannot create a directory in {}: {error}", runs.display());
    Ok(created.map_err(failed)?.path().into())
}

/// Writes `runs` as JUnit XML to `path`, if given. Together they have this `verdict`, for the
/// reason `why`. Returns [`Exit::Valid`] unless writing fails.
pub(super) fn write_junit(path: Option<&Path>, runs: &[&Line], verdict: Ending, why: &str) -> Exit {
    let Some(path) = path else { return Exit::Valid };
    if let Some(refusal) = OutputKind::Junit.overwrite_error(path) {
        print_stderr!("error: {refusal}");
        return Exit::Usage;
    }
    if let Err(error) =
        OutputKind::Junit.write(path, report::junit_with_verdict(runs, verdict, why))
    {
        print_stderr!("error: cannot write {}: {error}", path.display());
        return Exit::Infrastructure;
    }
    Exit::Valid
}

fn run_campaign(
    arguments: &CampaignArguments,
    settings: &CampaignSettings,
    baseline: Option<&Summary>,
) -> anyhow::Result<Exit> {
    let directory =
        prepare_output_directory(arguments.out.as_deref(), Path::new("runs"), "campaign")?;
    let options = &arguments.summary_options;
    let Executed { summary, stored, place, failure } =
        execute(settings, Some(&directory), baseline)?;
    // Print the summary even if it could not be saved.
    let exit = options.print(summary, baseline, &stored, place);
    if failure.is_none() {
        options.note_missed_bugs(&arguments.options.bug, &stored);
    }
    Ok(failure.map_or(exit, |failure| failure.worst(exit)))
}

/// A campaign whose runs have ended.
pub(super) struct Executed<'a> {
    pub(super) summary: Summary,
    pub(super) stored: Stored,
    pub(super) place: Place<'a>,
    /// The exit code for a signal that has stopped the campaign, or for a file that was not saved.
    pub(super) failure: Option<Exit>,
}

/// Runs a campaign and shows its progress. With a `directory`, saves its runs and its page there.
pub(super) fn execute<'a>(
    settings: &CampaignSettings,
    directory: Option<&'a Path>,
    baseline: Option<&Summary>,
) -> anyhow::Result<Executed<'a>> {
    let campaign = match directory {
        Some(directory) => Campaign::open(settings, directory)?,
        None => Campaign::unsaved(settings),
    };
    campaign.reuse_notes().iter().for_each(|note| print_stderr!("{note}"));
    let runtime = InterruptibleRuntime::start()?;
    let progress = Progress::begin(&settings.plan, settings.shard, directory);
    let CampaignResult { stored, summary, stage, saved, .. } =
        campaign.run(runtime.environment(&progress))?;
    let signal = runtime.signal_exit_code().filter(|_| stage == Stage::Interrupted);
    let Some(directory) = directory else {
        let place = Place { directory: Path::new(""), has_all_runs: false, page: None };
        return Ok(Executed { summary, stored, place, failure: signal });
    };

    // A shard has only some of the results, so the index page of a sharded campaign is written by
    // `rashomon merge`.
    let has_all_runs = settings.shard == Shard::WHOLE;
    let wider = with_earlier_violations(&stored, directory, settings.known.clone());
    let (on_page, its_runs) = wider.as_ref().map_or((&summary, &stored), |(all, runs)| (all, runs));
    let write_page = || pages::write_index(directory, on_page, baseline, its_runs, stage);
    let page = has_all_runs.then(write_page).flatten();
    let mut failure = signal;
    if let Err(error) = &saved {
        print_error(&**error, None);
        failure =
            Some(signal.map_or(Exit::Infrastructure, |exit| exit.worst(Exit::Infrastructure)));
    }
    if failure.is_some() {
        print_stderr!(
            "to resume, repeat the command with --out {}",
            quote_path(directory.display())
        );
    }
    if on_page.verdict != summary.verdict {
        print_stderr!(
            "warning: the directory's verdict is {}, because of earlier runs that this command left \
             out; see `rashomon report {}`",
            on_page.verdict.as_str(),
            quote_path(directory.display()),
        );
    }
    Ok(Executed { summary, stored, place: Place { directory, has_all_runs, page }, failure })
}

/// Returns the summary and the runs of all of `directory`, if runs outside the plan of `stored` have
/// violations that still count. Any error is left for `rashomon report` to explain.
fn with_earlier_violations(
    stored: &Stored,
    directory: &Path,
    known: KnownIssues,
) -> Option<(Summary, Stored)> {
    if stored.uncounted.is_empty() {
        return None;
    }
    let directories = [directory.to_owned()];
    let (all, summary) =
        Stored::read_all(Loaded::read(directory).ok()?, &directories, known).ok()?;
    all.has_earlier_plans.then(|| (all.linked_summary(summary, &directories), all))
}

/// Where the results of a campaign are.
pub(super) struct Place<'a> {
    pub(super) directory: &'a Path,
    /// Whether the summary is that of the whole directory, and not of one shard or of
    /// directories without a common parent.
    pub(super) has_all_runs: bool,
    /// The page, if one was written.
    pub(super) page: Option<PathBuf>,
}

impl SummaryOptions {
    /// Returns `true` if only text or JSON output is requested.
    pub(super) fn is_text_or_json_only(&self) -> bool {
        self.against.is_none() && self.junit.is_none() && !self.markdown && !self.known.is_given()
    }

    /// Returns whether a JUnit report is requested.
    pub(super) fn has_junit(&self) -> bool {
        self.junit.is_some()
    }

    pub(super) fn is_json(&self) -> bool {
        self.json
    }

    /// Returns the options that a hunt's summary supports, or `None` if `--against` or `--markdown`
    /// is given.
    pub(super) fn hunt_output_options(&self) -> Option<HuntOutput<'_>> {
        let output =
            HuntOutput { json: self.json, junit: self.junit.as_deref(), known: &self.known };
        (self.against.is_none() && !self.markdown).then_some(output)
    }

    /// Returns the options that a comparison supports, or `None` if `--against` or `--known` is given.
    pub(super) fn comparison_formats(&self) -> Option<Formats<'_>> {
        let formats =
            Formats { json: self.json, markdown: self.markdown, junit: self.junit.as_deref() };
        (self.against.is_none() && !self.known.is_given()).then_some(formats)
    }

    /// Loads the summary of the `--against` campaign, if any.
    pub(super) fn baseline(&self) -> anyhow::Result<Option<Summary>> {
        let read = |directory: &PathBuf| {
            if Setup::is_in(directory) {
                bail!("--against needs a campaign, and {} is a comparison", directory.display());
            }
            let paths = std::slice::from_ref(directory);
            let (stored, summary) =
                Stored::read(Loaded::read(directory)?, paths, self.known.issues())?;
            Ok(stored.triage(summary, Shard::WHOLE))
        };
        self.against.as_ref().map(read).transpose()
    }

    /// Outputs `summary` in every requested format, and returns the exit code.
    pub(super) fn print(
        &self,
        summary: Summary,
        baseline: Option<&Summary>,
        stored: &Stored,
        place: Place<'_>,
    ) -> Exit {
        let summary = baseline.into_iter().fold(summary, Summary::against);
        self.output(&self.view(&summary, stored, place), &summary, stored)
    }

    /// Returns the view of `summary`, and saves its entries for a file of known issues.
    pub(super) fn view(&self, summary: &Summary, stored: &Stored, place: Place<'_>) -> SummaryView {
        let mut view = report::view::view(summary, Some(&place.directory.display().to_string()));
        stored.note_earlier_plans(&mut view);
        view.remove_dead_links(place.directory);
        view.page_path = place.page;
        if place.has_all_runs {
            output::save_entries(&mut view, place.directory, &self.known);
        }
        view
    }

    /// Outputs `view` in every requested format, with `json` for `--json`. Returns the exit code.
    pub(super) fn output(
        &self,
        view: &SummaryView,
        json: &impl Serialize,
        stored: &Stored,
    ) -> Exit {
        output::print_view(view, self.json || self.markdown);
        if self.json {
            print_json(json);
        } else if self.markdown {
            print(view.markdown(look().detail));
        }
        let written =
            write_junit(self.junit.as_deref(), &stored.runs(), view.verdict, &view.sentence);
        Exit::from(view.verdict).worst(written)
    }

    /// Prints the command that catches each of the planted `bugs` that no run in `stored` has shown.
    pub(super) fn note_missed_bugs(&self, bugs: &[String], stored: &Stored) {
        // The bug may have been caught and waived.
        if self.known.is_given() {
            return;
        }
        for bug in bugs {
            let runs =
                stored.runs().into_iter().filter(|run| run.record.cell.bug.as_ref() == Some(bug));
            if let Some(worst) = runs.map(|run| Exit::from(run.record.ending)).reduce(Exit::worst) {
                super::zoo::note_if_missed(std::slice::from_ref(bug), worst);
            }
        }
    }
}
