//! `rashomon cluster up`: starts the nodes of a store for manual use.

mod console;
pub(crate) mod node;
pub(crate) mod snapshot;
mod steps;
pub(crate) mod trace;

use std::fs::File;
use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::time::{Duration, SystemTime};

use anyhow::{anyhow, bail};
use clap::{Args, Subcommand};
use rashomon_campaign::internal::options::parse_node_count;
use rashomon_harness::internal::planning::inputs::inputs_of;
use rashomon_harness::internal::system::properties::Hosting;
use rashomon_harness::internal::workload::commands::{self, Commands};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::FaultPlan;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use super::fail;
use super::run_options::shell_command;
use super::shared::signals::first_signal;
use super::shared::start_log;
use super::shared::system::{SelectedStore, enter_sandbox_with_input};
use crate::exit::Exit;
use console::Console;

/// Start the nodes of a store, to try requests and faults by hand
#[derive(Debug, Args)]
pub(super) struct ClusterArguments {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    Up(UpArguments),
}

/// Start the nodes, print their addresses, and run until Ctrl-C
///
/// Reads steps such as `cut n1 | rest` from standard input, and commands such as `!curl ADDRESS`.
#[derive(Debug, Args)]
struct UpArguments {
    /// The same as --store
    #[arg(value_name = "STORE", conflicts_with = "store")]
    store_argument: Option<SelectedStore>,
    /// Store with optional settings, such as eventual:r=2,w=2, etcd or store.toml. See `rashomon list
    /// stores`
    #[arg(long, default_value = "raft")]
    store: SelectedStore,
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = parse_node_count)]
    nodes: Option<u16>,
    /// Bug to plant in a built-in store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Command to run in place of reading steps, such as bash. It has the nodes' addresses in
    /// $RASHOMON_NODES, and the cluster stops when it ends
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) fn run(arguments: &ClusterArguments) -> Exit {
    let ClusterCommand::Up(arguments) = &arguments.command;
    let store = arguments.store_argument.as_ref().unwrap_or(&arguments.store);
    let plan = match cluster_plan(store, arguments) {
        Ok(plan) => plan,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    let input = match user_input().and_then(|input| enter_sandbox_with_input(&*store.0, input)) {
        Ok(ControlFlow::Continue(input)) => input,
        Ok(ControlFlow::Break(exit)) => return exit,
        Err(error) => return fail(Exit::Infrastructure, &error),
    };
    start_log::show();
    let command = (!arguments.command.is_empty()).then(|| shell_command(&arguments.command));
    let running = run_until_stopped(store, &plan, command.as_deref(), input);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    match runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(running)) {
        Ok(exit) => exit,
        Err(error) => fail(Exit::Infrastructure, &*error),
    }
}

fn cluster_plan(store: &SelectedStore, arguments: &UpArguments) -> anyhow::Result<Plan> {
    if store.0.properties().hosting == Hosting::External {
        bail!("the nodes of {store} are already running, so there is nothing to start");
    }
    store.check_bug(arguments.bug.as_deref())?;
    let (nodes, profile) = store.nodes_and_profile(arguments.nodes)?;
    // A store is started for the user's commands without a smoke test, which may be what fails.
    let workload = Commands::Repeated("sh".into()).workload(commands::WORKLOAD, None);
    inputs_of(&*store.0, &[]).hide_secrets().map_err(|why| anyhow!(why))?;
    Ok(Plan {
        bug: arguments.bug.clone(),
        workload,
        faults: FaultPlan::Given(Default::default()),
        ..Plan::new(profile, nodes, 0, Duration::ZERO)
    })
}

/// Returns standard input. A background job gets none, because reading its terminal would stop it.
fn user_input() -> io::Result<File> {
    let input = io::stdin();
    if input.is_terminal() && tcgetpgrp(&input) != Ok(getpgrp()) {
        return File::open("/dev/null");
    }
    Ok(input.as_fd().try_clone_to_owned()?.into())
}

/// Runs the cluster until a signal arrives or its user has finished, then deletes its data. The logs of
/// a failed start are kept.
async fn run_until_stopped(
    store: &SelectedStore,
    plan: &Plan,
    command: Option<&str>,
    input: File,
) -> anyhow::Result<Exit> {
    // Without a command, a signal is the usual way to stop.
    let when_stopped = if command.is_some() { Exit::Interrupted } else { Exit::Valid };
    let mut parent = tempfile::Builder::new().prefix("rashomon-cluster-").tempdir()?;
    let name = RunDir::name_of_store(&plan.store);
    let directory = RunDir::create(parent.path(), &name, SystemTime::now())?;
    let mut stop = std::pin::pin!(first_signal());
    let mut cluster = tokio::select! {
        biased;
        _ = &mut stop => return Ok(when_stopped),
        started = store.0.start(plan, &directory) => {
            started.inspect_err(|_| parent.disable_cleanup(true))?
        }
    };
    let mut console =
        Console { store: &*store.0, plan, directory: &directory, cluster: &mut *cluster, input };
    let session = async {
        match command {
            Some(command) => console.run_command(command).await,
            None => console.interact().await,
        }
    };
    let result = tokio::select! {
        biased;
        _ = &mut stop => Ok(when_stopped),
        result = session => result.map(|()| Exit::Valid),
    };
    cluster.stop().await;
    result
}
