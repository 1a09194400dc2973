//! A cluster of a built-in store on real processes: one local process per node. Nodes reach each
//! other through proxies, which inject network faults.
//!
//! A node is this same binary, run as `rashomon node --config FILE`. It binds an ephemeral port and
//! writes the address to the file `address` next to its configuration, so there is no race with
//! other processes for a fixed port.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rashomon_builtin::agree::{agree, member};
use rashomon_builtin::settings::{ProtocolSettings, progress_timeout};
use rashomon_checker::internal::verdict::finding::Finding;
use rashomon_harness::internal::events::final_readers::FINAL_READERS;
use rashomon_harness::internal::system::cluster_state::{Membership, Survivors};
use rashomon_harness::internal::system::command_environment::CommandEnvironment;
use rashomon_harness::internal::system::membership::{Member, Reply, Task};
use rashomon_harness::plan::Plan;
use rashomon_harness::run::run_dir::RunDir;
use rashomon_harness::system::{
    Applied, BoxFuture, Client, Cluster, Leader, SystemError, Unsettled,
};
use rashomon_nemesis::internal::inject::injector::outcome::Outcome;
use rashomon_nemesis::internal::inject::injector::{InjectError, Injector};
use rashomon_nemesis::internal::inject::link::{LinkError, Links};
use rashomon_nemesis::internal::inject::processes::process::{Launch, NodeProcess};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::journal::CleanupJournal;
use rashomon_nemesis::{Action, Grudge, Node, Part};
use rashomon_stores::internal::node::server::StatusBody;
use rashomon_stores::node::Config;
use rashomon_stores::replica::{NodeId, Role, Status};
use reqwest::{Client as Http, Method, StatusCode};
use serde_json::{Value as Json, json};

use super::http::{HttpClient, NodeAddresses};
use crate::cluster::faults::FaultTracker;
use crate::cluster::monitor::evidence::fatal_report;
use crate::cluster::monitor::fault_conditions::FaultCondition;
use crate::cluster::monitor::rules::{ExpectedExit, Rules};
use crate::cluster::monitor::{Monitor, log};

/// Timeout for a node to start. It is long, so that a busy machine does not cause a spurious
/// failure.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout of a status request. A node that takes longer is not considered the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Time that a node gets to exit at the end of a test run. A node that has to flush its event trace
/// gets `TRACING_SHUTDOWN_TIMEOUT` instead.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1_500);
const TRACING_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout of a membership or leadership request. It is slightly longer than the node's own request
/// timeout.
const ADMIN_TIMEOUT: Duration = Duration::from_millis(2_500);

/// A running cluster of built-in nodes. Dropping it kills them.
#[derive(Debug)]
pub(super) struct LocalCluster {
    faults: FaultTracker<Links>,
    directory: RunDir,
    addresses: NodeAddresses,
    client_links: Option<ClientProxies>,
    operation_timeout: Duration,
    final_read_timeout: Duration,
    core: ProtocolSettings,
    rotates_nodes: bool,
    http: Http,
    /// Nodes that fail to start because their data was damaged.
    lost: BTreeSet<Node>,
    /// The test plan, kept for configuring nodes that join later.
    plan: Plan,
    program: PathBuf,
}

/// Starts a cluster whose nodes are child processes running the current binary.
pub(super) fn start<'a>(
    core: ProtocolSettings,
    plan: &'a Plan,
    directory: &'a RunDir,
) -> BoxFuture<'a, Result<Box<dyn Cluster>, SystemError>> {
    Box::pin(async move {
        let program = std::env::current_exe().map_err(|source| SystemError::Io {
            what: "cannot find the path of the running binary".into(),
            source,
        })?;
        let cluster = LocalCluster::start(core, plan, directory, &program).await?;
        Ok(Box::new(cluster) as Box<dyn Cluster>)
    })
}

impl LocalCluster {
    /// Starts the nodes of `plan` from the binary `program`. Waits until a leader is elected or, in
    /// a leaderless store, until all nodes respond.
    ///
    /// # Errors
    /// When a node does not start in time. No node is left running then.
    async fn start(
        core: ProtocolSettings,
        plan: &Plan,
        directory: &RunDir,
        program: &Path,
    ) -> Result<Self, SystemError> {
        let leases = CleanupJournal::begin(&directory.leases())?;
        let links = Links::open(Node::first(plan.nodes)).await?;
        let (mut processes, monitor) = (Vec::new(), Monitor::new(monitoring_rules()));
        for node in Node::first(plan.nodes) {
            let launch = prepare_node_launch(&core, plan, directory, program, node, &links)?;
            monitor.watch(node, launch.log.clone(), None);
            let process = NodeProcess::start_with_journal(node, launch, &leases)
                .map_err(InjectError::from)?;
            processes.push(process);
        }
        let unbound = vec![([127, 0, 0, 1], 0).into(); usize::from(plan.nodes)];
        let addresses = NodeAddresses::new(&cluster_name(directory), unbound);
        let mut cluster = LocalCluster {
            faults: FaultTracker::new(Injector::new(links, processes).seeded(plan.seed), monitor),
            directory: directory.clone(),
            client_links: if plan.client_links {
                Some(ClientProxies::open(plan.nodes, &cluster_name(directory)).await?)
            } else {
                None
            },
            lost: BTreeSet::new(),
            addresses,
            operation_timeout: Duration::from_millis(plan.operation_timeout_ms),
            final_read_timeout: plan.final_read_timeout(),
            core,
            rotates_nodes: plan.roam,
            http: http_client()?,
            plan: plan.clone(),
            program: program.to_owned(),
        };
        for node in Node::first(plan.nodes) {
            cluster.wait_for_address(node).await?;
        }
        cluster.wait_until_serving().await?;
        Ok(cluster)
    }

    /// Waits until a newly started node has published its address, and routes traffic to it.
    /// Returns `false` if the node exited because its data was damaged.
    async fn wait_for_address(&mut self, node: Node) -> Result<bool, SystemError> {
        let started = Instant::now();
        let node_dir = self.directory.node(&node.to_string());
        loop {
            let written = fs::read_to_string(address_file(&node_dir)).ok();
            if let Some(address) = written.and_then(|text| text.trim().parse::<SocketAddr>().ok()) {
                self.faults.injector.links().set_upstream(node, address);
                self.addresses.set(node_index(node), address);
                if let Some(client_links) = &self.client_links {
                    client_links.set_node_address(node, address);
                }
                return Ok(true);
            }
            let crashed =
                self.faults.injector.crashed()?.into_iter().find(|(crashed, _)| *crashed == node);
            let reason = match crashed {
                // The node exited because it detected the corruption that was injected into its
                // files.
                Some(_) if self.faults.injector.is_corrupted(node) => return Ok(false),
                Some((_, status)) => {
                    let tail = log::tail(&node_dir.join("log"));
                    let fatal = fatal_report(&tail);
                    let logged =
                        fatal.map(|it| format!(": {}\n{}", it.line, it.excerpt.join("\n")));
                    let last = log::lines(&tail).rfind(|line| !line.is_empty());
                    let logged = logged.or(last.map(|line| format!(": {line}")));
                    format!("the process ended with {status}{}", logged.unwrap_or_default())
                }
                None if started.elapsed() > START_TIMEOUT => {
                    "the process did not report its listening address in time".into()
                }
                None => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
            self.faults.monitor.forget(node);
            return Err(SystemError::NotUp { node, reason, log: node_dir.join("log") });
        }
    }

    /// Starts a node that joins the cluster, and sends its address to the other nodes. Node numbers
    /// need not be consecutive.
    async fn start_joining_node(&mut self, node: Node) -> Result<(), SystemError> {
        self.faults.injector.links_mut().add(node).await?;
        if let Some(client_links) = &mut self.client_links {
            client_links.add_node(node).await?;
        }
        while self.addresses.count() <= node_index(node) {
            self.addresses.add(([127, 0, 0, 1], 0).into());
        }
        let links = self.faults.injector.links();
        let launch = prepare_node_launch(
            &self.core,
            &self.plan,
            &self.directory,
            &self.program,
            node,
            links,
        )?;
        let addresses: Vec<(Node, SocketAddr)> = self
            .faults
            .injector
            .nodes()
            .into_iter()
            .filter_map(|other| {
                let (_, proxy) = links.peers(other).find(|(to, _)| *to == node)?;
                Some((other, proxy))
            })
            .collect();
        for (other, proxy) in addresses {
            // Rewrite the peer's configuration, so that it knows the new node after a restart.
            prepare_node_launch(
                &self.core,
                &self.plan,
                &self.directory,
                &self.program,
                other,
                self.faults.injector.links(),
            )?;
            self.faults.injector.introduce(other, node, proxy).await?;
        }
        self.faults.monitor.watch(node, launch.log.clone(), None);
        self.faults.injector.join(NodeProcess::start(node, launch).map_err(InjectError::from)?);
        self.wait_for_address(node).await?;
        Ok(())
    }

    /// Marks `node` as removed from the cluster, or as a member again. Clients do not start
    /// operations at removed nodes.
    fn set_removed(&self, node: Node, is_removed: bool) {
        let client_links =
            self.client_links.iter().flat_map(|client_links| &client_links.addresses);
        for addresses in client_links.chain([&self.addresses]) {
            if node_index(node) < addresses.count() {
                addresses.set_removed(node_index(node), is_removed);
            }
        }
    }

    async fn wait_until_serving(&self) -> Result<(), SystemError> {
        let started = Instant::now();
        while !is_cluster_serving(&self.statuses().await) {
            if started.elapsed() > START_TIMEOUT {
                let logs = self.directory.path().join("nodes");
                return Err(SystemError::NotServing { seconds: START_TIMEOUT.as_secs(), logs });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Queries the status of all nodes concurrently; `None` for a node that does not respond.
    async fn statuses(&self) -> Vec<(Node, Option<Status>)> {
        // Waiting for a dead or paused node to time out would delay the fault schedule.
        let mut unresponsive = self.faults.injector.cluster(None).down;
        unresponsive.extend(self.faults.injector.paused());
        let nodes: Vec<Node> = self.faults.injector.nodes().into_iter().collect();
        let queries: Vec<_> = nodes
            .iter()
            .map(|node| {
                let request = self
                    .addresses
                    .request(&self.http, Method::GET, node_index(*node), "/status")
                    .send();
                let is_unresponsive = unresponsive.contains(node);
                tokio::spawn(async move {
                    if is_unresponsive {
                        return None;
                    }
                    Some(request.await.ok()?.json::<StatusBody>().await.ok()?.status)
                })
            })
            .collect();
        let mut statuses = Vec::new();
        for (node, status) in nodes.into_iter().zip(queries) {
            statuses.push((node, status.await.ok().flatten()));
        }
        statuses
    }
}

impl LocalCluster {
    /// Starts `nodes`, which are new and will join the cluster.
    async fn start_joining_nodes(
        &mut self,
        nodes: &BTreeSet<Node>,
    ) -> Result<Applied, SystemError> {
        for node in nodes {
            self.start_joining_node(*node).await?;
        }
        Ok(Applied::default())
    }

    async fn apply_action(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Outcome, SystemError> {
        let starting: Vec<Node> = match action {
            Action::Restart(nodes) => nodes.iter().copied().collect(),
            // Nodes that exited because they ran out of disk space or memory are restarted.
            Action::Cure(Part::Disk | Part::Process) => {
                self.faults.injector.crashed()?.into_iter().map(|(node, _)| node).collect()
            }
            _ => Vec::new(),
        };
        for node in starting {
            remove_address_file(&self.directory.node(&node.to_string()))?;
        }
        let mut outcome = self.faults.apply(action, kept).await?;
        if let Some(client_links) = &mut self.client_links {
            client_links.apply_network_fault(action)?;
        }
        for node in outcome.restarted.clone() {
            if self.wait_for_address(node).await? {
                self.lost.remove(&node);
            } else {
                self.lost.insert(node);
                outcome.restarted.retain(|restarted| *restarted != node);
                outcome.lost.push(node);
            }
        }
        Ok(outcome)
    }
}

impl Cluster for LocalCluster {
    fn patience(&self) -> Duration {
        progress_timeout(self.core.timing.election_max_ms)
    }

    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        let home = usize::from(number) % self.addresses.count();
        let addresses = match &self.client_links {
            Some(client_links) => client_links.addresses[home].clone(),
            None => self.addresses.clone(),
        };
        let timeout =
            if process < FINAL_READERS { self.operation_timeout } else { self.final_read_timeout };
        let client = HttpClient::new(addresses, home, process, timeout);
        // A client that performs final reads must keep reading from the same node.
        let rotates_nodes = self.rotates_nodes && process < FINAL_READERS;
        let client =
            client.map_err(client_build_error)?.with_indeterminate_retries(self.core.retries_safe);
        Ok(Box::new(client.with_node_rotation(rotates_nodes)))
    }

    fn command_environment(&self) -> CommandEnvironment {
        let addresses = (0..self.addresses.count()).map(|it| self.addresses.get(it).to_string());
        CommandEnvironment { addresses: addresses.collect(), ..CommandEnvironment::default() }
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { leader(&self.statuses().await) })
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            if let Action::Add(nodes) = action {
                return self.start_joining_nodes(nodes).await;
            }
            match self.apply_action(action, &KeptFaults::default()).await {
                Ok(outcome) => Ok(self.faults.record_outcome(action, outcome, (fault, ends))),
                Err(SystemError::Fault(error)) => {
                    self.faults.skip_if_unsupported(action, error, (fault, ends))
                }
                Err(error) => Err(error),
            }
        })
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            let outcome = self.apply_action(action, kept).await?;
            Ok(self.faults.record_outcome(action, outcome, (None, ends)))
        })
    }

    fn took_effect(&self, faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        Box::pin(async { self.faults.took_effect(faults, &self.faults.injector.links().impacts()) })
    }

    fn processes(&self) -> Vec<(Node, u32)> {
        self.faults.injector.pids()
    }

    fn take_findings(&self) -> Vec<Finding> {
        self.faults.take_findings()
    }

    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async {
            let mut statuses = self.statuses().await;
            statuses.retain(|(node, _)| nodes.contains(node));
            agree(&statuses).map_err(|unsettled| self.faults.monitor.explain(nodes, unsettled))
        })
    }

    fn survivors<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Option<Survivors>> {
        Box::pin(async {
            let mut statuses = self.statuses().await;
            statuses.retain(|(node, status)| nodes.contains(node) && status.is_some());
            let is_peer = |status: &Status| status.role == Role::Peer;
            let has_quorum = 2 * statuses.len() > nodes.len()
                && !statuses.iter().any(|(_, status)| status.as_ref().is_some_and(is_peer));
            Some(Survivors {
                serving: statuses.iter().map(|(node, _)| *node).collect(),
                have_all_writes: has_quorum
                    && leader(&statuses).is_some()
                    && agree(&statuses).is_ok(),
                may_catch_up: has_quorum,
            })
        })
    }

    fn members(&self) -> BoxFuture<'_, Vec<Member>> {
        Box::pin(async {
            let statuses = self.statuses().await;
            let to_member = |(node, status): (Node, Option<Status>)| {
                status.map(|status| member(status, self.lost.contains(&node)))
            };
            statuses.into_iter().filter_map(to_member).collect()
        })
    }

    fn order(&self, node: Node, task: Task) -> BoxFuture<'static, Reply> {
        let (path, body) = match task {
            Task::Add(node) => ("add", json!({ "node": node.0 })),
            Task::Remove(node) | Task::Retire(node) => ("remove", json!({ "node": node.0 })),
            Task::Transfer(node) => ("transfer", json!({ "to": node.0 })),
        };
        let path = format!("/admin/{path}");
        let request = self.addresses.request(&self.http, Method::POST, node_index(node), &path);
        let request = request.timeout(ADMIN_TIMEOUT).json(&body);
        Box::pin(async {
            let Ok(response) = request.send().await else { return Reply::Unknown };
            let (status, reply) =
                (response.status(), response.json::<Json>().await.unwrap_or_default());
            match (status, reply["error"].as_str()) {
                (status, _) if status.is_success() => Reply::Done,
                (StatusCode::CONFLICT, Some("inapplicable")) => Reply::Impossible,
                (_, Some("unfinished")) => Reply::Unfinished,
                (_, Some("not-leader" | "not-member")) => {
                    let leader = reply["leader"].as_u64().and_then(|id| u16::try_from(id).ok());
                    Reply::Elsewhere(leader.map(Node))
                }
                _ => Reply::Unknown,
            }
        })
    }

    fn note(&mut self, change: Membership) {
        match change {
            Membership::Left(node) => self.set_removed(node, true),
            Membership::Stays(node) => self.set_removed(node, false),
            Membership::Retired(node) => {
                self.set_removed(node, true);
                self.faults.check_nodes();
                self.faults.monitor.forget(node);
                self.faults.injector.set_removed(node, true);
                self.faults.injector.retire(node);
                // Close the proxies of the removed node, which would otherwise accumulate in a long
                // test run.
                self.faults.injector.links_mut().remove(node);
            }
        }
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, ()> {
        let grace = if self.plan.trace_nodes { TRACING_SHUTDOWN_TIMEOUT } else { SHUTDOWN_TIMEOUT };
        Box::pin(async move {
            // Nodes that did not shut down cleanly were killed, so errors need no handling.
            let _ = self.faults.injector.stop(grace).await;
        })
    }
}

/// Returns the rules for monitoring built-in nodes. A panic is always a bug. An exit after a
/// storage error, whether injected or real, is expected.
fn monitoring_rules() -> Rules {
    let storage_error = |status| ExpectedExit {
        during: Some(FaultCondition::FullDisk),
        status: Some(status),
        ..ExpectedExit::default()
    };
    Rules::with_patterns(&["^thread '.*panicked at "])
        // After a storage error, `rashomon node` exits with status 4. A user's `main` that returns
        // the error of `node::serve` exits with status 1.
        .with_expected_exit(storage_error(4))
        .with_expected_exit(storage_error(1))
        .with_deliberate_stops("^[Ee]rror: ")
        .with_expected_exit(ExpectedExit::with_log_line(
            "No space left on device|Disk quota exceeded|File too large",
        ))
}

fn http_client() -> Result<Http, SystemError> {
    Http::builder().no_proxy().timeout(STATUS_TIMEOUT).build().map_err(client_build_error)
}

fn client_build_error(error: reqwest::Error) -> SystemError {
    SystemError::Other { what: "cannot build an HTTP client".into(), source: Box::new(error) }
}

/// Proxies between clients and nodes, for tests in which network faults also affect clients. Each
/// client is co-located with one node (its home node), and reaches the other nodes through these
/// proxies.
#[derive(Debug)]
struct ClientProxies {
    links: Links,
    /// For each node, the addresses through which the clients co-located with it reach all nodes.
    addresses: Vec<NodeAddresses>,
    cluster: String,
}

impl ClientProxies {
    async fn open(nodes: u16, cluster: &str) -> Result<Self, SystemError> {
        let links = Links::open(Node::first(nodes)).await?;
        let addresses_from = |home| {
            // Clients reach the node that they are co-located with without a proxy. That node's
            // address is filled in once it listens.
            let mut addresses = vec![([127, 0, 0, 1], 0).into(); usize::from(nodes)];
            for (node, proxy) in links.peers(home) {
                addresses[node_index(node)] = proxy;
            }
            NodeAddresses::new(cluster, addresses)
        };
        let addresses = Node::first(nodes).map(addresses_from).collect();
        Ok(ClientProxies { addresses, links, cluster: cluster.to_owned() })
    }

    /// Adds proxies from all clients to the new `node`, and from the clients co-located with `node`
    /// to all other nodes.
    async fn add_node(&mut self, node: Node) -> Result<(), LinkError> {
        self.links.add(node).await?;
        let unbound: SocketAddr = ([127, 0, 0, 1], 0).into();
        while self.addresses.len() <= node_index(node) {
            self.addresses.push(NodeAddresses::new(&self.cluster, Vec::new()));
        }
        for (home_index, addresses) in self.addresses.iter().enumerate() {
            let home = Node(u16::try_from(home_index + 1).unwrap_or(u16::MAX));
            while addresses.count() <= node_index(node) {
                addresses.add(unbound);
            }
            for (peer, proxy) in self.links.peers(home) {
                addresses.set(node_index(peer), proxy);
            }
        }
        Ok(())
    }

    /// Records the address at which `node` listens.
    fn set_node_address(&self, node: Node, address: SocketAddr) {
        self.links.set_upstream(node, address);
        self.addresses[node_index(node)].set(node_index(node), address);
    }

    /// Injects or heals a network fault between clients and nodes, matching the one between nodes.
    /// A response uses the connection of its request, so a fault in either direction affects both.
    fn apply_network_fault(&mut self, action: &Action) -> Result<(), LinkError> {
        let bidirectional = |grudge: &Grudge| {
            grudge.links().flat_map(|(from, to)| [(from, to), (to, from)]).collect::<Grudge>()
        };
        match action {
            Action::Link(fault, grudge) => self.links.inject(*fault, &bidirectional(grudge)),
            Action::Heal => {
                self.links.heal();
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// Returns the leader according to the nodes' own statuses. If several claim to lead, the one with
/// the highest term wins.
fn leader(statuses: &[(Node, Option<Status>)]) -> Option<Leader> {
    let leads = |(node, status): &(Node, Option<Status>)| {
        let status = status.as_ref().filter(|status| status.role == Role::Leader)?;
        Some(Leader { node: *node, term: status.term })
    };
    statuses.iter().filter_map(leads).max_by_key(|leader| leader.term)
}

/// Whether a leader is elected or, in a leaderless store, all nodes respond.
fn is_cluster_serving(statuses: &[(Node, Option<Status>)]) -> bool {
    let is_peer = |status: &Status| status.role == Role::Peer;
    leader(statuses).is_some()
        || statuses.iter().all(|(_, status)| status.as_ref().is_some_and(is_peer))
}

/// Returns the path of the file to which the node with the directory `node_dir` writes its listening
/// address.
pub fn address_file(node_dir: &Path) -> PathBuf {
    node_dir.join("address")
}

fn remove_address_file(node_dir: &Path) -> Result<(), SystemError> {
    match fs::remove_file(address_file(node_dir)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(SystemError::Io {
            what: format!("cannot remove {}", address_file(node_dir).display()),
            source: error,
        }),
        _ => Ok(()),
    }
}

/// Creates a node's directory and configuration file, and returns the command that starts the node.
fn prepare_node_launch(
    core: &ProtocolSettings,
    plan: &Plan,
    directory: &RunDir,
    program: &Path,
    node: Node,
    links: &Links,
) -> Result<Launch, SystemError> {
    let node_dir = directory.node(&node.to_string());
    let io = |source| SystemError::Io {
        what: format!("cannot set up the node directory {}", node_dir.display()),
        source,
    };
    fs::create_dir_all(&node_dir).map_err(io)?;
    // Use an absolute path, so that the node does not depend on the working directory.
    let node_dir = fs::canonicalize(&node_dir).map_err(io)?;
    let peers = links.peers(node).map(|(peer, proxy)| (NodeId(peer.0), format!("http://{proxy}")));
    let trace = plan.trace_nodes.then(|| std::path::absolute(directory.trace(&node.to_string())));
    let config = Config {
        id: NodeId(node.0),
        peers: peers.collect(),
        members: Some(Node::first(plan.nodes).map(|node| NodeId(node.0)).collect()),
        data_dir: node_dir.join("data"),
        seed: plan.seed,
        cluster: cluster_name(directory),
        trace: trace.transpose().map_err(io)?,
        ..core.config(plan.bug.as_deref())
    };
    let file = node_dir.join("config.json");
    let text = serde_json::to_string_pretty(&config).map_err(io::Error::from).map_err(io)?;
    fs::write(&file, text).map_err(io)?;
    Ok(Launch {
        program: program.to_owned(),
        args: vec!["node".into(), "--config".into(), file.into()],
        data: node_dir.join("data"),
        log: node_dir.join("log"),
    })
}

/// Returns a cluster name that is unique on this machine while this process runs. Nodes use it to
/// reject requests meant for another cluster that had the same port.
fn cluster_name(directory: &RunDir) -> String {
    format!("{}-{}", directory.name(), std::process::id())
}

/// Returns the zero-based index of `node`; node numbers start at 1.
fn node_index(node: Node) -> usize {
    usize::from(node.0) - 1
}
