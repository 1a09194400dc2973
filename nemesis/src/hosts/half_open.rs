//! Half-open connections: open at the sender and closed at the receiver.
//!
//! The switch starts dropping the packets of all currently open connections, as listed by `ss`.
//! Then `ss -K` closes the receiver's end. The resulting reset is dropped too, so the sender does
//! not notice. New connections use other ports and are unaffected.

use std::net::SocketAddrV4;

use super::external_tool::{SS, ToolCommand};
use super::network::Network;
use super::packet_filter::{self, Link};
use super::{CONTROL, HostsError};

/// A TCP connection, as the sender's and the receiver's socket address.
pub(super) type Connection = (SocketAddrV4, SocketAddrV4);

/// Makes every connection between the two nodes of `link` half-open, regardless of which node
/// opened it. Returns the number of connections.
pub(super) async fn make_half_open(network: Network, link: Link) -> Result<u64, HostsError> {
    let (from, to) = link;
    // Clients have no named network namespace, so for a link that leads to the clients, run `ss` in
    // the sender's namespace.
    let (host, peer) = if to == CONTROL { (from, to) } else { (to, from) };
    let (namespace, address) = (network.node_namespace(host), network.address(peer).to_string());
    let listed =
        ToolCommand::in_namespace(&namespace, SS, ["-Htn", "dst", &address])?.run_async().await?;
    let orient =
        |(local, remote): Connection| if host == to { (remote, local) } else { (local, remote) };
    let connections: Vec<Connection> =
        listed.lines().filter_map(parse_connection).map(orient).collect();
    packet_filter::drop_connections(network, &connections).await?;
    if host == to {
        ToolCommand::in_namespace(&namespace, SS, ["-HKtn", "dst", &address])?.run_async().await?;
    }
    Ok(connections.len() as u64)
}

/// Parses both addresses from a line such as `ESTAB 0 0 10.77.0.2:41022 10.77.0.1:2380`.
fn parse_connection(line: &str) -> Option<Connection> {
    let mut addresses = line.split_whitespace().skip(3);
    Some((addresses.next()?.parse().ok()?, addresses.next()?.parse().ok()?))
}
