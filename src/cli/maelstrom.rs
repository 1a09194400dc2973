//! `rashomon maelstrom test`: the words of `./maelstrom test`, for nodes that speak its protocol. They come to a
//! plan like any other, which `rashomon again` repeats.

use std::path::Path;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::plan::{Nemesis, Plan, Request, random_seed};
use rashomon_nemesis::{FaultKinds, FaultPlan};
use rashomon_systems::maelstrom::{
    Latency, Protocol, RECOVERY_S, Setup, Spread, Topology, find, share,
};

use super::live::{Output, carry_out};
use super::system::Chosen;
use super::test;
use super::{complain, duration};
use crate::exit::Exit;

/// Test nodes that speak Maelstrom's protocol, with the words of `./maelstrom test`
#[derive(Debug, Args)]
pub(super) struct MaelstromArguments {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    Test(Box<TestArguments>),
}

/// Run nodes, break the network between them, and judge what clients saw
#[derive(Debug, Args)]
struct TestArguments {
    /// What clients ask the nodes
    #[arg(short, long, default_value = "lin-kv", value_parser = names(&Protocol::NAMES))]
    workload: String,
    /// The program that is a node; its arguments stand behind `--`
    #[arg(long, value_name = "FILE")]
    bin: String,
    /// Arguments of that program
    #[arg(last = true)]
    arguments: Vec<String>,
    /// Number of nodes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=100))]
    node_count: u16,
    /// How long clients work: seconds, or a time such as 2m
    #[arg(long, default_value = "60", value_parser = duration::parse)]
    time_limit: Duration,
    /// Operations per second, all clients together
    #[arg(long, default_value_t = 5.0, value_parser = test::rate)]
    rate: f64,
    /// Number of clients; 2n is two for each node
    #[arg(long, default_value = "1n")]
    concurrency: String,
    /// Kinds of fault, with commas: partition, link
    #[arg(long, default_value = "none")]
    nemesis: FaultKinds,
    /// Seconds between the beginning and the end of partitions; if not given, the seed draws them
    #[arg(long, value_name = "SECONDS", value_parser = duration::parse)]
    nemesis_interval: Option<Duration>,
    /// Mean latency of messages between nodes, in milliseconds
    #[arg(long, default_value_t = 0)]
    latency: u32,
    /// How latencies vary
    #[arg(long, default_value = "constant", value_parser = names(&Spread::NAMES))]
    latency_dist: String,
    /// Which neighbours the nodes of `broadcast` are told
    #[arg(long, default_value = "grid", value_parser = names(&Topology::NAMES))]
    topology: String,
    /// The share of operations that must succeed: total, or a number from 0 to 1
    #[arg(long, value_parser = share)]
    availability: Option<f64>,
    /// Isolation levels that transactions must have; strict-serializable if not given
    #[arg(long, value_name = "MODELS")]
    consistency_models: Option<Guarantees>,
    /// Seconds that nodes may take in the end to learn what they missed, without progress
    #[arg(long, value_name = "SECONDS", default_value_t = RECOVERY_S)]
    recovery: u16,
    /// Changes nothing: what nodes write to standard error is always kept, in the run's directory
    #[arg(long)]
    log_stderr: bool,
    /// Seed of operations, latencies and faults; drawn if not given
    #[arg(long, value_parser = test::seed)]
    seed: Option<u64>,
    #[command(flatten)]
    output: Output,
}

fn names<T>(known: &[(&'static str, T)]) -> PossibleValuesParser {
    PossibleValuesParser::new(known.iter().map(|(name, _)| *name))
}

pub(super) fn run(arguments: &MaelstromArguments) -> Exit {
    let What::Test(arguments) = &arguments.what;
    match plan(arguments) {
        Ok((store, plan)) => carry_out(&*store.0, &plan, &arguments.output, |runner| runner),
        Err(error) => {
            complain(&*Box::<dyn std::error::Error>::from(error), None);
            Exit::Usage
        }
    }
}

fn plan(arguments: &TestArguments) -> Result<(Chosen, Plan), String> {
    let setup = setup(arguments)?;
    let (nodes, time) = (arguments.node_count, arguments.time_limit);
    let store: Chosen = setup.to_string().parse().map_err(|error| format!("--bin: {error}"))?;
    let (_, profile) = store.on(Some(nodes))?;
    let seed = arguments.seed.unwrap_or_else(random_seed);
    let mut request = Request::default();
    request.nodes = Some(nodes);
    request.workload = Some(setup.workload.workload().parse().expect("there is such a workload"));
    request.concurrency = concurrency(&arguments.concurrency, nodes)?;
    request.rate = arguments.rate;
    request.time_limit = time;
    request.nemesis = Some(Nemesis::Kinds(arguments.nemesis.clone()));
    request.seed = Some(seed);
    request.expect = arguments.consistency_models.clone().filter(|_| profile.functions == ["txn"]);
    let mut plan = request.plan(&*store.0).map_err(|error| error.0)?;
    if let Some(interval) = arguments.nemesis_interval.filter(|_| !arguments.nemesis.0.is_empty()) {
        plan.faults = partitions(interval, time, seed)?;
    }
    Ok((store, plan))
}

fn setup(arguments: &TestArguments) -> Result<Setup, String> {
    if let Some(argument) = arguments.arguments.iter().find(|it| it.contains(char::is_whitespace)) {
        return Err(format!("{argument:?}: an argument of the nodes cannot have spaces"));
    }
    let mut bin = arguments.bin.clone();
    if !Path::new(&bin).is_file() {
        return Err(format!("--bin {bin}: there is no such file"));
    }
    if !bin.contains('/') {
        bin = format!("./{bin}");
    }
    let latency = Latency {
        mean_ms: arguments.latency,
        spread: find("distribution", &Spread::NAMES, &arguments.latency_dist)?,
    };
    Ok(Setup {
        workload: find("workload", &Protocol::NAMES, &arguments.workload)?,
        bin,
        args: arguments.arguments.join(" "),
        latency,
        topology: find("topology", &Topology::NAMES, &arguments.topology)?,
        availability: arguments.availability,
        recovery_s: arguments.recovery,
    })
}

/// Reads a number of clients, or one for each node, as in `2n`.
fn concurrency(text: &str, nodes: u16) -> Result<u16, String> {
    let count = match text.strip_suffix('n') {
        Some(each) => each.parse::<u16>().ok().and_then(|each| each.checked_mul(nodes)),
        None => text.parse().ok(),
    };
    let count = count.filter(|count| (1..=1000).contains(count));
    count.ok_or_else(|| format!("--concurrency {text}: write a number up to 1000, or 2n"))
}

/// A partition after each interval, for as long.
fn partitions(interval: Duration, time: Duration, seed: u64) -> Result<FaultPlan, String> {
    let [interval, both, time] = [interval, 2 * interval, time].map(|it| it.as_millis());
    let steps = format!(
        "seed {seed}\nevery {both}ms from {interval}ms until {time}ms cut minority | rest for {interval}ms"
    );
    let steps = steps.parse().map_err(|error| format!("--nemesis-interval: {error}"))?;
    Ok(FaultPlan::Given(steps))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Command, parse};

    fn planned(words: &str) -> Result<Plan, String> {
        // Any file will do for a program that is not run.
        let words = format!("maelstrom test --bin Cargo.toml {words}");
        match parse(words.split_whitespace().map(str::to_owned)) {
            Ok(Command::Maelstrom(MaelstromArguments { what: What::Test(it) })) => {
                plan(&it).map(|(_, plan)| plan)
            }
            other => panic!("{words}: {other:?}"),
        }
    }

    #[test]
    fn the_commands_of_gossip_glomers_are_understood() {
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
            let plan = planned(words).expect(words);
            assert_eq!((plan.workload.name, plan.concurrency), (workload, clients));
            let again: Chosen = plan.store.parse().expect("the plan names its system");
            assert_eq!(again.to_string(), plan.store);
            let command = plan.command().replace('\'', "");
            let command = parse(command.split_whitespace().skip(1).map(str::to_owned));
            assert!(matches!(command, Ok(Command::Test(_))), "{}", plan.command());
        }
    }

    #[test]
    fn what_cannot_be_is_refused() {
        for (words, why) in [
            ("--nemesis kill", "cannot have that; it can have partition,link"),
            ("--concurrency many", "write a number"),
            ("--time-limit 0", "from a second"),
        ] {
            let error = planned(words).expect_err(words);
            assert!(error.contains(why), "{error}");
        }
        let plan = planned("--nemesis partition --nemesis-interval 3").expect("it can be planned");
        assert!(matches!(plan.faults, FaultPlan::Given(_)));
    }
}
