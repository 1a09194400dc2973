//! The options that describe a run of any store. The commands and [`Test`](crate::Test) share them.

mod request;
mod schedule;

use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use clap::{Arg, ArgAction, Args};
use rashomon_checker::consistency::Clocks;
use rashomon_checker::verdict::Guarantees;
use rashomon_nemesis::internal::language::duration::parse_duration;

pub use schedule::is_inline_schedule;
use schedule::{ScheduleArgument, parse_schedule};

/// Maximum number of nodes for any store.
const MAX_NODES: u16 = 100;
/// Groups of options, each of which replaces the others of its group when it is on the command line.
const ALTERNATIVES: [&[&str]; 5] = [
    &["nemesis", "schedule"],
    &["workload", "commands", "command"],
    &["seed", "seeds"],
    &["json", "markdown"],
    &["verbose", "quiet"],
];

/// The cluster, guarantees, workload and faults of a run. A list has at most one item, unless the
/// command makes its option [`repeatable`].
#[derive(Clone, Debug, Args)]
pub struct PlanOptions {
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = parse_node_count, help_heading = "Store")]
    pub nodes: Option<u16>,
    /// Check these guarantees instead of the store's claims. STORE=GUARANTEES applies to one of
    /// several stores. See `rashomon list guarantees`
    #[arg(long, value_name = "GUARANTEES", help_heading = "Store")]
    pub expect: Vec<Expectation>,
    /// How the store orders the writes to a key: perfect (in real time), hybrid (by hybrid logical or
    /// Lamport clocks), unknown, or a maximum skew such as 50ms. Default: what the store states
    #[arg(long, help_heading = "Store")]
    pub clocks: Option<Clocks>,
    /// Client workload, such as set or list-append:keys=8. See `rashomon list workloads`. Default:
    /// the first custom workload in the store's TOML file, or else the first built-in workload that
    /// the store supports
    #[arg(long, value_name = "NAME", action = ArgAction::Set, help_heading = "Workload")]
    pub workload: Vec<String>,
    /// Number of concurrent clients or commands. Default: 10 clients, 4 of a directory's commands, or
    /// 1 of `-- COMMAND`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    pub concurrency: Option<u16>,
    /// Total operations per second, across all clients. Default: 200
    #[arg(long, value_name = "OPS", value_parser = parse_rate, help_heading = "Workload")]
    pub rate: Option<f64>,
    /// Duration of a run's workload, such as 30s. Default: 20s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Workload")]
    pub time_limit: Option<Duration>,
    /// Let clients pick a node for each operation, instead of always using the same node
    #[arg(long, help_heading = "Workload")]
    pub roam: bool,
    /// Seed for operations and faults. Default: random
    #[arg(long, value_parser = parse_seed, conflicts_with = "seeds", help_heading = "Workload")]
    pub seed: Option<u64>,
    /// Inclusive range of seeds, such as 1..10
    #[arg(long, value_name = "RANGE", value_parser = parse_seeds, help_heading = "Workload")]
    pub seeds: Option<RangeInclusive<u64>>,
    /// Kinds of random fault, such as partition,kill. Also `all`, `none`, `swarm` for a random mix,
    /// or `upgrade` for a rolling upgrade. See `rashomon list faults`. Default: partition, or kill if the store cannot be partitioned
    #[arg(long, value_name = "KINDS", action = ArgAction::Set, help_heading = "Faults")]
    pub nemesis: Vec<String>,
    /// Mean duration of a random fault, and mean time between faults, such as 5s. Default: a fault
    /// every 3 to 4 seconds, plus the time that real nodes need to fail over
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Faults")]
    pub nemesis_interval: Option<Duration>,
    /// Fault schedule, such as 'at 2s cut leader | rest for 2s'. Can also name a file that contains one
    #[arg(long, value_name = "STEPS", value_parser = parse_schedule, help_heading = "Faults")]
    pub schedule: Option<ScheduleArgument>,
    /// Partition clients too: each client is on the same side of a partition as the node that it
    /// normally uses
    #[arg(long, help_heading = "Faults")]
    pub client_links: bool,
    /// Client timeout for one operation. Default: 1s, unless the store sets its own. For a command,
    /// the time that it may take while no fault is active; default: 60s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits")]
    pub operation_timeout: Option<Duration>,
    /// The option `--recovery-timeout`.
    #[command(flatten)]
    pub recovery: RecoveryTimeout,
}

/// The option `--recovery-timeout`, which commands without the other options also take.
#[derive(Clone, Copy, Debug, Args)]
pub struct RecoveryTimeout {
    /// Time allowed for the store to recover after all faults are healed, such as 10s. Default:
    /// give up once the cluster's state has not changed for 30s, or longer for a slow store
    #[arg(long = "recovery-timeout", value_name = "TIME", value_parser = parse_recovery_timeout, help_heading = "Limits")]
    pub timeout: Option<Duration>,
}

fn parse_recovery_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text).map_err(|error| error.to_string())?;
    let is_long_enough = timeout >= Duration::from_secs(1);
    is_long_enough.then_some(timeout).ok_or_else(|| "expected at least 1s".to_owned())
}

/// The value of `--expect`.
#[derive(Clone, Debug)]
pub struct Expectation {
    /// The name of the store, unless this applies to all.
    pub store: Option<String>,
    /// The guarantees to check.
    pub guarantees: Guarantees,
}

/// Parses `[STORE=]GUARANTEES`. Splits at the last `=`, because store settings contain that sign too.
impl FromStr for Expectation {
    type Err = <Guarantees as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (store, guarantees) = text.rsplit_once('=').unzip();
        Ok(Expectation {
            store: store.map(Into::into),
            guarantees: guarantees.unwrap_or(text).parse()?,
        })
    }
}

/// Parses a number of nodes.
pub fn parse_node_count(text: &str) -> Result<u16, String> {
    let count = text.parse().ok().filter(|count| (1..=MAX_NODES).contains(count));
    count.ok_or_else(|| format!("expected a number from 1 to {MAX_NODES}"))
}

/// Parses an inclusive range of seeds.
pub fn parse_seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    const SYNTAX_HINT: &str = "expected an inclusive range of seeds, such as 1..1000";
    let (from, to) = text.split_once("..").ok_or(SYNTAX_HINT)?;
    let number = |text: &str| text.trim_start_matches('=').parse::<u64>().map_err(|_| SYNTAX_HINT);
    let (from, to) = (number(from)?, number(to)?);
    // Stay far below `u64::MAX`, so that seed counters cannot wrap around.
    if from > to || to > u64::MAX / 2 { Err(SYNTAX_HINT.into()) } else { Ok(from..=to) }
}

/// Parses the value of `--rate`.
pub fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.01..=100_000.0).contains(&rate) => Ok(rate),
        _ => Err("expected a number from 0.01 to 100000".into()),
    }
}

/// Parses the value of `--seed`.
pub fn parse_seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected a whole number from 0 to {}", u64::MAX))
}

/// Lets a command take `option` several times.
pub fn repeatable(option: Arg) -> Arg {
    option.action(ArgAction::Append)
}

/// Returns whether the option `id` gives way to one of those that are `given` later.
pub fn is_overridden(id: &str, given: &[&str]) -> bool {
    let is_given = |id: &&str| given.contains(id);
    let mut groups = ALTERNATIVES.iter().filter(|group| group.contains(&id));
    let is_for_random_faults = id == "nemesis_interval" && is_given(&"schedule");
    is_given(&id) || is_for_random_faults || groups.any(|group| group.iter().any(is_given))
}
