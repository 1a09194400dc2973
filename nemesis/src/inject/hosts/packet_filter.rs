//! The nftables rules that drop and count packets on the virtual switch (a Linux bridge) that
//! connects the nodes.
//!
//! The bridge has one table with fixed rules, and faults are elements of its sets. Each element is
//! a directed link, `source . destination`, with its own counter. This gives a loss count per link,
//! and lets any partition be injected or healed in one transaction.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use serde_json::Value;

use super::HostsError;
use super::external_tool::{NFT, ToolCommand};
use super::half_open::Connection;
use super::network::Network;
use crate::language::fault::node_fault::Percent;
use crate::language::nodes::Node;

/// A directed link.
pub(super) type Link = (Node, Node);

/// The named sets in the nftables table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NftSet {
    /// Links that drop all packets.
    Cut,
    /// Links that drop a percentage of packets.
    Lossy,
    /// Half-open connections, whose packets are all dropped.
    HalfOpen,
    /// All links. The counters of this set record delivered packets.
    Links,
}

impl NftSet {
    const ALL: [NftSet; 4] = [NftSet::Cut, NftSet::Lossy, NftSet::HalfOpen, NftSet::Links];
    /// The sets that drop packets.
    pub(super) const FAULTS: [NftSet; 3] = [NftSet::Cut, NftSet::Lossy, NftSet::HalfOpen];

    fn name(self) -> &'static str {
        match self {
            NftSet::Cut => "cut",
            NftSet::Lossy => "lossy",
            NftSet::HalfOpen => "stranded",
            NftSet::Links => "links",
        }
    }
}

/// Packet and byte counts of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PacketCounts {
    pub(super) packets: u64,
    pub(super) bytes: u64,
}

/// Creates the nftables table that drops and counts packets. Each packet gets a random number from
/// 0 to 99, and a lossy link drops it if the number is below the link's loss percentage. IPv6 is
/// blocked so that all traffic is counted.
pub(super) async fn create_table(network: &Network, links: &[Link]) -> Result<(), HostsError> {
    let links: Vec<String> = links.iter().map(|link| address_pairs(network, *link, "")).collect();
    let elements = match &*links.join(", ") {
        "" => String::new(),
        links => format!("elements = {{ {links} }}"),
    };
    let table = format!(
        "table bridge rashomon {{
           set cut {{ type ipv4_addr . ipv4_addr; counter; }}
           set lossy {{ type ipv4_addr . ipv4_addr . mark; flags interval; counter; }}
           set stranded {{
             type ipv4_addr . inet_service . ipv4_addr . inet_service; counter;
           }}
           set links {{ type ipv4_addr . ipv4_addr; counter; {elements} }}
           chain forward {{
             type filter hook forward priority 0; policy accept;
             ether type ip6 drop
             ip saddr . ip daddr @cut drop
             ip saddr . tcp sport . ip daddr . tcp dport @stranded drop
             meta mark set numgen random mod 100
             ip saddr . ip daddr . meta mark @lossy drop
             meta mark set 0
             ip saddr . ip daddr @links accept
           }}
         }}
        "
    );
    run_nft_script(network, table).await
}

/// Adds `links` to the set that counts delivered packets.
pub(super) async fn add_link_counters(network: &Network, links: &[Link]) -> Result<(), HostsError> {
    let links: Vec<String> = links.iter().map(|link| address_pairs(network, *link, "")).collect();
    run_nft_script(
        network,
        format!("add element bridge rashomon links {{ {} }}\n", links.join(", ")),
    )
    .await
}

/// Drops all packets on `links`.
pub(super) async fn cut_links(
    network: &Network,
    links: impl Iterator<Item = Link>,
) -> Result<(), HostsError> {
    let elements: Vec<String> = links.map(|link| address_pairs(network, link, "")).collect();
    if elements.is_empty() {
        return Ok(());
    }
    run_nft_script(
        network,
        format!("add element bridge rashomon cut {{ {} }}\n", elements.join(", ")),
    )
    .await
}

/// Makes links drop `share` of their packets. `links` pairs each link with its current loss rate,
/// if any.
pub(super) async fn set_packet_loss(
    network: &Network,
    links: impl Iterator<Item = (Link, Option<Percent>)>,
    share: Percent,
) -> Result<(), HostsError> {
    // Cap the loss rate at 100%.
    let element = |link, share: Percent| {
        address_pairs(network, link, &format!(" . 0-{}", share.get().min(100) - 1))
    };
    let mut changes = String::new();
    for (link, before) in links {
        if before == Some(share) {
            continue;
        }
        if let Some(before) = before {
            let before = element(link, before);
            changes += &format!("delete element bridge rashomon lossy {{ {before} }}\n");
        }
        let now = element(link, share);
        changes += &format!("add element bridge rashomon lossy {{ {now} }}\n");
    }
    run_nft_script(network, changes).await
}

/// Drops all packets of `connections`, in both directions.
pub(super) async fn drop_connections(
    network: &Network,
    connections: &[Connection],
) -> Result<(), HostsError> {
    if connections.is_empty() {
        return Ok(());
    }
    let end = |end: SocketAddrV4| format!("{} . {}", end.ip(), end.port());
    let both = |(from, to): &Connection| {
        format!("{} . {}, {} . {}", end(*from), end(*to), end(*to), end(*from))
    };
    let elements: Vec<String> = connections.iter().map(both).collect();
    let elements = elements.join(", ");
    run_nft_script(network, format!("add element bridge rashomon stranded {{ {elements} }}\n"))
        .await
}

/// Stops dropping packets on all links.
pub(super) async fn clear_drop_rules(network: &Network) -> Result<(), HostsError> {
    let flush = |set: NftSet| format!("flush set bridge rashomon {}\n", set.name());
    run_nft_script(network, NftSet::FAULTS.map(flush).concat()).await
}

/// Reads the packet and byte counters of every link in every nftables set.
pub(super) async fn read_counters(
    network: &Network,
) -> Result<BTreeMap<(NftSet, Link), PacketCounts>, HostsError> {
    let arguments = ["-j", "list", "table", "bridge", "rashomon"];
    let listed =
        ToolCommand::in_namespace(&network.switch_namespace(), NFT, arguments)?.run_async().await?;
    let parse_error =
        |error: serde_json::Error| HostsError::failed("nft -j list", error.to_string());
    let listed: Value = serde_json::from_str(&listed).map_err(parse_error)?;
    let mut totals = BTreeMap::new();
    for set in listed["nftables"].as_array().into_iter().flatten().map(|item| &item["set"]) {
        let Some(which) = NftSet::ALL.into_iter().find(|known| set["name"] == known.name()) else {
            continue;
        };
        for element in set["elem"].as_array().into_iter().flatten().map(|item| &item["elem"]) {
            if let Some((link, counts)) = parse_element(network, element) {
                let total: &mut PacketCounts = totals.entry((which, link)).or_default();
                total.packets += counts.packets;
                total.bytes += counts.bytes;
            }
        }
    }
    Ok(totals)
}

/// Parses the link and counter of a set element. Fields that are not addresses (ports and ranges)
/// are skipped.
fn parse_element(network: &Network, element: &Value) -> Option<(Link, PacketCounts)> {
    let parts = element["val"]["concat"].as_array()?;
    let mut ends =
        parts.iter().filter_map(|part| network.node_with_address(part.as_str()?.parse().ok()?));
    let counter = &element["counter"];
    let counts =
        PacketCounts { packets: counter["packets"].as_u64()?, bytes: counter["bytes"].as_u64()? };
    Some(((ends.next()?, ends.next()?), counts))
}

/// Returns a set element for each pair of addresses on a link, each ending in `suffix`.
fn address_pairs(network: &Network, (from, to): Link, suffix: &str) -> String {
    let pairs = |source| network.addresses(to).map(move |it| format!("{source} . {it}{suffix}"));
    Vec::from_iter(network.addresses(from).flat_map(pairs)).join(", ")
}

async fn run_nft_script(network: &Network, script: String) -> Result<(), HostsError> {
    ToolCommand::in_namespace(&network.switch_namespace(), NFT, ["-f", "-"])?
        .with_input(script)
        .run_async()
        .await
        .map(drop)
}
