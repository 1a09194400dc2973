//! The options of a run, which `test`, `campaign`, `compare`, `hunt`, `sim` and `shrink` share.
//!
//! | module | purpose |
//! |---|---|
//! | `clocks` | applies `--clocks` to a store |
//! | `commands` | the options that make the user's own commands the workload |
//! | `scope` | the options that do not apply to a command, or to a simulation |
//! | `resolve` | turns the options into stores and a request for each |
//! | `search` | leaves what a request does not fix to the seeds of a simulated search |

mod clocks;
mod commands;
mod resolve;
pub(super) mod scope;
mod search;

use std::ops::RangeInclusive;
use std::time::Duration;

use clap::{Arg, ArgAction, Args, Id};
use rashomon_checker::consistency::Clocks;
use rashomon_harness::guarantees::Guarantees;
use rashomon_nemesis::parse_duration;
use rashomon_stores::raft::{Election, ReadMode};

use super::shared::live_run::RecoveryTimeout;
use super::shared::system::{self, ScheduleArgument};

/// The store, workload, faults and limits of a run. A list has at most one item, unless the command
/// makes its option [`repeatable`].
#[derive(Clone, Debug, Args)]
pub(super) struct RunOptions {
    /// Store to test, such as eventual:r=2,w=2 or store.toml. A name with optional settings, a TOML
    /// file that describes your own store, or a Compose file. See `rashomon list stores`. Default:
    /// raft, or `none` with your own commands, which then contain the database
    #[arg(long, action = ArgAction::Set, help_heading = "Store")]
    pub(super) store: Vec<String>,
    /// The store of a Rust test, which has no name on the command line.
    #[arg(skip)]
    pub(super) own_store: Option<system::SelectedStore>,
    /// Simulate a built-in store in virtual time. A seed then always gives the same result
    #[arg(long, help_heading = "Store")]
    pub(super) sim: bool,
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = system::parse_node_count, help_heading = "Store")]
    pub(super) nodes: Option<u16>,
    /// Bug to plant in a built-in store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME", action = ArgAction::Set, help_heading = "Store")]
    pub(super) bug: Vec<String>,
    /// Check these guarantees instead of the store's claims. STORE=GUARANTEES applies to one of
    /// several stores. See `rashomon list guarantees`
    #[arg(long, value_name = "GUARANTEES", value_parser = parse_expectation, help_heading = "Store")]
    pub(super) expect: Vec<Expectation>,
    /// How the store orders the writes to a key: perfect (in real time), hybrid (by hybrid logical or
    /// Lamport clocks), unknown, or a maximum skew such as 50ms. Default: what the store states
    #[arg(long, help_heading = "Store")]
    pub(super) clocks: Option<Clocks>,
    /// Command that starts each client, such as './client.py {address}'. Only for a store described
    /// by a TOML file
    #[arg(long, value_name = "COMMAND", help_heading = "Store")]
    pub(super) client: Option<String>,
    /// Configuration file for the database. Shorthand for the store setting config=FILE
    #[arg(long, value_name = "FILE", help_heading = "Store")]
    pub(super) config: Option<String>,
    /// Path to the database binary. Shorthand for the store setting program=PATH
    #[arg(long, value_name = "PATH", help_heading = "Store")]
    pub(super) binary: Option<String>,
    /// Deprecated: use --store raft:reads=MODE
    #[arg(long, hide = true)]
    pub(super) reads: Option<ReadMode>,
    /// Deprecated: use --store raft:election=MIN..MAX
    #[arg(long, hide = true)]
    pub(super) election: Option<Election>,
    /// Client workload, such as set or list-append:keys=8. See `rashomon list workloads`. Default:
    /// the first custom workload in the store's TOML file, or else the first built-in workload that
    /// the store supports
    #[arg(long, value_name = "NAME", action = ArgAction::Set, help_heading = "Workload")]
    pub(super) workload: Vec<String>,
    /// Number of concurrent clients or commands. Default: 10 clients, 4 of a directory's commands, or
    /// 1 of `-- COMMAND`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000), help_heading = "Workload")]
    pub(super) concurrency: Option<u16>,
    /// Total operations per second, across all clients. Default: 200
    #[arg(long, value_name = "OPS", value_parser = parse_rate, help_heading = "Workload")]
    pub(super) rate: Option<f64>,
    /// Duration of a run's workload, such as 30s. Default: 20s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Workload")]
    pub(super) time_limit: Option<Duration>,
    /// Let clients pick a node for each operation, instead of always using the same node
    #[arg(long, help_heading = "Workload")]
    pub(super) roam: bool,
    /// Seed for operations and faults. Default: random
    #[arg(long, value_parser = parse_seed, conflicts_with = "seeds", help_heading = "Workload")]
    pub(super) seed: Option<u64>,
    /// Inclusive range of seeds, such as 1..10
    #[arg(long, value_name = "RANGE", value_parser = super::seeds, help_heading = "Workload")]
    pub(super) seeds: Option<RangeInclusive<u64>>,
    /// Kinds of random fault, such as partition,kill. Also `all`, `none`, or `swarm` for a random mix.
    /// See `rashomon list faults`. Default: partition, or kill if the store cannot be partitioned
    #[arg(long, value_name = "KINDS", action = ArgAction::Set, help_heading = "Faults")]
    pub(super) nemesis: Vec<String>,
    /// Mean duration of a random fault, and mean time between faults, such as 5s. Default: a fault
    /// every 3 to 4 seconds, plus the time that real nodes need to fail over
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "schedule", help_heading = "Faults")]
    pub(super) nemesis_interval: Option<Duration>,
    /// Fault schedule, such as 'at 2s cut leader | rest for 2s'. Can also name a file that contains one
    #[arg(long, value_name = "STEPS", value_parser = system::parse_schedule, help_heading = "Faults")]
    pub(super) schedule: Option<ScheduleArgument>,
    /// Partition clients too: each client is on the same side of a partition as the node that it
    /// normally uses
    #[arg(long, help_heading = "Faults")]
    pub(super) client_links: bool,
    /// Client timeout for one operation. Default: 1s, unless the store sets its own. For a command,
    /// the time that it may take while no fault is active; default: 60s
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Limits")]
    pub(super) operation_timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) recovery: RecoveryTimeout,
    /// Stop with an UNKNOWN verdict if the nodes and rashomon together use more memory than this,
    /// in MiB. Default: 8192
    #[arg(long, value_name = "MIB", help_heading = "Limits")]
    pub(super) memory_limit: Option<u32>,
    #[command(flatten)]
    pub(super) commands: commands::CommandOptions,
}

/// The value of `--expect`.
#[derive(Clone, Debug)]
pub(super) struct Expectation {
    /// The name of the store, unless this applies to all.
    pub(super) store: Option<String>,
    pub(super) guarantees: Guarantees,
}

/// Parses `[STORE=]GUARANTEES`. Splits at the last `=`, because store settings contain that sign too.
fn parse_expectation(text: &str) -> Result<Expectation, Box<dyn std::error::Error + Send + Sync>> {
    let (store, guarantees) = text.rsplit_once('=').unzip();
    let store = store.map(rashomon_systems::find).transpose()?.map(|store| store.name());
    Ok(Expectation { store, guarantees: guarantees.unwrap_or(text).parse()? })
}

pub(super) fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.01..=100_000.0).contains(&rate) => Ok(rate),
        _ => Err("expected a number from 0.01 to 100000".into()),
    }
}

pub(super) fn parse_seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected a whole number from 0 to {}", u64::MAX))
}

/// Lets a command take `option` several times.
pub(super) fn repeatable(option: Arg) -> Arg {
    option.action(ArgAction::Append)
}

/// Returns the identifiers of all options in `T`.
pub(super) fn ids_of<T: Args>() -> Vec<Id> {
    let command = T::augment_args(clap::Command::default());
    command.get_arguments().map(|option| option.get_id().clone()).collect()
}
