//! Limits bandwidth with token buckets on the ports of the virtual switch that connects the nodes.
//!
//! The receiver's port has a hierarchical token bucket (`htb(8)`) with one class per limited
//! sender. As in a router, packets above the rate are queued, and dropped when the queue is full.

use std::collections::BTreeMap;

use super::packet_filter::Link;
use crate::inject::hosts::HostsError;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::network::external_tool::ToolCommand;
use crate::language::fault::link_fault::Rate;
use crate::language::nodes::Node;
use crate::os::tool::TC;

/// The rate of each limited link.
pub(super) type BandwidthLimits = BTreeMap<Link, Rate>;

/// Limits `links` to `rate`, and records the change in `limits`.
pub(super) async fn limit_bandwidth(
    network: &Network,
    limits: &mut BandwidthLimits,
    links: impl Iterator<Item = Link>,
    rate: Rate,
) -> Result<(), HostsError> {
    let mut batch = String::new();
    for (from, to) in links {
        let (port, class) = (network.port(to), format!("1:{:x}", from.0));
        if !receiver_ports(network, limits).contains_key(&to) {
            // A port whose limits were cleared has a queueing discipline already.
            batch += &format!("qdisc replace dev {port} root handle 1: htb\n");
        }
        batch += &format!(
            "class replace dev {port} parent 1: classid {class} htb rate {}bps quantum 1514\n",
            rate.get()
        );
        if limits.insert((from, to), rate).is_none() {
            for source in network.addresses(from) {
                batch += &format!(
                    "filter add dev {port} parent 1: protocol ip prio 1 \
                     u32 match ip src {source}/32 flowid {class}\n",
                );
            }
        }
    }
    ToolCommand::in_namespace(&network.switch_namespace(), TC, ["-batch", "-"])?
        .with_input(batch)
        .run_async()
        .await
        .map(drop)
}

/// Removes all bandwidth limits.
pub(super) async fn clear_limits(
    network: &Network,
    limits: &BandwidthLimits,
) -> Result<(), HostsError> {
    let remove_qdisc = |port| format!("qdisc replace dev {port} root noqueue\n");
    let batch: String = receiver_ports(network, limits).into_values().map(remove_qdisc).collect();
    ToolCommand::in_namespace(&network.switch_namespace(), TC, ["-batch", "-"])?
        .with_input(batch)
        .run_async()
        .await
        .map(drop)
}

/// Returns the number of bytes sent on each limited link that exceeded its rate.
pub(super) async fn throttled_bytes(
    network: &Network,
    limits: &BandwidthLimits,
) -> Result<BTreeMap<Link, u64>, HostsError> {
    let mut throttled_bytes = BTreeMap::new();
    for (to, port) in receiver_ports(network, limits) {
        let arguments = ["-s", "class", "show", "dev", &port];
        let output = ToolCommand::in_namespace(&network.switch_namespace(), TC, arguments)?
            .run_async()
            .await?;
        throttled_bytes
            .extend(parse_throttled_classes(&output).map(|(from, bytes)| ((from, to), bytes)));
    }
    Ok(throttled_bytes)
}

/// Returns the virtual switch's port for each node at the receiving end of a bandwidth-limited
/// link.
fn receiver_ports(network: &Network, limits: &BandwidthLimits) -> BTreeMap<Node, String> {
    limits.keys().map(|(_, to)| (*to, network.port(*to))).collect()
}

/// Returns the sender and byte count of each class that exceeded its rate. `tc` has no JSON output
/// for classes, so this parses text such as `class htb 1:2 root …\n Sent 20840 bytes 20 pkt
/// (dropped 0, overlimits 19 requeues 0)`.
fn parse_throttled_classes(output: &str) -> impl Iterator<Item = (Node, u64)> {
    output.split("class htb 1:").filter_map(|class| {
        let mut words = class.split([' ', '\n']);
        let from = u16::from_str_radix(words.next()?, 16).ok()?;
        let mut number = |word| words.by_ref().skip_while(|w| *w != word).nth(1)?.parse().ok();
        let (bytes, overlimits): (u64, u64) = (number("Sent")?, number("overlimits")?);
        (overlimits > 0).then_some((Node(from), bytes))
    })
}
