//! `rashomon cluster up`: starts a cluster of a built-in store for manual use.

pub(crate) mod node;
pub(crate) mod snapshot;
pub(crate) mod trace;

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};
use rashomon_campaign::internal::options::parse_node_count;
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::Cluster;
use rashomon_nemesis::{Action, FaultPlan, Node, Shutdown};
use rashomon_stores::internal::catalogue::Store;
use rashomon_systems::internal::builtin::cluster::address_file;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::shared::signals::first_signal;
use super::shared::system::SelectedStore;
use super::{fail, print};
use crate::exit::Exit;

/// Interval between checks for nodes that have died.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Start a cluster of a built-in store for manual use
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
#[derive(Debug, Args)]
struct UpArguments {
    /// Built-in store with optional settings, such as eventual:r=2,w=2. See `rashomon list stores`
    #[arg(long, default_value = "raft")]
    store: Store,
    /// Number of nodes. Default: depends on the store
    #[arg(long, value_name = "N", value_parser = parse_node_count)]
    nodes: Option<u16>,
    /// Bug to plant in the store, such as stale-read. See `rashomon list bugs`
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
}

pub(super) fn run(arguments: &ClusterArguments) -> Exit {
    let ClusterCommand::Up(arguments) = &arguments.command;
    let (store, plan) = match cluster_plan(arguments) {
        Ok(planned) => planned,
        Err(error) => return fail(Exit::Usage, &*error),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let result =
        runtime.map_err(Into::into).and_then(|it| it.block_on(run_until_signal(&store, &plan)));
    match result {
        Ok(()) => Exit::Valid,
        Err(error) => fail(Exit::Infrastructure, &*error),
    }
}

fn cluster_plan(arguments: &UpArguments) -> anyhow::Result<(SelectedStore, Plan)> {
    let store: SelectedStore = arguments.store.to_string().parse()?;
    store.check_bug(arguments.bug.as_deref())?;
    let (nodes, profile) = store.nodes_and_profile(arguments.nodes)?;
    let plan = Plan::new(profile, nodes, 0, Duration::ZERO);
    let faults = FaultPlan::Given(Default::default());
    Ok((store, Plan { bug: arguments.bug.clone(), faults, ..plan }))
}

/// Runs the cluster until a signal arrives, then deletes its data.
async fn run_until_signal(store: &SelectedStore, plan: &Plan) -> anyhow::Result<()> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
    let parent =
        std::env::temp_dir().join(format!("rashomon-cluster-{}-{now}", std::process::id()));
    // The directory is deleted afterwards, so it must not already exist.
    fs::create_dir(&parent)?;
    let directory =
        RunDir::create(&parent, &RunDir::name_of_store(&plan.store), SystemTime::now())?;
    let started = tokio::select! {
        started = store.0.start(plan, &directory) => Some(started),
        _ = first_signal() => None,
    };
    let result = match started {
        Some(Ok(mut cluster)) => {
            let result = tokio::select! {
                biased;
                _ = first_signal() => Ok(()),
                failed = supervise(&mut *cluster, plan, &directory) => failed,
            };
            cluster.stop().await;
            result
        }
        Some(Err(error)) => Err(error.into()),
        None => Ok(()),
    };
    let _ = fs::remove_dir_all(parent);
    result
}

/// Prints the addresses, reports each node that dies, and restarts the dead ones on SIGUSR1. Returns
/// only after an error.
async fn supervise(
    cluster: &mut dyn Cluster,
    plan: &Plan,
    directory: &RunDir,
) -> anyhow::Result<()> {
    let mut requests = signal(SignalKind::user_defined1())?;
    loop {
        print_addresses(plan, directory, cluster.leader().await.map(|leader| leader.node))?;
        while timeout(POLL_INTERVAL, requests.recv()).await.is_err() {
            for finding in cluster.take_findings() {
                print_stderr!(
                    "warning: {}; to restart dead nodes, run `kill -USR1 {}`",
                    finding.message,
                    std::process::id()
                );
            }
        }
        let all = BTreeSet::from_iter(Node::first(plan.nodes));
        let dead = cluster.survivors(&all).await.map_or(BTreeSet::new(), |up| &all - &up.serving);
        // A node that does not respond may still have a process.
        cluster.apply(&Action::Shutdown(Shutdown::Kill, dead.clone()), None, &[]).await?;
        cluster.apply(&Action::Restart(dead), None, &[]).await?;
    }
}

/// Prints the node addresses and example `curl` commands.
fn print_addresses(plan: &Plan, directory: &RunDir, leader: Option<Node>) -> anyhow::Result<()> {
    let mut text = format!("{} on {} nodes, until Ctrl-C\n\n", plan.store, plan.nodes);
    let mut example_url = String::new();
    for node in Node::first(plan.nodes) {
        let address = fs::read_to_string(address_file(&directory.node(&node.to_string())))?;
        let (url, is_leader) = (format!("http://{}", address.trim()), leader == Some(node));
        text += &format!("{node}  {url}{}\n", if is_leader { "  leads" } else { "" });
        if is_leader || example_url.is_empty() {
            example_url = url;
        }
    }
    text += &format!(
        "\ncurl -X PUT -d '{{\"value\": 5}}' {example_url}/kv/x\ncurl {example_url}/kv/x\ncurl {example_url}/status\n"
    );
    print(&text);
    Ok(())
}
