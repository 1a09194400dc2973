//! Half-open connections: open at the sender and closed at the receiver.
//!
//! The switch starts dropping the packets of all currently open connections, as listed by `ss`.
//! Then `ss -K` closes the receiver's end. The resulting reset is dropped too, so the sender does
//! not notice. New connections use other ports and are unaffected.

use std::net::{SocketAddr, SocketAddrV4};

use super::packet_filter::{self, Link};
use crate::inject::hosts::network::Network;
use crate::inject::hosts::network::external_tool::ToolCommand;
use crate::inject::hosts::{CONTROL, HostsError};
use crate::os::tool::SS;

/// A TCP connection, as the socket addresses of its two ends.
pub(super) type Connection = (SocketAddrV4, SocketAddrV4);

/// Makes every connection between the two nodes of `link` half-open, regardless of which node
/// opened it. Returns the number of connections.
pub(super) async fn make_half_open(network: &Network, link: Link) -> Result<u64, HostsError> {
    let (from, to) = link;
    // Clients have no named network namespace, so for a link that leads to the clients, run `ss` in
    // the sender's namespace.
    let (host, peer) = if to == CONTROL { (from, to) } else { (to, from) };
    let (namespace, peers) = (network.node_namespace(host), network.address_list(peer, " or dst "));
    let ss = |options| {
        ToolCommand::in_namespace(
            &namespace,
            SS,
            [options, "dst"].into_iter().chain(peers.split(' ')),
        )
    };
    let listed = ss("-Htn")?.run_async().await?;
    let connections: Vec<Connection> = listed.lines().filter_map(parse_connection).collect();
    // The host may have redirected a connection to another of its addresses than the switch sees.
    let at_each_address = |&(local, remote): &Connection| {
        network.addresses(host).map(move |it| (SocketAddrV4::new(it, local.port()), remote))
    };
    let dropped = Vec::from_iter(connections.iter().flat_map(at_each_address));
    packet_filter::drop_connections(network, &dropped).await?;
    if host == to {
        ss("-HKtn")?.run_async().await?;
    }
    Ok(connections.len() as u64)
}

/// Parses both addresses from a line such as `ESTAB 0 0 10.77.0.2:41022 10.77.0.1:2380`. A server
/// that listens on IPv6 too has addresses such as `[::ffff:10.77.0.2]:41022`.
fn parse_connection(line: &str) -> Option<Connection> {
    let mut addresses = line.split_whitespace().skip(3).map(|text| match text.parse().ok()? {
        SocketAddr::V4(it) => Some(it),
        SocketAddr::V6(it) => Some(SocketAddrV4::new(it.ip().to_ipv4_mapped()?, it.port())),
    });
    Some((addresses.next()??, addresses.next()??))
}
