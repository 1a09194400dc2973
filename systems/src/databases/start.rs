//! Starts the cluster of a database.

use std::sync::Arc;

use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{System, SystemError};

use super::server_version;
use crate::cluster::managed_cluster::ManagedCluster;
use crate::cluster::managed_cluster::database::Database;

/// Starts the nodes of `database`, which belongs to `system`, and records their version.
pub(super) async fn start_cluster(
    system: &dyn System,
    database: Arc<dyn Database>,
    plan: &Plan,
    directory: &RunDir,
) -> Result<ManagedCluster, SystemError> {
    let cluster = ManagedCluster::start(database, plan, directory).await?;
    server_version::note_versions(&plan.store, &system.inputs().programs, directory).await;
    Ok(cluster)
}
