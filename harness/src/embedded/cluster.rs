//! Starts embedded nodes, and applies faults to them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::internal::inject::link::{LinkImpact, Links};
use rashomon_nemesis::internal::language::fault::node_fault::KeptFaults;
use rashomon_nemesis::internal::os::runtime_sockets::RuntimeSockets;
use rashomon_nemesis::internal::os::virtual_std::Clocks;
use rashomon_nemesis::{Action, Node, NodeFault, Part, Shutdown};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;

use super::admin::Operator;
use super::applied_log::AppliedEntries;
use super::bypass::BypassDetector;
use super::context::{Machine, NodeContext};
use super::log::{LogSettings, Logging, NodeLog};
use super::nodes::{Api, Nodes, Process};
use super::runtime::NodeRuntime;
use super::signals::Signals;
use super::threads::{self, Resources};
use super::virtual_time::Simulation;
use super::{Embedded, Setup, StartError, lock};
use crate::client::{ClusterHandle, Endpoint};
use crate::directory::run_dir::RunDir;
use crate::plan::Plan;
use crate::streams::{Stream, stream};
use crate::system::cluster_state::{Membership, Signal};
use crate::system::membership::{Member, Reply, Task};
use crate::system::{Applied, BoxFuture, Client, Cluster, Ended, Leader, SystemError, Unsettled};

/// Time allowed for the first election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(120);
/// Virtual time allowed for a node to start again.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for the tasks of a node to yield to a pause.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The address of a node that has no socket.
const NO_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(super) struct EmbeddedCluster<E> {
    handle: ClusterHandle,
    nodes: Arc<Nodes<E>>,
    operator: Operator<E>,
    links: Links,
    /// Generates the links' seeds.
    link_seeds: ChaCha8Rng,
    directory: RunDir,
    /// The active faults by id, each with the result of its injection.
    active: BTreeMap<u64, (Action, Applied)>,
    /// Every node that has been started.
    machines: BTreeMap<Node, Arc<Machine>>,
    /// The number of nodes that founded the cluster.
    initial_size: u16,
    /// The nodes that have left the cluster, and never start again.
    retired: BTreeSet<Node>,
    /// The tasks that kill them.
    retirements: JoinSet<Resources>,
    log_settings: Arc<LogSettings>,
    applied: Arc<AppliedEntries>,
    /// Generates the nodes' seeds.
    rng: ChaCha8Rng,
    /// The lives of nodes that may still have a crash to report.
    lives: Mutex<Vec<Arc<NodeContext>>>,
    bypass: Mutex<BypassDetector>,
    /// The simulation that runs the nodes, if time is virtual.
    simulation: Option<Arc<Simulation>>,
}

impl<E: Embedded> EmbeddedCluster<E> {
    /// Starts the nodes, and waits until they have a leader.
    pub(super) async fn open(
        plan: &Plan,
        directory: &RunDir,
        simulation: Option<Arc<Simulation>>,
        logging: Logging,
    ) -> Result<Box<dyn Cluster>, SystemError> {
        let all: BTreeSet<Node> = Node::first(plan.nodes).collect();
        let signals = Arc::new(Signals::new(plan));
        let nodes = Arc::new(Nodes {
            processes: Mutex::default(),
            links: Mutex::default(),
            signals: signals.clone(),
        });
        // Clients call nodes directly.
        let endpoints = all.iter().map(|&node| Endpoint { node, address: NO_ADDRESS }).collect();
        let log_settings =
            Arc::new(LogSettings::new(directory.clone(), logging, simulation.clone(), signals));
        let handle = ClusterHandle::new(Arc::new(Api::new(nodes.clone())), endpoints, plan);
        let mut cluster = EmbeddedCluster::<E> {
            operator: Operator::new(handle.clone(), nodes.clone()),
            handle,
            nodes,
            links: Links::empty(),
            link_seeds: stream(plan.seed, Stream::Network),
            directory: directory.clone(),
            active: BTreeMap::new(),
            machines: BTreeMap::new(),
            initial_size: plan.nodes,
            retired: BTreeSet::new(),
            retirements: JoinSet::new(),
            log_settings,
            applied: Arc::default(),
            rng: stream(plan.seed, Stream::World),
            lives: Mutex::default(),
            bypass: Mutex::default(),
            simulation,
        };
        cluster.add_machines(&all).await?;
        cluster.start(&all).await?;
        let deadline = tokio::time::Instant::now() + ELECTION_TIMEOUT;
        while !cluster.handle.is_serving().await {
            let panic = cluster.take_findings().pop().map(|finding| finding.message);
            if panic.is_some() || tokio::time::Instant::now() >= deadline {
                return Err(SystemError::Missing(
                    panic.unwrap_or_else(|| cluster.why_leaderless()),
                ));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(Box::new(cluster))
    }

    fn why_leaderless(&self) -> String {
        let seconds = ELECTION_TIMEOUT.as_secs();
        let cause = match self.simulation {
            Some(_) => {
                "; virtual time also runs ahead of threads, and of `std::time` without `virtual_std!`"
            }
            None => "",
        };
        format!(
            "`leads` returned `None` on every node for {seconds} s; implement it, check that the nodes \
             form a cluster, or set `HAS_LEADER` to `false`{cause}"
        )
    }

    /// Gives each of the `new` nodes an empty disk, and links to and from all others.
    async fn add_machines(&mut self, new: &BTreeSet<Node>) -> Result<(), SystemError> {
        for &node in new {
            let log = NodeLog::new(node, &self.log_settings);
            let machine = Machine::new(node, self.initial_size, log, self.applied.clone());
            self.machines.insert(node, Arc::new(machine));
            if self.simulation.is_none() {
                self.links.add(node).await?;
            }
        }
        for (&from, machine) in &self.machines {
            let proxies: BTreeMap<Node, SocketAddr> = self.links.peers(from).collect();
            for &to in self.machines.keys().filter(|to| new.contains(&from) || new.contains(to)) {
                let link = self.links.message_link((from, to), self.link_seeds.random());
                lock(&self.nodes.links).insert((from, to), Arc::new(Mutex::new(link)));
                if to != from {
                    lock(&machine.peers).insert(to, *proxies.get(&to).unwrap_or(&NO_ADDRESS));
                }
            }
        }
        Ok(())
    }

    /// Starts each of `nodes` that is down, unless it is retired.
    async fn start(&mut self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        for &node in nodes {
            if self.nodes.target(node).is_none() && !self.retired.contains(&node) {
                let failed =
                    |source| SystemError::Other { what: format!("cannot start {node}"), source };
                let process = self.start_node(node).await.map_err(failed)?;
                lock(&self.nodes.processes).insert(node, process);
            }
        }
        Ok(())
    }

    async fn start_node(&mut self, node: Node) -> Result<Process<E>, StartError> {
        let data = self.directory.node(&node.to_string()).join("data");
        let occasion = if data.exists() { "again" } else { "as a new member" };
        std::fs::create_dir_all(&data)?;
        let machine = self.machines.get(&node).ok_or("it is not in the cluster")?.clone();
        let mut peers = lock(&machine.peers).clone();
        peers.retain(|peer, _| peer.0 <= self.initial_size);
        let nodes: Arc<dyn Any + Send + Sync> = self.nodes.clone();
        let context = NodeContext::new(machine, self.rng.random(), Arc::downgrade(&nodes));
        lock(&self.lives).push(context.clone());
        let runtime = Arc::new(NodeRuntime::new(context, self.simulation.is_some())?);
        let setup = if let Some(simulation) = &self.simulation {
            simulation.add(&runtime);
            Setup { node, address: NO_ADDRESS, peers, data }
        } else {
            let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
            self.links.set_upstream(node, address);
            let _entered = runtime.tokio().enter();
            lock(&self.bypass).add(node, address, RuntimeSockets::of_current_runtime());
            Setup { node, address, peers, data }
        };
        let resources = Resources {
            context: runtime.context.clone(),
            data: setup.data.clone(),
            address: self.simulation.is_none().then_some(setup.address),
        };
        let starting = runtime.tokio().spawn(async { E::start(setup).await });
        // In real time, another program may have taken the port, or a thread may still hold a lock.
        if !self.simulation.as_ref().is_some_and(|simulation| simulation.has_begun()) {
            return Ok(Process { node: Arc::new(starting.await??), runtime, resources });
        }
        let Ok(started) = tokio::time::timeout(RESTART_TIMEOUT, starting).await else {
            let message = format!(
                "{node} hangs when it starts {occasion}: `start` has not returned for {} s, and must not \
                 wait for other nodes",
                RESTART_TIMEOUT.as_secs()
            );
            runtime.context.set_failure(Finding::new(FindingKind::NotRecovered, &message));
            return Err(message.into());
        };
        let started = started?;
        if let Err(error) = &started {
            let log = &runtime.context.machine.log;
            log.write_crash(format_args!("cannot start {occasion}: {error}"));
            // The second line identifies the crash, as in a process's log.
            runtime
                .context
                .set_crash(&format!("cannot start {occasion}: {error}\nfatal error: {error}"));
        }
        Ok(Process { runtime, node: Arc::new(started?), resources })
    }

    async fn kill(&self, nodes: &BTreeSet<Node>) -> Vec<Resources> {
        let mut resources = Vec::new();
        for process in self.take_down(nodes) {
            resources.push(process.kill().await);
        }
        resources
    }

    /// Kills `nodes` as a crash would. Fails if one of them lives on in a thread.
    async fn crash(&self, nodes: &BTreeSet<Node>) -> Result<(), SystemError> {
        let resources = self.kill(nodes).await;
        let wait = move || resources.iter().try_for_each(Resources::await_release);
        let released = match self.simulation {
            Some(_) => wait(),
            None => tokio::task::spawn_blocking(wait).await.unwrap_or(Ok(())),
        };
        released.map_err(SystemError::Missing)
    }

    /// Pauses those of `nodes` that are up. Returns whether all their tasks have stopped in time.
    async fn pause(&self, nodes: &BTreeSet<Node>) -> bool {
        let pause = |node| lock(&self.nodes.processes).get(node)?.runtime.pause();
        let pauses: Vec<_> = nodes.iter().filter_map(pause).collect();
        let deadline = tokio::time::Instant::now() + PAUSE_TIMEOUT;
        let mut have_stopped = true;
        for mut is_blocked in pauses {
            let blocking = is_blocked.wait_for(|is_blocked| *is_blocked);
            have_stopped &= matches!(tokio::time::timeout_at(deadline, blocking).await, Ok(Ok(_)));
        }
        have_stopped
    }

    /// Makes `nodes` unreachable, and returns the processes of those that were up.
    fn take_down(&self, nodes: &BTreeSet<Node>) -> Vec<Process<E>> {
        let remove = |node| lock(&self.nodes.processes).remove(node);
        let killed: Vec<_> = nodes.iter().filter_map(remove).collect();
        // No node may outlive another long enough to react to its end.
        for process in &killed {
            threads::note_kill(process.runtime.context.tag);
            process.runtime.context.kill();
        }
        nodes.iter().for_each(|node| lock(&self.bypass).remove(*node));
        killed
    }

    /// Returns the traffic that the link faults have affected, or none if traffic can bypass them.
    fn impacts(&self) -> Vec<LinkImpact> {
        let is_bypassed = lock(&self.bypass).finding().is_some();
        if is_bypassed { Vec::new() } else { self.links.impacts() }
    }

    /// Applies `action`. `ends` lists the ids of the faults that the action heals, and the result
    /// reports whether each of them took effect.
    async fn apply_and_report_effects(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
        fault: Option<u64>,
        ends: &[u64],
    ) -> Result<Applied, SystemError> {
        let impacts = self.impacts();
        let applied = self.apply_action(action, kept).await?;
        self.active.extend(fault.map(|fault| (fault, (action.clone(), applied.clone()))));
        let ended = |&fault: &u64| {
            let (action, injected) = self.active.remove(&fault)?;
            Some(Ended {
                discarded_nothing: false,
                fault,
                took_effect: injected.took_effect || LinkImpact::any_of(&action, &impacts),
                observed: injected.observed,
            })
        };
        let ended = ends.iter().filter_map(ended).collect();
        if let Some(simulation) = &self.simulation {
            simulation.set_faults(self.active.values().map(|(action, _)| action));
        }
        Ok(Applied { ended, ..applied })
    }

    async fn apply_action(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Applied, SystemError> {
        let mut applied = Applied::default();
        let processes = &self.nodes.processes;
        let is_any_up =
            |nodes: &BTreeSet<Node>| lock(processes).keys().any(|node| nodes.contains(node));
        match action {
            Action::Link(fault, grudge) => {
                lock(&self.bypass).sample(&self.links);
                self.links.inject(*fault, grudge)?;
            }
            Action::Heal => _ = self.links.heal(),
            Action::Shutdown(Shutdown::Kill, nodes) => {
                applied.took_effect = is_any_up(nodes);
                self.crash(nodes).await?;
            }
            Action::Restart(nodes) => self.start(nodes).await?,
            Action::Add(nodes) => {
                self.add_machines(nodes).await?;
                for &node in nodes {
                    self.handle.members.add_joining(Endpoint { node, address: NO_ADDRESS });
                }
                self.start(nodes).await?;
            }
            Action::Node(NodeFault::Pause, nodes) => {
                if self.pause(nodes).await {
                    applied.took_effect = is_any_up(nodes);
                } else {
                    let seconds = PAUSE_TIMEOUT.as_secs();
                    applied.observed =
                        format!("a task has not yielded to the pause in {seconds} s");
                }
            }
            Action::Cure(Part::Process) => lock(processes)
                .iter()
                .filter(|(node, _)| !kept.contains(**node, NodeFault::Pause))
                .for_each(|(_, process)| process.runtime.resume()),
            Action::Cure(_) => {}
            _ => applied.observed = "skipped: unsupported for embedded stores".into(),
        }
        Ok(applied)
    }
}

/// Saves the logs, even of a cluster that did not start.
impl<E> Drop for EmbeddedCluster<E> {
    fn drop(&mut self) {
        self.machines.values().for_each(|machine| machine.log.save());
        if self.simulation.is_none() {
            Clocks::note_real_run();
        }
    }
}

impl<E: Embedded> Cluster for EmbeddedCluster<E> {
    fn client(&self, number: u16, process: u64) -> Result<Box<dyn Client>, SystemError> {
        self.handle.client(number, process)
    }

    fn begin(&self, origin: std::time::Instant) {
        self.simulation.iter().for_each(|simulation| simulation.begin_workload(origin));
        self.log_settings.begin_workload(origin);
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(self.operator.leader())
    }

    fn apply<'a>(
        &'a mut self,
        action: &'a Action,
        fault: Option<u64>,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(async move {
            self.apply_and_report_effects(action, &KeptFaults::default(), fault, ends).await
        })
    }

    fn apply_keeping<'a>(
        &'a mut self,
        action: &'a Action,
        kept: &'a KeptFaults,
        ends: &'a [u64],
    ) -> BoxFuture<'a, Result<Applied, SystemError>> {
        Box::pin(self.apply_and_report_effects(action, kept, None, ends))
    }

    fn took_effect(&self, mut faults: Vec<u64>) -> BoxFuture<'_, Vec<u64>> {
        let impacts = self.impacts();
        faults.retain(|fault| {
            self.active.get(fault).is_some_and(|(action, _)| LinkImpact::any_of(action, &impacts))
        });
        Box::pin(async { faults })
    }

    fn take_findings(&self) -> Vec<Finding> {
        if !self.links.impacts().is_empty() {
            lock(&self.bypass).sample(&self.links);
        }
        let mut findings = Vec::new();
        lock(&self.lives).retain(|life| {
            let crash = life.crash().cloned();
            let is_over = crash.is_some() || life.is_killed();
            findings.extend(crash);
            !is_over
        });
        findings
    }

    fn take_signals(&self) -> Option<UnboundedReceiver<Signal>> {
        self.nodes.signals.take_receiver()
    }

    fn final_finding(&self, _stalled: Duration) -> Option<Finding> {
        let panic = self.machines.values().find_map(|machine| machine.thread_panic.get());
        let panic = panic.map(|panic| Finding::new(FindingKind::Undecided, panic));
        panic.or_else(|| lock(&self.bypass).finding()).or_else(|| self.nodes.signals.unsent_kind())
    }

    fn settled<'a>(&'a self, nodes: &'a BTreeSet<Node>) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async { self.handle.settled(nodes, &BTreeSet::new()).await })
    }

    fn admin(&self, action: &str, node: Node) -> BoxFuture<'static, Result<String, String>> {
        self.handle.admin(action, node)
    }

    fn members(&self) -> BoxFuture<'_, Vec<Member>> {
        Box::pin(self.operator.members())
    }

    fn order(&self, node: Node, task: Task) -> BoxFuture<'static, Reply> {
        self.operator.request(node, task)
    }

    fn note(&mut self, change: Membership) {
        self.operator.note(change);
        if let Membership::Retired(node) = change {
            self.retired.insert(node);
            for process in self.take_down(&[node].into()) {
                self.retirements.spawn(process.kill());
            }
        }
    }

    fn stop(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.kill(&self.machines.keys().copied().collect()).await;
            while self.retirements.join_next().await.is_some() {}
            self.simulation.iter().for_each(|simulation| simulation.end());
        })
    }
}
