//! Resets the TCP connection that carries the next message on a link.
//!
//! The sender's host rejects its own next packet with a reset (`reject with tcp reset`), so the
//! process that connects or writes gets an error immediately. The peer gets an error the next time
//! it sends.

use std::collections::{BTreeMap, BTreeSet};

use super::link_end::LinkEnd;
use super::packet_filter::Link;
use crate::inject::hosts::HostsError;
use crate::inject::hosts::network::Network;
use crate::inject::hosts::nftables::rule::Field;
use crate::inject::hosts::nftables::socket::Socket;
use crate::inject::hosts::nftables::{Set, SetKind, Table, Transaction};

const TABLE: Table = Table { family: libc::NFPROTO_IPV4, name: "resets" };
const REJECTED: Set =
    Set { name: "rejected", key: &[Field::Source, Field::Destination], kind: SetKind::Dynamic };
/// The flag of a TCP reset.
const RST: u8 = 0x04;

/// Resets the connection that carries the next message on `link`.
pub(super) async fn reset_next_connection(network: &Network, link: Link) -> Result<(), HostsError> {
    let (end, mut changes) = (LinkEnd::of(network, link), Transaction::new(TABLE));
    changes.add_set(REJECTED);
    let on_link = end.matching_rule(network, &mut changes).protocol(libc::IPPROTO_TCP);
    let is_no_reset = on_link.masked_equals(Field::TcpFlags, &[RST], &[0]);
    changes.add_rules(end.chain, &[is_no_reset.once().count_in(REJECTED).reject_with_reset()]);
    changes.commit(end.host).await
}

/// Returns the number of bytes rejected with a reset on each of `links`, if any.
pub(super) async fn rejected_bytes(
    network: &Network,
    links: &BTreeSet<Link>,
) -> Result<BTreeMap<Link, u64>, HostsError> {
    let mut rejected_bytes = BTreeMap::new();
    for host in hosts_with_rules(network, links) {
        let network = network.clone();
        let read = move |socket: &mut Socket| socket.link_counts(&network, TABLE, &[REJECTED]);
        let rejected = Socket::run(host, "reading packet counters", read).await?;
        rejected_bytes.extend(rejected.into_iter().map(|(link, counts)| (link, counts.bytes)));
    }
    Ok(rejected_bytes)
}

/// Removes the reset rules of `links`, if there are any.
pub(super) async fn clear_reset_rules(
    network: &Network,
    links: &BTreeSet<Link>,
) -> Result<(), HostsError> {
    for host in hosts_with_rules(network, links) {
        let mut changes = Transaction::new(TABLE);
        changes.delete_table();
        changes.commit(host).await?;
    }
    Ok(())
}

fn hosts_with_rules(network: &Network, links: &BTreeSet<Link>) -> BTreeSet<String> {
    links.iter().map(|link| LinkEnd::of(network, *link).host).collect()
}
