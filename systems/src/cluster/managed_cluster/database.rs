//! The interface through which a [`ManagedCluster`](super::ManagedCluster) starts and controls the
//! nodes of one database.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints};
use rashomon_harness::internal::judge::caveat::Caveat;
use rashomon_harness::internal::system::membership::{Reply, Task};
use rashomon_harness::internal::system::properties::PROGRESS_TIMEOUT;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{BoxFuture, SystemError};
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::hosts::command_host::published_ports::PublishedPort;
use rashomon_nemesis::internal::inject::hosts::confinement::Confinement;
use rashomon_nemesis::internal::inject::processes::process::Launch;

use super::confinement;
use super::health::HealthCheck;
use crate::cluster::after_restart::AfterRestartStatus;
use crate::cluster::monitor::DataLossFault;
use crate::cluster::monitor::replicas::ReplicaProperties;
use crate::cluster::monitor::restarts::{Needs, RestartPolicy};
use crate::cluster::monitor::rules::Rules;
use crate::cluster::upgrade::NodeStart;
use crate::settings::config_file::Configuration;

/// A database whose nodes Rashomon starts and stops itself.
pub(crate) trait Database: DatabaseApi {
    /// Returns the port on which nodes serve clients.
    fn port(&self) -> u16;

    /// Returns the client port of `node`. Override this if nodes use different ports.
    fn port_of(&self, _node: Node) -> u16 {
        self.port()
    }

    /// Whether the nodes share `localhost`, on which each has its own ports.
    fn shares_localhost(&self) -> bool {
        false
    }

    /// Whether the user has said how to tell that `node` is ready, which may then take long.
    fn has_readiness_check(&self, _node: Node) -> bool {
        false
    }

    /// Continues the sentence that the node of `endpoint` listens only on `addresses`, with what the user
    /// should change. Returns `None` if Rashomon has chosen them, or if they may be temporary.
    fn address_advice(&self, _endpoint: Endpoint, _addresses: &[SocketAddr]) -> Option<String> {
        None
    }

    /// Returns the addresses that nodes have in addition to those of the virtual network.
    fn fixed_addresses(&self) -> Vec<(Node, Ipv4Addr)> {
        Vec::new()
    }

    /// Returns the ports of nodes that commands also reach on `localhost`.
    fn published_ports(&self) -> Vec<PublishedPort> {
        Vec::new()
    }

    /// Whether `node` is a helper that may exit with status 0 at any time.
    fn may_complete(&self, _node: Node) -> bool {
        false
    }

    fn restart_policy(&self, _node: Node) -> RestartPolicy {
        RestartPolicy::Never
    }

    /// Returns the nodes whose outage explains an exit of `node`, which has a restart policy.
    fn needed_by(&self, _node: Node) -> Needs {
        Needs::default()
    }

    /// Returns the health check of `node`, if it has one.
    fn health_check(&self, _node: Node) -> Option<HealthCheck> {
        None
    }

    /// Whether a node that has been started accepts requests.
    fn is_ready(&self, endpoint: Endpoint) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.status(endpoint).await.is_ok() })
    }

    /// Returns a sentence for the error if `node` exits during the first start.
    fn startup_advice(&self, _node: Node, _status: ExitStatus) -> Option<String> {
        None
    }

    /// Called when the process of a node or a setup job starts or completes.
    fn on_process(&self, _node: Node, _state: ProcessState) {}

    /// Returns the groups of nodes that start together, in start order. A number above `nodes` stands
    /// for a setup job, which is launched like a node, but runs to completion and has no faults.
    fn start_groups(&self, nodes: u16) -> Vec<Vec<Node>> {
        vec![Node::first(nodes).collect()]
    }

    /// Called after one group of `nodes` has been started. Waits until the next group may start.
    fn wait_for_start_group(
        &self,
        _nodes: &[Node],
        _endpoints: &Endpoints,
    ) -> BoxFuture<'static, Result<(), SystemError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns a future that runs the setup steps that a node needs after each restart, or `None`
    /// if it needs none. The future completes once the steps have succeeded.
    fn after_restart(
        &self,
        _endpoint: Endpoint,
        _endpoints: &Endpoints,
        _progress: AfterRestartStatus,
    ) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Returns the command that starts `node`. The node's subdirectory of the run directory already
    /// exists.
    ///
    /// # Errors
    /// When a file that the node needs cannot be written.
    fn launch(&self, node: Node, endpoints: &Endpoints, directory: &RunDir) -> io::Result<Launch>;

    /// Returns the command that starts a node which joins an existing cluster.
    ///
    /// # Errors
    /// As [`Self::launch`].
    fn launch_joining(
        &self,
        node: Node,
        endpoints: &Endpoints,
        directory: &RunDir,
    ) -> io::Result<Launch> {
        self.launch(node, endpoints, directory)
    }

    /// Returns the user's configuration file for the database. Paths that the file makes the server
    /// write to are private to each node.
    fn configuration(&self) -> Option<&Configuration> {
        None
    }

    /// Returns the file system sandbox of the node that `launch` starts, which limits where the
    /// node may write. Returns `None` if the node has no sandbox.
    fn confinement(&self, _endpoint: Endpoint, launch: &Launch) -> Option<Confinement> {
        let mut confinement = confinement(launch, Path::new("."));
        launch.log.parent().into_iter().for_each(|node_dir| confinement.allow_writes(node_dir));
        if let Some(configuration) = self.configuration() {
            configuration.add_paths_to_sandbox(&mut confinement);
        }
        Some(confinement)
    }

    /// Returns a note if confinement may have kept the nodes from sharing a file.
    fn note_on_shared_files(&self) -> Option<String> {
        None
    }

    /// Returns the working directory of `node`, if it is confined and the user has chosen its paths. A
    /// write that it is denied is then an error of the setup.
    fn directory_of_confined(&self, _node: Node) -> Option<PathBuf> {
        None
    }

    /// Sends a node a request to change the membership or to transfer leadership.
    fn change_members(
        &self,
        _request: MembershipRequest,
        _directory: &RunDir,
    ) -> BoxFuture<'static, MembershipResult> {
        Box::pin(async { MembershipResult::Reply(Reply::Impossible) })
    }

    /// Returns the voting members according to one node, or `None` if the membership never changes.
    fn voters(&self, _at: Endpoint) -> BoxFuture<'_, Option<Vec<Node>>> {
        Box::pin(async { None })
    }

    /// Initialises the cluster after its nodes have started and before they serve. The future must
    /// enforce its own timeout.
    fn set_up(&self, _endpoints: &Endpoints) -> BoxFuture<'static, Result<(), SystemError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the monitoring rules: the log patterns that indicate a bug, and the process exits
    /// that are expected.
    fn monitoring_rules(&self) -> Rules {
        Rules::default()
    }

    /// Returns properties of a node's data, such as a hash, to compare with other nodes that have
    /// applied the same log. Properties that the node does not report are left out. `is_damaged` is
    /// set if a fault has corrupted the files of any node, which justifies slower checks.
    fn replica_properties(
        &self,
        _at: Endpoint,
        _is_damaged: bool,
    ) -> BoxFuture<'_, ReplicaProperties> {
        Box::pin(async { ReplicaProperties::new() })
    }

    /// Returns the data-destroying faults that the database does not claim to survive with its
    /// current settings. After such a fault, differing replicas are not a violation.
    fn faults_that_may_lose_data(&self) -> &'static [DataLossFault] {
        &[]
    }

    /// Returns the database-specific invariant violations that clients have detected since the last
    /// call.
    fn take_findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Takes one step towards undoing an admin action that a fault interrupted, such as adding back
    /// a removed replica. Called repeatedly after the workload has ended.
    fn undo_interrupted_admin_action<'a>(&'a self, _endpoints: &'a Endpoints) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Returns how the new version of a rolling upgrade starts at `endpoint`, if there is one. `old` is the
    /// node's first version, and `endpoints` are the members.
    fn new_version(
        &self,
        _endpoint: Endpoint,
        _endpoints: &Endpoints,
        _old: &NodeStart,
    ) -> io::Result<Option<NodeStart>> {
        Ok(None)
    }

    /// Returns the anomalies that the database's own documentation warns of for the current
    /// settings.
    fn caveats(&self) -> Vec<Caveat> {
        Vec::new()
    }

    /// Returns the factor by which the nodes' monotonic clocks are sped up. A factor above 1 works
    /// only for Go programs.
    fn timer_speed(&self) -> u16 {
        1
    }

    /// Whether a node must get time to exit at the end of a run, although its data is discarded.
    fn needs_clean_exit(&self) -> bool {
        true
    }

    /// Returns the recovery timeout: how long the cluster may make no progress after all faults are
    /// healed.
    fn recovery_timeout(&self) -> Duration {
        PROGRESS_TIMEOUT
    }
}

/// The state of a process during the cluster's first start.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ProcessState {
    Running(u32),
    /// A setup job has exited with status 0.
    Completed,
}

/// A request to change the membership or the leader.
#[derive(Clone, Debug)]
pub(crate) struct MembershipRequest {
    /// The node that receives the request.
    pub(crate) at: Endpoint,
    pub(crate) task: Task,
    /// The node to add, remove or make leader.
    pub(crate) target: Endpoint,
    /// The current members, including joining and leaving nodes.
    pub(crate) members: Endpoints,
}

/// The result of a membership or leadership request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipResult {
    Reply(Reply),
    /// The node has left the cluster permanently. Either an earlier request removed it and the
    /// reply was lost, or its process has exited.
    Gone,
}
