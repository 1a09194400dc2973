//! `rashomon compare`: runs one plan against several stores.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use rashomon_harness::comparison::Comparison;
use rashomon_harness::comparison::plan::{Mode, SharedPlan};
use rashomon_harness::comparison::summary::{Candidate, MeasuredRun, StoreSummary};
use rashomon_harness::format1::with_old_names;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::{self, Capabilities, Plan, check_schedule, random_seed};
use rashomon_harness::run::Runner;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::shell::quote;
use rashomon_harness::version::Versioned;
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule, parse_duration};
use rashomon_report::comparison::text;
use rashomon_report::html::comparison::render;
use rashomon_report::terminal::Detail;
use rashomon_simulator::Tuning;

use super::setup::heal;
use super::shared::live_run::{RecoveryTimeout, print_new_warnings, run_and_save};
use super::shared::signals::Signals;
use super::shared::system::{self, SelectedStore, enter_sandbox};
use super::test::{parse_rate, parse_seed};
use super::{is_quiet, look, print_error, print_results, print_text, printable, write_stderr};
use crate::compare::{CONTENTION_SUFFIX, DATA_FILE, PAGE_FILE, simulate_all};
use crate::exit::Exit;

/// Compare the consistency, availability and latency of stores
#[derive(Debug, Args)]
pub(super) struct CompareArguments {
    /// Stores with their settings, such as raft, raft:reads=local or eventual:r=2,w=2
    #[arg(default_values = ["raft", "eventual"], value_name = "STORE")]
    stores: Vec<SelectedStore>,
    /// Run real processes on this machine (the default)
    #[arg(long, conflicts_with = "sim")]
    live: bool,
    /// Simulate the runs in virtual time; a seed always gives the same result
    #[arg(long)]
    sim: bool,
    /// Number of runs per store, each with a different seed
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    runs: u64,
    /// Check a store against these guarantees instead of those that it claims, such as
    /// eventual=linearizable
    #[arg(long, value_name = "STORE=GUARANTEES", value_parser = parse_expectation)]
    expect: Vec<(SelectedStore, Guarantees)>,
    /// Number of nodes; ignored for single-node stores. Default: 5, or the closest number that all
    /// stores support
    #[arg(long, value_parser = system::parse_node_count, help_heading = "Stores")]
    nodes: Option<u16>,
    /// Operations that the clients perform: one of `rashomon list workloads`, or of the store files.
    /// Default: register, with a second run under contention, or the first that all stores support
    #[arg(long, help_heading = "Workload")]
    workload: Option<String>,
    /// Let clients pick a node for each operation, instead of always using the same node.
    /// Partitions then do not cut clients off from nodes
    #[arg(long, help_heading = "Workload")]
    roam: bool,
    /// Number of concurrent clients
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    concurrency: u16,
    /// Operations per second, over all clients
    #[arg(long, default_value_t = 200.0, value_parser = parse_rate, help_heading = "Workload")]
    rate: f64,
    /// Duration of the workload
    #[arg(long, default_value = "15s", value_parser = parse_duration, help_heading = "Workload")]
    time_limit: Duration,
    /// Comma-separated kinds of fault, or all or none; see `rashomon list faults`
    #[arg(long, default_value = "partition", help_heading = "Faults")]
    nemesis: FaultKinds,
    /// Mean duration of a random fault, and mean time between faults, such as 5s. Default: a fault
    /// every 3 to 4 seconds
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Faults")]
    nemesis_interval: Option<Duration>,
    /// Fault schedule, as a file or as text such as 'at 2s cut leader | rest; at 4s heal'
    #[arg(long, value_name = "STEPS", value_parser = system::parse_schedule, help_heading = "Faults")]
    schedule: Option<Schedule>,
    /// Seed of the first run [default: random]
    #[arg(long, value_parser = parse_seed)]
    seed: Option<u64>,
    #[command(flatten)]
    recovery: RecoveryTimeout,
    /// Directory in which runs are saved
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    out: PathBuf,
    /// Print the comparison as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
}

/// Parses `STORE=GUARANTEES`. Splits at the last `=`, because store settings contain that sign too.
fn parse_expectation(text: &str) -> Result<(SelectedStore, Guarantees), String> {
    let (store, guarantees) = text
        .rsplit_once('=')
        .ok_or("expected STORE=GUARANTEES, such as raft=linearizable or eventual=convergence,no-lost-writes")?;
    let store = store.parse().map_err(|error| format!("{error}"))?;
    Ok((store, guarantees.parse().map_err(|error| format!("{error}"))?))
}

pub(super) fn run(arguments: &CompareArguments) -> Exit {
    let (shared, candidates, capabilities) = match resolve_arguments(arguments) {
        Ok(resolved) => resolved,
        Err(error) => {
            print_error(&*error, None);
            return Exit::Usage;
        }
    };
    let live = arguments.stores.iter().filter(|_| !arguments.sim);
    let live: Vec<_> = live.map(|store| &*store.0).collect();
    let needs_disks = shared.schedule.clone().is_some_and(|it| FaultPlan::Given(it).needs_disks());
    if let Some(exit) = enter_sandbox(&live, needs_disks) {
        return exit;
    }
    for store in &arguments.stores {
        store.0.setup_notes().iter().for_each(|note| print_stderr!("note: {store}: {note}"));
    }
    for (store, candidate) in capabilities.iter().zip(&candidates) {
        // A live run reports these notes as its warnings.
        let simulated = arguments.sim.then(|| shared.plan_of(candidate, shared.seed));
        let mut notes = simulated.map_or(Vec::new(), |plan| store.notes(&plan));
        let unknown = arguments.schedule.as_ref().and_then(|it| it.check(store.nodes).err());
        notes.extend(unknown.map(|error| format!("some scheduled faults are not tested: {error}")));
        notes.iter().for_each(|note| print_stderr!("note: {}: {note}", candidate.profile.name));
    }
    match run_comparison(arguments, shared, &candidates) {
        Ok(exit) => exit,
        Err(error) => {
            print_error(
                &*error,
                Some("the results recorded so far are in the comparison's directory"),
            );
            Exit::Infrastructure
        }
    }
}

type Failure = Box<dyn std::error::Error>;

/// The number of nodes, if all stores support it.
const DEFAULT_NODES: u16 = 5;

/// Returns the cluster size closest to [`DEFAULT_NODES`] that all replicated `stores` support.
fn common_size(stores: &[SelectedStore]) -> u16 {
    let sizes = stores.iter().map(|store| store.0.nodes().0).filter(|sizes| *sizes.end() > 1);
    sizes.fold(DEFAULT_NODES, |nodes, sizes| nodes.clamp(*sizes.start(), *sizes.end()))
}

/// Returns the requested workload, or else the first that all stores support.
fn common_workload(
    arguments: &CompareArguments,
    candidates: &[Candidate],
) -> Result<WorkloadName, Failure> {
    let resolve = |name: &str| {
        let mut workloads = Vec::new();
        for (store, candidate) in arguments.stores.iter().zip(candidates) {
            let workload = plan::workload(&*store.0, name)?;
            candidate.profile.check_workload(workload)?;
            workloads.push(workload);
        }
        match workloads[0] {
            first if first.commands().is_some() => Err(
                "compare measures operations, so it cannot run commands; use `rashomon campaign`"
                    .into(),
            ),
            first if workloads.iter().any(|it| *it != first) => {
                Err(format!("the stores define the workload {name} with different models").into())
            }
            first => Ok::<_, Failure>(first),
        }
    };
    let names = arguments.stores[0].0.own_workloads().into_iter().map(|it| it.name);
    let mut names = WorkloadName::all().map(|it| it.name).chain(names);
    match &arguments.workload {
        Some(name) => resolve(name),
        None => names
            .find_map(|it| resolve(it).ok())
            .map_or_else(|| resolve(WorkloadName::default().name), Ok),
    }
}

impl CompareArguments {
    /// Whether each run is followed by a contention run, which has its own operations and faults.
    fn has_contention(&self, shared: &SharedPlan) -> bool {
        self.workload.is_none()
            && self.schedule.is_none()
            && shared.workload == WorkloadName::default()
    }
}

/// Returns the shared plan, and each store as a candidate and with its capabilities.
fn resolve_arguments(
    arguments: &CompareArguments,
) -> Result<(SharedPlan, Vec<Candidate>, Vec<Capabilities>), Failure> {
    let nodes = arguments.nodes.unwrap_or_else(|| common_size(&arguments.stores));
    if arguments.sim && arguments.recovery.timeout.is_some() {
        return Err(
            "--recovery-timeout applies only to runs on real processes; remove it, or remove --sim"
                .into(),
        );
    }
    let (mut candidates, mut capabilities): (Vec<Candidate>, Vec<_>) = Default::default();
    for selected in &arguments.stores {
        selected.check_settings(None)?;
        let name = selected.to_string();
        if candidates.iter().any(|known| known.profile.name == name) {
            return Err(format!("the store {name} is listed twice").into());
        }
        let is_single_node = *selected.0.nodes().0.end() == 1;
        let store = Capabilities::of(&*selected.0, (!is_single_node).then_some(nodes))?;
        let expect = arguments.expect.iter().find(|(store, _)| store.to_string() == name);
        let expect = expect.map(|(_, guarantees)| guarantees.clone());
        candidates.push(Candidate { profile: store.profile.clone(), nodes: store.nodes, expect });
        capabilities.push(store);
    }
    Capabilities::check_together(&capabilities)?;
    let workload = common_workload(arguments, &candidates)?;
    for (store, _) in &arguments.expect {
        if !candidates.iter().any(|known| known.profile.name == store.to_string()) {
            return Err(format!(
                "--expect {store}=…: {store} is not one of the stores being compared; add it to the list"
            )
            .into());
        }
    }
    if !(Duration::from_secs(1)..=Duration::from_secs(3600)).contains(&arguments.time_limit) {
        return Err("--time-limit must be between 1s and 1h".into());
    }
    if let (Some(schedule), Some(largest)) =
        (&arguments.schedule, candidates.iter().max_by_key(|it| it.nodes))
    {
        check_schedule(schedule, &largest.profile, largest.nodes, arguments.time_limit)?;
        if arguments.sim {
            schedule.check_simulated().map_err(|why| format!("--schedule: {why}"))?;
        }
        capabilities.iter().try_for_each(|store| store.check_directives(schedule))?;
        Capabilities::check_faults_of_any(&capabilities, schedule)?;
    }
    let mut nemesis = arguments.nemesis.clone();
    if nemesis.0.len() == FaultKind::ALL.len() {
        nemesis.0.remove(&FaultKind::Membership);
    }
    if nemesis.0.contains(&FaultKind::Membership) {
        return Err("--nemesis membership: compare does not support membership changes".into());
    }
    // Partitions are the default, and a store without links runs the default without faults.
    let is_supported = |kind: &&FaultKind| {
        **kind == FaultKind::Partition
            || capabilities.iter().any(|it| it.why_unsupported(&kind.leader_fault()).is_none())
            || **kind == FaultKind::Disk && capabilities.iter().any(Capabilities::can_trace)
    };
    // The command that repeats `--nemesis all` lists every kind except membership.
    let is_requested = arguments.schedule.is_none() && nemesis.0.len() < FaultKind::ALL.len() - 1;
    if let Some(kind) = nemesis.0.iter().find(|kind| is_requested && !is_supported(kind)) {
        return Err(format!("--nemesis {}: not supported by any of the stores", kind.name()).into());
    }
    let timeouts = arguments.stores.iter().map(|store| store.0.operation_timeout().as_millis());
    let (kinds, time) = (nemesis.clone(), arguments.time_limit);
    let random = FaultPlan::Drawn { kinds, swarm: false, seed: 0, time, nodes };
    let shared = SharedPlan {
        workload,
        nemesis,
        schedule: arguments.schedule.clone().or(random.schedule_at(arguments.nemesis_interval)?),
        roam: arguments.roam,
        nodes,
        concurrency: arguments.concurrency,
        rate: arguments.rate,
        time_limit_s: arguments.time_limit.as_secs_f64(),
        operation_timeout_ms: timeouts
            .map(|it| it as u64)
            .fold(Plan::OPERATION_TIMEOUT_MS, u64::max),
        seed: arguments.seed.unwrap_or_else(random_seed),
        runs: arguments.runs,
    };
    Ok((shared, candidates, capabilities))
}

fn run_comparison(
    arguments: &CompareArguments,
    shared: SharedPlan,
    candidates: &[Candidate],
) -> Result<Exit, Failure> {
    heal::clean_up_earlier_runs(&arguments.out);
    let name = format!("compare-{}", shared.seed);
    let directory = RunDir::create(&arguments.out, &name, SystemTime::now());
    let out = arguments.out.display();
    let directory =
        directory.map_err(|error| format!("cannot create a directory in {out}: {error}"))?;
    let place = directory.path();
    let mode = if arguments.sim { Mode::Sim } else { Mode::Live };
    let (summaries, mut exit) = match mode {
        Mode::Sim => {
            let simulated = simulate_all(
                &shared,
                candidates,
                Some(place),
                arguments.has_contention(&shared),
                Tuning::Default,
            );
            let (summaries, unsaved) = simulated.map_err(|error| error.to_string())?;
            unsaved.iter().for_each(|error| print_error(&**error, None));
            (summaries, if unsaved.is_empty() { Exit::Valid } else { Exit::Infrastructure })
        }
        Mode::Live => run_on_real_processes(arguments, &shared, candidates, place)?,
    };
    if summaries.is_empty() {
        return Ok(exit);
    }
    let reproduce = reproduce_command(arguments, &shared);
    let comparison = Comparison::new(mode, shared, reproduce, summaries);
    let (data, page) = (place.join(DATA_FILE), place.join(PAGE_FILE));
    let look = look();
    let mut text = text(&comparison, &look);
    let saved = fs::write(data, format!("{:#}", with_old_names(&Versioned::new(&comparison))))
        .and_then(|()| fs::write(&page, render(&comparison, place)));
    match saved {
        Ok(()) if look.detail == Detail::Quiet => {}
        Ok(()) => text += &look.command("report", &page.display().to_string()),
        Err(error) => {
            print_stderr!("error: cannot write the report to {}: {error}", place.display());
            exit = exit.worst(Exit::Infrastructure);
        }
    }
    if arguments.json {
        write_stderr(&printable(&text));
        print_results(&comparison);
    } else {
        print_text(&text);
    }
    Ok(exit.worst(comparison.verdict().into()))
}

/// Runs every store on real processes, one after the other. Returns their summaries and the worst
/// exit code of any run. A store that fails does not stop the others. A signal ends the current
/// run, and the runs recorded up to then are compared.
fn run_on_real_processes(
    arguments: &CompareArguments,
    shared: &SharedPlan,
    candidates: &[Candidate],
    place: &Path,
) -> Result<(Vec<StoreSummary>, Exit), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (signals, stop) = runtime.block_on(async { Signals::listen() });
    let (mut summaries, mut worst) = (Vec::new(), Exit::Valid);
    for (store, candidate) in arguments.stores.iter().zip(candidates) {
        let mut summary = StoreSummary::new(candidate, shared.workload);
        let capabilities = Capabilities::of(&*store.0, Some(candidate.nodes))?;
        for seed in shared.seeds().take_while(|_| !*stop.borrow()) {
            let name = RunDir::file_name(&candidate.profile.name);
            let name = if shared.runs == 1 { name } else { format!("{name}-{seed}") };
            let run = |plan: Plan, suffix: &str| {
                let directory = RunDir::open(place.join(name.clone() + suffix));
                let runner = Runner::new(&*store.0, &plan)
                    .stop_on(stop.clone())
                    .recovery_timeout(arguments.recovery.timeout)
                    .waive(capabilities.comparison_waiver(&plan));
                runtime.block_on(run_and_save(runner, &plan, &directory, &signals))
            };
            let (finished, exit) = run(shared.live_plan_of(&*store.0, candidate, seed), "");
            worst = worst.worst(exit);
            let Some(finished) = finished else { break };
            // Otherwise the warnings are printed below the table.
            if is_quiet() {
                print_new_warnings(&finished.judged.results, false);
            }
            let mut contention = None;
            if arguments.has_contention(shared) && finished.failure.is_none() && !*stop.borrow() {
                let plan = shared.contention_plan_of(candidate, &capabilities, seed);
                let (finished, exit) = run(plan, CONTENTION_SUFFIX);
                worst = if exit == Exit::Unknown { worst } else { worst.worst(exit) };
                contention = finished.map(|it| it.judged);
            }
            summary.add_with_contention(MeasuredRun::new(finished.judged), contention.as_ref());
        }
        if !summary.runs.is_empty() {
            summaries.push(summary.finished(shared));
        }
    }
    Ok((summaries, signals.exit().map_or(worst, |signal| signal.worst(worst))))
}

/// Returns the command that repeats the comparison.
fn reproduce_command(arguments: &CompareArguments, shared: &SharedPlan) -> String {
    let mut command = String::from("rashomon compare");
    for store in &arguments.stores {
        command += &format!(" {}", quote(store));
    }
    if arguments.sim {
        command += " --sim";
    }
    if !arguments.has_contention(shared) {
        command += &format!(" --workload {}", quote(shared.workload));
    }
    command += &format!(
        " --nemesis {} --nodes {} --concurrency {} --rate {} --time-limit {}s --runs {} --seed {}",
        shared.nemesis,
        shared.nodes,
        shared.concurrency,
        shared.rate,
        shared.time_limit_s,
        shared.runs,
        shared.seed,
    );
    if let Some(timeout) = arguments.recovery.timeout {
        command += &format!(" --recovery-timeout {}s", timeout.as_secs_f64());
    }
    if shared.roam {
        command += " --roam";
    }
    if let Some(interval) = arguments.nemesis_interval {
        command += &format!(" --nemesis-interval {}s", interval.as_secs_f64());
    }
    if let Some(schedule) = &arguments.schedule {
        let steps = schedule.folded_lines();
        command += &format!(
            " --schedule {}",
            quote(format!("seed {}; {}", schedule.seed(), steps.join("; ")))
        );
    }
    for (store, guarantees) in &arguments.expect {
        command += &format!(" --expect {}", quote(format!("{store}={guarantees}")));
    }
    command
}
