//! Executes actions on real processes, and heals the resulting faults.
//!
//! Healing never depends on the faulty process: links are healed inside the harness, and a restart
//! spawns a new process from the original command line.

mod active_faults;
pub mod outcome;
mod shutdown;
pub mod stop_interrupter;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[cfg(target_os = "linux")]
use crate::inject::clock::ClockError;
use crate::inject::file_damage::FileChoice;
#[cfg(target_os = "linux")]
use crate::inject::hosts::{Hosts, HostsError};
use crate::inject::link::{LinkError, Links};
use crate::inject::network::Network;
use crate::inject::processes::guest::{Guest, GuestCommand};
use crate::inject::processes::process::{NodeProcess, ProcessError};
use crate::language::action::Action;
use crate::language::fault::file_fault::FileFault;
use crate::language::fault::node_fault::{KeptFaults, NodeFault, Part};
use crate::language::fault::shutdown::Shutdown;
use crate::language::nodes::{Cluster, Node};
use crate::os::process_set::ProcessSet;
use active_faults::{ActiveFaults, HealResult, inject_node_fault};
use outcome::Outcome;
use shutdown::stop_process;
use stop_interrupter::StopInterrupter;

/// An error from executing an action.
#[derive(Debug, thiserror::Error)]
pub enum InjectError {
    /// An error from the TCP proxy between two nodes.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// An error from the nodes' network namespaces.
    #[cfg(target_os = "linux")]
    #[error(transparent)]
    Host(#[from] HostsError),
    /// A node process error.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// An I/O error while applying a file fault.
    #[error("{node}: cannot {} its data: {source}", file_fault.name())]
    Files {
        /// The node whose files were being modified.
        node: Node,
        /// The file fault that failed.
        file_fault: FileFault,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The node has no process.
    #[error("unknown node {0}: it has no process")]
    Unknown(Node),
    /// An error from changing the clock of an external process.
    #[cfg(target_os = "linux")]
    #[error(transparent)]
    Clock(#[from] ClockError),
    /// The node fault is not supported for external processes.
    #[error("the fault `{}` is not supported for external systems: see docs/databases.md for the supported faults", .0.verb())]
    Deaf(NodeFault),
    /// Power loss is not supported, because the node's disk cannot discard unsynced data.
    #[error("the fault `{}` is not supported here: see docs/databases.md for the systems that support power loss", .0.verb())]
    Unheard(Shutdown),
    /// The action is a membership change or leadership transfer, which the injector cannot execute.
    #[error(
        "cannot inject `{0}`: it is a membership or leadership change, not a process or link fault"
    )]
    Order(Action),
}

impl InjectError {
    /// Returns `true` if the system under test or the platform does not support the fault, in which
    /// case the run can skip it.
    pub fn is_unsupported(&self) -> bool {
        match self {
            InjectError::Deaf(_) | InjectError::Unheard(_) => true,
            #[cfg(target_os = "linux")]
            InjectError::Clock(
                ClockError::Processor { .. }
                | ClockError::Vdso { .. }
                | ClockError::Denied { .. }
                | ClockError::Restless { .. },
            ) => true,
            InjectError::Process(ProcessError::End { source, .. }) => {
                source.kind() == io::ErrorKind::Unsupported
            }
            _ => false,
        }
    }
}

/// Injects and heals faults in a cluster whose network and processes it owns. Dropping it kills
/// every process and closes every port.
#[derive(Debug)]
pub struct Injector<W = Links> {
    network: W,
    processes: BTreeMap<Node, NodeProcess>,
    /// Nodes that an action has stopped and that have not been restarted.
    down: BTreeSet<Node>,
    /// The nodes among `down` whose unsynced data a power loss can still discard.
    down_with_power: BTreeSet<Node>,
    interrupter: StopInterrupter,
    /// The nodes whose stop was interrupted, until the kill that did so is applied.
    killed_while_stopping: BTreeSet<Node>,
    /// The active faults of each node.
    active_faults: BTreeMap<Node, ActiveFaults>,
    /// Nodes that were removed from the cluster. Some may still be running.
    gone: BTreeSet<Node>,
    /// Nodes with corrupt files.
    corrupted: BTreeSet<Node>,
    file_choice: FileChoice,
    /// Generator for random choices, such as which bit to flip and which unsynced data to lose.
    rng: ChaCha8Rng,
}

impl Injector {
    /// Returns the link proxies.
    pub fn links(&self) -> &Links {
        &self.network
    }

    /// Returns the link proxies mutably, for example to add a node.
    pub fn links_mut(&mut self) -> &mut Links {
        &mut self.network
    }
}

#[cfg(target_os = "linux")]
impl Injector<Hosts> {
    /// Returns the nodes' network namespaces.
    pub fn hosts(&self) -> &Hosts {
        &self.network
    }

    /// Returns the nodes' network namespaces mutably, for example to add a node.
    pub fn hosts_mut(&mut self) -> &mut Hosts {
        &mut self.network
    }

    /// Speeds up the timers of a node that has just joined, also after each of its restarts.
    pub async fn speed_up_timers(&mut self, node: Node, factor: u16) -> Result<(), InjectError> {
        let process = self.processes.get_mut(&node).ok_or(InjectError::Unknown(node))?;
        let active = self.active_faults.entry(node).or_default();
        active.timer_speed = Some(factor);
        active.apply_to::<Hosts>(process).await
    }
}

impl<W: Network> Injector<W> {
    /// Creates an injector that owns `network` and `processes`.
    pub fn new(network: W, processes: impl IntoIterator<Item = NodeProcess>) -> Self {
        let mut injector = Injector {
            network,
            processes: BTreeMap::new(),
            down: BTreeSet::new(),
            down_with_power: BTreeSet::new(),
            interrupter: StopInterrupter::default(),
            killed_while_stopping: BTreeSet::new(),
            active_faults: BTreeMap::new(),
            gone: BTreeSet::new(),
            corrupted: BTreeSet::new(),
            file_choice: FileChoice::Largest,
            rng: ChaCha8Rng::seed_from_u64(0),
        };
        processes.into_iter().for_each(|process| injector.join(process));
        injector
    }

    /// Sets the seed for random choices, such as which bit to flip and which unsynced data to lose.
    pub fn seeded(self, seed: u64) -> Self {
        Injector { rng: ChaCha8Rng::seed_from_u64(seed), ..self }
    }

    /// Makes the `flip` and `truncate` faults corrupt any file of a node, not only the largest.
    /// Files whose paths differ only in numbers form a group. A group is picked first: half of the
    /// time uniformly, otherwise weighted by size.
    pub fn damaging_any_file(self) -> Self {
        Injector { file_choice: FileChoice::ByKind, ..self }
    }

    /// Returns `true` if a fault has corrupted the node's files, so that it may fail to start.
    pub fn is_corrupted(&self, node: Node) -> bool {
        self.corrupted.contains(&node)
    }

    /// Returns the cluster state against which faults are resolved. The caller supplies the leader.
    pub fn cluster(&self, leader: Option<Node>) -> Cluster {
        Cluster {
            nodes: self.processes.keys().copied().filter(|it| !self.gone.contains(it)).collect(),
            leader,
            down: self.down.clone(),
            gone: self.gone.clone(),
        }
    }

    /// Returns a handle that can interrupt the stops that this injector applies.
    pub fn stop_interrupter(&self) -> StopInterrupter {
        self.interrupter.clone()
    }

    /// Returns the nodes that a power loss would affect: the running ones, and those that were
    /// killed or stopped.
    pub fn nodes_with_power(&self) -> BTreeSet<Node> {
        let running = self.pids().into_iter().map(|(node, _)| node);
        running.chain(self.down_with_power.iter().copied()).collect()
    }

    /// Returns the paused nodes.
    pub fn paused(&self) -> impl Iterator<Item = Node> {
        let paused = self.active_faults.iter().filter(|(_, active)| active.paused.is_some());
        paused.map(|(node, _)| *node)
    }

    /// Takes ownership of the process of a node that is joining the cluster.
    pub fn join(&mut self, mut process: NodeProcess) {
        if let Some(path) = self.network.namespace(process.node()) {
            process.set_host_processes(ProcessSet::in_namespace(&path).ok());
        }
        self.processes.insert(process.node(), process);
    }

    /// Marks `node` as removed from the cluster, or clears that mark if `leaves` is false. Its
    /// process keeps running.
    pub fn set_removed(&mut self, node: Node, leaves: bool) {
        if leaves {
            self.gone.insert(node);
        } else {
            self.gone.remove(&node);
        }
    }

    /// Kills the process of a node that has been removed from the cluster.
    pub fn retire(&mut self, node: Node) {
        if self.gone.contains(&node) {
            // Dropping the process kills it.
            self.processes.remove(&node);
            self.active_faults.remove(&node);
            self.down.remove(&node);
            self.down_with_power.remove(&node);
        }
    }

    /// Returns all nodes that have a process, including stopped nodes and removed members.
    pub fn nodes(&self) -> BTreeSet<Node> {
        self.processes.keys().copied().collect()
    }

    /// Sends the address of the node `new` to `node`, if `node` is running.
    ///
    /// # Errors
    /// Fails if the node is running but the command cannot be written.
    pub async fn introduce(
        &mut self,
        node: Node,
        new: Node,
        address: SocketAddr,
    ) -> Result<(), InjectError> {
        if let Some(process) = self.processes.get_mut(&node) {
            process.send_line(&format!("meet {} {address}", new.0)).await?;
        }
        Ok(())
    }

    /// Returns the process id of each running node.
    pub fn pids(&self) -> Vec<(Node, u32)> {
        let pid = |(node, process): (&Node, &NodeProcess)| Some((*node, process.pid()?));
        self.processes.iter().filter_map(pid).collect()
    }

    /// Returns whether the node's data directory has a file that a disk fault could affect.
    pub fn has_data_files(&self, node: Node) -> bool {
        let process = self.processes.get(&node);
        process.is_some_and(|it| crate::inject::file_damage::has_data_files(&it.launch().data))
    }

    /// Returns the node's process id, if it is running.
    pub fn pid(&self, node: Node) -> Option<u32> {
        self.processes.get(&node).and_then(NodeProcess::pid)
    }

    /// Starts `command` inside `node`. Returns `None` if the node is down or paused.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub fn start_guest(&self, node: Node, command: &GuestCommand) -> io::Result<Option<Guest>> {
        self.processes.get(&node).map_or(Ok(None), |process| process.start_guest(command))
    }

    /// Executes `action` and returns its observed outcome.
    ///
    /// # Errors
    /// Fails if any part of the action fails. [`Injector::heal_all`] undoes the parts that
    /// succeeded.
    pub async fn apply(&mut self, action: &Action) -> Result<Outcome, InjectError> {
        self.apply_keeping(action, &KeptFaults::default()).await
    }

    /// Like [`Injector::apply`], but an action that heals node faults ([`Action::Cure`]) leaves the
    /// faults in `kept` active.
    ///
    /// # Errors
    /// See [`Injector::apply`].
    pub async fn apply_keeping(
        &mut self,
        action: &Action,
        kept: &KeptFaults,
    ) -> Result<Outcome, InjectError> {
        let mut outcome = Outcome::of(action);
        match action {
            Action::Link(link_fault, grudge) => self.network.strike(*link_fault, grudge).await?,
            Action::Heal => outcome.healed = self.network.heal().await?,
            Action::Shutdown(shutdown, nodes) => {
                outcome.ended = self.shut_down(*shutdown, nodes).await?;
            }
            Action::Restart(nodes) => {
                for node in nodes {
                    self.restart_node(*node).await?;
                    outcome.restarted.push(*node);
                }
            }
            Action::Node(node_fault, nodes) => {
                outcome.ailing = self.inject_on_nodes(*node_fault, nodes).await?;
            }
            Action::Cure(part) => self.heal_node_faults(*part, kept, &mut outcome).await?,
            Action::File(file_fault, nodes) => {
                outcome.damaged = self.apply_file_fault(*file_fault, nodes)?;
            }
            Action::Add(_) | Action::Remove(_) | Action::Retire(_) | Action::Transfer(_) => {
                return Err(InjectError::Order(action.clone()));
            }
        }
        Ok(outcome)
    }

    /// Heals all link, process, clock and disk faults, and restarts all stopped nodes. Continues
    /// after errors and returns them all.
    pub async fn heal_all(&mut self) -> (Outcome, Vec<InjectError>) {
        let mut outcome = Outcome::default();
        let mut errors = Vec::new();
        match self.network.heal().await {
            Ok(healed) => outcome.healed = healed,
            Err(error) => errors.push(error),
        }
        for part in Part::ALL {
            errors.extend(
                self.heal_node_faults(part, &KeptFaults::default(), &mut outcome).await.err(),
            );
        }
        for node in self.down.clone() {
            match self.restart_node(node).await {
                Ok(()) => outcome.restarted.push(node),
                Err(error) => errors.push(error),
            }
        }
        (outcome, errors)
    }

    /// Returns the nodes that exited without being shut down by a fault, with their exit status.
    ///
    /// # Errors
    /// Fails if the status of a process cannot be queried.
    pub fn crashed(&mut self) -> Result<Vec<(Node, ExitStatus)>, InjectError> {
        let mut crashed = Vec::new();
        for (node, process) in &mut self.processes {
            if !self.down.contains(node) {
                crashed.extend(process.exited()?.map(|status| (*node, status)));
            }
        }
        Ok(crashed)
    }

    /// Returns the nodes that exited unexpectedly since the last call, that is, not because of a
    /// `kill`, `stop` or `power-loss` fault. Does not block.
    ///
    /// Call this before every action, because a restart discards the status of the previous
    /// process.
    pub fn take_exits(&self) -> Vec<(Node, ExitStatus)> {
        let exit = |process: &NodeProcess| Some((process.node(), process.take_unrequested_exit()?));
        self.processes.values().filter_map(exit).collect()
    }

    /// Returns the exit status of the latest process of `node`, if it has exited.
    pub fn exit_status(&mut self, node: Node) -> Option<ExitStatus> {
        self.processes.get_mut(&node)?.exited().ok()?
    }

    /// Shuts down every process, killing those still running after `grace`, and closes every port.
    /// Returns once all have exited, with the errors that occurred while stopping them.
    pub async fn stop(self, grace: Duration) -> Vec<InjectError> {
        self.stop_each(grace).await.into_iter().filter_map(|(_, ended)| ended.err()).collect()
    }

    /// Like [`Injector::stop`], but returns how each node's process has ended.
    pub async fn stop_each(self, grace: Duration) -> Vec<(Node, Result<ExitStatus, InjectError>)> {
        let stops = self.processes.into_iter().map(|(node, mut process)| {
            tokio::spawn(async move {
                (node, stop_process::<W>(&mut process, grace).await.map_err(InjectError::Process))
            })
        });
        let mut ended = Vec::new();
        for stop in stops.collect::<Vec<_>>() {
            ended.extend(stop.await.ok());
        }
        self.network.shut().await;
        ended
    }

    async fn restart_node(&mut self, node: Node) -> Result<(), InjectError> {
        let process = self.processes.get_mut(&node).ok_or(InjectError::Unknown(node))?;
        self.network.restore_power(node)?;
        process.restart().await?;
        self.down.remove(&node);
        self.down_with_power.remove(&node);
        self.killed_while_stopping.remove(&node);
        self.interrupter.withdraw(node);
        let active = self.active_faults.entry(node).or_default();
        // The pause and the memory limit ended with the old process.
        (active.paused, active.memory_limited) = (None, false);
        active.apply_to::<W>(process).await
    }

    /// Injects a fault on the running nodes among `nodes`, and returns them.
    async fn inject_on_nodes(
        &mut self,
        node_fault: NodeFault,
        nodes: &BTreeSet<Node>,
    ) -> Result<Vec<Node>, InjectError> {
        let mut affected = Vec::new();
        for node in nodes {
            let process = self.processes.get_mut(node).ok_or(InjectError::Unknown(*node))?;
            let active = self.active_faults.entry(*node).or_default();
            let is_running = match node_fault {
                NodeFault::FullDisk if !W::HEARD => {
                    // Check first, because the node may exit as soon as the disk is full.
                    let is_running = process.exited()?.is_none();
                    self.network.fill_disk(*node)?;
                    is_running
                }
                // Throttling would resume the process, so it is deferred until the pause is healed.
                NodeFault::SlowCpu(_) if active.paused.is_some() => process.exited()?.is_none(),
                _ => inject_node_fault::<W>(process, node_fault, self.rng.random()).await?,
            };
            match node_fault {
                _ if !is_running => continue,
                NodeFault::Pause => active.paused = Some(Instant::now()),
                NodeFault::SlowCpu(share) => active.throttle = Some(share),
                NodeFault::Squeeze => active.memory_limited = true,
                NodeFault::ClockJump(by) => {
                    active.clock_offset += by;
                    active.has_jumped = true;
                }
                NodeFault::ClockDrift(_) | NodeFault::ClockStrobe(_) => {
                    active.clock_rate = node_fault;
                }
                NodeFault::Stall(by) => active.sync_delay = by,
                NodeFault::FullDisk => active.disk_full = true,
                NodeFault::FsyncFailure => active.fsync_fails = true,
            }
            affected.push(*node);
        }
        Ok(affected)
    }

    /// Applies a file fault to the stopped nodes among `nodes`.
    fn apply_file_fault(
        &mut self,
        file_fault: FileFault,
        nodes: &BTreeSet<Node>,
    ) -> Result<Vec<(Node, String)>, InjectError> {
        let mut damaged = Vec::new();
        for node in nodes {
            let process = self.processes.get_mut(node).ok_or(InjectError::Unknown(*node))?;
            if process.exited()?.is_none() {
                continue;
            }
            let directory = &process.launch().data;
            let failed = |source| InjectError::Files { node: *node, file_fault, source };
            let description = file_fault.apply(directory, self.file_choice, &mut self.rng);
            let Some(description) = description.map_err(failed)? else {
                continue;
            };
            match file_fault {
                FileFault::Flip | FileFault::Truncate => {
                    self.corrupted.insert(*node);
                }
                FileFault::Rollback => {
                    self.corrupted.remove(node);
                }
                FileFault::Save => {}
            }
            // A power loss must not undo part of the file fault.
            self.down_with_power.remove(node);
            damaged.push((*node, description));
        }
        Ok(damaged)
    }

    /// Heals the faults in the category `part` (process, clock or disk) on every node, except those
    /// in `kept`. Restarts nodes that exited because of such a fault.
    async fn heal_node_faults(
        &mut self,
        part: Part,
        kept: &KeptFaults,
        outcome: &mut Outcome,
    ) -> Result<(), InjectError> {
        if part == Part::Disk && kept.is_empty() {
            self.network.clear_disks()?;
        } else if part == Part::Disk {
            for node in self.processes.keys().filter(|it| !kept.contains(**it, NodeFault::FullDisk))
            {
                self.network.clear_disk(*node)?;
            }
        }
        for (node, active) in &mut self.active_faults {
            let Some(process) = self.processes.get_mut(node) else { continue };
            match active.heal::<W>(part, kept, process, self.down.contains(node)).await? {
                HealResult::NotActive => {}
                HealResult::Healed(description) => outcome.cured.push((*node, description)),
                HealResult::Restarted => outcome.restarted.push(*node),
            }
        }
        Ok(())
    }
}
