//! `rashomon campaign`: executes many runs and summarises them in one verdict.

mod config_file;
pub(super) mod interrupts;
mod jobs;
pub(super) mod output;
pub(super) mod pages;
mod progress;

use std::fs;
use std::num::NonZeroU16;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use rashomon_harness::campaign::{Ending, Loaded, Log, LogError, Plan, Shard, Summary, Triaged};
use rashomon_harness::comparison::plan::Mode;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::triage::Line;
use rashomon_nemesis::parse_duration;
use rashomon_report::campaign as report;

use super::hunt::HuntOutput;
use super::setup::heal;
use super::shared::command_options::CommandOptions;
use super::shared::known::KnownOption;
use super::shared::live_run::RecoveryTimeout;
use super::shared::system;
use super::sim::seeds;
use super::test::parse_rate;
use super::{look, print, print_error, print_json};
pub(super) use crate::campaign_runner::Failure;
use crate::campaign_runner::jobs::{Job, fit_to_stores};
use crate::campaign_runner::{
    CampaignExecutor, CampaignLimits, RunningPage, ShardRuns, Stored, write_violation_reports,
};
use crate::exit::Exit;
use crate::output::OutputKind;
use interrupts::InterruptibleRuntime;
use jobs::{enter_sandbox, expand_jobs};
use progress::Progress;

/// Test many combinations of stores, workloads, faults and seeds
///
/// Runs every combination once per seed, then prints one summary in which the violations are
/// grouped by kind. To resume an interrupted campaign, repeat the command with its directory as
/// --out.
#[derive(Clone, Debug, Args)]
pub(super) struct CampaignArguments {
    /// TOML file whose keys are the names of these options, such as rashomon.toml. Options on the
    /// command line override the file
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Use the deterministic simulator instead of real processes (built-in stores only)
    #[arg(long)]
    sim: bool,
    /// Comma-separated stores to test, such as raft,paxos or eventual:r=2,w=2. Default: raft
    #[arg(long, value_name = "STORES", help_heading = "Runs")]
    store: Vec<String>,
    /// Comma-separated bugs to plant in the built-in stores. Each bug is tested separately, in
    /// every selected store that supports it. See `rashomon list bugs`
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Runs")]
    bug: Vec<String>,
    /// Comma-separated workloads, or `all`. Default: the first custom workload in the store's TOML
    /// file, or else the first built-in workload that the store supports
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Runs")]
    workload: Vec<String>,
    /// Comma-separated fault kinds, as for `rashomon test` or `rashomon sim`. Repeat the option to
    /// test several sets of faults. Default: as for `rashomon test`, or `walk` with --sim
    #[arg(long, value_name = "KINDS", help_heading = "Runs")]
    nemesis: Vec<String>,
    /// Inclusive range of seeds, such as 1..50. Default: 1..10
    #[arg(long, value_name = "RANGE", value_parser = seeds, help_heading = "Runs")]
    seeds: Option<RangeInclusive<u64>>,
    /// Number of runs per seed. Repeating a seed is useful because runs on real processes are not
    /// deterministic. Default: 1
    #[arg(long, value_name = "N", help_heading = "Runs")]
    repeat: Option<NonZeroU16>,
    #[command(flatten)]
    size: RunSizeOptions,
    /// Check these guarantees instead of those that each store claims (not with --sim). See
    /// `rashomon list guarantees`
    #[arg(long, value_name = "GUARANTEES", help_heading = "Runs")]
    expect: Option<Guarantees>,
    #[command(flatten)]
    recovery: RecoveryTimeout,
    /// Number of concurrent runs. Default: half the number of CPUs, or one per CPU with --sim. Nodes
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
    #[command(flatten)]
    commands: CommandOptions,
}

/// Options that set the size and the fault schedule of each run.
#[derive(Clone, Debug, Args)]
pub(super) struct RunSizeOptions {
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = system::parse_node_count, help_heading = "Runs")]
    pub(super) nodes: Option<u16>,
    /// Number of concurrent clients or commands. Default: as for `rashomon test`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Runs")]
    pub(super) concurrency: Option<u16>,
    /// Total operations per second, across all clients. Default: 200, or 100 with --sim
    #[arg(long, value_name = "OPS", value_parser = parse_rate, help_heading = "Runs")]
    pub(super) rate: Option<f64>,
    /// Duration of each run's workload, such as 30s. Default: 20s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Runs")]
    pub(super) time_limit: Option<Duration>,
    /// Time that an operation or command may take. Default: as for `rashomon test`
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Runs")]
    pub(super) operation_timeout: Option<Duration>,
    /// Mean duration of a random fault, and mean time between faults, such as 5s. Default: as for
    /// `rashomon test` or `rashomon sim`
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Runs")]
    pub(super) nemesis_interval: Option<Duration>,
    /// Fault schedule for every run, such as 'at 2s kill leader for 1s', or a file that contains
    /// one
    #[arg(long, value_name = "STEPS", value_parser = system::parse_live_schedule, conflicts_with = "nemesis", help_heading = "Runs")]
    pub(super) schedule: Option<system::ScheduleArgument>,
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
    /// Fills in unset options from those of `file`.
    fn with_defaults_from(self, file: Self) -> Self {
        let prefer_first = |command_line: Vec<String>, other| {
            if command_line.is_empty() { other } else { command_line }
        };
        // Faults given on the command line, with --nemesis or --schedule, replace both of those
        // options in the file. A schedule also replaces the file's interval.
        let file_interval = file.size.nemesis_interval.filter(|_| self.size.schedule.is_none());
        let has_faults = !self.nemesis.is_empty() || self.size.schedule.is_some();
        let (nemesis, schedule) = match has_faults {
            true => (self.nemesis, self.size.schedule),
            false => (file.nemesis, file.size.schedule),
        };
        CampaignArguments {
            file: None,
            commands: self.commands.or(file.commands, !self.workload.is_empty()),
            sim: self.sim || file.sim,
            store: prefer_first(self.store, file.store),
            bug: prefer_first(self.bug, file.bug),
            workload: prefer_first(self.workload, file.workload),
            nemesis,
            seeds: self.seeds.or(file.seeds),
            repeat: self.repeat.or(file.repeat),
            size: RunSizeOptions {
                nodes: self.size.nodes.or(file.size.nodes),
                concurrency: self.size.concurrency.or(file.size.concurrency),
                rate: self.size.rate.or(file.size.rate),
                operation_timeout: self.size.operation_timeout.or(file.size.operation_timeout),
                time_limit: self.size.time_limit.or(file.size.time_limit),
                nemesis_interval: self.size.nemesis_interval.or(file_interval),
                schedule,
            },
            recovery: RecoveryTimeout { timeout: self.recovery.timeout.or(file.recovery.timeout) },
            expect: self.expect.or(file.expect),
            jobs: self.jobs.or(file.jobs),
            time_budget: self.time_budget.or(file.time_budget),
            until_violation: self.until_violation || file.until_violation,
            retries: self.retries.or(file.retries),
            shard: self.shard.or(file.shard),
            out: self.out.or(file.out),
            keep_valid: self.keep_valid || file.keep_valid,
            summary_options: SummaryOptions {
                against: self.summary_options.against.or(file.summary_options.against),
                known: self.summary_options.known.or(file.summary_options.known),
                json: self.summary_options.json || file.summary_options.json,
                markdown: self.summary_options.markdown || file.summary_options.markdown,
                junit: self.summary_options.junit.or(file.summary_options.junit),
            },
        }
    }

    /// Returns `true` if any option selects the runs to execute.
    fn has_run_selection_options(&self) -> bool {
        let lists = [self.store.len(), self.bug.len(), self.workload.len(), self.nemesis.len()];
        self.sim
            || self.seeds.is_some()
            || self.size.schedule.is_some()
            || lists != [0; 4]
            || self.commands.has_commands()
    }

    fn mode(&self) -> Mode {
        if self.sim { Mode::Sim } else { Mode::Live }
    }

    /// Returns the campaign's limits. The time budget starts now.
    fn limits(&self) -> CampaignLimits {
        let default = CampaignLimits::for_campaign(self.mode());
        CampaignLimits {
            jobs: self.jobs.map_or(default.jobs, |jobs| jobs.get().into()),
            deadline: self.time_budget.map(|budget| Instant::now() + budget),
            until_violation: self.until_violation,
            tries: self.retries.map_or(default.tries, |retries| u32::from(retries) + 1),
            keep_valid: self.keep_valid,
            recovery_timeout: self.recovery.timeout,
        }
    }
}

pub(super) fn run(arguments: CampaignArguments) -> Exit {
    let resolved = resolve_arguments(arguments).and_then(|(mut arguments, warning)| {
        let (jobs, mut notes) = expand_jobs(&arguments)?;
        notes.extend(warning);
        notes.extend(fit_to_stores(&jobs, &mut arguments.jobs)?);
        let baseline = arguments.summary_options.baseline()?;
        Ok((arguments, jobs, notes, baseline))
    });
    let (arguments, jobs, notes, baseline) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => {
            print_error(&*error, None);
            return Exit::Usage;
        }
    };
    // Print warnings only inside the sandbox. Entering it re-executes the command, so anything
    // printed earlier would appear twice.
    if let Some(exit) = enter_sandbox(&jobs) {
        return exit;
    }
    notes.iter().for_each(|note| print_stderr!("{note}"));
    run_campaign(&arguments, &jobs, baseline.as_ref())
        .unwrap_or_else(|error| report_failure(&error))
}

/// Prints the error that aborted a campaign, and returns the exit code for it.
pub(super) fn report_failure(error: &Failure) -> Exit {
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
) -> Result<PathBuf, Failure> {
    heal::clean_up_earlier_runs(out.unwrap_or(runs));
    if let Some(out) = out {
        RunDir::open(out).mark_as_latest();
        return Ok(out.to_owned());
    }
    let created = RunDir::create(runs, name, SystemTime::now());
    let failed = |error| format!("cannot create a directory in {}: {error}", runs.display());
    Ok(created.map_err(failed)?.path().into())
}

/// Writes `runs` as JUnit XML to `path`, if given. Returns [`Exit::Valid`] unless that fails.
pub(super) fn write_junit(path: Option<&Path>, runs: &[&Line]) -> Exit {
    let Some(path) = path else { return Exit::Valid };
    if let Some(refusal) = OutputKind::Junit.overwrite_error(path) {
        print_stderr!("error: {refusal}");
        return Exit::Usage;
    }
    if let Err(error) = fs::write(path, report::junit_of_lines(runs)) {
        print_stderr!("error: cannot write {}: {error}", path.display());
        return Exit::Infrastructure;
    }
    Exit::Valid
}

/// Merges in the options of the campaign file, if any, and validates the result. Also returns a
/// warning if the file is empty.
fn resolve_arguments(
    mut arguments: CampaignArguments,
) -> Result<(CampaignArguments, Option<String>), Failure> {
    let mut warning = None;
    if let Some(path) = arguments.file.take() {
        match config_file::read_options(&path)? {
            Some(file) => arguments = arguments.with_defaults_from(file),
            None if arguments.has_run_selection_options() => {
                warning = Some(format!("warning: {} has no options", path.display()));
            }
            None => {
                let name = path.display();
                return Err(format!(
                    "{name} has no options; to use the defaults, omit the file argument"
                )
                .into());
            }
        }
    }
    if arguments.sim && arguments.commands.is_given() {
        return Err("--sim cannot run commands, which need real processes; leave out --sim".into());
    }
    if arguments.sim && arguments.size.operation_timeout.is_some() {
        return Err("--operation-timeout applies only to real processes; leave out --sim".into());
    }
    if arguments.sim && arguments.repeat.is_some() {
        return Err(
            "--repeat cannot be used with --sim, because a simulated seed always gives the same run; use more --seeds instead".into()
        );
    }
    if arguments.sim && (arguments.expect.is_some() || arguments.recovery.timeout.is_some()) {
        return Err("--expect and --recovery-timeout apply only to runs on real processes; remove them, or remove --sim".into());
    }
    Ok((arguments, warning))
}

fn run_campaign(
    arguments: &CampaignArguments,
    jobs: &[Job],
    baseline: Option<&Triaged>,
) -> Result<Exit, Failure> {
    let directory =
        prepare_output_directory(arguments.out.as_deref(), Path::new("runs"), "campaign")?;
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let plan = campaign_plan(arguments, jobs, shard);
    let (log, _) = Log::open(&directory, &plan, shard)?;
    let (limits, known) = (arguments.limits(), arguments.summary_options.known.issues());
    let runtime = InterruptibleRuntime::start()?;
    let earlier = Loaded::lines(&directory)?;
    let progress = Progress::begin(&plan, shard, &directory);
    let environment = runtime.environment(&progress);
    let executor = CampaignExecutor::new(&directory, jobs, limits, known.clone(), environment);
    let page = RunningPage { directory: &directory, plan: &plan, shard, known: &known };
    let ShardRuns { lines, written } =
        page.rewrite_during(|| executor.run_shard(&plan, shard, log, earlier));
    progress.end();
    let mut stored = Stored::of_campaign(plan, lines, known);
    executor.minimise(&mut stored, shard);
    let signal = runtime.signal_exit_code();
    let mut triaged = stored.triage(Summary::of(&stored.plan, shard, &stored.records()), shard);
    // Unlike a time budget, a signal does not say that the runs so far are enough.
    if signal.is_some() && triaged.summary.left_out() > 0 {
        triaged.summary.verdict = triaged.summary.verdict.max(Ending::Unknown);
    }
    let stage = pages::last_stage(signal.is_some() || written.is_err());
    let saved = written.map_err(Failure::from).and_then(|()| {
        if arguments.sim {
            write_violation_reports(&directory, jobs, &triaged.summary)?;
        }
        report::link(&mut triaged.summary, &directory);
        if signal.is_none() { Ok(triaged.summary.complete(&directory, shard)?) } else { Ok(()) }
    });
    // A shard has only some of the results, so the index page of a sharded campaign is written by
    // `rashomon merge`.
    let write_page = || pages::write_index(&directory, &triaged, baseline, &stored, stage);
    let page = (shard == Shard::WHOLE).then(write_page).flatten();
    if let Err(error) = &saved {
        print_error(&**error, None);
    }
    if signal.is_some() || saved.is_err() {
        print_stderr!("to resume, repeat the command with --out {}", quote(directory.display()));
    }
    // Print the summary even if it could not be saved.
    let place = Place { directory: &directory, has_all_runs: shard == Shard::WHOLE, page };
    let mut exit = arguments.summary_options.print(triaged, baseline, &stored.runs(), place);
    if saved.is_err() {
        exit = exit.worst(Exit::Infrastructure);
    }
    Ok(signal.map_or(exit, |signal| signal.worst(exit)))
}

/// Where the results of a campaign are.
pub(super) struct Place<'a> {
    pub(super) directory: &'a Path,
    /// Whether the summary is that of the whole directory, and not of one shard or of several
    /// directories.
    pub(super) has_all_runs: bool,
    /// The page, if one was written.
    pub(super) page: Option<PathBuf>,
}

fn campaign_plan(arguments: &CampaignArguments, jobs: &[Job], shard: Shard) -> Plan {
    let seeds = arguments.seeds.clone().unwrap_or(1..=10);
    Plan {
        schema: Plan::SCHEMA,
        manner: arguments.mode(),
        parts: jobs.iter().map(|job| job.part.clone()).collect(),
        first: *seeds.start(),
        last: *seeds.end(),
        repeat: arguments.repeat.map_or(1, |times| times.get().into()),
        shards: shard.count,
    }
}

impl SummaryOptions {
    /// Returns `true` if only text or JSON output is requested.
    pub(super) fn is_text_or_json_only(&self) -> bool {
        self.against.is_none() && self.junit.is_none() && !self.markdown && !self.known.is_given()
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

    /// Loads the summary of the `--against` campaign, if any.
    pub(super) fn baseline(&self) -> Result<Option<Triaged>, Failure> {
        let read = |directory: &PathBuf| {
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
        summary: Triaged,
        baseline: Option<&Triaged>,
        runs: &[&Line],
        place: Place<'_>,
    ) -> Exit {
        let summary = baseline.into_iter().fold(summary, Triaged::against);
        let mut view = report::view(&summary, Some(&place.directory.display().to_string()));
        view.page_path = place.page;
        if place.has_all_runs {
            output::save_entries(&mut view, place.directory, &self.known);
        }
        output::print_view(&view, self.json || self.markdown);
        if self.json {
            print_json(&summary);
        } else if self.markdown {
            print(&view.markdown(look().detail));
        }
        Exit::from(summary.summary.verdict).worst(write_junit(self.junit.as_deref(), runs))
    }
}
