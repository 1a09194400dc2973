//! Virtual hosts: a network namespace for each node, for testing systems that cannot be configured
//! to reach their peers through proxies.
//!
//! Each namespace has an IP address and a `veth` link to a virtual switch, so any binary runs in it
//! unmodified. Link faults act on packets: an nftables rule on the switch drops them, a kernel
//! queue delays them, a token bucket limits their rate, or a TCP reset rejects them. Each directed
//! link has its own faults and counters.
//!
//! Where namespaces are forbidden, a run takes place in a [`sandbox_without_namespaces`](loopback::sandbox::sandbox_without_namespaces). Its hosts
//! are loopback addresses, and proxies inject the link faults.
//!
//! Jepsen does the same to whole machines with iptables and tc. docs/databases.md describes what an
//! unprivileged user can do inside a `sandbox`. Root needs no sandbox, and can call [`remove`] to
//! clean up after a killed harness.

pub mod command_host;
pub mod confinement;
pub mod loopback;
mod network;
mod nftables;
pub mod sandbox;
mod switch;
pub mod written_files;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use serde::Serialize;

use crate::inject::disk::DiskError;
use crate::inject::disk::volume::Volume;
use crate::inject::injector::InjectError;
use crate::inject::link::LinkImpact;
use crate::inject::processes::child::{LogFilter, SpawnEnvironment};
use crate::inject::processes::process::{Launch, NodeProcess, OtherVersion};
use crate::inject::processes::version::VersionSwitch;
use crate::inject::supervisor::Supervisor;
use crate::language::fault::link_fault::LinkFault;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use crate::os::exchange::Exchange;
use crate::os::journal::{CleanupJournal, JournalError};
use crate::os::open_sockets;
use crate::os::process_set::ProcessSet;
use crate::os::tool::IP;
use confinement::root_overlay::KeptOverlays;
use confinement::{ConfinedHost, Confinement};
use loopback::Loopback;
use loopback::sandbox::has_namespaces;
use network::{Network, fixed_addresses};
use switch::Switch;

/// The pseudo-node that stands for the clients and the test harness, which run outside the nodes'
/// network namespaces. Schedules cannot name it.
pub const CONTROL: Node = Node(254);

/// An error from creating, changing or removing the nodes' network namespaces (virtual hosts).
#[derive(Debug, thiserror::Error)]
pub enum HostsError {
    /// A required tool is not installed.
    #[error(
        "`{program}` is not installed: it is in the package {package} (`apt-get install {package}`)"
    )]
    Missing {
        /// The name of the tool.
        program: &'static str,
        /// The package that provides the tool.
        package: &'static str,
    },
    /// An external command or system call failed.
    #[error("`{command}` failed: {said}")]
    Failed {
        /// The command line, or a description of the operation.
        command: String,
        /// The error output or message.
        said: String,
    },
    /// All subnets are in use.
    #[error(
        "all subnets from 10.77.0.0/24 to 10.77.249.0/24 are in use: run `rashomon heal` to clean up after killed runs"
    )]
    Crowded,
    /// The node's number is outside the range that has IP addresses.
    #[error("no IP address for {0}: the virtual network has addresses only for n1 to n250")]
    Beyond(Node),
    /// The node has no network namespace.
    #[error("unknown node {0}: no network namespace was created for it")]
    Unknown(Node),
    /// The name does not have the form returned by [`Hosts::name`].
    #[error("invalid network name `{0}`: expected `rashomon` followed by a number")]
    NotOurs(String),
    /// An operation on a node's dedicated disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The clean-up journal cannot be written.
    #[error(transparent)]
    JournalEntry(#[from] JournalError),
}

impl HostsError {
    fn failed(command: &str, message: String) -> Self {
        HostsError::Failed { command: command.to_owned(), said: message }
    }

    fn needs_namespaces(purpose: &str) -> Self {
        Self::failed(purpose, "it needs namespaces; see `rashomon doctor`".to_owned())
    }

    /// Returns `true` if this is a failed command whose output contains `text`.
    fn output_contains(&self, text: &str) -> bool {
        matches!(self, HostsError::Failed { said, .. } if said.contains(text))
    }
}

/// Counters of the IP packets that a link has delivered and dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Traffic {
    /// Number of packets delivered since the virtual network was created.
    pub packets: u64,
    /// Total size of the delivered packets.
    pub bytes: u64,
    /// Number of packets dropped by a fault since the network was last healed.
    pub lost_packets: u64,
    /// Total size of the dropped packets.
    pub lost_bytes: u64,
}

/// A virtual network with one virtual host per node. Dropping this kills every process on the hosts
/// and removes them.
#[derive(Debug)]
pub struct Hosts {
    /// Declared first, so that on drop the processes are killed before their disks are unmounted.
    wiring: Wiring,
    nodes: BTreeSet<Node>,
    /// Dedicated disks of the nodes that have one, for disk faults.
    disks: BTreeMap<Node, Disk>,
    supervisors: BTreeMap<Node, Supervisor>,
    exchanges: BTreeMap<Node, Exchange>,
    log_filter: Option<LogFilter>,
}

/// What the hosts are, and what connects them.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a run has one")]
enum Wiring {
    Switch(Switch),
    Loopback(Loopback),
}

/// A node's dedicated disk and its active faults.
#[derive(Debug)]
struct Disk {
    /// Declared first, so that on drop they are unmounted before the volume.
    overlays: Arc<KeptOverlays>,
    volume: Volume,
    has_power: bool,
    is_full: bool,
}

impl Disk {
    /// Frees the disk's space, unless a full-disk fault is active or the disk has no power.
    fn unfill_disk_if_healed(&mut self) -> Result<(), HostsError> {
        if self.has_power && !self.is_full {
            self.volume.clear()?;
        }
        Ok(())
    }
}

/// Kills every process in the virtual network called `name` (see [`Hosts::name`]) and removes its
/// namespaces. Use this to clean up after a killed harness. Resources that are already gone are
/// ignored.
///
/// # Errors
/// Fails if `name` is invalid or a resource cannot be removed. The other resources are still
/// removed.
pub fn remove(name: &str) -> Result<(), HostsError> {
    Network::from_name(name).ok_or_else(|| HostsError::NotOurs(name.to_owned()))?.remove()
}

/// Kills all `processes` of `host`, repeating until none is left because they may fork in the
/// meantime.
fn kill_all(processes: &ProcessSet, host: &str) -> Result<(), HostsError> {
    for _ in 0..2_000 {
        if processes.kill().is_empty() {
            return Ok(());
        }
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    let message = "some processes are still running after SIGKILL".to_owned();
    Err(HostsError::failed(&format!("killing the processes of {host}"), message))
}

fn check_addresses(nodes: &BTreeSet<Node>) -> Result<(), HostsError> {
    match nodes.iter().find(|node| !(1..=Network::MAX_NODE).contains(&node.0)) {
        Some(node) => Err(HostsError::Beyond(*node)),
        None => Ok(()),
    }
}

/// Returns the inode of the network namespace that holds the bridge of the virtual network called
/// `name`.
pub(crate) fn switch_namespace_inode(name: &str) -> Option<u64> {
    let file = Network::namespace_path(&Network::from_name(name)?.switch_namespace());
    std::fs::metadata(file).ok().map(|file| std::os::unix::fs::MetadataExt::ino(&file))
}

impl Hosts {
    /// Creates a network namespace for each node. Needs root, either real or inside a [`sandbox`].
    /// Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Fails if a tool is missing or fails. Nothing is left behind after an error.
    pub async fn open(nodes: impl IntoIterator<Item = Node>) -> Result<Self, HostsError> {
        Self::open_with_journal(nodes, &CleanupJournal::none()).await
    }

    /// Creates a network namespace for each node and records them in `journal`, so that
    /// [`heal`](crate::inject::heal::heal) can remove them if this process is killed.
    ///
    /// # Errors
    /// Fails like [`Hosts::open`], or if the journal cannot be written.
    pub async fn open_with_journal(
        nodes: impl IntoIterator<Item = Node>,
        journal: &CleanupJournal,
    ) -> Result<Self, HostsError> {
        let nodes: BTreeSet<Node> = nodes.into_iter().collect();
        check_addresses(&nodes)?;
        let wiring = match has_namespaces() {
            true => Wiring::Switch(Switch::open(&nodes, journal).await?),
            false => Wiring::Loopback(Loopback::open(&nodes)?),
        };
        let (disks, supervisors, exchanges) = Default::default();
        Ok(Hosts { wiring, nodes, disks, supervisors, exchanges, log_filter: None })
    }

    /// Creates a network namespace for an additional node, and connects it to the others.
    ///
    /// # Errors
    /// Fails if the node's number has no IP address, or if a tool fails.
    pub async fn add(&mut self, node: Node) -> Result<(), HostsError> {
        check_addresses(&BTreeSet::from([node]))?;
        match &mut self.wiring {
            _ if !self.nodes.insert(node) => Ok(()),
            Wiring::Switch(switch) => switch.add(node).await,
            Wiring::Loopback(loopback) => {
                loopback.add(node);
                Ok(())
            }
        }
    }

    /// Gives nodes further addresses, such as 172.20.0.2, which they can bind and at which the other
    /// nodes reach them. Link faults apply to all of a node's addresses. Clients must still use
    /// [`Hosts::address`]. Call this once, before any node starts and any fault is injected.
    ///
    /// # Errors
    /// Fails if a node is unknown, an address is unusable or given twice, or a tool fails.
    pub async fn add_fixed_addresses(
        &mut self,
        addresses: &[(Node, Ipv4Addr)],
    ) -> Result<(), HostsError> {
        if let Some((node, _)) = addresses.iter().find(|it| !self.nodes.contains(&it.0)) {
            return Err(HostsError::Unknown(*node));
        }
        if addresses.is_empty() {
            return Ok(());
        }
        fixed_addresses::check(addresses)?;
        match &mut self.wiring {
            Wiring::Switch(switch) => switch.add_fixed_addresses(addresses).await,
            Wiring::Loopback(_) => Err(HostsError::needs_namespaces("a fixed address")),
        }
    }

    /// Attaches `volume` as the node's dedicated data disk, which enables disk faults such as power
    /// loss.
    pub fn attach_disk(&mut self, node: Node, volume: Volume) {
        let disk = Disk { overlays: Arc::default(), volume, has_power: true, is_full: false };
        self.disks.insert(node, disk);
    }

    /// Syncs all dedicated disks.
    ///
    /// # Errors
    /// Fails if a disk cannot be synced.
    pub fn sync_disks(&self) -> Result<(), HostsError> {
        self.disks.values().try_for_each(|disk| Ok(disk.volume.sync()?))
    }

    /// Simulates a power loss: kills the node's processes and discards its unsynced data. Returns
    /// `false` and does nothing if the node has neither a dedicated disk nor a supervisor that
    /// models one.
    ///
    /// # Errors
    /// Fails if the processes cannot be killed or the data cannot be discarded.
    pub(crate) fn cut_power(&mut self, node: Node) -> Result<bool, HostsError> {
        if let Some(supervisor) = self.supervisors.get(&node).filter(|it| it.can_lose_power()) {
            kill_all(&self.processes(node)?, &node.to_string())?;
            let failed = |error: std::io::Error| {
                HostsError::failed(&format!("the power loss of {node}"), error.to_string())
            };
            return supervisor.lose_power().map(|()| true).map_err(failed);
        }
        let processes = self.processes(node);
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        // The processes are killed first, so that none can report the I/O errors that follow to a
        // client.
        let processes = processes?;
        processes.kill();
        disk.volume.cut_power()?;
        disk.overlays.release();
        disk.has_power = false;
        kill_all(&processes, &node.to_string())?;
        Ok(true)
    }

    /// Remounts the node's disk after a power loss.
    ///
    /// # Errors
    /// Fails if the disk cannot be remounted.
    pub(crate) fn restore_power(&mut self, node: Node) -> Result<(), HostsError> {
        if let Some(disk) = self.disks.get_mut(&node).filter(|disk| !disk.has_power) {
            disk.volume.restore_power()?;
            disk.has_power = true;
            // A full-disk fault may have been healed while the power was off.
            disk.unfill_disk_if_healed()?;
        }
        Ok(())
    }

    /// Fills the node's dedicated disk. Returns `false` if it has none.
    ///
    /// # Errors
    /// Fails if the disk cannot be written.
    pub(crate) fn fill_disk(&mut self, node: Node) -> Result<bool, HostsError> {
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        disk.is_full = true;
        disk.volume.fill()?;
        Ok(true)
    }

    /// Heals the full-disk fault on all disks.
    ///
    /// # Errors
    /// Fails if the space cannot be freed.
    pub(crate) fn clear_disks(&mut self) -> Result<(), HostsError> {
        self.disks.values_mut().try_for_each(|disk| {
            disk.is_full = false;
            disk.unfill_disk_if_healed()
        })
    }

    /// Heals the full-disk fault of one node, if it has a dedicated disk.
    pub(crate) fn clear_disk(&mut self, node: Node) -> Result<(), HostsError> {
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(()) };
        disk.is_full = false;
        disk.unfill_disk_if_healed()
    }

    /// Returns the name of this virtual network, which [`remove`] accepts. A network created inside
    /// a sandbox cannot be found by this name from outside.
    pub fn name(&self) -> String {
        match &self.wiring {
            Wiring::Switch(switch) => switch.network().name(),
            Wiring::Loopback(loopback) => loopback.name(),
        }
    }

    /// Returns the switch, without which `purpose` is impossible.
    fn switch(&self, purpose: &str) -> Result<&Switch, HostsError> {
        match &self.wiring {
            Wiring::Switch(switch) => Ok(switch),
            Wiring::Loopback(_) => Err(HostsError::needs_namespaces(purpose)),
        }
    }

    /// Returns the path of the node's network namespace file, if it has one.
    pub(crate) fn namespace(&self, node: Node) -> Option<PathBuf> {
        let Wiring::Switch(switch) = &self.wiring else { return None };
        Some(Network::namespace_path(&switch.network().node_namespace(node)))
    }

    /// Returns the processes of the node's host.
    fn processes(&self, node: Node) -> Result<ProcessSet, HostsError> {
        match &self.wiring {
            Wiring::Switch(switch) => {
                let path = Network::namespace_path(&switch.network().node_namespace(node));
                let opening = format!("opening {}", path.display());
                let opened = ProcessSet::in_namespace(&path);
                opened.map_err(|error| HostsError::failed(&opening, error.to_string()))
            }
            Wiring::Loopback(loopback) => Ok(loopback.processes(node)),
        }
    }

    /// Makes a port on `localhost` lead to whichever node has it, also for clients, which use that node's
    /// address. Call this before any node starts.
    ///
    /// # Errors
    /// Fails outside a [`sandbox_without_namespaces`](loopback::sandbox::sandbox_without_namespaces).
    pub fn share_localhost(&self) -> Result<(), HostsError> {
        let Wiring::Loopback(loopback) = &self.wiring else {
            let problem = "the nodes must run on loopback addresses, not in namespaces".to_owned();
            return Err(HostsError::failed("sharing localhost", problem));
        };
        loopback.share_localhost();
        Ok(())
    }

    /// Returns the process and the address of each TCP socket on which `node` listens.
    pub fn listening_sockets(&self, node: Node) -> Vec<(u32, SocketAddr)> {
        let mut sockets = Vec::new();
        for pid in self.processes(node).iter().flat_map(ProcessSet::processes) {
            for mut address in open_sockets::listening_addresses(pid) {
                if let Wiring::Loopback(loopback) = &self.wiring {
                    address.set_ip(loopback.apparent_address(node, address.ip()));
                }
                if sockets.iter().all(|(_, known)| *known != address) {
                    sockets.push((pid.cast_unsigned(), address));
                }
            }
        }
        sockets.sort_unstable_by_key(|(_, address)| *address);
        sockets
    }

    /// Checks that `node` can listen on `port`. Without namespaces, a program of the machine may be
    /// listening there, and clients would then send it their operations.
    ///
    /// # Errors
    /// Says why the port is unavailable.
    pub fn check_port(&self, node: Node, port: u16) -> Result<(), HostsError> {
        match &self.wiring {
            Wiring::Switch(_) => Ok(()),
            Wiring::Loopback(loopback) => loopback.check_port(node, port),
        }
    }

    /// Returns the reason why a node could not use the network as it would use a real one, if there is
    /// one. The run then says nothing about the store.
    pub fn failure(&self) -> Option<String> {
        match &self.wiring {
            Wiring::Switch(_) => None,
            Wiring::Loopback(loopback) => loopback.failure(),
        }
    }

    /// Returns a sentence for each way in which the network's faults have been inexact.
    pub fn warnings(&self) -> Vec<String> {
        match &self.wiring {
            Wiring::Switch(_) => Vec::new(),
            Wiring::Loopback(loopback) => loopback.warnings(),
        }
    }

    /// Returns the node's IP address, which clients and other nodes can reach.
    pub fn address(&self, node: Node) -> Ipv4Addr {
        match &self.wiring {
            Wiring::Switch(switch) => switch.network().address(node),
            Wiring::Loopback(loopback) => loopback.address(node),
        }
    }

    /// Wraps `launch` so that it runs in the node's network namespace. The wrapper calls `exec`, so
    /// signals reach the binary directly.
    ///
    /// # Errors
    /// Fails if the node has no namespace.
    pub fn launch(&self, node: Node, launch: Launch) -> Result<Launch, HostsError> {
        if !self.nodes.contains(&node) {
            return Err(HostsError::Unknown(node));
        }
        let host = self.switch("wrapping a command")?.network().node_namespace(node);
        let mut args: Vec<OsString> = ["netns", "exec", &host].map(OsString::from).into();
        args.push(launch.program.into_os_string());
        args.extend(launch.args);
        Ok(Launch { program: IP.find()?, args, data: launch.data, log: launch.log })
    }

    /// Makes `supervisor` trace every process that [`Hosts::start`] starts for `node`.
    pub fn supervise(&mut self, node: Node, supervisor: Supervisor) {
        self.supervisors.insert(node, supervisor);
    }

    /// Returns the ptrace supervisor of each node that has one.
    pub fn supervisors(&self) -> &BTreeMap<Node, Supervisor> {
        &self.supervisors
    }

    /// Makes the processes that [`Hosts::start`] starts for `node` send their assertions to
    /// `exchange`, which they must be able to write to.
    pub fn attach_exchange(&mut self, node: Node, exchange: Exchange) {
        self.exchanges.insert(node, exchange);
    }

    /// Returns the directory through which each node sends its assertions.
    pub fn exchanges(&self) -> &BTreeMap<Node, Exchange> {
        &self.exchanges
    }

    /// Makes the output of the processes that [`Hosts::start`] starts pass through `filter`.
    pub fn filter_logs(&mut self, filter: LogFilter) {
        self.log_filter = Some(filter);
    }

    /// Starts a node in its network namespace. If `confinement` is given, it restricts where the
    /// node can write, also after restarts.
    ///
    /// # Errors
    /// Fails if the node has no namespace or cannot be confined or traced, or if its binary cannot
    /// be run.
    pub fn start(
        &self,
        node: Node,
        launch: Launch,
        confinement: Option<Confinement>,
    ) -> Result<NodeProcess, InjectError> {
        let (launch, environment) = self.prepare_start(node, launch, confinement)?;
        Ok(NodeProcess::start_in(node, launch, environment)?)
    }

    /// Like [`start`](Self::start), for a node with an old and a new version. Each of its starts has the
    /// version that `switch` chooses.
    ///
    /// # Errors
    /// Fails like [`start`](Self::start).
    pub fn start_upgradable(
        &self,
        node: Node,
        mut versions: [(Launch, Option<Confinement>); 2],
        switch: VersionSwitch,
    ) -> Result<NodeProcess, InjectError> {
        if switch.on_start() {
            versions.reverse();
        }
        let [(launch, confinement), (other_launch, other_confinement)] = versions;
        let mut process = self.start(node, launch, confinement)?;
        let (launch, environment) = self.prepare_start(node, other_launch, other_confinement)?;
        process.other_version = Some(OtherVersion { launch, environment, switch });
        Ok(process)
    }

    /// Returns the command and the environment that start `launch` on the host of `node`.
    fn prepare_start(
        &self,
        node: Node,
        launch: Launch,
        confinement: Option<Confinement>,
    ) -> Result<(Launch, SpawnEnvironment), InjectError> {
        let supervisor = self.supervisors.get(&node).cloned();
        let exchange = self.exchanges.get(&node).cloned();
        if let (Some(supervisor), Some(exchange)) = (&supervisor, &exchange) {
            supervisor.ignore_directory(exchange.path());
        }
        let environment = self.environment(node, confinement);
        let has_host = environment.host.is_some() || environment.loopback.is_some();
        let launch = if has_host { launch } else { self.launch(node, launch)? };
        Ok((launch, SpawnEnvironment { supervisor, exchange, ..environment }))
    }

    /// Returns what puts the processes of `node` on its host, and confines them.
    fn environment(&self, node: Node, confinement: Option<Confinement>) -> SpawnEnvironment {
        let mut environment =
            SpawnEnvironment { log_filter: self.log_filter, ..Default::default() };
        if let Wiring::Loopback(loopback) = &self.wiring {
            environment.loopback = Some(loopback.host(node, confinement));
        } else if let Some((network, confinement)) = self.namespace(node).zip(confinement) {
            let disk = self.disks.get(&node);
            let overlays = disk.map(|disk| Arc::downgrade(&disk.overlays)).unwrap_or_default();
            environment.host = Some(ConfinedHost { network, confinement, overlays });
        }
        environment
    }

    /// Calls `run` on a thread inside the node's network namespace. Sockets opened there stay in
    /// that namespace.
    ///
    /// # Errors
    /// Fails if the node has no host or the namespace cannot be entered.
    pub fn within<T: Send>(
        &self,
        node: Node,
        run: impl FnOnce() -> T + Send,
    ) -> Result<T, HostsError> {
        if !self.nodes.contains(&node) {
            return Err(HostsError::Unknown(node));
        }
        match &self.wiring {
            Wiring::Switch(switch) => {
                Network::run_in_namespace(&switch.network().node_namespace(node), run)
            }
            Wiring::Loopback(loopback) => {
                let entered = loopback.host(node, None).run(run);
                entered.map_err(|error| {
                    HostsError::failed(&format!("entering {node}"), error.to_string())
                })
            }
        }
    }

    /// Injects `link_fault` on the links in `grudge`. It replaces an active fault of the same kind,
    /// and faults of other kinds stay active.
    ///
    /// - *Cut*: every packet is dropped. Connections stay open and resume after healing, unless an
    ///   endpoint has given up.
    /// - *Hold*: up to 4096 packets per link are queued, and delivered in order after healing.
    /// - *Slow*: each packet is delayed by exactly the given time, without reordering.
    /// - *Lose*: each packet is dropped with the given probability.
    /// - *Limit*: packets above the rate are queued at the receiver's port, and dropped when the
    ///   queue is full.
    /// - *Reset*: the next packet is rejected with a TCP reset.
    /// - *Half-open*: open connections become half-open. They are closed at the receiver only, and
    ///   their packets are dropped from then on.
    ///
    /// # Errors
    /// Fails without any change if a link is unknown. If a tool fails, [`Hosts::heal`] undoes the
    /// partial change.
    pub async fn inject(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> Result<(), HostsError> {
        self.check_links_exist(grudge)?;
        match &mut self.wiring {
            Wiring::Switch(switch) => switch.inject(link_fault, grudge).await,
            Wiring::Loopback(loopback) => loopback.inject(link_fault, grudge),
        }
    }

    /// Returns the traffic dropped, delayed or rejected on each faulty link since its fault was
    /// injected.
    ///
    /// # Errors
    /// Fails if the counters cannot be read.
    pub async fn impacts(&self) -> Result<Vec<LinkImpact>, HostsError> {
        match &self.wiring {
            Wiring::Switch(switch) => switch.impacts().await,
            Wiring::Loopback(loopback) => Ok(loopback.impacts()),
        }
    }

    /// Heals all link faults and releases queued packets. Returns the traffic dropped, delayed or
    /// rejected on each link.
    ///
    /// # Errors
    /// Returns the first error from healing a link or reading its counters. The other links are
    /// still healed.
    pub async fn heal(&mut self) -> Result<Vec<LinkImpact>, HostsError> {
        match &mut self.wiring {
            Wiring::Switch(switch) => switch.heal().await,
            Wiring::Loopback(loopback) => Ok(loopback.heal()),
        }
    }

    /// Returns the packet counters of the link from `from` to `to`.
    ///
    /// # Errors
    /// Fails if the link is unknown or the counters cannot be read.
    pub async fn traffic(&self, from: Node, to: Node) -> Result<Traffic, HostsError> {
        self.check_links_exist(&Grudge::from_iter([(from, to)]))?;
        self.switch("counting packets")?.traffic((from, to)).await
    }

    fn check_links_exist(&self, grudge: &Grudge) -> Result<(), HostsError> {
        let known = |node: &Node| *node == CONTROL || self.nodes.contains(node);
        match grudge.links().flat_map(|(from, to)| [from, to]).find(|node| !known(node)) {
            Some(node) => Err(HostsError::Unknown(node)),
            None => Ok(()),
        }
    }
}
