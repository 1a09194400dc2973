//! `rashomon test`: executes one run against a store and prints the verdict.

use std::error::Error;
use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{ArgAction, Args};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::{Nemesis, Request};
use rashomon_harness::system::Unsuitable;
use rashomon_nemesis::parse_duration;
use rashomon_stores::raft::{Election, ReadMode};
use rashomon_systems::NO_NODES;

use super::print_error;
use super::shared::command_options::CommandOptions;
use super::shared::live_run::{LiveRunOptions, execute_plan};
use super::shared::system::{self, ScheduleArgument, SelectedStore, enter_sandbox};
use crate::exit::Exit;

/// Run a cluster, inject faults, and check the client history
#[derive(Clone, Debug, Args)]
#[command(disable_version_flag = true)]
pub(super) struct TestArguments {
    #[command(flatten)]
    store: StoreOptions,
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = system::parse_node_count, help_heading = "Store")]
    nodes: Option<u16>,
    /// Bug to plant in a built-in store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME", help_heading = "Store")]
    bug: Option<String>,
    /// Client workload with optional settings, such as list-append:keys=8. See `rashomon list
    /// workloads`. Default: the first custom workload in the store's TOML file, or else the first
    /// built-in workload that the store supports
    #[arg(long, help_heading = "Workload")]
    workload: Option<String>,
    /// Number of concurrent clients or commands. Default: 10 clients, 4 of a directory's commands, or
    /// 1 of `-- COMMAND`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    concurrency: Option<u16>,
    /// Total operations per second, across all clients
    #[arg(long, value_name = "OPS", default_value_t = 200.0, value_parser = parse_rate, help_heading = "Workload")]
    rate: f64,
    /// Duration of the workload, such as 30s or 2h
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration, help_heading = "Workload")]
    time_limit: Duration,
    /// Client timeout for one operation. Default: 1s, unless the store sets its own. For a command,
    /// the time that it may take while no fault is active; default: 60s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Workload")]
    operation_timeout: Option<Duration>,
    /// Let clients pick a node for each operation, instead of always using the same node
    #[arg(long, help_heading = "Workload")]
    roam: bool,
    /// Comma-separated fault kinds, or `all`, `none`, or `swarm` for a random mix. See `rashomon
    /// list faults`. Default: partition, or kill if the store cannot be partitioned
    #[arg(long, value_name = "KINDS", help_heading = "Faults")]
    nemesis: Option<Nemesis>,
    /// Mean duration of a random fault, and mean time between faults, such as 5s. Default: a fault
    /// every 3 to 4 seconds
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Faults")]
    nemesis_interval: Option<Duration>,
    /// Fault schedule, such as 'at 2s cut leader | rest; at 4s heal', or a file that contains one
    #[arg(long, value_name = "STEPS", value_parser = system::parse_live_schedule, conflicts_with = "nemesis", help_heading = "Faults")]
    schedule: Option<ScheduleArgument>,
    /// Partition clients too: each client is on the same side of a partition as the node that it
    /// normally uses
    #[arg(long, help_heading = "Faults")]
    client_links: bool,
    /// Record every node's events with vector clocks, for `rashomon trace`
    #[arg(long, help_heading = "Output")]
    trace_nodes: bool,
    /// Stop with an UNKNOWN verdict if the nodes and rashomon together use more memory than this,
    /// in MiB. Default: 8192
    #[arg(long, value_name = "MIB")]
    memory_limit: Option<u32>,
    /// Seed for operations and faults. Default: random
    #[arg(long, value_parser = parse_seed)]
    seed: Option<u64>,
    /// Check these guarantees instead of those that the store claims. See `rashomon list
    /// guarantees`
    #[arg(long, value_name = "GUARANTEES", help_heading = "Store")]
    expect: Option<Guarantees>,
    #[command(flatten)]
    output: LiveRunOptions,
    #[command(flatten)]
    commands: CommandOptions,
    #[arg(short = 'V', action = ArgAction::Version, hide = true)]
    version: (),
}

/// The `--store` option, and the options that are shorthand for store settings.
#[derive(Clone, Debug, Args)]
pub(super) struct StoreOptions {
    /// Store to test: a name with optional settings, such as eventual:r=2,w=2, a TOML file that
    /// describes your own store, such as store.toml, or a Compose file. See `rashomon list stores`.
    /// With your own commands, the default is `none`: they contain the database
    #[arg(long, default_value = "raft", default_value_ifs = ["commands", "command"].map(|it| (it, ArgPredicate::IsPresent, Some(NO_NODES))), help_heading = "Store")]
    store: SelectedStore,
    /// Command that starts each client, such as './client.py {address}'. Only for a store described
    /// by a TOML file
    #[arg(long, value_name = "COMMAND", help_heading = "Store")]
    client: Option<String>,
    /// Configuration file for the database. Shorthand for the store setting config=FILE
    #[arg(long, value_name = "FILE", help_heading = "Store")]
    config: Option<String>,
    /// Path to the database binary. Shorthand for the store setting program=PATH
    #[arg(long = "binary", alias = "version", value_name = "PATH", help_heading = "Store")]
    program: Option<String>,
    /// Deprecated: use --store raft:reads=MODE
    #[arg(long, hide = true)]
    reads: Option<ReadMode>,
    /// Deprecated: use --store raft:election=MIN..MAX
    #[arg(long, hide = true)]
    election: Option<Election>,
}

impl StoreOptions {
    /// Returns the store with these options applied as settings.
    pub(super) fn selected(&self) -> Result<SelectedStore, Box<dyn Error>> {
        let mut store = self.store.with_raft_options(self.reads, self.election)?;
        for (option, name, path) in [
            ("--config takes a database's configuration file", "config", &self.config),
            ("--binary takes the path of a database binary", "program", &self.program),
        ] {
            if let Some(path) = path {
                store = store
                    .with_setting(&format!("{name}={path}"))
                    .map_err(|error| format!("{option}: {error}"))?;
            }
        }
        match &self.client {
            Some(client) => store.with_client(client),
            None => Ok(store),
        }
    }
}

impl TestArguments {
    fn request(&self, store: &SelectedStore) -> Result<Request, Unsuitable> {
        let mut request = Request::default();
        request.nodes = self.nodes;
        request.bug.clone_from(&self.bug);
        let workloads = self.commands.workloads(&*store.0, self.workload.as_slice())?;
        request.workload = workloads.first().copied();
        request.operation_timeout = self.operation_timeout;
        request.concurrency = self.concurrency.unwrap_or(request.default_concurrency(&*store.0));
        request.rate = self.rate;
        request.time_limit = self.time_limit;
        request.roam = self.roam;
        let schedule = self.schedule.as_ref().map(|steps| steps.for_store(store)).transpose()?;
        request.nemesis = schedule.map(Nemesis::Schedule).or(self.nemesis.clone());
        request.nemesis_interval = self.nemesis_interval;
        request.client_links = self.client_links;
        request.trace_nodes = self.trace_nodes;
        request.memory_limit_mib = self.memory_limit;
        request.seed = self.seed;
        // For compatibility with earlier releases, the deprecated `--reads local` is checked for
        // linearizability, although the setting `raft:reads=local` is not.
        let has_local_reads = self.store.reads == Some(ReadMode::Local);
        request.expect = self.expect.clone().or(has_local_reads.then(Guarantees::linearizable));
        Ok(request)
    }
}

pub(super) fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.01..=100_000.0).contains(&rate) => Ok(rate),
        _ => Err("expected a number from 0.01 to 100000".into()),
    }
}

/// Parses a seed.
pub(super) fn parse_seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected a whole number from 0 to {}", u64::MAX))
}

pub(super) fn run(arguments: &TestArguments) -> Exit {
    let planned = arguments.store.selected().and_then(|store| {
        store.check_settings(None)?;
        let request = arguments.request(&store)?;
        Ok((request.plan(&*store.0)?, request, store))
    });
    let (plan, request, store) = match planned {
        Ok(planned) => planned,
        Err(error) => {
            print_error(&*error, None);
            return Exit::Usage;
        }
    };
    // Entering the sandbox re-executes the command, so anything printed earlier would appear twice.
    enter_sandbox(&[&*store.0], plan.faults.needs_disks()).unwrap_or_else(|| {
        request.notes_for(&*store.0, &plan).iter().for_each(|note| print_stderr!("note: {note}"));
        execute_plan(&*store.0, &plan, &arguments.output, |runner| runner)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};
    use rashomon_harness::plan::Plan;
    use rashomon_harness::system::Profile;
    use rashomon_harness::workload::WorkloadName;
    use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};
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

    /// Parses a printed `rashomon test` command back into its plan.
    fn plan_from_command(command: &str) -> Plan {
        // Split at single quotes, which is safe because quoted arguments contain no quotes
        // themselves.
        let parts = command.split('\'').enumerate().flat_map(|(position, part)| {
            if position % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
        });
        match parse(parts.skip(1).map(str::to_owned)) {
            Ok(Command::Test(arguments)) => {
                let store = &arguments.store.store;
                arguments.request(store).and_then(|it| it.plan(&*store.0)).expect("a valid plan")
            }
            other => panic!("{command}: {other:?}"),
        }
    }

    /// Generates fault plans: random faults, a swarm mix, or an explicit schedule.
    fn any_fault_plan(
        profile: &Profile,
        nodes: u16,
        time: Duration,
    ) -> impl Strategy<Value = FaultPlan> + use<> {
        let possible: Vec<FaultKind> = profile.faults.0.iter().copied().collect();
        let kinds = subsequence(possible.clone(), 0..=possible.len());
        let mixed = profile.mixed_faults();
        (kinds, 0..5, 0u64..1_000).prop_map(move |(kinds, variant, seed)| {
            let kinds = FaultKinds(kinds.into_iter().collect());
            let random = |kinds, swarm| FaultPlan::Drawn { kinds, swarm, seed, time, nodes };
            match variant {
                0 => random(kinds, false),
                1 => random(mixed.clone(), true),
                2 | 3 => {
                    let kinds = if variant == 2 { kinds } else { mixed.clone() };
                    let usual = random(kinds, variant == 3);
                    let interval = Duration::from_millis(50 + seed);
                    usual.clone().with_interval(Some(interval)).unwrap_or(usual)
                }
                _ => {
                    let steps = random(kinds, false).steps().map(|(_, step)| step).collect();
                    FaultPlan::Given(Schedule::new(seed, steps))
                }
            }
        })
    }

    fn any_plan() -> impl Strategy<Value = Plan> {
        let store = (select(STORES), 3u16..=7, 1_000u64..100_000, any::<[bool; 5]>());
        store.prop_flat_map(
            |(store, nodes, ms, [roam, client_links, trace_nodes, has_bug, expected])| {
                let store: Store = store.parse().expect("a known store");
                let nodes = if store.is_single_node() { 1 } else { nodes };
                let selected: SelectedStore = store.to_string().parse().expect("a known store");
                let (_, profile) =
                    selected.nodes_and_profile(Some(nodes)).expect("a supported cluster size");
                let fits = |it: &WorkloadName| profile.check_workload(*it).is_ok();
                let workloads = WorkloadName::names().into_iter().filter_map(|it| it.parse().ok());
                let workloads: Vec<WorkloadName> = workloads.filter(fits).collect();
                let bug = store.mutants().next().filter(|_| has_bug).map(|bug| bug.name.to_owned());
                let time = Duration::from_millis(ms);
                let random = (select(workloads), any_fault_plan(&profile, nodes, time));
                let numbers = (1u16..=1_000, 0.01..10_000.0);
                (random, numbers).prop_map(move |((workload, faults), (concurrency, rate))| {
                    let seed = match &faults {
                        FaultPlan::Drawn { seed, .. } => *seed,
                        FaultPlan::Given(schedule) => {
                            faults.explicit_schedule().map_or(schedule.seed(), |_| 77)
                        }
                    };
                    Plan {
                        version: rashomon_harness::version::current().into(),
                        store: profile.name.clone(),
                        bug: bug.clone(),
                        guarantees: profile.guarantees.clone(),
                        expected,
                        nodes,
                        workload,
                        concurrency,
                        rate,
                        time_limit_s: time.as_secs_f64(),
                        operation_timeout_ms: if roam { 2_500 } else { Plan::OPERATION_TIMEOUT_MS },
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

    /// A fault that etcd does not support is refused by `rashomon test`, but stored plans may have
    /// one, so `rashomon again` must accept such a plan.
    #[cfg(all(target_os = "linux", any(feature = "databases", feature = "etcd")))]
    #[test]
    fn plan_with_unsupported_faults_can_be_repeated() {
        let steps = "at 1s stall leader by 120ms; at 2s slow-cpu leader at 10%";
        let faults = FaultPlan::Given(steps.parse().expect("a schedule"));
        let plan = Plan { faults, ..plan_from_command("rashomon test --store etcd") };
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), toml::to_string_pretty(&plan).expect("a text"))
            .expect("written");
        let (_, read, _) = crate::cli::again::read_plan(file.path(), None, &mut "runs".into())
            .expect("the plan is accepted");
        assert_eq!(read.plan, plan);
        let throttled = plan_from_command("rashomon test --store etcd --nemesis cpu");
        assert_eq!(throttled.faults.kinds().to_string(), "cpu");
    }

    proptest! {
        #[test]
        #[ignore = "gate"]
        fn plan_round_trips_through_its_command_and_its_file(plan in any_plan()) {
            let command = plan.command();
            prop_assert_eq!(&plan_from_command(&command), &plan, "{}", command);
            let file = toml::to_string_pretty(&plan).expect("the plan serialises");
            let read: Plan = toml::from_str(&file).expect("the plan parses");
            prop_assert_eq!(&read, &plan, "{}", file);
        }
    }
}
