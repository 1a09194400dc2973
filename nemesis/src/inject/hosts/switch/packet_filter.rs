//! The nftables rules that drop and count packets on the virtual switch (a Linux bridge) that
//! connects the nodes.
//!
//! The switch has one table with fixed rules, and faults are elements of its sets. Each element is
//! a directed link, `source . destination`, with its own counter. This gives a loss count per link,
//! and lets any partition be injected or healed in one transaction.
//!
//! The table is of the netdev family, and sees a packet as it arrives at a port. The bridge family
//! would be simpler, but the kernel of WSL2 lacks it.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use super::half_open::Connection;
use crate::inject::hosts::HostsError;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::nftables::rule::Field::{
    Destination, DestinationPort, Mark, Source, SourcePort,
};
use crate::inject::hosts::nftables::rule::Rule;
use crate::inject::hosts::nftables::socket::{PacketCounts, Socket};
use crate::inject::hosts::nftables::{Element, Set, SetKind, Table, Transaction, concatenate};
use crate::language::fault::node_fault::Percent;
use crate::language::nodes::Node;

/// A directed link.
pub(in crate::inject::hosts) type Link = (Node, Node);

pub(in crate::inject::hosts) const TABLE: Table =
    Table { family: libc::NFPROTO_NETDEV, name: "rashomon" };
/// The chain that every packet passes. A rule at its end sees those that are delivered.
pub(in crate::inject::hosts) const FORWARD: &str = "forward";
/// The chain for packet loss, which is empty until that is first injected.
const LOSS: &str = "loss";

/// Links that drop all packets.
const CUT: Set = Set { name: "cut", key: &[Source, Destination], kind: SetKind::Counted };
/// Links that drop a percentage of packets.
const LOSSY: Set = Set { name: "lossy", key: &[Source, Destination, Mark], kind: SetKind::Ranges };
/// Half-open connections, whose packets are all dropped.
const HALF_OPEN: Set =
    Set { name: "half_open", key: &[Source, SourcePort, Destination, DestinationPort], ..CUT };
/// All links. The counters of this set record delivered packets.
pub(super) const LINKS: Set = Set { name: "links", ..CUT };
/// The sets that drop packets.
pub(super) const FAULTS: [Set; 3] = [CUT, LOSSY, HALF_OPEN];

/// Creates the nftables table that drops and counts packets. IPv6 is blocked so that all traffic is
/// counted.
pub(super) async fn create_table(network: &Network) -> Result<(), HostsError> {
    let mut changes = Transaction::new(TABLE);
    for set in [CUT, LOSSY, HALF_OPEN, LINKS] {
        changes.add_set(set);
    }
    let rules = [
        Rule::default().ether_type(libc::ETH_P_IPV6).drop(),
        ipv4().in_set(CUT).drop(),
        ipv4().protocol(libc::IPPROTO_TCP).in_set(HALF_OPEN).drop(),
        Rule::default().jump(LOSS),
        ipv4().in_set(LINKS),
    ];
    changes.add_regular_chain(LOSS);
    changes.add_regular_chain(FORWARD);
    changes.append_rules(FORWARD, &rules);
    changes.commit(network.switch_namespace()).await
}

/// Makes the packets that `senders` send pass the filter.
pub(in crate::inject::hosts) async fn filter_ports(
    network: &Network,
    senders: impl IntoIterator<Item = Node>,
) -> Result<(), HostsError> {
    let mut changes = Transaction::new(TABLE);
    for port in senders.into_iter().map(|sender| network.port(sender)) {
        changes.add_ingress_chain(&port);
        changes.append_rules(&port, &[Rule::default().jump(FORWARD)]);
    }
    changes.commit(network.switch_namespace()).await
}

/// Adds the rules for packet loss, which need a kernel option of their own. Each packet gets a random
/// number from 0 to 99, and a lossy link drops it if the number is below the link's loss percentage.
pub(super) async fn add_loss_rules(network: &Network) -> Result<(), HostsError> {
    let rules = [
        Rule::default().mark_randomly(100),
        ipv4().in_set(LOSSY).drop(),
        Rule::default().clear_mark(),
    ];
    let mut changes = Transaction::new(TABLE);
    changes.append_rules(LOSS, &rules);
    changes.commit(network.switch_namespace()).await
}

pub(in crate::inject::hosts) fn ipv4() -> Rule {
    Rule::default().ether_type(libc::ETH_P_IP)
}

/// Adds `links` to the set that counts delivered packets.
pub(super) async fn add_link_counters(network: &Network, links: &[Link]) -> Result<(), HostsError> {
    let keys = links.iter().flat_map(|link| address_pairs(network, *link));
    add_keys(network, LINKS, keys.collect()).await
}

/// Drops all packets on `links`.
pub(super) async fn cut_links(
    network: &Network,
    links: impl Iterator<Item = Link>,
) -> Result<(), HostsError> {
    add_keys(network, CUT, links.flat_map(|link| address_pairs(network, link)).collect()).await
}

/// Makes links drop `share` of their packets. `links` pairs each link with its current loss rate,
/// if any.
pub(super) async fn set_packet_loss(
    network: &Network,
    links: impl Iterator<Item = (Link, Option<Percent>)>,
    share: Percent,
) -> Result<(), HostsError> {
    let range = |addresses: &[u8], share: Percent| {
        let key = |mark: u32| concatenate(&[addresses, &mark.to_be_bytes()]);
        // Cap the loss rate at 100%.
        Element::Range { first: key(0), last: key(u32::from(share.get().min(100)) - 1) }
    };
    let (mut old, mut new) = (Vec::new(), Vec::new());
    for (link, before) in links.filter(|(_, before)| *before != Some(share)) {
        for addresses in address_pairs(network, link) {
            old.extend(before.map(|before| range(&addresses, before)));
            new.push(range(&addresses, share));
        }
    }
    let mut changes = Transaction::new(TABLE);
    changes.delete_elements(LOSSY, &old);
    changes.add_elements(LOSSY, &new);
    changes.commit(network.switch_namespace()).await
}

/// Drops all packets of `connections`, in both directions.
pub(super) async fn drop_connections(
    network: &Network,
    connections: &[Connection],
) -> Result<(), HostsError> {
    let end = |end: SocketAddrV4| concatenate(&[&end.ip().octets(), &end.port().to_be_bytes()]);
    let directions = connections.iter().flat_map(|&(near, far)| [[near, far], [far, near]]);
    add_keys(network, HALF_OPEN, directions.map(|ends| ends.map(end).concat()).collect()).await
}

/// Stops dropping packets on all links.
pub(super) async fn clear_drop_rules(network: &Network) -> Result<(), HostsError> {
    let mut changes = Transaction::new(TABLE);
    for set in FAULTS {
        changes.flush_set(set);
    }
    changes.commit(network.switch_namespace()).await
}

/// Returns the packets of each link that matched any of `sets`.
pub(super) async fn read_counters(
    network: &Network,
    sets: &'static [Set<'_>],
) -> Result<BTreeMap<Link, PacketCounts>, HostsError> {
    let (switch, network) = (network.switch_namespace(), network.clone());
    let read = move |socket: &mut Socket| socket.link_counts(&network, TABLE, sets);
    Socket::run(switch, "reading packet counters", read).await
}

/// Returns a key for each pair of addresses on a link.
fn address_pairs(network: &Network, (from, to): Link) -> impl Iterator<Item = Vec<u8>> {
    network.addresses(from).flat_map(move |source| {
        network.addresses(to).map(move |target| concatenate(&[&source.octets(), &target.octets()]))
    })
}

async fn add_keys(network: &Network, set: Set<'_>, keys: Vec<Vec<u8>>) -> Result<(), HostsError> {
    let elements: Vec<Element> = keys.into_iter().map(Element::Key).collect();
    let mut changes = Transaction::new(TABLE);
    changes.add_elements(set, &elements);
    changes.commit(network.switch_namespace()).await
}
