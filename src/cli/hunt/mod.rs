//! `rashomon hunt`: searches a store for bugs by choosing workloads and faults automatically, and
//! minimises the fault schedule of each violation.

mod format_summary;
pub(crate) mod output;
mod progress;
pub(crate) mod shrink;

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::options::repeatable;
use rashomon_campaign::internal::runner::directory::open_log;
use rashomon_campaign::internal::runner::executor::{CampaignExecutor, ShardRuns};
use rashomon_campaign::internal::runner::jobs::{Job, JobKind};
use rashomon_campaign::internal::runner::limits::{CampaignLimits, jobs_within_file_limit};
use rashomon_campaign::internal::runner::page::RunningPage;
use rashomon_campaign::internal::runner::stored::{Stored, load_hunt};
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::request::{Nemesis, Request};
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::Unsuitable;
use rashomon_nemesis::FaultKinds;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_report::internal::summary::hunt::elapsed;
use rashomon_search::campaign::basis::Basis;
use rashomon_search::campaign::log::Loaded;
use rashomon_search::campaign::plan::{Plan, Shard};
use rashomon_search::campaign::summary::Summary;
use rashomon_search::comparison::plan::Mode;
use rashomon_search::hunt;
use rashomon_search::hunt::scheduler::stores::Stores;
use rashomon_search::hunt::scheduler::{Hunter, Limits};
use rashomon_search::hunt::search_space::Space;
use rashomon_search::triage::known::KnownIssues;
use rashomon_systems::internal::registry;

use super::campaign::interrupts::InterruptibleRuntime;
use super::campaign::{pages, prepare_output_directory, report_failure};
use super::run_options::RunOptions;
use super::shared::known::KnownOption;
use super::shared::system::{SelectedStore, enter_sandbox};
use super::{fail, print_error};
use crate::exit::Exit;
use output::{HuntOutput, report_hunt};
use progress::HuntProgress;

/// Search a store for bugs, and find a short fault schedule that reproduces each
#[derive(Clone, Debug, Args)]
#[command(mut_arg("workload", repeatable))]
pub(super) struct HuntArguments {
    /// The same as --store
    #[arg(value_name = "STORE", conflicts_with = "store")]
    pub(super) store_argument: Option<String>,
    #[command(flatten)]
    pub(super) options: RunOptions,
    /// Stop after this time. Runs in progress get 7 more seconds
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_duration, help_heading = "Limits")]
    time_budget: Duration,
    /// Stop once the first violation has been minimised
    #[arg(long, help_heading = "Limits")]
    until_violation: bool,
    /// Number of concurrent runs. Default: one per CPU, more while CPUs are idle, and at most 8.
    /// Nodes that are already running allow only one
    #[arg(long, value_name = "N", help_heading = "Limits")]
    jobs: Option<NonZeroU16>,
    /// Split the hunt into N shards and execute only shard I, such as 3/64. Combine the results
    /// with `rashomon merge`. See docs/campaigns.md
    #[arg(long, value_name = "I/N", value_parser = super::parse_shard, help_heading = "Limits")]
    shard: Option<Shard>,
    /// Output directory. Repeat the command with the same directory to resume. Default: a new
    /// directory in runs/
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    out: Option<PathBuf>,
    /// Print the summary as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Write a JUnit XML report with a test case for each run, or for each of your tests that failed
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
    #[command(flatten)]
    known: KnownOption,
}

/// Maximum number of concurrent runs, unless `--jobs` is given.
const MAX_DEFAULT_JOBS: usize = 8;
/// The size of the larger clusters in a hunt without `--nodes`.
const USUAL_NODES: u16 = 5;

pub(super) fn run(arguments: &HuntArguments) -> Exit {
    let resolved = search_space(arguments).and_then(|(store, stores, space)| {
        let limit = Capabilities::of(stores.own(), arguments.options.plan.nodes)?
            .job_limit(arguments.jobs)?;
        Ok((store, stores, space, limit))
    });
    let (store, stores, space, limit) = match resolved {
        Ok(resolved) => resolved,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    // Entering the sandbox re-executes the command, so print nothing before this point: it would
    // appear twice.
    let out = arguments.out.as_deref().unwrap_or(Path::new("runs"));
    enter_sandbox(&[&*store.0], false, out).unwrap_or_else(|| {
        store.0.properties().setup_notes.iter().for_each(|note| print_stderr!("note: {note}"));
        limit.iter().for_each(|(_, note)| print_stderr!("note: {note}"));
        let jobs = limit.map(|(jobs, _)| jobs).or(arguments.jobs);
        run_hunt(&HuntArguments { jobs, ..arguments.clone() }, stores, space)
            .unwrap_or_else(|error| report_failure(&error))
    })
}

/// Returns the selected store, its variants, and the settings, workloads and faults that the hunt
/// can choose from.
fn search_space(arguments: &HuntArguments) -> anyhow::Result<(SelectedStore, Stores, Space)> {
    let options = &arguments.options;
    let store = options.stores()?.remove(0);
    let request = options.request(&store)?;
    if request.expect.is_some() {
        let why =
            "it checks each variant of the store against its own claims; use `rashomon campaign`";
        bail!("--clocks applies to `hunt` only for a store file: {why}");
    }
    if request.seed > Some(u32::MAX.into()) {
        bail!("--seed: a hunt's seed is at most {}", u32::MAX);
    }
    let find = |name: &str| registry::find(name).map_err(|it| Unsuitable(it.to_string()));
    let stores = Stores::of(store.0.clone(), request.bug.as_deref(), find)?;
    let mut space = stores.space_of_workloads(request.nodes, options.workloads(&*store.0)?)?;
    match &request.nemesis {
        Some(Nemesis::Kinds(kinds)) => space = space.with_fault_kinds(kinds)?,
        Some(Nemesis::Upgrade(_)) => {
            bail!("--nemesis upgrade: a hunt upgrades any store with a new version; leave it out");
        }
        Some(_) => bail!("--nemesis: a hunt mixes faults by itself; name their kinds"),
        None => {}
    }
    if let Some(timeout) = request.operation_timeout {
        space = space.with_command_timeout(timeout)?;
    }
    Ok((store, stores, space))
}

/// Returns the plan of the hunt. Its command has every option that a resumed hunt must repeat.
fn hunt_plan(
    arguments: &HuntArguments,
    (store, workloads): (&str, &[WorkloadName]),
    earlier: Option<&Plan>,
) -> Plan {
    let options = &arguments.options;
    // Shards cannot agree on a random seed.
    let unstated = || if arguments.shard.is_some() { 1 } else { rand::random_range(2..1_000_000) };
    let seed = options
        .plan
        .seed
        .map(|seed| seed as u32)
        .or(earlier.and_then(hunt::seed_of))
        .unwrap_or_else(unstated);
    let mut plan = hunt::plan(
        store,
        options.bug.first().map(String::as_str),
        seed,
        arguments.shard.unwrap_or(Shard::WHOLE),
    );
    let command = &mut plan.parts[0].command;
    command.extend(options.plan.nodes.map(|nodes| format!(" --nodes {nodes}")));
    let names = match workloads.iter().any(|it| it.commands().is_some()) {
        true => workloads.iter().map(WorkloadName::to_string).collect(),
        false => options.plan.workload.clone(),
    };
    command.extend(names.iter().map(|name| format!(" --workload {}", quote(name))));
    let kinds = options.plan.nemesis.iter().flat_map(|kinds| kinds.parse::<FaultKinds>());
    command.extend(kinds.map(|kinds| format!(" --nemesis {kinds}")));
    let timeout = options.plan.operation_timeout;
    command.extend(timeout.map(|it| format!(" --operation-timeout {}ms", it.as_millis())));
    if options.sim {
        *command += " --sim";
        plan.manner = Mode::Sim;
    }
    plan
}

fn run_hunt(arguments: &HuntArguments, stores: Stores, space: Space) -> anyhow::Result<Exit> {
    let directory = prepare_output_directory(arguments.out.as_deref(), Path::new("runs"), "hunt")?;
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let earlier = Loaded::plan_in(&directory).ok();
    let (store, workloads) = (stores.own().name(), arguments.options.workloads(stores.own())?);
    let plan = hunt_plan(arguments, (&store, &workloads), earlier.as_ref());
    // A hunt with other options may never repeat a finding that still stands.
    if let Some(earlier) = earlier
        && earlier.parts != plan.parts
    {
        let command = earlier.parts.first().map_or("", |part| &part.command);
        let error = anyhow!(
            "{} holds the results of a different command: `{command}`",
            directory.display()
        );
        print_error(&*error, Some("repeat that command, or choose another directory with --out"));
        return Ok(Exit::Usage);
    }
    let (options, is_simulated) = (&arguments.options, arguments.options.sim);
    // Another --recovery-timeout must not supersede the findings either.
    let basis = Basis::of(&plan.parts[0], Some((stores.own(), &workloads)), None);
    let (mut log, earlier_runs) = open_log(&directory, &plan, vec![basis], shard)?;
    earlier_runs.reuse_notes(shard).iter().for_each(|note| print_stderr!("{note}"));
    let known = arguments.known.issues();
    let directories = [directory.clone()];
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    let requested =
        arguments.jobs.map(|jobs| usize::from(jobs.get())).or(is_simulated.then_some(1));
    let nodes = options.plan.nodes.unwrap_or(USUAL_NODES);
    let clients = Request::default().concurrency;
    let max_jobs = jobs_within_file_limit(nodes, clients).min(MAX_DEFAULT_JOBS);
    let base_jobs = requested.unwrap_or(cpus.min(max_jobs));
    // Allow more jobs than CPUs, because runs are idle while they wait for elections.
    let jobs = requested.unwrap_or((4 * cpus).min(max_jobs));
    let limits = CampaignLimits::for_hunt(jobs, options.plan.recovery.timeout);
    status!(
        "searching {} for bugs for {}{} with seed {}; results go to {}",
        plan.parts[0].cell.system(),
        elapsed(arguments.time_budget.as_secs_f64()),
        if is_simulated { " of simulated time" } else { "" },
        hunt::seed_of(&plan).unwrap_or_default(),
        directory.display()
    );
    let &HuntArguments { time_budget: budget, until_violation, .. } = arguments;
    let hunt = load_hunt(&plan, &directories, known.clone())?;
    let hunter = Hunter::new(
        stores,
        space,
        hunt,
        Limits { budget, until_violation, base_jobs, is_simulated },
    );
    let jobs = [Job { part: plan.parts[0].clone(), work: JobKind::Hunt(Box::new(hunter)) }];
    let runtime = InterruptibleRuntime::start()?;
    let environment = runtime.environment(&HuntProgress);
    let executor =
        CampaignExecutor::new(&directory, &jobs, limits, KnownIssues::default(), environment);
    let earlier = Loaded::lines(&directory)?;
    let page = RunningPage { directory: &directory, plan: &plan, shard, known: &known };
    let ShardRuns { lines, written, .. } =
        page.rewrite_during(|| executor.run_shard(&plan, shard, Some(&mut log), earlier));
    let signal = runtime.signal_exit_code();
    let stage = pages::last_stage(signal.is_some() || written.is_err());
    let [Job { work: JobKind::Hunt(hunter), .. }] = &jobs else {
        unreachable!("the only job is the hunt")
    };
    let mut stored = Stored::of_hunt(plan, lines, known, hunter.state().clone());
    stored.uncounted = earlier_runs.uncounted_violations(&stored.plan);
    let summary = Summary::of(&stored.plan, shard, &stored.records());
    let saved = written.and_then(|()| match signal {
        None => stored.triage(summary.clone(), shard).complete(&directory, shard),
        Some(_) => Ok(()),
    });
    if let Err(error) = &saved {
        print_error(error, None);
    }
    status!("to continue the hunt, repeat the command with --out {}", quote(directory.display()));
    let output = HuntOutput {
        json: arguments.json,
        junit: arguments.junit.as_deref(),
        known: &arguments.known,
    };
    let page = (shard == Shard::WHOLE).then_some(stage);
    let mut exit = report_hunt(&stored, &summary, &directories, page, output);
    if !arguments.known.is_given() {
        super::zoo::note_if_missed(&options.bug, exit);
    }
    if saved.is_err() {
        exit = exit.worst(Exit::Infrastructure);
    }
    Ok(signal.map_or(exit, |signal| signal.worst(exit)))
}
