//! Hosts as network namespaces on a virtual switch, and the faults of the links between them.

mod bandwidth;
mod delay;
mod half_open;
mod link_end;
pub(crate) mod packet_filter;
mod tcp_reset;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use super::network::{Network, fixed_addresses};
use super::{CONTROL, HostsError, Traffic};
use crate::inject::link::LinkImpact;
use crate::language::fault::link_fault::LinkFault;
use crate::language::fault::node_fault::Percent;
use crate::language::grudge::Grudge;
use crate::language::nodes::Node;
use crate::os::journal::{CleanupJournal, JournalEntry, Resource};
use bandwidth::BandwidthLimits;
use delay::PacketDelays;
use packet_filter::{FAULTS, LINKS, Link};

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

/// A bridge with a network namespace for each node. Dropping this kills every process in the
/// namespaces and removes them.
#[derive(Debug)]
pub(super) struct Switch {
    network: Network,
    nodes: BTreeSet<Node>,
    delays: PacketDelays,
    link_faults: ActiveLinkFaults,
    has_filter: bool,
    has_loss_rules: bool,
    entry: Option<JournalEntry>,
}

impl Switch {
    pub(super) async fn open(
        nodes: &BTreeSet<Node>,
        journal: &CleanupJournal,
    ) -> Result<Self, HostsError> {
        let network = Network::claim().await?;
        // From here on, `Drop` cleans up after an error.
        let mut switch = Switch {
            network: network.clone(),
            nodes: nodes.clone(),
            delays: PacketDelays::new(&network),
            link_faults: ActiveLinkFaults::default(),
            has_filter: false,
            has_loss_rules: false,
            entry: None,
        };
        // The journal entry needs the network's name, so it can be written only after
        // `Network::claim`. A kill before this point leaks only one empty namespace.
        let name = network.name();
        if let Some(inode) = super::switch_namespace_inode(&name) {
            switch.entry = Some(journal.record(Resource::Hosts { name, switch: inode })?);
        }
        network.create_switch().await?;
        network.add_hosts(nodes).await?;
        // A run without link faults needs no nftables. The first link fault reports the error.
        let _ = switch.ensure_filter().await;
        Ok(switch)
    }

    async fn ensure_filter(&mut self) -> Result<(), HostsError> {
        if !self.has_filter {
            packet_filter::create_table(&self.network).await?;
            let senders = self.nodes.iter().copied().chain([CONTROL]);
            packet_filter::filter_ports(&self.network, senders).await?;
            packet_filter::add_link_counters(&self.network, &self.links()).await?;
            self.has_filter = true;
        }
        Ok(())
    }

    pub(super) fn network(&self) -> &Network {
        &self.network
    }

    pub(super) async fn add(&mut self, node: Node) -> Result<(), HostsError> {
        self.nodes.insert(node);
        self.network.add_hosts(&BTreeSet::from([node])).await?;
        fixed_addresses::configure(&self.network, node).await?;
        if !self.has_filter {
            return Ok(());
        }
        packet_filter::filter_ports(&self.network, [node]).await?;
        let links = self.links().into_iter().filter(|(from, to)| [from, to].contains(&&node));
        packet_filter::add_link_counters(&self.network, &links.collect::<Vec<_>>()).await
    }

    pub(super) async fn add_fixed_addresses(
        &mut self,
        addresses: &[(Node, Ipv4Addr)],
    ) -> Result<(), HostsError> {
        self.ensure_filter().await?;
        self.network.fixed_addresses = addresses.to_vec();
        self.delays = PacketDelays::new(&self.network);
        for node in &self.nodes {
            fixed_addresses::configure(&self.network, *node).await?;
        }
        packet_filter::add_link_counters(&self.network, &self.links()).await
    }

    pub(super) async fn inject(
        &mut self,
        link_fault: LinkFault,
        grudge: &Grudge,
    ) -> Result<(), HostsError> {
        self.ensure_filter().await?;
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
                if !self.has_loss_rules {
                    packet_filter::add_loss_rules(network).await?;
                    self.has_loss_rules = true;
                }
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
            LinkFault::HalfOpen => {
                for link in links {
                    let severed = half_open::make_half_open(network, link).await?;
                    *link_faults.half_open.entry(link).or_default() += severed;
                }
                Ok(())
            }
            LinkFault::Drop(_) | LinkFault::Delay(..) => Err(HostsError::Failed {
                command: link_fault.verb().into(),
                said: "packets have no kind of message".into(),
            }),
        }
    }

    pub(super) async fn impacts(&self) -> Result<Vec<LinkImpact>, HostsError> {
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

    pub(super) async fn heal(&mut self) -> Result<Vec<LinkImpact>, HostsError> {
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

    pub(super) async fn traffic(&self, link: Link) -> Result<Traffic, HostsError> {
        let mut passed = packet_filter::read_counters(&self.network, &[LINKS]).await?;
        let mut lost = packet_filter::read_counters(&self.network, &FAULTS).await?;
        let passed = passed.remove(&link).unwrap_or_default();
        let lost = lost.remove(&link).unwrap_or_default();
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
}

impl Drop for Switch {
    fn drop(&mut self) {
        // Close the packet queues first, because an open queue keeps its network namespace alive.
        self.delays = PacketDelays::new(&self.network);
        // `drop` cannot return an error, so keep the journal entry for `rashomon heal`.
        if let (Err(_), Some(entry)) = (self.network.remove(), self.entry.take()) {
            entry.keep();
        }
    }
}
