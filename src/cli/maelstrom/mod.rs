//! `rashomon maelstrom test`: tests nodes that speak Maelstrom's protocol, with the same options as
//! `./maelstrom test`. The options are translated into an ordinary plan, which `rashomon again` can
//! repeat.

mod commands;
mod log;
mod workload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::builder::PossibleValuesParser;
use clap::{ArgAction, Args, Subcommand};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rashomon_campaign::internal::options::{RecoveryTimeout, parse_rate, parse_seed};
use rashomon_harness::internal::planning::request::{Nemesis, Request, random_seed};
use rashomon_harness::internal::text::text_file;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::internal::language::duration::parse_duration;
use rashomon_nemesis::{FaultKind, FaultKinds, FaultPlan};
use rashomon_systems::internal::maelstrom::NODES_MAX;
use rashomon_systems::internal::maelstrom::network::topology::Topology;
use rashomon_systems::internal::maelstrom::protocol::Protocol;
use rashomon_systems::internal::maelstrom::setup::{
    Latency, LatencyDistribution, RECOVERY_S, Setup, parse_availability, parse_name,
};

use super::fail;
use super::shared::live_run::{LiveRunOptions, execute_plan};
use super::shared::system::SelectedStore;
use crate::exit::Exit;
use log::LogArguments;
use workload::WorkloadArguments;

/// Maelstrom's default for `--nemesis-interval`.
const DEFAULT_NEMESIS_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of `--nemesis-interval` periods in a run. The limit bounds the size of the plan,
/// to which each fault adds a line.
const MAX_NEMESIS_INTERVALS: u32 = 100_000;

const NETWORK_FAULTS: [FaultKind; 2] = [FaultKind::Partition, FaultKind::Link];
const PROCESS_FAULTS: [FaultKind; 2] = [FaultKind::Kill, FaultKind::Pause];

/// Test Maelstrom and Gossip Glomers nodes, with Maelstrom's own options
#[derive(Debug, Args)]
pub(super) struct MaelstromArguments {
    #[command(subcommand)]
    command: MaelstromCommand,
}

#[derive(Debug, Subcommand)]
enum MaelstromCommand {
    Test(Box<TestArguments>),
    #[command(flatten)]
    Other(commands::Command),
}

/// Run the nodes, inject faults, and check the client history
#[derive(Debug, Args)]
#[command(args_override_self = true)]
struct TestArguments {
    /// Workload to run against the nodes
    #[arg(short, long, default_value = "lin-kv", value_parser = possible_values(&Protocol::NAMES))]
    workload: String,
    /// Path to the node binary
    #[arg(long, value_name = "FILE")]
    bin: String,
    /// Arguments for the node binary
    #[arg(value_name = "ARGUMENT")]
    words: Vec<String>,
    /// More arguments for the node binary. These follow `--` and may start with a hyphen
    #[arg(last = true)]
    arguments: Vec<String>,
    /// Number of nodes, named n0, n1 and so on. Overrides --nodes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    node_count: Option<u16>,
    /// Comma-separated node names. Default: n1 to n5. The names c, c1 and so on are reserved for
    /// clients. The fault schedule in plan.toml always numbers the nodes from n1, in the order
    /// given. With --node-count N, the schedule calls the node n0 nN
    #[arg(long, value_name = "NAMES", value_delimiter = ',', action = ArgAction::Set)]
    nodes: Vec<String>,
    /// Name of one node. May be repeated
    #[arg(short, long, value_name = "NAME")]
    node: Vec<String>,
    /// File with one node name per line
    #[arg(long, value_name = "FILE")]
    nodes_file: Option<PathBuf>,
    /// Number of runs. Stops after the first run that is not valid. The seed increases by one with
    /// each run
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    test_count: u32,
    /// Duration of the workload, in seconds or with a unit, such as 2m
    #[arg(long, value_name = "TIME", default_value = "60", value_parser = parse_duration)]
    time_limit: Duration,
    /// Total operations per second, across all clients. With 0, the nodes run without client
    /// operations
    #[arg(long, value_name = "OPS", default_value_t = 5.0, value_parser = parse_rate_or_zero)]
    rate: f64,
    /// Number of concurrent clients. The suffix n means per node, so 2n is two clients per node
    #[arg(long, value_name = "N", default_value = "1n")]
    concurrency: String,
    /// Comma-separated fault kinds: partition, link, kill, pause, or none. A killed node loses its
    /// memory. `all` means partition,link
    #[arg(long, value_name = "KINDS", default_value = "none")]
    nemesis: FaultKinds,
    /// Mean duration of a fault, and mean time between faults, in seconds. Default: 10
    #[arg(long, value_name = "SECONDS", value_parser = parse_duration)]
    nemesis_interval: Option<Duration>,
    /// Mean latency of messages between nodes, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0)]
    latency: u32,
    /// Distribution of message latencies
    #[arg(long, value_name = "NAME", default_value = "constant", value_parser = possible_values(&LatencyDistribution::NAMES))]
    latency_dist: String,
    /// Network topology sent to the nodes in the broadcast workload
    #[arg(long, default_value = "grid", value_parser = possible_values(&Topology::NAMES))]
    topology: String,
    /// Fraction of operations that must succeed: `total`, or a number from 0 to 1
    #[arg(long, value_name = "FRACTION", value_parser = parse_availability)]
    availability: Option<f64>,
    #[command(flatten)]
    options: WorkloadArguments,
    /// Seconds to wait between the end of the workload and the final reads
    #[arg(long, value_name = "SECONDS", default_value_t = RECOVERY_S, value_parser = parse_whole_seconds)]
    recovery: u16,
    #[command(flatten)]
    log: LogArguments,
    /// Seed for operations, latencies and faults. Default: random
    #[arg(long, value_parser = parse_seed)]
    seed: Option<u64>,
    #[command(flatten)]
    output: LiveRunOptions,
    #[command(flatten)]
    recovery_limit: RecoveryTimeout,
}

fn possible_values<T>(known: &[(&'static str, T)]) -> PossibleValuesParser {
    PossibleValuesParser::new(known.iter().map(|(name, _)| *name))
}

fn parse_whole_seconds(text: &str) -> Result<u16, String> {
    let time = parse_duration(text).map_err(|error| error.to_string())?;
    let seconds = u16::try_from(time.as_secs()).ok().filter(|_| time.subsec_nanos() == 0);
    seconds.ok_or_else(|| format!("expected a whole number of seconds, at most {}", u16::MAX))
}

fn parse_rate_or_zero(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(0.0) => Ok(0.0),
        _ => parse_rate(text).map_err(|error| format!("{error}, or 0")),
    }
}

pub(super) fn run(arguments: &MaelstromArguments) -> Exit {
    let arguments = match &arguments.command {
        MaelstromCommand::Test(arguments) => arguments,
        MaelstromCommand::Other(command) => return command.run(),
    };
    for index in 0..arguments.test_count {
        let seed = arguments.seed.map_or_else(random_seed, |seed| seed.wrapping_add(index.into()));
        let (store, plan) = match build_plan(arguments, seed) {
            Ok(planned) => planned,
            Err(error) => return fail(Exit::Usage, &*error),
        };
        if index == 0
            && plan.nodes == 1
            && NETWORK_FAULTS.iter().any(|it| arguments.nemesis.0.contains(it))
        {
            print_stderr!(
                "--nemesis: no network faults are injected, because a single node has no network links"
            );
        }
        if let (0, Ok(workload)) =
            (index, parse_name("workload", &Protocol::NAMES, &arguments.workload))
        {
            for note in arguments.options.notes(workload) {
                status!("--consistency-models: {note}");
            }
        }
        let exit = execute_plan(&*store.0, &plan, &arguments.output, |runner| {
            runner.recovery_timeout(arguments.recovery_limit.timeout)
        });
        if !matches!(exit, Exit::Valid) {
            return exit;
        }
    }
    Exit::Valid
}

fn build_plan(arguments: &TestArguments, seed: u64) -> anyhow::Result<(SelectedStore, Plan)> {
    let setup = build_setup(arguments)?;
    let mut kinds = arguments.nemesis.clone();
    if kinds.0.len() == FaultKind::ALL.len() {
        kinds.0 = NETWORK_FAULTS.into();
    }
    if let Some(kind) =
        kinds.0.iter().find(|it| ![NETWORK_FAULTS, PROCESS_FAULTS].concat().contains(it))
    {
        bail!("--nemesis {kind}: Maelstrom nodes support only partition, link, kill and pause");
    }
    let mut options = arguments.options.options(setup.workload).to_string();
    if PROCESS_FAULTS.iter().any(|kind| kinds.0.contains(kind)) {
        options += ",process-faults=on";
    }
    let (nodes, store) = if let Some(count) = arguments.node_count {
        (count, format!("{setup}{options}"))
    } else {
        let names = node_names(arguments)?;
        let count = u16::try_from(names.len()).ok().filter(|count| *count <= NODES_MAX);
        let count =
            count.with_context(|| format!("--nodes: there can be at most {NODES_MAX} nodes"))?;
        (count, format!("{setup},names={}{options}", names.join("+")))
    };
    let time = arguments.time_limit;
    let store: SelectedStore = store.parse()?;
    if nodes == 1 {
        kinds.0.retain(|kind| !NETWORK_FAULTS.contains(kind));
    }
    let has_operations = arguments.rate > 0.0;
    let request = Request {
        nodes: Some(nodes),
        workload: Some(setup.workload.workload().parse().expect("every protocol has a workload")),
        concurrency: parse_concurrency(&arguments.concurrency, nodes)?,
        // `Request` requires a positive rate. The real rate is set on the plan below.
        rate: if has_operations { arguments.rate } else { 0.01 },
        time_limit: time,
        nemesis: Some(Nemesis::Kinds(kinds)),
        seed: Some(seed),
        expect: arguments.options.guarantees(setup.workload),
        ..Request::default()
    };
    let mut plan = request.plan(&*store.0)?;
    plan.rate = arguments.rate;
    plan.operations = (!has_operations).then(Script::default);
    let kinds = plan.faults.kinds();
    // Maelstrom has no `link` faults, so they use the timing of `rashomon test` unless an interval
    // is given.
    let default = (!kinds.0.contains(&FaultKind::Link)).then_some(DEFAULT_NEMESIS_INTERVAL);
    if let Some(interval) = arguments.nemesis_interval.or(default).filter(|_| !kinds.0.is_empty()) {
        plan.faults = maelstrom_schedule(&kinds, nodes, interval, time, seed)?;
    }
    Ok((arguments.log.enable_logging(store)?, plan))
}

/// Returns the node names from `--nodes-file`, `--nodes` and `--node`, in the order that Maelstrom
/// uses. The default is n1 to n5.
fn node_names(arguments: &TestArguments) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    if let Some(path) = &arguments.nodes_file {
        let problem = |why: String| anyhow!("--nodes-file {}: {why}", path.display());
        let text = text_file::read(path).map_err(|error| problem(error.to_string()))?;
        names.extend(text.split_whitespace().map(str::to_owned));
        if names.is_empty() {
            return Err(problem("the file is empty; write the name of a node on each line".into()));
        }
    }
    names.extend(arguments.nodes.iter().chain(&arguments.node).map(|it| it.trim().to_owned()));
    if names.is_empty() {
        names.extend((1..=5).map(|number| format!("n{number}")));
    }
    match names.iter().find(|name| name.contains(['+', ','])) {
        Some(name) => Err(anyhow!("the node name {name:?} must not contain `+` or `,`")),
        None => Ok(names),
    }
}

fn build_setup(arguments: &TestArguments) -> anyhow::Result<Setup> {
    const DASHES: [char; 3] = ['\u{2013}', '\u{2014}', '\u{2212}'];
    if let Some(word) = arguments.words.iter().find(|word| word.starts_with(DASHES)) {
        let flag = word.trim_start_matches(|sign| sign == '-' || DASHES.contains(&sign));
        bail!(
            "`{word}` begins with a typographic dash; write `--{flag}` with two hyphens, or put it after \
             `--` if it is an argument of the nodes"
        );
    }
    let mut bin = arguments.bin.clone();
    if !Path::new(&bin).is_file() {
        bail!("--bin {bin}: no such file");
    }
    if !bin.contains('/') {
        bin = format!("./{bin}");
    }
    let latency = Latency {
        mean_ms: arguments.latency,
        spread: parse_name("distribution", &LatencyDistribution::NAMES, &arguments.latency_dist)
            .map_err(anyhow::Error::msg)?,
    };
    let mut setup = Setup {
        workload: parse_name("workload", &Protocol::NAMES, &arguments.workload)
            .map_err(anyhow::Error::msg)?,
        bin,
        args: String::new(),
        latency,
        topology: parse_name("topology", &Topology::NAMES, &arguments.topology)
            .map_err(anyhow::Error::msg)?,
        availability: arguments.availability,
        recovery_s: arguments.recovery,
    };
    setup.set_arguments(&[&arguments.words[..], &arguments.arguments[..]].concat());
    Ok(setup)
}

/// Parses a number of clients, either in total (`10`) or per node (`2n`).
fn parse_concurrency(text: &str, nodes: u16) -> anyhow::Result<u16> {
    let count = match text.strip_suffix('n') {
        Some(per_node) => {
            per_node.parse::<u16>().ok().and_then(|per_node| per_node.checked_mul(nodes))
        }
        None => text.parse().ok(),
    };
    let count = count.filter(|count| (1..=1000).contains(count));
    count.with_context(|| format!("--concurrency {text}: write a number of clients up to 1000, or a number per node such as 2n"))
}

/// Returns the network faults to choose from, as schedule text, for a cluster of at least two nodes. The
/// partitions follow Jepsen's combined nemesis: they isolate one node, half of the nodes or less
/// than a third, or form a ring. Partitions that would cut no link are omitted.
fn network_faults(kinds: &FaultKinds, nodes: u16) -> Vec<String> {
    let mut fault_steps = Vec::new();
    if kinds.0.contains(&FaultKind::Partition) {
        let sizes = [1, nodes / 2, (nodes - 1) / 3].into_iter().filter(|size| *size > 0);
        fault_steps.extend(sizes.map(|size| format!("cut random {size} | rest")));
        match nodes {
            ..=2 => {}
            // With three nodes, make a one-way ring, in which each node receives from only one of
            // the other two.
            3 => fault_steps.push("cut n1 -> n2 and n2 -> n3 and n3 -> n1".into()),
            _ => fault_steps.push("cut ring".into()),
        }
    }
    if kinds.0.contains(&FaultKind::Link) {
        fault_steps.push("slow random 1 | rest by 100ms".into());
        fault_steps.push("lose random 1 | rest at 30%".into());
    }
    fault_steps
}

/// Returns the steps that apply `verb` to one node, a minority, a majority or all nodes, as in
/// Jepsen's combined nemesis.
fn process_faults(verb: &str, nodes: u16) -> Vec<String> {
    let sizes = [1, (nodes - 1) / 2, nodes / 2 + 1, nodes].into_iter().filter(|size| *size > 0);
    sizes.map(|size| format!("{verb} random {size}")).collect()
}

/// Builds a schedule with Maelstrom's timing: faults alternate with heals, with gaps uniformly
/// distributed between zero and twice `interval`. Network faults, kills and pauses are independent
/// of each other.
///
/// The first network fault is at time zero. Kills and pauses start after a gap, and their gaps are
/// at most a third of the run, so that nodes serve requests both before and after the first one.
fn maelstrom_schedule(
    kinds: &FaultKinds,
    nodes: u16,
    interval: Duration,
    time: Duration,
    seed: u64,
) -> anyhow::Result<FaultPlan> {
    if interval < (time / MAX_NEMESIS_INTERVALS).max(Duration::from_millis(1)) {
        bail!(
            "--nemesis-interval must be at least 1ms, and at least 1/{MAX_NEMESIS_INTERVALS} of --time-limit"
        );
    }
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut steps = vec![format!("seed {seed}")];
    let (usual_gap, end) = (2 * interval.as_millis(), time.as_millis());
    let mut timelines = vec![(network_faults(kinds, nodes), "heal", usual_gap)];
    for (kind, heal) in PROCESS_FAULTS.into_iter().zip(["restart", "resume"]) {
        if kinds.0.contains(&kind) {
            timelines.push((process_faults(kind.name(), nodes), heal, usual_gap.min(end / 3)));
        }
    }
    for (faults, heal, longest_gap) in timelines.into_iter().filter(|it| !it.0.is_empty()) {
        let first =
            if heal == "heal" { 0 } else { rng.random_range(longest_gap / 2..=longest_gap) };
        let (mut at, mut is_healed) = (first, true);
        while at < end {
            let step = if is_healed { &faults[rng.random_range(0..faults.len())] } else { heal };
            steps.push(format!("at {at}ms {step}"));
            at += rng.random_range(1..=longest_gap);
            is_healed = !is_healed;
        }
    }
    let steps = steps.join("\n").parse().map_err(|error| anyhow!("--nemesis-interval: {error}"))?;
    Ok(FaultPlan::Given(steps))
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::plan::models::ConsistencyModel;
    use rashomon_nemesis::FaultPlan;

    use super::*;
    use crate::cli::{Command, parse};

    fn plan_from_command(words: &str) -> Result<Plan, String> {
        // The binary is never executed, so any existing file works.
        let words = format!("maelstrom test --bin Cargo.toml {words}");
        match parse(words.split_whitespace().map(str::to_owned)) {
            Ok(Command::Maelstrom(MaelstromArguments { command: MaelstromCommand::Test(it) })) => {
                build_plan(&it, 1).map(|(_, plan)| plan).map_err(|error| error.to_string())
            }
            other => panic!("{words}: {other:?}"),
        }
    }

    #[test]
    fn accepts_the_gossip_glomers_commands() {
        for (words, workload, clients) in [
            ("-w echo --node-count 1 --time-limit 10", "echo", 1),
            (
                "-w unique-ids --time-limit 30 --rate 1000 --node-count 3 --availability total \
                 --nemesis partition",
                "unique-ids",
                3,
            ),
            (
                "-w broadcast --node-count 25 --time-limit 20 --rate 100 --latency 100",
                "broadcast",
                25,
            ),
            (
                "-w g-counter --node-count 3 --rate 100 --time-limit 20 --nemesis partition",
                "g-counter",
                3,
            ),
            (
                "-w txn-rw-register --node-count 2 --concurrency 2n --time-limit 20 --rate 1000 \
                 --consistency-models read-uncommitted --availability total --nemesis partition",
                "rw-register",
                4,
            ),
        ] {
            let plan = plan_from_command(words).expect(words);
            assert_eq!((plan.workload.name, plan.concurrency), (workload, clients));
            let again: SelectedStore = plan.store.parse().expect("the plan names its system");
            assert_eq!(again.to_string(), plan.store);
            let command = plan.command();
            // Split at single quotes, which is safe because quoted arguments contain no quotes
            // themselves.
            let parts = command.split('\'').enumerate().flat_map(|(position, part)| {
                if position % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
            });
            let command = parse(parts.skip(1).map(str::to_owned));
            assert!(matches!(command, Ok(Command::Test(_))), "{}", plan.command());
        }
    }

    /// Covers every form of command line in Maelstrom's README and tutorial.
    #[test]
    fn accepts_maelstrom_options() {
        for (words, nodes, clients, settings) in [
            ("-w g-set", 5, 5, ",names=n1+n2+n3+n4+n5"),
            ("-w echo --nodes n1 --time-limit 10 --log-stderr", 1, 1, ",names=n1"),
            (
                "-w broadcast --node-count 25 --topology tree4 --latency 100 --latency-dist exponential",
                25,
                25,
                ",latency=100,latency-dist=exponential,topology=tree4",
            ),
            (
                "--node-count 3 --concurrency 10n --nemesis partition --nemesis-interval 3 --test-count 5",
                3,
                30,
                "",
            ),
            ("-w lin-kv --node-count 3 --concurrency 2n --rate 0", 3, 6, ""),
            (
                "-w kafka --node-count 2 --concurrency 2n --rate 1000 --key-count 4",
                2,
                4,
                ",key-count=4",
            ),
            (
                "-w txn-list-append --node-count 2 --max-txn-length 20 --max-writes-per-key 10000000 \
                 --consistency-models PL-2+,strong-session-PL-2",
                2,
                2,
                ",max-txn-length=20,max-writes-per-key=10000000,\
                 consistency-models=consistent-view+session-read-committed",
            ),
            ("--node-count 150 --nemesis partition", 150, 150, ""),
            ("--nodes a,b --node-count 3", 3, 3, ""),
            ("--nodes a,b --nodes c1x --rate 1 --rate 2 -w echo -w kafka", 1, 1, ",names=c1x"),
        ] {
            let plan = plan_from_command(words).expect(words);
            assert_eq!((plan.nodes, plan.concurrency), (nodes, clients), "{words}");
            assert_eq!(plan.store.split_once("Cargo.toml").map(|it| it.1), Some(settings));
        }
    }

    /// The consistency model names are those of Elle 0.2.2, which Maelstrom uses.
    #[test]
    fn every_consistency_model_of_elle_is_kept_in_the_plan() {
        let names = "1SR PL-1 PL-2 PL-2+ PL-2.99 PL-2L PL-3 PL-3U PL-CS PL-FCV PL-MSR PL-SI PL-SS PRAM \
            causal causal-cerone conflict-serializable consistent-view cursor-stability \
            forward-consistent-view linearizable monotonic-atomic-view monotonic-reads \
            monotonic-snapshot-read monotonic-view monotonic-writes parallel-snapshot-isolation prefix \
            read-atomic read-committed read-uncommitted read-your-writes repeatable-read sequential \
            serializable session-serializable snapshot-isolation strict-serializable strong-PL-1 \
            strong-PL-2 strong-read-committed strong-read-uncommitted strong-serializable \
            strong-session-PL-1 strong-session-PL-2 strong-session-read-committed \
            strong-session-read-uncommitted strong-session-serializable \
            strong-session-snapshot-isolation strong-snapshot-isolation update-atomic \
            update-serializable view-serializable writes-follow-reads";
        for name in names.split_whitespace() {
            let plan =
                plan_from_command(&format!("-w txn-rw-register --consistency-models {name}"))
                    .expect(name);
            let (_, kept) = plan.store.split_once(",consistency-models=").expect(name);
            assert_eq!(kept.parse::<ConsistencyModel>(), name.parse(), "{name}");
        }
    }

    #[test]
    fn every_requested_kind_is_scheduled_and_all_means_network_faults() {
        for (nodes, requested, scheduled) in [
            (5, "partition,kill,pause", "partition,kill,pause"),
            (2, "kill", "kill"),
            (1, "partition,pause", "pause"),
            (5, "all --nemesis-interval 0.01", "partition,link"),
            (1, "all", "none"),
        ] {
            let words = format!("--time-limit 2 --node-count {nodes} --nemesis {requested}");
            let plan = plan_from_command(&words).expect(&words);
            assert_eq!(plan.faults.kinds().to_string(), scheduled, "{words}");
            let store: SelectedStore = plan.store.parse().expect("the plan names its system");
            assert_eq!(plan.validate(&*store.0), Ok(()), "{words}");
        }
    }

    #[test]
    fn rejects_invalid_options() {
        for (words, why) in [
            ("--nemesis clock", "support only partition, link, kill and pause"),
            ("--concurrency many", "write a number"),
            ("--time-limit 0", "from a second"),
        ] {
            let error = plan_from_command(words).expect_err(words);
            assert!(error.contains(why), "{error}");
        }
        let plan =
            plan_from_command("--nemesis partition --nemesis-interval 3").expect("valid options");
        assert!(matches!(plan.faults, FaultPlan::Given(_)));
    }
}
