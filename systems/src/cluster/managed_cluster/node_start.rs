//! Starts the process of one node, when the cluster starts or when the node joins.

use std::io;

use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::SystemError;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::Hosts;
use rashomon_nemesis::internal::inject::injector::InjectError;
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::internal::os::exchange::Exchange;

use super::database::Database;
use super::{ManagedCluster, attach_disk, endpoint, note_launch, scratch_directory};
use crate::cluster::monitor::restarts::RestartPolicy;
use crate::cluster::supervision::NodeSupervisors;
use crate::cluster::upgrade::Versions;

impl ManagedCluster {
    /// Starts the process of a node, and begins to monitor it.
    pub(super) async fn launch(
        &mut self,
        endpoint @ Endpoint { node, address }: Endpoint,
        launch: Launch,
    ) -> Result<(), SystemError> {
        self.is_confined |= self.database.confinement(endpoint, &launch).is_some();
        if let Some(directory) = self.database.directory_of_confined(node) {
            self.denied_writes.watch(node, &launch.log, &directory);
        }
        note_launch(&launch);
        self.data.push((node, launch.data.clone()));
        self.faults.monitor.watch(node, launch.log.clone(), Some(address));
        if self.database.may_complete(node) {
            self.faults.monitor.allow_completion(node);
        }
        let hosts = self.faults.injector.hosts_mut();
        let endpoints = self.handle.members.current();
        let process = start_process(
            hosts,
            &*self.database,
            &self.supervision,
            &mut self.versions,
            &endpoints,
            node,
            launch,
        )?;
        self.faults.monitor.set_supervisor(node, hosts.supervisors().get(&node).cloned());
        self.faults.injector.join(process);
        let policy = self.database.restart_policy(node);
        if policy != RestartPolicy::Never {
            self.faults.monitor.set_restart_policy(node, policy, self.database.needed_by(node));
        }
        if let factor @ 2.. = self.database.timer_speed() {
            self.faults.injector.speed_up_timers(node, factor).await?;
        }
        Ok(())
    }

    /// Starts a joining node. Clients do not contact it until it is a member.
    pub(super) async fn start_joining_node(&mut self, node: Node) -> Result<(), SystemError> {
        let hosts = self.faults.injector.hosts_mut();
        hosts.add(node).await.map_err(InjectError::from)?;
        if self.has_disks {
            attach_disk(hosts, &self.directory, node)?;
        }
        let (hosts, database) = (self.faults.injector.hosts(), &*self.database);
        let endpoint = endpoint(hosts, database, node);
        self.handle.members.add_joining(endpoint);
        let endpoints = self.handle.members.current();
        let launch = prepare_node_launch(&self.directory, node, || {
            database.launch_joining(node, &endpoints, &self.directory)
        })?;
        self.launch(endpoint, launch).await?;
        self.faults.monitor.set_member(node, false);
        self.supervision.begin_joining(self.faults.injector.hosts(), node);
        Ok(())
    }
}

/// Creates the directory of `node`, then calls `launch` to write its files and build its command.
pub(super) fn prepare_node_launch(
    directory: &RunDir,
    node: Node,
    launch: impl FnOnce() -> io::Result<Launch>,
) -> Result<Launch, SystemError> {
    let node_dir = directory.node(&node.to_string());
    let what = format!("cannot write to {}", node_dir.display());
    std::fs::create_dir_all(&node_dir).map_err(|source| SystemError::Io { what, source })?;
    launch().map_err(|source| SystemError::Io { what: format!("cannot prepare {node}"), source })
}

/// Creates the directory through which `node` sends its assertions. A confined node can write to it.
pub(super) fn attach_exchange(
    hosts: &mut Hosts,
    node: Node,
    launch: &Launch,
) -> Result<(), SystemError> {
    let exchange = Exchange::create(&scratch_directory(&launch.data).join("exchange"), true);
    let failed = |source| SystemError::Io { what: format!("cannot prepare {node}"), source };
    exchange.map(|exchange| hosts.attach_exchange(node, exchange)).map_err(failed)
}

/// Starts a node's process on the node's host.
fn start_process(
    hosts: &mut Hosts,
    database: &dyn Database,
    supervision: &NodeSupervisors,
    versions: &mut Versions,
    endpoints: &Endpoints,
    node: Node,
    launch: Launch,
) -> Result<NodeProcess, SystemError> {
    hosts.check_port(node, database.port_of(node)).map_err(InjectError::from)?;
    attach_exchange(hosts, node, &launch)?;
    supervision.attach_supervisor(hosts, node, &launch)?;
    let endpoint = endpoint(hosts, database, node);
    let confinement = database.confinement(endpoint, &launch);
    supervision.watch_files(node, &launch, confinement.as_ref());
    let old = (launch, confinement);
    let new = database.new_version(endpoint, endpoints, &old).map_err(|source| {
        SystemError::Io { what: format!("cannot prepare the new version of {node}"), source }
    })?;
    Ok(match new {
        Some(new) => hosts.start_upgradable(node, [old, new], versions.add(node))?,
        None => hosts.start(node, old.0, old.1)?,
    })
}
