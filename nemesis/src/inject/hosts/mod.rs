//! Virtual hosts: a network namespace for each node, for testing systems that cannot be configured
//! to reach their peers through proxies.
//!
//! Each namespace has an IP address and a `veth` link to a virtual switch, so any binary runs in it
//! unmodified. Link faults act on packets: an nftables rule on the switch drops them, a kernel
//! queue delays them, a token bucket limits their rate, or a TCP reset rejects them. Each directed
//! link has its own faults and counters.
//!
//! Jepsen does the same to whole machines with iptables and tc. docs/databases.md describes what an
//! unprivileged user can do inside a `sandbox`. Root needs no sandbox, and can call [`remove`] to
//! clean up after a killed harness.

mod bandwidth;
mod command_host;
mod confinement;
mod delay;
mod external_tool;
mod fixed_addresses;
mod half_open;
mod host_names;
mod kept_directories;
mod link_end;
mod mount_watch;
mod network;
mod nftables;
mod packet_filter;
mod sandbox;
mod tcp_reset;
mod written_files;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use serde::Serialize;

use crate::inject::disk::{DiskError, Volume};
use crate::inject::injector::InjectError;
use crate::inject::link::LinkImpact;
use crate::inject::supervisor::Supervisor;
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::node_fault::Percent;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use crate::os::child::SpawnEnvironment;
use crate::os::exchange::Exchange;
use crate::os::journal::{CleanupJournal, JournalEntry, JournalError, Resource};
use crate::os::namespace::Namespace;
use crate::os::process::{Launch, NodeProcess};
use bandwidth::BandwidthLimits;
use confinement::KeptOverlays;
use delay::PacketDelays;
use external_tool::IP;
use network::Network;
use packet_filter::{FAULTS, LINKS, Link};

pub use command_host::{CommandHost, DataCounters, PublishedPort};
pub use confinement::Confinement;
pub use confinement::{
    CommandDirectories, Container, ContainerFiles, DataUse, Mount, MountAttributes, MountContents,
    MountedCopy, ProcessSettings, Project, USER_SWITCH_LOOP, User, has_user_ids,
    process_namespace_error, resolve_in_root, resolve_links, seccomp_listener_error,
};
pub(crate) use confinement::{ConfinedHost, Watcher, container_files};
pub use host_names::publish_names;
pub use sandbox::sandbox_with_user_ids;
pub use sandbox::{privileged_sandbox, sandbox};
pub use written_files::WrittenFiles;

pub use crate::deprecated::renamed::hosts::*;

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

/// The currently active link faults.
#[derive(Debug, Default)]
struct ActiveLinkFaults {
    cut: BTreeSet<Link>,
    lossy: BTreeMap<Link, Percent>,
    slow: BTreeSet<Link>,
    limits: BandwidthLimits,
    reset: BTreeSet<Link>,
    /// Number of connections made half-open on each link.
    half_open: BTreeMap<Link, u64>,
}

impl ActiveLinkFaults {
    fn links(&self) -> BTreeSet<Link> {
        let sets = [&self.cut, &self.slow, &self.reset].into_iter().flatten();
        let keys = sets.chain(self.lossy.keys()).chain(self.limits.keys());
        keys.chain(self.half_open.keys()).copied().collect()
    }
}

/// A virtual network with one network namespace (virtual host) per node, connected by a bridge.
/// Dropping this kills every process in the namespaces and removes them.
#[derive(Debug)]
pub struct Hosts {
    network: Network,
    nodes: BTreeSet<Node>,
    delays: PacketDelays,
    link_faults: ActiveLinkFaults,
    /// Dedicated disks of the nodes that have one, for disk faults.
    disks: BTreeMap<Node, Disk>,
    supervisors: BTreeMap<Node, Supervisor>,
    exchanges: BTreeMap<Node, Exchange>,
    entry: Option<JournalEntry>,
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
    /// [`heal`](crate::heal) can remove them if this process is killed.
    ///
    /// # Errors
    /// Fails like [`Hosts::open`], or if the journal cannot be written.
    pub async fn open_with_journal(
        nodes: impl IntoIterator<Item = Node>,
        journal: &CleanupJournal,
    ) -> Result<Self, HostsError> {
        let nodes: BTreeSet<Node> = nodes.into_iter().collect();
        check_addresses(&nodes)?;
        let network = Network::claim().await?;
        // From here on, `Drop` cleans up after an error.
        let (delays, link_faults) = (PacketDelays::new(&network), ActiveLinkFaults::default());
        let (disks, supervisors) = (BTreeMap::new(), BTreeMap::new());
        let mut hosts = Hosts {
            network: network.clone(),
            nodes,
            delays,
            link_faults,
            disks,
            supervisors,
            exchanges: BTreeMap::new(),
            entry: None,
        };
        // The journal entry needs the network's name, so it can be written only after
        // `Network::claim`. A kill before this point leaks only one empty namespace.
        let name = network.name();
        if let Some(switch) = switch_namespace_inode(&name) {
            hosts.entry = Some(journal.record(Resource::Hosts { name, switch })?);
        }
        network.create_switch().await?;
        network.add_hosts(&hosts.nodes).await?;
        packet_filter::create_table(&network, &hosts.links()).await?;
        Ok(hosts)
    }

    /// Creates a network namespace for an additional node, and connects it to the others.
    ///
    /// # Errors
    /// Fails if the node's number has no IP address, or if a tool fails.
    pub async fn add(&mut self, node: Node) -> Result<(), HostsError> {
        let new = BTreeSet::from([node]);
        check_addresses(&new)?;
        if !self.nodes.insert(node) {
            return Ok(());
        }
        self.network.add_hosts(&new).await?;
        fixed_addresses::configure(&self.network, node).await?;
        let links = self.links().into_iter().filter(|(from, to)| [from, to].contains(&&node));
        packet_filter::add_link_counters(&self.network, &links.collect::<Vec<_>>()).await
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
        self.network.fixed_addresses = addresses.to_vec();
        self.delays = PacketDelays::new(&self.network);
        for node in &self.nodes {
            fixed_addresses::configure(&self.network, *node).await?;
        }
        packet_filter::add_link_counters(&self.network, &self.links()).await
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
    pub fn cut_power(&mut self, node: Node) -> Result<bool, HostsError> {
        if let Some(supervisor) = self.supervisors.get(&node).filter(|it| it.can_lose_power()) {
            network::kill_all(&self.network.node_namespace(node))?;
            let failed = |error: std::io::Error| {
                HostsError::failed(&format!("the power loss of {node}"), error.to_string())
            };
            return supervisor.lose_power().map(|()| true).map_err(failed);
        }
        let path = self.namespace(node);
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        // The processes are killed first, so that none can report the I/O errors that follow to a
        // client.
        let open_error = |error: std::io::Error| {
            HostsError::failed(&format!("opening {}", path.display()), error.to_string())
        };
        Namespace::open(&path).map_err(open_error)?.kill();
        disk.volume.cut_power()?;
        disk.overlays.release();
        disk.has_power = false;
        network::kill_all(&self.network.node_namespace(node))?;
        Ok(true)
    }

    /// Remounts the node's disk after a power loss.
    ///
    /// # Errors
    /// Fails if the disk cannot be remounted.
    pub fn restore_power(&mut self, node: Node) -> Result<(), HostsError> {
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
    pub fn fill_disk(&mut self, node: Node) -> Result<bool, HostsError> {
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        disk.is_full = true;
        disk.volume.fill()?;
        Ok(true)
    }

    /// Heals the full-disk fault on all disks.
    ///
    /// # Errors
    /// Fails if the space cannot be freed.
    pub fn clear_disks(&mut self) -> Result<(), HostsError> {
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
        self.network.name()
    }

    /// Returns the path of the node's network namespace file.
    pub(crate) fn namespace(&self, node: Node) -> PathBuf {
        Network::namespace_path(&self.network.node_namespace(node))
    }

    /// Returns the node's IP address, which clients and other nodes can reach.
    pub fn address(&self, node: Node) -> Ipv4Addr {
        self.network.address(node)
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
        let host = self.network.node_namespace(node);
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
        let network = self.namespace(node);
        let disk = self.disks.get(&node);
        let overlays = disk.map(|disk| Arc::downgrade(&disk.overlays)).unwrap_or_default();
        let host = confinement.map(|confinement| ConfinedHost { network, confinement, overlays });
        let launch = if host.is_some() { launch } else { self.launch(node, launch)? };
        let supervisor = self.supervisors.get(&node).cloned();
        let exchange = self.exchanges.get(&node).cloned();
        if let (Some(supervisor), Some(exchange)) = (&supervisor, &exchange) {
            supervisor.ignore_directory(exchange.path());
        }
        Ok(NodeProcess::start_in(node, launch, SpawnEnvironment { host, supervisor, exchange })?)
    }

    /// Starts a node in its network namespace, untraced and able to write only where `confinement`
    /// allows.
    ///
    /// # Errors
    /// Fails if the node has no namespace or cannot be confined, or if its binary cannot be run.
    #[deprecated(note = "use `Hosts::start`")]
    pub fn start_confined(
        &self,
        node: Node,
        launch: Launch,
        confinement: Confinement,
    ) -> Result<NodeProcess, crate::ProcessError> {
        let network = self.namespace(node);
        let host = Some(ConfinedHost { network, confinement, overlays: Weak::new() });
        NodeProcess::start_in(node, launch, SpawnEnvironment { host, ..Default::default() })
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
        Network::run_in_namespace(&self.network.node_namespace(node), run)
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
    /// - *Strand*: open connections become half-open. They are closed at the receiver only, and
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
        let (network, link_faults, links) = (&self.network, &mut self.link_faults, grudge.links());
        match link_fault {
            LinkFault::Cut => {
                link_faults.cut.extend(grudge.links());
                packet_filter::cut_links(network, links).await
            }
            LinkFault::Hold => {
                link_faults.slow.extend(grudge.links());
                self.delays.delay_links(links, None).await
            }
            LinkFault::Slow(by) => {
                link_faults.slow.extend(grudge.links());
                self.delays.delay_links(links, Some(by)).await
            }
            LinkFault::Lose(chance) => {
                let before = links.map(|link| (link, link_faults.lossy.get(&link).copied()));
                packet_filter::set_packet_loss(network, before, chance).await?;
                link_faults.lossy.extend(grudge.links().map(|link| (link, chance)));
                Ok(())
            }
            LinkFault::Limit(rate) => {
                bandwidth::limit_bandwidth(network, &mut link_faults.limits, links, rate).await
            }
            LinkFault::Reset => {
                for link in links {
                    link_faults.reset.insert(link);
                    tcp_reset::reset_next_connection(network, link).await?;
                }
                Ok(())
            }
            LinkFault::Strand => {
                for link in links {
                    let severed = half_open::make_half_open(network, link).await?;
                    *link_faults.half_open.entry(link).or_default() += severed;
                }
                Ok(())
            }
        }
    }

    /// Returns the traffic dropped, delayed or rejected on each faulty link since its fault was
    /// injected.
    ///
    /// # Errors
    /// Fails if the counters cannot be read.
    pub async fn impacts(&self) -> Result<Vec<LinkImpact>, HostsError> {
        let ActiveLinkFaults { limits, reset, half_open, .. } = &self.link_faults;
        let lost = packet_filter::read_counters(&self.network, &FAULTS).await?;
        let throttled = bandwidth::throttled_bytes(&self.network, limits).await?;
        let rejected = tcp_reset::rejected_bytes(&self.network, reset).await?;
        let impact = |link: Link| {
            let counts = [throttled.get(&link), rejected.get(&link)].into_iter().flatten().copied();
            let counts = counts.chain(lost.get(&link).map(|dropped| dropped.bytes));
            LinkImpact {
                from: link.0,
                to: link.1,
                severed: half_open.get(&link).copied().unwrap_or_default(),
                connections: 0,
                bytes: counts.sum::<u64>() + self.delays.delayed_bytes(link),
            }
        };
        Ok(self.link_faults.links().into_iter().map(impact).collect())
    }

    /// Heals all link faults and releases queued packets. Returns the traffic dropped, delayed or
    /// rejected on each link.
    ///
    /// # Errors
    /// Returns the first error from healing a link or reading its counters. The other links are
    /// still healed.
    pub async fn heal(&mut self) -> Result<Vec<LinkImpact>, HostsError> {
        let link_faults = self.link_faults.links();
        if link_faults.is_empty() {
            return Ok(Vec::new());
        }
        let impacts = self.impacts().await;
        let mut result = packet_filter::clear_drop_rules(&self.network).await;
        if result.is_ok() {
            self.link_faults.cut.clear();
            self.link_faults.lossy.clear();
            self.link_faults.half_open.clear();
        }
        result = result.and(self.delays.release().await.map(|()| self.link_faults.slow.clear()));
        let limits = bandwidth::clear_limits(&self.network, &self.link_faults.limits).await;
        result = result.and(limits.map(|()| self.link_faults.limits.clear()));
        let resets = tcp_reset::clear_reset_rules(&self.network, &self.link_faults.reset).await;
        result = result.and(resets.map(|()| self.link_faults.reset.clear()));
        result.and(impacts)
    }

    /// Returns the packet counters of the link from `from` to `to`.
    ///
    /// # Errors
    /// Fails if the link is unknown or the counters cannot be read.
    pub async fn traffic(&self, from: Node, to: Node) -> Result<Traffic, HostsError> {
        self.check_links_exist(&Grudge::from_iter([(from, to)]))?;
        let mut passed = packet_filter::read_counters(&self.network, &[LINKS]).await?;
        let mut lost = packet_filter::read_counters(&self.network, &FAULTS).await?;
        let passed = passed.remove(&(from, to)).unwrap_or_default();
        let lost = lost.remove(&(from, to)).unwrap_or_default();
        Ok(Traffic {
            packets: passed.packets,
            bytes: passed.bytes,
            lost_packets: lost.packets,
            lost_bytes: lost.bytes,
        })
    }

    /// Returns every directed link, including those to and from the clients.
    fn links(&self) -> Vec<Link> {
        let endpoints: Vec<Node> = self.nodes.iter().copied().chain([CONTROL]).collect();
        let to = |from: Node| endpoints.iter().map(move |to| (from, *to)).filter(|(a, b)| a != b);
        endpoints.iter().flat_map(|from| to(*from)).collect()
    }

    fn check_links_exist(&self, grudge: &Grudge) -> Result<(), HostsError> {
        let known = |node: &Node| *node == CONTROL || self.nodes.contains(node);
        match grudge.links().flat_map(|(from, to)| [from, to]).find(|node| !known(node)) {
            Some(node) => Err(HostsError::Unknown(node)),
            None => Ok(()),
        }
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // Close the packet queues first, because an open queue keeps its network namespace alive.
        self.delays = PacketDelays::new(&self.network);
        // `drop` cannot return an error, so keep the journal entry for `rashomon heal`.
        if let (Err(_), Some(entry)) = (self.network.remove(), self.entry.take()) {
            entry.keep();
        }
    }
}
