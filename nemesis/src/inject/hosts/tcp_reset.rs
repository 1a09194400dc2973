//! Resets the TCP connection that carries the next message on a link.
//!
//! The sender's host rejects its own next packet with a reset (`reject with tcp reset`), so the
//! process that connects or writes gets an error immediately. The peer gets an error the next time
//! it sends.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::external_tool::{NFT, ToolCommand};
use super::network::Network;
use super::packet_filter::Link;
use super::{CONTROL, HostsError};
use crate::language::nodes::Node;

/// An nftables script that creates the table and chains for reset rules, leaving existing ones
/// unchanged.
const CREATE_TABLE_SCRIPT: &str = "\
add table inet rashomon
add chain inet rashomon output { type filter hook output priority 0; policy accept; }
add chain inet rashomon input { type filter hook input priority 0; policy accept; }
";

/// The network namespace and nftables chain that hold a link's reset rule. The rule is in the
/// sender's namespace, unless the sender is a client. Clients have no namespace, so the receiver's
/// is used.
struct ResetRuleLocation {
    host: String,
    chain: &'static str,
    field: &'static str,
    peer: Node,
}

impl ResetRuleLocation {
    fn of(network: &Network, (from, to): Link) -> Self {
        let (host, chain, field, peer) = match from {
            CONTROL => (to, "input", "saddr", from),
            _ => (from, "output", "daddr", to),
        };
        ResetRuleLocation { host: network.node_namespace(host), chain, field, peer }
    }
}

/// Resets the connection that carries the next message on `link`.
pub(super) async fn reset_next_connection(network: &Network, link: Link) -> Result<(), HostsError> {
    let ResetRuleLocation { host, chain, field, peer } = ResetRuleLocation::of(network, link);
    let peer = network.address_list(peer, ", ");
    // The limit of one packet per day makes the rule fire once. Packets that are resets themselves
    // are not matched.
    let rule = format!(
        "{CREATE_TABLE_SCRIPT}add rule inet rashomon {chain} tcp flags & rst == 0 \
         ip {field} {{ {peer} }} limit rate 1/day burst 1 packets counter reject with tcp reset\n"
    );
    ToolCommand::in_namespace(&host, NFT, ["-f", "-"])?.with_input(rule).run_async().await.map(drop)
}

/// Returns the number of bytes rejected with a reset on each of `links`.
pub(super) async fn rejected_bytes(
    network: &Network,
    links: &BTreeSet<Link>,
) -> Result<BTreeMap<Link, u64>, HostsError> {
    let mut rejected_bytes = BTreeMap::new();
    for &link in links {
        let ResetRuleLocation { host, chain, peer, .. } = ResetRuleLocation::of(network, link);
        let arguments = ["-j", "list", "chain", "inet", "rashomon", chain];
        let listed = ToolCommand::in_namespace(&host, NFT, arguments)?.run_async().await?;
        let parse_error =
            |error: serde_json::Error| HostsError::failed("nft -j list chain", error.to_string());
        let listed: Value = serde_json::from_str(&listed).map_err(parse_error)?;
        let rules = listed["nftables"].as_array().into_iter().flatten();
        let parts = rules.filter_map(|item| item["rule"]["expr"].as_array());
        // nft lists a set of one address as that address.
        let address = Value::from(network.address(peer).to_string());
        let is_peer = |it: &Value| {
            *it == address || it["set"].as_array().is_some_and(|set| set.contains(&address))
        };
        let matching =
            parts.filter(|parts| parts.iter().any(|part| is_peer(&part["match"]["right"])));
        let counters = matching.flatten().filter_map(|part| part["counter"]["bytes"].as_u64());
        rejected_bytes.insert(link, counters.sum());
    }
    Ok(rejected_bytes)
}

/// Removes the reset rules of `links`, if there are any.
pub(super) async fn clear_reset_rules(
    network: &Network,
    links: &BTreeSet<Link>,
) -> Result<(), HostsError> {
    let hosts: BTreeSet<String> =
        links.iter().map(|link| ResetRuleLocation::of(network, *link).host).collect();
    for host in hosts {
        let delete_table = "add table inet rashomon\ndelete table inet rashomon\n";
        ToolCommand::in_namespace(&host, NFT, ["-f", "-"])?
            .with_input(delete_table)
            .run_async()
            .await?;
    }
    Ok(())
}
