//! Gives hosts addresses of the user's choice, besides those of the virtual network.
//!
//! The addresses and their routes exist only in the hosts' namespaces, so concurrent runs can use
//! the same ones, and clients cannot reach them. A host therefore redirects a connection to its
//! first fixed address if nothing listens at its address in the virtual network.

use std::net::Ipv4Addr;

use super::Network;
use super::external_tool::ToolCommand;
use crate::inject::hosts::HostsError;
use crate::inject::hosts::nftables::rule::{Field, Rule};
use crate::inject::hosts::nftables::{Chain, Table, Transaction};
use crate::language::nodes::Node;
use crate::os::tool::IP;

const TABLE: Table = Table { family: libc::NFPROTO_IPV4, name: "fixed_address" };
const PREROUTING: Chain =
    Chain { name: "prerouting", kind: "nat", hook: libc::NF_INET_PRE_ROUTING, priority: -100 };

/// Checks that each of `addresses` can belong to a host, and is given only once.
pub(in crate::inject::hosts) fn check(addresses: &[(Node, Ipv4Addr)]) -> Result<(), HostsError> {
    for (index, (node, address)) in addresses.iter().enumerate() {
        let problem = match address.octets() {
            [0 | 127 | 224.., ..] => "it is not the address of a host",
            [10, 77, ..] => "the virtual network uses 10.77.0.0/16; choose another subnet",
            _ if addresses[..index].iter().any(|it| it.1 == *address) => "it is given twice",
            _ => continue,
        };
        let what = format!("giving {node} the address {address}");
        return Err(HostsError::failed(&what, problem.to_owned()));
    }
    Ok(())
}

/// Gives the host of `node` its fixed addresses, and routes to those of the other hosts.
pub(in crate::inject::hosts) async fn configure(
    network: &Network,
    node: Node,
) -> Result<(), HostsError> {
    if network.fixed_addresses.is_empty() {
        return Ok(());
    }
    let (host, own) = (network.node_namespace(node), || network.fixed_addresses_of(node));
    let mut commands: String = own().map(|it| format!("addr replace {it}/32 dev eth0\n")).collect();
    for (_, peer) in network.fixed_addresses.iter().filter(|it| it.0 != node) {
        // The address with the longest common prefix is the one in the peer's subnet.
        let source = own().min_by_key(|it| it.to_bits() ^ peer.to_bits());
        let source = source.unwrap_or(network.address(node));
        commands += &format!("route replace {peer}/32 dev eth0 src {source}\n");
    }
    ToolCommand::new(IP, ["-n", &host, "-batch", "-"])?.with_input(commands).run_async().await?;
    let Some(fixed) = own().next() else { return Ok(()) };
    let rules = [
        Rule::default().has_socket().accept(),
        Rule::default().equals(Field::Destination, &network.address(node).octets()).dnat_to(fixed),
    ];
    let mut changes = Transaction::new(TABLE);
    changes.add_rules(PREROUTING, &rules);
    changes.commit(host.clone()).await?;
    // A packet that connection tracking finds out of its window would not be redirected, and the
    // host would then reset a healthy connection.
    let setting = "/proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal";
    Network::run_in_namespace(&host, || std::fs::write(setting, "1"))?
        .map_err(|error| HostsError::failed(&format!("writing {setting}"), error.to_string()))
}
