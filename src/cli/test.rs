//! `rashomon test`: executes one run against a store and prints the verdict.

use std::time::Instant;

use clap::Args;
use rashomon_builtin::settings::parse_store;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_simulator::internal::scenario::tuning::Tuning;
use rashomon_simulator::internal::system::Stores;
use rashomon_simulator::internal::verdict::check::run_plan;

use super::run_options::RunOptions;
use super::shared::live_run::{LiveRunOptions, execute_plan, report_run};
use super::shared::system::{SelectedStore, enter_sandbox};
use super::{fail, sim, zoo};
use crate::exit::Exit;

/// Run a cluster, inject faults, and check the client history
#[derive(Clone, Debug, Args)]
pub(super) struct TestArguments {
    /// The same as --store
    #[arg(value_name = "STORE", conflicts_with = "store")]
    pub(super) store_argument: Option<String>,
    #[command(flatten)]
    pub(super) options: RunOptions,
    /// Record every node's events with vector clocks, for `rashomon trace`
    #[arg(long, help_heading = "Output")]
    trace_nodes: bool,
    #[command(flatten)]
    output: LiveRunOptions,
}

impl TestArguments {
    /// Returns the store, the plan, and notes on what the plan leaves out.
    pub(super) fn resolve(&self) -> anyhow::Result<(SelectedStore, Plan, Vec<String>)> {
        let store = self.options.stores()?.remove(0);
        let mut request = self.options.request(&store)?;
        request.trace_nodes = self.trace_nodes;
        let plan = request.plan(&*store.0)?;
        let mut notes = request.notes(&*store.0, &plan);
        if parse_store(&plan.store).is_ok() {
            notes.extend(store.0.properties().setup_notes);
        } else if self.trace_nodes {
            notes.push("--trace-nodes applies only to the built-in stores".into());
        }
        Ok((store, plan, notes))
    }
}

pub(super) fn run(arguments: &TestArguments) -> Exit {
    let TestArguments { options, output, .. } = arguments;
    let (store, plan, notes) = match arguments.resolve() {
        Ok(resolved) => resolved,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    // Entering the sandbox re-executes the command, so anything printed earlier would appear twice.
    if let Some(exit) = enter_sandbox(&[&*store.0], plan.faults.needs_disks(), &output.out) {
        return exit;
    }
    notes.iter().for_each(|note| print_stderr!("note: {note}"));
    let timeout = options.plan.recovery.timeout;
    let exit = match options.sim {
        true => simulate(&plan, output),
        false => execute_plan(&*store.0, &plan, output, |runner| runner.recovery_timeout(timeout)),
    };
    if !output.known.is_given() {
        zoo::note_if_missed(&options.bug, exit);
    }
    exit
}

/// Simulates `plan` with the store's settings of a live run, and reports it like one.
fn simulate(plan: &Plan, output: &LiveRunOptions) -> Exit {
    let started = Instant::now();
    let mut run =
        match sim::as_latest(Some(&output.out), || run_plan(&Stores, plan, Tuning::Default)) {
            Ok(run) => run,
            Err(error) => return fail(Exit::Bug, &error),
        };
    run.judged.results.reproduce = plan.command() + " --sim";
    let saved = sim::save_run(&mut run, Some(&output.out), false);
    let (directory, verdict) = (RunDir::open(&run.judged.results.run), run.judged.results.verdict);
    report_run(
        run.judged,
        saved != Exit::Valid,
        saved.worst(verdict.into()),
        &directory,
        started,
        output,
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};
    use rashomon_harness::internal::run_files::version;
    use rashomon_harness::plan::WorkloadName;
    use rashomon_harness::system::Profile;
    use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan, Schedule};
    use rashomon_stores::internal::catalogue::Store;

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
            Ok(Command::Test(arguments)) => arguments.resolve().expect("a valid plan").1,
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
                        version: version::current().into(),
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
                        recovery_timeout_ms: None,
                        awaits_failovers: true,
                        requires_majority: true,
                        unstated_clocks: false,
                        fault_targets: Vec::new(),
                        without_namespaces: false,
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
        let (_, read, _) =
            crate::cli::again::repetition::read_plan(file.path(), None, &mut "runs".into())
                .expect("the plan is accepted");
        assert_eq!(read, plan);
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
