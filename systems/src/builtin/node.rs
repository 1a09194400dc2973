//! The entry point of a node process: either `rashomon node --config FILE`, or a user's binary that
//! implements its own replication protocol and calls [`requested`] at startup.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use rashomon_harness::system::SystemError;
use rashomon_stores::internal::node::faults::{NodeFault, NodeFaults};
use rashomon_stores::internal::node::volatile_file::declare_data_temporary;
use rashomon_stores::node::{Config, Node, NodeError};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::cluster::address_file;

/// The exit code of a node after an injected power loss.
const POWER_LOSS_EXIT_CODE: i32 = 4;

/// Returns the path of the configuration file if this process was started as a node.
pub fn requested() -> Option<PathBuf> {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    match arguments.as_slice() {
        [node, config, file] if node == "node" && config == "--config" => Some(file.into()),
        _ => None,
    }
}

/// Runs a node until the test harness closes the node's standard input. `start` creates the node:
/// [`Node::start`] for a built-in store, [`Node::start_core`] for a custom replication protocol.
///
/// # Errors
/// When the node cannot start, or fails while running.
pub fn serve(
    file: &Path,
    start: impl AsyncFnOnce(Config) -> Result<Node, NodeError>,
) -> Result<(), SystemError> {
    exit_with_parent();
    declare_data_temporary();
    let io = |source| SystemError::Io { what: format!("cannot read {}", file.display()), source };
    let config = serde_json::from_slice(&fs::read(file).map_err(io)?);
    let config: Config = config.map_err(io::Error::from).map_err(io)?;
    let node_dir = file.parent().unwrap_or(Path::new("."));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io)?;
    let result = runtime.block_on(async {
        let node = start(config).await?;
        if let Err(error) = publish_address(node_dir, node.address()) {
            tracing::error!("cannot write the address to a file: {error}");
        }
        node.run(inject_faults_from_stdin).await
    });
    // A node that exits early must not wait for the thread that is blocked reading standard input.
    runtime.shutdown_background();
    result.map_err(|error| SystemError::Other {
        what: "the node failed".into(),
        source: error.into(),
    })
}

/// Makes Linux kill this node process when the test harness exits, because a paused node cannot
/// notice that its standard input has closed. On other platforms, a paused node outlives a killed
/// harness.
#[cfg(target_os = "linux")]
fn exit_with_parent() {
    use rustix::process::{Signal, set_parent_process_death_signal};
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        tracing::warn!(
            "cannot set the parent-death signal, so a paused node may outlive Rashomon: {error}"
        );
    }
}

#[cfg(not(target_os = "linux"))]
fn exit_with_parent() {}

/// Injects the faults that the harness writes to standard input, until end of file.
async fn inject_faults_from_stdin(faults: NodeFaults) {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let Some(ns) = line.strip_prefix("rewind ").and_then(|ns| ns.parse().ok()) {
            tracing::info!("fault: {line}");
            faults.rewind_wall_clock(ns);
            continue;
        }
        match line.parse() {
            Ok(fault) => {
                tracing::info!("fault: {line}");
                faults.inject(fault);
                if let NodeFault::PowerLoss(_) = fault {
                    // A power loss leaves no time for a clean shutdown.
                    std::process::exit(POWER_LOSS_EXIT_CODE);
                }
            }
            Err(error) => tracing::error!("{error}"),
        }
    }
}

/// Writes the node's address to its address file. The rename is atomic, so readers never see a
/// partial address.
fn publish_address(node_dir: &Path, address: SocketAddr) -> io::Result<()> {
    let temporary = node_dir.join("address.new");
    fs::write(&temporary, address.to_string())?;
    fs::rename(temporary, address_file(node_dir))
}
