//! `rashomon test`: one run against a system, from nothing to a verdict.

use std::error::Error;
use std::time::Duration;

use clap::{ArgAction, Args};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::{self, Nemesis, Request};
use rashomon_harness::system::Unsuitable;
use rashomon_stores::raft::{Election, ReadMode};

use super::live::{Output, carry_out};
use super::system::{self, Chosen, Steps};
use super::{complain, duration};
use crate::exit::Exit;

/// Run a cluster, break it, and judge what its clients saw
#[derive(Clone, Debug, Args)]
#[command(disable_version_flag = true)]
pub(super) struct TestArguments {
    #[command(flatten)]
    store: StoreOptions,
    /// Number of nodes; if not given, the store's usual number
    #[arg(long, value_parser = system::count, help_heading = "Store")]
    nodes: Option<u16>,
    /// A bug to plant in a built-in store, such as stale-read; see `rashomon list bugs`
    #[arg(long, value_name = "NAME", help_heading = "Store")]
    bug: Option<String>,
    /// What the clients do, with options as in list-append:keys=8; see `rashomon list workloads`. If not given, the
    /// first that the store file defines, or the first that the store supports
    #[arg(long, help_heading = "Workload")]
    workload: Option<String>,
    /// Number of clients that work at the same time
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    concurrency: u16,
    /// Operations per second, all clients together
    #[arg(long, default_value_t = 200.0, value_parser = rate, help_heading = "Workload")]
    rate: f64,
    /// How long the clients work, such as 30s or 2h
    #[arg(long, default_value = "20s", value_parser = duration::parse, help_heading = "Workload")]
    time_limit: Duration,
    /// How long a client waits for one operation; 1s unless the store file says otherwise
    #[arg(long, value_name = "TIME", value_parser = duration::parse, help_heading = "Workload")]
    operation_timeout: Option<Duration>,
    /// Let clients change their node with each operation
    #[arg(long, help_heading = "Workload")]
    roam: bool,
    /// Kinds of fault, with commas; all, none, or swarm for a mixture; see `rashomon list faults`
    #[arg(long, value_name = "KINDS", help_heading = "Faults")]
    nemesis: Option<Nemesis>,
    /// Faults at given times, as in 'at 2s cut leader | rest; at 4s heal', or a file with such steps
    #[arg(long, value_name = "STEPS", value_parser = system::steps, conflicts_with = "nemesis", help_heading = "Faults")]
    schedule: Option<Steps>,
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
    #[arg(short = 'V', action = ArgAction::Version, hide = true)]
    version: (),
}

/// The store, and the options that stand for its settings.
#[derive(Clone, Debug, Args)]
pub(super) struct StoreOptions {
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
    /// Path to the database binary; the same as its setting program=PATH
    #[arg(long = "binary", visible_alias = "version", value_name = "PATH", help_heading = "Store")]
    program: Option<String>,
    /// Deprecated: use --store raft:reads=MODE
    #[arg(long, hide = true)]
    reads: Option<ReadMode>,
    /// Deprecated: use --store raft:election=MIN..MAX
    #[arg(long, hide = true)]
    election: Option<Election>,
}

impl StoreOptions {
    /// Returns the store with those settings.
    pub(super) fn chosen(&self) -> Result<Chosen, Box<dyn Error>> {
        let mut store = self.store.with_raft_options(self.reads, self.election)?;
        for (option, name, path) in [
            ("--config takes the file of a database", "config", &self.config),
            ("--binary takes the path of a database's program", "program", &self.program),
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
}

impl TestArguments {
    fn request(&self, store: &Chosen) -> Result<Request, Unsuitable> {
        let mut request = Request::default();
        request.nodes = self.nodes;
        request.bug.clone_from(&self.bug);
        request.workload =
            self.workload.as_ref().map(|it| plan::workload(&*store.0, it)).transpose()?;
        request.operation_timeout = self.operation_timeout;
        request.concurrency = self.concurrency;
        request.rate = self.rate;
        request.time_limit = self.time_limit;
        request.roam = self.roam;
        let schedule = self.schedule.as_ref().map(|steps| steps.of(store)).transpose()?;
        request.nemesis = schedule.map(Nemesis::Schedule).or(self.nemesis.clone());
        request.client_links = self.client_links;
        request.trace_nodes = self.trace_nodes;
        request.memory_limit_mib = self.memory_limit;
        request.seed = self.seed;
        // Unlike the setting of the store, `--reads local` has always been checked for linearizability.
        let has_local_reads = self.store.reads == Some(ReadMode::Local);
        request.expect = self.expect.clone().or(has_local_reads.then(Guarantees::linearizable));
        Ok(request)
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

pub(super) fn run(arguments: &TestArguments) -> Exit {
    let planned = arguments.store.chosen().and_then(|store| {
        let request = arguments.request(&store)?;
        Ok((request.plan(&*store.0)?, request, store))
    });
    let (plan, request, store) = match planned {
        Ok(planned) => planned,
        Err(error) => {
            complain(&*error, None);
            return Exit::Usage;
        }
    };
    // In a sandbox the command begins again, so nothing is printed before.
    store.enter_sandbox(plan.faults.needs_disks()).unwrap_or_else(|| {
        let skipped = request.skipped_faults(&plan);
        if !skipped.0.is_empty() {
            tell!("--nemesis all: without {skipped}, which {store} cannot have");
        }
        carry_out(&*store.0, &plan, &arguments.output, |runner| runner)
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

    /// The plan that a printed command stands for.
    fn planned(command: &str) -> Plan {
        // What is quoted holds no quotes.
        let parts = command.split('\'').enumerate().flat_map(|(place, part)| {
            if place % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
        });
        match parse(parts.skip(1).map(str::to_owned)) {
            Ok(Command::Test(arguments)) => {
                let store = &arguments.store.store;
                arguments
                    .request(store)
                    .and_then(|it| it.plan(&*store.0))
                    .expect("it can be planned")
            }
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

    /// A fault that etcd cannot have is skipped when its time comes, also if the run is repeated.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_plan_that_could_be_made_can_be_repeated() {
        let steps = "at 1s stall leader by 120ms; at 2s throttle leader at 10%";
        let plan = planned(&format!("rashomon test --store etcd --schedule '{steps}'"));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), toml::to_string_pretty(&plan).expect("a text"))
            .expect("written");
        let (_, read, _) = crate::cli::again::read_plan(file.path(), None, &mut "runs".into())
            .expect("it can be repeated");
        assert_eq!(read.plan, plan);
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
