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
pub(crate) mod scope;
mod search;

use clap::{ArgAction, Args, Id};
use rashomon_campaign::internal::options::{Expectation, PlanOptions};
use rashomon_systems::internal::registry;

pub(super) use commands::shell_command;

/// The store, workload, faults and limits of a run. A list has at most one item, unless the command
/// makes its option [`repeatable`](rashomon_campaign::internal::options::repeatable).
#[derive(Clone, Debug, Args)]
#[command(mut_arg("expect", |option| option.value_parser(parse_expectation)))]
pub(super) struct RunOptions {
    /// Store to test, such as eventual:r=2,w=2 or store.toml. A name with optional settings, a TOML
    /// file that describes your own store, or a Compose file. See `rashomon list stores`. Default:
    /// raft, or `none` with your own commands, which then contain the database
    #[arg(long, action = ArgAction::Set, help_heading = "Store")]
    pub(super) store: Vec<String>,
    /// Simulate a built-in store in virtual time. A seed then always gives the same result
    #[arg(long, help_heading = "Store")]
    pub(super) sim: bool,
    /// Bug to plant in a built-in store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME", action = ArgAction::Set, help_heading = "Store")]
    pub(super) bug: Vec<String>,
    /// Command that starts each client, such as './client.py {address}'. Only for a store described
    /// by a TOML file
    #[arg(long, value_name = "COMMAND", help_heading = "Store")]
    pub(super) client: Option<String>,
    /// Let the nodes of a store file, or commands that contain their database, change your files.
    /// Shorthand for the store setting confine=false
    #[arg(long, help_heading = "Store")]
    pub(super) no_confine: bool,
    /// Configuration file for the database. Shorthand for the store setting config=FILE
    #[arg(long, value_name = "FILE", help_heading = "Store")]
    pub(super) config: Option<String>,
    /// Path to the database binary. Shorthand for the store setting program=PATH
    #[arg(long, value_name = "PATH", help_heading = "Store")]
    pub(super) binary: Option<String>,
    #[command(flatten)]
    pub(super) plan: PlanOptions,
    /// Stop with an UNKNOWN verdict if the nodes and rashomon together use more memory than this,
    /// in MiB. Default: 8192
    #[arg(long, value_name = "MIB", help_heading = "Limits")]
    pub(super) memory_limit: Option<u32>,
    #[command(flatten)]
    pub(super) commands: commands::CommandOptions,
}

/// Parses `--expect`, and gives its store the full name.
fn parse_expectation(text: &str) -> anyhow::Result<Expectation> {
    let mut expectation: Expectation = text.parse()?;
    let store = expectation.store.as_deref().map(registry::find).transpose()?;
    expectation.store = store.map(|store| store.name());
    Ok(expectation)
}

/// Returns the identifiers of all options in `T`.
pub(super) fn ids_of<T: Args>() -> Vec<Id> {
    let command = T::augment_args(clap::Command::default());
    command.get_arguments().map(|option| option.get_id().clone()).collect()
}
