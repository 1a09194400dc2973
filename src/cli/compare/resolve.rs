//! `rashomon compare`: runs one plan against several stores.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{anyhow, bail};
use clap::Args;
use rashomon_campaign::internal::options::repeatable;
use rashomon_checker::consistency::Clocks;
use rashomon_checker::internal::common::text::quote;
use rashomon_harness::internal::directory::store_name::as_given;
use rashomon_harness::internal::notes::note::Note;
use rashomon_harness::internal::planning::capabilities::Capabilities;
use rashomon_harness::internal::planning::request;
use rashomon_harness::internal::planning::request::{
    Nemesis, check_schedule, checked_timeout_ms, random_seed,
};
use rashomon_harness::internal::run_files::version::Versioned;
use rashomon_harness::internal::text::text_file;
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};
use rashomon_report::internal::comparison::page::render;
use rashomon_report::internal::comparison::{format_comparison, markdown, verdicts};
use rashomon_report::internal::document::look::Detail;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::measured_run::{Challenges, MeasuredRun};
use rashomon_search::comparison::plan::{Mode, SharedPlan};
use rashomon_search::comparison::summary::{Candidate, RunLine, StoreSummary};
use rashomon_search::triage::evidence::Line;
use rashomon_search::triage::record::{Cell, Record};
use rashomon_simulator::internal::scenario::tuning::Tuning;

use super::campaign::write_junit;
use super::run_options::RunOptions;
use super::setup::heal;
use super::shared::live_run::{print_new_warnings, run_and_save};
use super::shared::progress::RunCounter;
use super::shared::signals::Signals;
use super::shared::system::{SelectedStore, enter_sandbox};
use super::{
    fail, is_quiet, look, plain_look, print, print_error, print_results, verbosity, write_stderr,
};
use crate::compare::{
    CONTENTION_SUFFIX, DATA_FILE, DELETION_SUFFIX, FurtherRuns, PAGE_FILE, simulate_all,
};
use crate::exit::Exit;

/// Compare the consistency, availability and latency of stores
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
    /// Number of runs per store, with consecutive seeds from --seed
    #[arg(
        long,
        default_value_t = 1,
        value_name = "N",
        conflicts_with = "seeds",
        help_heading = "Workload"
    )]
    runs: u64,
    /// Directory in which runs are saved
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    out: PathBuf,
    /// Print the comparison as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Print the comparison as Markdown on standard output
    #[arg(long, conflicts_with = "json", help_heading = "Output")]
    markdown: bool,
    /// Write a JUnit XML report with a test case for each run that counts
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

/// What a comparison runs.
struct Resolved {
    shared: SharedPlan,
    /// The stores. The next two lists have the same order.
    stores: Vec<SelectedStore>,
    candidates: Vec<Candidate>,
    capabilities: Vec<Capabilities>,
    /// The value of `--schedule`.
    schedule: Option<Schedule>,
    /// Whether each run is followed by a contention run and a run with deletes, which have their own
    /// operations and faults.
    has_challenges: bool,
}

pub(super) fn run(arguments: &CompareArguments) -> Exit {
    let resolved = match resolve_arguments(arguments) {
        Ok(resolved) => resolved,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    let Resolved { shared, stores, candidates, capabilities, schedule, .. } = &resolved;
    let systems: Vec<_> = stores.iter().map(|store| &*store.0).collect();
    let needs_disks = shared.schedule.clone().is_some_and(|it| FaultPlan::Given(it).needs_disks());
    if let Some(exit) = enter_sandbox(&systems, needs_disks, &arguments.out) {
        return exit;
    }
    if schedule.is_some() && arguments.options.plan.nemesis.iter().any(|kinds| kinds != "none") {
        print_stderr!("warning: --nemesis does not apply to `compare` with a --schedule");
    }
    if arguments.options.plan.concurrency.is_some() && shared.full_rate != Some(shared.rate) {
        print_stderr!(
            "note: the rate is only {} per second, because --concurrency limits the client programs; set --rate for another",
            shared.rate
        );
    }
    for store in stores {
        store
            .0
            .properties()
            .setup_notes
            .iter()
            .for_each(|note| print_stderr!("note: {store}: {note}"));
    }
    for (store, candidate) in capabilities.iter().zip(candidates) {
        // A live run reports these notes as its warnings.
        let simulated = arguments.options.sim.then(|| shared.plan_of(candidate, shared.seed));
        let notes = simulated.map_or(Vec::new(), |plan| store.notes(&plan));
        let warnings = notes.into_iter().filter(Note::is_warning);
        let mut notes: Vec<String> = warnings.map(|note| note.text).collect();
        let unknown = schedule.as_ref().and_then(|it| it.check(store.nodes).err());
        notes.extend(unknown.map(|error| format!("some scheduled faults are not tested: {error}")));
        notes.iter().for_each(|note| print_stderr!("note: {}: {note}", candidate.profile.name));
    }
    run_comparison(arguments, &resolved).unwrap_or_else(|error| {
        print_error(&*error, Some("the results recorded so far are in the comparison's directory"));
        Exit::Infrastructure
    })
}

const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(15);
/// Maximum number of operations in a run, all of which are generated before it starts.
const OPERATIONS_MAX: f64 = 10e6;
/// The number of nodes, if all stores support it.
const DEFAULT_NODES: u16 = 5;

/// Returns the cluster size closest to [`DEFAULT_NODES`] that all replicated `stores` support.
fn common_size(stores: &[SelectedStore]) -> anyhow::Result<u16> {
    let sizes_of = |store: &SelectedStore| match store.0.nodes() {
        (_, usual) if store.0.properties().keeps_size => usual..=usual,
        (sizes, _) => sizes,
    };
    let all = stores.iter().map(|store| (store, sizes_of(store)));
    let replicated: Vec<_> = all.filter(|(_, sizes)| *sizes.end() > 1).collect();
    let most_needed = replicated.iter().max_by_key(|(_, sizes)| sizes.start());
    let least_allowed = replicated.iter().min_by_key(|(_, sizes)| sizes.end());
    let Some(((large, needed), (small, allowed))) = most_needed.zip(least_allowed) else {
        return Ok(DEFAULT_NODES);
    };
    let (needed, allowed) = (*needed.start(), *allowed.end());
    if needed > allowed {
        bail!(
            "{large} needs {needed} nodes, but {small} runs with {allowed}: give both stores the \
             same number, with `count` in a store file or with --nodes"
        );
    }
    Ok(DEFAULT_NODES.clamp(needed, allowed))
}

/// Returns the requested workload, or else the first that all stores support.
fn common_workload(
    requested: Option<&String>,
    stores: &[SelectedStore],
    candidates: &[Candidate],
) -> anyhow::Result<WorkloadName> {
    let resolve = |name: &str| {
        let mut workloads = Vec::new();
        for (store, candidate) in stores.iter().zip(candidates) {
            let workload = request::workload(&*store.0, name)?;
            candidate.profile.check_workload(workload)?;
            store.0.permits(workload)?;
            workloads.push(workload);
        }
        match workloads[0] {
            first if first.commands().is_some() => Err(anyhow!(
                "compare measures operations, so it cannot run commands; use `rashomon campaign`"
            )),
            first if workloads.iter().any(|it| *it != first) => {
                Err(anyhow!("the stores define the workload {name} with different models"))
            }
            first => anyhow::Ok(first),
        }
    };
    let names = stores[0].0.properties().own_workloads.into_iter().map(|it| it.name);
    let mut names = WorkloadName::all().map(|it| it.name).chain(names);
    match requested {
        Some(name) => resolve(name),
        None => names
            .find_map(|it| resolve(it).ok())
            .map_or_else(|| resolve(WorkloadName::default().name), Ok),
    }
}

fn resolve_arguments(arguments: &CompareArguments) -> anyhow::Result<Resolved> {
    let mut options = arguments.options.clone();
    options.split_stores();
    options.store.splice(..0, arguments.stores.iter().cloned());
    if options.store.is_empty() {
        options.store = vec!["raft".into(), "eventual".into()];
    }
    let stores = options.stores()?;
    let nodes = options.plan.nodes.map_or_else(|| common_size(&stores), Ok)?;
    let (mut candidates, mut capabilities): (Vec<Candidate>, Vec<_>) = Default::default();
    for selected in &stores {
        let name = selected.to_string();
        if candidates.iter().any(|known| known.profile.name == name) {
            bail!("the store {name} is listed twice");
        }
        let is_single_node = *selected.0.nodes().0.end() == 1;
        let store = Capabilities::of(&*selected.0, (!is_single_node).then_some(nodes))?;
        let expect = options.expectation(selected)?;
        candidates.push(Candidate {
            profile: store.profile.clone(),
            nodes: store.nodes,
            expect,
            client_programs: None,
        });
        capabilities.push(store);
    }
    Capabilities::check_together(&capabilities)?;
    let workload = common_workload(options.plan.workload.first(), &stores, &candidates)?;
    let schedule = options.plan.schedule.take().map(|steps| steps.for_all_stores()).transpose()?;
    let has_challenges = schedule.is_none() && workload.is_default();
    options.plan.workload.resize(1, workload.name.to_owned());
    let time = *options.plan.time_limit.get_or_insert(DEFAULT_TIME_LIMIT);
    let request = options.request(&stores[0])?;
    if !(Duration::from_secs(1)..=Duration::from_secs(3600)).contains(&time) {
        bail!("--time-limit must be between 1s and 1h");
    }
    let runs =
        options.plan.seeds.as_ref().map_or(arguments.runs, |seeds| seeds.end() - seeds.start() + 1);
    if !(1..=100_000).contains(&runs) {
        bail!("--runs or --seeds must give from 1 to 100000 runs");
    }
    if let (Some(schedule), Some(largest)) =
        (&schedule, candidates.iter().max_by_key(|it| it.nodes))
    {
        check_schedule(schedule, &largest.profile, largest.nodes, time)?;
        if options.sim {
            schedule.check_simulated().map_err(|why| anyhow!("--schedule: {why}"))?;
        }
        capabilities.iter().try_for_each(|store| store.check_directives(schedule))?;
        Capabilities::check_faults_of_any(&capabilities, schedule)?;
    }
    let mut nemesis = match request.nemesis {
        Some(Nemesis::Kinds(kinds)) => kinds,
        Some(_) => bail!("--nemesis swarm does not apply to `compare`; name the kinds"),
        None => FaultKinds([FaultKind::Partition].into()),
    };
    if nemesis.0.len() == FaultKind::ALL.len() {
        nemesis.0.remove(&FaultKind::Membership);
    }
    if nemesis.0.contains(&FaultKind::Membership) {
        bail!("--nemesis membership: compare does not support membership changes");
    }
    // Partitions are the default, and a store without links runs the default without faults.
    let is_supported = |kind: &&FaultKind| {
        **kind == FaultKind::Partition
            || capabilities.iter().any(|it| it.why_unsupported(&kind.leader_fault()).is_none())
            || **kind == FaultKind::Disk && capabilities.iter().any(Capabilities::can_trace)
    };
    // The command that repeats `--nemesis all` lists every kind except membership.
    let is_requested = schedule.is_none() && nemesis.0.len() < FaultKind::ALL.len() - 1;
    if let Some(kind) = nemesis.0.iter().find(|kind| is_requested && !is_supported(kind)) {
        bail!("--nemesis {}: not supported by any of the stores", kind.name());
    }
    let timeouts =
        stores.iter().map(|store| store.0.properties().operation_timeout.as_millis() as u64);
    let longest = timeouts.fold(Plan::OPERATION_TIMEOUT_MS, u64::max);
    let random = FaultPlan::Drawn { kinds: nemesis.clone(), swarm: false, seed: 0, time, nodes };
    let timed = random.schedule_at(request.nemesis_interval).map_err(anyhow::Error::msg)?;
    let mut shared = SharedPlan {
        workload,
        nemesis,
        schedule: schedule.clone().or(timed),
        roam: request.roam,
        nodes,
        concurrency: request.concurrency,
        rate: request.rate,
        full_rate: Some(request.rate),
        time_limit_s: time.as_secs_f64(),
        operation_timeout_ms: request.operation_timeout.map_or(Ok(longest), checked_timeout_ms)?,
        seed: options.plan.seed_range().map_or_else(random_seed, |seeds| *seeds.start()),
        runs,
    };
    for (store, candidate) in stores.iter().zip(&mut candidates) {
        // The store's own workload runs in a closed loop, without a pool.
        if store.0.properties().has_client_processes && workload.custom().is_none() {
            let pool = options.plan.concurrency.unwrap_or(shared.program_pool());
            candidate.client_programs = Some(pool);
            if options.plan.rate.is_none() {
                shared.rate = shared.rate.min(shared.rate_sustained_by(pool));
            }
        }
    }
    if shared.rate * shared.time_limit_s > OPERATIONS_MAX {
        bail!(
            "a run of a comparison has at most {OPERATIONS_MAX} operations; lower --rate or --time-limit"
        );
    }
    Ok(Resolved { shared, stores, candidates, capabilities, schedule, has_challenges })
}

fn run_comparison(arguments: &CompareArguments, resolved: &Resolved) -> anyhow::Result<Exit> {
    let (options, Resolved { shared, candidates, has_challenges, .. }) =
        (&arguments.options, resolved);
    heal::clean_up_earlier_runs(&arguments.out);
    let name = format!("compare-{}", shared.seed);
    let directory = RunDir::create(&arguments.out, &name, SystemTime::now());
    let out = arguments.out.display();
    let directory =
        directory.map_err(|error| anyhow!("cannot create a directory in {out}: {error}"))?;
    let place = directory.path();
    let mode = if options.sim { Mode::Sim } else { Mode::Live };
    let mut missing_contention = Vec::new();
    let (summaries, mut exit) = match mode {
        Mode::Sim => {
            let further =
                FurtherRuns { contention: *has_challenges, deletion: *has_challenges, probe: true };
            let simulated = simulate_all(shared, candidates, Some(place), further, Tuning::Default);
            let (summaries, unsaved) = simulated?;
            unsaved.iter().for_each(|error| print_error(&**error, None));
            (summaries, if unsaved.is_empty() { Exit::Valid } else { Exit::Infrastructure })
        }
        Mode::Live => run_on_real_processes(options, resolved, place, &mut missing_contention)?,
    };
    if summaries.is_empty() {
        return Ok(exit);
    }
    let reproduce = reproduce_command(options, resolved);
    let mut comparison = Comparison::new(mode, shared.clone(), reproduce, summaries);
    comparison.missing_contention = missing_contention;
    for name in candidates.iter().map(|candidate| as_given(&candidate.profile.name)) {
        if comparison.standings.iter().all(|store| store.name != name) {
            comparison.missing_stores.push(name.to_owned());
        }
    }
    let (data, page) = (place.join(DATA_FILE), place.join(PAGE_FILE));
    // With `--json` or `--markdown`, the text goes to standard error, which may not be a terminal.
    let look = if arguments.json || arguments.markdown { plain_look() } else { look() };
    let mut text = format_comparison(&comparison, &look);
    let saved = text_file::replace(&data, Versioned::new(&comparison).to_pretty_json())
        .and_then(|()| text_file::replace(&page, render(&comparison, place)));
    match saved {
        Ok(()) if look.detail == Detail::Quiet => {}
        Ok(()) => text += look.labelled_command("report", &page.display().to_string()),
        Err(error) => {
            print_stderr!("error: cannot write the report to {}: {error}", place.display());
            exit = exit.worst(Exit::Infrastructure);
        }
    }
    if arguments.json {
        write_stderr(text);
        print_results(&comparison);
    } else if arguments.markdown {
        write_stderr(text);
        print(markdown(&comparison));
    } else {
        print(text);
    }
    let written = write_comparison_junit(arguments.junit.as_deref(), &comparison);
    Ok(exit.worst(comparison.verdict().into()).worst(written))
}

/// Writes the runs of `comparison` as JUnit XML to `path`, if given.
fn write_comparison_junit(path: Option<&Path>, comparison: &Comparison) -> Exit {
    let plan = &comparison.plan;
    let mut lines: Vec<Line> = Vec::new();
    for store in &comparison.standings {
        // A further run that is undecided may not count against its store.
        let counts = |run: &RunLine| store.verdict.worst(run.verdict) == store.verdict;
        for (run, kind) in store.all_runs().filter(|(run, _)| counts(run)) {
            let cell = Cell {
                store: store.label.clone(),
                bug: None,
                workload: format!("{}{kind}", plan.workload),
                faults: plan
                    .schedule
                    .as_ref()
                    .map_or(plan.nemesis.to_string(), |_| "schedule".into()),
            };
            let (why, command) = (run.why.clone(), comparison.reproduce.clone());
            lines.push(Record::new(&cell, run.seed, run.verdict.into(), why, command).into());
        }
    }
    let reasons = Vec::from_iter(verdicts(comparison).into_iter().map(|(_, why)| why));
    write_junit(path, &Vec::from_iter(&lines), comparison.verdict().into(), &reasons.join("; "))
}

/// Runs every store on real processes, one after the other. Returns their summaries and the worst
/// exit code of any run. A store that fails does not stop the others. A signal ends the current
/// run, and the runs recorded up to then are compared. Adds each store that lacks one of its
/// further runs to `missing_contention`.
fn run_on_real_processes(
    options: &RunOptions,
    Resolved { shared, stores, candidates, capabilities, has_challenges, .. }: &Resolved,
    place: &Path,
    missing_contention: &mut Vec<String>,
) -> anyhow::Result<(Vec<StoreSummary>, Exit)> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (signals, stop) = runtime.block_on(async { Signals::listen() });
    let (mut summaries, mut worst) = (Vec::new(), Exit::Valid);
    let deletion_plan = |index: usize, seed: u64| {
        let system = &stores[index].0;
        let mut plan = shared.deletion_plan_of(&candidates[index], &capabilities[index], seed)?;
        if system.properties().has_unstated_clocks {
            // The store may keep concurrent values, of which a delete reveals an older one.
            plan.guarantees.clocks = Clocks::Unknown;
        }
        let can_delete = !system.properties().unsuited_to_hunts.contains(&plan.workload.name)
            && system.permits(plan.workload).is_ok();
        (*has_challenges && can_delete).then_some(plan)
    };
    let deletion_runs =
        (0..stores.len()).filter_map(|index| deletion_plan(index, shared.seed)).count();
    let runs_per_seed = stores.len() * (1 + usize::from(*has_challenges)) + deletion_runs;
    let progress = RunCounter::begin(shared.runs * runs_per_seed as u64, place);
    let names = RunDir::distinct_names(candidates.iter().map(|candidate| &*candidate.profile.name));
    for (index, name) in names.into_iter().enumerate() {
        let (store, candidate, capabilities) =
            (&stores[index], &candidates[index], &capabilities[index]);
        let mut summary = StoreSummary::new(candidate, shared.workload);
        for seed in shared.seeds().take_while(|_| !*stop.borrow()) {
            let name = if shared.runs == 1 { name.clone() } else { format!("{name}-{seed}") };
            let run = |plan: Plan, suffix: &str| {
                let unstated_clocks = store.0.properties().has_unstated_clocks
                    && plan.guarantees.clocks != Clocks::Unknown;
                let plan = Plan { unstated_clocks, ..plan };
                let directory = RunDir::open(place.join(name.clone() + suffix));
                let runner = Runner::new(&*store.0, &plan)
                    .stop_on(stop.clone())
                    .recovery_timeout(options.plan.recovery.timeout)
                    .with_probe(suffix.is_empty())
                    .waive(capabilities.comparison_waiver(&plan));
                let load = match suffix {
                    CONTENTION_SUFFIX => " under contention",
                    DELETION_SUFFIX => " with deletes",
                    _ => "",
                };
                progress.on_run_started(format!("{}{load}, seed {seed}", as_given(&plan.store)));
                let is_narrated = verbosity() == Detail::Verbose;
                runtime.block_on(run_and_save(runner, &plan, &directory, &signals, is_narrated))
            };
            let (finished, exit) = run(shared.plan_of(candidate, seed), "");
            worst = worst.worst(exit);
            let Some(finished) = finished else { break };
            // Otherwise the warnings are printed below the table.
            if is_quiet() {
                print_new_warnings(&finished.judged.results, false);
            }
            let deletion = deletion_plan(index, seed);
            let planned_runs = usize::from(*has_challenges) + usize::from(deletion.is_some());
            let mut challenge = |plan: Plan, suffix: &str| {
                if finished.failure.is_some() || *stop.borrow() {
                    return None;
                }
                let (finished, exit) = run(plan, suffix);
                // The summary decides whether an undecided run counts.
                worst = if exit == Exit::Unknown { worst } else { worst.worst(exit) };
                finished.map(|it| it.judged)
            };
            let contention =
                has_challenges.then(|| shared.contention_plan_of(candidate, capabilities, seed));
            let challenges = Challenges {
                contention: contention.and_then(|plan| challenge(plan, CONTENTION_SUFFIX)),
                deletion: deletion.and_then(|plan| challenge(plan, DELETION_SUFFIX)),
            };
            let finished_runs = challenges.contention.iter().chain(&challenges.deletion).count();
            let is_cut = finished_runs < planned_runs || *has_challenges && *stop.borrow();
            if is_cut && !missing_contention.contains(&summary.name) {
                missing_contention.push(summary.name.clone());
            }
            summary.add_with_challenges(MeasuredRun::new(finished.judged), &challenges);
            summary.add_probe(finished.probe.as_ref());
        }
        if !summary.runs.is_empty() {
            summaries.push(summary.finished(shared));
        }
    }
    progress.end();
    Ok((summaries, signals.exit().map_or(worst, |signal| signal.worst(worst))))
}

/// Returns the command that repeats the comparison.
fn reproduce_command(options: &RunOptions, resolved: &Resolved) -> String {
    let Resolved { shared, stores, candidates, schedule, .. } = resolved;
    let SharedPlan { workload, nodes, rate, time_limit_s, runs, seed, .. } = shared;
    let mut words = vec!["rashomon compare".to_owned()];
    words.extend(stores.iter().map(quote));
    words.extend(options.sim.then(|| "--sim".into()));
    words.push(format!("--workload {}", quote(workload)));
    words.push(schedule.as_ref().map_or(format!("--nemesis {}", shared.nemesis), |schedule| {
        let steps = format!("seed {}; {}", schedule.seed(), schedule.folded_lines().join("; "));
        format!("--schedule {}", quote(steps))
    }));
    words.push(format!("--nodes {nodes}"));
    // Naming either default would change the load of a store that has client programs.
    words.extend(options.plan.concurrency.map(|clients| format!("--concurrency {clients}")));
    words.extend((shared.full_rate == Some(*rate)).then(|| format!("--rate {rate}")));
    words.push(format!("--time-limit {time_limit_s}s --runs {runs} --seed {seed}"));
    words.extend(shared.roam.then(|| "--roam".into()));
    for (flag, time) in [
        ("--operation-timeout", options.plan.operation_timeout),
        ("--recovery-timeout", options.plan.recovery.timeout),
        ("--nemesis-interval", options.plan.nemesis_interval),
    ] {
        words.extend(time.map(|time| format!("{flag} {}s", time.as_secs_f64())));
    }
    for (store, candidate) in stores.iter().zip(candidates) {
        let expected = candidate.expect.iter().map(|guarantees| format!("{store}={guarantees}"));
        words.extend(expected.map(|value| format!("--expect {}", quote(value))));
    }
    words.join(" ")
}
