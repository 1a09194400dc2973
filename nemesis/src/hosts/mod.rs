//! Hosts: a network of its own for each node, to test systems whose peers cannot be pointed at
//! proxies.
//!
//! Each node has a network namespace with an address and a cable (`veth`) to a switch. Its
//! processes can be any program and need not know. Faults of links affect packets: a rule of
//! nftables at the switch loses them, a queue of the kernel delays them, a token bucket limits
//! them, or a reset refuses them. Each directed link has its own faults and counters.
//!
//! Jepsen does this to whole machines with iptables and tc. docs/foreign.md says what an ordinary
//! user can do inside a [`sandbox`]. Root needs no sandbox; [`remove`] then removes what a killed
//! process left.

mod confinement;
mod delay;
mod limit;
mod names;
mod network;
mod reset;
mod sandbox;
mod strand;
mod switch;
mod tool;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use serde::Serialize;

use crate::child::Environment;
use crate::disk::{DiskError, Volume};
use crate::grudge::Grudge;
use crate::injector::InjectError;
use crate::journal::{CleanupJournal, Holding, JournalEntry, JournalError};
use crate::link::Bite;
use crate::link_fault::LinkFault;
use crate::namespace::Namespace;
use crate::node_fault::Percent;
use crate::nodes::Node;
use crate::process::{Launch, NodeProcess};
use crate::supervisor::Supervisor;
use delay::Delays;
use limit::Limits;
use network::Network;
use switch::{Link, Set};
use tool::IP;

pub(crate) use confinement::ConfinedHost;
pub use confinement::Confinement;
pub use names::publish_names;
pub use sandbox::{sandbox, sandbox_of_root};

/// The end of links that clients and the harness are on. No schedule can name it.
pub const CONTROL: Node = Node(254);

/// An error of hosts.
#[derive(Debug, thiserror::Error)]
pub enum HostsError {
    /// A program is not installed.
    #[error(
        "`{program}` is not installed: it is in the package {package} (`apt-get install {package}`)"
    )]
    Missing {
        /// The program.
        program: &'static str,
        /// Its package.
        package: &'static str,
    },
    /// A program or the system failed.
    #[error("`{command}` failed: {said}")]
    Failed {
        /// The command.
        command: String,
        /// Its output.
        said: String,
    },
    /// All names and networks are in use.
    #[error(
        "every network from 10.77.0.0/24 to 10.77.249.0/24 is taken: `rashomon heal` removes what killed runs left"
    )]
    Crowded,
    /// There are addresses for fewer nodes only.
    #[error("there is no address for {0}: hosts can be made for n1 to n250")]
    Beyond(Node),
    /// There is no such host.
    #[error("there is no host of {0}")]
    Unknown(Node),
    /// Hosts never have this name.
    #[error("`{0}` is not a name of hosts: these are `rashomon` and a number")]
    NotOurs(String),
    /// The disk of a host fails in another way than it should.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The journal cannot be written.
    #[error(transparent)]
    JournalEntry(#[from] JournalError),
}

impl HostsError {
    fn failed(command: &str, said: String) -> Self {
        HostsError::Failed { command: command.to_owned(), said }
    }

    /// Whether the output of a failed program has these words.
    fn says(&self, words: &str) -> bool {
        matches!(self, HostsError::Failed { said, .. } if said.contains(words))
    }
}

/// What a link has carried and lost, in IP packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Traffic {
    /// Packets that arrived since the hosts were made.
    pub packets: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Packets that were lost by a fault since the network was last healed.
    pub lost_packets: u64,
    /// Their bytes.
    pub lost_bytes: u64,
}

/// The faults of links at the moment.
#[derive(Debug, Default)]
struct LinkFaults {
    cut: BTreeSet<Link>,
    lossy: BTreeMap<Link, Percent>,
    slow: BTreeSet<Link>,
    limits: Limits,
    reset: BTreeSet<Link>,
    /// The number of connections on each link that became half-open.
    stranded: BTreeMap<Link, u64>,
}

impl LinkFaults {
    fn links(&self) -> BTreeSet<Link> {
        let sets = [&self.cut, &self.slow, &self.reset].into_iter().flatten();
        let keys = sets.chain(self.lossy.keys()).chain(self.limits.keys());
        keys.chain(self.stranded.keys()).copied().collect()
    }
}

/// The hosts of some nodes, connected by a switch. Dropping this kills every process in them and
/// removes them.
#[derive(Debug)]
pub struct Hosts {
    network: Network,
    nodes: BTreeSet<Node>,
    delays: Delays,
    link_faults: LinkFaults,
    /// The disks of nodes that can lose power.
    disks: BTreeMap<Node, Disk>,
    supervisors: BTreeMap<Node, Supervisor>,
    entry: Option<JournalEntry>,
}

/// The disk of a host.
#[derive(Debug)]
struct Disk {
    volume: Volume,
    has_power: bool,
    is_full: bool,
}

impl Disk {
    /// Makes room if it is not to be full, and can be reached.
    fn make_room(&mut self) -> Result<(), HostsError> {
        if self.has_power && !self.is_full {
            self.volume.clear()?;
        }
        Ok(())
    }
}

/// Kills every process in the hosts of this name and removes the hosts. For those of a killed
/// harness, [`Hosts::name`] said the name. Missing parts are no error.
///
/// # Errors
/// When the name is not one of hosts, or when a part cannot be removed. The other parts are
/// removed.
pub fn remove(name: &str) -> Result<(), HostsError> {
    Network::named(name).ok_or_else(|| HostsError::NotOurs(name.to_owned()))?.remove()
}

fn check_addresses(nodes: &BTreeSet<Node>) -> Result<(), HostsError> {
    match nodes.iter().find(|node| !(1..=Network::LARGEST).contains(&node.0)) {
        Some(node) => Err(HostsError::Beyond(*node)),
        None => Ok(()),
    }
}

/// The inode of the switch's namespace, for hosts of this name.
pub(crate) fn switch_of(name: &str) -> Option<u64> {
    let file = Network::file(&Network::named(name)?.switch());
    std::fs::metadata(file).ok().map(|file| std::os::unix::fs::MetadataExt::ino(&file))
}

impl Hosts {
    /// Makes a host for each node. Needs root, which can be that of a [`sandbox`]. Must be called
    /// within a tokio runtime.
    ///
    /// # Errors
    /// When a program is missing or fails. Then nothing is left.
    pub async fn open(nodes: impl IntoIterator<Item = Node>) -> Result<Self, HostsError> {
        Self::open_under(nodes, &CleanupJournal::none()).await
    }

    /// Makes a host for each node and writes the hosts into the journal, so that
    /// [`heal`](crate::heal) can remove them if this process is killed.
    ///
    /// # Errors
    /// As [`Hosts::open`], or when the journal cannot be written.
    pub async fn open_under(
        nodes: impl IntoIterator<Item = Node>,
        journal: &CleanupJournal,
    ) -> Result<Self, HostsError> {
        let nodes: BTreeSet<Node> = nodes.into_iter().collect();
        check_addresses(&nodes)?;
        let network = Network::claim().await?;
        // From here on, dropping this removes what was made.
        let (delays, link_faults) = (Delays::new(network), LinkFaults::default());
        let (disks, supervisors) = (BTreeMap::new(), BTreeMap::new());
        let mut hosts =
            Hosts { network, nodes, delays, link_faults, disks, supervisors, entry: None };
        // The name is known only now. Until here there is only an empty namespace.
        let name = network.name();
        if let Some(switch) = switch_of(&name) {
            hosts.entry = Some(journal.take(Holding::Hosts { name, switch })?);
        }
        network.build().await?;
        network.plug(&hosts.nodes).await?;
        switch::set_up(network, &hosts.links()).await?;
        Ok(hosts)
    }

    /// Makes a host for one more node.
    ///
    /// # Errors
    /// When there is no address for it, or a program fails.
    pub async fn add(&mut self, node: Node) -> Result<(), HostsError> {
        let new = BTreeSet::from([node]);
        check_addresses(&new)?;
        if !self.nodes.insert(node) {
            return Ok(());
        }
        self.network.plug(&new).await?;
        let links = self.links().into_iter().filter(|(from, to)| [from, to].contains(&&node));
        switch::add(self.network, &links.collect::<Vec<_>>()).await
    }

    /// Gives a node a disk of its own for its data, so that it can lose power.
    pub fn equip(&mut self, node: Node, volume: Volume) {
        self.disks.insert(node, Disk { volume, has_power: true, is_full: false });
    }

    /// Syncs everything that nodes have written to disks of their own.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn sync_disks(&self) -> Result<(), HostsError> {
        self.disks.values().try_for_each(|disk| Ok(disk.volume.sync()?))
    }

    /// Cuts the power of a node: its processes end, and its disk loses what was not synced. Returns whether it has
    /// such a disk, or a supervisor that models one.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn cut_power(&mut self, node: Node) -> Result<bool, HostsError> {
        if let Some(supervisor) = self.supervisors.get(&node).filter(|it| it.can_lose_power()) {
            network::end(&self.network.host(node))?;
            let failed = |error: std::io::Error| {
                HostsError::failed(&format!("the power loss of {node}"), error.to_string())
            };
            return supervisor.lose_power().map(|()| true).map_err(failed);
        }
        let path = self.namespace(node);
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        // The processes are killed first, so that none can report the I/O errors that follow to a client.
        let opening = |error: std::io::Error| {
            HostsError::failed(&format!("opening {}", path.display()), error.to_string())
        };
        Namespace::open(&path).map_err(opening)?.kill();
        disk.volume.cut_power()?;
        disk.has_power = false;
        network::end(&self.network.host(node))?;
        Ok(true)
    }

    /// Mounts the disk of a node again whose power was cut.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn restore_power(&mut self, node: Node) -> Result<(), HostsError> {
        if let Some(disk) = self.disks.get_mut(&node).filter(|disk| !disk.has_power) {
            disk.volume.restore_power()?;
            disk.has_power = true;
            // It may have been full, and cleared meanwhile.
            disk.make_room()?;
        }
        Ok(())
    }

    /// Fills the disk of a node. Returns whether it has one.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn fill_disk(&mut self, node: Node) -> Result<bool, HostsError> {
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(false) };
        disk.is_full = true;
        disk.volume.fill()?;
        Ok(true)
    }

    /// Makes room on all disks again.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn clear_disks(&mut self) -> Result<(), HostsError> {
        self.disks.values_mut().try_for_each(|disk| {
            disk.is_full = false;
            disk.make_room()
        })
    }

    /// Makes room on the disk of one node, if it has one.
    pub(crate) fn clear_disk(&mut self, node: Node) -> Result<(), HostsError> {
        let Some(disk) = self.disks.get_mut(&node) else { return Ok(()) };
        disk.is_full = false;
        disk.make_room()
    }

    /// The name for [`remove`]. Outside of a sandbox, the names inside mean nothing.
    pub fn name(&self) -> String {
        self.network.name()
    }

    /// Returns the file of the network namespace of a node's host.
    pub(crate) fn namespace(&self, node: Node) -> PathBuf {
        Network::file(&self.network.host(node))
    }

    /// The address of a node's host. Clients can reach it from outside.
    pub fn address(&self, node: Node) -> Ipv4Addr {
        self.network.address(node)
    }

    /// Changes a command so that it starts on a node's host. The new process is the program itself,
    /// so signals reach it.
    ///
    /// # Errors
    /// When there is no such host.
    pub fn launch(&self, node: Node, launch: Launch) -> Result<Launch, HostsError> {
        if !self.nodes.contains(&node) {
            return Err(HostsError::Unknown(node));
        }
        let host = self.network.host(node);
        let mut args: Vec<OsString> = ["netns", "exec", &host].map(OsString::from).into();
        args.push(launch.program.into_os_string());
        args.extend(launch.args);
        Ok(Launch { program: IP.find()?, args, data: launch.data, log: launch.log })
    }

    /// Puts the processes that [`Hosts::start`] starts for `node` under `supervisor`.
    pub fn supervise(&mut self, node: Node, supervisor: Supervisor) {
        self.supervisors.insert(node, supervisor);
    }

    /// Returns the supervisors of the nodes that have one.
    pub fn supervisors(&self) -> &BTreeMap<Node, Supervisor> {
        &self.supervisors
    }

    /// Starts a node on its host. With a `confinement` it cannot write anywhere else, also after a restart.
    ///
    /// # Errors
    /// When there is no such host, the node cannot be confined or supervised, or its program cannot be run.
    pub fn start(
        &self,
        node: Node,
        launch: Launch,
        confinement: Option<Confinement>,
    ) -> Result<NodeProcess, InjectError> {
        let network = self.namespace(node);
        let host = confinement.map(|confinement| ConfinedHost { network, confinement });
        let launch = if host.is_some() { launch } else { self.launch(node, launch)? };
        let supervisor = self.supervisors.get(&node).cloned();
        Ok(NodeProcess::start_in(node, launch, Environment { host, supervisor })?)
    }

    /// Starts a node on its host, unable to write outside `confinement`, and without a supervisor.
    ///
    /// # Errors
    /// When there is no such host, the node cannot be confined, or its program cannot be run.
    #[deprecated(note = "use `Hosts::start`")]
    pub fn start_confined(
        &self,
        node: Node,
        launch: Launch,
        confinement: Confinement,
    ) -> Result<NodeProcess, crate::ProcessError> {
        let host = Some(ConfinedHost { network: self.namespace(node), confinement });
        NodeProcess::start_in(node, launch, Environment { host, supervisor: None })
    }

    /// Runs a function on a thread in the network of a node's host. Sockets that it opens stay in
    /// that network.
    ///
    /// # Errors
    /// When there is no such host, or when it cannot be entered.
    pub fn within<T: Send>(
        &self,
        node: Node,
        run: impl FnOnce() -> T + Send,
    ) -> Result<T, HostsError> {
        if !self.nodes.contains(&node) {
            return Err(HostsError::Unknown(node));
        }
        Network::within(&self.network.host(node), run)
    }

    /// Begins a fault of these links. Earlier faults of other kinds stay; one of the same kind is
    /// replaced.
    ///
    /// - *Cut*: every packet is lost. Connections stay open and continue when the network is healed, unless a
    ///   program gave them up.
    /// - *Hold*: packets wait until the network is healed and then arrive in order, up to 4096 for each link.
    /// - *Slow*: each packet takes exactly this much longer. They stay in order.
    /// - *Lose*: each packet is lost with this probability.
    /// - *Limit*: packets above the rate wait at the receiver's port, and are lost when its queue is full.
    /// - *Reset*: the next packet is answered by a reset.
    /// - *Strand*: connections between the two nodes are closed at the receiver's end only. Their packets are
    ///   lost from then on.
    ///
    /// # Errors
    /// When there is no such link: then nothing is done. When a program fails: then [`Hosts::heal`]
    /// undoes what was done.
    pub async fn strike(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> Result<(), HostsError> {
        self.check(grudge)?;
        let (network, link_faults, links) = (self.network, &mut self.link_faults, grudge.links());
        match link_fault {
            LinkFault::Cut => {
                link_faults.cut.extend(grudge.links());
                switch::cut(network, links).await
            }
            LinkFault::Hold => {
                link_faults.slow.extend(grudge.links());
                self.delays.hold(links, None).await
            }
            LinkFault::Slow(by) => {
                link_faults.slow.extend(grudge.links());
                self.delays.hold(links, Some(by)).await
            }
            LinkFault::Lose(chance) => {
                let before = links.map(|link| (link, link_faults.lossy.get(&link).copied()));
                switch::lose(network, before, chance).await?;
                link_faults.lossy.extend(grudge.links().map(|link| (link, chance)));
                Ok(())
            }
            LinkFault::Limit(rate) => {
                limit::limit(network, &mut link_faults.limits, links, rate).await
            }
            LinkFault::Reset => {
                for link in links {
                    link_faults.reset.insert(link);
                    reset::reset(network, link).await?;
                }
                Ok(())
            }
            LinkFault::Strand => {
                for link in links {
                    let severed = strand::strand(network, link).await?;
                    *link_faults.stranded.entry(link).or_default() += severed;
                }
                Ok(())
            }
        }
    }

    /// What was lost, delayed or refused on each link with a fault, since the fault began.
    ///
    /// # Errors
    /// When the counters cannot be read.
    pub async fn bites(&self) -> Result<Vec<Bite>, HostsError> {
        let LinkFaults { limits, reset, stranded, .. } = &self.link_faults;
        let lost = switch::read(self.network).await?;
        let carried = limit::carried(self.network, limits).await?;
        let refused = reset::refused(self.network, reset).await?;
        let bite = |link: Link| {
            let lost = Set::TROUBLES.map(|set| lost.get(&(set, link)));
            let counts = [carried.get(&link), refused.get(&link)].into_iter().flatten().copied();
            let counts = counts.chain(lost.into_iter().flatten().map(|tally| tally.bytes));
            Bite {
                from: link.0,
                to: link.1,
                severed: stranded.get(&link).copied().unwrap_or_default(),
                connections: 0,
                bytes: counts.sum::<u64>() + self.delays.held(link),
            }
        };
        Ok(self.link_faults.links().into_iter().map(bite).collect())
    }

    /// Ends all faults of links and releases packets that wait. Returns what was lost, delayed or
    /// refused on each link.
    ///
    /// # Errors
    /// The first error of a link that cannot be healed or counted. The others are healed.
    pub async fn heal(&mut self) -> Result<Vec<Bite>, HostsError> {
        let link_faults = self.link_faults.links();
        if link_faults.is_empty() {
            return Ok(Vec::new());
        }
        let bites = self.bites().await;
        let mut result = switch::open(self.network).await;
        if result.is_ok() {
            self.link_faults.cut.clear();
            self.link_faults.lossy.clear();
            self.link_faults.stranded.clear();
        }
        result = result.and(self.delays.release().await.map(|()| self.link_faults.slow.clear()));
        let limits = limit::open(self.network, &self.link_faults.limits).await;
        result = result.and(limits.map(|()| self.link_faults.limits.clear()));
        let resets = reset::open(self.network, &self.link_faults.reset).await;
        result = result.and(resets.map(|()| self.link_faults.reset.clear()));
        result.and(bites)
    }

    /// What a link has carried and lost.
    ///
    /// # Errors
    /// When there is no such link, or when the counters cannot be read.
    pub async fn traffic(&self, from: Node, to: Node) -> Result<Traffic, HostsError> {
        self.check(&Grudge::from_iter([(from, to)]))?;
        let counted = switch::read(self.network).await?;
        let of = |set| counted.get(&(set, (from, to))).copied().unwrap_or_default();
        let passed = of(Set::Links);
        let lost = Set::TROUBLES.map(of);
        Ok(Traffic {
            packets: passed.packets,
            bytes: passed.bytes,
            lost_packets: lost.iter().map(|tally| tally.packets).sum(),
            lost_bytes: lost.iter().map(|tally| tally.bytes).sum(),
        })
    }

    /// Every directed link, including those of the control side.
    fn links(&self) -> Vec<Link> {
        let ends: Vec<Node> = self.nodes.iter().copied().chain([CONTROL]).collect();
        let to = |from: Node| ends.iter().map(move |to| (from, *to)).filter(|(a, b)| a != b);
        ends.iter().flat_map(|from| to(*from)).collect()
    }

    fn check(&self, grudge: &Grudge) -> Result<(), HostsError> {
        let known = |node: &Node| *node == CONTROL || self.nodes.contains(node);
        match grudge.links().flat_map(|(from, to)| [from, to]).find(|node| !known(node)) {
            Some(node) => Err(HostsError::Unknown(node)),
            None => Ok(()),
        }
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // Open queues keep their namespaces alive.
        self.delays = Delays::new(self.network);
        // A destructor cannot return an error: `rashomon heal` removes the rest.
        if let (Err(_), Some(entry)) = (self.network.remove(), self.entry.take()) {
            entry.keep();
        }
    }
}
