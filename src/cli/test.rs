//! `rashomon test`: one run against a system, from nothing to a verdict; and `rashomon again`, the same run
//! once more.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::Args;
use rashomon_checker::consistency::FINAL_READS;
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::Plan;
use rashomon_harness::results::Results;
use rashomon_harness::run::Recovery;
use rashomon_harness::run::live::{Tally, run as run_live};
use rashomon_harness::run::nanoseconds;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::workload::WorkloadName;
use rashomon_nemesis::{FaultKinds, FaultPlan, ParseError, Schedule};
use rashomon_report::save;
use rashomon_report::terminal::{self, Look};
use tokio::sync::watch;

use super::heal;
use super::progress::Progress;
use super::signals::Signals;
use super::system::{self, Chosen};
use super::{complain, duration, look, print, print_json, tell_text};
use crate::exit::Exit;
use crate::monitor::Monitor;

/// Run a cluster, break it, and judge what its clients saw
#[derive(Clone, Debug, Args)]
#[command(disable_version_flag = true)]
pub(super) struct TestArguments {
    /// The system to test, with its settings, as in eventual:r=2,w=2, or a file such as store.toml; see
    /// `rashomon list stores`
    #[arg(long, default_value = "raft", help_heading = "Store")]
    store: Chosen,
    /// The program that is each client of such a file's store, as in './client.py {address}'
    #[arg(long, value_name = "COMMAND", help_heading = "Store")]
    client: Option<String>,
    /// Your own configuration of a database; the same as its setting config=FILE
    #[arg(long, value_name = "FILE", help_heading = "Store")]
    config: Option<String>,
    /// The program of another version of a database; the same as its setting program=PATH
    #[arg(long = "version", value_name = "PATH", help_heading = "Store")]
    program: Option<String>,
    /// Number of nodes; if not given, the store's usual number
    #[arg(long, value_parser = system::count, help_heading = "Store")]
    nodes: Option<u16>,
    /// A bug to plant in a built-in store, such as stale-read; see `rashomon list bugs`
    #[arg(long, value_name = "NAME", help_heading = "Store")]
    bug: Option<String>,
    /// What the clients do; if not given, register, or the first workload that the store can have
    #[arg(long, value_parser = system::workload(), help_heading = "Workload")]
    workload: Option<WorkloadName>,
    /// Number of clients that work at the same time
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    concurrency: u16,
    /// Operations per second, all clients together
    #[arg(long, default_value_t = 200.0, value_parser = rate, help_heading = "Workload")]
    rate: f64,
    /// How long the clients work, such as 30s or 2h
    #[arg(long, default_value = "20s", value_parser = duration::parse, help_heading = "Workload")]
    time_limit: Duration,
    /// Let clients change their node with each operation
    #[arg(long, help_heading = "Workload")]
    roam: bool,
    /// Kinds of fault, with commas; all, none, or swarm for a mixture; see `rashomon list faults`
    #[arg(long, value_name = "KINDS", help_heading = "Faults")]
    nemesis: Option<Nemesis>,
    /// Faults at given times, as in 'at 2s cut leader | rest; at 4s heal', or a file with such steps
    #[arg(long, value_name = "STEPS", value_parser = system::schedule, conflicts_with = "nemesis", help_heading = "Faults")]
    schedule: Option<Schedule>,
    /// Partition each client together with its home node
    #[arg(long, help_heading = "Faults")]
    client_links: bool,
    /// Let every node write a trace with vector clocks; see `rashomon trace`
    #[arg(long, help_heading = "Output")]
    trace_nodes: bool,
    /// End the run as unknown when its nodes and the test take more memory than this; if not given, 8192
    #[arg(long, value_name = "MIB")]
    memory_limit: Option<u32>,
    /// Seed of operations and faults; drawn if not given
    #[arg(long, value_parser = seed)]
    seed: Option<u64>,
    /// Judge by these guarantees instead of the store's own; see `rashomon list guarantees`
    #[arg(long, value_name = "GUARANTEES", help_heading = "Store")]
    expect: Option<Guarantees>,
    #[command(flatten)]
    output: Output,
}

/// What becomes of a run.
#[derive(Clone, Debug, Args)]
pub(super) struct Output {
    /// Directory for runs
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    out: PathBuf,
    /// Print the results as JSON on standard output
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Judge the history while the run goes on, and end it at the first violation
    #[arg(long)]
    until_violation: bool,
}

/// Repeat a run with every choice that it was made with
#[derive(Debug, Args)]
pub(super) struct AgainArguments {
    /// The run's directory, such as runs/latest, or its plan.toml
    #[arg(value_name = "RUN")]
    run: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// Which kinds of fault a run has.
#[derive(Clone, Debug, PartialEq)]
enum Nemesis {
    /// These.
    These(FaultKinds),
    /// A mixture that the seed draws.
    Swarm,
}

impl FromStr for Nemesis {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "swarm" => Ok(Nemesis::Swarm),
            _ => text.parse().map(Nemesis::These),
        }
    }
}

impl TestArguments {
    /// The store with the settings that options stand for.
    fn store(&self) -> Result<Chosen, Box<dyn std::error::Error>> {
        let mut store = self.store.clone();
        for (option, name, path) in [
            ("--config takes the file of a database", "config", &self.config),
            ("--version takes the path of a database's program", "program", &self.program),
        ] {
            if let Some(path) = path {
                store = store
                    .with(&format!("{name}={path}"))
                    .map_err(|error| format!("{option}: {error}"))?;
            }
        }
        match &self.client {
            Some(client) => store.with_client(client),
            None => Ok(store),
        }
    }

    /// The same with this seed.
    pub(super) fn with_seed(&self, seed: u64) -> Self {
        TestArguments { seed: Some(seed), ..self.clone() }
    }
}

pub(super) fn rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.01..=100_000.0).contains(&rate) => Ok(rate),
        _ => Err("it must be a number from 0.01 to 100000".into()),
    }
}

/// Reads a seed.
pub(super) fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("it must be a whole number from 0 to {}", u64::MAX))
}

/// The longest run that can be asked for: a year.
const TIME_LIMIT_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

pub(super) fn run(mut arguments: TestArguments) -> Exit {
    arguments.store = match arguments.store() {
        Ok(store) => store,
        Err(error) => {
            complain(&*error, None);
            return Exit::Usage;
        }
    };
    let (store, output) = (arguments.store.clone(), arguments.output.clone());
    match plan(arguments) {
        // In a sandbox the command begins again, so nothing is said before.
        Ok((plan, left_out)) => {
            store.enter_sandbox(plan.faults.needs_disks()).unwrap_or_else(|| {
                if !left_out.0.is_empty() {
                    tell!("--nemesis all: without {left_out}, which {store} cannot have");
                }
                carry_out(&plan, &output)
            })
        }
        Err(error) => {
            complain(&*error, None);
            Exit::Usage
        }
    }
}

/// Repeats a run from its plan, or from its scenario if it was simulated.
pub(super) fn again(arguments: &AgainArguments) -> Exit {
    let run = &arguments.run;
    if let Some(error) = comparison(run) {
        complain(&*error, None);
        return Exit::Usage;
    }
    let scenario = run.join(SCENARIO);
    if scenario.is_file() {
        return super::sim::again(&scenario, arguments.output.json);
    }
    let file = if run.is_dir() { RunDir::open(run).plan() } else { run.clone() };
    match read_plan(&file) {
        Ok((store, plan)) => store
            .enter_sandbox(plan.faults.needs_disks())
            .unwrap_or_else(|| carry_out(&plan, &arguments.output)),
        Err(error) => {
            complain(&*error, Some("name the directory of a run, such as runs/latest"));
            Exit::Usage
        }
    }
}

/// The file of a simulated run from which it is repeated.
const SCENARIO: &str = "scenario.toml";

/// Why the directory of a comparison cannot be repeated, if it is one.
fn comparison(directory: &Path) -> Option<Box<dyn std::error::Error>> {
    directory.join("comparison.json").is_file().then_some(())?;
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_run = |run: &PathBuf| run.join(SCENARIO).is_file() || RunDir::open(run).plan().is_file();
    let first = entries.map(|entry| entry.path()).filter(is_run).min();
    let one = first.map_or(String::new(), |run| format!(", such as {}", run.display()));
    Some(format!("{} is a comparison; repeat one of its runs{one}", directory.display()).into())
}

fn read_plan(file: &Path) -> Result<(Chosen, Plan), Box<dyn std::error::Error>> {
    let text = fs::read_to_string(file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let plan: Plan = toml::from_str(&text)
        .map_err(|error| format!("{} is no plan of a run: {error}", file.display()))?;
    let chosen: Chosen = plan.store.parse()?;
    let (_, profile) = chosen.on(Some(plan.nodes))?;
    chosen.check_bug(plan.bug.as_deref())?;
    profile.check_workload(plan.workload)?;
    system::check_faults(&plan.faults, &profile, plan.nodes, plan.time_limit())?;
    Ok((chosen, plan))
}

/// The plan that is asked for, and the kinds of fault that are left out of `--nemesis all`.
pub(super) fn plan(
    arguments: TestArguments,
) -> Result<(Plan, FaultKinds), Box<dyn std::error::Error>> {
    let TestArguments { store, time_limit, .. } = arguments;
    store.check_bug(arguments.bug.as_deref())?;
    let (nodes, profile) = store.on(arguments.nodes)?;
    let workload = profile.workload(arguments.workload)?;
    if !(Duration::from_secs(1)..=TIME_LIMIT_MAX).contains(&time_limit) {
        return Err("--time-limit must be from a second to a year".into());
    }
    let seed = arguments.seed.unwrap_or_else(|| rand::random_range(0..1_000_000));
    let drawn = |kinds, swarm| FaultPlan::Drawn { kinds, swarm, seed, time: time_limit, nodes };
    let mut left_out = FaultKinds::default();
    let faults = match (arguments.schedule, arguments.nemesis) {
        (Some(given), _) => {
            system::check_schedule(&given, &profile, nodes, time_limit)?;
            FaultPlan::Given(given)
        }
        (None, Some(Nemesis::Swarm)) => drawn(profile.mixed_faults(), true),
        (None, nemesis) => {
            let asked = match nemesis {
                Some(Nemesis::These(asked)) => Some(asked),
                _ => None,
            };
            let (kinds, cannot) = system::faults(&profile, asked)?;
            left_out = cannot;
            drawn(kinds, false)
        }
    };
    let guarantees = match &arguments.expect {
        Some(expect) => Guarantees { clocks: profile.guarantees.clocks, ..expect.clone() },
        None => profile.guarantees.clone(),
    };
    let plan = Plan {
        bug: arguments.bug,
        expected: arguments.expect.is_some(),
        guarantees,
        workload,
        concurrency: arguments.concurrency,
        rate: arguments.rate,
        roam: arguments.roam,
        client_links: arguments.client_links,
        trace_nodes: arguments.trace_nodes,
        memory_limit_mib: arguments.memory_limit,
        faults,
        ..Plan::new(profile, nodes, seed, time_limit)
    };
    Ok((plan, left_out))
}

/// Runs a plan and says what came of it.
pub(super) fn carry_out(plan: &Plan, output: &Output) -> Exit {
    match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(test(plan, output)),
        Err(error) => {
            complain(&error, None);
            Exit::Infrastructure
        }
    }
}

async fn test(plan: &Plan, output: &Output) -> Exit {
    heal::before_a_run(&output.out);
    let directory = match lay_out(plan, &output.out) {
        Ok(directory) => directory,
        Err(error) => {
            let error =
                format!("cannot make a run's directory in {}: {error}", output.out.display());
            complain(
                &*Box::<dyn std::error::Error>::from(error),
                Some("choose another with --out"),
            );
            return Exit::Infrastructure;
        }
    };
    let system = match rashomon_systems::find(&plan.store) {
        Ok(system) => system,
        Err(error) => {
            complain(&error, None);
            return Exit::Usage;
        }
    };
    let (signals, stop) = Signals::listen();
    let (monitor, stop) = monitor(plan, &directory, output.until_violation, stop);
    let ended = stop.clone();
    let tally = Arc::new(Tally::default());
    let progress = Progress::begin(plan, &directory, tally.clone());
    let carried_out = run_live(&*system, plan, &directory, &progress, tally, stop).await;
    progress.end();
    let recovery = match carried_out {
        Ok(Some(recovery)) => recovery,
        Ok(None) => return signals.exit().unwrap_or(Exit::Interrupted),
        Err(error) => {
            complain(&error, Some("what was recorded until then is in the run's directory"));
            return Exit::Infrastructure;
        }
    };
    let stopped_by = signals.received().or_else(|| ended.borrow().then_some(VIOLATION));
    match conclude(monitor, &directory, recovery, stopped_by) {
        Ok(results) => {
            if output.json {
                let plain = Look { detail: look().detail, ..Look::default() };
                tell_text(&terminal::render(&results, &plain));
                print_json(&results);
            } else {
                print(&terminal::render(&results, &look()));
            }
            exit(&results, &signals)
        }
        Err(error) => {
            complain(&*error, None);
            Exit::Bug
        }
    }
}

/// Begins to judge a run. The receiver turns true when `stop` does, and at a violation if that is to end the run.
fn monitor<'a>(
    plan: &'a Plan,
    directory: &'a RunDir,
    until_violation: bool,
    mut stop: watch::Receiver<bool>,
) -> (Monitor<'a>, watch::Receiver<bool>) {
    let (end, ended) = watch::channel(false);
    let stopped = end.clone();
    tokio::spawn(async move {
        if stop.wait_for(|is_stopped| *is_stopped).await.is_ok() {
            stopped.send_replace(true);
        }
    });
    let alarm = move || {
        if until_violation {
            talk!("a violation was found: the work ends");
            end.send_replace(true);
        } else {
            tell!("a violation was found; the run goes on, and Ctrl-C ends it with the report");
        }
    };
    (Monitor::start(plan, directory, until_violation, alarm), ended)
}

/// Makes the directory of a run.
pub(super) fn lay_out(plan: &Plan, out: &Path) -> io::Result<RunDir> {
    // Settings may have whole commands.
    let store: String = plan.store.chars().take(60).collect();
    let name = format!("{store}-{}-{}", plan.workload, plan.seed);
    let directory = RunDir::create(out, &name, SystemTime::now())?;
    let text = toml::to_string_pretty(plan).map_err(io::Error::other)?;
    fs::write(directory.plan(), text)?;
    Ok(directory)
}

/// What has stopped a run with `--until-violation`.
const VIOLATION: &str = "a violation";

fn conclude(
    monitor: Monitor<'_>,
    directory: &RunDir,
    recovery: Recovery,
    stopped_by: Option<&str>,
) -> Result<Results, Box<dyn std::error::Error>> {
    let mut judged = monitor.finish(recovery, stopped_by)?;
    // What is found after the work has stopped nothing.
    let limit = Some(nanoseconds(judged.results.plan.time_limit()));
    let mut events = judged.history.named_events().iter();
    if stopped_by == Some(VIOLATION) && events.any(|it| &*it.f == FINAL_READS && it.time >= limit) {
        judged.results.stopped_by = None;
    }
    save(&judged, directory)?;
    Ok(judged.results)
}

/// A violation is a violation also when the run was stopped early.
fn exit(results: &Results, signals: &Signals) -> Exit {
    let verdict = Exit::from(results.verdict);
    signals.exit().map_or(verdict, |signal| signal.worst(verdict))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::FaultKind;
    use rashomon_stores::catalogue::Store;

    use super::*;
    use crate::cli::{Command, parse};

    const STORES: &[&str] = &[
        "raft",
        "raft:reads=lease,election=2000ms..3000ms",
        "raft:reads=local",
        "paxos:accept=2",
        "single",
        "eventual",
        "eventual:siblings,r=2,w=2,sessions",
    ];

    /// The plan that a printed command stands for.
    fn planned(command: &str) -> Plan {
        // What is quoted holds no quotes.
        let parts = command.split('\'').enumerate().flat_map(|(place, part)| {
            if place % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
        });
        match parse(parts.skip(1).map(str::to_owned)) {
            Ok(Command::Test(arguments)) => plan(*arguments).expect("it can be planned").0,
            other => panic!("{command}: {other:?}"),
        }
    }

    /// The faults of a run: drawn, from a mixture or not, or given step by step.
    fn faults(
        profile: &Profile,
        nodes: u16,
        time: Duration,
    ) -> impl Strategy<Value = FaultPlan> + use<> {
        let possible: Vec<FaultKind> = profile.faults.0.iter().copied().collect();
        let kinds = subsequence(possible.clone(), 0..=possible.len());
        let mixed = profile.mixed_faults();
        (kinds, 0..3, 0u64..1_000).prop_map(move |(kinds, manner, seed)| {
            let kinds = FaultKinds(kinds.into_iter().collect());
            let drawn = |kinds, swarm| FaultPlan::Drawn { kinds, swarm, seed, time, nodes };
            match manner {
                0 => drawn(kinds, false),
                1 => drawn(mixed.clone(), true),
                _ => {
                    let steps = drawn(kinds, false).steps().map(|(_, step)| step).collect();
                    FaultPlan::Given(Schedule::new(seed, steps))
                }
            }
        })
    }

    fn any_plan() -> impl Strategy<Value = Plan> {
        let store = (select(STORES), 3u16..=7, 1_000u64..100_000, any::<[bool; 5]>());
        store.prop_flat_map(
            |(store, nodes, ms, [roam, client_links, trace_nodes, has_bug, expected])| {
                let store: Store = store.parse().expect("there is such a store");
                let nodes = if store.is_alone() { 1 } else { nodes };
                let chosen: Chosen = store.to_string().parse().expect("there is such a store");
                let (_, profile) = chosen.on(Some(nodes)).expect("it runs on so many nodes");
                let fits = |it: &WorkloadName| profile.check_workload(*it).is_ok();
                let workloads = WorkloadName::names().into_iter().filter_map(|it| it.parse().ok());
                let workloads: Vec<WorkloadName> = workloads.filter(fits).collect();
                let bug = store.mutants().next().filter(|_| has_bug).map(|bug| bug.name.to_owned());
                let time = Duration::from_millis(ms);
                let drawn = (select(workloads), faults(&profile, nodes, time));
                let numbers = (1u16..=1_000, 0.01..10_000.0);
                (drawn, numbers).prop_map(move |((workload, faults), (concurrency, rate))| {
                    let seed = match &faults {
                        FaultPlan::Drawn { seed, .. } => *seed,
                        FaultPlan::Given(_) => 77,
                    };
                    Plan {
                        version: env!("CARGO_PKG_VERSION").into(),
                        store: profile.name.clone(),
                        bug: bug.clone(),
                        guarantees: profile.guarantees.clone(),
                        expected,
                        nodes,
                        workload,
                        concurrency,
                        rate,
                        time_limit_s: time.as_secs_f64(),
                        operation_timeout_ms: Plan::OPERATION_TIMEOUT_MS,
                        roam,
                        client_links,
                        trace_nodes,
                        memory_limit_mib: roam.then_some(500),
                        seed,
                        operations: None,
                        faults,
                    }
                })
            },
        )
    }

    /// A fault that etcd cannot have is skipped when its time comes, also if the run is repeated.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_plan_that_could_be_made_can_be_repeated() {
        let steps = "at 1s stall leader by 120ms; at 2s throttle leader at 10%";
        let plan = planned(&format!("rashomon test --store etcd --schedule '{steps}'"));
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(file.path(), toml::to_string_pretty(&plan).expect("a text")).expect("written");
        let (_, read) = read_plan(file.path()).expect("it can be repeated");
        assert_eq!(read, plan);
        let throttled = planned("rashomon test --store etcd --nemesis cpu");
        assert_eq!(throttled.faults.kinds().to_string(), "cpu");
    }

    proptest! {
        #[test]
        fn the_command_of_a_plan_and_its_file_give_the_same_plan(plan in any_plan()) {
            let command = plan.command();
            prop_assert_eq!(&planned(&command), &plan, "{}", command);
            let file = toml::to_string_pretty(&plan).expect("a plan has a text");
            let read: Plan = toml::from_str(&file).expect("its text is read");
            prop_assert_eq!(&read, &plan, "{}", file);
        }
    }
}
